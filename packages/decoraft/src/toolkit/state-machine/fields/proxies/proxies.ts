/**
 * # The proxies of the state
 *
 * The code of a machine never receives an object, array, Map or Set of its state. It receives a proxy, one for each
 * object, so `===` works. Each trap asks the running {@link Call} what to do:
 *
 * | call          | a read                           | a write           |
 * | ------------- | -------------------------------- | ----------------- |
 * | `UndoLog`     | is hashed                        | is recorded       |
 * | `ReadOnlyRun` | is reported to its live query    | fails the call    |
 *
 * Creating a proxy costs several times as much as using it. So a call that has reached many objects leaves its
 * proxies to the next call of that instance: see `proxy-cache.ts`. No call can notice the reuse. Each call that
 * reaches a proxy resets all of its state except its object. And the user's code cannot keep a proxy to compare
 * it with a later one, unless it breaks the rule for libraries that stay loaded.
 *
 * The proxies serve one call at a time. A query within a command has its own proxies, which wrap the command's.
 */
import { getDataKind } from '../../../base/index.js';
import { copyContent } from '../content-copy.js';
import type { Collection } from '../object-graph.js';
import { ArrayHandler } from './arrays.js';
import { CollectionHandler } from './collections.js';
import { type Call, type Handler, type Lender, unwrap } from './handler.js';
import { ObjectHandler } from './objects.js';

export class Proxies implements Lender {
  /** Counts the calls. A handler with another number has not been reached by the running call. */
  callNumber = 0;
  /** The bytes that commands have stored while these proxies existed. Above a limit, the cache drops them. */
  storedBytes = 0;
  #call: Call | undefined;
  #lateUse: LateUse | undefined;
  /** The handlers of the proxies, by the objects that they wrap. */
  readonly #handlers = new Map<object, Handler>();

  get size(): number {
    return this.#handlers.size;
  }

  /** Whether a call is using the proxies. Stays true if a time limit has ended that call before {@link endCall}. */
  get isLent(): boolean {
    return this.#call !== undefined;
  }

  isLentTo(call: Call): boolean {
    return this.#call === call;
  }

  lendTo(call: Call): this {
    this.callNumber += 1;
    this.#call = call;
    return this;
  }

  endCall(): void {
    this.#call = undefined;
    this.#lateUse = undefined;
  }

  findCall(callNumber: number): Call {
    return (callNumber === this.callNumber && this.#call) || (this.#lateUse ??= new LateUse());
  }

  find(source: object): Handler | undefined {
    return this.#handlers.get(source);
  }

  /** Like {@link find}, for a value in `holder`. An array caches its handlers: Map lookups would dominate a loop. */
  findPart(source: object, holder: Handler | undefined, key: unknown): Handler | undefined {
    if (typeof key !== 'number' || !(holder instanceof ArrayHandler)) return this.find(source);
    const { elements } = holder;
    if (elements[key]?.source !== source) elements[key] = this.find(source);
    return elements[key];
  }

  /**
   * Creates a proxy that later calls can use too. Returns `undefined` for a date, binary data or a secret.
   * Also does so for a frozen or sealed object: its proxy targets a locked copy (see `ObjectHandler`), which
   * would keep the dates and the binary data of one call.
   */
  add(source: object): Handler | undefined {
    const kind = getDataKind(source);
    const isCollection = kind === 'map' || kind === 'set';
    if (!isCollection && !((kind === 'object' || kind === 'array') && Object.isExtensible(source)))
      return undefined;
    const handler = isCollection ? new CollectionHandler(this, source as Collection) : this.create(source);
    this.#handlers.set(source, handler);
    return handler;
  }

  /** Creates the proxy of an object or array without registering it, so {@link find} does not return it. */
  create(source: object): Handler {
    return Array.isArray(source) ? new ArrayHandler(this, source) : new ObjectHandler(this, source);
  }
}

/** Serves the proxies that outlive their call, for example in an error, or in a library that stays loaded. */
class LateUse implements Call {
  readonly log = undefined;
  readonly #proxies = new Proxies().lendTo(this);

  show(value: unknown): unknown {
    if (typeof value !== 'object' || value === null) return value;
    const proxies = this.#proxies;
    const handler = proxies.find(value) ?? proxies.add(value);
    const copy = handler ? undefined : copyContent(value);
    if (copy) return copy;
    const shown = handler ?? proxies.create(value);
    shown.callNumber = proxies.callNumber;
    return shown.proxy;
  }

  find(value: unknown): unknown {
    return unwrap(value);
  }

  noteRead(): void {}

  noteDeepRead(): void {}

  demandOriginal(): void {}

  openLog(): never {
    throw new TypeError(
      'this object of the state was kept from an earlier call; read it from its field again',
    );
  }
}
