import { MAX_VALUE_ITEMS } from '../../../base/index.js';
import { SPARSE_ARRAY } from '../intake.js';
import { ALL_KEYS, countHoles, isPosition, replaceTail } from '../object-graph.js';
import { REMOVED } from '../value-digest.js';
import { forNames, type Handler, NativeIterator, replaceMethods } from './handler.js';
import { ObjectHandler } from './objects.js';

/** A native `splice` takes its elements as arguments, which need room on the stack. */
const MAX_SPLICED = 100;
/** A rollback has more of that room, because it does not run within the user's code. */
const MAX_RESTORED = 8_192;

export class ArrayHandler extends ObjectHandler<unknown[]> {
  /** The handlers that earlier loops have found, by position. The elements may have moved since. */
  readonly elements: (Handler | undefined)[] = [];

  override get(target: object, key: string | symbol): unknown {
    const value = super.get(target, key);
    return typeof value === 'function' ? (METHODS.get(key) ?? value) : value;
  }

  override set(target: object, key: string | symbol, value: unknown, receiver: unknown): boolean {
    if (receiver !== this.proxy) return super.set(target, key, value, receiver);
    const { source } = this;
    const log = this.openLog();
    const lengthBefore = source.length;
    const start = key === 'length' ? Math.min(Number(value), lengthBefore) : lengthBefore;
    const tail = source.slice(start);
    // An invalid length throws and changes nothing.
    if (Number.isInteger(start) && start >= 0) log.onRollback(() => replaceTail(source, start, tail));
    const overwritten = readElement(source, key);
    super.set(target, key, value, receiver);
    const addedPositions = Math.max(0, source.length - lengthBefore);
    if (key === 'length') {
      log.noteElements(tail, [], addedPositions - countHoles(tail));
    } else {
      const fillsPosition = overwritten.length === 0 && isPosition(source, key);
      log.noteElements(overwritten, [value], addedPositions - Number(fillsPosition));
    }
    return source.length < MAX_VALUE_ITEMS || source.length <= start + 1 || log.refuse(SPARSE_ARRAY);
  }

  override deleteProperty(_target: object, key: string | symbol): boolean {
    const { source } = this;
    const log = this.openLog();
    if (key === 'length') return false;
    const removed = readElement(source, key);
    this.save(log, key);
    log.noteElements(removed, [], isPosition(source, key) ? removed.length : 0);
    log.noteWrite(this, key, REMOVED);
    return Reflect.deleteProperty(source, key);
  }

  /** Returns the source, and reports that all of it is read. */
  readAll(): unknown[] {
    this.call.noteRead(this.source, ALL_KEYS);
    return this.source;
  }

  show(item: unknown, at: number): unknown {
    return this.call.show(item, this, at);
  }

  /** Returns a plain array with the elements that the code sees. */
  showAll(): unknown[] {
    return callNative('map', this.readAll(), [
      (item: unknown, at: number) => this.show(item, at),
    ]) as unknown[];
  }

  /**
   * Calls a method such as `map` on the source, and passes the elements that the code sees to its callback.
   *
   * @param accepted Receives those for which the callback returns a truthy value.
   */
  visit(name: string, callback: unknown, receiver: unknown, accepted?: unknown[]): unknown {
    if (typeof callback !== 'function') return callNative(name, [], [callback]);
    const scan = name.startsWith('findLast') ? undefined : this.call.log?.openScan(this, callback);
    const visitOne = (item: unknown, at: number): unknown => {
      const isScanned = scan?.admit(item, at);
      const shown = isScanned ? item : this.show(item, at);
      const result: unknown = callback.call(receiver, shown, at, this.proxy);
      if (accepted && result) accepted.push(isScanned ? this.show(item, at) : shown);
      return result;
    };
    return callNative(name, this.readAll(), [visitOne]);
  }

  /** Like {@link visit}, for a method that returns elements. */
  select(name: string, test: unknown, receiver: unknown): unknown[] {
    const accepted: unknown[] = [];
    this.visit(name, test, receiver, accepted);
    return accepted;
  }

  push(items: readonly unknown[]): number {
    const { source } = this;
    const log = this.openLog();
    log.beforeWrite(source, ALL_KEYS);
    log.noteElements([], items, 0);
    const { length } = source;
    log.onRollback(() => (source.length = length));
    for (const item of items) {
      const stored = log.store(item);
      log.noteWrite(this, source.length, stored);
      source.push(stored);
    }
    return source.length;
  }

  splice(start: number, count: number, items: readonly unknown[]): unknown[] {
    const { length } = this.source;
    const from = start < 0 ? Math.max(0, length + start) : Math.min(start, length);
    const removed = this.replace(from, Math.max(0, Math.trunc(count) || 0), items);
    const log = this.openLog();
    // Tells apart the paths of elements that were removed from the same position.
    const write = log.writeCount;
    return removed.map((item, at) => log.show(item, this, `${write} ${from + at}`));
  }

  /** Records one change for all elements, and returns the removed ones as they were stored. */
  replace(from: number, count: number, items: readonly unknown[]): unknown[] {
    const { source } = this;
    const log = this.openLog();
    log.beforeWrite(source, ALL_KEYS);
    const stored = items.map((item) => log.store(item));
    const removed = source.slice(from, from + count);
    log.noteElements(removed, items, -countHoles(removed));
    if (stored.length <= MAX_SPLICED) {
      const lengthAfter = source.length - removed.length + stored.length;
      // A time limit may end the command before the splice. If the length stays, undoing it is harmless even then.
      log.onRollback(() => source.length === lengthAfter && undoSplice(source, from, stored.length, removed));
      source.splice(from, removed.length, ...stored);
    } else {
      const kept = source.slice(from + removed.length);
      log.onRollback(() => replaceTail(source, from, removed.concat(kept)));
      replaceTail(source, from, stored.concat(kept));
    }
    log.noteWrite(this, [from, removed.length], stored);
    return removed;
  }

  /** Runs `sort` or `reverse` on a copy, and stores the part of it that has changed. */
  reorder(name: string, args: readonly unknown[]): unknown {
    const { proxy, source } = this;
    const log = this.openLog();
    if (countHoles(source) > 0) return callNative(name, proxy, args);
    const before = this.showAll();
    const writeCount = log.writeCount;
    const after = callNative(name, [...before], args) as unknown[];
    // The comparison may have changed the array.
    const differs = (item: unknown, at: number): boolean =>
      log.writeCount !== writeCount || !Object.is(item, before[at]);
    const from = after.findIndex(differs);
    const end = after.findLastIndex(differs) + 1;
    if (from >= 0) this.replace(from, end - from, after.slice(from, end));
    return proxy;
  }
}

/** Moves the later elements as the splice has moved them, with native code. A loop would take 50 times as long. */
function undoSplice(array: unknown[], from: number, addedCount: number, removed: readonly unknown[]): void {
  array.splice(from, addedCount, ...removed.slice(0, MAX_RESTORED));
  for (let at = MAX_RESTORED; at < removed.length; at += MAX_RESTORED)
    array.splice(from + at, 0, ...removed.slice(at, at + MAX_RESTORED));
  // The arguments of `splice` have turned each hole into `undefined`.
  for (let at = 0; at < removed.length; at++) if (!(at in removed)) Reflect.deleteProperty(array, from + at);
}

const readElement = (array: unknown[], key: string | symbol): readonly unknown[] =>
  Object.hasOwn(array, key) ? [Reflect.get(array, key)] : [];

const callNative = (name: string, array: object, args: readonly unknown[]): unknown =>
  Reflect.apply(Reflect.get(Array.prototype, name) as Function, array, args);

class Elements extends NativeIterator implements Iterator<unknown, undefined> {
  /** `undefined` after the end. */
  #array: ArrayHandler | undefined;
  #at = 0;

  constructor(array: ArrayHandler) {
    super();
    this.#array = array;
  }

  get [Symbol.toStringTag](): string {
    return 'Array Iterator';
  }

  next(): IteratorResult<unknown, undefined> {
    const array = this.#array;
    const at = this.#at++;
    if (array && at < array.readAll().length) return { value: array.show(array.source[at], at), done: false };
    this.#array = undefined;
    return { value: undefined, done: true };
  }
}

/**
 * The native methods would call traps for each element that they read or move. The writing methods also fail in a query if
 * they would change nothing, so that a test with little data finds the mistake.
 */
const METHODS = replaceMethods(ArrayHandler, Array.prototype, {
  ...forNames<ArrayHandler>(
    'every findIndex findLastIndex flatMap forEach map some',
    (name) => (self, callback, receiver) => self.visit(name, callback, receiver),
  ),
  ...forNames<ArrayHandler>(
    'find findLast',
    (name) => (self, test, receiver) => self.select(name, test, receiver)[0],
  ),
  filter: (self, test, receiver) => self.select('forEach', test, receiver),
  reduce(self, combine, ...initial) {
    if (typeof combine !== 'function' || initial.length === 0)
      return callNative('reduce', self.proxy, [combine, ...initial]);
    const combineOne = (total: unknown, item: unknown, at: number): unknown =>
      combine(total, self.show(item, at), at, self.proxy);
    return self.readAll().reduce(combineOne, initial[0]);
  },
  ...forNames<ArrayHandler>(
    'includes indexOf lastIndexOf',
    (name) =>
      (self, item, ...from) =>
        callNative(name, self.readAll(), [self.call.find(item), ...from]),
  ),
  ...forNames<ArrayHandler>(
    'toReversed toSorted',
    (name) =>
      (self, ...args) =>
        callNative(name, self.showAll(), args),
  ),
  values: (self) => new Elements(self),

  push: (self, ...items) => self.push(items),
  shift: (self) => self.splice(0, 1, [])[0],
  unshift(self, ...items) {
    self.splice(0, 0, items);
    return self.source.length;
  },
  splice: (self, ...args) =>
    self.splice(
      Math.trunc(args[0] as number) || 0,
      args.length === 1 ? Infinity : (args[1] as number),
      args.slice(2),
    ),
  ...forNames<ArrayHandler>(
    'reverse sort',
    (name) =>
      (self, ...args) =>
        self.reorder(name, args),
  ),
  ...forNames<ArrayHandler>('copyWithin fill pop', (name) => (self, ...args) => {
    self.openLog();
    return callNative(name, self.proxy, args);
  }),
});
