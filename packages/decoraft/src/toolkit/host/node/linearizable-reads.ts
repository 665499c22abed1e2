import { createRefusal, DecoraftError } from '../../base/index.js';
import type { Raft, ReadProof, ReadState } from '../../raft/index.js';
import type { Replica } from '../../state-machine/index.js';

/** Reads that arrived together and share one confirmation. */
interface Batch {
  readonly proof: ReadProof;
  readonly confirmed: PromiseWithResolvers<number>;
  size: number;
  /** Contexts of the requests to the core. A response to any of them confirms the batch. */
  readonly contexts: number[];
  /** Ticks since the first request to the core. */
  ticks: number;
}

/** The caller of a read. False once it has cancelled, is disconnected, or its deadline has passed. */
export interface ReadCaller {
  readonly isAwaited: boolean;
}

interface WaitingForIndex {
  readonly index: number;
  readonly caller: ReadCaller | undefined;
  readonly deferred: PromiseWithResolvers<void>;
}

export interface LinearizableReadsOptions {
  readonly node: { readonly isLeader: boolean; readonly replica: Pick<Replica, 'appliedIndex'> };
  readonly raft: Pick<Raft, 'ownReadIndex' | 'readIndex'>;
  /** Schedules a turn, which calls {@link LinearizableReads.flush}. */
  readonly turnSoon: () => void;
  /** Throws while the state must not be read. */
  readonly assertUsable?: () => void;
  /** Maximum number of pending reads. */
  readonly limit: number;
  /** Ticks after which a request to the leader is repeated: it or its response may have been lost. */
  readonly retryTicks: number;
  /** Ticks after which unconfirmed reads fail. */
  readonly timeoutTicks: number;
  /**
   * First context for requests to the core. Random, because a late response to an earlier run of this server
   * would be too old for a new request.
   */
  readonly firstContext: number;
}

/**
 * Pending reads. Each first waits for a proof of leadership (thesis §6.4), then for the apply loop to reach
 * its index. All reads of one turn share one request.
 *
 * A leader passes each request to the core immediately, and the core confirms all requests of one heartbeat
 * round together. A follower has one request in flight and collects later reads for the next one.
 */
export class LinearizableReads {
  readonly #options: LinearizableReadsOptions;
  /** Batches not yet passed to the core, one for each kind of proof. */
  #queue: Batch[] = [];
  /** Batches passed to the core, by context. */
  readonly #requested = new Map<number, Batch>();
  #waiting: WaitingForIndex[] = [];
  #lastContext: number;
  #pending = 0;
  #closed: DecoraftError | undefined;
  #hasCaughtUp = false;

  constructor(options: LinearizableReadsOptions) {
    this.#options = options;
    this.#lastContext = options.firstContext;
  }

  /** Whether {@link tick} must be called, because a read is waiting for its confirmation or its index. */
  get isWaiting(): boolean {
    return this.#requested.size > 0 || this.#waiting.length > 0;
  }

  /**
   * Whether {@link linearize} has succeeded since this node has started. Until then its state may be of any age: it may
   * still be replaying its log, or lack all that was committed while it was down.
   */
  get hasCaughtUp(): boolean {
    return this.#hasCaughtUp;
  }

  /** Whether a read is linearizable without any wait. That is only possible on the only voter of a group. */
  get isLinearized(): boolean {
    const { node, raft } = this.#options;
    return !this.#closed && node.replica.appliedIndex >= (raft.ownReadIndex ?? Infinity);
  }

  get hasQueued(): boolean {
    return this.#queue.length > 0;
  }

  /**
   * Resolves when this node has applied everything acknowledged to any client before the call. Rejects with
   * `NoLeader`, `NotLeader` or `Overloaded`; with the error passed to {@link close} afterwards; with
   * `Cancelled` once `caller` has gone.
   */
  async linearize(proof: ReadProof = 'round', caller?: ReadCaller): Promise<void> {
    const confirmed = this.#readIndex(proof);
    this.#options.turnSoon();
    const index = await confirmed;
    // Most reads find their index applied, and then need no further microtask.
    if (this.#options.node.replica.appliedIndex >= index) this.#assertCapacity();
    else await this.waitApplied(index, caller);
    this.#hasCaughtUp = true;
  }

  /** Resolves when `index` has been applied here. Rejects with `Overloaded`, and like {@link linearize}. */
  async waitApplied(index: number, caller?: ReadCaller): Promise<void> {
    this.#assertCapacity();
    if (this.#options.node.replica.appliedIndex >= index) return;
    const deferred = Promise.withResolvers<void>();
    this.#waiting.push({ index, caller, deferred });
    this.#pending++;
    try {
      await deferred.promise;
    } finally {
      this.#pending--;
    }
  }

  #readIndex(proof: ReadProof): Promise<number> {
    this.#assertCapacity();
    let batch = this.#queue.find((queued) => queued.proof === proof);
    if (!batch) {
      batch = { proof, confirmed: Promise.withResolvers<number>(), size: 0, contexts: [], ticks: 0 };
      this.#queue.push(batch);
    }
    batch.size++;
    this.#pending++;
    return batch.confirmed.promise;
  }

  /** @throws DecoraftError If no more reads may be pending. */
  #assertCapacity(): void {
    if (this.#closed) throw this.#closed;
    this.#options.assertUsable?.();
    const { limit } = this.#options;
    if (this.#pending >= limit)
      throw createRefusal('Overloaded', `${limit} reads are pending on this node; retry later`);
  }

  /** Passes queued batches to the core. */
  flush(): void {
    const queue = this.#queue;
    this.#queue = [];
    for (const batch of queue) {
      if (!this.#options.node.isLeader && this.#hasRequested(batch.proof)) this.#queue.push(batch);
      else if (!this.#request(batch)) {
        this.#reject(batch, createRefusal('NoLeader', 'no leader is known to confirm the read; retry later'));
      }
    }
  }

  confirm(readStates: readonly ReadState[]): void {
    for (const { context, index } of readStates) {
      const batch = this.#requested.get(context);
      if (!batch) continue;
      this.#remove(batch);
      batch.confirmed.resolve(index);
    }
  }

  /**
   * Repeats unanswered requests to the leader, and rejects reads that have timed out or lost their caller.
   */
  tick(): void {
    this.#dropUnawaited();
    const { retryTicks, timeoutTicks } = this.#options;
    for (const batch of new Set(this.#requested.values())) {
      batch.ticks++;
      if (batch.ticks >= timeoutTicks) {
        this.#reject(batch, createRefusal('NoLeader', 'timed out while confirming leadership; retry'));
      } else if (!this.#options.node.isLeader && batch.ticks % retryTicks === 0) this.#request(batch);
    }
  }

  /**
   * A follower without a connection to its leader may never reach the index that the leader has confirmed.
   */
  #dropUnawaited(): void {
    const dropped = new Set(this.#waiting.filter(({ caller }) => caller?.isAwaited === false));
    if (dropped.size === 0) return;
    this.#waiting = this.#waiting.filter((waiting) => !dropped.has(waiting));
    for (const { deferred, index } of dropped) {
      deferred.reject(
        new DecoraftError('Cancelled', `the caller left before entry ${index} was applied here`),
      );
    }
  }

  /** Must be called after the apply loop has reached `applied`. */
  advance(applied: number): void {
    if (this.#waiting.length === 0) return;
    const due = this.#waiting.filter(({ index }) => index <= applied);
    if (due.length === 0) return;
    this.#waiting = this.#waiting.filter(({ index }) => index > applied);
    for (const { deferred } of due) deferred.resolve();
  }

  /** Rejects requested reads after a change of leader or term: their confirmations will never arrive. */
  abandon(
    error: DecoraftError = createRefusal(
      'NotLeader',
      'the leader changed while it was confirming the read; retry',
    ),
  ): void {
    for (const batch of new Set(this.#requested.values())) this.#reject(batch, error);
  }

  /** Rejects all current and future reads. */
  close(error: DecoraftError): void {
    this.#closed = error;
    this.rejectAll(error);
  }

  /** Rejects all current reads. */
  rejectAll(error: DecoraftError): void {
    this.abandon(error);
    for (const batch of this.#queue) this.#reject(batch, error);
    for (const { deferred } of this.#waiting) deferred.reject(error);
    this.#queue = [];
    this.#waiting = [];
  }

  #hasRequested(proof: ReadProof): boolean {
    for (const batch of this.#requested.values()) if (batch.proof === proof) return true;
    return false;
  }

  #request(batch: Batch): boolean {
    const context = ++this.#lastContext;
    if (!this.#options.raft.readIndex(context, batch.proof)) return false;
    batch.contexts.push(context);
    this.#requested.set(context, batch);
    return true;
  }

  #reject(batch: Batch, error: DecoraftError): void {
    this.#remove(batch);
    batch.confirmed.reject(error);
  }

  #remove({ contexts, size }: Batch): void {
    for (const context of contexts) this.#requested.delete(context);
    this.#pending -= size;
  }
}
