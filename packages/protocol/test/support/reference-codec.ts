import { compareText, isWellFormed, unreachable } from '@decoraft/base';
import { DecoraftError } from '../../src/errors.js';
import { argumentsHash, canonicalOptions } from '../../src/schema-text.js';
import {
  type ConcreteSchema,
  getNamedType,
  isPlainObject,
  type NamedTypes,
  type Operation,
  type ParameterSchema,
  type PropertySchema,
  type Schema,
  type TupleElement,
} from '../../src/schema.js';
import {
  FORM,
  HEADER_BYTES,
  MAX_DATE_MS,
  MAX_POSITIONAL_BIGINT_BYTES,
  MAX_POSITIONAL_DEPTH,
  MAX_POSITIONAL_ITEMS,
  POSITIONAL_MARK,
  PRESENCE,
} from '../../src/positional/buffers.js';
import { usesPositionalEncoding } from '../../src/positional/arguments.js';

/**
 * The positional encoding of arguments by a literal reading of its specification in `src/positional/arguments.ts`: slow,
 * and short enough to be checked by eye. Tests compare the composed codecs with it.
 *
 * @returns `undefined` for arguments that do not fit, and for operations that have no positional encoding.
 */
export function encodePositional(
  operation: Pick<Operation, 'parameters' | 'rest'>,
  types: NamedTypes,
  args: readonly unknown[],
): Uint8Array | undefined {
  if (!usesPositionalEncoding(operation, types)) return undefined;
  const writer = new ReferenceWriter(types);
  try {
    writer.arguments(operation.parameters, operation.rest, args);
  } catch (thrown) {
    if (thrown instanceof PositionalMismatch) return undefined;
    throw thrown;
  }
  const bytes = new Uint8Array(HEADER_BYTES + writer.bytes.length);
  bytes[0] = POSITIONAL_MARK;
  new DataView(bytes.buffer).setUint32(1, argumentsHash(operation, types));
  bytes.set(writer.bytes, HEADER_BYTES);
  return bytes;
}

/**
 * Decodes what {@link encodePositional} encoded for arguments of the same types; the hash is not checked.
 *
 * @param where The call, for errors: `users.set`.
 * @throws DecoraftError `InvalidArgument` that names the offset.
 */
export function decodePositional(
  operation: Pick<Operation, 'parameters' | 'rest'>,
  types: NamedTypes,
  bytes: Uint8Array,
  where: string,
): readonly unknown[] {
  return new ReferenceReader(bytes, HEADER_BYTES, types, where).arguments(
    operation.parameters,
    operation.rest,
  );
}

/** Properties in encoding order: required before optional, each sorted by name. */
function sortObjectProperties({ properties }: Schema & { readonly kind: 'object' }): {
  readonly required: readonly PropertySchema[];
  readonly optional: readonly PropertySchema[];
} {
  const sorted = properties.toSorted((left, right) => compareText(left.name, right.name));
  return {
    required: sorted.filter(({ optional }) => !optional),
    optional: sorted.filter(({ optional }) => optional),
  };
}

const known = new WeakMap<NamedTypes, WeakMap<Schema, readonly ConcreteSchema[]>>();

/** {@link canonicalOptions}, cached. */
function getCanonicalUnionOptions(schema: Schema, types: NamedTypes): readonly ConcreteSchema[] {
  const ofTypes = known.get(types) ?? new WeakMap<Schema, readonly ConcreteSchema[]>();
  known.set(types, ofTypes);
  const options = ofTypes.get(schema) ?? canonicalOptions(schema, types);
  ofTypes.set(schema, options);
  return options;
}

/** Reads the output of ReferenceWriter, and rejects all other input. */
class ReferenceReader {
  readonly #bytes: Uint8Array;
  readonly #types: NamedTypes;
  readonly #where: string;
  #at: number;
  #items = 1;
  #depth = 1;

  constructor(bytes: Uint8Array, start: number, types: NamedTypes, where: string) {
    this.#bytes = bytes;
    this.#at = start;
    this.#types = types;
    this.#where = where;
  }

  arguments(parameters: readonly ParameterSchema[], rest: ParameterSchema | undefined): readonly unknown[] {
    this.#count(parameters.length);
    const args = parameters.map(({ optional, schema }) =>
      optional ? this.#maybe(schema) : this.#value(schema),
    );
    if (rest) {
      const length = this.#elements(1);
      for (let at = 0; at < length; at++) args.push(this.#element(() => this.#value(rest.schema)));
    }
    const left = this.#bytes.length - this.#at;
    if (left > 0) this.#refuse(`${left} bytes too many`);
    return args;
  }

  #value(schema: Schema): unknown {
    switch (schema.kind) {
      case 'unknown':
        return this.#refuse('what has no type does not travel by position');
      case 'void':
        return undefined;
      case 'null':
        return null;
      case 'literal':
        return schema.value;
      case 'boolean':
        return this.#oneOf(2, 'boolean') === 1;
      case 'number':
        return this.#numeric();
      case 'bigint':
        return this.#bigint();
      case 'string':
        return this.#text();
      case 'date':
        return this.#date();
      case 'bytes':
        return this.#binary();
      case 'reference':
        return this.#value(getNamedType(this.#types, schema.name));
      case 'union':
        return this.#union(schema);
      default:
        return this.#container(schema);
    }
  }

  #union(schema: Schema): unknown {
    const options = getCanonicalUnionOptions(schema, this.#types);
    const option = options[options.length > 1 ? this.#number(options.length, 'option') : 0];
    return option ? this.#value(option) : this.#refuse('a value of a type that has none');
  }

  #container(schema: Container): unknown {
    if (this.#depth === MAX_POSITIONAL_DEPTH) this.#refuse(`more than ${MAX_POSITIONAL_DEPTH} levels deep`);
    this.#depth++;
    const value = this.#content(schema);
    this.#depth--;
    return value;
  }

  #content(schema: Container): unknown {
    switch (schema.kind) {
      case 'array': {
        const length = this.#elements(1);
        return Array.from({ length }, () => this.#element(() => this.#value(schema.element)));
      }
      case 'tuple':
        return this.#tuple(schema.elements, schema.rest);
      case 'record':
        return this.#record(schema.value);
      case 'object':
        return this.#object(schema);
      case 'map':
        return this.#map(schema);
      case 'set': {
        this.#count(1);
        const length = this.#elements(1);
        const set = new Set<unknown>();
        for (let at = 0; at < length; at++) set.add(this.#element(() => this.#value(schema.element)));
        if (set.size < length) this.#refuse('a set with an element twice');
        return set;
      }
      default:
        return unreachable(schema);
    }
  }

  #tuple(elements: readonly TupleElement[], rest: Schema | undefined): readonly unknown[] {
    const required = elements.filter(({ optional }) => !optional).length;
    const isOpen = rest !== undefined || required < elements.length;
    const more = isOpen ? this.#elements(1) : 0;
    if (!rest && more > elements.length - required) this.#refuse(`a tuple of ${required + more}`);
    this.#count(required);
    return Array.from({ length: required + more }, (_, at) => {
      const element = elements[at];
      if (element) return element.optional ? this.#maybe(element.schema) : this.#value(element.schema);
      return rest && this.#element(() => this.#value(rest));
    });
  }

  #record(element: Schema): Readonly<Record<string, unknown>> {
    const length = this.#elements(2);
    const record: Record<string, unknown> = {};
    for (let at = 0; at < length; at++) {
      const key = this.#text();
      if (key === '__proto__') this.#count(1);
      define(record, key, this.#value(element));
    }
    if (Object.keys(record).length < length) this.#refuse('a record with a key twice');
    return record;
  }

  #object(schema: Schema & { readonly kind: 'object' }): Readonly<Record<string, unknown>> {
    const { required, optional } = sortObjectProperties(schema);
    const object: Record<string, unknown> = {};
    this.#count(2 * required.length);
    for (const property of required) define(object, property.name, this.#value(property.schema));
    for (const property of optional) {
      const presence = this.#oneOf(3, 'presence');
      if (presence === PRESENCE.absent) continue;
      this.#count(2);
      define(
        object,
        property.name,
        presence === PRESENCE.undefined ? undefined : this.#present(property.schema),
      );
    }
    return object;
  }

  #map(schema: Schema & { readonly kind: 'map' }): ReadonlyMap<unknown, unknown> {
    this.#count(1);
    const length = this.#elements(2);
    const map = new Map<unknown, unknown>();
    for (let at = 0; at < length; at++) {
      this.#element(() => {
        const key = this.#value(schema.key);
        map.set(key, this.#value(schema.value));
      });
    }
    if (map.size < length) this.#refuse('a map with a key twice');
    return map;
  }

  /** @param items The cost of each element in items. @returns The element count, at most the remaining bytes. */
  #elements(items: number): number {
    const length = this.#number(2 ** 32, 'count');
    const left = this.#bytes.length - this.#at;
    if (length > left) this.#refuse(`${length} items declared, ${left} bytes left`);
    this.#count(items * length);
    return length;
  }

  #element<Value>(read: () => Value): Value {
    const start = this.#at;
    const value = read();
    if (this.#at === start) this.#oneOf(1, 'filler');
    return value;
  }

  #maybe(schema: Schema): unknown {
    return this.#oneOf(2, 'presence') === PRESENCE.absent ? undefined : this.#present(schema);
  }

  #present(schema: Schema): unknown {
    const value = this.#value(schema);
    if (value === undefined) this.#refuse('a value that is undefined');
    return value;
  }

  #numeric(): number {
    const start = this.#at;
    if (this.#bytes[start] !== FORM.float) {
      const zigzag = this.#number(2 ** 48, 'number');
      return zigzag % 2 === 0 ? zigzag / 2 : -(zigzag + 1) / 2;
    }
    this.#at++;
    const bytes = this.#take(8);
    const value = new DataView(bytes.buffer, bytes.byteOffset).getFloat64(0);
    if (Object.is(value, -0)) this.#count(1);
    const isShorter =
      Number.isInteger(value) && !Object.is(value, -0) && value < 2 ** 47 && value >= -(2 ** 47);
    if (Number.isNaN(value)) this.#refuse('NaN', start);
    if (isShorter) this.#refuse('a number that has another form', start);
    return value;
  }

  #date(): Date {
    const start = this.#at;
    const time = this.#numeric();
    const isTime = Number.isInteger(time) && Math.abs(time) <= MAX_DATE_MS && !Object.is(time, -0);
    if (!isTime) this.#refuse('a Date with an invalid time', start);
    return new Date(time);
  }

  #bigint(): bigint {
    const start = this.#at;
    const length = this.#number(MAX_POSITIONAL_BIGINT_BYTES + 1, 'length of a bigint');
    const bytes = this.#take(length);
    let value = 0n;
    for (const byte of bytes) value = value * 256n + BigInt(byte);
    value = BigInt.asIntN(length * 8, value);
    const isShortest = length === 1 || (length > 1 && BigInt.asIntN((length - 1) * 8, value) !== value);
    if (!isShortest) this.#refuse('a bigint that has a shorter form', start);
    return value;
  }

  #text(): string {
    const bytes = this.#take(this.#number(2 ** 32, 'length'));
    try {
      return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
    } catch {
      return this.#refuse('a string that is not UTF-8', this.#at - bytes.length);
    }
  }

  #binary(): Uint8Array {
    // A copy, so that it does not retain the receive buffer.
    return this.#take(this.#number(2 ** 32, 'length')).slice();
  }

  #take(length: number): Uint8Array {
    const left = this.#bytes.length - this.#at;
    if (length > left) this.#refuse(`${length} bytes declared, ${left} left`);
    this.#at += length;
    return new Uint8Array(this.#bytes.buffer, this.#bytes.byteOffset + this.#at - length, length);
  }

  /** A byte below `end`. */
  #oneOf(end: number, what: string): number {
    const [byte = 0] = this.#take(1);
    if (byte >= end) this.#refuse(`a ${what} of ${byte}`, this.#at - 1);
    return byte;
  }

  /** A whole number below `end`. */
  #number(end: number, what: string): number {
    const start = this.#at;
    const [first = 0] = this.#take(1);
    let value = first;
    if (first >= FORM.twoBytes) {
      if (first > FORM.sixBytes) this.#refuse(`a ${what} that begins with ${first}`, start);
      value = 0;
      for (const byte of this.#take(2 * (first - FORM.twoBytes) + 2)) value = value * 256 + byte;
      const min = [FORM.twoBytes, 2 ** 16, 2 ** 32][first - FORM.twoBytes] ?? 0;
      if (value < min) this.#refuse(`a ${what} that has a shorter form`, start);
    }
    if (value >= end) this.#refuse(`a ${what} of ${value}`, start);
    return value;
  }

  #count(items: number): void {
    this.#items += items;
    if (this.#items > MAX_POSITIONAL_ITEMS) this.#refuse(`more than ${MAX_POSITIONAL_ITEMS} items`);
  }

  #refuse(what: string, at = this.#at): never {
    throw new DecoraftError('InvalidArgument', `${this.#where}: encoded arguments, byte ${at}: ${what}`);
  }
}

type Container = Schema & { readonly kind: 'array' | 'tuple' | 'record' | 'object' | 'map' | 'set' };

/** Unlike assignment, it makes `__proto__` a key like any other. */
function define(object: Record<string, unknown>, name: string, value: unknown): void {
  Object.defineProperty(object, name, { value, configurable: true, enumerable: true, writable: true });
}

/** The value does not fit: it travels as MessagePack, or not at all. */
class PositionalMismatch extends Error {}

/** Writes values by their schema, byte by byte. Slow, but simple to verify. */
class ReferenceWriter {
  readonly #types: NamedTypes;
  readonly #bytes: number[] = [];
  #items = 1;
  #depth = 1;

  constructor(types: NamedTypes) {
    this.#types = types;
  }

  get bytes(): readonly number[] {
    return this.#bytes;
  }

  arguments(
    parameters: readonly ParameterSchema[],
    rest: ParameterSchema | undefined,
    args: readonly unknown[],
  ): void {
    this.#fit(rest ? args.length >= parameters.length : args.length === parameters.length);
    this.#count(args.length);
    for (const [at, { optional, schema }] of parameters.entries()) {
      if (optional) this.#maybe(schema, args[at]);
      else this.#value(schema, args[at]);
    }
    if (!rest) return;
    const others = args.slice(parameters.length);
    this.#number(others.length);
    for (const other of others) this.#element(() => this.#value(rest.schema, other));
  }

  #value(schema: Schema, value: unknown): void {
    switch (schema.kind) {
      case 'unknown':
        throw new PositionalMismatch();
      case 'void':
        return this.#fit(value === undefined);
      case 'null':
        return this.#fit(value === null);
      case 'literal':
        // -0 compares equal to 0 but is a distinct value.
        return this.#fit(value === schema.value && !Object.is(value, -0));
      case 'boolean':
        this.#fit(typeof value === 'boolean');
        return this.#byte(value === true ? 1 : 0);
      case 'number':
        return typeof value === 'number' ? this.#numeric(value) : this.#fit(false);
      case 'bigint':
        return typeof value === 'bigint' ? this.#bigint(value) : this.#fit(false);
      case 'string':
        return typeof value === 'string' ? this.#text(value) : this.#fit(false);
      case 'date':
        this.#fit(value instanceof Date && Object.getPrototypeOf(value) === Date.prototype);
        return this.#numeric((value as Date).getTime());
      case 'bytes':
        return value instanceof Uint8Array ? this.#binary(value) : this.#fit(false);
      case 'reference':
        return this.#value(getNamedType(this.#types, schema.name), value);
      case 'union':
        return this.#union(schema, value);
      default:
        return this.#container(schema, value);
    }
  }

  #container(schema: Container, value: unknown): void {
    this.#fit(this.#depth < MAX_POSITIONAL_DEPTH);
    this.#depth++;
    switch (schema.kind) {
      case 'array':
        this.#list(schema.element, toArray(value));
        break;
      case 'tuple':
        this.#tuple(schema.elements, schema.rest, toArray(value));
        break;
      case 'record':
        this.#record(schema.value, toObject(value));
        break;
      case 'object':
        this.#object(schema, toObject(value));
        break;
      case 'map':
        this.#map(schema, value);
        break;
      case 'set':
        this.#set(schema.element, value);
        break;
      default:
        unreachable(schema);
    }
    this.#depth--;
  }

  /** Writes the index of the first matching option, if there are several, and then the value. */
  #union(schema: Schema, value: unknown): void {
    const options = getCanonicalUnionOptions(schema, this.#types);
    const before = { length: this.#bytes.length, items: this.#items, depth: this.#depth };
    for (const [at, option] of options.entries()) {
      try {
        if (options.length > 1) this.#number(at);
        return this.#value(option, value);
      } catch (thrown) {
        if (!(thrown instanceof PositionalMismatch)) throw thrown;
        this.#bytes.length = before.length;
        this.#items = before.items;
        this.#depth = before.depth;
      }
    }
    throw new PositionalMismatch();
  }

  #list(element: Schema, values: readonly unknown[]): void {
    this.#number(values.length);
    this.#count(values.length);
    for (let at = 0; at < values.length; at++) this.#element(() => this.#value(element, values[at]));
  }

  #tuple(elements: readonly TupleElement[], rest: Schema | undefined, values: readonly unknown[]): void {
    const required = elements.filter(({ optional }) => !optional).length;
    this.#fit(values.length >= required && (rest !== undefined || values.length <= elements.length));
    const isOpen = rest !== undefined || required < elements.length;
    if (isOpen) this.#number(values.length - required);
    this.#count(values.length);
    for (let at = 0; at < values.length; at++) {
      const element = elements[at];
      if (element?.optional) this.#maybe(element.schema, values[at]);
      else if (element) this.#value(element.schema, values[at]);
      else if (rest) this.#element(() => this.#value(rest, values[at]));
    }
  }

  #record(element: Schema, value: Readonly<Record<string, unknown>>): void {
    const keys = Object.keys(value);
    this.#number(keys.length);
    this.#count(2 * keys.length);
    for (const key of keys) {
      if (key === '__proto__') this.#count(1);
      this.#text(key);
      this.#value(element, value[key]);
    }
  }

  /** An object with an unknown property does not match, so that no data is dropped silently. */
  #object(schema: Schema & { readonly kind: 'object' }, value: Readonly<Record<string, unknown>>): void {
    const keys = Object.keys(value);
    const { required, optional } = sortObjectProperties(schema);
    this.#fit(keys.every((key) => schema.properties.some(({ name }) => name === key)));
    this.#fit(required.every(({ name }) => keys.includes(name)));
    this.#count(2 * keys.length);
    for (const property of required) this.#value(property.schema, value[property.name]);
    for (const property of optional) {
      if (!keys.includes(property.name)) this.#byte(PRESENCE.absent);
      else if (value[property.name] === undefined) this.#byte(PRESENCE.undefined);
      else {
        this.#byte(PRESENCE.value);
        this.#value(property.schema, value[property.name]);
      }
    }
  }

  #map(schema: Schema & { readonly kind: 'map' }, value: unknown): void {
    this.#fit(value instanceof Map && Object.getPrototypeOf(value) === Map.prototype);
    const entries = [...(value as ReadonlyMap<unknown, unknown>)];
    this.#number(entries.length);
    this.#count(1 + 2 * entries.length);
    for (const [key, element] of entries) {
      this.#element(() => {
        this.#value(schema.key, key);
        this.#value(schema.value, element);
      });
    }
  }

  #set(element: Schema, value: unknown): void {
    this.#fit(value instanceof Set && Object.getPrototypeOf(value) === Set.prototype);
    const values = [...(value as ReadonlySet<unknown>)];
    this.#number(values.length);
    this.#count(1 + values.length);
    for (const each of values) this.#element(() => this.#value(element, each));
  }

  /** Writes at least one byte, so that a valid count never exceeds the remaining bytes. */
  #element(write: () => void): void {
    const { length } = this.#bytes;
    write();
    if (this.#bytes.length === length) this.#byte(0);
  }

  #maybe(schema: Schema, value: unknown): void {
    if (value === undefined) return this.#byte(PRESENCE.absent);
    this.#byte(PRESENCE.value);
    this.#value(schema, value);
  }

  #numeric(value: number): void {
    this.#fit(!Number.isNaN(value));
    if (Object.is(value, -0)) this.#count(1);
    // Zigzag: 0, -1, 1, -2, 2 are 0, 1, 2, 3, 4.
    const zigzag = value >= 0 ? value * 2 : value * -2 - 1;
    if (Number.isInteger(value) && !Object.is(value, -0) && zigzag < 2 ** 48) return this.#number(zigzag);
    const float = new DataView(new ArrayBuffer(8));
    float.setFloat64(0, value);
    this.#byte(FORM.float);
    for (const byte of new Uint8Array(float.buffer)) this.#byte(byte);
  }

  /** A whole number from 0 to 2^48 - 1 in its shortest form, the most significant byte first. */
  #number(value: number): void {
    if (value < FORM.twoBytes) return this.#byte(value);
    const length = value < 2 ** 16 ? 2 : value < 2 ** 32 ? 4 : 6;
    this.#byte(length === 2 ? FORM.twoBytes : length === 4 ? FORM.fourBytes : FORM.sixBytes);
    for (let at = length - 1; at >= 0; at--) this.#byte(Math.floor(value / 256 ** at) % 256);
  }

  /** The shortest two's complement form that preserves the sign. */
  #bigint(value: bigint): void {
    let length = 1;
    while (BigInt.asIntN(length * 8, value) !== value) {
      length++;
      this.#fit(length <= MAX_POSITIONAL_BIGINT_BYTES);
    }
    this.#number(length);
    for (let at = length - 1; at >= 0; at--) this.#byte(Number((value >> BigInt(at * 8)) & 0xffn));
  }

  #text(value: string): void {
    this.#fit(isWellFormed(value));
    this.#binary(new TextEncoder().encode(value));
  }

  #binary(value: Uint8Array): void {
    this.#number(value.length);
    for (const byte of value) this.#byte(byte);
  }

  #byte(value: number): void {
    this.#bytes.push(value);
  }

  #count(items: number): void {
    this.#items += items;
    this.#fit(this.#items <= MAX_POSITIONAL_ITEMS);
  }

  #fit(condition: boolean): void {
    if (!condition) throw new PositionalMismatch();
  }
}

function toArray(value: unknown): readonly unknown[] {
  if (!Array.isArray(value)) throw new PositionalMismatch();
  return value as readonly unknown[];
}

function toObject(value: unknown): Readonly<Record<string, unknown>> {
  if (!isPlainObject(value) || Object.getOwnPropertySymbols(value).length > 0) throw new PositionalMismatch();
  return value;
}
