import {
  bindToAsyncContext,
  bindToHolders,
  DecoraftError,
  Listeners,
  runDisposer,
  type StopListening,
} from '../base/index.js';
import type { Cluster } from './cluster.js';
import { bindToStream } from './connection/stream-signal.js';
import { Ending } from './ending.js';
import type { Unsubscribe, WatchedEvents } from './events/callbacks.js';
import {
  createSubscriptionStatus,
  LIVE,
  reportListenerError,
  RESUMING,
  type SubscriptionState,
  type SubscriptionStatus,
} from './events/subscription.js';
import { ResumingWatcher } from './resuming-watcher.js';

/** Implements `Cluster.listenTo`. */
export async function listenTo<Event>(
  cluster: Cluster,
  events: WatchedEvents<Event>,
  listener: (event: Event) => unknown,
): Promise<Unsubscribe> {
  const { what } = events;
  if (typeof listener !== 'function')
    throw new DecoraftError(
      'InvalidArgument',
      `${what}: listener must be a function, got ${typeof listener}`,
    );
  const bound = bindToAsyncContext(bindToStream(bindToHolders(listener), events));
  const callback = new CallbackState(cluster, what);
  const watcher = await ResumingWatcher.open(cluster, {
    ...events,
    load: (gap) => gap && callback.reportGap(gap),
    apply: (event) => callback.call(bound, event),
    onCurrentChanged: (isCurrent) => callback.setLive(isCurrent),
    onEnd: (reason) => callback.end(reason),
  });
  callback.setLive(watcher.isCurrent);
  return createUnsubscribe(callback, () => {
    const closing = watcher.close();
    callback.end(undefined);
    return closing;
  });
}

/** The status, the gaps and the end of a callback, across all its subscriptions. */
class CallbackState implements SubscriptionState {
  readonly #cluster: Cluster;
  readonly #what: string;
  readonly #status = createSubscriptionStatus();
  readonly #gapListeners = new Listeners<[DecoraftError]>();
  readonly #ending: Ending;

  constructor(cluster: Cluster, what: string) {
    this.#cluster = cluster;
    this.#what = what;
    this.#ending = new Ending(cluster, `${what}: the callback receives no more events`);
  }

  get status(): SubscriptionStatus {
    return this.#status.current;
  }

  get ended(): Promise<DecoraftError | undefined> {
    return this.#ending.handOver();
  }

  statusChanges({ signal }: { readonly signal?: AbortSignal } = {}): AsyncIterable<SubscriptionStatus> {
    return this.#status.changes(signal);
  }

  onStatusChanged(listener: (status: SubscriptionStatus) => void): StopListening {
    return this.#status.onChanged((status) => this.call(listener, status));
  }

  onGap(listener: (cause: DecoraftError) => unknown): StopListening {
    return this.#gapListeners.add((cause) => this.call(listener, cause));
  }

  setLive(isLive: boolean): void {
    this.#status.become(isLive ? LIVE : RESUMING);
  }

  reportGap(cause: DecoraftError): void {
    if (this.#gapListeners.size > 0) return this.#gapListeners.emit(cause);
    const advice = 'to catch up, pass a listener to onGap of the function that unsubscribes';
    this.#cluster.warn(`${this.#what}: subscribed again, but events may have been missed; ${advice}`, cause);
  }

  end(reason: DecoraftError | undefined): void {
    // The listeners of the status receive the reason too.
    if (this.#status.hasListeners) void this.#ending.handOver();
    if (this.#status.become({ kind: 'ended', reason })) this.#ending.report(reason);
  }

  /** Calls a listener of the application and reports its errors, which never interrupt delivery. */
  call<Value>(listener: (value: Value) => unknown, value: Value): void {
    try {
      const result = listener(value);
      if (result instanceof Promise)
        result.catch((thrown: unknown) => reportListenerError(this.#cluster.logger, thrown));
    } catch (thrown) {
      reportListenerError(this.#cluster.logger, thrown);
    }
  }
}

function createUnsubscribe(callback: CallbackState, stop: () => Promise<void>): Unsubscribe {
  const unsubscribe = Object.assign(stop, {
    onGap: callback.onGap.bind(callback),
    onStatusChanged: callback.onStatusChanged.bind(callback),
    statusChanges: callback.statusChanges.bind(callback),
    [Symbol.asyncDispose]: () => runDisposer(stop),
  });
  const getters = { ended: { get: () => callback.ended }, status: { get: () => callback.status } };
  return Object.defineProperties(unsubscribe, getters) as Unsubscribe;
}
