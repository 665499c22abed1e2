import { type Configuration, type Index, toIndex, type NodeId } from './entry.js';
import type { InflightLimits } from './inflights.js';
import { Progress } from './progress.js';
import { jointCommitted, jointVoteResult, type VoteResult } from './quorum.js';

/**
 * The current configuration, the votes of an election, and a leader's view of each member. While joint, every
 * decision needs a majority of both halves.
 */
export class Tracker {
  #configuration: Configuration;
  #voters: ReadonlySet<NodeId>;
  /** The progress of every member, including this server. Empty unless this server is the leader. */
  readonly progress = new Map<NodeId, Progress>();
  readonly #votes = new Map<NodeId, boolean>();

  constructor(configuration: Configuration) {
    this.#configuration = configuration;
    this.#voters = getVoters(configuration);
  }

  get configuration(): Configuration {
    return this.#configuration;
  }

  /** All voters. While joint, those of both halves. */
  get voters(): ReadonlySet<NodeId> {
    return this.#voters;
  }

  isVoter(id: NodeId): boolean {
    return this.#voters.has(id);
  }

  /** Replaces the configuration. Keeps the progress of remaining members. */
  configure(configuration: Configuration): void {
    this.#configuration = configuration;
    this.#voters = getVoters(configuration);
  }

  resetVotes(): void {
    this.#votes.clear();
  }

  /** Records a vote. Only the first response of each voter counts. */
  recordVote(from: NodeId, granted: boolean): void {
    if (this.isVoter(from) && !this.#votes.has(from)) this.#votes.set(from, granted);
  }

  get voteResult(): VoteResult {
    return this.#voteResult((id) => this.#votes.get(id));
  }

  /**
   * Starts tracking all members when `self` becomes leader. Assumes at first that every log is complete up to
   * `next`.
   */
  resetProgress(self: NodeId, next: Index, limits: InflightLimits): void {
    this.progress.clear();
    for (const id of getMembers(this.#configuration)) {
      const progress = new Progress(next, limits);
      progress.recentlyActive = id === self;
      this.progress.set(id, progress);
    }
  }

  /**
   * Updates the tracked members after a configuration change: drops removed ones and probes new ones. A new
   * member counts as recently active, so that the leader does not step down before it can respond.
   *
   * @param next Where to probe a new member: the end of the log, so that the response shows how far it lags.
   */
  refreshProgress(next: Index, limits: InflightLimits): void {
    const members = getMembers(this.#configuration);
    for (const id of this.progress.keys()) if (!members.has(id)) this.progress.delete(id);
    for (const id of members) {
      if (this.progress.has(id)) continue;
      const progress = new Progress(next, limits);
      progress.recentlyActive = true;
      this.progress.set(id, progress);
    }
  }

  /** The highest index that a majority of each half has, durably (§5.3, §6). */
  get committed(): Index {
    return toIndex(this.#reached((id) => this.progress.get(id)?.match ?? 0));
  }

  /** The newest heartbeat round that a majority of each half has answered (thesis §6.4). */
  get provenReadSequence(): number {
    return this.#reached((id) => this.progress.get(id)?.readSequence ?? 0);
  }

  /** Whether a majority of each half has responded since the last call (thesis §6.2). */
  takeQuorumActive(self: NodeId): boolean {
    const isActive = this.isQuorum((id) => this.progress.get(id)?.recentlyActive === true);
    for (const [id, progress] of this.progress) progress.recentlyActive = id === self;
    return isActive;
  }

  /** Whether the selected servers include a majority of each half. */
  isQuorum(isSelected: (id: NodeId) => boolean): boolean {
    return this.#voteResult(isSelected) === 'won';
  }

  #reached(valueOf: (id: NodeId) => number): number {
    const { voters, votersOutgoing } = this.#configuration;
    return jointCommitted(voters.map(valueOf), votersOutgoing.map(valueOf));
  }

  #voteResult(voteOf: (id: NodeId) => boolean | undefined): VoteResult {
    const { voters, votersOutgoing } = this.#configuration;
    return jointVoteResult(voters.map(voteOf), votersOutgoing.map(voteOf));
  }
}

function getVoters({ voters, votersOutgoing }: Configuration): ReadonlySet<NodeId> {
  return new Set([...voters, ...votersOutgoing]);
}

/**
 * All members that receive entries. `learnersNext` is not added, because it is a subset of the outgoing
 * voters.
 */
export function getMembers(configuration: Configuration): ReadonlySet<NodeId> {
  const { learners, voters, votersOutgoing } = configuration;
  return new Set([...voters, ...votersOutgoing, ...learners]);
}
