/**
 * Decoders of values. They return values of the declared type, or throw `InvalidArgument` with the offset.
 */
import { countKey, MAX_BIGINT_BYTES } from '../../base/index.js';
import { FORM, MAX_DATE_MS, type PositionalReader, PRESENCE } from './buffers.js';
import type { CodecFactory, PropertyCodec } from './compose.js';

export type Read = (from: PositionalReader) => unknown;

/**
 * Calls a decoder. The engine can inline direct calls of the most frequent ones, but not calls through a
 * variable: this makes a difference in long lists.
 */
export function readValue(from: PositionalReader, read: Read): unknown {
  if (read === number) return number(from);
  if (read === string) return string(from);
  return read(from);
}

/** From this length on, the built-in `TextDecoder` is faster. */
const SHORT_TEXT = 24;
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

function boolean(from: PositionalReader): boolean {
  return from.oneOf(2, 'boolean') === 1;
}

function number(from: PositionalReader): number {
  if (from.bytes[from.at] === FORM.float) return float(from);
  const zigzag = from.number(2 ** 48, 'number');
  // `&` keeps the lowest bit of any safe integer, and is much faster than `%` above 2^31.
  return (zigzag & 1) === 0 ? zigzag / 2 : (zigzag + 1) / -2;
}

function float(from: PositionalReader): number {
  const start = from.at;
  from.at++;
  const at = from.take(8);
  const value = decodeFloat(from.bytes, at);
  if (Object.is(value, -0)) from.count(1);
  else if (Number.isInteger(value) && value < 2 ** 47 && value >= -(2 ** 47))
    throwMalformedNumber(from, start);
  if (Number.isNaN(value)) from.throwMalformed('NaN', start);
  return value;
}

const float64 = new DataView(new ArrayBuffer(8));

function decodeFloat(source: Uint8Array, start: number): number {
  for (let at = 0; at < 8; at++) float64.setUint8(at, source[start + at]!);
  return float64.getFloat64(0);
}

function throwMalformedNumber(from: PositionalReader, start: number): never {
  return from.throwMalformed('a number that has another form', start);
}

function date(from: PositionalReader): Date {
  const start = from.at;
  const time = number(from);
  const isTime = Number.isInteger(time) && Math.abs(time) <= MAX_DATE_MS && !Object.is(time, -0);
  if (!isTime) from.throwMalformed('a Date with an invalid time', start);
  return new Date(time);
}

function bigint(from: PositionalReader): bigint {
  const start = from.at;
  const length = from.number(MAX_BIGINT_BYTES + 1, 'length of a bigint');
  const at = from.take(length);
  let digits = '0x';
  for (let index = at; index < at + length; index++) {
    digits += from.bytes[index]!.toString(16).padStart(2, '0');
  }
  const value = length === 0 ? 0n : BigInt.asIntN(length * 8, BigInt(digits));
  const isShortest = length === 1 || (length > 1 && BigInt.asIntN((length - 1) * 8, value) !== value);
  if (!isShortest) from.throwMalformed('a bigint that has a shorter form', start);
  return value;
}

function string(from: PositionalReader): string {
  const length = from.number(0x1_0000_0000, 'length');
  const at = from.take(length);
  if (length < SHORT_TEXT) {
    const text = shortText(from.bytes, at, length);
    if (text !== undefined) return text;
  }
  try {
    return decoder.decode(from.bytes.subarray(at, at + length));
  } catch {
    return from.throwMalformed('a string that is not UTF-8', at);
  }
}

/** Reused, so that decoding a short text allocates only the result. */
const codesByLength: number[][] = [];

/** Returns `undefined` if the text is not ASCII. */
function shortText(source: Uint8Array, start: number, length: number): string | undefined {
  const codes = (codesByLength[length] ??= []);
  for (let at = 0; at < length; at++) {
    const code = source[start + at]!;
    if (code >= 0x80) return undefined;
    codes[at] = code;
  }
  return String.fromCharCode(...codes);
}

function bytes(from: PositionalReader): Uint8Array {
  const length = from.number(0x1_0000_0000, 'length');
  const at = from.take(length);
  const view = from.bytes.subarray(at, at + length);
  // Copied, so that a small value does not keep a whole message in memory. `slice` of a Buffer would not
  // copy.
  return from.isCheckOnly ? view : new Uint8Array(view);
}

function array(element: Read): Read {
  return (from) => {
    from.enter();
    const values = readRest(from, element);
    from.leave();
    return values;
  };
}

function set(element: Read): Read {
  return (from) => {
    from.enter();
    from.count(1);
    const length = from.elements();
    from.count(length);
    const values = new Set<unknown>();
    for (let at = 0; at < length; at++) values.add(countKey(values, readElement(from, element)));
    if (values.size < length) from.throwMalformed('a set with an element twice');
    from.leave();
    return values;
  };
}

function map(readKey: Read, readItem: Read): Read {
  return (from) => {
    from.enter();
    from.count(1);
    const length = from.elements();
    from.count(2 * length);
    const values = new Map<unknown, unknown>();
    for (let at = 0; at < length; at++) {
      const start = from.at;
      const key = countKey(values, readKey(from));
      values.set(key, readItem(from));
      if (from.at === start) from.oneOf(1, 'filler');
    }
    if (values.size < length) from.throwMalformed('a map with a key twice');
    from.leave();
    return values;
  };
}

function record(element: Read): Read {
  return (from) => {
    from.enter();
    const length = from.elements();
    from.count(2 * length);
    const values: Record<string, unknown> = {};
    for (let at = 0; at < length; at++) {
      const key = string(from);
      if (key === '__proto__') from.count(1);
      put(values, key, element(from));
    }
    if (Object.keys(values).length < length) from.throwMalformed('a record with a key twice');
    from.leave();
    return values;
  };
}

function tuple(elements: readonly Read[]): Read {
  return (from) => {
    from.enter();
    from.count(elements.length);
    const values = elements.map((read) => read(from));
    from.leave();
    return values;
  };
}

function openTuple(required: readonly Read[], optional: readonly Read[], rest?: Read): Read {
  const optionalElements = optional.map(readOptional);
  return (from) => {
    from.enter();
    const more = from.elements();
    from.count(more);
    if (!rest && more > optional.length) from.throwMalformed(`a tuple of ${required.length + more}`);
    from.count(required.length);
    const values = required.map((read) => read(from));
    for (let at = 0; at < more; at++) {
      const read = optionalElements[at];
      if (read) values.push(read(from));
      else if (rest) values.push(readElement(from, rest));
    }
    from.leave();
    return values;
  };
}

function object(required: readonly PropertyCodec<Read>[], optional: readonly PropertyCodec<Read>[]): Read {
  const names = required.map(({ name }) => name);
  const reads = required.map(({ codec }) => codec);
  return (from) => {
    from.enter();
    from.count(2 * required.length);
    const values = {};
    for (let at = 0; at < reads.length; at++) put(values, names[at]!, readValue(from, reads[at]!));
    for (const { codec: read, name } of optional) {
      const presence = from.oneOf(3, 'presence');
      if (presence === PRESENCE.absent) continue;
      from.count(2);
      put(values, name, presence === PRESENCE.undefined ? undefined : readPresent(from, read));
    }
    from.leave();
    return values;
  };
}

/** The decoder of a value that may be `undefined`: an optional argument or element of a tuple. */
export function readOptional(read: Read): Read {
  return (from) => (from.oneOf(2, 'presence') === PRESENCE.absent ? undefined : readPresent(from, read));
}

function readPresent(from: PositionalReader, read: Read): unknown {
  const value = read(from);
  if (value === undefined) from.throwMalformed('a value that is undefined');
  return value;
}

/** Reads the elements of an array, or the arguments of a rest parameter. */
export function readRest(from: PositionalReader, read: Read): unknown[] {
  const length = from.elements();
  from.count(length);
  const values: unknown[] = [];
  for (let at = 0; at < length; at++) values.push(readElement(from, read));
  return values;
}

/** Takes at least one byte, so that a forged count cannot announce more elements than there are bytes. */
function readElement(from: PositionalReader, read: Read): unknown {
  const start = from.at;
  const value = readValue(from, read);
  if (from.at === start) from.oneOf(1, 'filler');
  return value;
}

/** Unlike an assignment, this creates a property called `__proto__` as well. */
function put(values: object, name: string, value: unknown): void {
  if (name === '__proto__') {
    Object.defineProperty(values, name, { value, configurable: true, enumerable: true, writable: true });
  } else {
    (values as Record<string, unknown>)[name] = value;
  }
}

export const readers: CodecFactory<Read> = {
  void: () => undefined,
  null: () => null,
  boolean,
  number,
  bigint,
  string,
  date,
  bytes,
  literal: (value) => () => value,
  oneOf: (literals) => (from) => literals[from.number(literals.length, 'option')],
  union: (options) => (from) => options[from.number(options.length, 'option')]!(from),
  array,
  set,
  map,
  record,
  tuple,
  openTuple,
  object,
  later: (get) => (from) => get()(from),
};
