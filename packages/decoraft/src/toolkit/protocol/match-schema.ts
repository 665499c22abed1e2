/**
 * Compares values with schemas. Values may be hostile, so the time is proportional to their size: a recursive
 * union compares each part of a value once, and no text is built here.
 */
import { isSecret, unreachable } from '../base/index.js';
import { getNamedType, isPlainObject, type NamedTypes, type Schema } from './schema.js';
import { getPropertySchemas } from './schema-parts.js';
import { matchesTemplate } from './templates.js';

type SchemaOf<Kind extends Schema['kind']> = Extract<Schema, { readonly kind: Kind }>;
type Properties = Readonly<Record<string, unknown>>;

/** The reason why a value does not match its schema. */
export interface Mismatch {
  readonly schema: Schema;
  readonly value: unknown;
  /**
   * Set if a part of the value is at fault. `step` is a property, an index, or twice the position in a Map (+
   * 1: value).
   */
  readonly part?: { readonly step: string | number; readonly mismatch: Mismatch };
  /** For a union: the mismatches of the options that are the same kind of container as the value. */
  readonly options?: readonly Mismatch[];
}

/**
 * The number of properties that may be undeclared, at all depths of a matching value; or the reason why it does
 * not match. A union counts those that its closest option lacks.
 */
export type Match = number | Mismatch;

type ContainerKind = 'array' | 'object' | 'map' | 'set';

/** The options of a union, including those of nested unions. */
interface UnionOptions {
  readonly others: readonly Schema[];
  readonly containers: Readonly<Record<ContainerKind, readonly Schema[]>>;
  /** A property for which each object requires one literal, and the objects by that literal. */
  readonly tag:
    | { readonly name: string; readonly options: ReadonlyMap<unknown, readonly Schema[]> }
    | undefined;
}

const optionsByTable = new WeakMap<NamedTypes, WeakMap<Schema, UnionOptions>>();

/** Returns the options of a union. Any other schema is its own only option. The result is cached. */
export function getOptionsByKind(union: Schema, types: NamedTypes): UnionOptions {
  let byUnion = optionsByTable.get(types);
  if (!byUnion) optionsByTable.set(types, (byUnion = new WeakMap()));
  let options = byUnion.get(union);
  if (!options) byUnion.set(union, (options = sortOptions(flatten(union, types, new Set()))));
  return options;
}

/** Computes one result for each pair of a schema and a value. */
export class Memo<Result> {
  readonly #results = new Map<Schema, Map<unknown, Result>>();

  get(schema: Schema, value: unknown, compute: () => Result): Result {
    let results = this.#results.get(schema);
    if (!results) this.#results.set(schema, (results = new Map()));
    let result = results.get(value);
    if (result === undefined) results.set(value, (result = compute()));
    return result;
  }
}

/** Compares the values of one call. They must not change in the meantime. */
export class SchemaMatcher {
  readonly #types: NamedTypes;
  /**
   * Results of schemas that may compare a part several times. Without them, each level would double the time.
   */
  #known: Memo<Match> | undefined;
  readonly #takesNaN: boolean;

  constructor(types: NamedTypes, options?: { readonly takesNaN: boolean }) {
    this.#takesNaN = options?.takesNaN ?? false;
    this.#types = types;
  }

  match(schema: Schema, value: unknown): Match {
    switch (schema.kind) {
      case 'reference':
        return this.match(getNamedType(this.#types, schema.name), value);
      case 'union':
        return this.#matchUnion(schema, value);
      case 'array':
        return Array.isArray(value)
          ? this.#matchAll(schema, value, value, schema.element)
          : { schema, value };
      case 'set':
        return value instanceof Set
          ? this.#matchAll(schema, value, value, schema.element)
          : { schema, value };
      case 'tuple':
        return Array.isArray(value) ? this.#matchTuple(schema, value) : { schema, value };
      case 'map':
        return value instanceof Map ? this.#matchMap(schema, value) : { schema, value };
      case 'record':
        return isPlainObject(value) ? this.#matchRecord(schema, value) : { schema, value };
      case 'object':
        return isPlainObject(value) ? this.#matchObject(schema, value) : { schema, value };
      default:
        return matchesLeaf(schema, value, this.#takesNaN) ? 0 : { schema, value };
    }
  }

  /**
   * Returns the options that are the same kind of container as `value`, and have its tag if any has; `undefined`
   * if it matches without its parts.
   */
  getContainers(schema: Schema, value: unknown): readonly Schema[] | undefined {
    const { containers, others, tag } = getOptionsByKind(schema, this.#types);
    for (const option of others) if (matchesLeaf(option, value, this.#takesNaN)) return undefined;
    const kind = getContainerKind(value);
    if (kind === 'object' && tag)
      return tag.options.get((value as Properties)[tag.name]) ?? containers.object;
    return kind ? containers[kind] : [];
  }

  #matchUnion(schema: SchemaOf<'union'>, value: unknown): Match {
    const candidates = this.getContainers(schema, value);
    if (!candidates) return 0;
    if (candidates.length < 2) return this.#matchBest(schema, candidates, value);
    return (this.#known ??= new Memo()).get(schema, value, () => this.#matchBest(schema, candidates, value));
  }

  #matchBest(schema: Schema, candidates: readonly Schema[], value: unknown): Match {
    let fewest = Infinity;
    let options: Mismatch[] | undefined;
    for (const candidate of candidates) {
      const match = this.match(candidate, value);
      if (match === 0) return 0;
      if (typeof match === 'number') fewest = Math.min(fewest, match);
      else (options ??= []).push(match);
    }
    return fewest < Infinity ? fewest : { schema, value, options: options ?? [] };
  }

  #matchAll(schema: Schema, value: unknown, parts: Iterable<unknown>, partSchema: Schema): Match {
    let undeclared = 0;
    let step = 0;
    for (const part of parts) {
      const mismatch = this.match(partSchema, part);
      if (typeof mismatch !== 'number') return { schema, value, part: { step, mismatch } };
      undeclared += mismatch;
      step++;
    }
    return undeclared;
  }

  #matchRecord(schema: SchemaOf<'record'>, value: Properties): Match {
    const match = this.#matchAll(schema, value, Object.values(value), schema.value);
    if (typeof match === 'number' || !match.part) return match;
    return { ...match, part: { ...match.part, step: Object.keys(value)[Number(match.part.step)]! } };
  }

  #matchMap(schema: SchemaOf<'map'>, value: ReadonlyMap<unknown, unknown>): Match {
    let undeclared = 0;
    let step = 0;
    for (const pair of value) {
      for (const part of pair) {
        const mismatch = this.match(step % 2 === 0 ? schema.key : schema.value, part);
        if (typeof mismatch !== 'number') return { schema, value, part: { step, mismatch } };
        undeclared += mismatch;
        step++;
      }
    }
    return undeclared;
  }

  #matchTuple(schema: SchemaOf<'tuple'>, value: readonly unknown[]): Match {
    const { elements, rest, trailing } = schema;
    if (value.length > elements.length && !rest) return { schema, value };
    const length = Math.max(elements.length + (trailing?.length ?? 0), value.length);
    let undeclared = 0;
    for (let step = 0; step < length; step++) {
      const element = elements[step];
      if (element?.optional && value[step] === undefined) continue;
      const mismatch = this.match(element?.schema ?? trailing?.at(step - length) ?? rest!, value[step]);
      if (typeof mismatch !== 'number') return { schema, value, part: { step, mismatch } };
      undeclared += mismatch;
    }
    return undeclared;
  }

  #matchObject(schema: SchemaOf<'object'>, value: Properties): Match {
    if (schema.indexes)
      return (this.#known ??= new Memo()).get(schema, value, () => this.#matchIndexed(schema, value));
    let undeclared = 0;
    for (const { name, optional, schema: partSchema } of schema.properties) {
      // Own properties only: an inherited `constructor` is not an argument.
      const isPresent = Object.prototype.propertyIsEnumerable.call(value, name);
      const part = isPresent ? value[name] : undefined;
      if (isPresent) undeclared--;
      if (part === undefined && optional) continue;
      const mismatch = this.match(partSchema, part);
      if (typeof mismatch !== 'number') return { schema, value, part: { step: name, mismatch } };
      undeclared += mismatch;
    }
    return undeclared + Object.keys(value).length;
  }

  #matchIndexed(schema: SchemaOf<'object'>, value: Properties): Match {
    const missing = schema.properties.filter(
      ({ name, optional }) => !optional && !Object.hasOwn(value, name),
    );
    let undeclared = 0;
    for (const [step, part] of [
      ...missing.map(({ name }) => [name, undefined] as const),
      ...Object.entries(value),
    ]) {
      const partSchemas = getPropertySchemas(schema, step);
      if (partSchemas.length === 0) undeclared++;
      for (const partSchema of partSchemas) {
        const mismatch = this.match(partSchema, part);
        if (typeof mismatch !== 'number') return { schema, value, part: { step, mismatch } };
        undeclared += mismatch;
      }
    }
    return undeclared;
  }
}

/** Without `takesNaN`, `NaN` and invalid Dates match nothing but `unknown`. False for schemas with parts. */
function matchesLeaf(schema: Schema, value: unknown, takesNaN: boolean): boolean {
  switch (schema.kind) {
    case 'unknown':
      return true;
    case 'void':
      return value === undefined;
    case 'null':
      return value === null;
    case 'number':
      return typeof value === 'number' && (takesNaN || !Number.isNaN(value));
    case 'boolean':
    case 'bigint':
    case 'string':
      return typeof value === schema.kind;
    case 'date':
      return value instanceof Date && (takesNaN || !Number.isNaN(value.getTime()));
    case 'secret':
      return isSecret(value);
    case 'bytes':
      return value instanceof Uint8Array;
    case 'literal':
      return value === schema.value;
    case 'template':
      return typeof value === 'string' && matchesTemplate(schema, value);
    case 'array':
    case 'tuple':
    case 'record':
    case 'object':
    case 'map':
    case 'set':
    case 'union':
    case 'reference':
      return false;
    default:
      return unreachable(schema);
  }
}

function getContainerKind(value: unknown): ContainerKind | undefined {
  if (Array.isArray(value)) return 'array';
  if (isPlainObject(value)) return 'object';
  if (value instanceof Map) return 'map';
  return value instanceof Set ? 'set' : undefined;
}

/** Expands unions and references. A type that only refers to itself has no options. */
function flatten(schema: Schema, types: NamedTypes, seen: Set<string>): readonly Schema[] {
  if (schema.kind === 'union') return schema.options.flatMap((option) => flatten(option, types, seen));
  if (schema.kind !== 'reference') return [schema];
  if (seen.has(schema.name)) return [];
  return flatten(getNamedType(types, schema.name), types, seen.add(schema.name));
}

function sortOptions(all: readonly Schema[]): UnionOptions {
  const select = (...kinds: readonly Schema['kind'][]) => all.filter(({ kind }) => kinds.includes(kind));
  const containers = {
    array: select('array', 'tuple'),
    object: select('object', 'record'),
    map: select('map'),
    set: select('set'),
  };
  const withParts = new Set(Object.values(containers).flat());
  return {
    containers,
    others: all.filter((option) => !withParts.has(option)),
    tag: findTag(containers.object),
  };
}

function findTag(objects: readonly Schema[]): UnionOptions['tag'] {
  const literals = objects.map((object) => new Map(listLiterals(object)));
  const name = [...(literals[0]?.keys() ?? [])].find((each) => literals.every((own) => own.has(each)));
  if (name === undefined) return undefined;
  const options = new Map<unknown, readonly Schema[]>();
  for (const [at, own] of literals.entries())
    options.set(own.get(name), [...(options.get(own.get(name)) ?? []), objects[at]!]);
  return { name, options };
}

/** Returns the required properties that have one value, which JSON can express. */
function listLiterals(object: Schema): readonly (readonly [string, unknown])[] {
  return (object.kind === 'object' ? object.properties : []).flatMap(({ name, optional, schema }) =>
    schema.kind === 'literal' && typeof schema.value !== 'bigint' && !optional
      ? [[name, schema.value] as const]
      : [],
  );
}
