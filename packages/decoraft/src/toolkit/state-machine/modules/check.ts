/** Tries a release out before it is written. A node does not repeat this, because it doubles the time to load. */
import { getErrorMessage } from '../../base/index.js';
import { findLine, findRunningLine, toSourceStack } from '../fields/source-lines.js';
import { findRealm, runConstructor } from '../realm/realm.js';
import { areIdentical, isMachineClass, isPrimitive, readContents } from './contents.js';
import type { FirstEvaluation } from './first-evaluation.js';
import { openProgram, type ReleasedProgram } from './load.js';
import { findFirstWrapper, isForeign, isMarkedStateless, readAttachments } from './machine-classes.js';
import type { Variable } from './variables.js';

const FRAME_OF_RELEASE = /([^\s(]+:\d+)\)? \[release \d+\]/;
/** The engine names a frozen class by its compiled source. */
const QUOTED_CLASS = /function 'class (\w*)[^]*'$/;

const REPEATED =
  'Each call runs this line again, but all calls share the classes of machines, functions, enums and frozen data, ' +
  'so it must not change one. Do that in a statement that uses no other top-level object. If a compiler has ' +
  'made this line from a decorator, import the TypeScript source of its package';

/**
 * Loads a release, and computes all its top-level values once more, as a call would.
 *
 * @throws Error With the file and line of the first problem.
 */
export async function checkProgram(released: ReleasedProgram): Promise<void> {
  const { classes, evaluation, program } = locateError(
    () => openProgram(released),
    'A node could not load this code',
  );
  locateError(() => classes.forEach(probeConstructor), 'A node would refuse this class');
  const machines = program.variables.filter(
    (each) => each.lifetime === 'constant' && isMachineClass(each.value) && findRealm(each.value) === program,
  );
  const firstParts = machines.map(listAttached);
  locateError(() => program.computeAll(), REPEATED);
  const changed = machines.find((machine, at) => !areIdentical(listAttached(machine), firstParts[at]!));
  if (changed)
    throw new Error(
      `${changed.name}: a decorator changes its metadata whenever a call applies it again. Set the metadata in a decorator that does nothing else, and pass it only literals, enums or data in \`Object.freeze\``,
    );
  for (const machine of machines) checkAttachments(machine, evaluation);
  checkKeys(machines, evaluation);
  let lateLine: string | undefined;
  program.onUseOutside = () => (lateLine ??= findRunningLine());
  await new Promise((resolve) => setTimeout(resolve, 1));
  if (lateLine !== undefined)
    throw new Error(
      `${lateLine}: a promise or timer uses a top-level value after the modules have loaded. No call would see its effect, so do that work synchronously`,
    );
}

/** Throws if the initial fields depend on the clock. Other errors may only be due to missing arguments. */
function probeConstructor(type: new () => unknown): void {
  runConstructor(type, () => {
    try {
      return new type();
    } catch {
      return undefined;
    }
  });
}

function locateError<Result>(run: () => Result, remedy: string): Result {
  const { stackTraceLimit } = Error;
  // The line of the user may be far below those of a library.
  Error.stackTraceLimit = Infinity;
  try {
    return run();
  } catch (cause) {
    const error = cause instanceof Error ? cause : undefined;
    const place =
      error && (findLine(error) ?? FRAME_OF_RELEASE.exec(toSourceStack(String(error.stack)))?.[1]);
    const message = getErrorMessage(cause).replace(QUOTED_CLASS, 'class $1');
    throw new Error(`${place ? `${place}: ` : ''}${message}. ${remedy}`, { cause });
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
  }
}

function listAttached(machine: Variable): readonly unknown[] {
  return readAttachments(machine.value as Function).parts;
}

/** Refuses the values on a class that could keep a state although they are frozen: instances and closures. */
function checkAttachments(machine: Variable, { statements, values }: FirstEvaluation): void {
  const type = machine.value as Function;
  const { objects, parts } = readAttachments(type);
  const constants = [...values.keys()].filter(({ lifetime }) => lifetime === 'constant');
  const shared = new Set([findRealm(type), ...constants.map(({ value }) => value)]);
  const users = statements.filter(({ used }) => used.has(machine));
  const sources = [type, ...users.map(({ run }) => run)].map(toSource);
  // A function that is written elsewhere was created by another function, whose variables it keeps.
  const isWrittenHere = (part: Function): boolean =>
    sources.some((source) => source.includes(toSource(part)));
  const isStateless = (part: unknown): boolean => {
    if (isPrimitive(part) || shared.has(part)) return true;
    if (typeof part !== 'function') return objects.has(part as object);
    return isForeign(part) || isMarkedStateless(part) || isWrittenHere(part);
  };
  const stateful = parts.find((part) => !isStateless(part)) as object | undefined;
  if (!stateful) return;
  const what =
    typeof stateful === 'function'
      ? `the function ${stateful.name || '(anonymous)'}`
      : `an instance of ${stateful.constructor?.name}`;
  throw new Error(
    `${machine.name}: a decorator or another statement attaches ${what} to this class. All calls share the class, so that could pass data from one call to the next. Wrap a method with a decorator on that method, and keep other values in a static field`,
  );
}

const toSource = (value: Function): string => Function.prototype.toString.call(value);

/** Each call creates the wrapper of a method again, so the method of the class is never the key that it stores. */
function checkKeys(machines: readonly Variable[], { values }: FirstEvaluation): void {
  const registries = readContents([...values.values()]).parts.filter(isRegistry);
  const isKey = (wrapper: Function | undefined): boolean =>
    wrapper !== undefined && registries.some((each) => each.has(wrapper));
  for (const machine of machines)
    if (listAttached(machine).some((part) => typeof part === 'function' && isKey(findFirstWrapper(part))))
      throw new Error(
        `${machine.name}: a decorator uses the wrapper of a method as a key, but each call creates another wrapper. Use the name of the method as the key`,
      );
}

function isRegistry(value: unknown): value is Pick<WeakSet<object>, 'has'> {
  return [Map, Set, WeakMap, WeakSet].some((type) => value instanceof type);
}
