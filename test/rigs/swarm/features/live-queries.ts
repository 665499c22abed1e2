import type { LiveQuery } from 'decoraft/client';
import { choose } from 'decoraft/internal/testing';
import { check, createViolation, type Feature, follow } from '../feature.js';
import { KEYS } from '../wallets/wallet.machine.js';

/** Live queries never go back, and reach the final state. */
export const liveQueries: Feature = {
  name: 'live-queries',
  needs: ['entities'],
  create: ({ books, fail, note }) => ({
    use({ client, random }) {
      const queries = new Map<string, LiveQuery<number>>();
      return {
        round() {
          const key = choose(random, KEYS);
          if (queries.has(key)) return;
          const query = books.getWallet(client, key).live.count();
          let last = 0;
          follow(query, fail, ({ value = last }) => {
            if (value < last)
              fail(
                createViolation('fresh-reads', `the live query of ${key} returned ${value} after ${last}`),
              );
            if (value > last) note();
            last = value;
          });
          queries.set(key, query);
        },
        verify() {
          for (const [key, query] of queries) {
            const [{ status, value }, { count }] = [query.getSnapshot(), books.statements.get(key)!];
            check(
              status === 'live' && value === count,
              'live-queries-converge',
              `${key} is ${status} at ${value}, not ${count}`,
            );
          }
        },
      };
    },
  }),
};
