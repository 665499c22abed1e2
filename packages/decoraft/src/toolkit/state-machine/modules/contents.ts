/** Looks into a top-level value, without running any of its code. */
import { StateMachine } from '../api/machine.js';
import { freezeConstant, isReference } from '../fields/object-graph.js';

export interface Contents {
  /** All keys and values that it reaches through plain objects, arrays, Maps and Sets. */
  readonly parts: readonly unknown[];
  /** The objects that were opened for these. */
  readonly objects: readonly object[];
  /** Whether {@link freezeAll} protects all of it. A function or an instance may have hidden state. */
  readonly isFreezable: boolean;
}

const CONTAINER_PROTOTYPES = new Set<unknown>([
  null,
  Object.prototype,
  Array.prototype,
  Map.prototype,
  Set.prototype,
]);
const CHANGING_METHODS = ['add', 'set', 'delete', 'clear', 'getOrInsert', 'getOrInsertComputed'];

export const isPrimitive = (value: unknown): boolean => !isReference(value);

export function isContainer(value: unknown): value is object {
  if (typeof value !== 'object' || value === null) return false;
  return CONTAINER_PROTOTYPES.has(Reflect.getPrototypeOf(value));
}

/** Whether a value is neither a function nor an instance of a class, apart from the built-in ones for data. */
export function isData(value: unknown): boolean {
  if (isPrimitive(value) || isContainer(value)) return true;
  return value instanceof Date || value instanceof RegExp || ArrayBuffer.isView(value);
}

export function isMachineClass(value: unknown): value is Function {
  return typeof value === 'function' && value.prototype instanceof StateMachine;
}

/** Tells a function from a class, whose `prototype` is read-only. */
export function isPlainFunction(value: unknown): value is Function {
  return (
    typeof value === 'function' && Reflect.getOwnPropertyDescriptor(value, 'prototype')?.writable !== false
  );
}

export function readContents(values: readonly unknown[]): Contents {
  const parts = [...values];
  const objects = new Set(values.filter(isContainer));
  for (const object of objects)
    for (const part of listParts(object)) {
      parts.push(part);
      if (isContainer(part)) objects.add(part);
    }
  const isFreezable = parts.every((part) => isPrimitive(part) || isContainer(part));
  return { parts, objects: [...objects], isFreezable };
}

export function listParts(object: object): readonly unknown[] {
  const parts = isCollection(object) ? [...object.entries()].flat() : [];
  for (const key of Reflect.ownKeys(object)) {
    const { get, set, value } = Reflect.getOwnPropertyDescriptor(object, key)!;
    if (value === refuseChange) continue;
    if (!Array.isArray(object)) parts.push(key);
    parts.push(get ?? set ?? value);
  }
  return parts;
}

/** Whether nothing in a value can ever change. `Object.freeze` does not protect a Map or Set. */
export function isImmutable(value: unknown): boolean {
  if (!isContainer(value) || !Object.isFrozen(value)) return false;
  const { isFreezable, objects } = readContents([value]);
  return isFreezable && objects.every((object) => Object.isFrozen(object) && !isCollection(object));
}

/** Returns all that code can change in a function or an enum: it has no other state than its properties. */
export function listProperties(value: object): readonly unknown[] {
  const owners: unknown[] = typeof value === 'function' ? [value, value.prototype] : [value];
  return owners.filter(isReference).flatMap((owner) => {
    const properties = Reflect.ownKeys(owner).flatMap((key) => [
      key,
      ...Object.values(Reflect.getOwnPropertyDescriptor(owner, key)!),
    ]);
    return [Reflect.getPrototypeOf(owner), Object.isExtensible(owner), ...properties];
  });
}

/** Freezes a function that has no added properties, or an enum. */
export function freezeShallowly(value: object): void {
  freezeConstant(value);
  // A frozen prototype would also forbid `Child.prototype.constructor = Child`.
  if (typeof value === 'function') Object.seal(value.prototype);
}

/** Also protects a Map or Set, unlike `Object.freeze`. */
export function freezeAll(objects: Iterable<object>): void {
  for (const object of objects) {
    for (const name of isCollection(object) ? CHANGING_METHODS : [])
      if (name in object) Reflect.defineProperty(object, name, { value: refuseChange });
    freezeConstant(object);
  }
}

function refuseChange(): never {
  throw new TypeError(
    'a large top-level Map or Set, or one on the class of a machine, is a constant; change a copy, or a field',
  );
}

function isCollection(object: object): object is Map<unknown, unknown> | Set<unknown> {
  if (!(object instanceof Map || object instanceof Set)) return false;
  try {
    return object.size >= 0;
  } catch {
    // `Object.create(Map.prototype)` only looks like a Map.
    return false;
  }
}

export function areIdentical(one: readonly unknown[], other: readonly unknown[]): boolean {
  return one.length === other.length && one.every((part, at) => Object.is(part, other[at]));
}
