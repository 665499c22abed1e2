import { DecoraftError, isOutOfService } from '../../base/index.js';
import type { Configuration, Message } from '../../raft/index.js';
import { createUnknownOutcomeError } from '../common/errors.js';
import { getMemberIds } from '../common/members.js';
import type { NodeView } from '../common/node-view.js';
import type { Containment } from '../containment/containment.js';
import type { NodeHealth } from '../health/node-health.js';
import type { DivergenceChecker } from '../snapshots/divergence.js';
import type { SnapshotScheduler } from '../snapshots/snapshots.js';
import type { StateFetcher } from '../verification/state-fetcher.js';
import type { Verification } from '../verification/verification.js';
import type { Leadership } from './leadership.js';
import type { LogTimeAdvancer } from './log-time-advancer.js';
import type { RaftNodeOptions } from './node-options.js';
import type { ReadyLoop, ReadyLoopParts } from './ready-loop.js';

interface NodeDriverParts extends Omit<ReadyLoopParts, 'fail' | 'updateState'> {
  readonly node: NodeView;
  readonly loop: ReadyLoop;
  readonly containment: Containment;
  readonly health: NodeHealth;
  readonly verification: Verification;
  readonly fetcher: StateFetcher;
  readonly leadership: Leadership;
  readonly scheduler: SnapshotScheduler;
  readonly checker: DivergenceChecker;
  readonly timeAdvancer: LogTimeAdvancer;
}

/** Passes ticks and messages to the Raft core, from the start of a node until it stops. */
export class NodeDriver {
  readonly #options: RaftNodeOptions;
  readonly #parts: NodeDriverParts;
  #leaveTicker: (() => void) | undefined;
  #stopped = false;
  #leaderlessTicks = 0;

  constructor(options: RaftNodeOptions, parts: NodeDriverParts) {
    this.#options = options;
    this.#parts = parts;
  }

  get isStopped(): boolean {
    return this.#stopped;
  }

  start(): void {
    this.#setMembers(this.#options.group.configuration);
    this.#options.shared.connections.onStopped(this.#options.service, (address) =>
      this.#peerStopped(address),
    );
    this.#leaveTicker = this.#options.shared.ticker.join({
      tick: (count, at) => this.#tick(count, at),
      paused: (durationMs) => this.#paused(durationMs),
    });
    this.maybeCampaign();
    this.#parts.loop.turnSoon();
  }

  /**
   * Stops immediately. Rejects pending reads with `why`, or with `Unavailable` if it is omitted. The caller
   * must close the log.
   */
  stop(why?: DecoraftError): void {
    const {
      applyLoop,
      checker,
      containment,
      leadership,
      loop,
      peers,
      proposals,
      reads,
      receiver,
      scheduler,
      transfers,
    } = this.#parts;
    if (this.#stopped) return;
    this.#stopped = true;
    loop.stop();
    this.#leaveTicker?.();
    peers.close();
    applyLoop.stop();
    containment.stop();
    checker.stop();
    this.#parts.verification.stop();
    this.#parts.fetcher.stop();
    transfers.cancelAll();
    receiver.cancel();
    void scheduler.cancel();
    const closed = createUnknownOutcomeError('the node was closed', 'Unavailable');
    proposals.abandon(closed);
    reads.close(why ?? closed);
    leadership.stop();
  }

  /** Stops this node after a fatal error. */
  fail(error: unknown): void {
    if (this.#stopped) return;
    this.stop(isOutOfService(error) ? DecoraftError.from(error) : undefined);
    this.#options.onFatal(error);
  }

  /** Handles a message of another node. */
  step(message: Message): void {
    this.#parts.loop.input(() => this.#parts.raft.step(message));
  }

  configurationApplied(configuration: Configuration): void {
    this.#options.onConfiguration(configuration);
    // Closes the connections to removed members, which have been notified by now.
    this.#setMembers(configuration);
    this.maybeCampaign();
  }

  #setMembers(configuration: Configuration): void {
    const ids = getMemberIds(configuration);
    this.#parts.scheduler.setMembers(ids);
    this.#parts.peers.setMembers(ids);
  }

  /** Starts an election if this node is the only voter: there is no other leader to wait for. */
  maybeCampaign(): void {
    const { loop, node, raft } = this.#parts;
    const { voters, votersOutgoing } = raft.status().configuration;
    const isOnlyVoter = voters.length === 1 && voters[0] === node.id && votersOutgoing.length === 0;
    if (isOnlyVoter && node.state.role === 'follower' && !node.isElected) loop.input(() => raft.campaign());
  }

  /**
   * Only a leader catches up on missed ticks: its lease must not outlast the election timeouts of its
   * followers.
   */
  #tick(count: number, at: number | undefined): void {
    const { applyLoop, leadership, loop, node, raft, reads, scheduler, timeAdvancer } = this.#parts;
    this.#parts.health.tick(count);
    this.#parts.verification.tick();
    this.#parts.checker.tick();
    this.#parts.fetcher.tick();
    if (applyLoop.isIdle) scheduler.maybeTakeDelayed();
    // No election starts within the first ticks, so a turn is not spent on waiting for them.
    this.#leaderlessTicks = node.state.leader ? 0 : this.#leaderlessTicks + 1;
    const mayCampaign = this.#leaderlessTicks >= this.#options.settings.electionTicks;
    if (mayCampaign && !reads.isWaiting && leadership.awaitsTurn) return;
    loop.input(() => {
      for (let remaining = node.isElected ? count : 1; remaining > 0; remaining--) {
        raft.tick(at === undefined ? undefined : at - remaining + 1);
      }
      reads.tick();
      applyLoop.tick();
    });
    if (node.isLeader) scheduler.tick();
    timeAdvancer.maybeAdvance();
  }

  #peerStopped(address: string): void {
    const { loop, node, raft } = this.#parts;
    const { leader } = node.state;
    if (address === node.leaderAddress) loop.input(() => raft.reportStopped(leader));
  }

  #paused(durationMs: number): void {
    this.#options.ports.logger.log('warn', 'the process was paused', { durationMs: Math.round(durationMs) });
    this.#parts.loop.input(() => this.#parts.raft.paused());
  }
}
