import type { RowCheckpoint, RowDatabase, RowFile } from '../base/index.js';
import type { Configuration, Entry, HardState, Index, Term } from './entry.js';

/** The position and configuration that a snapshot captures. It replaces the log up to `index` (§7). */
export interface SnapshotMetadata {
  readonly index: Index;
  readonly term: Term;
  /** The configuration as of `index`. */
  readonly configuration: Configuration;
}

/** A stored snapshot: its metadata, the size and checksum of its data, and the files of its rows. */
export interface SnapshotDescription extends SnapshotMetadata {
  readonly dataBytes: number;
  /** CRC-32 of the data. */
  readonly checksum: number;
  /** Equal states have different files on different nodes. */
  readonly files: readonly RowFile[];
}

/** Returns the size of {@link StoredSnapshot.contents}. */
export function getContentBytes({ dataBytes, files }: SnapshotDescription): number {
  return files.reduce((sum, { bytes }) => sum + bytes, dataBytes);
}

/** An open snapshot. Remains readable until closed, even if the log store removes the snapshot meanwhile. */
export interface StoredSnapshot extends SnapshotDescription {
  /**
   * The data from byte `from` on, in chunks that are read on demand. Each chunk has its own memory. Rejects
   * with `Corrupted` if a full read from byte 0 does not match the checksum, and with `Unavailable` after
   * `close()`.
   */
  chunks(from?: number): AsyncIterable<Uint8Array>;
  /**
   * Like {@link chunks}, for the data followed by all files. A chunk is only valid until the next is requested.
   */
  contents(from: number): AsyncIterable<Uint8Array>;
  /**
   * Opens the files; `undefined` if there are none. Waits while the disk is full. Rejects with `Corrupted`,
   * or with `Unimplemented` without their engine.
   *
   * @param mode A `copy` may be changed, and outlives the snapshot.
   */
  openRows(mode: 'copy' | 'read'): Promise<RowDatabase | undefined>;
  /** Idempotent. */
  close(): Promise<void>;
}

/** A snapshot being received from a leader. Has no effect on the log until `append` installs it. */
export interface IncomingSnapshot {
  /** The offset of the next write in `StoredSnapshot.contents`. Falls back after a damaged file. */
  readonly receivedBytes: number;
  /**
   * Writes the next bytes, and does not retain them. One call at a time. Rejects with `DiskFull` if the disk
   * has no space, and discards all bytes received.
   */
  write(data: Uint8Array): Promise<void>;
  /**
   * Verifies the complete data. Resolves with true if it is intact and durable, or with false if it is
   * damaged and must be sent again from byte 0.
   */
  finish(): Promise<boolean>;
}

/**
 * Read access to the log, as the core needs it. Synchronous and free of side effects. Callable at any time,
 * even during a write, and reflects the latest `append` call.
 */
export interface LogReader {
  /**
   * 1 if the log was never compacted, otherwise the index after the last dropped entry. `lastIndex + 1` if
   * the log is empty.
   */
  firstIndex(): Index;
  /**
   * 0 if the log is empty and was never compacted. If compaction removed every entry, the last index it
   * removed.
   */
  lastIndex(): Index;
  /**
   * The term of the entry at `index`, which may also be `firstIndex() - 1`: the last compacted entry, or 0
   * for index 0. `undefined` outside of that range.
   */
  term(index: Index): Term | undefined;
  /**
   * The entries from `from` up to, not including, `to`. Returns at least one entry of any size, and more
   * while they fit into `maxBytes` of data. Throws a `RangeError` outside of the log.
   */
  entries(from: Index, to: Index, maxBytes: number): readonly Entry[];
  /** The newest durable snapshot, which a slow follower would receive; `undefined` if there is none. */
  snapshot(): SnapshotMetadata | undefined;
}

/** One atomic write, applied in the order snapshot, entries, hard state. */
export interface AppendBatch {
  /**
   * A snapshot from a leader, received and finished through `receiveSnapshot`. Takes effect before the
   * entries of this batch. Replaces the log up to its index, or the whole log if that lacks an entry with the
   * snapshot's index and term.
   */
  readonly snapshot?: SnapshotMetadata | undefined;
  /**
   * Consecutive entries. If the first is at or below `lastIndex`, it replaces the old entry and all after it.
   */
  readonly entries: readonly Entry[];
  /** The new hard state, if it changed. */
  readonly hardState?: HardState | undefined;
}

/**
 * The durable log. Implementations must pass `logStoreContract` (packages/decoraft/test/toolkit/storage).
 *
 * Contract of `append`:
 * - The batch is readable when the call returns; the promise resolves when the batch is durable.
 * - Batches become durable in call order, so a resolved promise covers all earlier batches.
 * - Batches that arrive during a flush share the next one (group commit).
 * - A flush never blocks the event loop.
 * - A failure is permanent: this and every later call reject with `DiskFailed`, and no flush is retried
 *   (ATC'20, "Can applications recover from fsync failures?").
 */
export interface LogStore extends LogReader {
  /** The hard state as of the last `append` call; all zero for a new log. */
  hardState(): HardState;
  /**
   * @param isLastOfTurn Lets the write start at once. Otherwise it waits for further batches of the same
   *   turn.
   */
  append(batch: AppendBatch, isLastOfTurn?: boolean): Promise<void>;
  /**
   * A hint that the entries up to `through` will hardly be read again, so that they need not stay in memory.
   */
  release?(through: Index): void;
  /**
   * Saves a snapshot of the state that this node has applied. Resolves when it is durable. Does not change
   * the log, and removes all but the newest few snapshots. Holds one chunk in memory at a time. Reads no
   * chunks if the store already has a snapshot at or after this index.
   *
   * Rejects with `DiskFull` if the disk has no space, and with any error that `chunks` throws; both leave the
   * store unchanged. Any other failure is permanent, as in `append`.
   */
  saveSnapshot(
    metadata: SnapshotMetadata,
    chunks: AsyncIterable<Uint8Array>,
    rows?: RowCheckpoint,
  ): Promise<void>;
  /**
   * The newest snapshot, verified; `undefined` if there is none. Rejects with `Corrupted` if it is damaged.
   */
  readSnapshot(): Promise<StoredSnapshot | undefined>;
  /**
   * After `readSnapshot` has rejected with `Corrupted`: lets `append` install any snapshot from which the log
   * can continue, which then deletes all others. Changes no file. Absent for a log without files.
   *
   * @param salvage Reads the newest snapshot whose data is intact, if there is one.
   */
  abandonSnapshots?<Result>(
    salvage: (chunks: AsyncIterable<Uint8Array>) => Promise<Result>,
  ): Promise<Result | undefined>;
  /**
   * Starts receiving a snapshot from a leader, or resumes where the transfer stopped, even across a restart.
   * A new snapshot replaces the one being received.
   */
  receiveSnapshot(snapshot: SnapshotDescription): Promise<IncomingSnapshot>;
  /**
   * Drops entries up to and including `through`, which must not exceed the newest snapshot's index. Does
   * nothing if they are already dropped.
   */
  compact(through: Index): Promise<void>;
  /** Waits for pending writes, then closes the files. Later appends are rejected. */
  close(): Promise<void>;
}
