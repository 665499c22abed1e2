import { Semaphores } from '@decoraft/collections';
import { Semaphore } from '@decoraft/collections/client';
import type { Cluster } from 'decoraft/client';
import { choose, integerBetween } from 'decoraft/internal/testing';
import { check, type Feature } from '../feature.js';
import { Holds } from '../holds.js';

const PERMITS = 3;

const open = (client: Cluster) => new Semaphore(client, 'semaphores', 'slots', { permits: PERMITS });

/** A semaphore never grants more permits than it has, and gets all of them back. */
export const semaphores: Feature = {
  name: 'semaphores',
  create({ note }) {
    const holds = new Holds('the semaphore', PERMITS);
    return {
      machines: { semaphores: () => new Semaphores() },
      checks: [() => ({ ended: () => holds.assertExclusive() })],
      use: ({ client, random, sleep }) => ({
        async round() {
          const permits = choose(random, [1, 2]);
          const waitMs = integerBetween(random, 1, choose(random, [50, 3_000]));
          const tokenBefore = holds.lastToken;
          const held = await open(client).acquire({ permits, waitMs });
          const release = holds.add(held, tokenBefore, permits);
          try {
            const used = (await open(client).state())?.used ?? 0;
            check(used <= PERMITS, 'mutual-exclusion', `${used} of ${PERMITS} permits are in use`);
            if (used === PERMITS) note();
            await sleep(random() * 100);
          } finally {
            await release();
          }
        },
      }),
      async audit(client) {
        const held = await open(client).tryAcquire({ permits: PERMITS });
        check((await held?.release()) === true, 'resources-return', 'a permit stays taken without a holder');
      },
    };
  },
};
