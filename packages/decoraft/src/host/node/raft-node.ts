import {
  DecoraftError,
  getErrorMessage,
  hasCode,
  isOutOfService,
  ThrottledLogger,
} from '../../base/index.js';
import {
  encodeMembershipUpdate,
  encodeProposal,
  encodeTimestampedProposal,
  type MembershipUpdate,
  type Proposal,
} from '../../protocol/index.js';
import {
  type Configuration,
  type Message,
  NO_NODE,
  type NodeId,
  Raft,
  type RaftStatus,
  type ReadProof,
  type Ready,
  type SingleChange,
} from '../../raft/index.js';
import type { Account, Caller } from '../../rpc/index.js';
import type { Applied, Replica } from '../../state-machine/index.js';
import { createBackgroundYield } from '../common/background-yield.js';
import {
  createClosedError,
  createNotLeaderError,
  createUnknownOutcomeError,
  toProposalError,
} from '../common/errors.js';
import type { GroupState } from '../common/group-state.js';
import { LogClock } from '../common/log-clock.js';
import { getClusterFingerprint, getMemberIds, type MemberDirectory } from '../common/members.js';
import type { NodeState, NodeView } from '../common/node-view.js';
import type { SpaceGauge } from '../common/ports.js';
import { getElectionTimeoutMs } from '../common/settings.js';
import { MemberLocator } from '../members/member-locator.js';
import { MembershipChanger } from '../members/membership-changer.js';
import { queryMember } from '../members/supported-versions.js';
import { PeerMessenger } from '../peers/peers.js';
import { Quiescence } from '../peers/quiescence.js';
import type { AddressedMessage } from '../peers/raft-messages.js';
import { DivergenceChecker } from '../snapshots/divergence.js';
import { type SnapshotChunk, SnapshotTransfers } from '../snapshots/snapshot-transfer.js';
import { SnapshotScheduler } from '../snapshots/snapshots.js';
import { type ApplyListener, ApplyLoop } from './apply-loop.js';
import { EffectHandler } from './effects.js';
import { EventDelivery } from './event-delivery.js';
import { LeadershipTransfer } from './leadership-transfer.js';
import { LinearizableReads, type ReadCaller } from './linearizable-reads.js';
import { LogTimeAdvancer } from './log-time-advancer.js';
import { getRaftOptions, getReadsOptions, type RaftNodeOptions } from './node-options.js';
import { PendingProposals } from './pending-proposals.js';
import { ReadyLoop } from './ready-loop.js';

/** One Raft server of one group. `ready-loop.ts` drives its Raft core. */
export class RaftNode implements NodeView {
  readonly id: NodeId;
  readonly disk: number;
  readonly address: string;
  readonly locator: MemberLocator;
  readonly events: EventDelivery;
  readonly membership: MembershipChanger;
  readonly logClock: LogClock;
  readonly #options: RaftNodeOptions;
  readonly #group: GroupState;
  readonly #raft: Raft;
  readonly #peers: PeerMessenger;
  readonly #proposals: PendingProposals;
  readonly #reads: LinearizableReads;
  readonly #applyLoop: ApplyLoop;
  readonly #snapshots: SnapshotScheduler;
  readonly #transfers: SnapshotTransfers;
  readonly #checker: DivergenceChecker;
  readonly #loop: ReadyLoop;
  readonly #timeAdvancer: LogTimeAdvancer;
  readonly #leadershipTransfer: LeadershipTransfer;
  readonly #quiescence: Quiescence | undefined;
  #state: NodeState;
  #leaveTicker: (() => void) | undefined;
  #stopped = false;
  /** Monotonic time at which this node started or last had a leader. */
  #leaderLostMs: number;
  #leaderlessTicks = 0;

  constructor(options: RaftNodeOptions) {
    const { group, log, ports, service, settings, shared } = options;
    const { channels, clock, logger } = ports;
    this.#options = options;
    this.id = options.id;
    this.disk = options.disk;
    this.address = options.address;
    this.#group = group;
    this.#leaderLostMs = clock.monotonicMs();
    this.#state = { role: 'follower', leader: NO_NODE, term: log.hardState().term };

    // The options of each part declare which of these it uses.
    const electionTimeoutMs = getElectionTimeoutMs(settings);
    const raft = new Raft(getRaftOptions(options));
    const inputs = {
      node: this,
      raft,
      service,
      settings,
      electionTimeoutMs,
      ports,
      clock,
      logger,
      log,
      group,
    };
    const common = {
      ...inputs,
      turnSoon: () => this.#loop.turnSoon(),
      input: (act: () => void) => this.#loop.input(act),
      proposeOwn: (proposal: Proposal) => this.proposeOwn(proposal),
      addSender: <Sent extends Message>(message: Sent) => this.#addSender(message),
      yieldToEventLoop: () => new Promise<void>((resolve) => ports.soon(resolve)),
    };
    const fail = (error: unknown): void => this.#fail(error);
    const { connections, quiescence: coordinator } = shared;

    // Commands, reads and messages.
    this.#raft = raft;
    this.#proposals = new PendingProposals(settings);
    this.#reads = new LinearizableReads({ ...common, ...getReadsOptions(options) });
    this.#peers = new PeerMessenger({ ...common, channels, connections });
    this.events = new EventDelivery(group.replica, ports.soon, new ThrottledLogger(logger, clock));

    // The replicated state.
    const background = { ...common, yieldToEventLoop: createBackgroundYield(clock, common.yieldToEventLoop) };
    this.#checker = new DivergenceChecker(background);
    this.#transfers = new SnapshotTransfers({
      ...common,
      step: (message) => this.step(message),
      reportSnapshot: (to, outcome) => this.#loop.input(() => raft.reportSnapshot(to, outcome)),
      maxBytes: settings.maxSnapshotBytes,
      chunkTimeoutMs: 4 * electionTimeoutMs,
    });
    const parts = {
      proposals: this.#proposals,
      reads: this.#reads,
      events: this.events,
      checker: this.#checker,
      transfers: this.#transfers,
    };
    this.#snapshots = new SnapshotScheduler({
      ...options,
      ...background,
      ...parts,
      whenBetweenEntries: () => this.#applyLoop.whenBetweenEntries(),
      onFatal: fail,
    });
    this.#applyLoop = new ApplyLoop({ ...common, ...parts, listener: this.#createApplyListener() });

    // The loop that drives all of them.
    this.#quiescence = coordinator && new Quiescence({ ...common, coordinator });
    this.#loop = new ReadyLoop(options, {
      ...parts,
      raft,
      peers: this.#peers,
      applyLoop: this.#applyLoop,
      quiescence: this.#quiescence,
      updateState: (ready) => this.#updateState(ready),
      fail,
    });

    // Time and members.
    this.logClock = new LogClock(this, clock, logger);
    this.#timeAdvancer = new LogTimeAdvancer({ ...common, logClock: this.logClock });
    this.#leadershipTransfer = new LeadershipTransfer(raft, clock, 2 * electionTimeoutMs);
    this.membership = new MembershipChanger({
      ...common,
      change: (changes, update) => this.#change(changes, update),
      propose: (data) => this.#propose(data),
      nextApplied: () => this.#nextApplied(),
      probeMember: (id) => this.probeMember(id),
    });
    this.locator = new MemberLocator({
      ...options,
      node: this,
      membership: this.membership,
      moveMember: (id, address) => this.#moveMember(id, address),
    });
  }

  get state(): NodeState {
    return this.#state;
  }

  get replica(): Replica {
    return this.#group.replica;
  }

  get members(): MemberDirectory {
    return this.#group.members;
  }

  get voters(): readonly NodeId[] {
    return this.#group.configuration.voters;
  }

  get isLeader(): boolean {
    return this.#state.role === 'leader';
  }

  /** Milliseconds for which this node has had no leader; 0 while it has one. */
  get leaderlessMs(): number {
    return this.#state.leader ? 0 : this.#options.ports.clock.monotonicMs() - this.#leaderLostMs;
  }

  /** Whether the group is quiescent on this node: idle, and without messages of its own. */
  get isQuiescent(): boolean {
    return this.#raft.isQuiescent;
  }

  /** Whether this node has no leader, and must let other groups find theirs first. */
  get awaitsTurn(): boolean {
    const { service, shared } = this.#options;
    return !this.#state.leader && !this.#stopped && shared.pacer?.hasTurn(service) === false;
  }

  get cluster(): number {
    const { clusterId, joinedClusterId } = this.#options;
    return getClusterFingerprint(joinedClusterId ?? (this.members.clusterId || clusterId));
  }

  get leaderAddress(): string | undefined {
    return this.isLeader ? this.address : this.members.findAddress(this.#state.leader);
  }

  status(): RaftStatus {
    return this.#raft.status();
  }

  start(): void {
    this.#setMembers(this.#group.configuration);
    this.#quiescence?.start();
    this.#options.shared.connections.onStopped(this.#options.service, (address) =>
      this.#peerStopped(address),
    );
    this.#leaveTicker = this.#options.shared.ticker.join({
      tick: (count, at) => this.#tick(count, at),
      paused: (durationMs) => this.#paused(durationMs),
    });
    this.#maybeCampaign();
    this.#loop.turnSoon();
  }

  /**
   * Stops immediately. Rejects pending reads with `why`, or with `Unavailable` if it is omitted. The caller
   * must close the log.
   */
  stop(why?: DecoraftError): void {
    if (this.#stopped) return;
    this.#stopped = true;
    this.#loop.stop();
    this.#leaveTicker?.();
    this.#quiescence?.stop();
    this.#peers.close();
    this.#applyLoop.stop();
    this.#checker.stop();
    this.#transfers.cancelAll();
    void this.#snapshots.cancel();
    const closed = createUnknownOutcomeError('the node was closed', 'Unavailable');
    this.#proposals.abandon(closed);
    this.#reads.close(why ?? closed);
    this.#enter({ role: 'follower', leader: NO_NODE, term: this.#state.term });
  }

  /** Handles a message of another node. */
  step(message: Message): void {
    this.#loop.input(() => this.#raft.step(message));
  }

  /**
   * Appends an entry on the leader, with the current time of {@link LogClock}; resolves when it has been
   * applied here.
   *
   * Rejects with `NotLeader`, `Overloaded` or `Unavailable`; `mayHaveHappened` says whether the entry may be
   * in a log.
   */
  proposeStamped(proposal: Uint8Array, caller?: Caller): Promise<Applied> {
    return this.#propose(
      encodeTimestampedProposal(this.logClock.now(), proposal, caller?.principal),
      caller?.account,
    );
  }

  /** {@link proposeStamped} for a proposal made by the leader itself. */
  proposeOwn(proposal: Proposal): Promise<Applied> {
    return this.proposeStamped(encodeProposal(proposal));
  }

  /**
   * Transfers leadership to `to`, by default to the most up-to-date voter. Resolves when this node no longer
   * leads.
   */
  async transferLeadership(to?: string): Promise<void> {
    if (this.#stopped) throw createClosedError();
    const ended = this.#leadershipTransfer.begin(to && (this.members.findByName(to)?.id ?? to));
    this.#loop.turnSoon();
    await ended;
  }

  /**
   * Resolves when this node has applied everything acknowledged to any client before the call (thesis §6.4).
   */
  linearize(proof: ReadProof = 'round', caller?: ReadCaller): Promise<void> {
    return this.#reads.linearize(proof, caller);
  }

  /**
   * Returns the applied index of another member; `undefined` without a response within two election timeouts.
   */
  async probeMember(id: string): Promise<number | undefined> {
    return (await queryMember(this, id, this.#options))?.appliedIndex;
  }

  /** Number of commands and other entries that a restart would replay now. */
  get replayLength(): number {
    return this.#snapshots.replayLength;
  }

  get isTakingSnapshot(): boolean {
    return this.#snapshots.isTaking;
  }

  /** The size that a snapshot would have. */
  readonly snapshotGauge: SpaceGauge = {
    read: () => ({ measuredBytes: this.#group.snapshotBytes, maxBytes: this.#snapshots.maxBytes }),
    measure: async () => {
      await this.#applyLoop.whenBetweenEntries();
      await this.#applyLoop.whenRestored();
      if (!this.#stopped) await this.#snapshots.measure();
    },
  };

  /** Takes a snapshot with all entries applied so far. @returns Its index; 0 if there are none. */
  async takeSnapshot(): Promise<number> {
    const { appliedIndex } = this.replica;
    for (;;) {
      if (this.#stopped) throw createClosedError();
      await this.#applyLoop.whenRestored();
      // It may join a snapshot of an earlier state.
      const index = await this.#snapshots.take();
      if (index >= appliedIndex) return index;
    }
  }

  /**
   * Resolves when the restore of a snapshot has finished; `undefined` if none is in progress. The state must
   * not be read until then.
   */
  whenRestored(): Promise<void> | undefined {
    return this.#applyLoop.whenRestored();
  }

  /**
   * Stores a chunk of the leader's snapshot. After the last chunk, passes the snapshot to the Raft core.
   *
   * @returns The number of bytes stored so far.
   * @throws DecoraftError `NotLeader` for a chunk from an earlier term, `InvalidArgument`, `Unavailable`,
   *   `DiskFull`
   */
  async receiveSnapshot(chunk: SnapshotChunk): Promise<number> {
    if (this.#stopped) throw createClosedError();
    try {
      return await this.#transfers.receive(chunk);
    } catch (thrown) {
      if (hasCode(thrown, 'DiskFailed')) this.#fail(thrown);
      throw DecoraftError.from(thrown);
    }
  }

  /** @param account Pays for the time that applying the entry takes. */
  #propose(data: Uint8Array, account?: Account): Promise<Applied> {
    if (this.#stopped) return Promise.reject(createClosedError());
    const startsBatch = !this.#proposals.hasQueued;
    const applied = this.#proposals.add(data, account);
    this.#options.meters.proposed(applied, startsBatch);
    this.#loop.turnSoon();
    return applied;
  }

  /**
   * Changes the configuration on the leader (§6). Resolves when the change is in effect here and a joint
   * configuration, if it needed one, has been left again.
   *
   * Rejects like {@link proposeStamped}, and with `Overloaded` while another change is in progress. If the
   * change removes this node, another voter takes over first and this rejects with `NotLeader`; repeat the
   * change there.
   */
  async #change(changes: readonly SingleChange[], update: MembershipUpdate): Promise<void> {
    if (this.#stopped) throw createClosedError();
    if (changes.some(({ id, kind }) => kind === 'remove' && id === this.id))
      await this.#handOverBeforeRemoval();
    const change = { transition: 'auto', changes, context: encodeMembershipUpdate(update) } as const;
    const result = this.#raft.proposeConfigurationChange(change);
    if (!result.ok) throw toProposalError(result.reason);
    this.#loop.turnSoon();
    await this.#proposals.wait(result.index, result.term);
    while (this.status().configuration.votersOutgoing.length > 0) await this.#nextApplied();
  }

  /**
   * Avoids an election timeout without a leader after this node removes itself. If no voter takes over, the
   * removal continues.
   */
  async #handOverBeforeRemoval(): Promise<void> {
    try {
      await this.transferLeadership();
    } catch (thrown) {
      const { logger } = this.#options.ports;
      const reason = getErrorMessage(thrown);
      logger.log('warn', 'leadership transfer failed; removing this node while it leads', { reason });
      return;
    }
    throw createNotLeaderError(this);
  }

  #addSender<Sent extends Message>(message: Sent): AddressedMessage & { readonly message: Sent } {
    const { address: senderAddress, cluster, disk } = this;
    return { cluster, disk, senderAddress, clocks: this.logClock.read(), message };
  }

  #nextApplied(): Promise<void> {
    return this.#reads.waitApplied(this.replica.appliedIndex + 1);
  }

  #createApplyListener(): ApplyListener {
    const fail = (error: unknown): void => this.#fail(error);
    const effects = new EffectHandler(this.#options, {
      node: this,
      checker: this.#checker,
      snapshots: this.#snapshots,
      fail,
    });
    return {
      configurationApplied: (configuration) => {
        this.#options.onConfiguration(configuration);
        // Closes the connections to removed members, which have been notified by now.
        this.#setMembers(configuration);
        this.#maybeCampaign();
      },
      entriesApplied: (bytes, batchedCommands) => {
        this.#snapshots.applied(bytes, batchedCommands);
        this.#checker.maybePropose();
        this.#options.onApplied?.();
        // The core may have more entries to apply.
        this.#loop.turnSoon();
      },
      handleEffects: (applied) => effects.handle(applied),
      beforeRestore: () => this.#snapshots.cancel(),
      fail,
    };
  }

  #setMembers(configuration: Configuration): void {
    const ids = getMemberIds(configuration);
    this.#snapshots.setMembers(ids);
    this.#peers.setMembers(ids);
  }

  #moveMember(id: string, address: string): void {
    this.members.move(id, address);
    this.#peers.setMembers(getMemberIds(this.#group.configuration));
  }

  /** Starts an election if this node is the only voter: there is no other leader to wait for. */
  #maybeCampaign(): void {
    const { voters, votersOutgoing } = this.#group.configuration;
    const isOnlyVoter = voters.length === 1 && voters[0] === this.id && votersOutgoing.length === 0;
    if (isOnlyVoter && this.#state.role === 'follower') this.#loop.input(() => this.#raft.campaign());
  }

  /**
   * Only a leader catches up on missed ticks: its lease must not outlast the election timeouts of its
   * followers.
   */
  #tick(count: number, at: number | undefined): void {
    // A quiescent core ignores ticks, but pending reads still need them.
    if (this.isQuiescent && !this.#reads.isWaiting) return this.#timeAdvancer.maybeAdvance();
    // No election starts within the first ticks, so a turn is not spent on waiting for them.
    this.#leaderlessTicks = this.#state.leader ? 0 : this.#leaderlessTicks + 1;
    const mayCampaign = this.#leaderlessTicks >= this.#options.settings.electionTicks;
    if (mayCampaign && !this.#reads.isWaiting && this.awaitsTurn) return;
    this.#loop.input(() => {
      for (let remaining = this.isLeader ? count : 1; remaining > 0; remaining--) {
        this.#raft.tick(at === undefined ? undefined : at - remaining + 1);
      }
      this.#reads.tick();
    });
    if (this.isLeader) this.#snapshots.tick();
    this.#timeAdvancer.maybeAdvance();
  }

  #peerStopped(address: string): void {
    const { leader } = this.#state;
    if (address === this.leaderAddress) this.#loop.input(() => this.#raft.reportStopped(leader));
  }

  #paused(durationMs: number): void {
    this.#options.ports.logger.log('warn', 'the process was paused', { durationMs: Math.round(durationMs) });
    this.#loop.input(() => this.#raft.paused());
  }

  #updateState({ hardState, softState }: Ready): void {
    this.#enter({
      role: softState?.role ?? this.#state.role,
      leader: softState?.leader ?? this.#state.leader,
      term: hardState?.term ?? this.#state.term,
    });
  }

  #enter(next: NodeState): void {
    const before = this.#state;
    if (next.role === before.role && next.leader === before.leader && next.term === before.term) return;
    this.#state = next;
    if (next.leader) this.#options.meters.leaderFound(next.term);
    else if (before.leader) this.#leaderLostMs = this.#options.ports.clock.monotonicMs();
    if (next.leader) this.#options.shared.pacer?.leave(this.#options.service);
    if (before.role === 'leader' && next.role !== 'leader') this.#resign();
    this.#reads.abandon();
    this.events.setLeading(next.role === 'leader');
    this.#options.onState(next, before);
  }

  #resign(): void {
    this.#proposals.abandon();
    this.#transfers.cancelAll();
    this.#leadershipTransfer.resigned();
  }

  /** Stops this node after a fatal error. */
  #fail(error: unknown): void {
    if (this.#stopped) return;
    this.stop(isOutOfService(error) ? DecoraftError.from(error) : undefined);
    this.#options.onFatal(error);
  }
}
