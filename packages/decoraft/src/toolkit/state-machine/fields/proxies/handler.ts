/** The base of all handlers. `proxies.ts` has the overview. */
import { type Collection, isReference } from '../object-graph.js';
import type { Access, ObjectId } from '../read-trace.js';
import type { Path } from '../value-digest.js';

/** The running code, as the proxies see it: the undo log of a command, or a run that may only read. */
export interface Call {
  /** `undefined` if the code may only read. */
  readonly log: Recorder | undefined;
  /** Converts a value that `holder` has under `key` to the value that the code sees. */
  show(value: unknown, holder: Handler, key: unknown): unknown;
  /** The inverse of {@link show}, for a value that the code searches. Returns any other value as it is. */
  find(value: unknown): unknown;
  /** Reports a read to live queries. */
  noteRead(source: object, key: unknown): void;
  /** The same for objects that are read with all their parts. */
  noteDeepRead(sources: readonly object[]): void;
  /** Notes that the proxy of a Map or Set is about to reach native code. The code must then run again, without it. */
  demandOriginal(collection: Collection): void;
  /** Returns the log that records a write, or else throws. @param action Continues "only a command may". */
  openLog(action: 'change' | 'freeze', holder: Handler): Recorder;
}

/** The members of `UndoLog` that handlers use. That class documents them. */
export interface Recorder extends Call {
  readonly writeCount: number;
  openScan(holder: Handler<unknown[]>, callback: Function): ElementScan | undefined;
  store(value: unknown, key?: unknown): unknown;
  beforeWrite(source: object, key: unknown): void;
  noteWrite(holder: Handler, key: unknown, value: unknown): void;
  noteElements(removed: readonly unknown[], added: readonly unknown[], addedHoles: number): void;
  onRollback(undo: () => void): void;
  onCommit(change: () => void): void;
  traceRead(holder: Handler, access: Access, key: unknown, value: unknown): ObjectId | undefined;
  toPathKey(key: object): number;
  numberKey(): number;
  abort(): never;
  refuse(what: string, key?: unknown): never;
}

/** One pass of a callback that needs no proxies: see `scans.ts`. */
export interface ElementScan {
  /** Traces the reads of the callback, and returns true, if it may receive the stored element. */
  admit(element: unknown, at: number): boolean;
}

/** The members of `Proxies` that its handlers use. */
export interface Lender {
  /** Returns the call that decides for a handler which the call with this number has reached last. */
  findCall(callNumber: number): Call;
}

/** Reading this key from a proxy returns its handler. */
export const HANDLER = Symbol('decoraft.handler');

export function findHandler(value: object): Handler | undefined {
  const handler = (value as { readonly [HANDLER]?: Handler })[HANDLER];
  return handler?.proxy === value ? handler : undefined;
}

/** Returns the object for which a proxy stands, and any other value as it is. */
export function unwrap(value: unknown): unknown {
  return isReference(value) ? (findHandler(value)?.source ?? value) : value;
}

/** The traps of one proxy. Each write fails a run that may only read, and aborts a command unless a subclass records it. */
export abstract class Handler<Source extends object = object> implements ProxyHandler<object>, Path {
  declare readonly lender: Lender;
  declare readonly source: Source;
  declare readonly proxy: object;
  /** The changes of the running command that wait for its commit. */
  declare pending: unknown;

  // The other members belong to the last call that has reached the object. The next one overwrites them.
  declare callNumber: number;
  declare parent: Path | undefined;
  /** In a run that may only read, the name of the field for errors, such as `this.posts`. */
  declare key: unknown;
  declare hash: number | undefined;
  /** `undefined` unless the reads of the object are traced: see `read-trace.ts`. */
  declare id: ObjectId | undefined;

  constructor(lender: Lender, source: Source, target: object = source) {
    this.lender = lender;
    this.source = source;
    this.proxy = new Proxy(target, this);
    this.pending = undefined;
    this.reach(0, undefined, undefined, undefined);
  }

  get call(): Call {
    return this.lender.findCall(this.callNumber);
  }

  /** Whether the source is an array, a Map or a Set. */
  get hasSize(): boolean {
    return true;
  }

  /** Hands the proxy to a call, and forgets all about the one before. */
  reach(callNumber: number, parent: Path | undefined, key: unknown, id: ObjectId | undefined): void {
    this.parent = parent;
    this.key = key;
    this.hash = undefined;
    this.id = id;
    this.callNumber = callNumber;
  }

  /** Must precede the first change that waits. The commit calls `apply`, and both ends of a command clear {@link pending}. */
  protected defer(log: Recorder, apply: () => void): void {
    log.onRollback(() => (this.pending = undefined));
    log.onCommit(() => {
      apply();
      this.pending = undefined;
    });
  }

  /** Returns the source, or a shallow copy with the changes that wait for the commit. */
  preview(): object {
    return this.source;
  }

  /** Must precede each write. */
  openLog(): Recorder {
    return this.call.openLog('change', this);
  }

  set(_target: object, key: string | symbol, value: unknown, receiver: unknown): boolean {
    // The result of `Object.create(proxy)` is an object of the code, and takes its own properties.
    if (receiver !== this.proxy && !this.call.log) return Reflect.set({}, key, value, receiver);
    return this.openLog().abort();
  }

  deleteProperty(_target: object, _key: string | symbol): boolean {
    return this.openLog().abort();
  }

  defineProperty(_target: object, _key: string | symbol, _property: PropertyDescriptor): boolean {
    return this.openLog().abort();
  }

  preventExtensions(_target: object): boolean {
    return this.call.openLog('freeze', this).abort();
  }

  setPrototypeOf(): boolean {
    return this.openLog().abort();
  }
}

export type Methods<Self> = Record<string, (self: Self, ...args: unknown[]) => unknown>;

/** Returns replacements for the methods of a prototype, by their names. On other objects, they call the native ones. */
export function replaceMethods<Self extends Handler>(
  type: abstract new (...args: never[]) => Self,
  prototype: object,
  methods: Methods<Self>,
): ReadonlyMap<unknown, unknown> {
  const replacements = new Map<unknown, unknown>();
  for (const name of Reflect.ownKeys(prototype)) {
    const native: unknown = Object.getOwnPropertyDescriptor(prototype, name)!.value;
    // A method may have several names, such as `values` and `Symbol.iterator`.
    if (typeof native !== 'function' || !Object.hasOwn(methods, native.name)) continue;
    const method = methods[native.name]!;
    replacements.set(name, function (this: object, ...args: unknown[]): unknown {
      const handler = findHandler(this);
      return handler instanceof type ? method(handler, ...args) : native.apply(this, args);
    });
  }
  return replacements;
}

/** @param names Separated by spaces. */
export function forNames<Self>(
  names: string,
  create: (name: string) => Methods<Self>[string],
): Methods<Self> {
  return Object.fromEntries(names.split(' ').map((name) => [name, create(name)]));
}

/** The base of all native iterators. It makes them iterable, and has helpers such as `map` in newer engines. */
export const NativeIterator = function () {} as unknown as new () => object;
NativeIterator.prototype = Object.getPrototypeOf(Object.getPrototypeOf([].values())) as object;
