/** Keeps the tables of a machine apart from its other fields, and encodes their rows. */
import { DecoraftError, runUserCode, type OrderedKey, type RowKey } from '../../base/index.js';
import { decodeKey, encodeKeys } from '../../rows/index.js';
import { MAX_COUNT_PREFIX } from '../../protocol/index.js';
import type { IndexConstraints } from '../api/decorators.js';
import { type AnyIndex, TableField } from '../api/table.js';
import { decodeState } from './decoder.js';
import { type EncodedValue, encodeRowValue } from './encoder.js';
import { runReadOnly } from './read-only/read-only-run.js';
import { type Realm, runInContext } from '../realm/realm.js';
import { runProbed } from '../realm/probes.js';
import type { Sources } from '../realm/sources.js';
import { createFieldsContext } from './structured-clone.js';

const MAX_VALUE_BYTES = 2 ** 20;
const MAX_INDEX_NAME_LENGTH = 100;
/** A part of the stored format, like the size of a value. */
const MAX_INDEX_KEYS = 1_000;

/** A row that is valid for its table. */
export interface EncodedRow extends EncodedValue {
  readonly key: RowKey;
  /** The keys of the row in each index, by the name of the index. */
  readonly indexKeys: Readonly<Record<string, readonly RowKey[]>>;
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
    if (names.some((other) => other !== name && getTable(instance, other) === field))
      refuse('holds the table of another field; call table() for each');
    for (const [index, options] of Object.entries(field.indexes))
      if (!isValidIndex(options) || index.length > MAX_INDEX_NAME_LENGTH)
        refuse(
          `has the invalid index ${index}; give it a function, and a name of at most ${MAX_INDEX_NAME_LENGTH} characters. ` +
            `In place of the function, an object may have key or keys, unique, and a countPrefix from 0 to ${MAX_COUNT_PREFIX}`,
        );
  }
  return names.toSorted();
}

function isValidIndex(index: AnyIndex): boolean {
  if (typeof index === 'function') return true;
  const {
    countPrefix = 0,
    key,
    keys,
    unique = false,
    ...unknown
  } = Object(index) as Exclude<AnyIndex, Function>;
  const hasOneFunction = typeof (key ?? keys) === 'function' && !(key && keys);
  const isCountValid = Number.isInteger(countPrefix) && countPrefix >= 0 && countPrefix <= MAX_COUNT_PREFIX;
  return hasOneFunction && isCountValid && typeof unique === 'boolean' && Object.keys(unknown).length === 0;
}

export const getConstraints = (index: AnyIndex): IndexConstraints =>
  typeof index === 'function' ? {} : index;

/** Runs the user's function for a row, and returns its keys in an index. They are not checked yet. */
export function listIndexKeys(
  index: AnyIndex,
  row: { readonly key: OrderedKey; readonly value: unknown },
  realm: Realm | undefined,
  where: string,
): readonly OrderedKey[] {
  const readKeys = (sources: Sources): readonly OrderedKey[] =>
    runReadOnly({ where }, (run) => {
      const value = run.view(row.value, 'the row');
      const key = run.view(row.key, 'the key of the row') as OrderedKey;
      return callPure(realm, sources, where, () => run.unwrapResult(callIndex(index, value, key)));
    });
  return runProbed({ where, run: readKeys });
}

function callIndex(index: AnyIndex, value: unknown, key: OrderedKey): readonly OrderedKey[] {
  if (typeof index !== 'function' && index.keys) return index.keys(value, key);
  const indexKey = (typeof index === 'function' ? index : index.key)(value, key);
  return indexKey === undefined ? [] : [indexKey];
}

export const getTable = (instance: object, name: string): TableField =>
  Reflect.get(instance, name) as TableField;

/** Makes the tables of a new instance constant, and invisible to snapshots and rollbacks. */
export function hideTables(instance: object, names: readonly string[]): void {
  // An accessor would turn each instance into a hash table, which is several times as large and slow.
  for (const name of names)
    Object.defineProperty(instance, name, { writable: false, enumerable: false, configurable: false });
}

/** Returns a value as a table would return it. Throws like `encodeRowValue`. */
export function copyFrozen(value: unknown, where: string, rules = 1): unknown {
  return decodeState(encodeRowValue(value, where, rules).value);
}

/** Runs a function of the user that may only depend on its arguments, with the sources of `runProbed`. */
export function callPure<Result>(
  realm: Realm | undefined,
  sources: Sources,
  where: string,
  call: () => Result,
): Result {
  return runInContext(createFieldsContext(realm, sources, where), () => runUserCode(call));
}

/**
 * @param rules See `Intake`. A value that was stored or copied before only needs the checks of version 1.
 * @throws DecoraftError `InvalidArgument`; what an index throws.
 */
export function encodeRow(
  { indexes, realm }: TableField,
  key: RowKey,
  given: unknown,
  where: string,
  rules = 1,
): EncodedRow {
  const { objects, value, valueWeight } = encodeRowValue(given, where, rules);
  if (valueWeight > MAX_VALUE_BYTES) {
    const problem = `a value takes ${valueWeight} bytes, but a row holds ${MAX_VALUE_BYTES}`;
    throw new DecoraftError('InvalidArgument', `${where}: ${problem}; divide it among several rows`);
  }
  // An index must see the same value as when it is rebuilt from the stored row.
  const names = Object.keys(indexes);
  const copy = names.length > 0 ? decodeState(value) : undefined;
  const indexKeys: Record<string, readonly RowKey[]> = {};
  for (const name of names) {
    const index = indexes[name]!;
    const place = `${where}.index('${name}')`;
    const keys = listIndexKeys(index, { key: decodeKey(key, 0)[0], value: copy }, realm, place);
    indexKeys[name] = encodeKeys(keys, place, MAX_INDEX_KEYS);
  }
  return { key, indexKeys, objects, value, valueWeight };
}
