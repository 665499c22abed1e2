import type { Configuration, HardState, Index, NodeId, Term } from './entry.js';
import type { Progress, ProgressState } from './progress.js';
import type { SoftState } from './ready.js';
import type { RaftState } from './state.js';

/**
 * On success, the proposals have consecutive indexes from `firstIndex` on. They are committed once entries
 * with these indexes and this term are handed out to apply. Otherwise, the reason for the rejection:
 *
 * - `NotLeader`: propose to the leader.
 * - `Overloaded`: retry later.
 * - `TransferInProgress`: propose to the next leader.
 */
export type ProposeResult =
  | { readonly ok: true; readonly term: Term; readonly firstIndex: Index }
  | { readonly ok: false; readonly reason: ProposeRefusal };

export type ProposeRefusal = 'NotLeader' | 'Overloaded' | 'TransferInProgress';

/**
 * As {@link ProposeResult}, with more reasons:
 *
 * - `ConfigurationChangePending`: another change may be in the log and not applied yet; retry later.
 * - `Joint`: the configuration is joint and can only be left.
 * - `NotJoint`: the configuration is not joint, so it cannot be left.
 */
export type ConfigurationChangeResult =
  | { readonly ok: true; readonly term: Term; readonly index: Index }
  | { readonly ok: false; readonly reason: ConfigurationChangeRefusal };

export type ConfigurationChangeRefusal = ProposeRefusal | 'ConfigurationChangePending' | 'Joint' | 'NotJoint';

/**
 * Whether a leadership transfer started, or was forwarded to the leader. Transferring to the leader itself
 * succeeds and cancels a transfer in progress.
 *
 * - `NotLeader`: this server does not know a leader.
 * - `NotVoter`: only a voter can become leader.
 */
export type TransferResult =
  | { readonly ok: true }
  | { readonly ok: false; readonly reason: 'NotLeader' | 'NotVoter' };

/** A leader's view of one member. The leader itself has one, too. */
export interface PeerStatus {
  readonly id: NodeId;
  readonly state: ProgressState;
  /** The last index up to which its log matches the leader's, durably. */
  readonly match: Index;
  /** The index of the next entry to send. */
  readonly next: Index;
  readonly isLearner: boolean;
  /** Only heartbeats are sent until it responds. */
  readonly isPaused: boolean;
  /** Whether it has responded since the last quorum check. Always true for the leader itself. */
  readonly recentlyActive: boolean;
  readonly inflightMessages: number;
  readonly inflightBytes: number;
  /** The index of the snapshot being sent; 0 for none. */
  readonly pendingSnapshot: Index;
}

export interface RaftStatus extends SoftState, HardState {
  readonly id: NodeId;
  readonly applied: Index;
  readonly firstIndex: Index;
  readonly lastIndex: Index;
  /** The configuration as of `applied`, or of a snapshot from the leader that is not applied yet. */
  readonly configuration: Configuration;
  /** On a leader: the target of a leadership transfer in progress; `NO_NODE` for none. */
  readonly leadTransferee: NodeId;
  /** Heartbeat rounds that this server has started for reads since it was created. */
  readonly readRounds: number;
  /** Empty unless this server is the leader. */
  readonly progress: readonly PeerStatus[];
}

export function getStatus(state: RaftState): RaftStatus {
  const { id, leader, log, role, term, tracker, vote } = state;
  return {
    id,
    role,
    leader,
    term,
    vote,
    commit: log.committed,
    applied: log.applied,
    firstIndex: log.firstIndex,
    lastIndex: log.lastIndex,
    configuration: tracker.configuration,
    leadTransferee: state.leadTransferee,
    readRounds: state.readRoundsBegun,
    progress: Array.from(tracker.progress, ([peer, progress]) => peerStatus(state, peer, progress)),
  };
}

function peerStatus({ tracker }: RaftState, id: NodeId, progress: Progress): PeerStatus {
  const { inflights, isPaused, match, next, pendingSnapshot, recentlyActive, state } = progress;
  return {
    id,
    state,
    match,
    next,
    isLearner: tracker.configuration.learners.includes(id),
    isPaused,
    recentlyActive,
    inflightMessages: inflights.count,
    inflightBytes: inflights.bytes,
    pendingSnapshot,
  };
}
