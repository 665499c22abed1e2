/** Every kind of value, the ways to reach it, and the ways to change it. Each combination is an *attempt*. */
import lodash from 'lodash';

interface Kind {
  readonly create: () => object;
  readonly writes: Readonly<Record<string, (value: never) => unknown>>;
}

const defineKind = <Value extends object>(
  create: () => Value,
  writes: Record<string, (value: Value) => unknown>,
): Kind => ({ create, writes });

/* oxlint-disable unicorn/no-array-sort, unicorn/no-array-reverse -- These are the mistakes under test. */
const KINDS: Readonly<Record<string, Kind>> = {
  object: defineKind((): { text?: string } => ({ text: 'kept' }), {
    assignment: (object) => (object.text = 'lost'),
    delete: (object) => delete object.text,
    assign: (object) => Object.assign(object, { more: 1 }),
    defineProperty: (object) => Object.defineProperty(object, 'text', { value: 'lost' }),
    'Reflect.set': (object) => Reflect.set({}, 'text', 'lost', object),
    setPrototypeOf: (object) => Object.setPrototypeOf(object, null),
    freeze: (object) => Object.freeze(object),
    'lodash.merge': (object) => lodash.merge(object, { text: 'lost' }),
    'a caught write': (object) => lodash.attempt(() => (object.text = 'lost')),
  }),
  array: defineKind(() => [3, 1, 2], {
    assignment: (array) => (array[0] = 0),
    length: (array) => (array.length = 0),
    push: (array) => array.push(4),
    pop: (array) => array.pop(),
    splice: (array) => array.splice(1, 1),
    sort: (array) => array.sort((one, other) => one - other),
    'a borrowed method': (array) => Array.prototype.reverse.call(array),
    'lodash.pull': (array) => lodash.pull(array, 1),
  }),
  map: defineKind(() => new Map([['a', 1]]), {
    set: (map) => map.set('a', 2),
    delete: (map) => map.delete('a'),
    clear: (map) => map.clear(),
    'a borrowed method': (map) => Map.prototype.set.call(map, 'b', 2),
    'set after isEqual': (map) => lodash.isEqual(map, new Map([['a', 1]])) && map.set('a', 2),
  }),
  set: defineKind(() => new Set(['a']), {
    add: (set) => set.add('b'),
    delete: (set) => set.delete('a'),
    'a borrowed method': (set) => Set.prototype.clear.call(set),
  }),
  date: defineKind(() => new Date(86_400_001), {
    setUTCHours: (date) => date.setUTCHours(0, 0, 0, 0),
    'a borrowed method': (date) => Date.prototype.setTime.call(date, Number.NaN),
  }),
  bytes: defineKind(() => Uint8Array.of(3, 1, 2), {
    assignment: (bytes) => (bytes[0] = 0),
    reverse: (bytes) => bytes.reverse(),
    subarray: (bytes) => bytes.subarray(1).fill(0),
    Buffer: (bytes) => Buffer.from(bytes.buffer).write('x'),
    encodeInto: (bytes) => new TextEncoder().encodeInto('x', bytes),
  }),
  floats: defineKind(() => Float64Array.of(2, 1), { sort: (floats) => floats.sort() }),
  memory: defineKind(() => new ArrayBuffer(4), {
    DataView: (memory) => new DataView(memory).setUint8(0, 1),
    transfer: (memory) => structuredClone(memory, { transfer: [memory] }),
  }),
};
/* oxlint-enable unicorn/no-array-sort, unicorn/no-array-reverse */

/** Holds values of one kind in each kind of container. */
function createShelf({ create }: Kind) {
  return {
    record: { item: create() },
    list: [create()],
    map: new Map([['item', create()]]),
    keys: new Map([[create(), 1]]),
    set: new Set([create()]),
    frozen: Object.freeze({ items: Object.freeze([create()]) }),
  };
}

type Shelf = ReturnType<typeof createShelf>;
export type Shelves = Record<string, Shelf>;

export const createShelves = (): Shelves =>
  Object.fromEntries(Object.entries(KINDS).map(([name, kind]) => [name, createShelf(kind)]));

/** Each passes a value of the shelf to `use`. */
const PATHS: Readonly<Record<string, (shelf: Shelf, use: (value: unknown) => unknown) => unknown>> = {
  'a property': ({ record }, use) => use(record.item),
  'a spread': ({ record }, use) => use({ ...record }.item),
  'Object.values': ({ record }, use) => use(Object.values(record)[0]),
  'a descriptor': ({ record }, use) => use(Object.getOwnPropertyDescriptor(record, 'item')!.value),
  'an heir': ({ record }, use) => use((Object.create(record) as typeof record).item),
  'the result of valueOf': ({ record }, use) => use((record.valueOf() as typeof record).item),
  'lodash.clone': ({ record }, use) => use(lodash.clone(record).item),
  'a position': ({ list }, use) => use(list[0]),
  'an iterator': ({ list: [item] }, use) => use(item),
  slice: ({ list }, use) => use(list.slice(-20)[0]),
  concat: ({ list }, use) => use(list.concat(list)[1]),
  toReversed: ({ list }, use) => use(list.toReversed()[0]),
  filter: ({ list }, use) => use(list.filter(Boolean).pop()),
  find: ({ list }, use) => use(list.find(Boolean)),
  map: ({ list }, use) => list.map(use),
  reduce: ({ list }, use) => use(list.reduce((first) => first)),
  'the array of a callback': ({ list }, use) => list.forEach((_item, at, all) => use(all[at])),
  'Map.get': ({ map }, use) => use(map.get('item')),
  'a borrowed Map.get': ({ map }, use) => use(Map.prototype.get.call(map, 'item')),
  'Map.values': ({ map }, use) => use([...map.values()][0]),
  'Map.forEach': ({ map }, use) => map.forEach(use),
  'the Map of a callback': ({ map }, use) => map.forEach((_item, key, all) => use(all.get(key))),
  'new Map': ({ map }, use) => use(new Map(map).get('item')),
  'Map.keys': ({ keys }, use) => use([...keys.keys()][0]),
  'Set.values': ({ set: [item] }, use) => use(item),
  'a frozen object': ({ frozen }, use) => use(frozen.items[0]),
  'the values of a frozen object': ({ frozen }, use) => use(Object.values(frozen.items)[0]),
};

/** By names such as `date, by find, with setUTCHours`. */
export const ATTEMPTS = new Map<string, (shelves: Shelves) => unknown>();

for (const [kind, { writes }] of Object.entries(KINDS))
  for (const [way, write] of Object.entries(writes))
    for (const [path, reach] of Object.entries(PATHS))
      ATTEMPTS.set(`${kind}, by ${path}, with ${way}`, (shelves) =>
        reach(shelves[kind]!, (value) => write(value as never)),
      );
