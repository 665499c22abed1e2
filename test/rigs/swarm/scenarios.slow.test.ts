/** Seeds that have failed because the rig was wrong, as scripts. */
import type { Stage } from 'decoraft/internal/testing';
import { expect, test } from 'vitest';
import { Swarm } from './swarm.js';

function restartAllNodes({ cluster }: Stage): void {
  for (const node of cluster.nodes) node.kill('killed');
  cluster.startAll();
}

// A node with two placed groups may replay the log of one while the other still opens. If the odd call has another
// effect there than in its first run, the group loses the only state that was right.
test('the odd call survives crashes of all nodes before its state is copied', { tags: 'long' }, async () => {
  const focus = `divergence oddLeader=1 oddAtMs=2500 single-machine splits placed maxSplits=1
    clients=3 thinkMs=40 durationMs=3000 snapshotEntries=100000`;
  const bugs: string[] = [];
  let hasDiverged = false;
  const swarm = new Swarm(1, focus, ({ detail, process }, stage) => {
    if (detail === 'dice.roll has a bug') bugs.push(process);
    if (hasDiverged || typeof detail !== 'string' || !detail.startsWith('this node has diverged')) return;
    hasDiverged = true;
    // The groups of a node open in another order at each start.
    for (const delayMs of [20, 40, 60]) stage.world.after(delayMs, 'crash', () => restartAllNodes(stage));
  });
  const { violation } = await swarm.run();
  expect({ hasDiverged, bugs, violation }).toEqual({ hasDiverged: true, bugs: [], violation: undefined });
});

// Seed 974000038: the limit for a new leader had run out before the supervisor restarted the voters.
test('the check of progress waits for nodes whose disks fail after the faults have ended', async () => {
  const focus = 'single-machine nodes=3 clients=1 durationMs=1000 faultEveryMs=100000 tickMs=2';
  let endedCount = 0;
  const swarm = new Swarm(1, focus, ({ kind }, { cluster }) => {
    if (kind === 'ended') endedCount += 1;
    if (kind !== 'end-of-faults') return;
    for (const node of cluster.nodes) {
      cluster.excuse(node);
      node.disk.failNextFlush();
    }
    cluster.leader!.kill('killed');
    cluster.startAll();
  });
  expect((await swarm.run()).violation).toBeUndefined();
  expect(endedCount).toBeGreaterThan(1);
});
