import {
  type Clock,
  createSafeLogger,
  createWorkers,
  copyData,
  DecoraftError,
  describeUnfinished,
  emitSafely,
  EventEmitter,
  getErrorMessage,
  type Logger,
  markCopy,
  noopLogger,
  onAbort,
  type PendingWait,
  PendingWaits,
  type Principal,
  type Random,
  rejectOnAbort,
  runAsHolders,
  runDisposer,
  runOutsideHolders,
  SHUTDOWN_TIMEOUT_MS,
  ThrottledLogger,
  type Timer,
  type Wait,
  type Workers,
} from '../base/index.js';
import { DEFAULT_GROUP, groupServiceName } from '../protocol/index.js';
import { type ChannelPool, serviceId } from '../rpc/index.js';
import { AskedOwner } from './asked-owner.js';
import { CallStarter, createRequest, type StartCall, withArguments } from './call-starter.js';
import { type ClusterInfo, toClusterInfo } from './cluster-info.js';
import { ClusterNode } from './cluster-node.js';
import type { InFlightLimits } from './commands/in-flight-window.js';
import type { SessionExpired } from './commands/session.js';
import { CallTracker, settleWith } from './connection/call-tracker.js';
import {
  ConnectionMonitor,
  type ConnectionStatus,
  type StatusChange,
} from './connection/connection-status.js';
import { KnownContracts } from './connection/contracts.js';
import type { MachineCall } from './connection/group-call.js';
import type { Interceptor } from './connection/interceptors.js';
import { LastSeenIndex } from './connection/last-seen-index.js';
import type { Login } from './connection/login.js';
import { MemberRefresher, NodeRouter } from './connection/nodes.js';
import { type CallOptions, checkCallOptions, encodeUser, isSignal } from './connection/options.js';
import { createReset, type Reset } from './connection/reset.js';
import type { RetryPorts } from './connection/retry.js';
import { createPin } from './connection/pin.js';
import { withStreamSignal } from './connection/stream-signal.js';
import { Epoch, type EpochOptions } from './epoch.js';
import type { Unsubscribe, WatchedEvents } from './events/callbacks.js';
import { ClientSubscription, endOnAbort, type Subscription } from './events/subscription.js';
import { type Fence, Fences, getOuterHolders } from './fences.js';
import type { GroupClient } from './group-client.js';
import { GroupConnections } from './group-connections.js';
import { listenTo } from './listen.js';
import { LiveCache } from './reads/live-cache.js';
import { LiveHandle, type LiveQuery, type LiveSink, type RunningQuery } from './reads/live-query.js';
import { type Declaration, type Declared, Restorer } from './restorer.js';
import { ServiceCalls, type ServiceName, type ServiceTarget } from './service-calls.js';
import { type RemoteService, remoteService } from './service-client.js';
import { UserEpochs } from './user-epochs.js';

/** Events of a connection: `cluster.on('statusChanged', …)`. */
export interface ClusterEvents {
  /** See `ConnectionStatus`. */
  statusChanged: (change: StatusChange) => void;
  /**
   * The cluster has expired this client's session because the client was disconnected for too long, or a
   * `reset` has ended the session. The client opens a new one when it needs one. The end of a brief session, which
   * holds nothing, has no event.
   */
  sessionExpired: (event: SessionExpired) => void;
  /** The user or the cluster has changed. Drop the results that you have kept. */
  reset: (reset: Reset) => void;
  /** The leader has changed. `previous` is the last known leader's address, if any. */
  leaderChanged: (change: { readonly address: string; readonly previous: string | undefined }) => void;
}

const REPORT_WAITS_MS = 1_000;

/** Prints the warnings of a connection that has no logger. */
const CONSOLE_LOGGER: Logger = {
  // oxlint-disable-next-line no-console -- Without a logger, the failure would be invisible.
  log: (_level, message) => console.warn('%s', message),
};

export interface ClusterParts {
  readonly addresses: readonly string[];
  readonly pool: ChannelPool;
  /**
   * Opens the channels of `pool`, if the client has a token.
   *
   * @internal
   */
  readonly login?: Login | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly group?: string | undefined;
  readonly sessionTimeoutMs: number;
  readonly reservedSession?: boolean;
  /** See `CommandExecutorOptions`. */
  readonly startsBrief?: boolean;
  readonly window: InFlightLimits;
  readonly readToken?: string | undefined;
  readonly interceptors: readonly Interceptor[];
  /** Whether to stay connected to all members, so a fail-over needs no TLS handshake or authentication. */
  readonly keepsStandbys: boolean;
  /** Replaces closing the pool: connections from {@link Cluster.group} share the pool of the first one. */
  readonly onClosed?: () => void;
  /** The workers of the first connection. Its drain waits for the jobs of all groups, then refuses calls. */
  readonly parentWorkers?: Workers;
  /**
   * The fences of the first connection. After the loss of a lock, its holder's commands fail in all groups.
   *
   * @internal
   */
  readonly parentFences?: Fences;
}

/**
 * A connection to a cluster, created by `connect` and used by generated clients. Emits {@link ClusterEvents};
 * an error thrown by a listener surfaces as an uncaught exception.
 */
export class Cluster extends EventEmitter<ClusterEvents> implements ServiceTarget {
  static {
    markCopy(this.prototype);
  }

  /** The name of the connected Raft group. */
  readonly groupName: string;
  /** Untyped calls to services; generated service clients use it. */
  readonly services: ServiceCalls;
  /** The `logger` of `connect`, for libraries that build on this connection. */
  readonly logger: Logger | undefined;
  /** Work that {@link drain} and SIGTERM stop and wait for. Queue and cron workers register here. */
  readonly workers: Workers;
  /** @internal */
  readonly ports: RetryPorts;
  readonly #closePool: () => void;
  readonly #groups: GroupConnections<Cluster>;
  readonly #nodes: NodeRouter;
  #keepsStandbys: boolean;
  readonly #login: Login | undefined;
  readonly #epochOptions: Omit<EpochOptions, 'seen'>;
  #epoch: Epoch;
  /** Aborts when the user or the cluster changes, but not at a logout alone. See {@link pin}. */
  #identity = new AbortController();
  readonly #users: UserEpochs;
  readonly #memberRefresher: MemberRefresher;
  readonly #starter: CallStarter;
  readonly #calls: CallTracker;
  readonly #waits: PendingWaits;
  readonly #restorer: Restorer;
  readonly #fences: Fences;
  readonly #fencedMachines = new Set<string>();
  readonly #warnings: Logger;
  readonly #monitor: ConnectionMonitor;
  readonly #closing = new AbortController();
  readonly #live = new LiveCache(this.#closing.signal);
  /** The session that the last reset has ended. */
  #endedSession: SessionExpired | undefined;
  #waitsTimer: Timer | undefined;
  #draining: Promise<void> | undefined;
  #closed: Promise<void> | undefined;

  constructor(parts: ClusterParts) {
    super();
    const { addresses, clock, group = DEFAULT_GROUP, interceptors, pool, random, readToken } = parts;
    const logger = createSafeLogger(parts.logger);
    this.#closePool = parts.onClosed ?? (() => pool.close());
    this.#groups = new GroupConnections((name) => {
      const shared = { ...parts, parentWorkers: this.workers, parentFences: this.#fences };
      // A read token is valid for one group only, so it is not passed on.
      return new Cluster({
        ...shared,
        group: name,
        onClosed: () => this.#groups.remove(name),
        readToken: undefined,
      });
    });
    const service = serviceId(groupServiceName(group));
    const ports = (this.ports = { clock, random, closed: this.#closing.signal });
    this.groupName = group;
    this.#keepsStandbys = parts.keepsStandbys;
    this.logger = logger === noopLogger ? undefined : logger;
    this.workers = createWorkers(clock, parts.parentWorkers);
    this.#calls = new CallTracker(clock);
    this.#waits = new PendingWaits(clock, logger);
    this.#warnings = new ThrottledLogger(this.logger ?? createSafeLogger(CONSOLE_LOGGER), clock);
    this.#restorer = new Restorer({
      clock,
      random,
      runAsUser: (attempt) => this.pin().run(attempt),
      warn: (message, error) => this.warn(message, error),
    });
    this.#fences = parts.parentFences ?? new Fences(clock);
    onAbort(
      this.#closing.signal,
      this.#fences.addSessionCheck(() => this.root.events.checkSessionTime()),
    );
    this.#nodes = new NodeRouter(addresses, pool, clock, (address, previous) =>
      emitSafely(() => this.emit('leaderChanged', { address, previous })),
    );
    const contracts = new KnownContracts();
    this.services = new ServiceCalls({
      cluster: this,
      nodes: this.#nodes,
      clock,
      random,
      contracts,
      run: (request, start) => this.#starter.run(request, this.#starter.addFences(start), true),
      closed: this.#closing.signal,
    });
    this.#epochOptions = {
      ...parts,
      logger,
      nodes: this.#nodes,
      service,
      ports,
      contracts,
      onExpired: (event) => emitSafely(() => this.emit('sessionExpired', event)),
      fences: this.#fences,
      fencedMachines: this.#fencedMachines,
      isWaiting: () => this.waiting.length > 0,
      onNewCluster: (cluster) => this.#switchCluster(cluster),
    };
    this.#epoch = new Epoch({ ...this.#epochOptions, seen: new LastSeenIndex(service, readToken) });
    this.#users = new UserEpochs(clock, (user) => this.#createUserEpoch(user));
    this.#login = parts.login;
    this.#starter = new CallStarter({
      calls: this.#calls,
      interceptors,
      fences: this.#fences,
      users: this.#users,
      pool,
      login: parts.login,
      closed: ports.closed,
      getEpoch: () => this.#epoch,
    });
    if (parts.login) this.#followLogin(parts.login);
    const refresh = (address?: string) => this.#info(address, {});
    const hasSeenGroup = () => this.clusterId !== 0;
    this.#memberRefresher = new MemberRefresher({ clock, random, nodes: this.#nodes, refresh, hasSeenGroup });
    this.#memberRefresher.start();
    this.#nodes.onSpread = () => {
      // Service calls rotate over the connected members, so connect to all members.
      this.#keepsStandbys = true;
      // Query one fixed address. Otherwise the call keeps retrying on a server that hosts no group.
      this.#info(this.#nodes.connectedAddresses[0], {}).catch(() => this.#memberRefresher.invalidate());
    };
    this.#followPool(pool);
    this.#monitor = new ConnectionMonitor({
      clock,
      pool,
      nodes: this.#nodes,
      closed: this.#closing.signal,
      login: parts.login,
      onChange: (change) => this.#handleStatusChange(change),
    });
    this.#waits.watch(() => this.#pendingWaits());
    this.#reportWaits(clock);
  }

  /** @internal */
  get root(): GroupClient {
    return this.#epoch.root;
  }

  /**
   * Identifies the cluster that has sent the latest responses; 0 before the first.
   *
   * @internal
   */
  get clusterId(): number {
    return this.#epoch.seen.cluster;
  }

  /**
   * Waits of this client, the oldest first: for a connection, responses to calls, a leader that delivers
   * events. Waits longer than 5 s are logged with the `logger` of `connect`.
   */
  get waiting(): readonly PendingWait[] {
    return this.#waits.list();
  }

  /**
   * Lists `work` in {@link waiting} until it settles, and logs it like any other wait.
   *
   * @param what Completes "waiting for …": `lock printer`.
   */
  trackWait<Result>(what: string, work: Promise<Result>): Promise<Result> {
    return this.#waits.during(what, work);
  }

  /** The current status of the connection. Each change emits `statusChanged`. */
  get status(): ConnectionStatus {
    return this.#monitor.status.current;
  }

  /**
   * Yields the current status and every later one, and ends after `closed`. A loop that lags by more than 64
   * changes misses the oldest.
   *
   * @param options When `signal` aborts, the loop throws its reason.
   */
  statusChanges(options: { readonly signal?: AbortSignal } = {}): AsyncIterable<ConnectionStatus> {
    return this.#monitor.status.changes(options.signal);
  }

  /**
   * Returns the leader, the members and the log indexes, as seen by one node.
   *
   * @param address The node to query; by default any connected one.
   * @param options `timeoutMs`, `signal` and `metadata`.
   * @throws DecoraftError `Unavailable` or `DeadlineExceeded` if no node responds in time, `InvalidArgument`
   *   for an invalid address.
   */
  info(address?: string, options: CallOptions = {}): Promise<ClusterInfo> {
    return this.#starter.runOwn(options, () => this.#info(address, options));
  }

  /**
   * Returns a read token. With it, the live queries and `session` queries of a client in any process see at least
   * what this client has seen so far. Tokens never expire and contain no secrets.
   */
  readToken(): string {
    return this.#epoch.seen.token();
  }

  /**
   * Makes all later queries of this client, except `local` ones, see at least what the token's client has
   * seen.
   *
   * @throws DecoraftError `InvalidArgument` for an invalid token, `ClusterMismatch` for a token from another
   *   group or cluster. If the mismatch is detected only later, calls reject with `ClusterMismatch`. They
   *   also do if the token refers to entries that the cluster never had or has lost in a restore.
   */
  observeToken(token: string): void {
    this.#epoch.seen.observe(token);
  }

  /**
   * Returns a connection to another Raft group on the same servers, over the same sockets. Repeated calls
   * return the same connection until it is closed. It has its own session, read token and events. Closing
   * this connection also closes the other one, but not the reverse.
   *
   * @throws DecoraftError `InvalidArgument` for an invalid group name, `Cancelled` if this connection is
   *   closed.
   */
  group(name: string): Cluster {
    return name === this.groupName ? this : this.#groups.to(name);
  }

  /**
   * Returns an untyped client of a service, which calls any connected node.
   *
   * @param name The name under which the service is registered, with its ID if it has a custom one.
   */
  service(name: ServiceName): RemoteService {
    return remoteService(this, name);
  }

  /**
   * Returns one node or plain server, to call its own instances of the services. Pass it to the generated
   * `createAppClient`. Its socket opens at the first call, with the credentials of this connection.
   *
   * With a function, such as `() => directory.locate(document)`, the node follows the owner of a key. It calls the function before the
   * first call, and remembers the answer, so keep the node. It calls it again, with backoff, if the server is lost, is silent
   * for 2 s, ends a subscription, or says that it is not the owner. Callbacks then subscribe at the new owner, and
   * report a gap. A call that has not run is repeated there until its `timeoutMs`, in any order. A permanent error of
   * the function, such as `PermissionDenied`, fails the calls that wait for it.
   *
   * @param address Its address, or a function that returns it. It need not be one of those passed to `connect`.
   */
  node(address: string | (() => Promise<string> | string)): ClusterNode {
    if (typeof address !== 'function') return new ClusterNode(this, { getAddress: () => address });
    return new ClusterNode(this, new AskedOwner(address, { ...this.ports, nodes: this.#nodes }));
  }

  /** Runs a command. Generated clients call this with types. */
  command(call: MachineCall, options: CallOptions = {}): Promise<unknown> {
    const start: StartCall = (request, resolvers, { root }) =>
      root.command(withArguments(call, request), request.options, resolvers);
    return this.#starter.run(createRequest('command', call, options), this.#starter.addFences(start));
  }

  /** Runs a query. Generated clients call this with types. */
  query(call: MachineCall, options: CallOptions = {}): Promise<unknown> {
    return this.#starter.run(createRequest('query', call, options), (request, resolvers, { root }) =>
      root.query(withArguments(call, request), request.options, resolvers),
    );
  }

  /** Returns a query whose result stays up to date. Generated clients call this with types. */
  live(call: MachineCall, options: CallOptions = {}): LiveQuery<unknown> {
    checkCallOptions(options);
    const { seen } = this.#epoch;
    // Copy `actAs`: the query may start later, when the caller has changed that object.
    if (options.actAs) options = { ...options, actAs: JSON.parse(encodeUser(options)!) as Principal };
    const store = this.#live.get(call, options, (own, start) =>
      this.#starter.run(createRequest('live', own, options), (request, resolvers, epoch) => {
        // Drop the read token if the query restarts in another cluster, where its log index means nothing.
        const { readToken: _readToken, ...withoutToken } = request.options;
        const given = epoch.seen === seen ? request.options : withoutToken;
        resolvers.resolve(start((sink) => this.#watch(epoch, sink, withArguments(own, request), given)));
      }),
    );
    return new LiveHandle(store);
  }

  /** Subscribes to an event and returns an async iterable. Generated clients call this with types. */
  subscribe(call: MachineCall, options: CallOptions = {}): Subscription<unknown> {
    return this.#subscribe(call, withStreamSignal(options));
  }

  /** Subscribes to an event with a callback. Generated clients call this with types. */
  listen(call: MachineCall, options: CallOptions, listener: (value: unknown) => void): Promise<Unsubscribe> {
    const what = `${call.machine}.${call.name}`;
    // Copy the arguments: a later session subscribes again, when the caller may have changed them.
    const own = { ...call, args: copyData(call.args) };
    const subscribe = (more: CallOptions) => this.#subscribe(own, { ...options, ...more });
    return this.listenTo({ what, signal: options.signal, subscribe }, listener);
  }

  /**
   * For libraries whose subscriptions take several steps: calls `listener` with their events, and subscribes again
   * when the cluster has lost the subscription, as the callbacks of generated clients do.
   *
   * @throws DecoraftError `InvalidArgument` unless `listener` is a function; the errors of the first subscription.
   */
  listenTo<Event>(events: WatchedEvents<Event>, listener: (event: Event) => unknown): Promise<Unsubscribe> {
    return listenTo(this, events, listener);
  }

  /**
   * Calls the `token` function of `connect` now. Call this as soon as the user has logged in or out. If the
   * function throws or has no token, the status becomes `unauthenticated`. That status, or a token of
   * another user, causes a `reset` of the connections to all groups. A new token of the same user does not.
   * With `allowVisitor`, a client without a token stays connected as a visitor, which counts as another user.
   *
   * Calls that are made meanwhile wait, and then run as the new user. They reject with `Cancelled` if this
   * method is called again before that.
   *
   * @returns Resolves when a node has accepted the token, or the status is `unauthenticated`.
   * @throws DecoraftError `Unavailable` if no node responds within 10 s; the client keeps trying.
   *   `InvalidArgument` for a connection without a `token`, `Cancelled` for a closed one.
   */
  async refreshToken(): Promise<void> {
    if (this.#closed) throw new DecoraftError('Cancelled', 'the connection to the cluster is closed');
    if (!this.#login)
      throw new DecoraftError(
        'InvalidArgument',
        'refreshToken: this connection has no token; pass `token` to connect',
      );
    await this.#login.refresh();
  }

  /**
   * Ties a task of several calls to the current user and cluster; during {@link refreshToken}, to the new
   * user. Use it so that a later call cannot send a result as another user, or send a receipt or an ID to
   * another cluster, where it may name something else.
   */
  pin(): {
    /**
     * Aborts with the error of the reset `userChanged` or `clusterChanged`. A logout alone does not abort it. If
     * `refreshToken()` may be running, read it only once `run` has started a call.
     */
    readonly signal: AbortSignal;
    /**
     * Waits for a running `refreshToken()`, and then runs `call`, which must make its call before any `await`.
     *
     * @throws The reason of `signal` if that has aborted, or the error of `refreshToken()`. `call` has not run.
     */
    run<Result>(call: () => Promise<Result>): Promise<Result>;
  } {
    return createPin(this.#login, () => this.#identity.signal);
  }

  /**
   * For libraries: keeps a registration for longer than a session. Call this once it is registered, and report each
   * loss with `restore`. The connection then registers it again, with backoff and only for the same user.
   */
  declare(declaration: Declaration): Declared {
    return this.#restorer.declare(declaration);
  }

  /**
   * For libraries that grant something exclusive, such as a lock. Once the fence is raised, the holder's commands and
   * calls of services reject with `SessionExpired` and `data.lost`.
   *
   * @param what Names the resource in that error: `lock printer`.
   * @param resource Equal for all grants of this resource, and for no others.
   */
  createFence(what: string, resource: string): Fence {
    return this.#fences.create(what, resource);
  }

  /**
   * For libraries that call {@link createFence} for each grant of a machine. Without such a grant, the earlier commands
   * of that machine then do not count as holding anything, so the first command after a freeze need not fail.
   */
  relyOnFences(machine: string): void {
    this.#fencedMachines.add(machine);
  }

  /**
   * Runs `start`, and all that it awaits or starts, outside of any lock, permit or leadership that the caller
   * holds. Use it for work that must continue after the caller has lost these, such as a shared loop.
   *
   * @param resource For libraries: only leaves the fences of this resource. Request each grant in this way, so that
   *   the work of a former holder can take the resource again.
   */
  leaveFences<Result>(start: () => Result, resource?: string): Result {
    if (resource === undefined) return runOutsideHolders(start);
    const others = getOuterHolders(resource).filter((holder) => holder.resource !== resource);
    return runAsHolders(others, start);
  }

  /**
   * For libraries: exempts a call from all fences, so that it can keep, release or restore a resource even
   * after a loss. `call` must make its call before any `await`.
   */
  bypassFences<Result>(call: () => Result): Result {
    return this.#fences.bypass(call);
  }

  /**
   * For libraries: logs a warning with the `logger` of `connect`, or prints it if there is none. Above 100 warnings
   * in 10 s, further ones are dropped.
   */
  warn(message: string, err: unknown): void {
    this.#warnings.log('warn', `${message}: ${getErrorMessage(err)}`, { err });
  }

  /**
   * Resolves when the messages of all commands that have returned so far have run, in all parts of a split group.
   * Later queries of this client see their effects. It also covers the messages that those messages send, in chains
   * of up to four.
   *
   * It does not wait for a message that cannot run yet, for example because its receiver is paused or its user has
   * used up a quota. It reads each part at least twice, so call it once after several commands.
   *
   * @throws DecoraftError `Unavailable` if a part is down, or if messages are still pending after `timeoutMs`. They
   *   still run later.
   * @example
   * ```ts
   * await articles.get('hello').publish(['news']); // sends a message to the tag
   * await cluster.waitForMessages();
   * await tags.get('news').list(); // has the article
   * ```
   */
  waitForMessages(options: Pick<CallOptions, 'signal' | 'timeoutMs'> = {}): Promise<void> {
    return this.#starter.runOwn(options, () => this.root.waitForMessages(options));
  }

  /**
   * Waits until this client's session is certainly alive; usually it is. For holders of anything that ends
   * with the session. From the first call on, a majority confirms every heartbeat of the session. A client with
   * brief sessions, which have no heartbeats, first changes to a lease: a session with heartbeats.
   *
   * @param options `timeoutMs` and `signal`.
   * @returns A signal that aborts before the cluster can expire the session, unless this process is paused:
   *   with `Unavailable` when nine tenths of the session's timeout have passed since the last confirmed
   *   heartbeat was sent. The session may survive; call again for a new signal. It also aborts with
   *   `SessionExpired` if the session ends in another way, and with `Cancelled` when this connection closes.
   * @throws DecoraftError `SessionExpired` without a session, `Unavailable` if no leader confirms it in time,
   *   `Overloaded` if a limit refuses the change to a lease.
   */
  confirmSession(options: CallOptions = {}): Promise<AbortSignal> {
    return this.#starter.runOwn(options, () => this.root.events.confirmSession(options));
  }

  /**
   * Closes gracefully: stops the {@link workers} and waits for their running jobs, closes the members that
   * have joined through this connection, rejects new calls with `Cancelled`, waits until pending calls
   * settle, acknowledges consumed events, then closes. May be called repeatedly. A job that awaits `drain`
   * waits for itself, until the timeout.
   *
   * @param options `timeoutMs` limits the wait for jobs, in milliseconds; 15,000 by default. Jobs that run
   *   longer are logged, and repeated by another process. Pending calls have their own timeouts.
   * @throws DecoraftError `InvalidArgument` for an invalid timeout.
   */
  drain(options: { readonly timeoutMs?: number } = {}): Promise<void> {
    checkCallOptions(options);
    return (this.#draining ??= this.#drain(options.timeoutMs ?? SHUTDOWN_TIMEOUT_MS));
  }

  /**
   * Closes at once: rejects pending calls with `Cancelled`, although their commands may still be applied.
   * Then closes the members that have joined through this connection, the session, which ends all
   * subscriptions, and the sockets. May be called repeatedly, also while draining.
   */
  close(): Promise<void> {
    return (this.#closed ??= this.#close());
  }

  [Symbol.asyncDispose](): Promise<void> {
    return runDisposer(() => this.close());
  }

  async #drain(timeoutMs: number): Promise<void> {
    if (!this.workers.isIdle && !this.#closed) {
      const unfinished = await this.workers.stop(timeoutMs);
      if (unfinished.length > 0)
        this.logger?.log('warn', describeUnfinished(unfinished, 'timeoutMs', timeoutMs));
    }
    if (this.#closed) return this.#closed;
    const farewells = this.workers.sayFarewells();
    this.#monitor.become('draining');
    await Promise.all([...farewells, this.#calls.drain(), this.#groups.drain(timeoutMs)]);
    if (!this.#closed) await Promise.allSettled(this.root.all.map(({ events }) => events.acknowledge()));
    await this.close();
  }

  async #close(): Promise<void> {
    this.#calls.cancelPending();
    const farewells = this.workers.sayFarewells();
    this.#restorer.handleStatus('closed');
    if (farewells.length > 0) await Promise.all([...farewells, this.#calls.drain()]);
    this.#calls.close();
    this.#closing.abort();
    this.#memberRefresher.stop();
    this.#waitsTimer?.cancel();
    const ended = [this.#epoch, ...this.#users.takeAll()].map((epoch) => epoch.close());
    await Promise.all([...ended, this.#groups.close()]);
    this.#closePool();
    this.#monitor.become('closed');
  }

  #followPool(pool: ChannelPool): void {
    const handlePulse = (haveMembersChanged: boolean): void => {
      if (haveMembersChanged) this.#memberRefresher.invalidate();
      for (const { events } of this.root.all) events.handlePulse();
    };
    const handleChange = (lost: DecoraftError | undefined): void => {
      // Nodes report member changes in their periodic pulses, and a lost connection may have dropped one.
      if (lost) this.#memberRefresher.invalidate();
    };
    // Remove the listeners at close: connections from `group()` share the pool, which outlives them.
    onAbort(this.#closing.signal, pool.onPulse(handlePulse));
    onAbort(this.#closing.signal, pool.onChange(handleChange));
  }

  #handleStatusChange(change: StatusChange): void {
    this.#restorer.handleStatus(change.status);
    if (change.status === 'connected') void this.#epoch.verifyCluster();
    emitSafely(() => this.emit('statusChanged', change));
  }

  #followLogin(login: Login): void {
    const replace = (reset: Reset): void => this.#replaceEpoch(reset, this.#epoch.seen);
    const announce = (reset: Reset): void => this.#announce(reset);
    login.on('resetting', replace).on('reset', announce);
    // Remove the listeners at close: connections from `group()` share the login, which outlives them.
    onAbort(this.#closing.signal, () => login.off('resetting', replace).off('reset', announce));
  }

  #switchCluster(cluster: number): void {
    const reset = createReset('clusterChanged');
    const seen = new LastSeenIndex(this.#epochOptions.service);
    seen.note({ cluster, index: 0 });
    this.#replaceEpoch(reset, seen);
    this.#announce(reset);
  }

  #replaceEpoch(reset: Reset, seen: LastSeenIndex): void {
    this.#live.invalidate();
    this.#endedSession = this.#epoch.end(reset);
    for (const epoch of this.#users.takeAll()) epoch.end(reset);
    this.#calls.interrupt(reset.error);
    if (reset.reason === 'userChanged' || reset.reason === 'clusterChanged') {
      this.#identity.abort(reset.error);
      this.#identity = new AbortController();
    }
    this.#epoch = new Epoch({ ...this.#epochOptions, seen });
  }

  /** Notifies the application of a reset. Calls that its listeners make belong to the new epoch. */
  #announce(reset: Reset): void {
    const session = this.#endedSession;
    if (reset.reason === 'userChanged') this.#restorer.endAll(reset.error);
    this.#live.restart();
    this.#monitor.update(reset.error);
    if (session) this.#epochOptions.onExpired(session);
    emitSafely(() => this.emit('reset', reset));
  }

  #reportWaits(clock: Clock): void {
    this.#waitsTimer = clock.after(REPORT_WAITS_MS, () => {
      this.#waits.report();
      this.#reportWaits(clock);
    });
  }

  #pendingWaits(): readonly Wait[] {
    const waits = this.root.all.flatMap(({ events, live }) => [...events.waits(), ...live.waits()]);
    waits.push(...this.#restorer.waits());
    if (this.status === 'reconnecting') {
      waits.push({ what: 'a connection to any node', details: this.#nodes.describe() });
    }
    const { oldest } = this.#calls;
    if (!oldest) return waits;
    const details = `${oldest.count} pending, the oldest is ${oldest.what}; ${this.#nodes.describe()}`;
    return [...waits, { what: 'responses to calls', sinceMs: oldest.sinceMs, details }];
  }

  async #info(address: string | undefined, options: CallOptions): Promise<ClusterInfo> {
    const epoch = this.#epoch;
    const info = await epoch.fetchInfo(address, options);
    if (epoch.seen.checkCluster(info)) await epoch.verifyCluster();
    this.#epoch.seen.note({ cluster: info.cluster, index: 0 });
    const members = info.members.map((member) => member.address);
    this.#nodes.noteMembers(members);
    if (this.#keepsStandbys) this.#nodes.connectStandbys(members);
    return toClusterInfo(info);
  }

  #subscribe(call: MachineCall, options: CallOptions): ClientSubscription {
    // The signal must end the whole subscription, because the group may already have registered it.
    const { signal, ...others } = options;
    const subscription = new ClientSubscription(this.root.events);
    const register = async (): Promise<unknown> => {
      checkCallOptions(options);
      return this.#starter.run(
        createRequest('subscription', call, others),
        (request, resolvers, { root, user }) => {
          if (user !== undefined) void subscription.ended.then(this.#users.lease(user).release);
          const sent = withArguments(call, request);
          const registering = root.find(sent).events.register(subscription, sent, request.options);
          settleWith(resolvers, rejectOnAbort(registering, signal));
        },
      );
    };
    register().catch((thrown: unknown) => subscription.end(DecoraftError.from(thrown)));
    if (isSignal(signal)) endOnAbort(signal, subscription);
    return subscription;
  }

  #watch({ root, user }: Epoch, sink: LiveSink, call: MachineCall, options: CallOptions): RunningQuery {
    const running = root.watch(sink, call, options);
    if (user === undefined) return running;
    const { release } = this.#users.lease(user);
    const stop = (): void => {
      running.stop();
      release();
    };
    return { stop, refresh: () => running.refresh() };
  }

  /** All users share the read position, so each reads what any call of this connection has written. */
  #createUserEpoch(user: string): Epoch {
    const { seen } = this.#epoch;
    return new Epoch({ ...this.#epochOptions, user, seen, startsBrief: true, onExpired: () => undefined });
  }
}
