import { DecoraftError } from '../../base/index.js';
import {
  type Call,
  isReservedMachine,
  isSystemMachine,
  type MachineId,
  machineId,
} from '../../protocol/index.js';
import { isEntities } from '../api/entities.js';
import type { StateMachine } from '../api/machine.js';
import { assertRegisteredAsStated } from '../api/names.js';
import { getFormerNames } from '../api/renamed.js';
import type { Features } from '../seams/seams.js';
import type { MachineViews } from '../machines/machine-views.js';
import type { TableOpener } from '../instances/open-tables.js';
import { findDefinition } from '../machines/definition.js';
import { createInspector, type StateInspector } from '../instances/inspector.js';
import type { InstanceKeys, Instances } from '../instances/instances.js';
import { type ActivatedOperations, ActivatedVersions, getApplication } from '../machines/machine-versions.js';
import { createUnregisteredError } from '../machines/mismatches.js';
import {
  type RegisteredMachine,
  validateBuiltInMachine,
  validateMachine,
  type CallTable,
} from '../machines/registration.js';
import { createReleasedInstance } from '../machines/released-instance.js';
import { createSingleInstance } from '../instances/single-instance.js';
import { VersionedMachine, type VersionedMachineOptions } from '../machines/versioned-machine.js';
import { ShortageError } from '../entry/shortage.js';
import { StagedReleases } from '../machines/staged-releases.js';

/** A machine that receives a message, in this group or in another. */
export interface Receiver extends CallTable, Pick<RegisteredMachine, 'id'> {
  readonly hasKeys?: boolean;
  readonly addsData?: RegisteredMachine['addsData'];
}

export interface MachineRegistryOptions extends VersionedMachineOptions {
  readonly features: Features;
  readonly views: MachineViews;
  readonly tables: TableOpener;
  /** Throws to refuse a class. */
  readonly checkClass: (newest: RegisteredMachine) => void;
  /** Returns the instances of a new machine, or `undefined` if it has a single one. */
  readonly host: (machine: VersionedMachine) => Instances | undefined;
}

/** The record of a machine that an operator has deleted with its data. */
export interface Removal {
  readonly machine: MachineId;
  readonly name: string;
  /** Includes its former names, the oldest first. */
  readonly names: readonly string[];
  /** For the dead letters that name them by ID. */
  readonly commands: readonly { readonly id: number; readonly name: string }[];
  /** The number of removals with this ID. A part of a split group may only receive the last record. */
  readonly count: number;
  /** Whether the group may activate a machine with this ID again. */
  readonly isReusable: boolean;
}

export function createRemovedError(name: string): DecoraftError {
  const remedy = `to start it again without data, run \`npx decoraft machine remove ${name} --reuse\``;
  return new DecoraftError('NotFound', `an operator has removed machine ${name}; ${remedy}`);
}

/** Holds the machines of this build, and the versions that the group has activated. */
export class MachineRegistry {
  readonly activations = new ActivatedVersions();
  readonly staged = new StagedReleases((table) => this.select(table));
  /** Replicated. The build may still register these machines. */
  removals = new Map<MachineId, Removal>();
  /** The machines that a message has needed before their activation. Only a hint for the leader. */
  readonly missedReceivers = new Set<MachineId>();
  /** The keys of each machine that has one instance per key. */
  readonly keyed: InstanceKeys[] = [];
  /** The machines whose newest class {@link refresh} has replaced, once for each change. */
  readonly refreshed: MachineId[] = [];
  readonly #options: MachineRegistryOptions;
  readonly #machines = new Map<MachineId, VersionedMachine>();
  /** By the hash of each current or former name in this build. */
  readonly #idsByName = new Map<MachineId, MachineId>();
  readonly #instances = new Map<MachineId, Instances>();

  constructor(options: MachineRegistryOptions) {
    this.#options = options;
  }

  /** See `ReplicaState.register`. */
  register(name: string, original: StateMachine): void {
    const instance = this.#selectInstance(original);
    assertRegisteredAsStated(original.constructor, name, isEntities(original));
    const formerNames = getFormerNames(original);
    const newest = validateMachine(name, instance, isEntities(instance), formerNames);
    const names = [...formerNames, name];
    for (const each of names) this.#assertUnused(each);
    this.#assertOneRelease(newest);
    this.#add(newest);
    for (const each of names) this.#idsByName.set(machineId(each), newest.id);
  }

  /**
   * Takes the newest class of each machine from the project again, which has other drafts in development.
   *
   * @throws DecoraftError Like a start with these classes. Restore the project's drafts then, and refresh again.
   */
  refresh(): void {
    for (const { id } of this.registered()) {
      const machine = this.#machines.get(id)!;
      if (!machine.refresh()) continue;
      this.refreshed.push(id);
      this.#options.checkClass(machine.newest);
      const activated = this.activations.of(id);
      // Throws if the new class would lose stored data.
      if (activated) machine.select(activated);
    }
  }

  /** Drops the releases that are neither the newest nor active. A later use loads them again. */
  unload(): void {
    for (const machine of this.#machines.values()) {
      if (this.isRemoved(machine.id)) machine.become(machine.newest, undefined);
      machine.unload();
    }
  }

  /** See `Instances.evictReplaced`. */
  evictReplaced(limit: number): void {
    let left = limit;
    for (const instances of this.#instances.values()) left -= instances.evictReplaced?.(left) ?? 0;
  }

  #assertOneRelease({ name, table }: RegisteredMachine): void {
    const application = getApplication({ name, table });
    const other = [...this.runnable()].find(
      (each) => getApplication(each) === application && each.table.code?.id !== table.code?.id,
    );
    if (!other) return;
    throw new DecoraftError(
      'InvalidArgument',
      `the machines ${other.name} and ${name} have different releases of ${application}, which switches as a whole; ` +
        'run `npx decoraft generate`, and install only one version of that package. If two projects have that name, ' +
        'first change `application.name` in the decoraft.lock.json of the newer one',
    );
  }

  #assertUnused(name: string): void {
    const hash = machineId(name);
    const id = this.#idsByName.get(hash);
    if (id === undefined && !isReservedMachine(hash)) return;
    const other = id === undefined ? undefined : this.#machines.get(id);
    const owner = other ? `machine ${other.name}` : 'a built-in machine';
    let message = `machine ${name} has the same ID as ${owner}; rename one of them`;
    if (other?.name === name) message = `a machine named ${name} is already registered; choose another name`;
    else if (other?.newest.table.names?.includes(name))
      message = `${name} is a former name of ${owner}; choose another name`;
    throw new DecoraftError('InvalidArgument', message);
  }

  /**
   * Returns the ID for the hash of a name in a new call. The result depends on the build, so a call must be
   * translated before it is logged.
   */
  translateId(hash: MachineId): MachineId {
    return this.#idsByName.get(hash) ?? this.activations.ofName(hash)?.activated.machine ?? hash;
  }

  /** See {@link translateId}. Returns `call` itself unless it has the new name of a renamed machine. */
  translate<Translated extends Call>(call: Translated): Translated {
    const machine = this.translateId(call.machine);
    return machine === call.machine ? call : { ...call, machine };
  }

  /**
   * Registers a built-in machine, which only handles queries. The group never activates it, so it is not part
   * of snapshots, hashes or listings.
   *
   * @throws DecoraftError `InvalidArgument` if its ID is not reserved, or if it has anything but queries.
   */
  registerBuiltIn(name: string, instance: StateMachine): void {
    this.#add(validateBuiltInMachine(name, instance));
  }

  find(id: MachineId): VersionedMachine | undefined {
    return this.#machines.get(id);
  }

  /** See `VersionedMachine.select`. */
  select(table: ActivatedOperations): RegisteredMachine {
    const selected = this.#machines.get(table.activated.machine)?.select(table);
    if (selected) return selected;
    throw createUnregisteredError(table);
  }

  isRemoved(id: MachineId): boolean {
    return this.removals.get(id)?.isReusable === false;
  }

  /** @throws DecoraftError `NotFound` */
  assertNotRemoved(id: MachineId): void {
    if (this.isRemoved(id)) throw createRemovedError(this.removals.get(id)!.name);
  }

  /** The registered name of a machine; `undefined` if it is built in or not registered. */
  findName(id: MachineId): string | undefined {
    return isReservedMachine(id) ? undefined : this.#machines.get(id)?.name;
  }

  /** The machine must be registered. */
  getInstances(id: MachineId): Instances {
    return this.#instances.get(id)!;
  }

  /** Returns the activated operations of a machine, in this group or in the one that runs it. */
  findTable(id: MachineId): ActivatedOperations | undefined {
    return this.activations.of(id) ?? this.#options.features.ownership.findRemote(id);
  }

  /** Returns the operations that a machine has after the switch to its staged release; without one, the active ones. */
  findTarget(id: MachineId): ActivatedOperations | undefined {
    return this.staged.of(id)?.table ?? this.activations.of(id);
  }

  /** See `SchedulingGroup.machines`. */
  assertNameNotRemoved(name: string): void {
    for (const { machine, names } of this.removals.values())
      if (names.includes(name) && !this.#findByName(name)) this.assertNotRemoved(machine);
  }

  /** Only uses the names that the group has activated, so all replicas find the same machine. */
  #findByName(name: string): ActivatedOperations | undefined {
    const hash = machineId(name);
    const table = this.#options.features.ownership.findRemote(hash) ?? this.activations.ofName(hash);
    return table?.name === name || table?.names?.includes(name) ? table : undefined;
  }

  /** See `SchedulingGroup.getReceiver`. */
  getReceiver(name: string): Receiver {
    const table = this.#findByName(name);
    const id = table?.activated.machine ?? machineId(name);
    const machine = this.#machines.get(id);
    if (table && table !== this.activations.of(id)) return { ...table, id };
    if (table && machine && !isSystemMachine(id)) return machine.active;
    if (machine) this.missedReceivers.add(id);
    const message = `send: the group runs no machine ${name}; check the name, and that all nodes register it`;
    throw new ShortageError(
      { need: { kind: 'release', missing: id }, isTooLarge: false, message },
      'NotFound',
    );
  }

  /** Returns `undefined` if the machine is built in or not registered. */
  inspect(id: MachineId): StateInspector | undefined {
    const machine = isReservedMachine(id) ? undefined : this.#machines.get(id);
    return machine && createInspector(machine.active, this.getInstances(id), this.#options.tables);
  }

  /** All machines of the user, in their newest version. */
  *registered(): Iterable<RegisteredMachine> {
    for (const { id, newest } of this.#machines.values())
      if (!isSystemMachine(id) && !isReservedMachine(id)) yield newest;
  }

  /** The classes that this build offers to its group: the newest of each machine, also of system machines. */
  *runnable(): Iterable<RegisteredMachine> {
    for (const { id, newest } of this.#machines.values()) if (!isReservedMachine(id)) yield newest;
  }

  /** The machines that have state, sorted by ID: the order is the same on every replica. */
  active(): readonly RegisteredMachine[] {
    return this.activations.all.map(({ machine }) => this.#machines.get(machine)!.active);
  }

  /** Returns the instance that runs for one that the program has passed. */
  #selectInstance(original: StateMachine): StateMachine {
    const { project } = this.#options;
    const definition = findDefinition(original.constructor);
    // The validation reports a class without a definition.
    if (!definition) return original;
    const bundled = project.loadBundle(definition);
    return bundled ? createReleasedInstance(original, bundled) : original;
  }

  #add(newest: RegisteredMachine): void {
    const { checkClass, host, views } = this.#options;
    const machine = new VersionedMachine(newest, this.#options);
    checkClass(machine.newest);
    const instances = host(machine) ?? createSingleInstance(machine, views);
    this.#machines.set(machine.id, machine);
    this.#instances.set(machine.id, instances);
    if (instances.keys) this.keyed.push(instances.keys);
  }
}
