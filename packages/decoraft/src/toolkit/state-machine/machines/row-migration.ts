/** The part of a migration that concerns tables. */
import { DecoraftError, getErrorMessageWithoutCode, type OrderedKey } from '../../base/index.js';
import { checkFields, formatRowKey, type Migration, TABLE_ROWS } from '../../protocol/index.js';
import { encodeKey } from '../../rows/index.js';
import type { StateMachine } from '../api/machine.js';
import { callPure, copyFrozen, encodeRow, getTable, initialRows } from '../fields/table-fields.js';
import type { RegisteredMachine } from './registration.js';
import { reportBug } from '../fields/bugs.js';
import { isImmutable, isReference } from '../fields/object-graph.js';
import { runProbed } from '../realm/probes.js';
import { findRealm, getRules } from '../realm/realm.js';

/** A migration with its classes. */
export interface MigrationStep extends Migration {
  readonly before: RegisteredMachine;
  readonly after: RegisteredMachine;
  /** The class with `migrate()` or `migrateRows`, if any. */
  readonly converter: RegisteredMachine | undefined;
  /** The fields whose old values may not have their new types. */
  readonly retyped: ReadonlySet<string>;
}

/** Returns a frozen value. @throws DecoraftError `Internal` */
type ConvertRow = (value: unknown, key: unknown) => unknown;

/** The Maps that `migrate()` has given to new tables, by field. */
export type NewRows = Record<string, ReadonlyMap<unknown, unknown>>;

/** Returns the conversions of a table's rows, in order. @param name The name after the last step. */
export function listConversions(steps: readonly MigrationStep[], name: string): readonly ConvertRow[] {
  const step = steps.at(-1);
  if (!step) return [];
  const was = Object.entries(step.renamed ?? {}).find(([, now]) => now === name)?.[0] ?? name;
  const own = findConversion(step, name);
  return [...listConversions(steps.slice(0, -1), was), ...(own ? [own] : [])];
}

function findConversion(
  { after, before, converter, retyped }: MigrationStep,
  name: string,
): ConvertRow | undefined {
  const type = converter?.instance.constructor as typeof StateMachine | undefined;
  // Each call has its own value of a static field.
  const findConverter = () => type?.migrateRows?.[name] as ConvertRow | undefined;
  const converts = findConverter() !== undefined;
  if (!converts && !retyped.has(name)) return undefined;
  const where = `migrateRows from version ${before.version}`;
  const realm = type && findRealm(type);
  const convert = (old: unknown, key: unknown): unknown => {
    // The function may change a date or a Map in its argument, and then run again.
    const isShared = !isReference(old) || isImmutable(old);
    return runProbed({
      where,
      run(sources) {
        const given = isShared ? old : copyFrozen(old, where);
        return copyFrozen(
          callPure(realm, sources, where, () => findConverter()!(given, key)),
          where,
          getRules(type!),
        );
      },
    });
  };
  return (old, key) => {
    try {
      const value = converts ? convert(old, key) : copyFrozen(old, where);
      checkRows(after, name, new Map([[key, value]]), where);
      return value;
    } catch (cause) {
      reportBug(after, 'migrateRows', cause);
      const problem = `cannot convert the row ${formatRowKey(key as OrderedKey)} of ${after.name}.${name}: ${getErrorMessageWithoutCode(cause)}`;
      throw new DecoraftError(
        'Internal',
        `${problem}; correct migrateRows, and run \`npx decoraft release --repair\``,
        { cause },
      );
    }
  };
}

export function checkRows({ table }: RegisteredMachine, name: string, rows: unknown, where: string): void {
  if (!(rows instanceof Map))
    throw new DecoraftError('InvalidArgument', `${where} must return a Map for the new table ${name}`);
  if (table.state) checkFields(table.state, [[name, { [TABLE_ROWS]: rows }]], where);
}

/** Converts rows that an earlier step has given to tables. They must have their names after this step. */
export function convertRows(tables: NewRows, step: MigrationStep): void {
  for (const [name, rows] of Object.entries(tables)) {
    const convert = findConversion(step, name);
    if (convert)
      tables[name] = new Map(
        Array.from(rows, ([key, value]) => [key, convert(copyFrozen(value, name), key)]),
      );
  }
}

/** @throws DecoraftError `InvalidArgument` for a row that `set` would refuse, or that would replace another. */
export function setInitialRows({ instance, name: machine }: RegisteredMachine, tables: NewRows): void {
  const encoded = Object.entries(tables).map(([name, given]) => {
    const field = getTable(instance, name);
    const where = `${machine}.${name}`;
    const rows = Array.from(given, ([key, value]) => encodeRow(field, encodeKey(key, where), value, where));
    if (new Set(rows.map(({ key }) => key)).size === rows.length) return [name, rows] as const;
    throw new DecoraftError(
      'InvalidArgument',
      `${where}: migrate() returned equal tuples as keys; make them unique`,
    );
  });
  if (encoded.length > 0) initialRows.set(instance, new Map(encoded));
}
