import { simulate } from 'decoraft/testing';
import { expect, it } from 'vitest';
import { Lock } from '../src/client.js';
import { Locks } from '../src/index.js';

it('a session that ends while holding many locks passes all of them on', { tags: 'long' }, async () => {
  const count = 1_200;
  const locksAre: { phase: 'free' | 'held' | 'requested' } = { phase: 'free' };
  let passedOn = 0;
  await simulate({
    seed: 11,
    machines: { locks: () => new Locks() },
    workload: ({ client }) => new Lock(client, 'locks', 'one').using(() => undefined),
    lastRound: async ({ client, name, sleep }) => {
      const locks = Array.from({ length: count }, (_, at) => new Lock(client, 'locks', `many/${at}`));
      const acquireAll = (): Promise<unknown[]> =>
        Promise.all(locks.map((lock) => lock.acquire({ waitMs: 60_000 })));
      if (name === 'client-1') {
        await acquireAll();
        locksAre.phase = 'held';
        while (locksAre.phase === 'held') await sleep(50);
        // After its last round, the client closes, and its session ends.
        return;
      }
      while (locksAre.phase !== 'held') await sleep(50);
      const acquired = acquireAll();
      await sleep(1_000);
      locksAre.phase = 'requested';
      passedOn = (await acquired).length;
    },
    durationMs: 1_000,
  });
  expect(passedOn).toBe(count);
});
