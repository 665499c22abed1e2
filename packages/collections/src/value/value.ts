import type { CallOptions, Cluster, Subscription, Unsubscribe } from 'decoraft/client';
import { mergeCallOptions } from 'decoraft/generated/client';
import type { Data } from '../support/data.js';
import { adoptQueries, type LiveQueries } from '../support/typed-queries.js';
import { ValueClient as Calls } from './generated/value.client.js';

const QUERIES = ['get', 'getVersioned'] as const;

/** The value of a `Value` machine with its version. */
export interface ValueState<Content> {
  /** `undefined` if no value is set. */
  readonly value: Content | undefined;
  /** 0 before the first change. Each change has a higher version than all earlier ones, also across restores. */
  readonly version: number;
}

/**
 * Client of a `Value` machine: one replicated value.
 *
 * @typeParam Content The type of the value. It is not checked at run time; see `Data`.
 *
 * @example
 * ```ts
 * const settings = new ValueClient<Settings>(cluster, 'settings');
 * const { value, version } = await settings.getVersioned();
 * await settings.setIfVersion(version, { ...value, color: 'green' });
 * ```
 */
export class ValueClient<Content = Data> {
  /** @returns The value; `undefined` if none is set. */
  declare readonly get: () => Promise<Content | undefined>;
  /** @returns The value and its version, read atomically. */
  declare readonly getVersioned: () => Promise<ValueState<Content>>;
  /** The queries as live queries. */
  declare readonly live: LiveQueries<ValueClient<Content>, (typeof QUERIES)[number]>;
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
    adoptQueries(this, this.#calls, QUERIES);
  }

  /** Returns a client with additional options for its calls. */
  with(options: CallOptions): ValueClient<Content> {
    const [cluster, name, before] = this.#arguments;
    return new ValueClient(cluster, name, mergeCallOptions(before, options));
  }

  /** @returns The previous value; `undefined` if none was set. */
  set(value: Content): Promise<Content | undefined> {
    return this.#calls.set(value as Data) as Promise<Content | undefined>;
  }

  /**
   * Removes the value. Does nothing if none is set.
   *
   * @returns The previous value; `undefined` if none was set.
   */
  clear(): Promise<Content | undefined> {
    return this.#calls.clear() as Promise<Content | undefined>;
  }

  /**
   * Sets the value if the current one equals `expected`, compared by structure.
   *
   * @param expected `undefined` to require that no value is set.
   * @returns Whether it was set.
   */
  compareAndSet(expected: Content | undefined, value: Content): Promise<boolean> {
    return this.#calls.compareAndSet(expected as Data | undefined, value as Data);
  }

  /**
   * Sets the value if its version is still `version`.
   *
   * @param version From `getVersioned`; 0 to require that it was never set.
   * @returns The new version; `undefined` if the value was not set.
   */
  setIfVersion(version: number, value: Content): Promise<number | undefined> {
    return this.#calls.setIfVersion(version, value as Data);
  }

  /**
   * Notifies of the new value and version when the value is set or cleared, even if it is set to an equal
   * value.
   */
  onChanged(): Subscription<ValueState<Content>>;
  onChanged(listener: (state: ValueState<Content>) => void): Promise<Unsubscribe>;
  onChanged(
    listener?: (state: ValueState<Content>) => void,
  ): Subscription<ValueState<Content>> | Promise<Unsubscribe> {
    if (listener) return this.#calls.onChanged(listener as (state: ValueState<Data>) => void);
    return this.#calls.onChanged() as Subscription<ValueState<Content>>;
  }
}
