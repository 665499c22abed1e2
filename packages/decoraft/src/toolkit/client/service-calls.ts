import {
  amendError,
  copyData,
  DecoraftError,
  getDetail,
  hasCode,
  isCausedByClosing,
  type Logger,
  onAbort,
  OwnedStreams,
  ownUntilLoop,
  type Resolvers,
  waitForItem,
  wasReleased,
  withoutRetryAdvice,
  withTimeout,
} from '../base/index.js';
import { type ArgumentsEncoder, type Contract } from '../protocol/index.js';
import { decodeValue, isBuiltInService, serviceId } from '../rpc/index.js';
import { settleWith, takeAbortReason } from './connection/call-tracker.js';
import {
  CallArguments,
  explainContractMismatch,
  getNodeContracts,
  type KnownContracts,
} from './connection/contracts.js';
import { describeTimeLimit } from './connection/group-call.js';
import type { ClientRequest } from './connection/interceptors.js';
import type { Route } from './connection/nodes.js';
import { type CallOptions, checkCallOptions, DEFAULT_TIMEOUT_MS } from './connection/options.js';
import { withStreamSignal } from './connection/stream-signal.js';
import type { Unsubscribe, WatchedEvents } from './events/callbacks.js';
import type { ClientSubscription } from './events/subscription.js';
import { findOwner, type OwnerPorts, OwnerWatch, reachOwner, type ServerLocator } from './owners.js';
import { decodeReceivedBatch, EventFeed } from './service-events.js';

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
  /** The stream sent by the caller, if the method takes one. A stream of Node.js or of the web is closed with the call. */
  readonly source?: AsyncIterable<unknown>;
  /** @internal Removes the default of `timeoutMs`, for a caller that ends the call with its signal. */
  readonly hasNoTimeLimit?: boolean;
}

/** The target of service calls: any connected node of a cluster, or a specific one. */
export interface ServiceTarget {
  /** Untyped calls to services; generated service clients use it. */
  readonly services: ServiceCaller;
}

/**
 * Calls service methods. Each call runs at most once. It moves on to another node if the first lacks the method or
 * a property of its arguments, or is shutting down, unless the caller's stream has been read by then. A call of a
 * key's owner moves on to the next owner in the same way. Calls that move on keep no order.
 *
 * An error whose next step is "try later" means that the method has not run. After a timeout, a lost connection
 * or such an error of the method itself, the call fails with `Indeterminate`, whose `cause` is that error.
 */
export interface ServiceCaller {
  /** Calls a method with a single result. If the call sends a stream, it has no default time limit. */
  call(call: ServiceCall, options?: CallOptions): Promise<unknown>;
  /**
   * Calls a method that returns a stream. Each loop over the result makes its own call when it starts. There
   * is no time limit unless `timeoutMs` is set.
   */
  stream(call: ServiceCall, options?: CallOptions): AsyncIterable<unknown>;
}

/** The part of `Cluster` that subscriptions need. */
interface CallbackHost {
  readonly logger: Logger | undefined;
  warn(message: string, err: unknown): void;
  listenTo<Event>(events: WatchedEvents<Event>, listener: (event: Event) => unknown): Promise<Unsubscribe>;
}

export interface ServiceCallsOptions extends OwnerPorts {
  readonly cluster: CallbackHost;
  readonly contracts: KnownContracts;
  /** Runs a user's call through all interceptors. */
  readonly run: (
    request: ClientRequest,
    start: (request: ClientRequest, resolvers: Resolvers, epoch: { readonly ended: AbortSignal }) => void,
  ) => Promise<unknown>;
  /** By default, a call goes to any connected node. */
  readonly locator?: ServerLocator;
}

export class ServiceCalls implements ServiceCaller {
  readonly #options: ServiceCallsOptions;

  constructor(options: ServiceCallsOptions) {
    this.#options = options;
  }

  /** @internal */
  get cluster(): CallbackHost {
    return this.#options.cluster;
  }

  /** @internal Returns a caller for one specific server. */
  at(locator: ServerLocator): ServiceCalls {
    return new ServiceCalls({ ...this.#options, locator });
  }

  call(call: ServiceCall, options: CallOptions = {}): Promise<unknown> {
    if ('source' in call) return this.#callWithSource(call, options);
    return this.#options.run(createRequest('service', call, options), (request, resolvers, epoch) =>
      this.#call(call, request, resolvers, epoch.ended),
    );
  }

  /** The streams outlast each attempt, also one that an interceptor repeats. An interceptor may pass another stream. */
  #callWithSource(call: ServiceCall, options: CallOptions): Promise<unknown> {
    const streams = new OwnedStreams();
    streams.add(call.source);
    const result = this.#options.run(createRequest('service', call, options), (request, resolvers, epoch) => {
      streams.add(request.source);
      this.#call(call, request, resolvers, epoch.ended);
    });
    return result.finally(streams.release);
  }

  stream(given: ServiceCall, ownOptions: CallOptions = {}): AsyncIterable<unknown> {
    // The call is only sent when a loop starts, and the caller may have changed its objects by then.
    const call = { ...given, args: copyData(given.args) };
    const options = withStreamSignal(ownOptions);
    const { closed } = this.#options;
    const handOver = ownUntilLoop(call.source, [closed, options.signal]);
    const begin: ServiceStreamOptions['begin'] = (ended, endAtReset, streams) =>
      this.#options.run(createRequest('stream', call, options), (request, resolvers, epoch) => {
        streams.add(request.source);
        endAtReset(epoch.ended);
        const { signal: requestSignal } = request.options;
        // An interceptor may have set another signal.
        const combinedSignal =
          requestSignal && requestSignal !== options.signal ? AbortSignal.any([ended, requestSignal]) : ended;
        settleWith(resolvers, this.#stream(call, request, combinedSignal, decodeValue));
      });
    return {
      [Symbol.asyncIterator]() {
        handOver();
        return new ServiceStream({ call, signal: options.signal, closed, begin });
      },
    };
  }

  /** Subscribes to an event, and returns its values as an async iterable. Generated clients call this with types. */
  subscribe(call: ServiceCall, options: CallOptions = {}): ClientSubscription {
    return this.#subscribe({ ...call, args: copyData(call.args) }, withStreamSignal(options));
  }

  /** Subscribes to an event with a callback. Generated clients call this with types. */
  listen(given: ServiceCall, options: CallOptions, listener: (value: unknown) => void): Promise<Unsubscribe> {
    // The callback subscribes again after a gap, and the caller may have changed its objects by then.
    const call = { ...given, args: copyData(given.args) };
    // A later subscription keeps the time limit of the first, so that a long wait for an owner causes a warning.
    const subscribe = ({ signal }: CallOptions) =>
      this.#subscribe(call, { ...options, ...(signal && { signal }) });
    const isDirect = this.#options.locator !== undefined;
    return this.cluster.listenTo(
      { what: describeCall(call), signal: options.signal, isDirect, subscribe },
      listener,
    );
  }

  #subscribe(call: ServiceCall, options: CallOptions): ClientSubscription {
    const { signal, ...others } = options;
    const feed = new EventFeed({ ...this.#options, what: describeCall(call), signal });
    const register = async (): Promise<unknown> => {
      checkCallOptions(options);
      return this.#options.run(createRequest('subscription', call, others), (request, resolvers, epoch) => {
        const { timeoutMs = DEFAULT_TIMEOUT_MS } = request.options;
        const open = (ended: AbortSignal, onSend: () => void) =>
          this.#stream(call, request, ended, decodeReceivedBatch, onSend);
        settleWith(resolvers, feed.start({ open, reset: epoch.ended, timeoutMs }));
      });
    };
    register().catch((thrown: unknown) => feed.subscription.end(DecoraftError.from(thrown)));
    return feed.subscription;
  }

  #call(call: ServiceCall, request: ClientRequest, resolvers: Resolvers, reset: AbortSignal): void {
    try {
      const unary = new UnaryCall(this.#options, call, request, resolvers, reset);
      const connected = this.#findConnected(call);
      if (connected) return unary.send(connected);
      this.#connect(unary).then(
        (route) => unary.send(route),
        (thrown: unknown) => unary.fail(thrown),
      );
    } catch (thrown) {
      resolvers.reject(toServiceError(thrown, call));
    }
  }

  /** @param signal Ends the stream: aborted by the user's signal or when the connection is closed. */
  async #stream<Item>(
    call: ServiceCall,
    request: ClientRequest,
    signal: AbortSignal,
    decode: (payload: Uint8Array) => Item,
    onSend?: () => void,
  ): Promise<AsyncIterable<Item>> {
    const { clock, contracts, locator } = this.#options;
    // Subscribing twice is harmless. A subscription's time limit only covers its start: see `EventFeed`.
    const isRepeatable = request.kind === 'subscription';
    const { metadata } = request.options;
    const timeoutMs = isRepeatable ? Infinity : (request.options.timeoutMs ?? Infinity);
    const source = createSource(this.#options, call, request, signal);
    try {
      const startMs = clock.monotonicMs();
      const args = encodeArguments(call, request);
      const routes: Route[] = [];
      const attempts = { args, call, request, routes, signal, source, startMs };
      const first = this.#findConnected(call) ?? (await this.#connect(attempts));
      const { method, service } = getServiceIds(call);
      const watch = isRepeatable && locator?.watch ? new OwnerWatch(locator, signal) : undefined;
      const open = (route: Route): AsyncIterable<Uint8Array> => {
        const { channel } = route;
        const leftMs = startMs + timeoutMs - clock.monotonicMs();
        const { bytes } = args.sendTo(contracts.ofServer(channel));
        const options = { timeoutMs: leftMs, signal: watch?.start(route) ?? signal, metadata, isRepeatable };
        routes.push(route);
        request.onSend?.(route.address);
        onSend?.();
        channel.expectResponse();
        return source
          ? channel.bidirectionalStream(service, method, bytes, source.encode(args), options)
          : channel.stream(service, method, bytes, options);
      };
      const findNext = (reason: unknown) =>
        findNextRoute(this.#options, attempts, watch?.finish(reason) ?? reason);
      const toCallerError = (thrown: unknown): unknown => {
        const reason = watch?.finish(thrown) ?? thrown;
        if (hasCode(reason, 'Unavailable')) locator?.doubt?.(routes.at(-1)!.address);
        return source ? source.toCallerError(reason) : toServiceError(reason, call, isRepeatable);
      };
      return new RoutedStream({ first, open, findNext, decode, toCallerError });
    } catch (thrown) {
      request.options.signal?.throwIfAborted();
      throw toServiceError(thrown, call);
    }
  }

  #findConnected(call: ServiceCall): Route | undefined {
    const { locator, nodes } = this.#options;
    if (locator) return locator.watch ? findOwner(locator, nodes) : nodes.findConnected(locator.getAddress());
    // Built-in services report on the node that runs them, so only call the configured addresses.
    return nodes.findForService(isBuiltInService(getServiceName(call)) ? 'configured' : 'all');
  }

  #connect(attempts: Attempts): Promise<Route> {
    const { clock, locator, nodes } = this.#options;
    if (locator?.watch) return searchOwner(this.#options, attempts);
    const {
      call,
      request: { options },
    } = attempts;
    const address = locator?.getAddress();
    const createTimeoutError = (): DecoraftError =>
      new DecoraftError(
        'Unavailable',
        `${describeCall(call)}: ${address === undefined ? 'no node' : `${address} not`} reachable ${describeTimeLimit(options)}; the method was not called, safe to retry`,
      );
    const { signal, timeoutMs = DEFAULT_TIMEOUT_MS } = options;
    const reached = address === undefined ? nodes.toService(signal) : nodes.to(address, signal);
    return withTimeout(clock, timeoutMs, reached, createTimeoutError, signal);
  }
}

function getServiceName({ service }: ServiceCall): string {
  return typeof service === 'string' ? service : String(Object(service).name);
}

const describeCall = (call: ServiceCall): string => `${getServiceName(call)}.${call.name}`;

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
 * Converts an error for the caller. Adds the name of a missing service or method, because the server only has
 * its ID. Removes the advice to retry if the method may have run.
 */
function toServiceError(thrown: unknown, call: ServiceCall, isRepeatable = false): DecoraftError {
  const error = DecoraftError.from(thrown);
  const target = getServiceName(call);
  if (error.mayHaveHappened && !isRepeatable && !isBuiltInService(target))
    return withoutRetryAdvice(error, describeCall(call));
  if (error.code === 'SchemaMismatch')
    return explainContractMismatch(error, { contract: call.contract, target });
  if (error.code !== 'Unimplemented') return error;
  const isAbsent = getDetail(error, 'isAbsent') === true;
  if (!isAbsent && !getDetail(error, 'lacksMethod'))
    return amendError(error, { prefix: `${describeCall(call)}: ` });
  const problem = isAbsent
    ? `the server has no service '${target}'; check the address, and the option services of that server`
    : `the service '${target}' of the server has no method ${call.name}; deploy the same version on both sides`;
  return new DecoraftError('Unimplemented', `${describeCall(call)}: ${problem}`, { data: error.data });
}

/** Encodes a stream sent by the caller, and remembers the error if the stream itself throws. */
class ArgumentStream {
  /** Whether an attempt has requested an item. Until then, the stream can be offered again. */
  isRead = false;
  readonly #cluster: CallbackHost;
  readonly #call: ServiceCall;
  readonly #source: AsyncIterable<unknown>;
  readonly #ended: AbortSignal;
  /** An error of the stream itself, or the error for an item that the node cannot take. */
  #thrown: { readonly reason: unknown } | undefined;

  /**
   * @param ended No item is sent after this signal has aborted.
   * @throws DecoraftError `InvalidArgument` unless `source` is an async iterable that no earlier call has closed.
   */
  constructor(cluster: CallbackHost, call: ServiceCall, source: unknown, ended: AbortSignal) {
    if (!isAsyncIterable(source)) {
      throw new DecoraftError(
        'InvalidArgument',
        `${describeCall(call)} takes a stream: pass an AsyncIterable, for example the result of an async generator function`,
      );
    }
    if (wasReleased(source)) {
      const problem = 'an earlier call has closed this stream; open a new one for each call';
      throw new DecoraftError('InvalidArgument', `${describeCall(call)}: ${problem}`);
    }
    this.#cluster = cluster;
    this.#call = call;
    this.#source = source;
    this.#ended = ended;
  }

  /** Returns the error for the caller: an error thrown by its own stream stays unchanged. */
  toCallerError(thrown: unknown): unknown {
    return this.#thrown ? this.#thrown.reason : toServiceError(thrown, this.#call);
  }

  /** Returns the payloads for one attempt. The channel reads none until the node grants stream credit. */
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
      // Keep this error for the caller: the channel only reports a cancellation. The method has started.
      if (thrown instanceof DecoraftError && thrown.code === 'SchemaMismatch')
        this.#thrown = { reason: toServiceError(amendError(thrown, { mayHaveHappened: true }), this.#call) };
      throw thrown;
    }
  }

  async *#recordErrors(): AsyncGenerator<unknown, void> {
    // An error while an item is out comes from the closing of the stream, after the call has ended.
    let isItemOut = false;
    try {
      for await (const item of this.#source) {
        isItemOut = true;
        yield item;
        isItemOut = false;
      }
    } catch (reason) {
      if (!isItemOut) this.#thrown = { reason };
      else if (!isCausedByClosing(reason))
        this.#cluster.warn(
          `${describeCall(this.#call)}: the sent stream failed after its call had ended`,
          reason,
        );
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
  /**
   * Makes the call and returns its items; aborting `ended` ends them. Calls `endAtReset` with a signal that
   * aborts when the connection's user or cluster changes.
   */
  readonly begin: (
    ended: AbortSignal,
    endAtReset: (reset: AbortSignal) => void,
    streams: OwnedStreams,
  ) => Promise<unknown>;
}

/** Iterates over the items of a service's stream. The call is made when the first item is requested. */
class ServiceStream implements AsyncIterator<unknown, undefined> {
  readonly #options: ServiceStreamOptions;
  readonly #ended = new AbortController();
  readonly #streams = new OwnedStreams();
  #items: Promise<AsyncIterator<unknown>> | undefined;
  #hasEnded = false;
  #removeListeners: (() => void)[] = [];
  #reset: AbortSignal | undefined;

  constructor(options: ServiceStreamOptions) {
    this.#options = options;
    this.#streams.add(options.call.source);
  }

  async next(): Promise<IteratorResult<unknown, undefined>> {
    if (this.#hasEnded) return { done: true, value: undefined };
    try {
      const items = await (this.#items ??= this.#begin());
      const result = await waitForItem(items.next());
      // If the user or the cluster has changed, do not deliver an item that was buffered before the change.
      this.#reset?.throwIfAborted();
      if (!result.done) return { done: false, value: result.value };
      this.#finish();
      return { done: true, value: undefined };
    } catch (thrown) {
      // The caller has left the loop while this call was pending, so drop the error.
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
    const items = await begin(
      this.#ended.signal,
      (reset) => {
        this.#reset = reset;
        if (!this.#hasEnded) this.#removeListeners.push(onAbort(reset, this.#end));
      },
      this.#streams,
    );
    if (isAsyncIterable(items)) return items[Symbol.asyncIterator]();
    const message = `${describeCall(call)}: an interceptor must return an AsyncIterable for a stream`;
    throw new DecoraftError('InvalidArgument', message);
  }

  readonly #end = (): void => {
    this.#ended.abort();
    this.#streams.release();
  };

  #finish(): void {
    this.#hasEnded = true;
    this.#streams.release();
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
class UnaryCall implements Resolvers<Uint8Array>, Attempts {
  readonly call: ServiceCall;
  readonly request: ClientRequest;
  readonly source: ArgumentStream | undefined;
  readonly args: CallArguments;
  readonly routes: Route[] = [];
  readonly startMs: number;
  readonly #options: ServiceCallsOptions;
  readonly #resolvers: Resolvers;
  /** Aborts when the connection's user or cluster changes: see `Epoch.ended`. */
  readonly #reset: AbortSignal;
  readonly #ids: ReturnType<typeof getServiceIds>;
  readonly #deadlineMs: number;

  /** @throws DecoraftError `InvalidArgument` */
  constructor(
    options: ServiceCallsOptions,
    call: ServiceCall,
    request: ClientRequest,
    resolvers: Resolvers,
    reset: AbortSignal,
  ) {
    this.#options = options;
    this.call = call;
    this.request = request;
    this.#resolvers = resolvers;
    this.#reset = reset;
    this.source = createSource(options, call, request, reset);
    this.args = encodeArguments(call, request);
    this.#ids = getServiceIds(call);
    // Sending a stream may take any length of time.
    const { timeoutMs = this.source || call.hasNoTimeLimit ? Infinity : DEFAULT_TIMEOUT_MS } =
      request.options;
    this.startMs = options.clock.monotonicMs();
    this.#deadlineMs = this.startMs + timeoutMs;
  }

  get signal(): AbortSignal | undefined {
    return this.request.options.signal;
  }

  /** Makes an attempt. Never throws. */
  send(route: Route): void {
    const { metadata, signal } = this.request.options;
    const options = { timeoutMs: this.#deadlineMs - this.#options.clock.monotonicMs(), signal, metadata };
    const { method, service } = this.#ids;
    this.routes.push(route);
    try {
      this.#reset.throwIfAborted();
      this.request.onSend?.(route.address);
      const args = this.args.sendTo(this.#options.contracts.ofServer(route.channel));
      route.channel.expectResponse();
      route.channel.start(service, method, args.bytes, options, this, this.source?.encode(args));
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

  fail(thrown: unknown): void {
    const { signal } = this.request.options;
    if (signal?.aborted) return this.#resolvers.reject(signal.reason);
    const error = this.source ? this.source.toCallerError(thrown) : toServiceError(thrown, this.call);
    this.#resolvers.reject(error);
  }

  /** Repeats a call that had no effect: see {@link findNextRoute}. Otherwise rejects with `reason`. */
  async #repeat(reason: unknown): Promise<void> {
    this.send(await findNextRoute(this.#options, this, reason));
  }
}

interface Attempts {
  readonly call: ServiceCall;
  readonly request: ClientRequest;
  /** The monotonic time from which the call's time limit counts. */
  readonly startMs: number;
  readonly signal: AbortSignal | undefined;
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
  options: ServiceCallsOptions,
  attempts: Attempts,
  reason: unknown,
): Promise<Route> {
  const { locator, nodes } = options;
  const { args, request, routes, source } = attempts;
  const error = DecoraftError.from(reason);
  // A lost server and one that is not the owner both cause this code.
  if (locator?.watch && error.code === 'Unavailable') {
    locator.doubt?.(routes.at(-1)!.address);
    const isHarmless = request.kind === 'subscription' || !(error.mayHaveHappened || source?.isRead);
    if (isHarmless) return searchOwner(options, attempts, error);
  }
  // Never repeat a method that may have run, even if the error is a refusal: it may come from a nested call.
  if (error.mayHaveHappened) throw reason;
  const isAdapted = args.adapt(error);
  // The caller's stream cannot be read twice. An interceptor of the server may start it before the check of
  // the contract. The adaptation above then only helps later calls.
  if (source?.isRead) throw reason;
  if (isAdapted) return routes.at(-1)!;
  const mayMove = !locator && isRefusal(error);
  const other = mayMove && (await nodes.toOtherService(routes.map((route) => route.address)));
  if (!other) throw reason;
  return other;
}

function searchOwner(
  ports: ServiceCallsOptions,
  attempts: Attempts,
  lastRefusal?: DecoraftError,
): Promise<Route> {
  const { call, request, routes, signal, startMs } = attempts;
  const problem = `${describeCall(call)}: no owner reachable ${describeTimeLimit(request.options)}`;
  const deadlineMs = startMs + (request.options.timeoutMs ?? DEFAULT_TIMEOUT_MS);
  return reachOwner(ports.locator!, ports, {
    deadlineMs,
    lastRefusal,
    problem,
    refusalCount: routes.length,
    signal,
  });
}

function encodeArguments(call: ServiceCall, { args }: ClientRequest): CallArguments {
  const { contract, encode } = call;
  return new CallArguments({ target: getServiceName(call), contract, encode, args });
}

/** Whether the method did not run because the node has another build or is shutting down. */
function isRefusal(thrown: unknown): boolean {
  return getNodeContracts(thrown).contract !== undefined || hasCode(thrown, 'Unimplemented', 'Unavailable');
}

function createRequest(kind: ClientRequest['kind'], call: ServiceCall, options: CallOptions): ClientRequest {
  const { args } = call;
  const request = { kind, target: getServiceName(call), method: call.name, args, options };
  return 'source' in call ? { ...request, source: call.source } : request;
}

function createSource(
  { cluster }: ServiceCallsOptions,
  call: ServiceCall,
  { source }: ClientRequest,
  ended: AbortSignal,
): ArgumentStream | undefined {
  return 'source' in call ? new ArgumentStream(cluster, call, source, ended) : undefined;
}

interface RoutedStreamOptions<Item> {
  readonly first: Route;
  readonly open: (route: Route) => AsyncIterable<Uint8Array>;
  readonly findNext: (reason: unknown) => Promise<Route>;
  readonly decode: (payload: Uint8Array) => Item;
  readonly toCallerError: (thrown: unknown) => unknown;
}

/**
 * Opens a stream, and again on the next route if a node refuses it. A refusal never follows an item. Not a generator,
 * which would cost several promises for each item.
 */
class RoutedStream<Item> implements AsyncIterableIterator<Item, undefined> {
  readonly #options: RoutedStreamOptions<Item>;
  #payloads: AsyncIterator<Uint8Array> | undefined;
  #first: Promise<IteratorResult<Uint8Array>> | undefined;
  /** Whether a node has accepted the stream. */
  #isRouted = false;

  constructor(options: RoutedStreamOptions<Item>) {
    this.#options = options;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async next(): Promise<IteratorResult<Item, undefined>> {
    try {
      if (this.#first && !this.#isRouted) await this.#first.catch(() => undefined);
      const { done, value } = await (this.#first ? this.#payloads!.next() : (this.#first = this.#route()));
      return done ? { done, value: undefined } : { done: false, value: this.#options.decode(value) };
    } catch (thrown) {
      await this.return();
      throw this.#options.toCallerError(thrown);
    }
  }

  async return(): Promise<IteratorResult<Item, undefined>> {
    await this.#payloads?.return?.();
    return { done: true, value: undefined };
  }

  async #route(): Promise<IteratorResult<Uint8Array>> {
    const { findNext, first, open } = this.#options;
    for (let route = first; ;) {
      try {
        this.#payloads = open(route)[Symbol.asyncIterator]();
        const result = await this.#payloads.next();
        this.#isRouted = true;
        return result;
      } catch (thrown) {
        route = await findNext(thrown);
      }
    }
  }
}
