import { assertInvariant, DecoraftError, InvariantViolation } from '../base/index.js';
import { type Entry, type Index, type Term, toIndex, toTerm } from './entry.js';
import { Inflights } from './inflights.js';
import type { LogReader, SnapshotMetadata } from './log-store.js';

/** Index and term of an entry, which together identify it in all logs (§5.3, log matching). */
export interface LogPosition {
  readonly index: Index;
  readonly term: Term;
}

export interface LogStart {
  /** Read access to the log store. Everything in it must be durable at the start. */
  readonly store: LogReader;
  readonly committed: Index;
  readonly applied: Index;
  /** Maximum bytes of committed entries that are handed out and not applied yet. */
  readonly maxCommittedBytes: number;
}

/** One write to the log store. The snapshot takes effect before the entries. */
export interface Write {
  readonly snapshot?: SnapshotMetadata;
  readonly entries: readonly Entry[];
}

/** A write that is not durable yet. */
interface PendingWrite {
  readonly snapshot: SnapshotMetadata | undefined;
  /** The last index of the current log that this write makes durable. */
  durable: number;
}

const NO_ENTRIES: readonly Entry[] = [];

/**
 * The log as the core sees it: the durable part, read from the store, followed by an in-memory tail that is
 * not known to be durable yet. The first entries of the tail may already be on their way to the disk.
 *
 * Invariant: applied ≤ handed out to apply ≤ committed ≤ last index. Entries are durable before they are
 * handed out.
 */
export class RaftLog {
  readonly #store: LogReader;
  readonly #maxCommittedBytes: number;
  /** Entries from `#tailFrom` on, without gaps. */
  #tail: Entry[] = [];
  #tailFrom: number;
  /** The first index that is not part of any write yet. */
  #unwrittenFrom: number;
  /**
   * Writes in flight, oldest first. A truncation lowers their `durable`, so that the acknowledgement of an
   * entry that was replaced meanwhile, even by an equal one, does not count for the new entry (etcd's append
   * ABA race).
   */
  readonly #writes: PendingWrite[] = [];
  /** A snapshot from a leader that is not durable yet. Until it is, it hides the contents of the store. */
  #snapshot: SnapshotMetadata | undefined;
  #snapshotIsUnwritten = false;
  /** The index of the latest snapshot from a leader. Nothing is handed out until it has been applied. */
  #restoredIndex = 0;
  readonly #applying: Inflights;
  /** The last index handed out to apply. */
  #applyingIndex: number;
  #committed: Index;
  #applied: Index;

  constructor({ store, committed, applied, maxCommittedBytes }: LogStart) {
    const lastIndex = store.lastIndex();
    if (committed > lastIndex) {
      throw new DecoraftError(
        'Corrupted',
        `entries up to ${committed} were committed, but the log ends at ${lastIndex}; ` +
          'start this node with an empty directory',
        { data: { committed, lastIndex } },
      );
    }
    const compacted = store.firstIndex() - 1;
    assertInvariant(
      applied >= compacted,
      `the log was compacted up to ${compacted}, but only entries up to ${applied} were applied`,
    );
    this.#store = store;
    this.#maxCommittedBytes = maxCommittedBytes;
    this.#tailFrom = lastIndex + 1;
    this.#unwrittenFrom = this.#tailFrom;
    this.#applying = new Inflights({ maxMessages: Number.POSITIVE_INFINITY, maxBytes: maxCommittedBytes });
    this.#applyingIndex = applied;
    this.#committed = committed;
    this.#applied = applied;
  }

  get committed(): Index {
    return this.#committed;
  }

  get applied(): Index {
    return this.#applied;
  }

  /** The first index after the compacted part, even if the log is empty. */
  get firstIndex(): Index {
    return this.#snapshot ? toIndex(this.#snapshot.index + 1) : this.#store.firstIndex();
  }

  get lastIndex(): Index {
    return (this.#tailFrom + this.#tail.length - 1) as Index;
  }

  /** The position of the last entry; (0, 0) for an empty log. */
  get last(): LogPosition {
    return { index: this.lastIndex, term: this.term(this.lastIndex) ?? toTerm(0) };
  }

  /** The last durable index; 0 while a snapshot from a leader is not durable. */
  get durableIndex(): Index {
    return (this.#snapshot ? 0 : this.#tailFrom - 1) as Index;
  }

  /** The newest durable snapshot. */
  get snapshot(): SnapshotMetadata | undefined {
    return this.#store.snapshot();
  }

  /** Whether a snapshot from a leader is not applied yet. */
  get isRestoring(): boolean {
    return this.#applied < this.#restoredIndex;
  }

  /**
   * The term of the entry at `at`, including the last compacted one; 0 for index 0, `undefined` outside of
   * the log.
   */
  term(at: Index): Term | undefined {
    if (at >= this.#tailFrom) return this.#tail[at - this.#tailFrom]?.term;
    const snapshot = this.#snapshot;
    if (snapshot) return at === snapshot.index ? snapshot.term : undefined;
    return at < this.#store.firstIndex() - 1 ? undefined : this.#store.term(at);
  }

  matches(position: LogPosition): boolean {
    return this.term(position.index) === position.term;
  }

  /**
   * Whether a log with an entry at `position` must lack an entry that is committed here. Without an entry to
   * compare, this relies on terms never decreasing along a log.
   */
  contradictsCommitted(position: LogPosition): boolean {
    if (position.index > this.#committed) return position.term < (this.term(this.#committed) ?? 0);
    const own = this.term(position.index);
    if (own !== undefined) return own !== position.term;
    return position.term > (this.term(toIndex(this.firstIndex - 1)) ?? position.term);
  }

  /**
   * Whether a candidate's log is at least as up-to-date as this one: compares the last terms, then the
   * lengths (§5.4.1).
   */
  isUpToDate(candidate: LogPosition): boolean {
    const last = this.last;
    return candidate.term > last.term || (candidate.term === last.term && candidate.index >= last.index);
  }

  /**
   * The last position at or before `index` whose term is not above `term`. Later entries cannot match a log
   * that has `term` at `index`. Skips a whole term at once (§5.3, last paragraph).
   */
  findConflictByTerm(position: LogPosition): LogPosition {
    let at: number = Math.min(position.index, this.lastIndex);
    for (; at > 0; at--) {
      const found = this.term(toIndex(at));
      // A compacted entry may match; its term is unknown.
      if (found === undefined) return { index: toIndex(at), term: toTerm(0) };
      if (found <= position.term) return { index: toIndex(at), term: found };
    }
    return { index: toIndex(0), term: toTerm(0) };
  }

  /**
   * The entries from `from` up to, not including, `to`. Returns at least one if there is any, and more while
   * they fit into `maxBytes` of data.
   */
  entries(from: number, to: number, maxBytes: number): readonly Entry[] {
    if (from >= to) return NO_ENTRIES;
    const tailFrom = this.#tailFrom;
    if (from >= tailFrom) return getPrefix(this.#tail, from - tailFrom, to - tailFrom, maxBytes, true);
    const durable = this.#store.entries(toIndex(from), toIndex(Math.min(to, tailFrom)), maxBytes);
    if (to <= tailFrom || from + durable.length < tailFrom) return durable;
    const more = getPrefix(this.#tail, 0, to - tailFrom, maxBytes - countEntryBytes(durable), false);
    return more.length === 0 ? durable : durable.concat(more);
  }

  append(entry: Entry): void {
    this.#tail.push(entry);
  }

  /**
   * Adds a leader's entries that follow a matching position. Replaces entries only from the first conflict
   * on, so that a delayed or repeated request never removes newer entries (§5.3).
   */
  merge(entries: readonly Entry[]): void {
    const conflict = entries.findIndex((entry) => !this.matches(entry));
    const first = entries[conflict];
    if (!first) return;
    if (first.index <= this.lastIndex) this.#truncateFrom(first.index);
    for (let at = conflict; at < entries.length; at++) {
      const entry = entries[at];
      if (entry) this.#tail.push(entry);
    }
  }

  commitTo(at: Index): void {
    if (at <= this.#committed) return;
    if (at > this.lastIndex)
      throw new InvariantViolation(`commit index ${at} is beyond the end of the log, ${this.lastIndex}`);
    this.#committed = at;
  }

  /**
   * Replaces the log with a snapshot from a leader. The snapshot is committed and, once installed, applied.
   */
  restore(snapshot: SnapshotMetadata): void {
    assertInvariant(
      snapshot.index > this.#committed,
      `the snapshot at ${snapshot.index} is already covered: the log is committed up to ${this.#committed}`,
    );
    this.#snapshot = snapshot;
    this.#snapshotIsUnwritten = true;
    this.#tail = [];
    this.#tailFrom = snapshot.index + 1;
    this.#unwrittenFrom = this.#tailFrom;
    // The snapshot replaces the entries being written.
    for (const write of this.#writes) write.durable = 0;
    this.#committed = snapshot.index;
    this.#applyingIndex = snapshot.index;
    this.#restoredIndex = snapshot.index;
  }

  get hasUnwritten(): boolean {
    return this.#snapshotIsUnwritten || this.#unwrittenFrom < this.#tailFrom + this.#tail.length;
  }

  /** Starts a write and returns everything that is not part of an earlier one. */
  beginWrite(): Write {
    const lastIndex = this.lastIndex;
    const hasEntries = this.#unwrittenFrom <= lastIndex;
    const entries = hasEntries ? this.#tail.slice(this.#unwrittenFrom - this.#tailFrom) : NO_ENTRIES;
    const snapshot = this.#snapshotIsUnwritten ? this.#snapshot : undefined;
    this.#unwrittenFrom = lastIndex + 1;
    this.#snapshotIsUnwritten = false;
    this.#writes.push({ snapshot, durable: hasEntries ? lastIndex : 0 });
    return snapshot ? { snapshot, entries } : { entries };
  }

  /** Marks the oldest write in flight as durable. */
  endWrite(): void {
    const write = this.#writes.shift();
    assertInvariant(write !== undefined, 'endWrite was called without a write in flight');
    // A later snapshot may have replaced it.
    if (write.snapshot !== undefined && write.snapshot === this.#snapshot) this.#snapshot = undefined;
    if (write.durable < this.#tailFrom) return;
    this.#tail.splice(0, write.durable + 1 - this.#tailFrom);
    this.#tailFrom = write.durable + 1;
  }

  get hasCommitted(): boolean {
    if (this.#applyingIndex >= this.#committed) return false;
    return !this.isRestoring && this.#applyingIndex < this.#applicableIndex && !this.#applying.isFull;
  }

  /**
   * Hands out the next entries to apply, each once and in order. They are committed and durable on this
   * server (etcd
   * #14370).
   */
  takeCommitted(): readonly Entry[] {
    if (!this.hasCommitted) return NO_ENTRIES;
    const room = this.#maxCommittedBytes - this.#applying.bytes;
    const entries = this.entries(this.#applyingIndex + 1, this.#applicableIndex + 1, room);
    this.#applyingIndex += entries.length;
    this.#applying.add(this.#applyingIndex, countEntryBytes(entries));
    return entries;
  }

  /**
   * Whether a committed configuration change has not been handed out yet. Reads the log, so call it rarely.
   */
  get hasCommittedChange(): boolean {
    let from = this.#applyingIndex + 1;
    while (from <= this.#committed) {
      const entries = this.entries(from, this.#committed + 1, this.#maxCommittedBytes);
      if (entries.some(({ kind }) => kind === 'configuration')) return true;
      from += entries.length;
    }
    return false;
  }

  appliedTo(at: Index): void {
    if (at > this.#applyingIndex)
      throw new InvariantViolation(
        `applied(${at}) was called, but entries were handed out only up to ${this.#applyingIndex}`,
      );
    if (at < this.#applied)
      throw new InvariantViolation(`applied(${at}) was called after applied(${this.#applied})`);
    this.#applied = at;
    this.#applying.freeUpTo(at);
  }

  get #applicableIndex(): number {
    return Math.min(this.#committed, this.durableIndex);
  }

  #truncateFrom(at: Index): void {
    assertInvariant(
      at > this.#committed,
      `a leader tried to replace entry ${at}, but entries up to ${this.#committed} are committed`,
    );
    if (at < this.#tailFrom) {
      this.#tail = [];
      this.#tailFrom = at;
    } else {
      this.#tail.length = at - this.#tailFrom;
    }
    this.#unwrittenFrom = Math.min(this.#unwrittenFrom, at);
    for (const write of this.#writes) write.durable = Math.min(write.durable, at - 1);
  }
}

/** Counts bytes of data only, as all limits do. */
export function countEntryBytes(entries: readonly Pick<Entry, 'data'>[]): number {
  let bytes = 0;
  for (const { data } of entries) bytes += data.length;
  return bytes;
}

function getPrefix(
  entries: readonly Entry[],
  from: number,
  to: number,
  maxBytes: number,
  atLeastOne: boolean,
): readonly Entry[] {
  let bytes = 0;
  let end = from;
  for (; end < to; end++) {
    bytes += entries[end]?.data.length ?? 0;
    if (bytes > maxBytes && !(atLeastOne && end === from)) break;
  }
  return entries.slice(from, end);
}
