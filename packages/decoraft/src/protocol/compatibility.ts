import {
  type ConcreteSchema,
  getLiteralKind,
  getUnionOptions,
  type NamedTypes,
  type Operation,
  type OperationKind,
  type ParameterSchema,
  type Schema,
  type ServiceMethodKind,
  type SourceSchema,
} from './schema.js';
import { takesEntityKey } from './entities.js';
import { argumentsSchema, describeExpectedType, describeSchema } from './schema-text.js';

type ObjectShape = ConcreteSchema & { readonly kind: 'object' };

/**
 * Finds the option that corresponds to an option of the other union, to explain their difference. Must be
 * unambiguous.
 */
function findClosestOption(
  shape: ConcreteSchema,
  options: readonly ConcreteSchema[],
  types: { readonly older: NamedTypes; readonly newer: NamedTypes },
): ConcreteSchema | undefined {
  const candidates = options.filter((option) => {
    if (shape.kind === 'object' && option.kind === 'object') return !areDistinguishable(shape, option, types);
    return isContainer(shape) && getGroup(shape) === getGroup(option);
  });
  return candidates.length === 1 ? candidates[0] : undefined;
}

/** Whether a property distinguishes two object types: it only has literals in both, and none in common. */
function areDistinguishable(
  older: ObjectShape,
  newer: ObjectShape,
  types: { readonly older: NamedTypes; readonly newer: NamedTypes },
): boolean {
  return older.properties.some(({ name, schema }) => {
    const other = newer.properties.find((property) => property.name === name);
    const left = findLiterals(schema, types.older);
    const right = other && findLiterals(other.schema, types.newer);
    return left && right ? left.every((value) => !right.includes(value)) : false;
  });
}

function findLiterals(schema: Schema, types: NamedTypes): readonly unknown[] | undefined {
  const values: unknown[] = [];
  for (const option of getUnionOptions(schema, types)) {
    if (option.kind !== 'literal') return undefined;
    values.push(option.value);
  }
  return values;
}

function isContainer({ kind }: ConcreteSchema): boolean {
  return kind === 'array' || kind === 'tuple' || kind === 'record' || kind === 'map' || kind === 'set';
}

function getGroup({ kind }: ConcreteSchema): string {
  return kind === 'tuple' ? 'array' : kind;
}

/** Why a value of the older type may not match the newer one. */
export interface SchemaDifference {
  /** Path within the value: `.entries[].key`. Empty for the value itself. */
  readonly path: string;
  /** Describes the difference: `a number before, a string now`. */
  readonly message: string;
}

/** Names of the two sides in messages. */
export interface ComparisonLabels {
  readonly older: string;
  readonly newer: string;
}

/** Two schemas that must be compatible for their containers to be compatible. */
interface SchemaPair {
  readonly path: string;
  readonly older: Schema;
  readonly newer: Schema;
}

/**
 * Result of comparing two schemas without their parts: the differences found, and the parts that must be
 * compatible.
 */
interface SchemaComparison {
  readonly problems: readonly SchemaDifference[];
  readonly parts: readonly SchemaPair[];
}

/** A property or a tuple element. */
interface Member {
  readonly schema: Schema;
  readonly optional: boolean;
}

type TupleShape = ConcreteSchema & { readonly kind: 'tuple' };

const VOID = { kind: 'void' } as const satisfies Schema;
/** Stands for a missing property or tuple element. */
const ABSENT: Member = { schema: VOID, optional: true };
const FITS: SchemaComparison = { problems: [], parts: [] };

/** Compares two schemas that are not unions, without their parts. */
class SchemaComparer {
  readonly #sides: ComparisonLabels;
  readonly #acceptsUndefined: (newer: Schema) => boolean;
  /**
   * Optional schemas combined with `undefined`. Cached, so that repeated pairs are recognized by identity.
   */
  readonly #optional = new Map<Schema, Schema>();

  constructor(sides: ComparisonLabels, acceptsUndefined: (newer: Schema) => boolean) {
    this.#sides = sides;
    this.#acceptsUndefined = acceptsUndefined;
  }

  compare(older: ConcreteSchema, newer: ConcreteSchema, path: string): SchemaComparison {
    if (newer.kind === 'unknown') return FITS;
    if (older.kind === 'literal') return this.#compareLiteral(older, newer, path);
    const left = toTuple(older);
    const right = toTuple(newer);
    if (left && right) return this.#compareTuples(left, right, path);
    if (older.kind === 'object') return this.#compareObject(older, newer, path);
    if (older.kind === 'record') return this.#compareRecord(older, newer, path);
    if (older.kind === 'set' && newer.kind === 'set') {
      return {
        problems: [],
        parts: [{ path: `${path}[element]`, older: older.element, newer: newer.element }],
      };
    }
    if (older.kind === 'map' && newer.kind === 'map') {
      const keys = { path: `${path}[key]`, older: older.key, newer: newer.key };
      return {
        problems: [],
        parts: [keys, { path: `${path}[value]`, older: older.value, newer: newer.value }],
      };
    }
    return older.kind === newer.kind ? FITS : this.#changed(older, newer, path);
  }

  #compareLiteral(
    older: ConcreteSchema & { readonly kind: 'literal' },
    newer: ConcreteSchema,
    path: string,
  ): SchemaComparison {
    const fits =
      newer.kind === 'literal' ? newer.value === older.value : newer.kind === getLiteralKind(older);
    return fits ? FITS : this.#changed(older, newer, path);
  }

  #compareObject(
    older: ConcreteSchema & { readonly kind: 'object' },
    newer: ConcreteSchema,
    path: string,
  ): SchemaComparison {
    if (newer.kind === 'record') {
      const parts = older.properties.map((property) => ({
        path: `${path}.${property.name}`,
        older: this.#getSchema(property),
        newer: newer.value,
      }));
      return { problems: [], parts };
    }
    if (newer.kind !== 'object') return this.#changed(older, newer, path);
    const members = new Map(older.properties.map((property) => [property.name, property]));
    return mergeComparisons(
      newer.properties.map((property) =>
        this.#compareMembers(members.get(property.name) ?? ABSENT, property, `${path}.${property.name}`),
      ),
    );
  }

  #compareRecord(
    older: ConcreteSchema & { readonly kind: 'record' },
    newer: ConcreteSchema,
    path: string,
  ): SchemaComparison {
    if (newer.kind === 'record') {
      return { problems: [], parts: [{ path: `${path}[value]`, older: older.value, newer: newer.value }] };
    }
    if (newer.kind !== 'object') return this.#changed(older, newer, path);
    const member: Member = { schema: older.value, optional: true };
    return mergeComparisons(
      newer.properties.map((property) => this.#compareMembers(member, property, `${path}.${property.name}`)),
    );
  }

  #compareTuples(older: TupleShape, newer: TupleShape, path: string): SchemaComparison {
    const places = Array.from({ length: Math.max(older.elements.length, newer.elements.length) }, (_, at) => {
      const left = older.elements[at] ?? (older.rest && { schema: older.rest, optional: true });
      const right = newer.elements[at] ?? (newer.rest && { schema: newer.rest, optional: false });
      return right
        ? this.#compareMembers(left ?? ABSENT, right, `${path}[${at}]`)
        : this.#problem(`${path}[${at}]`, 'present', 'not accepted');
    });
    if (!older.rest) return mergeComparisons(places);
    const rest = newer.rest
      ? { problems: [], parts: [{ path: `${path}[]`, older: older.rest, newer: newer.rest }] }
      : this.#problem(`${path}[]`, 'any number', `at most ${newer.elements.length}`);
    return mergeComparisons([...places, rest]);
  }

  #compareMembers(older: Member, newer: Member, path: string): SchemaComparison {
    if (!older.optional || newer.optional || this.#acceptsUndefined(newer.schema)) {
      const parts = [{ path, older: this.#getSchema(older), newer: this.#getSchema(newer) }];
      return { problems: [], parts };
    }
    const { problems } = this.#problem(path, older === ABSENT ? 'absent' : 'optional', 'required');
    return { problems, parts: older === ABSENT ? [] : [{ path, older: older.schema, newer: newer.schema }] };
  }

  #getSchema({ schema, optional }: Member): Schema {
    if (!optional) return schema;
    const known = this.#optional.get(schema);
    if (known) return known;
    const combined: Schema = { kind: 'union', options: [schema, VOID] };
    this.#optional.set(schema, combined);
    return combined;
  }

  #changed(older: ConcreteSchema, newer: ConcreteSchema, path: string): SchemaComparison {
    return this.#problem(path, describeExpectedType(older), describeExpectedType(newer));
  }

  #problem(path: string, older: string, newer: string): SchemaComparison {
    return { problems: [createSchemaDifference(path, older, newer, this.#sides)], parts: [] };
  }
}

function createSchemaDifference(
  path: string,
  older: string,
  newer: string,
  sides: ComparisonLabels,
): SchemaDifference {
  return { path, message: `${older} ${sides.older}, ${newer} ${sides.newer}` };
}

/** Converts an array to a tuple that only has a rest element. */
function toTuple(shape: ConcreteSchema): TupleShape | undefined {
  if (shape.kind === 'array') return { kind: 'tuple', elements: [], rest: shape.element };
  return shape.kind === 'tuple' ? shape : undefined;
}

function mergeComparisons(all: readonly SchemaComparison[]): SchemaComparison {
  return { problems: all.flatMap(({ problems }) => problems), parts: all.flatMap(({ parts }) => parts) };
}

/** A schema with the types that it refers to. */
export interface TypedSchema {
  readonly schema: Schema;
  readonly types: NamedTypes;
}

const BEFORE_AND_NOW: ComparisonLabels = { older: 'before', newer: 'now' };
const TRUE_AND_FALSE: readonly ConcreteSchema[] = [
  { kind: 'literal', value: false },
  { kind: 'literal', value: true },
];
/**
 * Number of properties by whose options an object is split, to match the parts with several options of a
 * union.
 */
const MAX_SPLITS = 2;

/**
 * Finds the reasons why a value of `older` may not match `newer`, as `checkValue` would decide. Empty if all
 * values match. Properties that `older` does not name count as absent.
 *
 * Never misses a difference. May report one that does not exist if some values of a type match one option of
 * a union and the rest match another: this is only detected for objects, and for at most two of their
 * properties.
 *
 * @param sides Names of `older` and `newer` in messages. Default: `before` and `now`.
 */
export function findSchemaDifferences(
  older: TypedSchema,
  newer: TypedSchema,
  sides: ComparisonLabels = BEFORE_AND_NOW,
): readonly SchemaDifference[] {
  const comparison = new Comparison(older.types, newer.types, sides);
  const isFit = comparison.fits(older.schema, newer.schema);
  return isFit ? [] : comparison.explain({ path: '', older: older.schema, newer: newer.schema });
}

/** Formats a difference: `.ttl: optional before, required now`. */
export function describeDifference({ path, message }: SchemaDifference): string {
  return path === '' ? message : `${path}: ${message}`;
}

class Comparison {
  readonly #olderTypes: NamedTypes;
  readonly #newerTypes: NamedTypes;
  readonly #sides: ComparisonLabels;
  readonly #comparer: SchemaComparer;
  readonly #numbers = new Map<Schema, number>();
  /** Pairs assumed to be compatible until disproved. This is how recursive types terminate (coinduction). */
  readonly #assumed = new Set<string>();
  readonly #refuted = new Set<string>();
  readonly #explained = new Set<string>();

  constructor(olderTypes: NamedTypes, newerTypes: NamedTypes, sides: ComparisonLabels) {
    this.#olderTypes = olderTypes;
    this.#newerTypes = newerTypes;
    this.#sides = sides;
    this.#comparer = new SchemaComparer(sides, (newer) =>
      getUnionOptions(newer, newerTypes).some(({ kind }) => kind === 'void' || kind === 'unknown'),
    );
  }

  fits(older: Schema, newer: Schema): boolean {
    const pair = this.#getPair(older, newer);
    if (this.#assumed.has(pair)) return true;
    if (this.#refuted.has(pair)) return false;
    const known = this.#assumed.size;
    this.#assumed.add(pair);
    const options = getUnionOptions(newer, this.#newerTypes);
    if (this.#getShapes(older, options).every((shape) => this.#fitsOneOption(shape, options))) return true;
    // Pairs added since then may depend on this one.
    for (const assumed of [...this.#assumed].slice(known)) this.#assumed.delete(assumed);
    this.#refuted.add(pair);
    return false;
  }

  /** Explains why a pair is incompatible. Each pair is only explained once, at its first occurrence. */
  explain({ path, older, newer }: SchemaPair): readonly SchemaDifference[] {
    const pair = this.#getPair(older, newer);
    if (this.#explained.has(pair)) return [];
    this.#explained.add(pair);
    const options = getUnionOptions(newer, this.#newerTypes);
    const shapes = this.#getShapes(older, options);
    return shapes
      .filter((shape) => !this.#fitsOneOption(shape, options))
      .flatMap((shape) => {
        const closest = this.#findNearest(shape, shapes, options);
        if (closest) return this.#explainShapes(shape, closest, path);
        if (shapes.length > 1 || shape.kind === 'object') return [this.#createMissingOption(shape, path)];
        return [
          createSchemaDifference(
            path,
            describeExpectedType(shape),
            describeExpectedType({ kind: 'union', options }),
            this.#sides,
          ),
        ];
      });
  }

  #explainShapes(older: ConcreteSchema, newer: ConcreteSchema, path: string): readonly SchemaDifference[] {
    const { problems, parts } = this.#comparer.compare(older, newer, path);
    const wrong = parts.filter((part) => !this.fits(part.older, part.newer));
    return [...problems, ...wrong.flatMap((part) => this.explain(part))];
  }

  /** Finds the option to compare a shape with, to explain the difference. */
  #findNearest(
    shape: ConcreteSchema,
    shapes: readonly ConcreteSchema[],
    options: readonly ConcreteSchema[],
  ): ConcreteSchema | undefined {
    if (shapes.length === 1 && options.length === 1) return options[0];
    return findClosestOption(shape, options, { older: this.#olderTypes, newer: this.#newerTypes });
  }

  #createMissingOption(shape: ConcreteSchema, path: string): SchemaDifference {
    return {
      path,
      message: `may be ${describeSchema(shape)} ${this.#sides.older}, not ${this.#sides.newer}`,
    };
  }

  /**
   * Options of the older side. Splits `boolean` into `true` and `false` if the newer side may only accept one
   * of them.
   */
  #getShapes(older: Schema, options: readonly ConcreteSchema[]): readonly ConcreteSchema[] {
    const shapes = getUnionOptions(older, this.#olderTypes);
    if (options.length < 2 || options.some(({ kind }) => kind === 'boolean')) return shapes;
    return shapes.flatMap((shape) => (shape.kind === 'boolean' ? TRUE_AND_FALSE : [shape]));
  }

  #fitsOneOption(shape: ConcreteSchema, options: readonly ConcreteSchema[], splits = MAX_SPLITS): boolean {
    if (options.some((option) => this.#fitsShape(shape, option))) return true;
    if (shape.kind !== 'object' || options.length < 2 || splits === 0) return false;
    return this.#getVariants(shape).some((variants) =>
      variants.every((variant) => this.#fitsOneOption(variant, options, splits - 1)),
    );
  }

  #fitsShape(older: ConcreteSchema, newer: ConcreteSchema): boolean {
    const { problems, parts } = this.#comparer.compare(older, newer, '');
    return problems.length === 0 && parts.every((part) => this.fits(part.older, part.newer));
  }

  /** For each property with several options, splits the object into one variant per option. */
  #getVariants(shape: ConcreteSchema & { readonly kind: 'object' }): readonly (readonly ConcreteSchema[])[] {
    return shape.properties.flatMap((property) => {
      const options = getUnionOptions(property.schema, this.#olderTypes).flatMap((option) =>
        option.kind === 'boolean' ? TRUE_AND_FALSE : [option],
      );
      const values = property.optional ? [...options, VOID] : options;
      return values.length < 2 ? [] : [values.map((value) => withProperty(shape, property.name, value))];
    });
  }

  #getPair(older: Schema, newer: Schema): string {
    return `${this.#getNumber(older)}:${this.#getNumber(newer)}`;
  }

  #getNumber(schema: Schema): number {
    const number = this.#numbers.get(schema) ?? this.#numbers.size;
    this.#numbers.set(schema, number);
    return number;
  }
}

function withProperty(
  shape: ConcreteSchema & { readonly kind: 'object' },
  name: string,
  schema: Schema,
): ConcreteSchema & { readonly kind: 'object' } {
  const others = shape.properties.filter((property) => property.name !== name);
  return { kind: 'object', properties: [...others, { name, schema, optional: false }] };
}

/** The types of an operation's or service method's arguments and result. */
export interface CallSignature extends Pick<Operation, 'parameters' | 'rest' | 'result'> {
  readonly kind: OperationKind | ServiceMethodKind;
  readonly source?: SourceSchema;
}

/** An operation and the types that it refers to. */
export interface TypedOperation<Shape = CallSignature> {
  readonly operation: Shape;
  readonly types: NamedTypes;
}

const CALLER_TO_SERVER: ComparisonLabels = { older: 'in the client', newer: 'on the node' };
const SERVER_TO_CALLER: ComparisonLabels = { older: 'on the node', newer: 'in the client' };

/**
 * Finds the reasons why calls of `caller` may fail on `server`: arguments that do not match there, results
 * that do not match here, or another kind of operation. Empty if they are compatible.
 */
export function findCallDifferences(
  caller: TypedOperation,
  server: TypedOperation,
): readonly SchemaDifference[] {
  const kinds =
    caller.operation.kind === server.operation.kind
      ? []
      : [
          createSchemaDifference(
            '',
            KIND_DESCRIPTIONS[caller.operation.kind],
            KIND_DESCRIPTIONS[server.operation.kind],
            CALLER_TO_SERVER,
          ),
        ];
  return [
    ...kinds,
    ...findArgumentDifferences(caller, server, CALLER_TO_SERVER),
    ...findSourceDifferences(caller, server),
    ...findResultDifferences(server, caller, SERVER_TO_CALLER),
  ];
}

const KIND_DESCRIPTIONS = {
  cmd: 'a command',
  qry: 'a query',
  sub: 'an event',
  unary: 'a unary call',
  stream: 'a stream',
  'client-stream': 'a call with a request stream',
  'bidirectional-stream': 'a bidirectional stream',
} as const;

/** Compares the items that the caller sends. */
function findSourceDifferences(caller: TypedOperation, server: TypedOperation): readonly SchemaDifference[] {
  const [older, newer] = [caller.operation.source, server.operation.source];
  if (!older || !newer) return [];
  return findSchemaDifferences(
    { schema: older.item, types: caller.types },
    { schema: newer.item, types: server.types },
    CALLER_TO_SERVER,
  ).map(({ path, message }) => ({ path: `items of ${older.name}${path}`, message }));
}

/**
 * Finds the reasons why arguments of `older` may not match `newer`, by position. Paths start with
 * `argument 2 (value)`, with the parameter names of `older` if it has them.
 */
export function findArgumentDifferences(
  older: TypedOperation<Pick<Operation, 'parameters' | 'rest'>>,
  newer: TypedOperation<Pick<Operation, 'parameters' | 'rest'>>,
  sides?: ComparisonLabels,
): readonly SchemaDifference[] {
  if (takesEntityKey(older.operation) !== takesEntityKey(newer.operation)) {
    const message =
      'one side has entities, the other a single machine; `entities(Class)` needs `Client.entities(…)`, and a name of its own';
    return [{ path: '', message }];
  }
  const found = findSchemaDifferences(
    { schema: argumentsSchema(older.operation), types: older.types },
    { schema: argumentsSchema(newer.operation), types: newer.types },
    sides,
  );
  const parameterAt = (at: number): ParameterSchema | undefined =>
    older.operation.parameters[at] ?? newer.operation.parameters[at];
  const rest = older.operation.rest ?? newer.operation.rest;
  return found.map(({ path, message }) => {
    const [, position = '', inner = ''] = /^\[(\d*)\](.*)$/su.exec(path) ?? [];
    const parameter = position === '' ? rest : parameterAt(Number(position));
    const place = position === '' ? 'additional arguments' : `argument ${Number(position) + 1}`;
    return { path: `${place}${parameter ? ` (${parameter.name}${inner})` : inner}`, message };
  });
}

/**
 * Finds the reasons why results or events of `older` may not match `newer`. Paths start with `result` or
 * `event`.
 */
export function findResultDifferences(
  older: TypedOperation<Pick<CallSignature, 'kind' | 'result'>>,
  newer: TypedOperation<Pick<CallSignature, 'kind' | 'result'>>,
  sides?: ComparisonLabels,
): readonly SchemaDifference[] {
  const found = findSchemaDifferences(
    { schema: older.operation.result, types: older.types },
    { schema: newer.operation.result, types: newer.types },
    sides,
  );
  const place = newer.operation.kind === 'sub' ? 'event' : 'result';
  return found.map(({ path, message }) => ({ path: `${place}${path}`, message }));
}
