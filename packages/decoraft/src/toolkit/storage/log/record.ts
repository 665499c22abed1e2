import { crc32 } from 'node:zlib';
import { ByteReader, ByteWriter, MalformedBytes } from '../../base/index.js';
import type { Entry, EntryKind, HardState, Index, NodeId, Term } from '../../raft/index.js';
import { type LogBase, type LogChange, type NewLogBase, type TermRange, TermRanges } from './log-change.js';
import { SegmentIndex, type SparseIndexEntry } from './log-index.js';

/**
 * Size of a record's header. A record is the unit that one flush makes durable, completely or not at all. See
 * FORMAT.md for the layout.
 *
 * A record contains its own segment and position, and both checksums start from the directory's salt. So
 * neither old records in a recycled segment nor entry data that looks like a record can be mistaken for one.
 */
export const RECORD_HEADER_BYTES = 32;

const MAGIC = Buffer.from('DREC', 'latin1');
const HEADER_CHECKSUM_AT = 28;

/** The position of a record. */
export interface RecordPosition {
  readonly sequence: number;
  /** Byte offset of its header in the segment file. */
  readonly position: number;
}

/**
 * Fills in the header of a record at byte `at`. The body must already follow it, up to the end of `bytes`.
 */
export function completeRecord(bytes: Uint8Array, at: number, place: RecordPosition, salt: number): void {
  const body = bytes.subarray(at + RECORD_HEADER_BYTES);
  const header = toHeaderView(bytes, at);
  bytes.set(MAGIC, at);
  header.setUint32(4, body.length, true);
  header.setBigUint64(8, BigInt(place.sequence), true);
  header.setBigUint64(16, BigInt(place.position), true);
  header.setUint32(24, crc32(body, salt), true);
  header.setUint32(HEADER_CHECKSUM_AT, crc32(bytes.subarray(at, at + HEADER_CHECKSUM_AT), salt), true);
}

/**
 * Returns the body of a record, as a view; `undefined` if there is no complete record. `bytes` holds the
 * segment from position `base` on.
 */
export function readRecord(
  bytes: Uint8Array,
  place: RecordPosition,
  salt: number,
  base = 0,
): Uint8Array | undefined {
  const length = readRecordLength(bytes, place, salt, base);
  if (length === undefined) return undefined;
  const at = place.position - base;
  const body = bytes.subarray(at + RECORD_HEADER_BYTES, at + length);
  if (body.length !== length - RECORD_HEADER_BYTES) return undefined;
  return crc32(body, salt) === toHeaderView(bytes, at).getUint32(24, true) ? body : undefined;
}

/** Returns the length of a record including its header; `undefined` if there is no complete header. */
export function readRecordLength(
  bytes: Uint8Array,
  place: RecordPosition,
  salt: number,
  base = 0,
): number | undefined {
  if (!hasRecordHeader(bytes, place, salt, base)) return undefined;
  return RECORD_HEADER_BYTES + toHeaderView(bytes, place.position - base).getUint32(4, true);
}

/**
 * Finds the next record header at or after `from`. The header alone proves that earlier records were durable:
 * a record is only written after the previous one was flushed.
 */
export function findRecordHeader(
  segment: Uint8Array,
  from: RecordPosition,
  salt: number,
): number | undefined {
  const bytes = Buffer.from(segment.buffer, segment.byteOffset, segment.byteLength);
  let position = bytes.indexOf(MAGIC, from.position);
  while (position !== -1) {
    if (hasRecordHeader(segment, { sequence: from.sequence, position }, salt)) return position;
    position = bytes.indexOf(MAGIC, position + 1);
  }
  return undefined;
}

function hasRecordHeader(
  bytes: Uint8Array,
  { position, sequence }: RecordPosition,
  salt: number,
  base = 0,
): boolean {
  const at = position - base;
  if (at < 0 || at + RECORD_HEADER_BYTES > bytes.length) return false;
  const header = toHeaderView(bytes, at);
  const checked = bytes.subarray(at, at + HEADER_CHECKSUM_AT);
  return (
    MAGIC.every((byte, place) => checked[place] === byte) &&
    header.getBigUint64(8, true) === BigInt(sequence) &&
    header.getBigUint64(16, true) === BigInt(position) &&
    header.getUint32(HEADER_CHECKSUM_AT, true) === crc32(checked, salt)
  );
}

function toHeaderView(bytes: Uint8Array, at: number): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset + at, RECORD_HEADER_BYTES);
}

/**
 * The content of the seal at the end of a segment. Summarizes the segment, so that recovery need not read its
 * records.
 */
export interface SealContent {
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly replacesFrom: number;
  readonly beginning: LogBase | undefined;
  /** The terms of the live entries, as far as this segment knows: from the first range up to `lastIndex`. */
  readonly runs: readonly TermRange[];
  readonly marks: readonly SparseIndexEntry[];
}

const SEAL_TAG = 5;

const FIXED_BYTES = 1 + 3 * 8 + 1 + 2 * 4;
const SEALED_LOG_BASE_BYTES = 16;
const RUN_BYTES = 16;
const MARK_BYTES = 12;
/** Encodes an infinite `replacesFrom`. */
const REPLACES_NOTHING = Number.MAX_SAFE_INTEGER;

/** Size of the seal that {@link encodeSeal} would create now. */
export function sealBytes({ beginning, marks, terms }: SegmentIndex): number {
  const lists = terms.runs.length * RUN_BYTES + marks.length * MARK_BYTES;
  return FIXED_BYTES + (beginning ? SEALED_LOG_BASE_BYTES : 0) + lists;
}

/** Encodes the seal of a complete segment. Call it before later segments replace any of its entries. */
export function encodeSeal(summary: SegmentIndex): Uint8Array {
  const { beginning, firstIndex, lastIndex, marks, replacesFrom, terms } = summary;
  const writer = new ByteWriter(sealBytes(summary))
    .u8(SEAL_TAG)
    .u53(firstIndex)
    .u53(lastIndex)
    .u53(Math.min(replacesFrom, REPLACES_NOTHING))
    .u8(beginning ? 1 : 0);
  if (beginning) writer.u53(beginning.index).u53(beginning.term);
  writer.u32(terms.runs.length);
  for (const { from, term } of terms.runs) writer.u53(from).u53(term);
  writer.u32(marks.length);
  for (const { index, position } of marks) writer.u53(index).u32(position);
  return writer.finish();
}

/** Decodes a seal after its tag. Throws `MalformedBytes` if it is invalid. */
function decodeSealContent(reader: ByteReader): SealContent {
  const firstIndex = reader.u53();
  const lastIndex = reader.u53();
  const replacesFrom = reader.u53();
  const beginning = reader.u8() === 1 ? decodeSealedLogBase(reader) : undefined;
  const runs: TermRange[] = [];
  for (let left = reader.u32(); left > 0; left--) {
    runs.push({ from: reader.u53() as Index, term: reader.u53() as Term });
  }
  const marks: SparseIndexEntry[] = [];
  for (let left = reader.u32(); left > 0; left--) {
    marks.push({ index: reader.u53(), position: reader.u32() });
  }
  return {
    firstIndex,
    lastIndex,
    replacesFrom: replacesFrom === REPLACES_NOTHING ? Infinity : replacesFrom,
    beginning,
    runs,
    marks,
  };
}

/**
 * Converts the seal at byte `end` of segment `sequence` to a summary. Throws `MalformedBytes` if the seal
 * contradicts itself.
 */
export function decodeSegmentIndex(seal: SealContent, sequence: number, end: number): SegmentIndex {
  const { beginning, firstIndex, lastIndex, marks, replacesFrom, runs } = seal;
  const summary = new SegmentIndex(sequence, firstIndex);
  summary.lastIndex = lastIndex;
  summary.replacesFrom = replacesFrom;
  summary.beginning = beginning;
  const lowest = runs[0]?.from;
  if (lowest === undefined) {
    assertSeal(marks.length === 0, 'it has marks but no entries');
    return summary;
  }
  assertSeal(marks[0]?.index === lowest, 'the mark of its first entry is missing');
  assertSeal(
    isAscending(
      runs.map(({ from }) => from),
      lastIndex,
    ),
    'its term ranges are not in order',
  );
  assertSeal(
    isAscending(
      runs.map(({ term }) => term),
      Infinity,
    ),
    'its terms decrease',
  );
  assertSeal(
    isAscending(
      marks.map(({ index }) => index),
      lastIndex,
    ),
    'its marks are not in order',
  );
  assertSeal(
    marks.every(({ position }, at) => position >= (marks[at - 1]?.position ?? 0) && position < end),
    'its marks have invalid positions',
  );
  summary.marks = [...marks];
  summary.terms = new TermRanges(runs);
  summary.lowest = Math.max(lowest, (beginning?.index ?? 0) + 1);
  summary.highest = lastIndex;
  return summary;
}

function decodeSealedLogBase(reader: ByteReader): LogBase {
  return { index: reader.u53() as Index, term: reader.u53() as Term };
}

function isAscending(numbers: readonly number[], limit: number): boolean {
  return numbers.every((number, at) => number > (numbers[at - 1] ?? -1) && number <= limit);
}

function assertSeal(condition: boolean, problem: string): void {
  if (!condition) throw new MalformedBytes(`the seal of the segment contradicts itself: ${problem}`);
}

const TWO_TO_32 = 0x1_0000_0000;
const encoder = new TextEncoder();
const FIRST_BYTES = 64 << 10;
/** A larger buffer is released after its record. */
const MAX_KEPT_BYTES = 4 << 20;
/** Space before the body for parts that are only known at the flush. */
const FRONT_BYTES = 512;

/**
 * A reusable buffer for building records: a commit allocates no memory here, and entry data is copied only
 * once. Writes the same fields as `ByteWriter`, for `ByteReader` to read.
 */
export class RecordBuffer {
  #bytes = new Uint8Array(FIRST_BYTES);
  #view = toDataView(this.#bytes);
  #start = FRONT_BYTES;
  #end = FRONT_BYTES;

  /** Starts a new record and overwrites the previous result of {@link finish}. */
  begin(): this {
    this.#start = FRONT_BYTES;
    this.#end = FRONT_BYTES;
    if (this.#bytes.length > MAX_KEPT_BYTES) this.#take(new Uint8Array(FIRST_BYTES));
    return this;
  }

  /** Makes space for at most `bytes` more bytes until the next call. */
  reserve(bytes: number): this {
    const needed = this.#end + bytes;
    if (needed > this.#bytes.length) this.#grow(needed);
    return this;
  }

  u8(value: number): this {
    this.#view.setUint8(this.#end, value);
    this.#end += 1;
    return this;
  }

  u32(value: number): this {
    this.#view.setUint32(this.#end, value, true);
    this.#end += 4;
    return this;
  }

  u53(value: number): this {
    const high = value < TWO_TO_32 ? 0 : Math.floor(value / TWO_TO_32);
    this.#view.setUint32(this.#end, value - high * TWO_TO_32, true);
    this.#view.setUint32(this.#end + 4, high, true);
    this.#end += 8;
    return this;
  }

  /** Writes bytes without their length. */
  raw(value: Uint8Array): this {
    this.#bytes.set(value, this.#end);
    this.#end += value.length;
    return this;
  }

  /** Writes a 4-byte length and the bytes. */
  bytes(value: Uint8Array): this {
    return this.u32(value.length).raw(value);
  }

  /** Writes a 4-byte length and the text as UTF-8. */
  text(value: string): this {
    const { written } = encoder.encodeInto(value, this.#bytes.subarray(this.#end + 4));
    this.u32(written);
    this.#end += written;
    return this;
  }

  /** Inserts bytes before all others. */
  prepend(value: Uint8Array): this {
    const missing = value.length - this.#start;
    if (missing > 0) {
      this.reserve(missing);
      this.#bytes.copyWithin(this.#start + missing, this.#start, this.#end);
      this.#start += missing;
      this.#end += missing;
    }
    this.#start -= value.length;
    this.#bytes.set(value, this.#start);
    return this;
  }

  /** Returns everything written since {@link begin}, as a view that is valid until the next one. */
  finish(): Uint8Array {
    return this.#bytes.subarray(this.#start, this.#end);
  }

  #grow(needed: number): void {
    const bytes = new Uint8Array(Math.max(needed, 2 * this.#bytes.length));
    bytes.set(this.#bytes.subarray(this.#start, this.#end), this.#start);
    this.#take(bytes);
  }

  #take(bytes: Uint8Array<ArrayBuffer>): void {
    this.#bytes = bytes;
    this.#view = toDataView(bytes);
  }
}

function toDataView(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** An item of a record's body. Items take effect in order. */
export type RecordItem =
  | { readonly kind: 'beginning'; readonly beginning: NewLogBase }
  | { readonly kind: 'entries'; readonly entries: readonly Entry[] }
  | { readonly kind: 'hardState'; readonly hardState: HardState }
  /** Segments before `sequence` are obsolete and may be missing. */
  | { readonly kind: 'oldest'; readonly sequence: number }
  /** The last item of every segment except the newest. */
  | { readonly kind: 'seal'; readonly content: SealContent };

const ENTRIES_TAG = 1;
const HARD_STATE_TAG = 2;
const BEGINNING_TAG = 4;
const OLDEST_TAG = 6;
const NORMAL_ENTRY = 1;
const CONFIGURATION_ENTRY = 2;

const TAG_BYTES = 1;
const ENTRIES_HEADER_BYTES = TAG_BYTES + 4 + 8;
const ENTRY_HEADER_BYTES = 8 + 1 + 4;
const HARD_STATE_BYTES = TAG_BYTES + 8 + 8 + 4;
const LOG_BASE_BYTES = TAG_BYTES + 8 + 8 + 1;
export const OLDEST_BYTES = TAG_BYTES + 8;

/** The number of bytes that {@link encodeChange} writes for a change. */
export function encodedChangeBytes({ beginning, entries, hardState }: LogChange): number {
  let bytes = hardState ? HARD_STATE_BYTES + Buffer.byteLength(hardState.vote) : 0;
  if (beginning) bytes += LOG_BASE_BYTES;
  if (entries.length > 0) bytes += ENTRIES_HEADER_BYTES;
  for (const entry of entries) bytes += ENTRY_HEADER_BYTES + entry.data.length;
  return bytes;
}

/** Appends a change to a record's body, in the order beginning, entries, hard state. */
export function encodeChange(record: RecordBuffer, { beginning, entries, hardState }: LogChange): void {
  if (beginning) {
    const { index, keepsEntries, term } = beginning;
    record
      .u8(BEGINNING_TAG)
      .u53(index)
      .u53(term)
      .u8(keepsEntries ? 1 : 0);
  }
  const first = entries[0];
  if (first) record.u8(ENTRIES_TAG).u32(entries.length).u53(first.index);
  for (const { term, kind, data } of entries) {
    record
      .u53(term)
      .u8(kind === 'normal' ? NORMAL_ENTRY : CONFIGURATION_ENTRY)
      .bytes(data);
  }
  if (hardState) record.u8(HARD_STATE_TAG).u53(hardState.term).u53(hardState.commit).text(hardState.vote);
}

/** Appends an item which says that segments before `sequence` are obsolete. */
export function encodeOldest(record: RecordBuffer, sequence: number): void {
  record.u8(OLDEST_TAG).u53(sequence);
}

/**
 * Decodes a record's body. The data of entries is a view of `body`. Throws `MalformedBytes` if it is invalid.
 */
export function decodeBody(body: Uint8Array): readonly RecordItem[] {
  const reader = new ByteReader(body);
  const items: RecordItem[] = [];
  while (reader.remaining > 0) items.push(decodeItem(reader));
  return items;
}

function decodeItem(reader: ByteReader): RecordItem {
  const tag = reader.u8();
  switch (tag) {
    case ENTRIES_TAG:
      return { kind: 'entries', entries: decodeEntries(reader) };
    case HARD_STATE_TAG:
      return { kind: 'hardState', hardState: decodeHardState(reader) };
    case SEAL_TAG:
      return { kind: 'seal', content: decodeSealContent(reader) };
    case BEGINNING_TAG:
      return { kind: 'beginning', beginning: decodeLogBase(reader) };
    case OLDEST_TAG:
      return { kind: 'oldest', sequence: reader.u53() };
    default:
      throw new MalformedBytes(`unknown item ${tag} at byte ${reader.offset - 1} of a record`);
  }
}

function decodeEntries(reader: ByteReader): readonly Entry[] {
  const count = reader.u32();
  const first = reader.u53();
  const entries: Entry[] = [];
  for (let at = 0; at < count; at++) {
    const term = reader.u53() as Term;
    const kind = decodeKind(reader.u8());
    entries.push({ term, index: (first + at) as Index, kind, data: reader.bytes() });
  }
  return entries;
}

function decodeKind(kind: number): EntryKind {
  if (kind === NORMAL_ENTRY) return 'normal';
  if (kind === CONFIGURATION_ENTRY) return 'configuration';
  throw new MalformedBytes(`unknown entry kind ${kind}`);
}

function decodeHardState(reader: ByteReader): HardState {
  const term = reader.u53() as Term;
  const commit = reader.u53() as Index;
  return { term, commit, vote: reader.text() as NodeId };
}

function decodeLogBase(reader: ByteReader): NewLogBase {
  const index = reader.u53() as Index;
  const term = reader.u53() as Term;
  return { index, term, keepsEntries: reader.u8() === 1 };
}
