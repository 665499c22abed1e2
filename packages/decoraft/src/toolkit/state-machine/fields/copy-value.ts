/** Copies the arguments and results of nested calls, so that no two entities share an object. */
import type { ValueCodec } from '../api/machine.js';
import { isReference, type Properties } from './object-graph.js';

/** Larger and deeper values pass through the codec, which has the limits. */
const MAX_WIDTH = 64;
const MAX_DEPTH = 3;
const NEEDS_CODEC = Symbol('decoraft.needsCodec');

/** Copies a value like the codec. Most values are primitives, or small objects and arrays, for which the codec is slow. */
export function copyValue(codec: ValueCodec, value: unknown): unknown {
  const copy = copyIfSmall(value, 1);
  return copy === NEEDS_CODEC ? codec.decode(codec.encode(value)) : copy;
}

function copyIfSmall(value: unknown, depth: number): unknown {
  if (!isReference(value)) return typeof value === 'symbol' ? NEEDS_CODEC : value;
  if (depth > MAX_DEPTH) return NEEDS_CODEC;
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype === Object.prototype) return copyProperties(value as Properties, depth);
  if (prototype !== Array.prototype || !Array.isArray(value) || value.length > MAX_WIDTH) return NEEDS_CODEC;
  const copy = Array.from(value, (item) => copyIfSmall(item, depth + 1));
  return copy.includes(NEEDS_CODEC) ? NEEDS_CODEC : copy;
}

function copyProperties(object: Properties, depth: number): unknown {
  if (Object.getOwnPropertySymbols(object).length > 0) return NEEDS_CODEC;
  const copy: Properties = {};
  let width = 0;
  for (const name in object) {
    const value = copyIfSmall(object[name], depth + 1);
    if (value === NEEDS_CODEC || name === '__proto__' || ++width > MAX_WIDTH) return NEEDS_CODEC;
    copy[name] = value;
  }
  return copy;
}

/** Copies a result of {@link copyValue}. That is known to be a tree of valid data, so it needs no checks. */
export function copyAgain(codec: ValueCodec, value: unknown): unknown {
  if (!isReference(value)) return value;
  if (Array.isArray(value)) return value.map((item) => copyAgain(codec, item));
  if (Object.getPrototypeOf(value) !== Object.prototype) return copyValue(codec, value);
  const copy: Properties = { ...value };
  for (const name in copy) if (isReference(copy[name])) copy[name] = copyAgain(codec, copy[name]);
  return copy;
}
