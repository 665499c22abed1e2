import type {
  AppendBatch,
  Entry,
  HardState,
  Index,
  LogReader,
  NodeId,
  SnapshotMetadata,
  Term,
} from '../../raft/index.js';
import {
  EMPTY_LOG_BASE,
  type LogBase,
  type LogChange,
  type NewLogBase,
  TermRanges,
  withoutSnapshotData,
} from './log-change.js';

/** Estimated memory of an entry in addition to its data: the object, its fields and its array slot. */
const ENTRY_BYTES = 128;
/** Maximum number of empty slots at the front of the array before it is copied. */
const MAX_EMPTY_SLOTS = 1_024;

/**
 * The newest entries of the log, without gaps. Never evicts on its own: only the caller knows which entries
 * are durable.
 */
export class EntryCache {
  #entries: Entry[] = [];
  /** Number of empty slots at the front of the array. */
  #head = 0;
  #firstIndex: number;
  #bytes = 0;

  /** Creates an empty cache whose first entry will be at `firstIndex`. */
  constructor(firstIndex: number) {
    this.#firstIndex = firstIndex;
  }

  /** The index of the oldest cached entry, or of the next one to be added if the cache is empty. */
  get firstIndex(): number {
    return this.#firstIndex;
  }

  /** Approximate memory of all cached entries. */
  get bytes(): number {
    return this.#bytes;
  }

  append(entry: Entry): void {
    this.#entries.push(entry);
    this.#bytes += countBytes(entry);
  }

  /** Removes the entries from `index` on. */
  truncateFrom(index: number): void {
    if (index <= this.#firstIndex) this.#clear(index);
    const length = this.#head + index - this.#firstIndex;
    if (length >= this.#entries.length) return;
    for (const entry of this.#entries.slice(length)) this.#bytes -= countBytes(entry);
    this.#entries.length = length;
  }

  /** Removes the entries up to `index`. */
  dropUpTo(index: number): void {
    if (index - this.#firstIndex + 1 >= this.#entries.length - this.#head) {
      if (index >= this.#firstIndex) this.#clear(index + 1);
      return;
    }
    while (this.#firstIndex <= index) this.#dropFirst();
    this.#trim();
  }

  /** Removes all entries. The next one will be at `firstIndex`. */
  restart(firstIndex: number): void {
    this.#clear(firstIndex);
  }

  /** Removes the oldest entries, at most up to `through`, until the others take no more than `maxBytes`. */
  evict(maxBytes: number, through: number): void {
    while (this.#bytes > maxBytes && this.#firstIndex <= through && this.#head < this.#entries.length) {
      this.#dropFirst();
    }
    this.#trim();
  }

  /**
   * The entries from `from`, which must be cached, up to, not including, `to`. Returns at least `atLeast`
   * entries, and more while they fit into `maxBytes` of data.
   */
  slice(from: number, to: number, maxBytes: number, atLeast: 0 | 1): readonly Entry[] {
    const start = this.#head + from - this.#firstIndex;
    const limit = this.#head + to - this.#firstIndex;
    let end = start;
    let bytes = 0;
    while (end < limit) {
      bytes += this.#entries[end]?.data.length ?? 0;
      if (bytes > maxBytes && end >= start + atLeast) break;
      end++;
    }
    return this.#entries.slice(start, end);
  }

  #dropFirst(): void {
    const entry = this.#entries[this.#head];
    if (!entry) return;
    this.#bytes -= countBytes(entry);
    this.#entries[this.#head] = EMPTY_SLOT;
    this.#head++;
    this.#firstIndex++;
  }

  /**
   * Removes the empty slots once they are as many as the used ones, so that each entry is copied about once.
   */
  #trim(): void {
    if (this.#head < MAX_EMPTY_SLOTS || this.#head * 2 < this.#entries.length) return;
    this.#entries = this.#entries.slice(this.#head);
    this.#head = 0;
  }

  #clear(firstIndex: number): void {
    this.#entries = [];
    this.#head = 0;
    this.#firstIndex = firstIndex;
    this.#bytes = 0;
  }
}

/** Replaces removed entries, so that the array does not keep their data in memory. */
const EMPTY_SLOT: Entry = {
  index: 0 as Index,
  term: 0 as Term,
  kind: 'normal',
  data: new Uint8Array(),
};

function countBytes({ data }: Entry): number {
  return data.length + ENTRY_BYTES;
}

/** The hard state of a new server. */
export const ZERO_HARD_STATE: HardState = { term: 0 as Term, vote: '' as NodeId, commit: 0 as Index };

/** The initial content of a {@link LogView}: a log whose entries are all on disk. */
export interface LogContent {
  readonly beginning: LogBase;
  readonly lastIndex: number;
  /** The terms of the entries after the beginning. */
  readonly terms: TermRanges;
  readonly hardState: HardState;
}

/**
 * Reads entries that are no longer in memory, from `from` up to, not including, `to`. Returns at least one,
 * and more while they fit into `maxBytes` of data.
 */
export type ReadEntries = (from: number, to: number, maxBytes: number) => readonly Entry[];

/**
 * The log as of the last append: its bounds, the terms of its entries, the newest snapshot's metadata, and
 * the newest entries. Older entries are read back from disk.
 *
 * Invariant: the log has the index and term of that snapshot, as an entry or as its beginning.
 */
export class LogView implements LogReader {
  readonly #readBack: ReadEntries;
  readonly #cache: EntryCache;
  readonly #terms: TermRanges;
  #beginning: LogBase;
  #lastIndex: number;
  #hardState: HardState;
  #snapshot: SnapshotMetadata | undefined;

  /** Without `content`, creates a new, empty log. Without `readBack`, no entry may ever be evicted. */
  constructor(content?: LogContent, readBack: ReadEntries = rejectReadBack) {
    this.#beginning = content?.beginning ?? EMPTY_LOG_BASE;
    this.#lastIndex = content?.lastIndex ?? 0;
    this.#terms = content?.terms ?? new TermRanges();
    this.#hardState = content?.hardState ?? ZERO_HARD_STATE;
    this.#cache = new EntryCache(this.#lastIndex + 1);
    this.#readBack = readBack;
  }

  firstIndex(): Index {
    return (this.#beginning.index + 1) as Index;
  }

  lastIndex(): Index {
    return this.#lastIndex as Index;
  }

  /** Approximate memory of all cached entries. */
  get cachedBytes(): number {
    return this.#cache.bytes;
  }

  hardState(): HardState {
    return this.#hardState;
  }

  snapshot(): SnapshotMetadata | undefined {
    return this.#snapshot;
  }

  /** The last compacted entry, after which the log begins. */
  beginning(): LogBase {
    return this.#beginning;
  }

  term(index: Index): Term | undefined {
    const { index: covered, term } = this.#beginning;
    if (index === covered) return term;
    return index > covered && index <= this.#lastIndex ? this.#terms.termAt(index) : undefined;
  }

  entries(from: Index, to: Index, maxBytes: number): readonly Entry[] {
    const first = this.firstIndex();
    if (!(from >= first && from <= to && to <= this.#lastIndex + 1)) {
      throw new RangeError(
        `cannot read entries [${from}, ${to}): the log has [${first}, ${this.#lastIndex + 1})`,
      );
    }
    if (from === to) return [];
    const cached = this.#cache.firstIndex;
    if (from >= cached) return this.#cache.slice(from, to, maxBytes, 1);
    const older = this.#readBack(from, Math.min(to, cached), maxBytes);
    if (to <= cached || from + older.length < cached) return older;
    return older.concat(this.#cache.slice(cached, to, maxBytes - countDataBytes(older), 0));
  }

  /**
   * Evicts the oldest cached entries up to `through`, which must be readable from disk, until the others take
   * no more than `maxBytes`.
   */
  evict(maxBytes: number, through: number): void {
    this.#cache.evict(maxBytes, through);
  }

  /** The reason why `batch` cannot be appended to this log; `undefined` if it can. */
  getBatchProblem({ entries, hardState, snapshot }: AppendBatch): string | undefined {
    const newest = this.#snapshot;
    if (snapshot && !(snapshot.index >= 1))
      return `the snapshot's index must be at least 1, got ${snapshot.index}`;
    if (snapshot && newest && !isAtOrBehind(newest, snapshot)) {
      return `the snapshot at ${describePosition(snapshot)} is not newer than the latest one, at ${describePosition(newest)}`;
    }
    const covered = snapshot ?? newest ?? EMPTY_LOG_BASE;
    const isReplaced = snapshot !== undefined && this.term(snapshot.index) !== snapshot.term;
    const last = isReplaced ? snapshot.index : this.lastIndex();
    const first = entries[0];
    if (first && !(first.index > covered.index && first.index <= last + 1)) {
      return `the batch begins at index ${first.index}, but must begin after the snapshot, which ends at ${covered.index}, and at most 1 after the log, which ends at ${last}`;
    }
    if (hardState && hardState.term < this.#hardState.term) {
      return `the hard state has term ${hardState.term}, but the current term is already ${this.#hardState.term}`;
    }
    if (!first) return undefined;
    const before = (first.index - 1) as Index;
    return getEntriesProblem(entries, before === covered.index ? covered.term : (this.term(before) ?? 0));
  }

  /**
   * The reason why this node's own snapshot does not match the log; `undefined` if it matches, or is
   * outdated.
   */
  getSnapshotProblem(snapshot: SnapshotMetadata): string | undefined {
    if (!this.isNewer(snapshot) || this.term(snapshot.index) === snapshot.term) return undefined;
    return `the log has no entry at ${describePosition(snapshot)} for the snapshot; it ends at ${this.lastIndex()}`;
  }

  isNewer({ index }: SnapshotMetadata): boolean {
    return index > (this.#snapshot?.index ?? 0);
  }

  /** The reason why the log cannot be compacted up to `through`; `undefined` if it can. */
  getCompactionProblem(through: Index): string | undefined {
    const covered = this.#snapshot?.index ?? 0;
    return through > covered
      ? `cannot compact up to index ${through}: the newest snapshot ends at ${covered}`
      : undefined;
  }

  /** Creates the change that drops the entries up to `through`; `undefined` if there are none. */
  createCompaction(through: Index): LogChange | undefined {
    const term = this.term(through);
    if (through < this.firstIndex() || term === undefined) return undefined;
    const beginning = { index: through, term, keepsEntries: true };
    return { beginning, entries: [], hardState: this.#hardState };
  }

  /** Applies a change, which must be valid. */
  apply({ beginning, entries, hardState }: LogChange): void {
    if (beginning) this.#begin(beginning);
    const first = entries[0];
    if (first) {
      if (first.index <= this.#lastIndex) {
        this.#cache.truncateFrom(first.index);
        this.#terms.truncateFrom(first.index);
      }
      for (const entry of entries) {
        this.#cache.append(entry);
        this.#terms.append(entry.index, entry.term);
      }
      this.#lastIndex = first.index + entries.length - 1;
    }
    if (hardState) this.#hardState = hardState;
  }

  /** Sets the newest snapshot. */
  showSnapshot(snapshot: SnapshotMetadata | undefined): void {
    this.#snapshot = snapshot && withoutSnapshotData(snapshot);
  }

  /**
   * As {@link showSnapshot}, for a log that was just opened. A snapshot covers only committed entries, so
   * this may raise the commit index.
   */
  recoverSnapshot(snapshot: SnapshotMetadata | undefined): void {
    this.showSnapshot(snapshot);
    const { commit } = this.#hardState;
    if (snapshot && snapshot.index > commit) this.#hardState = { ...this.#hardState, commit: snapshot.index };
  }

  #begin({ index, keepsEntries, term }: NewLogBase): void {
    this.#beginning = { index, term };
    if (keepsEntries) {
      this.#cache.dropUpTo(index);
      this.#terms.dropUpTo(index);
      return;
    }
    this.#cache.restart(index + 1);
    this.#terms.truncateFrom(0);
    this.#lastIndex = index;
  }
}

/** The reason why `entries` cannot follow an entry of term `before`; `undefined` if they can. */
function getEntriesProblem(entries: readonly Entry[], before: number): string | undefined {
  let index: number = entries[0]?.index ?? 0;
  let term = before;
  for (const entry of entries) {
    if (entry.index !== index) return `the batch has a gap: index ${entry.index} follows index ${index - 1}`;
    if (entry.term < term)
      return `terms must not decrease: the entry at index ${index} has term ${entry.term} after term ${term}`;
    index++;
    term = entry.term;
  }
  return undefined;
}

function isAtOrBehind(older: LogBase, newer: LogBase): boolean {
  return older.index < newer.index || (older.index === newer.index && older.term === newer.term);
}

function describePosition({ index, term }: LogBase): string {
  return `index ${index} and term ${term}`;
}

function countDataBytes(entries: readonly Entry[]): number {
  let bytes = 0;
  for (const { data } of entries) bytes += data.length;
  return bytes;
}

function rejectReadBack(from: number): never {
  throw new Error(`entry ${from} is not in memory, and this log has no disk to read it from`);
}
