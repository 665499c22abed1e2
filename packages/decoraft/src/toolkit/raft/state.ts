import type { Logger, Random } from '../base/index.js';
import {
  type Entry,
  type HardState,
  type Index,
  toIndex,
  NO_NODE,
  type NodeId,
  type Term,
  toTerm,
} from './entry.js';
import { Inflights } from './inflights.js';
import { RaftLog } from './log.js';
import type { Message, PreVoteRequest } from './message.js';
import type { RaftOptions, RaftSettings } from './options.js';
import type { ReadState, Ready, Role, SoftState } from './ready.js';
import { Tracker } from './tracker.js';

/**
 * How a read confirms that this leader has not been replaced. `round`: messages that a quorum has sent after the
 * read arrived, usually in a round of heartbeats. `lease`: the leader's lease, or `round` if there is no lease.
 */
export type ReadProof = 'round' | 'lease';

/** A read that is not confirmed yet. */
export interface PendingRead {
  /** The caller's id for the read, returned unchanged. */
  readonly context: number;
  /** This server or a follower. */
  readonly from: NodeId;
  readonly proof: ReadProof;
}

/** Reads that one round of heartbeats confirms together (thesis §6.4). */
interface ReadRound {
  /** Increases with every round of this server. */
  readonly sequence: number;
  /**
   * The commit index when the round started, which covers every write committed before these reads arrived.
   */
  readonly index: Index;
  readonly reads: readonly PendingRead[];
}

/** A round of heartbeats that may extend the lease. */
interface LeaseRound {
  readonly sequence: number;
  /** When it was sent, in `leaderTicks`. */
  readonly sentAt: number;
}

/** A ready that was taken and is not durable yet. */
interface OutstandingReady {
  readonly ready: Ready;
  /** The term of the server's vote for itself in this ready; 0 for none. */
  readonly ownVote: Term;
}

/** The turns in which voters try to replace a leader that has stopped; see `failover.ts`. */
interface Failover {
  /** The term of that leader. */
  readonly term: Term;
  readonly order: readonly NodeId[];
  /** Ticks since the first turn. */
  ticks: number;
}

/** The complete state of one server. Handlers receive and modify it. */
export interface RaftState {
  readonly id: NodeId;
  readonly settings: RaftSettings;
  readonly log: RaftLog;
  readonly tracker: Tracker;
  readonly random: Random;
  readonly logger: Logger;

  /** The latest term that this server has seen (§5.1). Never decreases. */
  term: Term;
  /**
   * The candidate that received this server's vote in `term`; `NO_NODE` for none. A vote never changes within
   * a term.
   */
  vote: NodeId;
  role: Role;
  /** `NO_NODE` if unknown. */
  leader: NodeId;
  /**
   * Ticks since the last message from the leader, or since this server granted a vote or started an election.
   * On a leader: ticks since the last quorum check.
   */
  electionElapsed: number;
  /**
   * The election timeout in ticks, redrawn on every change of role or term (§5.2); see
   * {@link drawElectionTimeout}.
   */
  electionTimeout: number;
  /** Elections in which this server was a candidate since it last followed a leader. */
  candidacies: number;
  /** `undefined` unless the driver has recently reported that the leader has stopped. */
  failover: Failover | undefined;
  /** The latest pre-vote request received, whether or not it was answered. */
  lastPreVoteRequest: PreVoteRequest | undefined;

  /**
   * The commit index of the last heartbeat if this log lacks that entry; otherwise 0. See `divergence.ts`.
   */
  missingIndex: Index;
  /** On a leader: ticks since its last heartbeat. */
  heartbeatElapsed: number;
  /** On a leader: whether the next ready sends heartbeats to all members. */
  heartbeatIsDue: boolean;
  /** On a leader: the index of its first entry. Entries from here on belong to its term. */
  termStartIndex: Index;
  /**
   * On a leader: rejects configuration changes until this index is applied. At first the first entry of its
   * term, because earlier entries may contain a predecessor's change (raft-dev 2015, thesis §4.1); later its
   * latest change.
   */
  pendingConfigurationIndex: Index;
  /** Committed configuration changes that were handed out and are not applied yet, oldest first. */
  readonly unappliedChanges: Entry[];
  /** On a leader: the target of a leadership transfer in progress; `NO_NODE` for none. */
  leadTransferee: NodeId;
  /**
   * On a follower: the leader requested an election. It starts once all committed configuration changes are
   * applied.
   */
  mustCampaign: boolean;
  /** Whether the driver prefers any other leader: see `Raft.deferCampaigns`. */
  defersCampaigns: boolean;
  /** See `Raft.reportBacklog`. */
  hasBacklog: boolean;
  /** On a leader: it sent a `timeout-now` in this term, so its leases are void for the rest of the term. */
  leaseRevoked: boolean;
  /**
   * On a candidate or leader: the highest-priority voter that rejected it because of priority.
   * `NO_PREFERENCE` if there is none, or once leadership was transferred to it.
   */
  preferredLeader: PreferredLeader;
  /** On a leader: ticks since its election. */
  leaderTicks: number;
  /** On a leader with lease reads: recent rounds of heartbeats that may still carry a lease, oldest first. */
  leaseRounds: LeaseRound[];
  /**
   * With lease reads: remaining ticks in which this server grants no votes, except during a leadership
   * transfer. A leader may rely on this server's latest heartbeat response, even one sent just before a
   * restart.
   */
  voteSuppressionTicks: number;
  /** On a leader: its uncommitted proposals. */
  readonly uncommitted: Inflights;
  /** On a leader: reads that are not assigned to a round yet. */
  waitingReads: PendingRead[];
  /** On a leader: rounds that no majority has answered yet, oldest first. */
  readRounds: ReadRound[];
  /** Sequence number of the newest round. Continues across terms. */
  readSequence: number;
  /** Rounds started for reads since this server was created. */
  readRoundsBegun: number;

  /** For the next ready: messages to send immediately. */
  messages: Message[];
  /** For the next ready: messages to send once it is durable. */
  responses: Message[];
  readStates: ReadState[];
  /** For the next ready: the term of this server's vote for itself, which counts once durable; 0 for none. */
  ownVote: Term;
  /** State as reported by the latest readies, to detect changes. */
  reportedSoftState: SoftState;
  reportedHardState: HardState;
  /** Oldest first. */
  readonly outstanding: OutstandingReady[];
}

interface PreferredLeader {
  readonly id: NodeId;
  readonly priority: number;
}

export const NO_PREFERENCE: PreferredLeader = { id: NO_NODE, priority: 0 };

export function createState(options: RaftOptions, settings: RaftSettings, logger: Logger): RaftState {
  const { configuration, hardState, id, random } = options;
  const applied = options.applied ?? toIndex(options.log.firstIndex() - 1);
  // The commit index on disk is only a hint; applied entries were committed.
  const committed = toIndex(Math.max(hardState.commit, applied));
  const { maxCommittedBytes } = settings;
  const unbounded = { maxMessages: Number.POSITIVE_INFINITY, maxBytes: Number.POSITIVE_INFINITY };
  const state: RaftState = {
    id,
    settings,
    log: new RaftLog({ store: options.log, committed, applied, maxCommittedBytes }),
    tracker: new Tracker(configuration),
    random,
    logger,
    term: hardState.term,
    vote: hardState.vote,
    role: 'follower',
    leader: NO_NODE,
    electionElapsed: 0,
    electionTimeout: 0,
    candidacies: 0,
    failover: undefined,
    lastPreVoteRequest: undefined,
    missingIndex: toIndex(0),
    heartbeatElapsed: 0,
    heartbeatIsDue: false,
    termStartIndex: toIndex(0),
    pendingConfigurationIndex: toIndex(0),
    unappliedChanges: [],
    leadTransferee: NO_NODE,
    mustCampaign: false,
    defersCampaigns: false,
    hasBacklog: false,
    leaseRevoked: false,
    preferredLeader: NO_PREFERENCE,
    leaderTicks: 0,
    leaseRounds: [],
    voteSuppressionTicks: settings.readOnlyOption === 'lease' ? settings.electionTicks : 0,
    uncommitted: new Inflights(unbounded),
    waitingReads: [],
    readRounds: [],
    readSequence: 0,
    readRoundsBegun: 0,
    messages: [],
    responses: [],
    readStates: [],
    ownVote: toTerm(0),
    reportedSoftState: { role: 'follower', leader: NO_NODE },
    reportedHardState: hardState,
    outstanding: [],
  };
  drawElectionTimeout(state);
  return state;
}

/**
 * Draws a timeout from [electionTicks, 2 × electionTicks). Each further election without a winner doubles
 * both limits, up to four times the original. Otherwise, if messages take about as long as an election
 * timeout, as on machines with too little CPU, servers would start new elections before the votes of the
 * previous one arrive.
 */
export function drawElectionTimeout(state: RaftState): void {
  const { candidacies, random, settings } = state;
  const ticks = settings.electionTicks * 2 ** Math.min(Math.max(candidacies - 1, 0), 2);
  state.electionTimeout = ticks + Math.floor(random() * ticks);
}

/** The common fields of a message from this server, in its current term. */
export function createEnvelope(
  state: RaftState,
  to: NodeId,
): { readonly from: NodeId; readonly to: NodeId; readonly term: Term } {
  return { from: state.id, to, term: state.term };
}

/** All other voters. While joint, those of both halves. */
export function otherVoters({ id, tracker }: RaftState): readonly NodeId[] {
  return [...tracker.voters].filter((voter) => voter !== id);
}
