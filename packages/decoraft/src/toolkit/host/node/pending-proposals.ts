import { type Clock, createRefusal, type DecoraftError, SequenceMap } from '../../base/index.js';
import type { Raft } from '../../raft/index.js';
import type { Applied } from '../../state-machine/index.js';
import { createUnknownOutcomeError, toProposalError } from '../common/errors.js';
import type { GroupMeters } from '../common/group-meters.js';
import type { HostSettings } from '../common/settings.js';

export interface TimedApplied extends Applied {
  /** The time that this node took to apply the entry. Absent if the entry only repeats commands. */
  readonly durationMs?: number;
}

interface PendingProposalsOptions {
  readonly settings: Pick<HostSettings, 'maxPendingProposals' | 'maxPendingProposalBytes'>;
  readonly meters: GroupMeters;
  readonly clock: Clock;
}

interface PendingProposal {
  /** 0 while it is queued. */
  term: number;
  readonly bytes: number;
  readonly sinceMs: number;
  readonly deferred: PromiseWithResolvers<TimedApplied>;
}

/**
 * Additional capacity for the node's own proposals, beyond what `admission-controller.ts` admits from
 * clients. Client load must not block maintenance, and maintenance must not grow without a limit.
 */
const MAX_OWN_COUNT = 1_024;
const MAX_OWN_BYTES = 8 * 1024 * 1024;

/** Names each field, because V8 does not optimise a spread with a further property. */
function addDuration(
  { effects, index, notices, outcome, replies, term }: Applied,
  durationMs: number,
): TimedApplied {
  return { index, term, outcome, replies, effects, notices, durationMs };
}

/**
 * Proposals of this node until they are applied: first queued for the next batch, then pending at their log
 * index. Only the apply loop resolves them.
 */
export class PendingProposals {
  readonly #meters: GroupMeters;
  readonly #clock: Clock;
  readonly #maxCount: number;
  readonly #maxBytes: number;
  #pending = new SequenceMap<PendingProposal>();
  readonly #queue: PendingProposal[] = [];
  /** The encoded data of each proposal in `#queue`. */
  readonly #queuedData: Uint8Array[] = [];
  /** Total bytes of queued and pending proposals. */
  #bytes = 0;

  constructor({ clock, meters, settings }: PendingProposalsOptions) {
    this.#meters = meters;
    this.#clock = clock;
    this.#maxCount = settings.maxPendingProposals + MAX_OWN_COUNT;
    this.#maxBytes = settings.maxPendingProposalBytes + MAX_OWN_BYTES;
  }

  get hasQueued(): boolean {
    return this.#queue.length > 0;
  }

  /** Rejects with `NotLeader` or `Overloaded`; `data.appended` says whether the entry may be in a log. */
  add(data: Uint8Array): Promise<TimedApplied> {
    const count = this.#queue.length + this.#pending.size;
    if (count > 0 && (count >= this.#maxCount || this.#bytes + data.length > this.#maxBytes)) {
      const message = `${count} proposals of ${this.#bytes} bytes are pending on this node; retry later`;
      this.#meters.failedProposals++;
      return Promise.reject(createRefusal('Overloaded', message));
    }
    const proposal = this.#create(0, data.length);
    this.#queue.push(proposal);
    this.#queuedData.push(data);
    return proposal.deferred.promise;
  }

  flush(raft: Raft): void {
    const result = raft.propose(this.#queuedData.splice(0));
    if (!result.ok) return this.#reject(this.#queue.splice(0), toProposalError(result.reason));
    let index: number = result.firstIndex;
    for (const proposal of this.#queue.splice(0)) {
      proposal.term = result.term;
      this.#pending.set(index++, proposal);
    }
  }

  /** Resolves when an entry that the core has already appended is applied. */
  wait(index: number, term: number): Promise<Applied> {
    const proposal = this.#create(term, 0);
    this.#pending.set(index, proposal);
    return proposal.deferred.promise;
  }

  /** Rejects proposals up to `index`, whose entries a snapshot has replaced: their outcome is unknown. */
  coveredBySnapshot(index: number): void {
    const message = 'a snapshot from another leader replaced the entry, so its outcome is unknown';
    while (this.#pending.firstKey <= index)
      this.#reject([this.#pending.take(this.#pending.firstKey)!], createUnknownOutcomeError(message));
  }

  /** Resolves the proposal pending at `index`, or rejects it if another leader's entry took its place. */
  settle(index: number, term: number, applied: Applied | undefined, durationMs = 0): void {
    const pending = this.#pending.take(index);
    if (!pending) return;
    if (applied && pending.term === term) {
      this.#meters.commitDuration.record(this.#clock.monotonicMs() - pending.sinceMs);
      this.#release(pending).resolve(applied.index === index ? addDuration(applied, durationMs) : applied);
    } else {
      const message = `another leader's entry replaced this one at index ${index}; retry`;
      this.#reject([pending], createRefusal('NotLeader', message));
    }
  }

  /** Rejects all proposals after a loss of leadership. The next leader may still apply the pending ones. */
  abandon(
    error = createUnknownOutcomeError(
      'this node lost leadership before the entry was committed, so its outcome is unknown',
    ),
  ): void {
    this.#reject(this.#queue.splice(0), createRefusal('NotLeader', 'this node lost leadership'));
    this.#reject(this.#pending.values(), error);
    this.#queuedData.length = 0;
    this.#pending = new SequenceMap();
  }

  #create(term: number, bytes: number): PendingProposal {
    this.#bytes += bytes;
    this.#meters.pendingProposals++;
    return { term, bytes, sinceMs: this.#clock.monotonicMs(), deferred: Promise.withResolvers() };
  }

  #release({ bytes, deferred }: PendingProposal): PromiseWithResolvers<TimedApplied> {
    this.#bytes -= bytes;
    this.#meters.pendingProposals--;
    return deferred;
  }

  #reject(proposals: readonly PendingProposal[], error: DecoraftError): void {
    this.#meters.failedProposals += proposals.length;
    for (const proposal of proposals) this.#release(proposal).reject(error);
  }
}
