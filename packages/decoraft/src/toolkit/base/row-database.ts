/** The port to the engine that keeps rows outside of the heap. See `rows/index.ts`. */

/** Up to 4,000 bytes, one per character, so that `<` compares keys as the engine does. */
export type RowKey = string;

/** No holder of a value may change it. */
export type Row = readonly [key: RowKey, value: Uint8Array];

/** A deletion has no value. */
export type RowChange = readonly [key: RowKey, value: Uint8Array | undefined];

/** The keys from `from` up to, not including, `to`. */
export interface RowRange {
  readonly from: RowKey;
  readonly to: RowKey;
  /** Starts at the last key. */
  readonly isReversed?: boolean | undefined;
  /** The caller ignores the values, so they may be empty. */
  readonly isKeysOnly?: boolean | undefined;
}

/** A file of an engine. Never changes. */
export interface RowFile {
  readonly name: string;
  readonly bytes: number;
  /** CRC-32 */
  readonly checksum: number;
}

/** Durable files with all rows of one moment. */
export interface RowCheckpoint {
  readonly folder: string;
  readonly files: readonly RowFile[];
  /** Deletes the files, unless a snapshot lists them. */
  release(): void;
}

export interface RewriteOptions {
  /** The size of all rows. */
  readonly bytes: number;
  /** The log time up to which the database has all deletions. */
  readonly timeMs: number;
  /** Called between units of work. */
  readonly pause: () => Promise<void>;
}

/** Sorted rows. Only their checkpoints survive the process. Methods throw `Corrupted` or `DiskFailed`. */
export interface RowDatabase {
  get(key: RowKey): Uint8Array | undefined;
  /** Reads on demand. Write nothing until the iteration has ended. */
  scan(range: RowRange): Iterable<Row>;
  /** Returns false while the disk is full or too slow. Some of the changes may be written then. */
  write(changes: readonly RowChange[]): boolean;
  /** Resolves when a refused {@link write} should be retried. */
  backOff(): Promise<void>;
  /**
   * Write nothing until it calls `onCaptured` or settles. Also rejects with `DiskFull` and `Overloaded`.
   * Absent without a disk.
   *
   * @param bytes The size of all rows. If it has shrunk, the engine compacts its files.
   */
  checkpoint?(bytes: number, onCaptured: () => void): Promise<RowCheckpoint>;
  /**
   * Moves the rows to new files, which have no trace of rows that were deleted before the call. Reads and
   * writes continue meanwhile. Also rejects with `DiskFull`, `Overloaded` and `Cancelled`. Absent if nothing
   * leaves traces.
   */
  rewrite?(options: RewriteOptions): Promise<void>;
  /** Takes the next rows of a snapshot, before any other use. Absent if they need {@link write}. Throws the disk's errors. */
  append?(rows: readonly Row[]): void;
  /** Discards the rows. Never throws. */
  close(): void;
}

/** Creates an empty database. */
export type CreateRowDatabase = () => RowDatabase;
