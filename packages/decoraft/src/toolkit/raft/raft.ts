import { noopLogger, unreachable } from '../base/index.js';
import { advanceApplied, proposeConfigurationChange } from './configuration.js';
import type { ConfigurationChange } from './configuration-change.js';
import {
  campaignOnRequest,
  handlePreVoteRequest,
  handlePreVoteResponse,
  handleVoteRequest,
  handleVoteResponse,
  tickElection,
} from './election.js';
import { type Index, NO_NODE, type NodeId } from './entry.js';
import { observePreVoteRequest, reportStopped, tickFailover } from './failover.js';
import { handleAppendRequest, handleInstallSnapshotRequest } from './follower.js';
import { handleHeartbeat, handleHeartbeatResponse, tickHeartbeat } from './heartbeat.js';
import {
  forgetLeader,
  handleTimeoutNow,
  handleTransferRequest,
  transferLeadership,
} from './leadership-transfer.js';
import { startVoteSuppression } from './lease.js';
import type { Message } from './message.js';
import { type RaftOptions, resolveRaftSettings } from './options.js';
import { advance, hasReady, takeReady } from './outbox.js';
import { propose } from './proposals.js';
import {
  findConfirmedIndex,
  handleReadIndexRequest,
  handleReadIndexResponse,
  readIndex,
  releaseConfirmedReads,
} from './reads.js';
import type { Ready } from './ready.js';
import { handleAppendResponse } from './replication.js';
import { becomeFollower, handlePause } from './roles.js';
import { reportSnapshot, reportUnreachable } from './snapshots.js';
import { createState, type RaftState, type ReadProof } from './state.js';
import {
  type ConfigurationChangeResult,
  getStatus,
  type ProposeResult,
  type RaftStatus,
  type TransferResult,
} from './status.js';
import { observeTerm } from './terms.js';

/**
 * One server of a Raft group as a deterministic object. Inputs go in; a {@link Ready} returns the resulting
 * work. This class only routes: the logic is in files named after the paper's sections.
 *
 * Methods throw {@link InvariantViolation} if a fact that the algorithm relies on does not hold: a leader
 * tries to replace a committed entry, the disk lost data, or the driver violates the order of {@link Ready}.
 * The driver must then stop this server.
 *
 * Terms and behaviour follow etcd's raft, with these differences:
 * - A new leader accepts a configuration change only after it has applied the first entry of its own term
 *   (raft-dev, 2015). An invalid change is rejected when proposed; etcd appends an empty entry instead, or
 *   panics when applying it.
 * - Entries are handed out to apply only once they are durable on this server, even if the driver waits for
 *   every write.
 * - Vote requests wait for the disk, as votes do; etcd sends them immediately.
 * - A snapshot is sent only to members of its configuration, because other servers would ignore it every
 *   time.
 * - A removed leader steps down when its removal is applied; in etcd this is optional.
 * - Leases start when a round is sent, end with a leadership transfer for the rest of the term, and are
 *   protected by servers that grant no votes right after their start (`lease.ts`); etcd relies on
 *   check-quorum alone.
 * - A request for a read index confirms its own read if its sender and the leader are a quorum, and learners
 *   receive no heartbeats for reads (`reads.ts`).
 * - A follower rejects proposals; forwarding them is left to the driver.
 * - There are no messages to storage threads: several readies may be outstanding instead.
 * - Candidates and heartbeats of an earlier term always receive a response, even without pre-vote and
 *   check-quorum (figure 2). Rejected votes carry the commit index (`terms.ts`).
 * - Append requests are created when a ready is taken, so that several inputs share one.
 * - `paused`, `deferCampaigns`, `reportBacklog`, `reportStopped` and priorities do not exist in etcd.
 */
export class Raft {
  readonly #state: RaftState;

  /** @throws DecoraftError `InvalidArgument`, naming the invalid option. */
  constructor(options: RaftOptions) {
    this.#state = createState(options, resolveRaftSettings(options), options.logger ?? noopLogger);
  }

  /**
   * Handles a message from another server. Accepts any sender: a joining server does not know the members
   * yet, and a removed server may still receive vote requests. Ignores messages addressed to other servers.
   */
  step(message: Message): void {
    const state = this.#state;
    if (message.to !== state.id || message.from === state.id) return;
    if (message.kind === 'pre-vote-request') observePreVoteRequest(state, message);
    if (observeTerm(state, message)) route(state, message);
  }

  /**
   * Advances time by one tick.
   *
   * @param at The driver's own tick count, if it runs several servers: their heartbeats are then sent on the
   *   same ticks, the multiples of `heartbeatTicks`. Without it, a leader counts from its last heartbeat.
   */
  tick(at?: number): void {
    if (this.#state.role === 'leader') tickHeartbeat(this.#state, at);
    else tickElection(this.#state);
    tickFailover(this.#state);
  }

  /**
   * Appends entries, all or none. Only the leader accepts proposals.
   *
   * @param data At least one item; each becomes an entry. Not copied: must not change afterwards.
   * @throws DecoraftError `InvalidArgument` if `data` is empty.
   */
  propose(data: readonly Uint8Array[]): ProposeResult {
    return propose(this.#state, data);
  }

  /**
   * Appends a configuration change on the leader, if none is pending. It takes effect on each server when
   * that server applies it (`applied`), as in etcd.
   *
   * @throws DecoraftError `InvalidArgument`, with the reason, if the current configuration does not allow the
   *   change.
   */
  proposeConfigurationChange(change: ConfigurationChange): ConfigurationChangeResult {
    return proposeConfigurationChange(this.#state, change);
  }

  /**
   * Requests the index at which a read is linearizable. The result is a read state with the same `context`,
   * in rare cases twice. It may never arrive, because messages can be lost and pending reads are dropped when
   * role or term change. The caller needs a timeout and retries with a new context.
   *
   * @param context The caller's id for this read. Must differ from those of all pending reads, including
   *   reads from before a restart: their responses may still arrive.
   * @param proof `lease` relies on the leader's lease, which is only as reliable as the clocks, and falls
   *   back to a round of heartbeats. Leases must be enabled (`readOnlyOption`).
   * @returns False if no leader is known, or if 4096 reads are already pending.
   */
  readIndex(context: number, proof: ReadProof = 'round'): boolean {
    return readIndex(this.#state, { context, proof });
  }

  /** The result of {@link readIndex} if it needs no message, because this leader is the only voter. */
  get ownReadIndex(): Index | undefined {
    return findConfirmedIndex(this.#state, this.#state.id);
  }

  /**
   * Starts an election immediately. Ignored on a leader, on a server that is not a voter or has unapplied
   * configuration changes, and, with lease reads, within an election timeout of hearing from a leader.
   */
  campaign(): void {
    campaignOnRequest(this.#state);
  }

  /**
   * While set, this server only campaigns after the others have had several election timeouts to do so. It must
   * campaign at last, because it may have the only log that can win. It votes as usual.
   */
  deferCampaigns(isDeferred: boolean): void {
    this.#state.defersCampaigns = isDeferred;
  }

  /** While set, this server could not serve soon. It lets the others campaign first, and has no priority. */
  reportBacklog(hasBacklog: boolean): void {
    this.#state.hasBacklog = hasBacklog;
  }

  /**
   * Transfers leadership to a voter once its log is complete (thesis §3.10). A follower forwards the request
   * to its leader. Cancelled after an election timeout; until then proposals are rejected with
   * `TransferInProgress`.
   */
  transferLeadership(transferee: NodeId): TransferResult {
    return transferLeadership(this.#state, transferee);
  }

  /**
   * Makes a follower forget its leader, so that it may vote for another server immediately. Ignored in other
   * roles and with lease reads.
   */
  forgetLeader(): void {
    forgetLeader(this.#state);
  }

  /**
   * Reports evidence that the process of this peer has ended. If it was the leader, an election starts
   * without an election timeout; see `failover.ts`. A wrong report is safe. Ignored with lease reads and
   * without pre-vote.
   */
  reportStopped(peer: NodeId): void {
    reportStopped(this.#state, peer);
  }

  /**
   * Reports that the process was suspended for longer than an election timeout, which its ticks do not
   * reflect. A leader steps down, unless it is the only voter; other servers restart their election timeout.
   */
  paused(): void {
    handlePause(this.#state);
  }

  /**
   * Reports that messages to this peer were lost. The leader probes the peer's log before it pipelines
   * requests again.
   */
  reportUnreachable(peer: NodeId): void {
    reportUnreachable(this.#state, peer);
  }

  /**
   * Reports the outcome of a snapshot transfer to this peer. Required: until then the peer receives nothing
   * else.
   */
  reportSnapshot(peer: NodeId, outcome: 'finished' | 'failed'): void {
    reportSnapshot(this.#state, peer, outcome);
  }

  /** Whether {@link Raft.ready} would return any work. */
  hasReady(): boolean {
    return hasReady(this.#state);
  }

  /** Takes all pending work. Several readies may be outstanding at once. */
  ready(): Ready {
    return takeReady(this.#state);
  }

  /**
   * Reports that the hard state and entries of this ready are durable. Call it once for each ready, in the
   * order in which they were taken, even if the ready had nothing to write.
   */
  advance(ready: Ready): void {
    advance(this.#state, ready);
  }

  /**
   * Reports that all committed entries up to `index` have been applied, or that the state machine was
   * restored from a snapshot at `index`. Configuration changes among these entries take effect now.
   *
   * @throws DecoraftError `Corrupted` if this release cannot decode a configuration entry.
   */
  applied(index: Index): void {
    advanceApplied(this.#state, index);
  }

  /**
   * The index up to which no other server needs entries from this one: on a leader, the shortest log of a
   * member.
   */
  get replicatedIndex(): Index {
    const { log, tracker } = this.#state;
    let index = log.lastIndex;
    for (const { match } of tracker.progress.values()) if (match < index) index = match;
    return index;
  }

  status(): RaftStatus {
    return getStatus(this.#state);
  }
}

function route(state: RaftState, message: Message): void {
  switch (message.kind) {
    case 'vote-request':
      return handleVoteRequest(state, message);
    case 'vote-response':
      return handleVoteResponse(state, message);
    case 'pre-vote-request':
      return handlePreVoteRequest(state, message);
    case 'pre-vote-response':
      return handlePreVoteResponse(state, message);
    case 'append-request':
      if (follow(state, message.from)) handleAppendRequest(state, message);
      return;
    case 'append-response':
      return handleAppendResponse(state, message);
    case 'heartbeat':
      if (follow(state, message.from)) handleHeartbeat(state, message);
      return;
    case 'heartbeat-response':
      handleHeartbeatResponse(state, message);
      return releaseConfirmedReads(state);
    case 'read-index-request':
      return handleReadIndexRequest(state, message);
    case 'read-index-response':
      return handleReadIndexResponse(state, message);
    case 'install-snapshot-request':
      if (follow(state, message.from)) handleInstallSnapshotRequest(state, message);
      return;
    case 'timeout-now':
      return handleTimeoutNow(state, message);
    case 'transfer-request':
      return handleTransferRequest(state, message);
    default:
      return unreachable(message);
  }
}

/**
 * Follows the sender of entries or heartbeats in the current term: it is the leader. Ends any election and
 * restarts the election timeout (§5.2).
 */
function follow(state: RaftState, leader: NodeId): boolean {
  if (state.role === 'leader') {
    // A voter lost its vote; see `divergence.ts`. Two leaders never follow each other, so only a new term
    // resolves this.
    state.logger.log('error', 'stepping down: another server leads in the same term', {
      term: state.term,
      leader,
    });
    becomeFollower(state, state.term, NO_NODE);
    return false;
  }
  if (state.role !== 'follower') becomeFollower(state, state.term, leader);
  state.leader = leader;
  state.candidacies = 0;
  state.electionElapsed = 0;
  startVoteSuppression(state);
  return true;
}
