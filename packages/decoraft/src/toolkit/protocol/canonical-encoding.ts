import {
  ByteReader,
  bytesToKey,
  ByteWriter,
  DecoraftError,
  getBytes,
  isSecret,
  keyToBytes,
  MAX_VALUE_DEPTH,
  readSecret,
  Secret,
} from '../base/index.js';
import { readMany } from './read-many.js';

/** One byte before every value. Stored on disk, so never renumber. */
const TAG = {
  undefined: 0,
  null: 1,
  false: 2,
  true: 3,
  number: 4,
  bigint: 5,
  string: 6,
  date: 7,
  bytes: 8,
  array: 9,
  object: 10,
  map: 11,
  set: 12,
  typedArray: 13,
  secret: 14,
} as const;

/**
 * Encodes the parameters of an event, the fields of a leader's entry, or a small section of a snapshot.
 * Equal values have equal bytes on every version and platform. Equality
 * is that of Map keys (SameValueZero: -0 equals 0, NaN equals NaN), extended to structures: the order of
 * properties, Map entries and Set elements is ignored, `undefined` properties count as absent, and typed
 * arrays only equal those of the same type. Strings are compared by UTF-16 code units, without normalization;
 * lone surrogates are preserved.
 *
 * @throws DecoraftError `InvalidArgument` for functions, symbols and DataViews, and for more than 256 levels
 *   of nesting.
 */
export function canonicalEncode(value: unknown): Uint8Array {
  const writer = new ByteWriter();
  write(writer, value, 0);
  return writer.finish();
}

/**
 * Returns a string that is equal for equal values, to use objects as keys of a `Map`. It has one character for each
 * byte of {@link canonicalEncode}. The key contains the text of each `Secret`, unmasked.
 *
 * @throws DecoraftError As {@link canonicalEncode}.
 */
export function canonicalKey(value: unknown): string {
  return bytesToKey(canonicalEncode(value));
}

/** Returns a value with this {@link canonicalKey}. Only for trusted keys. */
export function parseCanonicalKey(key: string): unknown {
  return canonicalDecode(keyToBytes(key));
}

/** Returns a value with this encoding. Only for trusted bytes, of which its own bytes are views. */
export function canonicalDecode(bytes: Uint8Array): unknown {
  const reader = new ByteReader(bytes);
  const value = read(reader);
  reader.end();
  return value;
}

function read(reader: ByteReader): unknown {
  const next = (): unknown => read(reader);
  const tag = reader.u8();
  switch (tag) {
    case TAG.number:
      return reader.f64();
    case TAG.bigint: {
      const digits = reader.text();
      return digits.startsWith('-') ? -BigInt(`0x${digits.slice(1)}`) : BigInt(`0x${digits}`);
    }
    case TAG.string:
      return readString(reader);
    case TAG.date:
      return new Date(reader.f64());
    case TAG.secret:
      return new Secret(readString(reader));
    case TAG.bytes:
      return reader.bytes();
    case TAG.array:
      return readMany(reader, next);
    case TAG.object:
      return Object.fromEntries(readMany(reader, () => [readString(reader), next()]));
    case TAG.map:
      return new Map(readMany(reader, () => [next(), next()] as const));
    case TAG.set:
      return new Set(readMany(reader, next));
    case TAG.typedArray:
      return Reflect.construct(Reflect.get(globalThis, reader.text()), [readMany(reader, next)]);
    default:
      return [undefined, null, false, true][tag];
  }
}

function readString(reader: ByteReader): string {
  if (reader.u8() === 0) return reader.text();
  return readMany(reader, () => String.fromCharCode(reader.u16())).join('');
}

function write(writer: ByteWriter, value: unknown, depth: number): void {
  if (depth > MAX_VALUE_DEPTH) {
    throw new DecoraftError(
      'InvalidArgument',
      `a value must have at most ${MAX_VALUE_DEPTH} levels of nesting`,
    );
  }
  switch (typeof value) {
    case 'undefined':
      return void writer.u8(TAG.undefined);
    case 'boolean':
      return void writer.u8(value ? TAG.true : TAG.false);
    case 'number':
      return writeNumber(writer.u8(TAG.number), value);
    case 'bigint':
      return void writer.u8(TAG.bigint).text(value.toString(16));
    case 'string':
      return writeString(writer.u8(TAG.string), value);
    case 'object':
      return writeObject(writer, value, depth);
    default:
      throw new DecoraftError('InvalidArgument', `a ${typeof value} cannot be encoded; use plain data`);
  }
}

/** Adding zero turns -0 into 0. All NaNs are written as the same bits. */
function writeNumber(writer: ByteWriter, value: number): void {
  writer.f64(Number.isNaN(value) ? Number.NaN : value + 0);
}

/** Includes the type: an `Int8Array` never equals a `Float64Array` or an array. */
function writeTypedArray(writer: ByteWriter, value: ArrayBufferView): void {
  if (value instanceof DataView) {
    throw new DecoraftError('InvalidArgument', 'a DataView cannot be encoded; use a Uint8Array');
  }
  const elements = value as unknown as ArrayLike<number | bigint>;
  writer.u8(TAG.typedArray).text(value.constructor.name).u32(elements.length);
  for (let at = 0; at < elements.length; at++) write(writer, elements[at], 0);
}

/** Uses UTF-8, or UTF-16 if the string has a lone surrogate, which UTF-8 would replace. */
function writeString(writer: ByteWriter, value: string): void {
  if (value.isWellFormed()) return void writer.u8(0).text(value);
  writer.u8(1).u32(value.length);
  for (let at = 0; at < value.length; at++) writer.u16(value.charCodeAt(at));
}

function writeObject(writer: ByteWriter, value: object | null, depth: number): void {
  if (value === null) return void writer.u8(TAG.null);
  if (isSecret(value)) return writeString(writer.u8(TAG.secret), readSecret(value));
  if (value instanceof Date) return writeNumber(writer.u8(TAG.date), value.getTime());
  if (value instanceof Uint8Array || value instanceof ArrayBuffer)
    return void writer.u8(TAG.bytes).bytes(getBytes(value));
  if (ArrayBuffer.isView(value)) return writeTypedArray(writer, value);
  if (Array.isArray(value)) {
    writer.u8(TAG.array).u32(value.length);
    for (const element of value) write(writer, element, depth + 1);
    return;
  }
  if (value instanceof Map) {
    return writeSorted(
      writer.u8(TAG.map),
      [...value].map((pair) => encodeAll(pair, depth)),
    );
  }
  if (value instanceof Set) {
    return writeSorted(
      writer.u8(TAG.set),
      [...value].map((element) => encodeAll([element], depth)),
    );
  }
  const present = Object.entries(value).filter(([, element]) => element !== undefined);
  present.sort(([left], [right]) => (left < right ? -1 : 1));
  writer.u8(TAG.object).u32(present.length);
  for (const [key, element] of present) {
    writeString(writer, key);
    write(writer, element, depth + 1);
  }
}

function encodeAll(values: readonly unknown[], depth: number): Uint8Array {
  const writer = new ByteWriter();
  for (const value of values) write(writer, value, depth + 1);
  return writer.finish();
}

function writeSorted(writer: ByteWriter, parts: Uint8Array[]): void {
  parts.sort(compareBytes);
  writer.u32(parts.length);
  for (const part of parts) writer.raw(part);
}

function compareBytes(left: Uint8Array, right: Uint8Array): number {
  const common = Math.min(left.length, right.length);
  for (let at = 0; at < common; at++) {
    const difference = (left[at] ?? 0) - (right[at] ?? 0);
    if (difference !== 0) return difference;
  }
  return left.length - right.length;
}
