/** Looks into a top-level value, without running any of its code. */
import { StateMachine } from '../api/machine.js';
import { freezeConstant, isReference } from '../fields/object-graph.js';

export interface Contents {
  /** All keys and values that it reaches through plain objects, arrays, Maps and Sets. */
  readonly parts: readonly unknown[];
  /** The objects that were opened for these. */
  readonly objects: readonly object[];
  /** Whether {@link freezeContents} protects all of it. A function or an instance may have hidden state. */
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

function isContainer(value: unknown): value is object {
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

/** @param opened Objects whose properties count although they are not plain, such as a class. */
export function readContents(values: readonly unknown[], opened: readonly object[] = []): Contents {
  const parts = [...values];
  const objects = new Set([...values.filter(isContainer), ...opened]);
  for (const object of objects)
    for (const part of listParts(object)) {
      parts.push(part);
      if (isContainer(part)) objects.add(part);
    }
  const isFreezable = parts.every((part) => isPrimitive(part) || isContainer(part));
  return { parts, objects: [...objects], isFreezable };
}

function listParts(object: object): readonly unknown[] {
  const parts = isCollection(object) ? [...object.entries()].flat() : [];
  for (const key of Reflect.ownKeys(object)) {
    const { get, set, value } = Reflect.getOwnPropertyDescriptor(object, key)!;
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

/** Freezes a class with its methods, and with the data that decorators have attached to it. */
export function freezeMachineClass(type: Function): void {
  const metadata: unknown = Reflect.get(
    type,
    Reflect.get(Symbol, 'metadata') ?? Symbol.for('Symbol.metadata'),
  );
  freezeContents(readContents([], [type, type.prototype, metadata].filter(isReference)));
}

/** Freezes the objects of a value, and the functions in them. */
export function freezeContents({ objects, parts }: Contents): void {
  for (const object of objects.filter(isCollection))
    for (const name of CHANGING_METHODS)
      if (name in object) Reflect.defineProperty(object, name, { value: refuseChange });
  for (const object of [...objects, ...parts.filter((part) => typeof part === 'function')])
    freezeConstant(object);
}

function refuseChange(): never {
  throw new TypeError(
    'a large Map or Set at the top level of a module is a constant; change a copy, or a field',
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
