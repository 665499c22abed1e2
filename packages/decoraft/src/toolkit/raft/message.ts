import type { Entry, Index, NodeId, Term } from './entry.js';
import type { SnapshotMetadata } from './log-store.js';
import type { ReadProof } from './state.js';

/** Fields that all messages between servers have. */
interface Envelope {
  readonly from: NodeId;
  readonly to: NodeId;
  /** The sender's term; in a pre-vote request, the term that it would campaign for (thesis §9.6). */
  readonly term: Term;
}

/** RequestVote RPC (§5.2). */
export interface VoteRequest extends Envelope {
  readonly kind: 'vote-request';
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  /** The leader requested this election, so its lease does not block the vote (thesis §3.10). */
  readonly transfer: boolean;
  /**
   * The sender's priority, from 0 to 255. A voter with a higher priority votes only for a strictly newer log.
   */
  readonly priority: number;
}

/**
 * The last entry that the sender knows to be committed. A receiver that has the same entry may commit up to
 * it. This way a rejected candidate learns that the configuration changed, and which voters to contact
 * instead.
 */
interface CommitHint {
  readonly commit: Index;
  readonly commitTerm: Term;
}

export interface VoteResponse extends Envelope, CommitHint {
  readonly kind: 'vote-response';
  readonly granted: boolean;
  /** The voter's priority if it rejects the candidate and should lead instead; otherwise 0. */
  readonly priority: number;
}

/** Asks whether the receiver would grant a vote. Changes no state on either side (thesis §9.6). */
export interface PreVoteRequest extends Envelope {
  readonly kind: 'pre-vote-request';
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  /** As in a {@link VoteRequest}. */
  readonly priority: number;
}

export interface PreVoteResponse extends Envelope, CommitHint {
  readonly kind: 'pre-vote-response';
  readonly granted: boolean;
}

/** AppendEntries RPC (§5.3). */
export interface AppendRequest extends Envelope {
  readonly kind: 'append-request';
  readonly previousIndex: Index;
  readonly previousTerm: Term;
  readonly entries: readonly Entry[];
  readonly commit: Index;
}

export type AppendResponse = AppendAccepted | AppendRejected;

export interface AppendAccepted extends Envelope {
  readonly kind: 'append-response';
  readonly rejected: false;
  /** The follower's log matches the leader's up to this index, durably. */
  readonly matchIndex: Index;
}

export interface AppendRejected extends Envelope {
  readonly kind: 'append-response';
  readonly rejected: true;
  /** The `previousIndex` that did not match. */
  readonly rejectedIndex: Index;
  /** The position to probe next, and the term found there. Skips whole terms (§5.3, last paragraph). */
  readonly hintIndex: Index;
  readonly hintTerm: Term;
}

/**
 * An AppendEntries without entries. Maintains the leader's authority and confirms pending reads (thesis
 * §6.4).
 */
export interface Heartbeat extends Envelope {
  readonly kind: 'heartbeat';
  /** Never above the receiver's acknowledged index. */
  readonly commit: Index;
  /** The term of the entry at `commit`; 0 if the leader has compacted that entry. */
  readonly commitTerm: Term;
  /** The newest read round or lease round that the response will confirm; 0 for none. */
  readonly readSequence: number;
}

export interface HeartbeatResponse extends Envelope {
  readonly kind: 'heartbeat-response';
  readonly readSequence: number;
}

/** Sent by a follower to get the index at which a read is linearizable (thesis §6.4). */
export interface ReadIndexRequest extends Envelope {
  readonly kind: 'read-index-request';
  /** The follower's id for the read, returned unchanged in the response. */
  readonly context: number;
  readonly proof: ReadProof;
}

export interface ReadIndexResponse extends Envelope {
  readonly kind: 'read-index-response';
  readonly context: number;
  readonly index: Index;
}

/**
 * InstallSnapshot RPC (§7), for a receiver that needs entries which the leader has compacted. The receiver
 * responds with an {@link AppendResponse} once the snapshot is durable. The drivers transfer the data
 * separately, and the sending driver calls `reportSnapshot` with the outcome.
 */
export interface InstallSnapshotRequest extends Envelope {
  readonly kind: 'install-snapshot-request';
  readonly snapshot: SnapshotMetadata;
}

/** Sent by a leader that transfers leadership: the receiver starts an election immediately (thesis §3.10). */
export interface TimeoutNow extends Envelope {
  readonly kind: 'timeout-now';
}

/** Forwards a request to transfer leadership to `transferee` from a follower to its leader (thesis §3.10). */
export interface TransferRequest extends Envelope {
  readonly kind: 'transfer-request';
  readonly transferee: NodeId;
}

/** Any message between servers. */
export type Message =
  | VoteRequest
  | VoteResponse
  | PreVoteRequest
  | PreVoteResponse
  | AppendRequest
  | AppendResponse
  | Heartbeat
  | HeartbeatResponse
  | ReadIndexRequest
  | ReadIndexResponse
  | InstallSnapshotRequest
  | TimeoutNow
  | TransferRequest;
