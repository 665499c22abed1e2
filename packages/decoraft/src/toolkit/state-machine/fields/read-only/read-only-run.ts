/**
 * # Code that may only read
 *
 * Queries, access rules and indexes run on some replicas and not on others, so they must not change the state. They
 * never receive one of its objects. They receive a *view* of it, which reads like the object:
 *
 * | object                    | view                            | a write is noticed          |
 * | ------------------------- | ------------------------------- | --------------------------- |
 * | object, array, Map or Set | a proxy: see `proxies/`         | before it happens           |
 * | frozen with all its parts | itself, outside of the log      | by the engine, which throws |
 * | date or binary data       | a copy, which native code needs | after the run, in that copy |
 *
 * No write reaches the state, so there is nothing to undo, even if a time limit ends the code. A write to a view fails
 * the call, also if the code catches its error. The views report each read, which is how a live query finds its inputs.
 *
 * A run has one view for each object, so `===` and `includes` work. Within a command, the objects are the proxies of
 * its undo log, so the views show its pending changes.
 *
 * Code without effects can be repeated. {@link runReadOnly} does that in two rare cases:
 *
 * - Generic code, such as `isDeepStrictEqual`, needs a real Map or Set. The next run gets a copy, not a proxy.
 * - The code has changed a copy. The call fails anyway, and one more run finds the line of that write.
 */
import { DecoraftError, getBytes, getDataKind, rethrowFault } from '../../../base/index.js';
import { resetScope } from '../../realm/realm.js';
import { findBug, WRITES_FROZEN } from '../bugs.js';
import { copyContent, haveEqualBytes } from '../content-copy.js';
import { ALL_KEYS, type Collection, insert, isImmutable } from '../object-graph.js';
import { type Call, Handler, unwrap } from '../proxies/handler.js';
import { Proxies } from '../proxies/proxies.js';
import type { ProxiedInstance, ProxyCache } from '../proxies/proxy-cache.js';
import { findLine, findRunningLine } from '../source-lines.js';
import { replaceViews } from './results.js';

/** Receives the reads of the objects within the fields. */
export interface ReadObserver {
  read(target: object, key: unknown): void;
  /** Receives objects that are read with all their parts. */
  readDeeply(targets: readonly object[]): void;
}

export interface ReadOnlyOptions {
  /** Names the code in errors, such as `threads.preview`. */
  readonly where: string;
  readonly observer?: ReadObserver | undefined;
  /** Keeps the proxies of {@link machine} between runs. Must be unset while a command may be changing that machine. */
  readonly cache?: ProxyCache | undefined;
  readonly machine?: ProxiedInstance;
  /**
   * Whether no replicated outcome depends on the run. Only then do deeply frozen objects get no views,
   * because the outcomes in the log depend on those views and on their errors.
   */
  readonly isUnlogged?: boolean | undefined;
}

/** The error of a call whose code has tried to write. Its `cause` is the bug, with the stack of the write. */
export class WriteRefused extends DecoraftError {
  constructor(where: string, cause: Error) {
    const { message } = cause;
    super('CommandRejected', `${where}: ${message}`, { cause, data: { message } });
  }
}

/** The source lines of refused writes. They differ between builds, so no replicated outcome may contain them. */
const lines = new WeakMap<Error, string | undefined>();

/** If a refused write in a release's code has caused an error, returns its place, such as `src/thread.machine.ts:8`. */
export function findLineOfWrite(thrown: unknown): string | undefined {
  const bug = findBug(thrown);
  return bug && lines.get(bug);
}

/**
 * Returns or throws what `read` does. The user's code must run in a context from `createFieldsContext`.
 *
 * @param read Passes views to the user's code. May be called again, and must then pass equal arguments.
 * @throws {@link WriteRefused}
 */
export function runReadOnly<Result>(options: ReadOnlyOptions, read: (run: ReadOnlyRun) => Result): Result {
  let run = new ReadOnlyRun(options, PROXIED_COLLECTIONS);
  let ending = run.perform(read);
  while (run.nextRun) {
    resetScope();
    run = new ReadOnlyRun(options, run.nextRun);
    ending = run.perform(read);
  }
  const refusal = run.refusal ?? run.checkCopies(read);
  if (refusal) throw new WriteRefused(options.where, refusal);
  if (ending.kind === 'threw') throw ending.thrown;
  return ending.value;
}

type Ending<Value> =
  | { readonly kind: 'returned'; readonly value: Value }
  | { readonly kind: 'threw'; readonly thrown: unknown };

interface RunOptions {
  /** The Maps and Sets whose views are copies. */
  readonly copied: Pick<Set<object>, 'has'>;
  /** The object whose copy an earlier run has changed. This run only looks for the line of that write. */
  readonly traced?: object;
}

const PROXIED_COLLECTIONS: RunOptions = { copied: { has: () => false } };
const COPIED_COLLECTIONS: RunOptions = { copied: { has: () => true } };

interface ViewSource {
  readonly source: object;
  readonly place: unknown;
}

/** One run of code that may only read, with its views. */
export class ReadOnlyRun implements Call {
  readonly log = undefined;
  /** Set if the code must run again with these options, because native code has received the proxy of a Map or Set. */
  nextRun: RunOptions | undefined;
  /** The table that the code has used last. Its rows are frozen and have no views, so this names it after a write. */
  lastTable: string | undefined;
  /** The error of the first write. */
  refusal: Error | undefined;
  readonly #options: RunOptions;
  readonly #reading: ReadOnlyOptions;
  readonly #observer: ReadObserver | undefined;
  /** Taken from the cache or created on first use: many queries only read numbers, strings and rows. */
  #proxies: Proxies | undefined;
  /** The views that only this run uses, by their objects: copies, and the proxies of frozen or sealed objects. */
  #views: Map<object, object> | undefined;
  /** The Maps and Sets that native code has needed without a proxy: see {@link demandOriginal}. */
  #demanded: Set<object> | undefined;
  /** The origins of the views that are copies. */
  #copies: Map<object, ViewSource> | undefined;
  /** A fallback error with the line that has read the traced object, because native code may write without a trap. */
  #refusalOfTraced: Error | undefined;
  /** The name, such as `this.posts`, of the last frozen object that the code has received without a view. */
  #frozenPlace: unknown;

  constructor(reading: ReadOnlyOptions, options: RunOptions) {
    this.#reading = reading;
    this.#observer = reading.observer;
    this.#options = options;
  }

  /** Returns the result or the error of `read`. Only throws after a fault: a lack of time, memory or stack. */
  perform<Value>(read: (run: ReadOnlyRun) => Value): Ending<Value> {
    try {
      return { kind: 'returned', value: read(this) };
    } catch (thrown) {
      rethrowFault(thrown);
      const bug = findBug(thrown);
      if (bug) this.#interpret(bug);
      return { kind: 'threw', thrown };
    } finally {
      const { cache, machine } = this.#reading;
      this.#proxies?.endCall();
      if (this.#proxies) cache?.takeBack(machine!, this.#proxies);
    }
  }

  /**
   * Converts a value of the state to the value that the code sees.
   *
   * @param place Names the value in errors, such as `this.posts`. Its parts have the same place.
   */
  view(value: unknown, place: unknown, holder?: Handler, key?: unknown): unknown {
    if (typeof value !== 'object' || value === null) return value;
    const proxies = this.#proxies ?? this.#borrow();
    const handler = this.#isCopied(value)
      ? undefined
      : (proxies.findPart(value, holder, key) ?? proxies.add(value));
    if (!handler) return this.#views?.get(value) ?? this.#createView(value, place);
    return handler.callNumber === proxies.callNumber ? handler.proxy : this.#reach(handler, place);
  }

  show(value: unknown, holder: Handler, key: unknown): unknown {
    return typeof value === 'object' ? this.view(value, holder.key, holder, key) : value;
  }

  find(value: unknown): unknown {
    if (typeof value !== 'object' || value === null) return value;
    return this.#copies?.get(value)?.source ?? unwrap(value);
  }

  noteRead(source: object, key: unknown): void {
    this.#observer?.read(source, key);
  }

  noteDeepRead(sources: readonly object[]): void {
    this.#observer?.readDeeply(sources);
  }

  openLog(action: string, holder: Handler): never {
    return this.refuse(`${action} ${String(holder.key)}`);
  }

  /** Requests a second run with copies of the demanded collections. If it demands more, a third run copies them all. */
  demandOriginal(collection: Collection): void {
    this.#demanded ??= new Set();
    this.#demanded.add(collection);
    this.nextRun = this.#options === PROXIED_COLLECTIONS ? { copied: this.#demanded } : COPIED_COLLECTIONS;
  }

  /** Fails the run. @param action Completes the message "only a command may …". */
  refuse(action: string, remedy?: string): never {
    const refusal = createRefusal(action, remedy);
    this.refusal ??= refusal;
    throw refusal;
  }

  /**
   * Replaces the proxies in a result by their objects, which encode ten times as fast. The user's code must
   * never receive the returned value. Runs the getters of the result.
   */
  unwrapResult<Result>(result: Result): Result {
    if (!this.#proxies) return result;
    const sources: object[] = [];
    const unwrapped = replaceViews(result, sources);
    this.noteDeepRead(sources);
    return unwrapped as Result;
  }

  /** Returns the error for a copy that this run has changed, if there is one. */
  checkCopies(read: (run: ReadOnlyRun) => unknown): Error | undefined {
    if (!this.#copies) return undefined;
    for (const [copy, { place, source }] of this.#copies) {
      if (this.#isUnchanged(copy, source)) continue;
      const tracing = new ReadOnlyRun({ where: this.#reading.where }, { ...this.#options, traced: source });
      resetScope();
      tracing.perform(read);
      return tracing.refusal ?? tracing.#refusalOfTraced ?? createRefusal(`change ${String(place)}`);
    }
    return undefined;
  }

  /** Recognises the errors that the engine throws without calling a trap. */
  #interpret(bug: Error): void {
    // As in `Map.prototype.get.call(view, key)`.
    if (bug.message.includes('incompatible receiver') && this.#options !== COPIED_COLLECTIONS)
      this.nextRun = COPIED_COLLECTIONS;
    const { lastTable } = this;
    if ((lastTable ?? this.#frozenPlace) === undefined || !WRITES_FROZEN.test(bug.message)) return;
    bug.message =
      lastTable === undefined
        ? describeRefusal(`change ${String(this.#frozenPlace)}`)
        : describeRefusal(
            `change a row, such as one of this.${lastTable}`,
            `call this.${lastTable}.set(key, { ...row, … }) in a @cmd, or work on a copy`,
          );
    lines.set(bug, findLine(bug));
    this.refusal ??= bug;
  }

  #borrow(): Proxies {
    const { cache, machine } = this.#reading;
    this.#proxies = cache?.lend(machine!) ?? new Proxies();
    return this.#proxies.lendTo(this);
  }

  /** Whether an object is a Map or Set whose view is a copy. */
  #isCopied(source: object): boolean {
    if (this.#options === PROXIED_COLLECTIONS) return false;
    const { copied, traced } = this.#options;
    return (source instanceof Map || source instanceof Set) && copied.has(source) && source !== traced;
  }

  #createView(source: object, place: unknown): object {
    const kind = getDataKind(source);
    if (kind === 'secret') return source;
    if (this.#reading.isUnlogged && isImmutable(source)) {
      this.#frozenPlace = place;
      return source;
    }
    const views = (this.#views ??= new Map<object, object>());
    const isCollection = kind === 'map' || kind === 'set';
    const copy = isCollection ? (kind === 'map' ? new Map() : new Set()) : copyContent(source);
    const view = copy
      ? this.#addCopy(copy, { source, place })
      : this.#reach(this.#proxies!.create(source), place);
    // Register the view before filling it, because a collection may contain itself.
    views.set(source, view);
    if (isCollection)
      for (const [key, value] of (source as Collection).entries())
        insert(copy as Collection, this.view(key, place), this.view(value, place));
    return view;
  }

  #reach(handler: Handler, place: unknown): object {
    handler.reach(this.#proxies!.callNumber, undefined, place, undefined);
    return handler.proxy;
  }

  #addCopy(copy: object, origin: ViewSource): object {
    const { place, source } = origin;
    this.noteRead(source, ALL_KEYS);
    this.#copies ??= new Map();
    this.#copies.set(copy, origin);
    if (source !== this.#options.traced) return copy;
    this.#refusalOfTraced = createRefusal(`change ${String(place)}`);
    return this.#reach(new TracedCopy(this.#proxies!, copy), place);
  }

  #isUnchanged(copy: object, source: object): boolean {
    if (source instanceof Date) return Object.is(source.getTime.call(copy), source.getTime());
    if (source instanceof Map || source instanceof Set) {
      const before = [...source.entries()].flat();
      const after = [...(copy as Collection).entries()].flat();
      return (
        before.length === after.length && after.every((part, at) => Object.is(this.find(part), before[at]))
      );
    }
    // The code may have detached the memory of the copy, which then has no bytes to read.
    if ((copy as ArrayBuffer).byteLength === 0) return (source as ArrayBuffer).byteLength === 0;
    return haveEqualBytes(getBytes(copy), getBytes(source));
  }
}

/** The methods that change a date or binary data. */
const CHANGES_CONTENT = /^(?:set.*|transfer.*|copyWithin|fill|reverse|sort)$/;

/** Finds the line that changes the copy of a date or of binary data. Native code may reject this proxy. */
class TracedCopy extends Handler {
  get(copy: object, key: string | symbol): unknown {
    const value: unknown = Reflect.get(copy, key);
    if (typeof value !== 'function' || key === 'constructor') return value;
    return CHANGES_CONTENT.test(String(key)) ? () => this.openLog() : value.bind(copy);
  }
}

/** A `TypeError`, so that the node reports a bug. It names no key, because the caller may not be allowed to read it. */
function createRefusal(action: string, remedy?: string): Error {
  const refusal = new TypeError(describeRefusal(action, remedy));
  lines.set(refusal, findRunningLine());
  return refusal;
}

const WORK_ON_COPY =
  'move that to a @cmd, or work on a copy, such as { ...item }, list.toSorted(), new Date(date) or structuredClone(value)';

const describeRefusal = (action: string, remedy = WORK_ON_COPY): string =>
  `only a command may ${action}; ${remedy}`;
