/** Looks into a top-level value, without running any of its code. */
import { getBytes, isObject } from '../../base/index.js';
import { StateMachine } from '../api/machine.js';

export interface Contents {
  /** All keys and values that it reaches through data. A change of the data changes this list. */
  readonly parts: readonly unknown[];
  /** The objects that were opened for these. */
  readonly objects: readonly object[];
  /** Whether it has a function or an instance of a class, which may have state that {@link parts} lacks. */
  readonly hasCode: boolean;
  /** Whether it has only plain objects and arrays, which can be frozen. */
  readonly isPlain: boolean;
}

const PLAIN_PROTOTYPES = new Set<unknown>([null, Object.prototype, Array.prototype]);
const DATA_PROTOTYPES = new Set<unknown>([Map, Set, Date, RegExp].map(({ prototype }) => prototype));

export const isPrimitive = (value: unknown): boolean => Object(value) !== value;

const isPlain = (value: object): boolean => PLAIN_PROTOTYPES.has(Reflect.getPrototypeOf(value));

/** Whether a value is an object whose whole state {@link readContents} can see. */
export function isContainer(value: unknown): value is object {
  if (typeof value !== 'object' || value === null) return false;
  return isPlain(value) || ArrayBuffer.isView(value) || DATA_PROTOTYPES.has(Reflect.getPrototypeOf(value));
}

export function isMachineClass(value: unknown): value is Function {
  return typeof value === 'function' && value.prototype instanceof StateMachine;
}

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
  return { parts, objects: [...objects], hasCode, isPlain: !hasCode && [...objects].every(isPlain) };
}

function listParts(object: object): Iterable<unknown> {
  if (Array.isArray(object)) return object;
  if (object instanceof Map || object instanceof Set) return [...object.entries()].flat();
  if (object instanceof Date) return [object.getTime()];
  if (ArrayBuffer.isView(object)) return getBytes(object);
  return Reflect.ownKeys(object).flatMap((key) => {
    const { get, set, value } = Reflect.getOwnPropertyDescriptor(object, key)!;
    return [key, get ?? set ?? value];
  });
}

/** Freezes the objects of a value, and the functions in them. */
export function freezeContents({ objects, parts }: Contents): void {
  const functions = parts.filter((part) => typeof part === 'function');
  for (const object of [...objects, ...functions])
    if (!ArrayBuffer.isView(object) && !(object instanceof RegExp)) Object.freeze(object);
}
