/**
 * # Pauses
 *
 * An operator can stop the background work of a machine, while its clients continue. This feature only keeps
 * the set of paused machines. The work itself stays where it is, and no entry visits it until the pause ends:
 *
 * - Timers stay with their owners: see `Messages.takesTimers`.
 * - Mailboxes move to a queue of their own: see `Mailboxes.paused`. That also stops the command steps of
 *   runs.
 * - Service steps stay in their index: see `server/workflows/service-caller.ts`.
 *
 * Not paused: `sessionEnded()`. Sessions end in order, so one paused machine would keep the locks of all
 * others.
 */
import { ByteReader, ByteWriter, compareText, DecoraftError } from '../../../base/index.js';
import {
  type MachineDefinition,
  type MachineId,
  type PauseProposal,
  readMany,
} from '../../../protocol/index.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { EntryHandlers, Feature } from '../../replica/registry/seams.js';
import type { ReplicaSnapshotHeader } from '../../replica/snapshot/replica-snapshot.js';
import type { Section } from '../../replica/common/sections.js';

const SECTION = 'pauses';

/** The operator's decision, which each part of a split group passes on to its children. */
export interface PauseOrder {
  /**
   * The ID of the last cluster that was restored as paused, or `''`. The queues between its parts may still
   * have orders from before the restore, which must not resume anything.
   */
  readonly epoch: string;
  readonly machines: readonly MachineId[];
}

const NO_ORDER: PauseOrder = { epoch: '', machines: [] };

export class Pauses implements Feature {
  readonly entries: EntryHandlers = { pause: (proposal) => this.#apply(proposal) };
  readonly section: Section = {
    name: SECTION,
    save: () => {
      const isInitial = this.#order.epoch === '' && this.#paused.size === 0;
      return isInitial ? undefined : { head: encode(this.#order, [...this.#paused]) };
    },
    decode: (data) => {
      const { order, paused } = data ? decode(data.head) : { order: NO_ORDER, paused: [] };
      return () => {
        this.#order = order;
        this.#replace(paused);
      };
    },
    convertForRestore: (head) => head,
  };
  /** Receives each new order while its entry is applied. */
  onOrder: ((order: PauseOrder) => void) | undefined;
  readonly #core: ReplicaCore;
  /**
   * The machines of {@link order}, and those that a part only resumes after its switch: see {@link update}.
   */
  readonly #paused = new Set<MachineId>();
  #order = NO_ORDER;

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  get pausedMachines(): ReadonlySet<MachineId> {
    return this.#paused;
  }

  get order(): PauseOrder {
    return this.#order;
  }

  /** The sorted names of the paused machines. */
  get names(): readonly string[] {
    const { machines } = this.#core;
    return [...this.#paused].flatMap((id) => machines.findTable(id)?.name ?? []).toSorted(compareText);
  }

  /** The sorted names of the machines that an operator can pause. */
  get pausable(): readonly string[] {
    const machines = this.#core.machines.activations.all.filter(isPausable);
    return machines.map(({ name }) => name).toSorted(compareText);
  }

  /** Takes a new order, unless it is from before a restore. {@link update} must follow. */
  adopt(order: PauseOrder): void {
    if (this.#order.epoch !== '' && order.epoch !== this.#order.epoch) return;
    this.#order = order;
    this.onOrder?.(order);
  }

  /**
   * Makes the order take effect.
   *
   * @param isOutdated Whether the root already runs other code for a machine. Such a machine stays paused,
   *   because the operator has resumed the corrected code, and not the code that this part still runs.
   */
  update(isOutdated: (machine: MachineId) => boolean = () => false): void {
    const before = [...this.#paused];
    this.#replace([...this.#order.machines, ...before.filter(isOutdated)]);
    if (before.some((machine) => !this.#paused.has(machine))) this.#core.messages.wakeResumed();
  }

  /** Ends the pause of a removed machine, so that its messages become dead letters instead of waiting forever. */
  machineRemoved(machine: MachineId): void {
    if (!this.#paused.delete(machine)) return;
    this.adopt({ ...this.#order, machines: this.#order.machines.filter((id) => id !== machine) });
    this.#core.messages.wakeResumed();
  }

  /** @returns The encoded {@link names}. */
  #apply({ isPaused, machine: name }: PauseProposal): Uint8Array {
    const selected = this.#select(name);
    const others = name === undefined ? [] : this.#order.machines.filter((id) => !selected.includes(id));
    this.adopt({ epoch: this.#order.epoch, machines: isPaused ? [...others, ...selected] : others });
    this.update();
    return this.#core.codec.encode(this.names);
  }

  #select(name: string | undefined): readonly MachineId[] {
    const all = this.#core.machines.activations.all.filter(isPausable);
    const selected = all.filter((each) => name === undefined || each.name === name);
    if (name === undefined || selected.length > 0) return selected.map(({ machine }) => machine);
    const message = `the group runs no machine ${JSON.stringify(name)}; choose one of ${this.pausable.join(', ')}`;
    throw new DecoraftError('NotFound', message);
  }

  #replace(machines: readonly MachineId[]): void {
    this.#paused.clear();
    for (const machine of machines) this.#paused.add(machine);
  }
}

/** Pauses all machines in the first snapshot of a restored cluster. Must be applied to all its groups. */
export function pauseSnapshot(head: ReplicaSnapshotHeader, clusterId: string): ReplicaSnapshotHeader {
  const machines = head.activated.filter(isPausable).map(({ machine }) => machine);
  const section = encode({ epoch: clusterId, machines }, machines);
  return { ...head, sections: new Map(head.sections).set(SECTION, section) };
}

/** The cluster itself depends on the timers of Decoraft's own machines. */
function isPausable({ name }: MachineDefinition): boolean {
  return !name.startsWith('decoraft.');
}

function encode(order: PauseOrder, paused: readonly MachineId[]): Uint8Array {
  const writer = new ByteWriter().text(order.epoch);
  for (const machines of [order.machines, paused]) {
    writer.u32(machines.length);
    for (const machine of machines) writer.u32(machine);
  }
  return writer.finish();
}

function decode(bytes: Uint8Array): { readonly order: PauseOrder; readonly paused: readonly MachineId[] } {
  const reader = new ByteReader(bytes);
  const readMachines = () => readMany(reader, () => reader.u32() as MachineId);
  const order = { epoch: reader.text(), machines: readMachines() };
  const paused = readMachines();
  reader.end();
  return { order, paused };
}
