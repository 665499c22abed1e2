/**
 * # Evaluations of a release
 *
 * A library may change one of its variables during a calculation, and set it back afterwards. If a call is stopped
 * in between, all later calls of this process calculate differently than those of other replicas. No undo log can
 * see such a variable.
 *
 * So a stopped call *discards* the evaluation of the release: its class, and the variables of all its modules. The
 * script then runs again. All groups of a process share the current evaluation, and each replaces its instances
 * before their next call: see `replica/machines/reload.ts`.
 */
import { withoutLimits } from '../../base/index.js';

/** The script of one release in this process. */
interface Script {
  readonly evaluate: () => Function;
  readonly hasLibraries: boolean;
  /** The class to which the release file has attached its definition. */
  readonly first: Function;
  /** `undefined` from a discard until the next use. */
  current: Function | undefined;
}

/** The script of each evaluated class, by the prototype of that class. */
const scripts = new WeakMap<object, Script>();
let discardCount = 0;

/** Evaluates a script for the first time, and returns its class. */
export function addScript<Class extends Function>(evaluate: () => Class, hasLibraries: boolean): Class {
  const first = evaluate();
  scripts.set(first.prototype as object, { evaluate, hasLibraries, first, current: first });
  return first;
}

const findScript = ({ prototype }: Pick<Function, 'prototype'>): Script | undefined =>
  scripts.get(prototype as object);

/** Whether a class comes from a script that includes code which the generator has not checked. */
export const hasLibraries = (type: Function): boolean => findScript(type)?.hasLibraries === true;

/** Returns the same prototype for all evaluations of a class. */
export function getFirstPrototype(type: Pick<Function, 'prototype'>): object {
  return (findScript(type)?.first ?? type).prototype as object;
}

/** Whether the code of this class must not run any more. */
export function isDiscarded(type: Function): boolean {
  const script = discardCount > 0 ? findScript(type) : undefined;
  return script !== undefined && script.current?.prototype !== type.prototype;
}

/** Discards the current evaluation of a release. @param type The class of any of its evaluations. */
export function discardEvaluation(type: Pick<Function, 'prototype'>): void {
  const script = findScript(type);
  if (!script?.current) return;
  script.current = undefined;
  discardCount += 1;
}

/** Returns the class that takes the place of a discarded one. Returns any other class itself. */
export function getCurrentClass<Class extends Function>(type: Class): Class {
  if (!isDiscarded(type)) return type;
  const script = findScript(type)!;
  if (!script.current) {
    const fresh = withoutLimits(script.evaluate);
    scripts.set(fresh.prototype as object, script);
    script.current = fresh;
  }
  return script.current as Class;
}
