import type { RowDatabase } from '../base/index.js';
import { FrameReader, readTotals } from './frames.js';
import { RowStore } from './row-store.js';
import { digestRow, type RowTotals } from './totals.js';

/** The rows of a snapshot that is being read: the files of its checkpoint, or frames. */
export class RowImport {
  readonly #database: RowDatabase;
  readonly #store: RowStore;
  readonly #reader = new FrameReader();
  readonly #install: (store: RowStore) => void;
  #isInstalled = false;

  constructor(database: RowDatabase, install: (store: RowStore) => void) {
    this.#database = database;
    this.#install = install;
    try {
      this.#store = new RowStore(database, readTotals(database));
    } catch (thrown) {
      database.close();
      throw thrown;
    }
  }

  addFrames(bytes: Uint8Array): void {
    const rows = this.#reader.push(bytes);
    if (this.#database.append) {
      this.#database.append(rows);
      for (const row of rows) this.#store.top.recount(undefined, digestRow(...row));
    } else for (const [key, value] of rows) this.#store.replace(key, undefined, value);
  }

  /** Waits while the write buffer is full. */
  async drain(): Promise<void> {
    while (this.#store.isFull) await this.#store.drainSome();
  }

  /**
   * An engine opens an empty folder, or that of another snapshot, without an error.
   *
   * @param mayBePartial Whether all rows of a machine may be missing.
   * @returns The IDs of those machines.
   * @throws DecoraftError `Corrupted`
   */
  verify(recorded: RowTotals, mayBePartial = false): readonly number[] {
    const { totals } = this.#store.top;
    const present = new Set(totals.machines);
    const omitted = mayBePartial ? recorded.machines.filter((machine) => !present.has(machine)) : [];
    this.#reader.end();
    totals.assertRecorded(recorded.without(omitted));
    return omitted;
  }

  /** Replaces the rows of the group. */
  install(): void {
    this.#isInstalled = true;
    this.#install(this.#store);
  }

  /** Discards the rows, unless they are installed. */
  close(): void {
    if (!this.#isInstalled) this.#store.close();
  }
}
