import type { Random } from 'decoraft/internal/base';
import { choose } from 'decoraft/internal/testing';
import type { Feature } from '../feature.js';
import { BANK, KEYS } from '../wallets/wallet.js';

/** Few, so that messages of one pair are in flight together. */
const PAYEES = [BANK, ...KEYS.slice(0, 4)];
/** More hops than one entry runs. */
const LONG_ROUTE = 22;

export function drawRoute(random: Random): readonly string[] {
  const length = random() < 0.05 ? LONG_ROUTE : choose(random, [1, 1, 1, 2, 3, 7]);
  return Array.from({ length }, () => choose(random, PAYEES));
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
