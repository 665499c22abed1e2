/**
 * Encoders of values. They return `false` if a value does not fit its type; the caller must then discard the
 * bytes written.
 */
import { describeNonData, MAX_ARGUMENT_DEPTH, MAX_VALUE_ITEMS } from '../../base/index.js';
import { isPlainObject } from '../schema.js';
import { FORM, lengthOfNumber, type PositionalWriter, PRESENCE } from './buffers.js';
import type { CodecFactory, PropertyCodec } from './compose.js';

/** Writes a value; returns `false` if it does not fit. */
export type Write = (to: PositionalWriter, value: unknown) => boolean;

/** From this length on, the built-in `TextEncoder` is faster. */
const SHORT_TEXT = 48;
/** Limit the bytes that are written for options of unions which then do not fit. */
const MAX_DISCARDED_PER_BYTE = 32;
const MAX_DISCARDED_BYTES = 65_536;
const encoder = new TextEncoder();

function boolean(to: PositionalWriter, value: unknown): boolean {
  if (typeof value !== 'boolean') return false;
  to.byte(value ? 1 : 0);
  return true;
}

function number(to: PositionalWriter, value: unknown): boolean {
  return typeof value === 'number' && numeric(to, value);
}

function date(to: PositionalWriter, value: unknown): boolean {
  if (!(value instanceof Date) || Object.getPrototypeOf(value) !== Date.prototype) return false;
  return numeric(to, value.getTime());
}

function numeric(to: PositionalWriter, value: number): boolean {
  if (Number.isNaN(value)) return false;
  // Zigzag: 0, -1, 1, -2, 2 are 0, 1, 2, 3, 4.
  const zigzag = value >= 0 ? value * 2 : value * -2 - 1;
  const isNegativeZero = value === 0 && Object.is(value, -0);
  if (!isNegativeZero && zigzag < 2 ** 48 && Number.isInteger(value)) {
    to.number(zigzag);
    return true;
  }
  to.ensureRoom(9);
  to.bytes[to.at] = FORM.float;
  to.view.setFloat64(to.at + 1, value);
  to.at += 9;
  return !isNegativeZero || count(to, 1);
}

function bigint(to: PositionalWriter, value: unknown): boolean {
  if (typeof value !== 'bigint' || describeNonData(value) !== undefined) return false;
  const length = lengthOfBigint(value);
  to.number(length);
  to.ensureRoom(length);
  const digits = BigInt.asUintN(length * 8, value)
    .toString(16)
    .padStart(length * 2, '0');
  for (let at = 0; at < digits.length; at += 2) {
    to.bytes[to.at++] = Number.parseInt(digits.slice(at, at + 2), 16);
  }
  return true;
}

/** Bytes that the two's complement takes. */
function lengthOfBigint(value: bigint): number {
  // Negative powers of two need one bit less: -128 takes one byte, 128 takes two.
  const digits = (value < 0n ? ~value : value).toString(2);
  return digits === '0' ? 1 : (digits.length >> 3) + 1;
}

function string(to: PositionalWriter, value: unknown): boolean {
  if (typeof value !== 'string') return false;
  if (value.length >= SHORT_TEXT) return longText(to, value);
  to.ensureRoom(SHORT_TEXT + 1);
  const { at, bytes: target } = to;
  for (let index = 0; index < value.length; index++) {
    const code = value.charCodeAt(index);
    if (code >= 0x80) return longText(to, value);
    target[at + 1 + index] = code;
  }
  target[at] = value.length;
  to.at = at + 1 + value.length;
  return true;
}

function longText(to: PositionalWriter, value: string): boolean {
  to.ensureRoom(value.length * 3 + 7);
  // The length comes first. Non-ASCII text may need more bytes for it: then the text moves.
  const start = to.at + lengthOfNumber(value.length);
  const { written } = encoder.encodeInto(value, to.bytes.subarray(start));
  // `encodeInto` replaces lone surrogates; pure ASCII cannot contain any.
  if (written !== value.length && !value.isWellFormed()) return false;
  const moved = to.at + lengthOfNumber(written);
  if (moved !== start) to.bytes.copyWithin(moved, start, start + written);
  to.number(written);
  to.at += written;
  return true;
}

function bytes(to: PositionalWriter, value: unknown): boolean {
  if (!(value instanceof Uint8Array)) return false;
  to.number(value.length);
  to.ensureRoom(value.length);
  to.bytes.set(value, to.at);
  to.at += value.length;
  return true;
}

function array(element: Write): Write {
  return (to, value) => {
    if (!Array.isArray(value) || !enter(to, value.length)) return false;
    to.number(value.length);
    for (const each of value as readonly unknown[]) if (!writeElement(to, each, element)) return false;
    return leave(to);
  };
}

function set(element: Write): Write {
  return (to, value) => {
    if (!(value instanceof Set) || Object.getPrototypeOf(value) !== Set.prototype) return false;
    if (!enter(to, 1 + value.size)) return false;
    to.number(value.size);
    for (const each of value) if (!writeElement(to, each, element)) return false;
    return leave(to);
  };
}

function map(writeKey: Write, writeValue: Write): Write {
  return (to, value) => {
    if (!(value instanceof Map) || Object.getPrototypeOf(value) !== Map.prototype) return false;
    if (!enter(to, 1 + 2 * value.size)) return false;
    to.number(value.size);
    for (const [key, each] of value) {
      const start = to.at;
      if (!writeKey(to, key) || !writeValue(to, each)) return false;
      if (to.at === start) to.byte(0);
    }
    return leave(to);
  };
}

function record(element: Write): Write {
  return (to, value) => {
    if (!isData(value)) return false;
    const keys = Object.keys(value);
    if (!enter(to, 2 * keys.length)) return false;
    to.number(keys.length);
    for (const key of keys) {
      if (key === '__proto__' && !count(to, 1)) return false;
      if (!string(to, key) || !element(to, value[key])) return false;
    }
    return leave(to);
  };
}

function tuple(elements: readonly Write[]): Write {
  return (to, value) => {
    if (!Array.isArray(value) || value.length !== elements.length || !enter(to, value.length)) return false;
    const values: readonly unknown[] = value;
    return elements.every((write, at) => write(to, values[at])) && leave(to);
  };
}

function openTuple(required: readonly Write[], optional: readonly Write[], rest?: Write): Write {
  const known = [...required, ...optional.map(writeOptional)];
  return (to, value) => {
    if (!Array.isArray(value) || value.length < required.length || !enter(to, value.length)) return false;
    const values: readonly unknown[] = value;
    to.number(values.length - required.length);
    for (const [at, each] of values.entries()) {
      const write = known[at];
      if (write ? !write(to, each) : !rest || !writeElement(to, each, rest)) return false;
    }
    return leave(to);
  };
}

/** Writes the number of the first option that fits, and the value as that option. */
function union(options: readonly Write[]): Write {
  return (to, value) => {
    const { at, depth, items } = to;
    for (const [option, write] of options.entries()) {
      to.number(option);
      if (write(to, value)) return true;
      // Each level of a recursive union may double the time. MessagePack has no options to try.
      if ((to.discardedBytes += to.at - at) > MAX_DISCARDED_PER_BYTE * to.at + MAX_DISCARDED_BYTES)
        return false;
      to.at = at;
      to.depth = depth;
      to.items = items;
    }
    return false;
  };
}

function object(required: readonly PropertyCodec<Write>[], optional: readonly PropertyCodec<Write>[]): Write {
  const requiredNames = required.map(({ name }) => name);
  const optionalNames = optional.map(({ name }) => name);
  const writes = required.map(({ codec }) => codec);
  return (to, value) => {
    if (!isData(value)) return false;
    let keys = 0;
    let found = 0;
    for (const key in value) {
      keys++;
      // The first test is a shortcut for properties in sorted order.
      if (key === requiredNames[found] || requiredNames.includes(key)) found++;
      else if (!optionalNames.includes(key)) return false;
    }
    if (found !== required.length || !enter(to, 2 * keys)) return false;
    for (let at = 0; at < writes.length; at++) {
      if (!writes[at]!(to, value[requiredNames[at]!])) return false;
    }
    for (const property of optional) if (!writeProperty(to, value, property)) return false;
    return leave(to);
  };
}

function writeProperty(
  to: PositionalWriter,
  owner: Readonly<Record<string, unknown>>,
  { codec: write, name }: PropertyCodec<Write>,
): boolean {
  // Inherited and hidden properties do not count: MessagePack leaves them out as well.
  const isPresent = Object.prototype.propertyIsEnumerable.call(owner, name);
  const value = isPresent ? owner[name] : undefined;
  if (value !== undefined) {
    to.byte(PRESENCE.value);
    return write(to, value);
  }
  to.byte(isPresent ? PRESENCE.undefined : PRESENCE.absent);
  return true;
}

/** The encoder of a value that may be `undefined`: an optional argument or element of a tuple. */
export function writeOptional(write: Write): Write {
  return (to, value) => {
    to.byte(value === undefined ? PRESENCE.absent : PRESENCE.value);
    return value === undefined || write(to, value);
  };
}

/** Writes the arguments of a rest parameter. */
export function writeRest(to: PositionalWriter, values: readonly unknown[], write: Write): boolean {
  to.number(values.length);
  return values.every((value) => writeElement(to, value, write));
}

/** Takes at least one byte, so that a forged count cannot announce more elements than there are bytes. */
function writeElement(to: PositionalWriter, value: unknown, write: Write): boolean {
  const start = to.at;
  if (!write(to, value)) return false;
  if (to.at === start) to.byte(0);
  return true;
}

function enter(to: PositionalWriter, items: number): boolean {
  return ++to.depth <= MAX_ARGUMENT_DEPTH && count(to, items);
}

function leave(to: PositionalWriter): boolean {
  to.depth--;
  return true;
}

/** Counts values against {@link MAX_VALUE_ITEMS}. */
export function count(to: PositionalWriter, items: number): boolean {
  to.items += items;
  return to.items <= MAX_VALUE_ITEMS;
}

/** Whether a value is a plain object without symbols as keys. */
function isData(value: unknown): value is Readonly<Record<string, unknown>> {
  return isPlainObject(value) && Object.getOwnPropertySymbols(value).length === 0;
}

export const writers: CodecFactory<Write> = {
  void: (_, value) => value === undefined,
  null: (_, value) => value === null,
  boolean,
  number,
  bigint,
  string,
  date,
  bytes,
  // -0 equals 0, but is another value.
  literal: (expected) => (_, value) => value === expected && !Object.is(value, -0),
  oneOf: (literals) => (to, value) => {
    const at = literals.indexOf(value);
    if (at < 0 || Object.is(value, -0)) return false;
    to.number(at);
    return true;
  },
  union,
  array,
  set,
  map,
  record,
  tuple,
  openTuple,
  object,
  later: (get) => (to, value) => get()(to, value),
};
