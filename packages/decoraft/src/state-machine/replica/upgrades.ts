/**
 * # Switches
 *
 * The classes of an application call each other and share their modules, so a group switches all of them at one entry,
 * or none. A migration may suspend that entry, and queries run meanwhile. So a switch has two phases:
 *
 * 1. Each machine *prepares* an instance of its new class, in a step of its own. That may fail, and no call can see it.
 * 2. All machines *commit* without a pause. That cannot fail.
 */
import { compareText, DecoraftError } from '../../base/index.js';
import {
  type ApplicationRelease,
  type Code,
  findSplitObstacle,
  hasPartitions,
  isSystemMachine,
  type MachineDefinition,
  type MachineId,
  type UpgradeMachinesProposal,
} from '../../protocol/index.js';
import type { GroupRows } from '../../rows/index.js';
import { digestFields, hashValue } from '../fields/value-digest.js';
import type { LiveResults } from './live/live-results.js';
import { CallFailed, type UserCalls } from './execution/user-calls.js';
import { type ApplyEffects, type MigrationFailed, SUSPENDED } from './common/entry-result.js';
import type { Subscriptions } from './events/subscriptions.js';
import type { PausableWork } from './common/pausable.js';
import type { Features } from './registry/seams.js';
import type { Sweeps } from '../store/sweep/sweeps.js';
import type { TableStores } from '../store/tables/table-stores.js';
import type { MachineRegistry } from './registry/machine-registry.js';
import {
  type ActivatedOperations,
  groupByApplication,
  isWithdrawn,
  markRollback,
  toActivatedOperations,
  toDefinition,
} from './machines/machine-versions.js';
import type { RegisteredMachine } from './machines/registration.js';
import { ReleaseHistory, toDeployedRelease } from './machines/release-history.js';
import { describeUpgrade } from './machines/table-changes.js';
import { decodeMachineState } from '../fields/machine-state.js';

export interface UpgradesOptions {
  readonly calls: UserCalls;
  readonly machines: MachineRegistry;
  readonly subscriptions: Subscriptions;
  readonly live: LiveResults;
  readonly effects: ApplyEffects;
  readonly features: Features;
  readonly sweeps: Sweeps;
  readonly tables: TableStores;
  readonly rows: GroupRows;
}

interface Prepared {
  readonly kind: 'prepared';
  readonly runnable: RegisteredMachine;
  readonly before: ActivatedOperations | undefined;
  readonly after: ActivatedOperations;
}

interface Failure {
  readonly effect: MigrationFailed;
  readonly definition: MachineDefinition;
  readonly hadFault: boolean;
}

/** Switches machines to the versions that entries activate, with the same result on every replica. */
export class Upgrades {
  readonly history = new ReleaseHistory();
  readonly #options: UpgradesOptions;
  readonly #machines: MachineRegistry;
  /** By application, if its last switch has failed, as far as this process has applied the log. */
  readonly #failures = new Map<string, Failure>();

  constructor(options: UpgradesOptions) {
    this.#options = options;
    this.#machines = options.machines;
  }

  /** Returns the first entry of a group, which activates the newest version of every machine. */
  createFirstProposal(): UpgradeMachinesProposal {
    const machines = Array.from(this.#machines.runnable(), toDefinition);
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

  /** Whether the switch of an application to this build has run out of time, memory or stack. Each try pauses the group. */
  hasHadFault(application: string): boolean {
    return this.#findFailure(application)?.hadFault === true;
  }

  #findFailure(application: string): Failure | undefined {
    const failure = this.#failures.get(application);
    if (!failure) return undefined;
    const { machine, table } = failure.definition;
    // A snapshot may have brought the result of a later try.
    if (this.#machines.activations.of(machine)?.activated.table === table) return undefined;
    return toDefinition(this.#machines.find(machine)!.newest).table === table ? failure : undefined;
  }

  /** Returns the release that each application runs, by name. Omits those that only have system machines. */
  listReleases(): readonly ApplicationRelease[] {
    const releases = Array.from(this.#machines.activations.byApplication, ([application, tables]) => {
      const [{ release, rolledBackFrom }] = tables;
      const listed = tables.filter(({ activated }) => !isSystemMachine(activated.machine));
      const failed = this.#findFailure(application)?.effect;
      return {
        application,
        release,
        machines: listed.map(({ name }) => name).toSorted(),
        rolledBackFrom,
        leftOver: listed.filter(({ isLeftOver }) => isLeftOver).map(({ name }) => name),
        failure: failed && { release: failed.release, machine: failed.machine, reason: failed.message },
      };
    });
    return releases
      .filter(({ machines }) => machines.length > 0)
      .toSorted((one, other) => compareText(one.application, other.application));
  }

  /** Must be called when the entry at `index` has removed a machine. */
  machineRemoved({ application }: ActivatedOperations, index: number): void {
    this.history.retiredIndex = index;
    this.#failures.delete(application);
    if (!this.#machines.activations.byApplication.has(application)) this.history.forget(application);
  }

  /** Whether a switch of these machines to some code would leave another machine of that application on other code. */
  isPartial(code: Code | undefined, switching: readonly MachineId[]): boolean {
    if (code?.application === undefined) return false;
    const tables = this.#machines.activations.byApplication.get(code.application) ?? [];
    return tables.some((other) => other.code?.id !== code.id && !switching.includes(other.activated.machine));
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
    for (const table of this.#getApplicable(proposal)) this.#machines.select(table);
  }

  /** Switches one application after the other. If one fails, it keeps its release and the others continue. */
  *activate(proposal: UpgradeMachinesProposal, index: number, timeMs: number): PausableWork {
    const { activations } = this.#machines;
    for (const [application, tables] of groupByApplication(this.#getApplicable(proposal))) {
      const before = activations.byApplication.get(application);
      const hasSwitched = yield* this.#switch(tables, index);
      if (!hasSwitched) continue;
      this.#failures.delete(application);
      if (!before) continue;
      const older = toDeployedRelease(before);
      const newer = toDeployedRelease(activations.byApplication.get(application)!, timeMs);
      if (!proposal.replaces) this.history.add(older, newer, activations.semantics.releases.maxKept);
      else if (newer.release < older.release) this.history.retiredIndex = index;
    }
    this.#options.features.settingsChanged();
  }

  /** Returns the versions that still apply: a newer proposal may have overtaken this one. */
  #getApplicable({ machines, onlyFirst, replaces }: UpgradeMachinesProposal): readonly ActivatedOperations[] {
    const { activations } = this.#machines;
    const allowed = machines.filter(({ machine }) => !this.isBarred(machine));
    const current = allowed.filter(
      ({ machine, version }) => (activations.of(machine)?.activated.version ?? 0) <= version,
    );
    if (replaces) {
      const isExpected = machines.every(
        ({ machine }, at) => (activations.of(machine)?.release ?? 0) === replaces[at],
      );
      return isExpected ? current.map(toActivatedOperations) : [];
    }
    if (onlyFirst ? activations.semanticsVersion !== undefined : activations.isHeld) return [];
    const deployed = current.flatMap((definition) => this.#carryRollback(definition) ?? []);
    const switching = deployed.map(({ machine }) => machine);
    return deployed.map(toActivatedOperations).filter(({ code }) => !this.isPartial(code, switching));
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

  /** Returns false if a machine has failed, so that all keep their classes. */
  *#switch(tables: readonly ActivatedOperations[], index: number): PausableWork<boolean> {
    const { calls, effects } = this.#options;
    const prepared: Prepared[] = [];
    for (const table of tables) {
      const result = yield* calls.step(() => this.#prepare(table, index));
      if (result.kind === 'migration-failed') {
        for (const { runnable } of prepared) this.#machines.find(runnable.id)!.freeState(runnable);
        effects.addEffects([result]);
        this.history.retiredIndex = index;
        return false;
      }
      prepared.push(result);
    }
    this.#commit(prepared, index);
    return true;
  }

  #prepare(after: ActivatedOperations, index: number): Prepared | MigrationFailed {
    const { calls } = this.#options;
    const { activated: definition, application, name, release } = after;
    const { machine: id, version: to } = definition;
    const machine = this.#machines.find(id)!;
    // Instances with keys migrate one by one, later.
    const isSingle = !this.#machines.getInstances(id).keys;
    const runnable = machine.select(after);
    const before = this.#machines.activations.of(id);
    const from = before?.activated.version;
    const migration = { machine: runnable, method: `the migration of ${name}`, isLarge: true };
    try {
      const misfit = this.findMisfit(after);
      if (misfit) throw new DecoraftError('InvalidArgument', misfit);
      if (isSingle && before) calls.runLogged(migration, () => machine.passState(runnable, after));
      else if (isSingle) machine.initialize(runnable, after, { isReused: this.#machines.removals.has(id) });
    } catch (thrown) {
      if (thrown === SUSPENDED) throw thrown;
      const { code, message } = DecoraftError.from(thrown);
      const change = { index, application, machine: name, from: from ?? to, to, release };
      const effect = { kind: 'migration-failed', ...change, code, message } as const;
      this.#failures.set(application, { effect, definition, hadFault: thrown instanceof CallFailed });
      return effect;
    }
    // The state comes from a constructor or a migration, which have no undo log.
    const digest = calls.digest.running;
    if (from !== to && isSingle && runnable.isTransactional) digestFields(digest, runnable);
    if (before) digest.addWord(hashValue(listAddedValues(runnable, before, after)));
    return { kind: 'prepared', runnable, before, after };
  }

  /** Also ends the subscriptions whose clients would not understand the new events. */
  #commit(prepared: readonly Prepared[], index: number): void {
    const { effects, live, subscriptions, sweeps, tables } = this.#options;
    for (const { after, runnable } of prepared) {
      const machine = this.#machines.find(runnable.id)!;
      const replaced = machine.active;
      this.#machines.getInstances(runnable.id).beforeSwitch(runnable !== replaced);
      machine.become(runnable, after);
      machine.freeState(replaced);
    }
    this.#machines.activations.activate(...prepared.map(({ after }) => after));
    for (const { after, before } of prepared) {
      effects.addEffects([describeUpgrade(before, after, index)]);
      if (!before) continue;
      tables.switched(before, after);
      sweeps.switched(before, after);
      effects.addNotices(subscriptions.endMismatched(before));
    }
    live.invalidateAll();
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
