/** The schemas within a schema, and which of them applies to a part of a value. */
import type { IndexSchema, NamedTypes, ObjectSchema, Schema, TupleSchema } from './schema.js';
import { matchesTemplate } from './templates.js';

/** Returns the schemas of the values directly within a value, or the options of a union. */
export function getSchemaParts(schema: Schema): readonly Schema[] {
  switch (schema.kind) {
    case 'array':
    case 'set':
      return [schema.element];
    case 'tuple':
      return schema.elements
        .map((element) => element.schema)
        .concat(schema.rest ?? [], schema.trailing ?? []);
    case 'record':
      return [schema.value];
    case 'map':
      return [schema.key, schema.value];
    case 'object':
      return [
        ...schema.properties.map((property) => property.schema),
        ...(schema.indexes ?? []).map(({ value }) => value),
      ];
    case 'union':
      return schema.options;
    default:
      return [];
  }
}

/** Returns `roots` and all schemas that they contain or refer to. Skips names that `types` lacks. */
export function listReachable(roots: readonly Schema[], types: NamedTypes): readonly Schema[] {
  const all = new Set(roots);
  for (const schema of all) {
    if (schema.kind === 'reference' && Object.hasOwn(types, schema.name)) all.add(types[schema.name]!);
    for (const part of getSchemaParts(schema)) all.add(part);
  }
  return [...all];
}

/** Returns the names that `roots` refer to, directly or not. */
export function findReferencedNames(roots: readonly Schema[], types: NamedTypes): ReadonlySet<string> {
  return new Set(listReachable(roots, types).flatMap((each) => (each.kind === 'reference' ? each.name : [])));
}

/** Returns `undefined` unless the schema is an object or a record. */
export function toObjectSchema(schema: Schema): ObjectSchema | undefined {
  if (schema.kind !== 'record') return schema.kind === 'object' ? schema : undefined;
  return { kind: 'object', properties: [], indexes: [{ key: { kind: 'string' }, value: schema.value }] };
}

/**
 * Returns all schemas that a property must match; none if it is undeclared. These are its own and those of
 * index signatures for numbers and templates, or else that of the signature for all strings.
 */
export function getPropertySchemas(
  { indexes = [], properties }: ObjectSchema,
  name: string,
): readonly Schema[] {
  const own = properties.find((property) => property.name === name);
  const schemas = own ? [own.optional ? orUndefined(own.schema) : own.schema] : [];
  for (const index of indexes) if (selectsName(index, name)) schemas.push(index.value);
  const other = schemas.length === 0 && indexes.find(({ key }) => key.kind === 'string');
  return other ? [other.value] : schemas;
}

/** Whether an index signature for numbers or a template applies to a property. */
export function selectsName({ key }: IndexSchema, name: string): boolean {
  if (key.kind === 'number') return String(Number(name)) === name;
  return key.kind === 'template' && matchesTemplate(key, name);
}

/** Returns the schema of one of `length` elements; `undefined` beyond the end of the tuple. */
export function getElementSchema(tuple: TupleSchema, at: number, length: number): Schema | undefined {
  const element = tuple.elements[at];
  if (element) return element.optional ? orUndefined(element.schema) : element.schema;
  return tuple.trailing?.at(at - length) ?? tuple.rest;
}

const optionals = new WeakMap<Schema, Schema>();

/** Returns the same union for the same schema, so that it can be the key of a cache. */
export function orUndefined(schema: Schema): Schema {
  let union = optionals.get(schema);
  if (!union) optionals.set(schema, (union = { kind: 'union', options: [schema, { kind: 'void' }] }));
  return union;
}

/** Whether any of these types has a `Secret` among its parts. */
export function declaresSecret(schemas: readonly Schema[], types: NamedTypes): boolean {
  return listReachable(schemas, types).some(({ kind }) => kind === 'secret');
}
