import { cmd, qry, StateMachine, table } from 'decoraft';
import { CacheBudget, defineOperations } from 'decoraft/internal/state-machine';
import { testMachine } from 'decoraft/testing';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { RowStore } from '../../../../packages/decoraft/src/toolkit/rows/row-store.js';
import { TableLog, Words } from './table-log.js';

const shared = { count: 1 };
const VALUES: Record<string, unknown> = {
  'a flat object': { text: 'a', zero: -0, 2: undefined },
  'nested objects': { list: [{ tags: ['a'] }, null], big: 1n },
  'a date and bytes': { date: new Date(5), bytes: Uint8Array.of(1, 2) },
  collections: { map: new Map([[1, { count: 1 }]]), set: new Set([1]) },
  'a shared object': [shared, shared],
  'an array with holes': Object.assign([], { 3: 'a' }),
  'no prototype': Object.assign(Object.create(null), { text: 'a' }),
  'the key __proto__': JSON.parse('{ "__proto__": { "text": "a" } }'),
};

/** The values that the query has read, as its code has received them. */
let seen: unknown[] = [];

class Shelf extends StateMachine {
  private rows = table<[number], unknown, 'all'>({ indexes: { all: () => 0 } });

  @cmd put(name: string): void {
    this.rows.set([1], VALUES[name]);
  }

  @cmd readInLog(): void {
    this.read();
  }

  @qry read(): void {
    seen = [this.rows.get([1]), this.rows.range({ limit: 1 }), this.rows.index('all').page({ limit: 1 })];
  }
}
defineOperations(
  Shelf,
  'machine Shelf\ncmd put(name: string): void\ncmd readInLog(): void\nqry read(): void\n',
);

/** Returns each object once, so the length also shows which objects are shared. */
function listObjects(root: object): object[] {
  const objects = new Set([root]);
  for (const object of objects) {
    const parts: unknown[] = object instanceof Map ? [...object.values()] : Object.values(object);
    for (const part of parts) if (typeof part === 'object' && part) objects.add(part);
  }
  return [...objects];
}

const isConstant = (root: object): boolean =>
  listObjects(root).every(
    (object) => Object.isFrozen(object) && (Array.isArray(object) || object.constructor === Object),
  );

const describeObject = (object: object) => [
  Object.isFrozen(object),
  Object.getPrototypeOf(object)?.constructor,
  Object.keys(object),
];

it.each(Object.keys(VALUES))('no read notices that a row with %s has become hot', (name) => {
  const shelf = testMachine(new Shelf());
  shelf.put(name);
  shelf.read();
  // The first query has decoded the stored bytes. The later calls read the cache.
  for (const method of ['read', 'read', 'read', 'readInLog', 'readInLog'] as const) {
    const earlier = seen;
    shelf[method]();
    expect(seen).toStrictEqual(earlier);
    expect(listObjects(seen).map(describeObject)).toEqual(listObjects(earlier).map(describeObject));
    const kept = listObjects(seen).filter((object) => listObjects(earlier).includes(object));
    expect(method === 'read' ? kept.filter((object) => !isConstant(object)) : kept).toEqual([]);
  }

  shelf.put('a flat object');
  shelf.read();
  expect(seen[0]).toStrictEqual(VALUES['a flat object']);
});

it('queries share a cached row that cannot change', () => {
  const shelf = testMachine(new Shelf());
  shelf.put('nested objects');
  shelf.read();
  shelf.read();
  const [earlier] = seen;
  shelf.read();
  expect(seen[0]).toBe(earlier);
});

describe('the rows that commands write', () => {
  /** Returns a function that counts the reads of the engine during a query. */
  function fill(cache: CacheBudget, count: number) {
    const log = new TableLog(() => new Words(), { cache });
    const engine = [vi.spyOn(RowStore.prototype, 'read'), vi.spyOn(RowStore.prototype, 'scan')];
    onTestFinished(() => engine.forEach((spy) => spy.mockRestore()));
    // In a mixed order, so that each insertion looks for an old row.
    for (let first = 0; first < count; first += 100)
      log.run(({ words }) => {
        for (let at = first; at < first + 100; at++) words.set((at * 7) % count, 'word');
      });
    return (query: (self: Words) => unknown) => {
      for (const spy of engine) spy.mockClear();
      return { value: log.read(query), reads: engine.reduce((sum, spy) => sum + spy.mock.calls.length, 0) };
    };
  }

  it('are cached while there is room, with their indexes', () => {
    const read = fill(new CacheBudget(), 1_000);
    expect(read(({ words }) => [words.get(0), words.get(999), words.get(1_000)])).toEqual({
      value: ['word', 'word', undefined],
      reads: 0,
    });
    expect(read(({ words }) => words.index('word').range({ limit: 1_000 }).length)).toEqual({
      value: 1_000,
      reads: 0,
    });
  });

  it('fill about half of the cache at most, and so displace nothing', () => {
    const cache = new CacheBudget(400_000);
    const read = fill(cache, 5_000);
    expect(cache.evictionCount).toBe(0);
    expect(cache.bytes).toBeLessThan(0.6 * cache.maxBytes);
    expect(read(({ words }) => words.range({ min: 4_500, limit: 1_000 }).length).value).toBe(500);
  });
});
