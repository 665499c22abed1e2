import { assertInvariant, getErrorMessage } from '../../base/index.js';
import { type Disk, DiskSpaceMonitor, type DiskSpaceMonitorOptions, writeAllDurably } from '../disk.js';
import type { CommitBatch } from './durable-log.js';
import type { LogChange } from './log-change.js';
import type { LogIndex } from './log-index.js';
import {
  completeRecord,
  encodeChange,
  encodedChangeBytes,
  encodeOldest,
  encodeSeal,
  OLDEST_BYTES,
  RECORD_HEADER_BYTES,
  RecordBuffer,
  sealBytes,
} from './record.js';
import {
  createSegment,
  encodeSegmentHeader,
  FORMAT_VERSION,
  getNextSegmentBytes,
  growSegment,
  recycleSegment,
  sealSegment,
  type Segment,
  SEGMENT_HEADER_BYTES,
  segmentPath,
  type SegmentSizes,
} from './segment.js';

/** The state that recovery passes to the writer. */
export interface SegmentState {
  /** The segment with the last record; `undefined` for a new log. */
  readonly active: Segment | undefined;
  /** The next segment, if it is already prepared. */
  readonly next: Segment | undefined;
  readonly index: LogIndex;
  /** The first segment that is still needed, according to the active one; 1 for a new log. */
  readonly oldestSequence: number;
  /** Earlier segments whose files still exist. */
  readonly recyclable: readonly number[];
}

export interface SegmentWriterOptions extends DiskSpaceMonitorOptions, SegmentSizes {
  readonly disk: Disk;
  readonly directory: string;
  readonly salt: number;
}

/** Maximum number of old segment files kept for reuse; the others are removed. */
const MAX_RECYCLABLE = 4;
const NO_BYTES = new Uint8Array();
const EMPTY_RECORD_HEADER = new Uint8Array(RECORD_HEADER_BYTES);
/** Space reserved for what one more record adds to the seal. A longer seal extends the file. */
const SEAL_GROWTH_BYTES = 128;
const FRESH_SEAL_BYTES = RECORD_HEADER_BYTES + SEAL_GROWTH_BYTES;

/**
 * Writes records to segments, each with one durable write. Prepares the next segment in the background, so
 * that switching to it does not delay a commit.
 */
export class SegmentWriter {
  readonly #options: SegmentWriterOptions;
  readonly #index: LogIndex;
  readonly #recyclable: number[];
  readonly #diskSpace: DiskSpaceMonitor;
  #active: Segment | undefined;
  #previous: Segment | undefined;
  /** The body of the seal to write to the previous segment. */
  #seal: Uint8Array | undefined;
  #oldestSequence: number;
  /** The header of the active segment, until it is written with the first record. */
  #header: Uint8Array | undefined;
  #next: Promise<Segment>;
  /** False if the previous segment was ended for its age. */
  #wasFull = false;
  readonly #opening = new RecordBuffer();

  constructor(state: SegmentState, options: SegmentWriterOptions) {
    this.#options = options;
    this.#diskSpace = new DiskSpaceMonitor(options);
    this.#active = state.active;
    this.#index = state.index;
    this.#recyclable = [...state.recyclable];
    this.#oldestSequence = state.oldestSequence;
    this.#next = state.next ? Promise.resolve(state.next) : this.#inBackground(this.#prepareNext());
  }

  /** Maximum size of a record body in the active segment; negative if none fits. */
  remainingBytes(): number {
    const active = this.#active;
    if (!active) return -1;
    const summary = this.#index.current;
    const kept = OLDEST_BYTES + (summary ? sealBytes(summary) : 0) + FRESH_SEAL_BYTES;
    const taken = active.end + (this.#header?.length ?? 0) + RECORD_HEADER_BYTES;
    return active.bytes - taken - kept;
  }

  /** Switches to the next segment and makes sure that it has space for a body of `bodyBytes`. */
  async rollOver(bodyBytes: number, firstIndex: number, isFull: boolean): Promise<void> {
    assertInvariant(!this.#header, 'the active segment needs a record before the next segment is started');
    const prepared = await this.#next;
    const ownBytes = SEGMENT_HEADER_BYTES + RECORD_HEADER_BYTES + OLDEST_BYTES;
    const needed = ownBytes + bodyBytes + FRESH_SEAL_BYTES + FRESH_SEAL_BYTES;
    const next =
      needed > prepared.bytes ? await this.#diskSpace.waitFor(() => growSegment(prepared, needed)) : prepared;
    this.#oldestSequence = this.#index.oldest() ?? next.sequence;
    this.#header = encodeSegmentHeader(
      {
        formatVersion: FORMAT_VERSION,
        sequence: next.sequence,
        firstIndex,
        previousEnd: this.#active?.end ?? 0,
        oldestSequence: this.#oldestSequence,
        segmentBytes: next.bytes,
        recycled: next.recycled,
      },
      this.#options.salt,
    );
    const written = this.#index.current;
    this.#seal = written && encodeSeal(written);
    this.#index.begin(next.sequence, firstIndex);
    this.#previous = this.#active;
    this.#wasFull = isFull;
    this.#active = next;
  }

  /**
   * Writes a batch durably as one record, after an optional `opening` change. The record must fit, and the
   * previous call must have succeeded. The batch and its buffer must not be used until this resolves.
   */
  async write(batch: CommitBatch, opening: LogChange | undefined): Promise<void> {
    const active = this.#active;
    const openingBytes = opening ? encodedChangeBytes(opening) : 0;
    const fits = active !== undefined && batch.bytes + openingBytes <= this.remainingBytes();
    assertInvariant(fits, 'the record does not fit into the active segment');
    const changes = opening ? [opening, ...batch.effect] : batch.effect;
    const header = this.#header ?? NO_BYTES;
    const oldest = this.#getOldestNeeded(changes);
    const record = batch.encoded();
    if (opening) {
      encodeChange(this.#opening.begin().reserve(openingBytes), opening);
      record.prepend(this.#opening.finish());
    }
    record.prepend(EMPTY_RECORD_HEADER).prepend(header);
    if (oldest > this.#oldestSequence) encodeOldest(record.reserve(OLDEST_BYTES), oldest);
    const bytes = record.finish();
    const position = active.end + header.length;
    completeRecord(bytes, header.length, { sequence: active.sequence, position }, this.#options.salt);
    await writeAllDurably(active.file, bytes, active.end);
    active.end += bytes.length;
    for (const change of changes) this.#index.recordChange(change, position);
    const freesSegments = oldest > this.#oldestSequence;
    this.#oldestSequence = oldest;
    if (!this.#header && !freesSegments) return;
    const startsSegment = this.#header !== undefined;
    this.#header = undefined;
    this.#next = this.#inBackground(startsSegment ? this.#finishRollOver() : this.#freeSegments(this.#next));
  }

  /** Resolves when {@link rollOver} would not wait. */
  async whenPrepared(): Promise<void> {
    await this.#next;
  }

  /** Removes the files that wait for their reuse, because they still hold old entries. */
  async removeFreed(): Promise<void> {
    const prepared = this.#next;
    const removing = prepared.then(() => this.#removeSurplus(0));
    this.#next = this.#inBackground(removing.then(() => prepared));
    await removing;
  }

  /** Makes writes that wait for disk space fail. */
  stopWaiting(): void {
    this.#diskSpace.stop();
  }

  /** Waits for background work, then closes the files. */
  async close(): Promise<void> {
    const next = await this.#next.catch(() => undefined);
    const open = new Set([this.#active, this.#previous, next]);
    for (const segment of open) await segment?.file.close();
  }

  /**
   * The first segment that is needed once `changes` are durable. Considers only the durable log and its new
   * beginning: entries that these make dead stay dead, whatever else changes.
   */
  #getOldestNeeded(changes: readonly LogChange[]): number {
    const active = this.#active?.sequence ?? 0;
    let oldest = this.#oldestSequence;
    for (const { beginning } of changes) {
      if (!beginning) continue;
      const first = beginning.keepsEntries ? this.#index.oldest(beginning.index) : undefined;
      oldest = Math.max(oldest, first ?? active);
    }
    return oldest;
  }

  async #finishRollOver(): Promise<Segment> {
    if (this.#previous) {
      const { end, file, sequence } = this.#previous;
      if (this.#seal && sequence >= this.#oldestSequence) {
        await sealSegment(file, { sequence, end, body: this.#seal }, this.#options.salt);
      }
      await file.close();
      this.#previous = undefined;
    }
    this.#recyclable.push(...this.#index.dropBefore(this.#oldestSequence));
    return this.#prepareNext();
  }

  /** Frees segments that compaction no longer needs, after the next segment is prepared. */
  async #freeSegments(prepared: Promise<Segment>): Promise<Segment> {
    const next = await prepared;
    this.#recyclable.push(...this.#index.dropBefore(this.#oldestSequence));
    await this.#removeSurplus();
    return next;
  }

  async #removeSurplus(kept = MAX_RECYCLABLE): Promise<void> {
    const { directory, disk } = this.#options;
    for (const surplus of this.#recyclable.splice(0, this.#recyclable.length - kept)) {
      await disk.remove(segmentPath(directory, surplus));
    }
  }

  async #prepareNext(): Promise<Segment> {
    const { directory, disk } = this.#options;
    const sequence = (this.#active?.sequence ?? 0) + 1;
    const segmentBytes = getNextSegmentBytes(this.#options, this.#active, this.#wasFull);
    await this.#removeSurplus();
    for (let from = this.#recyclable.shift(); from !== undefined; from = this.#recyclable.shift()) {
      const recycled = await recycleSegment(disk, directory, { from, sequence, segmentBytes });
      if (recycled) return recycled;
    }
    return this.#diskSpace.waitFor(() => createSegment(disk, directory, sequence, segmentBytes));
  }

  /** Logs a failure now; the promise rejects when the segment is needed. */
  #inBackground(preparation: Promise<Segment>): Promise<Segment> {
    preparation.catch((error: unknown) => {
      this.#options.logger.log('error', `could not prepare the next log segment: ${getErrorMessage(error)}`, {
        directory: this.#options.directory,
      });
    });
    return preparation;
  }
}
