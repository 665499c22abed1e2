import { DecoraftError, sleep } from '../../base/index.js';
import { NO_NODE, nodeId, type Raft, type Ready } from '../../raft/index.js';
import { createClosedError } from '../common/errors.js';
import type { NodeState } from '../common/node-view.js';
import { getElectionTimeoutMs } from '../common/settings.js';
import type { Successors } from '../health/successors.js';
import type { RaftNodeOptions } from './node-options.js';

const OBSTACLES = {
  sick: 'its disk is full or slow, or it has diverged; choose another voter, or retry when it has recovered',
  'catching-up': 'it is catching up, and commands would wait for it; choose another voter, or retry later',
} as const;

interface LeadershipParts {
  readonly raft: Raft;
  readonly turnSoon: () => void;
  readonly isStopped: () => boolean;
  readonly getSuccessors: () => Successors;
  readonly hasDiverged: () => boolean;
  /** Called when Raft has made this node the leader. */
  readonly elected: (term: number) => void;
  /** Ends the work that only a leader can finish. Called before {@link changed}. */
  readonly resigned: () => void;
  /** Called after role, leader or term has changed. */
  readonly changed: (state: NodeState, previous: NodeState) => void;
}

/**
 * Tracks which node leads, and transfers the leadership of this one (thesis §3.10).
 *
 * A node that has diverged may have the only log that can win an election. It then replicates that log, but must not
 * act on its state. So it shows itself to all other parts as a follower without a leader.
 */
export class Leadership {
  readonly #options: RaftNodeOptions;
  readonly #parts: LeadershipParts;
  /** The callers that wait for a transfer. */
  readonly #waiting = new Set<PromiseWithResolvers<void>>();
  #state: NodeState;
  #raftState: NodeState;
  /** Monotonic time at which this node started or last had a leader. */
  #leaderLostMs: number;

  constructor(options: RaftNodeOptions, parts: LeadershipParts) {
    this.#options = options;
    this.#parts = parts;
    this.#leaderLostMs = options.ports.clock.monotonicMs();
    this.#state = { role: 'follower', leader: NO_NODE, term: options.log.hardState().term };
    this.#raftState = this.#state;
  }

  get state(): NodeState {
    return this.#state;
  }

  /** See `NodeView.isElected`. */
  get isElected(): boolean {
    return this.#raftState.role === 'leader';
  }

  /** Milliseconds for which this node has had no leader; 0 while it has one. */
  get leaderlessMs(): number {
    return this.#state.leader ? 0 : this.#options.ports.clock.monotonicMs() - this.#leaderLostMs;
  }

  /** Whether this node has no leader, and must let other groups find theirs first. */
  get awaitsTurn(): boolean {
    const { service, shared } = this.#options;
    return !this.#raftState.leader && !this.#parts.isStopped() && shared.pacer?.hasTurn(service) === false;
  }

  update({ hardState, softState }: Ready): void {
    if (!softState && (!hardState || hardState.term === this.#state.term)) return;
    this.#enter({
      role: softState?.role ?? this.#raftState.role,
      leader: softState?.leader ?? this.#raftState.leader,
      term: hardState?.term ?? this.#state.term,
    });
  }

  /** Makes a stopped node a follower without a leader. */
  stop(): void {
    this.#enter({ role: 'follower', leader: NO_NODE, term: this.#state.term });
  }

  /**
   * Transfers leadership to `to`, by default to the voter that can serve first. Resolves when this node no
   * longer leads.
   *
   * Rejects with `InvalidArgument` if the node cannot lead or, without `force`, is sick or does not catch up. Rejects
   * with `Unavailable` if it does not take over in time.
   */
  async transfer(to?: string, { force = false } = {}): Promise<void> {
    const named = to && (this.#options.group.members.findByName(to)?.id ?? to);
    const isChecked = named !== undefined && !force;
    if (isChecked && this.#parts.getSuccessors().getReadiness(named) === 'catching-up')
      await this.#untilCaughtUp(named);
    if (this.#parts.isStopped()) throw createClosedError();
    if (isChecked) this.#assertReady(named);
    const ended = this.#begin(named);
    this.#parts.turnSoon();
    await ended;
  }

  /** Must be called when this node has diverged or recovered. */
  refresh(): void {
    this.#enter(this.#raftState);
  }

  #enter(raftState: NodeState): void {
    const { role, term } = raftState;
    const wasElected = this.isElected;
    if (role === 'leader' && (!wasElected || term !== this.#raftState.term)) this.#parts.elected(term);
    this.#raftState = raftState;
    if (raftState.leader) this.#options.shared.pacer?.leave(this.#options.service);
    if (wasElected && role !== 'leader') this.#resign();
    const isHidden = role === 'leader' && this.#parts.hasDiverged();
    this.#show(isHidden ? { role: 'follower', leader: NO_NODE, term } : raftState);
  }

  #show(next: NodeState): void {
    const before = this.#state;
    if (next.role === before.role && next.leader === before.leader && next.term === before.term) return;
    this.#state = next;
    if (next.leader) this.#options.meters.leaderFound(next.term);
    else if (before.leader) this.#leaderLostMs = this.#options.ports.clock.monotonicMs();
    this.#parts.changed(next, before);
  }

  /** A node that has just started or joined is catching up for a moment, so this waits for up to an election timeout. */
  async #untilCaughtUp(id: string): Promise<void> {
    const { ports, settings } = this.#options;
    for (let ticks = 0; ticks < settings.electionTicks; ticks++) {
      if (this.#parts.getSuccessors().getReadiness(id) !== 'catching-up') return;
      await sleep(ports.clock, settings.tickMs);
    }
  }

  #assertReady(id: string): void {
    const readiness = this.#parts.getSuccessors().getReadiness(id);
    if (readiness === 'sick' || readiness === 'catching-up')
      throw new DecoraftError(
        'InvalidArgument',
        `${id} cannot be made leader, because ${OBSTACLES[readiness]}`,
      );
  }

  async #begin(to: string | undefined): Promise<void> {
    const { id, role } = this.#parts.raft.status();
    const transferee = to === undefined ? this.#parts.getSuccessors().list()[0]?.id : nodeId(to);
    if (transferee === undefined) {
      throw new DecoraftError('InvalidArgument', 'cannot transfer leadership: there is no other voter');
    }
    const result = this.#parts.raft.transferLeadership(transferee);
    if (!result.ok) {
      throw new DecoraftError('InvalidArgument', `${transferee} cannot be made leader: ${result.reason}`);
    }
    if (role === 'leader' && transferee !== id) await this.#untilResigned();
  }

  #resign(): void {
    this.#parts.resigned();
    for (const { resolve } of this.#waiting) resolve();
  }

  async #untilResigned(): Promise<void> {
    // The core has cancelled a transfer that takes longer.
    const limitMs = 2 * getElectionTimeoutMs(this.#options.settings);
    const ended = Promise.withResolvers<void>();
    this.#waiting.add(ended);
    const timer = this.#options.ports.clock.after(limitMs, () =>
      ended.reject(
        new DecoraftError('Unavailable', `leadership transfer timed out after ${limitMs} ms; retry`),
      ),
    );
    try {
      await ended.promise;
    } finally {
      timer.cancel();
      this.#waiting.delete(ended);
    }
  }
}
