/** Looks into a top-level value, without running any of its code. */
import { getBytes, isObject } from '../../base/index.js';
import { StateMachine } from '../api/machine.js';
import { freezeConstant, isReference } from '../fields/object-graph.js';

export interface Contents {
  /** All keys and values that it reaches through data. A change of the data changes this list. */
  readonly parts: readonly unknown[];
  /** The objects that were opened for these. */
  readonly objects: readonly object[];
  /** Whether it has a function or an instance of a class, which may have state that {@link parts} lacks. */
  readonly hasCode: boolean;
  /** Whether {@link freezeContents} protects all of it. */
  readonly isFreezable: boolean;
}

const FREEZABLE_PROTOTYPES = new Set<unknown>([
  null,
  Object.prototype,
  Array.prototype,
  Map.prototype,
  Set.prototype,
]);
const OTHER_DATA_PROTOTYPES = new Set<unknown>([Date.prototype, RegExp.prototype]);
const CHANGING_METHODS = ['add', 'set', 'delete', 'clear', 'getOrInsert', 'getOrInsertComputed'];

export const isPrimitive = (value: unknown): boolean => !isReference(value);

const isFreezable = (value: object): boolean => FREEZABLE_PROTOTYPES.has(Reflect.getPrototypeOf(value));

/** Whether a value is an object whose whole state {@link readContents} can see. */
export function isContainer(value: unknown): value is object {
  if (typeof value !== 'object' || value === null) return false;
  return (
    isFreezable(value) ||
    ArrayBuffer.isView(value) ||
    OTHER_DATA_PROTOTYPES.has(Reflect.getPrototypeOf(value))
  );
}

export function isMachineClass(value: unknown): value is Function {
  return typeof value === 'function' && value.prototype instanceof StateMachine;
}

export const STANDARD_SCHEMA = '~standard';

/** See https://standardschema.dev. */
export const isSchema = (value: unknown): boolean =>
  !isPrimitive(value) && STANDARD_SCHEMA in (value as object);

/** @param opensFunction Whether to include the properties and methods of a value that is a function. */
export function readContents(value: unknown, opensFunction: boolean): Contents {
  const parts = [value];
  const objects = new Set<object>(isContainer(value) ? [value] : []);
  if (opensFunction && typeof value === 'function') {
    objects.add(value);
    if (isObject(value.prototype)) objects.add(value.prototype);
  }
  for (const object of objects)
    for (const part of listParts(object)) {
      parts.push(part);
      if (isContainer(part)) objects.add(part);
    }
  const hasCode = parts.some((part) => !isPrimitive(part) && !isContainer(part));
  return { parts, objects: [...objects], hasCode, isFreezable: !hasCode && [...objects].every(isFreezable) };
}

function listParts(object: object): Iterable<unknown> {
  if (Array.isArray(object)) return object;
  if (isCollection(object)) return [...object.entries()].flat();
  if (object instanceof Date) return [object.getTime()];
  if (ArrayBuffer.isView(object)) return getBytes(object);
  const parts = [];
  for (const key of Reflect.ownKeys(object)) {
    const { get, set, value } = Reflect.getOwnPropertyDescriptor(object, key)!;
    parts.push(key, get ?? set ?? value);
  }
  return parts;
}

/** Freezes a function or class, with its prototype. */
export function freezeCode(code: Function): Function {
  const contents = readContents(code, true);
  contents.objects.forEach(allowOverrides);
  freezeContents(contents);
  return code;
}

/** A frozen property also forbids `this.run = this.run.bind(this)` in an heir. An accessor does not. */
function allowOverrides(owner: object): void {
  for (const [name, { value: inherited, writable }] of Object.entries(
    Object.getOwnPropertyDescriptors(owner),
  )) {
    if (!writable || name === 'constructor') continue;
    Reflect.defineProperty(owner, name, {
      get: () => inherited,
      set(value) {
        Object.defineProperty(this, name, { value, configurable: true, enumerable: true, writable: true });
      },
    });
  }
}

/** Freezes the objects of a value, and the functions in them. */
export function freezeContents({ objects, parts }: Contents): void {
  for (const object of objects.filter(isCollection))
    for (const name of CHANGING_METHODS)
      if (name in object) Reflect.defineProperty(object, name, { value: refuseChange });
  for (const object of [...objects, ...parts.filter((part) => typeof part === 'function')])
    if (!ArrayBuffer.isView(object)) freezeConstant(object);
}

/** `Object.freeze` alone does not protect a Map or Set. */
export function isFrozen(object: object): boolean {
  return Object.isFrozen(object) && (!isCollection(object) || object.clear === refuseChange);
}

function refuseChange(): never {
  throw new TypeError(
    'a large Map or Set at the top level of a module is a constant; change a copy, or a field',
  );
}

function isCollection(object: object): object is Map<unknown, unknown> | Set<unknown> {
  return object instanceof Map || object instanceof Set;
}
