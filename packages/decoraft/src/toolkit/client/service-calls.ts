import {
  amendError,
  assertSameCopy,
  type Clock,
  copyData,
  DecoraftError,
  hasCode,
  onAbort,
  type Resolvers,
  waitForItem,
  withoutRetryAdvice,
  withTimeout,
} from '../base/index.js';
import type { ArgumentsEncoder, Contract } from '../protocol/index.js';
import { decodeValue, isBuiltInService, methodId, serviceId } from '../rpc/index.js';
import { settleWith, takeAbortReason } from './connection/call-tracker.js';
import {
  CallArguments,
  explainContractMismatch,
  getNodeContracts,
  getClientOperation,
  type KnownContracts,
} from './connection/contracts.js';
import { describeTimeLimit } from './connection/group-call.js';
import type { ClientRequest } from './connection/interceptors.js';
import type { NodeRouter, Route } from './connection/nodes.js';
import { type CallOptions, DEFAULT_TIMEOUT_MS, mergeCallOptions } from './connection/options.js';
import { withStreamSignal } from './connection/stream-signal.js';

/** The name under which a service is registered, with its ID if it has a custom one. */
export type ServiceName = string | { readonly name: string; readonly id: number };

/** A call of a service method, as made by generated clients. */
export interface ServiceCall {
  readonly service: ServiceName;
  /** The method's stable ID. `name` is for messages only. */
  readonly method: number;
  readonly name: string;
  readonly args: readonly unknown[];
  /** The contract that the caller was generated from. */
  readonly contract?: Contract | undefined;
  /** The generated encoder of the arguments; without one they are sent as MessagePack. */
  readonly encode?: ArgumentsEncoder | undefined;
  /** The stream sent by the caller, if the method takes one. Iterated once per call. */
  readonly source?: AsyncIterable<unknown>;
}

/** The target of service calls: any connected node of a cluster, or a specific one. */
export interface ServiceTarget {
  /** Untyped calls to services; generated service clients use it. */
  readonly services: ServiceCaller;
}

/**
 * Calls service methods. Each call runs at most once. It moves on to another node if the first lacks the method or
 * a property of its arguments, or is shutting down, unless the caller's stream has been read by then.
 *
 * An error whose next step is "try later" means that the method has not run. After a timeout, a lost connection
 * or such an error of the method itself, the call fails with `Indeterminate`, whose `cause` is that error.
 */
export interface ServiceCaller {
  /**
   * Calls a method that returns a single result. A call that sends a stream has no time limit unless
   * `timeoutMs` is set.
   */
  call(call: ServiceCall, options?: CallOptions): Promise<unknown>;
  /**
   * Calls a method that returns a stream. Each loop over the result makes its own call when it starts. There
   * is no time limit unless `timeoutMs` is set.
   */
  stream(call: ServiceCall, options?: CallOptions): AsyncIterable<unknown>;
}

export interface ServiceCallsOptions {
  readonly nodes: NodeRouter;
  readonly clock: Clock;
  readonly contracts: KnownContracts;
  /** Runs a user's call through all interceptors. */
  readonly run: (
    request: ClientRequest,
    start: (request: ClientRequest, resolvers: Resolvers, epoch: { readonly ended: AbortSignal }) => void,
  ) => Promise<unknown>;
  /** Aborted when the connection is closed. */
  readonly closed: AbortSignal;
  /** The node to call; by default any connected one. */
  readonly address?: string;
}

export class ServiceCalls implements ServiceCaller {
  readonly #options: ServiceCallsOptions;

  constructor(options: ServiceCallsOptions) {
    this.#options = options;
  }

  /** Returns a caller for one specific node. */
  at(address: string): ServiceCalls {
    return new ServiceCalls({ ...this.#options, address });
  }

  call(call: ServiceCall, options: CallOptions = {}): Promise<unknown> {
    return this.#options.run(createRequest('service', call, options), (request, resolvers, epoch) =>
      this.#call(call, request, resolvers, epoch.ended),
    );
  }

  stream(given: ServiceCall, ownOptions: CallOptions = {}): AsyncIterable<unknown> {
    // The call is only sent when a loop starts, and the caller may have changed its objects by then.
    const call = { ...given, args: copyData(given.args) };
    const options = withStreamSignal(ownOptions);
    const begin: ServiceStreamOptions['begin'] = (ended, endAtReset) =>
      this.#options.run(createRequest('stream', call, options), (request, resolvers, epoch) => {
        endAtReset(epoch.ended);
        const { signal: requestSignal } = request.options;
        // An interceptor may have set another signal.
        const combinedSignal =
          requestSignal && requestSignal !== options.signal ? AbortSignal.any([ended, requestSignal]) : ended;
        settleWith(resolvers, this.#stream(call, request, combinedSignal));
      });
    const { closed } = this.#options;
    return {
      [Symbol.asyncIterator]: () => new ServiceStream({ call, signal: options.signal, closed, begin }),
    };
  }

  #call(call: ServiceCall, request: ClientRequest, resolvers: Resolvers, reset: AbortSignal): void {
    try {
      const unary = new UnaryCall(this.#options, call, request, resolvers, reset);
      const connected = this.#findConnected(call);
      if (connected) return unary.send(connected);
      this.#connect(call, request.options).then(
        (route) => unary.send(route),
        (thrown: unknown) => unary.fail(thrown),
      );
    } catch (thrown) {
      resolvers.reject(toServiceError(thrown, call));
    }
  }

  /** @param signal Ends the stream: aborted by the user's signal or when the connection is closed. */
  async #stream(
    call: ServiceCall,
    request: ClientRequest,
    signal: AbortSignal,
  ): Promise<AsyncIterable<unknown>> {
    const { clock, contracts } = this.#options;
    const { metadata, timeoutMs = Infinity } = request.options;
    const source = createSource(call, request, signal);
    try {
      const deadlineMs = clock.monotonicMs() + timeoutMs;
      const args = encodeArguments(call, request);
      const first = this.#findConnected(call) ?? (await this.#connect(call, request.options));
      const { method, service } = getServiceIds(call);
      const routes: Route[] = [];
      const open = (route: Route): AsyncIterable<Uint8Array> => {
        const { channel } = route;
        const options = { timeoutMs: deadlineMs - clock.monotonicMs(), signal, metadata };
        const { bytes } = args.sendTo(contracts.ofServer(channel));
        routes.push(route);
        channel.expectResponse();
        return source
          ? channel.bidirectionalStream(service, method, bytes, source.encode(args), options)
          : channel.stream(service, method, bytes, options);
      };
      const attempts = { args, routes, source };
      const findNext = (reason: unknown) => findNextRoute(this.#options, attempts, reason);
      const toCallerError = (thrown: unknown): unknown =>
        source ? source.toCallerError(thrown) : toServiceError(thrown, call);
      return decodeItems(repeatRefused(first, open, findNext), toCallerError);
    } catch (thrown) {
      request.options.signal?.throwIfAborted();
      throw toServiceError(thrown, call);
    }
  }

  #findConnected(call: ServiceCall): Route | undefined {
    const { address, nodes } = this.#options;
    if (address !== undefined) return nodes.findConnected(address);
    // Built-in services describe a node.
    return nodes.findForService(isBuiltInService(getServiceName(call)) ? 'configured' : 'all');
  }

  #connect(call: ServiceCall, options: CallOptions): Promise<Route> {
    const { address, clock, nodes } = this.#options;
    const createTimeoutError = (): DecoraftError =>
      new DecoraftError(
        'Unavailable',
        `${getServiceName(call)}.${call.name}: no node reachable ${describeTimeLimit(options)}; the method was not called, safe to retry`,
      );
    const { signal, timeoutMs = DEFAULT_TIMEOUT_MS } = options;
    const reached = address === undefined ? nodes.toService(signal) : nodes.to(address, signal);
    return withTimeout(clock, timeoutMs, reached, createTimeoutError, signal);
  }
}

function getServiceName({ service }: ServiceCall): string {
  return typeof service === 'string' ? service : String(Object(service).name);
}

/**
 * Returns the wire IDs of the service and method.
 *
 * @throws DecoraftError `InvalidArgument` for an invalid service name or ID.
 */
function getServiceIds({ method, service }: ServiceCall): {
  readonly service: number;
  readonly method: number;
} {
  if (typeof service === 'string' && service !== '') return { service: serviceId(service), method };
  const id: unknown = Object(service).id;
  if (typeof id === 'number' && id >>> 0 === id) return { service: id, method };
  const message = `invalid service ${JSON.stringify(service)}: pass the name under which it is registered, or { name, id }`;
  throw new DecoraftError('InvalidArgument', message);
}

/**
 * Converts an error of a call. Names the call if the node lacks the service or method, and has only IDs. Never
 * tells the caller to repeat a method that may have run.
 */
function toServiceError(thrown: unknown, call: ServiceCall): DecoraftError {
  const error = DecoraftError.from(thrown);
  const target = getServiceName(call);
  if (error.mayHaveHappened && !isBuiltInService(target))
    return withoutRetryAdvice(error, `${target}.${call.name}`);
  if (error.code === 'SchemaMismatch')
    return explainContractMismatch(error, { contract: call.contract, target });
  return error.code === 'Unimplemented' ? amendError(error, { prefix: `${target}.${call.name}: ` }) : error;
}

/** Encodes a stream sent by the caller, and remembers the error if the stream itself throws. */
class ArgumentStream {
  /** Whether an attempt has requested an item. Until then, the stream can be offered again. */
  isRead = false;
  readonly #call: ServiceCall;
  readonly #source: AsyncIterable<unknown>;
  readonly #ended: AbortSignal;
  /** An error of the stream itself, or the error for an item that the node cannot take. */
  #thrown: { readonly reason: unknown } | undefined;

  /**
   * @param ended No item is sent after this signal has aborted.
   * @throws DecoraftError `InvalidArgument` unless `source` is an async iterable.
   */
  constructor(call: ServiceCall, source: unknown, ended: AbortSignal) {
    if (!isAsyncIterable(source)) {
      throw new DecoraftError(
        'InvalidArgument',
        `${getServiceName(call)}.${call.name} takes a stream: pass an AsyncIterable, for example the result of an async generator function`,
      );
    }
    this.#call = call;
    this.#source = source;
    this.#ended = ended;
  }

  /** Returns the error for the caller: an error thrown by its own stream stays unchanged. */
  toCallerError(thrown: unknown): unknown {
    return this.#thrown ? this.#thrown.reason : toServiceError(thrown, this.#call);
  }

  /** Returns the payloads for one attempt. A channel only starts to read them when the node has granted credit. */
  async *encode(args: CallArguments): AsyncGenerator<Uint8Array, void> {
    this.isRead = true;
    let count = 0;
    for await (const item of this.#recordErrors()) {
      this.#ended.throwIfAborted();
      count += 1;
      yield this.#encodeItem(args, item, count);
    }
  }

  #encodeItem(args: CallArguments, item: unknown, number: number): Uint8Array {
    try {
      return args.encodeItem(item, number);
    } catch (thrown) {
      // The method has started. The channel would report this error as a cancellation.
      if (thrown instanceof DecoraftError && thrown.code === 'SchemaMismatch')
        this.#thrown = { reason: toServiceError(amendError(thrown, { mayHaveHappened: true }), this.#call) };
      throw thrown;
    }
  }

  async *#recordErrors(): AsyncGenerator<unknown, void> {
    try {
      yield* this.#source;
    } catch (reason) {
      this.#thrown = { reason };
      throw reason;
    }
  }
}

function isAsyncIterable(value: unknown): value is AsyncIterable<unknown> {
  return typeof value === 'object' && value !== null && Symbol.asyncIterator in value;
}

interface ServiceStreamOptions {
  readonly call: ServiceCall;
  /** The user's signal. */
  readonly signal: AbortSignal | undefined;
  /** Aborted when the connection is closed. */
  readonly closed: AbortSignal;
  /** Makes the call and returns its items; aborting `ended` ends them. Passes `Epoch.ended` to `endAtReset`. */
  readonly begin: (ended: AbortSignal, endAtReset: (reset: AbortSignal) => void) => Promise<unknown>;
}

/** Iterates over the items of a service's stream. The call is made when the first item is requested. */
class ServiceStream implements AsyncIterator<unknown, undefined> {
  readonly #options: ServiceStreamOptions;
  readonly #ended = new AbortController();
  #items: Promise<AsyncIterator<unknown>> | undefined;
  #hasEnded = false;
  #removeListeners: (() => void)[] = [];
  #reset: AbortSignal | undefined;

  constructor(options: ServiceStreamOptions) {
    this.#options = options;
  }

  async next(): Promise<IteratorResult<unknown, undefined>> {
    if (this.#hasEnded) return { done: true, value: undefined };
    try {
      const items = await (this.#items ??= this.#begin());
      const result = await waitForItem(items.next());
      // The item may have waited in a buffer since the time of the former user.
      this.#reset?.throwIfAborted();
      if (!result.done) return { done: false, value: result.value };
      this.#finish();
      return { done: true, value: undefined };
    } catch (thrown) {
      // The loop has already ended.
      if (this.#hasEnded) return { done: true, value: undefined };
      this.#finish();
      throw this.#toCallerError(thrown);
    }
  }

  async return(): Promise<IteratorResult<unknown, undefined>> {
    const items = this.#items;
    this.#finish();
    // Prevents a call that has not started yet.
    this.#ended.abort();
    await items?.then(
      (iterator) => iterator.return?.(),
      () => undefined,
    );
    return { done: true, value: undefined };
  }

  async #begin(): Promise<AsyncIterator<unknown>> {
    const { begin, call, closed, signal } = this.#options;
    signal?.throwIfAborted();
    this.#removeListeners = [onAbort(closed, this.#end), onAbort(signal, this.#end)];
    const items = await begin(this.#ended.signal, (reset) => {
      this.#reset = reset;
      if (!this.#hasEnded) this.#removeListeners.push(onAbort(reset, this.#end));
    });
    if (isAsyncIterable(items)) return items[Symbol.asyncIterator]();
    const message = `${getServiceName(call)}.${call.name}: an interceptor must return an AsyncIterable for a stream`;
    throw new DecoraftError('InvalidArgument', message);
  }

  readonly #end = (): void => this.#ended.abort();

  #finish(): void {
    this.#hasEnded = true;
    for (const removeListener of this.#removeListeners) removeListener();
  }

  #toCallerError(thrown: unknown): unknown {
    const { closed, signal } = this.#options;
    if (signal?.aborted) return takeAbortReason(signal);
    if (this.#reset?.aborted) return amendError(this.#reset.reason, { mayHaveHappened: true });
    if (!closed.aborted) return thrown;
    const message = 'the connection to the cluster was closed before the stream ended';
    return new DecoraftError('Cancelled', message, { cause: thrown, mayHaveHappened: true });
  }
}

/**
 * A call with a single result, from its first attempt until it settles. Receives the response from the
 * channel, so it needs no promise besides the user's.
 */
class UnaryCall implements Resolvers<Uint8Array> {
  readonly #options: ServiceCallsOptions;
  readonly #call: ServiceCall;
  readonly #request: ClientRequest;
  readonly #resolvers: Resolvers;
  /** See `Epoch.ended`. */
  readonly #reset: AbortSignal;
  readonly #source: ArgumentStream | undefined;
  readonly #args: CallArguments;
  readonly #ids: ReturnType<typeof getServiceIds>;
  readonly #deadlineMs: number;
  /** The routes of all attempts. */
  readonly #routes: Route[] = [];

  /** @throws DecoraftError `InvalidArgument` */
  constructor(
    options: ServiceCallsOptions,
    call: ServiceCall,
    request: ClientRequest,
    resolvers: Resolvers,
    reset: AbortSignal,
  ) {
    this.#options = options;
    this.#call = call;
    this.#request = request;
    this.#resolvers = resolvers;
    this.#reset = reset;
    this.#source = createSource(call, request, reset);
    this.#args = encodeArguments(call, request);
    this.#ids = getServiceIds(call);
    // Sending a stream may take any length of time.
    const { timeoutMs = this.#source ? Infinity : DEFAULT_TIMEOUT_MS } = request.options;
    this.#deadlineMs = options.clock.monotonicMs() + timeoutMs;
  }

  /** Makes an attempt. Never throws. */
  send(route: Route): void {
    const { metadata, signal } = this.#request.options;
    const options = { timeoutMs: this.#deadlineMs - this.#options.clock.monotonicMs(), signal, metadata };
    const { method, service } = this.#ids;
    this.#routes.push(route);
    try {
      this.#reset.throwIfAborted();
      const args = this.#args.sendTo(this.#options.contracts.ofServer(route.channel));
      route.channel.expectResponse();
      route.channel.start(service, method, args.bytes, options, this, this.#source?.encode(args));
    } catch (thrown) {
      this.fail(thrown);
    }
  }

  resolve(reply: Uint8Array): void {
    try {
      this.#resolvers.resolve(decodeValue(reply));
    } catch (thrown) {
      this.fail(thrown);
    }
  }

  reject(reason: unknown): void {
    this.#repeat(reason).catch((thrown: unknown) => this.fail(thrown));
  }

  /** Ends the call with an error. */
  fail(thrown: unknown): void {
    const { signal } = this.#request.options;
    if (signal?.aborted) return this.#resolvers.reject(signal.reason);
    const error = this.#source ? this.#source.toCallerError(thrown) : toServiceError(thrown, this.#call);
    this.#resolvers.reject(error);
  }

  /**
   * Repeats a call that had no effect, with the node's contract or on another node. Otherwise rejects with
   * `reason`.
   */
  async #repeat(reason: unknown): Promise<void> {
    const attempts = { args: this.#args, routes: this.#routes, source: this.#source };
    this.send(await findNextRoute(this.#options, attempts, reason));
  }
}

interface Attempts {
  readonly args: CallArguments;
  /** The routes of all attempts so far. */
  readonly routes: readonly Route[];
  readonly source: ArgumentStream | undefined;
}

/**
 * Returns the route for another attempt at a call that was refused: the same one if the arguments could be adapted
 * to the node's contract, or another node. Otherwise throws `reason`.
 */
async function findNextRoute(
  { address, nodes }: ServiceCallsOptions,
  { args, routes, source }: Attempts,
  reason: unknown,
): Promise<Route> {
  const error = DecoraftError.from(reason);
  // The method may have passed on the refusal of a call that it has made itself.
  if (error.mayHaveHappened) throw reason;
  const isAdapted = args.adapt(error);
  // A node of 1.0.0-rc.6 grants credit before it checks the contract. Then only later calls adapt.
  if (source?.isRead) throw reason;
  if (isAdapted) return routes.at(-1)!;
  const mayMove = address === undefined && isRefusal(error);
  const other = mayMove && (await nodes.toOtherService(routes.map((route) => route.address)));
  if (!other) throw reason;
  return other;
}

function encodeArguments(call: ServiceCall, { args }: ClientRequest): CallArguments {
  const { contract, encode } = call;
  return new CallArguments({ target: getServiceName(call), contract, encode, args });
}

/** Whether the method did not run because the node has another build or is shutting down. */
function isRefusal(thrown: unknown): boolean {
  return getNodeContracts(thrown).contract !== undefined || hasCode(thrown, 'Unimplemented', 'Unavailable');
}

function createRequest(kind: 'service' | 'stream', call: ServiceCall, options: CallOptions): ClientRequest {
  const { args } = call;
  const request = { kind, target: getServiceName(call), method: call.name, args, options };
  return 'source' in call ? { ...request, source: call.source } : request;
}

function createSource(
  call: ServiceCall,
  { source }: ClientRequest,
  ended: AbortSignal,
): ArgumentStream | undefined {
  return 'source' in call ? new ArgumentStream(call, source, ended) : undefined;
}

/** Opens a stream, and again on the next route if a node refuses it. A refusal never follows an item. */
async function* repeatRefused(
  first: Route,
  open: (route: Route) => AsyncIterable<Uint8Array>,
  findNext: (reason: unknown) => Promise<Route>,
): AsyncGenerator<Uint8Array, void> {
  for (let route = first; ;) {
    try {
      return yield* open(route);
    } catch (thrown) {
      route = await findNext(thrown);
    }
  }
}

async function* decodeItems(
  payloads: AsyncIterable<Uint8Array>,
  toCallerError: (thrown: unknown) => unknown,
): AsyncGenerator<unknown, void> {
  try {
    for await (const payload of payloads) yield decodeValue(payload);
  } catch (thrown) {
    throw toCallerError(thrown);
  }
}

/** An untyped client of a service. */
export interface RemoteService {
  /**
   * Calls a method that returns a single result. Never retried.
   *
   * @param method The name of the handler.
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

/** The base class of generated clients of services. */
export abstract class ServiceClient {
  /** The text of the generated table, which nodes compare with theirs. Hand-written clients have none. */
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

  #call(name: string, args: readonly unknown[]) {
    const { table } = this.constructor as typeof ServiceClient;
    const { id, contract, encode } = getClientOperation(table, name);
    return { service: this.serviceName, method: id, name, args, contract, encode };
  }
}
