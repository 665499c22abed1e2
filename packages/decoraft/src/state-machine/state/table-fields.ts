/** Keeps the tables of a machine apart from its other fields, and encodes their rows. */
import { DecoraftError, forbidContext, type RowKey } from '../../base/index.js';
import { decodeKey, encodeKey } from '../../rows/index.js';
import { TableField, withTables } from '../api/table.js';
import { encodeState } from './encoder.js';
import { copyState, Intake } from './intake.js';
import { type Realm, runPure } from '../realm/realm.js';

const MAX_VALUE_BYTES = 2 ** 20;
const MAX_INDEX_NAME_LENGTH = 100;

/** A row that is valid for its table. */
export interface EncodedRow {
  readonly key: RowKey;
  /** For each index that has the row: the name of the index, then the key there. */
  readonly entries: readonly RowKey[];
  readonly value: Uint8Array;
}

/** The rows that `migrate()` has given to the new tables of an instance, until an entry stores them. */
export const initialRows = new WeakMap<object, ReadonlyMap<string, readonly EncodedRow[]>>();

/** Returns the sorted names of the tables of an instance. @throws DecoraftError `InvalidArgument` */
export function listTables(instance: object): readonly string[] {
  const names = Object.getOwnPropertyNames(instance).filter(
    (name) => getTable(instance, name) instanceof TableField,
  );
  for (const name of names) {
    const field = getTable(instance, name);
    const refuse = (problem: string): never => {
      throw new DecoraftError('InvalidArgument', `${instance.constructor.name}.${name} ${problem}`);
    };
    if ('snapshot' in instance)
      refuse('is a table, which snapshot() cannot contain; remove that and restore()');
    if (names.some((other) => other !== name && getTable(instance, other) === field))
      refuse('holds the table of another field; call table() for each');
    for (const [index, getKey] of Object.entries(field.indexes))
      if (typeof getKey !== 'function' || index.length > MAX_INDEX_NAME_LENGTH)
        refuse(
          `has the invalid index ${index}; give it a function, and a name of at most ${MAX_INDEX_NAME_LENGTH} characters`,
        );
  }
  return names.toSorted();
}

export const getTable = (instance: object, name: string): TableField =>
  Reflect.get(instance, name) as TableField;

/** Makes the tables of a new instance constant, and invisible to snapshots and rollbacks. */
export function hideTables(instance: object, names: readonly string[]): void {
  for (const name of names) {
    if (!Object.prototype.propertyIsEnumerable.call(instance, name)) continue;
    const field = getTable(instance, name);
    const set = (): never => {
      throw new DecoraftError('InvalidArgument', `the table ${name} cannot be replaced; call its clear()`);
    };
    Object.defineProperty(instance, name, { get: () => field, set, enumerable: false, configurable: false });
  }
}

/** Returns a copy with frozen objects and arrays, which also decode as frozen. Throws like `copyState`. */
export function copyFrozen(value: unknown, where: string): unknown {
  const intake = new Intake();
  const copy = copyState(value, where, intake);
  intake.freeze();
  return copy;
}

/** Runs a function of the user that may only depend on its arguments. */
export function callPure<Result>(realm: Realm | undefined, where: string, call: () => Result): Result {
  return withTables(undefined, () => runPure(realm, () => forbidContext(where, call)));
}

/** @throws DecoraftError `InvalidArgument`; what an index throws. */
export function encodeRow(
  { indexes, realm }: TableField,
  key: RowKey,
  given: unknown,
  where: string,
): EncodedRow {
  const copy = copyFrozen(given, where);
  const value = encodeState(copy, where);
  if (value.length > MAX_VALUE_BYTES) {
    const problem = `a value takes ${value.length} bytes, but a row holds ${MAX_VALUE_BYTES}`;
    throw new DecoraftError('InvalidArgument', `${where}: ${problem}; divide it among several rows`);
  }
  const entries: RowKey[] = [];
  for (const name of Object.keys(indexes)) {
    const getKey = indexes[name]!;
    const place = `${where}.index('${name}')`;
    const indexKey = callPure(realm, place, () => getKey(copy, decodeKey(key, 0)[0]));
    if (indexKey !== undefined) entries.push(encodeKey(name, place) + encodeKey(indexKey, place, 'index'));
  }
  return { key, entries, value };
}
