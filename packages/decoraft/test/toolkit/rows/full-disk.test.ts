import { spawnSync } from 'node:child_process';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createDirectory, EVERYTHING, openRows } from './support.js';

it(
  'a full disk loses no row, and the engine continues once there is space',
  { tags: 'slow' },
  async ({ skip }) => {
    const directory = await createDirectory();
    if (spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=80m', 'tmpfs', directory]).status !== 0)
      skip('only root can make a file system that is small');
    onTestFinished(() => void spawnSync('umount', [directory]));
    const [ballast, onDiskFull] = [join(directory, '.ballast'), vi.fn()];
    const fill = () => writeFile(ballast, new Uint8Array(80 * 2 ** 20)).catch(() => undefined);
    async function free(): Promise<void> {
      await expect.poll(() => onDiskFull.mock.lastCall, { timeout: 20_000 }).toEqual([true]);
      await rm(ballast);
      await expect.poll(() => onDiskFull.mock.lastCall, { timeout: 20_000 }).toEqual([false]);
    }
    {
      await using node = await openRows(directory, undefined, { onDiskFull });
      const write = (key: string): void => node.rows.set(key, new Uint8Array(200_000));
      await fill();
      write('before the database exists');
      await free();

      await fill();
      const view = node.group.openView();
      await expect(node.save(view)).rejects.toMatchObject({ code: 'DiskFull' });
      view.close();
      write('after a failed flush');
      await free();
      await node.save();
    }
    await fill();
    await using restarted = (await Promise.all([openRows(directory, undefined, { onDiskFull }), free()]))[0];
    expect(restarted.rows.list(EVERYTHING, 9)).toHaveLength(2);
  },
);
