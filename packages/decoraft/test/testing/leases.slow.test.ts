import { expect, it } from 'vitest';
import { type Check, simulateWith, type WorkloadContext } from '../../src/testing/index.js';
import { Leases, LeasesClient } from './support/leases.js';
import { scaled, seeds } from '../../../../test/support/seeds.js';

const NAMES = ['a', 'b', 'c', 'd', 'e'] as const;
const MAX_DURATION_MS = 3_000;

async function useLeases({ client, random, record, sleep }: WorkloadContext): Promise<void> {
  const leases = LeasesClient.of(client);
  const name = NAMES[Math.floor(random() * NAMES.length)] ?? 'a';
  const ttlMs = Math.floor(random() * MAX_DURATION_MS);
  const fence = await record({ kind: 'acquire', name }, () => leases.acquire(name, ttlMs));
  if (!fence) return;
  await sleep(random() * ttlMs);
  if (random() < 0.4) await record({ kind: 'renew', name }, () => leases.renew(name, fence, ttlMs));
  if (random() < 0.3) await record({ kind: 'release', name }, () => leases.release(name, fence));
}

/** Inspects the machines of all nodes continuously. */
function nothingWrong(report: (expired: number) => void): () => Check {
  return () => ({
    stepped({ id, machines }) {
      const [wrong] = (machines['leases'] as Leases).wrong;
      if (wrong !== undefined) throw new Error(`on ${id}: ${wrong}`);
    },
    healed(nodes) {
      for (const { machines } of nodes) report((machines['leases'] as Leases).expired);
    },
    ended(history) {
      const fences = history
        .filter(({ input }) => (input as { kind: string }).kind === 'acquire')
        .flatMap(({ outcome }) => (outcome.kind === 'returned' ? [outcome.output] : []))
        .filter((fence) => fence !== 0);
      if (new Set(fences).size !== fences.length) throw new Error('two were given one lease');
    },
  });
}

it(
  'leases expire in time and once on every node, under faults and without any request',
  { tags: 'sampled' },
  async () => {
    let expired = 0;
    for (const seed of seeds(6)) {
      await simulateWith({
        seed,
        machines: { leases: () => new Leases() },
        workload: useLeases,
        lastRound: async ({ client, sleep }) => {
          // Queries do not go through the log, so leases must expire by their timers.
          await sleep(3 * MAX_DURATION_MS);
          expect(await LeasesClient.of(client).count()).toBe(0);
        },
        checks: [nothingWrong((count) => (expired += count))],
        faultEveryMs: 400,
        clients: 3,
        settings: { snapshotEntries: 50, snapshotTailEntries: 10 },
      });
    }
    expect(expired).toBeGreaterThan(scaled(100));
  },
);
