/**
 * Checks arguments against their declared types, and explains where they differ. `match-schema.ts` compares.
 */
import { DecoraftError, isDeeperThan, isSecret } from '../base/index.js';
import { dropUndeclared } from './drop-undeclared.js';
import { type Mismatch, SchemaMatcher } from './match-schema.js';
import { isPlainObject, type NamedTypes, type ObjectSchema, type Operation, type Schema } from './schema.js';
import { describeExpectedType, describeSchema } from './schema-text.js';

/**
 * Checks positional arguments against an operation's parameters. As in TypeScript's structural types,
 * additional properties are accepted, but they are not part of the result. `NaN` and invalid Dates are
 * rejected, because they are almost always the result of a mistake; `Infinity` and `-Infinity` are accepted,
 * because callers use them for "no limit".
 *
 * @param where Names the call in the message: `users.set`.
 * @returns `args` itself, or a copy without the undeclared properties at any depth.
 * @throws DecoraftError `InvalidArgument` with the argument, the path in it, and the expected type.
 */
export function checkArguments(
  operation: Pick<Operation, 'parameters' | 'rest'>,
  types: NamedTypes,
  args: unknown,
  where: string,
): readonly unknown[] {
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
  const matcher = new SchemaMatcher(types);
  let declared: unknown[] | undefined;
  for (let position = 0; position < Math.max(parameters.length, args.length); position++) {
    const { name, optional, schema } = parameters[position] ?? rest!;
    const value: unknown = args[position];
    const match = value === undefined && optional ? 0 : matcher.match(schema, value);
    if (typeof match !== 'number')
      throw createMismatchError(`${where}: argument ${position + 1}`, match, name);
    if (match === 0) continue;
    const kept = dropUndeclared(schema, types, value);
    if (kept !== value) (declared ??= [...args])[position] = kept;
  }
  return declared ?? args;
}

/**
 * Checks one value, like {@link checkArguments}.
 *
 * @param where Names the value in the message: `greeter.sum: item 3 of values`.
 * @returns `value` itself, or a copy without the undeclared properties.
 * @throws DecoraftError `InvalidArgument` with the path in the value and the expected type.
 */
export function checkValue(schema: Schema, types: NamedTypes, value: unknown, where: string): unknown {
  const match = new SchemaMatcher(types).match(schema, value);
  if (typeof match !== 'number') throw createMismatchError(where, match);
  return match > 0 ? dropUndeclared(schema, types, value) : value;
}

/** A check is recursive, so it skips stored values that are deeper or cyclic. */
export const MAX_CHECKED_DEPTH = 100;

/** Like {@link checkValue}, but accepts what a command can store under the type: also `NaN` and invalid Dates. */
export function checkStoredValue(schema: Schema, types: NamedTypes, value: unknown, where: string): void {
  if (isDeeperThan(MAX_CHECKED_DEPTH, value)) return;
  const match = new SchemaMatcher(types, { takesNaN: true }).match(schema, value);
  if (typeof match !== 'number') throw createMismatchError(where, match);
}

/** Whether `value` matches `schema`. Undeclared properties are ignored. */
export function matchesSchema(schema: Schema, types: NamedTypes, value: unknown): boolean {
  return typeof new SchemaMatcher(types).match(schema, value) === 'number';
}

/**
 * Follows a mismatch to the part at fault. In a union, follows the option that the caller most likely meant.
 */
function createMismatchError(where: string, outermost: Mismatch, name = ''): DecoraftError {
  let path = name;
  const keys: (string | number)[] = [name];
  let mismatch = outermost;
  for (let next: Mismatch | undefined = outermost; next; next = next.part?.mismatch ?? findIntended(next)) {
    mismatch = next;
    if (!next.part) continue;
    const { step } = next.part;
    path += describeSegment(next.schema, step);
    if (typeof step === 'string') keys.push(step.slice(0, MAX_DESCRIPTION_LENGTH).toWellFormed());
    else keys.push(next.schema.kind === 'map' ? step >> 1 : step);
  }
  const place = path === '' ? where : `${where} (${path})`;
  const message = `must be ${describeExpected(mismatch)}, got ${describeValue(mismatch.value)}`;
  const data = name === '' ? undefined : { issues: [{ path: keys, message }] };
  return new DecoraftError('InvalidArgument', `${place} ${message}`, { data });
}

/**
 * Finds the option of a union that has the value's literal properties (`kind: 'circle'`), or the only container
 * of its kind. If there is none, blames the property that distinguishes the options. Returns `undefined` if the
 * choice is ambiguous.
 */
function findIntended({ options = [], value }: Mismatch): Mismatch | undefined {
  if (options.length === 1 && options[0]!.schema.kind !== 'object' && options[0]!.part) return options[0];
  const objects = options.flatMap(({ schema }) => (schema.kind === 'object' ? [schema] : []));
  if (!isPlainObject(value) || objects.length < options.length) return undefined;
  const [intended, ...others] = objects.filter((each) =>
    getTags(each).every(({ name, value: tag }) => getOwnValue(value, name) === tag),
  );
  if (!intended) return findWrongTag(objects, value);
  return others.length === 0 ? options[objects.indexOf(intended)] : undefined;
}

function findWrongTag(
  objects: readonly ObjectSchema[],
  value: Readonly<Record<string, unknown>>,
): Mismatch | undefined {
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
  const mismatch = { schema: expected, value: getOwnValue(value, name) };
  return { schema: objects[0]!, value, part: { step: name, mismatch } };
}

function getTags({ properties }: ObjectSchema) {
  return properties.flatMap(({ name, optional, schema }) =>
    schema.kind === 'literal' && !optional ? [{ name, value: schema.value }] : [],
  );
}

function getOwnValue(value: Readonly<Record<string, unknown>>, name: string): unknown {
  return Object.hasOwn(value, name) ? value[name] : undefined;
}

/** Longer descriptions and keys are not readable at a glance. */
const MAX_DESCRIPTION_LENGTH = 160;

function describeSegment(schema: Schema, step: string | number): string {
  const { kind } = schema;
  if (typeof step === 'string')
    return kind === 'object' && schema.properties.some(({ name }) => name === step)
      ? `.${step}`
      : `[${JSON.stringify(step.slice(0, MAX_DESCRIPTION_LENGTH))}]`;
  if (kind === 'map') return `[entry ${step >> 1}].${step % 2 === 0 ? 'key' : 'value'}`;
  return kind === 'set' ? `[element ${step}]` : `[${step}]`;
}

/** For a union, lists the properties of object types if the result is short. */
function describeExpected({ schema, value }: Mismatch): string {
  if (schema.kind === 'tuple' && Array.isArray(value)) return `a tuple of at most ${schema.elements.length}`;
  const message = describeExpectedType(schema);
  if (schema.kind !== 'union' || !isPlainObject(value) || !message.includes('an object')) return message;
  const shapes = describeSchema(schema);
  return shapes.length > MAX_DESCRIPTION_LENGTH ? message : shapes;
}

/** Describes a value in a message: its type, never its content. */
function describeValue(value: unknown): string {
  if (value === null) return 'null';
  if (Number.isNaN(value)) return 'NaN';
  if (value instanceof Date && Number.isNaN(value.getTime())) return 'an invalid Date';
  if (isSecret(value)) return 'a Secret';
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
