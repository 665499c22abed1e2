import type { Random } from 'decoraft/internal/base';
import { choose } from 'decoraft/internal/testing';
import type { Feature } from '../feature.js';
import { BANK, KEYS } from '../wallets/wallet.js';

/** Few, so that messages of one pair are in flight together. */
const PAYEES = [BANK, ...KEYS.slice(0, 4)];

export function drawRoute(random: Random): readonly string[] {
  return Array.from({ length: choose(random, [1, 1, 1, 2, 3, 3, 7]) }, () => choose(random, PAYEES));
}

/** Payments that pass through chains of wallets, and fork on their way. */
export const messages: Feature = {
  name: 'messages',
  needs: ['entities'],
  create: ({ books, note }) => ({
    use: (context) =>
      books.createSender(context, note, (wallet, number) =>
        wallet.add(context.name, number, drawRoute(context.random)),
      ),
  }),
};
