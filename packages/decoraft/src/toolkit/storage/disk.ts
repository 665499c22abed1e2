import { type Clock, DecoraftError, hasCode, type Logger } from '../base/index.js';
import { systemCode } from './errors.js';
import type { DiskUsage, VolumeSpace } from './storage.js';

/**
 * The file system operations that this layer uses, as a port: tests can simulate losses, delays and damage.
 * Failures reject with the operating system's error, as Node.js reports it (`code: 'ENOSPC'`).
 */
export interface Disk {
  /** Creates the directory and missing parents, and makes their names durable. */
  createDirectory(path: string): Promise<void>;
  /** The names in the directory, in no particular order. */
  list(directory: string): Promise<readonly string[]>;
  /** Opens a file for reading and writing. `create` creates the file or empties an existing one. */
  open(path: string, mode: 'create' | 'existing'): Promise<DiskFile>;
  /**
   * Opens an existing file synchronously, which blocks the event loop. Throws the errors that other methods
   * reject with.
   */
  openForReading(path: string): ReadOnlyFile;
  /** Renames a file, replacing `to` if it exists. Durable only after {@link fsyncDirectory}. */
  rename(from: string, to: string): Promise<void>;
  remove(path: string): Promise<void>;
  /**
   * Removes a directory with all its content, if it exists. Not durable. Absent if directories are implicit.
   */
  removeDirectory?(path: string): Promise<void>;
  /** Measures the log in a directory, for metrics. */
  measureUsage?(directory: string): Promise<DiskUsage>;
  /** Measures the file system of a directory; `undefined` if it reports no size. */
  measureSpace?(directory: string): Promise<VolumeSpace | undefined>;
  /** Makes the names in the directory durable. */
  fsyncDirectory(path: string): Promise<void>;
  /**
   * Locks the directory against other processes and other users in this process. The lock ends with `release`
   * or with the process. Rejects with a DecoraftError `Unavailable` that names the holder.
   *
   * @param isNested See `DurableStorageOptions.isNested`.
   */
  lock(directory: string, isNested?: boolean): Promise<DirectoryLock>;
}

/**
 * An open file. Calls may overlap, but the result of overlapping writes to the same position is undefined.
 */
export interface DiskFile {
  size(): Promise<number>;
  /**
   * Reads into `target` from `position` on. Resolves with the number of bytes read, which may be fewer than
   * requested; 0 at the end of the file.
   */
  read(target: Uint8Array, position: number): Promise<number>;
  /** Resolves with the number of bytes written, which may be fewer than given. */
  write(bytes: Uint8Array, position: number): Promise<number>;
  /** Makes written data and the file size durable. Must not block the event loop. */
  fdatasync(): Promise<void>;
  /**
   * As {@link write}, but the written bytes are durable when it resolves, as after {@link fdatasync}. Does
   * not affect earlier writes. Absent if the system has no such call. A failure is as final as a failed
   * flush.
   */
  writeDurably?(bytes: Uint8Array, position: number): Promise<number>;
  close(): Promise<void>;
}

/** A file with synchronous reads, which block the event loop. */
export interface ReadOnlyFile {
  /**
   * Reads into `target` from `position` on. Returns the number of bytes read, which may be fewer than
   * requested; 0 at the end of the file.
   */
  read(target: Uint8Array, position: number): number;
  close(): void;
}

export interface DirectoryLock {
  release(): Promise<void>;
}

/** Zeros are written and compared in chunks of this size. */
const ZEROS = new Uint8Array(1 << 20);

/** Writes all of `bytes`, in several calls if the system accepts fewer at a time. */
export function writeAll(file: DiskFile, bytes: Uint8Array, position: number): Promise<void> {
  return writeInChunks(file, 'write', bytes, position);
}

/**
 * As {@link writeAll}, but the bytes are durable when it resolves. Uses a single call for write and flush if
 * available.
 */
export function writeAllDurably(file: DiskFile, bytes: Uint8Array, position: number): Promise<void> {
  return file.writeDurably
    ? writeInChunks(file, 'writeDurably', bytes, position)
    : writeAndFlush(file, bytes, position);
}

async function writeAndFlush(file: DiskFile, bytes: Uint8Array, position: number): Promise<void> {
  await writeAll(file, bytes, position);
  await file.fdatasync();
}

async function writeInChunks(
  file: DiskFile,
  method: 'write' | 'writeDurably',
  bytes: Uint8Array,
  position: number,
): Promise<void> {
  let written = 0;
  while (written < bytes.length) {
    const count = await file[method]!(written === 0 ? bytes : bytes.subarray(written), position + written);
    if (count <= 0)
      throw new Error(`the disk accepted none of the remaining ${bytes.length - written} bytes`);
    written += count;
  }
}

/** Reads `count` bytes from `position` on, or fewer at the end of the file. */
export async function readAll(file: DiskFile, position: number, count: number): Promise<Uint8Array> {
  const bytes = new Uint8Array(count);
  let filled = 0;
  while (filled < count) {
    const read = await file.read(bytes.subarray(filled), position + filled);
    if (read <= 0) break;
    filled += read;
  }
  return bytes.subarray(0, filled);
}

/** Writes zeros from `from` up to, not including, `to`. */
export async function writeZeros(file: DiskFile, from: number, to: number): Promise<void> {
  for (let at = from; at < to; at += ZEROS.length) {
    await writeAll(file, ZEROS.subarray(0, Math.min(ZEROS.length, to - at)), at);
  }
}

/** The length of `bytes` without trailing zeros. */
export function lengthWithoutTrailingZeros(bytes: Uint8Array): number {
  let length = bytes.length;
  // A prepared segment is 16 MiB of zeros. Comparing whole chunks takes a tenth of the time.
  for (const zeros of [ZEROS, ZEROS.subarray(0, 4_096)]) {
    const step = zeros.length;
    while (length >= step && Buffer.compare(bytes.subarray(length - step, length), zeros) === 0)
      length -= step;
  }
  while (length > 0 && bytes[length - 1] === 0) length--;
  return length;
}

/** Whether a write failed for lack of disk space, which does not endanger durable data. */
export function isDiskFull(error: unknown): boolean {
  return hasCode(error, 'DiskFull');
}

/**
 * Runs `write`, which must not flush, and converts an out-of-space error to `DiskFull`. The message names
 * `what` was written.
 */
export async function withDiskFullError<Result>(
  path: string,
  what: string,
  write: () => Promise<Result>,
): Promise<Result> {
  try {
    return await write();
  } catch (error) {
    const code = systemCode(error);
    if (code !== 'ENOSPC' && code !== 'EDQUOT') throw error;
    const message = `${path}: no disk space for ${what}; the log is unchanged`;
    throw new DecoraftError('DiskFull', message, { cause: error });
  }
}

const RETRY_AFTER_MS = 1_000;

export interface DiskSpaceMonitorOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called when the disk is full, and again when it has space. */
  readonly onDiskFull: (isFull: boolean) => void;
}

/** Retries writes while the disk is full, without a time limit. */
export class DiskSpaceMonitor {
  readonly #options: DiskSpaceMonitorOptions;
  #isStopped = false;
  #wake: (() => void) | undefined;

  constructor(options: DiskSpaceMonitorOptions) {
    this.#options = options;
  }

  /**
   * Runs `work`, and retries it every second while it fails with `DiskFull` or `Overloaded`. Rejects with any
   * other error.
   */
  async waitFor<Result>(work: () => Promise<Result>): Promise<Result> {
    for (let isFirst = true; ; isFirst = false) {
      try {
        const result = await work();
        if (!isFirst) this.#report(false, 'the disk has space for the log again');
        return result;
      } catch (error) {
        const canPass = isDiskFull(error) || hasCode(error, 'Overloaded');
        if (!canPass || this.#isStopped) throw error;
        if (isFirst)
          this.#report(true, `the disk is full; retrying log writes until it has space: ${String(error)}`);
        await this.#pause();
        if (this.#isStopped) throw error;
      }
    }
  }

  /** Stops retrying: writes fail with `DiskFull` while the disk is full. */
  stop(): void {
    this.#isStopped = true;
    this.#wake?.();
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#options.clock.after(RETRY_AFTER_MS, resolve);
      this.#wake = () => {
        timer.cancel();
        resolve();
      };
    });
  }

  #report(isFull: boolean, message: string): void {
    this.#options.logger.log('warn', message, {});
    this.#options.onDiskFull(isFull);
  }
}

/** Flush regularly: one large flush at the end would delay the log's flushes. */
const FLUSHED_BYTES = 8 << 20;

/** Flushes a growing file at regular intervals. */
export class PeriodicFlush {
  readonly #file: DiskFile;
  #unflushedBytes = 0;

  constructor(file: DiskFile) {
    this.#file = file;
  }

  async recordWrite(bytes: number): Promise<void> {
    this.#unflushedBytes += bytes;
    if (this.#unflushedBytes < FLUSHED_BYTES) return;
    this.#unflushedBytes = 0;
    await this.#file.fdatasync();
  }
}
