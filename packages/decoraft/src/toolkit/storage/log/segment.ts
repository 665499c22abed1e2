import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { ByteReader, ByteWriter } from '../../base/index.js';
import { type Disk, type DiskFile, isDiskFull, withDiskFullError, writeAll, writeZeros } from '../disk.js';
import { completeRecord, RECORD_HEADER_BYTES } from './record.js';

/** The header of a segment. Written together with its first record. */
export interface SegmentHeader {
  readonly formatVersion: number;
  /** The segment's number, which is also in the file name. Numbers start at 1, without gaps. */
  readonly sequence: number;
  /**
   * The log's last index plus 1 when the segment was started. Its first record may overwrite earlier entries.
   */
  readonly firstIndex: number;
  /** Number of used bytes in the previous segment; 0 for the first segment. */
  readonly previousEnd: number;
  /** The first segment that was still needed when this one was started. Earlier ones may be recycled. */
  readonly oldestSequence: number;
  /** The size of the file. */
  readonly segmentBytes: number;
  /** Whether the file was that of an earlier segment. */
  readonly recycled: boolean;
}

/** The format version that this release writes and reads. */
export const FORMAT_VERSION = 5;
export const SEGMENT_HEADER_BYTES = 64;

const MAGIC = new TextEncoder().encode('DECORAFT');
const CHECKSUM_AT = 60;

export function encodeSegmentHeader(header: SegmentHeader, salt: number): Uint8Array {
  const writer = new ByteWriter(SEGMENT_HEADER_BYTES)
    .raw(MAGIC)
    .u32(header.formatVersion)
    .u32(header.recycled ? 1 : 0)
    .u53(header.sequence)
    .u53(header.firstIndex)
    .u53(header.previousEnd)
    .u53(header.oldestSequence)
    .u53(header.segmentBytes)
    .raw(new Uint8Array(CHECKSUM_AT - 56));
  return writer.u32(crc32(writer.finish(), salt)).finish();
}

/** Decodes the header at the start of `bytes`; `undefined` if there is none or it is damaged. */
export function decodeSegmentHeader(bytes: Uint8Array, salt: number): SegmentHeader | undefined {
  if (bytes.length < SEGMENT_HEADER_BYTES) return undefined;
  const reader = new ByteReader(bytes.subarray(0, SEGMENT_HEADER_BYTES));
  const magic = reader.raw(MAGIC.length);
  if (!MAGIC.every((byte, at) => magic[at] === byte)) return undefined;
  const stored = new ByteReader(bytes.subarray(CHECKSUM_AT)).u32();
  if (stored !== crc32(bytes.subarray(0, CHECKSUM_AT), salt)) return undefined;
  return {
    formatVersion: reader.u32(),
    recycled: reader.u32() === 1,
    sequence: reader.u53(),
    firstIndex: reader.u53(),
    previousEnd: reader.u53(),
    oldestSequence: reader.u53(),
    segmentBytes: reader.u53(),
  };
}

/** An open segment file. */
export interface Segment {
  readonly sequence: number;
  readonly path: string;
  readonly file: DiskFile;
  /** File size. All of it was written once, so that appending a record never allocates disk space. */
  readonly bytes: number;
  /** Whether the file was that of an earlier segment. */
  readonly recycled: boolean;
  /** Position of the next record; 0 until the header is written. */
  end: number;
}

const NAME = /^(\d{16})\.segment$/;
const TEMPORARY_FILE = 'segment.tmp';
const DESCRIPTION = 'a log segment';

export const DEFAULT_SEGMENT_BYTES = 16 << 20;
export const MIN_SEGMENT_BYTES = 4_096;

const FIRST_GROWING_BYTES = 64 << 10;

/** The sizes of a log's segments. */
export interface SegmentSizes {
  readonly segmentBytes: number;
  readonly startsSmall?: boolean;
}

/** The size with which a segment is prepared. See `DurableStorageOptions.startsSmall`. */
export function getSegmentBytes({ segmentBytes, startsSmall }: SegmentSizes, sequence: number): number {
  return startsSmall ? Math.min(segmentBytes, FIRST_GROWING_BYTES * 4 ** (sequence - 1)) : segmentBytes;
}

/**
 * Like {@link getSegmentBytes}. Segments that are ended for their age do not grow, so a quiet group stays
 * small.
 */
export function getNextSegmentBytes(
  sizes: SegmentSizes,
  active: Segment | undefined,
  mayGrow: boolean,
): number {
  const usualBytes = getSegmentBytes(sizes, (active?.sequence ?? 0) + 1);
  if (!sizes.startsSmall || !active) return usualBytes;
  return Math.min(usualBytes, Math.max(getSegmentBytes(sizes, 2), (mayGrow ? 4 : 1) * active.bytes));
}

export function segmentPath(directory: string, sequence: number): string {
  return join(directory, `${String(sequence).padStart(16, '0')}.segment`);
}

/** The segment number in a file name; `undefined` for other files. */
export function parseSegmentName(name: string): number | undefined {
  const digits = NAME.exec(name)?.[1];
  return digits === undefined ? undefined : Number(digits);
}

/**
 * Creates a segment filled with zeros. The file gets its name only once it is durable. Rejects with
 * `DiskFull`, and leaves nothing behind, if there is no space.
 */
export async function createSegment(
  disk: Disk,
  directory: string,
  sequence: number,
  bytes: number,
): Promise<Segment> {
  const temporaryPath = join(directory, TEMPORARY_FILE);
  const path = segmentPath(directory, sequence);
  const file = await withDiskFullError(temporaryPath, DESCRIPTION, () => disk.open(temporaryPath, 'create'));
  try {
    await withDiskFullError(temporaryPath, DESCRIPTION, () => writeZeros(file, 0, bytes));
    await file.fdatasync();
    await disk.rename(temporaryPath, path);
    await disk.fsyncDirectory(directory);
    return { sequence, path, file, bytes, recycled: false, end: 0 };
  } catch (error) {
    await file.close();
    if (isDiskFull(error)) await disk.remove(temporaryPath).catch(() => undefined);
    throw error;
  }
}

/**
 * Reuses the file of an obsolete segment for a new one, after erasing its content. If the file's size
 * differs from `segmentBytes`, removes it and returns `undefined`.
 */
export async function recycleSegment(
  disk: Disk,
  directory: string,
  { from, sequence, segmentBytes }: { from: number; sequence: number; segmentBytes: number },
): Promise<Segment | undefined> {
  const oldPath = segmentPath(directory, from);
  const path = segmentPath(directory, sequence);
  const file = await disk.open(oldPath, 'existing');
  try {
    if ((await file.size()) !== segmentBytes) {
      await file.close();
      await disk.remove(oldPath);
      return undefined;
    }
    await withDiskFullError(oldPath, DESCRIPTION, () => writeZeros(file, 0, segmentBytes));
    await file.fdatasync();
    await disk.rename(oldPath, path);
    await disk.fsyncDirectory(directory);
    return { sequence, path, file, bytes: segmentBytes, recycled: true, end: 0 };
  } catch (error) {
    await file.close();
    if (!isDiskFull(error)) throw error;
    // A file system that copies on write needs space to overwrite a file.
    await disk.remove(oldPath);
    return undefined;
  }
}

/** Fills an unused segment with zeros up to byte `length`, so that its old content can never reappear. */
export async function clearSegment(segment: Segment, length: number): Promise<void> {
  await writeZeros(segment.file, 0, length);
  await segment.file.fdatasync();
}

/**
 * Writes and flushes a seal at byte `end` of a segment. It says that the next segment is durable. A seal that
 * exceeds the space reserved for it extends the file.
 */
export async function sealSegment(
  file: DiskFile,
  { body, end, sequence }: { readonly sequence: number; readonly end: number; readonly body: Uint8Array },
  salt: number,
): Promise<void> {
  const bytes = new Uint8Array(RECORD_HEADER_BYTES + body.length);
  bytes.set(body, RECORD_HEADER_BYTES);
  completeRecord(bytes, 0, { sequence, position: end }, salt);
  await writeAll(file, bytes, end);
  await file.fdatasync();
}

/** Extends an unused segment for one large record. Rejects with `DiskFull` if there is no space. */
export async function growSegment(segment: Segment, bytes: number): Promise<Segment> {
  await withDiskFullError(segment.path, DESCRIPTION, () => writeZeros(segment.file, segment.bytes, bytes));
  await segment.file.fdatasync();
  return { ...segment, bytes };
}
