import { expect, it, vi } from 'vitest';
import { ByteWriter, seededRandom } from '../../../src/toolkit/base/index.js';
import {
  CacheBudget,
  getRangeAfter,
  GroupRows,
  type MachineRow,
  MemoryDatabase,
} from '../../../src/toolkit/rows/index.js';
import { EVERYTHING, toBytes } from './support.js';

const toKey = (number: number): string => `k${String(number).padStart(5, '0')}`;
const toText = ({ key, value }: MachineRow): string => `${key}=${Buffer.from(value).toString()}`;
const TEXTS = { decode: (row: MachineRow) => [toText(row)], weigh: () => 100 };
const readText = (row: MachineRow): string => row.findDecoded?.(TEXTS)?.[0] ?? toText(row);

function open(cacheBytes: number) {
  const cache = new CacheBudget(cacheBytes);
  const group = new GroupRows(cache);
  const database = new MemoryDatabase();
  group.useEngine(() => database);
  return { cache, database, group, rows: group.forMachine(7) };
}

/** Returns rows of 100 bytes that are all in the database, and a function that counts the reads of some work. */
async function openFilled(cacheBytes: number, count: number) {
  const opened = open(cacheBytes);
  for (let at = 0; at < count; at++) opened.rows.set(toKey(at), new Uint8Array(100));
  const view = opened.group.openView();
  await view.drain(async () => {});
  view.close();
  const spies = [vi.spyOn(opened.database, 'get'), vi.spyOn(opened.database, 'scan')] as const;
  const countReads = (work: () => unknown): number => {
    for (const spy of spies) spy.mockClear();
    work();
    opened.cache.trim();
    return spies[0].mock.calls.length + spies[1].mock.calls.length;
  };
  return { ...opened, countReads };
}

it.each([0, 5_000, 100_000, Infinity])('rows agree with a Map through a cache of %d bytes', (cacheBytes) => {
  const { cache, group, rows } = open(cacheBytes);
  const model = new Map<string, string>();
  const random = seededRandom(1);
  const pick = (count: number): number => Math.floor(random() * count);
  const pickKey = (): string => toKey(pick(200)) + ['', '\0'][pick(2)]!;
  const show = (key: string): string | undefined => (model.has(key) ? `${key}=${model.get(key)}` : undefined);
  const operations: readonly ((key: string) => unknown)[] = [
    (key) => {
      const value = String(pick(1_000)).repeat(pick(4) * 200);
      rows.replace(key, model.has(key) ? toBytes(model.get(key)!) : undefined, toBytes(value));
      model.set(key, value);
    },
    (key) => [rows.delete(key), model.delete(key)],
    (key) => {
      const row = rows.find(key);
      expect(row && readText(row)).toBe(show(key));
    },
    (from) => {
      const range = { from, to: pickKey(), isReversed: pick(2) === 0 };
      const limit = 1 + pick(60);
      const keys = [...model.keys()].filter((key) => from <= key && key < range.to).toSorted();
      const found = rows.scan(range, limit);
      expect(found.rows.map(readText)).toEqual(
        (range.isReversed ? keys.toReversed() : keys).slice(0, limit).map(show),
      );
      expect(found.stoppedAt !== undefined).toBe(keys.length >= limit);
    },
    () => {
      cache.trim();
      expect(cache.bytes).toBeLessThanOrEqual(cacheBytes);
    },
  ];
  for (let step = 0; step < 6_000; step++) operations[pick(operations.length)]!(pickKey());

  const fresh = open(0);
  for (const [key, value] of model) fresh.rows.set(key, toBytes(value));
  expect(group.openView().totals.encode()).toEqual(fresh.group.openView().totals.encode());
  group.close();
  expect(cache.bytes).toBe(0);
});

it('reads each key and range from the database only once', async () => {
  const { countReads, rows } = await openFilled(Infinity, 2_000);
  const read = () => [rows.find(toKey(1_500)), rows.scan(EVERYTHING, 1_000)];
  expect([countReads(read), countReads(read)]).toEqual([2, 0]);
  expect(countReads(() => [rows.find(toKey(500)), rows.find(`${toKey(500)} is missing`)])).toBe(0);
});

it('replaces a row without reading it, even without a cache', async () => {
  const { countReads, rows } = await openFilled(0, 10);
  expect(countReads(() => rows.replace(toKey(1), new Uint8Array(100), toBytes('new')))).toBe(0);
});

it('keeps hot rows during a scan of twenty times its size', async () => {
  const { cache, countReads, rows } = await openFilled(250_000, 20_000);
  const readHot = () => rows.scan(EVERYTHING, 200);
  for (let use = 0; use < 3; use++) countReads(readHot);
  for (let at = 0; at < 20_000; at += 100)
    countReads(() => rows.scan(getRangeAfter(EVERYTHING, toKey(at)), 101));
  expect(cache.bytes).toBeGreaterThan(200_000);
  expect(countReads(readHot)).toBe(0);
});

it('stays near its budget within one call, however much that reads and writes', async () => {
  const { cache, rows } = await openFilled(100_000, 5_000);
  rows.scan({ ...EVERYTHING, isReversed: true }, 1);
  for (let at = 4_999; at >= 0; at--) rows.find(toKey(at));
  for (let at = 10_000; at < 15_000; at++) rows.set(toKey(at), new Uint8Array(100));
  expect(cache.bytes).toBeLessThan(115_000);
});

it('ends a scan of large rows at the same row, with and without the cache', () => {
  const { cache, rows } = open(Infinity);
  for (let at = 0; at < 9; at++) rows.set(toKey(at), new Uint8Array(300_000));
  for (const limit of [2, 9, 9]) {
    const found = rows.scan(EVERYTHING, limit);
    expect([found.rows.length, found.stoppedAt !== undefined]).toEqual([Math.min(limit, 4), true]);
    cache.trim();
  }
});

it.each([false, true])(
  'a drained queue leaves no trail of empty pages (reversed: %s)',
  async (isReversed) => {
    const { cache, rows } = await openFilled(Infinity, 300);
    for (let at = 0; at < 300; at++) rows.delete(rows.scan({ ...EVERYTHING, isReversed }, 1).rows[0]!.key);
    expect(cache.bytes).toBeLessThan(1_000);
  },
);

it('scans of adjacent empty ranges share one page', () => {
  const { cache, rows } = open(Infinity);
  for (const first of [0, 1])
    for (let at = first; at < 300; at += 2) rows.scan({ from: toKey(at), to: toKey(at + 1) }, 1);
  cache.trim();
  expect(cache.bytes).toBeLessThan(1_000);
});

it('small writes do not keep the memory of the cached reads between them', async () => {
  const { cache, rows } = await openFilled(Infinity, 700);
  const writes = Array.from({ length: 20 }, () => {
    cache.trim();
    const bytes = rows.scan(EVERYTHING, 700).rows.reduce((sum, { value }) => sum + value.length, 0);
    return new ByteWriter(8).u53(bytes).finish();
  });
  expect(new Set(writes.map(({ buffer }) => buffer)).size).toBeLessThanOrEqual(2);
});
