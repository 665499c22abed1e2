import { compareText, InvariantViolation, MAX_ARGUMENT_DEPTH, unreachable } from '../../base/index.js';
import { type NamedTypes, type PropertySchema, resolveSchema, type Schema } from '../schema.js';
import { canonicalOptions } from '../schema-text.js';

/** A property with the codec of its value. */
export interface PropertyCodec<Codec> {
  readonly name: string;
  readonly codec: Codec;
}

/**
 * Makes the codec of each kind of type from the codecs of its parts. `write.ts` and `read.ts` each have one.
 */
export interface CodecFactory<Codec> {
  readonly void: Codec;
  readonly null: Codec;
  readonly boolean: Codec;
  readonly number: Codec;
  readonly bigint: Codec;
  readonly string: Codec;
  readonly date: Codec;
  readonly bytes: Codec;
  literal(value: unknown): Codec;
  /** A union of literals only. */
  oneOf(literals: readonly unknown[]): Codec;
  union(options: readonly Codec[]): Codec;
  array(element: Codec): Codec;
  set(element: Codec): Codec;
  map(key: Codec, value: Codec): Codec;
  record(value: Codec): Codec;
  /** A tuple whose length is fixed. */
  tuple(elements: readonly Codec[]): Codec;
  /** @param rest The codec of every element after the optional ones; without it there are none. */
  openTuple(required: readonly Codec[], optional: readonly Codec[], rest?: Codec): Codec;
  object(required: readonly PropertyCodec<Codec>[], optional: readonly PropertyCodec<Codec>[]): Codec;
  /** A codec that is not complete yet, for types that contain themselves or form long chains. */
  later(get: () => Codec): Codec;
}

/** Composes the codecs of a table's types, each once. */
export class CodecComposer<Codec> {
  readonly #factory: CodecFactory<Codec>;
  readonly #types: NamedTypes;
  /** `undefined` while a codec is being composed. */
  readonly #codecs = new Map<Schema, Codec | undefined>();
  #depth = 0;

  constructor(factory: CodecFactory<Codec>, types: NamedTypes) {
    this.#factory = factory;
    this.#types = types;
  }

  get(type: Schema): Codec {
    const schema = resolveSchema(type, this.#types);
    const codec = this.#codecs.get(schema);
    if (codec !== undefined) return codec;
    if (this.#codecs.has(schema) || this.#depth > MAX_ARGUMENT_DEPTH)
      return this.#factory.later(() => this.get(schema));
    this.#codecs.set(schema, undefined);
    this.#depth++;
    const composed = this.#compose(schema);
    this.#depth--;
    this.#codecs.set(schema, composed);
    return composed;
  }

  #compose(schema: Schema): Codec {
    const factory = this.#factory;
    switch (schema.kind) {
      case 'void':
      case 'null':
      case 'boolean':
      case 'number':
      case 'bigint':
      case 'string':
      case 'date':
      case 'bytes':
        return factory[schema.kind];
      case 'literal':
        return factory.literal(schema.value);
      case 'array':
      case 'set':
        return factory[schema.kind](this.get(schema.element));
      case 'record':
        return factory.record(this.get(schema.value));
      case 'map':
        return factory.map(this.get(schema.key), this.get(schema.value));
      case 'tuple': {
        const { elements, rest } = schema;
        const codecs = elements.map((element) => this.get(element.schema));
        const required = codecs.filter((_, at) => !elements[at]!.optional);
        const optional = codecs.filter((_, at) => elements[at]!.optional);
        if (optional.length === 0 && !rest) return factory.tuple(required);
        return factory.openTuple(required, optional, rest && this.get(rest));
      }
      case 'object': {
        const properties = schema.properties.toSorted((left, right) => compareText(left.name, right.name));
        const toCodec = ({ name, schema: property }: PropertySchema) => ({ name, codec: this.get(property) });
        return factory.object(
          properties.filter(({ optional }) => !optional).map(toCodec),
          properties.filter(({ optional }) => optional).map(toCodec),
        );
      }
      case 'union':
        return this.#composeUnion(canonicalOptions(schema, this.#types));
      case 'unknown':
      case 'template':
      case 'secret':
      case 'reference':
        throw new InvariantViolation(`values of type ${schema.kind} have no positional encoding`);
      default:
        return unreachable(schema);
    }
  }

  #composeUnion(options: readonly Schema[]): Codec {
    const [only] = options;
    if (only && options.length === 1) return this.get(only);
    const literals = options.flatMap((option) => {
      if (option.kind === 'literal') return [option.value];
      if (option.kind === 'null') return [null];
      return option.kind === 'void' ? [undefined] : [];
    });
    if (literals.length === options.length) return this.#factory.oneOf(literals);
    return this.#factory.union(options.map((option) => this.get(option)));
  }
}
