/**
 * # The realm of a release
 *
 * A release and its libraries see the same clock, random numbers, time zone and locale on every computer. Two
 * mechanisms provide that:
 *
 * - The code of a release has its own `Date`, `Math`, `globalThis` and so on, as variables: see `globals.ts`.
 *   They read the time and the random numbers of the running call, from `sources.ts`. Code without those
 *   gets `probes.ts`.
 * - Methods such as `getHours` and `localeCompare` belong to prototypes, which the whole process shares.
 *   `prototypes.ts` exchanges them for the duration of a call, for those of `dates.ts`, `locale.ts` and `temporal.ts`.
 *   Calls are synchronous, so the rest of the program always finds its own methods. It also keeps `Buffer` from its shared pool.
 *   A batch of calls shares one exchange: see {@link holdRealm}.
 *
 * So each call of a release's code must go through {@link runInContext}, which also gives it fresh modules: see
 * `modules/program.ts`. Logs depend on all behaviour in this folder: a change needs a new `RULES_VERSION`.
 *
 * A context of `node:vm` would have prototypes of its own. But then `instanceof Map` would fail for each argument
 * and each value of the state, and the simulator could not run in browsers. A realm is not a security boundary.
 */
import {
  callGuard,
  exchangeForbiddenScope,
  findLackingResource,
  leaveRealm,
  setRealmExit,
} from '../../base/index.js';
import type { Globals } from './globals.js';
import { forgetChangedMethods, installMethods, restoreMethods } from './prototypes.js';
import { Probe, runProbed } from './probes.js';
import type { ScopeSlot } from './sources.js';
import { CallContext, getContext, PROCESS_CONTEXT, setContext } from './context.js';

export interface Realm {
  /** See `RULES_VERSION`. */
  readonly rules: number;
  readonly globals: Globals;
  /** Frees the libraries and the other values that outlast a call. Their next use computes them again. */
  readonly dropLasting: () => void;
}

/** A static property, so that subclasses and proxies of a class have it too. */
const REALM = Symbol('realm');

let nativeClone = globalThis.structuredClone;
let isCloneReplaced = false;
/** Whether {@link holdRealm} is running. */
let isHeld = false;
const faultHandlers = new Set<() => void>();

export function setRealm(type: object, realm: Realm): void {
  Object.defineProperty(type, REALM, { value: realm });
}

/** Takes a class or an instance. Returns `undefined` for code that runs from its sources. */
export function findRealm(owner: object): Realm | undefined {
  const type = typeof owner === 'function' ? owner : owner.constructor;
  return (type as { [REALM]?: Realm })[REALM];
}

/** Returns the version of the rules of a class or an instance. Code that runs from its sources has version 1. */
export const getRules = (owner: object): number => findRealm(owner)?.rules ?? 1;

/** Whether a command of this class or instance fails if the state would not keep what it has computed. */
export const isExact = (owner: object): boolean => getRules(owner) >= 2;

export const findCurrentRealm = (): Realm | undefined => getContext().realm as Realm | undefined;

export const getNativeClone = (): typeof structuredClone => nativeClone;

/** Returns `undefined` outside of the calls of this realm. */
export function findScopeSlot(realm: Realm): ScopeSlot | undefined {
  const context = getContext();
  if (realm !== context.realm) return undefined;
  return (context.slot ??= context.sources.lender?.lendSlot(realm) ?? {});
}

/** Drops the top-level values of the running call, before its code runs once more. */
export function resetScope(): void {
  getContext().slot = undefined;
}

/** Calls `handler` if the running call, or one around it, runs out of time, memory or stack. */
export function onFault(handler: () => void): void {
  faultHandlers.add(handler);
}

/**
 * Runs code of a release. Without a realm, the code has the methods of the process, also within a call of another
 * release. A sandbox may skip `finally` blocks within `runUserCode`, so call this function outside of that.
 */
export function runInContext<Result>(context: CallContext, code: () => Result): Result {
  let error: unknown;
  try {
    enterContext(context);
    return code();
  } catch (thrown) {
    error = thrown;
    throw thrown;
  } finally {
    leaveContext(context, error);
  }
}

/** The first half of {@link runInContext}. {@link leaveContext} must follow, also if this throws. */
export function enterContext(context: CallContext): void {
  context.outer = getContext();
  if (isHeld && context.outer === PROCESS_CONTEXT) reenter(context);
  context.foundNativeClone = !isCloneReplaced;
  context.outerScope = exchangeForbiddenScope(context);
  switchTo(context);
  if (context.clone && !isCloneReplaced) replaceClone(context.clone);
}

/** @param error The error that has ended the code, if any. */
export function leaveContext({ outer, outerScope, foundNativeClone }: CallContext, error: unknown): void {
  // The stack has overflowed at the call of `enterContext`.
  if (!outer) return;
  if (outer === PROCESS_CONTEXT) {
    setContext(outer);
    if (isHeld) setRealmExit(restoreProcess);
    else restoreProcess();
  } else {
    if (isCloneReplaced && foundNativeClone) restoreClone();
    switchTo(outer);
  }
  exchangeForbiddenScope(outerScope);
  if (faultHandlers.size > 0) notifyOfFault(error);
}

/**
 * Runs a batch of calls, and leaves the exchanged built-ins in place from one call to the next. Code that calls the
 * application or a feature between two calls must use `leaveRealm` first.
 */
export function holdRealm<Result>(batch: () => Result): Result {
  const wasHeld = isHeld;
  isHeld = true;
  try {
    return batch();
  } finally {
    isHeld = wasHeld;
    leaveRealm();
  }
}

/** Begins a call within {@link holdRealm}. The call must not see a built-in that an earlier one has assigned. */
function reenter({ clone }: CallContext): void {
  setRealmExit(undefined);
  forgetChangedMethods();
  if (isCloneReplaced && globalThis.structuredClone !== clone) restoreClone();
}

function restoreProcess(): void {
  if (isCloneReplaced) restoreClone();
  restoreMethods();
}

function replaceClone(clone: typeof structuredClone): void {
  nativeClone = globalThis.structuredClone;
  isCloneReplaced = true;
  globalThis.structuredClone = clone;
}

function restoreClone(): void {
  globalThis.structuredClone = nativeClone;
  isCloneReplaced = false;
}

function notifyOfFault(error: unknown): void {
  if (callGuard.fault || findLackingResource(error)) for (const handler of faultHandlers) handler();
  if (!findCurrentRealm()) faultHandlers.clear();
}

/** Runs code with the first probe. Only for code that {@link runProbed} has accepted, or whose result is not stored. */
export function runPure<Result>(
  realm: Realm | undefined,
  code: () => Result,
  where = 'a constructor',
): Result {
  return runInContext(new CallContext(realm, new Probe(), where), code);
}

/** The classes whose constructor, without arguments, depends neither on the time nor on random numbers. */
const probedClasses = new WeakSet<Function>();

/** Calls the constructor of a machine without arguments. Throws like {@link runConstructor}. */
export function instantiate<Instance>(type: new () => Instance): Instance {
  if (probedClasses.has(type)) return runPure(findRealm(type), () => new type());
  const instance = runConstructor(type, () => new type());
  probedClasses.add(type);
  return instance;
}

/** @throws TypeError If the fields depend on the time or on random numbers. */
export function runConstructor<Instance>(type: Function, construct: () => Instance): Instance {
  return runProbed({
    where: `the constructor of ${type.name}`,
    isRare: true,
    run: (sources) => runInContext(new CallContext(findRealm(type), sources, 'a constructor'), construct),
  });
}

function switchTo(context: CallContext): void {
  setContext(context);
  const realm = findCurrentRealm();
  if (realm) installMethods(realm.globals.variables);
  else restoreMethods();
}
