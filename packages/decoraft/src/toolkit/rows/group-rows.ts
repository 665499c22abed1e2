import type { CreateRowDatabase, RowDatabase } from '../base/index.js';
import { CacheBudget } from './cache-budget.js';
import { MachineRows } from './machine-rows.js';
import { MemoryDatabase } from './memory-database.js';
import { RowImport } from './row-import.js';
import { RowStore } from './row-store.js';
import { RowView } from './row-view.js';

/** The rows of a replica, across restores. */
export class GroupRows {
  /** Whether a machine may write rows. If not, the node loads no engine. */
  isUsed = false;
  /** The machines whose rows only wait for {@link deleteHidden}. Reads find none of them. Replicated. */
  hidden = new Set<number>();
  /** Only set for the temporary copy of a dump: the machines whose rows its last snapshot has lacked. */
  omitted: readonly number[] | undefined;
  /** Shared with the entities, and with the other groups of the node. */
  readonly cache: CacheBudget;
  /** Only for `MachineRows`. A restore replaces it. */
  store: RowStore;
  readonly #machines = new Map<number, MachineRows>();
  #create: CreateRowDatabase = () => new MemoryDatabase();
  #isClosed = false;

  constructor(cache = new CacheBudget()) {
    this.cache = cache;
    this.store = new RowStore(this.#create());
  }

  /** About the size of all rows, in bytes. */
  get bytes(): number {
    return this.store.top.totals.bytes;
  }

  /** The most that {@link bytes} can be after the dirty items have been written back. */
  get maxBytes(): number {
    return this.bytes + Math.min(this.store.uncountedBytes, this.cache.bytes);
  }

  /** Whether a snapshot can link the rows instead of encoding them. */
  get isOnDisk(): boolean {
    return this.store.isOnDisk;
  }

  /** Whether the next entry should wait for {@link drain}. */
  get isFull(): boolean {
    return this.store.isFull && !this.#isClosed;
  }

  /** Replaces the engine in memory. Must precede the first entry or snapshot. */
  useEngine(create: CreateRowDatabase): void {
    this.#create = create;
    this.beginImport().install();
  }

  /** Call it when the machine is registered. The result stays valid. */
  forMachine(machine: number): MachineRows {
    this.isUsed = true;
    return this.#getMachine(machine);
  }

  #getMachine(machine: number): MachineRows {
    const rows = this.#machines.get(machine) ?? new MachineRows(this, machine);
    this.#machines.set(machine, rows);
    return rows;
  }

  /** Deletes the first rows of a {@link hidden} machine. After the last row, it is no longer hidden. */
  deleteHidden(machine: number, limit: number, maxBytes: number): void {
    if (this.#getMachine(machine).deleteFirst(limit, maxBytes)) this.hidden.delete(machine);
  }

  /** Resolves when the write buffer has room. Waits for a checkpoint in progress, and for space on the disk. */
  async drain(): Promise<void> {
    while (this.isFull) await this.store.drainSome();
  }

  /** See `RowDatabase.rewrite`. Changes that are still in the write buffer do not count as earlier. */
  async rewrite(timeMs: number, pause: () => Promise<void>): Promise<void> {
    await this.store.use((database) => database.rewrite?.({ bytes: this.bytes, timeMs, pause }));
  }

  openView(): RowView {
    return new RowView(this.store);
  }

  /** @param checkpoint The opened files of the snapshot, if it has any. */
  beginImport(checkpoint?: RowDatabase): RowImport {
    return new RowImport(checkpoint ?? this.#create(), (store) => {
      this.#closeStore();
      this.store = store;
      if (this.#isClosed) store.close();
    });
  }

  /** @throws DecoraftError The first error of the disk. */
  assertHealthy(): void {
    if (this.store.failure) throw this.store.failure;
  }

  /** False after any read has failed. */
  get isReadable(): boolean {
    return !this.store.failure && !this.store.wasUsedAfterClose;
  }

  /** Throws an error for clients if any read has failed, whose error the user's code may have caught. */
  assertReadable(): void {
    if (!this.isReadable) this.store.use(() => undefined);
  }

  close(): void {
    this.#isClosed = true;
    this.#closeStore();
  }

  #closeStore(): void {
    this.store.close();
    for (const { cache } of this.#machines.values()) cache.clear();
  }
}
