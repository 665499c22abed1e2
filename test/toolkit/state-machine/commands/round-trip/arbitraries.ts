import { Secret, unreachable } from 'decoraft/internal/base';
import type { PropertySchema, Schema } from 'decoraft/internal/protocol';
import * as fc from 'fast-check';
import type { Arbitrary } from 'fast-check';

type Types = Readonly<Record<string, Schema>>;

/** Collections are short: the tests are about the shape of values, not their size. */
const SIZE = 3;

/** Maximum nesting of named types. A type that requires more gets its minimum. */
const DEPTH = 3;

/** Generates values that match a schema. Values of recursive types are finite. */
export function getArbitrary(schema: Schema, types: Types): Arbitrary<unknown> {
  const values = new Values(types);
  return values.of(schema, Math.max(DEPTH, values.leastDepthOf(schema)));
}

/** Generates the arguments of a call. */
export function getArgumentsArbitrary(
  operation: { readonly parameters: readonly Place[]; readonly rest?: Place },
  types: Types,
): Arbitrary<unknown[]> {
  const of = (schema: Schema): Arbitrary<unknown> => getArbitrary(schema, types);
  return listOf(operation.parameters, operation.rest?.schema, of);
}

interface Place {
  readonly schema: Schema;
  readonly optional: boolean;
}

class Values {
  readonly #types: Types;
  readonly #known = new Map<string, Arbitrary<unknown>>();

  constructor(types: Types) {
    this.#types = types;
  }

  /** @param depth Maximum nesting of named types; at least what the schema requires. */
  of(schema: Schema, depth: number): Arbitrary<unknown> {
    const of = (inner: Schema): Arbitrary<unknown> => this.of(inner, depth);
    const size = (...inner: readonly Schema[]) => ({
      maxLength: inner.every((each) => this.leastDepthOf(each) <= depth) ? SIZE : 0,
    });
    switch (schema.kind) {
      case 'void':
        return fc.constant(undefined);
      case 'null':
        return fc.constant(null);
      case 'boolean':
        return fc.boolean();
      case 'number':
        return fc.oneof(
          fc.integer(),
          fc.double({ noNaN: true }),
          fc.constantFrom(0, 2 ** 31, 2 ** 32, -(2 ** 53), Infinity),
        );
      case 'bigint':
        return fc.bigInt();
      case 'string':
        return fc.oneof(fc.string({ unit: 'binary' }), fc.constantFrom('', '__proto__', 'constructor', '\0'));
      case 'template':
        return fc.nat().map((number) => schema.texts.join(String(number)));
      case 'date':
        return fc.date({ noInvalidDate: true });
      case 'bytes':
        return fc.uint8Array({ maxLength: 40 });
      case 'unknown':
        return fc.jsonValue({ maxDepth: 2 });
      case 'literal':
        return fc.constant(schema.value);
      case 'array':
        return size(schema.element).maxLength === 0
          ? fc.constant([])
          : fc.array(of(schema.element), size(schema.element));
      case 'set':
        return size(schema.element).maxLength === 0
          ? fc.constant(new Set())
          : fc.array(of(schema.element), size(schema.element)).map((items) => new Set(items));
      case 'map':
        return size(schema.key, schema.value).maxLength === 0
          ? fc.constant(new Map())
          : fc
              .array(fc.tuple(of(schema.key), of(schema.value)), { maxLength: SIZE })
              .map((all) => new Map(all));
      case 'record':
        return size(schema.value).maxLength === 0
          ? fc.constant({})
          : fc.dictionary(fc.string(), of(schema.value), { maxKeys: SIZE, noNullPrototype: true });
      case 'tuple':
        return fc
          .tuple(
            listOf(this.#within(schema.elements, depth), schema.rest, of),
            ...(schema.trailing ?? []).map((each) => of(each)),
          )
          .map(([list, ...trailing]) => [...list, ...trailing]);
      case 'object':
        return objectOf(this.#within(schema.properties, depth), of);
      case 'union':
        return fc.oneof(
          ...schema.options
            .filter((option) => this.leastDepthOf(option) <= depth)
            .map((option) => of(option)),
        );
      case 'reference':
        return this.#named(schema.name, depth - 1);
      case 'secret':
        return fc.string().map((text) => new Secret(text));
      default:
        return unreachable(schema);
    }
  }

  /** Minimum nesting of named types in a value of the schema; infinite if it has no finite value. */
  leastDepthOf(schema: Schema, passed: readonly string[] = []): number {
    const depthOf = (inner: Schema): number => this.leastDepthOf(inner, passed);
    const required = (places: readonly Place[]): number =>
      Math.max(0, ...places.filter(({ optional }) => !optional).map((place) => depthOf(place.schema)));
    if (schema.kind === 'tuple') return required(schema.elements);
    if (schema.kind === 'object') return required(schema.properties);
    if (schema.kind === 'union') return Math.min(...schema.options.map(depthOf));
    if (schema.kind !== 'reference') return 0;
    const type = this.#types[schema.name];
    if (!type || passed.includes(schema.name)) return Infinity;
    return 1 + this.leastDepthOf(type, [...passed, schema.name]);
  }

  /** Omits optional values that would exceed the depth. */
  #within<Each extends Place>(places: readonly Each[], depth: number): readonly Each[] {
    return places.filter(({ schema, optional }) => !optional || this.leastDepthOf(schema) <= depth);
  }

  #named(name: string, depth: number): Arbitrary<unknown> {
    const key = `${depth} ${name}`;
    const type = this.#types[name];
    if (!type) throw new Error(`no type ${name}`);
    const known = this.#known.get(key) ?? this.of(type, depth);
    this.#known.set(key, known);
    return known;
  }
}

function objectOf(
  properties: readonly PropertySchema[],
  of: (schema: Schema) => Arbitrary<unknown>,
): Arbitrary<unknown> {
  const values = properties.map(({ name, schema, optional }) => {
    const value = of(schema).map((held) => [[name, held]] as const);
    return optional ? fc.oneof(fc.constant([]), value) : value;
  });
  return fc.tuple(...values).map((entries) => Object.fromEntries(entries.flat()) as unknown);
}

/** Generates the required elements, some of the optional ones, and rest elements only after all others. */
function listOf(
  places: readonly Place[],
  rest: Schema | undefined,
  of: (schema: Schema) => Arbitrary<unknown>,
): Arbitrary<unknown[]> {
  const required = places.findLastIndex(({ optional }) => !optional) + 1;
  const all = fc.tuple(...places.map(({ schema }) => of(schema)));
  const more = rest ? fc.array(of(rest), { maxLength: SIZE }) : fc.constant([]);
  const counts = fc.integer({ min: required, max: places.length });
  return fc
    .tuple(all, more, counts)
    .map(([given, others, count]) => (others.length > 0 ? [...given, ...others] : given.slice(0, count)));
}
