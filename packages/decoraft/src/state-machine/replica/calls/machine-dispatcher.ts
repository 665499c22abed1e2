import { type CheckAccess, DecoraftError } from '../../../base/index.js';
import {
  type Call,
  isReservedMachine,
  isSystemMachine,
  LIST_KEYS,
  type MachineDefinition,
  type MachineId,
  machineId,
  type OperationKind,
  type Outcome,
  type Proposal,
} from '../../../protocol/index.js';
import type { StateMachine, ValueCodec } from '../../api/machine.js';
import type { QueryVerifier } from '../../features/checks/read-only-check.js';
import { detachError, toErrorOutcome } from '../entry-result.js';
import { createInspector, type StateInspector } from '../machines/inspector.js';
import type { Instances } from '../machines/instances.js';
import {
  type ActivatedOperations,
  ActivatedVersions,
  loadMachineVersions,
  type MachineVersion,
  type RunnableVersion,
  selectRunnableVersion,
  toActivatedOperations,
  VersionedMachine,
  VersionUpgrade,
} from '../machines/machine-versions.js';
import { type RegisteredMachine, validateBuiltInMachine } from '../machines/registration.js';
import { createSingleInstance } from '../machines/single-instance.js';
import { canWaitForUse } from '../machines/table-changes.js';
import type { Ownership } from '../seams.js';
import { type CopyOnWrite, MachineViews, type PartView } from '../snapshot/replica-view.js';
import { type ReplicaSnapshot, SnapshotReader } from '../snapshot/snapshot-stream.js';
import { MachineTimerScheduler, type Receiver, type SchedulingGroup } from '../timer-scheduler.js';
import type { Timers, TimerStore } from '../timers.js';
import { CallChecker } from './call-checker.js';
import { getOperation } from './decode-call.js';
import { LiveResults, type WatchedResult } from './live-queries.js';
import { BoundOperation, type CommandObserver } from './operation.js';

export interface MachineDispatcherOptions {
  readonly codec: ValueCodec;
  /** The timers that commands schedule and cancel. */
  readonly timers: Timers;
  readonly ownership: Ownership;
  readonly guard: QueryVerifier;
  /** Connects the events of a machine, see `CommandRunner.bindEvents`. */
  readonly bindEvents: (machine: RegisteredMachine) => void;
}

/** Hosts the machines of a group, finds the operations of calls, and runs queries. */
export class MachineDispatcher {
  /** Returns the observer of a command method, for metrics. */
  getObserver: ((machine: RegisteredMachine, method: string) => CommandObserver) | undefined;
  getQueryObserver: MachineDispatcher['getObserver'];
  readonly checker: CallChecker;
  readonly #options: MachineDispatcherOptions;
  readonly #codec: ValueCodec;
  readonly #group: SchedulingGroup;
  readonly #instances = new Map<MachineId, Instances>();
  readonly #machines = new Map<MachineId, VersionedMachine>();
  readonly activations = new ActivatedVersions();
  /** In the child of a split group: the single machines of the root. */
  #remote: ReadonlyMap<MachineId, ActivatedOperations> = new Map();
  readonly #versions: VersionUpgrade;
  /** Built-in machines, which have no state and only handle queries. */
  readonly #builtIn = new Map<MachineId, RunnableVersion>();
  /**
   * Entities, and machines with a `sessionEnded()` method, by ID: the order must be the same on every
   * replica.
   */
  #sessionListeners: readonly RunnableVersion[] = [];
  /** The operations that were called since the machines last changed, by machine and operation. */
  readonly #bound = new Map<MachineId, Map<number, BoundOperation>>();
  /** Most calls of a batch have the same operation. */
  #lastBound: BoundOperation | undefined;
  readonly #views = new MachineViews();
  readonly #live = new LiveResults();

  constructor(options: MachineDispatcherOptions) {
    const { codec, timers } = options;
    this.#options = options;
    this.#codec = codec;
    this.#group = {
      codec,
      timers,
      findActivated: (machine) => this.findTable(machine),
      getReceiver: (name) => this.#getReceiver(name),
      assertCanSend: options.ownership.assertCanSend,
    };
    this.#versions = new VersionUpgrade({
      activations: this.activations,
      machines: this.#machines,
      beforeSwitch: (machine, isOtherClass) => this.instancesOf(machine).beforeSwitch(isOtherClass),
    });
    this.checker = new CallChecker({
      codec,
      machines: this.#machines,
      builtIn: this.#builtIn,
      activations: this.activations,
      resolve: (kind, call) => this.resolve(kind, call),
    });
  }

  instancesOf(machine: MachineId): Instances {
    return this.#instances.get(machine)!;
  }

  /** @throws DecoraftError `InvalidArgument` if the class is invalid or the ID of the name is taken. */
  register(
    name: string,
    instance: StateMachine,
    host?: (machine: VersionedMachine) => Instances | undefined,
  ): void {
    const [oldest, ...later] = loadMachineVersions(name, instance);
    const other = this.#machines.get(oldest.id);
    if (other || isReservedMachine(oldest.id)) {
      const owner = other ? `machine ${other.name}` : 'a built-in machine';
      const message =
        other?.name === name
          ? `a machine named ${name} is already registered; choose another name`
          : `machine ${name} has the same ID as ${owner}; rename one of them`;
      throw new DecoraftError('InvalidArgument', message);
    }
    const machine = new VersionedMachine([
      this.toRunnable(oldest),
      ...later.map((runnable) => this.toRunnable(runnable)),
    ]);
    this.#instances.set(machine.id, host?.(machine) ?? createSingleInstance(machine, this.#views));
    this.#machines.set(machine.id, machine);
    this.#machinesChanged();
  }

  /**
   * Registers a built-in machine, which only handles queries. It is not part of snapshots, hashes or
   * listings.
   *
   * @throws DecoraftError `InvalidArgument` if its ID is not reserved, or if it has anything but queries.
   */
  registerBuiltIn(name: string, instance: StateMachine): void {
    const active = this.toRunnable({ ...validateBuiltInMachine(name, instance), oldest: 1 });
    this.#builtIn.set(active.id, active);
    this.#instances.set(active.id, createSingleInstance({ active }, this.#views));
    this.#machinesChanged();
  }

  toRunnable(runnable: MachineVersion, entity?: TimerStore): RunnableVersion {
    if (!isSystemMachine(runnable.id)) this.#options.bindEvents(runnable);
    return { ...runnable, timers: new MachineTimerScheduler(runnable, this.#group, entity) };
  }

  /** Returns the activated operations of a machine, in this group or in the root. */
  findTable(machine: MachineId): ActivatedOperations | undefined {
    return this.activations.of(machine) ?? this.#remote.get(machine);
  }

  /** Sets the machines that only the root runs. Messages to them are timers here until they are forwarded. */
  setRemote(machines: readonly MachineDefinition[]): void {
    this.#remote = new Map(machines.map((one) => [one.machine, toActivatedOperations(one)]));
  }

  #getReceiver(name: string): Receiver {
    const remote = this.#remote.get(machineId(name));
    if (remote?.name === name) return { ...remote, id: remote.activated.machine };
    const machine = this.#machines.get(machineId(name));
    if (machine?.name === name && !isSystemMachine(machine.id) && this.#isActive(machine.id))
      return machine.active;
    throw new DecoraftError(
      'NotFound',
      `send: the group runs no machine ${name}; check the name; if the machine is new, raise the version of the sender`,
    );
  }

  /** Must be called when a machine, its version or its table has changed. */
  #machinesChanged(): void {
    this.#bound.clear();
    this.#lastBound = undefined;
    this.#sessionListeners = Array.from(this.#getActive(), ({ active }) => active)
      .filter(({ id, instance }) => this.instancesOf(id).keys ?? instance.sessionEnded !== undefined)
      .toSorted((left, right) => left.id - right.id);
  }

  /**
   * Machines that may be called and have state: once the group has activated any machine, only activated
   * ones.
   */
  *#getActive(): Iterable<VersionedMachine> {
    for (const machine of this.#machines.values()) if (this.#isActive(machine.id)) yield machine;
  }

  #isActive(id: MachineId): boolean {
    return this.activations.of(id) !== undefined;
  }

  /**
   * Returns a view of each machine's current state, by machine ID. Later commands do not affect the views.
   * Each must be closed.
   *
   * @throws DecoraftError See {@link openMachineState}.
   */
  view(): readonly PartView[] {
    const views: PartView[] = [];
    try {
      for (const { id } of this.#getActive()) views.push(this.instancesOf(id).openView());
    } catch (thrown) {
      for (const view of views) view.close();
      throw thrown;
    }
    return views.toSorted((left, right) => left.machine - right.machine);
  }

  /** See `MachineViews.needsSettling`. */
  get needsSettling(): boolean {
    return this.#views.needsSettling;
  }

  /** See `MachineViews.settleSome`. */
  settleSome(): boolean {
    return this.#views.settleSome();
  }

  /** Returns a reader for a snapshot that {@link decode} accepts. */
  createReader(): SnapshotReader {
    return new SnapshotReader((machine) => this.#instances.get(machine)?.createDecoder());
  }

  /**
   * Restores all machines. Those missing from the snapshot get their initial state.
   *
   * @throws DecoraftError `SchemaMismatch` or `Corrupted` before any change; `Internal` from a `restore()`.
   */
  restore({ activated = [], parts }: ReplicaSnapshot): void {
    // An unknown version explains other errors.
    for (const definition of activated) this.assertRunnable(definition);
    const unknown = parts.find(({ machine }) => !this.#machines.has(machine));
    if (unknown)
      throw new DecoraftError('SchemaMismatch', `this build lacks the machine with ID ${unknown.machine}`);
    const tables = activated.map(toActivatedOperations);
    const decoded = [...this.#machines.values()].flatMap((machine) => {
      const table = tables.find((one) => one.activated.machine === machine.id);
      if (!table && !this.#isActive(machine.id)) return [];
      const stored = parts.find((part) => part.machine === machine.id)?.decoder;
      const version = table ? selectRunnableVersion(machine.versions, table) : machine.active;
      return {
        machine,
        version,
        table,
        install: this.instancesOf(machine.id).decode(version, table, stored),
      };
    });
    this.#live.invalidateAll();
    for (const { install, machine, table, version } of decoded) {
      this.#views.settle(machine.id);
      machine.become(version, table);
      install();
    }
    this.activations.restore(tables);
    this.#machinesChanged();
  }

  /** The registered name of a machine; `undefined` if it is not registered. */
  findName(machine: MachineId): string | undefined {
    return this.#machines.get(machine)?.name;
  }

  /** Returns `undefined` if the machine is not registered. */
  inspect(id: MachineId): StateInspector | undefined {
    const machine = this.#machines.get(id);
    return machine && createInspector(machine.active, this.instancesOf(id));
  }

  /** All machines of the user, in their newest version. */
  *registered(): Iterable<RegisteredMachine> {
    for (const { id, newest } of this.#machines.values()) if (!isSystemMachine(id)) yield newest;
  }

  /** All versions of all machines that this build can run. */
  *runnable(): Iterable<RegisteredMachine> {
    for (const { versions } of this.#machines.values()) yield* versions;
  }

  /**
   * Whether the group can wait for a call that needs this class before it activates it: see
   * {@link canWaitForUse}. A split group cannot, because its neighbours may send such a call.
   */
  canWaitForUse(own: RegisteredMachine): boolean {
    if (this.#options.ownership.isSplit) return false;
    const activated = this.activations.of(own.id);
    return activated ? canWaitForUse(activated, own) : !this.#isActive(own.id);
  }

  /** @throws DecoraftError `SchemaMismatch` if this build cannot run the machine. */
  assertRunnable(activated: MachineDefinition): void {
    selectRunnableVersion(this.#machines.get(activated.machine)?.versions, toActivatedOperations(activated));
  }

  /**
   * Calls `restored()` on all machines.
   *
   * @throws DecoraftError `Internal` if one of them throws.
   */
  announceRestored(): void {
    for (const { id } of this.#getActive()) this.instancesOf(id).restored?.();
  }

  /** See {@link VersionUpgrade.activate}. */
  activate(...entry: Parameters<VersionUpgrade['activate']>): ReturnType<VersionUpgrade['activate']> {
    this.#live.invalidateAll();
    const effects = this.#versions.activate(...entry);
    for (const { from, kind, machine, to } of effects) {
      if (kind === 'machine-agreed' && from !== to) this.instancesOf(machineId(machine)).versionChanged?.();
    }
    this.#machinesChanged();
    return effects;
  }

  /**
   * Puts entities to sleep if the proposal activates their machine: a full cache takes longer than an
   * election timeout. Changes no replicated state. Returns false after a pause.
   */
  prepare(proposal: Proposal, shouldPause: () => boolean): boolean {
    if (proposal.kind !== 'agree-machines') return true;
    return proposal.machines.every(
      ({ machine }) => this.#instances.get(machine)?.prepareSwitch?.(shouldPause) ?? true,
    );
  }

  invalidateLiveQueries(): void {
    this.#live.invalidateAll();
  }

  /** See {@link VersionUpgrade.assertAcceptable}. */
  assertAcceptable(proposal: Proposal): void {
    this.#versions.assertAcceptable(proposal);
  }

  /** The machines whose `sessionEnded()` must be called, in this order. */
  get sessionListeners(): readonly RunnableVersion[] {
    return this.#sessionListeners;
  }

  /**
   * Must be called before a command runs. Returns the machine's open views and live queries, if it has any.
   */
  prepareChange({ id }: RunnableVersion): {
    readonly views: CopyOnWrite | undefined;
    readonly watched: ReturnType<LiveResults['find']>;
  } {
    return { views: this.#views.prepareChange(id), watched: this.#live.find(id) };
  }

  /**
   * Runs a query.
   *
   * @throws DecoraftError For an invalid call, or `CommandRejected` if the query throws.
   */
  query(call: Call, checkAccess?: CheckAccess): Uint8Array {
    const bound = this.checker.admit('qry', call, checkAccess);
    const all = bound.readNew(bound.parse(call.args));
    const { instances, observer, operation } = bound;
    if (operation === LIST_KEYS)
      return this.#codec.encode(instances.keys?.listKeys(...(all as [string, string])));
    const machine = instances.read(all[0], bound.machine);
    let result: Uint8Array | undefined;
    observer?.started();
    try {
      result = this.#options.guard.run(machine, operation, () => bound.call(machine, all));
      return result;
    } finally {
      observer?.ended(!result);
    }
  }

  /** See `Replica.watch`. Throws for an invalid or refused call. */
  watch(call: Call, onChange: () => void, checkAccess?: CheckAccess): WatchedResult | { outcome: Outcome } {
    if (this.#builtIn.has(call.machine) || call.operation === LIST_KEYS.id)
      return { outcome: { kind: 'value', value: this.query(call, checkAccess).slice() } };
    const bound = this.checker.admit('qry', call, checkAccess);
    const args = bound.parse(call.args);
    bound.check(args);
    const { instances, operation } = bound;
    const machine = instances.read(instances.keys && bound.read(args)[0], bound.machine);
    const query = (self: RegisteredMachine): Uint8Array => {
      try {
        return bound.run(self, args);
      } catch (thrown) {
        // The data of the error counts as read.
        throw detachError(this.#codec, thrown);
      }
    };
    return this.#live.watch(machine, { ...call, args }, onChange, (reads) => {
      try {
        // A copy, because the codec's buffer is much larger than one result.
        return {
          kind: 'value',
          value: this.#options.guard.run(machine, operation, () => reads.run(machine, query)).slice(),
        };
      } catch (thrown) {
        return toErrorOutcome(this.#codec, thrown);
      }
    });
  }

  /**
   * Finds the operation of a call.
   *
   * @throws DecoraftError `NotFound` or `Unimplemented`
   */
  resolve(kind: OperationKind, call: Call): BoundOperation {
    let bound = this.#lastBound;
    if (bound?.operation.id !== call.operation || bound.machine.id !== call.machine)
      bound = this.#bound.get(call.machine)?.get(call.operation);
    return (this.#lastBound = bound?.operation.kind === kind ? bound : this.#bind(kind, call));
  }

  /**
   * Logged calls use the table that the group has activated, so replicas with different code get the same
   * result.
   */
  #bind(kind: OperationKind, call: Call): BoundOperation {
    const isQuery = kind === 'qry';
    const table = this.activations.of(call.machine);
    // A new machine has its initial state until its first command makes the group activate it.
    const isNew = isQuery && !table;
    const machine = (isNew && this.#machines.get(call.machine)?.newest) || this.#getCallable(call.machine);
    const activated = isQuery ? undefined : table;
    const operation = getOperation(kind, activated ?? machine, call);
    const getObserver = { cmd: this.getObserver, qry: this.getQueryObserver, sub: undefined }[kind];
    const observer = getObserver?.(machine, operation.name);
    const bound = new BoundOperation({
      machine,
      instances: this.instancesOf(machine.id),
      activated,
      operation,
      codec: this.#codec,
      observer,
    });
    const operations = this.#bound.get(machine.id) ?? new Map<number, BoundOperation>();
    this.#bound.set(machine.id, operations.set(operation.id, bound));
    return bound;
  }

  #getCallable(id: MachineId): RunnableVersion {
    const own = this.#builtIn.get(id);
    if (own) return own;
    const machine = this.#machines.get(id);
    const isActivated = this.#isActive(id);
    if (machine && isActivated) return machine.active;
    if (isActivated) throw new DecoraftError('NotFound', `no machine has id ${id} on this node`);
    const message = `no machine has id ${id} in this group, or not all members have it yet`;
    throw new DecoraftError('NotFound', message);
  }
}
