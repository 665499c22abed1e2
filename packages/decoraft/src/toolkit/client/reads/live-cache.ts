import { DecoraftError, onAbort } from '../../base/index.js';
import { canonicalKey } from '../../protocol/index.js';
import { decodeValue, encodeValue } from '../../rpc/index.js';
import type { MachineCall } from '../connection/group-call.js';
import { type CallOptions, encodeUser } from '../connection/options.js';
import type { OptimisticListener } from './guess.js';
import { type LiveSink, LiveStore, type RunningQuery } from './live-query.js';

/** How many queries without a subscriber keep their last value. */
const MAX_IDLE = 1_000;

/** Passes a call through the interceptors. Then calls `start` with a function that sends the query. */
export type Intercept = (
  call: MachineCall,
  start: (open: (sink: LiveSink) => RunningQuery) => void,
) => Promise<unknown>;

/** The live queries of a connection, by call. A change of user or cluster only drops their values. */
export class LiveCache {
  readonly #closed: AbortSignal;
  readonly #getGeneration = (): number => this.#generation;
  readonly #active = new Map<string, LiveStore>();
  /** The stores without subscribers, the oldest first. */
  readonly #idle = new Map<string, LiveStore>();
  /** All stores with subscribers. {@link #active} has one per key, but an evicted store may be used again. */
  readonly #subscribed = new Set<LiveStore>();
  /** The live lists with subscribers, and the result of {@link toListKey} for each. */
  readonly #lists = new Map<OptimisticListener, string>();
  readonly #signalIds = new WeakMap<AbortSignal, number>();
  #lastSignalId = 0;
  #generation = 0;

  constructor(closed: AbortSignal) {
    this.#closed = closed;
  }

  /** Returns the store of an equal call, or a new one. */
  get(call: MachineCall, options: CallOptions, intercept: Intercept): LiveStore {
    const { consistency, metadata, readToken, signal } = options;
    if (signal && !this.#signalIds.has(signal)) this.#signalIds.set(signal, ++this.#lastSignalId);
    const signalId = signal && this.#signalIds.get(signal);
    const { args, contract, machine, name } = call;
    const key = encodeValue([
      machine,
      name,
      contract?.hash,
      args,
      consistency,
      metadata,
      readToken,
      signalId,
      encodeUser(options),
    ]).join();
    // A copy, because the caller may change the arguments before the query starts.
    return (
      this.#active.get(key) ??
      this.#idle.get(key) ??
      this.#create(key, { ...call, args: decodeValue(encodeValue(args)) as unknown[] }, options, intercept)
    );
  }

  /** Drops the values of all stores, also of those that only the application still holds. Calls no listener. */
  invalidate(): void {
    this.#generation += 1;
  }

  /** Starts the queries again, and notifies their subscribers. Must follow {@link invalidate} in the same turn. */
  restart(): void {
    for (const store of Array.from(this.#subscribed)) store.restart();
  }

  #create(key: string, call: MachineCall, options: CallOptions, intercept: Intercept): LiveStore {
    const { signal } = options;
    let running: RunningQuery | undefined;
    /** Replaced by each `start` and `stop`, so that late callbacks of an earlier start can be ignored. */
    let cleanUps: (() => void)[] = [];
    const stop = (): void => {
      this.#subscribed.delete(store);
      for (const cleanUp of cleanUps) cleanUp();
      cleanUps = [];
      running?.stop();
      running = undefined;
      if (this.#active.get(key) === store) this.#active.delete(key);
      if (this.#idle.set(key, store).size > MAX_IDLE) this.#idle.delete(this.#idle.keys().next().value!);
    };
    const end = (): void => {
      stop();
      store.end(new DecoraftError('Cancelled', 'the connection is closed, or the signal has aborted'));
    };
    const start = (): void => {
      const signals = [this.#closed, signal];
      if (signals.some((each) => each?.aborted)) return end();
      this.#subscribed.add(store);
      this.#idle.delete(key);
      this.#active.set(key, store);
      const own = signals.map((each) => onAbort(each, end));
      cleanUps = own;
      intercept(call, (open) => {
        if (own === cleanUps) running ??= open(store);
      }).catch((thrown: unknown) => {
        if (own === cleanUps) store.receive({ status: 'failed', error: DecoraftError.from(thrown) });
      });
    };
    const store: LiveStore = new LiveStore({
      hasSignal: signal !== undefined,
      closed: this.#closed,
      start,
      stop,
      refresh: () => running?.refresh(),
      getGeneration: this.#getGeneration,
      updateLists: (command, update) => {
        const own = toListKey(call, options);
        for (const [listener, other] of Array.from(this.#lists)) if (other === own) listener(command, update);
      },
      addList: (listener) => {
        this.#lists.set(listener, toListKey(call, options));
        return () => void this.#lists.delete(listener);
      },
    });
    stop();
    return store;
  }
}

/** Ignores the order of properties, because an optimistic update often repeats the arguments in another component. */
function toListKey({ args, machine, name }: MachineCall, options: CallOptions): string {
  return canonicalKey([machine, name, args, encodeUser(options)]);
}
