/** Finds out whether a command adds data, from a run that is rolled back. Only needed while a node is full. */
import { isEvent } from './event.js';
import { type AccessObserver, ALL_KEYS, getKind, isReference, type Properties } from './object-graph.js';
import type { UndoLog } from './undo-log.js';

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
   * Call it before the rollback.
   *
   * @param others Further data that the command would store.
   */
  hasGrown(log: UndoLog, others: readonly unknown[]): boolean {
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
      added.push(getChangedPart(after, before));
    }
    return isLarger(listSizes(added), listSizes(removed));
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

/** Yields the size of each value that is reachable from `roots`. */
function* listSizes(roots: Iterable<unknown>): Generator<number, void> {
  const seen = new Set<object>();
  const stack = [roots[Symbol.iterator]()];
  for (let top = stack.at(-1); top; top = stack.at(-1)) {
    const next = top.next();
    if (next.done === true) {
      stack.pop();
      continue;
    }
    const value: unknown = next.value;
    if (!isReference(value) || seen.has(value)) {
      yield VALUE_BYTES + (typeof value === 'string' ? value.length : 0);
      continue;
    }
    seen.add(value);
    const kind = getKind(value);
    yield VALUE_BYTES + (kind === 'binary' ? (value as ArrayBuffer).byteLength : 0);
    if (kind === 'collection' || Array.isArray(value))
      stack.push((value as Iterable<unknown>)[Symbol.iterator]());
    else if (kind === 'plain' || kind === 'instance') stack.push(Object.entries(value).values());
  }
}

/** Compares two sums. Reads only as much of the larger one as the smaller one has. */
function isLarger(left: Iterator<number, void>, right: Iterator<number, void>): boolean {
  for (let difference = 0; ;) {
    const next = (difference > 0 ? right : left).next();
    if (next.done === true) return difference > 0;
    difference += difference > 0 ? -next.value : next.value;
  }
}
