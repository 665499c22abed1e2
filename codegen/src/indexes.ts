/** An `@index` method returns one entry. Clients call a query of the same name, which returns a page of them. */
import { INDEX_RANGE, type Operation, parseSchema, type Schema } from 'decoraft/internal/protocol';
import type { MemberModel } from './model.js';
import type { Schemas } from './schemas.js';
import { type Definitions, resolveType, type TypeModel } from './type-model.js';

const KEY = 'string | number | boolean | (string | number | boolean)[]';
const RANGE = parseSchema(
  `{ prefix?: ${KEY}; startsWith?: string; min?: ${KEY}; max?: ${KEY}; after?: string; through?: string; reverse?: boolean; allowIncomplete?: boolean; limit: number }`,
);
const PAGE = parseSchema('{ next?: string; isIncomplete?: true }');

/** @param isCounted Whether the index has the option `countPrefix`. */
export function createIndexQuery(
  { result }: MemberModel,
  schemas: Schemas,
  isCounted: boolean,
): Omit<Operation, 'id' | 'name'> {
  const options = listEntryTypes(result, schemas.definitions).map((type) =>
    extend(schemas.of(withSingleKey(type, schemas.definitions)), 'entity', { kind: 'string' }),
  );
  const element: Schema = options.length === 1 ? options[0]! : { kind: 'union', options };
  const range = isCounted ? extend(RANGE, 'count', { kind: 'boolean' }, true) : RANGE;
  const page = isCounted ? extend(PAGE, 'count', { kind: 'number' }, true) : PAGE;
  return {
    kind: 'qry',
    parameters: [{ name: INDEX_RANGE, schema: range, optional: false }],
    result: extend(page, 'items', { kind: 'array', element }),
  };
}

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
  const isPart = (part: TypeModel): boolean => listOptions(part, definitions).every(isScalar);
  const isKey = (key: TypeModel): boolean => {
    if (key.kind === 'tuple') return key.elements.every(({ type }) => isPart(type));
    return isPart(key.kind === 'array' ? key.element : key);
  };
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

function isScalar(type: TypeModel): boolean {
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
