import { createDeferred, createRefusal, type Deferred, SequenceMap } from '../../base/index.js';
import type { Raft } from '../../raft/index.js';
import type { Applied } from '../../state-machine/index.js';
import { createUnknownOutcomeError, toProposalError } from '../common/errors.js';
import type { HostSettings } from '../common/settings.js';

type ProposalLimits = Pick<HostSettings, 'maxPendingProposals' | 'maxPendingProposalBytes'>;

interface PendingProposal {
  readonly term: number;
  readonly bytes: number;
  readonly deferred: Deferred<Applied>;
}

/**
 * Additional capacity for the node's own proposals, beyond what `admission-controller.ts` admits from
 * clients. Client load must not block maintenance, and maintenance must not grow without a limit.
 */
const MAX_OWN_COUNT = 1_024;
const MAX_OWN_BYTES = 8 * 1024 * 1024;

interface QueuedProposal {
  readonly data: Uint8Array;
  readonly deferred: Deferred<Applied>;
}

/**
 * Proposals of this node until they are applied: first queued for the next batch, then pending at their log
 * index. Only the apply loop resolves them.
 */
export class PendingProposals {
  readonly #maxCount: number;
  readonly #maxBytes: number;
  #pending = new SequenceMap<PendingProposal>();
  #queue: QueuedProposal[] = [];
  /** Total bytes of queued and pending proposals. */
  #bytes = 0;

  constructor({ maxPendingProposalBytes, maxPendingProposals }: ProposalLimits) {
    this.#maxCount = maxPendingProposals + MAX_OWN_COUNT;
    this.#maxBytes = maxPendingProposalBytes + MAX_OWN_BYTES;
  }

  get hasQueued(): boolean {
    return this.#queue.length > 0;
  }

  /**
   * Queues a proposal. Rejects with `NotLeader` or `Overloaded`; `data.appended` says whether the entry may
   * be in a log.
   */
  add(data: Uint8Array): Promise<Applied> {
    const count = this.#queue.length + this.#pending.size;
    if (count > 0 && (count >= this.#maxCount || this.#bytes + data.length > this.#maxBytes)) {
      const message = `${count} proposals of ${this.#bytes} bytes are pending on this node; retry later`;
      return Promise.reject(createRefusal('Overloaded', message));
    }
    this.#bytes += data.length;
    const deferred = createDeferred<Applied>();
    this.#queue.push({ data, deferred });
    return deferred.promise;
  }

  /** Proposes all queued proposals to the core in one batch. */
  flush(raft: Raft): void {
    const queue = this.#queue;
    this.#queue = [];
    const result = raft.propose(queue.map(({ data }) => data));
    if (!result.ok) {
      const error = toProposalError(result.reason);
      for (const { data, deferred } of queue) {
        this.#bytes -= data.length;
        deferred.reject(error);
      }
      return;
    }
    for (const [offset, { data, deferred }] of queue.entries()) {
      this.#pending.set(result.firstIndex + offset, {
        term: result.term,
        bytes: data.length,
        deferred,
      });
    }
  }

  /** Resolves when an entry that the core has already appended is applied. */
  wait(index: number, term: number): Promise<Applied> {
    const deferred = createDeferred<Applied>();
    this.#pending.set(index, { term, bytes: 0, deferred });
    return deferred.promise;
  }

  /**
   * Rejects proposals up to `index` after a snapshot has replaced their entries: their outcome is unknown.
   */
  coveredBySnapshot(index: number): void {
    for (const [at, { bytes, deferred }] of this.#pending) {
      if (at > index) continue;
      this.#pending.take(at);
      this.#bytes -= bytes;
      deferred.reject(
        createUnknownOutcomeError(
          'a snapshot from another leader replaced the entry, so its outcome is unknown',
        ),
      );
    }
  }

  /** Resolves the proposal pending at `index`, or rejects it if another leader's entry took its place. */
  settle(index: number, term: number, applied: Applied | undefined): void {
    const pending = this.#pending.take(index);
    if (!pending) return;
    this.#bytes -= pending.bytes;
    if (applied && pending.term === term) pending.deferred.resolve(applied);
    else
      pending.deferred.reject(
        createRefusal('NotLeader', `another leader's entry replaced this one at index ${index}; retry`),
      );
  }

  /**
   * Rejects all proposals after a loss of leadership. The next leader may or may not apply the pending ones.
   */
  abandon(
    error = createUnknownOutcomeError(
      'this node lost leadership before the entry was committed, so its outcome is unknown',
    ),
  ): void {
    for (const { deferred } of this.#queue)
      deferred.reject(createRefusal('NotLeader', 'this node lost leadership'));
    for (const { deferred } of this.#pending.values()) deferred.reject(error);
    this.#queue = [];
    this.#pending = new SequenceMap();
    this.#bytes = 0;
  }
}
