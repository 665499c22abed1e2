/**
 * # Code that may only read
 *
 * Queries, access rules and indexes run on some replicas and not on others, so they must not change the state. They
 * never receive one of its objects. They receive a *view* of it, which reads like the object:
 *
 * | object                    | view                           | a write is noticed          |
 * | ------------------------- | ------------------------------ | --------------------------- |
 * | object, array, Map or Set | a proxy: see `views.ts`        | before it happens           |
 * | date or binary data       | a copy, which native code needs | after the run, in that copy |
 *
 * No write reaches the state, so there is nothing to undo, even if a time limit ends the code. A write fails the call,
 * also if the code catches its error. The views also report each read, which is how a live query finds its inputs.
 *
 * A run has one view for each object, so `===` and `includes` work. Within a command, the objects are the proxies of
 * its undo log, so the views show its pending changes.
 *
 * Code without effects can be repeated. {@link runReadOnly} does that in two rare cases:
 *
 * - Generic code, such as `isDeepStrictEqual`, needs a real Map or Set. In the next run, its view is a copy too.
 * - The code has changed a copy. The call fails anyway, and one more run finds the line of that write.
 */
import {
  areEqualBytes,
  createMemory,
  DecoraftError,
  getBytes,
  getDataKind,
  getMemoryClass,
  rethrowFault,
} from '../../../base/index.js';
import { resetScope } from '../../realm/realm.js';
import { findBug } from '../bugs.js';
import { ALL_KEYS, type Collection, insert } from '../object-graph.js';
import { findLine, findRunningLine } from '../source-lines.js';
import { replaceViews } from './results.js';
import {
  ArrayView,
  CollectionView,
  findView,
  ObjectView,
  type ReadObserver,
  TracedCopy,
  type Viewer,
} from './views.js';

export interface ReadOnlyOptions {
  /** Names the code in errors, such as `threads.preview`. */
  readonly where: string;
  readonly observer?: ReadObserver | undefined;
}

/** The error of a call whose code has tried to write. Its `cause` is the bug, with the stack of the write. */
export class WriteRefused extends DecoraftError {
  constructor(where: string, cause: Error) {
    const { message } = cause;
    super('CommandRejected', `${where}: ${message}`, { cause, data: { message } });
  }
}

/** The lines of refused writes. They differ between builds, so no replicated outcome may contain them. */
const lines = new WeakMap<Error, string | undefined>();

/** If an error is due to a refused write of a release, returns its place, such as `src/thread.machine.ts:8`. */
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
  let run = new ReadOnlyRun(options.observer, PROXIED_COLLECTIONS);
  let ending = run.perform(read);
  while (run.nextRun) {
    resetScope();
    run = new ReadOnlyRun(options.observer, run.nextRun);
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
  /** The object whose copy an earlier run has changed. */
  readonly traced?: object;
}

const PROXIED_COLLECTIONS: RunOptions = { copied: { has: () => false } };
const COPIED_COLLECTIONS: RunOptions = { copied: { has: () => true } };

const WRITES_FROZEN = /^Cannot (?:assign to read only|add|delete) property/;

interface ViewSource {
  readonly source: object;
  readonly place: string;
}

/** One run of code that may only read, with its views. */
export class ReadOnlyRun implements Viewer {
  /** `undefined` after the run, because a library may keep a view. */
  observer: ReadObserver | undefined;
  /** Set if this run does not count, because native code has received the proxy of a Map or Set. */
  nextRun: RunOptions | undefined;
  /** The table that the code has used last. Its rows are frozen, and need no views. */
  lastTable: string | undefined;
  /** The error of the first write. */
  refusal: Error | undefined;
  readonly #options: RunOptions;
  /** By their objects. Created on first use: many queries only read numbers, strings and rows. */
  #views: Map<object, object> | undefined;
  /** The arguments of {@link demandCopy}. */
  #demanded: Set<object> | undefined;
  /** The origins of the views that are copies. */
  #copies: Map<object, ViewSource> | undefined;
  /** Names the line that has read the traced object. Native code may write where no proxy sees it. */
  #refusalOfTraced: Error | undefined;

  constructor(observer: ReadObserver | undefined, options: RunOptions) {
    this.observer = observer;
    this.#options = options;
  }

  /** Only throws after a fault. */
  perform<Value>(read: (run: ReadOnlyRun) => Value): Ending<Value> {
    try {
      return { kind: 'returned', value: read(this) };
    } catch (thrown) {
      rethrowFault(thrown);
      const bug = findBug(thrown);
      if (bug) this.#interpret(bug);
      return { kind: 'threw', thrown };
    } finally {
      this.observer = undefined;
    }
  }

  view(value: unknown, place: string): unknown {
    if (typeof value !== 'object' || value === null) return value;
    this.#views ??= new Map();
    const known = this.#views.get(value);
    if (known) return known;
    const view = this.#createView(value, place);
    this.#views.set(value, view);
    return view;
  }

  findSource(value: unknown): unknown {
    if (typeof value !== 'object' || value === null) return value;
    return (this.#copies?.get(value) ?? findView(value))?.source ?? value;
  }

  /** The second run only copies what the first has demanded. If that is not enough, a third copies all that it reaches. */
  demandCopy(collection: Collection): void {
    this.#demanded ??= new Set();
    this.#demanded.add(collection);
    this.nextRun = this.#options === PROXIED_COLLECTIONS ? { copied: this.#demanded } : COPIED_COLLECTIONS;
  }

  refuse(action: string): never {
    const refusal = createRefusal(action);
    this.refusal ??= refusal;
    throw refusal;
  }

  /**
   * Replaces the proxies in a result by their objects, which encode ten times as fast. The user's code must never receive
   * what this returns. Runs the getters of the result.
   */
  unwrapResult<Result>(result: Result): Result {
    if (!this.#views) return result;
    const sources: object[] = [];
    const unwrapped = replaceViews(result, sources);
    this.observer?.readDeeply(sources);
    return unwrapped as Result;
  }

  /** Returns the error for a copy that this run has changed, if there is one. */
  checkCopies(read: (run: ReadOnlyRun) => unknown): Error | undefined {
    if (!this.#copies) return undefined;
    for (const [copy, { place, source }] of this.#copies) {
      if (this.#isUnchanged(copy, source)) continue;
      const tracing = new ReadOnlyRun(undefined, { ...this.#options, traced: source });
      resetScope();
      tracing.perform(read);
      return tracing.refusal ?? tracing.#refusalOfTraced ?? createRefusal(`change ${place}`);
    }
    return undefined;
  }

  /** Recognises the errors that the engine throws without calling a trap. */
  #interpret(bug: Error): void {
    // As in `Map.prototype.get.call(view, key)`.
    if (bug.message.includes('incompatible receiver') && this.#options !== COPIED_COLLECTIONS)
      this.nextRun = COPIED_COLLECTIONS;
    if (this.lastTable === undefined || !WRITES_FROZEN.test(bug.message)) return;
    bug.message = describeRefusal(`change a row, such as one of this.${this.lastTable}`);
    lines.set(bug, findLine(bug));
    this.refusal ??= bug;
  }

  #createView(source: object, place: string): object {
    switch (getDataKind(source)) {
      case 'array':
        return new ArrayView(this, source, place).proxy;
      case 'map':
      case 'set':
        return this.#options.copied.has(source) && source !== this.#options.traced
          ? this.#copyCollection(source as Collection, place)
          : new CollectionView(this, source as Collection, place).proxy;
      case 'date':
        return this.#addCopy(new Date((source as Date).getTime()), { source, place });
      case 'binary':
        return this.#addCopy(createMemory(getMemoryClass(source)!, getBytes(source)), { source, place });
      case 'secret':
        return source;
      default:
        return new ObjectView(this, source, place).proxy;
    }
  }

  #copyCollection(source: Collection, place: string): object {
    const copy = source instanceof Map ? new Map() : new Set();
    // First, because a collection may contain itself.
    this.#views!.set(source, copy);
    for (const [key, value] of source.entries()) insert(copy, this.view(key, place), this.view(value, place));
    return this.#addCopy(copy, { source, place });
  }

  #addCopy(copy: object, origin: ViewSource): object {
    const { place, source } = origin;
    this.observer?.read(source, ALL_KEYS);
    this.#copies ??= new Map();
    this.#copies.set(copy, origin);
    if (source !== this.#options.traced) return copy;
    this.#refusalOfTraced = createRefusal(`change ${place}`);
    return new TracedCopy(this, copy, place).proxy;
  }

  #isUnchanged(copy: object, source: object): boolean {
    if (source instanceof Date) return Object.is(source.getTime.call(copy), source.getTime());
    if (source instanceof Map || source instanceof Set) {
      const before = [...source.entries()].flat();
      const after = [...(copy as Collection).entries()].flat();
      return (
        before.length === after.length &&
        after.every((part, at) => Object.is(this.findSource(part), before[at]))
      );
    }
    // The code may have detached the memory of the copy, which then has no bytes to read.
    if ((copy as ArrayBuffer).byteLength === 0) return (source as ArrayBuffer).byteLength === 0;
    return haveEqualBytes(getBytes(copy), getBytes(source));
  }
}

/** For megabytes, the native comparison is many times as fast. Browsers lack it. */
function haveEqualBytes(one: Uint8Array, other: Uint8Array): boolean {
  return typeof Buffer === 'function' ? Buffer.compare(one, other) === 0 : areEqualBytes(one, other);
}

/** A `TypeError`, so that the node reports a bug. It names no key, because the caller may not be allowed to read it. */
function createRefusal(action: string): Error {
  const refusal = new TypeError(describeRefusal(action));
  lines.set(refusal, findRunningLine());
  return refusal;
}

function describeRefusal(action: string): string {
  const copies = '{ ...item }, list.toSorted(), new Date(date) or structuredClone(value)';
  return `only a command may ${action}; move that to a @cmd, or work on a copy, such as ${copies}`;
}
