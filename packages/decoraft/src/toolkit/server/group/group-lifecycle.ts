import {
  createRefusal,
  DecoraftError,
  emitSafely,
  type EventEmitter,
  getDetail,
  getErrorMessage,
  getErrorMessageWithoutCode,
  hasCode,
  isOutOfService,
  throwUncaught,
  type Timer,
} from '../../base/index.js';
import {
  BOOTSTRAP_TERM,
  createRemovedError,
  Discovery,
  type Duties,
  type GroupHost,
  type GroupMeters,
  type HostPorts,
  type NodeIdentity,
  prepareCatchUp,
  prepareRepair,
  type RaftNode,
  type RaftNodeOptions,
  readFoundingId,
} from '../../host/index.js';
import { groupServiceName, type MachineDefinition } from '../../protocol/index.js';
import { isRepairable, type NodeLog } from '../../storage/index.js';
import { ClusterBootstrap } from './cluster-bootstrap.js';
import { prepareStop } from './hand-over.js';
import type { StartupContext } from './join-cluster.js';
import type { RaftServiceOptions } from './options.js';
import type { RaftEvents } from './raft-events.js';
import type { GroupPeerLinks } from './server-links.js';

const MAINTENANCE_MS = 250;

/**
 * new → starting → running → closing → closed. A closing node still votes and forwards. A fatal error or a
 * removal leads to `stopped`, in which the log stays open, and from there to `closed`.
 */
type LifecycleState =
  | {
      readonly phase: 'new' | 'starting' | 'running' | 'closing';
      readonly failure?: never;
      readonly refusal?: never;
    }
  | ({ readonly phase: 'stopped' | 'closed' } & StopCause);

export type GroupPhase = LifecycleState['phase'];

interface StopCause {
  /** The fatal error that has stopped the node. */
  readonly failure?: DecoraftError;
  /** The response to all requests, if the node is out of service. */
  readonly refusal?: DecoraftError;
}

/** Whether {@link GroupLifecycle.close} has been called. */
export const isClosed = (phase: GroupPhase): boolean => phase === 'closing' || phase === 'closed';

/** The advertised address of a node, and the nodes that its options name. */
type NodeLocation = Pick<RaftNodeOptions, 'address' | 'peers'>;

type Repair = () => Promise<void>;

/** The steps run in this order; only a repair repeats one. An error or a close skips to the last one. */
export interface LifecycleSteps {
  openLog(): Promise<NodeLog>;
  openState(log: NodeLog): Promise<void>;
  restoreState(log: NodeLog, context: StartupContext): Promise<unknown>;
  createNode(
    log: NodeLog,
    inputs: NodeLocation & Pick<RaftNodeOptions, 'clusterId' | 'discovery' | 'onFatal'>,
  ): RaftNode;
  closeState(): void;
  /** Throws if this build cannot run a machine. Only called for a repair. */
  readonly assertRunnable: (definition: MachineDefinition) => void;
}

interface GroupLifecycleOptions extends Pick<RaftServiceOptions, 'id' | 'placed' | 'server'> {
  readonly group: string;
  readonly service: number;
  readonly ports: HostPorts;
  readonly links: Pick<GroupPeerLinks, 'close' | 'pacer'>;
  readonly meters: Pick<GroupMeters, 'eventLoopDelay'>;
  readonly events: EventEmitter<RaftEvents>;
  readonly duties: Duties;
  readonly steps: LifecycleSteps;
}

/** Decides when the node of one group starts and stops, and how it responds afterwards. */
export class GroupLifecycle implements GroupHost {
  readonly group: string;
  /** ID of the group's RPC service. */
  readonly service: number;
  readonly ports: HostPorts;
  readonly discovery: Discovery;
  readonly findHosts: GroupHost['findHosts'];
  readonly #options: GroupLifecycleOptions;
  readonly #stopping = new AbortController();
  #state: LifecycleState = { phase: 'new' };
  #location: NodeLocation = { address: '', peers: undefined };
  #opening: Promise<NodeLog> | undefined;
  #log: NodeLog | undefined;
  #bootstrap: ClusterBootstrap | undefined;
  #node: RaftNode | undefined;
  #maintenance: Timer | undefined;
  #closing: Promise<void> | undefined;

  constructor(options: GroupLifecycleOptions) {
    this.#options = options;
    this.group = options.group;
    this.service = options.service;
    this.ports = options.ports;
    this.findHosts = options.placed?.findHosts;
    this.discovery = new Discovery(this.ports, this.service, () => this.#getIdentity());
  }

  get state(): LifecycleState {
    return this.#state;
  }

  get log(): NodeLog | undefined {
    return this.#log;
  }

  get bootstrap(): ClusterBootstrap | undefined {
    return this.#bootstrap;
  }

  /** Set once the node has started; stays set after it has stopped. */
  get node(): RaftNode | undefined {
    return this.#node;
  }

  get servingNode(): RaftNode | undefined {
    return this.#state.refusal ? undefined : this.#node;
  }

  get outOfService(): DecoraftError | undefined {
    return this.#state.refusal;
  }

  /**
   * Opens the log, finds the cluster and starts the node. A node that must first wait for others to bootstrap,
   * or for their snapshot, continues in the background.
   *
   * @param prepare Finds the cluster for the opened log.
   * @throws DecoraftError From `prepare`, the storage or its state; `Cancelled` if the node was closed in the
   *   meantime. The node is then closed.
   */
  async start(
    location: NodeLocation,
    prepare: (log: NodeLog) => ClusterBootstrap | StartupContext | Promise<StartupContext>,
  ): Promise<void> {
    if (this.#state.phase !== 'new') {
      throw new DecoraftError(
        'InvalidArgument',
        `node ${this.#options.id} cannot be started twice; create a new one`,
      );
    }
    const { steps } = this.#options;
    this.#state = { phase: 'starting' };
    this.#location = location;
    this.#scheduleMaintenance();
    try {
      this.#opening = steps.openLog();
      const log = await this.#opening;
      this.#assertOpen();
      this.#log = log;
      await steps.openState(log);
      this.#assertOpen();
      const prepared = await prepare(log);
      this.#assertOpen();
      if (prepared instanceof ClusterBootstrap) await this.#startBootstrap(log, prepared);
      else await this.#runOrRepair(log, prepared);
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
    const { duties, ports, server, steps } = this.#options;
    const node = this.#node;
    this.#state = this.#hasStopped ? { ...this.#state, phase: 'closed' } : { phase: 'closing' };
    if (node && handOver) {
      const flush = (): Promise<void> => duties.finish('flush');
      await prepareStop({ node, server, ports, flush, hasStopped: () => this.#hasStopped });
    }
    this.#stop();
    await duties.finish('close');
    // If the log is still opening, wait for it; otherwise its directory would stay locked.
    const log = this.#log ?? (await this.#opening?.catch(() => undefined));
    steps.closeState();
    await log?.close();
  }

  #assertOpen(): void {
    if (!isClosed(this.#state.phase)) return;
    const { group, id } = this.#options;
    throw new DecoraftError('Cancelled', `node ${id} of group ${group} was closed while it was starting`);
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
        () => this.#state.phase !== 'starting',
        () => this.#options.links.pacer?.hasTurn(this.service) ?? true,
      );
      if (context) await this.#run(log, context);
    } catch (thrown) {
      if (this.#state.phase === 'starting') this.#failed(DecoraftError.from(thrown));
    }
  }

  async #runOrRepair(log: NodeLog, context: StartupContext): Promise<void> {
    try {
      await this.#run(log, context);
    } catch (thrown) {
      const repair = await this.#findRepair(thrown, log);
      if (!repair) throw thrown;
      void this.#runAfterRepair(log, context, repair);
    }
  }

  /** Returns the function that copies the snapshot of another member, if that can overcome an error of the start. */
  async #findRepair(error: unknown, log: NodeLog): Promise<Repair | undefined> {
    const { discovery, ports, service } = this;
    const options = {
      discovery,
      log,
      peers: this.#location.peers,
      ports,
      service,
      signal: this.#stopping.signal,
    };
    if (isRepairable(error)) return prepareRepair(error, options);
    if (getDetail(error, 'unrunnable') === undefined) return undefined;
    return prepareCatchUp({
      ...options,
      clusterId: readFoundingId(log),
      assertRunnable: this.#options.steps.assertRunnable,
    });
  }

  async #runAfterRepair(log: NodeLog, context: StartupContext, repair: Repair): Promise<void> {
    try {
      await repair();
      await this.#run(log, context);
    } catch (thrown) {
      if (hasCode(thrown, 'ClusterMismatch'))
        this.handleRemoval(createRemovedError(this.#options.id, 'removed'));
      else if (this.#state.phase === 'starting') this.#failed(DecoraftError.from(thrown));
    }
  }

  async #run(log: NodeLog, context: StartupContext): Promise<void> {
    const { steps } = this.#options;
    await steps.restoreState(log, context);
    if (this.#state.phase !== 'starting') return;
    this.#node = steps.createNode(log, {
      ...this.#location,
      clusterId: readFoundingId(log),
      discovery: this.discovery,
      onFatal: (error) => this.#failed(error),
    });
    this.#state = { phase: 'running' };
    this.#node.driver.start();
  }

  #scheduleMaintenance(): void {
    const { clock } = this.ports;
    const dueMs = clock.monotonicMs() + MAINTENANCE_MS;
    this.#maintenance = clock.after(MAINTENANCE_MS, () => {
      this.#options.meters.eventLoopDelay.record(Math.max(0, clock.monotonicMs() - dueMs));
      if (this.#node) this.#options.duties.notify('maintain', this.#node);
      this.ports.waits.report();
      if (!this.#hasStopped) this.#scheduleMaintenance();
    });
  }

  #getIdentity(): NodeIdentity {
    const node = this.#node;
    const own = {
      id: node?.id ?? this.#options.id,
      disk: this.#log?.diskId ?? 0,
      address: this.#location.address,
    };
    const outside = { ...own, cluster: 0, clusterId: '', leaderAddress: '', founders: [] };
    if (this.#hasStopped) return { ...outside, state: 'stopped' };
    if (!node) return { ...outside, state: this.#bootstrap ? 'empty' : 'starting' };
    if (!node.members.clusterId && !this.#log?.owner.clusterId) return { ...outside, state: 'starting' };
    const { cluster, clusterId, leaderAddress = '', members, state } = node;
    const founders = state.term === BOOTSTRAP_TERM && !this.#log?.snapshot() ? members.all : [];
    return { ...own, state: 'running', cluster, clusterId, leaderAddress, founders };
  }

  /**
   * Refuses all requests, so that clients switch to current members. The process and its other groups
   * continue, and the links stay open because `leave` needs them.
   */
  handleRemoval(reason: DecoraftError): void {
    if (this.#hasStopped) return;
    const hasMoved = this.#options.placed && getDetail(reason, 'isRetired') === true;
    const refusal = hasMoved ? createRefusal('Unavailable', 'the group has left this node; retry') : reason;
    this.#becomeStopped({ refusal });
    if (hasMoved) this.ports.logger.log('info', 'the group has left this node');
    else this.ports.logger.log('error', getErrorMessageWithoutCode(reason));
    this.#node?.driver.stop(refusal);
    this.#options.duties.end('removed');
    this.#options.duties.end('stopped');
    emitSafely(() => this.#options.events.emit('removed', reason));
  }

  #failed(error: unknown): void {
    // Many loggers print an error in a field as `{}`.
    const reason = getErrorMessage(error);
    this.ports.logger.log('error', 'the node stopped after a fatal error', { reason, err: error });
    const failure = DecoraftError.from(error);
    // A listener that was added with `once` has already handled an earlier failure.
    const isUnhandled = !this.#state.failure && this.#options.events.listenerCount('failed') === 0;
    this.#stop({ failure, ...(isOutOfService(error) && { refusal: failure }) });
    emitSafely(() => this.#options.events.emit('failed', error));
    if (isUnhandled) this.ports.soon(() => throwUncaught(error));
  }

  get #hasStopped(): boolean {
    return this.#state.phase === 'stopped' || this.#state.phase === 'closed';
  }

  /** Keeps an earlier cause: probes report it also after the close. */
  #becomeStopped(cause: StopCause): void {
    this.#state = { ...this.#state, ...cause, phase: isClosed(this.#state.phase) ? 'closed' : 'stopped' };
    this.#maintenance?.cancel();
    this.#stopping.abort();
  }

  #stop(cause: StopCause = {}): void {
    this.#becomeStopped(cause);
    this.#node?.driver.stop();
    this.#options.duties.end('stopped');
    // A node out of service stays registered, so that its callers receive the reason.
    if (!this.#state.refusal || this.#state.phase === 'closed') {
      this.#options.server.unregister(groupServiceName(this.#options.group));
    }
    this.#options.links.close();
  }
}
