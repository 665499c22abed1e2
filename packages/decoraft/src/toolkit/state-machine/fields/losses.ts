/**
 * Finds the parts of an object that its stored copy would lack, such as a getter. Code for which `isExact` holds cannot
 * store such an object. Earlier rules store the copy anyway. Logs depend on each decision in this file.
 */
import { getBytes, getDataKind, getMemoryClass } from '../../base/index.js';
import { findTemporalClass } from '../realm/temporal.js';

/** The reason why a value cannot be stored. */
export interface Fault {
  /** Continues "cannot store". */
  readonly what: string;
  readonly remedy: string;
}

export const OVERLAP: Fault = {
  what: 'two views of the same bytes',
  remedy: 'store a copy, such as Uint8Array.from(bytes.subarray(start, end))',
};

/** Listing the properties of a typed array turns each position into a string, which takes a second for 1 MB. */
const MAX_LISTED_ELEMENTS = 32;

/** Not an import: the simulator also runs in browsers. */
const util = typeof process === 'object' ? process.getBuiltinModule?.('node:util') : undefined;

export function createFault(
  what: string,
  key?: unknown,
  remedy = 'store only data, and use a Map for keys that come from callers',
): Fault {
  return {
    what: typeof key === 'string' ? `${what} under ${JSON.stringify(key.slice(0, 60))}` : what,
    remedy,
  };
}

/**
 * Finds an object whose content only the engine can read. Version 3 of the rules checks this first. Earlier rules store
 * raw JSON as a plain object, and refuse the others with the remedy for any class.
 */
export function findOpaqueValue(object: object, key: unknown): Fault | undefined {
  if (JSON.isRawJSON(object))
    return createFault('raw JSON', key, 'store its text, and call JSON.rawJSON(text) when you need the JSON');
  if (object instanceof Iterator) return createFault('an iterator', key, 'store the result of its toArray()');
  const name = getDataKind(object) ? undefined : findTemporalClass(object);
  if (name === undefined) return undefined;
  return createFault(
    `a ${name}`,
    key,
    `store the text of its toString(), and read that with ${name}.from(text)`,
  );
}

/**
 * Checks one object, without the objects that it holds. Calls no getter.
 *
 * @param place The objects of a row are frozen, so a read-only property stays read-only there.
 */
export function findLoss(object: object, place: 'field' | 'row'): Fault | undefined {
  const kind = getDataKind(object);
  if (kind === undefined || kind === 'secret') return undefined;
  if (Object.getOwnPropertySymbols(object).length > 0) return createFault('a symbol as a key');
  if (kind === 'binary') return findLossOfMemory(object);
  if (kind === 'object' || kind === 'array')
    return findLossOfPrototype(object) ?? findLossOfProperties(object, place);
  const extra = Object.getOwnPropertyNames(object).find((key) => !isGuard(object, key));
  return extra === undefined ? undefined : describeExtraProperty(object, extra);
}

/** Immer, and the constants of a release, protect a frozen Map or Set with methods of its own, which only throw. */
const isGuard = (object: object, key: string): boolean =>
  Object.isFrozen(object) && typeof Object.getOwnPropertyDescriptor(object, key)!.value === 'function';

/** The plain objects and arrays of another realm lose nothing. */
function findLossOfPrototype(object: object): Fault | undefined {
  const prototype = Reflect.getPrototypeOf(object);
  const isArray = Array.isArray(object);
  if (isArray ? prototype === Array.prototype : prototype === Object.prototype || prototype === null)
    return undefined;
  const name = getClassName(object);
  if (name === undefined) return createFault('a prototype', '__proto__');
  return name === (isArray ? 'Array' : 'Object') ? undefined : describeSubclass(name);
}

function findLossOfProperties(object: object, place: 'field' | 'row'): Fault | undefined {
  const isArray = Array.isArray(object);
  const isExtensible = Object.isExtensible(object);
  const mustBeWritable = isExtensible || !Object.isFrozen(object);
  const mustBeConfigurable = isExtensible || !Object.isSealed(object);
  for (const key of Object.getOwnPropertyNames(object)) {
    const { configurable, enumerable, writable } = Object.getOwnPropertyDescriptor(object, key)!;
    const isLength = isArray && key === 'length';
    if (writable === undefined)
      return createFault('a getter or setter', key, 'store its value, or compute it in a function');
    if (!enumerable && !isLength)
      return createFault(
        'a property that is not enumerable',
        key,
        'assign it like any other, or leave it out',
      );
    const isLocked = isLength
      ? isExtensible && !writable
      : writable !== mustBeWritable || configurable !== mustBeConfigurable;
    if (isLocked && place === 'field')
      return createFault('a locked property', key, 'assign it like any other, or freeze the whole object');
  }
  return undefined;
}

function findLossOfMemory(memory: object): Fault | undefined {
  if (Reflect.getPrototypeOf(memory) !== getMemoryClass(memory)!.prototype) {
    const name = getClassName(memory);
    // Most libraries return a Buffer where they promise a Uint8Array.
    if (name !== 'Buffer') return describeSubclass(name ?? 'an unnamed class');
  }
  if (!ArrayBuffer.isView(memory)) {
    const [extra] = Object.getOwnPropertyNames(memory);
    if (extra !== undefined) return describeExtraProperty(memory, extra);
    const isResizable = 'resizable' in memory && memory.resizable === true;
    return isResizable
      ? createFault('a resizable ArrayBuffer', undefined, 'store buffer.slice()')
      : undefined;
  }
  const view = memory as Uint8Array;
  // This native comparison also covers the enumerable properties, and takes microseconds for 1 MB.
  if (view.length > MAX_LISTED_ELEMENTS)
    return util?.isDeepStrictEqual(view, view.subarray()) === false ? describeExtraProperty(view) : undefined;
  // The positions come first.
  const extra = Object.getOwnPropertyNames(view)[view.length];
  return extra === undefined ? undefined : describeExtraProperty(view, extra);
}

/** Returns `undefined` if the prototype of an object is not that of a class. */
function getClassName(object: object): string | undefined {
  const prototype = Reflect.getPrototypeOf(object) ?? {};
  const type: unknown = Object.getOwnPropertyDescriptor(prototype, 'constructor')?.value;
  return typeof type === 'function' ? type.name || 'an unnamed class' : undefined;
}

const describeSubclass = (name: string): Fault =>
  createFault(
    `an instance of ${name}`,
    undefined,
    'store plain data, because the copy would lose its methods',
  );

const describeExtraProperty = (object: object, key?: string): Fault =>
  createFault(`an instance of ${getClassName(object)} with a property`, key, 'put both into a plain object');

/**
 * Returns the own properties of a machine that are not ordinary fields. Leaves out bound methods, which hold no state. Also
 * leaves out the properties that no rollback could remove, because all later commands would fail until a restart.
 */
export function listUnusualFields(instance: object): readonly (string | symbol)[] {
  const unusual: (string | symbol)[] = [];
  // Each command runs this, and these two lists together cost a third of `Reflect.ownKeys`.
  for (const name of Object.getOwnPropertyNames(instance)) {
    const { configurable, enumerable, value, writable } = Object.getOwnPropertyDescriptor(instance, name)!;
    if (configurable && !(enumerable && writable) && typeof value !== 'function') unusual.push(name);
  }
  for (const symbol of Object.getOwnPropertySymbols(instance))
    if (Object.getOwnPropertyDescriptor(instance, symbol)!.configurable) unusual.push(symbol);
  return unusual;
}

export const describeUnusualField = (key: string | symbol): Fault =>
  createFault('a field that is hidden, read-only or an accessor', String(key), 'declare an ordinary field');

/** Whether two of these objects are binary data with a byte in common. Their copies would no longer change together. */
export function haveOverlap(objects: Iterable<object>): boolean {
  const all: Uint8Array[] = [];
  for (const object of objects) {
    const view = ArrayBuffer.isView(object) || object instanceof ArrayBuffer ? getBytes(object) : undefined;
    if (view?.length) all.push(view);
  }
  if (all.length < 2) return false;
  for (const views of Map.groupBy(all, ({ buffer }) => buffer).values()) {
    let end = 0;
    for (const { byteOffset, length } of views.toSorted((one, other) => one.byteOffset - other.byteOffset)) {
      if (byteOffset < end) return true;
      end = byteOffset + length;
    }
  }
  return false;
}
