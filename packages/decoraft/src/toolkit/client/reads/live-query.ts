import {
  bindToAsyncContext,
  bindToHolders,
  copyData,
  type DecoraftError,
  failRunningStream,
  findStreamScope,
  Listeners,
  onAbort,
  runInStreamScope,
  runOutsideStream,
  type StreamScope,
  waitForItem,
} from '../../base/index.js';
import { Guess, type OptimisticListener } from './guess.js';

/**
 * The state of a live query. Immutable: every change creates a new object.
 *
 * - `loading`: no result has arrived yet, or none since the user or the cluster has changed.
 * - `live`: a node has sent `value`, and will send its changes.
 * - `stale`: `value` is the last known one. The client is reconnecting, a release is not active yet, or the query has no
 *   subscriber.
 * - `failed`: the query throws or is refused. It becomes `live` again when it succeeds.
 */
export type LiveSnapshot<Value> =
  | { readonly status: 'loading'; readonly value?: undefined; readonly error?: undefined }
  | { readonly status: 'live' | 'stale'; readonly value: Value; readonly error?: undefined }
  | { readonly status: 'failed'; readonly value?: undefined; readonly error: DecoraftError };

/**
 * A query whose result follows the state. It runs while it has a subscriber or a loop. Equal calls on one
 * connection share one query on the node, but not their values. Each subscriber and each loop receives its own copy,
 * and may change it, for example with `sort()`. One more copy belongs to this object: see {@link getSnapshot}.
 *
 * A loop receives the current value and then the newest one after each change. It throws if the query fails,
 * and ends when the connection is closed or the client's `signal` aborts.
 *
 * Without a `signal`, a subscriber or loop that a streaming method of a service starts ends with that call. The
 * subscriber then receives a last snapshot that has `failed` with `Cancelled`, and the loop throws that error. Other
 * subscribers continue.
 */
export interface LiveQuery<Value> extends AsyncIterable<Value> {
  /** The last known value; `undefined` while `loading` or `failed`. Reading it does not start the query. */
  readonly current: Value | undefined;
  /** Returns the same object until the snapshot changes. Its `value` is {@link current}. */
  readonly getSnapshot: () => LiveSnapshot<Value>;
  /**
   * Calls `listener` after every later change of the snapshot, in the async context of this call. Returns a function
   * that unsubscribes. Equal calls have the same `subscribe`, so a UI framework can use it as their key.
   */
  readonly subscribe: (listener: (snapshot: LiveSnapshot<Value>) => void) => () => void;
  /**
   * Shows `update(value)` until `command` has settled and a node has sent the value after it. Other values
   * are held back until then, so that no change is shown twice. If the command fails, its update is undone at once.
   * Does nothing unless the query runs and has a value.
   *
   * Also updates each live list of the same query and arguments, as one page that has all loaded `items`.
   *
   * @param command A command on the same connection.
   * @param update Returns a changed copy, and must not change its argument. That is not the copy of any subscriber, so
   *   find items by their IDs. May be called several times.
   */
  optimistic(command: Promise<unknown>, update: (value: Value) => Value): void;
}

/** The live twins of the queries `Names` of a generated client. */
export type LiveQueries<Client, Names extends keyof Client> = {
  readonly [Name in Names]: Client[Name] extends (...args: infer Args) => Promise<infer Value>
    ? (...args: Args) => LiveQuery<Value>
    : never;
};

/** Receives the results of a {@link RunningQuery}. */
export type LiveSink = Pick<LiveStore, 'markStale' | 'receive'>;

export interface RunningQuery {
  stop(): void;
  /** Requests a result that includes all that this client has seen. No older result arrives afterwards. */
  refresh(): void;
}

/** Connects a {@link LiveStore} to its node. */
export interface LiveSource extends RunningQuery {
  /** Whether the call has a signal of its own. */
  readonly hasSignal: boolean;
  /** Aborts when the connection is closed. */
  readonly closed: AbortSignal;
  start(): void;
  /** Returns a number that changes with the user or the cluster. */
  getGeneration(): number;
  /** Passes an optimistic update to the live lists with the same call. */
  readonly updateLists: OptimisticListener;
  /** Registers such a list. Returns a function that removes it. */
  addList(listener: OptimisticListener): () => void;
}

type Snapshot = LiveSnapshot<unknown>;

/**
 * Adds a listener until `owner` ends. Returns a function that removes it earlier. The query itself is not part of
 * the stream, because other callers share it.
 *
 * @param listener Its last call receives the reason, if `owner` ends.
 */
export function subscribeInStream(
  owner: StreamScope | undefined,
  add: (listener: () => void) => () => void,
  listener: (end?: DecoraftError) => void,
): () => void {
  const bound = bindToHolders(listener);
  const notify = bindToAsyncContext((end?: DecoraftError) => runInStreamScope(owner, () => bound(end)));
  const remove = runOutsideStream(() => add(() => notify()));
  const unsubscribe = (): void => runOutsideStream(remove);
  const stopWatching = onAbort(owner?.signal, () => {
    unsubscribe();
    notify(owner!.signal.reason as DecoraftError);
  });
  return () => {
    stopWatching();
    unsubscribe();
  };
}

/** The object that one call of a live query returns. It keeps the application away from the values of the store. */
export class LiveHandle implements LiveQuery<unknown> {
  readonly store: LiveStore;
  readonly subscribe: LiveQuery<unknown>['subscribe'];
  readonly getSnapshot: () => Snapshot;

  constructor(store: LiveStore) {
    this.store = store;
    this.subscribe = store.subscribeToCopies;
    this.getSnapshot = store.createReader();
  }

  get current(): unknown {
    return this.getSnapshot().value;
  }

  optimistic(command: Promise<unknown>, update: (value: unknown) => unknown): void {
    this.store.optimistic(command, update);
  }

  [Symbol.asyncIterator](): AsyncIterator<unknown, undefined> {
    return this.store.iterateCopies();
  }
}

/** Holds the result of one live query and notifies its subscribers. They share its values, and must not change them. */
export class LiveStore {
  readonly #source: LiveSource;
  readonly #listeners = new Listeners();
  #snapshot: Snapshot = { status: 'loading' };
  /** The last result from a node. */
  #confirmed = this.#snapshot;
  /** Set while the snapshot shows optimistic updates. */
  #guess: Guess<unknown> | undefined;
  /** The number of results from nodes that the snapshot has shown. */
  #resultCount = 0;
  #isRefreshing = false;
  /** Why the query has ended for good. */
  #end: DecoraftError | undefined;
  /** The generation of the values above. */
  #generation: number;

  constructor(source: LiveSource) {
    this.#source = source;
    this.#generation = source.getGeneration();
  }

  /** Whether the snapshot is older than the last call of {@link refresh}. */
  get isRefreshing(): boolean {
    return this.#isRefreshing;
  }

  readonly getSnapshot = (): Snapshot => {
    this.#dropOutdated();
    return this.#snapshot;
  };

  readonly subscribe = (listener: (snapshot: Snapshot) => void): (() => void) =>
    subscribeInStream(
      this.findOwner(),
      (notify) => this.#addListener(notify),
      (error) => listener(error ? { status: 'failed', error } : this.getSnapshot()),
    );

  /** Like {@link subscribe}, for a listener that may change its values. */
  readonly subscribeToCopies = (listener: (snapshot: Snapshot) => void): (() => void) => {
    const read = this.createReader();
    // A failure has no value to copy, and may be that of this subscriber alone.
    return this.subscribe((snapshot) => listener(snapshot.error ? { ...snapshot } : read()));
  };

  /** Returns a {@link getSnapshot} with copies of its own. Parts that an optimistic update keeps stay the same objects. */
  createReader(): () => Snapshot {
    // A `WeakMap` would need no reset, but makes a large copy ten times as slow.
    const copies = new Map<object, object>();
    let resultCount = this.#resultCount;
    return () => {
      const snapshot = this.getSnapshot();
      if (resultCount !== this.#resultCount) copies.clear();
      resultCount = this.#resultCount;
      return copyData(snapshot, copies);
    };
  }

  /** Returns the stream with which a subscriber that is added now must end. */
  findOwner(): StreamScope | undefined {
    return this.#source.hasSignal ? undefined : findStreamScope();
  }

  #addListener(listener: () => void): () => void {
    this.#dropOutdated();
    const stop = this.#listeners.add(listener);
    if (this.#listeners.size === 1) this.#source.start();
    return () => {
      const wasRunning = this.#listeners.size > 0;
      stop();
      if (!wasRunning || this.#listeners.size > 0) return;
      this.#source.stop();
      this.#guess = undefined;
      // Errors are not cached: the next subscriber tries again.
      if (this.#confirmed.error) this.#confirmed = { status: 'loading' };
      this.#snapshot = this.#confirmed;
      this.markStale();
    };
  }

  /** See {@link LiveQuery.optimistic}. */
  optimistic(command: Promise<unknown>, update: (value: unknown) => unknown): void {
    this.#source.updateLists(command, update);
    const { status, value } = this.getSnapshot();
    if (status === 'loading' || status === 'failed' || this.#listeners.size === 0) return;
    const guess: Guess<unknown> = this.#guess ?? new Guess(value, () => this.#settle(guess));
    guess.add(command, update);
    this.#guess = guess;
    this.#show({ status, value: guess.value });
  }

  /** See {@link LiveSource.addList}. Does not start the query. */
  addList(listener: OptimisticListener): () => void {
    return this.#source.addList(listener);
  }

  /** See {@link RunningQuery.refresh}. */
  refresh(): void {
    this.#isRefreshing = true;
    this.#source.refresh();
  }

  iterateCopies(): AsyncIterator<unknown, undefined> {
    const waiting: (() => void)[] = [];
    const wake = (): void => waiting.splice(0).forEach((resolve) => resolve());
    const ownerEnded = this.findOwner()?.signal;
    const unsubscribe = this.subscribe(wake);
    const stopWatching = onAbort(ownerEnded, wake);
    let last: Snapshot | undefined;
    let isDone = false;
    const end = (): IteratorReturnResult<undefined> => {
      isDone = true;
      unsubscribe();
      stopWatching();
      wake();
      return { done: true, value: undefined };
    };
    return {
      next: async () => {
        for (;;) {
          if (isDone) return end();
          if (this.#end) {
            const result = end();
            if (this.#source.closed.aborted) failRunningStream();
            return result;
          }
          const snapshot = this.#snapshot;
          // A normal end would run the code after a loop such as `if (order.isPaid) break`.
          const error: unknown = ownerEnded?.reason ?? snapshot.error;
          if (error) {
            end();
            throw error;
          }
          if (snapshot.status === 'live' && snapshot !== last) {
            last = snapshot;
            return { value: copyData(snapshot.value) };
          }
          await waitForItem(new Promise<void>((resolve) => waiting.push(resolve)));
        }
      },
      return: async () => end(),
    };
  }

  receive(snapshot: Snapshot): void {
    this.#confirmed = snapshot;
    this.#isRefreshing = false;
    if (!this.#guess?.isPending) this.#guess = undefined;
    if (this.#guess && !snapshot.error) return;
    this.#resultCount += 1;
    this.#show(snapshot);
  }

  markStale(): void {
    const { status, value } = this.#snapshot;
    if (status === 'live') this.#show({ status: 'stale', value });
  }

  /** Ends all loops. A query without a value fails with `error`. */
  end(error: DecoraftError): void {
    this.#end = error;
    this.#guess = undefined;
    const { status, value } = this.#confirmed;
    this.#confirmed =
      status === 'live' || status === 'stale' ? { status: 'stale', value } : { status: 'failed', error };
    this.#show(this.#confirmed);
  }

  /** Starts the query again in a new generation, if it has subscribers. */
  restart(): void {
    if (this.#listeners.size === 0) return;
    this.#source.stop();
    this.#dropOutdated();
    this.#source.start();
    this.#listeners.emit();
  }

  #settle(guess: Guess<unknown>): void {
    const { status, value } = this.getSnapshot();
    if (guess !== this.#guess) return;
    if (!guess.isPending) this.refresh();
    const hasValue = status === 'live' || status === 'stale';
    if (hasValue && value !== guess.value) this.#show({ status, value: guess.value });
  }

  #dropOutdated(): void {
    const generation = this.#source.getGeneration();
    if (generation === this.#generation) return;
    this.#generation = generation;
    this.#confirmed = this.#end ? { status: 'failed', error: this.#end } : { status: 'loading' };
    this.#snapshot = this.#confirmed;
    this.#guess = undefined;
  }

  #show(snapshot: Snapshot): void {
    this.#snapshot = snapshot;
    this.#listeners.emit();
  }
}
