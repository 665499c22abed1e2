/**
 * Finds out whether a command adds data, from a run that is rolled back. Only needed while a node is full.
 */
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

/** The estimated size of any value, without its text or parts. */
const VALUE_BYTES = 16;

/** Records the values that a command replaces, and compares their size with that of the new ones. */
export class GrowthObserver implements AccessObserver {
  /** The earlier entries of objects and collections, by key. */
  readonly #entries = new Map<object, Map<unknown, readonly unknown[]>>();
  readonly #arrays = new Map<unknown[], readonly unknown[]>();
  readonly #cleared = new Set<object>();
  readonly #fields: Properties;
  readonly #fieldsBefore: Properties;

  constructor(machine: object) {
    this.#fields = machine as Properties;
    this.#fieldsBefore = { ...machine };
  }

  read(): void {}

  expose(): void {}

  write(target: object, key: unknown): void {
    if (Array.isArray(target)) {
      if (!this.#arrays.has(target)) this.#arrays.set(target, target.slice());
    } else if (key === ALL_KEYS) {
      this.#cleared.add(target);
    } else {
      const entries = this.#entries.get(target) ?? new Map<unknown, readonly unknown[]>();
      if (!entries.has(key)) this.#entries.set(target, entries.set(key, readEntry(target, key)));
    }
  }

  /**
   * Returns the estimated bytes that the command adds, or 0. Call it before the rollback.
   *
   * @param others Further data that the command would store.
   */
  countBytes(log: UndoLog, others: readonly unknown[]): number {
    const [added, removed] = [[...others], [...this.#cleared]] as [unknown[], unknown[]];
    for (const name of new Set([this.#fields, this.#fieldsBefore].flatMap(Object.keys))) {
      const [before, after] = [this.#fieldsBefore[name], this.#fields[name]];
      if (isEvent(before) || log.wrap(before) === after) continue;
      removed.push(before);
      added.push(after);
    }
    for (const [target, entries] of this.#entries) {
      for (const [key, before] of entries) {
        removed.push(...before);
        // Deletions are only visible through the proxy.
        added.push(...readEntry(log.wrap(target) as object, key));
      }
    }
    for (const [after, before] of this.#arrays) {
      removed.push(getChangedPart(before, after));
      added.push(getChangedPart(after, before).map((value) => log.wrap(value)));
    }
    // The work is in proportion to what the command has created, however much it has kept or removed.
    const seen = new Set<unknown>();
    let bytes = 0;
    for (const size of listSizes(added, seen)) bytes += size;
    for (const size of listSizes(removed, seen)) if ((bytes -= size) < 0) break;
    return Math.max(0, bytes);
  }
}

/** Returns the key and the value, or nothing. */
function readEntry(target: object, key: unknown): readonly unknown[] {
  if (target instanceof Map) return target.has(key) ? [key, target.get(key)] : [];
  if (target instanceof Set) return target.has(key) ? [key] : [];
  return Object.hasOwn(target, key as PropertyKey) ? [key, (target as Properties)[key as PropertyKey]] : [];
}

/** Returns `list` without the start and the end that it has in common with `other`. */
function getChangedPart(list: readonly unknown[], other: readonly unknown[]): readonly unknown[] {
  const length = Math.min(list.length, other.length);
  let [start, end] = [0, 0];
  while (start < length && list[start] === other[start]) start += 1;
  while (start + end < length && list.at(-1 - end) === other.at(-1 - end)) end += 1;
  return list.slice(start, list.length - end);
}

/**
 * Yields the size of each value that is reachable from `roots`. An object in `seen` only counts as a
 * reference. So does a proxy, whose object existed before the command.
 */
function* listSizes(roots: Iterable<unknown>, seen: Set<unknown>): Generator<number, void> {
  const stack = [roots[Symbol.iterator]()];
  for (let top = stack.at(-1); top; top = stack.at(-1)) {
    const next = top.next();
    if (next.done === true) {
      stack.pop();
      continue;
    }
    const value = unwrap(next.value);
    yield VALUE_BYTES + (typeof value === 'string' ? value.length : 0);
    if (!isReference(value) || seen.has(value)) continue;
    seen.add(value);
    if (value !== next.value) continue;
    const kind = getKind(value);
    if (kind === 'binary') yield (value as ArrayBuffer).byteLength;
    else if (kind === 'collection' || Array.isArray(value)) stack.push(listParts(value as Collection));
    else if (kind === 'plain' || kind === 'instance') stack.push(listProperties(value as Properties));
  }
}

function* listParts(collection: Collection | readonly unknown[]): Generator {
  if (collection instanceof Map) yield* collection.keys();
  yield* collection.values();
}

function* listProperties(object: Properties): Generator {
  for (const key of Object.keys(object)) yield* [key, object[key]];
}
