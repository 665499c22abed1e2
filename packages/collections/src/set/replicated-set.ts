import type { CallOptions, Cluster, Subscription, Unsubscribe } from 'decoraft/client';
import { mergeCallOptions } from 'decoraft/generated/client';
import { checkOptionNames } from '../support/calls.js';
import type { Data } from '../support/data.js';
import { adoptQueries, type LiveQueries } from '../support/typed-queries.js';
import { ReplicatedSetClient as Calls } from './generated/replicated-set.client.js';
import type { ValuePage, ValuePageOptions } from './replicated-set.machine.js';

const QUERIES = ['has', 'size', 'valuesPage'] as const;

/** A {@link ValuePage} with typed values. */
export type ValuesOf<Value> = Omit<ValuePage, 'values'> & { readonly values: readonly Value[] };

/**
 * Client of a `ReplicatedSet` machine: a set of any data, compared by structure.
 *
 * @typeParam Value The type of the values. It is not checked at run time; see `Data`.
 *
 * @example
 * ```ts
 * const tags = new ReplicatedSetClient<string>(cluster, 'tags');
 * if (await tags.add('new')) console.log('added');
 * for await (const tag of tags.values()) console.log(tag);
 * ```
 */
export class ReplicatedSetClient<Value = Data> {
  /** @returns Whether the set contains the value. */
  declare readonly has: (value: Value) => Promise<boolean>;
  /** @returns The number of values. */
  declare readonly size: () => Promise<number>;
  /** @returns One page of {@link values}, and whether there are more. */
  declare readonly valuesPage: (options?: ValuePageOptions) => Promise<ValuesOf<Value>>;
  /** The queries as live queries. `has` only runs again when its value is added or removed. */
  declare readonly live: LiveQueries<ReplicatedSetClient<Value>, (typeof QUERIES)[number]>;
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
    adoptQueries(this, this.#calls, QUERIES, {
      valuesPage: (page: ValuePageOptions = {}) => checkOptionNames(`set ${name}`, page, ['after', 'limit']),
    });
  }

  /** Returns a client with additional options for its calls. */
  with(options: CallOptions): ReplicatedSetClient<Value> {
    const [cluster, name, before] = this.#arguments;
    return new ReplicatedSetClient(cluster, name, mergeCallOptions(before, options));
  }

  /**
   * Iterates over all values in a fixed order, and fetches them page by page. A value that exists throughout
   * is seen exactly once. A value that is added or removed during the iteration may be missed.
   *
   * @param options How many values per page.
   */
  async *values(options: ValuePageOptions = {}): AsyncGenerator<Value, void> {
    let after: ValuePageOptions = {};
    for (;;) {
      const { hasMore, values } = await this.valuesPage({ ...options, ...after });
      yield* values;
      if (!hasMore) return;
      after = { after: values.at(-1) as Data };
    }
  }

  /** @returns Whether the value was added; `false` if it was present. */
  add(value: Value): Promise<boolean> {
    return this.#calls.add(value as Data);
  }

  /** @returns Whether the value was present. */
  delete(value: Value): Promise<boolean> {
    return this.#calls.delete(value as Data);
  }

  /** Removes all values, with a notification for each. @returns The number of removed values. */
  clear(): Promise<number> {
    return this.#calls.clear();
  }

  /** Notifies of every added value. */
  onAdded(): Subscription<Value>;
  onAdded(listener: (value: Value) => void): Promise<Unsubscribe>;
  onAdded(listener?: (value: Value) => void): Subscription<Value> | Promise<Unsubscribe> {
    if (listener) return this.#calls.onAdded(listener as (value: Data) => void);
    return this.#calls.onAdded() as Subscription<Value>;
  }

  /** Notifies of every removed value. */
  onRemoved(): Subscription<Value>;
  onRemoved(listener: (value: Value) => void): Promise<Unsubscribe>;
  onRemoved(listener?: (value: Value) => void): Subscription<Value> | Promise<Unsubscribe> {
    if (listener) return this.#calls.onRemoved(listener as (value: Data) => void);
    return this.#calls.onRemoved() as Subscription<Value>;
  }
}
