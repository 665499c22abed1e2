import {
  type ConcreteSchema,
  getBaseKind,
  getUnionOptions,
  type IndexSchema,
  type NamedTypes,
  type ObjectSchema,
  type Operation,
  type OperationKind,
  type ParameterSchema,
  type Schema,
  type ServiceMethodKind,
  type SourceSchema,
  type TupleSchema,
} from './schema.js';
import { matchesSchema } from './check-arguments.js';
import { takesEntityKey } from './entities.js';
import {
  getPropertySchemas,
  getSchemaParts,
  orUndefined,
  selectsName,
  toObjectSchema,
} from './schema-parts.js';
import { argumentsSchema, describeExpectedType, describeSchema } from './schema-text.js';
import { fitsTemplate } from './templates.js';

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
  older: ObjectSchema,
  newer: ObjectSchema,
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

export interface ComparisonOptions extends ComparisonLabels {
  /** Whether it is a difference that the newer type lacks a property. By default, a value may lose that property. */
  readonly keepsProperties?: boolean;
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

const VOID = { kind: 'void' } as const satisfies Schema;
/** Stands for a missing property or tuple element. */
const ABSENT: Member = { schema: VOID, optional: true };
const FITS: SchemaComparison = { problems: [], parts: [] };

/** Compares two schemas that are not unions, without their parts. */
class SchemaComparer {
  readonly #sides: ComparisonOptions;
  readonly #acceptsUndefined: (newer: Schema) => boolean;

  constructor(sides: ComparisonOptions, acceptsUndefined: (newer: Schema) => boolean) {
    this.#sides = sides;
    this.#acceptsUndefined = acceptsUndefined;
  }

  compare(older: ConcreteSchema, newer: ConcreteSchema, path: string): SchemaComparison {
    if (newer.kind === 'unknown') return FITS;
    const left = toTuple(older);
    const right = toTuple(newer);
    if (left && right) return this.#compareTuples(left, right, path);
    const from = toObjectSchema(older);
    const to = toObjectSchema(newer);
    if (from && to) return this.#compareObjects(from, to, path);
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
    return fitsLeaf(older, newer) ? FITS : this.#changed(older, newer, path);
  }

  #compareObjects(older: ObjectSchema, newer: ObjectSchema, path: string): SchemaComparison {
    const members = new Map(older.properties.map((property) => [property.name, property]));
    const findIndexed = (name: string): Member => {
      const [schema] = getPropertySchemas(older, name);
      return schema ? { schema, optional: true } : ABSENT;
    };
    const properties = newer.properties.map((property) =>
      this.#compareMembers(
        members.get(property.name) ?? findIndexed(property.name),
        property,
        `${path}.${property.name}`,
      ),
    );
    if (this.#sides.keepsProperties) properties.push(...this.#findDropped(older, newer, path));
    const { indexes } = newer;
    if (!indexes) return mergeComparisons(properties);
    const lost = (older.indexes ?? [])
      .filter((index) => !findTwin(index, newer) && indexes.every(({ key }) => key.kind !== 'string'))
      .map(({ key }) =>
        this.#problem(`${path}[key]`, describeExpectedType(key), describeExpectedType(indexes[0]!.key)),
      );
    const parts = indexes.flatMap((index) => pairWithIndex(older, newer, index, path));
    return mergeComparisons([...properties, ...lost, { problems: [], parts }]);
  }

  #findDropped(older: ObjectSchema, newer: ObjectSchema, path: string): readonly SchemaComparison[] {
    const steps = older.properties
      .filter(({ name, schema }) => schema.kind !== 'void' && getPropertySchemas(newer, name).length === 0)
      .map(({ name }) => `.${name}`);
    if (older.indexes && !newer.indexes) steps.push('[key]');
    return steps.map((step) => this.#problem(path + step, 'present', 'not accepted'));
  }

  /** With elements after a rest, positions only correspond if the layout is the same. */
  #compareTrailing(older: TupleSchema, newer: TupleSchema, path: string): SchemaComparison {
    const isArray = newer.elements.length === 0 && newer.rest && !newer.trailing;
    const isSame =
      older.elements.length === newer.elements.length && older.trailing?.length === newer.trailing?.length;
    if (!isArray && !isSame) return this.#problem(path, describeSchema(older), describeSchema(newer));
    const targets = getSchemaParts(newer);
    const parts = getSchemaParts(older).map((part, at) => ({
      path: `${path}[]`,
      older: part,
      newer: targets[isArray ? 0 : at]!,
    }));
    return { problems: [], parts };
  }

  #compareTuples(older: TupleSchema, newer: TupleSchema, path: string): SchemaComparison {
    if (older.trailing || newer.trailing) return this.#compareTrailing(older, newer, path);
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
      const parts = [{ path, older: getSchema(older), newer: getSchema(newer) }];
      return { problems: [], parts };
    }
    const { problems } = this.#problem(path, older === ABSENT ? 'absent' : 'optional', 'required');
    return { problems, parts: older === ABSENT ? [] : [{ path, older: older.schema, newer: newer.schema }] };
  }

  #changed(older: ConcreteSchema, newer: ConcreteSchema, path: string): SchemaComparison {
    return this.#problem(path, describeExpectedType(older), describeExpectedType(newer));
  }

  #problem(path: string, older: string, newer: string): SchemaComparison {
    return { problems: [createSchemaDifference(path, older, newer, this.#sides)], parts: [] };
  }
}

const getSchema = ({ optional, schema }: Member): Schema => (optional ? orUndefined(schema) : schema);

function fitsLeaf(older: ConcreteSchema, newer: ConcreteSchema): boolean {
  if (older.kind === 'literal') return matchesSchema(newer, {}, older.value);
  if (newer.kind === 'template') return older.kind === 'template' && fitsTemplate(older, newer);
  return getBaseKind(older) === newer.kind;
}

/** Returns the index signature with the same key. */
function findTwin({ key }: IndexSchema, { indexes }: ObjectSchema): IndexSchema | undefined {
  return indexes?.find((index) => describeSchema(index.key) === describeSchema(key));
}

/** Pairs an index signature of `newer` with all older members to which it may apply. */
function pairWithIndex(
  older: ObjectSchema,
  newer: ObjectSchema,
  index: IndexSchema,
  path: string,
): readonly SchemaPair[] {
  const toPair = ({ value }: IndexSchema) => ({ path: `${path}[value]`, older: value, newer: index.value });
  const twin = findTwin(index, older);
  const isForAll = index.key.kind === 'string';
  if (twin && !isForAll) return [toPair(twin)];
  const applies = (name: string): boolean =>
    isForAll
      ? !newer.properties.some((own) => own.name === name) &&
        !newer.indexes!.some((own) => selectsName(own, name))
      : selectsName(index, name);
  return [
    ...older.properties
      .filter(({ name }) => applies(name))
      .map((property) => ({
        path: `${path}.${property.name}`,
        older: getSchema(property),
        newer: index.value,
      })),
    ...(older.indexes ?? [])
      .filter((other) => !isForAll || other === twin || !findTwin(other, newer))
      .map(toPair),
  ];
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
function toTuple(shape: ConcreteSchema): TupleSchema | undefined {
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
/** A chain of named types may be longer than the stack allows. */
const MAX_DEPTH = 200;

/**
 * Finds the reasons why a value of `older` may not match `newer`, as `checkValue` would decide. Empty if all
 * values match. Properties that no option of `older` names count as absent.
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
  sides: ComparisonOptions = BEFORE_AND_NOW,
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
  readonly #sides: ComparisonOptions;
  readonly #comparer: SchemaComparer;
  readonly #numbers = new Map<Schema, number>();
  /** Pairs assumed to be compatible until disproved. This is how recursive types terminate (coinduction). */
  readonly #assumed = new Set<string>();
  /** The same, as a stack. */
  readonly #trail: string[] = [];
  /** Pairs beyond `MAX_DEPTH`, which count as compatible until they have been compared. */
  readonly #postponed: (readonly [older: Schema, newer: Schema])[] = [];
  #depth = 0;
  readonly #shapes = new Map<Schema, readonly ConcreteSchema[]>();
  readonly #options = new Map<Schema, readonly ConcreteSchema[]>();
  readonly #refuted = new Set<string>();
  readonly #explained = new Set<string>();

  constructor(olderTypes: NamedTypes, newerTypes: NamedTypes, sides: ComparisonOptions) {
    this.#olderTypes = olderTypes;
    this.#newerTypes = newerTypes;
    this.#sides = sides;
    this.#comparer = new SchemaComparer(sides, (newer) =>
      getUnionOptions(newer, newerTypes).some(({ kind }) => kind === 'void' || kind === 'unknown'),
    );
  }

  fits(older: Schema, newer: Schema): boolean {
    while (this.#mayFit(older, newer)) {
      let next;
      do next = this.#postponed.pop();
      while (next && this.#mayFit(...next));
      if (!next) return true;
      // The next round finds that pair refuted.
      this.#retract(0);
    }
    return false;
  }

  /** `false` is final. `true` depends on the postponed pairs. */
  #mayFit(older: Schema, newer: Schema): boolean {
    const pair = this.#getPair(older, newer);
    if (this.#assumed.has(pair)) return true;
    if (this.#refuted.has(pair)) return false;
    if (this.#depth === MAX_DEPTH) {
      this.#postponed.push([older, newer]);
      return true;
    }
    const known = this.#trail.push(pair) - 1;
    this.#assumed.add(pair);
    const options = this.#getOptions(newer);
    this.#depth++;
    const isFit = this.#getShapes(older, options).every((shape) => this.#fitsOneOption(shape, options));
    this.#depth--;
    if (isFit) return true;
    // Pairs added since then may depend on this one.
    this.#retract(known);
    this.#refuted.add(pair);
    return false;
  }

  #retract(kept: number): void {
    for (const pair of this.#trail.splice(kept)) this.#assumed.delete(pair);
  }

  /** Explains why a pair is incompatible. Each pair is only explained once, at its first occurrence. */
  explain({ path, older, newer }: SchemaPair): readonly SchemaDifference[] {
    const pair = this.#getPair(older, newer);
    if (this.#explained.has(pair)) return [];
    this.#explained.add(pair);
    if (path.length > MAX_DEPTH) return [{ path, message: 'a type within it differs' }];
    const options = this.#getOptions(newer);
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

  /** Options of the newer side. A union keeps a property that another of its options declares. */
  #getOptions(newer: Schema): readonly ConcreteSchema[] {
    const types = this.#newerTypes;
    if (!this.#sides.keepsProperties) return getUnionOptions(newer, types);
    const options = this.#options.get(newer) ?? addOverlaps(getUnionOptions(newer, types), types);
    this.#options.set(newer, options);
    return options;
  }

  /**
   * Options of the older side. Splits `boolean` into `true` and `false` if the newer side may only accept one
   * of them.
   */
  #getShapes(older: Schema, options: readonly ConcreteSchema[]): readonly ConcreteSchema[] {
    const shapes =
      this.#shapes.get(older) ?? addOverlaps(getUnionOptions(older, this.#olderTypes), this.#olderTypes);
    this.#shapes.set(older, shapes);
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
    return problems.length === 0 && parts.every((part) => this.#mayFit(part.older, part.newer));
  }

  /** For each property with several options, splits the object into one variant per option. */
  #getVariants(shape: ObjectSchema): readonly (readonly ConcreteSchema[])[] {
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

/** A value of one option may also have the properties of others: see `drop-undeclared.ts`. */
function addOverlaps(options: readonly ConcreteSchema[], types: NamedTypes): readonly ConcreteSchema[] {
  const objects = options.filter((option) => option.kind === 'object');
  return options.map((shape) => {
    if (shape.kind !== 'object' || objects.length < 2) return shape;
    const foreign = objects
      .filter((other) => !areDistinguishable(shape, other, { older: types, newer: types }))
      .flatMap(({ properties }) =>
        properties.filter(({ name }) => getPropertySchemas(shape, name).length === 0),
      );
    const added = Array.from(new Set(foreign.map(({ name }) => name)), (name) => {
      const schemas = foreign.filter((each) => each.name === name).map(({ schema }) => schema);
      return { name, optional: true, schema: { kind: 'union', options: schemas } as const };
    });
    return { ...shape, properties: [...shape.properties, ...added] };
  });
}

function withProperty(shape: ObjectSchema, name: string, schema: Schema): ObjectSchema {
  const others = shape.properties.filter((property) => property.name !== name);
  return { ...shape, properties: [...others, { name, schema, optional: false }] };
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
 *
 * @param keepsProperties Whether to report the properties of arguments and sent items that `server` lacks.
 */
export function findCallDifferences(
  caller: TypedOperation,
  server: TypedOperation,
  keepsProperties = true,
): readonly SchemaDifference[] {
  const toServer = { ...CALLER_TO_SERVER, keepsProperties };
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
    ...findArgumentDifferences(caller, server, toServer),
    ...findSourceDifferences(caller, server, toServer),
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
function findSourceDifferences(
  caller: TypedOperation,
  server: TypedOperation,
  sides: ComparisonOptions,
): readonly SchemaDifference[] {
  const older = caller.operation.source;
  const newer = server.operation.source;
  if (!older || !newer) return [];
  return findSchemaDifferences(
    { schema: older.item, types: caller.types },
    { schema: newer.item, types: server.types },
    sides,
  ).map(({ path, message }) => ({ path: `items of ${older.name}${path}`, message }));
}

/**
 * Finds the reasons why arguments of `older` may not match `newer`, by position. Paths start with
 * `argument 2 (value)`, with the parameter names of `older` if it has them.
 */
export function findArgumentDifferences(
  older: TypedOperation<Pick<Operation, 'parameters' | 'rest'>>,
  newer: TypedOperation<Pick<Operation, 'parameters' | 'rest'>>,
  sides?: ComparisonOptions,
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
