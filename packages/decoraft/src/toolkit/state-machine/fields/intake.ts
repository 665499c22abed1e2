/**
 * The only way into the fields of a machine: values are checked, and objects are copied. A new object looks
 * like a constant of the program, which other machines, entities and nodes of the process would share.
 */
import {
  createMemory,
  DecoraftError,
  describeNonData,
  getBytes,
  getDataKind,
  getMemoryClass,
  hasDataPrototype,
  MAX_VALUE_ITEMS,
  readSecret,
  Secret,
} from '../../base/index.js';
import { isDense } from './before-images.js';
import { createFault, type Fault, findLoss, findOpaqueValue, haveOverlap, OVERLAP } from './losses.js';
import { weighHoles, weighObject, weighSlot } from './memory.js';
import { createEmpty, findReachable, isLockedByUser, isReference, type Properties } from './object-graph.js';

/** No result could hold such an array, which one assignment creates. */
export const SPARSE_ARRAY = `an array with holes and a length of ${MAX_VALUE_ITEMS} or more`;

/** The objects that a machine has already. */
export interface Owner {
  /** Returns the object of the machine that `value` is or stands for. */
  findOwned(value: object): object | undefined;
}

/** Copies the values of one change together, so that they keep their shared references and cycles. */
export class Intake {
  /** Describes a value that cannot be stored. Then the copies must be discarded. */
  fault: Fault | undefined;
  /** The estimated memory of the new values. Never less than they add to `weighState`. */
  bytes = 0;
  readonly #rules: number;
  readonly #owner: Owner | undefined;
  /** An adopted object is its own copy. */
  #copies: Map<object, object> | undefined;
  #adopted: readonly unknown[] | undefined;
  /** All objects within {@link #adopted}. Created on first use: most commands store whole arguments, or none. */
  #adoptedParts: ReadonlySet<object> | undefined;

  /** @param rules From version 2 on, an object is refused if its copy would behave differently. See `losses.ts`. */
  constructor(rules: number, owner?: Owner) {
    this.#rules = rules;
    this.#owner = owner;
  }

  /**
   * Makes the state keep these values and their parts as they are. They are only weighed.
   *
   * @param values Trees of plain data with their own memory. No code may change them, or keep them outside of the state.
   */
  adopt(values: readonly unknown[]): void {
    this.#adopted = values;
  }

  #isAdopted(object: object): boolean {
    const adopted = this.#adopted;
    if (!adopted) return false;
    return adopted.includes(object) || (this.#adoptedParts ??= findReachable(adopted)).has(object);
  }

  /**
   * Returns the value to store. The copy of an object only gets its contents at {@link finish}.
   *
   * @param key The name of its place, for the error.
   */
  take(value: unknown, key?: unknown): unknown {
    this.bytes += weighSlot(key) + weighSlot(value);
    if (!isReference(value)) return this.#check(value, key);
    if (this.#isAdopted(value)) {
      (this.#copies ??= new Map()).set(value, value);
      return value;
    }
    const owned = this.#owner?.findOwned(value);
    if (owned) return this.#check(owned, key);
    const opaque = this.#rules >= 3 ? findOpaqueValue(value, key) : undefined;
    if (opaque) this.addFault(opaque);
    else this.#check(value, key);
    let copy = this.findCopy(value);
    if (!copy) (this.#copies ??= new Map()).set(value, (copy = createCopy(value)));
    return copy;
  }

  findCopy(original: unknown): object | undefined {
    return this.#copies?.get(original as object);
  }

  get copyCount(): number {
    return this.#copies?.size ?? 0;
  }

  /** Returns the objects that have copies. */
  listOriginals(): readonly object[] {
    return this.#copies ? [...this.#copies.keys()] : [];
  }

  refuse(what: string, key?: unknown): void {
    this.addFault(createFault(what, key));
  }

  /** Keeps the same fault in any order, because builds may declare their fields in different orders. */
  addFault(fault: Fault): void {
    if (this.fault === undefined || fault.what < this.fault.what) this.fault = fault;
  }

  /** Fills all copies. The map grows during the traversal: recursion could overflow the stack. */
  finish(): void {
    if (!this.#copies) return;
    for (const [original, copy] of this.#copies)
      if (original === copy) this.#weigh(original);
      else this.#fill(original, copy);
    // An owner has further binary data, and makes this check itself.
    if (this.#rules >= 2 && !this.#owner && haveOverlap(this.#copies.keys())) this.addFault(OVERLAP);
  }

  #check(value: unknown, key: unknown): unknown {
    const fault = describeNonData(value);
    if (fault !== undefined) this.refuse(fault, key);
    return value;
  }

  /** Counts the same bytes for an adopted object as {@link #fill} does for a copied one. */
  #weigh(object: object): void {
    const kind = getDataKind(object);
    this.bytes += weighObject(kind === 'object' ? {} : object);
    if (kind === 'object') for (const [key, value] of Object.entries(object)) this.take(value, key);
    else if (kind === 'array' || kind === 'set')
      for (const value of object as Iterable<unknown>) this.take(value);
    else if (kind === 'map')
      for (const [key, value] of object as Map<unknown, unknown>) {
        this.take(key);
        this.take(value, key);
      }
  }

  #fill(original: object, copy: object): void {
    const kind = getDataKind(original);
    // The keys of an object count in `take`, so the empty copy is enough.
    this.bytes += weighObject(copy);
    if (kind === 'secret') return;
    const loss = this.#rules >= 2 ? findLoss(original, 'field') : undefined;
    if (loss) return this.addFault(loss);
    if (kind === 'map') {
      for (const [key, value] of original as Map<unknown, unknown>)
        (copy as Map<unknown, unknown>).set(this.take(key), this.take(value, key));
    } else if (kind === 'set') {
      for (const value of original as Set<unknown>) (copy as Set<unknown>).add(this.take(value));
    } else if (kind === 'date') (copy as Date).setTime((original as Date).getTime());
    else if (kind === 'binary') getBytes(copy).set(getBytes(original));
    else if (kind) this.#fillProperties(original as Properties, copy as Properties);
  }

  #fillProperties(original: Properties, copy: Properties): void {
    const fault = describeIrregularity(original);
    if (fault !== undefined) this.refuse(fault);
    if (Array.isArray(original) && isDense(original)) {
      for (let at = 0; at < original.length; at++) copy[at] = this.take(original[at], at);
    } else {
      if (Array.isArray(original)) {
        copy['length'] = original.length;
        this.bytes += weighHoles(original.length);
      }
      for (const key of Object.keys(original)) {
        const value = this.take(original[key], key);
        if (key !== '__proto__') copy[key] = value;
        else
          Object.defineProperty(copy, key, { value, writable: true, enumerable: true, configurable: true });
      }
    }
    if (!isLockedByUser(original)) return;
    if (Object.isFrozen(original)) Object.freeze(copy);
    else if (Object.isSealed(original)) Object.seal(copy);
    else Object.preventExtensions(copy);
  }
}

function createCopy(original: object): object {
  switch (getDataKind(original)) {
    case 'object':
      return Object.getPrototypeOf(original) === null ? createEmpty(original) : {};
    case 'map':
      return new Map();
    case 'set':
      return new Set();
    case 'date':
      return new Date(0);
    case 'secret':
      return new Secret(readSecret(original as Secret));
    case 'binary':
      return createMemory(getMemoryClass(original)!, getBytes(original));
    default:
      return createEmpty(original);
  }
}

/** Describes an object or array that cannot be stored, whatever its values are. */
export function describeIrregularity(object: object): string | undefined {
  if (hasDataPrototype(object)) return createFault('a prototype', '__proto__').what;
  if (Object.getOwnPropertySymbols(object).length > 0) return 'a symbol as a key';
  const isSparse = Array.isArray(object) && object.length >= MAX_VALUE_ITEMS && !isDense(object);
  return isSparse ? SPARSE_ARRAY : undefined;
}

/** @param where The code that has produced the value. */
export function createRefusal(where: string, { remedy, what }: Fault): DecoraftError {
  return new DecoraftError('InvalidArgument', `${where} cannot store ${what}; ${remedy}`);
}

/**
 * Returns a copy of a whole state.
 *
 * @param rules See {@link Intake}.
 * @throws DecoraftError `InvalidArgument` if it is not data.
 */
export function copyState(state: unknown, where: string, rules: number): unknown {
  const intake = new Intake(rules);
  const copy = intake.take(state);
  intake.finish();
  if (intake.fault !== undefined) throw createRefusal(where, intake.fault);
  return copy;
}
