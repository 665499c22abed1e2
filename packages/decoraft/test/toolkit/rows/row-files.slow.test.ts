import { randomBytes } from 'node:crypto';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { readLog } from '../../../src/toolkit/storage/index.js';
import { SimulatedDisk } from '../../../src/toolkit/storage/simulated.js';
import { createDescription, snapshot } from '../storage/support/snapshots.js';
import { createDirectory, EVERYTHING, openRows, show, toBytes } from './support.js';

type Node = Awaited<ReturnType<typeof openRows>>;

async function write(node: Node, text: string): Promise<void> {
  node.rows.set('a', toBytes(text.repeat(600)));
  await node.save();
}

const readText = (node: Node): string => show(node.rows.list(EVERYTHING, 1))[0]!.slice(-3);

it.each(['snapshot', 'transfer'])(
  'a power cut at any step of a %s leaves the old or the new rows, and no others',
  async (kind) => {
    await using leader = await openRows('data', new SimulatedDisk().forProcess());
    for (const text of ['one', 'two', 'new']) await write(leader, text);
    const stored = (await leader.log.readSnapshot())!;
    const act = (node: Node): Promise<void> =>
      kind === 'snapshot' ? write(node, 'new') : node.receive(stored);
    for (let [seed, isDone] = [4, false]; !isDone; seed++) {
      const disk = new SimulatedDisk(seed);
      const first = await openRows('data', disk.forProcess());
      for (const text of ['one', 'old']) await write(first, text);
      let left = Math.floor(seed / 4);
      disk.beforeOperation = () => void (--left === 0 && disk.crash());
      const [{ status }] = await Promise.allSettled([act(first)]);
      await first.log.close().catch(() => undefined);
      [isDone, disk.beforeOperation] = [left > 0, undefined];
      disk.crash();
      {
        await using second = await openRows('data', disk.forProcess());
        if (status === 'rejected' && readText(second) === 'old') await act(second);
      }
      await using third = await openRows('data', disk.forProcess());
      expect(readText(third)).toBe('new');
      await write(third, 'end');
      await third.log.close();
      expect(disk.paths.filter((path) => path.startsWith('data/rows/'))).toHaveLength(2);
    }
  },
);

it('a snapshot adds only the changed rows, and keeps its files while it is sent', async () => {
  const [from, to] = [await createDirectory(), await createDirectory()];
  await using leader = await openRows(from);
  for (let at = 0; at < 200; at++) leader.rows.set(`b${at}`, randomBytes(1_000));
  await write(leader, 'one');
  const sent = (await leader.log.readSnapshot())!;
  for (const text of ['two', 'end']) await write(leader, text);
  const newest = (await leader.log.readSnapshot())!;
  expect(newest.files).toContainEqual(sent.files.find(({ bytes }) => bytes > 200_000));
  {
    await using follower = await openRows(to);
    await follower.receive(sent);
  }
  await using restarted = await openRows(to);
  expect(readText(restarted)).toBe('one');
  await sent.close();
  await expect.poll(() => readdir(join(from, 'rows'))).toEqual(['live-1', 'snapshot-3', 'snapshot-4']);
});

it('an offline reader skips a snapshot that lacks a file, unless the log needs it', async () => {
  const directory = await createDirectory();
  await using node = await openRows(directory);
  await write(node, 'one');
  vi.spyOn(node.log, 'compact').mockResolvedValue();
  await write(node, 'two');
  await rm(join(directory, 'rows/snapshot-2/CURRENT'));
  expect((await readLog(directory)).snapshots).toMatchObject([{ index: 2 }]);
  await rm(join(directory, 'rows/snapshot-3/CURRENT'));
  await expect(readLog(directory)).rejects.toThrow(/snapshot-3.CURRENT.*the file is missing/);
});

it('a file that was damaged on its way starts again', async () => {
  await using node = await openRows('data', new SimulatedDisk().forProcess());
  const files = [{ name: 'one', bytes: 5, checksum: 1 }];
  const incoming = await node.log.receiveSnapshot({ ...createDescription(snapshot(3, 1)), files });
  await incoming.write(toBytes('1.3wrong'));
  expect([incoming.receivedBytes, await incoming.finish()]).toEqual([3, false]);
});

it.each(['../../metadata', '..', '/etc/passwd', 'a\\b', ''])('the file name %j is refused', async (name) => {
  await using node = await openRows('data', new SimulatedDisk().forProcess());
  const description = { ...createDescription(snapshot(3, 1)), files: [{ name, bytes: 0, checksum: 0 }] };
  await expect(node.log.receiveSnapshot(description)).rejects.toThrow('invalid or repeated file');
});
