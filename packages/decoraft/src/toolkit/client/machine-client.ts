import { assertSameCopy, DecoraftError, type PageRequest } from '../base/index.js';
import {
  type Consistency,
  getStrongerConsistency,
  isConsistency,
  type IndexPage,
  isIndex,
  toCountRange,
  LIST_KEYS,
  type Operation,
  parseTable,
} from '../protocol/index.js';
import type { Cluster } from './cluster.js';
import { getClientOperation } from './connection/contracts.js';
import { checkMachineName, type MachineCall } from './connection/group-call.js';
import { type CallOptions, mergeCallOptions } from './connection/options.js';
import { EntityClients } from './entity-clients.js';
import type { Subscription } from './events/subscription.js';
import type { Unsubscribe } from './events/callbacks.js';
import { type ListPage, type LiveList, PagedList, type PageQuery } from './reads/live-list.js';
import type { LiveQueries, LiveQuery } from './reads/live-query.js';

/** A method of a generated client, bound to that client. */
type BoundMethod = ((...args: unknown[]) => unknown) & {
  client?: object & { live?: Record<string, unknown> };
  operation?: string;
  /** Set for service events, which have no `client`, and for indexes, whose `client` only has `live`. */
  cluster?: Cluster;
};

type WithLive<Indexes> = unknown extends Indexes
  ? unknown
  : Indexes & { readonly live: LiveQueries<Indexes, keyof Indexes> };

/** The result of `entities` for the class of a generated client. */
export type EntitiesClient<Type extends { readonly prototype: object; readonly indexes?: unknown }> =
  EntityClients<Type['prototype']> &
    ('indexes' extends keyof Type ? WithLive<NonNullable<Type['indexes']>> : unknown);

function listOperations(text: string | undefined): readonly Operation[] {
  const table = text === undefined ? undefined : parseTable(text);
  return table && 'operations' in table ? table.operations : [];
}

/**
 * Returns `client.live.get` for `client.get`, for bindings to UI frameworks.
 *
 * @throws DecoraftError `InvalidArgument` unless `query` is a query of a generated client.
 */
export function getLiveQuery<Args extends readonly unknown[], Value>(
  query: (...args: Args) => Promise<Value>,
): (...args: Args) => LiveQuery<Value> {
  const { client, operation = query.name } = query as unknown as BoundMethod;
  const twin = client?.live?.[operation];
  if (twin) return twin as (...args: Args) => LiveQuery<Value>;
  throw new DecoraftError(
    'InvalidArgument',
    `${operation || 'the function'} is not a @qry of a generated client; pass one such as boards.get`,
  );
}

/**
 * Returns a live list that grows page by page, and neither loses nor repeats items at the borders of its pages. For
 * bindings to frameworks; React has `useLiveList`.
 *
 * @param query An `@index`, or a query that passes its last argument on to a page of a table or index.
 * @param args The last one has the `limit`: the number of items that are loaded at first, and by each `loadMore()`.
 * @throws DecoraftError `InvalidArgument` unless `query` is a query of a generated client.
 */
export function createLiveList<Args extends readonly [...unknown[], PageRequest], Item>(
  query: (...args: Args) => Promise<ListPage<Item>>,
  ...args: NoInfer<Args>
): LiveList<Item> {
  const getQuery = getLiveQuery(query) as unknown as (...args: unknown[]) => {
    readonly store: PageQuery<Item>;
  };
  const first = args.at(-1) as PageRequest;
  return new PagedList(first, (request) => getQuery(...args.slice(0, -1), { ...first, ...request }).store);
}

/**
 * Returns the connection that a method or index of a generated client uses, such as `boards.move`; `undefined`
 * for other functions. For bindings to frameworks.
 */
export function findCluster(method: (...args: never[]) => unknown): Cluster | undefined {
  const { client, cluster, operation } = method as BoundMethod;
  return client instanceof MachineClient ? describeCall(client, operation!).cluster : cluster;
}

/** Returns a client's connection and options, and a call of its operation `name` with no arguments. */
export let describeCall: (
  client: MachineClient,
  name: string,
) => { cluster: Cluster; call: MachineCall; options: CallOptions };

/** The base class of generated clients. Their methods are bound: `boards.move` works as a plain function. */
export abstract class MachineClient {
  /** The generated table of operations, which nodes compare with theirs. Hand-written clients have none. */
  protected static readonly table: string | undefined = undefined;

  protected readonly cluster: Cluster;
  protected readonly machineName: string;
  protected readonly options: CallOptions;
  /** Prepended to the arguments of each call: the key of an entity. `undefined` for a single machine. */
  #leading: readonly string[] | undefined;
  #live: object | undefined;

  static {
    describeCall = (client, name) => ({
      cluster: client.cluster,
      call: client.#call(name, []),
      options: client.options,
    });
  }

  /**
   * @param cluster The cluster to call, from `connect`.
   * @param machineName The name under which the machine is registered on the nodes.
   * @param options For every call made through this object.
   * @throws DecoraftError `InvalidArgument` unless `machineName` is a non-empty string.
   */
  constructor(cluster: Cluster, machineName: string, options: CallOptions = {}) {
    assertSameCopy(cluster, 'the connection');
    checkMachineName(machineName);
    this.cluster = cluster;
    this.machineName = machineName;
    this.options = options;
    const { table } = new.target;
    const methods = this as unknown as Record<string, BoundMethod | undefined>;
    for (const { name } of listOperations(table)) {
      // Internal operations and indexes have no method.
      const bound: BoundMethod | undefined = methods[name]?.bind(this);
      if (!bound) continue;
      bound.client = this;
      bound.operation = name;
      methods[name] = bound;
    }
  }

  /**
   * Returns the clients of a class that the nodes host with `entities(…)`. The parameters are those of the
   * constructor. The result has a method for each `@index`, and their live forms in `live`.
   *
   * @example
   * ```ts
   * const rooms = RoomClient.entities(cluster, 'rooms');
   * await rooms.get('lobby').post('hello');
   * ```
   */
  static entities<Client extends MachineClient, Indexes = unknown>(
    this: {
      new (cluster: Cluster, machineName: string, options?: CallOptions): Client;
      readonly indexes?: Indexes;
    },
    cluster: Cluster,
    machineName: string,
    options?: CallOptions,
  ): EntityClients<Client> & WithLive<Indexes> {
    const create = (leading: readonly string[]): Client => {
      const client = new this(cluster, machineName, options);
      client.#leading = leading;
      return client;
    };
    const all = create([]);
    const clients = new EntityClients({
      machine: machineName,
      all,
      createClient: (key) => create([key]),
      listKeys: (prefix, after) => all.query(LIST_KEYS.name, [prefix, after]),
    });
    return Object.assign(clients, create([]).#bindIndexes() as WithLive<Indexes>);
  }

  /**
   * Returns the same client with different call options. Omitted options are unchanged, and a `signal` applies
   * in addition to an earlier one. A subclass whose constructor has other parameters must override this method.
   */
  with(options: CallOptions): this {
    const Client = this.constructor as new (...args: ConstructorParameters<typeof MachineClient>) => this;
    const client = new Client(this.cluster, this.machineName, mergeCallOptions(this.options, options));
    client.#leading = this.#leading;
    return client;
  }

  protected command<Result>(name: string, args: readonly unknown[]): Promise<Result> {
    return this.cluster.command(this.#call(name, args), this.options) as Promise<Result>;
  }

  /** @param declared The weakest consistency that the operation allows, and its default. */
  protected query<Result>(name: string, args: readonly unknown[], declared?: Consistency): Promise<Result> {
    const { consistency: wanted = 'local' } = this.options;
    // An unknown level is passed on, so that it is rejected like any other wrong option.
    const options =
      declared !== undefined && isConsistency(wanted)
        ? { ...this.options, consistency: getStrongerConsistency(declared, wanted) }
        : this.options;
    return this.cluster.query(this.#call(name, args), options) as Promise<Result>;
  }

  /** @param queries The weakest consistency that each query allows for its first value. */
  protected liveQueries<Twins>(queries: Readonly<Record<keyof NoInfer<Twins>, Consistency>>): Twins {
    this.#live ??= Object.fromEntries(
      Object.entries<Consistency>(queries).map(([name, declared]) => {
        const consistency = getStrongerConsistency(declared, this.options.consistency ?? declared);
        return [
          name,
          (...args: unknown[]) => this.cluster.live(this.#call(name, args), { ...this.options, consistency }),
        ];
      }),
    );
    return this.#live as Twins;
  }

  protected subscribe<Value>(name: string, args: readonly unknown[]): Subscription<Value>;
  protected subscribe<Value>(
    name: string,
    args: readonly unknown[],
    listener: ((value: Value) => void) | undefined,
  ): Subscription<Value> | Promise<Unsubscribe>;
  protected subscribe<Value>(
    name: string,
    args: readonly unknown[],
    listener?: (value: Value) => void,
  ): Subscription<Value> | Promise<Unsubscribe> {
    const call = this.#call(name, args);
    if (listener === undefined) return this.cluster.subscribe(call, this.options) as Subscription<Value>;
    return this.cluster.listen(call, this.options, listener as (value: unknown) => void);
  }

  #bindIndexes(): object {
    const { table } = this.constructor as typeof MachineClient;
    const indexes = listOperations(table).filter(isIndex);
    const client = {
      live: this.liveQueries<Record<string, unknown>>(
        Object.fromEntries(indexes.map(({ name }) => [name, 'session'])),
      ),
    };
    const bind = (operation: string): BoundMethod =>
      Object.assign((range: unknown) => this.query(operation, [range]), {
        client,
        cluster: this.cluster,
        operation,
        count: async (prefix: unknown) =>
          (await this.query<IndexPage>(operation, [toCountRange(prefix)])).count,
      });
    return { ...client, ...Object.fromEntries(indexes.map(({ name }) => [name, bind(name)])) };
  }

  #call(name: string, given: readonly unknown[]) {
    const args = this.#leading ? [...this.#leading, ...given] : given;
    const { table } = this.constructor as typeof MachineClient;
    const { id, contract, encode } = getClientOperation(table, name, this.#leading !== undefined);
    return {
      machine: this.machineName,
      operation: id,
      name,
      args,
      key: this.#leading?.[0],
      isIndex: contract && isIndex(contract.operation),
      contract,
      encode,
    };
  }
}

/**
 * An error of a machine or service, as the caller receives it: `data` contains the code and data of the
 * original error.
 */
export type RejectedError<Declared> = DecoraftError & {
  readonly code: 'CommandRejected';
  readonly data: Declared & { readonly message: string };
};

/** Tells whether `error` is one that `method` declares with `@throws`, by its code. */
export type ErrorGuard<Errors> = <Method extends keyof Errors>(
  error: unknown,
  method: Method,
) => error is RejectedError<Errors[Method]>;

/**
 * Creates the error guard of a generated client.
 *
 * @param codes The error codes that each method declares with `@throws`.
 */
export function errorGuard<Errors extends object>(
  codes: Readonly<Record<keyof Errors, readonly (string | number)[]>>,
): ErrorGuard<Errors> {
  return <Method extends keyof Errors>(
    error: unknown,
    method: Method,
  ): error is RejectedError<Errors[Method]> => {
    if (!(error instanceof DecoraftError) || error.code !== 'CommandRejected') return false;
    const { code } = (error.data ?? {}) as { readonly code?: unknown };
    return codes[method].some((declared) => declared === code);
  };
}
