/** Estimates the memory that values keep, inside and outside of the heap. */
import { isSecret, readSecret } from '../../base/index.js';
import { getKind, getParts, isReference } from './object-graph.js';

// Stored totals include these three weights, through `weighState`. Never change them: see `semantics/versions.ts`.
const SLOT_BYTES = 16;
const OBJECT_BYTES = 48;
const NATIVE_BYTES = 192;

/** Returns the size of a value without its parts. A view keeps its whole buffer. */
export function getShallowBytes(value: unknown): number {
  if (typeof value === 'string') return SLOT_BYTES + value.length;
  if (typeof value === 'bigint') return SLOT_BYTES + (value.toString(16).length >> 1);
  if (!isReference(value)) return SLOT_BYTES;
  if (ArrayBuffer.isView(value)) return NATIVE_BYTES + value.buffer.byteLength;
  if (value instanceof ArrayBuffer) return NATIVE_BYTES + value.byteLength;
  if (Array.isArray(value)) return OBJECT_BYTES + 8 * value.length;
  if (isSecret(value)) return NATIVE_BYTES + readSecret(value).length;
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
    bytes += weighObject(object);
    for (const part of getParts(object)) {
      if (isReference(part)) objects.add(part);
      bytes += isReference(part) ? SLOT_BYTES : getShallowBytes(part);
    }
  }
  return bytes;
}

/** Returns the part of {@link weighState} for an object without its values. */
export function weighObject(object: object): number {
  if (Array.isArray(object)) return OBJECT_BYTES;
  if (ArrayBuffer.isView(object)) return NATIVE_BYTES + object.byteLength;
  if (getKind(object) !== 'plain') return getShallowBytes(object);
  return Object.keys(object).reduce((sum, key) => sum + key.length, OBJECT_BYTES);
}

/** The size of a state, and the number of values in it. */
export interface Weight {
  readonly bytes: number;
  readonly values: number;
}

const VALUES_PER_STEP = 4_096;
/** A Set has at most 2^24 elements. */
const OBJECTS_PER_SET = 2 ** 22;

/** Like {@link weighState}, for a state of any size. The state must not change between the steps. */
export function* weighInSteps(state: object): Generator<undefined, Weight> {
  const sets = [new Set([state])];
  const visit = (object: object): number => {
    if (sets.at(-1)!.size >= OBJECTS_PER_SET) sets.push(new Set());
    if (!sets.some((objects) => objects.has(object))) sets.at(-1)!.add(object);
    return SLOT_BYTES;
  };
  let bytes = 0;
  let values = 0;
  for (const objects of sets) {
    for (const object of objects) {
      bytes += weighObject(object);
      for (const part of getParts(object)) {
        bytes += isReference(part) ? visit(part) : getShallowBytes(part);
        values += 1;
        if (values % VALUES_PER_STEP === 0) yield;
      }
    }
  }
  return { bytes, values };
}

/** Returns the size of everything that the properties of an object reach. Calls no getter. */
export function measureBytes(root: object): number {
  const objects = new Set([root]);
  let bytes = 0;
  const add = (value: unknown): void => {
    if (typeof value === 'object' && value !== null) objects.add(value);
    else bytes += getShallowBytes(value);
  };
  for (const object of objects) {
    bytes += getShallowBytes(object);
    if (object instanceof Map) for (const key of object.keys()) add(key);
    if (object instanceof Map || object instanceof Set || Array.isArray(object)) object.forEach(add);
    else if (!ArrayBuffer.isView(object) && !isSecret(object)) {
      for (const key of Object.keys(object)) {
        bytes += key.length;
        add(Object.getOwnPropertyDescriptor(object, key)!.value);
      }
    }
  }
  return bytes;
}
