import type {
  AppendBatch,
  Entry,
  HardState,
  Index,
  LogReader,
  SnapshotMetadata,
  Term,
} from '../../raft/index.js';

/** The last compacted entry, which only a snapshot still covers. The log begins after it. */
export interface LogBase {
  /** 0 if the log was never compacted. */
  readonly index: Index;
  readonly term: Term;
}

/** Moves the beginning of the log, by compaction or with a snapshot from a leader. */
export interface NewLogBase extends LogBase {
  /**
   * Whether to keep the entries after `index`. False if the log had no entry with this index and term (§7).
   */
  readonly keepsEntries: boolean;
}

/** The changes of one record, applied in this order: new beginning, entries, hard state. */
export interface LogChange {
  readonly beginning?: NewLogBase;
  readonly entries: readonly Entry[];
  readonly hardState?: HardState | undefined;
}

/** The beginning of a log that was never compacted. */
export const EMPTY_LOG_BASE: LogBase = { index: 0 as Index, term: 0 as Term };

/** Converts a batch to the change that it makes to `log`. Does not include the snapshot's content. */
export function toLogChange(batch: AppendBatch, log: LogReader): LogChange {
  const { entries, hardState, snapshot } = batch;
  if (!snapshot) return batch;
  const { index, term } = snapshot;
  const beginning: NewLogBase = { index, term, keepsEntries: log.term(index) === term };
  return hardState ? { beginning, entries, hardState } : { beginning, entries };
}

/** Copies only the metadata of a snapshot, so that its data is not kept in memory. */
export function withoutSnapshotData({ configuration, index, term }: SnapshotMetadata): SnapshotMetadata {
  return { index, term, configuration };
}

/** Consecutive entries of one term, starting at `from` and ending before the next range. */
export interface TermRange {
  readonly from: Index;
  readonly term: Term;
}

/**
 * The term of every entry. Memory grows with the number of terms, not of entries. Does not know the bounds of
 * the log: only query indexes within it.
 */
export class TermRanges {
  /** Ascending by index and term. */
  #runs: TermRange[];

  constructor(runs: readonly TermRange[] = []) {
    this.#runs = [...runs];
  }

  get runs(): readonly TermRange[] {
    return this.#runs;
  }

  /** The term at `index`; `undefined` before the first range. */
  termAt(index: number): Term | undefined {
    const runs = this.#runs;
    const last = runs.at(-1);
    if (last && index >= last.from) return last.term;
    let low = 0;
    let high = runs.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((runs[middle]?.from ?? Infinity) <= index) low = middle + 1;
      else high = middle;
    }
    return runs[low - 1]?.term;
  }

  /** Adds the entry at `index`, which must come after all others. */
  append(index: Index, term: Term): void {
    if (this.#runs.at(-1)?.term !== term) this.#runs.push({ from: index, term });
  }

  /** Removes the entries from `index` on. */
  truncateFrom(index: number): void {
    for (let last = this.#runs.at(-1); last && last.from >= index; last = this.#runs.at(-1)) this.#runs.pop();
  }

  /** Removes the entries up to `index`. */
  dropUpTo(index: number): void {
    const behind = this.#runs.findIndex(({ from }) => from > index + 1);
    const first = (behind === -1 ? this.#runs.length : behind) - 1;
    const run = this.#runs[first];
    if (run)
      this.#runs.splice(0, first + 1, { from: Math.max(run.from, index + 1) as Index, term: run.term });
  }
}
