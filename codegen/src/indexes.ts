/** An `@index` method returns one entry. Clients call a query of the same name, which returns a page of them. */
import { INDEX_RANGE, type Operation, parseSchema, type Schema } from 'decoraft/internal/protocol';
import type { MemberModel } from './model.js';
import type { Schemas } from './schemas.js';
import { type Definitions, resolveType, type TypeModel } from './type-model.js';

const KEY = 'string | number | boolean | (string | number | boolean)[]';
const RANGE = parseSchema(
  `{ prefix?: ${KEY}; startsWith?: string; min?: ${KEY}; max?: ${KEY}; after?: string; through?: string; reverse?: boolean; allowIncomplete?: boolean; limit: number }`,
);

export function createIndexQuery({ result }: MemberModel, schemas: Schemas): Omit<Operation, 'id' | 'name'> {
  const options = listEntryTypes(result, schemas.definitions).map((type) =>
    extend(schemas.of(type), 'entity', { kind: 'string' }),
  );
  const element: Schema = options.length === 1 ? options[0]! : { kind: 'union', options };
  return {
    kind: 'qry',
    parameters: [{ name: INDEX_RANGE, schema: RANGE, optional: false }],
    result: extend(parseSchema('{ next?: string; isIncomplete?: true }'), 'items', {
      kind: 'array',
      element,
    }),
  };
}

/** Whether a result is `{ key, value }`, perhaps without the value, or else `undefined`. */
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
  return entries.length > 0 && entries.every(isEntry);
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

function extend(object: Schema, name: string, schema: Schema): Schema {
  const { properties } = object as Schema & { readonly kind: 'object' };
  return { kind: 'object', properties: [{ name, schema, optional: false }, ...properties] };
}
