import {
  type Access,
  assertSameCopy,
  type Clock,
  DecoraftError,
  DurationHistogram,
  findExcess,
  is,
  Ledger,
  MAX_INT32,
  parseOptions,
  rejectOnAbort,
  toRoles,
  unreachable,
} from '../../base/index.js';
import { type Account, withoutReserve } from '../security/quotas.js';
import {
  type CallContext,
  isBuiltInService,
  type Method,
  methodId,
  Refusal,
  type Service,
  serviceId,
} from '../service.js';

/** A request as interceptors see it. */
export interface ServerRequest {
  /** Handlers of `unary` and `client-stream` return a single response, the other two a stream. */
  readonly kind: 'unary' | 'stream' | 'client-stream' | 'bidirectional-stream';
  /** Names used at registration. */
  readonly service: string;
  readonly method: string;
  /** Encoded arguments, as a view of the received message. */
  readonly payload: Uint8Array;
  /** Items sent by the caller, for `client-stream` and `bidirectional-stream`. Can be iterated once. */
  readonly payloads?: AsyncIterable<Uint8Array> | undefined;
  /** The handler receives this same object, so interceptors can pass it data in a `WeakMap` keyed by it. */
  readonly context: CallContext;
}

/** A single payload or a stream, depending on the kind of the request. */
export type ServerResponse =
  | { readonly kind: 'unary'; readonly payload: Uint8Array }
  | { readonly kind: 'stream'; readonly items: AsyncIterable<Uint8Array> };

export type ServerHandler = (request: ServerRequest) => Promise<ServerResponse>;

/**
 * Wraps the handlers of all services of a server. Called once per method with the next handler; returns the
 * handler that is called for each request. It may reject requests by throwing a coded error, respond itself,
 * change requests and responses, and measure. The first one of a list is the outermost. Coded errors are sent
 * to the caller; all others are logged and sent as `Internal`. An error of `next` means that the method has run:
 * do not call it again, and expect the caller to receive `Indeterminate` in place of a code such as `Overloaded`.
 *
 * Interceptors see unary calls and streams of all services, after the check of the method's access. They see
 * neither one-way messages nor calls between authenticated nodes. Without a secret, nodes are callers like
 * any other.
 *
 * ```ts
 * const signedIn: ServerInterceptor = (next) => async (request) => {
 *   if (request.service === 'greeter' && !isValid(request.context.metadata['token'])) {
 *     throw new DecoraftError('Unauthenticated', 'the token is not valid');
 *   }
 *   return next(request);
 * };
 * ```
 */
export type ServerInterceptor = (next: ServerHandler) => ServerHandler;

/** Limits of one service, for all connections together. By default there are none. */
export interface ServiceLimits {
  /** Concurrent unary calls and streams. More are refused with `Overloaded`. */
  readonly maxConcurrentCalls?: number | undefined;
  /** Largest payload in bytes, including items of request streams. Larger ones are refused with `InvalidArgument`. */
  readonly maxPayloadBytes?: number | undefined;
}

const LIMITS = is.options<ServiceLimits>({
  maxConcurrentCalls: is.integer(1, MAX_INT32),
  maxPayloadBytes: is.integer(1, MAX_INT32),
});
const MIN_RETRY_MS = 10;
const MAX_RETRY_MS = 1_000;
/** Weight of the latest duration in the moving average. */
const WEIGHT = 1 / 8;

/** The IDs 0 and 1 belong to the master and configuration services. */
const RESERVED_IDS = 2;

/** Options of `RpcServer.register`. */
export interface ServiceOptions {
  /** Replaces the stable hash of the name. Unsigned, 32 bits, at least 2: see {@link RESERVED_IDS}. */
  readonly id?: number | undefined;
  /** Apply in addition to the limits of the server and of each connection. */
  readonly limits?: ServiceLimits | undefined;
  /** Wrap the handlers of this service, inside those of the server. The first one is the outermost. */
  readonly interceptors?: readonly ServerInterceptor[] | undefined;
  /** Calls wait within their deadlines until this resolves, and fail with its error if it rejects. */
  readonly ready?: Promise<void> | undefined;
}

/** A registered service, for reflection. */
export interface ServiceDescription {
  readonly name: string;
  readonly id: number;
  readonly methods: readonly MethodDescription[];
}

export interface MethodDescription {
  readonly name: string;
  readonly id: number;
  readonly kind: Method['kind'];
  /** See {@link Method.description}. */
  readonly description: unknown;
  readonly access: Access;
}

export interface RegisteredMethod {
  readonly method: Method;
  /** The method without interceptors, for the calls of authenticated nodes. */
  readonly bare: Method;
  readonly service: string;
  readonly fullName: string;
  /** False for the built-in services, which a shutdown needs until its end. */
  readonly isOfApplication: boolean;
  readonly serviceLimiter: ServiceLimiter | undefined;
  /** Whether the handler or an interceptor may read context variables. */
  readonly readsContext: boolean;
  /** Only for unary methods: the duration of a stream says nothing about the server. */
  readonly duration: DurationHistogram | undefined;
  readonly streams: StreamCounts;
}

/** The streams of one method or event. */
export interface StreamCounts {
  open: number;
  started: number;
  sentItems: number;
  receivedItems: number;
}

interface RegisteredService {
  readonly name: string;
  readonly id: number;
  readonly limits: ServiceLimits | undefined;
  readonly methods: ReadonlyMap<number, RegisteredMethod>;
}

export class ServiceRegistry {
  readonly #interceptors: readonly ServerInterceptor[];
  readonly #clock: Clock;
  readonly #services = new Map<number, RegisteredService>();
  /** Names of unregistered services by their former ID. */
  readonly #unregistered = new Map<number, string>();
  /** Caches the last lookup: most requests repeat the method, and half of all IDs are too large for a fast Map key. */
  #last: { readonly service: number; readonly method: number; readonly found: RegisteredMethod } | undefined;

  /** @param interceptors Wrap the handlers of all services. */
  constructor(interceptors: readonly ServerInterceptor[], clock: Clock) {
    this.#interceptors = interceptors;
    this.#clock = clock;
  }

  /** @throws DecoraftError `InvalidArgument` if the name or an ID is taken, and for invalid options. */
  register(name: string, service: Service, options: ServiceOptions = {}): void {
    if (typeof name !== 'string' || name === '') {
      throw new DecoraftError(
        'InvalidArgument',
        `the name of a service must be a non-empty string, got ${JSON.stringify(name)}`,
      );
    }
    const { id = serviceId(name), interceptors = [], limits, ready } = options;
    checkId(id, `service '${name}'`);
    if (id < RESERVED_IDS) {
      throw new DecoraftError(
        'InvalidArgument',
        `ID ${id} of service '${name}' is reserved; use 2 or higher`,
      );
    }
    checkInterceptors(interceptors, ` of service '${name}'`);
    for (const other of this.#services.values()) {
      if (other.name === name)
        throw new DecoraftError('InvalidArgument', `service '${name}' is already registered`);
      if (other.id === id) {
        throw new DecoraftError(
          'InvalidArgument',
          `services '${other.name}' and '${name}' share the ID ${id}`,
        );
      }
    }
    const serviceLimiter = limits && new ServiceLimiter(name, limits, this.#clock);
    const methods = indexMethods(name, service, [...this.#interceptors, ...interceptors], serviceLimiter);
    const registered = { name, id, limits, methods: ready ? delayMethods(methods, ready) : methods };
    this.#services.set(id, registered);
    const removeDelay = (): void => {
      registered.methods = methods;
      this.#last = undefined;
    };
    // The delay is an interceptor, and any interceptor doubles the cost of a call. So remove it once ready.
    ready?.then(removeDelay, () => undefined);
    this.#unregistered.delete(id);
  }

  /** Lists services in the order of registration. */
  list(): readonly ServiceDescription[] {
    return [...this.#services.values()].map(({ id, methods, name }) => ({
      name,
      id,
      methods: [...methods].map(([wireId, { method }]) => ({
        name: method.name,
        id: wireId,
        kind: method.kind,
        description: method.description,
        access: method.access,
      })),
    }));
  }

  /** Returns the IDs of the application's services. */
  listApplicationIds(): readonly number[] {
    return [...this.#services.values()]
      .filter(({ methods }) => methods.values().some((each) => each.isOfApplication))
      .map(({ id }) => id);
  }

  /** Returns the durations and stream counts of the methods that have been called, by `service/method`. */
  measure(): { durations: Map<string, DurationHistogram>; streams: Map<string, StreamCounts> } {
    const measures = {
      durations: new Map<string, DurationHistogram>(),
      streams: new Map<string, StreamCounts>(),
    };
    for (const { methods, name } of this.#services.values()) {
      for (const { duration, method, streams } of methods.values()) {
        if (duration?.count) measures.durations.set(`${name}/${method.name}`, duration);
        if (streams.started > 0) measures.streams.set(`${name}/${method.name}`, streams);
      }
    }
    return measures;
  }

  /** Returns the ID that is now free; `undefined` if there was no such service. */
  unregister(name: string): number | undefined {
    for (const { id, name: other } of this.#services.values()) {
      if (other !== name) continue;
      this.#services.delete(id);
      this.#last = undefined;
      this.#unregistered.set(id, name);
      return id;
    }
    return undefined;
  }

  /**
   * @throws DecoraftError `Unimplemented` with `data.lacksMethod` or, if there is no such service, with
   *   `data.isAbsent`; `Unavailable` if the service has been unregistered, because another server may still have it.
   */
  resolve(service: number, method: number): RegisteredMethod {
    if (this.#last?.method === method && this.#last.service === service) return this.#last.found;
    const registered = this.#services.get(service);
    if (!registered) throw this.#createAbsentError(service);
    const found = registered.methods.get(method);
    if (!found)
      throw new DecoraftError(
        'Unimplemented',
        `service '${registered.name}' has no method with the ID ${method}`,
        { data: { lacksMethod: true } },
      );
    this.#last = { service, method, found };
    return found;
  }

  /** @throws DecoraftError `Unimplemented` if there is no such service. */
  getId(name: string): number {
    const id = this.#find(name)?.id;
    if (id !== undefined) return id;
    throw new DecoraftError(
      'Unimplemented',
      `this node has no service '${name}'; add it to the option services of all nodes`,
    );
  }

  /** @param name The current name of a method, or the first one, which the release of a workflow may still use. */
  getMethodId(service: string, name: string): number {
    const methods = this.#find(service)?.methods.entries();
    return methods?.find(([, { method }]) => method.name === name)?.[0] ?? methodId(name);
  }

  findUnaryMethod(service: string, name: string): Method | undefined {
    const method = this.#find(service)?.methods.get(this.getMethodId(service, name))?.method;
    return method?.kind === 'unary' ? method : undefined;
  }

  /** See {@link ServiceLimits.maxConcurrentCalls}. */
  getMaxConcurrentCalls(name: string): number {
    return this.#find(name)?.limits?.maxConcurrentCalls ?? Infinity;
  }

  #find(name: string): RegisteredService | undefined {
    const usual = this.#services.get(serviceId(name));
    return usual?.name === name ? usual : [...this.#services.values()].find((each) => each.name === name);
  }

  #createAbsentError(service: number): DecoraftError {
    const name = this.#unregistered.get(service);
    return name === undefined
      ? new DecoraftError('Unimplemented', `this server has no service with the ID ${service}`, {
          data: { isAbsent: true },
        })
      : new DecoraftError('Unavailable', `service '${name}' is no longer registered on this server`);
  }
}

/** Wraps a method's handler with all interceptors. Returns the same method if there are none. */
function applyInterceptors(
  method: Method,
  service: string,
  interceptors: readonly ServerInterceptor[],
): Method {
  if (interceptors.length === 0) return method;
  const wrap = (innermost: ServerHandler) => composeInterceptors(interceptors, innermost);
  const createRequest = (kind: ServerRequest['kind'], payload: Uint8Array, context: CallContext) => ({
    kind,
    service,
    method: method.name,
    payload,
    context,
  });
  switch (method.kind) {
    case 'one-way':
      return method;
    case 'unary': {
      const handler = wrap(async ({ context, payload }) =>
        createUnaryResponse(await method.handle(payload, context)),
      );
      return {
        ...method,
        handle: (payload: Uint8Array, context: CallContext) =>
          callUnary(handler, createRequest('unary', payload, context)),
      };
    }
    case 'stream': {
      const handler = wrap(async ({ context, payload }) =>
        createStreamResponse(method.handle(payload, context)),
      );
      return {
        ...method,
        handle: (payload: Uint8Array, context: CallContext) =>
          callStream(handler, createRequest('stream', payload, context)),
      };
    }
    case 'client-stream': {
      const handler = wrap(async (request) =>
        createUnaryResponse(await method.handle(request.payload, getItems(request), request.context)),
      );
      return {
        ...method,
        handle: (payload, payloads, context) =>
          callUnary(handler, { ...createRequest('client-stream', payload, context), payloads }),
      };
    }
    case 'bidirectional-stream': {
      const handler = wrap(async (request) =>
        createStreamResponse(method.handle(request.payload, getItems(request), request.context)),
      );
      return {
        ...method,
        handle: (payload, payloads, context) =>
          callStream(handler, { ...createRequest('bidirectional-stream', payload, context), payloads }),
      };
    }
    default:
      return unreachable(method);
  }
}

function createUnaryResponse(payload: Uint8Array): ServerResponse {
  return { kind: 'unary', payload };
}

function createStreamResponse(items: AsyncIterable<Uint8Array>): ServerResponse {
  return { kind: 'stream', items };
}

async function callUnary(handler: ServerHandler, request: ServerRequest): Promise<Uint8Array> {
  const response = await handler(request);
  if (response.kind === 'unary') return response.payload;
  throw createWrongKindError(request, response);
}

/** Not a generator: a generator's `return` waits for the pending item, which would delay stopping the handler. */
function callStream(handler: ServerHandler, request: ServerRequest): AsyncIterable<Uint8Array> {
  const open = async (): Promise<AsyncIterator<Uint8Array>> => {
    const response = await handler(request);
    if (response.kind !== 'stream') throw createWrongKindError(request, response);
    return response.items[Symbol.asyncIterator]();
  };
  let opened: ReturnType<typeof open> | undefined;
  const iterator: AsyncIterator<Uint8Array> = {
    next: async () => (await (opened ??= open())).next(),
    return: async () => (await opened)?.return?.() ?? { done: true, value: undefined },
  };
  return { [Symbol.asyncIterator]: () => iterator };
}

function getItems({ method, payloads, service }: ServerRequest): AsyncIterable<Uint8Array> {
  if (payloads) return payloads;
  throw new TypeError(`an interceptor removed \`payloads\` from a request of ${service}.${method}`);
}

/** An error that an interceptor throws before the method has started becomes a {@link Refusal}. */
function composeInterceptors(
  interceptors: readonly ServerInterceptor[],
  innermost: ServerHandler,
): ServerHandler {
  const phases = new WeakMap<CallContext, 'waiting' | 'started' | 'refused'>();
  /** False once an interceptor has replaced a context. `phases` then cannot show whether a method has started. */
  let isTraceable = true;
  const start: ServerHandler = async (request) => {
    const phase = phases.get(request.context);
    // An outer interceptor may have refused the call while an inner one delayed it.
    if (phase === 'refused') throw new DecoraftError('Cancelled', 'an interceptor has refused the call');
    if (phase) phases.set(request.context, 'started');
    else isTraceable = false;
    return innermost(request);
  };
  const handler = interceptors.reduceRight((next, interceptor) => interceptor(next), start);
  return async (request) => {
    phases.set(request.context, 'waiting');
    try {
      return await handler(request);
    } catch (thrown) {
      const isWaiting = isTraceable && phases.get(request.context) === 'waiting';
      if (!isWaiting || !(thrown instanceof DecoraftError) || thrown.mayHaveHappened) throw thrown;
      phases.set(request.context, 'refused');
      throw Refusal.of(thrown);
    }
  };
}

function createWrongKindError({ method, service }: ServerRequest, response: ServerResponse): TypeError {
  return new TypeError(`an interceptor returned a ${response.kind} response for ${service}.${method}`);
}

/** Returns methods whose calls wait until `ready` resolves, but not beyond their deadline. */
function delayMethods(
  methods: RegisteredService['methods'],
  ready: Promise<void>,
): RegisteredService['methods'] {
  const delay: ServerInterceptor = (next) => async (request) => {
    await rejectOnAbort(ready, request.context.signal);
    return next(request);
  };
  return new Map(
    [...methods].map(([id, own]) => [
      id,
      { ...own, method: applyInterceptors(own.method, own.service, [delay]) },
    ]),
  );
}

function checkInterceptors(interceptors: unknown, owner: string): void {
  if (Array.isArray(interceptors) && interceptors.every((each) => typeof each === 'function')) return;
  throw new DecoraftError('InvalidArgument', `interceptors${owner} must be an array of functions`);
}

export class ServiceLimiter {
  readonly maxPayloadBytes: number;
  readonly #name: string;
  readonly #maxConcurrentCalls: number;
  readonly #clock: Clock;
  #runningCount = 0;
  readonly #runningByUser = new Ledger();
  /** Moving average of the handlers' durations: the expected time until a running one finishes. */
  #meanMs = 0;

  /** @throws DecoraftError `InvalidArgument` for an unknown limit, or one that is not a positive 31-bit integer. */
  constructor(name: string, limits: ServiceLimits, clock: Clock) {
    parseOptions(`limits of service '${name}'`, LIMITS, limits);
    this.#name = name;
    this.#maxConcurrentCalls = limits.maxConcurrentCalls ?? Infinity;
    this.maxPayloadBytes = limits.maxPayloadBytes ?? Infinity;
    this.#clock = clock;
  }

  /**
   * Counts a new request.
   *
   * @throws DecoraftError `Overloaded` with `retryAfterMs` if too many requests are running. A user may not
   *   run more than its share.
   */
  acquire(account?: Account): void {
    if (!this.#hasRoom(account?.id)) {
      const message = `${this.#runningCount} calls of service '${this.#name}' are running, which is its limit; retry later`;
      const retryAfterMs = Math.round(Math.min(Math.max(this.#meanMs, MIN_RETRY_MS), MAX_RETRY_MS));
      throw new DecoraftError('Overloaded', message, { data: { retryAfterMs } });
    }
    this.#runningCount += 1;
    if (account) this.#runningByUser.add(account.id, 1);
  }

  #hasRoom(user: string | undefined): boolean {
    if (user === undefined) return this.#runningCount < this.#maxConcurrentCalls;
    const shared = { limit: withoutReserve(this.#maxConcurrentCalls), used: this.#runningCount };
    return !findExcess({ user, name: 'serviceCalls', held: this.#runningByUser.get(user), added: 1, shared });
  }

  /** Call when the handler of a request has settled. */
  release(startedMs: number, account?: Account): void {
    if (account) this.#runningByUser.add(account.id, -1);
    this.#runningCount -= 1;
    const tookMs = this.#clock.monotonicMs() - startedMs;
    this.#meanMs += (tookMs - this.#meanMs) * WEIGHT;
  }

  checkPayload(bytes: number): DecoraftError | undefined {
    if (bytes <= this.maxPayloadBytes) return undefined;
    return new DecoraftError(
      'InvalidArgument',
      `the payload has ${bytes} bytes, but service '${this.#name}' accepts ${this.maxPayloadBytes}`,
    );
  }
}

function indexMethods(
  serviceName: string,
  service: Service,
  interceptors: readonly ServerInterceptor[],
  serviceLimiter: ServiceLimiter | undefined,
): ReadonlyMap<number, RegisteredMethod> {
  const methods = new Map<number, RegisteredMethod>();
  for (const method of getMethods(serviceName, service)) {
    const id = method.id ?? methodId(method.name);
    checkId(id, `method '${method.name}' of service '${serviceName}'`);
    const { access = [] } = method;
    if (access !== 'node' && access !== 'authenticated' && access !== 'anyone')
      toRoles(access, `the roles of ${serviceName}.${method.name}`);
    const other = methods.get(id);
    if (other) {
      throw new DecoraftError(
        'InvalidArgument',
        `methods '${other.method.name}' and '${method.name}' of service '${serviceName}' share the ID ${id}`,
      );
    }
    methods.set(id, {
      method: applyInterceptors(method, serviceName, interceptors),
      bare: method,
      service: serviceName,
      fullName: `${serviceName}.${method.name}`,
      // The urgent heartbeats of the membership have a name without the reserved prefix.
      isOfApplication: !isBuiltInService(serviceName) && method.scheduling !== 'none',
      serviceLimiter,
      duration: method.kind === 'unary' ? new DurationHistogram() : undefined,
      streams: { open: 0, started: 0, sentItems: 0, receivedItems: 0 },
      readsContext: interceptors.length > 0 || !service.ignoresContext,
    });
  }
  return methods;
}

/** Returns the methods of a service. Checks its shape at run time, because a caller may bypass the type checker. */
function getMethods(serviceName: string, service: unknown): Service['methods'] {
  assertSameCopy(service, `service '${serviceName}'`);
  const methods: unknown = typeof service === 'object' && service !== null && Reflect.get(service, 'methods');
  if (Array.isArray(methods)) return methods as Service['methods'];
  throw new DecoraftError(
    'InvalidArgument',
    typeof service === 'function'
      ? `service '${serviceName}' is a class or function; register an instance`
      : `service '${serviceName}' must have an array \`methods\``,
  );
}

function checkId(id: number, owner: string): void {
  if (id >>> 0 !== id)
    throw new DecoraftError(
      'InvalidArgument',
      `the ID of ${owner} must be an unsigned 32-bit integer, got ${id}`,
    );
}
