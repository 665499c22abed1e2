import { BTreeEx } from 'sorted-btree/extended/index.js';
import type { Row, RowChange, RowDatabase, RowKey, RowRange } from '../base/index.js';

export type SortedMap<Value> = BTreeEx<RowKey, Value>;

export const compareRowKeys = (left: RowKey, right: RowKey): number =>
  left < right ? -1 : left === right ? 0 : 1;

export function createSortedMap<Value>(entries?: [RowKey, Value][]): SortedMap<Value> {
  return new BTreeEx<RowKey, Value>(entries, compareRowKeys);
}

export function* scanMap<Value>(
  map: SortedMap<Value>,
  { from, isReversed, to }: RowRange,
): Generator<readonly [RowKey, Value], void> {
  for (const entry of isReversed ? map.entriesReversed(to, undefined, true) : map.entries(from)) {
    if (entry[0] < from || entry[0] >= to) return;
    yield entry;
  }
}

/** Rows in the memory of this process. */
export class MemoryDatabase implements RowDatabase {
  readonly #rows = createSortedMap<Uint8Array>();

  get(key: RowKey): Uint8Array | undefined {
    return this.#rows.get(key);
  }

  scan(range: RowRange): Iterable<Row> {
    return scanMap(this.#rows, range);
  }

  write(changes: readonly RowChange[]): boolean {
    for (const [key, value] of changes) {
      // A copy, because a view would keep a larger buffer.
      if (value) this.#rows.set(key, new Uint8Array(value));
      else this.#rows.delete(key);
    }
    return true;
  }

  async backOff(): Promise<void> {}

  close(): void {
    this.#rows.clear();
  }
}
