/**
 * Converts a state from one version to the next. Depends only on the state and on code that the activated table
 * names, so it fails on all replicas or on none.
 */
import { DecoraftError, runUserCode, getErrorMessageWithoutCode } from '../../base/index.js';
import { carryFields, checkFields, findFieldChanges, isPlainObject } from '../../protocol/index.js';
import { setKey } from '../api/machine.js';
import { decodeState } from '../fields/decoder.js';
import { copyState } from '../fields/intake.js';
import { decodeStored, encodeMachineState, type Fields, getFields } from '../fields/machine-state.js';
import { constructLike } from './definition.js';
import { listFields } from './machine-versions.js';
import type { RegisteredMachine } from './registration.js';
import { checkRows, convertRows, type MigrationStep, type NewRows, setInitialRows } from './row-migration.js';
import { reportBug } from '../fields/bugs.js';
import { CallContext } from '../realm/context.js';
import { runProbed } from '../realm/probes.js';
import { findRealm, getRules, runInContext } from '../realm/realm.js';
import type { Sources } from '../realm/sources.js';

/** The encoded state of a machine or entity. */
export interface StoredFields {
  readonly state: Uint8Array;
  /** Fields that a command has deleted. Other missing fields are newer than the state. */
  readonly deletedFields: readonly string[];
}

export function createStep(step: Omit<MigrationStep, 'retyped'>): MigrationStep {
  const older = step.before.table.state;
  const newer = step.after.table.state;
  const changes =
    older && newer ? findFieldChanges({ ...older, fields: carryFields(older.fields, step) }, newer) : [];
  return { ...step, retyped: new Set(changes.map(({ field }) => field)) };
}

export function listDeletedFields({ instance, pending, table }: RegisteredMachine): readonly string[] {
  return (table.fields ?? []).filter((field) => !Object.hasOwn(instance, field) && !pending.names.has(field));
}

/**
 * Decodes a state for `target`. Fields that it lacks get their initial values. Sets the `initialRows` of its
 * new tables.
 *
 * @param steps From the version of the state to that of `target`.
 * @throws DecoraftError `Internal` if `migrate()` throws; `InvalidArgument` if its result does not fit.
 */
export function migrateState(
  stored: StoredFields,
  steps: readonly MigrationStep[],
  target: RegisteredMachine,
): Fields {
  const { rows, state } =
    steps.length > 0
      ? migrateFields(stored, steps, target)
      : { rows: undefined, state: decodeFields(stored, target) };
  if (rows) setInitialRows(target, rows);
  addInitialFields(state, target, stored.deletedFields);
  return state;
}

interface Migrated {
  readonly state: Fields;
  readonly rows: NewRows;
}

/** Returns the result of the steps, and changes no instance. Throws like {@link migrateState}. */
export function migrateFields(
  stored: StoredFields,
  steps: readonly MigrationStep[],
  target: Pick<RegisteredMachine, 'key' | 'name'>,
): Migrated {
  return runProbed({
    where: `${target.name}.migrate()`,
    // A step may change the old fields, so each run starts from their bytes.
    run: (sources) => runSteps(stored, steps, target, sources),
    toFailure(cause) {
      reportBug({ ...steps.at(-1)!.after, key: target.key }, 'migrate', cause);
      return new DecoraftError('Internal', cause.message, { cause });
    },
  });
}

const decodeFields = ({ state }: StoredFields, { name }: Pick<RegisteredMachine, 'name'>): Fields =>
  decodeStored(state, `machine ${name}`) as Fields;

function runSteps(
  stored: StoredFields,
  steps: readonly MigrationStep[],
  target: Pick<RegisteredMachine, 'key' | 'name'>,
  sources: Sources,
): Migrated {
  let state = decodeFields(stored, target);
  let rows: NewRows = {};
  for (const step of steps) {
    addInitialFields(state, step.before, stored.deletedFields);
    state = runStep(state, step, target.key, sources);
    convertRows((rows = carryFields(rows, step)), step);
    Object.assign(rows, takeRows(state, step));
  }
  return { state, rows };
}

/** Returns the state of a single machine for another class. Throws like {@link migrateState}. */
export function takeState(
  before: RegisteredMachine,
  steps: readonly MigrationStep[],
  target: RegisteredMachine,
): Fields {
  const deletedFields = listDeletedFields(before);
  if (steps.length > 0)
    return migrateState({ state: encodeMachineState(before), deletedFields }, steps, target);
  // No code changes these values, so they need no copy, whatever their size.
  const state = getFields(before);
  addInitialFields(state, target, deletedFields);
  return state;
}

function addInitialFields(
  state: Fields,
  { initial, table }: RegisteredMachine,
  deleted: readonly string[],
): void {
  let values: Fields | undefined;
  for (const field of table.fields ?? [])
    if (!Object.hasOwn(state, field) && !deleted.includes(field))
      state[field] = (values ??= decodeState(initial) as Fields)[field];
}

/** Removes the values of tables from the result of a step. */
function takeRows(state: Fields, step: MigrationStep): NewRows {
  const rows: NewRows = {};
  const existing = carryFields(Object.fromEntries(step.before.tables.map((name) => [name, true])), step);
  for (const name of step.after.tables.filter((each) => Object.hasOwn(state, each))) {
    if (Object.hasOwn(existing, name))
      throw new DecoraftError(
        'InvalidArgument',
        `${describeStep(step)} returned the existing table ${name}; use migrateRows`,
      );
    checkRows(step.after, name, state[name], describeStep(step));
    rows[name] = state[name] as NewRows[string];
    delete state[name];
  }
  return rows;
}

const describeStep = ({ after, before }: MigrationStep): string =>
  `${after.name}.migrate() from version ${before.version}`;

function runStep(old: Fields, step: MigrationStep, key: string | undefined, sources: Sources): Fields {
  const { before, converter } = step;
  if (!converter?.instance.migrate) return carryFields(old, step);
  const where = describeStep(step);
  for (const name of before.tables)
    Object.defineProperty(old, name, {
      get() {
        throw new DecoraftError('InvalidArgument', `old.${name} is a table; convert it with migrateRows`);
      },
    });
  const result = callMigrate(
    converter,
    old,
    key,
    new CallContext(findRealm(converter.instance), sources, where),
  );
  return copyState(mergeResult(old, result, step, where), where, getRules(converter.instance)) as Fields;
}

function callMigrate(
  { instance, name, onBug }: RegisteredMachine,
  old: unknown,
  key: string | undefined,
  context: CallContext,
): unknown {
  const { where } = context;
  let result: unknown;
  try {
    // An instance of its own, because the registered one may hold a state on some replicas.
    const self = constructLike(instance);
    if (key !== undefined) setKey(self, key);
    result = runInContext(context, () => runUserCode(() => self.migrate!(old)));
  } catch (cause) {
    reportBug({ name, key, onBug }, 'migrate', cause);
    throw new DecoraftError('Internal', `${where} threw: ${getErrorMessageWithoutCode(cause)}`, { cause });
  }
  if (result instanceof Promise) {
    // Prevent an unhandled rejection.
    result.catch(() => undefined);
    throw new DecoraftError('Internal', `${name}.migrate() returned a promise, but must be synchronous`);
  }
  if (result === undefined)
    throw new DecoraftError('InvalidArgument', `${where} returned nothing; return the new state`);
  return result;
}

/** Returns the fields that are carried over, with those of the result in their place. */
function mergeResult(old: Fields, result: unknown, step: MigrationStep, where: string): Fields {
  const refuse = (problem: string) => new DecoraftError('InvalidArgument', `${where} ${problem}`);
  const { table, tables } = step.after;
  if (!isPlainObject(result)) throw refuse('must return a plain object with the fields that change');
  const fields = carryFields(old, step);
  const names = listFields(table);
  const changed = new Set(step.retyped);
  for (const [field, value] of Object.entries(result)) {
    if (!names.includes(field)) {
      // `...old` also copies the fields that the migration renames or drops.
      if (Object.hasOwn(old, field) && Object.is(old[field], value)) continue;
      throw refuse(`returned ${field}, which is not a field of ${table.machine}`);
    }
    if (!Object.hasOwn(fields, field) || !Object.is(fields[field], value)) changed.add(field);
    fields[field] = value;
  }
  if (table.state)
    checkFields(
      table.state,
      Object.entries(fields).filter(([field]) => changed.has(field) && !tables.includes(field)),
      where,
    );
  return fields;
}
