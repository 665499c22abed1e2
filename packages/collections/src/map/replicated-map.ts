import {
  type CallOptions,
  type Cluster,
  runDisposer,
  type Subscription,
  type SubscriptionStatus,
  type Unsubscribe,
} from 'decoraft/client';
import { mergeCallOptions } from 'decoraft/generated/client';
import { checkFilter, checkOptionNames, getResetReason, hasCode } from '../support/calls.js';
import type { PageOptions } from '../support/checks.js';
import type { Data } from '../support/data.js';
import { withoutSignal } from '../support/holding.js';
import { adoptQueries, type LiveQueries } from '../support/typed-queries.js';
import { isRetryableOrUnknown, retryInBackground } from '../support/waiting.js';
import { type EphemeralEndListener, EphemeralEntries } from './ephemeral-entries.js';
import { ReplicatedMapClient as Calls } from './generated/replicated-map.client.js';
import type { KeyPage, MapChange, MapEntry, MapPage, SetCondition, SetOptions } from './map-index.js';

const QUERIES = ['get', 'getEntry', 'has', 'size', 'entriesPage', 'keysPage'] as const;

const always = (): boolean => true;

function checkPageOptions(map: string, options: PageOptions): void {
  checkOptionNames(`map ${map}`, options, ['prefix', 'after', 'limit']);
  checkFilter(`map ${map}`, options, 'prefix');
}

/** Starts and ends the watch of a prefix. */
interface PrefixWatcher {
  readonly watch: () => Promise<number>;
  /** Never rejects. */
  readonly unwatch: (watch: number) => Promise<unknown>;
}

/** The watch of a subscription. It ends with that subscription, for whatever reason. */
class PrefixWatch {
  /** Rejects if the watch could not start. */
  readonly started: Promise<number>;
  readonly #watcher: PrefixWatcher;
  #ended: Promise<unknown> | undefined;

  constructor(watcher: PrefixWatcher, events: Subscription<unknown>) {
    this.#watcher = watcher;
    this.started = events.ready.then(watcher.watch);
    const check = (status: SubscriptionStatus): void => {
      if (status.kind !== 'ended') return;
      // The watch has ended with its session. The next user or cluster may use its ID for another watch.
      if (getResetReason(status.reason) || hasCode(status.reason, 'SessionExpired'))
        this.#ended ??= this.started.catch(() => undefined);
      void this.end();
    };
    events.onStatusChanged(check);
    check(events.status);
  }

  /** Never rejects. */
  async end(): Promise<void> {
    await (this.#ended ??= this.started.then(this.#watcher.unwatch, () => undefined));
  }
}

/**
 * A subscription to an event that the machine only sends for watched prefixes. Subscribes first and then
 * starts the watch. So either both belong to the same session, or the subscription has ended with the
 * previous one and reports it. In the other order, the subscription could outlive its watch and silently
 * receive nothing.
 */
class PrefixSubscription<Value> implements Subscription<Value> {
  readonly #events: Subscription<Value>;
  readonly #watch: PrefixWatch;

  constructor(events: Subscription<Value>, watcher: PrefixWatcher) {
    this.#events = events;
    this.#watch = new PrefixWatch(watcher, events);
    // `ready` and the iterator report the error.
    this.#watch.started.catch(() => events.close()).catch(() => undefined);
  }

  get ready(): Promise<void> {
    return this.#watch.started.then(() => undefined);
  }

  get status(): SubscriptionStatus {
    return this.#events.status;
  }

  statusChanges(options?: { readonly signal?: AbortSignal }): AsyncIterable<SubscriptionStatus> {
    return this.#events.statusChanges(options);
  }

  onStatusChanged(listener: (status: SubscriptionStatus) => void): () => void {
    return this.#events.onStatusChanged(listener);
  }

  async close(): Promise<void> {
    await this.#events.close();
    await this.#watch.end();
  }

  async *[Symbol.asyncIterator](): AsyncIterator<Value> {
    await this.#watch.started;
    try {
      yield* this.#events;
    } finally {
      await this.#watch.end();
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return runDisposer(() => this.close());
  }
}

/** A {@link MapEntry} with a typed value. */
export type EntryOf<Value> = Omit<MapEntry, 'value'> & { readonly value: Value };

/** A {@link MapPage} with typed values. */
export type PageOf<Value> = Omit<MapPage, 'entries'> & { readonly entries: readonly EntryOf<Value>[] };

/** A {@link MapChange} with a typed value. */
export type ChangeOf<Value> =
  | (Omit<Extract<MapChange, { kind: 'set' }>, 'value'> & { readonly value: Value })
  | Extract<MapChange, { kind: 'removed' }>;

/**
 * Client of a `ReplicatedMap` machine: a map from strings to data, sorted by key.
 *
 * @typeParam Value The type of the values. It is not checked at run time; see `Data`.
 *
 * @example
 * ```ts
 * const users = new ReplicatedMapClient<User>(cluster, 'users');
 * await users.set('user/ada', { name: 'Ada' }, { ttlMs: 60_000 });
 * await users.onPrefixChanged('user/', (change) => console.log(change.kind, change.key));
 * for await (const { key, value } of users.entries({ prefix: 'user/' })) console.log(key, value.name);
 * ```
 */
export class ReplicatedMapClient<Value = Data> {
  /** @returns The value; `undefined` if there is no entry. */
  declare readonly get: (key: string) => Promise<Value | undefined>;
  /** @returns The value with its version and expiry; `undefined` if there is no entry. */
  declare readonly getEntry: (key: string) => Promise<EntryOf<Value> | undefined>;
  /** @returns Whether there is an entry. */
  declare readonly has: (key: string) => Promise<boolean>;
  /** @returns The number of entries. */
  declare readonly size: () => Promise<number>;
  /** @returns One page of {@link entries}, and where the next one starts. */
  declare readonly entriesPage: (options?: PageOptions) => Promise<PageOf<Value>>;
  /** @returns One page of {@link keys}, and where the next one starts. */
  declare readonly keysPage: (options?: PageOptions) => Promise<KeyPage>;
  /** The queries as live queries. `get`, `getEntry` and `has` only run again when their key changes. */
  declare readonly live: LiveQueries<ReplicatedMapClient<Value>, (typeof QUERIES)[number]>;
  readonly #arguments: readonly [cluster: Cluster, name: string, options: CallOptions | undefined];
  readonly #calls: Calls;

  /**
   * @param cluster The cluster to call, from `connect`.
   * @param name The name under which the machine is registered.
   * @param options Defaults for every call made through this object.
   */
  constructor(cluster: Cluster, name: string, options?: CallOptions) {
    this.#arguments = [cluster, name, options];
    this.#calls = new Calls(cluster, name, options);
    const checkPage = (page: PageOptions = {}): void => checkPageOptions(name, page);
    adoptQueries(this, this.#calls, QUERIES, { entriesPage: checkPage, keysPage: checkPage });
  }

  /** Returns a client with additional options for its calls. */
  with(options: CallOptions): ReplicatedMapClient<Value> {
    const [cluster, name, before] = this.#arguments;
    return new ReplicatedMapClient(cluster, name, mergeCallOptions(before, options));
  }

  /**
   * Iterates over all entries, sorted by key (UTF-16 code units), and fetches them page by page. An entry
   * that exists throughout is seen exactly once. An entry that is added or removed during the iteration may
   * be missed.
   *
   * @param options Which entries, and how many per page.
   */
  async *entries(options: PageOptions = {}): AsyncGenerator<EntryOf<Value>, void> {
    let after: PageOptions = {};
    for (;;) {
      const { entries, next } = await this.entriesPage({ ...options, ...after });
      yield* entries;
      if (next === undefined) return;
      after = { after: next };
    }
  }

  /** Like {@link entries}, but only the keys. */
  async *keys(options: PageOptions = {}): AsyncGenerator<string, void> {
    let after: PageOptions = {};
    for (;;) {
      const { keys, next } = await this.keysPage({ ...options, ...after });
      yield* keys;
      if (next === undefined) return;
      after = { after: next };
    }
  }

  /**
   * Sets an entry.
   *
   * @param options How long the entry lives; until it is deleted by default.
   * @returns The previous value; `undefined` if there was no entry.
   */
  set(key: string, value: Value, options: SetOptions = {}): Promise<Value | undefined> {
    if (options.ephemeral === true)
      return this.#setEphemeral(key, value, options).then((set) => set?.previous as Value | undefined);
    return this.#change(key, this.#calls.set(key, value as Data, options), always) as Promise<
      Value | undefined
    >;
  }

  /**
   * Sets an entry if its current value equals `expected`, compared by structure.
   *
   * @param expected `undefined` to require that there is no entry.
   * @returns Whether it was set.
   */
  compareAndSet(
    key: string,
    expected: Value | undefined,
    value: Value,
    options: SetOptions = {},
  ): Promise<boolean> {
    const expectedData = expected as Data | undefined;
    if (options.ephemeral === true)
      return this.#setEphemeral(key, value, options, { kind: 'value', expected: expectedData }).then(Boolean);
    return this.#change(key, this.#calls.compareAndSet(key, expectedData, value as Data, options), Boolean);
  }

  /**
   * Sets an entry if its version is still `version`.
   *
   * @param version From {@link getEntry} or an event; 0 to require that there is no entry.
   * @returns The new version; `undefined` if the entry was not set.
   */
  setIfVersion(
    key: string,
    version: number,
    value: Value,
    options: SetOptions = {},
  ): Promise<number | undefined> {
    if (options.ephemeral === true)
      return this.#setEphemeral(key, value, options, { kind: 'version', version }).then(
        (set) => set?.entry.id,
      );
    return this.#change(key, this.#calls.setIfVersion(key, version, value as Data, options), Boolean);
  }

  /** @returns The deleted value; `undefined` if there was no entry. */
  delete(key: string): Promise<Value | undefined> {
    return this.#change(key, this.#calls.delete(key), always) as Promise<Value | undefined>;
  }

  /** Removes an entry if its version is still `version`. @returns Whether it was removed. */
  deleteIfVersion(key: string, version: number): Promise<boolean> {
    return this.#change(key, this.#calls.deleteIfVersion(key, version), Boolean);
  }

  /**
   * Restarts the time to live of an entry. This does not count as a change, and sends no notification.
   *
   * @param ttlMs New time to live in milliseconds, above 0. Also gives an expiry to an entry without one. By
   *   default, the time to live of the last `set`.
   * @returns Whether the entry exists and has an expiry.
   */
  touch(key: string, ttlMs?: number): Promise<boolean> {
    return ttlMs === undefined ? this.#calls.touch(key) : this.#calls.touch(key, ttlMs);
  }

  /** Removes all entries, with a notification for each. @returns The number of removed entries. */
  clear(): Promise<number> {
    return this.#change(undefined, this.#calls.clear(), always);
  }

  /**
   * Calls `listener` when an ephemeral entry that this connection has set in this map ends for good, unless this
   * connection has deleted or replaced it, or has closed. Without a listener, such an end causes a warning, except
   * for that of a time to live.
   *
   * @param listener Receives the key and the reason: `NotFound` if another client has deleted or replaced the entry or
   *   its time to live has ended, `SessionExpired` if it could not return in a new session, `Unauthenticated` if
   *   another user has logged in. Its errors surface as uncaught exceptions.
   * @returns A function that removes the listener.
   */
  onEphemeralEnded(listener: EphemeralEndListener): () => void {
    const [cluster, name] = this.#arguments;
    return EphemeralEntries.get(cluster, name).onEnd(listener);
  }

  /** Notifies when the entry of this key is set or removed. */
  onChanged(key: string): Subscription<ChangeOf<Value>>;
  onChanged(key: string, listener: (change: ChangeOf<Value>) => void): Promise<Unsubscribe>;
  onChanged(
    key: string,
    listener?: (change: ChangeOf<Value>) => void,
  ): Subscription<ChangeOf<Value>> | Promise<Unsubscribe> {
    if (listener) return this.#calls.onChanged(key, listener as (change: MapChange) => void);
    return this.#calls.onChanged(key) as Subscription<ChangeOf<Value>>;
  }

  /**
   * Notifies when an entry with this key prefix is set or removed: every change after the subscription, once
   * and in order. Takes one additional command to subscribe and one to unsubscribe.
   *
   * @param prefix At most 1,024 characters; empty for all entries. Once a map has 10,000 such subscriptions,
   *   further ones of a client that has 100 fail with `CommandRejected` and `data.code` `Overloaded`.
   */
  onPrefixChanged(prefix: string): Subscription<ChangeOf<Value>>;
  onPrefixChanged(prefix: string, listener: (change: ChangeOf<Value>) => void): Promise<Unsubscribe>;
  onPrefixChanged(
    prefix: string,
    listener?: (change: ChangeOf<Value>) => void,
  ): Subscription<ChangeOf<Value>> | Promise<Unsubscribe> {
    const [cluster, name, options] = this.#arguments;
    if (!listener) return this.#subscribeToPrefix(prefix);
    const subscribe = (more: CallOptions) => this.#subscribeToPrefix(prefix, more);
    return cluster.listenTo(
      { what: `${name}.onPrefixChanged`, signal: options?.signal, subscribe },
      listener,
    );
  }

  #subscribeToPrefix(prefix: string, more: CallOptions = {}): Subscription<ChangeOf<Value>> {
    const [cluster, name, options] = this.#arguments;
    // A watch whose start or end is cancelled would stay until the session ends.
    const calls = new Calls(cluster, name, withoutSignal(options));
    const watcher: PrefixWatcher = {
      watch: () => cluster.bypassFences(() => calls.watch(prefix)),
      unwatch: (watch) =>
        cluster
          .bypassFences(() => calls.unwatch(watch))
          .catch((thrown: unknown) => {
            if (isRetryableOrUnknown(thrown)) retryInBackground(cluster, () => calls.unwatch(watch));
          }),
    };
    const events = this.#calls.with(more).onPrefixChanged(prefix) as Subscription<ChangeOf<Value>>;
    return new PrefixSubscription(events, watcher);
  }

  #setEphemeral(key: string, value: Value, { ttlMs }: SetOptions, condition?: SetCondition) {
    const [cluster, name, callOptions] = this.#arguments;
    const options = ttlMs === undefined ? {} : { ttlMs };
    return EphemeralEntries.get(cluster, name).set(
      { key, value: value as Data, options, condition },
      callOptions,
    );
  }

  /** Returns the result of a command that may delete or replace an ephemeral entry of this connection. */
  #change<Result>(
    key: string | undefined,
    command: Promise<Result>,
    hasChanged: (result: Result) => boolean,
  ): Promise<Result> {
    const [cluster, name] = this.#arguments;
    return EphemeralEntries.find(cluster, name)?.trackChange(key, command, hasChanged) ?? command;
  }
}
