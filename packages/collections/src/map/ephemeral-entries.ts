import { type CallOptions, type Cluster, DecoraftError, type SessionExpired } from 'decoraft/client';
import { MAX_TIMER_MS, refuseActAs } from '../support/calls.js';
import type { Data } from '../support/data.js';
import { withoutSignal } from '../support/holding.js';
import { ReplicatedMapClient as Calls } from './generated/replicated-map.client.js';
import type { EphemeralEnd, EphemeralEntry, SetCondition, SetOptions } from './map-index.js';

/** See `ReplicatedMapClient.onEphemeralEnded`. */
export type EphemeralEndListener = (key: string, reason: DecoraftError) => void;

/** One call that sets an ephemeral entry. */
export interface EphemeralRequest {
  readonly key: string;
  readonly value: Data;
  readonly options: Pick<SetOptions, 'ttlMs'>;
  readonly condition: SetCondition | undefined;
}

/** An ephemeral entry that this connection has set, and that has not ended as far as it knows. */
interface OwnEntry extends EphemeralRequest {
  /** Without the caller's signal, because the entry outlives the call that has set it. */
  readonly calls: Calls;
  readonly declared: ReturnType<Cluster['declare']>;
  /** `undefined` if the cluster has changed since it was set, so that its ID means nothing any more. */
  stored: EphemeralEntry | undefined;
}

const IF_FREE: SetCondition = { kind: 'version', version: 0 };
const MAX_ENTRIES_PER_QUERY = 500;

const entriesByCluster = new WeakMap<Cluster, Map<string, EphemeralEntries>>();

/**
 * The ephemeral entries that one connection has set in one map. Each returns in the next session, or reports its
 * end. The machine decides whether an entry may return, because it may have been deleted while the client was
 * offline.
 */
export class EphemeralEntries {
  readonly #cluster: Cluster;
  readonly #map: string;
  readonly #entries = new Map<string, OwnEntry>();
  readonly #listeners = new Set<{ readonly listener: EphemeralEndListener }>();
  #lastExpiry: SessionExpired | undefined;
  /** The latest pending command of this connection that may change a key, or all keys under `undefined`. */
  readonly #ownChanges = new Map<string | undefined, Promise<unknown>>();
  /** The subscription to the entries of a session that have ended. */
  #following: { readonly session: number; readonly stop: AbortController } | undefined;

  private constructor(cluster: Cluster, map: string) {
    this.#cluster = cluster;
    this.#map = map;
    cluster.on('sessionExpired', (expiry) => {
      this.#lastExpiry = expiry;
      this.#stopFollowing();
      for (const entry of this.#entries.values()) this.#handleExpiry(entry, expiry);
    });
    cluster.on('reset', ({ reason }) => {
      if (reason === 'clusterChanged') for (const entry of this.#entries.values()) entry.stored = undefined;
    });
  }

  /** Returns the entries that all clients of this connection and map share. */
  static get(cluster: Cluster, map: string): EphemeralEntries {
    const byMap = entriesByCluster.get(cluster) ?? new Map<string, EphemeralEntries>();
    const entries = byMap.get(map) ?? new EphemeralEntries(cluster, map);
    entriesByCluster.set(cluster, byMap.set(map, entries));
    return entries;
  }

  /** Like {@link get}, but returns `undefined` for the many maps that have no ephemeral entries. */
  static find(cluster: Cluster, map: string): EphemeralEntries | undefined {
    return entriesByCluster.get(cluster)?.get(map);
  }

  onEnd(listener: EphemeralEndListener): () => void {
    const added = { listener };
    this.#listeners.add(added);
    return () => void this.#listeners.delete(added);
  }

  /** Sets an entry, and keeps track of it. Returns the result of `ReplicatedMap.setEphemeral`. */
  async set(request: EphemeralRequest, options: CallOptions = {}): ReturnType<Calls['setEphemeral']> {
    // The session of such a user closes a few seconds after the user's last call.
    refuseActAs(this.#describe(request.key), options);
    const calls = new Calls(this.#cluster, this.#map, options);
    const value = copyValue(request.value);
    const expiryBefore = this.#lastExpiry;
    const command = calls.setEphemeral(request.key, value, request.options, request.condition);
    return this.#track(request.key, command, (result) => {
      if (!result) return;
      const lasting = new Calls(this.#cluster, this.#map, withoutSignal(options));
      const entry = this.#add({ ...request, value }, lasting, result.entry);
      // The reply may have arrived after the end of its session.
      if (this.#lastExpiry !== expiryBefore) this.#handleExpiry(entry, this.#lastExpiry!);
      else void this.#follow(entry.calls, result.entry.session);
    });
  }

  /**
   * Must be called for each command of this connection that may delete or replace an entry. Returns its result.
   *
   * @param key `undefined` for all entries.
   */
  trackChange<Result>(
    key: string | undefined,
    command: Promise<Result>,
    hasChanged: (result: Result) => boolean,
  ): Promise<Result> {
    return this.#track(key, command, (result) => {
      if (hasChanged(result)) this.#forget(key);
    });
  }

  /** Calls `onResult` in the order of the commands. */
  #track<Result>(
    key: string | undefined,
    command: Promise<Result>,
    onResult: (result: Result) => void,
  ): Promise<Result> {
    const change: Promise<Result> = command
      .then((result) => {
        onResult(result);
        return result;
      })
      .finally(() => {
        if (this.#ownChanges.get(key) === change) this.#ownChanges.delete(key);
      });
    this.#ownChanges.set(key, change);
    return change;
  }

  #forget(key: string | undefined): void {
    for (const own of key === undefined ? this.#entries.keys() : [key]) {
      this.#entries.get(own)?.declared.withdraw();
      this.#entries.delete(own);
    }
  }

  #add(request: EphemeralRequest, calls: Calls, stored: EphemeralEntry): OwnEntry {
    const { key } = request;
    const declared = this.#cluster.declare({
      what: this.#describe(key),
      restore: (signal) => this.#restore(entry, signal),
      onEnd: (reason) => (reason ? this.#end(key, reason) : this.#forget(key)),
    });
    const entry: OwnEntry = { ...request, calls, declared, stored };
    this.#forget(key);
    this.#entries.set(key, entry);
    return entry;
  }

  #handleExpiry({ condition, declared, key, stored }: OwnEntry, { error, session }: SessionExpired): void {
    if (!condition) return declared.restore(error);
    if (stored?.session !== session) return;
    const message = 'it has ended with its session, and does not return because it was set with a condition';
    this.#end(key, new DecoraftError('SessionExpired', message, { cause: error }));
  }

  async #restore(entry: OwnEntry, signal: AbortSignal): Promise<void> {
    const { key, options, value } = entry;
    // The entry must not return just after a deletion that has found nothing. Later commands run in order.
    while (this.#ownChanges.has(key) || this.#ownChanges.has(undefined))
      await Promise.allSettled([this.#ownChanges.get(key), this.#ownChanges.get(undefined)]);
    const { stored } = entry;
    signal.throwIfAborted();
    if (!stored && options.ttlMs !== undefined) {
      const message = 'it does not return, because this cluster does not know the rest of its time to live';
      return this.#end(key, new DecoraftError('SessionExpired', message));
    }
    // Without a time limit: after an unknown outcome, the next attempt could take this entry for another client's.
    const calls = entry.calls.with({ signal, timeoutMs: MAX_TIMER_MS });
    const restored = await this.#cluster.bypassFences(async () =>
      stored
        ? calls.restoreEphemeral(key, value, stored.id)
        : (await calls.setEphemeral(key, value, options, IF_FREE))?.entry,
    );
    if (signal.aborted) return;
    entry.stored = restored;
    if (restored) return void this.#follow(entry.calls, restored.session);
    const message = 'it does not return in the new session, because it was removed or its key is taken';
    this.#end(key, new DecoraftError('SessionExpired', message));
  }

  /** Receives the ends that others cause, until the session ends. Never rejects. */
  async #follow(calls: Calls, session: number): Promise<void> {
    if (this.#following?.session === session) return;
    this.#stopFollowing();
    const stop = new AbortController();
    this.#following = { session, stop };
    // The query only has to reach the start of the subscription. The events after that name the exact reason.
    const ownCalls = calls.with({ signal: stop.signal, consistency: 'session' });
    const catchUp = () => this.#reportMissedEnds(ownCalls, session).catch(() => undefined);
    try {
      const subscription = await ownCalls.onEphemeralEnded(session, (end) => this.#handleEnd(end));
      subscription.onGap(catchUp);
      void catchUp();
      await subscription.ended;
    } catch {
      // An end that is missed now is reported at the end of the session, when the entry does not return.
    }
    if (this.#following?.stop === stop) this.#following = undefined;
  }

  #stopFollowing(): void {
    this.#following?.stop.abort();
    this.#following = undefined;
  }

  /** Reports the entries that have ended before the subscription was ready, or in one of its gaps. */
  async #reportMissedEnds(calls: Calls, session: number): Promise<void> {
    const names = Array.from(this.#entries.values()).flatMap(({ key, stored }) =>
      stored?.session === session ? [{ key, id: stored.id }] : [],
    );
    for (let start = 0; start < names.length; start += MAX_ENTRIES_PER_QUERY) {
      const ended = await calls.filterEndedEphemerals(names.slice(start, start + MAX_ENTRIES_PER_QUERY));
      await Promise.allSettled(this.#ownChanges.values());
      const reason = new DecoraftError(
        'NotFound',
        'it was deleted or replaced, or its time to live has ended',
      );
      for (const { id, key } of ended) if (this.#entries.get(key)?.stored?.id === id) this.#end(key, reason);
    }
  }

  #handleEnd({ id, key, reason }: EphemeralEnd): void {
    if (this.#entries.get(key)?.stored?.id !== id) return;
    // The application has requested an end by the time to live, so that needs no warning.
    if (reason === 'expired' && this.#listeners.size === 0) return this.#forget(key);
    const message = reason === 'expired' ? 'its time to live has ended' : `another client has ${reason} it`;
    this.#end(key, new DecoraftError('NotFound', message));
  }

  #end(key: string, reason: DecoraftError): void {
    this.#forget(key);
    if (this.#listeners.size === 0)
      this.#cluster.warn(`${this.#describe(key)} has ended; use onEphemeralEnded to handle that`, reason);
    // In microtasks, so that a listener that throws disturbs neither the others nor this object.
    for (const { listener } of this.#listeners) queueMicrotask(() => listener(key, reason));
  }

  #describe(key: string): string {
    return `ephemeral entry ${key} of ${this.#map}`;
  }
}

/** The caller may change its value before the entry is restored. */
function copyValue(value: Data): Data {
  try {
    return structuredClone(value);
  } catch {
    // The command reports a value that is not data.
    return value;
  }
}
