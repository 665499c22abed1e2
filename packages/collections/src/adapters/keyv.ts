/** # A store for Keyv and cache-manager, in place of `@keyv/redis` */
import type { Cluster, Consistency } from 'decoraft/client';
import { ReplicatedMapClient } from '../map/replicated-map.js';
import { callInSession, checkOptionNames } from '../support/calls.js';
import { countBytes, MAX_PAGE_BYTES } from '../support/count-bytes.js';
import type { Data } from '../support/data.js';

const MAX_KEYS_PER_STEP = 1_000;

/** Options of a {@link KeyvStore}. */
export interface KeyvStoreOptions {
  /** `linearizable` by default: a read sees the writes of all processes. `session` needs no majority. */
  readonly consistency?: Consistency;
  /** Time limit of each call to the cluster, in milliseconds; 10,000 by default. */
  readonly timeoutMs?: number;
}

/**
 * Keeps the entries of one `Keyv` in a `ReplicatedMap`. Every write is durable, and nothing is evicted.
 * It never closes the connection.
 *
 * Writes reject with DecoraftError `InvalidArgument` if namespace and key exceed 1,024 characters, and with
 * `Overloaded` if the map has 1,000,000 entries. Keyv reports these errors as `error` events.
 *
 * @example
 * ```ts
 * const keyv = new Keyv({ store: new KeyvStore(cluster, 'cache'), namespace: 'prices' });
 * ```
 */
export class KeyvStore {
  /** Set by Keyv, so each `Keyv` needs its own store. Any number of namespaces can share a map. */
  namespace: string | undefined = undefined;
  /** Keyv 5 offers `iterator()` only for a fixed list of dialects. */
  readonly opts = { dialect: 'etcd' };
  readonly #cluster: Cluster;
  readonly #map: ReplicatedMapClient;

  /**
   * @param machine The name of a `ReplicatedMap` that holds only entries of Keyv.
   * @throws DecoraftError `InvalidArgument` for an unknown option.
   */
  constructor(cluster: Cluster, machine: string, options: KeyvStoreOptions = {}) {
    checkOptionNames('KeyvStore', options, ['consistency', 'timeoutMs']);
    this.#cluster = cluster;
    this.#map = new ReplicatedMapClient(cluster, machine, options);
  }

  /** Returns the value as Keyv has serialized it; `undefined` if there is none. */
  async get<Value>(key: string): Promise<Value | undefined> {
    return (await this.#map.get(this.#prefix + key)) as Value | undefined;
  }

  /** Returns whether the key has a value. */
  async has(key: string): Promise<boolean> {
    return this.#map.has(this.#prefix + key);
  }

  /**
   * @param ttlMs Time to live in milliseconds. Without one, or with 0, the entry stays until it is deleted.
   */
  async set(key: string, value: unknown, ttlMs?: number): Promise<boolean> {
    if (ttlMs !== undefined && ttlMs < 0) return this.delete(key).then(() => true);
    const stored = this.#prefix + key;
    const options = ttlMs && ttlMs !== Infinity ? { ttlMs } : {};
    await callInSession(this.#cluster, () => this.#map.set(stored, value as Data, options));
    return true;
  }

  /** @returns Whether the key had a value. */
  async delete(key: string): Promise<boolean> {
    const stored = this.#prefix + key;
    return (await callInSession(this.#cluster, () => this.#map.delete(stored))) !== undefined;
  }

  /** Like {@link get} for any number of keys. */
  async getMany<Value>(keys: readonly string[]): Promise<(Value | undefined)[]> {
    return mapInSteps(keys, (key) => this.get<Value>(key));
  }

  /** Like {@link has} for any number of keys. */
  async hasMany(keys: readonly string[]): Promise<boolean[]> {
    return mapInSteps(keys, (key) => this.has(key));
  }

  /**
   * Like {@link set} for any number of entries. It is not a transaction.
   *
   * @returns `true` for each entry. Keyv 5 passes this array on, although its types expect no result.
   */
  async setMany(entries: readonly { key: string; value: unknown; ttl?: number }[]): Promise<never> {
    const results = await mapInSteps(
      entries,
      ({ key, ttl, value }) => this.set(key, value, ttl),
      ({ value }) => countBytes(value as Data),
    );
    return results as never;
  }

  /** Like {@link delete} for any number of keys. @returns Whether all had a value. */
  async deleteMany(keys: readonly string[]): Promise<boolean> {
    return (await mapInSteps(keys, (key) => this.delete(key))).every(Boolean);
  }

  /** Deletes the entries of the namespace, page by page. An entry that is written meanwhile may stay. */
  async clear(): Promise<void> {
    // A lagging node would omit entries.
    const map = this.#map.with({ consistency: 'linearizable' });
    const options = { prefix: this.#prefix, limit: MAX_KEYS_PER_STEP };
    for (let after: string | undefined = ''; after !== undefined;) {
      const { entries, next } = await map.entriesPage({ ...options, after });
      await callInSession(this.#cluster, () =>
        Promise.all(entries.map(({ key, version }) => map.deleteIfVersion(key, version))),
      );
      after = next;
    }
  }

  /** Yields the entries of the namespace in key order. An entry that exists throughout is seen once. */
  async *iterator<Value>(): AsyncGenerator<[key: string, value: Awaited<Value>], void> {
    const prefix = this.#prefix;
    for await (const { key, value } of this.#map.entries({ prefix, limit: MAX_KEYS_PER_STEP })) {
      yield [key.slice(prefix.length), value as Awaited<Value>];
    }
  }

  /** Keyv requires this method. The store emits no events: its calls reject instead. */
  on(): this {
    return this;
  }

  /** The escaping keeps the namespaces `a` and `a/b` apart. */
  get #prefix(): string {
    return `${encodeURIComponent(this.namespace ?? '')}/`;
  }
}

/**
 * Calls of one step travel as batches. Steps keep a long list within the client's limits of pending calls.
 */
async function mapInSteps<Item, Result>(
  items: readonly Item[],
  call: (item: Item) => Promise<Result>,
  measure: (item: Item) => number = () => 0,
): Promise<Result[]> {
  const results: Result[] = [];
  while (results.length < items.length) {
    const step: Item[] = [];
    let bytes = 0;
    for (const item of items.slice(results.length, results.length + MAX_KEYS_PER_STEP)) {
      step.push(item);
      bytes += measure(item);
      if (bytes > MAX_PAGE_BYTES) break;
    }
    results.push(...(await Promise.all(step.map((item) => call(item)))));
  }
  return results;
}
