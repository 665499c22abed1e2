import type { Row, RowChange, RowDatabase, RowKey, RowRange } from '../base/index.js';
import { compareRowKeys, createSortedMap, scanMap, type SortedMap } from './memory-database.js';
import type { RowDigest, RowTotals } from './totals.js';

/** The memory of a change, without its key and value. */
const CHANGE_BYTES = 256;
/** Writing or encoding this much takes a few milliseconds. */
export const BATCH_BYTES = 2 ** 17;

/**
 * A cached row or `RowSource` that has changed in place. The write buffer and the database have its key, but
 * an older value. The item is written back when it leaves the cache, and when a `RowView` needs it.
 */
export interface DirtyItem {
  /** The layer in which the item has changed; `undefined` while the item is clean. */
  dirtyIn: Layer | undefined;
  /** The position of the item in `Layer.dirty`. */
  dirtyAt: number;
  /** Passes the value to {@link Layer.clean}, and returns the result; 0 if the item is clean. */
  writeBack(): number;
}

export const weigh = (key: RowKey, value: Uint8Array | null | undefined): number =>
  CHANGE_BYTES + key.length + (value?.length ?? 0);

/** One layer of the write buffer: the changes between two `RowView`s that the database does not have yet. */
export class Layer {
  /** The totals of all rows, not only of the changed ones, with these changes applied. */
  readonly totals: RowTotals;
  /** Unordered. An item leaves as soon as it is clean: otherwise it could keep an evicted entity in memory. */
  readonly dirty: DirtyItem[] = [];
  /** The most that writing back the dirty items can add to the totals. */
  uncountedBytes = 0;
  /** The layer with the later changes. Set while this one belongs to a view. */
  next: Layer | undefined;
  /** Whether a view needs the database without the changes of later layers. */
  isHeld = false;
  /** While this layer's view writes back the dirty items, the fraction of them that is left. Otherwise 0. */
  unsavedShare = 0;
  bytes = 0;
  /** A deleted row is `null`. */
  #changes = new Map<RowKey, Uint8Array | null>();
  /** The same changes, sorted by key. Built by a scan, because most changes are flushed before any scan. */
  #sorted: SortedMap<Uint8Array | null> | undefined;
  readonly #flush: () => void;

  /** @param flush Writes a batch of the oldest layer to the database. Must not throw. */
  constructor(totals: RowTotals, flush: () => void) {
    this.totals = totals;
    this.#flush = flush;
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

  /** Replaces the digest of one row in the totals of this layer and all later ones. */
  recount(before: RowDigest | undefined, after: RowDigest | undefined): void {
    if (after) this.totals.add(after, 1);
    if (before) this.totals.add(before, -1);
    this.next?.recount(before, after);
  }

  /** The item must not be dirty in another layer. */
  markDirty(item: DirtyItem, addedBytes = 0): void {
    this.uncountedBytes += addedBytes;
    if (item.dirtyIn === this) return;
    item.dirtyIn = this;
    item.dirtyAt = this.dirty.push(item) - 1;
  }

  /** Buffers a dirty item's value, and returns its weight. Never throws: any group's work may evict the item. */
  clean(item: DirtyItem, key: RowKey, value: Uint8Array): number {
    const last = this.dirty.pop()!;
    if (last !== item) {
      last.dirtyAt = item.dirtyAt;
      this.dirty[item.dirtyAt] = last;
    }
    if (this.dirty.length === 0) this.uncountedBytes = 0;
    item.dirtyIn = undefined;
    this.set(key, value);
    if (this.bytes >= BATCH_BYTES) this.#flush();
    return weigh(key, value);
  }

  /** Takes over the contents of the layer before this one. */
  absorb(earlier: Layer): void {
    for (const [key, value] of earlier.#changes.entries()) if (!this.#changes.has(key)) this.set(key, value);
    for (const item of earlier.dirty) this.markDirty(item);
    this.uncountedBytes += earlier.uncountedBytes;
  }

  /** Yields the rows of a range after these changes. @param earlier The same range before them. */
  overlay(earlier: Iterable<Row>, range: RowRange): Iterable<Row> {
    this.#sorted ??= createSortedMap([...this.#changes]);
    return overlayChanges(earlier, scanMap(this.#sorted, range), range);
  }

  /** Moves a batch of changes to the database. Returns false if the database has refused them. */
  writeSome(database: RowDatabase): boolean {
    const batch: RowChange[] = [];
    let bytes = 0;
    for (const [key, value] of this.#changes.entries()) {
      batch.push([key, value ?? undefined]);
      if ((bytes += weigh(key, value)) >= BATCH_BYTES) break;
    }
    // Sorted keys are faster to insert: RocksDB starts each search at the key that it has inserted last.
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

/** Merges rows with their later changes. Both have the order of the range, and a deletion has no value. */
export function* overlayChanges(
  earlier: Iterable<Row>,
  changes: Iterator<readonly [RowKey, Uint8Array | null | undefined], unknown>,
  { isReversed }: RowRange,
): Iterable<Row> {
  const isReached = (key: RowKey, [bound]: Row): boolean => (isReversed ? key >= bound : key <= bound);
  let change = changes.next();
  for (const row of earlier) {
    let isReplaced = false;
    for (; !change.done && isReached(change.value[0], row); change = changes.next()) {
      isReplaced = change.value[0] === row[0];
      if (change.value[1]) yield change.value as Row;
    }
    if (!isReplaced) yield row;
  }
  for (; !change.done; change = changes.next()) if (change.value[1]) yield change.value as Row;
}
