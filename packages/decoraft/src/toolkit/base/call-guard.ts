/**
 * # The call guard
 *
 * The state that a node shares with released code, so that it can stop a call with an ordinary exception.
 * `decoraft release` adds the statements that use it. Release files are never rewritten, so the members of
 * {@link CallGuard} are a format: do not rename them.
 */

/** A resource of the process that a call can use up. */
export type Resource = 'time' | 'memory' | 'stack';

/**
 * The number of nested functions of released code that the first run of a call may have. The stack of Node.js holds
 * about 9,000 cold frames, and 2,000 if each passes through a native function such as `sort`.
 */
export const MAX_CALL_DEPTH = 500;

export interface CallGuard {
  /** The number of functions of released code that are running. The node resets it before each call. */
  depth: number;
  /** Released code calls {@link stop} above this depth. Out of reach, unless a call runs with limits. */
  maxDepth: number;
  /**
   * One element, which another thread sets when the call must end. Released code reads it in each function
   * and in each round of a loop, and calls {@link stop} unless it is 0.
   */
  signal: Int32Array;
  /**
   * The first error that shows a lack of a resource, even if the code has caught it since. The node resets it
   * before each call, and discards the outcome of a call that has set it.
   */
  fault: Error | undefined;
  /** Sets {@link fault}, and throws it. */
  stop(): never;
  /** A release passes each new generator that may have steps through this function. */
  track(generator: Generator): Generator;
  /** A release passes each `new TypeError(…)` and the like of the user's own code through this function. */
  markDeliberate(error: unknown): unknown;
  /** A release passes each value that a library throws through this function, unless the library only rethrows it. */
  markForeign<Thrown>(thrown: Thrown): Thrown;
  /** Set while the code of a workflow runs. The node resets it after each call. */
  onGenerator: ((generator: Generator) => void) | undefined;
}

/** A small integer, which V8 compares faster than `Infinity`. */
export const UNLIMITED_DEPTH = 2 ** 30 - 1;

const TOO_DEEP = 'Maximum call stack size exceeded';
const NO_MEMORY = 'Array buffer allocation failed';

const deliberateErrors = /* @__PURE__ */ new WeakSet<Error>();

/** Whether the user's own code has created an error of a class that the engine also throws. */
export const isMarkedDeliberate = (error: Error): boolean => deliberateErrors.has(error);

const foreignErrors = /* @__PURE__ */ new WeakSet<Error>();

/** Whether a library or Decoraft itself has thrown an error, which may look like one of the user's own code. */
export const isMarkedForeign = (error: Error): boolean => foreignErrors.has(error);

export const callGuard: CallGuard = {
  depth: 0,
  maxDepth: UNLIMITED_DEPTH,
  signal: /* @__PURE__ */ new Int32Array(1),
  fault: undefined,
  onGenerator: undefined,
  track(generator) {
    callGuard.onGenerator?.(generator);
    return generator;
  },
  markDeliberate(error) {
    if (error instanceof Error) deliberateErrors.add(error);
    return error;
  },
  markForeign(thrown) {
    if (thrown instanceof Error) foreignErrors.add(thrown);
    return thrown;
  },
  stop() {
    const isTooDeep = callGuard.depth > callGuard.maxDepth;
    callGuard.fault ??= isTooDeep ? new RangeError(TOO_DEEP) : new Error('the call was stopped');
    throw callGuard.fault;
  },
};

/** Returns the resource whose lack has made the JavaScript engine throw this error, if there is one. */
export function findLackingResource(thrown: unknown): Resource | undefined {
  if (!(thrown instanceof RangeError)) return undefined;
  if (thrown.message.startsWith(TOO_DEEP)) return 'stack';
  return thrown.message === NO_MEMORY ? 'memory' : undefined;
}
