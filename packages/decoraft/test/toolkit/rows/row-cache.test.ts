import { describe, expect, it, vi } from 'vitest';
import { ByteWriter, seededRandom } from '../../../src/toolkit/base/index.js';
import {
  CacheBudget,
  CacheItem,
  getRangeAfter,
  GroupRows,
  type MachineRow,
  MemoryDatabase,
} from '../../../src/toolkit/rows/index.js';
import { EVERYTHING, show as showRows, TextSources, toBytes } from './support.js';

const toKey = (number: number): string => `k${String(number).padStart(5, '0')}`;
const toText = ({ key, value }: MachineRow): string => `${key}=${Buffer.from(value).toString()}`;
const TEXTS = { decode: (row: MachineRow) => [toText(row)], weigh: () => 100 };
const readText = (row: MachineRow): string => row.findDecoded?.(TEXTS)?.[0] ?? toText(row);

class Ballast extends CacheItem {
  evict = (): boolean => false;
}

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
    (key) => {
      const value = String(pick(1_000));
      rows.replace(key, rows.find(key)?.value, toBytes(value));
      model.set(key, value);
    },
    (key) => [rows.delete(key), model.delete(key)],
    (key) => {
      const row = pick(2) === 0 ? rows.find(key) : rows.findSparse(key, EVERYTHING.to);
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
  expect(showRows(rows.list(EVERYTHING, Infinity))).toEqual([...model.keys()].toSorted().map(show));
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

it('reads the gap after a sparse key only once, and sees a row that is added there', async () => {
  const { countReads, rows } = await openFilled(Infinity, 10);
  const find = (key: string) => rows.findSparse(key, EVERYTHING.to)?.value;
  expect([countReads(() => find('u1')), countReads(() => [find('u1'), find('u2')])]).toEqual([1, 0]);
  rows.set('u2', toBytes('new'));
  expect([find('u1'), find('u2')]).toEqual([undefined, toBytes('new')]);
});

it('replaces a row without reading it, even without a cache', async () => {
  const { countReads, rows } = await openFilled(0, 10);
  expect(countReads(() => rows.replace(toKey(1), new Uint8Array(100), toBytes('new')))).toBe(0);
});

describe('a cached row that changes', () => {
  async function openChanged(cacheBytes: number, count: number, rounds: number) {
    const opened = await openFilled(cacheBytes, count);
    const { cache, database, rows } = opened;
    const write = vi.spyOn(database, 'write');
    for (let round = 1; round <= rounds; round++)
      for (let at = 0; at < count; at++) {
        rows.replace(toKey(at), rows.find(toKey(at))!.value, new Uint8Array(100).fill(round));
        cache.trim();
      }
    return { ...opened, countWrites: () => write.mock.calls.flatMap(([changes]) => changes).length };
  }

  it('reaches the database once per view, however often it has changed', async () => {
    const { countWrites, group } = await openChanged(Infinity, 1_000, 5);
    expect(countWrites()).toBe(0);
    await group.openView().drain(async () => {});
    expect(countWrites()).toBe(1_000);
  });

  it('is written back at its eviction, and then takes no memory', async () => {
    const { countWrites, group, rows } = await openChanged(50_000, 5_000, 1);
    expect(countWrites()).toBeGreaterThan(4_000);
    expect(group.store.top.dirty.length).toBeLessThan(100);
    expect(rows.list(EVERYTHING, Infinity).filter(([, value]) => value[0] === 1)).toHaveLength(5_000);
  });

  it('keeps its earlier value for an open view', async () => {
    const { group, rows } = await openChanged(Infinity, 1, 1);
    const view = group.openView();
    rows.replace(toKey(0), rows.find(toKey(0))!.value, new Uint8Array(100).fill(2));
    Array.from(view.writeBack());
    expect([[...view.frames()][0]!.at(-1), rows.get(toKey(0))!.at(-1)]).toEqual([1, 2]);
  });

  it('ends a scan by its new size, also if the scan reads the database', async () => {
    const { cache, rows } = await openFilled(Infinity, 9);
    for (let at = 0; at < 9; at++)
      rows.replace(toKey(at), rows.find(toKey(at))!.value, new Uint8Array(300_000));
    expect(rows.list(EVERYTHING, 9, 2 ** 20)).toHaveLength(4);
    for (const _ of ['from the database', 'from a page']) {
      expect(rows.scan(EVERYTHING, 9).rows.map(({ value }) => value.length)).toEqual(Array(4).fill(300_000));
      cache.trim();
    }
  });

  it('does not fail the eviction that another group causes, if its own disk fails', async () => {
    const { cache, database, group, rows } = await openChanged(400_000, 500, 1);
    vi.mocked(database.write).mockImplementation(() => {
      throw new Error('EIO');
    });
    cache.add(Object.assign(new Ballast(), { bytes: 400_000 }));
    expect(() => cache.trim()).not.toThrow();
    expect(() => group.assertHealthy()).toThrow('EIO');
    expect(() => rows.get('other')).toThrow('the disk of this node has failed');
  });
});

it('knows the most that dirty sources may add to the size of the rows', async () => {
  const { cache, group, rows } = open(Infinity);
  cache.add(Object.assign(new Ballast(), { bytes: 1_000_000 }));
  new TextSources(rows).change('a', 'x'.repeat(50_000));
  const { bytes, maxBytes } = group;
  await group.openView().drain(async () => {});
  expect([bytes + 50_000, maxBytes, group.maxBytes]).toEqual(Array(3).fill(group.bytes));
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
