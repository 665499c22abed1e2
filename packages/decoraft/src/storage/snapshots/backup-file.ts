import { access, link, rename, unlink } from 'node:fs/promises';
import { dirname } from 'node:path';
import { crc32 } from 'node:zlib';
import { ByteReader, ByteWriter, DecoraftError, MalformedBytes, systemRandom } from '../../base/index.js';
import type { Index, Term } from '../../raft/index.js';
import { type DiskFile, readAll, writeAll } from '../disk.js';
import { systemCode, toStorageError } from '../errors.js';
import { nodeDisk, readOnlyDisk } from '../node-disk.js';

/** Independent of other format versions, because a backup outlives the directory that it was made from. */
const BACKUP_FORMAT_VERSION = 1;

/** A member of the cluster when the backup was made. */
export interface BackedUpMember {
  readonly id: string;
  readonly address: string;
  readonly role: string;
}

/** The header of a backup file. See FORMAT.md for the layout. */
export interface BackupDescription {
  /** Index and term of the last entry that the data includes. */
  readonly index: Index;
  readonly term: Term;
  /** When the backup was made, in milliseconds since 1970, by the clock of the node that made it. */
  readonly timeMs: number;
  readonly dataBytes: number;
  /** CRC-32 of the data. */
  readonly checksum: number;
  readonly clusterId: string;
  /** The node that made the backup. */
  readonly nodeId: string;
  readonly members: readonly BackedUpMember[];
}

/** Number of bytes that contain the header's length. */
const BACKUP_PREFIX_BYTES = 16;

const MAGIC = new TextEncoder().encode('DECOBACK');
const CHECKSUM_BYTES = 4;
/** Far more than any list of members needs. */
const MAX_HEADER_BYTES = 1 << 24;

export function encodeBackupHeader(description: BackupDescription): Uint8Array {
  const { checksum, clusterId, dataBytes, index, members, nodeId, term, timeMs } = description;
  const writer = new ByteWriter(256)
    .u53(index)
    .u53(term)
    .u53(timeMs)
    .u53(dataBytes)
    .u32(checksum)
    .text(clusterId)
    .text(nodeId)
    .u32(members.length);
  for (const { address, id, role } of members) writer.text(id).text(address).text(role);
  const fields = writer.finish();
  const prefixed = new ByteWriter(BACKUP_PREFIX_BYTES + fields.length + CHECKSUM_BYTES)
    .raw(MAGIC)
    .u32(BACKUP_FORMAT_VERSION)
    .u32(BACKUP_PREFIX_BYTES + fields.length + CHECKSUM_BYTES)
    .raw(fields);
  return prefixed.u32(crc32(prefixed.finish())).finish();
}

/** Whether a file that begins with `prefix` is a backup, complete or not. */
function isBackup(prefix: Uint8Array): boolean {
  return prefix.length >= MAGIC.length && MAGIC.every((byte, at) => prefix[at] === byte);
}

/**
 * Reads the header's length from its first bytes. Throws `MalformedBytes` if they are not the start of a
 * backup.
 */
function backupHeaderBytes(prefix: Uint8Array): number {
  if (!isBackup(prefix)) throw new MalformedBytes('this is not a backup');
  const bytes = new ByteReader(prefix.subarray(MAGIC.length + 4)).u32();
  if (bytes > MAX_HEADER_BYTES) throw new MalformedBytes(`the header's length is invalid: ${bytes} bytes`);
  return bytes;
}

/**
 * Reads the format version, which has the same position in all versions. Throws `MalformedBytes` if the
 * header is damaged.
 */
function readBackupVersion(header: Uint8Array): number {
  const checked = header.subarray(0, Math.max(0, header.length - CHECKSUM_BYTES));
  const stored = new ByteReader(header.subarray(checked.length)).u32();
  if (stored !== crc32(checked)) throw new MalformedBytes('the checksum of the header does not match');
  return new ByteReader(header.subarray(MAGIC.length)).u32();
}

/** Decodes a header in the current version. Throws `MalformedBytes` if it is invalid. */
function decodeBackupHeader(header: Uint8Array): BackupDescription {
  const reader = new ByteReader(header.subarray(BACKUP_PREFIX_BYTES, header.length - CHECKSUM_BYTES));
  const place = { index: reader.u53() as Index, term: reader.u53() as Term, timeMs: reader.u53() };
  const data = { dataBytes: reader.u53(), checksum: reader.u32() };
  const names = { clusterId: reader.text(), nodeId: reader.text() };
  const members: BackedUpMember[] = [];
  for (let left = reader.u32(); left > 0; left--) {
    members.push({ id: reader.text(), address: reader.text(), role: reader.text() });
  }
  reader.end();
  return { ...place, ...data, ...names, members };
}

/** Data is read in chunks of this size, to limit memory. */
const PIECE_BYTES = 1 << 18;
/** Flush regularly: one large flush at the end would delay other processes. */
const FLUSHED_BYTES = 32 << 20;

/** Called with the number of data bytes written so far. */
type DataProgress = (doneBytes: number) => void;

export interface BackupWriting {
  readonly onProgress?: DataProgress;
  /** Aborts the backup and removes the partial file. */
  readonly signal?: AbortSignal;
}

/** @throws DecoraftError `InvalidArgument` if the path exists. */
export async function assertPathIsFree(path: string): Promise<void> {
  try {
    await access(path);
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return;
    throw toStorageError(error, path);
  }
  throw createExistsError(path);
}

/**
 * Writes a backup file atomically: writes a temporary file, flushes it, reads it back to verify the checksum,
 * and only then gives it its name. Never overwrites an existing file.
 *
 * @throws DecoraftError `InvalidArgument` if the file exists, `Corrupted` if the chunks do not match the
 *   description, `DiskFull`, `PermissionDenied`, `DiskFailed`; any error of `chunks`; or the signal's reason.
 */
export async function writeBackupFile(
  path: string,
  description: BackupDescription,
  chunks: AsyncIterable<Uint8Array>,
  options: BackupWriting = {},
): Promise<void> {
  await assertPathIsFree(path);
  const temporaryPath = `${path}.${process.pid}-${Math.floor(systemRandom() * 1e9)}.partial`;
  try {
    const file = await withStorageErrors(temporaryPath, () => nodeDisk.open(temporaryPath, 'create'));
    try {
      await writeContent(file, temporaryPath, description, chunks, options);
      await withStorageErrors(temporaryPath, () => file.fdatasync());
    } finally {
      await file.close();
    }
    const backup = await openBackupFile(temporaryPath);
    try {
      for await (const _ of backup.chunks()) options.signal?.throwIfAborted();
    } finally {
      await backup.close();
    }
    options.signal?.throwIfAborted();
    await publish(temporaryPath, path);
  } finally {
    await unlink(temporaryPath).catch(() => undefined);
  }
}

/** An open backup. */
export interface BackupFile {
  readonly path: string;
  readonly description: BackupDescription;
  /** The data in chunks. Rejects with `Corrupted` at the end if the checksum does not match. */
  chunks(): AsyncIterable<Uint8Array>;
  close(): Promise<void>;
}

/**
 * Opens a backup for reading, after checking its header and length.
 *
 * @throws DecoraftError `Corrupted` if it is damaged or truncated, `Unimplemented` if a newer release wrote
 *   it, `InvalidArgument` if the file is missing or not a backup.
 */
export async function openBackupFile(path: string): Promise<BackupFile> {
  const file = await withStorageErrors(path, () => readOnlyDisk.open(path, 'existing'));
  try {
    const { dataAt, description } = await withStorageErrors(path, () => readHeader(file, path));
    return {
      path,
      description,
      chunks: () => readData(file, path, dataAt, description),
      close: () => file.close(),
    };
  } catch (error) {
    await file.close();
    throw error;
  }
}

/** Whether the file at `path` starts like a backup. */
export async function isBackupFile(path: string): Promise<boolean> {
  const file = await withStorageErrors(path, () => readOnlyDisk.open(path, 'existing'));
  try {
    return isBackup(await withStorageErrors(path, () => readAll(file, 0, BACKUP_PREFIX_BYTES)));
  } finally {
    await file.close();
  }
}

/** Decodes the header of a backup, from a file or a stream. Throws like {@link openBackupFile}. */
export function readBackupHeader(header: Uint8Array, path: string): BackupDescription {
  try {
    const version = readBackupVersion(header);
    if (version === BACKUP_FORMAT_VERSION) return decodeBackupHeader(header);
    throw new DecoraftError(
      'Unimplemented',
      `${path} is a backup of format version ${version}, but this release supports only version ` +
        `${BACKUP_FORMAT_VERSION}; use the release that made it`,
    );
  } catch (error) {
    if (!(error instanceof MalformedBytes)) throw error;
    throw damaged(path, 0, error.message, error);
  }
}

/** Computes length and checksum of data in chunks, for a snapshot's description. Keeps no chunk in memory. */
export async function computeLengthAndChecksum(
  chunks: AsyncIterable<Uint8Array>,
): Promise<{ readonly dataBytes: number; readonly checksum: number }> {
  let [dataBytes, checksum] = [0, 0];
  for await (const chunk of chunks) {
    dataBytes += chunk.length;
    checksum = crc32(chunk, checksum);
  }
  return { dataBytes, checksum };
}

async function writeContent(
  file: DiskFile,
  path: string,
  description: BackupDescription,
  chunks: AsyncIterable<Uint8Array>,
  { onProgress, signal }: BackupWriting,
): Promise<void> {
  const header = encodeBackupHeader(description);
  await withStorageErrors(path, () => writeAll(file, header, 0));
  let [doneBytes, flushedBytes, checksum] = [0, 0, 0];
  for await (const chunk of chunks) {
    signal?.throwIfAborted();
    const at = header.length + doneBytes;
    await withStorageErrors(path, () => writeAll(file, chunk, at));
    doneBytes += chunk.length;
    checksum = crc32(chunk, checksum);
    if (doneBytes - flushedBytes >= FLUSHED_BYTES) {
      flushedBytes = doneBytes;
      await withStorageErrors(path, () => file.fdatasync());
    }
    onProgress?.(doneBytes);
  }
  signal?.throwIfAborted();
  const { dataBytes } = description;
  if (doneBytes !== dataBytes) throw damaged(path, 0, `received ${doneBytes} of ${dataBytes} bytes`);
  if (checksum !== description.checksum)
    throw damaged(path, 0, 'the checksum of the received data does not match');
}

/** Uses a link, which fails if the name is taken. Not every file system supports links. */
async function publish(temporaryPath: string, path: string): Promise<void> {
  try {
    await link(temporaryPath, path);
  } catch (error) {
    if (systemCode(error) === 'EEXIST') throw createExistsError(path);
    if (!['EPERM', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS'].includes(systemCode(error) ?? '')) {
      throw toStorageError(error, path);
    }
    await assertPathIsFree(path);
    await rename(temporaryPath, path);
  }
  await withStorageErrors(path, () => nodeDisk.fsyncDirectory(dirname(path)));
}

interface Located {
  readonly description: BackupDescription;
  readonly dataAt: number;
}

async function readHeader(file: DiskFile, path: string): Promise<Located> {
  const prefix = await readAll(file, 0, BACKUP_PREFIX_BYTES);
  if (!isBackup(prefix)) throw new DecoraftError('InvalidArgument', `${path} is not a backup`);
  const bytes = await file.size();
  const dataAt = countHeaderBytes(prefix, path);
  const description = readBackupHeader(await readAll(file, 0, Math.min(dataAt, bytes)), path);
  const end = dataAt + description.dataBytes;
  if (bytes < end) throw damaged(path, bytes, `the file ends here but should have ${end} bytes`);
  if (bytes > end) throw damaged(path, end, `the file should end here but has ${bytes} bytes`);
  return { description, dataAt };
}

function countHeaderBytes(prefix: Uint8Array, path: string): number {
  try {
    return backupHeaderBytes(prefix);
  } catch (error) {
    throw damaged(path, 0, 'the header is damaged', error);
  }
}

async function* readData(
  file: DiskFile,
  path: string,
  dataAt: number,
  { checksum, dataBytes }: BackupDescription,
): AsyncGenerator<Uint8Array> {
  let read = 0;
  for (let at = 0; at < dataBytes; at += PIECE_BYTES) {
    const length = Math.min(PIECE_BYTES, dataBytes - at);
    const piece = await withStorageErrors(path, () => readAll(file, dataAt + at, length));
    if (piece.length < length) throw damaged(path, dataAt + at + piece.length, 'the file ends here');
    read = crc32(piece, read);
    yield piece;
  }
  if (read !== checksum) throw damaged(path, dataAt, 'the checksum of the data does not match');
}

async function withStorageErrors<Result>(path: string, act: () => Promise<Result>): Promise<Result> {
  try {
    return await act();
  } catch (error) {
    const code = systemCode(error);
    if (code === 'ENOSPC' || code === 'EDQUOT') {
      throw new DecoraftError('DiskFull', `${path}: no disk space left`, { cause: error });
    }
    if (code === 'ENOENT') {
      throw new DecoraftError('InvalidArgument', `${path} does not exist`, { cause: error });
    }
    throw toStorageError(error, path);
  }
}

function createExistsError(path: string): DecoraftError {
  return new DecoraftError(
    'InvalidArgument',
    `${path} already exists and will not be overwritten; choose another path`,
  );
}

/** Unlike damage in a data directory, this does not require replacing a node. */
function damaged(path: string, offset: number, problem: string, cause?: unknown): DecoraftError {
  const data = { file: path, offset, problem };
  const message = `${path}, byte ${offset}: ${problem}; use another backup`;
  return new DecoraftError('Corrupted', message, { data, ...(cause ? { cause } : {}) });
}
