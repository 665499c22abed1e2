/** Classifies, copies and restores the objects that the fields of a machine hold. */
import { hasDataPrototype, isSecret } from '../../base/index.js';
import { isEvent } from '../api/event.js';
import { TableField } from '../api/table.js';
import { isExact } from '../realm/realm.js';
import { copyContent } from './content-copy.js';
import { isOrdinaryClass } from './private-fields.js';

export type Properties = Record<PropertyKey, unknown>;
export type Collection = Map<unknown, unknown> | Set<unknown>;

/**
 * No state holds the last two kinds, but a running method may. An `instance` of a class keeps all of its content in
 * properties, so {@link copyGraph} can copy it. An `opaque` object may have hidden content.
 */
export type Kind = 'plain' | 'collection' | 'date' | 'binary' | 'secret' | 'instance' | 'opaque';

/** Whether `value` has an identity: an object, an array or a function. */
export function isReference(value: unknown): value is object {
  return typeof value === 'object' ? value !== null : typeof value === 'function';
}

/** The objects that only Decoraft has frozen, because all calls share them. */
const constants = new WeakSet<object>();

export function freezeConstant(value: object): void {
  if (Object.isExtensible(value)) constants.add(value);
  Object.freeze(value);
}

/** Whether the user has frozen or sealed an object, so that its copy in the state is locked too. */
export function isLockedByUser(value: object): boolean {
  return !Object.isExtensible(value) && !constants.has(value);
}

export function getKind(value: object): Kind {
  const prototype = Reflect.getPrototypeOf(value);
  if (prototype === Object.prototype || prototype === Array.prototype || prototype === null) return 'plain';
  if (prototype === Map.prototype || prototype === Set.prototype) return 'collection';
  if (prototype === Date.prototype) return 'date';
  if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer) return 'binary';
  if (isSecret(value)) return 'secret';
  return isOrdinaryClass(prototype) ? 'instance' : 'opaque';
}

/** Whether `Object.freeze` cannot protect the contents of an object. */
export function isNeverFrozen(object: object): boolean {
  const kind = getKind(object);
  return kind === 'collection' || kind === 'date' || kind === 'binary';
}

export function insert(collection: Collection, key: unknown, value: unknown): void {
  if (collection instanceof Map) collection.set(key, value);
  else collection.add(key);
}

export function getParts(object: object): Iterable<unknown> {
  const kind = getKind(object);
  if (kind === 'collection') return iterateCollection(object as Collection);
  if (kind === 'binary' || kind === 'date' || kind === 'secret') return [];
  const values: unknown[] = Object.values(object);
  return hasDataPrototype(object) ? [...values, Object.getPrototypeOf(object)] : values;
}

function* iterateCollection(collection: Collection): Iterable<unknown> {
  yield* collection.keys();
  if (collection instanceof Map) yield* collection.values();
}

/** Returns the objects that `root` reaches, including itself. */
export function findReachable(root: object): ReadonlySet<object> {
  const objects = new Set([root]);
  for (const object of objects) for (const part of getParts(object)) if (isReference(part)) objects.add(part);
  return objects;
}

/** Returns an empty object or array with the prototype of `value`. */
export function createEmpty(value: object): object {
  return Array.isArray(value) ? [] : (Object.create(Reflect.getPrototypeOf(value)) as object);
}

/** The properties or entries of one object at one moment. */
export class ShallowCopy {
  readonly #entries: readonly (readonly [unknown, unknown])[] | undefined;
  readonly #properties: readonly (readonly [PropertyKey, PropertyDescriptor])[];
  readonly #isExtensible: boolean;

  constructor(source: object) {
    if (getKind(source) === 'collection') this.#entries = [...(source as Collection).entries()];
    this.#properties = Reflect.ownKeys(source).map((key) => [
      key,
      Reflect.getOwnPropertyDescriptor(source, key) ?? {},
    ]);
    this.#isExtensible = Object.isExtensible(source);
  }

  getValues(): readonly unknown[] {
    return this.#entries?.flat() ?? this.#properties.map(([, { value }]): unknown => value);
  }

  /** Replaces the content of `target`, except for properties that are locked. */
  writeTo(target: object, convert: (value: unknown, key?: PropertyKey) => unknown): void {
    if (this.#entries) (target as Collection).clear();
    for (const [key, value] of this.#entries ?? [])
      insert(target as Collection, convert(key), convert(value));
    const keys = Reflect.ownKeys(target);
    // Only if necessary: an object from which a property was deleted stays slow.
    if (keys.some((key, at) => key !== this.#properties[at]?.[0]))
      for (const key of keys) Reflect.deleteProperty(target, key);
    for (const [key, property] of this.#properties)
      Reflect.defineProperty(
        target,
        key,
        'value' in property ? { ...property, value: convert(property.value, key) } : property,
      );
    if (!this.#isExtensible) Object.preventExtensions(target);
  }
}

/**
 * Copies objects and collections, so that the result contains no proxies of them.
 *
 * @param convertLeaf Receives all other values.
 */
export function copyGraph(root: unknown, convertLeaf = (leaf: unknown) => leaf): unknown {
  const copies = new Map<object, object>();
  const convert = (value: unknown): unknown => {
    if (!isReference(value)) return convertLeaf(value);
    if (!copies.has(value)) {
      const kind = getKind(value);
      if (kind === 'collection') copies.set(value, value instanceof Map ? new Map() : new Set());
      else if (kind === 'plain' || kind === 'instance') copies.set(value, createEmpty(value));
    }
    return copies.get(value) ?? convertLeaf(value);
  };
  const result = convert(root);
  // The map grows during the traversal. Recursion could overflow the stack.
  for (const [source, copy] of copies) new ShallowCopy(source).writeTo(copy, convert);
  return result;
}

/**
 * A copy in memory of everything that a machine's fields reach. Encodes nothing and calls no code of the
 * machine.
 */
export class Checkpoint {
  readonly #machine: object;
  readonly #copies = new Map<object, ShallowCopy>();
  readonly #prototypes = new Map<object, object | null>();
  /** The copies of dates and binary data, by their originals. */
  readonly #contents = new Map<unknown, object>();

  constructor(machine: object) {
    this.#machine = machine;
    const objects = new Set([machine]);
    for (const object of objects) {
      const prototype = Reflect.getPrototypeOf(object);
      const kind = getKind(object);
      if (kind === 'date' || kind === 'binary') this.#contents.set(object, copyContent(object)!);
      else if (kind !== 'secret') {
        const copy = new ShallowCopy(object);
        this.#copies.set(object, copy);
        this.#prototypes.set(object, prototype);
        for (const value of copy.getValues())
          if (isReference(value) && !isEvent(value) && !(value instanceof TableField)) objects.add(value);
      }
    }
  }

  /** Returns the objects that the fields reached at the time of the checkpoint. */
  listObjects(): readonly object[] {
    return [...this.#copies.keys(), ...(this.#contents.keys() as Iterable<object>)];
  }

  /** Restores objects in place. Dates, binary data and locked objects are replaced: nothing undoes `freeze` or `transfer`. */
  restore(): void {
    const replacements = new Map(this.#contents);
    for (const [object, prototype] of this.#prototypes)
      if (object !== this.#machine && isLocked(object, this.#machine))
        replacements.set(object, createLike(object, prototype));
    const convert = (value: unknown): unknown => replacements.get(value) ?? value;
    for (const [object, prototype] of this.#prototypes)
      Reflect.setPrototypeOf(convert(object) as object, convert(prototype) as object | null);
    for (const [object, copy] of this.#copies) copy.writeTo(convert(object) as object, convert);
  }
}

/** @param prototype The one that the object had before the command. */
function createLike(object: object, prototype: object | null): object {
  if (prototype === Map.prototype) return new Map();
  return prototype === Set.prototype ? new Set() : createEmpty(object);
}

function isLocked(object: object, machine: object): boolean {
  // A property may hide the methods that would restore a collection. The first rules restore it in place anyway.
  if (getKind(object) === 'collection')
    return isExact(machine) && (!Object.isExtensible(object) || Reflect.ownKeys(object).length > 0);
  return (
    !Object.isExtensible(object) ||
    Reflect.ownKeys(object).some((key) => {
      const property = Reflect.getOwnPropertyDescriptor(object, key);
      return !(key === 'length' && Array.isArray(object) ? property?.writable : property?.configurable);
    })
  );
}

/** The frozen objects without mutable parts that commands have found in their machines, with their depths. */
export const immutables = new WeakMap<object, number>();
/** Deeper objects count as mutable, so that the search cannot overflow the stack. */
const MAX_IMMUTABLE_DEPTH = 16;

/** Whether an object needs no proxy. Does not depend on earlier calls, which differ between replicas. */
export function isImmutable(value: object, maxDepth = MAX_IMMUTABLE_DEPTH): boolean {
  const known = immutables.get(value);
  if (known !== undefined) return known <= maxDepth;
  if (maxDepth === 0 || getKind(value) !== 'plain' || !Object.isFrozen(value)) return false;
  let depth = 1;
  for (const part of Object.values(value).filter(isReference)) {
    if (!isImmutable(part, maxDepth - 1)) return false;
    depth = Math.max(depth, immutables.get(part)! + 1);
  }
  immutables.set(value, depth);
  return true;
}

/** Whether a key names a position within the length of an array, unlike `-1` or `length`. */
export function isPosition(array: readonly unknown[], key: string | symbol): boolean {
  if (typeof key === 'symbol') return false;
  const position = Number(key) >>> 0;
  return position < array.length && String(position) === key;
}

/** Counts the positions of an array that have no element; 0 for other objects. Does not visit each hole. */
export function countHoles(object: object): number {
  // The array may have a property with the name of this method.
  if (!Array.isArray(object) || !Array.prototype.includes.call(object, undefined)) return 0;
  return object.length - Object.keys(object).filter((key) => isPosition(object, key)).length;
}

/** Keeps holes, and takes more elements than a call can have arguments. */
export function replaceTail(array: unknown[], start: number, tail: readonly unknown[]): void {
  array.length = start;
  tail.forEach((item, at) => (array[start + at] = item));
  array.length = start + tail.length;
}

/** The key of an access that concerns a whole object. */
export const ALL_KEYS = Symbol('decoraft.allKeys');

/** Receives the writes of an undo log, before they happen. See `live/reads.ts`. */
export interface WriteObserver {
  write(target: object, key: unknown): void;
  /**
   * Follows {@link write}, with the elements that leave an array and those that enter it.
   *
   * @param addedHoles The change in the number of its holes, which may be negative.
   */
  replace?(removed: readonly unknown[], added: readonly unknown[], addedHoles: number): void;
}
