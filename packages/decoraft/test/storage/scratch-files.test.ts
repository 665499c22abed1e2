import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { noopLogger } from '../../src/base/index.js';
import { prepareScratchFiles } from '../../src/storage/index.js';

function measureBuffers(): number {
  gc!();
  return process.memoryUsage().arrayBuffers;
}

async function prepare() {
  const directory = await mkdtemp(join(tmpdir(), 'decoraft-scratch-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const createTable = (await prepareScratchFiles(directory, noopLogger))!;
  return { createTable, directory };
}

it('an empty value is read back, also if its array has no memory', async () => {
  const [table, key] = [(await prepare()).createTable(), Uint8Array.of(1)];
  table.set(key, new Uint8Array(new ArrayBuffer(0)));
  expect(table.listKeys(key, 1)).toEqual([key]);
  expect(table.get(key)).toHaveLength(0);
  table.close();
});

it('closed tables leave neither files nor memory', { tags: 'slow' }, async () => {
  const { createTable, directory } = await prepare();
  const key = Uint8Array.of(1);
  const useTable = (): void => {
    const table = createTable();
    table.set(key, key);
    expect(table.listKeys(key, 1)).toEqual([key]);
    table.close();
  };
  useTable();
  const before = measureBuffers();

  // An open table has 64 KiB of buffers.
  for (let count = 0; count < 200; count++) useTable();

  expect(await readdir(directory)).toEqual([]);
  await expect.poll(() => measureBuffers() - before, { timeout: 10_000 }).toBeLessThan(2 ** 21);
});
