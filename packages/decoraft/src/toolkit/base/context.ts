import { DecoraftError } from './errors.js';

/**
 * A value that code can read without receiving it as a parameter, for as long as a {@link run} lasts. Created
 * by {@link contextVariable}.
 */
export interface ContextVariable<Value> {
  /** Used in error messages. */
  readonly name: string;
  /**
   * Returns the value of the innermost enclosing {@link run}, or the default.
   *
   * @throws DecoraftError `InvalidArgument` inside a {@link ForbiddenScope}, which is where commands and queries
   *   run.
   */
  get(): Value;
  /**
   * Calls `callback`. While it runs, {@link get} returns `value` in all code that it calls, awaits and
   * starts. Concurrent and later code is not affected. The previous value is restored even if the callback
   * throws.
   *
   * @returns The callback's result.
   * @throws The callback's error; DecoraftError `InvalidArgument` if it is not a function.
   */
  run<Result>(value: Value, callback: () => Result): Result;
}

/**
 * Creates a variable whose value follows the flow of control, such as the request being served. On Node, the
 * value is kept across `await`, timers and callbacks by `AsyncLocalStorage`. Browsers have none: there it
 * lasts for the synchronous part of `run`, and `get` returns the default after the first `await`, never the
 * value of another caller.
 *
 * The body of an async generator runs in the context of the code that requests the next item, not of the code
 * that created the generator.
 *
 * ```ts
 * const REQUEST = contextVariable<string>('none', 'REQUEST');
 * await REQUEST.run('x', async () => {
 *   await save();
 *   REQUEST.get(); // 'x'
 * });
 * ```
 *
 * @param defaultValue Returned outside any `run`.
 * @param name Used in error messages.
 */
export function contextVariable<Value>(
  defaultValue: Value,
  name = 'a context variable',
): ContextVariable<Value> {
  return new StoredContextVariable(defaultValue, name);
}

/** One value and the values set around it. Immutable, because tasks share the outer entries. */
interface ContextEntry {
  readonly variable: object;
  readonly value: unknown;
  readonly outer: ContextEntry | undefined;
}

/** Holds the current entry. The functions need no `this`. */
interface ContextStorage {
  readonly current: () => ContextEntry | undefined;
  /** Calls `callback` with `entry` as the current one. */
  readonly run: <Result>(entry: ContextEntry | undefined, callback: () => Result) => Result;
  /** Makes `entry` the current one for the rest of the running function. */
  readonly enter: (entry: ContextEntry) => void;
}

/** Storage whose entries last until the callback returns: for browsers and for synchronous functions. */
function createSyncContextStorage(): ContextStorage {
  let top: ContextEntry | undefined;
  return {
    current: () => top,
    run: (entry, callback) => {
      const outer = top;
      top = entry;
      try {
        return callback();
      } finally {
        top = outer;
      }
    },
    // This storage cannot detect the end of the running function, so the entry would reach other callers.
    enter: () => undefined,
  };
}

/** One storage for all variables, so that a single entry captures or clears all of them. */
function createAsyncContextStorage(): ContextStorage | undefined {
  const hooks = getAsyncHooks();
  if (!hooks) return undefined;
  const storage = new hooks.AsyncLocalStorage<ContextEntry | undefined>();
  return {
    current: () => storage.getStore(),
    run: (entry, callback) => storage.run(entry, callback),
    enter: (entry) => storage.enterWith(entry),
  };
}

/** Whether the values of context variables are kept across `await`. False in browsers. */
export function isContextAsync(): boolean {
  return getAsyncHooks() !== undefined;
}

/** Not an import: browsers load this file as well and have no such module. */
function getAsyncHooks() {
  return typeof process === 'object' ? process.getBuiltinModule?.('node:async_hooks') : undefined;
}

/** Created on first use, so that loading this file has no side effect. */
let processStorage: ContextStorage | undefined;

/** Synchronous code that must behave the same on every node. It can only read the variables that it has set itself. */
export interface ForbiddenScope {
  /** Names the code in errors. */
  readonly where: string;
  /** Created when the code sets a variable. */
  storage: ContextStorage | undefined;
}

let forbiddenScope: ForbiddenScope | undefined;

function getStorage(): ContextStorage {
  if (forbiddenScope) return (forbiddenScope.storage ??= createSyncContextStorage());
  return (processStorage ??= createAsyncContextStorage() ?? createSyncContextStorage());
}

class StoredContextVariable<Value> implements ContextVariable<Value> {
  readonly name: string;
  readonly #default: Value;

  constructor(defaultValue: Value, name: string) {
    this.#default = defaultValue;
    this.name = name;
  }

  get(): Value {
    const entry = this.#findEntry();
    if (entry) return entry.value as Value;
    if (forbiddenScope) {
      throw new DecoraftError(
        'InvalidArgument',
        `${this.name} cannot be read in ${forbiddenScope.where}: its value differs between nodes; pass it as an argument`,
      );
    }
    return this.#default;
  }

  run<Result>(value: Value, callback: () => Result): Result {
    if (typeof callback !== 'function') {
      throw new DecoraftError(
        'InvalidArgument',
        `${this.name}.run: callback must be a function, got ${typeof callback}`,
      );
    }
    // Skips `run` if nothing changes, because each one copies the map of the current context.
    if (this.#isCurrent(value)) return callback();
    const { current, run } = getStorage();
    return run({ variable: this, value, outer: omitVariable(current(), this) }, callback);
  }

  #findEntry(): ContextEntry | undefined {
    if (forbiddenScope && !forbiddenScope.storage) return undefined;
    let entry = getStorage().current();
    while (entry && entry.variable !== this) entry = entry.outer;
    return entry;
  }

  #isCurrent(value: Value): boolean {
    const entry = this.#findEntry();
    return entry ? Object.is(entry.value, value) : !forbiddenScope && Object.is(this.#default, value);
  }
}

/** Drops a value that a new entry hides. A loop that starts each round from the previous one would keep them all. */
function omitVariable(entry: ContextEntry | undefined, variable: object): ContextEntry | undefined {
  if (!entry) return undefined;
  if (entry.variable === variable) return entry.outer;
  const outer = omitVariable(entry.outer, variable);
  return outer === entry.outer ? entry : { ...entry, outer };
}

/**
 * Sets a variable for the rest of the running function, and for all that it starts from now on. Before the first
 * `await` of that function, this also affects its caller. Does nothing in a browser.
 */
export function enterContext<Value>(variable: ContextVariable<Value>, value: Value): void {
  const { current, enter } = getStorage();
  enter({ variable, value, outer: omitVariable(current(), variable) });
}

/** Like {@link ContextVariable.get}, but returns `undefined` where that throws. */
export function peekContext<Value>(variable: ContextVariable<Value>): Value | undefined {
  return forbiddenScope ? undefined : variable.get();
}

/** Enters or leaves a scope. Returns the previous one. */
export function exchangeForbiddenScope(scope: ForbiddenScope | undefined): ForbiddenScope | undefined {
  const previous = forbiddenScope;
  forbiddenScope = scope;
  return previous;
}

/**
 * Captures the current values of all context variables. The result runs a callback with them. Use it for
 * callbacks that other code invokes in a context of its own.
 */
export function captureContext(): <Result>(callback: () => Result) => Result {
  const entry = getStorage().current();
  return (callback) => runWithEntry(entry, callback);
}

/**
 * Makes a listener run in the async context of the code that adds it. Unlike {@link captureContext}, that includes
 * each `AsyncLocalStorage` of the application, such as the one with its current user.
 */
export function bindToAsyncContext<Args extends unknown[], Result>(
  listener: (...args: Args) => Result,
): (...args: Args) => Result {
  const run: (callback: () => Result) => Result =
    getAsyncHooks()?.AsyncLocalStorage.snapshot() ?? captureContext();
  return (...args) => run(() => listener(...args));
}

/**
 * Calls `callback` with every context variable at its default: for background work that outlives its caller.
 */
export function runWithoutContext<Result>(callback: () => Result): Result {
  return runWithEntry(undefined, callback);
}

function runWithEntry<Result>(entry: ContextEntry | undefined, callback: () => Result): Result {
  const { current, run } = getStorage();
  return current() === entry ? callback() : run(entry, callback);
}

/** The metadata of a call without metadata. */
export const NO_METADATA: Readonly<Record<string, string>> = Object.freeze(Object.create(null));

/**
 * Metadata that the caller sent with its call. Set for service handlers and their interceptors; empty
 * elsewhere. The object has no prototype, so keys like `constructor` are plain keys.
 */
export const CALL_METADATA = /* @__PURE__ */ contextVariable(NO_METADATA, 'CALL_METADATA');

/**
 * Whether this node was the leader when the current code started: a service handler (leader of the server's
 * group `main` if it has several), or a listener of `raft.observe` (leader of the observed group). `false`
 * elsewhere, and in processes that are not nodes. The value does not change while the code awaits;
 * `raft.isLeader` is the current state. Neither predicts the leader at the time when a reply arrives: use a
 * command for decisions that only a leader may make.
 *
 * Commands and queries cannot read it, because their result would differ between nodes.
 */
export const IS_LEADER = /* @__PURE__ */ contextVariable(false, 'IS_LEADER');

/** ID of the cluster member that the current code runs for; `undefined` if it runs for none. */
export const CURRENT_MEMBER = /* @__PURE__ */ contextVariable<string | undefined>(
  undefined,
  'CURRENT_MEMBER',
);
