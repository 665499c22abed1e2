/** Copies the arguments and results of nested calls, so that no two entities share an object. */
import type { ValueCodec } from '../api/machine.js';
import { isReference, type Properties } from '../fields/object-graph.js';

/** Copies a value like the codec. Most values are primitives or flat objects, for which the codec is slow. */
export function copyValue(codec: ValueCodec, value: unknown): unknown {
  if (isPrimitiveData(value)) return value;
  const isPlain = isReference(value) && Object.getPrototypeOf(value) === Object.prototype;
  return (isPlain && copyIfFlat(value as Properties)) || codec.decode(codec.encode(value));
}

function copyIfFlat(object: Properties): Properties | undefined {
  const copy: Properties = {};
  for (const name in object) {
    const value = object[name];
    if (!isPrimitiveData(value) || name === '__proto__') return undefined;
    copy[name] = value;
  }
  return copy;
}

const isPrimitiveData = (value: unknown): boolean => !isReference(value) && typeof value !== 'symbol';

/** Copies a result of {@link copyValue}. That is known to be a tree of valid data, so it needs no checks. */
export function copyAgain(codec: ValueCodec, value: unknown): unknown {
  if (!isReference(value)) return value;
  if (Array.isArray(value)) return value.map((item) => copyAgain(codec, item));
  if (Object.getPrototypeOf(value) !== Object.prototype) return copyValue(codec, value);
  const copy: Properties = { ...value };
  for (const name in copy) if (isReference(copy[name])) copy[name] = copyAgain(codec, copy[name]);
  return copy;
}
