import { expect, it } from 'vitest';
import { startWorld } from '../../server/history/world.js';

const MIB = 2 ** 20;

it("a follower's disk stops growth while snapshots and deletions still fit", async () => {
  const { cluster, disks, logged, measure, pass, write } = await startWorld({ snapshotTailEntries: 0 });
  disks.c.capacityBytes = 2 * MIB;
  let length = 0;
  const grow = async (): Promise<void> => {
    for (length = 50_000; length < MIB; length += 50_000)
      await write('x'.repeat(length)).then(() => pass(1_000));
  };
  await expect(grow()).rejects.toThrow(/NoSpace.*node c is full: its disk has/);
  expect(length).toBeGreaterThan(200_000);
  expect(logged.join('\n')).toMatch(/nearly full: its disk[^]*this node is full/);
  expect(await measure('c', 'disk_needed_bytes')).toBeGreaterThan(MIB / 4);
  await write('');
  await pass(12_000);
  expect(cluster.node('c').waiting).toEqual([]);
  await write('x'.repeat(50_000));
});

it('a large disk that other programs fill only counts as full when little is left', async () => {
  const { cluster, disks, logged, pass, write } = await startWorld({});
  disks.a.capacityBytes = 500_000 * MIB;
  disks.a.otherBytes = 498_000 * MIB;
  await pass(1_000);
  await write('x'.repeat(10_000));
  expect(logged.join('\n')).not.toContain('full');
  disks.a.otherBytes = 499_700 * MIB;
  await pass(1_000);
  await expect(write('x'.repeat(20_000))).rejects.toThrow('NoSpace');
  expect(JSON.stringify(cluster.node('a').waiting)).toContain('its disk has');
});
