import { type Logger, MalformedBytes } from '../../base/index.js';
import type { HardState } from '../../raft/index.js';
import { type Disk, lengthWithoutTrailingZeros, readAll, writeAll, writeZeros } from '../disk.js';
import { corrupted } from '../errors.js';
import { EMPTY_LOG_BASE, type LogBase, type LogChange, type NewLogBase } from './log-change.js';
import { LogIndex, type SegmentIndex } from './log-index.js';
import { type LogContent, ZERO_HARD_STATE } from './log-view.js';
import { encodeSeal, type RecordItem } from './record.js';
import {
  clearSegment,
  getSegmentBytes,
  sealSegment,
  type Segment,
  SEGMENT_HEADER_BYTES,
  type SegmentHeader,
  segmentPath,
  type SegmentSizes,
} from './segment.js';
import {
  asCorruption,
  checkSegmentsPresent,
  findLastSegment,
  hasLaterRecord,
  listSegments,
  readSeal,
  readSegment,
  readUnusedSegment,
  type RecoverySource,
  type ScannedSegment,
  scanSegment,
  type StartedSegment,
  type UnusedSegment,
} from './segment-reader.js';
import type { SegmentState } from './segment-writer.js';

const NO_ENTRIES = { entries: [] };

/**
 * Builds the index of a log from its segments in order: the last write of an index wins. Adds segments as a
 * whole by their seals, or record by record. Keeps no entries.
 */
export class LogIndexBuilder {
  readonly index = new LogIndex();
  #beginning: LogBase = EMPTY_LOG_BASE;
  #hardState: HardState = ZERO_HARD_STATE;
  #sealed = false;

  get lastIndex(): number {
    return this.index.lastIndex;
  }

  /** Whether the last record is a seal, which says that the next segment is durable. */
  get sealed(): boolean {
    return this.#sealed;
  }

  /**
   * Starts a segment whose records will be added. The first segment may start at any index, because earlier
   * ones are obsolete.
   */
  beginSegment(sequence: number, firstIndex: number): void {
    this.index.begin(sequence, firstIndex);
    this.#sealed = false;
  }

  /** Adds a segment by its seal. Throws `MalformedBytes` if it does not continue the earlier segments. */
  addSegment(summary: SegmentIndex): void {
    const { beginning } = summary;
    if (beginning) this.#checkBeginning(beginning, summary.lastIndex);
    this.index.addSegment(summary);
    this.#beginning = beginning ?? this.#beginning;
    this.#sealed = false;
  }

  /** Adds the record at `position`. Throws `MalformedBytes` if it does not continue the earlier records. */
  apply(items: readonly RecordItem[], position: number): void {
    for (const item of items) {
      if (this.#sealed) throw new MalformedBytes('a record follows the seal of its segment');
      switch (item.kind) {
        case 'beginning':
          this.#begin(item.beginning, position);
          break;
        case 'entries':
          this.#append(item, position);
          break;
        case 'hardState':
          this.#hardState = item.hardState;
          break;
        case 'oldest':
          break;
        case 'seal':
          this.#sealed = true;
          break;
      }
    }
  }

  /** Returns the log; `undefined` if entries are missing. */
  finish(): LogContent | undefined {
    const terms = this.index.getTermsAfter(this.#beginning.index);
    if (!terms) return undefined;
    return { beginning: this.#beginning, lastIndex: this.lastIndex, terms, hardState: this.#hardState };
  }

  #begin(beginning: NewLogBase, position: number): void {
    this.#checkBeginning(beginning, beginning.keepsEntries ? this.lastIndex : Infinity);
    const { index, term } = beginning;
    this.#beginning = { index, term };
    this.index.recordChange({ beginning, ...NO_ENTRIES }, position);
  }

  #checkBeginning({ index }: LogBase, lastIndex: number): void {
    if (index >= this.#beginning.index && index <= lastIndex) return;
    throw new MalformedBytes(
      `a record moves the beginning of the log to after index ${index}, but the log was ` +
        `[${this.#beginning.index + 1}, ${lastIndex + 1})`,
    );
  }

  #append({ entries }: LogChange, position: number): void {
    const first = entries[0]?.index ?? 0;
    if (first <= this.#beginning.index || first > this.lastIndex + 1) {
      throw new MalformedBytes(`a record begins at index ${first}, but the log ends at ${this.lastIndex}`);
    }
    this.index.recordChange({ entries }, position);
  }
}

/** The segment with the last record. */
interface LastSegment {
  readonly header: SegmentHeader;
  /** Start of the last record. */
  readonly lastRecord: number;
  readonly end: number;
  /** Whether the last record is also the first, which was written together with the header. */
  readonly isFirstRecord: boolean;
  /** Number of bytes after the end, up to the last one that is not zero. */
  readonly leftover: number;
}

/** The segment before the last one, if the process stopped before sealing it. */
interface UnsealedSegment {
  readonly sequence: number;
  readonly end: number;
  /** The body of the missing seal. */
  readonly seal: Uint8Array;
}

/** The log of a directory, as found by reading its segments. */
export interface RecoveredLog {
  readonly content: LogContent;
  readonly index: LogIndex;
  readonly last: LastSegment | undefined;
  readonly unsealed: UnsealedSegment | undefined;
  readonly unused: UnusedSegment | undefined;
  readonly oldestSequence: number;
  /** Segments before the oldest one needed. */
  readonly recyclable: readonly number[];
}

/**
 * Reads the log: headers and seals of all segments, and all records of the last one. Changes nothing.
 *
 * Ignores the last record if it is incomplete: it was being written when the process or machine stopped.
 * Rejects with `Corrupted`, naming file and byte, for any other damage it finds, and with `Unimplemented` for
 * an unknown format version. Damaged records of earlier segments are only detected when they are read.
 */
export async function recoverLog(source: RecoverySource): Promise<RecoveredLog> {
  const found = await listSegments(source);
  const last = await findLastSegment(source, found);
  const unused = await readUnusedSegment(source, found, last);
  const builder = new LogIndexBuilder();
  if (!last)
    return finish(source, builder, { last: undefined, unsealed: undefined, unused, recyclable: [] }, 1);

  const scanned = scanSegment(last, source.salt);
  if (hasLaterRecord(last, scanned.end, source.salt)) throw damagedRecord(last.path, scanned.end);
  const oldest = getOldestNeeded(last.header, scanned);
  const needed = checkSegmentsPresent(source, found, oldest, last);
  let unsealed: UnsealedSegment | undefined;
  for (const [at, segment] of needed.entries()) {
    const nextSegment = needed[at + 1] ?? last;
    if (at > 0) checkFirstIndex(builder, segment);
    unsealed = await addSegment(source, builder, segment, {
      nextSegment,
      isBeforeLast: nextSegment === last,
    });
  }
  if (needed.length > 0) checkFirstIndex(builder, last);
  addRecords(builder, last, scanned);
  if (builder.sealed) {
    const problem =
      'the segment is missing or damaged, but the seal of the previous one says that it was started';
    throw corrupted(segmentPath(source.directory, last.sequence + 1), 0, problem);
  }
  const recyclable = [...found.keys()].filter((sequence) => sequence < oldest);
  return finish(
    source,
    builder,
    { last: findNewestSegment(last, scanned), unsealed, unused, recyclable },
    oldest,
  );
}

type Findings = Pick<RecoveredLog, 'last' | 'unsealed' | 'unused' | 'recyclable'>;

function finish(
  { directory }: RecoverySource,
  builder: LogIndexBuilder,
  findings: Findings,
  oldestSequence: number,
): RecoveredLog {
  const content = builder.finish();
  if (!content) {
    throw corrupted(segmentPath(directory, oldestSequence), 0, 'the first entries of the log are missing');
  }
  return { ...findings, content, index: builder.index, oldestSequence };
}

/** The oldest segment needed, according to the last segment's header and records. */
function getOldestNeeded(header: SegmentHeader, { records }: ScannedSegment): number {
  let oldest = header.oldestSequence;
  for (const { items } of records) {
    for (const item of items) if (item.kind === 'oldest') oldest = Math.max(oldest, item.sequence);
  }
  return oldest;
}

/** Adds a segment before the last one: by its seal, or by its records, which must all be intact. */
async function addSegment(
  source: RecoverySource,
  builder: LogIndexBuilder,
  segment: StartedSegment,
  { nextSegment, isBeforeLast }: { readonly nextSegment: StartedSegment; readonly isBeforeLast: boolean },
): Promise<UnsealedSegment | undefined> {
  const { path, sequence } = segment;
  const end = nextSegment.header.previousEnd;
  const summary = await readSeal(source, segment, end);
  if (summary) {
    asCorruption(path, end, () => builder.addSegment(summary));
    return undefined;
  }
  // A segment is sealed before the segment after the next is started.
  if (!isBeforeLast) throw corrupted(path, end, 'the seal of the segment is damaged');
  const { content } = await readSegment(source, path);
  const scanned = scanSegment({ ...segment, content }, source.salt, end);
  if (scanned.end !== end) throw damagedRecord(path, scanned.end);
  addRecords(builder, segment, scanned);
  const written = builder.index.current;
  return written && { sequence, end, seal: encodeSeal(written) };
}

function addRecords(
  builder: LogIndexBuilder,
  { header, path, sequence }: StartedSegment,
  { records }: ScannedSegment,
): void {
  builder.beginSegment(sequence, header.firstIndex);
  for (const { items, position } of records)
    asCorruption(path, position, () => builder.apply(items, position));
}

function checkFirstIndex({ lastIndex }: LogIndexBuilder, { header, path }: StartedSegment): void {
  if (header.firstIndex === lastIndex + 1) return;
  const problem = `the segment begins at index ${header.firstIndex}, but the log ends at ${lastIndex}`;
  throw corrupted(path, 0, problem);
}

function findNewestSegment(
  { content, header }: StartedSegment & { readonly content: Uint8Array },
  { end, lastRecord }: ScannedSegment,
): LastSegment {
  const leftover = lengthWithoutTrailingZeros(content.subarray(end));
  return { header, lastRecord, end, isFirstRecord: lastRecord === SEGMENT_HEADER_BYTES, leftover };
}

function damagedRecord(path: string, position: number): Error {
  return corrupted(path, position, 'the record is damaged, but others follow it');
}

export interface RepairOptions extends SegmentSizes {
  readonly disk: Disk;
  readonly directory: string;
  readonly logger: Logger;
  readonly salt: number;
}

/**
 * Prepares a recovered log for writing, before any of its content is used. Erases leftovers after its end,
 * and makes sure that the content read is on disk, not only in the system's cache.
 */
export async function repairLog(recovered: RecoveredLog, place: RepairOptions): Promise<SegmentState> {
  const { index, last, oldestSequence, recyclable, unsealed, unused } = recovered;
  const opened: Segment[] = [];
  try {
    const active = last && (await openLast(last, place, opened));
    // After the flush of the last segment: a seal says that the next one is durable.
    if (unsealed) await seal(unsealed, place);
    const next = unused && (await openUnused(unused, place, opened));
    // The stopped process may not have flushed its latest rename.
    await place.disk.fsyncDirectory(place.directory);
    return { active, next, index, oldestSequence, recyclable };
  } catch (error) {
    await Promise.allSettled(opened.map((segment) => segment.file.close()));
    throw error;
  }
}

async function openLast(last: LastSegment, place: RepairOptions, opened: Segment[]): Promise<Segment> {
  const { end, header, lastRecord, leftover } = last;
  const path = segmentPath(place.directory, header.sequence);
  const file = await place.disk.open(path, 'existing');
  const { recycled, segmentBytes, sequence } = header;
  const segment: Segment = { sequence, path, file, bytes: segmentBytes, recycled, end };
  opened.push(segment);
  if (leftover > 0) {
    logLeftover(place.logger, { path, end, leftover, recycled });
    await writeZeros(file, end, end + leftover);
  }
  // The last record may only be in the cache: the process was killed before the flush, or the flush failed
  // and the system treats the page as clean. Writing it again makes sure that it is flushed (ATC'20).
  const from = last.isFirstRecord ? 0 : lastRecord;
  await writeAll(file, await readAll(file, from, end - from), from);
  await file.fdatasync();
  return segment;
}

async function seal({ end, seal: body, sequence }: UnsealedSegment, place: RepairOptions): Promise<void> {
  const file = await place.disk.open(segmentPath(place.directory, sequence), 'existing');
  try {
    await sealSegment(file, { sequence, end, body }, place.salt);
  } finally {
    await file.close();
  }
}

/** Returns `undefined` if the segment must be prepared again. */
async function openUnused(
  unused: UnusedSegment,
  place: RepairOptions,
  opened: Segment[],
): Promise<Segment | undefined> {
  const { bytes, leftover, sequence } = unused;
  const path = segmentPath(place.directory, sequence);
  const file = await place.disk.open(path, 'existing');
  const segment: Segment = { sequence, path, file, bytes, recycled: false, end: 0 };
  opened.push(segment);
  if (leftover > 0) {
    logLeftover(place.logger, { path, end: 0, leftover, recycled: true });
    await clearSegment(segment, leftover);
  }
  if (bytes === getSegmentBytes(place, sequence)) return segment;
  // The segment was being extended, and the new size may not be durable.
  await file.close();
  return undefined;
}

interface Leftover {
  readonly path: string;
  readonly end: number;
  readonly leftover: number;
  readonly recycled: boolean;
}

function logLeftover(logger: Logger, { end, leftover, path, recycled }: Leftover): void {
  const message = recycled
    ? "erased bytes after the end of the log: an incomplete record, or data of the segment file's previous use"
    : 'discarded an incomplete record that was being written when the process stopped; it was never acknowledged';
  logger.log(recycled ? 'info' : 'warn', message, { file: path, offset: end, bytes: leftover });
}
