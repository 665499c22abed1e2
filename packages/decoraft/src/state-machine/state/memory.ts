/** Estimates the memory that values keep, inside and outside of the heap. */
import { isEvent } from '../api/event.js';
import { getKind, getParts, isReference } from './object-graph.js';

// These three are part of the log's semantics, through `weighState`.
const SLOT_BYTES = 16;
const OBJECT_BYTES = 48;
const NATIVE_BYTES = 192;
/** For all objects with hidden state together. High, so that few such entities stay awake. */
const HIDDEN_BYTES = 256 * 1024;

/** Returns the size of a value without its parts. A view keeps its whole buffer. */
export function getShallowBytes(value: unknown): number {
  if (typeof value === 'string') return SLOT_BYTES + value.length;
  if (typeof value === 'bigint') return SLOT_BYTES + (value.toString(16).length >> 1);
  if (!isReference(value)) return SLOT_BYTES;
  if (ArrayBuffer.isView(value)) return NATIVE_BYTES + value.buffer.byteLength;
  if (value instanceof ArrayBuffer) return NATIVE_BYTES + value.byteLength;
  if (Array.isArray(value)) return OBJECT_BYTES + 8 * value.length;
  return getKind(value) === 'plain' ? OBJECT_BYTES : NATIVE_BYTES;
}

/**
 * Like {@link measureBytes}, but equal for equal states, whatever their history. Replicas diverge unless a change
 * adds at most `Intake.bytes` to it, so neither holes nor the hidden parts of buffers count.
 */
export function weighState(state: object): number {
  const objects = new Set([state]);
  let bytes = 0;
  for (const object of objects) {
    if (Array.isArray(object)) bytes += OBJECT_BYTES;
    else if (ArrayBuffer.isView(object)) bytes += NATIVE_BYTES + object.byteLength;
    else if (getKind(object) !== 'plain') bytes += getShallowBytes(object);
    else bytes += Object.keys(object).reduce((sum, key) => sum + key.length, OBJECT_BYTES);
    for (const part of getParts(object)) {
      if (isReference(part)) objects.add(part);
      bytes += isReference(part) ? SLOT_BYTES : getShallowBytes(part);
    }
  }
  return bytes;
}

/** Returns the size of everything that the properties of an object reach. Calls no getter. */
export function measureBytes(root: object): number {
  const objects = new Set([root]);
  let bytes = 0;
  let hiddenBytes = 0;
  const add = (value: unknown): void => {
    if (typeof value === 'object' && value !== null) objects.add(value);
    else bytes += getShallowBytes(value);
  };
  for (const object of objects) {
    bytes += getShallowBytes(object);
    if (object !== root && getKind(object) === 'opaque' && !isEvent(object)) hiddenBytes = HIDDEN_BYTES;
    if (object instanceof Map) for (const key of object.keys()) add(key);
    if (object instanceof Map || object instanceof Set || Array.isArray(object)) object.forEach(add);
    else if (!ArrayBuffer.isView(object)) {
      for (const key of Object.keys(object)) {
        bytes += key.length;
        add(Object.getOwnPropertyDescriptor(object, key)!.value);
      }
    }
  }
  return bytes + hiddenBytes;
}
