import { expect, it } from 'vitest';
import { type Check, counterModel, linearizable, simulate } from '../../src/testing/index.js';
import { counterRun } from './support/counter-run.js';
import { CounterClient } from './support/machines.js';
import { scaled, seeds } from '../../../../test/support/seeds.js';

/** Long enough for a group to become quiescent between two commands. */
const THINK_MS = 2_500;

/** Counts how often nodes become quiescent. */
function rests(report: () => void): () => Check {
  return () => {
    const resting = new Set<string>();
    return {
      stepped({ id, life, raft }) {
        const name = `${id} in life ${life}`;
        if (raft.isQuiescent && !resting.has(name)) report();
        if (raft.isQuiescent) resting.add(name);
        else resting.delete(name);
      },
    };
  };
}

it.each([false, true])(
  'a quiescent group loses nothing under faults, read leases: %s',
  { tags: 'sampled' },
  async (leaseReads) => {
    let rested = 0;
    for (const seed of seeds(5)) {
      await simulate(
        counterRun({
          seed,
          thinkMs: THINK_MS,
          durationMs: 40_000,
          faultEveryMs: 3_000,
          checks: [linearizable(counterModel()), rests(() => rested++)],
          // Leases are only safe while clock drift is bounded.
          ...(leaseReads && { faults: { 'clock-drift': 0 } }),
          settings: { quiesceIdleGroups: true, leaseReads },
          workload: async ({ client, random, record }) => {
            const counter = CounterClient.of(client);
            if (random() < 0.7) await record({ kind: 'increment', by: 1 }, () => counter.add(1));
            else if (!leaseReads) await record({ kind: 'read' }, () => counter.current());
            else await record({ kind: 'read' }, () => counter.currentAt({ consistency: 'lease' }));
          },
        }),
      );
    }
    expect(rested).toBeGreaterThan(scaled(50));
  },
);
