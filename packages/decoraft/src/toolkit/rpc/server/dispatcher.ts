import {
  ANONYMOUS,
  CALL_METADATA,
  type Clock,
  countInput,
  DeadlineTimer,
  DecoraftError,
  type FairLimiter,
  getErrorMessage,
  hasCode,
  type LimiterClientId,
  type Logger,
  MalformedBytes,
  type Principal,
  runInStreamScope,
  runWithoutContext,
  StreamScope,
  type TryAcquireOptions,
} from '../../base/index.js';
import { type Metadata, MetadataCodec, NO_METADATA } from '../channel.js';
import type { RequestFrame } from '../frames.js';
import type { RpcLimits } from '../limits.js';
import { findWorkRefusal, type Gate, type Pass, type IdentifiedConnection } from '../security/gate.js';
import { type Account, withoutReserve } from '../security/quotas.js';
import type { Holder, Room } from '../security/room.js';
import {
  type CallContext,
  type Caller,
  type ConnectionInfo,
  isBuiltInService,
  type Method,
} from '../service.js';
import { createNoTimeError, type WorkScheduler } from '../work-scheduler.js';
import type { ResponseWriter } from './connection.js';
import type { HandlerWrapper } from './rpc-server.js';
import type { RunningWork, ServiceDrain } from './service-drain.js';
import type { RegisteredMethod, ServiceRegistry } from './service-registry.js';
import { type ActiveStream, IncomingRequestStreams, runStream, type StreamingMethod } from './streams.js';
import { createLateStartError, WaitingRequests } from './waiting-requests.js';

/**
 * A handler keeps running after its caller has cancelled, until it settles. The total number of running
 * handlers may be this many times the limit for pending requests.
 */
const RUNNING_PER_PENDING = 2;

/**
 * How long a request that a backend sends for a user may wait for that user's quota of work. After a longer
 * wait, the backend's client would suspect that the node has failed, although it serves the other users.
 */
const MAX_TURN_WAIT_MS = 2_000;

/** The work that each refused request costs its user's quota, so that a flood of them is throttled too. */
const REFUSAL_WORK_MS = 0.1;

/** An estimate of the memory of a running request, without its payload and its arguments. */
const REQUEST_BYTES = 2_048;

export const SHUTTING_DOWN = 'the server is shutting down; retry on another one';

/** Shared by all connections of a server. */
export interface ServerScope {
  readonly registry: ServiceRegistry;
  readonly gate: Gate;
  readonly limits: RpcLimits;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Rate-limited, for failures of callers without an account. */
  readonly failureLogger: Logger;
  /** Limits the running requests of all connections. */
  readonly limiter: FairLimiter;
  /** Limits the unsent bytes of the connections without an account. */
  readonly unsent: Room;
  readonly scheduler: WorkScheduler;
  /** Whether new requests are refused because the server is closing. */
  readonly isDraining: boolean;
  readonly drain: ServiceDrain;
  /** Counts the calls of `RpcServer.reportMemberChange`. */
  memberChanges: number;
  /** See `RpcServer.setRoutes`. */
  getRoutes?: () => Uint8Array | undefined;
  /** Called for every handler that may read context variables. */
  readonly handlerWrapper: HandlerWrapper | undefined;
  /** Called when a connection has no pending requests left. */
  onIdle(): void;
  /** Counts a request that was refused or has failed. */
  countError(code: string): void;
}

export interface DispatcherOptions {
  readonly scope: ServerScope;
  readonly responses: ResponseWriter;
  readonly identified: IdentifiedConnection;
  readonly connection: ConnectionInfo;
  /** See {@link StreamSenderPort.whenWritable}. */
  readonly whenWritable: () => Promise<void> | undefined;
  /** If a request has waited for the scheduler, this receives the errors that {@link Dispatcher.request} throws. */
  readonly onError: (thrown: unknown) => void;
}

interface PendingCall {
  readonly call: IncomingCall;
  readonly fullName: string;
  /** Counts the handler, if it is a method of the application. */
  readonly work: RunningWork | undefined;
}

/** Kind of method that each kind of request expects. */
const METHOD_KIND = {
  call: 'unary',
  open: 'stream',
  gather: 'client-stream',
  converse: 'bidirectional-stream',
  send: 'one-way',
} as const satisfies Record<RequestFrame['kind'], Method['kind']>;

/** Passes the requests of one connection to their handlers, and sends each result as soon as it is ready. */
export class Dispatcher {
  readonly #scope: ServerScope;
  readonly #responses: ResponseWriter;
  readonly #identified: IdentifiedConnection;
  readonly #connection: ConnectionInfo;
  readonly #whenWritable: () => Promise<void> | undefined;
  readonly #deadlines: DeadlineTimer;
  /** Requests that await a response. */
  readonly #calls = new Map<number, PendingCall>();
  readonly #streams = new Map<number, ActiveStream>();
  readonly #requestStreams: IncomingRequestStreams;
  readonly #limiter: ConnectionLimiter;
  readonly #waiting: WaitingRequests;
  readonly #metadataCodec = new MetadataCodec();
  /** Handlers that have not settled, including those of cancelled requests. */
  #callCount = 0;
  #streamCount = 0;
  #work: RunningWork | undefined;

  constructor({ scope, identified, responses, connection, whenWritable, onError }: DispatcherOptions) {
    this.#identified = identified;
    this.#scope = scope;
    this.#responses = responses;
    this.#connection = connection;
    this.#whenWritable = whenWritable;
    this.#limiter = new ConnectionLimiter(scope, connection.id, identified.caller?.account);
    this.#requestStreams = new IncomingRequestStreams(this.#limiter, responses);
    this.#deadlines = new DeadlineTimer(scope.clock, (nowMs) => this.#expire(nowMs));
    this.#waiting = new WaitingRequests({
      scope,
      connectionId: connection.id,
      limiter: this.#limiter,
      start: (frame) => {
        try {
          this.request(frame, true);
        } catch (thrown) {
          onError(thrown);
        }
        this.#maybeIdle();
      },
      refuse: (frame, error) => {
        if (frame.kind !== 'send') responses.refuse(frame.requestId, error);
        this.#maybeIdle();
      },
    });
  }

  get isIdle(): boolean {
    return this.#calls.size === 0 && this.#streams.size === 0 && this.#waiting.size === 0;
  }

  /**
   * Starts a request, or queues it for the scheduler. Only throws MalformedBytes, for a protocol violation.
   *
   * @param hasTurn Whether the scheduler is already running this code, so that the request must not wait again.
   */
  request(frame: RequestFrame, hasTurn: boolean): void {
    const { drain, registry, scheduler } = this.#scope;
    try {
      if (this.#scope.isDraining) throw new DecoraftError('Unavailable', SHUTTING_DOWN);
      const registered = registry.resolve(frame.service, frame.method);
      if (
        drain.stage !== 'everything' &&
        registered.isOfApplication &&
        !drain.accepts(frame, this.#getWork())
      )
        throw new DecoraftError('Unavailable', SHUTTING_DOWN);
      if (hasTurn || registered.bare.scheduling === 'none') this.#start(frame, registered);
      else if (scheduler.mayRunNow(frame.service))
        scheduler.runNow(() => this.#start(frame, registered), frame.service, this.#connection.id);
      else this.#waiting.add(frame);
    } catch (thrown) {
      if (thrown instanceof MalformedBytes) throw thrown;
      if (!(thrown instanceof DecoraftError || thrown instanceof InvalidCall)) throw thrown;
      this.#identified.caller?.account?.spend(REFUSAL_WORK_MS);
      if (frame.kind === 'send') return;
      if (thrown instanceof DecoraftError) this.#responses.refuse(frame.requestId, thrown);
      else this.#responses.fail(frame.requestId, thrown.cause, thrown.message);
    }
  }

  grant(requestId: number, bytes: number): void {
    this.#waiting.endWait(requestId);
    this.#streams.get(requestId)?.stream?.grant(bytes);
  }

  /** Throws MalformedBytes if the request does not expect the item. */
  item(requestId: number, payload: Uint8Array): void {
    this.#waiting.endWait(requestId);
    const reason = this.#requestStreams.item(requestId, payload);
    const open = this.#streams.get(requestId);
    if (open) open.counts.receivedItems += 1;
    if (reason) this.#fail(requestId, reason);
  }

  /** Ends the stream of items that the caller sends. */
  endItems(requestId: number): void {
    this.#waiting.endWait(requestId);
    this.#requestStreams.end(requestId);
  }

  /** Cancels a request. Ignored if the response has already been sent. */
  cancel(requestId: number): void {
    this.#waiting.remove(requestId);
    this.#requestStreams.cancel(requestId);
    this.#drop(requestId, new DecoraftError('Cancelled', 'the caller cancelled'));
  }

  /** Ends the streams of one service, or all streams, and sends `reason` to their callers. */
  stopStreams(reason: DecoraftError, serviceId?: number): void {
    for (const [requestId, stream] of this.#streams) {
      if (serviceId === undefined || stream.serviceId === serviceId) this.#fail(requestId, reason);
    }
  }

  /** Ends the running methods of the application, and sends `reason` to their callers. */
  stopMethods(reason: DecoraftError): void {
    for (const [requestId, { work }] of this.#calls) if (work) this.#fail(requestId, reason);
  }

  /** Ends the streams of a backend's revoked users. The connection stays open for the others. */
  stopRevokedStreams(): void {
    for (const [requestId, { call }] of this.#streams) {
      const revocation = call.pass.isActing && this.#identified.findRevocation(call.pass.caller!);
      if (revocation) this.#fail(requestId, revocation);
    }
  }

  /** Aborts all requests without sending responses, because the connection has ended. */
  stop(reason: DecoraftError): void {
    this.#deadlines.stop();
    this.#requestStreams.clear();
    this.#waiting.removeCalls();
    for (const requestId of [...this.#calls.keys(), ...this.#streams.keys()]) this.#drop(requestId, reason);
  }

  /** Not set in the constructor: a hello may arrive before a client of this process has recorded its socket. */
  #getWork(): RunningWork {
    return (this.#work ??= this.#scope.drain.getWork(this.#connection.remoteAddress));
  }

  #start(frame: RequestFrame, registered: RegisteredMethod): void {
    if (frame.kind === 'call') this.#call(frame, registered);
    else if (frame.kind === 'send') this.#send(frame, registered);
    else this.#open(frame, registered);
  }

  #call(frame: RequestFrame, registered: RegisteredMethod): void {
    const { requestId, payload } = frame;
    const { fullName } = registered;
    const method = this.#selectMethod(registered);
    if (method.kind !== 'unary') throw createWrongKindError('unary', method.kind, fullName);
    checkBelowLimit('calls', this.#calls.size, this.#callCount, this.#identified.limits.maxInFlightCalls);
    const nowMs = this.#scope.clock.monotonicMs();
    const call = this.#createContext(frame, registered, nowMs);
    const release = this.#acquire(registered, call, payload.length, nowMs);
    const responses = this.#getResponses(call);
    let result: Uint8Array | Promise<Uint8Array>;
    try {
      result = this.#callHandler(registered, call, () =>
        call.pass.isActing
          ? this.#runInTurn(requestId, call, () => {
              if (runsApplicationCode(registered)) this.#scope.scheduler.followMicrotasks();
              return method.handle(payload, call);
            })
          : method.handle(payload, call),
      );
    } catch (thrown) {
      release();
      return responses.fail(requestId, thrown, fullName);
    }
    if (result instanceof Uint8Array) {
      release();
      return responses.reply(requestId, result, fullName);
    }
    const work = registered.isOfApplication ? this.#getWork() : undefined;
    if (work) work.count += 1;
    const pending = { call, fullName, work };
    this.#calls.set(requestId, pending);
    this.#callCount += 1;
    this.#deadlines.note(call.deadlineMs);
    if (runsApplicationCode(registered)) {
      // Calls of users skip the service's `AwaitWindow`, because quotas limit them. Otherwise calls that wait
      // for the quota of one user could fill the window, and hold back other callers.
      const hasWindow = !registered.bare.scheduling && !call.pass.account;
      this.#scope.scheduler.followMicrotasks(Promise.resolve(result), hasWindow ? frame.service : undefined);
    }
    // The closures live as long as the handler: they capture the number of bytes, not the payload itself.
    Promise.resolve(result).then(
      (reply) => this.#settle(requestId, pending, release, () => responses.reply(requestId, reply, fullName)),
      (thrown: unknown) =>
        this.#settle(requestId, pending, release, () => responses.fail(requestId, thrown, fullName)),
    );
  }

  #open(frame: RequestFrame, registered: RegisteredMethod): void {
    const { requestId, service } = frame;
    const { fullName } = registered;
    const method = this.#selectMethod(registered);
    if (method.kind === 'unary' || method.kind === 'one-way' || method.kind !== METHOD_KIND[frame.kind]) {
      throw createWrongKindError(METHOD_KIND[frame.kind], method.kind, fullName);
    }
    const { callerWindowBytes, maxStreams } = this.#identified.limits;
    checkBelowLimit('streams', this.#streams.size, this.#streamCount, maxStreams);
    const acceptsItems = method.kind !== 'stream';
    const bytes = frame.payload.length + (acceptsItems ? callerWindowBytes : 0);
    // A client must end its stream of items even after the response. Until then, that stream counts too.
    if (acceptsItems) checkBelowLimit('streams of items', 0, this.#requestStreams.size, maxStreams);
    const nowMs = this.#scope.clock.monotonicMs();
    const call = this.#createContext(frame, registered, nowMs);
    const release = this.#acquire(registered, call, bytes, nowMs);
    const items = acceptsItems
      ? this.#requestStreams.open(requestId, callerWindowBytes, registered.serviceLimiter)
      : undefined;
    // Built-in streams open no subscriptions. A subscription that `admit` opens may serve other subscribers too.
    const scope =
      isBuiltInService(registered.service) || method.subscription
        ? undefined
        : new StreamScope(fullName, (isIdle) => call.pass.setIdle(isIdle));
    const open: ActiveStream = {
      call,
      serviceId: service,
      fullName,
      items,
      counts: registered.streams,
      scope,
    };
    open.counts.started += 1;
    open.counts.open += 1;
    this.#streams.set(requestId, open);
    this.#streamCount += 1;
    this.#deadlines.note(call.deadlineMs);
    void this.#callHandler(registered, call, () =>
      runInStreamScope(scope, () => this.#run(frame, open, method, release)),
    );
    if (runsApplicationCode(registered)) this.#scope.scheduler.followMicrotasks();
  }

  async #run(
    frame: RequestFrame,
    open: ActiveStream,
    method: StreamingMethod,
    release: () => void,
  ): Promise<void> {
    const { requestId } = frame;
    const { call } = open;
    const run = (): Promise<void> =>
      runStream({
        frame,
        open,
        method,
        scheduler: this.#scope.scheduler,
        responses: this.#getResponses(call),
        whenWritable: () => this.#whenReady(call),
        isPending: () => this.#streams.get(requestId) === open,
      });
    // If memory runs out, the node evicts a user by closing its connections. A user who calls through a
    // backend or another node has no connection here, so the eviction must end this stream instead.
    const holder = call.caller === this.#identified.caller ? undefined : call.pass.account?.holder;
    const removeClosable = holder?.addClosable(() => {
      if (this.#streams.get(requestId) === open) this.#fail(requestId, createEvictionError());
    });
    // `#runInTurn` rejects if the request has ended while it waited. Such a request needs no further response.
    await (call.pass.isActing ? this.#runInTurn(requestId, call, run).catch(() => undefined) : run());
    removeClosable?.();
    open.scope?.end();
    open.items?.close();
    if (this.#streams.get(requestId) === open) this.#streams.delete(requestId);
    this.#maybeIdle();
    // A generator that was stopped at a `yield` still runs its `finally` blocks.
    if (open.stream?.closing) await open.stream.closing;
    release();
    this.#streamCount -= 1;
    open.counts.open -= 1;
  }

  /**
   * Starts a request that a backend sends for a user, once the scheduler and that user's quota allow it.
   * Meanwhile, the connection serves the other users. Rejects if the request ends before it starts.
   */
  async #runInTurn<Result>(
    requestId: number,
    call: IncomingCall,
    start: () => Result | Promise<Result>,
  ): Promise<Result> {
    const { clock, scheduler } = this.#scope;
    const { account } = call.pass;
    const untilMs = Math.min(call.deadlineMs, clock.monotonicMs() + MAX_TURN_WAIT_MS);
    const refuse = (refusal: DecoraftError): never => {
      this.#responses.refuse(requestId, refusal);
      this.#drop(requestId, refusal);
      throw refusal;
    };
    const retryAfter = async (ready: Promise<void>): Promise<Result> => {
      await ready;
      call.signal.throwIfAborted();
      const refusal = findWorkRefusal(account, Math.max(0, untilMs - clock.monotonicMs()));
      return refusal ? refuse(refusal) : attempt();
    };
    const attempt = (): Result | Promise<Result> => {
      const isOverdue = scheduler.limitWait(call.remainingMs);
      const takeTurn = (): Result | Promise<Result> => {
        if (!call.isAwaited) {
          call.signal.throwIfAborted();
          // The deadline has passed, but its timer has not fired yet.
          return refuse(createLateStartError());
        }
        const ready = this.#whenReady(call);
        if (ready) return retryAfter(ready);
        return isOverdue() ? refuse(createNoTimeError('this call')) : start();
      };
      return account ? account.runInTurn(takeTurn) : takeTurn();
    };
    return attempt();
  }

  #whenReady({ pass }: IncomingCall): Promise<void> | undefined {
    return this.#whenWritable() ?? (pass.isActing ? pass.account?.whenReady() : undefined);
  }

  #getResponses({ pass }: IncomingCall): ResponseWriter {
    return pass.isActing ? this.#responses.forUser(pass.caller) : this.#responses;
  }

  #send(frame: RequestFrame, registered: RegisteredMethod): void {
    const { method, fullName } = registered;
    if (method.kind !== 'one-way') throw createWrongKindError('one-way', method.kind, fullName);
    const call = this.#createContext(frame, registered);
    try {
      this.#callHandler(registered, call, () => method.handle(frame.payload, call));
    } catch (thrown) {
      // A denied permission is already logged by the access check, with a rate limit.
      if (hasCode(thrown, 'PermissionDenied')) return;
      const message = `the handler of ${fullName} failed: ${getErrorMessage(thrown)}`;
      this.#responses.logger.log('error', message, { err: thrown });
    } finally {
      call.pass.end();
    }
  }

  /**
   * Skips the interceptors if the caller is a node. They have already seen a forwarded call on the first
   * node, and they must not refuse the calls that nodes make themselves.
   */
  #selectMethod({ bare, method }: RegisteredMethod): Method {
    return this.#identified.caller?.node === undefined ? method : bare;
  }

  /** Calls a handler with its context variables: the caller's metadata, and those set by the server's owner. */
  #callHandler<Result>({ readsContext }: RegisteredMethod, call: IncomingCall, handle: () => Result): Result {
    if (!readsContext) return handle();
    const { handlerWrapper } = this.#scope;
    const inside = handlerWrapper ? () => handlerWrapper(handle) : handle;
    // Callers in this process must not leak their context variables into the handler.
    return runWithoutContext(() => CALL_METADATA.run(call.metadata, inside));
  }

  /**
   * Counts a request towards the limits of the server and the service, and returns a function that releases
   * it. Throws if a limit is reached. The release and the throw both call `Pass.end`.
   */
  #acquire(
    { duration, serviceLimiter }: RegisteredMethod,
    { pass }: IncomingCall,
    bytes: number,
    startedMs: number,
  ): () => void {
    const { clock } = this.#scope;
    const { account, caller } = pass;
    const isForwarded = account && caller !== this.#identified.caller;
    // A forwarded request uses the share of its user, not that of the node or backend.
    const limiter = isForwarded
      ? new ConnectionLimiter(this.#scope, this.#connection.id, account)
      : this.#limiter;
    let isCounted = false;
    try {
      serviceLimiter?.acquire(account);
      isCounted = true;
      limiter.acquire(bytes);
    } catch (refusal) {
      if (isCounted) serviceLimiter?.release(startedMs, account);
      pass.end();
      throw refusal;
    }
    return () => {
      duration?.record(clock.monotonicMs() - startedMs);
      serviceLimiter?.release(startedMs, account);
      pass.end();
      limiter.release(bytes);
    };
  }

  #createContext(
    { requestId, metadata, payload, remainingMs }: RequestFrame,
    registered: RegisteredMethod,
    nowMs?: number,
  ): IncomingCall {
    if (this.#calls.has(requestId) || this.#streams.has(requestId) || this.#requestStreams.has(requestId)) {
      throw new MalformedBytes(`request ID ${requestId} is already in use`);
    }
    if (metadata && metadata.length > this.#scope.limits.maxMetadataBytes) {
      throw new DecoraftError(
        'InvalidArgument',
        `the metadata has ${metadata.length} bytes, above the limit of ${this.#scope.limits.maxMetadataBytes}`,
      );
    }
    const tooLarge = registered.serviceLimiter?.checkPayload(payload.length);
    if (tooLarge) throw tooLarge;
    const { clock, scheduler } = this.#scope;
    const deadlineMs = remainingMs === undefined ? Infinity : (nowMs ?? clock.monotonicMs()) + remainingMs;
    const decoded = metadata ? this.#metadataCodec.decode(metadata) : NO_METADATA;
    const pass = this.#identified.begin(decoded);
    if (registered.bare.scheduling !== 'none') scheduler.overruns.recordCall(pass.account?.id);
    if (pass.caller) admit(pass, registered, payload);
    return new IncomingCall(pass, this.#connection, decoded, deadlineMs, this.#scope);
  }

  /** Handles a settled handler. Sends the response only if the request is still pending. */
  #settle(requestId: number, pending: PendingCall, release: () => void, respond: () => void): void {
    this.#callCount -= 1;
    release();
    pending.work?.end();
    if (this.#calls.get(requestId) !== pending) return;
    this.#calls.delete(requestId);
    respond();
    this.#maybeIdle();
  }

  #drop(requestId: number, reason: DecoraftError): void {
    this.#calls.get(requestId)?.call.abort(reason);
    this.#calls.delete(requestId);
    const open = this.#streams.get(requestId);
    this.#streams.delete(requestId);
    open?.call.abort(reason);
    open?.items?.abort(reason);
    open?.stream?.stop();
    open?.scope?.end();
    this.#maybeIdle();
  }

  /** Ends a request with an error that is sent to the caller. */
  #fail(requestId: number, reason: DecoraftError): void {
    const fullName = (this.#calls.get(requestId) ?? this.#streams.get(requestId))?.fullName;
    if (fullName === undefined) return;
    this.#drop(requestId, reason);
    this.#responses.fail(requestId, reason, fullName);
  }

  #expire(nowMs: number): number {
    let nextDeadlineMs = Infinity;
    for (const [requestId, { call, fullName }] of [...this.#calls, ...this.#streams]) {
      const { deadlineMs } = call;
      if (deadlineMs > nowMs) {
        nextDeadlineMs = Math.min(nextDeadlineMs, deadlineMs);
        continue;
      }
      this.#fail(
        requestId,
        new DecoraftError('DeadlineExceeded', `${fullName} did not respond before the deadline`),
      );
    }
    return nextDeadlineMs;
  }

  #maybeIdle(): void {
    if (this.isIdle) this.#scope.onIdle();
  }
}

export class IncomingCall implements CallContext {
  readonly connection: ConnectionInfo;
  readonly metadata: Metadata;
  readonly pass: Pass;
  readonly caller: Caller | undefined;
  /** In monotonic time; Infinity without a deadline. */
  readonly deadlineMs: number;
  readonly server: CallContext['server'];
  #controller: AbortController | undefined;
  #reason: DecoraftError | undefined;

  constructor(
    pass: Pass,
    connection: ConnectionInfo,
    metadata: Metadata,
    deadlineMs: number,
    server: CallContext['server'],
  ) {
    this.pass = pass;
    this.caller = pass.caller;
    this.connection = connection;
    this.metadata = metadata;
    this.deadlineMs = deadlineMs;
    this.server = server;
  }

  get principal(): Principal {
    return this.caller?.principal ?? ANONYMOUS;
  }

  /** Created on first use: most handlers never use it, and it costs more than the rest of a call. */
  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.#reason) this.#controller.abort(this.#reason);
    return this.#controller.signal;
  }

  get isAwaited(): boolean {
    return this.#reason === undefined && this.remainingMs !== 0;
  }

  get remainingMs(): number | undefined {
    if (this.deadlineMs === Infinity) return undefined;
    return Math.max(0, this.deadlineMs - this.server.clock.monotonicMs());
  }

  /** Cancels the call and aborts its signal. */
  abort(reason: DecoraftError): void {
    this.#reason ??= reason;
    this.#controller?.abort(this.#reason);
  }
}

/**
 * Wraps an error from decoding the arguments in `Pass.admit`, so that it is sent like the error of a handler.
 * The client needs its code: after a `SchemaMismatch`, it tries another contract.
 */
class InvalidCall extends Error {}

/**
 * Limits the running requests of one connection, or of all connections of a user, to a share of the server.
 * The running requests of a user also count towards the memory of all users.
 */
export class ConnectionLimiter {
  readonly #limiter: FairLimiter;
  readonly #client: LimiterClientId;
  readonly #options: TryAcquireOptions;
  readonly #holder: Holder | undefined;

  constructor({ limiter, limits }: ServerScope, connection: number, account: Account | undefined) {
    const { maxServerCallBytes, maxServerCalls } = limits;
    this.#limiter = limiter;
    this.#client = account?.id ?? connection;
    this.#holder = account?.holder;
    this.#options = {
      atMost: account && { count: withoutReserve(maxServerCalls), bytes: withoutReserve(maxServerCallBytes) },
    };
  }

  /** Reserves room for a request. Throws `Overloaded` if there is none. */
  acquire(bytes: number): void {
    this.#holder?.acquire(REQUEST_BYTES + bytes);
    if (this.#limiter.tryAcquire(this.#client, bytes, this.#options)) return;
    this.#holder?.release(REQUEST_BYTES + bytes);
    throw new DecoraftError(
      'Overloaded',
      `${this.#limiter.count} requests with ${this.#limiter.bytes} bytes are running on this server, and this connection ` +
        'has used its share; retry later',
    );
  }

  /** Like {@link acquire}, for bytes that have already arrived. Returns false instead of throwing. */
  tryAcquire(bytes: number): boolean {
    if (!this.#limiter.tryAcquire(this.#client, bytes, this.#options)) return false;
    this.#holder?.add(REQUEST_BYTES + bytes);
    return true;
  }

  release(bytes: number): void {
    this.#limiter.release(this.#client, bytes);
    this.#holder?.release(REQUEST_BYTES + bytes);
  }
}

/** Whether a handler or an interceptor of the application may continue after an `await`. */
function runsApplicationCode({ bare, method }: RegisteredMethod): boolean {
  return bare.scheduling === undefined || (bare.scheduling === 'start' && method !== bare);
}

/** Throws `Overloaded` if a connection has too many requests of this kind. */
function checkBelowLimit(kind: string, pending: number, running: number, limit: number): void {
  if (pending < limit && running < limit * RUNNING_PER_PENDING) return;
  throw new DecoraftError(
    'Overloaded',
    `${running} ${kind} are running on this connection, ${pending} of them pending; the limit is ${limit}`,
  );
}

function createEvictionError(): DecoraftError {
  return new DecoraftError(
    'Unavailable',
    'this user holds the most memory of a full node; open fewer streams, and retry',
  );
}

function createWrongKindError(kind: string, actual: string, fullName: string): DecoraftError {
  return new DecoraftError('Unimplemented', `${fullName} is a ${actual} method, but was called as ${kind}`);
}

/** Checks the caller's access to a method. If that or decoding the arguments throws, calls `Pass.end` first. */
function admit(pass: Pass, { fullName, method, service }: RegisteredMethod, payload: Uint8Array): void {
  const readArguments = () => {
    countInput(payload.length, 1);
    try {
      return method.readArguments?.(payload) ?? [payload];
    } catch (cause) {
      throw new InvalidCall(fullName, { cause });
    }
  };
  try {
    const kind = method.subscription ? 'sub' : 'rpc';
    pass.admit(method.access, { kind, target: service, method: method.name }, readArguments);
  } catch (refusal) {
    pass.end();
    throw refusal;
  }
}
