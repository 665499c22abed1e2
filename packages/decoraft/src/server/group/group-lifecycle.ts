import {
  afterEventLoopTurn,
  createChildLogger,
  createDeferred,
  createMemoryTable,
  createRefusal,
  type CreateScratchTable,
  DecoraftError,
  emitSafely,
  type EventEmitter,
  getDetail,
  getErrorMessage,
  getErrorMessageWithoutCode,
  IS_LEADER,
  isOutOfService,
  PendingWaits,
  systemClock,
  systemRandom,
  type Timer,
} from '../../base/index.js';
import { CommandHistory } from '../../console/index.js';
import {
  BOOTSTRAP_TERM,
  type ConfiguredPeers,
  Discovery,
  Duties,
  addAccess,
  type GroupHost,
  GroupMeters,
  GroupService,
  assertCanReplay,
  GroupState,
  type HostPorts,
  type HostSettings,
  listMembers,
  LocalEventObservers,
  MemberDirectory,
  type NodeIdentity,
  type NodeState,
  type PendingUpgrade,
  RaftNode,
  type ReadCounts,
  resolveSettings,
  type SpaceUsage,
} from '../../host/index.js';
import {
  checkGroupLimits,
  checkMaxMessageBytes,
  CONFIGURATION_NAME,
  DEFAULT_GROUP,
  getNodeName,
  type GroupMember,
  groupServiceName,
  MASTER_NAME,
  toMemberId,
} from '../../protocol/index.js';
import { nodeId } from '../../raft/index.js';
import { decodeValue, encodeValue, type Method, serviceId } from '../../rpc/index.js';
import { Configuration, Master } from '../../service/standard/index.js';
import { type NondeterministicCommand, Replica } from '../../state-machine/index.js';
import type { NodeLog } from '../../storage/index.js';
import { BackupService } from '../backup/backup.js';
import { GroupBackup } from '../backup/continuous-backup.js';
import { ClusterBootstrap } from './cluster-bootstrap.js';
import type { StartupContext } from './join-cluster.js';
import type { RaftServiceOptions } from './options.js';
import { processHeap } from './process-heap.js';
import type { RaftEvents } from './raft-events.js';
import { GroupPeerLinks } from './server-links.js';
import { stderrLogger } from './stderr-logger.js';

/** Adds the machines through which clients query a group's machines and configuration. */
function addStandardMachines(replica: Replica, members: () => readonly GroupMember[]): void {
  const { machines } = replica;
  machines.registerBuiltIn(MASTER_NAME, new Master(() => machines.registered()));
  machines.registerBuiltIn(CONFIGURATION_NAME, new Configuration({ replica, members }));
}

const MAINTENANCE_MS = 250;
/** A quiescent group only has sessions to expire. */
const QUIESCENT_MAINTENANCE_MS = 1_000;
/** Fewer commands are replayed faster than a large state is written. */
const MIN_CLOSING_SNAPSHOT_COMMANDS = 1_000;
/** Below the 10 s after which Docker kills a process that it stops. */
const CLOSING_SNAPSHOT_TIMEOUT_MS = 5_000;

/** By server: resolves when all its closing groups have ended their leadership transfers. */
const closingTransfers = new WeakMap<object, Promise<unknown>>();

export interface GroupLifecycleOptions extends RaftServiceOptions {
  readonly group: string;
  /** Emits the group's events. */
  readonly events: EventEmitter<RaftEvents>;
}

/** The advertised address of a node, and the nodes that its options name. */
export interface NodeLocation {
  readonly address: string;
  readonly peers: ConfiguredPeers | undefined;
}

const LARGE_ENTITY =
  'an entity is larger than 1 MB, so waking it delays other commands; divide its data among several keys';

/**
 * One node of one group, from construction to close. Decides when it starts and stops, and how it answers
 * afterwards.
 */
export class GroupLifecycle implements GroupHost {
  readonly ports: HostPorts;
  readonly discovery: Discovery;
  readonly history = new CommandHistory();
  readonly replica: Replica = new Replica(
    { encode: encodeValue, decode: decodeValue },
    {
      getExternalHashes: () => this.#group.getExternalHashes(),
      createScratchTable: () => (this.#createScratchTable ?? createMemoryTable)(),
      onLargeEntity: (entity) => this.ports.logger.log('warn', LARGE_ENTITY, { ...entity }),
      onCommand: (call, position, outcome) =>
        this.history.add(this.replica.machines.activations.of(call.machine), call, position, outcome),
      ...(process.env['NODE_ENV'] !== 'production' && {
        verifyQueries: true,
        onNondeterminism: (differed: NondeterministicCommand) => this.#reportNondeterminism(differed),
      }),
    },
  );
  /** Listeners for events in this process. */
  readonly observers: LocalEventObservers;
  readonly meters: GroupMeters;
  readonly backup: GroupBackup | undefined;
  readonly duties = new Duties();
  /** ID of the group's RPC service. */
  readonly service: number;
  readonly #options: GroupLifecycleOptions;
  readonly #settings: HostSettings;
  readonly #service: GroupService;
  readonly #links: GroupPeerLinks;
  #group: GroupState;
  #location: NodeLocation = { address: '', peers: undefined };
  #opening: Promise<NodeLog> | undefined;
  #log: NodeLog | undefined;
  #createScratchTable: CreateScratchTable | undefined;
  #node: RaftNode | undefined;
  #bootstrap: ClusterBootstrap | undefined;
  #maintenance: Timer | undefined;
  /** Set when this node must refuse all requests. */
  #outOfService: DecoraftError | undefined;
  #phase: 'new' | 'starting' | 'running' | 'closed' = 'new';
  #hasStopped = false;
  #failure: DecoraftError | undefined;
  #closing: Promise<void> | undefined;

  constructor(options: GroupLifecycleOptions) {
    const {
      clock = systemClock,
      group,
      id,
      logger = stderrLogger(),
      random = systemRandom,
      soon = afterEventLoopTurn,
    } = options;
    this.#options = options;
    this.#settings = resolveSettings(options.settings);
    const limits = options.groupLimits === undefined ? undefined : checkGroupLimits(options.groupLimits);
    const name = groupServiceName(group);
    this.service = serviceId(name);
    const { server, transport } = options;
    checkMaxMessageBytes(server.limits.maxMessageBytes);
    this.backup = options.backup && new GroupBackup(this, { server, clock }, options.backup);
    this.#links = new GroupPeerLinks(
      { server, node: id, clock, random, logger, soon, transport },
      this.service,
    );
    const ownLogger = createChildLogger(logger, { node: id, group });
    this.ports = {
      clock,
      random,
      logger: ownLogger,
      heap: processHeap,
      waits: new PendingWaits(clock, ownLogger),
      channels: this.#links,
      soon,
    };
    this.discovery = new Discovery(this.ports, this.service, () => this.#getIdentity());
    this.meters = new GroupMeters(clock, ownLogger);
    this.replica.machines.getObserver = (machine, method) => this.meters.getCommand(machine, method);
    this.replica.machines.getQueryObserver = (machine, method) => this.meters.getQuery(machine, method);
    const isLeader = (): boolean => this.#node?.isLeader ?? false;
    this.observers = new LocalEventObservers({
      soon,
      logger: this.ports.logger,
      decode: decodeValue,
      isLeader,
    });
    this.replica.subscriptions.localListener = this.observers;
    this.#service = new GroupService({
      host: this,
      duties: this.duties,
      service: this.service,
      settings: this.#settings,
      maxMessageBytes: server.limits.maxMessageBytes,
      isRevoked: (principal) => server.isRevoked(principal),
      getAccount: (principal) => server.getAccount(principal),
      limits,
    });
    if (this.backup) this.duties.add(this.backup);
    this.#group = new GroupState(new MemberDirectory(), this.replica);
    addStandardMachines(this.replica, () => listMembers(this.#group.members, this.#group.configuration));
    // From now on, callers receive the reason why the node is not ready instead of an unknown service.
    const backups = new BackupService(this);
    const methods = [...this.#service.methods, ...backups.methods];
    const { wrap = (method: Method) => method } = options.placed ?? {};
    options.server.register(name, { methods: methods.map(addAccess).map(wrap), ignoresContext: true });
    // `IS_LEADER` in the handlers of other services refers to the default group.
    if (group === DEFAULT_GROUP) options.server.wrapHandlers((handle) => IS_LEADER.run(isLeader(), handle));
  }

  get group(): string {
    return this.#options.group;
  }

  get phase(): 'new' | 'starting' | 'running' | 'closed' {
    return this.#phase;
  }

  /** Whether the node is running and has not been stopped by an error. */
  get isRunning(): boolean {
    return this.#phase === 'running' && !this.#hasStopped;
  }

  /** Set once the node has started; stays set after it has stopped. */
  get node(): RaftNode | undefined {
    return this.#node;
  }

  get servingNode(): RaftNode | undefined {
    return this.#outOfService ? undefined : this.#node;
  }

  /** Whether the node runs, and votes as far as it has applied the log. */
  get isVoter(): boolean {
    return !this.#hasStopped && this.#node?.voters.includes(this.#node.id) === true;
  }

  get findHosts(): (() => readonly string[]) | undefined {
    return this.#options.placed?.findHosts;
  }

  get outOfService(): DecoraftError | undefined {
    return this.#outOfService;
  }

  get bootstrap(): ClusterBootstrap | undefined {
    return this.#bootstrap;
  }

  get log(): NodeLog | undefined {
    return this.#log;
  }

  get members(): readonly GroupMember[] {
    const node = this.#node;
    return node ? listMembers(node.members, node.status().configuration) : [];
  }

  get stateHash(): string {
    return this.#group.stateHash;
  }

  /** The fatal error that has stopped the node. */
  get failure(): DecoraftError | undefined {
    return this.#failure;
  }

  get isDiskFull(): boolean {
    return this.#service.disk.isFull;
  }

  get spaceUsages(): readonly SpaceUsage[] {
    return this.#service.spaceUsages;
  }

  get pendingUpgrades(): readonly PendingUpgrade[] {
    return this.#service.pendingUpgrades;
  }

  get readCounts(): ReadCounts {
    return this.#service.readCounts;
  }

  #getIdentity(): NodeIdentity {
    const node = this.#node;
    const own = {
      id: node?.id ?? this.#options.id,
      disk: this.#log?.diskId ?? 0,
      address: this.#location.address,
    };
    const outside = { ...own, cluster: 0, leaderAddress: '', founders: [] };
    if (this.#hasStopped) return { ...outside, state: 'stopped' };
    if (!node) return { ...outside, state: this.#bootstrap ? 'empty' : 'starting' };
    if (!node.members.clusterId && !this.#log?.owner.clusterId) return { ...outside, state: 'starting' };
    const { cluster, leaderAddress = '', members, state } = node;
    const founders = state.term === BOOTSTRAP_TERM && !this.#log?.snapshot() ? members.all : [];
    return { ...own, state: 'running', cluster, leaderAddress, founders };
  }

  /** @throws DecoraftError `Unavailable` before the node has started and after it was closed. */
  getRunningNode(): RaftNode {
    if (this.#node && this.#phase === 'running') return this.#node;
    throw new DecoraftError('Unavailable', `node ${this.#options.id} is not running`);
  }

  /**
   * Opens the log, finds the cluster and starts the node. A node that must first wait for others to bootstrap
   * continues in the background.
   *
   * @param prepare Finds the cluster for the opened log.
   * @throws DecoraftError From `prepare`, the storage or its state; `Cancelled` if the node was closed in the
   *   meantime. The node is then closed.
   */
  async start(
    location: NodeLocation,
    prepare: (log: NodeLog) => ClusterBootstrap | StartupContext | Promise<StartupContext>,
  ): Promise<void> {
    if (this.#phase !== 'new') {
      throw new DecoraftError(
        'InvalidArgument',
        `node ${this.#options.id} cannot be started twice; create a new one`,
      );
    }
    this.#phase = 'starting';
    this.#location = location;
    this.#scheduleMaintenance();
    try {
      this.#links.open((payload, call) => this.#service.messages.step(payload, call));
      const onDiskFull = (isFull: boolean): void => this.#service.disk.setFull(isFull);
      this.#opening = this.#options.storage.open({ nodeId: nodeId(this.#options.id), onDiskFull });
      const log = await this.#opening;
      this.#assertOpen();
      this.#log = log;
      if (this.replica.machines.entities.size > 0)
        this.#createScratchTable = await this.#options.storage.prepareScratch?.();
      const prepared = await prepare(log);
      this.#assertOpen();
      if (prepared instanceof ClusterBootstrap) await this.#startBootstrap(log, prepared);
      else await this.#run(log, prepared);
      this.#assertOpen();
    } catch (thrown) {
      await this.close();
      throw DecoraftError.from(thrown);
    }
  }

  /** Stops the node and releases its disk. A leader first transfers leadership. */
  close(handOver = true): Promise<void> {
    this.#closing ??= this.#close(handOver);
    return this.#closing;
  }

  async #close(handOver: boolean): Promise<void> {
    const wasRunning = this.#phase === 'running';
    this.#phase = 'closed';
    if (wasRunning && handOver) await this.#prepareStop();
    if (wasRunning && handOver) await this.duties.finish('flush');
    this.#stop();
    await this.duties.finish('close');
    // If the log is still opening, wait for it; otherwise its directory would stay locked.
    const log = this.#log ?? (await this.#opening?.catch(() => undefined));
    this.replica.machines.close();
    await log?.close();
  }

  /**
   * Transfers leadership, then takes a snapshot that shortens the next start. The node still votes and
   * forwards.
   */
  async #prepareStop(): Promise<void> {
    const { server } = this.#options;
    const transfer = this.#transferLeadership();
    closingTransfers.set(server, closingTransfers.get(server)?.then(() => transfer) ?? transfer);
    await transfer;
    const node = this.#node;
    if (!node || this.#hasStopped || node.replayLength < MIN_CLOSING_SNAPSHOT_COMMANDS) return;
    // After a failed transfer, the others elect a leader only when this one has stopped.
    if (node.isLeader && node.voters.length > 1) return;
    // Encoding a state would delay the transfers of other groups.
    await closingTransfers.get(server);
    await this.#takeClosingSnapshot(node);
    // The node may have been elected in the meantime.
    await this.#transferLeadership();
  }

  /** Best effort: the log contains everything. */
  async #takeClosingSnapshot(node: RaftNode): Promise<void> {
    const { clock, logger } = this.ports;
    const timeout = createDeferred<never>();
    const timer = clock.after(CLOSING_SNAPSHOT_TIMEOUT_MS, () =>
      timeout.reject(new Error(`timed out after ${CLOSING_SNAPSHOT_TIMEOUT_MS} ms`)),
    );
    try {
      await Promise.race([node.takeSnapshot(), timeout.promise]);
    } catch (thrown) {
      const reason = getErrorMessage(thrown);
      logger.log('warn', 'closed without a snapshot; the next start replays the log', { reason });
    } finally {
      timer.cancel();
    }
  }

  #assertOpen(): void {
    if (this.#phase !== 'closed') return;
    const { group, id } = this.#options;
    throw new DecoraftError('Cancelled', `node ${id} of group ${group} was closed while it was starting`);
  }

  /** Best effort: otherwise the other nodes elect a leader after a timeout. */
  async #transferLeadership(): Promise<void> {
    const node = this.#node;
    if (!node?.isLeader || this.members.length < 2) return;
    await node.transferLeadership().catch((thrown: unknown) => {
      this.ports.logger.log('info', 'closed without transferring leadership', {
        reason: getErrorMessage(thrown),
      });
    });
  }

  async #startBootstrap(log: NodeLog, bootstrap: ClusterBootstrap): Promise<void> {
    this.#bootstrap = bootstrap;
    const context = await bootstrap.tryOnce();
    if (context) await this.#run(log, context);
    else void this.#runAfterBootstrap(log, bootstrap);
  }

  async #runAfterBootstrap(log: NodeLog, bootstrap: ClusterBootstrap): Promise<void> {
    try {
      const context = await bootstrap.keepTrying(
        () => this.#phase !== 'starting',
        () => this.#links.pacer?.hasTurn(this.service) ?? true,
      );
      if (context) await this.#run(log, context);
    } catch (thrown) {
      if (this.#phase === 'starting') this.#failed(DecoraftError.from(thrown));
    }
  }

  async #run(log: NodeLog, { clusterId, hints }: StartupContext): Promise<void> {
    const { events, id, priority = 0 } = this.#options;
    const group = new GroupState(new MemberDirectory(hints), this.replica);
    this.#group = group;
    await group.restoreNewest(log, () => new Promise((resolve) => this.ports.soon(resolve)));
    if (this.#phase !== 'starting') return;
    assertCanReplay(log, this.replica);
    this.#node = new RaftNode({
      id: nodeId(toMemberId(id, log.owner.generation)),
      disk: log.diskId,
      ...this.#location,
      discovery: this.discovery,
      clusterId,
      joinedClusterId: log.owner.clusterId,
      service: this.service,
      group,
      settings: this.#settings,
      priority,
      log,
      ports: this.ports,
      shared: this.#links.shared(this.#settings),
      meters: this.meters,
      limitCompaction: this.backup?.limitCompaction.bind(this.backup),
      onState: (state, previous) => this.#emitStateChange(state, previous),
      onApplied: () => this.duties.applied(),
      onConfiguration: () => {
        this.duties.notify('membersChanged', this.#node!);
        emitSafely(() => events.emit('membersChanged', { members: this.members }));
      },
      onVersion: (change) => emitSafely(() => events.emit('versionChanged', change)),
      onDiverged: (found) => {
        this.meters.hasDiverged = true;
        emitSafely(() => events.emit('diverged', found));
      },
      onFatal: (error) => this.#failed(error),
    });
    this.#phase = 'running';
    this.#node.start();
  }

  #scheduleMaintenance(): void {
    const { clock } = this.ports;
    const delayMs = this.#node?.isQuiescent ? QUIESCENT_MAINTENANCE_MS : MAINTENANCE_MS;
    const dueMs = clock.monotonicMs() + delayMs;
    this.#maintenance = clock.after(delayMs, () => {
      this.meters.eventLoopDelay.record(Math.max(0, clock.monotonicMs() - dueMs));
      if (this.#node) this.duties.notify('maintain', this.#node);
      this.ports.waits.report();
      const jump = this.#node?.logClock.maintain();
      if (jump) emitSafely(() => this.#options.events.emit('clockJumped', jump));
      if (!this.#hasStopped) this.#scheduleMaintenance();
    });
  }

  #emitStateChange(state: NodeState, previous: NodeState): void {
    const { events } = this.#options;
    if (state.role !== previous.role) {
      this.duties.notify('leadershipChanged', this.#node!);
      emitSafely(() => events.emit('roleChanged', { role: state.role, previous: previous.role }));
    }
    if (state.leader !== previous.leader) {
      if (state.leader) this.duties.notify('leaderFound', this.#node!);
      emitSafely(() => events.emit('leaderChanged', { leader: getNodeName(state.leader) || undefined }));
    }
    if (state.term !== previous.term) emitSafely(() => events.emit('termChanged', { term: state.term }));
  }

  #reportNondeterminism(differed: NondeterministicCommand): void {
    const { command, first, machine, path, second, what, ...where } = differed;
    const message =
      what === 'rollback'
        ? `${machine}.${command} threw but changed ${machine}${path} from ${second} to ${first}; ` +
          'keep all state in the fields of the machine'
        : `${machine}.${command} is not deterministic: when repeated from the same state, its ${what}` +
          `${path === '' ? '' : ` at ${path}`} changed from ${first} to ${second}`;
    this.ports.logger.log('error', message, where);
    emitSafely(() => this.#options.events.emit('nondeterminism', differed));
  }

  /**
   * Refuses all requests, so that clients switch to current members. The process and its other groups
   * continue, and the links stay open because `leave` needs them.
   */
  handleRemoval(reason: DecoraftError): void {
    if (this.#hasStopped) return;
    const hasMoved = this.#options.placed && getDetail(reason, 'isRetired') === true;
    this.#outOfService = hasMoved
      ? createRefusal('Unavailable', 'the group has left this node; retry')
      : reason;
    this.#hasStopped = true;
    this.#maintenance?.cancel();
    if (hasMoved) this.ports.logger.log('info', 'the group has left this node');
    else this.ports.logger.log('error', getErrorMessageWithoutCode(reason));
    this.#node?.stop(this.#outOfService);
    this.duties.end('removed');
    this.duties.end('stopped');
    this.observers.close();
    emitSafely(() => this.#options.events.emit('removed', reason));
  }

  #failed(error: unknown): void {
    // Many loggers print an error in a field as `{}`.
    const reason = getErrorMessage(error);
    this.ports.logger.log('error', 'the node stopped after a fatal error', { reason, err: error });
    this.#failure = DecoraftError.from(error);
    if (isOutOfService(error)) this.#outOfService = DecoraftError.from(error);
    this.#stop();
    emitSafely(() => this.#options.events.emit('failed', error));
  }

  #stop(): void {
    this.#hasStopped = true;
    this.#maintenance?.cancel();
    this.#node?.stop();
    this.duties.end('stopped');
    this.observers.close();
    // A node out of service stays registered, so that its callers receive the reason.
    if (!this.#outOfService || this.#phase === 'closed') {
      this.#options.server.unregister(groupServiceName(this.#options.group));
    }
    this.#links.close();
  }
}
