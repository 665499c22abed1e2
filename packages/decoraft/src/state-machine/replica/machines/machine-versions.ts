import { DecoraftError, forbidContext, getErrorMessageWithoutCode } from '../../../base/index.js';
import {
  argumentsText,
  decodeOperationTable,
  describeDifference,
  describeMigration,
  describeOperation,
  findArgumentDifferences,
  findFieldChanges,
  isSystemMachine,
  type MachineDefinition,
  type MachineId,
  type Operation,
  SEMANTICS_MACHINE,
  type StateTypes,
} from '../../../protocol/index.js';
import { getEntityOptions } from '../../api/entities.js';
import type { StateMachine } from '../../api/machine.js';
import { encodeState } from '../../state/encoder.js';
import { copyState } from '../../state/intake.js';
import { decodeWhole } from '../../state/machine-decoder.js';
import {
  assertNotPromise,
  callRestoredHook,
  decodeMachineState,
  encodeMachineState,
  restoreMachineState,
} from '../../state/machine-state.js';
import type { MachineTimerScheduler } from '../timer-scheduler.js';
import {
  type CallTable,
  getClassVersions,
  indexOperations,
  type RegisteredMachine,
  validateMachine,
} from './registration.js';

/** The operations of a machine as activated by the group, ready to validate calls. */
export interface ActivatedOperations extends CallTable {
  readonly activated: MachineDefinition;
  /** See `OperationTable.fields`. */
  readonly fields: readonly string[] | undefined;
  readonly state: StateTypes | undefined;
}

/** @throws DecoraftError `SchemaMismatch` if this build cannot read the table. */
export function toActivatedOperations(activated: MachineDefinition): ActivatedOperations {
  const table = decodeOperationTable(activated.table, activated.name);
  const { fields, state, types } = table;
  return { activated, name: activated.name, operations: indexOperations(table), types, fields, state };
}

/**
 * The machine versions that the group has activated. Part of the replicated state: only `apply` changes it.
 * A machine without one has no state, and runs no command.
 */
export class ActivatedVersions {
  /** Whether an operator holds upgrades: the versions stay as they are. */
  isHeld = false;
  /** Rises with each change, so that caches can notice it. Local to this replica. */
  revision = 0;
  #byId: ReadonlyMap<MachineId, ActivatedOperations> = new Map();

  /** See `SEMANTICS_VERSION`. `undefined` until the group has applied its first activation. */
  get semanticsVersion(): number | undefined {
    return this.of(SEMANTICS_MACHINE)?.activated.version;
  }

  of(machine: MachineId): ActivatedOperations | undefined {
    return this.#byId.get(machine);
  }

  /** Sorted by machine ID. */
  get all(): readonly MachineDefinition[] {
    return Array.from(this.#byId.values(), ({ activated }) => activated);
  }

  /** Like {@link all}, without the system machines. */
  get listed(): readonly MachineDefinition[] {
    return this.all.filter(({ machine }) => !isSystemMachine(machine));
  }

  activate(table: ActivatedOperations): void {
    this.restore([...this.#byId.values(), table]);
  }

  /** Replaces all versions. If a machine occurs twice, the later one applies. */
  restore(tables: readonly ActivatedOperations[]): void {
    const byId = new Map(tables.map((table) => [table.activated.machine, table]));
    this.#byId = new Map([...byId].toSorted(([left], [right]) => left - right));
    this.revision += 1;
  }
}

/** One class of a machine. It serves the versions from `oldest` to `version`. */
export interface MachineVersion extends RegisteredMachine {
  readonly oldest: number;
}

/** More versions than any machine has: `previous()` must be returning the same class again and again. */
const MAX_VERSIONS = 1_000;

/**
 * Returns the classes of a machine, from the oldest to `newest`. Each class creates the one before it, see
 * `StateMachine.previous`.
 *
 * @throws DecoraftError `InvalidArgument` if one of them is invalid or the versions do not increase.
 */
export function loadMachineVersions(
  name: string,
  newest: StateMachine,
): readonly [MachineVersion, ...MachineVersion[]] {
  const instances = [newest];
  for (let at = newest; at.previous;) {
    at = createPrevious(at);
    instances.unshift(at);
    if (instances.length > MAX_VERSIONS)
      throw mistake(newest, `previous() never ends: more than ${MAX_VERSIONS} versions`);
  }
  const versions = instances.map((instance, at): MachineVersion => {
    const machine = validateMachine(name, instance, getEntityOptions(newest));
    const before = instances[at - 1];
    const oldest = before ? getClassVersions(before).version + 1 : getClassVersions(instance).oldest;
    return { ...machine, oldest };
  });
  for (const [at, after] of versions.slice(1).entries()) assertCanCopyFields(versions[at]!, after);
  return versions as [MachineVersion, ...MachineVersion[]];
}

function createPrevious(instance: StateMachine): StateMachine {
  const previous: unknown = instance.previous?.();
  if (typeof previous !== 'object' || previous === null || !('constructor' in previous)) {
    throw mistake(instance, 'previous() must return an instance of the previous class: `return new …()`');
  }
  const before = getClassVersions(previous as StateMachine).version;
  const { version } = getClassVersions(instance);
  if (before < version) return previous as StateMachine;
  throw mistake(instance, `previous() returns version ${before}, which must be lower than ${version}`);
}

/** Without `migrate()`, the fields of the previous class are copied. */
function assertCanCopyFields(before: MachineVersion, { instance, table }: MachineVersion): void {
  if (instance.migrate || !before.table.state || !table.state) return;
  const changes = findFieldChanges(before.table.state, table.state);
  if (changes.length === 0) return;
  const migration = describeMigration(instance.constructor.name, before.version, changes, true);
  throw mistake(
    instance,
    `${changes[0]!.message}, so the state of version ${before.version} needs a migration; ${migration}`,
  );
}

/** Returns the class that serves a version, if any. */
function findMachineVersion<Item extends MachineVersion>(
  versions: readonly Item[],
  version: number,
): Item | undefined {
  return versions.find((runnable) => runnable.oldest <= version && version <= runnable.version);
}

function mistake({ constructor }: StateMachine, what: string): DecoraftError {
  return new DecoraftError('InvalidArgument', `${constructor.name}.${what}`);
}

/**
 * Passes the state of a machine from class to class, oldest first, with the `migrate` method of each. Depends
 * only on the state and the code, so it fails on all replicas with the same code or on none.
 *
 * @throws DecoraftError `InvalidArgument`, `Corrupted` or `Internal`. The first class is unchanged; the
 *   others may be in any state, which does not matter because they are restored completely before use.
 */
export function migrateState(versions: readonly MachineVersion[]): void {
  for (const [at, after] of versions.entries()) {
    const before = versions[at - 1];
    if (before) migrateTo(before, after);
  }
}

/** Resets a machine to its initial state, to free the state of a version that is no longer used. */
function resetState(runnable: MachineVersion): void {
  try {
    restoreMachineState(runnable, decodeMachineState(runnable, runnable.initial));
  } catch {
    // Its `restore()` failed, but this version is not used any more.
  }
}

function migrateTo(before: MachineVersion, after: MachineVersion): void {
  const bytes = encodeMachineState(before);
  const taken = after.instance.migrate ? runMigration(before, after, bytes) : bytes;
  const whole = after.instance.restore ? taken : withInitialFields(after, taken);
  restoreMachineState(after, decodeMachineState(after, whole));
  callRestoredHook(after);
}

function runMigration(before: MachineVersion, after: MachineVersion, bytes: Uint8Array): Uint8Array {
  const where = `${after.name}.migrate()`;
  const decoded = decodeWhole(bytes, `machine ${before.name}`);
  const state = decoded.kind === 'stream' ? decoded.chunks : decoded.state;
  let given: unknown;
  try {
    given = forbidContext(where, () => after.instance.migrate?.(before.version, state));
  } catch (cause) {
    const message = `${where} from version ${before.version} threw: ${getErrorMessageWithoutCode(cause)}`;
    throw new DecoraftError('Internal', message, { cause });
  }
  assertNotPromise(after.name, 'migrate', given);
  return encodeState(copyState(given, where), where);
}

/**
 * Completes migrated state with the initial values of missing fields. Anything but a plain object is returned
 * unchanged and rejected when it is decoded.
 */
function withInitialFields(after: MachineVersion, taken: Uint8Array): Uint8Array {
  const fields = decodeState(after, taken);
  const initial = decodeState(after, after.initial);
  if (typeof fields !== 'object' || fields === null || Object.getPrototypeOf(fields) !== Object.prototype)
    return taken;
  return encodeState({ ...(initial as object), ...fields }, `${after.name}.migrate()`);
}

function decodeState({ name }: MachineVersion, bytes: Uint8Array): unknown {
  const decoded = decodeWhole(bytes, `machine ${name}`);
  return decoded.kind === 'state' ? decoded.state : undefined;
}

/**
 * Selects the class that runs a machine as activated by the group. A node without one must stop, or its state
 * would diverge.
 *
 * @param versions The versions of the machine in this build; `undefined` if it is not registered.
 * @throws DecoraftError `SchemaMismatch` that says what the log contains, what this build has, and what to
 *   do.
 */
export function selectRunnableVersion<Item extends MachineVersion>(
  versions: readonly Item[] | undefined,
  table: ActivatedOperations,
): Item {
  const { name, version } = table.activated;
  const found = `the log contains machine ${name} at version ${version}`;
  const newest = versions?.at(-1);
  if (!versions || !newest) {
    throw mismatch(`${found}, but this build does not register it; start a build that does`);
  }
  const runnable = findMachineVersion(versions, version);
  const own = newest.instance.constructor.name;
  if (!runnable && newest.id === SEMANTICS_MACHINE) {
    const supported = `versions ${newest.oldest} to ${newest.version}`;
    throw mismatch(
      `the group runs version ${version} of Decoraft's semantics, but this release has only ${supported}; ` +
        'start this node with the release of Decoraft that the group last ran',
    );
  }
  if (!runnable && version > newest.version) {
    const remedy = `start a build with version ${version} of ${own}`;
    throw mismatch(`${found}, but this build has ${own} at version ${newest.version}; ${remedy}`);
  }
  if (!runnable) {
    const remedy = `keep the class of version ${version} and return it from previous()`;
    throw mismatch(
      `${found}, but this build only supports ${own} from version ${versions[0]?.oldest} on; ${remedy}`,
    );
  }
  const { fields } = runnable.table;
  const gone = fields && table.fields?.find((field) => !fields.includes(field));
  if (gone !== undefined) {
    const remedy = `keep the field, or raise the version of ${own} and return the old class from previous()`;
    throw mismatch(`${found} with the field ${gone}, which ${own} does not have in this build; ${remedy}`);
  }
  assertFieldsFit(runnable, table);
  for (const operation of table.operations.values()) {
    const lack = findMissingMember(runnable, table, operation);
    if (lack === undefined) continue;
    const remedy = `start the same build as the other nodes or a newer one, or raise the version of ${own}`;
    throw mismatch(`${found} with @${operation.kind} ${describeOperation(operation)}, ${lack}; ${remedy}`);
  }
  return runnable;
}

/** The error has `data.fields`, the names of the changed fields. */
function assertFieldsFit(
  { instance, table }: MachineVersion,
  { activated, state }: ActivatedOperations,
): void {
  const changes = state && table.state ? findFieldChanges(state, table.state) : [];
  if (changes.length === 0) return;
  const { name } = instance.constructor;
  const message =
    `the stored data of machine ${activated.name} at version ${activated.version} does not fit ${name} in this build: ` +
    `${changes.map((change) => change.message).join('; ')}. Start the previous build; or make the type accept ` +
    `the old values too; or ${describeMigration(name, activated.version, changes)}`;
  throw new DecoraftError('SchemaMismatch', message, { data: { fields: changes.map(({ field }) => field) } });
}

/** Describes why a class cannot run a logged operation; `undefined` if it can. Queries are never logged. */
function findMissingMember(
  runnable: MachineVersion,
  table: ActivatedOperations,
  operation: Operation,
): string | undefined {
  if (operation.kind === 'qry') return undefined;
  const own = runnable.operations.get(operation.id);
  const { name } = runnable.instance.constructor;
  if (!own) return `which ${name} does not have in this build`;
  if (own.kind !== operation.kind) return `which is a @${own.kind} in this build`;
  if (argumentsText(operation, table.types) === argumentsText(own, runnable.types)) return undefined;
  const [difference] = findArgumentDifferences(
    { operation, types: table.types },
    { operation: own, types: runnable.types },
    {
      older: 'in the log',
      newer: 'in this build',
    },
  );
  return difference && `which takes other arguments in this build: ${describeDifference(difference)}`;
}

function mismatch(message: string): DecoraftError {
  return new DecoraftError('SchemaMismatch', message);
}

/** A machine version that can run commands. */
export interface RunnableVersion extends MachineVersion {
  readonly timers: MachineTimerScheduler;
}

/** A registered machine with all its versions, one of which is active. */
export class VersionedMachine {
  readonly id: MachineId;
  readonly name: string;
  /** Its versions, oldest first. */
  readonly versions: readonly [RunnableVersion, ...RunnableVersion[]];
  #active: RunnableVersion;

  constructor(versions: readonly [RunnableVersion, ...RunnableVersion[]]) {
    const [oldest] = versions;
    this.id = oldest.id;
    this.name = oldest.name;
    this.versions = versions;
    this.#active = this.newest;
  }

  /** The version that holds the group's state; the newest until the group has activated one. */
  get active(): RunnableVersion {
    return this.#active;
  }

  /** The version that was registered. */
  get newest(): RunnableVersion {
    return this.versions.at(-1) ?? this.versions[0];
  }

  /**
   * Activates another version without changing its state.
   *
   * @param table Fields of the class that are not in it become pending, the others part of the state.
   */
  become(runnable: RunnableVersion, table: ActivatedOperations | undefined): void {
    updatePendingFields(runnable, table);
    this.#active = runnable;
  }

  /**
   * Migrates the state to a later version, or to another table of the same version.
   *
   * @throws DecoraftError See {@link migrateState}; nothing has changed then.
   */
  switchTo(runnable: RunnableVersion, table: ActivatedOperations): void {
    const [from, to] = [this.versions.indexOf(this.#active), this.versions.indexOf(runnable)];
    if (from === to) return this.become(runnable, table);
    const passed = this.versions.slice(from, to + 1);
    updatePendingFields(runnable, table);
    migrateState(passed);
    this.#active = runnable;
    for (const one of passed) if (one !== runnable) resetState(one);
  }
}

/** Returns the fields of a class that the group has not activated yet. */
export function getPendingFields(
  runnable: Pick<MachineVersion, 'table'>,
  table: ActivatedOperations | undefined,
): readonly string[] {
  const activated = table?.fields;
  return activated ? (runnable.table.fields ?? []).filter((name) => !activated.includes(name)) : [];
}

function updatePendingFields(runnable: RunnableVersion, table: ActivatedOperations | undefined): void {
  const { initial, instance, pending } = runnable;
  // A command may have changed them.
  pending.reset(instance);
  pending.replace(getPendingFields(runnable, table), initial);
}
