/**
 * # Removing a machine
 *
 * 1. One entry deactivates the machine, and deletes all that it has in the heap. Its rows may be millions, so
 *    the entry only hides them. From here on, replicas with and without its class must behave alike.
 * 2. A `Removal` stays in the state. It keeps the builds that still register the machine from activating it
 *    again, until an operator allows that. The parts of a split group receive it with the root's settings.
 * 3. Each member takes a snapshot, from which a build without the machine starts.
 * 4. Later entries delete the hidden rows in rounds.
 *
 * Messages to the machine belong to their senders, so they stay: they fail like any invalid message.
 */
import { DecoraftError } from '../../../base/index.js';
import type { MachineContents, MachineId, MachineRemovalProposal } from '../../../protocol/index.js';
import { createSection } from '../../sections/sections.js';
import { createRemovedError, type Removal } from '../../registry/machine-registry.js';
import type { ActivatedOperations } from '../../machines/machine-versions.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { EntryHandlers, ReplicaFeature } from '../../seams/seams.js';
import type { Semantics } from '../../semantics/versions.js';

interface SavedState {
  readonly removals: readonly Removal[];
  /** See `GroupRows.hidden`. */
  readonly hidden: readonly number[];
  readonly nextRoundMs: number;
}

const NO_REMOVALS: SavedState = { removals: [], hidden: [], nextRoundMs: 0 };

export class MachineRemovals implements ReplicaFeature {
  readonly entries: EntryHandlers<MachineRemovalProposal> = {
    'remove-machine': ({ name }) => this.#remove(name),
    'reuse-machine': ({ name }) => this.#reuse(name),
  };
  readonly section = createSection<SavedState>({
    name: 'removals',
    save: () => this.#save(),
    restore: (state = NO_REMOVALS) => this.#restore(state),
  });
  readonly #core: ReplicaCore;
  #nextRoundMs = 0;

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  get #rules(): Semantics['removals'] {
    return this.#core.semantics.removals;
  }

  get all(): readonly Removal[] {
    return [...this.#core.machines.removals.values()];
  }

  /**
   * Returns the machine that a removal would delete; `undefined` if it has been removed already.
   *
   * @throws DecoraftError `NotFound`; `InvalidArgument` for one of Decoraft's own machines.
   */
  select(name: string): ActivatedOperations | undefined {
    const { activations } = this.#core.machines;
    if (name.startsWith('decoraft.'))
      throw new DecoraftError('InvalidArgument', `${name} is a part of Decoraft, and cannot be removed`);
    const active = activations.listed.find((definition) => definition.name === name);
    if (active) return activations.of(active.machine);
    if (this.all.some((removal) => removal.name === name && !removal.isReusable)) return undefined;
    const names = activations.listed.map((definition) => definition.name).join(', ') || 'none';
    throw new DecoraftError('NotFound', `the group runs no machine ${name}; it has ${names}`);
  }

  /** Throws like {@link select}. */
  countContents(name: string): MachineContents {
    const { entities, features, timers } = this.#core;
    const id = this.select(name)?.activated.machine;
    const store = id === undefined ? undefined : entities.stores.get(id);
    return {
      entities: store?.status.count ?? 0,
      timers: store?.timerCount ?? timers.all().find(({ machine }) => machine === id)?.waiting.length ?? 0,
      namedSubscriptions: features.named.all
        .filter(({ machine }) => machine === id)
        .map((topic) => topic.name),
    };
  }

  /** Repeats the removals of the root in a part of a split group. */
  follow(ofRoot: readonly Removal[]): void {
    const { features, machines } = this.#core;
    for (const removal of ofRoot) {
      const isNew = removal.count > (machines.removals.get(removal.machine)?.count ?? 0);
      // A removal restarts a split in progress, so a new part has no data from before it.
      const isHistory = removal.isReusable && !features.ownership.isReady;
      machines.removals.set(removal.machine, removal);
      if (isNew && !isHistory) this.#delete(removal);
    }
  }

  get nextDueMs(): number {
    return this.#core.rows.hidden.size > 0 ? this.#nextRoundMs : Infinity;
  }

  runDue(_limit: number, isIdle: boolean): void {
    if (!isIdle) return;
    const { effects, rows, time, visibleIndex: index } = this.#core;
    for (const machine of rows.hidden)
      rows.deleteHidden(machine, this.#rules.rowsPerRound, this.#rules.bytesPerRound);
    this.#nextRoundMs = time + this.#rules.roundIntervalMs;
    if (rows.hidden.size === 0) effects.addEffects([{ kind: 'entities-purged', index }]);
  }

  #remove(name: string): void {
    const { features, machines } = this.#core;
    const table = this.select(name);
    if (!table) return;
    const { machine } = table.activated;
    const commands = [...table.operations.values()].filter(({ kind }) => kind === 'cmd');
    const removal: Removal = {
      machine,
      name,
      names: table.names ?? [name],
      commands: commands.map((command) => ({ id: command.id, name: command.name })),
      count: (machines.removals.get(machine)?.count ?? 0) + 1,
      isReusable: false,
    };
    machines.removals.set(machine, removal);
    this.#delete(removal);
    features.settingsChanged();
    for (const feature of features.all) feature.removalAnnounced?.(machine);
  }

  #reuse(name: string): void {
    const { features, machines } = this.#core;
    const removals = this.all.filter((removal) => removal.name === name);
    if (removals.length === 0)
      throw new DecoraftError(
        'NotFound',
        `no machine ${name} has been removed from this group; check the name`,
      );
    for (const removal of removals) machines.removals.set(removal.machine, { ...removal, isReusable: true });
    features.settingsChanged();
  }

  #delete({ machine, name }: Removal): void {
    const { effects, live, machines, messages, rows, subscriptions, tables, timers, upgrades } = this.#core;
    const table = machines.activations.of(machine);
    // A part of a split group does not run the single machines.
    if (!table) return;
    effects.addNotices(subscriptions.endOfMachine(table, createRemovedError(name)));
    machines.activations.deactivate(machine);
    rows.hidden.add(machine);
    this.#resetInstances(machine);
    // One round is enough for most machines.
    rows.deleteHidden(machine, this.#rules.rowsPerRound, this.#rules.bytesPerRound);
    tables.findStore(machine)?.reset();
    this.#core.sweeps.running.delete(machine);
    timers.restore(timers.all().filter((pending) => pending.machine !== machine));
    messages.cancelTimersOfMachine(machine);
    messages.wakeAll();
    upgrades.machineRemoved(table, this.#core.visibleIndex);
    for (const feature of this.#core.features.all) feature.machineRemoved?.(machine);
    live.invalidateAll();
    effects.addEffects([{ kind: 'machine-removed', index: this.#core.visibleIndex }]);
  }

  /** Does the same as a snapshot that lacks the machine. */
  #resetInstances(machine: MachineId): void {
    const { machines } = this.#core;
    const instances = machines.getInstances(machine);
    const install = instances.decode(machines.find(machine)!.active);
    install();
    instances.restored?.();
  }

  #save(): SavedState | undefined {
    const { all: removals } = this;
    if (removals.length === 0) return undefined;
    return { removals, hidden: [...this.#core.rows.hidden], nextRoundMs: this.#nextRoundMs };
  }

  #restore({ hidden, nextRoundMs, removals }: SavedState): void {
    const { machines, rows } = this.#core;
    machines.removals = new Map(removals.map((removal) => [removal.machine, removal]));
    rows.hidden = new Set(hidden);
    this.#nextRoundMs = nextRoundMs;
  }
}
