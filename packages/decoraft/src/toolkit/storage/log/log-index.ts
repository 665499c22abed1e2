import { type LogBase, type LogChange, type NewLogBase, TermRanges } from './log-change.js';

/** A position in a segment: entries from `index` on are in the record at `position` or later. */
export interface SparseIndexEntry {
  readonly index: number;
  readonly position: number;
}

/** Maximum distance between marks, and so about the most data to skip when looking for an entry. */
const MARK_EVERY_BYTES = 64 << 10;

/**
 * The effect of one segment on the log, without the entries themselves: their positions and terms, and the
 * entries of earlier segments that they replaced. Applying all summaries in order yields the same log as
 * applying the records.
 *
 * Between two marks, indexes only increase: a record that overwrites earlier entries gets its own mark. So
 * the entries from one mark to the next are found by reading the records in sequence.
 */
export class SegmentIndex {
  readonly sequence: number;
  /** The log's last index plus 1 when the segment was started. */
  readonly firstIndex: number;
  /** The last index of the log after the last record. */
  lastIndex: number;
  /** Entries of earlier segments from this index on are dead; infinite if none are. */
  replacesFrom = Infinity;
  /** The beginning of the log, if a record of this segment moved it. */
  beginning: LogBase | undefined;
  /** The live entries of the segment; none if `lowest` is above `highest`. */
  lowest = Infinity;
  highest = 0;
  /**
   * Positions of the entries up to {@link highest}, ascending in both fields. The first ones may belong to
   * dead entries.
   */
  marks: SparseIndexEntry[] = [];
  /** The terms of the same entries. */
  terms = new TermRanges();

  constructor(sequence: number, firstIndex: number) {
    this.sequence = sequence;
    this.firstIndex = firstIndex;
    this.lastIndex = firstIndex - 1;
  }

  get isLive(): boolean {
    return this.lowest <= this.highest;
  }

  /** Records a change that was written to this segment, in the record at `position`. */
  recordChange({ beginning, entries }: LogChange, position: number): void {
    if (beginning) this.#begin(beginning);
    const first = entries[0]?.index;
    const last = entries.at(-1)?.index;
    if (first === undefined || last === undefined) return;
    const overwrites = first <= this.lastIndex;
    if (overwrites) {
      this.truncateFrom(first);
      this.replacesFrom = Math.min(this.replacesFrom, first);
    }
    const before = this.marks.at(-1);
    if (!before || overwrites || position - before.position >= MARK_EVERY_BYTES) {
      this.marks.push({ index: first, position });
    }
    for (const { index, term } of entries) this.terms.append(index, term);
    this.lowest = Math.min(this.lowest, first);
    this.highest = last;
    this.lastIndex = last;
  }

  /** Marks the entries from `index` on as dead, because they were overwritten. */
  truncateFrom(index: number): void {
    if (index > this.highest) return;
    this.highest = index - 1;
    for (let last = this.marks.at(-1); last && last.index >= index; last = this.marks.at(-1))
      this.marks.pop();
    this.terms.truncateFrom(index);
  }

  /** Applies a new beginning of the log, set by this segment or a later one. */
  coverUpTo({ index, keepsEntries }: NewLogBase): void {
    this.lowest = Math.max(this.lowest, index + 1);
    if (!keepsEntries) this.truncateFrom(0);
  }

  #begin(beginning: NewLogBase): void {
    const { index, keepsEntries, term } = beginning;
    this.beginning = { index, term };
    this.coverUpTo(beginning);
    if (keepsEntries) return;
    this.highest = 0;
    this.replacesFrom = 0;
    this.lastIndex = index;
  }
}

/** The position of an entry on disk. */
export interface EntryPosition {
  readonly sequence: number;
  /** The record at which to start reading. The entry is in it or in a later one. */
  readonly position: number;
  /** Entries from this index on have another position. */
  readonly until: number;
  /** The terms of the entries at this position. */
  readonly terms: Pick<TermRanges, 'termAt'>;
}

/**
 * Maps the entries on disk to segments and approximate positions. Memory grows with segments, terms and every
 * 64 KiB of records, not with entries.
 *
 * Leading segments without live entries can be recycled. Such a segment in the middle stays until all earlier
 * ones are recycled, so that a gap always means data loss.
 */
export class LogIndex {
  /** Oldest first. The live entries of a segment precede those of the next. */
  readonly #segments: SegmentIndex[] = [];
  #lastIndex = 0;

  /** The last index that was written. */
  get lastIndex(): number {
    return this.#lastIndex;
  }

  /** The segment being written; `undefined` before the first. */
  get current(): SegmentIndex | undefined {
    return this.#segments.at(-1);
  }

  /** Starts writing to segment `sequence`. */
  begin(sequence: number, firstIndex = this.#lastIndex + 1): void {
    this.#segments.push(new SegmentIndex(sequence, firstIndex));
    this.#lastIndex = firstIndex - 1;
  }

  /** Adds a complete segment after all others. */
  addSegment(summary: SegmentIndex): void {
    const { beginning, lastIndex, replacesFrom } = summary;
    for (const segment of this.#segments) {
      segment.truncateFrom(replacesFrom);
      if (beginning) segment.coverUpTo({ ...beginning, keepsEntries: true });
    }
    this.#segments.push(summary);
    this.#lastIndex = lastIndex;
  }

  /**
   * Records a change that was written to the current segment, in the record at `position`. Entries that it
   * replaces are dead (§5.3), and so are those before its beginning (§7).
   */
  recordChange(change: LogChange, position: number): void {
    const current = this.current;
    if (!current) return;
    const { beginning, entries } = change;
    const first = entries[0]?.index ?? Infinity;
    if (beginning) {
      for (const segment of this.#segments) if (segment !== current) segment.coverUpTo(beginning);
    }
    if (first <= this.#lastIndex) {
      for (const segment of this.#segments) if (segment !== current) segment.truncateFrom(first);
    }
    current.recordChange(change, position);
    this.#lastIndex = current.lastIndex;
  }

  /** The position of the entry at `index`; `undefined` if no segment has it. */
  locate(index: number): EntryPosition | undefined {
    const segment = this.#segments.findLast(({ highest, lowest }) => lowest <= index && index <= highest);
    if (!segment) return undefined;
    const { highest, marks, sequence, terms } = segment;
    const at = lastMarkUpTo(marks, index);
    const mark = marks[at];
    if (!mark) return undefined;
    const until = Math.min(marks[at + 1]?.index ?? Infinity, highest + 1);
    return { sequence, position: mark.position, until, terms };
  }

  /** The oldest segment with a live entry after `covered`; `undefined` if there is none. */
  oldest(covered = 0): number | undefined {
    return this.#segments.find(({ highest, lowest }) => Math.max(lowest, covered + 1) <= highest)?.sequence;
  }

  /** Removes the segments before `sequence` and returns their numbers. */
  dropBefore(sequence: number): readonly number[] {
    const keep = this.#segments.findIndex((segment) => segment.sequence >= sequence);
    const dropped = this.#segments.splice(0, keep === -1 ? this.#segments.length : keep);
    return dropped.map((segment) => segment.sequence);
  }

  /** The terms of all live entries. `undefined` if they do not continue from `covered` without gaps. */
  getTermsAfter(covered: number): TermRanges | undefined {
    const all = new TermRanges();
    let next = covered + 1;
    for (const { highest, isLive, lowest, terms } of this.#segments) {
      if (!isLive) continue;
      if (lowest !== next) return undefined;
      const live = new TermRanges(terms.runs);
      live.dropUpTo(lowest - 1);
      for (const { from, term } of live.runs) all.append(from, term);
      next = highest + 1;
    }
    return next === this.#lastIndex + 1 ? all : undefined;
  }
}

function lastMarkUpTo(marks: SegmentIndex['marks'], index: number): number {
  let low = 0;
  let high = marks.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((marks[middle]?.index ?? Infinity) <= index) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}
