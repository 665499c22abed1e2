/**
 * # The cache of rows
 *
 * The cache consists of *pages*. A page has all rows of one range of keys, so it also shows which keys have no row, and
 * can serve a scan. After a scan from `b` has found two rows, and a read of `x` has found one, there are two pages:
 *
 * ```text
 * from b through f: c = 1, f = 2        only x: x = 7
 * ```
 *
 * A read of `d` now needs no disk. A write of `d` joins the first page, and a write of `m` is not cached. Both change the
 * set of keys, so they also go to the write buffer. A new value for `x` does not: it makes the cached row *dirty*, until
 * its page is dropped or a view needs it.
 *
 * A growing table gets a page while it is still small, so its later rows are cached from their first write. Such *spare*
 * pages only grow while half of the budget is free, so a large import displaces nothing.
 *
 * The pages of scans are in a tree. The rows that calls have read by their keys are also in a hash table, which is
 * several times as fast. A page for a single key is only found through its row. No key has two cached rows.
 */
import type { RowKey, RowRange } from '../base/index.js';
import { type CacheBudget, CacheItem } from './cache-budget.js';
import { type CompactBytes, compactBytes, expandBytes } from './compact-bytes.js';
import { MACHINE_PREFIX_BYTES } from './keys.js';
import { type DirtyItem, type Layer, weigh } from './layer.js';
import { createSortedMap } from './memory-database.js';

/** The memory of a row and of a page, without keys and values. */
const ROW_BYTES = 160;
const PAGE_BYTES = 320;
/** A larger page is divided, so that a hot row keeps few others in memory. */
const MAX_PAGE_BYTES = 32 * 2 ** 10;
/** A Map cannot grow beyond twice this size. */
const MAX_HASHED_ROWS = 2 ** 23;

/** Builds the form in which one kind of row is fastest to use. */
export interface RowDecoder<Decoded extends object> {
  /** The result must only depend on the row, and must not share its bytes. */
  decode(row: MachineRow): Decoded;
  /** Estimates the memory of a result, in bytes. */
  weigh(decoded: Decoded): number;
}

/** A row as a call has read it. Valid until the next write of its key. */
export interface MachineRow {
  readonly key: RowKey;
  readonly value: Uint8Array;
  /**
   * Returns the decoded form, which all readers share, and so must not change. Each row must always receive an equal
   * decoder. Returns `undefined` outside of the cache, and for the first use: most such rows are not read again.
   */
  findDecoded?<Decoded extends object>(decoder: RowDecoder<Decoded>): Decoded | undefined;
}

export class CachedRow implements MachineRow, DirtyItem {
  readonly key: RowKey;
  /** Its share of the limit of a scan. Kept here, so that a scan of cached rows reads neither keys nor values. */
  weight: number;
  #decoded: object | 'unused' | 'used-once' = 'unused';
  #value: CompactBytes;
  /** The estimated memory. */
  bytes: number;
  /** `undefined` outside of the cache. */
  page: Page | undefined;
  dirtyIn: Layer | undefined;
  dirtyAt = 0;

  constructor(key: RowKey, value: Uint8Array) {
    this.key = key;
    this.bytes = ROW_BYTES + key.length + value.length;
    this.weight = MACHINE_PREFIX_BYTES + weigh(key, value);
    this.#value = value;
  }

  get value(): Uint8Array {
    return expandBytes(this.#value);
  }

  findDecoded<Decoded extends object>(decoder: RowDecoder<Decoded>): Decoded | undefined {
    if (typeof this.#decoded === 'object') return this.#decoded as Decoded;
    const { page } = this;
    if (this.#decoded === 'unused' || !page?.budget.hasRoom(this.bytes)) {
      this.#decoded = 'used-once';
      return undefined;
    }
    const decoded = decoder.decode(this);
    const bytes = decoder.weigh(decoded);
    page.budget.resize(page, page.bytes + bytes);
    this.bytes += bytes;
    this.#decoded = decoded;
    return decoded;
  }

  moveTo(page: Page): void {
    if (!this.page) this.#value = compactBytes(this.value);
    this.page = page;
  }

  /** Replaces the value of a cached row, and makes it dirty. */
  overwrite(value: Uint8Array, top: Layer): void {
    // An open view needs the old value.
    if (this.dirtyIn !== top) this.writeBack();
    const page = this.page!;
    const bytes = ROW_BYTES + this.key.length + value.length;
    if (bytes !== this.bytes) page.budget.resize(page, page.bytes + bytes - this.bytes);
    this.bytes = bytes;
    this.weight = MACHINE_PREFIX_BYTES + weigh(this.key, value);
    this.#value = compactBytes(value);
    this.#decoded = 'unused';
    top.markDirty(this);
  }

  writeBack(): number {
    return this.dirtyIn?.clean(this, this.page!.cache.toFullKey(this.key), this.value) ?? 0;
  }
}

/** All rows from `from` up to, not including, `to`. */
export class Page extends CacheItem {
  readonly from: RowKey;
  readonly to: RowKey;
  /** Sorted by key. */
  readonly rows: CachedRow[];
  /** Whether no read has used the page, or the one from which it was divided. */
  isSpare = false;
  /** Whether the page is for one key, and so not in the tree. */
  isSingle = false;
  readonly cache: RowCache;

  constructor(cache: RowCache, { from, to }: RowRange, rows: CachedRow[]) {
    super();
    this.cache = cache;
    this.from = from;
    this.to = to;
    this.rows = rows;
    this.bytes = weighPage({ from, to }, rows);
    for (const row of rows) row.moveTo(this);
  }

  get budget(): CacheBudget {
    return this.cache.budget;
  }

  noteRead(): void {
    this.uses += 1;
    this.isSpare = false;
  }

  get(key: RowKey): CachedRow | undefined {
    const row = this.rows[countBefore(this.rows, key)];
    return row?.key === key ? row : undefined;
  }

  /** Returns the first of its rows within a range, in the direction of that range. */
  list({ from, isReversed, to }: RowRange, limit: number): readonly CachedRow[] {
    const start = from <= this.from ? 0 : countBefore(this.rows, from);
    const end = to >= this.to ? this.rows.length : countBefore(this.rows, to);
    if (isReversed) return this.rows.slice(Math.max(start, end - limit), end).toReversed();
    return this.rows.slice(start, Math.min(end, start + limit));
  }

  /** Inserts, replaces or deletes a row, which must be clean. */
  set(key: RowKey, value: Uint8Array | undefined): void {
    const { rows } = this;
    const at = countBefore(rows, key);
    const old = rows[at]?.key === key ? rows[at] : undefined;
    const row = value && new CachedRow(old?.key ?? key, value);
    row?.moveTo(this);
    if (row && old) rows[at] = row;
    else if (row) rows.splice(at, 0, row);
    else if (old) rows.splice(at, 1);
    this.budget.resize(this, this.bytes + (row?.bytes ?? 0) - (old?.bytes ?? 0));
  }

  evict(): boolean {
    this.cache.drop(this);
    return true;
  }
}

/** The cached rows of one machine. */
export class RowCache {
  readonly budget: CacheBudget;
  readonly #prefix: RowKey;
  /** The pages of scans, by their `from`. They do not overlap. */
  readonly #pages = createSortedMap<Page>();
  /** The rows that were read by their keys. Only these become dirty. */
  readonly #hashed = new Map<RowKey, CachedRow>();

  constructor(budget: CacheBudget, prefix: RowKey) {
    this.budget = budget;
    this.#prefix = prefix;
  }

  /** With `+`, V8 would build a tree of the parts, which is slower to hash and to compare. */
  toFullKey(key: RowKey): RowKey {
    return [this.#prefix, key].join('');
  }

  /** Returns `undefined` if a page shows that the key has no row. */
  find(key: RowKey): CachedRow | undefined | 'unknown' {
    const known = this.#hashed.get(key);
    const page = known ? known.page : this.#findScanned(key);
    if (!page) return 'unknown';
    const row = known ?? page.get(key);
    // Each insertion first looks for the old row.
    if (row || !page.isSpare) page.noteRead();
    if (row && !known && this.#hashed.size < MAX_HASHED_ROWS) this.#hashed.set(row.key, row);
    return row;
  }

  findDirty(key: RowKey): CachedRow | undefined {
    const row = this.#hashed.get(key);
    return row?.dirtyIn && row;
  }

  #findScanned(key: RowKey): Page | undefined {
    const page = this.#pages.getPairOrNextLower(key)?.[1];
    return page && key < page.to ? page : undefined;
  }

  /** Returns the page in which a scan begins. */
  findFirst({ from, isReversed, to }: RowRange): Page | undefined {
    if (!isReversed) return this.#findScanned(from);
    const page = this.#pages.nextLowerPair(to)?.[1];
    return page && to <= page.to ? page : undefined;
  }

  /** Keeps the result of a scan, if there is room. @param rows All rows of the range, in ascending order. */
  offer(range: RowRange, rows: readonly CachedRow[]): void {
    this.budget.addLater(weighPage(range, rows), () => this.#fill(range, rows));
  }

  /** Like {@link offer}, for rows that no call has read. The user's code must not be running. */
  addSpare(range: RowRange, rows: readonly CachedRow[]): void {
    this.budget.finishAdditions();
    this.#fill(range, rows, true);
  }

  /** Like {@link offer}, for the read of one key. */
  offerSingle(row: CachedRow): void {
    const { key } = row;
    const range = { from: key, to: `${key}\0` };
    const rows = [row];
    this.budget.addLater(weighPage(range, rows), () => {
      if (this.#hashed.has(key) || this.#hashed.size >= MAX_HASHED_ROWS || this.#findScanned(key)) return;
      const page = new Page(this, range, rows);
      page.isSingle = true;
      this.#hashed.set(key, row);
      this.budget.add(page);
    });
  }

  /** Changes a row in place, if a call has read it by its key. Otherwise returns false, and {@link update} must follow. */
  overwrite(key: RowKey, value: Uint8Array, top: Layer): boolean {
    this.budget.finishAdditions();
    const row = this.#hashed.get(key);
    if (!row || !this.budget.hasRoom(value.length)) return false;
    row.overwrite(value, top);
    return true;
  }

  /** Must precede each write that goes to the buffer. @param value `undefined` for a deletion. */
  update(key: RowKey, value: Uint8Array | undefined): void {
    this.budget.finishAdditions();
    const old = this.#hashed.get(key);
    if (old?.page!.isSingle) return this.drop(old.page);
    if (old) this.#release(old);
    const page = old ? old.page : this.#findScanned(key);
    if (!page) return;
    const hasRoom = this.budget.hasRoom(value?.length ?? 0);
    if (!hasRoom || (page.isSpare && !this.budget.isHalfFree)) return this.drop(page);
    const { length } = page.rows;
    page.set(key, value);
    const isOverfull = page.bytes > MAX_PAGE_BYTES && page.rows.length > length;
    if (!isOverfull && page.rows.length > 0) return;
    this.#remove(page);
    this.#addPages(page, page.rows, page.isSpare);
  }

  drop(page: Page): void {
    if (this.#hashed.size > 0) for (const row of page.rows) this.#release(row);
    this.#remove(page);
  }

  /** No row may be dirty. */
  clear(): void {
    this.budget.finishAdditions();
    for (const page of this.#pages.values()) this.budget.delete(page);
    for (const { page } of this.#hashed.values()) this.budget.delete(page!);
    this.#pages.clear();
    this.#hashed.clear();
  }

  #release(row: CachedRow): void {
    row.writeBack();
    this.#hashed.delete(row.key);
  }

  #remove(page: Page): void {
    if (!page.isSingle) this.#pages.delete(page.from);
    this.budget.delete(page);
  }

  /** The pages at both ends of the range stay. The pages within it are replaced, so that small pages merge. */
  #fill(range: RowRange, rows: readonly CachedRow[], isSpare = false): void {
    const from = this.#findScanned(range.from)?.to ?? range.from;
    const to = this.#findScanned(range.to)?.from ?? range.to;
    if (from >= to) return;
    for (const [, page] of this.#pages.getRange(from, to, false)) this.drop(page);
    const added = rows.slice(countBefore(rows, from), countBefore(rows, to));
    if (this.#hashed.size > 0) for (const { key } of added) this.#hashed.get(key)?.page!.evict();
    this.#addPages({ from, to }, added, isSpare);
  }

  #addPages({ from, to }: RowRange, rows: CachedRow[], isSpare: boolean): void {
    if (rows.length > 1 && weighRows(rows) > 0.75 * MAX_PAGE_BYTES) {
      const half = rows.length >> 1;
      const middle = rows[half]!.key;
      this.#addPages({ from, to: middle }, rows.slice(0, half), isSpare);
      this.#addPages({ from: middle, to }, rows.slice(half), isSpare);
      return;
    }
    const page = new Page(this, rows.length > 0 ? { from, to } : this.#absorbEmpty({ from, to }), rows);
    page.isSpare = isSpare;
    this.#pages.set(page.from, page);
    this.budget.add(page);
  }

  /**
   * Drops the empty pages next to a range, and returns the range together with theirs. A table that serves as a queue
   * would otherwise leave a page for each deleted row, and each scan would pass them all.
   */
  #absorbEmpty({ from, to }: RowRange): RowRange {
    const range = { from, to };
    const before = this.#pages.nextLowerPair(from)?.[1];
    if (before?.to === from && before.rows.length === 0) {
      range.from = before.from;
      this.drop(before);
    }
    const after = this.#pages.get(to);
    if (after?.rows.length === 0) {
      range.to = after.to;
      this.drop(after);
    }
    return range;
  }
}

const weighRows = (rows: readonly CachedRow[]): number => rows.reduce((sum, { bytes }) => sum + bytes, 0);

const weighPage = ({ from, to }: RowRange, rows: readonly CachedRow[]): number =>
  PAGE_BYTES + from.length + to.length + weighRows(rows);

/** Returns the number of rows whose keys are below `key`. */
function countBefore(rows: readonly CachedRow[], key: RowKey): number {
  let low = 0;
  let high = rows.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (rows[middle]!.key < key) low = middle + 1;
    else high = middle;
  }
  return low;
}
