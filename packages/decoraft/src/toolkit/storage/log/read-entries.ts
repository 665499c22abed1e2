import type { Entry } from '../../raft/index.js';
import type { Disk, ReadOnlyFile } from '../disk.js';
import { corrupted, systemCode } from '../errors.js';
import type { EntryPosition, LogIndex } from './log-index.js';
import type { ReadEntries } from './log-view.js';
import { decodeBody, readRecord, readRecordLength, type RecordItem, type RecordPosition } from './record.js';
import { segmentPath } from './segment.js';
import { asCorruption } from './segment-reader.js';

export interface ReadBackOptions {
  readonly disk: Disk;
  readonly directory: string;
  readonly salt: number;
  /** Index of the durable entries. */
  readonly index: LogIndex;
}

/** Bytes to read at once. A longer record is read completely. */
const WINDOW_BYTES = 128 << 10;
/** Maximum size of the reusable buffer. Fits any record with several changes. */
const MAX_KEPT_BYTES = 1_100 << 10;

/**
 * Reads old entries from their segments. Synchronous, because the core requests them in the middle of a step.
 * In addition to the requested entries, a call reads at most the distance between two marks of the index (64
 * KiB), one record and one window.
 *
 * Verifies the checksum of every record, and index and term of every entry. Throws `Corrupted` if they do not
 * match, or the operating system's error.
 */
export function createEntryReader(options: ReadBackOptions): ReadEntries {
  const buffer = new ReadBuffer();
  return (from, to, maxBytes) => {
    const collector = new EntryCollector(from, to, maxBytes);
    while (!collector.isComplete) {
      const place = options.index.locate(collector.next);
      if (!place) throw corrupted(options.directory, 0, `no segment has entry ${collector.next}`);
      readSegmentEntries(options, place, collector, buffer);
    }
    return collector.entries;
  };
}

function readSegmentEntries(
  options: ReadBackOptions,
  place: EntryPosition,
  collector: EntryCollector,
  buffer: ReadBuffer,
): void {
  const path = segmentPath(options.directory, place.sequence);
  const file = openExisting(options.disk, path);
  try {
    const records = new RecordWindow(file, path, options.salt, buffer);
    let { position } = place;
    while (!collector.isComplete && collector.next < place.until) {
      const body = records.bodyAt({ sequence: place.sequence, position });
      const held = lastWritten(asCorruption(path, position, () => decodeBody(body)));
      for (const entry of held) {
        if (entry.index >= place.until || collector.isComplete) break;
        if (entry.index < collector.next) continue;
        checkEntry(
          entry,
          { index: collector.next, term: place.terms.termAt(collector.next) },
          path,
          position,
        );
        collector.take(entry);
      }
      position = records.end;
    }
  } finally {
    file.close();
  }
}

function openExisting(disk: Disk, path: string): ReadOnlyFile {
  try {
    return disk.openForReading(path);
  } catch (error) {
    if (systemCode(error) !== 'ENOENT') throw error;
    throw corrupted(path, 0, 'the segment is missing, but its entries are still needed', error);
  }
}

/** The entries that remain after a record: within a record, too, the last write of an index wins. */
function lastWritten(items: readonly RecordItem[]): readonly Entry[] {
  let held: Entry[] = [];
  for (const item of items) {
    if (item.kind === 'beginning' && !item.beginning.keepsEntries) held = [];
    if (item.kind !== 'entries') continue;
    const first = item.entries[0]?.index ?? 0;
    const place = first - (held[0]?.index ?? first);
    held = place > 0 ? held.slice(0, place).concat(item.entries) : [...item.entries];
  }
  return held;
}

interface Expected {
  readonly index: number;
  readonly term: number | undefined;
}

function checkEntry(entry: Entry, { index, term }: Expected, path: string, position: number): void {
  if (entry.index === index && entry.term === term) return;
  const problem = `the record has entry ${entry.index} of term ${entry.term}, expected entry ${index} of term ${term}`;
  throw corrupted(path, position, problem);
}

/** Collects the requested entries. */
class EntryCollector {
  readonly entries: Entry[] = [];
  next: number;
  readonly #to: number;
  readonly #maxBytes: number;
  #bytes = 0;
  #isFull = false;

  constructor(from: number, to: number, maxBytes: number) {
    this.next = from;
    this.#to = to;
    this.#maxBytes = maxBytes;
  }

  get isComplete(): boolean {
    return this.#isFull || this.next >= this.#to;
  }

  take(entry: Entry): void {
    this.#bytes += entry.data.length;
    this.#isFull = this.#bytes > this.#maxBytes && this.entries.length > 0;
    if (this.#isFull) return;
    // Copy the data: a view would keep the whole read buffer in memory.
    this.entries.push({ ...entry, data: entry.data.slice() });
    this.next++;
  }
}

/** A reusable read buffer. Allocated on first use, because many logs never need it. */
class ReadBuffer {
  #bytes = new Uint8Array();

  take(length: number): Uint8Array {
    if (length > MAX_KEPT_BYTES) return new Uint8Array(length);
    if (length > this.#bytes.length) {
      this.#bytes = new Uint8Array(length > WINDOW_BYTES ? MAX_KEPT_BYTES : WINDOW_BYTES);
    }
    return this.#bytes.subarray(0, length);
  }
}

/** Reads records from a segment through a window in memory. */
class RecordWindow {
  /** The end of the latest record returned. */
  end = 0;
  readonly #file: ReadOnlyFile;
  readonly #path: string;
  readonly #salt: number;
  readonly #buffer: ReadBuffer;
  #bytes: Uint8Array = new Uint8Array();
  #base = 0;

  constructor(file: ReadOnlyFile, path: string, salt: number, buffer: ReadBuffer) {
    this.#file = file;
    this.#path = path;
    this.#salt = salt;
    this.#buffer = buffer;
  }

  /**
   * Returns the body of the record at `place`, which is valid until the next call. Throws `Corrupted` if it
   * is damaged.
   */
  bodyAt(place: RecordPosition): Uint8Array {
    const { position } = place;
    let length = readRecordLength(this.#bytes, place, this.#salt, this.#base);
    if (length === undefined || position + length > this.#base + this.#bytes.length) {
      this.#fill(WINDOW_BYTES, position);
      length = readRecordLength(this.#bytes, place, this.#salt, this.#base) ?? 0;
      if (length > this.#bytes.length) this.#fill(length, position);
    }
    const body = readRecord(this.#bytes, place, this.#salt, this.#base);
    if (!body) throw corrupted(this.#path, position, 'the record is damaged');
    this.end = position + length;
    return body;
  }

  #fill(length: number, position: number): void {
    const target = this.#buffer.take(length);
    let filled = 0;
    while (filled < target.length) {
      const count = this.#file.read(target.subarray(filled), position + filled);
      if (count <= 0) break;
      filled += count;
    }
    this.#bytes = target.subarray(0, filled);
    this.#base = position;
  }
}
