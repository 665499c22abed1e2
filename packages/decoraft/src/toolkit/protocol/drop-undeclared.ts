/**
 * Removes the properties that the compiler would report as excess in a literal. In a union, it allows the
 * properties of all options, unless a discriminant rules an option out: `{ email } | { phone }` keeps both, and
 * `{ kind: 'mail'; email } | { kind: 'call'; phone }` keeps one. So each part of a value has a list of schemas.
 */
import { type Match, Memo, SchemaMatcher } from './match-schema.js';
import {
  getUnionOptions,
  isPlainObject,
  type NamedTypes,
  type ObjectSchema,
  type PropertySchema,
  type Schema,
} from './schema.js';
import { getElementSchema, getPropertySchemas, toObjectSchema } from './schema-parts.js';

/** Tries to give a property the type that another option declares for it. */
type Convert = (value: unknown, schema: Schema) => unknown;

/**
 * Returns a copy without the undeclared properties at any depth, or `value` itself if it has none. Takes a time
 * that is proportional to its size.
 *
 * @param value Must match `schema`.
 */
export function dropUndeclared(
  schema: Schema,
  types: NamedTypes,
  value: unknown,
  convert?: Convert,
): unknown {
  const selection = new Selection(types, convert);
  const selected = selection.select([schema], value);
  return selection.hasChanged ? selected : value;
}

const LITERALS: ReadonlySet<Schema['kind']> = /* @__PURE__ */ new Set(['literal', 'boolean', 'null', 'void']);

class Selection extends SchemaMatcher {
  hasChanged = false;
  readonly #types: NamedTypes;
  readonly #convert: Convert | undefined;
  readonly #matches = new Memo<Match>();

  constructor(types: NamedTypes, convert: Convert | undefined) {
    super(types);
    this.#types = types;
    this.#convert = convert;
  }

  /** Each level of a recursive type compares its parts again. */
  override match(schema: Schema, value: unknown): Match {
    if (schema.kind !== 'reference' || typeof value !== 'object') return super.match(schema, value);
    return this.#matches.get(schema, value, () => super.match(schema, value));
  }

  /** @param schemas At least one of them matches. */
  select(schemas: readonly Schema[], value: unknown): unknown {
    if (typeof value !== 'object' || value === null) return value;
    const containers = schemas.map((schema) => this.getContainers(schema, value));
    if (!containers.every((each) => each !== undefined)) return value;
    const options = [...new Set(containers.flat())];
    const matching = options.length === 1 ? options : options.filter((option) => this.#fits(option, value));
    if (isPlainObject(value))
      return this.#selectProperties(
        toObjects(matching),
        toObjects(options.filter((each) => !matching.includes(each))),
        value,
      );
    return value instanceof Map
      ? this.#selectEntries(matching, value)
      : this.#selectElements(matching, value);
  }

  #fits(schema: Schema, value: unknown): boolean {
    return typeof this.match(schema, value) === 'number';
  }

  #selectEntries(matching: readonly Schema[], map: ReadonlyMap<unknown, unknown>): unknown {
    const maps = matching.filter((schema) => schema.kind === 'map');
    const keys = maps.map(({ key }) => key);
    const values = maps.map(({ value }) => value);
    return new Map(Array.from(map, ([key, value]) => [this.select(keys, key), this.select(values, value)]));
  }

  #selectElements(matching: readonly Schema[], collection: object): unknown {
    const common = matching.flatMap((schema) => ('element' in schema ? schema.element : []));
    const tuples = matching.filter((schema) => schema.kind === 'tuple');
    const selected = Array.from(collection as Iterable<unknown>).map((element, at, { length }) =>
      this.select([...common, ...tuples.map((tuple) => getElementSchema(tuple, at, length)!)], element),
    );
    return collection instanceof Set ? new Set(selected) : selected;
  }

  #selectProperties(
    matching: readonly ObjectSchema[],
    others: readonly ObjectSchema[],
    object: object,
  ): unknown {
    const properties = Object.entries(object).map(([name, value]) => ({
      name,
      value: value as unknown,
      own: getAll(matching, name),
    }));
    const declared = properties.filter(({ own }) => own.length > 0);
    // The compiler refuses a value that shares no property with the option that it matches.
    const isWeak = declared.length === 0 && matching.every(({ indexes }) => !indexes);
    let possible = isWeak && !this.#convert ? [] : others;
    for (const { name, value } of declared) {
      const agreeing = possible.filter((option) =>
        option.properties.every((each) => each.name !== name || this.#mayAgree(each.schema, value)),
      );
      if (agreeing.length < possible.length && this.#isDiscriminant(name, [...matching, ...others]))
        possible = agreeing;
    }
    return Object.fromEntries(
      properties.flatMap(({ name, own, value }) => {
        const schemas = [...own, ...getAll(possible, name)];
        const kept = own.length > 0 ? [value] : this.#admit(schemas, value);
        return kept.map((each) => [name, this.select(schemas, each)]);
      }),
    );
  }

  /** Whether a discriminant leaves an option possible. An object only has to be of the right kind. */
  #mayAgree(schema: Schema, value: unknown): boolean {
    if (value === undefined || this.getContainers(schema, value)?.length !== 0) return true;
    return this.#convert !== undefined && this.#fits(schema, this.#convert(value, schema));
  }

  /** Returns the value of a property that no matching option declares, if another option accepts it. */
  #admit(schemas: readonly Schema[], value: unknown): readonly unknown[] {
    if (schemas.some((schema) => value === undefined || this.#fits(schema, value))) return [value];
    this.hasChanged = true;
    for (const schema of this.#convert ? schemas : []) {
      const converted = this.#convert!(value, schema);
      if (this.#fits(schema, converted)) return [converted];
    }
    return [];
  }

  /** Whether several options name a property, and one allows only literals, or a template. */
  #isDiscriminant(name: string, options: readonly ObjectSchema[]): boolean {
    const named = options.flatMap(({ properties }) => properties.filter((each) => each.name === name));
    const isLiteral = ({ optional, schema }: PropertySchema): boolean =>
      (schema.kind === 'template' && !optional) ||
      getUnionOptions(schema, this.#types).every(({ kind }) => LITERALS.has(kind));
    return named.length > 1 && named.some(isLiteral);
  }
}

const toObjects = (schemas: readonly Schema[]) => schemas.flatMap((schema) => toObjectSchema(schema) ?? []);

const getAll = (options: readonly ObjectSchema[], name: string) =>
  options.flatMap((option) => getPropertySchemas(option, name));
