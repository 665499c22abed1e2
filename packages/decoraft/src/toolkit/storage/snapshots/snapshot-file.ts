import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import {
  ByteReader,
  ByteWriter,
  DecoraftError,
  hasCode,
  MalformedBytes,
  unknownFormat,
} from '../../base/index.js';
import type {
  Configuration,
  Index,
  NodeId,
  SnapshotDescription,
  SnapshotMetadata,
  Term,
} from '../../raft/index.js';
import {
  type Disk,
  type DiskFile,
  isDiskFull,
  PeriodicFlush,
  readAll,
  withDiskFullError,
  writeAll,
} from '../disk.js';
import { corrupted, ifExists, systemCode } from '../errors.js';
import { type LogBase, withoutSnapshotData } from '../log/log-change.js';

/** Independent of the version of the log's format. */
const SNAPSHOT_FORMAT_VERSION = 4;

/** The header of a snapshot file. See FORMAT.md for the layout. */
export interface SnapshotHeader extends SnapshotDescription {
  /** The folder of the files on this node; empty if there are none. */
  readonly folder: string;
}

/** Number of bytes that contain the header's length. */
const SNAPSHOT_PREFIX_BYTES = 16;

const MAGIC = new TextEncoder().encode('DECOSNAP');
const CHECKSUM_BYTES = 4;

/** Does not use the directory's salt, so that the file can be copied to another directory. */
export function encodeSnapshotHeader(header: SnapshotHeader): Uint8Array {
  const writer = new ByteWriter()
    .u53(header.index)
    .u53(header.term)
    .u53(header.dataBytes)
    .u32(header.checksum);
  writeConfiguration(writer, header.configuration);
  writer.text(header.folder).u32(header.files.length);
  for (const { bytes, checksum, name } of header.files) writer.text(name).u53(bytes).u32(checksum);
  const fields = writer.finish();
  const prefixed = new ByteWriter()
    .raw(MAGIC)
    .u32(SNAPSHOT_FORMAT_VERSION)
    .u32(SNAPSHOT_PREFIX_BYTES + fields.length + CHECKSUM_BYTES)
    .raw(fields);
  return prefixed.u32(crc32(prefixed.finish())).finish();
}

/**
 * Reads the header's length from its first bytes. Throws `MalformedBytes` if they are not the start of a
 * snapshot.
 */
function snapshotHeaderBytes(prefix: Uint8Array): number {
  const reader = new ByteReader(prefix);
  const magic = reader.raw(MAGIC.length);
  if (!MAGIC.every((byte, at) => magic[at] === byte)) throw new MalformedBytes('this is not a snapshot');
  reader.u32();
  return reader.u32();
}

/**
 * Reads the format version, after verifying the header's checksum. The caller checks whether the version is
 * supported.
 */
function decodeSnapshotVersion(header: Uint8Array): number {
  const checked = header.subarray(0, Math.max(0, header.length - CHECKSUM_BYTES));
  const stored = new ByteReader(header.subarray(checked.length)).u32();
  if (stored !== crc32(checked)) throw new MalformedBytes('the checksum of the header does not match');
  return new ByteReader(header.subarray(MAGIC.length)).u32();
}

/** Decodes a header in the current version. Throws `MalformedBytes` if it is invalid. */
function decodeSnapshotHeader(header: Uint8Array): SnapshotHeader {
  const reader = new ByteReader(header.subarray(SNAPSHOT_PREFIX_BYTES, header.length - CHECKSUM_BYTES));
  const index = reader.u53() as Index;
  const term = reader.u53() as Term;
  const dataBytes = reader.u53();
  const checksum = reader.u32();
  const configuration = readConfiguration(reader);
  const folder = reader.text();
  const files = Array.from({ length: reader.u32() }, () => ({
    name: reader.text(),
    bytes: reader.u53(),
    checksum: reader.u32(),
  }));
  reader.end();
  return { index, term, configuration, dataBytes, checksum, folder, files };
}

function writeConfiguration(writer: ByteWriter, configuration: Configuration): void {
  const { autoLeave, learners, learnersNext, voters, votersOutgoing } = configuration;
  for (const ids of [voters, votersOutgoing, learners, learnersNext]) {
    writer.u32(ids.length);
    for (const id of ids) writer.text(id);
  }
  writer.u8(autoLeave ? 1 : 0);
}

function readConfiguration(reader: ByteReader): Configuration {
  const voters = readIds(reader);
  const votersOutgoing = readIds(reader);
  const learners = readIds(reader);
  const learnersNext = readIds(reader);
  return { voters, votersOutgoing, learners, learnersNext, autoLeave: reader.u8() === 1 };
}

function readIds(reader: ByteReader): readonly NodeId[] {
  const ids: NodeId[] = [];
  for (let left = reader.u32(); left > 0; left--) ids.push(reader.text() as NodeId);
  return ids;
}

/** The index and term of a snapshot, which are also in its file name. */
export type SnapshotPosition = LogBase;

const NAME = /^(\d{16})-(\d{16})\.snapshot$/;

export function snapshotPath(directory: string, { index, term }: SnapshotPosition): string {
  const [indexDigits, termDigits] = [index, term].map((number) => String(number).padStart(16, '0'));
  return join(directory, `${indexDigits}-${termDigits}.snapshot`);
}

/** The index and term in a file name; `undefined` for other files. */
export function parseSnapshotName(name: string): SnapshotPosition | undefined {
  const [, index, term] = NAME.exec(name) ?? [];
  if (index === undefined || term === undefined) return undefined;
  return { index: Number(index) as Index, term: Number(term) as Term };
}

/**
 * Data is read and verified in chunks of this size, which limits memory and the time that one turn of the
 * event loop takes.
 */
const PIECE_BYTES = 256 * 1024;

/** The header of a snapshot file, and where its data starts. */
export interface LocatedSnapshot {
  readonly header: SnapshotHeader;
  readonly dataAt: number;
}

/**
 * Verifies a snapshot file and returns it open. With `isChecked`, skips the data, which the caller has just
 * verified. Rejects with `Corrupted` if the file is damaged or missing.
 */
export async function openSnapshotFile(
  disk: Disk,
  directory: string,
  position: SnapshotPosition,
  isChecked = false,
): Promise<SnapshotFile> {
  const path = snapshotPath(directory, position);
  const file = await openExisting(disk, path);
  try {
    const located = await locateSnapshot(file, path, position);
    if (!isChecked) for await (const _ of readData(file, path, located)) void _;
    return new SnapshotFile(file, path, located);
  } catch (error) {
    await file.close();
    throw error;
  }
}

/** Verifies a snapshot file and closes it. See {@link openSnapshotFile}. */
export async function checkSnapshotFile(
  disk: Disk,
  directory: string,
  position: SnapshotPosition,
): Promise<SnapshotMetadata> {
  const file = await openSnapshotFile(disk, directory, position);
  await file.close();
  return withoutSnapshotData(file.header);
}

/** An open snapshot file. Remains readable after the file was deleted. */
export class SnapshotFile {
  readonly header: SnapshotHeader;
  readonly #file: DiskFile;
  readonly #path: string;
  readonly #located: LocatedSnapshot;
  #closing: Promise<void> | undefined;

  constructor(file: DiskFile, path: string, located: LocatedSnapshot) {
    this.header = located.header;
    this.#file = file;
    this.#path = path;
    this.#located = located;
  }

  get isClosed(): boolean {
    return this.#closing !== undefined;
  }

  async *chunks(from = 0): AsyncGenerator<Uint8Array> {
    this.#checkOpen();
    for await (const piece of readData(this.#file, this.#path, this.#located, from)) {
      yield piece;
      this.#checkOpen();
    }
  }

  close(): Promise<void> {
    this.#closing ??= this.#file.close();
    return this.#closing;
  }

  #checkOpen(): void {
    if (this.#closing) throw new DecoraftError('Unavailable', `the snapshot ${this.#path} was closed`);
  }
}

async function openExisting(disk: Disk, path: string): Promise<DiskFile> {
  try {
    return await disk.open(path, 'existing');
  } catch (error) {
    if (systemCode(error) !== 'ENOENT') throw error;
    throw corrupted(path, 0, 'the snapshot file is missing', error);
  }
}

/** Reads a snapshot's header. Checks its index and term, and the length of the file. */
export async function locateSnapshot(
  file: DiskFile,
  path: string,
  position: SnapshotPosition,
): Promise<LocatedSnapshot> {
  const bytes = await file.size();
  const { dataAt, header } = await locateData(file, path, bytes);
  if (header.index !== position.index || header.term !== position.term) {
    const problem = `the file contains another snapshot, of index ${header.index} and term ${header.term}`;
    throw corrupted(path, SNAPSHOT_PREFIX_BYTES, problem);
  }
  const end = dataAt + header.dataBytes;
  if (bytes < end) throw corrupted(path, bytes, `the file ends here but should have ${end} bytes`);
  if (bytes > end) throw corrupted(path, end, `the file should end here but has ${bytes} bytes`);
  return { dataAt, header };
}

/**
 * Reads and verifies a snapshot's header. Rejects with `Corrupted` or `Unimplemented`.
 *
 * @param bytes The length of the file.
 */
export async function locateData(file: DiskFile, path: string, bytes: number): Promise<LocatedSnapshot> {
  try {
    const dataAt = snapshotHeaderBytes(await readAll(file, 0, SNAPSHOT_PREFIX_BYTES));
    const encoded = await readAll(file, 0, Math.min(dataAt, bytes));
    const version = decodeSnapshotVersion(encoded);
    if (version !== SNAPSHOT_FORMAT_VERSION) throw unknownFormat(path, 'snapshot file', version);
    return { dataAt, header: decodeSnapshotHeader(encoded) };
  } catch (error) {
    if (!(error instanceof MalformedBytes)) throw error;
    throw corrupted(path, 0, error.message, error);
  }
}

/** Returns `undefined` if the file is missing, or its header is unreadable. */
export async function findHeader(disk: Disk, path: string): Promise<SnapshotHeader | undefined> {
  const file = await ifExists(disk.open(path, 'existing'));
  try {
    return file && (await locateData(file, path, await file.size())).header;
  } catch (error) {
    if (hasCode(error, 'Corrupted', 'Unimplemented')) return undefined;
    throw error;
  } finally {
    await file?.close();
  }
}

/** Reads the data from byte `from` on. A full read from byte 0 also verifies the checksum, at the end. */
export async function* readData(
  file: DiskFile,
  path: string,
  { dataAt, header }: LocatedSnapshot,
  from = 0,
): AsyncGenerator<Uint8Array> {
  let checksum = 0;
  for (let at = from; at < header.dataBytes; at += PIECE_BYTES) {
    const length = Math.min(PIECE_BYTES, header.dataBytes - at);
    const piece = await readAll(file, dataAt + at, length);
    if (piece.length < length) throw corrupted(path, dataAt + at + piece.length, 'the file ends here');
    checksum = crc32(piece, checksum);
    yield piece;
  }
  if (from === 0 && checksum !== header.checksum) {
    throw corrupted(path, dataAt, 'the checksum of the data does not match');
  }
}

const TEMPORARY_FILE = 'snapshot.tmp';
const DESCRIPTION = 'the snapshot';

type NewSnapshot = Omit<SnapshotHeader, 'checksum' | 'dataBytes'>;

/** The source of a snapshot's chunks failed. Nothing was changed on disk. */
export class SnapshotSourceFailed extends Error {
  override name = 'SnapshotSourceFailed';
}

/**
 * Writes a snapshot to a temporary file, flushes it, and returns its path. Holds one chunk in memory at a time.
 *
 * Rejects with `DiskFull` if there is no space, and with {@link SnapshotSourceFailed} if `chunks` throws;
 * both leave nothing behind. Other errors are the operating system's.
 */
export async function writeSnapshotFile(
  disk: Disk,
  directory: string,
  metadata: NewSnapshot,
  chunks: AsyncIterable<Uint8Array>,
): Promise<string> {
  const temporaryPath = join(directory, TEMPORARY_FILE);
  try {
    await writeTemporaryFile(disk, temporaryPath, metadata, chunks);
  } catch (error) {
    // Free the disk space for the log. If this fails, the next attempt overwrites the file.
    if (leavesDiskIntact(error)) await disk.remove(temporaryPath).catch(() => undefined);
    throw error;
  }
  return temporaryPath;
}

const leavesDiskIntact = (error: unknown): boolean =>
  isDiskFull(error) || error instanceof SnapshotSourceFailed;

async function writeTemporaryFile(
  disk: Disk,
  temporaryPath: string,
  metadata: NewSnapshot,
  chunks: AsyncIterable<Uint8Array>,
): Promise<void> {
  const file = await withDiskFullError(temporaryPath, DESCRIPTION, () => disk.open(temporaryPath, 'create'));
  try {
    await writeContent(file, temporaryPath, metadata, chunks);
    // If this fails for any reason, the content of the disk is unknown (ATC'20).
    await file.fdatasync();
  } finally {
    await file.close();
  }
}

/** Writes the header last, because it contains the length of the data. */
async function writeContent(
  file: DiskFile,
  temporaryPath: string,
  metadata: NewSnapshot,
  chunks: AsyncIterable<Uint8Array>,
): Promise<void> {
  let header: SnapshotHeader = { ...metadata, dataBytes: 0, checksum: 0 };
  const dataAt = encodeSnapshotHeader(header).length;
  const flusher = new PeriodicFlush(file);
  for await (const chunk of markSourceErrors(chunks)) {
    const { checksum, dataBytes } = header;
    await withDiskFullError(temporaryPath, DESCRIPTION, () => writeAll(file, chunk, dataAt + dataBytes));
    header = { ...header, dataBytes: dataBytes + chunk.length, checksum: crc32(chunk, checksum) };
    await flusher.recordWrite(chunk.length);
  }
  await withDiskFullError(temporaryPath, DESCRIPTION, () => writeAll(file, encodeSnapshotHeader(header), 0));
}

/** Marks errors of the source, to distinguish them from disk errors. */
async function* markSourceErrors(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const iterator = chunks[Symbol.asyncIterator]();
  let isDone = false;
  try {
    for (;;) {
      const next = await iterator.next().catch((cause: unknown) => {
        isDone = true;
        throw new SnapshotSourceFailed('the source of the snapshot failed before its end', { cause });
      });
      isDone = next.done === true;
      if (next.done === true) return;
      yield next.value;
    }
  } finally {
    if (!isDone) await iterator.return?.();
  }
}
