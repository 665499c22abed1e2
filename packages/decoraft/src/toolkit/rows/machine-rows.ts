import { NO_BYTES, type Row, type RowKey, type RowRange } from '../base/index.js';
import type { CacheBudget } from './cache-budget.js';
import { encodeUint32, getRangeThrough, removeMachinePrefix } from './keys.js';
import { weigh } from './layer.js';
import { CachedRow, type MachineRow, RowCache } from './row-cache.js';
import type { RowSource } from './row-source.js';
import type { RowStore } from './row-store.js';
import { digestRow } from './totals.js';

/** A scan returns about this much at once, because each row may take a megabyte. */
const MAX_SCAN_BYTES = 2 ** 20;

/** The members of `GroupRows` that its machines use. */
interface Group {
  readonly store: RowStore;
  readonly hidden: ReadonlySet<number>;
  readonly cache: CacheBudget;
}

/** Returns the cached object that stands for the row with this key. */
export type FindSource = (key: RowKey) => RowSource | undefined;

export interface ScannedRows {
  readonly rows: readonly MachineRow[];
  /** The last row, if the limit or the size has ended the scan. Otherwise the range has no further row. */
  readonly stoppedAt: MachineRow | undefined;
}

/**
 * The rows of one machine. They are replicated state: only an entry may change them. No result depends on what the cache
 * holds. The first byte of a key must be below 255. All methods throw `Unavailable` if the disk has failed, which also
 * stops the node.
 */
export class MachineRows {
  readonly cache: RowCache;
  readonly #group: Group;
  readonly #machine: number;
  readonly #prefix: RowKey;
  readonly #sources: FindSource[] = [];

  constructor(group: Group, machine: number) {
    this.#group = group;
    this.#machine = machine;
    this.#prefix = encodeUint32(machine);
    this.cache = new RowCache(group.cache, this.#prefix);
  }

  get #isHidden(): boolean {
    return this.#group.hidden.has(this.#machine);
  }

  toFullKey(key: RowKey): RowKey {
    return this.cache.toFullKey(key);
  }

  /** Makes reads and writes consider a further cache, whose objects stand for one kind of row. */
  addSources(find: FindSource): void {
    this.#sources.push(find);
  }

  /** Adds nothing to the cache. */
  get(key: RowKey): Uint8Array | undefined {
    return this.#isHidden ? undefined : this.#read(key);
  }

  /** Returns the first rows of a range, until there are `limit` or they take `maxBytes`. Adds nothing to the cache. */
  list(range: RowRange, limit: number, maxBytes = Infinity): readonly Row[] {
    return this.#isHidden ? [] : this.#list(range, limit, maxBytes);
  }

  /** Like {@link get}, and keeps the row in the cache. The row must be of a kind that has no `RowSource`. */
  find(key: RowKey): MachineRow | undefined {
    if (this.#isHidden) return undefined;
    const cached = this.cache.find(key);
    if (cached !== 'unknown') return cached;
    const value = this.#group.store.read(this.toFullKey(key));
    const row = value && new CachedRow(key, value);
    // A missing key is not cached: most are about to be inserted, and the engine's filters find them missing quickly.
    if (row) this.cache.offerSingle(row);
    return row;
  }

  /** Like {@link find}, for a key that often has no row. The cache keeps the gap up to the next row, or else up to `to`. */
  findSparse(key: RowKey, to: RowKey): MachineRow | undefined {
    const cached = this.#isHidden ? undefined : this.cache.find(key);
    const row = cached === 'unknown' ? this.scan({ from: key, to }, 1).rows[0] : cached;
    return row?.key === key ? row : undefined;
  }

  /** Like {@link find} for {@link list}, with a limit of at least 1. Returns about a megabyte at most. */
  scan(range: RowRange, limit: number): ScannedRows {
    const { isReversed } = range;
    const rows: CachedRow[] = [];
    let bytes = 0;
    for (let rest = range; rest.from < rest.to && !this.#isHidden;) {
      const page = this.cache.findFirst(rest);
      const wanted = limit - rows.length;
      page?.noteRead();
      const found = page ? page.list(rest, wanted) : this.#readRows(rest, wanted, MAX_SCAN_BYTES - bytes);
      for (const row of found) {
        rows.push(row);
        bytes += row.weight;
        if (rows.length >= limit || bytes >= MAX_SCAN_BYTES) return { rows, stoppedAt: row };
      }
      if (!page) break;
      rest = { from: isReversed ? rest.from : page.to, to: isReversed ? page.from : rest.to, isReversed };
    }
    return { rows, stoppedAt: undefined };
  }

  set(key: RowKey, value: Uint8Array | undefined): void {
    for (const find of this.#sources) find(key)?.writeBack();
    this.#replace(key, this.#read(key), value);
  }

  delete(key: RowKey): void {
    this.set(key, undefined);
  }

  /**
   * Sets or deletes a row without reading it. The row must not have a dirty `RowSource`.
   *
   * @param before Must be its current value. `undefined` stands for no row, as it does in `after`.
   * @returns 32 bits of the hash of the new row; 0 for a deletion.
   */
  replace(key: RowKey, before: Uint8Array | undefined, after: Uint8Array | undefined): number {
    // The caller cannot have seen the value of a hidden row.
    return this.#replace(key, this.#isHidden ? this.#read(key) : before, after);
  }

  /**
   * Must follow each change of a source.
   *
   * @param addedBytes The most by which its row may have grown.
   */
  markDirty(source: RowSource, addedBytes = 0): void {
    const { store } = this.#group;
    // An empty row lists the key meanwhile.
    source.stored ??= store.replace(source.fullKey, undefined, NO_BYTES);
    // A large value would take memory until the write-back.
    if (source.stored instanceof Uint8Array) source.stored = digestRow(source.fullKey, source.stored);
    store.top.markDirty(source, addedBytes);
  }

  /** Lets the cache keep the rows that will be written to a small range, while it has room. None may have a source. */
  expectWrites(range: RowRange): void {
    const { cache } = this;
    if (this.#isHidden || !cache.budget.isHalfFree || cache.findFirst(range)) return;
    const rows = this.#list(range, Infinity, MAX_SCAN_BYTES).map(([key, value]) => new CachedRow(key, value));
    if (weighAll(rows) < MAX_SCAN_BYTES) cache.addSpare(range, rows);
  }

  /** Deletes the first rows, also of a hidden machine. Returns whether none is left. */
  deleteFirst(limit: number, maxBytes: number): boolean {
    const rows = this.#list({ from: '', to: '\xff', isKeysOnly: true }, limit, Infinity);
    let bytes = 0;
    for (const [key] of rows) {
      if (bytes >= maxBytes) return false;
      bytes += this.#read(key)?.length ?? 0;
      this.delete(key);
    }
    return rows.length < limit;
  }

  #replace(key: RowKey, before: Uint8Array | undefined, after: Uint8Array | undefined): number {
    const { store } = this.#group;
    if (!before && !after) return 0;
    if (!before || !after || !this.cache.overwrite(key, after, store.top)) {
      this.cache.update(key, after);
      return store.replace(this.toFullKey(key), before, after)?.words[0] ?? 0;
    }
    const digest = digestRow(key, after, this.#prefix);
    store.top.recount(digestRow(key, before, this.#prefix), digest);
    return digest.words[0]!;
  }

  #read(key: RowKey): Uint8Array | undefined {
    return this.#readDirty(key) ?? this.#group.store.read(this.toFullKey(key));
  }

  #readDirty(key: RowKey): Uint8Array | undefined {
    for (const find of this.#sources) {
      const source = find(key);
      if (source?.dirtyIn) return source.encodeRow();
    }
    return this.cache.findDirty(key)?.value;
  }

  #list(range: RowRange, limit: number, maxBytes: number): readonly Row[] {
    const { store } = this.#group;
    const mayBeDirty = !range.isKeysOnly && store.hasDirtyItems;
    const rows: Row[] = [];
    let bytes = 0;
    if (limit <= 0) return rows;
    const fullRange = { ...range, from: this.toFullKey(range.from), to: this.toFullKey(range.to) };
    store.scan(fullRange, ([fullKey, stored]) => {
      const key = removeMachinePrefix(fullKey);
      const value = (mayBeDirty && this.#readDirty(key)) || stored;
      bytes += weigh(fullKey, value);
      return rows.push([key, value]) < limit && bytes < maxBytes;
    });
    return rows;
  }

  /** Reads like {@link list}, and offers the rows to the cache. */
  #readRows(range: RowRange, limit: number, maxBytes: number): readonly CachedRow[] {
    const rows = this.#list(range, limit, maxBytes).map(([key, value]) => new CachedRow(key, value));
    const isWholeRange = rows.length < limit && weighAll(rows) < maxBytes;
    const covered = isWholeRange ? range : getRangeThrough(range, rows.at(-1)!.key);
    this.cache.offer(covered, range.isReversed ? rows.toReversed() : rows);
    return rows;
  }
}

const weighAll = (rows: readonly CachedRow[]): number => rows.reduce((sum, row) => sum + row.weight, 0);
