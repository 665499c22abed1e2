import type { Random } from 'decoraft/internal/base';
import { choose } from 'decoraft/internal/testing';
import type { Feature } from '../feature.js';
import { BANK, KEYS } from '../wallets/wallet.js';

/** Few, so that messages of one pair are in flight together. */
const PAYEES = [BANK, ...KEYS.slice(0, 4)];
/** More hops than one entry runs. */
const LONG_ROUTE = 22;

export function drawRoute(random: Random, longShare = 0): readonly string[] {
  const length = random() < longShare ? LONG_ROUTE : choose(random, [1, 1, 1, 2, 3, 7]);
  return Array.from({ length }, () => choose(random, PAYEES));
}

/** Payments that pass through chains of wallets, and fork on their way. */
export const messages: Feature = {
  name: 'messages',
  needs: ['entities'],
  create({ books, draws, note }) {
    const longShare = draws.number('longRouteShare', [0.05], [0, 0.5]);
    return {
      use: (context) =>
        books.createSender(context, note, (wallet, number) =>
          wallet.add(context.name, number, drawRoute(context.random, longShare)),
        ),
    };
  },
};
