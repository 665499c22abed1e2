/**
 * All calls share the class of a machine, and so all that decorators and other statements have attached to it. None of
 * that may remember a call. So attached data is frozen, and `check.ts` refuses the values that freezing cannot protect.
 */
import { isReference } from '../fields/object-graph.js';
import { isContainer, isMachineClass, listParts } from './contents.js';

/** Decoraft's own tags forward to the values of the running call. The types of `tsc` are only names of classes. */
const IGNORED_METADATA = /^(?:decoraft|design):/;

const statelessClosures = new WeakSet<Function>();
/** For each result of {@link forwardMethod}: the wrapper that the first evaluation has created. */
const firstWrappers = new WeakMap<Function, Function>();

/** Declares that a closure of Decoraft remembers no call, so that the class of a machine may have it. */
export const markStateless = (closure: Function): void => void statelessClosures.add(closure);
export const isMarkedStateless = (closure: Function): boolean => statelessClosures.has(closure);
export const findFirstWrapper = (method: Function): Function | undefined => firstWrappers.get(method);

/** Defines a property whose value belongs to the running call. */
export function forwardProperty(owner: Function, key: PropertyKey, holder: { value: unknown }): void {
  const flags = { configurable: true, enumerable: true };
  const get = (): unknown => holder.value;
  function set(this: Function, value: unknown): void {
    // An assignment through a subclass must not change its base class. A proxy of the owner has the same prototype.
    if (this.prototype === owner.prototype) holder.value = value;
    else Object.defineProperty(this, key, { ...flags, value, writable: true });
  }
  markStateless(get);
  Object.defineProperty(owner, key, { ...flags, get, set });
}

/** Returns a method that calls the running call's version of a wrapper, and has its properties and metadata. */
export function forwardMethod(first: Function, getCurrent: () => Function): Function {
  // oxlint-disable-next-line unbound-method -- Unlike a function expression, a method has no `prototype`.
  const { method } = {
    method(this: unknown, ...args: unknown[]): unknown {
      return Reflect.apply(getCurrent(), this, args);
    },
  };
  for (const key of Reflect.ownKeys(first).filter((each) => each !== 'prototype')) {
    const property = Reflect.getOwnPropertyDescriptor(first, key)!;
    if ('value' in property && !isReference(property.value)) Object.defineProperty(method, key, property);
    else
      forwardProperty(method, key, {
        get value() {
          return Reflect.get(getCurrent(), key);
        },
        set value(value) {
          Reflect.set(getCurrent(), key, value);
        },
      });
  }
  for (const key of Reflect.getOwnMetadataKeys(first))
    Reflect.defineMetadata(key, Reflect.getOwnMetadata(key, first), method);
  markStateless(method);
  firstWrappers.set(method, first);
  return Object.setPrototypeOf(method, Object.getPrototypeOf(first));
}

export interface Attachments {
  /** The class, its prototype, and the functions and plain data that these reach, also as metadata. */
  readonly objects: ReadonlySet<object>;
  /** All keys and values of those objects. */
  readonly parts: readonly unknown[];
}

export function readAttachments(type: Function): Attachments {
  const metadata: unknown = Reflect.get(type, Reflect.get(Symbol, 'metadata'));
  const objects = new Set<object>([type, type.prototype, metadata].filter(isReference));
  const parts: unknown[] = [];
  for (const object of objects)
    for (const part of [...listParts(object), ...listMetadata(object)]) {
      // The `prototype` of a function stays as `freezeShallowly` leaves it.
      if (typeof object === 'function' && part === object.prototype) continue;
      parts.push(part);
      if (typeof part === 'function' ? !isForeign(part) : isContainer(part)) objects.add(part as object);
    }
  return { objects, parts };
}

/** Whether a function is another machine, or a built-in one such as `String`. */
export function isForeign(value: Function): boolean {
  return Reflect.getOwnPropertyDescriptor(globalThis, value.name)?.value === value || isMachineClass(value);
}

/** `Reflect.defineMetadata` keeps its values outside of their owner, so it also works on a frozen one. */
function listMetadata(owner: object): readonly unknown[] {
  return [undefined, ...Reflect.ownKeys(owner)].flatMap((member) =>
    Reflect.getOwnMetadataKeys(owner, member!)
      .filter((key) => typeof key !== 'string' || !IGNORED_METADATA.test(key))
      .map((key) => Reflect.getOwnMetadata(key, owner, member!)),
  );
}
