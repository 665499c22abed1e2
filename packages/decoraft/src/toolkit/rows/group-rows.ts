import type { CreateRowDatabase, Row, RowDatabase, RowKey, RowRange } from '../base/index.js';
import { CacheBudget } from './cache-budget.js';
import { expectWrites, findRow, scanRows } from './cached-reads.js';
import { MACHINE_PREFIX_BYTES, encodeUint32 } from './keys.js';
import type { DeferredRow, RowSource } from './layer.js';
import { MemoryDatabase } from './memory-database.js';
import type { MachineRow } from './row-cache.js';
import { RowImport } from './row-import.js';
import { RowStore } from './row-store.js';
import { RowView } from './row-view.js';

/**
 * The rows of one machine. They are replicated state: only an entry may change them. The first byte of a key
 * must be below 255. All methods throw `Unavailable` if the disk has failed, which also stops the node.
 */
export interface MachineRows {
  get(key: RowKey): Uint8Array | undefined;
  set(key: RowKey, value: Uint8Array): void;
  /**
   * Sets or deletes a row without reading it, for a kind of row that is never deferred.
   *
   * @param before Must be its current value. `undefined` stands for no row, as it does in `after`.
   * @returns 32 bits of the hash of the new row; 0 for a deletion.
   */
  replace(key: RowKey, before: Uint8Array | undefined, after: Uint8Array | undefined): number;
  delete(key: RowKey): void;
  /** Lets the cache keep the rows that will be written to a small range, while it has room. None may be deferred. */
  expectWrites(range: RowRange): void;
  /**
   * Like {@link set}, for a value that often changes again before it is read. Until the row is saved,
   * {@link list} only has its key. A later write of the key ends the deferral.
   */
  defer(key: RowKey, source: RowSource): DeferredRow;
  /** Returns the first rows of a range, until there are `limit` or they take `maxBytes` of memory. */
  list(range: RowRange, limit: number, maxBytes?: number): readonly Row[];
  /** Like {@link get}, and keeps the row in the cache. The row must be of a kind that is never deferred. */
  find(key: RowKey): MachineRow | undefined;
  /** The same for {@link list}, with a limit of at least 1. Returns about a megabyte at most. */
  scan(range: RowRange, limit: number): ScannedRows;
}

export interface ScannedRows {
  readonly rows: readonly MachineRow[];
  /** The last row, if the limit or the size has ended the scan. Otherwise the range has no further row. */
  readonly stoppedAt: MachineRow | undefined;
}

/** The rows of a replica, across restores. */
export class GroupRows {
  /** Whether a machine may write rows. If not, the node loads no engine. */
  isUsed = false;
  /** The machines whose rows only wait for {@link deleteHidden}. Reads find none of them. Replicated. */
  hidden = new Set<number>();
  /** Shared with the entities, and with the other groups of the node. */
  readonly cache: CacheBudget;
  #create: CreateRowDatabase = () => new MemoryDatabase();
  #store: RowStore;
  #isClosed = false;

  constructor(cache = new CacheBudget()) {
    this.cache = cache;
    this.#store = new RowStore(this.#create(), cache);
  }

  /** About the size of all rows, in bytes. */
  get bytes(): number {
    return this.#store.totals.bytes;
  }

  /** Whether a snapshot can link the rows instead of encoding them. */
  get isOnDisk(): boolean {
    return this.#store.isOnDisk;
  }

  /** Whether the next entry should wait for {@link drain}. */
  get isFull(): boolean {
    return this.#store.isFull && !this.#isClosed;
  }

  /** Replaces the engine in memory. Must precede the first entry or snapshot. */
  useEngine(create: CreateRowDatabase): void {
    this.#create = create;
    this.beginImport().install();
  }

  /** Call it when the machine is registered. The result stays valid. */
  forMachine(machine: number): MachineRows {
    const prefix = encodeUint32(machine);
    // With `+`, V8 would build a tree of the parts, which is slower to hash and to compare.
    const toFullKey = (key: RowKey): RowKey => [prefix, key].join('');
    this.isUsed = true;
    return {
      get: (key) => (this.hidden.has(machine) ? undefined : this.#store.get(toFullKey(key))),
      set: (key, value) => this.#store.set(toFullKey(key), value),
      replace: (key, before, after) => {
        // The caller cannot have seen the value of a hidden row.
        const current = this.hidden.has(machine) ? this.#store.get(toFullKey(key)) : before;
        return this.#store.replace(toFullKey(key), current, after)?.words[0] ?? 0;
      },
      delete: (key) => this.#store.set(toFullKey(key), undefined),
      expectWrites: ({ from, to }) => {
        if (!this.hidden.has(machine))
          expectWrites(this.#store, { from: toFullKey(from), to: toFullKey(to) });
      },
      defer: (key, source) => this.#store.defer(toFullKey(key), source),
      find: (key) => (this.hidden.has(machine) ? undefined : findRow(this.#store, toFullKey(key))),
      scan: ({ from, isReversed, to }, limit) => {
        if (this.hidden.has(machine)) return { rows: [], stoppedAt: undefined };
        return scanRows(this.#store, { from: toFullKey(from), to: toFullKey(to), isReversed }, limit);
      },
      list: (range, limit, maxBytes) => {
        if (this.hidden.has(machine)) return [];
        return this.#store
          .list({ ...range, from: toFullKey(range.from), to: toFullKey(range.to) }, limit, maxBytes)
          .map(([key, value]) => [key.slice(MACHINE_PREFIX_BYTES), value]);
      },
    };
  }

  /** Deletes the first rows of a {@link hidden} machine. After the last row, it is no longer hidden. */
  deleteHidden(machine: number, limit: number, maxBytes: number): void {
    const prefix = encodeUint32(machine);
    // A list lacks the values of deferred rows, which differ between replicas. So `get` measures them.
    const rows = this.#store.list({ from: prefix, to: `${prefix}\xff`, isKeysOnly: true }, limit);
    let bytes = 0;
    for (const [key] of rows) {
      if (bytes >= maxBytes) return;
      bytes += this.#store.get(key)?.length ?? 0;
      this.#store.set(key, undefined);
    }
    if (rows.length < limit) this.hidden.delete(machine);
  }

  /** Resolves when the write buffer has room. Waits for a checkpoint in progress, and for space on the disk. */
  async drain(): Promise<void> {
    while (this.isFull) await this.#store.drainSome();
  }

  /** See `RowDatabase.rewrite`. Changes that are still in the write buffer do not count as earlier. */
  async rewrite(timeMs: number, pause: () => Promise<void>): Promise<void> {
    await this.#store.use((database) => database.rewrite?.({ bytes: this.bytes, timeMs, pause }));
  }

  openView(): RowView {
    return new RowView(this.#store);
  }

  /** @param checkpoint The opened files of the snapshot, if it has any. */
  beginImport(checkpoint?: RowDatabase): RowImport {
    return new RowImport(checkpoint ?? this.#create(), this.cache, (store) => {
      this.#store.close();
      this.#store = store;
      if (this.#isClosed) store.close();
    });
  }

  /** @throws DecoraftError The first error of the disk. */
  assertHealthy(): void {
    if (this.#store.failure) throw this.#store.failure;
  }

  /** False after any read has failed. */
  get isReadable(): boolean {
    return !this.#store.failure && !this.#store.wasUsedAfterClose;
  }

  /** Throws an error for clients if any read has failed, whose error the user's code may have caught. */
  assertReadable(): void {
    if (!this.isReadable) this.#store.use(() => undefined);
  }

  close(): void {
    this.#isClosed = true;
    this.#store.close();
  }
}
