import { join } from 'node:path';
import { DecoraftError } from '../../base/index.js';
import { getContentBytes, type IncomingSnapshot, type SnapshotDescription } from '../../raft/index.js';
import { type DiskFile, isDiskFull, PeriodicFlush, withDiskFullError, writeAll } from '../disk.js';
import { isCorrupted } from '../errors.js';
import { checkFileNames, IncomingFiles } from '../rows/incoming-files.js';
import type { RowDirectory } from '../rows/row-directory.js';
import { encodeSnapshotHeader, findHeader, readData, type SnapshotHeader } from './snapshot-file.js';

/**
 * The file of a partially received snapshot. Its header is written first, so that the transfer can resume
 * after a crash.
 */
export const INCOMING_FILE = 'incoming.tmp';
const INCOMING_DESCRIPTION = 'the snapshot from the leader';

/** Whether both descriptions are of the same snapshot, whichever leader sends it. */
export function isSameSnapshot(one: SnapshotDescription, other: SnapshotDescription): boolean {
  return (
    one.index === other.index &&
    one.term === other.term &&
    one.dataBytes === other.dataBytes &&
    one.checksum === other.checksum &&
    describeFiles(one) === describeFiles(other)
  );
}

const describeFiles = ({ files }: SnapshotDescription): string =>
  files.map(({ bytes, checksum, name }) => `${name} ${bytes} ${checksum}`).join();

/** Wraps a received snapshot so that `run` executes every call. */
export function wrapIncomingSnapshot(
  incoming: IncomingSnapshot,
  run: <Result>(work: () => Promise<Result>) => Promise<Result>,
): IncomingSnapshot {
  return {
    get receivedBytes() {
      return incoming.receivedBytes;
    },
    write: (data) => run(() => incoming.write(data)),
    finish: () => run(() => incoming.finish()),
  };
}

/**
 * The file of a snapshot being received. After a crash only its length is trusted: `finish` verifies all
 * data.
 */
export class IncomingSnapshotFile implements IncomingSnapshot {
  readonly header: SnapshotHeader;
  readonly path: string;
  readonly #file: DiskFile;
  readonly #dataAt: number;
  readonly #flusher: PeriodicFlush;
  readonly #rows: IncomingFiles;
  #dataBytes = 0;

  private constructor(header: SnapshotHeader, path: string, file: DiskFile, { disk, folders }: RowDirectory) {
    this.header = header;
    this.path = path;
    this.#file = file;
    this.#dataAt = encodeSnapshotHeader(header).length;
    this.#flusher = new PeriodicFlush(file);
    this.#rows = new IncomingFiles(disk, folders.getPath(header.folder), header.files);
  }

  /**
   * Resumes the existing files if they are of the same snapshot, or starts new ones. Rejects with `DiskFull`,
   * and with `InvalidArgument` for an invalid list of files.
   */
  static async open(
    rows: RowDirectory,
    directory: string,
    description: SnapshotDescription,
  ): Promise<IncomingSnapshotFile> {
    const { disk, folders } = rows;
    const path = join(directory, INCOMING_FILE);
    checkFileNames(description.files);
    const left = await findHeader(disk, path);
    const isResumed = left !== undefined && isSameSnapshot(left, description);
    folders.hold(path, isResumed ? left.folder : undefined);
    const header = isResumed
      ? left
      : { ...description, folder: description.files.length > 0 ? folders.add(path, 'snapshot') : '' };
    const file = await withDiskFullError(path, INCOMING_DESCRIPTION, () =>
      disk.open(path, isResumed ? 'existing' : 'create'),
    );
    const incoming = new IncomingSnapshotFile(header, path, file, rows);
    try {
      if (isResumed) incoming.#dataBytes = Math.min((await file.size()) - incoming.#dataAt, header.dataBytes);
      else await incoming.#writeAt(0, encodeSnapshotHeader(header));
      await incoming.#rows.begin({ resumes: isResumed && incoming.#dataBytes === header.dataBytes });
      return incoming;
    } catch (error) {
      await incoming.close();
      if (isDiskFull(error)) await removeSnapshotFile(rows, path).catch(() => undefined);
      throw error;
    }
  }

  get receivedBytes(): number {
    return this.#dataBytes + this.#rows.receivedBytes;
  }

  async write(chunk: Uint8Array): Promise<void> {
    const end = this.receivedBytes + chunk.length;
    const totalBytes = getContentBytes(this.header);
    if (end > totalBytes) {
      throw new DecoraftError(
        'InvalidArgument',
        `${this.path}: the chunk exceeds the snapshot's size of ${totalBytes} bytes`,
      );
    }
    const data = chunk.subarray(0, this.header.dataBytes - this.#dataBytes);
    await this.#writeAt(this.#dataAt + this.#dataBytes, data);
    this.#dataBytes += data.length;
    await this.#flusher.recordWrite(data.length);
    if (chunk.length > data.length) await this.#rows.write(chunk.subarray(data.length));
  }

  /** Verifies the data as read back from the file, not as received. */
  async finish(): Promise<boolean> {
    const { header } = this;
    try {
      for await (const _ of readData(this.#file, this.path, { dataAt: this.#dataAt, header })) void _;
    } catch (error) {
      if (!isCorrupted(error)) throw error;
      this.#dataBytes = 0;
      await this.#rows.begin();
      return false;
    }
    await this.#file.fdatasync();
    return this.#rows.isComplete;
  }

  async close(): Promise<void> {
    await this.#rows.close();
    await this.#file.close();
  }

  #writeAt(position: number, bytes: Uint8Array): Promise<void> {
    return withDiskFullError(this.path, INCOMING_DESCRIPTION, () => writeAll(this.#file, bytes, position));
  }
}

/** Removes a complete or partial snapshot, with its rows. */
export async function removeSnapshotFile({ disk, folders }: RowDirectory, path: string): Promise<void> {
  await disk.remove(path);
  folders.release(path);
}
