/** An `@index` method returns one entry. Clients call a query of the same name, which returns a page of them. */
import {
  describeSchema,
  INDEX_RANGE,
  type Operation,
  parseSchema,
  type Schema,
} from 'decoraft/internal/protocol';
import type { MemberModel } from './model.js';
import type { Schemas } from './schemas.js';
import { type Definitions, resolveType, type TypeModel } from './type-model.js';

const JSON_PREFIX = parseSchema('string | number | boolean | (string | number | boolean)[]');
const OPTIONS = parseSchema(
  '{ startsWith?: string; after?: string; through?: string; reverse?: boolean; maxScanned?: number; limit: number }',
);
const PAGE = parseSchema('{ next?: string }');

/** @param isCounted Whether the index has the option `countPrefix`. */
export function createIndexQuery(
  { result }: MemberModel,
  schemas: Schemas,
  isCounted: boolean,
): Omit<Operation, 'id' | 'name'> {
  const { definitions } = schemas;
  const entries = listEntryTypes(result, definitions).map((type) => withSingleKey(type, definitions));
  const element = toUnion(entries.map((entry) => extend(schemas.of(entry), 'entity', { kind: 'string' })));
  const prefix = createPrefixSchema(entries, schemas);
  let range = extend(OPTIONS, 'intersect', { kind: 'array', element: prefix }, true);
  for (const name of ['max', 'min', 'prefix']) range = extend(range, name, prefix, true);
  if (isCounted) range = extend(range, 'count', { kind: 'boolean' }, true);
  const page = isCounted ? extend(PAGE, 'count', { kind: 'number' }, true) : PAGE;
  return {
    kind: 'qry',
    parameters: [{ name: INDEX_RANGE, schema: range, optional: false }],
    result: extend(page, 'items', { kind: 'array', element }),
  };
}

/**
 * In JSON, a date or a bigint is a string, and `null` may stand for `undefined`. So if a key has such a part, its
 * prefixes must state the type at each position.
 */
function createPrefixSchema(entries: readonly TypeModel[], schemas: Schemas): Schema {
  const { definitions } = schemas;
  const keys = entries
    .flatMap((entry) => (entry.kind === 'object' ? entry.properties : []))
    .flatMap(({ name, type }) => (name === 'key' ? listOptions(type, definitions) : []));
  if (keys.every((key) => listPartOptions(key, definitions).every(isPlainPart))) return JSON_PREFIX;
  const prefixes = keys.flatMap((key): readonly Schema[] => {
    const firstParts = listParts(key)
      .slice(0, 1)
      .flatMap((part) => listOptions(part, definitions));
    return [...firstParts.map((part) => schemas.of(part)), withOptionalParts(schemas.of(key))];
  });
  return toUnion([...new Map(prefixes.map((prefix) => [describeSchema(prefix), prefix])).values()]);
}

/** Returns the schema of the arrays with which a key may begin. */
function withOptionalParts(key: Schema): Schema {
  if (key.kind === 'array') return key;
  if (key.kind !== 'tuple') return { kind: 'tuple', elements: [{ schema: key, optional: true }] };
  const elements = key.elements.map(({ schema }) => ({ schema, optional: true }));
  return { kind: 'tuple', elements, ...(key.rest && { rest: toUnion([key.rest, ...(key.trailing ?? [])]) }) };
}

const toUnion = (options: readonly Schema[]): Schema =>
  options.length === 1 ? options[0]! : { kind: 'union', options };

/** Converts `{ keys, value }` to the type of its entries. Returns any other type as it is. */
function withSingleKey(entry: TypeModel, definitions: Definitions): TypeModel {
  if (entry.kind !== 'object') return entry;
  const properties = entry.properties.map((property) => {
    const type = property.name === 'keys' ? resolveType(property.type, definitions) : undefined;
    return type?.kind === 'array' ? { ...property, name: 'key', type: type.element } : property;
  });
  return { ...entry, properties };
}

/** Whether a result is `{ key, value }` or `{ keys, value }`, perhaps without the value, or else `undefined`. */
export function isEntryType(result: TypeModel, definitions: Definitions): boolean {
  const isKey = (key: TypeModel): boolean => listPartOptions(key, definitions).every(isPart);
  const isEntry = (entry: TypeModel): boolean => {
    const [key, other] =
      entry.kind === 'object' ? entry.properties.filter(({ name }) => name !== 'value') : [];
    return (
      key?.name === 'key' && !key.isOptional && !other && listOptions(key.type, definitions).every(isKey)
    );
  };
  const entries = listEntryTypes(result, definitions);
  return entries.length > 0 && entries.every((entry) => isEntry(withSingleKey(entry, definitions)));
}

function listParts(key: TypeModel): readonly TypeModel[] {
  if (key.kind === 'tuple') return key.elements.map(({ type }) => type);
  return [key.kind === 'array' ? key.element : key];
}

/** Returns each type that any part of a key may have. */
function listPartOptions(key: TypeModel, definitions: Definitions): readonly TypeModel[] {
  return listParts(key).flatMap((part) => listOptions(part, definitions));
}

function isPart(type: TypeModel): boolean {
  if (type.kind === 'keyword' && ['bigint', 'null'].includes(type.name)) return true;
  return type.kind === 'date' || type.kind === 'literal' || isPlainPart(type);
}

/** Whether JSON represents this part of a key without a conversion. */
function isPlainPart(type: TypeModel): boolean {
  if (type.kind === 'keyword') return ['string', 'number', 'boolean'].includes(type.name);
  if (type.kind === 'literal') return typeof type.value !== 'bigint';
  return type.kind === 'template' || type.kind === 'enum-member';
}

export function listEntryTypes(result: TypeModel, definitions: Definitions): readonly TypeModel[] {
  return listOptions(result, definitions).filter(
    (type) => type.kind !== 'keyword' || type.name !== 'undefined',
  );
}

function listOptions(union: TypeModel, definitions: Definitions): readonly TypeModel[] {
  const type = resolveType(union, definitions);
  return type.kind === 'union' ? type.options.flatMap((option) => listOptions(option, definitions)) : [type];
}

function extend(object: Schema, name: string, schema: Schema, optional = false): Schema {
  const { properties } = object as Schema & { readonly kind: 'object' };
  return { kind: 'object', properties: [{ name, schema, optional }, ...properties] };
}
