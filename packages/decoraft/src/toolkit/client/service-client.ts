/** The clients of services: the base of the generated ones, and one without types. */
import { assertSameCopy, DecoraftError } from '../base/index.js';
import { parseTable } from '../protocol/index.js';
import { methodId } from '../rpc/index.js';
import { getClientOperation } from './connection/contracts.js';
import { type CallOptions, mergeCallOptions } from './connection/options.js';
import type { Subscription } from './events/subscription.js';
import type { Unsubscribe } from './events/callbacks.js';
import { type ServiceCall, ServiceCalls, type ServiceName, type ServiceTarget } from './service-calls.js';

/** An untyped client of a service. */
export interface RemoteService {
  /**
   * Calls a method that returns a single result. Never retried.
   *
   * @param method The name of the handler. If it was renamed, its first name.
   * @param args Its positional arguments.
   * @param options `timeoutMs`, `signal` and `metadata`.
   * @throws DecoraftError An error of the handler; `Unimplemented` if the service or method does not exist;
   *   `Unavailable` or `Overloaded` if the method has not run; `Indeterminate` if it may have.
   */
  call(method: string, args?: readonly unknown[], options?: CallOptions): Promise<unknown>;
  /**
   * Calls a method that returns a stream. Each loop over the result makes its own call when it starts, and
   * leaving the loop cancels it. There is no time limit unless `timeoutMs` is set. Throws the same errors as
   * {@link call}, after the items that arrived before.
   */
  stream(method: string, args?: readonly unknown[], options?: CallOptions): AsyncIterable<unknown>;
}

/** @param name The name under which the service is registered, with its ID if it has a custom one. */
export function remoteService(host: ServiceTarget, name: ServiceName): RemoteService {
  const createCall = (method: string, args: readonly unknown[]): ServiceCall => ({
    service: name,
    method: methodId(method),
    name: method,
    args,
  });
  return {
    call: (method, args = [], options = {}) => host.services.call(createCall(method, args), options),
    stream: (method, args = [], options = {}) => host.services.stream(createCall(method, args), options),
  };
}

function listEvents(text: string | undefined): readonly string[] {
  const table = text === undefined ? undefined : parseTable(text);
  const methods = table && 'methods' in table ? table.methods : [];
  return methods.filter(({ kind }) => kind === 'sub').map(({ name }) => name);
}

/** The base class of generated service clients. Event methods are bound, to be passed to `useEvent`. */
export abstract class ServiceClient {
  /** The generated table of methods, which nodes compare with theirs. Hand-written clients have none. */
  protected static readonly table: string | undefined = undefined;

  protected readonly host: ServiceTarget;
  protected readonly serviceName: ServiceName;
  protected readonly options: CallOptions;

  /**
   * @param host Where to call: any connected node of a cluster from `connect`, or one node,
   *   `cluster.node(address)`.
   * @param serviceName The name under which the service is registered, and its ID if it was given one.
   * @param options For every call made through this object. Streams have no time limit unless `timeoutMs` is
   *   given.
   */
  constructor(host: ServiceTarget, serviceName: ServiceName, options: CallOptions = {}) {
    assertSameCopy(host, 'the connection');
    this.host = host;
    this.serviceName = serviceName;
    this.options = options;
    const methods = this as unknown as Record<string, (...args: unknown[]) => unknown>;
    const cluster = host.services instanceof ServiceCalls ? host.services.cluster : undefined;
    for (const name of listEvents(new.target.table))
      methods[name] = Object.assign(methods[name]!.bind(this), { cluster });
  }

  /**
   * Returns the same client with different call options. Omitted options are unchanged. A subclass whose
   * constructor has other parameters must override this method.
   */
  with(options: CallOptions): this {
    const Client = this.constructor as new (...args: ConstructorParameters<typeof ServiceClient>) => this;
    return new Client(this.host, this.serviceName, mergeCallOptions(this.options, options));
  }

  protected unary<Result>(name: string, args: readonly unknown[]): Promise<Result> {
    return this.host.services.call(this.#call(name, args), this.options) as Promise<Result>;
  }

  protected serverStream<Item>(name: string, args: readonly unknown[]): AsyncIterable<Item> {
    return this.host.services.stream(this.#call(name, args), this.options) as AsyncIterable<Item>;
  }

  protected clientStream<Result>(
    name: string,
    args: readonly unknown[],
    source: AsyncIterable<unknown>,
  ): Promise<Result> {
    return this.host.services.call({ ...this.#call(name, args), source }, this.options) as Promise<Result>;
  }

  protected bidirectionalStream<Item>(
    name: string,
    args: readonly unknown[],
    source: AsyncIterable<unknown>,
  ): AsyncIterable<Item> {
    return this.host.services.stream(
      { ...this.#call(name, args), source },
      this.options,
    ) as AsyncIterable<Item>;
  }

  protected $subscribe<Value>(
    name: string,
    args: readonly unknown[],
    listener: ((value: Value) => void) | undefined,
  ): Subscription<Value> | Promise<Unsubscribe> {
    const { services } = this.host;
    if (!(services instanceof ServiceCalls)) {
      const message = `${name}: this target has no events; pass the result of connect() or of cluster.node()`;
      throw new DecoraftError('InvalidArgument', message);
    }
    const call = this.#call(name, args);
    if (listener === undefined) return services.subscribe(call, this.options) as Subscription<Value>;
    return services.listen(call, this.options, listener as (value: unknown) => void);
  }

  #call(name: string, args: readonly unknown[]) {
    const { table } = this.constructor as typeof ServiceClient;
    const { id, contract, encode } = getClientOperation(table, name);
    return { service: this.serviceName, method: id, name, args, contract, encode };
  }
}
