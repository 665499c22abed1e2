import { DecoraftError } from 'decoraft/client';
import { type Check, type Operation, simulate, type WorkloadContext } from 'decoraft/testing';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Lock } from '../src/client.js';
import { Locks } from '../src/index.js';
import { exclusive } from './support/exclusive.js';
import { assertFenced, Vault, VaultClient } from './support/vault.js';
import { seeds } from '../../../test/support/seeds.js';

const NAMES = ['a', 'b'] as const;

/** Now and then works under a lock, sometimes with a short timeout; renews its session if it has expired. */
async function useLocks({ client, name: by, random, record, sleep }: WorkloadContext): Promise<void> {
  const name = NAMES[Math.floor(random() * NAMES.length)] ?? 'a';
  const names = random() < 0.3 ? [...new Set([name, ...NAMES])] : [name];
  const lock = new Lock(client, 'locks', names);
  const waitMs = random() < 0.2 ? 0 : Math.ceil(random() * 3_000);
  try {
    const held = await record({ kind: 'acquire', name }, async () => {
      const given = await lock.acquire({ waitMs });
      return { token: given.token, given };
    });
    if (!held) return;
    const { given, token } = held;
    try {
      await sleep(random() * 50);
      await new VaultClient(client).work(name, token, `${by} ${token}`);
    } finally {
      await record({ kind: 'release', name, names, token }, () => given.release());
    }
  } catch (error) {
    if (!(error instanceof DecoraftError) || error.code !== 'SessionExpired') throw error;
    await client.renewSession();
  }
}

/** Checks that every node rejected old tokens and that no two clients held a lock at the same time. */
function nothingWrong(report: (count: number) => void): () => Check {
  return () => ({
    healed(nodes) {
      for (const { machines } of nodes) assertFenced(machines['vault'] as Vault);
    },
    ended: (history: readonly Operation[]) => report(exclusive(history)),
  });
}

it('a lock has one holder at a time under faults, and cancelled requests never block it', async () => {
  let count = 0;
  for (const seed of seeds(5)) {
    await simulate({
      seed,
      machines: { locks: () => new Locks(), vault: () => new Vault() },
      workload: useLocks,
      lastRound: async ({ client }) => {
        await client.renewSession();
        for (const name of NAMES) {
          // Cancelled requests were withdrawn, whenever they were cancelled, so the lock becomes free.
          const held = await new Lock(client, 'locks', name).acquire({ waitMs: 60_000 });
          expect(await held.release()).toBe(true);
        }
      },
      checks: [nothingWrong((held) => (count += held))],
      clients: 4,
      durationMs: 15_000,
      faultEveryMs: 400,
      settings: { snapshotEntries: 50, snapshotTailEntries: 10 },
    });
  }
  expect(count).toBeGreaterThan(50);
});

it('a session that ends while holding many locks passes all of them on', async () => {
  // Development mode copies the whole state for each command. The test above runs in that mode.
  vi.stubEnv('NODE_ENV', 'production');
  onTestFinished(() => void vi.unstubAllEnvs());
  const count = 1_200;
  const locksAre: { phase: 'free' | 'held' | 'requested' } = { phase: 'free' };
  let passedOn = 0;
  await simulate({
    seed: 11,
    machines: { locks: () => new Locks(), vault: () => new Vault() },
    workload: useLocks,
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
