import { Locks } from '@decoraft/collections';
import { Lock } from '@decoraft/collections/client';
import { choose, integerBetween } from 'decoraft/internal/testing';
import { check, type Feature } from '../feature.js';
import { Holds } from '../holds.js';

const NAMES = ['a', 'b'] as const;

/** Clients compete for two locks, or for both at once. Many requests time out, and must not block a lock. */
export const locks: Feature = {
  name: 'locks',
  create({ note }) {
    const holds = { a: new Holds('lock a'), b: new Holds('lock b') };
    return {
      machines: { locks: () => new Locks() },
      checks: NAMES.map((name) => () => ({ ended: () => holds[name].assertExclusive() })),
      use: ({ client, random, sleep }) => ({
        async round() {
          const names = random() < 0.3 ? NAMES : [choose(random, NAMES)];
          const waitMs = choose(random, [0, integerBetween(random, 1, 50), integerBetween(random, 1, 3_000)]);
          const tokenBefore = Math.max(...names.map((name) => holds[name].lastToken));
          const held = await new Lock(client, 'locks', names).acquire({ waitMs });
          note();
          const releases = names.map((name) => holds[name].add(held, tokenBefore));
          await sleep(random() * 50);
          await Promise.all(releases.map((release) => release()));
        },
      }),
      async audit(client) {
        const held = await new Lock(client, 'locks', NAMES).tryAcquire();
        check((await held?.release()) === true, 'resources-return', 'a lock stays taken without a holder');
      },
    };
  },
};
