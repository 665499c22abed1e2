import { choose } from 'decoraft/internal/testing';
import type { Feature } from '../feature.js';
import { drawRoute } from './messages.js';

/** Timers that start further timers, and payments. */
export const timers: Feature = {
  name: 'timers',
  needs: ['entities'],
  create: ({ books, has, note }) => ({
    use: (context) =>
      books.createSender(context, note, (wallet, number) => {
        const { name, random } = context;
        const delaysMs = Array.from({ length: choose(random, [1, 1, 2]) }, () =>
          choose(random, [0, 30, 400, 2_000]),
        );
        return wallet.remind(
          name,
          number,
          delaysMs,
          has('messages') && random() < 0.3 ? drawRoute(random) : [],
        );
      }),
  }),
};
