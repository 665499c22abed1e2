/**
 * The types of a machine's fields. A group records them with its operation table, so that a later build can
 * tell whether the stored state fits its code, whether that state is in a snapshot or only in the log.
 */
import { isDeeperThan } from '../base/index.js';
import { checkValue, MAX_CHECKED_DEPTH } from './check-arguments.js';
import { describeDifference, findSchemaDifferences } from './compatibility.js';
import {
  getBaseKind,
  getUnionOptions,
  isPlainObject,
  type NamedTypes,
  resolveSchema,
  type Schema,
  type StateTypes,
} from './schema.js';
import { findReferencedNames } from './schema-parts.js';
import { parseSchema } from './table-text.js';

/** A field whose stored values may not have its new type. */
export interface FieldChange {
  readonly field: string;
  /** Names the field and the first difference: `visits: a number before, an array now`. */
  readonly message: string;
}

const NEVER: Schema = { kind: 'union', options: [] };
const UNKNOWN: Schema = { kind: 'unknown' };

/** A table has the type `{ $table: Map<Key, Value> }`, so it is compared like a Map, but never equals one. */
export const TABLE_ROWS = '$table';

/** Returns the Map in the type of a table; `undefined` for other fields. */
export function findTableSchema(field: Schema | undefined): (Schema & { readonly kind: 'map' }) | undefined {
  const [first] = field?.kind === 'object' ? field.properties : [];
  return first?.name === TABLE_ROWS && first.schema.kind === 'map' ? first.schema : undefined;
}

export function hasTables(state: StateTypes | undefined): boolean {
  return Object.values(state?.fields ?? {}).some((type) => findTableSchema(parseSchema(type)));
}

/**
 * Finds the fields of both sides whose older values may not have the newer type. Types without a schema are
 * not compared: their names depend on the compiler.
 */
export function findFieldChanges(older: StateTypes, newer: StateTypes): readonly FieldChange[] {
  if (JSON.stringify(older) === JSON.stringify(newer)) return [];
  const olderTypes = parseTypes(older, NEVER);
  const newerTypes = parseTypes(newer, UNKNOWN);
  return Object.entries(older.fields).flatMap(([field, before]) => {
    if (!Object.hasOwn(newer.fields, field)) return [];
    const [difference] = findSchemaDifferences(
      { schema: parseSchema(before), types: olderTypes },
      { schema: parseSchema(newer.fields[field]!), types: newerTypes },
    );
    if (!difference) return [];
    return [{ field, message: describeDifference({ ...difference, path: field + difference.path }) }];
  });
}

/**
 * Finds a field whose initial value shows that its type was edited after the types were generated. Compares
 * only the kind of value: a nested one may have been cast.
 */
export function findStaleField(state: StateTypes, instance: object): string | undefined {
  const types = parseTypes(state, UNKNOWN);
  return Object.entries(state.fields).find(([field, type]) => {
    const kinds = getKinds(Reflect.get(instance, field));
    return (
      kinds.length > 0 &&
      !getUnionOptions(parseSchema(type), types).some(
        (option) => option.kind === 'unknown' || kinds.includes(getBaseKind(option)),
      )
    );
  })?.[0];
}

/** Returns nothing for values that may be placeholders, or whose class a type need not name. */
function getKinds(value: unknown): readonly string[] {
  const objects = ['object', 'record'];
  if (Array.isArray(value)) return ['array', 'tuple', ...objects];
  if (value instanceof Map) return ['map', ...objects];
  if (value instanceof Set) return ['set', ...objects];
  if (isPlainObject(value)) return objects;
  return typeof value === 'object' || value === undefined ? [] : [typeof value];
}

/** Returns the type of a field, in which no value matches a type without a schema. */
export function findFieldType(
  state: StateTypes,
  field: string,
): { readonly schema: Schema; readonly types: NamedTypes } | undefined {
  if (!Object.hasOwn(state.fields, field)) return undefined;
  return { schema: parseSchema(state.fields[field]!), types: parseTypes(state, NEVER) };
}

/** @param opaque Stands for each type without a schema. */
function parseTypes({ fields, types = {} }: StateTypes, opaque: Schema): NamedTypes {
  const named = Object.fromEntries(Object.entries(types).map(([name, type]) => [name, parseSchema(type)]));
  const names = findReferencedNames(Object.values(fields).map(parseSchema), named);
  return { ...Object.fromEntries(Array.from(names, (name) => [name, opaque])), ...named };
}

export interface StateSchemas {
  readonly fields: ReadonlyMap<string, Schema>;
  /** Any value matches a type without a schema. */
  readonly types: NamedTypes;
}

const schemasByState = new WeakMap<StateTypes, StateSchemas>();

export function parseStateTypes(state: StateTypes): StateSchemas {
  const schemas = schemasByState.get(state) ?? {
    fields: new Map(Object.entries(state.fields).map(([field, type]) => [field, parseSchema(type)])),
    types: parseTypes(state, UNKNOWN),
  };
  schemasByState.set(state, schemas);
  return schemas;
}

/** Returns the types of the keys and values of a field, if it is a table or a Map. */
export function findRowsSchema(
  { fields, types }: StateSchemas,
  field: string,
): ReturnType<typeof findTableSchema> {
  const schema = resolveSchema(fields.get(field) ?? UNKNOWN, types);
  return schema.kind === 'map' ? schema : findTableSchema(schema);
}

/**
 * Checks values against the types of their fields.
 *
 * @throws DecoraftError `InvalidArgument` with the path in the value and the expected type.
 */
export function checkFields(state: StateTypes, values: Iterable<[string, unknown]>, where: string): void {
  const schemas = parseStateTypes(state);
  for (const [field, value] of values)
    if (!isDeeperThan(MAX_CHECKED_DEPTH, value))
      checkValue(schemas.fields.get(field) ?? UNKNOWN, schemas.types, value, `${where}: ${field}`);
}
