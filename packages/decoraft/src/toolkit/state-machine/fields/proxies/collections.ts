import { getRunningRules } from '../../realm/context.js';
import { ALL_KEYS, type Collection, insert, isReference } from '../object-graph.js';
import { ACCESS } from '../read-trace.js';
import { REMOVED } from '../value-digest.js';
import {
  forNames,
  HANDLER,
  Handler,
  type Methods,
  NativeIterator,
  type Recorder,
  replaceMethods,
} from './handler.js';

type Entry = readonly [key: unknown, value: unknown];

/**
 * Deletions wait for the commit, because a key cannot be inserted at its old position. Later insertions wait too. So the
 * code sees the keys of the source that are not deleted, followed by the added keys.
 */
class Changes {
  isCleared = false;
  readonly deleted = new Set<unknown>();
  readonly added = new Map<unknown, unknown>();
  readonly #source: Collection;
  /** Passes each deleted key once, so that deleting the first key in a loop takes linear time. */
  readonly #cursor: Iterator<unknown>;
  #first: IteratorResult<unknown>;

  constructor(source: Collection) {
    this.#source = source;
    this.#cursor = source.keys();
    this.#first = this.#cursor.next();
  }

  hides(key: unknown): boolean {
    return this.isCleared || this.deleted.has(key);
  }

  /** Yields the entries of the source from the first one that is not deleted. */
  *skipDeleted(): Generator<Entry> {
    const source = this.#source;
    while (!this.#first.done && this.hides(this.#first.value)) this.#first = this.#cursor.next();
    if (this.#first.done) return;
    const first: unknown = this.#first.value;
    yield [first, source instanceof Map ? source.get(first) : first];
    let isAfterFirst = false;
    for (const entry of source.entries()) {
      if (isAfterFirst) yield entry;
      isAfterFirst ||= Object.is(entry[0], first);
    }
  }

  applyTo(collection: Collection): void {
    if (this.isCleared) collection.clear();
    for (const key of this.deleted) collection.delete(key);
    for (const [key, value] of this.added) insert(collection, key, value);
  }
}

export class CollectionHandler extends Handler<Collection> {
  declare pending: Changes | undefined;

  get(source: Collection, key: string | symbol): unknown {
    if (key === HANDLER) return this;
    if (key === 'size') return this.#readSize();
    const isMap = source instanceof Map;
    const method = (isMap ? MAP_METHODS : SET_METHODS).get(key);
    if (method) return method;
    const value: unknown = Reflect.get(isMap ? Map.prototype : Set.prototype, key, this.proxy);
    // `isDeepStrictEqual` next makes native type checks, which fail on a proxy. So run the call again on the real Map.
    if (key === Symbol.toStringTag || (isReference(value) && !(key in Object.prototype)))
      this.call.demandOriginal(source);
    return value;
  }

  /** lodash tries to hide the tag of each value, which a real collection ignores too. */
  override set(target: object, key: string | symbol, value: unknown, receiver: unknown): boolean {
    return key !== Symbol.toStringTag && super.set(target, key, value, receiver);
  }

  contains(given: unknown): boolean {
    const { call } = this;
    const key = call.find(given);
    call.noteRead(this.source, key);
    const isPresent = this.#isKept(key) || this.pending?.added.has(key) === true;
    call.log?.traceRead(this, ACCESS.presence, given, isPresent);
    return isPresent;
  }

  read(given: unknown): unknown {
    const { call, pending, source } = this;
    const key = call.find(given);
    call.noteRead(source, key);
    const isAdded = pending?.added.has(key);
    if (!isAdded && pending?.hides(key)) return undefined;
    const value = (isAdded ? pending!.added : (source as Map<unknown, unknown>)).get(key);
    return call.show(value, this, isReference(key) && isReference(value) ? call.log?.toPathKey(key) : key);
  }

  write(log: Recorder, key: unknown, value: unknown): object {
    const { pending, source } = this;
    log.beforeWrite(source, key);
    log.noteWrite(this, key, value);
    const before = source instanceof Map ? source.get(key) : undefined;
    // A value proves that the source has the key, which saves a second search.
    if (before === undefined ? this.#isKept(key) : !pending?.hides(key)) {
      log.onRollback(() => insert(source, key, before));
      insert(source, key, value);
    } else if (pending) {
      // A Set stores -0 as 0.
      pending.added.set(key, source instanceof Map ? value : key === 0 ? 0 : key);
    } else {
      log.onRollback(() => source.delete(key));
      insert(source, key, value);
    }
    return this.proxy;
  }

  remove(given: unknown): boolean {
    const log = this.openLog();
    const key = log.find(given);
    log.beforeWrite(this.source, key);
    const isKept = this.#isKept(key);
    // A key that the collection lacks may be any object of the program.
    if (isKept || this.pending?.added.has(key)) log.noteWrite(this, key, REMOVED);
    if (!isKept) return this.pending?.added.delete(key) === true;
    this.#openChanges(log).deleted.add(key);
    return true;
  }

  clear(): void {
    const log = this.openLog();
    log.beforeWrite(this.source, ALL_KEYS);
    const changes = this.#openChanges(log);
    log.noteWrite(this, ALL_KEYS, REMOVED);
    changes.isCleared = true;
    changes.added.clear();
  }

  showKey(key: unknown): unknown {
    return isReference(key) ? this.showValue(key, key) : key;
  }

  showValue(key: unknown, value: unknown): unknown {
    const { call } = this;
    return call.show(value, this, isReference(key) ? call.log?.numberKey() : key);
  }

  override preview(): Collection {
    const { pending, source } = this;
    if (!pending) return source;
    const copy = source instanceof Map ? new Map(source) : new Set(source);
    pending.applyTo(copy);
    return copy;
  }

  #readSize(): number {
    const { call, pending, source } = this;
    call.noteRead(source, ALL_KEYS);
    if (!pending) return source.size;
    return (pending.isCleared ? 0 : source.size - pending.deleted.size) + pending.added.size;
  }

  #isKept(key: unknown): boolean {
    return this.source.has(key) && !this.pending?.hides(key);
  }

  #openChanges(log: Recorder): Changes {
    if (this.pending) return this.pending;
    const changes = new Changes(this.source);
    this.defer(log, () => changes.applyTo(this.source));
    return (this.pending = changes);
  }
}

type ToItem = (self: CollectionHandler, key: unknown, value: unknown) => unknown;

/** Like a native iterator, it sees later changes and stays open after a `break`. A generator would be slower. */
class Items extends NativeIterator implements Iterator<unknown, undefined> {
  readonly #collection: CollectionHandler;
  readonly #toItem: ToItem;
  #entries: Iterator<Entry>;
  #hasPassedSource = false;
  /** Tells apart the steps of all iterations in the trace of reads. */
  #step: number;

  constructor(collection: CollectionHandler, toItem: ToItem) {
    super();
    const { call, pending, source } = collection;
    call.noteRead(source, ALL_KEYS);
    this.#collection = collection;
    this.#toItem = toItem;
    this.#entries = pending ? pending.skipDeleted() : source.entries();
    this.#step = call.log?.traceRead(collection, ACCESS.key, ALL_KEYS, 0) ?? 0;
  }

  next(): IteratorResult<unknown, undefined> {
    const collection = this.#collection;
    const entry = this.#findNext();
    if (!entry) return { value: undefined, done: true };
    this.#step += 1;
    collection.call.log?.traceRead(collection, ACCESS.key, this.#step, entry[0]);
    return { value: this.#toItem(collection, entry[0], entry[1]), done: false };
  }

  #findNext(): Entry | undefined {
    const { pending } = this.#collection;
    if (this.#hasPassedSource) return this.#entries.next().value as Entry | undefined;
    let entry = pending?.isCleared ? undefined : (this.#entries.next().value as Entry | undefined);
    while (entry && pending?.hides(entry[0])) entry = this.#entries.next().value as Entry | undefined;
    if (entry) return entry;
    this.#hasPassedSource = true;
    this.#entries = pending ? pending.added.entries() : [].values();
    return this.#findNext();
  }
}

const toKey: ToItem = (self, key) => self.showKey(key);
const toValue: ToItem = (self, key, value) => self.showValue(key, value);
const toEntry: ToItem = (self, key, value) => [self.showKey(key), self.showValue(key, value)];

const SHARED_METHODS: Methods<CollectionHandler> = {
  has: (self, key) => self.contains(key),
  delete: (self, key) => self.remove(key),
  clear: (self) => self.clear(),
  keys: (self) => new Items(self, toKey),
  values: (self) => new Items(self, toValue),
  entries: (self) => new Items(self, toEntry),
  forEach(self, visit, receiver) {
    for (const [key, value] of new Items(self, toEntry) as unknown as Iterable<Entry>)
      Reflect.apply(visit as () => void, receiver, [value, key, self.proxy]);
  },
};

function setEntry(self: CollectionHandler, key: unknown, value: unknown): object {
  const log = self.openLog();
  return self.write(log, log.store(key), log.store(value, key));
}

function getOrInsertComputed(self: CollectionHandler, key: unknown, compute: unknown): unknown {
  // Earlier rules run the command again on a copy of the state, which gives it another digest.
  if (getRunningRules() < 3) return self.openLog().abort();
  if (typeof compute !== 'function')
    throw new TypeError(`getOrInsertComputed takes a function, got ${typeof compute}`);
  // A Map stores -0 as 0.
  if (!self.contains(key)) setEntry(self, key, compute(key === 0 ? 0 : key));
  return self.read(key);
}

/** For each method that can skip the elements of a large Set, the one that has the same result with swapped operands. */
const MIRRORED_METHODS: Readonly<Record<string, string>> = {
  intersection: 'intersection',
  isDisjointFrom: 'isDisjointFrom',
  isSubsetOf: 'isSupersetOf',
  isSupersetOf: 'isSubsetOf',
};

/** The native methods need a real Set as their receiver, but take a proxy as their argument. So one operand is copied. */
function combineSets(self: CollectionHandler, name: string, other: unknown): unknown {
  const own = self.proxy as Set<unknown>;
  // Earlier rules always copy the receiver, which numbers its objects for the digest.
  const mirrored = getRunningRules() >= 3 ? MIRRORED_METHODS[name] : undefined;
  if (mirrored !== undefined && (other instanceof Set || other instanceof Map) && other.size < own.size)
    return Reflect.apply(Reflect.get(Set.prototype, mirrored), new Set(other.keys()), [own]);
  return Reflect.apply(Reflect.get(Set.prototype, name), new Set(own), [other]);
}

const MAP_METHODS = replaceMethods(CollectionHandler, Map.prototype, {
  ...SHARED_METHODS,
  get: (self, key) => self.read(key),
  set: setEntry,
  getOrInsert: (self, key, value) => getOrInsertComputed(self, key, () => value),
  getOrInsertComputed,
});

const SET_METHODS = replaceMethods(CollectionHandler, Set.prototype, {
  ...SHARED_METHODS,
  add(self, key) {
    const log = self.openLog();
    return self.write(log, log.store(key), undefined);
  },
  ...forNames<CollectionHandler>(
    'difference intersection isDisjointFrom isSubsetOf isSupersetOf symmetricDifference union',
    (name) => (self, other) => combineSets(self, name, other),
  ),
});
