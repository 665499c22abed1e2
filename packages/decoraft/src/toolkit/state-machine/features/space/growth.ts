/**
 * Estimates how many bytes a command adds to the fields of a machine, without encoding the state. The undo log reports
 * each write before it happens, so the estimate only has to compare the values that were overwritten with those that
 * have replaced them. `machine-meters.ts` charges the result to users, so it is part of the log's semantics.
 *
 * Whether the undo log can record a command may differ between replicas, for example with the version of
 * Node.js. So the estimate depends only on the states before and after the command, and not on the order of
 * writes or fields. {@link GrowthObserver} and {@link observeWithoutLog} must give the same number.
 */
import { isEvent } from '../../api/event.js';
import {
  type WriteObserver,
  ALL_KEYS,
  type Collection,
  countHoles,
  findReachable,
  getKind,
  getParts,
  isReference,
} from '../../fields/object-graph.js';
import type { UndoLog } from '../../fields/undo-log.js';
import { weighHoles, weighObject, weighSlot } from '../../fields/memory.js';

/** The content of one key of an object or a collection: key and value, only the key for a set, or empty if absent. */
type Entry = readonly unknown[];

/** The values that a command has put into the state, and those that it has taken out. */
interface Changes {
  readonly added: unknown[];
  readonly removed: unknown[];
}

/** Records the values that one command overwrites, and compares their size with that of the new values. */
export class GrowthObserver implements WriteObserver {
  readonly #machine: object;
  readonly #fieldsBefore: readonly unknown[];
  readonly #written = new Set<object>();
  /** For each changed object, map or set, the entries that it had before the command, under the changed keys. */
  readonly #entriesBefore = new Map<object, Map<unknown, Entry>>();
  /** The elements that have entered or left any array. */
  readonly #elements: Changes = { added: [], removed: [] };
  /** The holes that all arrays have gained, less those that they have lost. */
  #addedHoles = 0;
  /** The maps and sets that the command has cleared. */
  readonly #cleared = new Set<Collection>();

  constructor(machine: object) {
    this.#machine = machine;
    this.#fieldsBefore = Object.values(machine);
  }

  /** Saves the content that the command is about to overwrite. Only the first write to each place matters. */
  write(target: object, key: unknown): void {
    this.#written.add(target);
    if (Array.isArray(target)) return;
    if (key === ALL_KEYS) this.#cleared.add(target as Collection);
    else this.#saveEntry(target, key);
  }

  replace(removed: readonly unknown[], added: readonly unknown[], addedHoles: number): void {
    this.#addedHoles += addedHoles;
    removed.forEach((element) => this.#elements.removed.push(element));
    added.forEach((element) => this.#elements.added.push(element));
  }

  /**
   * Returns the estimated number of bytes that the command adds, less those that it frees. Must be called after
   * the command, and before the rollback.
   *
   * @param otherData Values that the command stores outside of the fields, such as the arguments of its timers.
   * @param maxFreedBytes Limits a negative result.
   */
  countBytes(log: UndoLog, otherData: readonly unknown[], maxFreedBytes = 0): number {
    const balance = new Balance((value) => log.unwrap(value));
    // The state holds empty copies of new objects until the commit. The log knows their originals.
    const toVisible = (stored: unknown) =>
      isReference(stored) && log.findOwned(stored) ? log.show(stored) : stored;
    balance.count(otherData, 1);
    balance.count(this.#fieldsBefore, -1);
    balance.count(Object.values(this.#machine), 1);
    balance.count(this.#elements.removed.map(toVisible), -1);
    balance.count(this.#elements.added, 1);
    balance.addHoles(this.#addedHoles);
    for (const [target, entries] of this.#entriesBefore) {
      // The new entries are read through the proxy, because the object itself still has the keys that were deleted.
      const proxy = log.show(target) as object;
      for (const [key, before] of entries) {
        // A new object that was deleted before it became a key is listed again, as its copy.
        if (isReference(key) && log.find(key) !== key) continue;
        const after = readEntry(proxy, key);
        balance.count(before, -1);
        if (after.length > 0) balance.count(after.with(0, toVisible(key)), 1);
      }
    }
    return balance.settle({
      maxFreedBytes,
      isOld: (object) => log.findOwned(object) !== undefined,
      read: (object) => (this.#written.has(object) ? (log.show(object) as object) : object),
      cleared: this.#listCleared(),
    });
  }

  #saveEntry(target: object, key: unknown): void {
    const entries = this.#entriesBefore.get(target) ?? new Map<unknown, Entry>();
    if (entries.has(key)) return;
    entries.set(key, readEntry(target, key));
    this.#entriesBefore.set(target, entries);
  }

  *#listCleared(): Iterable<Entry> {
    for (const target of this.#cleared)
      for (const key of target.keys())
        if (!this.#entriesBefore.get(target)?.has(key)) yield readEntry(target, key);
  }
}

/**
 * Reads the whole state before a command without an undo log. Returns a function like
 * {@link GrowthObserver.countBytes}, which reads it again.
 */
export function observeWithoutLog(machine: object): (maxFreedBytes?: number) => number {
  const old = findReachable(Object.values(machine).filter((value) => !isEvent(value)));
  const balance = new Balance((value) => value);
  const countAll = (sign: 1 | -1): void => {
    balance.count(Object.values(machine), sign);
    for (const object of old) {
      balance.count(getParts(object), sign);
      balance.addHoles(sign * countHoles(object));
      if (getKind(object) === 'plain' && !Array.isArray(object)) balance.count(Object.keys(object), sign);
    }
  };
  countAll(-1);
  return (maxFreedBytes = 0) => {
    countAll(1);
    return balance.settle({
      maxFreedBytes,
      isOld: (object) => old.has(object),
      read: (object) => object,
      cleared: [],
    });
  };
}

interface SettleOptions {
  readonly maxFreedBytes: number;
  /** Whether the state had this object before the command. */
  readonly isOld: (object: object) => boolean;
  /** Shows an object with its content after the command. */
  readonly read: (object: object) => object;
  /** Further old entries that the command has removed. They are read only as far as necessary. */
  readonly cleared: Iterable<Entry>;
}

/** The values that have entered the fields and the old objects, less those that have left them. */
class Balance {
  #bytes = 0;
  /** The number of places that each object has gained. */
  readonly #places = new Map<object, number>();
  readonly #unwrap: (value: unknown) => unknown;

  /** @param unwrap Returns the object of the state for which a value of the command stands. */
  constructor(unwrap: (value: unknown) => unknown) {
    this.#unwrap = unwrap;
  }

  count(values: Iterable<unknown>, sign: 1 | -1): void {
    for (const value of values) {
      this.#bytes += sign * weighSlot(value);
      const object = this.#unwrap(value);
      if (isReference(object)) this.#places.set(object, (this.#places.get(object) ?? 0) + sign);
    }
  }

  addHoles(count: number): void {
    this.#bytes += weighHoles(count);
  }

  /** Adds the content of the new objects, subtracts that of the removed ones, and returns the sum. */
  settle({ cleared, isOld, maxFreedBytes, read }: SettleOptions): number {
    // Both walks share this set. So an object that was removed in one place and added in another frees no bytes.
    const seen = new Set<object>();
    const readNew = (object: object) => (isOld(object) ? undefined : object);
    const added = [...this.#places].filter(([object, places]) => places > 0 && !isOld(object));
    // A new object counts in each place that receives it, because its removal will count in each place too.
    // Sorted, so that a part which several objects share counts alike in any order.
    for (const [object, places] of added.toSorted((left, right) => right[1] - left[1]))
      for (const size of this.#listSizes(object, seen, readNew)) this.#bytes += places * size;

    // Stopping early keeps the work in proportion to the added data, even if the command removes a huge collection.
    const minBytes = 0 - maxFreedBytes;
    for (const entry of cleared) {
      this.count(entry, -1);
      if (this.#bytes <= minBytes) return minBytes;
    }
    for (const [object, places] of this.#places) if (places > 0) seen.add(object);
    for (const [object, places] of this.#places) {
      if (places >= 0) continue;
      for (const size of this.#listSizes(object, seen, read)) {
        this.#bytes -= size;
        if (this.#bytes <= minBytes) return minBytes;
      }
    }
    return Math.max(minBytes, this.#bytes);
  }

  /**
   * Yields the estimated size of everything inside of `root`, and adds each object to `seen`. Does not look
   * inside an object that is in `seen` already, or for which `read` returns nothing.
   */
  *#listSizes(
    root: object,
    seen: Set<object>,
    read: (object: object) => object | undefined,
  ): Generator<number, void> {
    // A stack replaces recursion, because the state may be nested more deeply than the call stack allows.
    const stack = [root];
    for (let object = stack.pop(); object; object = stack.pop()) {
      if (seen.has(object)) continue;
      seen.add(object);
      const content = read(object);
      if (!content) continue;
      yield weighObject(content);
      if (getKind(object) === 'opaque') continue;
      for (const part of Array.isArray(content) ? listElements(content) : getParts(content)) {
        yield weighSlot(part);
        if (isReference(part)) stack.push(this.#unwrap(part) as object);
      }
      yield weighHoles(countHoles(object));
    }
  }
}

function readEntry(target: object, key: unknown): Entry {
  if (target instanceof Map) return target.has(key) ? [key, target.get(key)] : [];
  if (target instanceof Set) return target.has(key) ? [key] : [];
  const name = key as PropertyKey;
  return Object.hasOwn(target, name) ? [name, Reflect.get(target, name)] : [];
}

/**
 * Yields the same values as `getParts`, but the elements before the first hole one by one: `getParts` would copy a
 * huge array before the caller can stop.
 */
function* listElements(array: readonly unknown[]): Iterable<unknown> {
  let at = 0;
  for (; Object.hasOwn(array, at); at++) yield array[at];
  // The elements after a hole, and properties such as `list[-1]`.
  yield* Object.values(array).slice(at);
}
