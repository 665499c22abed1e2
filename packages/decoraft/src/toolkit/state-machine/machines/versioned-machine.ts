/**
 * # Releases at run time
 *
 * A build has the newest class of a machine, and the classes of its releases. The group records the ID of the code
 * that is active, and each replica runs exactly that code. Numbers only decide between equal IDs, so releases may be
 * skipped, repeated, or made on two branches.
 *
 * A loaded class keeps all modules of its release in the heap. So a machine only keeps its newest and its active
 * class permanently. It loads others for a replay, a workflow run or a migration, and caches them until `unload`.
 *
 * The registered name appears in errors that a command can catch and store. So it is recorded like the
 * arguments of the constructor, and a new name is a switch to another instance.
 */
import { DecoraftError, withoutTimeLimit } from '../../base/index.js';
import { BUNDLE_PART, type Code, type MachineId, type OperationTable } from '../../protocol/index.js';
import { findRealm } from '../realm/realm.js';
import { resetMachineState, restoreMachineState } from '../fields/machine-state.js';
import { initialRows } from '../fields/table-fields.js';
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
  createOtherClassError,
  describeRecovery,
  findLostData,
  findMismatch,
  hasBehaviour,
} from './mismatches.js';
import { RecentReleases } from './recent-releases.js';
import { type RegisteredMachine, validateMachine } from './registration.js';
import { createReleasedInstance, getOriginal, replaceInstance } from './released-instance.js';
import type { MigrationStep } from './row-migration.js';

/** Access to the code that the generator has written for the user's project. */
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

/** The default `Project`. It reads no files: a released class runs as its last release, and no draft is found. */
export const releasesOnly: Project = {
  loadBundle: ({ isBuiltIn, isReleased, releases }) =>
    isReleased && !isBuiltIn ? releases!.at(-1)!.load() : undefined,
  findDraft: () => undefined,
};

export interface VersionedMachineOptions {
  /** Returns a copy of the machine that reports its bugs, and can notify events. */
  readonly connect: (machine: RegisteredMachine) => RegisteredMachine;
  readonly project: Project;
}

/** The version of a stored state, and the arguments and names of the instance that has written it. */
type Start = Pick<OperationTable, 'arguments' | 'names' | 'version'>;

type ReleaseName = Pick<Code, 'id' | 'release'>;

/** A registered machine with all its classes, one of which is active. */
export class VersionedMachine {
  readonly id: MachineId;
  /** The name in this build. Replicated behaviour must use that of {@link active}. */
  readonly name: string;
  /** The name whose hash is the ID. */
  readonly firstName: string;
  readonly #options: VersionedMachineOptions;
  readonly #definition: ClassDefinition;
  /** Cached instances whose class, constructor arguments or names differ from those of the newest. */
  #others: RegisteredMachine[] = [];
  /** Cached migration steps, by their target class and then by their {@link Start}. */
  readonly #steps = new Map<RegisteredMachine, Map<string, readonly MigrationStep[]>>();
  readonly #pinned = new RecentReleases();
  #active: RegisteredMachine;
  #newest: RegisteredMachine;

  constructor(newest: RegisteredMachine, options: VersionedMachineOptions) {
    this.#options = options;
    this.#definition = getDefinition(getOriginal(newest.instance).constructor);
    this.id = newest.id;
    this.name = newest.name;
    this.firstName = newest.table.names?.[0] ?? newest.name;
    this.#active = this.#newest = options.connect(newest);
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
    const type = this.#options.project.loadBundle(this.#definition);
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
      newest = this.#options.connect(validateMachine(this.name, instance, before.hasKeys, formerNames));
    }
    replaceInstance(before.instance, newest.instance);
    this.#newest = newest;
    this.unload();
    return newest !== before;
  }

  /** The class that holds the group's state; the newest until the group has activated one. */
  get active(): RegisteredMachine {
    return this.#active;
  }

  /** The newest is first, so that `select` prefers it to an instance of its class that has replayed old entries. */
  get #loaded(): readonly RegisteredMachine[] {
    return [this.#newest, this.#active, ...this.#others];
  }

  /** Drops all classes but the newest and the active one. */
  unload(): void {
    this.#others = [];
    this.#steps.clear();
    this.#pinned.clear();
  }

  /** Whether the data of a release may have tables, although the newest class has none. */
  get hasDroppedTables(): boolean {
    return (this.newest.table.code?.migrations ?? []).some(({ dropsTable }) => dropsTable);
  }

  /**
   * Returns the class whose code the group has activated with `table`. A node that lacks this class must
   * stop, because other code would apply the log differently.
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
      // After a rollback, the state may have fields that the active release lacks, and their values must stay. Skip
      // a class that declares such a field: it would treat the field as not yet activated, and reset it.
      if (listFields(runnable.table).some((field) => ignoredFields.includes(field))) continue;
      const lost = findLostData(table, this.getMigrations(runnable.table, this.newest), this.newest);
      if (lost !== undefined) throw createMismatch(table, lost);
      return runnable;
    }
    const { place } = this.#definition;
    if (table.code && place?.application.lacksClass(table.code.id, place.key))
      throw createOtherClassError(table, this.newest);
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
   * @param table Lists the fields that are part of the state. The class's other fields become `PendingFields`.
   */
  become(runnable: RegisteredMachine, table: ActivatedOperations | undefined): void {
    updatePendingFields(runnable, table);
    if (runnable !== this.#active) this.unload();
    this.#active = runnable;
  }

  /**
   * Passes the state to another class. The active one stays unchanged. {@link become} or {@link freeState} must follow.
   *
   * @throws DecoraftError Like {@link takeState}.
   */
  passState(runnable: RegisteredMachine, table: ActivatedOperations): void {
    const before = this.#active;
    if (before === runnable) return;
    // A failed earlier migration may have left rows for the new tables.
    initialRows.delete(runnable.instance);
    updatePendingFields(runnable, table);
    restoreMachineState(runnable, takeState(before, this.getMigrations(before.table, runnable), runnable));
  }

  /** Prepares a class for its first activation. On some replicas, it may still hold a removed machine's state. */
  initialize(runnable: RegisteredMachine, table: ActivatedOperations, { isReused = false }): void {
    initialRows.delete(runnable.instance);
    updatePendingFields(runnable, table);
    if (isReused) resetMachineState(runnable, runnable.initial);
  }

  freeState(runnable: RegisteredMachine): void {
    if (runnable === this.#active || runnable.hasKeys) return;
    initialRows.delete(runnable.instance);
    resetMachineState(runnable, runnable.initial);
  }

  /** Returns the ID of the release with this number, if this build has the class in it. Loads nothing. */
  findReleaseId(release: number): string | undefined {
    const { code } = this.newest.table;
    if (code?.release === release) return code.id;
    return this.#definition.releases?.findLast(({ number }) => number === release)?.id;
  }

  /** Returns the class of a release under the active names, or `undefined` if this build lacks it. */
  findRelease(code: ReleaseName, args = this.#active.table.arguments ?? []): RegisteredMachine | undefined {
    const type = this.#findClass(code.id, code.release);
    return type && this.#instantiate(type, { arguments: args, names: this.#active.table.names });
  }

  /** Returns the class that has the pinned hash for `part` of its fingerprint, if this build has kept that code. */
  findCode(part: string, { code, release, releaseId }: CodePin): MachineClass | undefined {
    for (const type of this.#listClasses({ id: releaseId, release })) {
      const fingerprint = getDefinition(type).table.code?.fingerprint ?? {};
      if (fingerprint[BUNDLE_PART] !== code && fingerprint[part] !== code) continue;
      if (releaseId !== this.#active.table.code?.id) this.#pinned.keep(releaseId, type);
      return type;
    }
    return undefined;
  }

  /** Yields the classes that may have the recorded code, the best match first. */
  *#listClasses(recorded: ReleaseName | undefined): Iterable<MachineClass> {
    const named = recorded && this.#findClass(recorded.id, recorded.release);
    if (named) yield named;
    if (this.newest.table.code?.application !== undefined) return;
    // This class runs from its sources. Code with another ID may still have all parts of the recorded fingerprint.
    yield this.newest.instance.constructor as MachineClass;
    for (const release of this.#definition.releases?.toReversed() ?? []) yield release.load();
  }

  /** @param number Decides between releases with the same ID, which exist after a revert. */
  #findClass(id: string, number?: number): MachineClass | undefined {
    const loaded = this.#loaded.filter(({ table }) => table.code?.id === id);
    const releases = this.#definition.releases?.filter((release) => release.id === id) ?? [];
    const numbered = releases.find((release) => release.number === number);
    const known = loaded.find(({ table }) => !numbered || table.code?.release === number);
    if (known) return known.instance.constructor as MachineClass;
    const release = numbered ?? releases.at(-1);
    return withoutTimeLimit(() => release?.load() ?? this.#options.project.findDraft(this.#definition, id));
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
    const validated = validateMachine(name, instance, this.newest.hasKeys, names?.slice(0, -1));
    const runnable = this.#options.connect(validated);
    this.#others.push(runnable);
    return runnable;
  }

  /**
   * Frees the libraries of a release that is neither active nor the newest. Each migration of old data loads
   * two releases, and all are in the heap at the same time, but they use hardly any of their libraries.
   */
  #shrink(runnable: RegisteredMachine): RegisteredMachine {
    const realm = findRealm(runnable.instance);
    if ([this.#active, this.#newest].every(({ instance }) => findRealm(instance) !== realm))
      realm?.dropLasting();
    return runnable;
  }

  #loadMigrations(start: Start, target: RegisteredMachine): readonly MigrationStep[] {
    const { version: first = 1 } = start;
    const load = (id: string | undefined, table: Start = target.table): RegisteredMachine => {
      const type = id === undefined ? undefined : this.#findClass(id);
      if (type) return this.#shrink(this.#instantiate(type, table));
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
      // Prefer the converter's own field types. They decide whether a migration fails, and a later class may
      // widen them without a new fingerprint.
      const after = converter?.version === version + 1 ? converter : (steps[0]?.before ?? target);
      steps.unshift(createStep({ ...migration!, before, after, converter }));
    }
    return steps;
  }
}

function updatePendingFields(runnable: RegisteredMachine, table: ActivatedOperations | undefined): void {
  const { initial, instance, pending } = runnable;
  // A command may have changed the fields that were pending so far.
  pending.reset(instance);
  pending.replace(getPendingFields(runnable, table), initial);
}
