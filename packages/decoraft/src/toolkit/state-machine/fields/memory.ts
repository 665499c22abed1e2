/**
 * # The size of values
 *
 * One estimate of the memory that a value keeps, inside and outside of the heap. Quotas and caches both use it. Equal
 * values have equal weights, whatever their history. Replicas diverge unless a command adds at most `Intake.bytes`.
 */
import { isSecret, readSecret } from '../../base/index.js';
import { countHoles, getKind, getParts, isReference } from './object-graph.js';

// Stored totals include these three weights. Never change them: see `semantics/versions.ts`.
const SLOT_BYTES = 16;
const OBJECT_BYTES = 48;
const NATIVE_BYTES = 192;

/** Returns the weight of one place that holds a value. An object counts separately, because it may have several. */
export function weighSlot(value: unknown): number {
  if (typeof value === 'string') return SLOT_BYTES + value.length;
  return typeof value === 'bigint' ? SLOT_BYTES + (value.toString(16).length >> 1) : SLOT_BYTES;
}

/** A hole in an array takes as much memory as the value `undefined`. */
export const weighHoles = (count: number): number => SLOT_BYTES * count;

/** Returns the weight of an object without its values. */
export function weighObject(object: object): number {
  if (Array.isArray(object)) return OBJECT_BYTES;
  const kind = getKind(object);
  if (kind === 'plain') return Object.keys(object).reduce((sum, key) => sum + key.length, OBJECT_BYTES);
  if (kind === 'binary') return NATIVE_BYTES + (object as ArrayBuffer).byteLength;
  return NATIVE_BYTES + (isSecret(object) ? readSecret(object).length : 0);
}

/** The size of a state, and the number of values in it. */
export interface Weight {
  readonly bytes: number;
  readonly values: number;
}

const VALUES_PER_STEP = 4_096;
/** A Set has at most 2^24 elements. */
const OBJECTS_PER_SET = 2 ** 22;

/** Returns an object, or a shallow copy with the content that it is about to have. */
export type Preview = (object: object) => object;

/** Weighs all that an object reaches. The state must not change between the steps. */
export function* weighInSteps(state: object, preview?: Preview): Generator<undefined, Weight> {
  const sets = [new Set<object>().add(state)];
  const weight = { bytes: 0, values: 0 };
  for (const objects of sets) {
    for (const original of objects) {
      const object = preview ? preview(original) : original;
      weight.bytes += weighObject(object) + weighHoles(countHoles(object));
      for (const part of getParts(object)) {
        if (isReference(part)) addOnce(sets, part);
        weight.bytes += weighSlot(part);
        weight.values += 1;
        if (weight.values % VALUES_PER_STEP === 0) yield;
      }
    }
  }
  return weight;
}

function addOnce(sets: Set<object>[], object: object): void {
  if (sets.some((objects) => objects.has(object))) return;
  if (sets.at(-1)!.add(object).size === OBJECTS_PER_SET) sets.push(new Set());
}

/** Returns the bytes of a value and of all that it reaches. */
export function weighState(state: unknown, preview?: Preview): number {
  if (!isReference(state)) return weighSlot(state);
  const steps = weighInSteps(state, preview);
  let step = steps.next();
  while (!step.done) step = steps.next();
  return step.value.bytes;
}
