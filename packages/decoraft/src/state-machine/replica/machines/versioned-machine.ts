/**
 * # Releases at run time
 *
 * A build has the newest class of a machine, and the classes of its releases. The group records the fingerprint
 * of the code that is active, and each replica runs the class that has it. Numbers only decide between equal
 * fingerprints, so releases may be skipped, repeated, or made on two branches. A class is loaded when it is first
 * needed.
 *
 * The registered name appears in errors that a command can catch and store. So it is recorded like the
 * arguments of the constructor, and a new name is a switch to another instance.
 */
import { DecoraftError, withoutLimits } from '../../../base/index.js';
import {
  BUNDLE_PART,
  type Code,
  hasTables,
  type MachineId,
  type OperationTable,
} from '../../../protocol/index.js';
import { resetMachineState, restoreMachineState } from '../../state/machine-state.js';
import { initialRows } from '../../state/table-fields.js';
import {
  type BundledClass,
  type ClassDefinition,
  type CodePin,
  constructAsRecorded,
  getDefinition,
  type MachineClass,
} from './definition.js';
import { type ActivatedOperations, getPendingFields, listFields } from './machine-versions.js';
import { createStep, takeState } from './migration.js';
import {
  createMismatch,
  createMissingCodeError,
  describeRecovery,
  findLostData,
  findMismatch,
  hasBehaviour,
} from './mismatches.js';
import { type RegisteredMachine, validateMachine } from './registration.js';
import { createReleasedInstance, getOriginal, replaceInstance } from './released-instance.js';
import type { MigrationStep } from './row-migration.js';

/** The port to the project in which a node may run. */
export interface Project {
  /**
   * Returns the class that runs in place of a registered one; `undefined` if it has no bundle.
   *
   * @throws DecoraftError `SchemaMismatch` if the bundle is missing, older than the sources, or must be released first.
   */
  loadBundle(definition: ClassDefinition): BundledClass | undefined;
  /** Returns the code with this ID in development, if the generator has seen it in the project of a class. */
  findDraft(definition: ClassDefinition, id: string): MachineClass | undefined;
}

export interface VersionedMachineOptions {
  /** Returns a copy that reports its bugs, and can notify events. */
  readonly connect: (machine: RegisteredMachine) => RegisteredMachine;
  readonly project: Project | undefined;
}

/** The version of a stored state, and the arguments and names of the instance that has written it. */
type Start = Pick<OperationTable, 'arguments' | 'names' | 'version'>;

/** A registered machine with all its classes, one of which is active. */
export class VersionedMachine {
  readonly id: MachineId;
  /** The name in this build. Replicated behaviour must use that of {@link active}. */
  readonly name: string;
  /** The name whose hash is the ID. */
  readonly firstName: string;
  readonly #options: VersionedMachineOptions;
  readonly #definition: ClassDefinition;
  readonly #loaded: RegisteredMachine[];
  /** The steps that lead to each class, by their start. */
  readonly #steps = new Map<RegisteredMachine, Map<string, readonly MigrationStep[]>>();
  #active: RegisteredMachine;
  #newest: RegisteredMachine;

  constructor(newest: RegisteredMachine, options: VersionedMachineOptions) {
    this.#options = options;
    this.#definition = getDefinition(getOriginal(newest.instance).constructor);
    this.id = newest.id;
    this.name = newest.name;
    this.firstName = newest.table.names?.[0] ?? newest.name;
    this.#active = this.#newest = options.connect(newest);
    this.#loaded = [this.newest];
  }

  /** The bundle of the class that was registered. Only {@link refresh} changes it. */
  get newest(): RegisteredMachine {
    return this.#newest;
  }

  /**
   * Makes the project's current bundle the newest class, and returns whether that is a change. The active class
   * stays until an entry switches to the new one. Throws like a registration.
   */
  refresh(): boolean {
    const type = this.#options.project?.loadBundle(this.#definition);
    if (!type) return false;
    const before = this.#newest;
    const original = getOriginal(before.instance);
    // After an edit is undone, the class is loaded already, and may still hold the state.
    let newest = this.#loaded.find(
      ({ instance }) =>
        getOriginal(instance) === original && instance.constructor.prototype === type.prototype,
    );
    if (!newest) {
      const instance = createReleasedInstance(original, type);
      const formerNames = before.table.names?.slice(0, -1);
      newest = this.#options.connect(validateMachine(this.name, instance, before.entityOptions, formerNames));
      // First, so that `select` prefers it to an instance of the same class that has replayed old entries.
      this.#loaded.unshift(newest);
    }
    replaceInstance(before.instance, newest.instance);
    this.#newest = newest;
    return newest !== before;
  }

  /** The class that holds the group's state; the newest until the group has activated one. */
  get active(): RegisteredMachine {
    return this.#active;
  }

  /** Whether the data of a release may have tables, although the newest class has none. */
  get hasDroppedTables(): boolean {
    return (this.newest.table.code?.migrations ?? []).some(({ dropped, from }) => {
      const type = dropped && this.#findClass(from);
      return type && hasTables(getDefinition(type).table.state);
    });
  }

  /**
   * Returns the class that runs a table. A node without one must stop, or it would rewrite history.
   *
   * @throws DecoraftError `SchemaMismatch`, also if the later switch to the newest class would lose data.
   */
  select(table: ActivatedOperations): RegisteredMachine {
    const { ignoredFields = [] } = table.activated.rollback ?? {};
    const isNewer = table.activated.version > this.newest.version;
    for (const type of isNewer ? [] : this.#listClasses(table.code)) {
      if (!hasBehaviour(getDefinition(type).table, table)) continue;
      const runnable = this.#instantiate(type, table);
      if (findMismatch(runnable, table) !== undefined) continue;
      // Such a field would be pending in this class, which resets its stored value. A class without it keeps that.
      if (listFields(runnable.table).some((field) => ignoredFields.includes(field))) continue;
      const lost = findLostData(table, this.getMigrations(runnable.table, this.newest), this.newest);
      if (lost !== undefined) throw createMismatch(table, lost);
      return runnable;
    }
    throw createMissingCodeError(table, this.newest);
  }

  /** @throws DecoraftError `SchemaMismatch` if this build lacks the code of a step. */
  getMigrations(start: Start, target: RegisteredMachine): readonly MigrationStep[] {
    const { version = 1 } = start;
    if (version >= target.version) return [];
    const key = JSON.stringify([version, start.arguments, start.names]);
    const known = this.#steps.get(target) ?? new Map<string, readonly MigrationStep[]>();
    if (!known.has(key)) this.#steps.set(target, known.set(key, this.#loadMigrations(start, target)));
    return known.get(key)!;
  }

  /**
   * Activates a class without changing its state.
   *
   * @param table Fields of the class that are not in it become pending, the others part of the state.
   */
  become(runnable: RegisteredMachine, table: ActivatedOperations | undefined): void {
    updatePendingFields(runnable, table);
    this.#active = runnable;
  }

  /**
   * Activates a class, and passes the state to it.
   *
   * @throws DecoraftError Like {@link takeState}; the active one is unchanged then.
   */
  switchTo(runnable: RegisteredMachine, table: ActivatedOperations): void {
    const before = this.#active;
    if (before === runnable) return this.become(runnable, table);
    updatePendingFields(runnable, table);
    restoreMachineState(runnable, takeState(before, this.getMigrations(before.table, runnable), runnable));
    this.#active = runnable;
    // Frees the old state.
    withoutLimits(() => resetMachineState(before, before.initial));
  }

  /** Activates a class with its initial state. On some replicas, it may have the state of a removed machine. */
  restart(runnable: RegisteredMachine, table: ActivatedOperations): void {
    updatePendingFields(runnable, table);
    resetMachineState(runnable, runnable.initial);
    this.#active = runnable;
  }

  /** Returns the class of a pin, if this build has kept it. */
  findCode(part: string, { code, release, releaseId }: CodePin): MachineClass | undefined {
    for (const type of this.#listClasses({ id: releaseId, release })) {
      const fingerprint = getDefinition(type).table.code?.fingerprint ?? {};
      if (fingerprint[BUNDLE_PART] !== code && fingerprint[part] !== code) continue;
      return type;
    }
    return undefined;
  }

  /** Yields the classes that may have the recorded code, the best match first. */
  *#listClasses(recorded: Pick<Code, 'id' | 'release'> | undefined): Iterable<MachineClass> {
    const newest = this.newest.instance.constructor as MachineClass;
    const releases = this.#definition.releases?.toReversed() ?? [];
    const isNewest = this.newest.table.code?.id === recorded?.id;
    if (isNewest && this.newest.table.code?.release === recorded?.release) yield newest;
    // After a revert, two files have the same ID. Another version of the bundler may have written the second.
    for (const release of releases.filter(({ id }) => id === recorded?.id))
      if (getDefinition(release.load()).table.code?.release === recorded?.release) yield release.load();
    const sameId = isNewest ? newest : recorded && this.#findClass(recorded.id);
    if (sameId) yield sameId;
    // A class with another ID may still have all parts of the recorded fingerprint.
    yield newest;
    for (const release of releases) yield release.load();
  }

  #findClass(id: string): MachineClass | undefined {
    const release = this.#definition.releases?.findLast((each) => each.id === id);
    return release?.load() ?? this.#options.project?.findDraft(this.#definition, id);
  }

  #instantiate(
    type: MachineClass,
    { arguments: recorded = [], names }: Pick<OperationTable, 'arguments' | 'names'>,
  ): RegisteredMachine {
    const known = this.#loaded.find(
      ({ instance, table }) =>
        instance.constructor.prototype === type.prototype &&
        JSON.stringify(table.names) === JSON.stringify(names) &&
        JSON.stringify(table.arguments ?? []) === JSON.stringify(recorded),
    );
    if (known) return known;
    const instance = constructAsRecorded(type, recorded, this.newest.instance);
    const name = names?.at(-1) ?? this.firstName;
    const validated = validateMachine(name, instance, this.newest.entityOptions, names?.slice(0, -1));
    const runnable = this.#options.connect(validated);
    this.#loaded.push(runnable);
    return runnable;
  }

  #loadMigrations(start: Start, target: RegisteredMachine): readonly MigrationStep[] {
    const { version: first = 1 } = start;
    const load = (id: string | undefined, table: Start = target.table): RegisteredMachine => {
      const type = id === undefined ? undefined : this.#findClass(id);
      if (type) return this.#instantiate(type, table);
      const problem = `machine ${this.name} has data of version ${first}, but this build lacks the release that migrates it`;
      throw new DecoraftError('SchemaMismatch', `${problem}; ${describeRecovery(id ?? 'REF')}`, {
        data: { code: id },
      });
    };
    const steps: MigrationStep[] = [];
    for (let version = target.version - 1; version >= first; version--) {
      const migration = target.table.code?.migrations?.at(version - target.version);
      const before = load(migration?.from, version === first ? start : undefined);
      const { by } = migration!;
      const converter = by === undefined ? undefined : by === 'self' ? target : load(by);
      // Types decide whether a migration fails, and a later class may widen them without a new fingerprint.
      const after = converter?.version === version + 1 ? converter : (steps[0]?.before ?? target);
      steps.unshift(createStep({ ...migration!, before, after, converter }));
    }
    return steps;
  }
}

function updatePendingFields(runnable: RegisteredMachine, table: ActivatedOperations | undefined): void {
  const { initial, instance, pending } = runnable;
  // Left by a switch that has failed.
  initialRows.delete(instance);
  // A command may have changed them.
  pending.reset(instance);
  pending.replace(getPendingFields(runnable, table), initial);
}
