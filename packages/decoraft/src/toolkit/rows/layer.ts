import type { Row, RowChange, RowDatabase, RowKey, RowRange } from '../base/index.js';
import { compareRowKeys, createSortedMap, scanMap, type SortedMap } from './memory-database.js';
import type { CompactBytes } from './compact-bytes.js';
import type { RowDigest, RowTotals } from './totals.js';

/** The memory of a change, without its key and value. */
const CHANGE_BYTES = 256;
/** Writing or encoding this much takes a few milliseconds. */
export const BATCH_BYTES = 2 ** 17;

/** The source of a row that is {@link DeferredRow deferred}. It keeps the old version, so that no write reads that. */
export interface RowSource {
  /** The value of the row, or its share in the totals; `undefined` if it does not exist. The store updates it. */
  stored: CompactBytes | RowDigest | undefined;
  encodeRow(): Uint8Array;
}

/** A row whose value is only encoded when it is read, or when a view needs it. */
export interface DeferredRow {
  /** Must be called before the source of the value changes. Saves the row if an open view includes it. */
  prepareChange(): void;
  /** Whether an open view includes the row. */
  isInView(): boolean;
  /** Encodes and writes the value, which ends the deferral. Returns its weight in the write buffer. */
  save(): number;
}

export const weigh = (key: RowKey, value: Uint8Array | null | undefined): number =>
  CHANGE_BYTES + key.length + (value?.length ?? 0);

/** The changes between two views that the database does not have yet. */
export class Layer {
  /** Covers all rows after these changes, without the deferred rows of this layer and earlier ones. */
  readonly totals: RowTotals;
  readonly deferred = new Map<RowKey, DeferredRow>();
  /** Whether a view needs the database without the changes of later layers. */
  isHeld = false;
  /** While that view saves its deferred rows, the part of them that is left. Otherwise 0. */
  unsavedShare = 0;
  bytes = 0;
  /** A deleted row is `null`. */
  #changes = new Map<RowKey, Uint8Array | null>();
  /** The same changes in order. Only a scan needs them, and most leave the layer before the next one. */
  #sorted: SortedMap<Uint8Array | null> | undefined;

  constructor(totals: RowTotals) {
    this.totals = totals;
  }

  get(key: RowKey): Uint8Array | null | undefined {
    return this.#changes.get(key);
  }

  set(key: RowKey, value: Uint8Array | null): void {
    const before = this.#changes.get(key);
    this.#changes.set(key, value);
    this.#sorted?.set(key, value);
    this.bytes += weigh(key, value) - (before === undefined ? 0 : weigh(key, before));
  }

  /** Takes over the contents of the layer before this one. */
  absorb(earlier: Layer): void {
    for (const [key, value] of earlier.#changes.entries()) if (!this.#changes.has(key)) this.set(key, value);
    for (const [key, row] of earlier.deferred) this.deferred.set(key, row);
  }

  /** Yields the rows of a range after these changes. @param earlier The same range before them. */
  *overlay(earlier: Iterable<Row>, range: RowRange): Iterable<Row> {
    this.#sorted ??= createSortedMap([...this.#changes]);
    const changes = scanMap(this.#sorted, range);
    const isReached = (key: RowKey, [bound]: Row): boolean =>
      range.isReversed ? key >= bound : key <= bound;
    let change = changes.next().value;
    for (const row of earlier) {
      let isReplaced = false;
      for (; change && isReached(change[0], row); change = changes.next().value) {
        isReplaced = change[0] === row[0];
        if (change[1]) yield change as Row;
      }
      if (!isReplaced) yield row;
    }
    for (; change; change = changes.next().value) if (change[1]) yield change as Row;
  }

  /** Moves a batch of changes to the database. Returns false if that has refused them. */
  writeSome(database: RowDatabase): boolean {
    const batch: RowChange[] = [];
    let bytes = 0;
    for (const [key, value] of this.#changes.entries()) {
      batch.push([key, value ?? undefined]);
      if ((bytes += weigh(key, value)) >= BATCH_BYTES) break;
    }
    // RocksDB starts the search for a key at the one that it has inserted last.
    batch.sort((left, right) => compareRowKeys(left[0], right[0]));
    if (!database.write(batch)) return false;
    this.bytes -= bytes;
    if (this.bytes === 0) {
      this.#changes = new Map();
      this.#sorted = undefined;
      return true;
    }
    for (const [key] of batch) {
      this.#changes.delete(key);
      this.#sorted?.delete(key);
    }
    return true;
  }
}
