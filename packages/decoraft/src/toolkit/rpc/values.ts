import {
  DecoraftError,
  describeNonData,
  getDataKind,
  getErrorMessage,
  getErrorMessageWithoutCode,
  getMemoryClass,
  normalizeNaN,
  IDENTIFIER,
  MAX_VALUE_DEPTH,
  MAX_VALUE_ITEMS,
  MEMORY_CLASSES,
  readSecret,
  type Secret,
} from '../base/index.js';
import { pack, unpack } from './msgpack.js';
import { TaggedValue, VALUE_TAGS } from './msgpack-extensions.js';

/**
 * Encodes data, as `base/data.ts` defines it. {@link decodeValue} accepts every result. Holes of arrays become
 * `undefined`, and objects keep only their own enumerable properties.
 *
 * @param proof Set only if `isUsualValue` has just accepted the value, which then needs no further check.
 * @throws DecoraftError `InvalidArgument` with the path of a part that is not data, or is above the limits.
 */
export function encodeValue(value: unknown, proof?: 'usual'): Uint8Array {
  const prepared = proof === 'usual' ? value : toWireValue(value);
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

/**
 * Replaces the parts that MessagePack lacks by their tagged form. Returns the same object if it has none.
 *
 * @throws DecoraftError `InvalidArgument` with the path of an unsupported value.
 */
function toWireValue(value: unknown): unknown {
  traversal.items = 0;
  return prepare(value, 0);
}

function count(depth: number): void {
  if (++traversal.items > MAX_VALUE_ITEMS) throwUnsupportedValue(`more than ${MAX_VALUE_ITEMS} items`, depth);
}

function tag(name: keyof typeof VALUE_TAGS, items: readonly unknown[], depth: number): TaggedValue {
  count(depth);
  return new TaggedValue(VALUE_TAGS[name], items);
}

function prepare(value: unknown, depth: number): unknown {
  count(depth);
  switch (typeof value) {
    case 'string':
      return prepareText(value, depth);
    case 'number':
      if (Number.isNaN(value)) return tag('notANumber', [], depth);
      return Object.is(value, -0) ? tag('negativeZero', [], depth) : value;
    case 'object':
      return value === null ? null : prepareObject(value, depth);
    default: {
      const fault = describeNonData(value);
      return fault === undefined ? value : throwUnsupportedValue(fault, depth);
    }
  }
}

function prepareText(text: string, depth: number): unknown {
  return text.isWellFormed() ? text : tag('text', [prepare(JSON.stringify(text).slice(1, -1), depth)], depth);
}

function prepareObject(value: object, depth: number): unknown {
  if (value instanceof Uint8Array && ArrayBuffer.isView(value)) return value;
  const kind = getDataKind(value) ?? throwUnsupportedValue(describeNonData(value)!, depth);
  if (kind === 'date') return value;
  if (kind === 'secret') return tag('secret', [prepare(readSecret(value as Secret), depth)], depth);
  if (kind === 'binary')
    return tag('memory', [MEMORY_CLASSES.indexOf(getMemoryClass(value)!), normalizeNaN(value)], depth);
  if (depth === MAX_VALUE_DEPTH) throwUnsupportedValue(`more than ${MAX_VALUE_DEPTH} levels deep`, depth);
  if (kind === 'array') return prepareArray(value as unknown[], depth);
  if (kind === 'object') return prepareRecord(value as Record<string, unknown>, depth);
  return value instanceof Map ? prepareMap(value, depth) : prepareSet(value as Set<unknown>, depth);
}

function prepareArray(array: readonly unknown[], depth: number): unknown {
  // Before the copy: an array with holes can have any length.
  if (array.length > MAX_VALUE_ITEMS) throwUnsupportedValue(`more than ${MAX_VALUE_ITEMS} items`, depth);
  let copy: unknown[] | undefined;
  for (let index = 0; index < array.length; index++) {
    const item = array[index];
    traversal.path[depth] = index;
    const prepared = prepare(item, depth + 1);
    if (!Object.is(prepared, item)) (copy ??= Array.from(array))[index] = prepared;
  }
  return copy ?? array;
}

function prepareRecord(record: Readonly<Record<string, unknown>>, depth: number): unknown {
  // msgpackr would follow another prototype.
  let copy = Object.getPrototypeOf(record) === Object.prototype ? undefined : { ...record };
  let hasOddKey = false;
  if (Object.getOwnPropertySymbols(record).length > 0) throwUnsupportedValue('a symbol as a key', depth);
  for (const key of Object.keys(record)) {
    const item = record[key];
    traversal.items += 1;
    traversal.path[depth] = key;
    hasOddKey ||= key === '__proto__' || !key.isWellFormed();
    const prepared = prepare(item, depth + 1);
    if (Object.is(prepared, item)) continue;
    Object.defineProperty((copy ??= { ...record }), key, { value: prepared });
  }
  if (!hasOddKey) return copy ?? record;
  const items = Object.entries(copy ?? record).flatMap(([key, item]) => [prepareText(key, depth), item]);
  return tag('object', items, depth);
}

function prepareMap(map: ReadonlyMap<unknown, unknown>, depth: number): TaggedValue {
  const items: unknown[] = [];
  for (const [key, item] of map) {
    traversal.path[depth] = items.length / 2;
    items.push(prepare(key, depth + 1), prepare(item, depth + 1));
  }
  return tag('map', items, depth);
}

function prepareSet(set: ReadonlySet<unknown>, depth: number): TaggedValue {
  const items: unknown[] = [];
  for (const item of set) {
    traversal.path[depth] = items.length;
    items.push(prepare(item, depth + 1));
  }
  return tag('set', items, depth);
}

function throwUnsupportedValue(what: string, depth: number): never {
  const path = traversal.path.slice(0, depth).map(pathStep).join('');
  throw new DecoraftError('InvalidArgument', `value${path} cannot be encoded: ${what}`);
}

function pathStep(key: string | number): string {
  if (typeof key === 'number') return `[${key}]`;
  return IDENTIFIER.test(key) ? `.${key}` : `[${JSON.stringify(key)}]`;
}
