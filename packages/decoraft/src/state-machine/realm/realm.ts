/**
 * # The realm of a release
 *
 * A release and its libraries see the same clock, random numbers, time zone and locale on every computer. Two
 * mechanisms provide that:
 *
 * - The code of a release has its own `Date`, `Math`, `globalThis` and so on, as variables: see `globals.ts`.
 *   They read the time and the random numbers of the running call, from `sources.ts`.
 * - Methods such as `getHours` and `localeCompare` belong to prototypes, which the whole process shares.
 *   `prototypes.ts` exchanges them for the duration of a call, for those of `dates.ts` and `locale.ts`. Calls are
 *   synchronous, so the rest of the program always finds its own methods.
 *
 * So each call of a release's code must go through {@link runInRealm}, which also gives it fresh modules: see
 * `modules/program.ts`. Logs depend on all behaviour in this folder: a change needs a new `ReleasedProgram.version`.
 *
 * A context of `node:vm` would have prototypes of its own. But then `instanceof Map` would fail for each argument
 * and each value of the state, and the simulator could not run in browsers. A realm is not a security boundary.
 */
import { callGuard, findLackingResource } from '../../base/index.js';
import type { Globals } from './globals.js';
import { installMethods, restoreMethods } from './prototypes.js';
import { createFixedSources, exchangeSources, type Sources } from './sources.js';

export interface Realm {
  readonly globals: Globals;
  /** Frees the libraries and the other values that outlast a call. Their next use computes them again. */
  readonly dropLasting: () => void;
}

/** The place for the top-level values of one call, or of all calls of a run. */
export interface ScopeSlot {
  /** Set at the first use of such a value. */
  scope?: object;
  /** Whether the call runs input schemas, which share their libraries. */
  readonly isInput?: boolean;
}

/** A static property, so that subclasses and proxies of a class have it too. */
const REALM = Symbol('realm');

let current: Realm | undefined;
/** Created on demand, because most calls need none. */
let currentSlot: ScopeSlot | undefined;
const faultHandlers = new Set<() => void>();

export function setRealm(type: object, realm: Realm): void {
  Object.defineProperty(type, REALM, { value: realm });
}

/** Takes a class or an instance. Returns `undefined` for code that runs from its sources. */
export function findRealm(owner: object): Realm | undefined {
  const type = typeof owner === 'function' ? owner : owner.constructor;
  return (type as { [REALM]?: Realm })[REALM];
}

export const findCurrentRealm = (): Realm | undefined => current;

/** Returns `undefined` outside of the calls of this realm. */
export function findScopeSlot(realm: Realm): ScopeSlot | undefined {
  return realm === current ? (currentSlot ??= {}) : undefined;
}

/** Drops the top-level values of the running call, before its code runs once more. */
export function resetScope(): void {
  currentSlot = undefined;
}

/** Calls `handler` if the running call, or one around it, runs out of time, memory or stack. */
export function onFault(handler: () => void): void {
  faultHandlers.add(handler);
}

/**
 * Runs code of a release. Without a realm, the code has the methods of the process, also within a call of another
 * release. A sandbox may skip `finally` blocks within `runUserCode`, so call this function outside of that.
 *
 * @param slot Calls with the same slot share their top-level values. By default, a call has its own.
 */
export function runInRealm<Result>(
  realm: Realm | undefined,
  sources: Sources,
  code: () => Result,
  slot?: ScopeSlot,
): Result {
  const outerRealm = current;
  const outerSlot = currentSlot;
  const outerSources = exchangeSources(sources);
  let error: unknown;
  try {
    switchTo(realm);
    currentSlot = slot;
    return code();
  } catch (thrown) {
    error = thrown;
    throw thrown;
  } finally {
    currentSlot = outerSlot;
    exchangeSources(outerSources);
    switchTo(outerRealm);
    if (faultHandlers.size > 0) notifyOfFault(error);
  }
}

function notifyOfFault(error: unknown): void {
  if (callGuard.fault || findLackingResource(error)) for (const handler of faultHandlers) handler();
  if (!current) faultHandlers.clear();
}

/** Runs code that replicas run at different moments, such as a constructor or an index. Its time is 0. */
export function runPure<Result>(realm: Realm | undefined, code: () => Result): Result {
  return runInRealm(realm, createFixedSources(0), code);
}

/** Calls the constructor of a machine without arguments. */
export function instantiate<Instance>(type: new () => Instance): Instance {
  return runPure(findRealm(type), () => new type());
}

function switchTo(realm: Realm | undefined): void {
  current = realm;
  if (realm) installMethods(realm.globals.variables);
  else restoreMethods();
}
