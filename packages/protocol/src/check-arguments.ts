import { unreachable } from '@decoraft/base';
import { DecoraftError } from './errors.js';
import { describeExpectedType, describeSchema } from './schema-text.js';
import {
  getNamedType,
  isPlainObject,
  type NamedTypes,
  type Operation,
  type ParameterSchema,
  type PropertySchema,
  type Schema,
  type TupleElement,
} from './schema.js';

type UnionSchema = Schema & { readonly kind: 'union' };
type ObjectSchema = Schema & { readonly kind: 'object' };

/** The option of a union that the author of a mismatching value most likely meant. */
type IntendedOption =
  | { readonly kind: 'option'; readonly option: Schema }
  /** The property that distinguishes the options has an unexpected value. */
  | { readonly kind: 'tag'; readonly name: string; readonly tag: unknown; readonly expected: Schema };

/**
 * Finds the option to compare a mismatching value with: the one whose literal properties it has (`kind: 'circle'`), or the
 * only object type. Returns `undefined` if the choice is ambiguous.
 */
function findIntendedOption(
  union: UnionSchema,
  types: NamedTypes,
  value: unknown,
): IntendedOption | undefined {
  if (!isPlainObject(value)) return undefined;
  const options = getOptions(union, types);
  if (options.some(({ kind }) => kind === 'record')) return undefined;
  const objects = options.filter((option) => option.kind === 'object');
  const [option, ...others] = objects.filter((each) =>
    getTags(each).every(({ name, value: tag }) => getOwnValue(value, name) === tag),
  );
  if (option && others.length === 0) return { kind: 'option', option };
  return option ? undefined : findWrongTag(objects, value);
}

function findWrongTag(
  objects: readonly ObjectSchema[],
  value: Readonly<Record<string, unknown>>,
): IntendedOption | undefined {
  const [first, ...others] = objects.map(getTags);
  const common = first?.find(({ name }) => others.every((tags) => tags.some((tag) => tag.name === name)));
  if (!common) return undefined;
  const { name } = common;
  const tags = objects.flatMap(getTags).filter((tag) => tag.name === name);
  const literals = [...new Set(tags.map((tag) => tag.value))];
  const expected: Schema = {
    kind: 'union',
    options: literals.map((each) => ({ kind: 'literal', value: each })),
  };
  return { kind: 'tag', name, tag: getOwnValue(value, name), expected };
}

function getTags({ properties }: ObjectSchema) {
  return properties.flatMap(({ name, optional, schema }) =>
    schema.kind === 'literal' && !optional ? [{ name, value: schema.value }] : [],
  );
}

function getOwnValue(value: Readonly<Record<string, unknown>>, name: string): unknown {
  return Object.hasOwn(value, name) ? value[name] : undefined;
}

/** Expands nested unions. A type that only refers to itself has no options. */
function getOptions(
  schema: Schema,
  types: NamedTypes,
  seen: ReadonlySet<string> = new Set(),
): readonly Schema[] {
  if (schema.kind === 'union') return schema.options.flatMap((option) => getOptions(option, types, seen));
  if (schema.kind !== 'reference') return [schema];
  if (seen.has(schema.name)) return [];
  return getOptions(getNamedType(types, schema.name), types, new Set([...seen, schema.name]));
}

/** The path at which a value does not match its schema, and the expected type. */
interface TypeMismatch {
  readonly path: string;
  readonly expected: string;
  readonly actual: unknown;
  /** Set if the value matches no option of a union. */
  readonly union?: Schema & { readonly kind: 'union' };
}

/**
 * Checks positional arguments against an operation's parameters. As in TypeScript's structural types, additional properties
 * are accepted. `NaN` and invalid Dates are rejected, because they are almost always the result of a mistake; `Infinity` and
 * `-Infinity` are accepted, because callers use them for "no limit".
 *
 * @param where Names the call in the message: `users.set`.
 * @throws DecoraftError `InvalidArgument` with the argument, the path in it, and the expected type.
 */
export function checkArguments(
  operation: Pick<Operation, 'parameters' | 'rest'>,
  types: NamedTypes,
  args: unknown,
  where: string,
): asserts args is readonly unknown[] {
  if (!Array.isArray(args)) {
    throw new DecoraftError(
      'InvalidArgument',
      `${where}: arguments must be an array, got ${describeValue(args)}`,
    );
  }
  const { parameters, rest } = operation;
  if (args.length > parameters.length && !rest) {
    throw new DecoraftError(
      'InvalidArgument',
      `${where} takes ${parameters.length} argument(s), got ${args.length}`,
    );
  }
  for (let position = 0; position < Math.max(parameters.length, args.length); position++) {
    const parameter = parameters[position] ?? rest;
    if (parameter) checkArgument(parameter, types, args[position], `${where}: argument ${position + 1}`);
  }
}

function checkArgument(parameter: ParameterSchema, types: NamedTypes, value: unknown, where: string): void {
  if (value === undefined && parameter.optional) return;
  const mismatch = explainMismatch(parameter.schema, types, value);
  if (!mismatch) return;
  throw new DecoraftError(
    'InvalidArgument',
    `${where} (${parameter.name}${mismatch.path}) must be ${mismatch.expected}, got ${describeValue(mismatch.actual)}`,
  );
}

/**
 * Checks one value.
 *
 * @param where Names the value in the message: `greeter.sum: item 3 of values`.
 * @throws DecoraftError `InvalidArgument` with the path in the value and the expected type.
 */
export function checkValue(schema: Schema, types: NamedTypes, value: unknown, where: string): void {
  const mismatch = explainMismatch(schema, types, value);
  if (!mismatch) return;
  throw new DecoraftError(
    'InvalidArgument',
    `${where}${mismatch.path === '' ? '' : ` (${mismatch.path})`} must be ${mismatch.expected}, got ${describeValue(mismatch.actual)}`,
  );
}

/** Whether `value` matches `schema`. */
export function matchesSchema(schema: Schema, types: NamedTypes, value: unknown): boolean {
  return findMismatch(schema, types, value) === undefined;
}

/**
 * Like {@link findMismatch}, but also explains why a value does not match the most likely option of a union. This checks the
 * value again for every union on the path, so it is only used for messages.
 */
function explainMismatch(schema: Schema, types: NamedTypes, value: unknown): TypeMismatch | undefined {
  let mismatch = findMismatch(schema, types, value);
  while (mismatch?.union) {
    const { path, actual, union } = mismatch;
    const intended = findIntendedOption(union, types, actual);
    if (!intended) return mismatch;
    if (intended.kind === 'tag') {
      const { name, tag, expected } = intended;
      return { path: `${path}.${name}`, expected: describeExpectedType(expected), actual: tag };
    }
    mismatch = findMismatch(intended.option, types, actual, path);
  }
  return mismatch;
}

function findMismatch(
  schema: Schema,
  types: NamedTypes,
  value: unknown,
  path = '',
): TypeMismatch | undefined {
  const mismatch = (expected: string): TypeMismatch => ({ path, expected, actual: value });
  switch (schema.kind) {
    case 'unknown':
      return undefined;
    case 'void':
      return value === undefined ? undefined : mismatch('undefined');
    case 'null':
      return value === null ? undefined : mismatch('null');
    case 'number':
      return typeof value === 'number' && !Number.isNaN(value) ? undefined : mismatch('a number');
    case 'boolean':
    case 'bigint':
    case 'string':
      return typeof value === schema.kind ? undefined : mismatch(`a ${schema.kind}`);
    case 'date':
      return value instanceof Date && !isInvalidDate(value) ? undefined : mismatch('a Date');
    case 'bytes':
      return value instanceof Uint8Array ? undefined : mismatch('a Uint8Array');
    case 'literal':
      return value === schema.value ? undefined : mismatch(describeExpectedType(schema));
    case 'array':
      return Array.isArray(value)
        ? findFirstMismatch(value, (element, at) =>
            findMismatch(schema.element, types, element, `${path}[${at}]`),
          )
        : mismatch('an array');
    case 'tuple':
      return Array.isArray(value) ? findTupleMismatch(schema, types, value, path) : mismatch('an array');
    case 'record':
      return isPlainObject(value)
        ? findFirstMismatch(Object.entries(value), ([key, element]) =>
            findMismatch(schema.value, types, element, `${path}[${JSON.stringify(key)}]`),
          )
        : mismatch('an object');
    case 'object':
      return isPlainObject(value)
        ? findFirstMismatch(schema.properties, (property) =>
            findPropertyMismatch(property, types, value, path),
          )
        : mismatch('an object');
    case 'map':
      return value instanceof Map
        ? findFirstMismatch([...(value as Map<unknown, unknown>)], ([key, element], at) =>
            findPairMismatch(schema, types, { key, element }, `${path}[entry ${at}]`),
          )
        : mismatch('a Map');
    case 'set':
      return value instanceof Set
        ? findFirstMismatch([...(value as Set<unknown>)], (element, at) =>
            findMismatch(schema.element, types, element, `${path}[element ${at}]`),
          )
        : mismatch('a Set');
    case 'union':
      return schema.options.some((option) => matchesSchema(option, types, value))
        ? undefined
        : { ...mismatch(describeExpectedOptions(schema, value)), union: schema };
    case 'reference':
      return findMismatch(getNamedType(types, schema.name), types, value, path);
    default:
      return unreachable(schema);
  }
}

/** Longer descriptions are not readable at a glance. */
const MAX_DESCRIPTION_LENGTH = 160;

/** Describes the expected options of a union. Lists the properties of object types if the result is short. */
function describeExpectedOptions(schema: Schema, value: unknown): string {
  const message = describeExpectedType(schema);
  if (!isPlainObject(value) || !message.includes('an object')) return message;
  const shapes = describeSchema(schema);
  return shapes.length > MAX_DESCRIPTION_LENGTH ? message : shapes;
}

function findFirstMismatch<Item>(
  items: readonly Item[],
  find: (item: Item, at: number) => TypeMismatch | undefined,
): TypeMismatch | undefined {
  for (const [at, item] of items.entries()) {
    const mismatch = find(item, at);
    if (mismatch) return mismatch;
  }
  return undefined;
}

function findPropertyMismatch(
  property: PropertySchema,
  types: NamedTypes,
  value: Readonly<Record<string, unknown>>,
  path: string,
): TypeMismatch | undefined {
  // Own properties only: an inherited `constructor` is not an argument.
  const element = Object.hasOwn(value, property.name) ? value[property.name] : undefined;
  if (element === undefined && property.optional) return undefined;
  return findMismatch(property.schema, types, element, `${path}.${property.name}`);
}

function findPairMismatch(
  schema: Schema & { readonly kind: 'map' },
  types: NamedTypes,
  pair: { readonly key: unknown; readonly element: unknown },
  path: string,
): TypeMismatch | undefined {
  return (
    findMismatch(schema.key, types, pair.key, `${path}.key`) ??
    findMismatch(schema.value, types, pair.element, `${path}.value`)
  );
}

function findTupleMismatch(
  schema: Schema & { readonly kind: 'tuple' },
  types: NamedTypes,
  value: readonly unknown[],
  path: string,
): TypeMismatch | undefined {
  const { elements, rest } = schema;
  if (value.length > elements.length && !rest) {
    return { path, expected: `a tuple of at most ${elements.length}`, actual: value };
  }
  const positions = Array.from({ length: Math.max(elements.length, value.length) }, (_, at) => at);
  return findFirstMismatch(positions, (at) => {
    const element: TupleElement | undefined = elements[at] ?? (rest && { schema: rest, optional: false });
    if (!element || (value[at] === undefined && element.optional)) return undefined;
    return findMismatch(element.schema, types, value[at], `${path}[${at}]`);
  });
}

function isInvalidDate(value: Date): boolean {
  return Number.isNaN(value.getTime());
}

/** Describes a value in a message: its type, never its content. */
function describeValue(value: unknown): string {
  if (value === null) return 'null';
  if (Number.isNaN(value)) return 'NaN';
  if (value instanceof Date && isInvalidDate(value)) return 'an invalid Date';
  if (Array.isArray(value)) return `an array of ${value.length}`;
  if (typeof value === 'object') return isPlainObject(value) ? 'an object' : withArticle(getClassName(value));
  return value === undefined ? 'nothing' : `a ${typeof value}`;
}

/** Reads the class from the prototype: an own property `constructor` is data. */
function getClassName(value: object): string {
  const { constructor } = Object.getPrototypeOf(value) as { readonly constructor?: unknown };
  return typeof constructor === 'function' && constructor.name !== '' ? constructor.name : 'object';
}

function withArticle(name: string): string {
  return `${/^[aeiou]/i.test(name) ? 'an' : 'a'} ${name}`;
}
