import { DecoraftError } from '../../../base/index.js';
import { isReservedMachine, isSystemMachine, type MachineId, machineId } from '../../../protocol/index.js';
import type { StateMachine } from '../../api/machine.js';
import type { Features } from '../seams.js';
import type { MachineViews } from '../snapshot/replica-view.js';
import type { Receiver } from '../timer-scheduler.js';
import { createInspector, type StateInspector } from './inspector.js';
import type { Instances } from './instances.js';
import {
  type ActivatedOperations,
  ActivatedVersions,
  loadMachineVersions,
  type MachineVersion,
  type RunnableVersion,
  VersionedMachine,
} from './machine-versions.js';
import { type RegisteredMachine, validateBuiltInMachine } from './registration.js';
import { createSingleInstance } from './single-instance.js';

export interface MachineRegistryOptions {
  readonly features: Features;
  readonly views: MachineViews;
  /** See `CommandRunner.connect`. */
  readonly connect: (version: MachineVersion) => RunnableVersion;
}

/** Holds the machines of this build, and the versions that the group has activated. */
export class MachineRegistry {
  readonly activations = new ActivatedVersions();
  readonly #options: MachineRegistryOptions;
  readonly #machines = new Map<MachineId, VersionedMachine>();
  readonly #instances = new Map<MachineId, Instances>();

  constructor(options: MachineRegistryOptions) {
    this.#options = options;
  }

  /** See `ReplicaCore.register`. */
  register(name: string, instance: StateMachine): void {
    const versions = loadMachineVersions(name, instance);
    const [{ id }] = versions;
    const other = isReservedMachine(id) ? undefined : this.#machines.get(id);
    if (other || isReservedMachine(id)) {
      const owner = other ? `machine ${other.name}` : 'a built-in machine';
      const message =
        other?.name === name
          ? `a machine named ${name} is already registered; choose another name`
          : `machine ${name} has the same ID as ${owner}; rename one of them`;
      throw new DecoraftError('InvalidArgument', message);
    }
    this.#add(versions);
  }

  /**
   * Registers a built-in machine, which only handles queries. The group never activates it, so it is not part
   * of snapshots, hashes or listings.
   *
   * @throws DecoraftError `InvalidArgument` if its ID is not reserved, or if it has anything but queries.
   */
  registerBuiltIn(name: string, instance: StateMachine): void {
    this.#add([{ ...validateBuiltInMachine(name, instance), oldest: 1 }]);
  }

  find(id: MachineId): VersionedMachine | undefined {
    return this.#machines.get(id);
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

  /** See `SchedulingGroup.getReceiver`. */
  getReceiver(name: string): Receiver {
    const id = machineId(name);
    const remote = this.#options.features.ownership.findRemote(id);
    if (remote?.name === name) return { ...remote, id };
    const machine = this.#machines.get(id);
    if (machine?.name === name && !isSystemMachine(id) && this.activations.of(id)) return machine.active;
    throw new DecoraftError(
      'NotFound',
      `send: the group runs no machine ${name}; check the name; if the machine is new, raise the version of the sender`,
    );
  }

  /** Returns `undefined` if the machine is built in or not registered. */
  inspect(id: MachineId): StateInspector | undefined {
    const machine = isReservedMachine(id) ? undefined : this.#machines.get(id);
    return machine && createInspector(machine.active, this.getInstances(id));
  }

  /** All machines of the user, in their newest version. */
  *registered(): Iterable<RegisteredMachine> {
    for (const { id, newest } of this.#machines.values())
      if (!isSystemMachine(id) && !isReservedMachine(id)) yield newest;
  }

  /** All versions that the group can activate with this build, the oldest of each machine first. */
  *runnable(): Iterable<RegisteredMachine> {
    for (const { id, versions } of this.#machines.values()) if (!isReservedMachine(id)) yield* versions;
  }

  /** The machines that have state, sorted by ID: the order is the same on every replica. */
  active(): readonly RunnableVersion[] {
    return this.activations.all.map(({ machine }) => this.#machines.get(machine)!.active);
  }

  #add([oldest, ...later]: readonly [MachineVersion, ...MachineVersion[]]): void {
    const { connect, features, views } = this.#options;
    const machine = new VersionedMachine([connect(oldest), ...later.map((version) => connect(version))]);
    let instances: Instances | undefined;
    for (const feature of features.all) instances ??= feature.host?.(machine);
    this.#machines.set(machine.id, machine);
    this.#instances.set(machine.id, instances ?? createSingleInstance(machine, views));
  }
}
