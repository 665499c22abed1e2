import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import {
  afterEventLoopTurn,
  DecoraftError,
  type DurationHistogram,
  FairLimiter,
  type Logger,
  type Principal,
  sleep,
  systemClock,
  ThrottledLogger,
} from '../../base/index.js';
import { getDescriptorLimit } from '../../descriptors/index.js';
import type {
  AcceptedConnection,
  BoundListener,
  Connection,
  ConnectionEvents,
  Dialer,
  Listener,
} from '../connection.js';
import { CloseCode } from '../frames.js';
import { resolveLimits, type RpcLimits } from '../limits.js';
import { MemoryEndpoint } from '../memory-transport.js';
import { Gate, type IdentifiedConnection } from '../security/gate.js';
import { type Account, Accounts } from '../security/quotas.js';
import { Room } from '../security/room.js';
import { ServerSecurity } from '../security/server-security.js';
import type { CertificateLifetime } from '../security/server-tls.js';
import type { Method, Service } from '../service.js';
import { encodeValue } from '../values.js';
import type { Sender } from '../visitors/address.js';
import type { VisitorRoom } from '../visitors/room.js';
import { webSocketDialer } from '../websocket-dialer.js';
import { WorkScheduler } from '../work-scheduler.js';
import { ServerConnection, TOO_MANY_UNSENT } from './connection.js';
import { type ServerScope, SHUTTING_DOWN } from './dispatcher.js';
import type { ApiHandler } from './http-exchange.js';
import { type HttpHandler, type HttpRequest, HttpRoutes } from './http-routes.js';
import { callLocally, type LocalCall } from './local-call.js';
import { type ResolvedServerOptions, resolveServerOptions, type RpcServerOptions } from './options.js';
import { ServiceDrain } from './service-drain.js';
import {
  type ServiceDescription,
  type ServiceOptions,
  ServiceRegistry,
  type StreamCounts,
} from './service-registry.js';
import {
  checkOrigins,
  listenLocally,
  type WebSocketListener,
  webSocketListener,
} from './websocket-listener.js';

/**
 * Calls a handler and returns its result, e.g. to set context variables for it. Called before the request is
 * decoded. Must be synchronous, must not throw by itself, and must call the handler exactly once.
 */
export type HandlerWrapper = <Result>(handle: () => Result) => Result;

/** Writing to thousands of sockets in one turn would delay the heartbeats of a new leader. */
const REPORTS_PER_TURN = 256;
const DEFAULT_DRAIN_MS = 2_000;

/** Measures of a server since its start. */
export interface ServerStatistics {
  /** Empty without TLS. */
  readonly certificates: readonly CertificateLifetime[];
  /** Open connections. */
  readonly connections: number;
  /** Idle or unidentified connections that were closed to make room for others. */
  readonly displacedConnections: number;
  /** Durations of the unary methods that have been called, by `service/method`. */
  readonly durations: ReadonlyMap<string, DurationHistogram>;
  /** The streams and subscriptions of the methods that have had any, by `service/method`. */
  readonly streams: ReadonlyMap<string, Readonly<StreamCounts>>;
  /** Refused and failed requests by error code. Codes after the first 64 count as `_OTHER`. */
  readonly errors: ReadonlyMap<string, number>;
}

/** Handlers may throw any code, and each one becomes a time series. */
const MAX_ERROR_CODES = 64;

/** Leaves a quarter of the file descriptors to storage, outgoing connections and the application. */
function resolveSocketLimits(given: Partial<RpcLimits> | undefined, logger: Logger): RpcLimits {
  const limits = resolveLimits(given);
  const descriptors = getDescriptorLimit();
  const maxConnections = Math.floor(0.75 * descriptors);
  if (limits.maxConnections <= maxConnections) return limits;
  logger.log(
    given?.maxConnections === undefined ? 'info' : 'warn',
    `accepting ${maxConnections} connections instead of ${limits.maxConnections}, because this process may ` +
      `open only ${descriptors} files; raise that limit for more`,
  );
  return { ...limits, maxConnections };
}

/** Serves many services on one port. */
export class RpcServer {
  readonly #options: ResolvedServerOptions;
  readonly #listener: Listener;
  readonly #sockets: WebSocketListener;
  readonly #scope: ServerScope;
  readonly #security: ServerSecurity;
  readonly #registry: ServiceRegistry;
  readonly #routes: HttpRoutes;
  readonly #connections = new Set<ServerConnection>();
  /** `Overloaded` starts at 0, so that a rate includes its first errors. */
  readonly #errors = new Map([['Overloaded', 0]]);
  readonly #drained = Promise.withResolvers<void>();
  #handlerWrapper: HandlerWrapper | undefined;
  #address: string;
  #listening: Promise<BoundListener> | undefined;
  #closing: Promise<void> | undefined;
  #connectionCount = 0;
  #revision = 0;
  /** Whether {@link close} has closed all connections. */
  #hasClosed = false;

  /**
   * Omitted options come from `DECORAFT_SECRET` and `DECORAFT_INSECURE`.
   *
   * @throws DecoraftError `InvalidArgument` for an unknown or invalid option. Unless `insecure` is set, also
   *   for an address beyond loopback without `secret` or own certificates, and with `NODE_ENV=production`
   *   for any address without authentication.
   */
  constructor(given: RpcServerOptions) {
    const options = resolveServerOptions(given);
    const { address, insecure, logger, origins = [], clock = systemClock } = options;
    this.#options = options;
    const limits = options.listener
      ? resolveLimits(options.limits)
      : resolveSocketLimits(options.limits, logger);
    this.#security = new ServerSecurity(options, limits, clock, logger);
    const { authenticator, refusals, tls } = this.#security;
    const { interceptors = [], shortcut = true } = options;
    checkOrigins(origins);
    this.#registry = new ServiceRegistry(interceptors, clock);
    this.#address = address;
    this.#routes = new HttpRoutes(new ThrottledLogger(logger, clock));
    const workClock = clock === systemClock ? { ...clock, cpuMs: readCpuMs } : clock;
    const scheduler = new WorkScheduler(clock, options.soon ?? afterEventLoopTurn);
    const accounts = new Accounts(
      options.quotas,
      workClock,
      new ThrottledLogger(logger, clock),
      scheduler,
      limits,
    );
    const gate = new Gate(authenticator, accounts, limits, clock);
    this.#sockets = webSocketListener({
      origins,
      logger,
      routes: this.#routes,
      seats: gate.seats,
      tls,
      refusals,
      requiresTls: tls !== undefined && !insecure,
      authenticates: authenticator !== undefined,
      insecure,
      onConnection: () => scheduler.recordConnection(),
    });
    this.#listener = options.listener ?? (shortcut ? listenLocally(this.#sockets) : this.#sockets);
    const isDraining = () => this.#closing !== undefined;
    const handlerWrapper = () => this.#handlerWrapper;
    this.#scope = {
      registry: this.#registry,
      gate,
      failureLogger: new ThrottledLogger(logger, clock),
      limits,
      limiter: new FairLimiter({
        maxCount: limits.maxServerCalls,
        maxBytes: limits.maxServerCallBytes,
        maxClientCount: limits.maxServerCalls,
        maxClientBytes: limits.maxInFlightBytes,
      }),
      unsent: new Room({
        limit: limits.maxServerBufferedBytes,
        quota: 'keptBytes',
        refusal: TOO_MANY_UNSENT,
      }),
      scheduler,
      clock,
      logger,
      memberChanges: 0,
      drain: new ServiceDrain(),
      get isDraining() {
        return isDraining();
      },
      get handlerWrapper() {
        return handlerWrapper();
      },
      onIdle: () => this.#maybeDrained(),
      countError: (code) => this.#countError(code),
    };
  }

  /** The actual address once the server listens; before, the one from the options. */
  get address(): string {
    return this.#address;
  }

  /**
   * The time at which the first of this server's certificates expires, in milliseconds since 1970;
   * `undefined` without TLS.
   */
  get certificateExpiresAtMs(): number | undefined {
    return this.#security.tls?.expiresAtMs;
  }

  /**
   * Issues new certificates and reads the files of `tls` now. The server also does so by itself when needed.
   *
   * @throws DecoraftError `InvalidArgument` for unusable files. The previous ones stay in use.
   */
  async renewCertificates(): Promise<void> {
    await this.#security.tls?.refresh(true);
  }

  /** Returns the result of the option `isRevoked`; false if there is none, or if it throws. */
  isRevoked(principal: Principal): boolean {
    return this.#security.authenticator?.isRevoked(principal) === true;
  }

  /** @internal Adds or replaces a group's check, which works like the option `isRevoked`. */
  setRevocations(group: string, isRevoked: NonNullable<RpcServer['options']['isRevoked']>): void {
    this.#security.authenticator?.revocations.set(group, isRevoked);
  }

  /** Returns the usage of a principal on this server; `undefined` if it has no quotas. Do not keep it. */
  getAccount(principal: Principal): Account | undefined {
    return this.#scope.gate.accounts.get(principal);
  }

  /**
   * Returns a dialer that identifies itself as a node, with this server's secret or certificate.
   *
   * @throws DecoraftError `InvalidArgument` if the server has `auth` or `tls`, but neither `secret` nor
   *   `tls.ca`.
   */
  dialAsNode(node: string, transport: Dialer = webSocketDialer()): Dialer {
    return this.#security.dialAsNode(node, transport);
  }

  /**
   * Hides a name from strangers. The result is equal on all servers with the same secret.
   *
   * @internal
   */
  toPseudonym(name: string): string {
    return this.#security.toPseudonym(name);
  }

  /**
   * For the groups and services on this server. Includes the secret.
   *
   * @internal
   */
  get options(): ResolvedServerOptions {
    return this.#options;
  }

  /** @internal */
  get scheduler(): WorkScheduler {
    return this.#scope.scheduler;
  }

  /** @internal */
  get visitors(): VisitorRoom {
    return this.#scope.gate.accounts.visitors;
  }

  /** The bytes that all users and visitors make this server hold, by its own count. @internal */
  get userBytes(): number {
    return this.#scope.gate.accounts.memory.total;
  }

  /**
   * Returns the address whose quotas a sender without credentials uses; `undefined` without the option `visitors`.
   *
   * @internal
   */
  findVisitorAddress(sender: Sender): string | undefined {
    return this.#security.authenticator?.findVisitorAddress(sender);
  }

  get limits(): RpcLimits {
    return this.#scope.limits;
  }

  /**
   * Registers a service, before or after {@link listen}. The same service may be registered under several
   * names.
   *
   * @param name Used by callers. Its stable hash is sent on the wire.
   * @param options ID, limits and interceptors of this service.
   * @throws DecoraftError `InvalidArgument` if the name, its ID or two methods of the service collide, if the
   *   ID is reserved, and for an invalid limit or interceptor.
   */
  register(name: string, service: Service, options: ServiceOptions = {}): void {
    this.#registry.register(name, service, options);
    this.#revision += 1;
  }

  /**
   * Changes whenever {@link services} do.
   *
   * @internal
   */
  get revision(): number {
    return this.#revision;
  }

  /**
   * Passes all HTTP requests below a path to a handler, on connections that stay open.
   *
   * @internal
   */
  serveApi(path: string, handle: ApiHandler): void {
    this.#routes.api = { prefix: `${path}/`, handle };
  }

  /**
   * Accepts a connection in memory for a client of another protocol. It must authenticate like any other.
   *
   * @internal
   */
  connect(
    client: Pick<AcceptedConnection, 'certificate' | 'forwardedFor' | 'remoteAddress'>,
    events: ConnectionEvents,
  ): { readonly connection: Connection; readonly getIdentified: () => IdentifiedConnection | undefined } {
    let accepted: ServerConnection;
    const endpoint = new MemoryEndpoint((inner) => (accepted = this.#accept(Object.assign(inner, client))));
    return { connection: endpoint.connect(events), getIdentified: () => accepted.identified };
  }

  /**
   * Serves plain HTTP `GET` requests for a path on the same port, unless the server has a custom `listener`.
   * Interceptors do not apply: the handler decides who may read.
   *
   * @throws DecoraftError `InvalidArgument` if the path does not start with `/` or already has a handler.
   */
  route(path: string, handler: HttpHandler): void {
    this.#routes.add(path, handler);
  }

  /**
   * Lets pages from this server's own origin connect, in addition to `origins`.
   *
   * @param accepts Receives the request for the WebSocket. Without TLS, it must check the `Host` header
   *   against DNS rebinding. Must not throw.
   */
  acceptOwnPages(accepts: (request: HttpRequest) => boolean): void {
    this.#routes.acceptsOwnPage = accepts;
  }

  /**
   * Takes a WebSocket from another HTTP server of this process, so that a page needs only one port.
   *
   * This server checks the origin and the token, as on its own port. But it does not require TLS, and ignores the
   * certificate of the client. A server without authentication only takes sockets from its own computer. The response
   * is 503 before {@link listen}, after {@link close}, and with a custom `listener`.
   *
   * @example
   * ```ts
   * // Some clients offer an upgrade to HTTP/2 with ordinary requests.
   * const webServer = createServer(
   *   { shouldUpgradeCallback: ({ headers }) => headers.upgrade?.toLowerCase() === 'websocket' },
   *   app,
   * );
   * webServer.on('upgrade', (request, socket, head) => node.server.upgrade(request, socket, head));
   * ```
   */
  upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    this.#sockets.handOver({ request, socket, head });
  }

  /** Whether clients need a token or a certificate. */
  get authenticates(): boolean {
    return this.#security.authenticator !== undefined;
  }

  /** Registered services in the order of registration, for reflection. */
  services(): readonly ServiceDescription[] {
    return this.#registry.list();
  }

  /** Returns the current measures, for metrics. */
  statistics(): ServerStatistics {
    return {
      certificates: this.#security.tls?.lifetimes ?? [],
      connections: this.#connections.size,
      displacedConnections: this.#scope.gate.seats.displacedCount + (this.#security.tls?.displacedCount ?? 0),
      ...this.#registry.measure(),
      errors: this.#errors,
    };
  }

  /** Removes a service at once: its streams end with `Unavailable`, running calls finish. */
  unregister(name: string): void {
    const id = this.#registry.unregister(name);
    if (id === undefined) return;
    this.#revision += 1;
    const reason = new DecoraftError('Unavailable', 'the service is no longer registered');
    for (const connection of this.#connections) connection.stopStreams(reason, id);
  }

  /** The running methods of the application's services. @internal */
  get drain(): ServiceDrain {
    return this.#scope.drain;
  }

  /** Ends the streams and subscriptions of the application's services, and refuses new ones. @internal */
  endServiceStreams(): void {
    this.drain.acceptOnly('methods');
    const reason = new DecoraftError('Unavailable', SHUTTING_DOWN);
    for (const id of this.#registry.listApplicationIds()) {
      for (const connection of this.#connections) connection.stopStreams(reason, id);
    }
  }

  /** Fails the running calls of the application's services, and refuses new ones. @internal */
  cancelMethods(): void {
    this.drain.acceptOnly('nothing');
    const message = 'the server has shut down before the method ended; raise its shutdownTimeoutMs';
    const reason = new DecoraftError('Unavailable', message);
    for (const connection of this.#connections) connection.stopMethods(reason);
  }

  /**
   * Wraps all handlers and their interceptors, inside the wrappers added before. For setting context
   * variables.
   */
  wrapHandlers(wrapper: HandlerWrapper): void {
    const outer = this.#handlerWrapper;
    this.#handlerWrapper = outer ? (handle) => outer(() => wrapper(handle)) : wrapper;
  }

  /** @throws DecoraftError `Unavailable` if the address cannot be used or the server is closed. */
  async listen(): Promise<void> {
    if (this.#closing) throw new DecoraftError('Unavailable', 'this server is closed');
    this.#listening ??= this.#listen();
    try {
      ({ address: this.#address } = await this.#listening);
    } catch (error) {
      this.#listening = undefined;
      throw error;
    }
  }

  /**
   * Notifies all clients that a peer has gone silent, so that they check their connections. Never rejects.
   *
   * @param responsive The addresses of the peers that need no check.
   * @internal
   */
  async reportSilence(responsive: readonly string[]): Promise<void> {
    const payload = encodeValue(responsive);
    let count = 0;
    for (const connection of this.#connections) {
      connection.reportSilence(payload);
      count += 1;
      if (count % REPORTS_PER_TURN === 0) await sleep(this.#scope.clock, 1);
    }
  }

  /**
   * Makes the clients of users fetch the members of their groups, after their next pulse.
   *
   * @internal
   */
  reportMemberChange(): void {
    this.#scope.memberChanges += 1;
  }

  /**
   * Adds bytes to the hello of each new connection, from which a client learns the parts of split groups.
   *
   * @param getRoutes Must be fast, and must not throw.
   * @internal
   */
  setRoutes(getRoutes: () => Uint8Array | undefined): void {
    this.#scope.getRoutes = getRoutes;
  }

  /** @internal */
  callLocally(call: LocalCall): Promise<Uint8Array> {
    return callLocally(this.#scope, call);
  }

  /** @internal */
  findUnaryMethod(service: string, method: string): Method | undefined {
    return this.#registry.findUnaryMethod(service, method);
  }

  /** @internal */
  getMaxConcurrentCalls(service: string): number {
    return this.#registry.getMaxConcurrentCalls(service);
  }

  async #listen(): Promise<BoundListener> {
    if (this.#security.tls) await this.#security.tls.refresh();
    const bound = await this.#listener.listen(
      this.#address,
      (connection) => this.#accept(connection),
      this.#scope.limits,
    );
    this.#security.start(() => {
      for (const connection of this.#connections) connection.review();
      this.#scope.gate.accounts.removeIdle();
    });
    return bound;
  }

  /**
   * Closes gracefully: refuses new connections and requests with `Unavailable`, ends streams, waits for
   * running calls, then closes all connections.
   *
   * @param options `drainMs` is the time that running calls have before they are aborted. Default: 2,000.
   */
  close(options: { readonly drainMs?: number | undefined } = {}): Promise<void> {
    return (this.#closing ??= this.#close(options.drainMs ?? DEFAULT_DRAIN_MS));
  }

  async #close(drainMs: number): Promise<void> {
    // Continues after `#closing` is set.
    await Promise.resolve();
    const listening = await this.#listening?.catch(() => undefined);
    const stopped = listening?.close();
    for (const connection of this.#connections) connection.drain();
    const timer = this.#scope.clock.after(drainMs, this.#drained.resolve);
    this.#maybeDrained();
    await this.#drained.promise;
    timer.cancel();
    this.#hasClosed = true;
    this.#security.stop();
    for (const connection of this.#connections) connection.end(CloseCode.goingAway, 'the server has closed');
    await stopped;
  }

  #accept(connection: AcceptedConnection): ServerConnection {
    const id = ++this.#connectionCount;
    const accepted = new ServerConnection(this.#scope, connection, id, () =>
      this.#connections.delete(accepted),
    );
    this.#connections.add(accepted);
    // The connection was being accepted when the listener closed.
    if (this.#hasClosed) accepted.end(CloseCode.goingAway, 'the server has closed');
    return accepted;
  }

  #countError(code: string): void {
    const key = this.#errors.has(code) || this.#errors.size < MAX_ERROR_CODES ? code : '_OTHER';
    this.#errors.set(key, (this.#errors.get(key) ?? 0) + 1);
  }

  #maybeDrained(): void {
    if (!this.#closing) return;
    for (const connection of this.#connections) if (!connection.isIdle) return;
    this.#drained.resolve();
  }
}

function readCpuMs(): number {
  const { system, user } = process.cpuUsage();
  return (system + user) / 1_000;
}
