/**
 * Estimates how many bytes a command adds to the fields of a machine, without encoding the state. The undo log reports
 * each write before it happens, so the estimate only has to compare the values that were overwritten with those that
 * have replaced them. `machine-meters.ts` charges the result to users, so it is part of the log's semantics.
 *
 * Under an undo log, a command sees each object that existed before it through a proxy, and its own new objects
 * directly. This file uses that difference to tell old data from new data.
 */
import { readSecret, type Secret } from '../../../base/index.js';
import { isEvent } from '../../api/event.js';
import {
  type AccessObserver,
  ALL_KEYS,
  type Collection,
  getKind,
  isReference,
  type Properties,
} from '../../state/object-graph.js';
import { type UndoLog, unwrap } from '../../state/undo-log.js';
import { getShallowBytes, weighObject } from '../../state/memory.js';

/** The estimated size of any value by itself. The characters of a string and the parts of an object are added. */
const VALUE_BYTES = 16;

/** The content of one key of an object or a collection: key and value, only the key for a set, or empty if absent. */
type Entry = readonly unknown[];

/** The values that a command has put into the state, and those that it has taken out. */
interface Changes {
  readonly added: unknown[];
  readonly removed: unknown[];
}

/** Records the values that one command overwrites, and compares their size with that of the new values. */
export class GrowthObserver implements AccessObserver {
  /** The machine itself, whose properties are its fields. */
  readonly #fields: Properties;
  readonly #fieldsBefore: Properties;
  /** For each changed object, map or set, the entries that it had before the command, under the changed keys. */
  readonly #entriesBefore = new Map<object, Map<unknown, Entry>>();
  /** The elements that have entered or left any array. */
  readonly #elements: Changes = { added: [], removed: [] };
  /** The maps and sets that the command has cleared. */
  readonly #cleared = new Set<object>();

  constructor(machine: object) {
    this.#fields = machine as Properties;
    this.#fieldsBefore = { ...machine };
  }

  read(): void {}

  expose(): void {}

  /** Saves the content that the command is about to overwrite. Only the first write to each place matters. */
  write(target: object, key: unknown): void {
    if (Array.isArray(target)) return;
    if (key === ALL_KEYS) this.#cleared.add(target);
    else this.#saveEntry(target, key);
  }

  replace(removed: readonly unknown[], added: readonly unknown[]): void {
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
    const { added, removed } = this.#elements;
    const changes: Changes = { added: [...otherData, ...added], removed: [...this.#cleared, ...removed] };
    this.#collectFieldChanges(log, changes);
    this.#collectEntryChanges(log, changes);
    return countNetBytes(changes, maxFreedBytes);
  }

  #saveEntry(target: object, key: unknown): void {
    const entries = this.#entriesBefore.get(target) ?? new Map<unknown, Entry>();
    if (entries.has(key)) return;
    entries.set(key, readEntry(target, key));
    this.#entriesBefore.set(target, entries);
  }

  #collectFieldChanges(log: UndoLog, { added, removed }: Changes): void {
    const names = new Set([...Object.keys(this.#fields), ...Object.keys(this.#fieldsBefore)]);
    for (const name of names) {
      const before = this.#fieldsBefore[name];
      const after = this.#fields[name];
      // While the undo log is active, a field that the command has not assigned holds the proxy of its old value.
      if (isEvent(before) || log.wrap(before) === after) continue;
      removed.push(before);
      added.push(after);
    }
  }

  #collectEntryChanges(log: UndoLog, { added, removed }: Changes): void {
    for (const [target, entries] of this.#entriesBefore) {
      // The new entries are read through the proxy, because the object itself still has the keys that were deleted.
      const proxy = log.wrap(target) as object;
      for (const [key, before] of entries) {
        removed.push(...before);
        added.push(...readEntry(proxy, key));
      }
    }
  }
}

/** Returns the size of the added values minus that of the removed values. */
function countNetBytes({ added, removed }: Changes, maxFreedBytes: number): number {
  // Both walks share this set. So an object that was removed in one place and added in another frees no bytes.
  const seen = new Set<unknown>();
  let bytes = 0;
  // A new object counts in each place that receives it, because its removal will count in each place too.
  const sizes = new Map<unknown, number>();
  for (const value of added) {
    let valueBytes = sizes.get(value) ?? 0;
    if (valueBytes === 0) for (const size of listSizes([value], seen)) valueBytes += size;
    if (isReference(value)) sizes.set(value, valueBytes);
    bytes += valueBytes;
  }
  for (const size of listSizes(removed, seen)) {
    bytes -= size;
    // Stopping here keeps the work in proportion to the added data, even if the command removes a huge collection.
    if (bytes + maxFreedBytes <= 0) return 0 - maxFreedBytes;
  }
  return bytes;
}

function readEntry(target: object, key: unknown): Entry {
  if (target instanceof Map) return target.has(key) ? [key, target.get(key)] : [];
  if (target instanceof Set) return target.has(key) ? [key] : [];
  const name = key as PropertyKey;
  return Object.hasOwn(target, name) ? [name, Reflect.get(target, name)] : [];
}

/**
 * Yields the estimated size of each value that is reachable from `roots`, and adds each object to `seen`. Does not look
 * inside an object that is in `seen` already. Does not look inside a proxy either, whose object is not new.
 */
function* listSizes(roots: Iterable<unknown>, seen: Set<unknown>): Generator<number, void> {
  // A stack of iterators replaces recursion, because the state may be nested more deeply than the call stack allows.
  const stack = [roots[Symbol.iterator]()];
  for (let top = stack.at(-1); top; top = stack.at(-1)) {
    const next = top.next();
    if (next.done === true) {
      stack.pop();
      continue;
    }
    const value = unwrap(next.value);
    yield isReference(value) ? VALUE_BYTES : getShallowBytes(value);
    if (!isReference(value) || seen.has(value)) continue;
    seen.add(value);
    const isProxy = value !== next.value;
    if (isProxy) continue;
    const kind = getKind(value);
    yield weighObject(value);
    if (kind === 'secret') yield readSecret(value as Secret).length;
    else if (kind === 'collection' || Array.isArray(value)) stack.push(listParts(value as Collection));
    else if (kind === 'plain' || kind === 'instance') stack.push(Object.values(value).values());
  }
}

function* listParts(collection: Collection | readonly unknown[]): Generator {
  if (collection instanceof Map) yield* collection.keys();
  yield* collection.values();
}
