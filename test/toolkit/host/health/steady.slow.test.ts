import { simulateWith, type Stage } from 'decoraft/internal/testing';
import { describe, expect, it } from 'vitest';
import { Counter } from '../../../../examples/counter/src/counter.machine.js';
import { CounterClient } from '../../../../examples/counter/src/generated/counter.client.js';
import '../../../../examples/counter/src/generated/operations.js';

/** The condition begins suddenly, after the first election. */
const BEGIN_MS = 3_000;

const CONDITIONS: Readonly<Record<string, (stage: Stage) => void>> = {
  'a round-trip time of 100 ms': ({ world }) => void world.network.links.slow(() => true, 50),
  'flushes of 300 ms on all disks'({ cluster }) {
    for (const { disk } of cluster.nodes) disk.extraFlushMs = 300;
  },
};

async function expectSteady(begin: (stage: Stage) => void, durationMs: number): Promise<void> {
  const terms = new Set<number>();
  const suspects = new Set<string>();
  let hasBegun = false;
  const report = await simulateWith(
    {
      machines: { counter: () => new Counter() },
      workload: async ({ client }) => void (await new CounterClient(client, 'counter').add(1)),
      faults: 'none',
      clients: 3,
      thinkMs: 100,
      durationMs: BEGIN_MS + durationMs,
      settings: { snapshotEntries: 50 },
    },
    {
      allows: () => false,
      beginFaults(stage) {
        stage.world.after(BEGIN_MS, 'condition', () => {
          if (!hasBegun) begin(stage);
          hasBegun = true;
        });
        return () => undefined;
      },
      stepped({ id, raft }) {
        if (!hasBegun) return;
        const { health, state } = raft!.groupStatus.node!;
        terms.add(state.term);
        if (health.isSick || health.isLagging) suspects.add(id);
      },
    },
  );
  expect(report.appliedIndex).toBeGreaterThan(durationMs / 1_000);
  expect(terms.size).toBe(1);
  expect([...suspects]).toEqual([]);
}

describe.each(Object.entries(CONDITIONS))('with %s, there is no election and no sick node', (_, begin) => {
  it('for 15 seconds', () => expectSteady(begin, 15_000));
  it('for ten minutes', { tags: 'long' }, () => expectSteady(begin, 600_000));
});
