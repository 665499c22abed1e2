import { ThrottledLogger } from '../../base/index.js';
import { GROUP_METHOD, type Proposal } from '../../protocol/index.js';
import { type Message, NO_NODE, type NodeId, Raft, type RaftStatus } from '../../raft/index.js';
import { decodeValue, encodeValue } from '../../rpc/index.js';
import type { Replica } from '../../state-machine/index.js';
import { createBackgroundYield } from '../common/background-yield.js';
import { BootClock } from '../common/boot-clock.js';
import type { GroupState } from '../common/group-state.js';
import { LogClock } from '../common/log-clock.js';
import { getClusterFingerprint, getMemberIds, type MemberDirectory } from '../common/members.js';
import type { NodeState, NodeView } from '../common/node-view.js';
import { getElectionTimeoutMs } from '../common/settings.js';
import { Containment } from '../containment/containment.js';
import type { PromiseRequest, PromiseResponse } from '../containment/inquiry.js';
import { NodeHealth } from '../health/node-health.js';
import type { Successors } from '../health/successors.js';
import { MemberLocator } from '../members/member-locator.js';
import { MembershipChanger } from '../members/membership-changer.js';
import { callPeer } from '../peers/call-peer.js';
import { PeerMessenger } from '../peers/peers.js';
import type { AddressedMessage } from '../peers/raft-messages.js';
import { DivergenceChecker } from '../snapshots/divergence.js';
import { SnapshotReceiver, SnapshotSender } from '../snapshots/snapshot-transfer.js';
import { SnapshotScheduler } from '../snapshots/snapshots.js';
import { CopyGuard } from '../verification/copy-guard.js';
import { StateFetcher } from '../verification/state-fetcher.js';
import { Verification } from '../verification/verification.js';
import { ApplyLoop } from './apply-loop.js';
import { EffectHandler } from './effects.js';
import { EventDelivery } from './event-delivery.js';
import { Leadership } from './leadership.js';
import { LinearizableReads } from './linearizable-reads.js';
import { LogTimeAdvancer } from './log-time-advancer.js';
import { NodeDriver } from './node-driver.js';
import { getRaftOptions, getReadsOptions, type RaftNodeOptions } from './node-options.js';
import { NodeSnapshots } from './node-snapshots.js';
import { PendingProposals } from './pending-proposals.js';
import { Proposer } from './proposer.js';
import { ReadyLoop } from './ready-loop.js';
import type { GroupMeters } from '../common/group-meters.js';

/** One Raft server of one group: connects its parts, and is the view of the node that they share. */
export class RaftNode implements NodeView {
  readonly meters: GroupMeters;
  readonly id: NodeId;
  readonly disk: number;
  readonly address: string;
  readonly replica: Replica;
  readonly members: MemberDirectory;
  readonly driver: Pick<NodeDriver, 'fail' | 'start' | 'step' | 'stop'>;
  readonly leadership: Omit<Leadership, 'refresh' | 'stop' | 'update'>;
  readonly proposer: Pick<Proposer, 'flush' | 'proposeOwn' | 'proposeStamped' | 'userSpace'>;
  readonly reads: Pick<LinearizableReads, 'hasCaughtUp' | 'isLinearized' | 'linearize'>;
  readonly events: EventDelivery;
  readonly snapshots: NodeSnapshots;
  readonly membership: MembershipChanger;
  readonly locator: MemberLocator;
  readonly logClock: LogClock;
  readonly containment: Containment;
  readonly verification: Verification;
  readonly fetcher: Pick<StateFetcher, 'isRestoring' | 'progress'>;
  readonly checker: Pick<DivergenceChecker, 'compare' | 'compareRead'>;
  readonly copyGuard: CopyGuard;
  readonly health: NodeHealth;
  readonly #options: RaftNodeOptions;
  readonly #group: GroupState;
  readonly #raft: Raft;
  #cluster: { readonly id: string; readonly fingerprint: number } | undefined;

  constructor(options: RaftNodeOptions) {
    const { group, log, meters, ports, service, settings, shared } = options;
    const { channels, clock, logger } = ports;
    this.#options = options;
    this.id = options.id;
    this.disk = options.disk;
    this.address = options.address;
    this.#group = group;
    this.replica = group.replica;
    this.members = group.members;

    // The options of each part declare which of these it uses.
    const electionTimeoutMs = getElectionTimeoutMs(settings);
    const raft = (this.#raft = new Raft(getRaftOptions(options)));
    const common = {
      node: this,
      raft,
      service,
      settings,
      ports,
      log,
      group,
      meters,
      electionTimeoutMs,
      clock,
      logger,
      turnSoon: (): void => loop.turnSoon(),
      input: (act: () => void): void => loop.input(act),
      isStopped: (): boolean => driver.isStopped,
      fail: (error: unknown): void => driver.fail(error),
      hasDiverged: (): boolean => verification.hasDiverged,
      assertUsable: (): void => verification.assertUsable(),
      proposeOwn: (proposal: Proposal) => this.proposer.proposeOwn(proposal),
      addSender: <Sent extends Message>(message: Sent) => this.#addSender(message),
      yieldToEventLoop: () => new Promise<void>((resolve) => ports.soon(resolve)),
    };
    const { fail, hasDiverged, isStopped, turnSoon } = common;
    const { connections } = shared;

    // The supervision of calls.
    const containment = new Containment({
      ...common,
      sandbox: options.sandbox,
      requestPromise: (member, request) => this.#requestPromise(member, request),
      resume: (): void => applyLoop.resumeSoon(),
    });
    this.containment = containment;
    group.replica.calls.supervisor = containment;
    const verification: Verification = new Verification({
      ...common,
      containment,
      onDiverged: options.onDiverged,
      isRestoring: () => fetcher.isRestoring,
      onSwitchSkipped: () => fetcher.endPause(),
      onChange() {
        const refusal = verification.findRefusal();
        if (refusal) reads.rejectAll(refusal);
        leadership.refresh();
        loop.turnSoon();
        applyLoop.resumeSoon();
      },
    });
    this.verification = verification;

    // Commands, reads and messages.
    const leadership = (this.leadership = new Leadership(options, {
      raft,
      turnSoon,
      isStopped,
      getSuccessors: (): Successors => health.successors,
      hasDiverged,
      elected: (term) => containment.becameLeader(term),
      resigned: () => transfers.cancelAll(),
      changed(state, previous) {
        if (previous.role === 'leader' && state.role !== 'leader') proposals.abandon();
        reads.abandon();
        events.setLeading(state.role === 'leader');
        options.onState(state, previous);
      },
    }));
    const logClock = (this.logClock = new LogClock(this, new BootClock(clock, ports.readUptimeMs), logger));
    group.replica.readClock = () => logClock.now();
    const proposals = new PendingProposals(common);
    const reads = (this.reads = new LinearizableReads({ ...common, ...getReadsOptions(options) }));
    const nextApplied = (): Promise<void> => reads.waitApplied(group.replica.appliedIndex + 1);
    const proposer = new Proposer({ ...common, proposals, leadership, logClock, nextApplied, verification });
    this.proposer = proposer;
    this.meters = meters;
    const peers = new PeerMessenger({ ...common, channels, connections });
    const events = new EventDelivery(group.replica, ports, new ThrottledLogger(logger, clock));
    this.events = events;

    // The replicated state.
    const background = { ...common, yieldToEventLoop: createBackgroundYield(clock, common.yieldToEventLoop) };
    const isWell = (id: string): boolean => health.getCondition(id) === 'well';
    const checker = new DivergenceChecker({ ...background, verification, isWell });
    this.checker = checker;
    this.copyGuard = new CopyGuard({ ...common, checker, verification, isWell });
    const receiver = new SnapshotReceiver({ ...common, step: (message): void => driver.step(message) });
    const transfers = new SnapshotSender({
      ...common,
      reportSnapshot: (to, outcome): void => loop.input(() => raft.reportSnapshot(to, outcome)),
      approve: (index, recipient) => this.copyGuard.approve(index, recipient),
      replaceIfDamaged: () => this.snapshots.replaceIfDamaged(),
    });
    const scheduler: SnapshotScheduler = new SnapshotScheduler({
      ...options,
      ...background,
      rows: group.replica.rows,
      checker,
      transfers,
      whenBetweenEntries: () => applyLoop.whenBetweenEntries(),
      confirm: (index) => verification.confirm(index),
      onFatal: fail,
    });
    const effects = new EffectHandler(options, { node: this, checker, snapshots: scheduler });
    const applyLoop = new ApplyLoop({
      ...common,
      proposals,
      reads,
      events,
      containment,
      verification,
      soon: ports.soon,
      hasLeader: () => this.state.leader !== NO_NODE,
      listener: {
        configurationApplied: (configuration): void => driver.configurationApplied(configuration),
        entriesApplied: (bytes, batchedCommands, durationMs) => {
          scheduler.applied(bytes, batchedCommands, durationMs);
          ports.scheduler.recordOtherWork(durationMs);
          // The callers of the leader also wait for its followers.
          if (!this.isLeader) ports.scheduler.overruns.recordCall();
          checker.maybePropose();
          options.onApplied?.();
          // The core may have more entries to apply.
          turnSoon();
        },
        handleEffects(applied) {
          if (applied.some(({ kind }) => kind === 'machine-agreed')) containment.codeChanged();
          effects.handle(applied);
        },
        caughtUp: () => peers.repeatNotices(this.state.term),
        passedAhead() {
          driver.maybeCampaign();
          turnSoon();
        },
        beforeRestore: () => scheduler.cancel(),
        fail,
      },
    });
    this.snapshots = new NodeSnapshots({ ...background, scheduler, transfers, receiver, applyLoop });

    // The loop that drives all of them.
    const writeCounts = { begun: 0, finished: 0 };
    const health = new NodeHealth({
      ...common,
      writeCounts,
      pacer: shared.pacer,
      isDiskFull: options.isDiskFull,
      transfer: (to) => leadership.transfer(to, { force: true }),
    });
    this.health = health;
    const driven = { raft, peers, proposals, reads, applyLoop, transfers, receiver, writeCounts };
    const loop = new ReadyLoop(options, {
      ...driven,
      containment,
      updateState: (ready) => leadership.update(ready),
      fail,
    });
    const timeAdvancer = new LogTimeAdvancer({ ...common, logClock });
    const fetcher = new StateFetcher({
      ...common,
      verification,
      checker,
      receiver,
      hasServingLeader: () => health.hasServingLeader,
      restore: (snapshot) => applyLoop.replaceState(snapshot),
    });
    this.fetcher = fetcher;
    const parts = { ...driven, node: this, loop, leadership, scheduler, checker, timeAdvancer, containment };
    const driver = (this.driver = new NodeDriver(options, { ...parts, health, verification, fetcher }));

    // Members.
    this.membership = new MembershipChanger({
      ...common,
      change: (changes, update) => proposer.proposeChange(changes, update),
      propose: (data) => proposer.proposeData(data),
      nextApplied,
      probeMember: (id) => this.locator.probe(id),
    });
    this.locator = new MemberLocator({
      ...options,
      node: this,
      membership: this.membership,
      moveMember(id, address) {
        group.members.move(id, address);
        peers.setMembers(getMemberIds(group.configuration));
      },
    });
  }

  get state(): NodeState {
    return this.leadership.state;
  }

  get voters(): readonly NodeId[] {
    return this.#group.configuration.voters;
  }

  get isLeader(): boolean {
    return this.leadership.state.role === 'leader';
  }

  get isElected(): boolean {
    return this.leadership.isElected;
  }

  /** Whether this node leads, and all other voters that respond have probably diverged. */
  get hasOnlyState(): boolean {
    if (!this.isLeader || this.verification.report === undefined) return false;
    const conditions = this.voters.filter((id) => id !== this.id).map((id) => this.health.getCondition(id));
    return conditions.includes('sick') && !conditions.includes('well');
  }

  /** Whether this leader holds back due work, before a switch of code or a step of time: see `SwitchWait`, `LogTimeKeeper`. */
  get defersWork(): boolean {
    return this.#options.defersWork?.() ?? false;
  }

  get clusterId(): string {
    const { clusterId, joinedClusterId } = this.#options;
    return joinedClusterId ?? this.#group.nextClusterId ?? (this.members.clusterId || clusterId);
  }

  get cluster(): number {
    const id = this.clusterId;
    if (this.#cluster?.id !== id) this.#cluster = { id, fingerprint: getClusterFingerprint(id) };
    return this.#cluster.fingerprint;
  }

  get leaderAddress(): string | undefined {
    return this.isLeader ? this.address : this.members.findAddress(this.state.leader);
  }

  status(): RaftStatus {
    return this.#raft.status();
  }

  #addSender<Sent extends Message>(message: Sent): AddressedMessage & { readonly message: Sent } {
    const { address: senderAddress, cluster, disk } = this;
    // The leader has reached this node, and receives the rest with each response to a heartbeat.
    if (message.kind === 'append-response') return { cluster, disk, senderAddress: '', message };
    return {
      cluster,
      disk,
      senderAddress,
      clocks: this.logClock.read(),
      settled: this.containment.announcement,
      firstRun: this.verification.firstRun,
      health: this.health.report,
      message,
    };
  }

  async #requestPromise(member: string, request: PromiseRequest): Promise<PromiseResponse> {
    const { ports, service, settings } = this.#options;
    const { cluster, disk, id } = this;
    const response = await callPeer(ports, {
      address: this.members.findAddress(member) ?? '',
      service,
      method: GROUP_METHOD.promise,
      payload: encodeValue({ sender: { cluster, disk, id }, request }),
      timeoutMs: 2 * getElectionTimeoutMs(settings),
    });
    return decodeValue(response) as PromiseResponse;
  }
}
