import { hash32 } from '../../toolkit/base/index.js';
import {
  type Entry,
  type HardState,
  toIndex,
  type LogReader,
  type Message,
  type RaftStatus,
} from '../../toolkit/raft/index.js';

/** A running node after a step. Must be taken after every step, before anything else happens. */
export interface NodeObservation {
  readonly id: string;
  /** Number of the node's current process. Grows by one with every start. */
  readonly life: number;
  readonly status: Pick<RaftStatus, 'role' | 'term' | 'vote' | 'commit' | 'applied' | 'lastIndex'>;
  readonly log: LogReader;
  /**
   * The result of `raft.hasReady()`. If true, the core's log may differ from the store, and the log is not
   * checked.
   */
  readonly hasReady: boolean;
  /**
   * State that would survive a power cut now, if known; the log store may be newer. By default, sent messages
   * show what must be durable.
   */
  readonly durable?: HardState;
}

/** Formats a node for reports: `n1 (leader, term 3, life 1)`. */
export function describeNode({ id, life, status }: NodeObservation): string {
  return `${id} (${status.role}, term ${status.term}, life ${life})`;
}

/** Identifies an entry: two entries at the same index are equal if both fields are. */
export interface EntryFingerprint {
  readonly term: number;
  /** 32-bit hash of kind and data. */
  readonly hash: number;
}

export interface LogChange {
  /** First index that is new or was read again; after the last index if there is none. */
  readonly from: number;
  /** First index whose entry was removed or replaced; `undefined` if the log only grew or was compacted. */
  readonly replacedFrom: number | undefined;
}

const CONFIGURATION_SEED = 0x5eed;

/**
 * The last known content of a node's log. `update` reads only new entries: backwards from the end to the
 * first known one. Logs that agree on an index and term are equal before it (§5.3). `reread` reads the whole
 * log, to detect changes made by the storage itself.
 */
export class LogRecord {
  #first = 1;
  #prints: EntryFingerprint[] = [];
  #termBefore: number | undefined = 0;
  #configurations: number[] = [];
  /** Data of the last entry. If the store returns the same object, it need not be hashed again. */
  #lastData: Uint8Array | undefined;

  /** First index in the log. */
  get first(): number {
    return this.#first;
  }

  get last(): number {
    return this.#first + this.#prints.length - 1;
  }

  /** Indexes of configuration entries, ascending. */
  get configurations(): readonly number[] {
    return this.#configurations;
  }

  print(at: number): EntryFingerprint | undefined {
    return this.#prints[at - this.#first];
  }

  /** Also works for the index before the first, if the log was compacted. */
  term(at: number): number | undefined {
    return at === this.#first - 1 ? this.#termBefore : this.print(at)?.term;
  }

  update(log: LogReader): LogChange {
    const first = log.firstIndex();
    const last = log.lastIndex();
    if (first < this.#first) return this.reread(log);
    let same = Math.min(last, this.last);
    while (same >= first && !this.#isUnchanged(log, same)) same--;
    const kept = Math.max(same, first - 1);
    const replacedFrom = kept < this.last ? kept + 1 : undefined;
    if (first > this.#first) {
      this.#prints.splice(0, first - this.#first);
      this.#first = first;
      this.#configurations = this.#configurations.filter((at) => at >= first);
      this.#termBefore = log.term(toIndex(first - 1));
    }
    this.#replace(kept + 1, kept < last ? log.entries(toIndex(kept + 1), toIndex(last + 1), Infinity) : []);
    return { from: kept + 1, replacedFrom };
  }

  #isUnchanged(log: LogReader, at: number): boolean {
    const print = this.print(at);
    if (log.term(toIndex(at)) !== print?.term) return false;
    const [entry] = log.entries(toIndex(at), toIndex(at + 1), Infinity);
    if (entry === undefined || entry.data === this.#lastData) return entry !== undefined;
    return isSame(createFingerprint(entry), print);
  }

  reread(log: LogReader): LogChange {
    const before = { first: this.#first, last: this.last, prints: this.#prints };
    this.#first = log.firstIndex();
    this.#prints = [];
    this.#configurations = [];
    this.#termBefore = log.term(toIndex(this.#first - 1));
    const last = log.lastIndex();
    if (last >= this.#first) {
      this.#replace(this.#first, log.entries(toIndex(this.#first), toIndex(last + 1), Infinity));
    }
    let at = Math.max(this.#first, before.first);
    while (at <= before.last && isSame(this.print(at), before.prints[at - before.first])) at++;
    return { from: this.#first, replacedFrom: at <= before.last ? at : undefined };
  }

  #replace(from: number, entries: readonly Entry[]): void {
    if (entries.length > 0 || from <= this.last) this.#lastData = entries.at(-1)?.data;
    this.#prints.length = Math.max(0, from - this.#first);
    while ((this.#configurations.at(-1) ?? 0) >= from) this.#configurations.pop();
    for (const entry of entries) {
      this.#prints.push(createFingerprint(entry));
      if (entry.kind === 'configuration') this.#configurations.push(entry.index);
    }
  }
}

export function isSame(left: EntryFingerprint | undefined, right: EntryFingerprint | undefined): boolean {
  return left?.term === right?.term && left?.hash === right?.hash;
}

function createFingerprint({ data, kind, term }: Entry): EntryFingerprint {
  return { term, hash: kind === 'configuration' ? hash32(data, CONFIGURATION_SEED) : hash32(data) };
}

export interface CommittedEntry extends EntryFingerprint {
  /** The first node known to have committed the entry. */
  readonly node: string;
  /** That node's term at the time. The entry was committed in this term or an earlier one. */
  readonly inTerm: number;
}

/** All entries that any node has committed. */
export class CommittedLog {
  readonly #commitments = new Map<number, CommittedEntry>();
  #last = 0;

  /** The highest committed index; 0 if there is none. */
  get last(): number {
    return this.#last;
  }

  at(index: number): CommittedEntry | undefined {
    return this.#commitments.get(index);
  }

  /** Records an entry unless the index is known. */
  add(index: number, commitment: CommittedEntry): void {
    if (!this.#commitments.has(index)) this.#commitments.set(index, commitment);
    this.#last = Math.max(this.#last, index);
  }
}

interface NodeStep {
  readonly node: NodeObservation;
  /** The previous observation of the same node, possibly from an earlier process. */
  readonly before: NodeObservation | undefined;
  /** Whether the node's process was restarted since `before`. */
  readonly restarted: boolean;
}

/** A step after which the log store matches the core. `before` is the previous one of this kind. */
export interface LogStep extends NodeStep {
  /** The node's current log. */
  readonly log: LogRecord;
  readonly change: LogChange;
  /** Committed entries of the whole cluster. `committedEntries` adds those of this step. */
  readonly committed: CommittedLog;
}

/**
 * An invariant that must hold at every moment. Methods throw `FactBroken` on a violation. They must only
 * check what is new, because a run has millions of steps.
 */
export interface RaftInvariant {
  /** A node made a step. */
  stepped?(step: NodeStep): void;
  /** A node made a step, and its log store matches the core. */
  logged?(step: LogStep): void;
  /** A node passes a message to its network. */
  sent?(from: string, message: Message): void;
}
