import {
  DecoraftError,
  getErrorMessage,
  getErrorMessageWithoutCode,
  IDENTIFIER,
  isWellFormed,
} from '../base/index.js';
import { MAX_BIGINT_BYTES, MAX_VALUE_DEPTH, MAX_VALUE_ITEMS } from './limits.js';
import { pack, unpack } from './msgpack.js';
import { TaggedValue, VALUE_TAGS } from './msgpack-extensions.js';

/**
 * Encodes plain data: undefined, null, booleans, numbers, bigints of up to 1,024 bytes, well-formed strings,
 * Date, Uint8Array, arrays (holes become undefined), Map, Set, and plain objects with any string keys. At
 * most 64 levels deep and 1,000,000 items in total.
 *
 * @throws DecoraftError `InvalidArgument` with the path of an unsupported value: a function, symbol or class
 *   instance, a lone surrogate, or anything above these limits.
 */
export function encodeValue(value: unknown): Uint8Array {
  const prepared = toWireValue(value);
  try {
    return pack(prepared);
  } catch (cause) {
    throw new DecoraftError('InvalidArgument', `value cannot be encoded: ${getErrorMessage(cause)}`, {
      cause,
    });
  }
}

/**
 * Decodes the output of {@link encodeValue} from an untrusted source. The result contains no views of
 * `bytes`.
 *
 * @throws DecoraftError `InvalidArgument` with the offset of the first byte that is malformed or above the
 *   limits.
 */
export function decodeValue(bytes: Uint8Array): unknown {
  try {
    return unpack(bytes);
  } catch (cause) {
    if (cause instanceof DecoraftError) throw cause;
    throw new DecoraftError('InvalidArgument', `encoded value: ${getErrorMessageWithoutCode(cause)}`, {
      cause,
    });
  }
}

/** State of the current traversal. Encoding is synchronous, so there is only one at a time. */
const traversal = {
  /** Items visited, counted as the receiver counts them. */
  items: 0,
  /** Current key or index at each depth. Entries below the current depth are stale. */
  path: Array.from<string | number>({ length: MAX_VALUE_DEPTH }),
};

const BIGINT_END = 1n << BigInt(MAX_BIGINT_BYTES * 8 - 1);
const NEGATIVE_ZERO = new TaggedValue(VALUE_TAGS.negativeZero, []);

/**
 * Replaces maps, sets, -0 and objects with a key `__proto__` by their tagged form. Returns the same object if
 * it contains none of them.
 *
 * @throws DecoraftError `InvalidArgument` with the path of an unsupported value.
 */
function toWireValue(value: unknown): unknown {
  traversal.items = 0;
  return prepare(value, 0);
}

function prepare(value: unknown, depth: number): unknown {
  if (++traversal.items > MAX_VALUE_ITEMS) throwUnsupportedValue(`more than ${MAX_VALUE_ITEMS} items`, depth);
  switch (typeof value) {
    case 'string':
      if (!isWellFormed(value)) throwUnsupportedValue('a string with a lone surrogate', depth);
      return value;
    case 'number':
      if (value !== 0 || !Object.is(value, -0)) return value;
      traversal.items += 1;
      return NEGATIVE_ZERO;
    case 'bigint':
      if (value < BIGINT_END && value >= -BIGINT_END) return value;
      return throwUnsupportedValue(`a bigint of more than ${MAX_BIGINT_BYTES} bytes`, depth);
    case 'boolean':
    case 'undefined':
      return value;
    case 'object':
      return value === null ? null : prepareObject(value, depth);
    case 'function':
    case 'symbol':
      break;
  }
  return throwUnsupportedValue(`a ${typeof value}`, depth);
}

function prepareObject(value: object, depth: number): unknown {
  if (value instanceof Uint8Array) return value;
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype === Date.prototype) return value;
  if (depth === MAX_VALUE_DEPTH) throwUnsupportedValue(`more than ${MAX_VALUE_DEPTH} levels deep`, depth);
  if (Array.isArray(value)) return prepareArray(value, depth);
  if (isPlain(value, prototype)) return prepareRecord(value, depth);
  if (value instanceof Map && prototype === Map.prototype) return prepareMap(value, depth);
  if (value instanceof Set && prototype === Set.prototype) return prepareSet(value, depth);
  return throwUnsupportedValue(`an instance of ${value.constructor.name}`, depth);
}

function prepareArray(array: readonly unknown[], depth: number): unknown {
  let copy: unknown[] | undefined;
  for (let index = 0; index < array.length; index++) {
    const item = array[index];
    traversal.path[depth] = index;
    const prepared = prepare(item, depth + 1);
    if (!Object.is(prepared, item)) (copy ??= [...array])[index] = prepared;
  }
  return copy ?? array;
}

function prepareRecord(record: Readonly<Record<string, unknown>>, depth: number): unknown {
  let copy: Record<string, unknown> | undefined;
  let hasProto = false;
  if (Object.getOwnPropertySymbols(record).length > 0) throwUnsupportedValue('a symbol as a key', depth);
  for (const key of Object.keys(record)) {
    const item = record[key];
    traversal.items += 1;
    traversal.path[depth] = key;
    if (!isWellFormed(key)) throwUnsupportedValue('a key with a lone surrogate', depth + 1);
    if (key === '__proto__') hasProto = true;
    const prepared = prepare(item, depth + 1);
    if (Object.is(prepared, item)) continue;
    Object.defineProperty((copy ??= { ...record }), key, { value: prepared });
  }
  if (!hasProto) return copy ?? record;
  traversal.items += 1;
  return new TaggedValue(VALUE_TAGS.object, Object.entries(copy ?? record).flat(1));
}

function prepareMap(map: ReadonlyMap<unknown, unknown>, depth: number): TaggedValue {
  const items: unknown[] = [];
  traversal.items += 1;
  for (const [key, item] of map) {
    traversal.path[depth] = items.length / 2;
    items.push(prepare(key, depth + 1), prepare(item, depth + 1));
  }
  return new TaggedValue(VALUE_TAGS.map, items);
}

function prepareSet(set: ReadonlySet<unknown>, depth: number): TaggedValue {
  const items: unknown[] = [];
  traversal.items += 1;
  for (const item of set) {
    traversal.path[depth] = items.length;
    items.push(prepare(item, depth + 1));
  }
  return new TaggedValue(VALUE_TAGS.set, items);
}

/** Also true for plain objects of another realm and for objects without a prototype. */
function isPlain(_value: object, prototype: unknown): _value is Record<string, unknown> {
  return prototype === Object.prototype || prototype === null || Object.getPrototypeOf(prototype) === null;
}

function throwUnsupportedValue(what: string, depth: number): never {
  const path = traversal.path.slice(0, depth).map(pathStep).join('');
  throw new DecoraftError('InvalidArgument', `value${path} cannot be encoded: ${what}`);
}

function pathStep(key: string | number): string {
  if (typeof key === 'number') return `[${key}]`;
  return IDENTIFIER.test(key) ? `.${key}` : `[${JSON.stringify(key)}]`;
}
