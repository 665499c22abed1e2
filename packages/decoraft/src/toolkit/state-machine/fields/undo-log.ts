/**
 * The undo log of one command. While the command runs, the fields of its machine hold proxies that record how
 * to undo each change. Afterwards the fields hold the original objects again. `this` is never a proxy, so `#`
 * methods work.
 *
 * - The command sees each existing object through one proxy, and each new object as it is, so `===` works.
 * - Existing objects hold copies of the new ones, which the commit fills: see `intake.ts`. Neither contain
 *   proxies.
 * - Deletions wait for the commit, because a key cannot be inserted at its old position.
 * - Dates and binary data have no proxies, which native functions would reject. They are copied when first
 *   read.
 * - Each change is recorded before it is made, because a time limit may end the command at any statement.
 * - Anything else aborts the run, see {@link UndoLog.abort}.
 */
import { compareText, MAX_VALUE_ITEMS } from '../../base/index.js';
import { isEvent } from '../api/event.js';
import type { Digest } from './digest.js';
import { Intake, type Owner, SPARSE_ARRAY } from './intake.js';
import { isInherited, type NamedMachine } from './machine-state.js';
import { weighHoles } from './memory.js';
import {
  ALL_KEYS,
  type Collection,
  countHoles,
  createEmpty,
  getKind,
  immutables,
  insert,
  isImmutable,
  isPosition,
  isReference,
  type Kind,
  type Properties,
  removeProperties,
  replaceTail,
  saveContent,
  ShallowCopy,
  type WriteObserver,
} from './object-graph.js';
import { ACCESS, type Access, hashField, type ObjectId, type ReadTrace } from './read-trace.js';
import { digestWrites, getField, hashValue, type Path, REMOVED, type Write } from './value-digest.js';

/** Reading this key from a proxy returns its handler. */
const HANDLER = Symbol('decoraft.handler');
/** Ends an aborted run. Shared, because a stack trace costs more than most commands. */
export const ABORTED = new Error('the undo log cannot record this command, which will run again');
/** The errors of native functions that received a proxy. */
const PROXY_REJECTED = /on proxy:|incompatible receiver|could not be cloned|private (?:member|field)/;

/** An object of the state. */
interface Traced extends Path {
  /** `undefined` unless its reads are traced: see `read-trace.ts`. */
  id: ObjectId | undefined;
}

export class UndoLog implements Owner {
  /** Whether something could not be recorded. Then the command must run again. */
  isAborted = false;
  readonly observer: WriteObserver | undefined;
  readonly #fields: Properties;
  readonly #names: readonly string[];
  readonly #values: readonly unknown[];
  /** For each object that the command has read or stored: its proxy, its original, or the object itself. */
  readonly #visible = new Map<object, object>();
  readonly #machine: NamedMachine;
  #reads: ReadTrace | undefined;
  readonly #intake = new Intake(this);
  readonly #undo: (() => void)[] = [];
  readonly #deferred: (() => void)[] = [];
  readonly #writes: Write[] = [];
  readonly #fieldWrites: Write[] = [];
  #hasEnded = false;

  constructor(machine: NamedMachine, observer?: WriteObserver) {
    this.observer = observer;
    this.#machine = machine;
    this.#fields = machine.instance as unknown as Properties;
    this.#names = Object.keys(this.#fields);
    this.#values = this.#names.map((name) => this.#fields[name]);
  }

  /** Describes the value that has aborted the run, if the state cannot hold it. */
  get fault(): string | undefined {
    return this.#intake.fault;
  }

  /** Must precede the command. {@link prepare} and {@link commit} follow it, or else {@link rollBack}. */
  open(): void {
    this.#wrapFields();
  }

  /** Adds the fields, and all later reads, to a trace. Must directly follow {@link open}. */
  traceReads(reads: ReadTrace, instance: ObjectId): void {
    const { names: pending } = this.#machine.pending;
    this.#reads = reads;
    let sum = 0;
    for (let at = 0; at < this.#names.length; at++) {
      const name = this.#names[at]!;
      const value = this.#values[at];
      if (value === undefined || isEvent(value) || pending.has(name)) continue;
      const hash = hashField(name, value);
      sum = (sum + hash) | 0;
      const handler = isReference(value) ? this.#findPath(value) : undefined;
      if (handler?.key === name) handler.id = instance ^ hash;
    }
    reads.read(instance, ACCESS.value, 0, sum);
  }

  /** Adds a read to the trace. A key that is an object cannot be named on another replica. */
  noteRead(holder: Traced | undefined, access: Access, key: unknown, value: unknown): ObjectId | undefined {
    if (holder?.id === undefined || isReference(key)) return undefined;
    return this.#reads!.read(holder.id, access, key, value);
  }

  #traceWrite(holder: Traced, id: ObjectId, key: unknown, value: unknown): void {
    if (!isReference(key)) return this.#reads!.write(id, key, value);
    // A splice has its range as the key, and its new elements as the value.
    if (holder instanceof ArrayHandler)
      for (const part of [key, value].flat()) this.#reads!.write(id, ALL_KEYS, part);
    else holder.id = undefined;
  }

  /** Marks the run as aborted if an error shows that native code has received a proxy. */
  noteError(thrown: unknown): void {
    if (thrown instanceof Error && PROXY_REJECTED.test(thrown.message)) this.isAborted = true;
  }

  /** Ends the run before something happens that could not be undone. */
  abort(): never {
    this.isAborted = true;
    throw ABORTED;
  }

  /** Aborts the run because of a value that cannot be stored. */
  refuse(what: string, key?: unknown): never {
    this.#intake.refuse(what, key);
    return this.abort();
  }

  /** A library may keep a proxy in a cache, and pass it to a query later. */
  beforeWrite(target: object, key: unknown): void {
    if (this.#hasEnded)
      throw new TypeError(
        'this object of the state was kept from an earlier command; read it from its field again',
      );
    this.observer?.write(target, key);
  }

  onRollback(undo: () => void): void {
    this.#undo.push(undo);
  }

  /** Returns an object of the state with the content that {@link commit} will leave. Changes nothing. */
  preview(object: object): object {
    return this.#deferred.length === 0 ? object : (this.#findPath(object)?.preview() ?? object);
  }

  onCommit(change: () => void): void {
    this.#deferred.push(change);
  }

  /** Notes a change for {@link addWritesTo}. */
  noteWrite(path: Traced | undefined, key: unknown, value: unknown): void {
    if (path?.id !== undefined) this.#traceWrite(path, path.id, key, value);
    (path ? this.#writes : this.#fieldWrites).push({ path, key, value });
  }

  /** Reports a change of an array to the quotas. See {@link WriteObserver.replace}. */
  noteElements(removed: readonly unknown[], added: readonly unknown[], addedHoles: number): void {
    if (addedHoles > 0) this.#intake.bytes += weighHoles(addedHoles);
    this.observer?.replace?.(removed, added, addedHoles);
  }

  /** Returns the fields that a run has assigned, and whether it has changed any object within the fields. */
  describeWrites(): { readonly fields: readonly unknown[]; readonly hasChangedObjects: boolean } {
    const hasChangedObjects = this.#writes.some(({ path }) => path !== undefined);
    // A date that a field holds directly has no path, but another field may hold it too.
    const hasDates = this.#fieldWrites.some(
      ({ value }) => isReference(value) && this.#visible.get(value) === value,
    );
    return {
      fields: this.#fieldWrites.map(({ key }) => key),
      hasChangedObjects: hasChangedObjects || hasDates,
    };
  }

  /** Adds the changes of a command that has succeeded to a digest. */
  addWritesTo(digest: Digest): void {
    // The order of the fields depends on whether the instance was restored.
    if (this.#fieldWrites.length > 1)
      this.#fieldWrites.sort((one, other) => compareText(String(one.key), String(other.key)));
    for (const write of this.#fieldWrites) this.#writes.push(write);
    const { names: pending } = this.#machine.pending;
    const writes =
      pending.size > 0 ? this.#writes.filter((write) => !pending.has(getField(write))) : this.#writes;
    digestWrites(digest, writes, (object) => this.#findPath(object));
  }

  /** Returns what stands for the key of a Map in the path of its value. */
  toPathKey(key: unknown): unknown {
    return isReference(key) ? hashValue(key, (object) => this.#findPath(object)) : key;
  }

  #findPath(object: object): Handler<object> | undefined {
    const visible = this.#visible.get(object);
    return visible && findHandler(visible);
  }

  /**
   * Converts a value of the state to the value that the command sees.
   *
   * @param parent The object that has the value under `key`.
   */
  wrap(value: unknown, parent?: Traced, key?: unknown): unknown {
    const id = this.noteRead(parent, ACCESS.value, key, value);
    if (!isReference(value)) return value;
    let visible = this.#visible.get(value);
    if (!visible) this.#visible.set(value, (visible = this.#track(value, parent, key, id)));
    return visible;
  }

  /** Converts a value of the command to the value that the state keeps. */
  store(value: unknown, key?: unknown): unknown {
    const stored = this.#intake.take(value, key);
    if (isReference(value)) this.#visible.set(stored as object, value);
    return stored;
  }

  /** Like {@link store}, for a value that the command only searches. */
  find(value: unknown): unknown {
    return isReference(value) ? (this.#intake.findCopy(value) ?? unwrap(value)) : value;
  }

  findOwned(value: object): object | undefined {
    const handler = findHandler(value);
    if (handler) return handler.target;
    const isOwned = this.#visible.has(value) || value === this.#fields || immutables.has(value);
    return isOwned ? value : undefined;
  }

  #track(value: object, parent: Traced | undefined, key: unknown, id: ObjectId | undefined): object {
    const kind = getKind(value);
    if (kind !== 'plain' || Array.isArray(value)) this.noteRead(parent, ACCESS.content, key, value);
    if (kind === 'date' || kind === 'binary') {
      this.observer?.expose(value);
      const content = saveContent(value);
      this.onRollback(content.restore);
      this.onCommit(() => {
        if (kind === 'date') removeProperties(value);
        if (content.hasChanged()) this.noteWrite(parent, key, value);
      });
      return value;
    }
    const handler = this.#createHandler(value, kind);
    if (!handler) return value;
    handler.parent = parent;
    handler.key = key;
    handler.id = id;
    return handler.proxy;
  }

  /** Returns `undefined` for an object that needs no proxy. */
  #createHandler(value: object, kind: Kind): Handler<object> | undefined {
    if (kind === 'collection') return new CollectionHandler(this, value as Collection);
    if (kind === 'plain' && Object.isExtensible(value))
      return Array.isArray(value) ? new ArrayHandler(this, value) : new ObjectHandler(this, value);
    if (value === this.#fields || kind === 'secret' || isImmutable(value) || isEvent(value)) return undefined;
    return Object.isFrozen(value)
      ? new FrozenHandler(this, value, createEmpty(value))
      : new SealedHandler(this, value);
  }

  #wrapFields(): void {
    for (const name of this.#names) {
      const value = this.#fields[name];
      if (!isReference(value) || isEvent(value)) continue;
      // Two fields may hold the same object, whose path must not depend on the order of the fields.
      const shared = this.#findPath(value);
      if (shared && name < String(shared.key)) shared.key = name;
      this.#setField(name, this.wrap(value, undefined, name));
    }
  }

  #setField(name: string, value: unknown): void {
    try {
      this.#fields[name] = value;
    } catch {
      this.abort();
    }
  }

  /** Checks and copies the stored values, and takes the proxies out of the fields. {@link rollBack} may still follow. */
  prepare(): void {
    // The command may have caught the error.
    if (this.isAborted) throw ABORTED;
    const fields = this.#fields;
    const names = Object.keys(fields);
    for (let at = 0; at < names.length; at++) {
      const name = names[at]!;
      const value = fields[name];
      const before = this.#values[at];
      const isKnown = name === this.#names[at];
      if (isKnown && value === before) continue;
      if (!isKnown && isInherited(this.#machine.instance, name))
        this.#intake.refuse('a field that hides a method', name);
      if (isKnown && unwrap(value) === before) this.#setField(name, before);
      else if (!isEvent(value)) this.#setField(name, this.store(value, name));
    }
    this.#noteFieldWrites(names);
    this.#intake.finish();
    if (this.#intake.fault !== undefined) this.abort();
    this.#machine.footprint?.grow(this.#intake.bytes);
  }

  /** Applies the deletions, which cannot be undone. */
  commit(): void {
    this.#hasEnded = true;
    for (const change of this.#deferred) change();
  }

  #noteFieldWrites(names: readonly string[]): void {
    const fields = this.#fields;
    let keptCount = 0;
    for (let at = 0; at < this.#names.length; at++) {
      const name = this.#names[at]!;
      const isKept = names[at] === name || Object.hasOwn(fields, name);
      const value = isKept ? fields[name] : REMOVED;
      if (isKept) keptCount += 1;
      if (!Object.is(value, this.#values[at])) this.noteWrite(undefined, name, value);
    }
    if (names.length === keptCount) return;
    for (const name of names) if (!this.#names.includes(name)) this.noteWrite(undefined, name, fields[name]);
  }

  rollBack(): void {
    this.#hasEnded = true;
    for (const undo of this.#undo.toReversed()) undo();
    const fields = this.#fields;
    for (const name of Object.keys(fields)) if (!this.#names.includes(name)) delete fields[name];
    this.#names.forEach((name, at) => {
      const before = this.#values[at];
      if (before === undefined || !Object.is(fields[name], before)) Reflect.set(fields, name, before);
    });
  }
}

function findHandler(value: object): Handler<object> | undefined {
  const handler = (value as { readonly [HANDLER]?: Handler<object> })[HANDLER];
  return handler?.proxy === value ? handler : undefined;
}

export function unwrap(value: unknown): unknown {
  return isReference(value) ? (findHandler(value)?.target ?? value) : value;
}

/** The traps of one proxy. Every change aborts the run, unless a subclass records it. */
abstract class Handler<Target extends object> implements ProxyHandler<Target>, Traced {
  declare readonly log: UndoLog;
  declare readonly target: Target;
  declare readonly proxy: Target;
  declare parent: Path | undefined;
  declare key: unknown;
  declare hash: number | undefined;
  declare id: ObjectId | undefined;

  constructor(log: UndoLog, target: Target, proxied = target) {
    this.log = log;
    this.target = target;
    this.proxy = new Proxy(proxied, this);
    this.parent = undefined;
    this.key = undefined;
    this.hash = undefined;
    this.id = undefined;
  }

  /** Returns the target, or a shallow copy with the changes that wait for the commit. */
  preview(): object {
    return this.target;
  }

  set(_target: Target, _key: string | symbol, _value: unknown, _receiver: unknown): boolean {
    return this.log.abort();
  }

  deleteProperty(_target: Target, _key: string | symbol): boolean {
    return this.log.abort();
  }

  defineProperty(): boolean {
    return this.log.abort();
  }

  preventExtensions(): boolean {
    return this.log.abort();
  }

  setPrototypeOf(): boolean {
    return this.log.abort();
  }
}

/** Guards an object that is neither extensible nor frozen. The run aborts only if the command uses it. */
class SealedHandler extends Handler<object> {
  get(_target: object, key: string | symbol): unknown {
    return key === HANDLER ? this : this.log.abort();
  }

  getOwnPropertyDescriptor(): never {
    return this.log.abort();
  }
}

/**
 * A proxy must report the real properties of a frozen object. So this one wraps a copy, filled at its first
 * use.
 */
class FrozenHandler extends Handler<object> {
  get(copy: object, key: string | symbol): unknown {
    return key === HANDLER ? this : Reflect.get(this.#fill(copy), key, this.proxy);
  }

  has(_copy: object, key: string | symbol): boolean {
    return key in this.target;
  }

  ownKeys(): (string | symbol)[] {
    return Reflect.ownKeys(this.target);
  }

  getOwnPropertyDescriptor(copy: object, key: string | symbol): PropertyDescriptor | undefined {
    return Reflect.getOwnPropertyDescriptor(this.#fill(copy), key);
  }

  isExtensible(copy: object): boolean {
    return Object.isExtensible(this.#fill(copy));
  }

  #fill(copy: object): object {
    if (Object.isExtensible(copy))
      new ShallowCopy(this.target).writeTo(copy, (value, key) => this.log.wrap(value, this, key));
    return copy;
  }
}

class ObjectHandler<Target extends object> extends Handler<Target> {
  /** Deleted keys that the target still has. */
  #deleted: Set<string | symbol> | undefined;
  #isCopied = false;

  get(target: Target, key: string | symbol): unknown {
    if (key === HANDLER) return this;
    if (this.#deleted?.has(key)) return (Object.getPrototypeOf(target) as Properties | null)?.[key];
    const value = (target as Properties)[key];
    if (!isReference(value) || Object.hasOwn(target, key)) return this.log.wrap(value, this, key);
    // The command would go on to change an object of the program.
    return key === '__proto__' ? this.log.refuse('a prototype', key) : value;
  }

  has(target: Target, key: string | symbol): boolean {
    return this.#deleted?.has(key) ? this.get(target, key) !== undefined : key in target;
  }

  ownKeys(target: Target): (string | symbol)[] {
    return Reflect.ownKeys(target).filter((key) => !this.#deleted?.has(key));
  }

  getOwnPropertyDescriptor(target: Target, key: string | symbol): PropertyDescriptor | undefined {
    const property: PropertyDescriptor | undefined = this.#deleted?.has(key)
      ? undefined
      : Reflect.getOwnPropertyDescriptor(target, key);
    if (property && 'value' in property) property.value = this.log.wrap(property.value, this, key);
    return property;
  }

  override set(target: Target, key: string | symbol, value: unknown, receiver: unknown): boolean {
    if (receiver !== this.proxy) return this.log.abort();
    if (typeof key === 'symbol') this.log.refuse('a symbol as a key');
    if (key === '__proto__' && Reflect.getPrototypeOf(target))
      return isReference(value) && !Object.hasOwn(target, key)
        ? this.log.refuse('a prototype', key)
        : this.log.abort();
    if (this.#deleted?.has(key)) this.#deleteEarly();
    this.save(key);
    const stored = this.log.store(value, key);
    (target as Properties)[key] = stored;
    this.log.noteWrite(this, key, stored);
    return true;
  }

  override deleteProperty(target: Target, key: string | symbol): boolean {
    this.log.beforeWrite(target, key);
    if (!Object.hasOwn(target, key)) return true;
    if (!this.#deleted) this.log.onCommit(() => this.#applyDeletions());
    this.log.noteWrite(this, key, REMOVED);
    (this.#deleted ??= new Set()).add(key);
    return true;
  }

  override preview(): object {
    const deleted = this.#deleted;
    if (!deleted) return this.target;
    return Object.fromEntries(Object.entries(this.target).filter(([key]) => !deleted.has(key)));
  }

  protected save(key: string | symbol): void {
    const { log, target } = this;
    log.beforeWrite(target, key);
    const before = (target as Properties)[key];
    if (Object.hasOwn(target, key)) log.onRollback(() => Reflect.set(target, key, before));
    else log.onRollback(() => Reflect.deleteProperty(target, key));
  }

  /** A deleted key that is set again moves to the end. Only a copy of all properties can undo that. */
  #deleteEarly(): void {
    const { log, target } = this;
    if (!this.#isCopied) {
      const before = Object.getOwnPropertyDescriptors(target);
      log.onRollback(() => {
        for (const key of Reflect.ownKeys(target)) Reflect.deleteProperty(target, key);
        Object.defineProperties(target, before);
      });
    }
    this.#isCopied = true;
    this.#applyDeletions();
  }

  #applyDeletions(): void {
    for (const key of this.#deleted ?? []) Reflect.deleteProperty(this.target, key);
    this.#deleted?.clear();
  }
}

class ArrayHandler extends ObjectHandler<unknown[]> {
  /** Tells apart the paths of elements that were removed from the same position. */
  #spliceCount = 0;

  override get(target: unknown[], key: string | symbol): unknown {
    const value = super.get(target, key);
    return typeof value === 'function' ? (ARRAY_METHODS.get(value) ?? value) : value;
  }

  override set(target: unknown[], key: string | symbol, value: unknown, receiver: unknown): boolean {
    const lengthBefore = target.length;
    const start = key === 'length' ? Math.min(Number(value), lengthBefore) : lengthBefore;
    const tail = target.slice(start);
    // An invalid length throws and changes nothing.
    if (Number.isInteger(start) && start >= 0) this.log.onRollback(() => replaceTail(target, start, tail));
    const overwritten = readElement(target, key);
    super.set(target, key, value, receiver);
    const addedPositions = Math.max(0, target.length - lengthBefore);
    if (key === 'length') {
      this.log.noteElements(tail, [], addedPositions - countHoles(tail));
    } else {
      const fillsPosition = overwritten.length === 0 && isPosition(target, key);
      this.log.noteElements(overwritten, [value], addedPositions - Number(fillsPosition));
    }
    return target.length < MAX_VALUE_ITEMS || target.length <= start + 1 || this.log.refuse(SPARSE_ARRAY);
  }

  override deleteProperty(target: unknown[], key: string | symbol): boolean {
    if (key === 'length') return false;
    const removed = readElement(target, key);
    this.save(key);
    this.log.noteElements(removed, [], isPosition(target, key) ? removed.length : 0);
    this.log.noteWrite(this, key, REMOVED);
    return Reflect.deleteProperty(target, key);
  }

  /** Like `Array.prototype.findIndex`, and also returns the element. */
  search(test: unknown, receiver: unknown): { readonly at: number; readonly item: unknown } {
    const { log, proxy, target } = this;
    // Throws the usual error.
    if (typeof test !== 'function') [].find(test as never);
    for (let at = 0, { length } = target; at < length; at++) {
      const item = log.wrap(target[at], this, at);
      if (Reflect.apply(test as () => unknown, receiver, [item, at, proxy])) return { at, item };
    }
    return { at: -1, item: undefined };
  }

  splice(start: number, count: number, items: readonly unknown[]): unknown[] {
    const { log, target } = this;
    log.beforeWrite(target, ALL_KEYS);
    const from = start < 0 ? Math.max(0, target.length + start) : Math.min(start, target.length);
    const stored = items.map((item) => log.store(item));
    const removed = target.slice(from, from + Math.max(0, Math.trunc(count) || 0));
    log.noteElements(removed, items, -countHoles(removed));
    const keptCount = target.length - from - removed.length;
    log.onRollback(() => replaceTail(target, from, removed.concat(target.slice(target.length - keptCount))));
    target.splice(from, removed.length, ...stored);
    this.#spliceCount += 1;
    log.noteWrite(this, [from, removed.length], stored);
    return removed.map((item, at) => log.wrap(item, this, `${this.#spliceCount} ${from + at}`));
  }
}

const readElement = (array: unknown[], key: string | symbol): readonly unknown[] =>
  Object.hasOwn(array, key) ? [Reflect.get(array, key)] : [];

type Method<Self> = (self: Self, ...args: unknown[]) => unknown;

/** Maps the native methods of a prototype to replacements that receive the handler of `this`. */
function replaceMethods<Self>(
  prototype: object,
  methods: Record<string, Method<Self>>,
): Map<unknown, unknown> {
  const replacements = new Map<unknown, unknown>();
  for (const [name, method] of Object.entries(methods)) {
    const native = (prototype as Record<string, (...args: unknown[]) => unknown>)[name];
    const replacement = function (this: object, ...args: unknown[]) {
      const handler = findHandler(this);
      return handler ? method(handler as Self, ...args) : native?.apply(this, args);
    };
    replacements.set(native, replacement);
  }
  return replacements;
}

/** Only for speed: the native methods would call traps for every element that they move or compare. */
const ARRAY_METHODS = replaceMethods<ArrayHandler>(Array.prototype, {
  push: (self, ...items) => {
    const { log, target } = self;
    log.beforeWrite(target, ALL_KEYS);
    log.noteElements([], items, 0);
    const { length } = target;
    log.onRollback(() => (target.length = length));
    for (const item of items) {
      const stored = log.store(item);
      log.noteWrite(self, target.length, stored);
      target.push(stored);
    }
    return target.length;
  },
  shift: (self) => self.splice(0, 1, [])[0],
  unshift: (self, ...items) => {
    self.splice(0, 0, items);
    return self.target.length;
  },
  splice: (self, ...args) =>
    self.splice(
      Math.trunc(args[0] as number) || 0,
      args.length === 1 ? Infinity : (args[1] as number),
      args.slice(2),
    ),
  find: (self, test, receiver) => self.search(test, receiver).item,
  findIndex: (self, test, receiver) => self.search(test, receiver).at,
  includes: ({ log, target }, item, from) => target.includes(log.find(item), from as number),
  indexOf: ({ log, target }, item, from) => target.indexOf(log.find(item), from as number),
});

/** Shows a Map or Set as the keys of the target that are not deleted, followed by the added keys. */
class CollectionHandler extends Handler<Collection> {
  /** Whether changes wait for the commit. */
  #isChanged = false;
  #isCleared = false;
  #deleted: Set<unknown> | undefined;
  #added: Map<unknown, unknown> | undefined;
  /** Skips deleted keys once, so that deleting the first key in a loop takes linear time. */
  #cursor: Iterator<unknown> | undefined;
  #first: IteratorResult<unknown> | undefined;
  /** Numbers the keys that are objects, for their paths. */
  #objectKeyCount = 0;

  get(target: Collection, key: string | symbol): unknown {
    if (key === HANDLER) return this;
    if (key === 'size') {
      return (this.#isCleared ? 0 : target.size - (this.#deleted?.size ?? 0)) + (this.#added?.size ?? 0);
    }
    // Generic code, such as `isDeepStrictEqual`, reads the tag before native checks that no proxy passes.
    if (key === Symbol.toStringTag) this.log.abort();
    const value = (target as unknown as Properties)[key];
    if (!isReference(value)) return value;
    return COLLECTION_METHODS.get(value) ?? (key in Object.prototype ? value : this.log.abort());
  }

  contains(key: unknown): boolean {
    return this.#isKept(key) || this.#added?.has(key) === true;
  }

  read(key: unknown): unknown {
    const { log, target } = this;
    const isAdded = this.#added?.has(key);
    if (!isAdded && (this.#isCleared || this.#deleted?.has(key))) return undefined;
    const value = (isAdded ? this.#added! : (target as Map<unknown, unknown>)).get(key);
    return log.wrap(value, this, isReference(value) ? log.toPathKey(key) : key);
  }

  write(key: unknown, value: unknown): Collection {
    const { log, target } = this;
    log.beforeWrite(target, key);
    log.noteWrite(this, key, value);
    if (this.#isKept(key)) {
      const before = target instanceof Map ? target.get(key) : undefined;
      log.onRollback(() => insert(target, key, before));
      insert(target, key, value);
    } else if (this.#isChanged || this.#cursor) {
      this.#markChanged();
      (this.#added ??= new Map()).set(key, value);
    } else {
      log.onRollback(() => target.delete(key));
      insert(target, key, value);
    }
    return this.proxy;
  }

  remove(key: unknown): boolean {
    this.log.beforeWrite(this.target, key);
    // A key that the collection lacks may be any object of the program.
    if (this.#isKept(key) || this.#added?.has(key)) this.log.noteWrite(this, key, REMOVED);
    if (!this.#isKept(key)) return this.#added?.delete(key) === true;
    this.#markChanged();
    (this.#deleted ??= new Set()).add(key);
    return true;
  }

  clear(): void {
    this.log.beforeWrite(this.target, ALL_KEYS);
    this.#markChanged();
    this.log.noteWrite(this, ALL_KEYS, REMOVED);
    this.#isCleared = true;
    this.#added?.clear();
  }

  wrapKey(key: unknown): unknown {
    return isReference(key) ? this.wrapValue(key, key) : key;
  }

  wrapValue(key: unknown, value: unknown): unknown {
    return this.log.wrap(value, this, isReference(key) ? this.#objectKeyCount++ : key);
  }

  /** Like a native iterator, the result sees later changes and stays open after a `break`. */
  iterate<Item>(toItem: (key: unknown, value: unknown) => Item): Iterable<Item> {
    return Object.defineProperty(this.#generate(toItem), 'return', { value: undefined });
  }

  *#generate<Item>(convert: (key: unknown, value: unknown) => Item): Generator<Item> {
    const iteration = this.log.noteRead(this, ACCESS.key, ALL_KEYS, 0) ?? 0;
    let count = 0;
    const toItem = (key: unknown, value: unknown): Item => {
      count += 1;
      this.log.noteRead(this, ACCESS.key, iteration + count, key);
      return convert(key, value);
    };
    this.#cursor ??= this.target.keys();
    while (!this.#first || (!this.#first.done && !this.#isKept(this.#first.value)))
      this.#first = this.#cursor.next();
    const first = this.#first;
    const target = this.target;
    if (!first.done) {
      yield toItem(first.value, target instanceof Map ? target.get(first.value) : first.value);
      let isAfterFirst = false;
      for (const [key, value] of target.entries()) {
        if (this.#isCleared) break;
        if (isAfterFirst && !this.#deleted?.has(key)) yield toItem(key, value);
        isAfterFirst ||= Object.is(key, first.value);
      }
    }
    for (const [key, value] of this.#added ?? []) yield toItem(key, target instanceof Map ? value : key);
  }

  override preview(): Collection {
    const { target } = this;
    if (!this.#isChanged) return target;
    const copy = target instanceof Map ? new Map(target) : new Set(target);
    this.#applyChanges(copy);
    return copy;
  }

  #isKept(key: unknown): boolean {
    return !this.#isCleared && this.target.has(key) && !this.#deleted?.has(key);
  }

  #markChanged(): void {
    if (this.#isChanged) return;
    this.#isChanged = true;
    this.log.onCommit(() => this.#applyChanges(this.target));
  }

  #applyChanges(target: Collection): void {
    if (this.#isCleared) target.clear();
    for (const key of this.#deleted ?? []) target.delete(key);
    for (const [key, value] of this.#added ?? []) insert(target, key, value);
  }
}

const SHARED_METHODS: Record<string, Method<CollectionHandler>> = {
  has: (self, key) => {
    const isPresent = self.contains(self.log.find(key));
    self.log.noteRead(self, ACCESS.presence, key, isPresent);
    return isPresent;
  },
  delete: (self, key) => self.remove(self.log.find(key)),
  clear: (self) => self.clear(),
  keys: (self) => self.iterate((key) => self.wrapKey(key)),
  values: (self) => self.iterate((key, value) => self.wrapValue(key, value)),
  entries: (self) => self.iterate((key, value) => [self.wrapKey(key), self.wrapValue(key, value)]),
  forEach: (self, visit, receiver) => {
    for (const args of self.iterate((key, value) => [
      self.wrapValue(key, value),
      self.wrapKey(key),
      self.proxy,
    ]))
      Reflect.apply(visit as () => void, receiver, args);
  },
};

const COLLECTION_METHODS = new Map([
  ...replaceMethods<CollectionHandler>(Map.prototype, {
    ...SHARED_METHODS,
    get: (self, key) => self.read(self.log.find(key)),
    set: (self, key, value) => self.write(self.log.store(key), self.log.store(value, key)),
  }),
  ...replaceMethods<CollectionHandler>(Set.prototype, {
    ...SHARED_METHODS,
    add: (self, key) => self.write(self.log.store(key), undefined),
  }),
]);
