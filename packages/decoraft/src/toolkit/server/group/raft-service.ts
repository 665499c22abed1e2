import { DecoraftError, type PendingWait, systemClock } from '../../base/index.js';
import {
  createNotLeaderError,
  type NodeState,
  type Observed,
  type RaftNode,
  type ReadCounts,
} from '../../host/index.js';
import {
  ADMIN_SERVICE,
  checkGroupLimitOptions,
  checkGroupLimits,
  checkGroupName,
  checkNodeName,
  DEFAULT_GROUP,
  getNodeName,
  type GroupLimitOptions,
  type GroupLimits,
  type GroupMember,
  machineId,
} from '../../protocol/index.js';
import { assertNotReplaying, checkCompiledCode } from '../../project/index.js';
import type { RaftStatus } from '../../raft/index.js';
import type { Dialer } from '../../rpc/index.js';
import {
  type EventName,
  type EventParameters,
  type EventValue,
  type Replica,
  selectEvent,
  type StateMachine,
} from '../../state-machine/index.js';
import type { NodeLog } from '../../storage/index.js';
import { type AssembledGroup, assembleGroup } from './assemble-group.js';
import { ClusterBootstrap } from './cluster-bootstrap.js';
import { AdminServiceClient } from './generated/admin-service.client.js';
import { type GroupLifecycle, isClosed } from './group-lifecycle.js';
import type { GroupStatus } from './group-status.js';
import {
  ClusterJoiner,
  createStartupContext,
  isEmptyLog,
  type JoiningNode,
  type JoinOptions,
  type StartupContext,
} from './join-cluster.js';
import { type RaftServiceOptions, resolveGroupOptions } from './options.js';
import { findListedAddress, isWildcard, parsePeers, type Peers } from './peers.js';
import { RaftEventEmitter } from './raft-events.js';
import { Revocations } from './revocations.js';
import { StartChecks } from './start-checks.js';

/**
 * One Raft group on this server. Replicates its machines to all members of the group. Register the machines,
 * and the services that their workflows call, before the group starts. After a fatal error, the process exits,
 * unless you listen for `failed`.
 */
export class RaftService extends RaftEventEmitter {
  readonly id: string;
  readonly group: string;
  /** @internal For probes, metrics, the console and placement. */
  readonly groupStatus: GroupStatus;
  readonly #options: RaftServiceOptions;
  readonly #assembled: AssembledGroup;
  readonly #lifecycle: GroupLifecycle;
  readonly #joiner: ClusterJoiner;
  /** A placed group has none: its node checks all declared groups. */
  readonly #checks: StartChecks | undefined;
  #revocations: Revocations | undefined;

  /** @throws DecoraftError `InvalidArgument` for an unknown or invalid option. */
  constructor(given: RaftServiceOptions) {
    super();
    const options = resolveGroupOptions(given);
    const { group = DEFAULT_GROUP, id } = options;
    checkNodeName(id);
    this.id = id;
    this.group = checkGroupName(group);
    this.#options = options;
    this.#assembled = assembleGroup({ ...options, group, events: this });
    this.#lifecycle = this.#assembled.lifecycle;
    this.groupStatus = this.#assembled.status;
    this.#joiner = new ClusterJoiner({ id, service: this.#lifecycle.service, ports: this.#lifecycle.ports });
    this.#checks = options.placed
      ? undefined
      : new StartChecks(options.server, options.logger, () => [this], options.features);
  }

  /** @internal The defaults of `Membership.attach`. */
  get ports(): Required<Pick<RaftServiceOptions, 'clock' | 'logger' | 'random'>> & {
    readonly transport?: Dialer | undefined;
  } {
    const { clock, logger, random } = this.#lifecycle.ports;
    return { clock, logger, random, transport: this.#options.transport };
  }

  /**
   * Registers a machine. All nodes must register the same machines under the same names before they start.
   *
   * @throws DecoraftError `InvalidArgument` if the class is invalid, the name is in use, or the node has
   *   already started. `SchemaMismatch` if the class has no current draft, or in production no release.
   */
  register(name: string, machine: StateMachine): void {
    if (this.groupStatus.phase !== 'new') {
      throw new DecoraftError(
        'InvalidArgument',
        `cannot register machine ${name} after the node has started; register it before`,
      );
    }
    this.replica.register(name, machine);
  }

  /** @internal Starts the upgrade to the classes that `MachineRegistry.refresh` has loaded. */
  switchToDrafts(): void {
    const { node } = this.#lifecycle;
    if (node) this.#assembled.duties.notify('classesChanged', node);
  }

  /** The registered machines by name. They are instances of the bundled classes: releases or drafts. */
  get machines(): ReadonlyMap<string, StateMachine> {
    const registered = Array.from(this.replica.machines.registered());
    return new Map(registered.map(({ instance, name }) => [name, instance]));
  }

  /**
   * Returns the instance that holds the state of a machine. Until the group has switched to this build, that is an
   * instance of an earlier release, and not the registered one.
   *
   * @internal
   */
  findActiveMachine(name: string): StateMachine | undefined {
    return this.replica.machines.find(machineId(name))?.active.instance;
  }

  /**
   * Creates, resumes or joins a cluster. Safe to call on every node and at every start with the same peers.
   * If the disk already belongs to a cluster, the peers only provide addresses.
   *
   * With an empty disk, the node joins the cluster that runs among the peers, also under the id of a member
   * that was lost or removed. If there is none, the peers create it together. The returned promise does not
   * wait for missing peers: until they respond, {@link status} is `undefined`, {@link waiting} has the
   * reason, and errors are emitted as `failed` events.
   *
   * @param members Includes this node.
   * @throws DecoraftError `InvalidArgument`, `Corrupted`, `DiskFailed`; `SchemaMismatch` like {@link join}.
   */
  async bootstrap(members: Peers): Promise<void> {
    const { id } = this;
    const { resolveHost } = this.#options;
    let peers = parsePeers(members, resolveHost);
    const address = this.#getAdvertisedAddress(findListedAddress(peers, id));
    // A single node may be listed with port 0.
    if (peers.list?.length === 1) peers = parsePeers({ [id]: address });
    await this.#start({ address, peers }, (log) => {
      if (!isEmptyLog(log)) return createStartupContext(peers.list);
      const { discovery, ports } = this.#lifecycle;
      const join = (seeds: readonly string[], timeoutMs: number) =>
        this.#join({ address, log, seeds }, { timeoutMs });
      return new ClusterBootstrap({ id, log, peers, discovery, joiner: this.#joiner, join, ports });
    });
  }

  /**
   * Joins a running cluster: first as a learner, and as a voter once it has caught up. Safe to repeat, even
   * if this node is already a member.
   *
   * @param seeds Addresses of members, at least one of which must respond.
   * @throws DecoraftError `InvalidArgument` if the id or address is in use by another node,
   *   `SchemaMismatch` if this build cannot run a machine of the group (the node does not
   *   become a member), `Unavailable` if no leader responded in time.
   */
  async join(seeds: readonly string[], options: JoinOptions = {}): Promise<void> {
    checkSeeds(seeds);
    const address = this.#getAdvertisedAddress();
    // Seeds need not be complete, so no member counts as unlisted.
    const peers = { expect: Infinity, resolve: async () => seeds };
    await this.#start({ address, peers }, (log) =>
      isEmptyLog(log) ? this.#join({ address, log, seeds }, options) : createStartupContext(),
    );
  }

  #join(node: Omit<JoiningNode, 'assertRunnable'>, options: JoinOptions): Promise<StartupContext> {
    const { upgrades } = this.replica;
    return this.#joiner.join(
      { ...node, assertRunnable: (machine) => upgrades.assertRunnable(machine) },
      options,
    );
  }

  #getAdvertisedAddress(listed?: string): string {
    const { server, advertise = listed ?? server.address } = this.#options;
    if (isWildcard(advertise)) {
      const message = `other nodes cannot reach ${this.id} at ${advertise}; use this address in listen, and a host name or IP address in peers or advertise`;
      throw new DecoraftError('InvalidArgument', message);
    }
    return advertise.replace(/:0$/, server.address.slice(server.address.lastIndexOf(':')));
  }

  /** Resumes the cluster stored on disk. @throws DecoraftError `InvalidArgument` if the disk is empty. */
  async start(): Promise<void> {
    await this.#start({ address: this.#getAdvertisedAddress(), peers: undefined }, (log) => {
      if (!isEmptyLog(log)) return createStartupContext();
      throw new DecoraftError('InvalidArgument', 'the disk belongs to no cluster; call bootstrap or join');
    });
  }

  /** Starts a group that is not placed, with the checks that protect its users and its data. */
  async #start(...[location, prepare]: Parameters<GroupLifecycle['start']>): Promise<void> {
    assertNotReplaying();
    this.#checks?.assertSafe();
    const { clock, logger } = this.#lifecycle.ports;
    this.#revocations ??= new Revocations(this.#options.server, [this], this.ports);
    let noteCode: (() => void) | undefined;
    await this.#lifecycle.start(location, (log) => {
      // The directory of a simulated node is not on this computer's disk.
      if (log.directory !== undefined && clock === systemClock)
        noteCode = checkCompiledCode(log.directory, logger);
      return prepare(log);
    });
    noteCode?.();
    this.#revocations.follow(this.id);
    this.#checks?.warn();
  }

  /** @internal Starts a placed replica. If its disk is empty, `enter` founds or joins the group. */
  startPlaced(address: string, enter: (log: NodeLog) => Promise<StartupContext>): Promise<void> {
    // The peers only locate members: none is dropped because they lack it.
    const peers = { expect: Infinity, resolve: async () => this.#options.placed!.findHosts() };
    return this.#lifecycle.start({ address, peers }, (log) =>
      isEmptyLog(log) ? enter(log) : createStartupContext(),
    );
  }

  /**
   * Leaves the cluster permanently and closes the node. A leader first transfers leadership.
   * Only a node with an empty disk can use the id again.
   *
   * @throws DecoraftError `InvalidArgument` for the last voter, `Unavailable` if no leader responded in time.
   */
  async leave(): Promise<void> {
    await this.remove(this.id);
    await this.close();
  }

  /**
   * Removes a member permanently, this node or another. A leader first transfers leadership. Throws like
   * {@link leave}, and `NotFound` if there never was such a member.
   */
  async remove(id: string): Promise<void> {
    await this.#admin.remove(id, { force: true });
  }

  /**
   * The current log time in milliseconds since 1970: on the leader, the `context.time` of a command proposed
   * now. Until this node has had a leader, the time of its last applied entry, or 0.
   */
  get logTimeMs(): number {
    return this.#lifecycle.node?.logClock.now() ?? 0;
  }

  /** Identifies the cluster; 0 before the start. Changes with a restore, and when the cluster is created again. */
  get clusterFingerprint(): number {
    return this.#lifecycle.node?.cluster ?? 0;
  }

  /**
   * Transfers leadership, whichever node is the leader now.
   *
   * @param to Id of a voter; by default the one that can serve first.
   * @throws DecoraftError `InvalidArgument` if the node cannot lead, or is sick or catching up. `Unavailable` if it does
   *   not take over in time.
   */
  async transferLeadership(to?: string): Promise<void> {
    const node = this.#getRunningNode();
    if (node.isLeader) await node.leadership.transfer(to);
    else await this.#admin.transferLeadership(to, { force: true });
  }

  /**
   * Listens to events of a machine on this node, whatever its role, without going through the log or a
   * session. Each event arrives once and in order, after this node has applied its command. Entries replayed
   * after a restart repeat their events. Ends when the node stops.
   *
   * @param machine The registered machine, which types the other parameters, or its name.
   * @param event Name of the `@sub` method.
   * @param parameters Select the events, like the parameters of a subscription.
   * @param listener Also receives gaps: if a snapshot of another node replaces entries that this one never
   *   applied, their events are missing. An error that it throws is logged and affects no other listener.
   * @returns A function that removes the listener immediately.
   * @throws DecoraftError `NotFound`, `Unimplemented` or `InvalidArgument` if the event or its parameters do
   *   not match a registered machine; `Overloaded` above 10,000 listeners; `Unavailable` if the node was
   *   closed.
   */
  observe<Machine extends StateMachine, Name extends EventName<Machine>>(
    machine: Machine,
    event: Name,
    parameters: EventParameters<Machine, Name>,
    listener: (observed: Observed<EventValue<Machine, Name>>) => void,
  ): () => void;
  observe(
    machine: string,
    event: string,
    parameters: readonly unknown[],
    listener: (observed: Observed<unknown>) => void,
  ): () => void;
  observe(
    machine: string | StateMachine,
    event: string,
    parameters: readonly unknown[],
    listener: (observed: Observed<never>) => void,
  ): () => void {
    if (typeof listener !== 'function') {
      throw new DecoraftError(
        'InvalidArgument',
        `observe ${event}: the listener must be a function, got ${typeof listener}`,
      );
    }
    const key = selectEvent(this.replica.machines.registered(), { machine, event, parameters });
    return this.#assembled.observers.observe(key, listener as (observed: Observed<unknown>) => void);
  }

  /**
   * Changes the limits of what the group keeps for its clients. Resolves when a majority has agreed; this
   * node may apply the change slightly later. Existing data above a new limit stays.
   *
   * @param limits Omitted limits stay unchanged.
   * @throws DecoraftError `InvalidArgument` that names the invalid limit; `Unavailable` if no leader
   *   responded in time.
   */
  async configure(limits: GroupLimitOptions): Promise<void> {
    checkGroupLimitOptions(limits);
    await this.#admin.configure(checkGroupLimits(limits));
  }

  /**
   * Keeps all machines of the group at their releases, fields and operations until {@link releaseUpgrades},
   * so that a new build can be rolled back. Call it on any node before the last member is upgraded. The hold
   * is replicated and survives restarts. Commands and subscriptions that need the new build fail with
   * `SchemaMismatch` in the meantime.
   *
   * @throws DecoraftError `Unavailable` if no leader responded within 30 s.
   */
  async holdUpgrades(): Promise<void> {
    await this.#admin.setUpgradesHeld(true);
  }

  /**
   * Ends {@link holdUpgrades}, and throws like it. If all members can run a new release, the group switches
   * to it within about 4 s, and the previous build can no longer start.
   */
  async releaseUpgrades(): Promise<void> {
    await this.#admin.setUpgradesHeld(false);
  }

  /** Whether upgrades are held, as applied by this node: see {@link holdUpgrades}. */
  get areUpgradesHeld(): boolean {
    return this.replica.machines.activations.isHeld;
  }

  /** Calls the leader, whichever node that is. */
  get #admin(): AdminServiceClient {
    this.#getRunningNode();
    return new AdminServiceClient(this.groupStatus.leaders, ADMIN_SERVICE);
  }

  /** Limits of what the group keeps for its clients, as applied by this node. */
  get limits(): GroupLimits {
    return this.replica.limits.current;
  }

  /** The numbers of the releases that the machines run, by name, as applied by this node. */
  get releases(): Readonly<Record<string, number>> {
    const { activations } = this.replica.machines;
    return Object.fromEntries(
      activations.listed.map(({ machine, name }) => [name, activations.of(machine)!.release]),
    );
  }

  /** The versions of the machines' states by name, as applied by this node. */
  get versions(): Readonly<Record<string, number>> {
    const { listed } = this.replica.machines.activations;
    return Object.fromEntries(listed.map(({ name, version }) => [name, version]));
  }

  /**
   * Takes a snapshot with all entries that this node has applied, and compacts the log.
   *
   * @returns Its index; 0 if nothing has been applied yet.
   * @throws DecoraftError `Cancelled` if the node closes or installs the leader's snapshot in the meantime.
   */
  async takeSnapshot(): Promise<number> {
    return this.#getRunningNode().snapshots.take();
  }

  /**
   * Conditions that this node is waiting for, such as a leader, a majority or a learner to catch up. Waits
   * longer than 5 s are logged.
   */
  get waiting(): readonly PendingWait[] {
    return this.#lifecycle.ports.waits.list();
  }

  /** Members of the group, as applied by this node. */
  get members(): readonly GroupMember[] {
    return this.groupStatus.members;
  }

  /** Whether this node is the leader, as far as it knows. */
  get isLeader(): boolean {
    return this.#lifecycle.node?.isLeader ?? false;
  }

  /** Whether this node is running and has a leader, so that it can answer calls to the group's machines. */
  get isServing(): boolean {
    return this.groupStatus.phase === 'running' && this.leader !== undefined;
  }

  /** @internal For the checks of the simulator. */
  get replica(): Replica {
    return this.groupStatus.replica;
  }

  /** @internal */
  get isClosed(): boolean {
    return isClosed(this.groupStatus.phase);
  }

  get role(): NodeState['role'] {
    return this.#lifecycle.node?.state.role ?? 'follower';
  }

  /** Id of the leader; `undefined` if none is known. */
  get leader(): string | undefined {
    return getNodeName(this.#lifecycle.node?.state.leader ?? '') || undefined;
  }

  /**
   * Confirms that this node was the leader at some moment after the call and has applied everything committed
   * before it (thesis §6.4). A synchronous read of its machines is then as fresh as a linearizable query.
   *
   * @returns The term.
   * @throws DecoraftError `NotLeader` with `leaderAddress` if it is known, `NoLeader`, `Overloaded`;
   *   `Unavailable` before the node has started and after it has stopped.
   */
  async confirmLeadership(): Promise<number> {
    const node = this.#getRunningNode();
    const { term } = node.state;
    if (!node.isLeader) throw createNotLeaderError(node);
    await node.reads.linearize();
    if (!node.isLeader || node.state.term !== term) throw createNotLeaderError(node);
    return term;
  }

  get term(): number {
    return this.#lifecycle.node?.state.term ?? 0;
  }

  /** The last index applied to the machines of this node. */
  get appliedIndex(): number {
    return this.replica.appliedIndex;
  }

  /** The last index in this node's log. */
  get lastIndex(): number {
    return this.#lifecycle.log?.lastIndex() ?? 0;
  }

  /**
   * State of the Raft core, which on a leader includes the progress of its peers; `undefined` before the
   * start. A reused id has its generation here: `c#2`.
   */
  get status(): RaftStatus | undefined {
    return this.#lifecycle.node?.status();
  }

  /**
   * Number of queries answered since the start, by consistency level. {@link status} has the number of
   * heartbeat rounds that a leader has started for reads: `readRounds`.
   */
  get readCounts(): ReadCounts {
    return this.groupStatus.readCounts;
  }

  /**
   * Hash of all replicated state at {@link appliedIndex}. If it differs between nodes at the same index, they
   * have diverged. Read the hash before the index: hashing completes a batch that was applied in part.
   * For tests: it blocks the node while it encodes the whole state.
   */
  get stateHash(): string {
    return this.#assembled.getStateHash();
  }

  /** The open log, for measurements; `undefined` before the start. */
  get log(): NodeLog | undefined {
    return this.#lifecycle.log;
  }

  /**
   * Stops the group on this node and releases its disk. A leader first transfers leadership. The node then takes
   * a snapshot, for at most 5 s, so that its next start runs no call again. Other services of the server continue.
   */
  async close(
    options: {
      /** False skips the transfer of leadership and the last snapshot, so the next start replays the log. */
      readonly handOver?: boolean;
    } = {},
  ): Promise<void> {
    this.#joiner.close();
    this.#checks?.close();
    await Promise.all([this.#revocations?.close(), this.#lifecycle.close(options.handOver)]);
  }

  /** @throws DecoraftError `Unavailable` before the node has started and after it was closed. */
  #getRunningNode(): RaftNode {
    const { node } = this.#lifecycle;
    if (node && !this.isClosed) return node;
    throw new DecoraftError('Unavailable', `node ${this.id} is not running`);
  }
}

function checkSeeds(seeds: unknown): void {
  if (Array.isArray(seeds) && seeds.every((seed) => typeof seed === 'string')) return;
  const message = `join needs an array of node addresses, got ${JSON.stringify(seeds)}`;
  throw new DecoraftError('InvalidArgument', message);
}
