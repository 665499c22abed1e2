import { compareText, DecoraftError } from '../../toolkit/base/index.js';
import {
  canonicalEncode,
  type ImportStatus,
  type MachineDefinition,
  type MachineId,
  machineId,
  PAUSES_TABLE,
} from '../../toolkit/protocol/index.js';
import { findActivated } from '../../toolkit/state-machine/features/operator/intervention.js';
import { createSection } from '../../toolkit/state-machine/sections/sections.js';
import type { ReplicaCore } from '../../toolkit/state-machine/replica/replica-core.js';
import type { EntryHandlers, GroupTable, ReplicaFeature } from '../../toolkit/state-machine/seams/seams.js';
import type { ReplicaSnapshotHeader } from '../../toolkit/state-machine/snapshot/replica-snapshot.js';

const SECTION = 'pauses.state';
/**
 * Marks the order of a held copy. No machine has this ID, so only an entry for all machines removes the mark, and parts
 * pass it on like any pause.
 */
const HELD_COPY = machineId('decoraft.held-copy');

/** Pauses or resumes the timers, messages and runs of machines. Its result is {@link Pauses.names}. */
export interface PauseProposal {
  readonly kind: 'pauses.set';
  readonly isPaused: boolean;
  /** A registered name; `undefined` for all machines of the application. */
  readonly machine: string | undefined;
}

/** The operator's decision, which each part of a split group passes on to its children. */
export interface PauseOrder {
  /**
   * The ID of the last cluster that was restored as paused, or `''`. The queues between its parts may still
   * have orders from before the restore, which must not resume anything.
   */
  readonly epoch: string;
  readonly machines: readonly MachineId[];
}

interface SavedPauses {
  readonly order: PauseOrder;
  readonly paused: readonly MachineId[];
}

interface PausedMachine {
  readonly machine: string;
}

const NO_ORDER: PauseOrder = { epoch: '', machines: [] };

export class Pauses implements ReplicaFeature {
  static readonly feature = 'pauses';

  readonly entries: EntryHandlers<PauseProposal> = { 'pauses.set': (proposal) => this.#apply(proposal) };
  readonly section = createSection<SavedPauses>({
    name: SECTION,
    save: () => {
      const isInitial = this.#order.epoch === '' && this.#paused.size === 0;
      return isInitial ? undefined : { order: this.#order, paused: [...this.#paused] };
    },
    restore: ({ order, paused } = { order: NO_ORDER, paused: [] }) => {
      this.#order = order;
      this.#replace(paused);
    },
  });
  readonly groupTables: readonly GroupTable<PausedMachine>[] = [
    {
      name: PAUSES_TABLE,
      rowType: '{ machine: string }',
      list: () => (this.#core.features.ownership.isChild ? [] : this.names.map((machine) => ({ machine }))),
      adopt: (rows) => this.#import(rows),
    },
  ];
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

  /** See `held-copy.ts`. */
  get isHeldCopy(): boolean {
    return this.#paused.has(HELD_COPY);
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

  /**
   * Ends the pause of a removed machine, so that its messages become dead letters instead of waiting forever. A part
   * would run the paused work if the end of the pause arrived before the removal.
   */
  removalAnnounced(machine: MachineId): void {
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

  #import(rows: readonly PausedMachine[]): readonly ImportStatus[] {
    const ids = rows.flatMap(({ machine }) => this.#select(findActivated(this.#core, machine).name));
    const { epoch, machines } = this.#order;
    this.adopt({ epoch, machines: [...new Set([...machines, ...ids])] });
    this.update();
    return ids.map((id) => (machines.includes(id) ? 'unchanged' : 'created'));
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

/** Pauses all machines in the first snapshot of a restored cluster, and holds a copy. Must be applied to all its groups. */
export function pauseSnapshot(
  head: ReplicaSnapshotHeader,
  { clusterId, isCopy }: { readonly clusterId: string; readonly isCopy: boolean },
): ReplicaSnapshotHeader {
  const machines = head.activated.filter(isPausable).map(({ machine }) => machine);
  if (isCopy) machines.push(HELD_COPY);
  const section = canonicalEncode({
    order: { epoch: clusterId, machines },
    paused: machines,
  } satisfies SavedPauses);
  return { ...head, sections: new Map(head.sections).set(SECTION, section) };
}

/** The cluster itself depends on the timers of Decoraft's own machines. */
function isPausable({ name }: MachineDefinition): boolean {
  return !name.startsWith('decoraft.');
}
