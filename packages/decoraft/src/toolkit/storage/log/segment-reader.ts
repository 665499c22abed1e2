import { MalformedBytes, unknownFormat } from '../../base/index.js';
import { type Disk, lengthWithoutTrailingZeros, readAll } from '../disk.js';
import { corrupted } from '../errors.js';
import type { SegmentIndex } from './log-index.js';
import {
  decodeBody,
  decodeSegmentIndex,
  findRecordHeader,
  readRecord,
  readRecordLength,
  type RecordItem,
  type SealContent,
} from './record.js';
import {
  decodeSegmentHeader,
  FORMAT_VERSION,
  parseSegmentName,
  SEGMENT_HEADER_BYTES,
  type SegmentHeader,
  segmentPath,
} from './segment.js';

/** A segment's complete content. */
export interface SegmentBytes {
  readonly path: string;
  readonly sequence: number;
  readonly content: Uint8Array;
}

interface ScannedRecord {
  readonly position: number;
  readonly items: readonly RecordItem[];
}

export interface ScannedSegment {
  /** All records, including the seal if there is one. */
  readonly records: readonly ScannedRecord[];
  /** The end of the last record before the seal. */
  readonly end: number;
  /** Position of the last record before the seal; 0 if there is none. */
  readonly lastRecord: number;
}

/**
 * Reads records up to position `until`, or as far as they are intact. Throws `Corrupted` for an intact record
 * with invalid content.
 */
export function scanSegment(segment: SegmentBytes, salt: number, until = Infinity): ScannedSegment {
  const { content, path, sequence } = segment;
  const records: ScannedRecord[] = [];
  let lastRecord = 0;
  let position = SEGMENT_HEADER_BYTES;
  while (position < until) {
    const body = readRecord(content, { sequence, position }, salt);
    if (!body) break;
    const items = asCorruption(path, position, () => decodeBody(body));
    records.push({ position, items });
    if (items.some(({ kind }) => kind === 'seal')) break;
    lastRecord = position;
    position = body.byteOffset - content.byteOffset + body.length;
  }
  return { records, end: position, lastRecord };
}

/** Whether a record was started after byte `position`. If so, the damaged record there had been durable. */
export function hasLaterRecord({ content, sequence }: SegmentBytes, position: number, salt: number): boolean {
  return findRecordHeader(content, { sequence, position: position + 1 }, salt) !== undefined;
}

/** Runs `read` and converts `MalformedBytes` to a `Corrupted` error at `position` of the file. */
export function asCorruption<Result>(path: string, position: number, read: () => Result): Result {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof MalformedBytes)) throw error;
    throw corrupted(path, position, error.message, error);
  }
}

export interface RecoverySource {
  readonly disk: Disk;
  readonly directory: string;
  readonly salt: number;
}

/** A segment file and its header. */
export interface FoundSegment {
  readonly sequence: number;
  readonly path: string;
  readonly bytes: number;
  /** `undefined` if there is none or it is damaged. */
  readonly header: SegmentHeader | undefined;
}

export interface StartedSegment extends FoundSegment {
  readonly header: SegmentHeader;
}

/**
 * A segment after the last record: prepared for use, or started with a record that did not become durable.
 */
export interface UnusedSegment {
  readonly sequence: number;
  readonly bytes: number;
  /** Number of bytes up to the last one that is not zero. */
  readonly leftover: number;
}

/** Lists all segments by number, oldest first. Reads only their headers. */
export async function listSegments(source: RecoverySource): Promise<ReadonlyMap<number, FoundSegment>> {
  const names = await source.disk.list(source.directory);
  const sequences = names.map(parseSegmentName).filter((sequence) => sequence !== undefined);
  const found = new Map<number, FoundSegment>();
  for (const sequence of sequences.toSorted((left, right) => left - right)) {
    const path = segmentPath(source.directory, sequence);
    const { bytes, content } = await readSegment(source, path, 0, SEGMENT_HEADER_BYTES);
    const header = decodeSegmentHeader(content, source.salt);
    if (header) checkHeader(path, sequence, header, bytes);
    found.set(sequence, { sequence, path, bytes, header });
  }
  return found;
}

/**
 * Finds the last segment whose header and first record, which are written together, are intact. Reads all of
 * it.
 */
export async function findLastSegment(
  source: RecoverySource,
  found: ReadonlyMap<number, FoundSegment>,
): Promise<(StartedSegment & { readonly content: Uint8Array }) | undefined> {
  const started = [...found.values()].filter(isStarted);
  const candidate = started.pop();
  if (!candidate) return undefined;
  const { path, sequence } = candidate;
  const { content } = await readSegment(source, path);
  const first = { sequence, position: SEGMENT_HEADER_BYTES };
  if (readRecord(content, first, source.salt)) return { ...candidate, content };
  if (found.has(sequence + 1) || hasLaterRecord({ content, path, sequence }, first.position, source.salt)) {
    throw corrupted(path, first.position, 'the first record is damaged, but others follow it');
  }
  const before = started.pop();
  return before && { ...before, ...(await readSegment(source, before.path)) };
}

/** Finds the prepared segment after the last one. There is at most one, and it has no records. */
export async function readUnusedSegment(
  source: RecoverySource,
  found: ReadonlyMap<number, FoundSegment>,
  last: FoundSegment | undefined,
): Promise<UnusedSegment | undefined> {
  const first = (last?.sequence ?? 0) + 1;
  const [candidate, surplus] = [...found.values()].filter(({ sequence }) => sequence >= first);
  if (!candidate) return undefined;
  if (candidate.sequence !== first) {
    throw corrupted(segmentPath(source.directory, first), 0, 'the segment is missing, but others follow it');
  }
  const { path } = candidate;
  const { bytes, content } = await readSegment(source, path);
  const from = candidate.header ? SEGMENT_HEADER_BYTES : -1;
  if (surplus ?? hasLaterRecord({ content, path, sequence: first }, from, source.salt)) {
    throw corrupted(path, 0, 'the header of the segment is damaged, but others follow it');
  }
  return { sequence: first, bytes, leftover: lengthWithoutTrailingZeros(content) };
}

/**
 * Returns the segments from `oldest` up to, not including, `last`. Throws `Corrupted` if one is missing or
 * has no valid header.
 */
export function checkSegmentsPresent(
  { directory }: RecoverySource,
  found: ReadonlyMap<number, FoundSegment>,
  oldest: number,
  last: StartedSegment,
): readonly StartedSegment[] {
  const needed: StartedSegment[] = [];
  for (let sequence = oldest; sequence < last.sequence; sequence++) {
    const segment = found.get(sequence);
    if (!segment) {
      throw corrupted(segmentPath(directory, sequence), 0, 'the segment is missing, but others follow it');
    }
    if (!isStarted(segment)) {
      throw corrupted(segment.path, 0, 'the header of the segment is damaged, but others follow it');
    }
    needed.push(segment);
  }
  return needed;
}

/** Reads `count` bytes of a file from `position` on, and returns its size. */
export async function readSegment(
  { disk }: RecoverySource,
  path: string,
  position = 0,
  count = Infinity,
): Promise<{ readonly bytes: number; readonly content: Uint8Array }> {
  const file = await disk.open(path, 'existing');
  try {
    const bytes = await file.size();
    const length = Math.max(0, Math.min(bytes - position, count));
    return { bytes, content: await readAll(file, position, length) };
  } finally {
    await file.close();
  }
}

function checkHeader(path: string, sequence: number, header: SegmentHeader, bytes: number): void {
  if (header.formatVersion !== FORMAT_VERSION) throw unknownFormat(path, 'directory', header.formatVersion);
  if (header.sequence !== sequence) {
    throw corrupted(path, 0, `the file contains segment ${header.sequence}, but its name says ${sequence}`);
  }
  if (bytes < header.segmentBytes) {
    throw corrupted(path, bytes, `the file ends here but should have ${header.segmentBytes} bytes`);
  }
}

function isStarted(segment: FoundSegment): segment is StartedSegment {
  return segment.header !== undefined;
}

/** Enough for the seal of a segment of the default size. */
const FIRST_READ_BYTES = 8 << 10;

/**
 * Reads the seal at byte `end` of a segment instead of its records. `undefined` if there is none. Throws
 * `Corrupted` if seal and header contradict each other.
 */
export async function readSeal(
  source: RecoverySource,
  segment: StartedSegment,
  end: number,
): Promise<SegmentIndex | undefined> {
  const { header, path, sequence } = segment;
  const seal = await readSealContent(source, segment, end);
  if (!seal) return undefined;
  if (seal.firstIndex !== header.firstIndex) {
    const problem = `the segment begins at index ${seal.firstIndex} according to its seal, but at ${header.firstIndex} according to its header`;
    throw corrupted(path, end, problem);
  }
  return asCorruption(path, end, () => decodeSegmentIndex(seal, sequence, end));
}

async function readSealContent(
  source: RecoverySource,
  { path, sequence }: StartedSegment,
  end: number,
): Promise<SealContent | undefined> {
  const place = { sequence, position: end };
  let { content } = await readSegment(source, path, end, FIRST_READ_BYTES);
  const length = readRecordLength(content, place, source.salt, end) ?? 0;
  if (length > content.length) ({ content } = await readSegment(source, path, end, length));
  const body = readRecord(content, place, source.salt, end);
  if (!body) return undefined;
  const [seal, surplus] = asCorruption(path, end, () => decodeBody(body));
  if (seal?.kind !== 'seal' || surplus) {
    throw corrupted(path, end, 'the segment has records after its end, as given by the next segment');
  }
  return seal.content;
}
