import type { Catalog } from 'decoraft/internal/features/backup';
import { expect, it } from 'vitest';
import { Bucket } from '../../../features/backup/bucket.js';
import { readCatalogs } from '../../../features/backup/read-archive.js';
import type { VirtualOptions } from '../../../support/virtual-cluster.js';
import { startWorld } from './world.js';

const MAX_MS = 8_000;
const SECRET = '12 Secret Street';

/** The secret is in many segments and in a snapshot of each node. */
async function start(options?: VirtualOptions) {
  const world = await startWorld({ maxHistoryMs: MAX_MS }, options);
  for (let round = 0; round < 8; round++) await world.write(SECRET.repeat(100));
  for (const { raft } of world.cluster.nodes.values()) await world.cluster.during(raft.takeSnapshot());
  expect(world.findHolders(SECRET)).toEqual(['a', 'b', 'c']);
  return world;
}

it('an idle group removes overwritten data from all disks, and then writes nothing more', async () => {
  const { cluster, disks, findHolders, measure, pass, read, write } = await start();
  await write('stays');
  await pass(MAX_MS);
  expect(findHolders(SECRET)).toEqual([]);
  const { flushes } = disks.a;
  await pass(2 * MAX_MS);
  expect(disks.a.flushes).toBe(flushes);
  expect(await measure('b', 'history_age_seconds')).toBe(0);
  await cluster.closeNode('a', 'b', 'c');
  for (const id of Object.keys(disks)) await cluster.startNode(id);
  expect(await read()).toBe('stays');
});

it('frequent restarts do not reset the age', async () => {
  const { cluster, findHolders, pass, write } = await start();
  await write('stays');
  const endMs = cluster.clock.now() + MAX_MS;
  while (cluster.clock.now() < endMs - 1_000) {
    await cluster.closeNode('c');
    await cluster.startNode('c');
    await pass(1_000);
  }
  expect(findHolders(SECRET)).toEqual([]);
});

// Seed 975000095
it('a wall clock that is ahead of log time delays no purge', async () => {
  const { cluster, findHolders, pass, write } = await start({
    clock: (id, clock) => ({
      now: () => clock.now() + (id === 'c' ? 10 * MAX_MS : 0),
      monotonicMs: () => clock.monotonicMs(),
      after: (...timer) => clock.after(...timer),
    }),
  });
  // Without a leader, a node measures ages with its wall clock.
  await cluster.closeNode('a', 'b', 'c');
  await cluster.startNode('c');
  await pass(500);
  for (const id of ['a', 'b']) await cluster.startNode(id);
  await cluster.leadBy('a');
  await write('stays');
  await pass(MAX_MS);
  expect(findHolders(SECRET)).toEqual([]);
});

it('a member that is down delays no other, and removes the data soon after its return', async () => {
  const { cluster, findHolders, pass, write } = await start();
  await cluster.stopNode('c');
  await write('stays');
  await pass(MAX_MS);
  expect(findHolders(SECRET)).toEqual(['c']);
  await cluster.startNode('c');
  await pass(3_000);
  expect(findHolders(SECRET)).toEqual([]);
});

it('a store that is down and a stuck export keep old files only for a while', async () => {
  const bucket = new Bucket();
  const { cluster, findHolders, pass, write } = await start({ backup: () => ({ to: bucket }) });
  bucket.isDown = true;
  const { log, node } = cluster.node('b').groupStatus;
  node!.snapshots.holdLog();
  const stuck = (await log!.readSnapshot())!;
  await write('stays');
  await pass(MAX_MS / 2);
  expect(findHolders(SECRET)).toEqual(['a', 'b', 'c']);
  await pass(MAX_MS / 2);
  expect(findHolders(SECRET)).toEqual([]);
  await expect(stuck.chunks()[Symbol.asyncIterator]().next()).rejects.toThrow('was closed');
});

it('a purge during an outage leaves a gap in the backup, which later entries do not hide', async () => {
  const bucket = new Bucket();
  const { pass, write } = await start({ backup: () => ({ to: bucket }) });
  await pass(1_500);
  const [{ ranges: before }] = (await readCatalogs({ to: bucket })) as [Catalog];
  bucket.isDown = true;
  await write('in the gap');
  await pass(MAX_MS);
  // The entries arrive again, but not yet the snapshot that they continue.
  Object.assign(bucket, { isDown: false, hangs: /\.snapshot$/ });
  await write('after the gap');
  await pass(6_000);
  const [{ ranges, segments }] = (await readCatalogs({ to: bucket })) as [Catalog];
  expect(ranges).toEqual(before);
  expect(segments.at(-1)!.firstIndex).toBeGreaterThan(ranges.at(-1)!.lastIndex + 1);
});

it('a node that cannot purge shows that, and catches up later', async () => {
  const { cluster, disks, findHolders, measure, pass, write } = await start();
  await write('stays');
  await pass(500);
  disks.c.full = true;
  await pass(MAX_MS + 1_000);
  expect(await measure('c', 'history_age_seconds')).toBeGreaterThan(MAX_MS / 1_000);
  expect(JSON.stringify(cluster.node('c').waiting)).toContain('maxHistoryMs');
  disks.c.full = false;
  await pass(4_000);
  expect(findHolders(SECRET)).toEqual([]);
});
