import { DecoraftError } from 'decoraft/client';
import { expect, it, onTestFinished, vi } from 'vitest';
import { VirtualCluster } from '../../support/virtual-cluster.js';

it('a new member of an idle group catches up although the first snapshot for it failed', async () => {
  const cluster = await VirtualCluster.start({ snapshotTailEntries: 0 });
  onTestFinished(() => cluster.close());
  const leader = cluster.node(await cluster.leader());
  await cluster.during(leader.takeSnapshot());
  vi.spyOn(leader.log!, 'saveSnapshot').mockRejectedValueOnce(new DecoraftError('DiskFull', 'no space'));
  const joined = await cluster.joinNode('d');
  await cluster.pass(2_000, 50);
  expect(joined.appliedIndex).toBe(0);
  await cluster.pass(4_000, 50);
  expect(joined.appliedIndex).toBeGreaterThan(0);
});
