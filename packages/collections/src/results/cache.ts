import { type Cluster, type Consistency, DecoraftError } from 'decoraft/client';
import { copyData } from 'decoraft/generated/client';
import {
  checkPositive,
  describeFailedCall,
  hasCode,
  MAX_TIMER_MS,
  warn,
  type Pin,
} from '../support/calls.js';
import type { Data } from '../support/data.js';
import type { ResultStoreClient } from './generated/result-store.client.js';
import { type Flight, SingleFlight, type StoreOptions } from './single-flight.js';

/** Options of a {@link Cache}. */
export interface CacheOptions extends StoreOptions {
  /** Time to live of an entry, in milliseconds; 300,000 by default. */
  readonly ttlMs?: number;
  /** Time limit of a loader, in milliseconds; 60,000 by default. Its `signal` aborts then. */
  readonly timeoutMs?: number;
  /** `linearizable` by default: a read sees the writes of all processes. `session` needs no majority. */
  readonly consistency?: Consistency;
}

type Loader<Value> = (flight: Flight) => Value | Promise<Value>;

/**
 * A cache that all processes share. When it is full, the entries that expire first are evicted. Nodes need
 * `machines: { prices: new ResultStore() }`.
 *
 * @typeParam Value The type of the values. It is not checked at run time; see `Data`.
 *
 * @example
 * ```ts
 * const prices = new Cache<number>(cluster, 'prices', { ttlMs: 60_000 });
 * const price = await prices.getOrLoad('tea', () => database.readPrice('tea'));
 * ```
 */
export class Cache<Value = Data> {
  readonly #flights: SingleFlight;
  readonly #reader: ResultStoreClient;
  readonly #timeoutMs: number;
  readonly #loading = new Map<string, { readonly pin: Pin; readonly value: Promise<Value> }>();

  /**
   * @param machine The name of a `ResultStore` that serves only this cache.
   * @throws DecoraftError `InvalidArgument` for numbers that are not positive integers, and for `actAs`.
   */
  constructor(cluster: Cluster, machine: string, options: CacheOptions = {}) {
    const { consistency, timeoutMs = 60_000, ttlMs = 300_000 } = options;
    checkPositive({ timeoutMs }, MAX_TIMER_MS);
    this.#timeoutMs = timeoutMs;
    this.#flights = new SingleFlight(cluster, machine, { ...options, ttlMs, mayEvict: true });
    this.#reader = this.#flights.store.with(consistency ? { consistency } : {});
  }

  /** Returns the value; `undefined` if there is none. Needs no commit. */
  get(key: string): Promise<Value | undefined> {
    return this.#reader.get(key) as Promise<Value | undefined>;
  }

  /**
   * Stores a value. A load that is in flight does not overwrite it.
   *
   * @throws DecoraftError `InvalidArgument` for a key above 1,024 characters, or a value above `maxBytes`.
   */
  set(key: string, value: Value, options: Pick<CacheOptions, 'ttlMs'> = {}): Promise<void> {
    const { policy } = this.#flights;
    const { ttlMs = policy.ttlMs } = options;
    this.#loading.delete(key);
    return this.#flights.call((store) => store.set(key, value as Data, { ...policy, ttlMs }));
  }

  /**
   * Deletes a value. The result of a load that is in flight is not stored. @returns Whether there was either.
   */
  delete(key: string): Promise<boolean> {
    this.#loading.delete(key);
    return this.#flights.call((store) => store.delete(key));
  }

  /** Like {@link delete} for all keys. */
  clear(): Promise<void> {
    this.#loading.clear();
    return this.#flights.call((store) => store.clear());
  }

  /** Returns the number and size of the entries. */
  usage(): Promise<{ readonly entries: number; readonly bytes: number }> {
    return this.#reader.getUsage();
  }

  /**
   * Returns the value. If there is none, one caller in the cluster loads and stores it, and the others wait.
   * A value that cannot be stored is still returned, with a warning in the log.
   *
   * @throws The error of `load`, which is not stored; DecoraftError `DeadlineExceeded` if `load` takes longer
   *   than `timeoutMs`, or other processes load for `timeoutMs` plus twice `leaseMs`; the errors of queries
   *   and commands, also if the user or the cluster changes during the load.
   */
  async getOrLoad(
    key: string,
    load: Loader<Value>,
    { ttlMs }: Pick<CacheOptions, 'ttlMs'> = {},
  ): Promise<Value> {
    if (ttlMs !== undefined) checkPositive({ ttlMs });
    const { cluster } = this.#flights;
    const pin = cluster.pin();
    const value = await this.get(key);
    if (value !== undefined) return value;
    const pending = this.#loading.get(key);
    // The first caller resumes after these copies are made, so it may change the value too.
    if (pending?.pin.signal === pin.signal) return copyData(await pending.value);
    const loading = { pin, value: cluster.trackWait(`cache key ${key}`, this.#load(key, load, ttlMs, pin)) };
    this.#loading.set(key, loading);
    try {
      return await loading.value;
    } finally {
      if (this.#loading.get(key) === loading) this.#loading.delete(key);
    }
  }

  async #load(key: string, load: Loader<Value>, ttlMs: number | undefined, pin: Pin): Promise<Value> {
    const flights = this.#flights;
    // Long enough to take over from one process that hangs.
    const waitMs = this.#timeoutMs + 2 * flights.leaseMs;
    const claim = await flights.claim(key, '', waitMs, pin);
    if (claim.kind === 'stored') return claim.value as Value;
    if (claim.kind === 'pending') {
      const message = `cache key ${key}: other processes have not loaded it in ${waitMs} ms; check the loader`;
      throw new DecoraftError('DeadlineExceeded', message);
    }
    if (claim.kind === 'mismatch') {
      throw new DecoraftError('InvalidArgument', `${key} is an idempotency key; use another ResultStore`);
    }
    const value = await flights.hold(key, claim, load, this.#timeoutMs).catch(async (thrown: unknown) => {
      // A loader has no effects, so the next one need not wait for the lease.
      if (hasCode(thrown, 'DeadlineExceeded')) await flights.abandon(key, claim);
      throw thrown;
    });
    await flights.complete(key, claim, value, ttlMs).catch((error: unknown) => {
      // The page may show the next user by now.
      pin.signal.throwIfAborted();
      warn(flights.cluster, `cache key ${key} may not be stored: ${describeFailedCall(error)}`);
      return flights.abandon(key, claim);
    });
    return value;
  }
}
