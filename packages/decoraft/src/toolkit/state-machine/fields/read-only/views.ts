/** The proxies that show objects of the state, and refuse each write. `read-only-run.ts` has the overview. */
import { ALL_KEYS, type Collection, createEmpty, type Properties, ShallowCopy } from '../object-graph.js';

/** Receives the reads of the objects within the fields. */
export interface ReadObserver {
  read(target: object, key: unknown): void;
  /** Receives objects that are read with all their parts. */
  readDeeply(targets: readonly object[]): void;
}

/** The run to which views belong. */
export interface Viewer {
  readonly observer: ReadObserver | undefined;
  /** Notes that the proxy of a Map or Set is about to reach native code. The result of the run does not count then. */
  demandCopy(collection: Collection): void;
  /**
   * Converts a value of the state to the value that the code sees.
   *
   * @param place Names the value in errors, such as `this.posts`. Its parts have the same place.
   */
  view(value: unknown, place: string): unknown;
  /** The inverse of {@link view}. Returns any other value as it is. */
  findSource(value: unknown): unknown;
  /** Fails the run. @param action Continues "only a command may". */
  refuse(action: string): never;
}

/** Reading this key from a proxy returns its view. */
const VIEW = Symbol('decoraft.view');

/** Returns the handler of a proxy of this file. */
export function findView(value: object): View<object> | undefined {
  const view = (value as { readonly [VIEW]?: View<object> })[VIEW];
  return view?.proxy === value ? view : undefined;
}

/** The traps that refuse writes. */
abstract class View<Source extends object> implements ProxyHandler<object> {
  declare readonly run: Viewer;
  declare readonly source: Source;
  declare readonly place: string;
  declare readonly proxy: object;

  constructor(run: Viewer, source: Source, place: string, target: object = source) {
    this.run = run;
    this.source = source;
    this.place = place;
    this.proxy = new Proxy(target, this);
  }

  set(_target: object, key: string | symbol, value: unknown, receiver: unknown): boolean {
    // The result of `Object.create(view)` is an object of the code, and takes its own properties.
    return receiver === this.proxy ? this.refuse() : Reflect.set({}, key, value, receiver);
  }

  defineProperty(_target: object, _key: string | symbol, _property: PropertyDescriptor): boolean {
    return this.refuse();
  }

  deleteProperty(_target: object, _key: string | symbol): boolean {
    return this.refuse();
  }

  preventExtensions(_target: object): boolean {
    return this.run.refuse(`freeze ${this.place}`);
  }

  setPrototypeOf(): boolean {
    return this.refuse();
  }

  refuse(): never {
    return this.run.refuse(`change ${this.place}`);
  }

  /** Returns the view of a part of the source. */
  show(part: unknown): unknown {
    return this.run.view(part, this.place);
  }

  noteRead(key: unknown): void {
    this.run.observer?.read(this.source, key);
  }
}

/**
 * The target of the proxy is the object itself, which debuggers and `console.log` show. But the proxy of a frozen target
 * must return its real parts (ECMA-262, §10.5.8). So a frozen or sealed object gets a *stand-in* as the target.
 */
export class ObjectView extends View<object> {
  constructor(run: Viewer, source: object, place: string) {
    super(run, source, place, Object.isExtensible(source) ? source : createEmpty(source));
  }

  get(_target: object, key: string | symbol): unknown {
    if (key === VIEW) return this;
    this.noteRead(key);
    const value = (this.source as Properties)[key];
    return typeof value === 'object' ? this.show(value) : value;
  }

  has(_target: object, key: string | symbol): boolean {
    this.noteRead(key);
    return key in this.source;
  }

  ownKeys(): (string | symbol)[] {
    this.noteRead(ALL_KEYS);
    return Reflect.ownKeys(this.source);
  }

  getOwnPropertyDescriptor(target: object, key: string | symbol): PropertyDescriptor | undefined {
    this.noteRead(key);
    if (target !== this.source) return Reflect.getOwnPropertyDescriptor(this.#fill(target), key);
    const property = Reflect.getOwnPropertyDescriptor(target, key);
    if (typeof property?.value === 'object') property.value = this.show(property.value);
    return property;
  }

  isExtensible(target: object): boolean {
    return Object.isExtensible(target === this.source ? target : this.#fill(target));
  }

  /** Freezing a frozen object changes nothing. */
  override preventExtensions(target: object): boolean {
    return !this.isExtensible(target) || super.preventExtensions(target);
  }

  override defineProperty(target: object, key: string | symbol, property: PropertyDescriptor): boolean {
    const isFrozen = target !== this.source && Object.isFrozen(this.#fill(target));
    return (isFrozen && Reflect.defineProperty(target, key, property)) || this.refuse();
  }

  /** Fills a stand-in with the views of all parts, and locks it like the source. Most code never needs that. */
  #fill(standIn: object): object {
    if (Object.isExtensible(standIn))
      new ShallowCopy(this.source).writeTo(standIn, (part) => this.show(part));
    return standIn;
  }
}

type Method<Self> = (self: Self, ...args: unknown[]) => unknown;

/** Returns methods by their names, which receive the view of `this`. On any other object, they are the native ones. */
function createMethods<Self>(
  prototype: object,
  methods: Record<string, Method<Self>>,
): Map<unknown, unknown> {
  const replacements = new Map<unknown, unknown>();
  for (const [name, method] of Object.entries(methods)) {
    const native = (prototype as Record<string, Function | undefined>)[name];
    // Older engines lack some methods.
    if (!native) continue;
    replacements.set(name, function (this: object, ...args: unknown[]): unknown {
      const view = findView(this);
      return view ? method(view as Self, ...args) : native.apply(this, args);
    });
  }
  return replacements;
}

function forNames<Self>(names: string, create: (name: string) => Method<Self>): Record<string, Method<Self>> {
  return Object.fromEntries(names.split(' ').map((name) => [name, create(name)]));
}

/** These methods fail even if they would change nothing, so that a test with little data finds the mistake. */
const refuseAll = (names: string) => forNames<View<object>>(names, () => (self) => self.refuse());

/** Like a native iterator, the result stays open after a `break`. */
function keepOpen<Item>(items: Generator<Item>): Iterable<Item> {
  return Object.defineProperty(items, 'return', { value: undefined });
}

export class ArrayView extends ObjectView {
  declare readonly source: readonly unknown[];

  override get(target: object, key: string | symbol): unknown {
    const value = super.get(target, key);
    return typeof value === 'function' ? (ARRAY_METHODS.get(key) ?? value) : value;
  }

  /** Calls a method such as `map` on the array itself, and passes views to its callback. */
  visit(name: string, callback: unknown, receiver: unknown): unknown {
    const method = Reflect.get(Array.prototype, name) as Function;
    // Throws the usual error.
    if (typeof callback !== 'function') return method.call([], callback);
    this.noteRead(ALL_KEYS);
    return method.call(this.source, (item: unknown, at: number) =>
      callback.call(receiver, this.show(item), at, this.proxy),
    );
  }
}

/** The reading methods are only here for speed: the native ones would call two traps for each element. */
const ARRAY_METHODS = createMethods<ArrayView>(Array.prototype, {
  ...refuseAll('copyWithin fill pop push reverse shift sort splice unshift'),
  ...forNames<ArrayView>(
    'every findIndex findLastIndex flatMap forEach map some',
    (name) => (self, callback, receiver) => self.visit(name, callback, receiver),
  ),
  find: (self, test, receiver) => self.show(self.visit('find', test, receiver)),
  filter: (self, test, receiver) =>
    (self.visit('filter', test, receiver) as unknown[]).map((item) => self.show(item)),
  includes: (self, item, from) => {
    self.noteRead(ALL_KEYS);
    return self.source.includes(self.run.findSource(item), from as number);
  },
});

export class CollectionView extends View<Collection> {
  get(source: Collection, key: string | symbol): unknown {
    if (key === VIEW) return this;
    const isMap = source instanceof Map;
    if (key === 'size') {
      this.noteRead(ALL_KEYS);
      return source.size;
    }
    // Generic code, such as `isDeepStrictEqual`, reads the tag before native checks that no proxy passes.
    if (key === Symbol.toStringTag) this.run.demandCopy(source);
    const name = key === Symbol.iterator ? (isMap ? 'entries' : 'values') : key;
    const methods = isMap ? MAP_METHODS : SET_METHODS;
    return methods.get(name) ?? Reflect.get(isMap ? Map.prototype : Set.prototype, key, this.proxy);
  }

  /** lodash tries to hide the tag of each value, which a real collection ignores too. */
  override set(target: object, key: string | symbol, value: unknown, receiver: unknown): boolean {
    return key !== Symbol.toStringTag && super.set(target, key, value, receiver);
  }

  /** Returns the key of the source for a key of the code, and notes its read. */
  toKey(given: unknown): unknown {
    const key = this.run.findSource(given);
    this.noteRead(key);
    return key;
  }

  *iterate<Item>(toItem: (key: unknown, value: unknown) => Item): Generator<Item> {
    this.noteRead(ALL_KEYS);
    for (const [key, value] of this.source.entries()) yield toItem(key, value);
  }
}

const COLLECTION_METHODS: Record<string, Method<CollectionView>> = {
  ...refuseAll('add clear delete getOrInsert getOrInsertComputed set'),
  has: (self, key) => self.source.has(self.toKey(key)),
  get: (self, key) => self.show((self.source as Map<unknown, unknown>).get(self.toKey(key))),
  keys: (self) => keepOpen(self.iterate((key) => self.show(key))),
  values: (self) => keepOpen(self.iterate((_key, value) => self.show(value))),
  entries: (self) => keepOpen(self.iterate((key, value) => [self.show(key), self.show(value)])),
  forEach: (self, visit, receiver) => {
    for (const args of self.iterate((key, value) => [self.show(value), self.show(key), self.proxy]))
      Reflect.apply(visit as () => void, receiver, args);
  },
  ...forNames<CollectionView>(
    'difference intersection isDisjointFrom isSubsetOf isSupersetOf symmetricDifference union',
    (name) => (self, other) => {
      const copy = new Set(self.proxy as Set<unknown>);
      return Reflect.apply(Reflect.get(copy, name) as Function, copy, [other]);
    },
  ),
};

const MAP_METHODS = createMethods(Map.prototype, COLLECTION_METHODS);
const SET_METHODS = createMethods(Set.prototype, COLLECTION_METHODS);

/** The methods that change a date or binary data. */
const CHANGES_CONTENT = /^(?:set.*|transfer.*|copyWithin|fill|reverse|sort)$/;

/** Finds the line that changes the copy of a date or of binary data. Native code may reject this proxy. */
export class TracedCopy extends View<object> {
  get(copy: object, key: string | symbol): unknown {
    const value: unknown = Reflect.get(copy, key);
    if (typeof value !== 'function' || key === 'constructor') return value;
    return CHANGES_CONTENT.test(String(key)) ? () => this.refuse() : value.bind(copy);
  }
}
