import { DecoraftError } from '../../base/index.js';
import {
  encodeOperationTable,
  findSplitObstacle,
  hasPartitions,
  type MachineDefinition,
  type MachineId,
  type UpgradeMachinesProposal,
} from '../../protocol/index.js';
import type { GroupRows } from '../../rows/index.js';
import { digestFields, hashValue } from '../state/value-digest.js';
import type { LiveResults } from './execution/live-queries.js';
import { CallFailed, type UserCalls } from './execution/user-calls.js';
import {
  type ApplyEffects,
  type MachineUpgraded,
  type MigrationFailed,
  SUSPENDED,
} from './common/entry-result.js';
import type { Subscriptions } from './events/subscriptions.js';
import type { PausableWork } from './common/pausable.js';
import type { Features } from './registry/seams.js';
import type { TableStores } from './tables/table-stores.js';
import type { MachineRegistry } from './registry/machine-registry.js';
import {
  type ActivatedOperations,
  markRollback,
  toActivatedOperations,
} from './machines/machine-versions.js';
import type { RegisteredMachine } from './machines/registration.js';
import { isWithdrawn, ReleaseHistory } from './machines/release-history.js';
import { describeUpgrade } from './machines/table-changes.js';
import { decodeMachineState } from '../state/machine-state.js';

export interface UpgradesOptions {
  readonly calls: UserCalls;
  readonly machines: MachineRegistry;
  readonly subscriptions: Subscriptions;
  readonly live: LiveResults;
  readonly effects: ApplyEffects;
  readonly features: Features;
  readonly tables: TableStores;
  readonly rows: GroupRows;
}

/** Switches machines to the versions that entries activate, with the same result on every replica. */
export class Upgrades {
  readonly history = new ReleaseHistory();
  readonly #options: UpgradesOptions;
  readonly #machines: MachineRegistry;
  /** The last table of each machine whose migration has had a fault, as far as this process has applied the log. */
  readonly #faulty = new Map<MachineId, MachineDefinition['table']>();

  constructor(options: UpgradesOptions) {
    this.#options = options;
    this.#machines = options.machines;
  }

  /** Returns the first entry of a group, which activates the newest version of every machine. */
  createFirstProposal(): UpgradeMachinesProposal {
    const machines = Array.from(this.#machines.runnable(), ({ id, name, table, version }) => ({
      machine: id,
      name,
      version,
      table: encodeOperationTable(table),
    }));
    return { kind: 'agree-machines', onlyFirst: true, machines };
  }

  /**
   * Whether the group can wait for a call of a new machine before it activates it. Until then, the previous
   * build can still start. A group with neighbours cannot wait, because they may send such a call.
   */
  canWaitForUse(own: RegisteredMachine): boolean {
    if (this.#options.features.ownership.hasNeighbours || this.#machines.activations.of(own.id)) return false;
    // Until the activation, queries would run the class from before the edit.
    if (this.#machines.refreshed.includes(own.id)) return false;
    // A message may wait for any name of a renamed machine, but only the first one counts as missed.
    return !own.table.names && !this.#machines.missedReceivers.has(own.id);
  }

  /** Whether the group must not activate a machine: an operator has removed it, or it has old rows. */
  isBarred(machine: MachineId): boolean {
    return this.#machines.isRemoved(machine) || this.#options.rows.hidden.has(machine);
  }

  /** Describes the classes that keep the group from being split. They may still wait for their first calls. */
  findSplitObstacle(): string | undefined {
    const obstacles = new Set<string>();
    for (const { id, name, table } of [...this.#machines.active(), ...this.#machines.registered()]) {
      const obstacle = findSplitObstacle(table);
      if (obstacle) obstacles.add(`${name} ${obstacle}`);
      // The new part would begin with that release, and never match its parent.
      if (hasPartitions(table) !== hasPartitions(this.#machines.activations.of(id) ?? table))
        obstacles.add(
          `${name} has a release that changes \`partitioned\`, and is not active; deploy one that the group can run`,
        );
    }
    return [...obstacles].join('. Also, ') || undefined;
  }

  /** Whether the migration to this definition has run out of time, memory or stack. Each try pauses the group. */
  hasHadFault({ machine, table }: MachineDefinition): boolean {
    return this.#faulty.get(machine) === table;
  }

  /** @throws DecoraftError `SchemaMismatch` if this build cannot run the machine. */
  assertRunnable(definition: MachineDefinition): void {
    this.#machines.select(toActivatedOperations(definition));
  }

  /**
   * Must be called before the entry has any effect.
   *
   * @throws DecoraftError `SchemaMismatch` if this build cannot run the entry.
   */
  assertApplicable(proposal: UpgradeMachinesProposal): void {
    for (const definition of this.#getApplicable(proposal)) this.assertRunnable(definition);
  }

  /**
   * Upgrades machines one after the other. If one fails, it keeps its version and the others continue. Ends the
   * subscriptions whose clients would not understand the new events.
   */
  *activate(proposal: UpgradeMachinesProposal, index: number, timeMs: number): PausableWork {
    const { calls, effects, features, live, subscriptions } = this.#options;
    const tables = proposal.machines.flatMap(({ machine }) => this.#machines.activations.of(machine) ?? []);
    const switching = this.#getApplicable(proposal);
    for (const definition of switching) {
      const change = yield* calls.step(() => this.#switch(definition, index));
      effects.addEffects([change]);
      live.invalidateAll();
    }
    const { maxKept } = this.#machines.activations.semantics.releases;
    for (const before of tables) {
      effects.addNotices(subscriptions.endMismatched(before));
      const after = this.#machines.activations.of(before.activated.machine)!;
      if (!proposal.replaces) this.history.add(before, after, timeMs, maxKept);
      else if (after.release < before.release) this.history.retiredIndex = index;
    }
    features.settingsChanged();
  }

  /** Returns the versions that still apply: a newer proposal may have overtaken this one. */
  #getApplicable({ machines, onlyFirst, replaces }: UpgradeMachinesProposal): readonly MachineDefinition[] {
    const { activations } = this.#machines;
    const allowed = machines.filter(({ machine }) => !this.isBarred(machine));
    const current = allowed.filter(
      ({ machine, version }) => (activations.of(machine)?.activated.version ?? 0) <= version,
    );
    if (replaces) {
      const isExpected = machines.every(
        ({ machine }, at) => (activations.of(machine)?.release ?? 0) === replaces[at],
      );
      return isExpected ? current : [];
    }
    if (onlyFirst ? activations.semanticsVersion !== undefined : activations.isHeld) return [];
    return current.flatMap((definition) => this.#carryRollback(definition) ?? []);
  }

  /** Adds the part of the active mark that outlasts a deployment. Returns `undefined` for a withdrawn release. */
  #carryRollback(definition: MachineDefinition): MachineDefinition | undefined {
    const active = this.#machines.activations.of(definition.machine);
    const mark = active?.activated.rollback;
    if (!mark) return definition;
    const table = toActivatedOperations(definition);
    if (isWithdrawn(active.activated, table)) return undefined;
    return markRollback(table, table.release === active.release ? mark : { ...mark, withdrawn: [] });
  }

  /** Describes why this group cannot run a class, because it is split. */
  findMisfit(table: ActivatedOperations): string | undefined {
    const { hasNeighbours, isReady } = this.#options.features.ownership;
    if (!hasNeighbours) return undefined;
    const active = this.#machines.activations.of(table.activated.machine);
    // A new part must be able to follow its parent.
    const movesKeys = active && isReady && hasPartitions(active) !== hasPartitions(table);
    const obstacle = movesKeys
      ? 'changes `partitioned`, which would move its keys; keep that as it is, or register the class under a new name'
      : findSplitObstacle(table);
    return obstacle && `this group is split, but ${table.name} ${obstacle}`;
  }

  #switch(definition: MachineDefinition, index: number): MachineUpgraded | MigrationFailed {
    const { activations } = this.#machines;
    const { machine: id, name, version: to } = definition;
    const machine = this.#machines.find(id)!;
    const instances = this.#machines.getInstances(id);
    const table = toActivatedOperations(definition);
    const runnable = machine.select(table);
    const before = activations.of(id);
    const from = before?.activated.version;
    const migration = { machine: runnable, method: `the migration of ${name}`, isLarge: true };
    try {
      const misfit = this.findMisfit(table);
      if (misfit) throw new DecoraftError('InvalidArgument', misfit);
      instances.beforeSwitch(runnable !== machine.active);
      const isReused = !before && this.#machines.removals.has(id);
      if (isReused && !instances.keys)
        this.#options.calls.runLogged(migration, () => machine.restart(runnable, table));
      // Instances with keys migrate one by one, later.
      else if (from === undefined || instances.keys) machine.become(runnable, table);
      else this.#options.calls.runLogged(migration, () => machine.switchTo(runnable, table));
    } catch (thrown) {
      if (thrown === SUSPENDED) throw thrown;
      if (thrown instanceof CallFailed) this.#faulty.set(id, definition.table);
      const { code, message } = DecoraftError.from(thrown);
      const { release } = table;
      return { kind: 'migration-failed', index, machine: name, from: from ?? to, to, release, code, message };
    }
    this.#faulty.delete(id);
    activations.activate(table);
    // The state comes from a constructor or a migration, which have no undo log.
    const digest = this.#options.calls.digest.running;
    if (from !== to && !instances.keys && runnable.isTransactional) digestFields(digest, runnable);
    if (before) digest.addWord(hashValue(listAddedValues(runnable, before, table)));
    if (before && before.behaviour !== table.behaviour) instances.behaviourChanged?.(before.behaviour);
    if (before) this.#options.tables.switched(before, table);
    return describeUpgrade(before, table, index);
  }
}

/** Returns the initial values of the fields that a release adds. Stored states receive them without a migration. */
function listAddedValues(
  runnable: RegisteredMachine,
  before: ActivatedOperations,
  after: ActivatedOperations,
): readonly unknown[] {
  const initial = decodeMachineState(runnable, runnable.initial);
  const added = (after.fields ?? []).filter((field) => !before.fields?.includes(field));
  return added.map((field) => initial[field]);
}
