import type { RocksDatabase } from '@harperfast/rocksdb-js';
import { type RowChange, type RowKey, sleep, systemClock } from '../../base/index.js';

const SLICE_MS = 3;
const STALL_MS = 20;

/**
 * The row with the time at which a database was begun. It sorts after all others, and travels with snapshots.
 */
const BEGUN_KEY: RowKey = '\xff'.repeat(8);

export function writeBegunTime(database: RocksDatabase, timeMs: number): void {
  database.putSync(BEGUN_KEY, Buffer.from(String(Math.floor(timeMs))));
}

export function readBegunTime(database: RocksDatabase): number {
  return Number(database.getBinarySync(BEGUN_KEY)?.toString() ?? 0);
}

/**
 * Copies the rows of a database that is in use to an empty one. A compaction would not remove all traces of
 * deleted rows: the MANIFEST keeps the first and last key of each former file, and blob files keep large
 * values.
 */
export class RowRewrite {
  readonly #from: RocksDatabase;
  readonly #to: RocksDatabase;
  /** The rows before this key have been copied. */
  #nextKey: RowKey = '\0';
  #failure: unknown;

  constructor(from: RocksDatabase, to: RocksDatabase) {
    this.#from = from;
    this.#to = to;
  }

  /** Whether {@link mirror} would block the event loop. */
  get isStalled(): boolean {
    return this.#to.isWriteStalled();
  }

  /** Must receive all changes of the original. Never throws: a failure only ends the copy. */
  mirror(changes: readonly RowChange[]): void {
    try {
      for (const [key, value] of changes) {
        if (key >= this.#nextKey) continue;
        if (value) this.#to.putSync(key, value);
        else this.#to.removeSync(key);
      }
    } catch (thrown) {
      this.#failure ??= thrown;
    }
  }

  /** Resolves when the copy is complete. Rejects with the errors of the engine, and of `pause`. */
  async run(pause: () => Promise<void>): Promise<void> {
    while (this.#nextKey !== BEGUN_KEY) {
      await pause();
      this.assertIntact();
      if (this.isStalled) await sleep(systemClock, STALL_MS);
      else this.#nextKey = this.#copySlice();
    }
  }

  assertIntact(): void {
    const failure = this.#failure ?? this.#to.getLastError();
    if (failure) throw failure;
  }

  /** Returns the next key. Each slice has its own iterator, because an iterator does not see later writes. */
  #copySlice(): RowKey {
    const endMs = performance.now() + SLICE_MS;
    const rows = this.#from.getRange({ start: this.#nextKey, end: BEGUN_KEY });
    for (const { key, value } of rows as Iterable<{ key: RowKey; value: Uint8Array }>) {
      this.#to.putSync(key, value);
      if (performance.now() > endMs || this.isStalled) return `${key}\0`;
    }
    return BEGUN_KEY;
  }
}
