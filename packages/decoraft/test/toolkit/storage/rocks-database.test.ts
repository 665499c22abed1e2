import { deepStrictEqual } from 'node:assert';
import { globSync, readFileSync } from 'node:fs';
import { extname } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { nodeDisk, RowDirectory } from '../../../src/toolkit/storage/index.js';
import { createDirectory } from '../rows/support.js';

it(
  'on a slow disk, the first write waits while another thread creates the database',
  { tags: 'slow' },
  async () => {
    const logger = { log: vi.fn<() => void>() };
    const directory = new RowDirectory({ disk: nodeDisk, directory: await createDirectory(), logger });
    directory.getFlushMs = () => 300;
    const database = (await directory.loadEngine())();
    onTestFinished(async () => {
      database.close();
      await directory.close();
    });
    const write = (): boolean => database.write([['key', Uint8Array.of(1)]]);
    expect(write()).toBe(false);
    while (!write()) await database.backOff();
    expect(database.get('key')).toEqual(Uint8Array.of(1));
    expect(logger.log).not.toHaveBeenCalled();
  },
);

it(
  'a rewrite keeps the changes that arrive while it runs, and its time travels with a checkpoint',
  { tags: 'slow' },
  async () => {
    const logger = { log: vi.fn<() => void>() };
    const directory = new RowDirectory({ disk: nodeDisk, directory: await createDirectory(), logger });
    const database = (await directory.loadEngine())();
    onTestFinished(async () => {
      database.close();
      await directory.close();
    });
    const model = new Map<string, number>();
    const change = (key: string, value?: number): void => {
      expect(database.write([[key, value === undefined ? undefined : Uint8Array.of(value)]])).toBe(true);
      if (value === undefined) model.delete(key);
      else model.set(key, value);
    };
    for (let at = 0; at < 10_000; at++) change(`k${at}`, 0);
    let pauses = 0;
    const pause = async (): Promise<void> => {
      pauses += 1;
      for (let at = pauses; at < 10_000; at += 499) change(`k${at}`, at % 2 === 0 ? 1 : undefined);
      change(`a${pauses}`, 2);
    };
    await database.rewrite!({ bytes: 0, timeMs: 123, pause });
    expect(pauses).toBeGreaterThan(1);
    const rows = Array.from(database.scan({ from: 'a', to: 'z' }), ([key, value]) => `${key}=${value[0]}`);
    expect(rows.toSorted()).toEqual(Array.from(model, ([key, value]) => `${key}=${value}`).toSorted());
    const checkpoint = await database.checkpoint!(1, () => {});
    directory.begunMs = Infinity;
    (await directory.open(checkpoint, 'copy'))!.close();
    expect(directory.begunMs).toBe(123);
  },
);

it('values of any size outlast later reads, and a checkpoint lacks the writes after its capture', async () => {
  const logger = { log: vi.fn<() => void>() };
  const directory = new RowDirectory({ disk: nodeDisk, directory: await createDirectory(), logger });
  const database = (await directory.loadEngine())();
  const rows = [0, 1, 5_000, 65_536, 70_000].map(
    (size, at) => [`k${at}`, new Uint8Array(size).fill(at)] as const,
  );
  database.write(rows);
  const checkpoint = await database.checkpoint!(1, () => database.write([['later', Uint8Array.of(1)]]));
  const saved = (await directory.open(checkpoint, 'read'))!;
  onTestFinished(async () => {
    saved.close();
    database.close();
    await directory.close();
  });
  expect(database.get('later')).toEqual(Uint8Array.of(1));
  deepStrictEqual([...saved.scan({ from: 'a', to: 'z' })], rows);
  deepStrictEqual(
    rows.map(([key]) => [key, saved.get(key)]),
    rows,
  );
});

it('large values go to blob files, and a rewrite removes the bytes of deleted ones', async () => {
  const logger = { log: vi.fn<() => void>() };
  const folder = await createDirectory();
  const directory = new RowDirectory({ disk: nodeDisk, directory: folder, logger });
  const database = (await directory.loadEngine())();
  onTestFinished(async () => {
    database.close();
    await directory.close();
  });
  const findFileTypes = (text: string): readonly string[] =>
    globSync(`${folder}/**/live-*/*`)
      .filter((path) => readFileSync(path).includes(text))
      .map((path) => extname(path));
  database.write([
    ['a', Buffer.from('a small row')],
    ['b', Buffer.from('a deleted row'.padEnd(4_000))],
    ['c', Buffer.from('a kept row'.padEnd(4_000))],
  ]);
  await database.checkpoint!(1, () => {});
  expect(['a small row', 'a deleted row', 'a kept row'].map(findFileTypes)).toEqual([
    ['.sst'],
    ['.blob'],
    ['.blob'],
  ]);

  database.write([['b', undefined]]);
  await database.rewrite!({ bytes: 0, timeMs: 1, pause: async () => {} });
  await database.checkpoint!(1, () => {});
  expect(['a small row', 'a deleted row', 'a kept row'].map(findFileTypes)).toEqual([
    ['.sst'],
    [],
    ['.blob'],
  ]);
});

it.each([400, 2_500, 3_600])('a scan of keys with %d bytes obeys bounds of any length', async (length) => {
  const logger = { log: vi.fn<() => void>() };
  const directory = new RowDirectory({ disk: nodeDisk, directory: await createDirectory(), logger });
  const database = (await directory.loadEngine())();
  onTestFinished(async () => {
    database.close();
    await directory.close();
  });
  const keys = ['a', 'b', 'c'].map((last) => last.padStart(length, 'k'));
  database.write(keys.map((key) => [key, Uint8Array.of(1)]));
  // A caller may invent a long cursor.
  const bounds = keys.flatMap((key) => [key, key.padEnd(3_800, '\0'), key.padEnd(5_000, '\xff')]);
  for (const [at, from] of bounds.entries()) {
    for (const to of bounds.slice(at + 1)) {
      const scan = (isReversed: boolean) =>
        Array.from(database.scan({ from, to, isReversed }), ([key]) => key.at(-1));
      const expected = keys.filter((key) => from <= key && key < to).map((key) => key.at(-1));
      expect([scan(false), scan(true).toReversed()]).toEqual([expected, expected]);
    }
  }
});
