import type { RowDatabase } from '../base/index.js';
import { FrameReader, readTotals } from './frames.js';
import { RowStore } from './row-store.js';
import type { RowTotals } from './totals.js';

/** The rows of a snapshot that is being read: the files of its checkpoint, or frames. */
export class RowImport {
  readonly #store: RowStore;
  readonly #reader = new FrameReader();
  readonly #install: (store: RowStore) => void;
  #isInstalled = false;

  constructor(database: RowDatabase, install: (store: RowStore) => void) {
    this.#install = install;
    try {
      this.#store = new RowStore(database, readTotals(database));
    } catch (thrown) {
      database.close();
      throw thrown;
    }
  }

  addFrames(bytes: Uint8Array): void {
    for (const [key, value] of this.#reader.push(bytes)) this.#store.replace(key, undefined, value);
  }

  /** Waits while the write buffer is full. */
  async drain(): Promise<void> {
    while (this.#store.isFull) await this.#store.drainSome();
  }

  /**
   * An engine opens an empty folder, or that of another snapshot, without an error.
   *
   * @throws DecoraftError `Corrupted`
   */
  verify(recorded: RowTotals): void {
    this.#reader.end();
    this.#store.top.totals.assertRecorded(recorded);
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
