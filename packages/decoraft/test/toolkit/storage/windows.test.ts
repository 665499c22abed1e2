/** Rules of Windows that any system can imitate. `npm run stacks -- windows` runs Node.js for Windows itself. */
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { checkGroupName } from '../../../src/toolkit/protocol/ids.js';
import { durableStorage } from '../../../src/toolkit/storage/durable-storage.js';
import { nodeDisk } from '../../../src/toolkit/storage/node-disk.js';
import { toEnginePath } from '../../../src/toolkit/storage/rows/engine.js';
import { SimulatedDisk, systemError } from '../../../src/toolkit/storage/simulated.js';
import { openOn, withLog } from './support/durable.js';
import { at, batch, NODE_A } from './support/entries.js';
import { read, receive, save, snapshot } from './support/snapshots.js';

afterEach(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
});

function createTemporaryDirectory(): string {
  const directory = mkdtempSync(path.join(tmpdir(), 'decoraft-windows-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  return directory;
}

it('creates a directory although `mkdir` returns a path that is none of its parents', async () => {
  const directory = createTemporaryDirectory();
  await nodeDisk.createDirectory(`${directory}/old`);
  await nodeDisk.createDirectory(`${directory}/old/new/../../data`);
  expect(existsSync(`${directory}/data`)).toBe(true);
});

it('a simulated disk keeps a log whose paths are joined with backslashes', async () => {
  const { join } = { ...path.win32 };
  vi.spyOn(path, 'join').mockImplementation(join);
  syncBuiltinESMExports();
  const disk = new SimulatedDisk();
  await withLog(disk, (log) => log.append(batch(1, 6, 1)));
  expect(await withLog(disk, (log) => log.lastIndex())).toBe(6);
});

it('replaces a snapshot while it is read', async () => {
  const log = await durableStorage(createTemporaryDirectory()).open({ nodeId: NODE_A });
  onTestFinished(() => log.close());
  await log.append(batch(1, 6, 1));
  await save(log, snapshot(3, 1, 10));
  const reader = await log.readSnapshot();
  await receive(log, snapshot(3, 1, 20));
  expect(await read(log)).toEqual(snapshot(3, 1, 20));
  const chunks = await Array.fromAsync(reader!.chunks());
  expect(Buffer.concat(chunks)).toHaveLength(10);
});

it('keeps a snapshot through a crash at each step, if the disk cannot rename over it', async () => {
  let isDone = false;
  for (let steps = 0; !isDone; steps++) {
    expect(steps).toBeLessThan(100);
    const disk = new SimulatedDisk();
    const log = await openOn(disk);
    await log.append(batch(1, 6, 1));
    await save(log, snapshot(3, 1, 10));
    await log.compact(at(3));
    let left = steps;
    disk.fault = (operation, name) => {
      if (left-- <= 0) return systemError('EIO');
      return operation === 'rename' && disk.paths.includes(name) ? systemError('EPERM') : undefined;
    };
    const [{ status }] = await Promise.allSettled([receive(log, snapshot(3, 1, 20))]);
    isDone = status === 'fulfilled';
    disk.kill();
    disk.fault = undefined;
    expect(isDone ? [20] : [10, 20]).toContain((await withLog(disk, read))?.data.length);
    expect(disk.paths.filter((name) => name.includes('.snapshot'))).toHaveLength(1);
  }
});

it('gives RocksDB a path in ASCII, or refuses the folder', () => {
  const home = path.resolve('/Users/José');
  vi.spyOn(process, 'platform', 'get').mockReturnValue('win32');
  vi.spyOn(process, 'cwd').mockReturnValue(path.join(home, 'app'));
  expect(toEnginePath(path.join(home, 'Temp'))).toBe(path.join('..', 'Temp'));
  expect(toEnginePath('/data')).toBe(path.resolve('/data'));
  expect(() => toEnginePath('données')).toThrow('characters outside of ASCII');
  expect(() => toEnginePath('a'.repeat(230))).toThrow('more than 230 characters');
});

it('refuses a group that has the name of a device', () => {
  expect(() => checkGroupName('aux')).toThrow('no directory on Windows');
  expect(checkGroupName('auxiliary')).toBe('auxiliary');
});
