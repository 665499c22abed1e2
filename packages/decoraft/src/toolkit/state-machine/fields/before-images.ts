import { getBytes } from '../../base/index.js';
import { type Collection, getKind } from './object-graph.js';

/** The contents of a Map or Set, in order. Two arrays are ten times as fast to fill as a Map. */
export interface CollectionImage {
  readonly keys: readonly unknown[];
  /** `undefined` for a Set. */
  readonly values: readonly unknown[] | undefined;
}

/**
 * Shallow copies of objects from before their first change: the copy on write of a snapshot. An object that
 * is no longer reachable takes its image along.
 */
export class BeforeImages {
  #images: WeakMap<object, object> | undefined;

  has(value: object): boolean {
    return this.#find(value) !== undefined;
  }

  save(value: object): void {
    this.#images ??= new WeakMap();
    this.#images.set(value, createImage(value));
  }

  /** Returns the image of an object, array or date, or else the value itself. */
  getObject<Value extends object>(value: Value): Value {
    return (this.#find(value) as Value | undefined) ?? value;
  }

  getCollection(collection: Collection): CollectionImage | undefined {
    return this.#find(collection) as CollectionImage | undefined;
  }

  getBytes(value: object): Uint8Array {
    return (this.#find(value) as Uint8Array | undefined) ?? getBytes(value);
  }

  #find(value: object): object | undefined {
    return this.#images?.get(value);
  }
}

function createImage(value: object): object {
  switch (getKind(value)) {
    case 'collection': {
      const values = value instanceof Map ? [...value.values()] : undefined;
      return { keys: [...(value as Collection).keys()], values } satisfies CollectionImage;
    }
    case 'date':
      return new Date(value as Date);
    case 'binary':
      return getBytes(value).slice();
    default:
      return copyProperties(value);
  }
}

function copyProperties(source: object): object {
  const prototype = Reflect.getPrototypeOf(source);
  const isExtensible = Object.isExtensible(source);
  if (prototype === Array.prototype && isExtensible && isDense(source)) return (source as unknown[]).slice();
  const copy = Object.setPrototypeOf(Array.isArray(source) ? [] : {}, prototype) as object;
  Object.defineProperties(copy, Object.getOwnPropertyDescriptors(source));
  return isExtensible ? copy : Object.preventExtensions(copy);
}

/** Above this length, turning each position into a string takes noticeable time. */
const LONG_ARRAY = 1_024;

/** Whether a value is an array without holes and extra properties. */
export function isDense(value: object): boolean {
  if (!Array.isArray(value)) return false;
  if (value.length > LONG_ARRAY) {
    if (Object.values(value).length !== value.length) return false;
    for (let at = 0; at < value.length; at++) if (!Object.hasOwn(value, at)) return false;
    return true;
  }
  // `Object.keys` lists the positions first.
  const keys = Object.keys(value);
  return keys.length === value.length && (keys.length === 0 || keys.at(-1) === String(value.length - 1));
}
