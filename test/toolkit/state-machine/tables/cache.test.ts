import { cmd, qry, StateMachine, table } from 'decoraft';
import { defineOperations } from 'decoraft/internal/state-machine';
import { testMachine } from 'decoraft/testing';
import { expect, it } from 'vitest';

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

  @qry read(): void {
    seen = [this.rows.get([1]), this.rows.range({ limit: 1 }), this.rows.index('all').page({ limit: 1 })];
  }
}
defineOperations(Shelf, 'machine Shelf\ncmd put(name: string): void\nqry read(): void\n');

/** Returns each object once, so the length also shows which objects are shared. */
function listObjects(root: object): object[] {
  const objects = new Set([root]);
  for (const object of objects) {
    const parts: unknown[] = object instanceof Map ? [...object.values()] : Object.values(object);
    for (const part of parts) if (typeof part === 'object' && part) objects.add(part);
  }
  return [...objects];
}

const describeObject = (object: object) => [
  Object.isFrozen(object),
  Object.getPrototypeOf(object)?.constructor,
  Object.keys(object),
];

it.each(Object.keys(VALUES))('no read notices that a row with %s has become hot', (name) => {
  const shelf = testMachine(new Shelf());
  shelf.put(name);
  shelf.read();
  // The first query has decoded the stored bytes. The later ones copy from the cache.
  for (let round = 0; round < 3; round++) {
    const earlier = seen;
    shelf.read();
    expect(seen).toStrictEqual(earlier);
    expect(listObjects(seen).map(describeObject)).toEqual(listObjects(earlier).map(describeObject));
    expect(listObjects(seen).filter((object) => listObjects(earlier).includes(object))).toEqual([]);
  }

  shelf.put('a flat object');
  shelf.read();
  expect(seen[0]).toStrictEqual(VALUES['a flat object']);
});
