import {
  type AppendBatch,
  type Entry,
  type HardState,
  type Index,
  type LogReader,
  NO_NODE,
  type SnapshotMetadata,
  type Term,
  toIndex,
  toTerm,
} from '../../../../src/toolkit/raft/index.js';

const ZERO: HardState = { term: toTerm(0), vote: NO_NODE, commit: toIndex(0) };

/** A log, complete or compacted. */
export interface LogContent {
  /** The last dropped entry; none by default. */
  readonly compacted?: { readonly index: number; readonly term: number };
  /** The entries after it, without gaps. */
  readonly entries: readonly Entry[];
}

/** A complete snapshot with its data, which is small in these tests. */
export interface Snapshot extends SnapshotMetadata {
  readonly data: Uint8Array;
}

/** A write, including the snapshot data that storage would have received separately. */
export interface WholeBatch extends AppendBatch {
  readonly snapshot?: Snapshot;
}

const WHOLE = { index: 0, term: 0 };

/** The content of a disk. */
export interface Disk extends LogContent {
  readonly hardState: HardState;
  /** The newest snapshot. */
  readonly snapshot?: Snapshot;
}

export const EMPTY_DISK: Disk = { entries: [], hardState: ZERO };

export function entryAt({ compacted = WHOLE, entries }: LogContent, at: number): Entry | undefined {
  return entries[at - compacted.index - 1];
}

export function lastIndexOf({ compacted = WHOLE, entries }: LogContent): Index {
  return toIndex(compacted.index + entries.length);
}

export function termAt(content: LogContent, at: number): Term | undefined {
  const { compacted = WHOLE } = content;
  return at === compacted.index ? toTerm(compacted.term) : entryAt(content, at)?.term;
}

/**
 * A simple log store: shows writes immediately, and separately keeps the state that would survive a crash.
 */
export class MemoryLog implements LogReader {
  #shown: LogContent;
  #disk: Disk;
  readonly #writes: WholeBatch[] = [];

  constructor(disk: Disk) {
    this.#disk = disk;
    this.#shown = disk;
  }

  /** As of the last write started. */
  get shown(): readonly Entry[] {
    return this.#shown.entries;
  }

  get content(): LogContent {
    return this.#shown;
  }

  /** The durable content. */
  get disk(): Disk {
    return this.#disk;
  }

  append(batch: WholeBatch): void {
    this.#shown = written(this.#shown, batch);
    this.#writes.push(batch);
  }

  /** Makes the oldest write durable. */
  flush(): void {
    const batch = this.#writes.shift();
    if (!batch) throw new Error('nothing is being written');
    const hardState = batch.hardState ?? this.#disk.hardState;
    this.#disk = { ...this.#disk, ...written(this.#disk, batch), hardState };
    if (batch.snapshot) this.saveSnapshot(batch.snapshot);
  }

  /** Durable at once. */
  saveSnapshot(snapshot: Snapshot): void {
    if (snapshot.index > (this.#disk.snapshot?.index ?? 0)) this.#disk = { ...this.#disk, snapshot };
  }

  /** Durable immediately. Safe, because a snapshot covers the dropped entries. */
  compact(through: number): void {
    if (through > (this.#disk.snapshot?.index ?? 0)) throw new Error(`no snapshot has entry ${through}`);
    this.#shown = without(this.#shown, through);
    this.#disk = { ...this.#disk, ...without(this.#disk, through) };
  }

  snapshot(): Snapshot | undefined {
    return this.#disk.snapshot;
  }

  firstIndex(): Index {
    return toIndex((this.#shown.compacted ?? WHOLE).index + 1);
  }

  lastIndex(): Index {
    return lastIndexOf(this.#shown);
  }

  term(at: Index): Term | undefined {
    return termAt(this.#shown, at);
  }

  entries(from: Index, to: Index, maxBytes: number): readonly Entry[] {
    const first = this.firstIndex();
    if (from < first || to > this.lastIndex() + 1) throw new RangeError(`no entries [${from}, ${to})`);
    let bytes = 0;
    let end: number = from;
    for (; end < to; end++) {
      bytes += entryAt(this.#shown, end)?.data.length ?? 0;
      if (end > from && bytes > maxBytes) break;
    }
    return this.#shown.entries.slice(from - first, end - first);
  }
}

function written(content: LogContent, { entries, snapshot }: AppendBatch): LogContent {
  return overwrite(snapshot ? replaced(content, snapshot) : content, entries);
}

/** Keeps entries after a snapshot only if the log has the snapshot's index and term (§7, figure 13). */
function replaced(content: LogContent, snapshot: SnapshotMetadata): LogContent {
  if (termAt(content, snapshot.index) === snapshot.term) return without(content, snapshot.index);
  const { index: at, term: inTerm } = snapshot;
  return { compacted: { index: at, term: inTerm }, entries: [] };
}

function without(content: LogContent, through: number): LogContent {
  const { compacted = WHOLE, entries } = content;
  const droppedTerm = termAt(content, through);
  if (through <= compacted.index || droppedTerm === undefined) return content;
  return {
    compacted: { index: through, term: droppedTerm },
    entries: entries.slice(through - compacted.index),
  };
}

function overwrite(content: LogContent, more: readonly Entry[]): LogContent {
  const first = more[0];
  if (!first) return content;
  const { compacted = WHOLE, entries } = content;
  if (first.index > lastIndexOf(content) + 1) throw new Error(`a gap before entry ${first.index}`);
  if (first.index <= compacted.index) throw new Error(`entry ${first.index} is compacted already`);
  return { compacted, entries: [...entries.slice(0, first.index - compacted.index - 1), ...more] };
}
