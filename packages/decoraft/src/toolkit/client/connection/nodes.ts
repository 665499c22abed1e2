import {
  type Clock,
  DecoraftError,
  getErrorMessageWithoutCode,
  hasCode,
  type Random,
  type Timer,
  withTimeout,
} from '../../base/index.js';
import type { Channel, ChannelPool } from '../../rpc/index.js';
import { alignDelay } from './align.js';

/** How long an unreachable address that was learned from the cluster is not tried again. */
const UNREACHABLE_MS = 30_000;
/** The same for configured addresses, which are also retried in the background. */
const UNREACHABLE_CONFIGURED_MS = 2_000;

/** How long a node that let a call time out is tried last. */
const SILENT_MS = 5_000;

/** How long a connection attempt may take before other nodes are tried as well. The attempt continues. */
const FALLBACK_MS = 500;

/** How long a removed node is not called. Not forever: another node may reuse its address. */
const REMOVED_MS = 30_000;
/** How long a stopped node is not called. Its process may be restarted. */
const STOPPED_MS = 5_000;

const LEARNED_LIMIT = 64;

const URL_SCHEME = /^wss?:\/\//;

type OnLeader = (address: string, previous: string | undefined) => void;

/** A node and a channel to it. */
export interface Route {
  readonly address: string;
  readonly channel: Channel;
  /** The unreachable leader to which this node forwards requests. */
  readonly insteadOf?: string;
}

/**
 * Tracks the nodes of a cluster, which of them leads and which are reachable. Also works if the client can
 * only reach one address, such as a load balancer: nodes forward requests to the leader.
 */
export class NodeRouter {
  onLeaderConfirmed: ((address: string) => void) | undefined;
  /** Called once, at the first call of a service that any member may serve. It must fetch the members. */
  onSpread: (() => void) | undefined;
  /** Delays reconnecting after the last connection is lost, unless a call needs one. See `LiveOpening`. */
  returnDelayMs = 0;
  readonly #configured: readonly string[];
  readonly #pool: ChannelPool;
  readonly #clock: Clock;
  readonly #onLeader: OnLeader | undefined;
  readonly #unreachableSinceMs = new Map<string, number>();
  /** Connected nodes that let a call time out: their processes may hang. */
  readonly #silentSinceMs = new Map<string, number>();
  /** Removed or stopped nodes, which are connected but reject every call. Not called until this time. */
  readonly #outOfServiceUntilMs = new Map<string, number>();
  readonly #forks = new Map<string, NodeRouter>();
  /** Members learned from the cluster, used when no configured address responds. */
  #learned: ReadonlySet<string> = new Set();
  /** The members to keep connected, so a fail-over needs no dialling. Each member refresh redials them. */
  #standbys: readonly string[] = [];
  #leader: string | undefined;
  /** The last known leader, even if it is in doubt now. */
  #lastLeader: string | undefined;
  #lastError = '';
  #turn = 0;
  #serviceTurn = 0;
  /**
   * True while all configured addresses are URLs, and none has turned out to be that of a member. The addresses
   * that the nodes report are then private: they may lead to another computer in the client's own network.
   */
  #isBehindProxy: boolean;

  /** @param onLeader Called when a response names another leader than the last known one. */
  constructor(addresses: readonly string[], pool: ChannelPool, clock: Clock, onLeader?: OnLeader) {
    this.#configured = [...new Set(addresses)];
    this.#isBehindProxy = addresses.every((address) => URL_SCHEME.test(address));
    this.#pool = pool;
    this.#clock = clock;
    this.#onLeader = onLeader;
  }

  /** Returns the router for another group, which any of the same nodes serves. */
  fork(group: string): NodeRouter {
    const known = this.#forks.get(group);
    if (known) return known;
    const other = new NodeRouter(this.#configured, this.#pool, this.#clock);
    other.#learned = this.#learned;
    other.#standbys = this.#standbys;
    other.#isBehindProxy = this.#isBehindProxy;
    this.#forks.set(group, other);
    return other;
  }

  /** Records the leader named by a response. */
  noteLeader(address: string | undefined): void {
    if (address === undefined || this.#isOutOfService(address)) return;
    this.#leader = address;
    if (address !== this.#lastLeader) this.#changeLeader(address);
    // Hot path: called for every response.
    if (this.#configured.includes(address) || this.#learned.has(address)) return;
    this.noteMembers([...this.#learned, address]);
  }

  /** Records that a node has itself answered a command as the leader. */
  confirmLeader(address: string): void {
    this.noteLeader(address);
    this.onLeaderConfirmed?.(address);
  }

  /** Records the current members, to be used when all configured addresses are gone. */
  noteMembers(addresses: readonly string[]): void {
    for (const fork of this.#forks.values()) fork.noteMembers(addresses);
    this.#isBehindProxy &&= !this.#configured.some((url) => addresses.includes(toBareAddress(url)));
    if (this.#isBehindProxy) return;
    this.#learned = new Set(
      addresses.filter((address) => !this.#configured.includes(address)).slice(-LEARNED_LIMIT),
    );
  }

  /** Connects to all members. Does nothing if none is connected yet: the client may only reach a proxy. */
  connectStandbys(members: readonly string[]): void {
    if (this.#isBehindProxy) return;
    this.#standbys = members.some((address) => this.#getConnected(address)) ? members : [];
    this.reconnectStandbys();
  }

  reconnectStandbys(): void {
    for (const address of this.#standbys) this.#connectInBackground(address);
  }

  #changeLeader(address: string): void {
    const previous = this.#lastLeader;
    this.#lastLeader = address;
    this.#onLeader?.(address, previous);
  }

  /** Forgets the leader if it is `address`, which did not act as one. */
  doubtLeader(address: string): void {
    if (this.#leader === address) this.#leader = undefined;
  }

  /**
   * Closes a connection that may be dead, because the keep-alive detects that much later. Keeps it if another
   * member is connected: the node may only be overloaded, and new handshakes of all clients add load.
   */
  doubtConnection({ address, channel }: Route): void {
    if (!this.#standbys.some((other) => other !== address && this.#getConnected(other)))
      channel.closeWhenIdle();
    // Redial the other members: the connected ones may be dead too, and disconnected ones may have restarted.
    for (const other of this.#standbys) if (other !== address) this.#connectInBackground(other);
  }

  /** Replaces the route to a silent node by another open connection, if there is one. */
  #avoidSilent(route: Route): Route {
    if (!this.#isSilent(route.address)) return route;
    const candidates = route.channel.isSilent ? this.#known : this.#standbys;
    const others = this.#inService(candidates).filter((address) => !this.#isSilent(address));
    return others.map((address) => this.#getConnected(address)).find(Boolean) ?? route;
  }

  /** Marks a node that did not respond in time as silent, so that it is tried last for a while. */
  noteSilent(address: string): void {
    this.#silentSinceMs.set(address, this.#clock.monotonicMs());
  }

  /**
   * Stops calling a removed or stopped node for a while.
   *
   * @returns Whether another node is known.
   */
  noteOutOfService(address: string, { code }: DecoraftError): boolean {
    this.doubtLeader(address);
    const durationMs = code === 'NotMember' ? REMOVED_MS : STOPPED_MS;
    this.#outOfServiceUntilMs.set(address, this.#clock.monotonicMs() + durationMs);
    return this.#known.some((other) => !this.#isOutOfService(other));
  }

  get isConnected(): boolean {
    return this.#inService(this.#known).some((address) => this.#getConnected(address));
  }

  /** Whether a usable node sends pulses: periodic messages that also report changes of the members. */
  get hasPulses(): boolean {
    return this.#inService(this.#known).some((address) => this.#pool.peek(address)?.hasPulses);
  }

  get connectedAddresses(): readonly string[] {
    return this.#known.filter((address) => this.#getConnected(address));
  }

  get #known(): readonly string[] {
    return [...this.#configured, ...this.#learned];
  }

  /** Explains slow calls: `no leader known; connected to a:1; b:1: connection refused`. */
  describe(): string {
    const connected = this.connectedAddresses;
    const failed = this.#known.flatMap((address) => {
      const error = this.#pool.lastError(address);
      return error ? [`${address}: ${error.message}`] : [];
    });
    const parts = [
      this.#leader === undefined ? 'no leader known' : `leader ${this.#leader}`,
      connected.length === 0 ? 'not connected' : `connected to ${connected.join(', ')}`,
      ...failed,
      ...(this.#lastError === '' ? [] : [`last error: ${this.#lastError}`]),
    ];
    return parts.join('; ');
  }

  /** Records why a node rejected a call, for {@link describe}. */
  noteError(address: string, reason: string): void {
    this.#lastError = `${address}: ${reason}`;
  }

  /** The leader if it is known, connected and not silent: the common case, which needs no waiting. */
  get connectedLeader(): Route | undefined {
    const route = this.#leader === undefined ? undefined : this.#getConnected(this.#leader);
    return route?.channel.isSilent ? undefined : route;
  }

  /** Synchronous fast path of {@link to} or, without an address, {@link toAny}. Never dials. */
  findConnected(address?: string): Route | undefined {
    if (address !== undefined) return this.#getConnected(address);
    const next = this.#configured[this.#turn % this.#configured.length]!;
    const route = this.#isSilent(next) || this.#isOutOfService(next) ? undefined : this.#getConnected(next);
    if (route) this.#turn++;
    return route;
  }

  /**
   * Returns the next connected node in rotation that responds, for a call of a service.
   *
   * @param among `all` includes the members that were learned from the cluster.
   */
  findForService(among: 'all' | 'configured'): Route | undefined {
    if (among === 'all' && this.onSpread) {
      const { onSpread } = this;
      this.onSpread = undefined;
      onSpread();
    }
    const addresses = among === 'all' && this.#learned.size > 0 ? this.#known : this.#configured;
    // The fallback: a node marked silent. It may only have failed a group call because it hosts just
    // services.
    let doubtful: Route | undefined;
    for (let left = addresses.length; left > 0; left--) {
      const address = addresses[this.#serviceTurn++ % addresses.length]!;
      const route = this.#getConnected(address);
      if (!route && this.#configured.includes(address) && !this.#standbys.includes(address))
        this.#connectInBackground(address);
      if (!route || route.channel.isUnresponsive || this.#isOutOfService(address)) continue;
      if (!this.#isSilent(address)) return route;
      doubtful ??= route;
    }
    if (doubtful) this.#serviceTurn++;
    return doubtful;
  }

  /** Finds a node if {@link findForService} has none. A host that does not respond is the last resort. */
  async toService(signal?: AbortSignal): Promise<Route> {
    const route = await this.toAny(signal);
    return route.channel.isUnresponsive ? ((await this.toOtherService([route.address])) ?? route) : route;
  }

  /** Like {@link toOther}, but a host that does not respond is the last resort. */
  async toOtherService(refused: readonly string[]): Promise<Route | undefined> {
    const unresponsive = this.#known.filter((address) => this.#pool.peek(address)?.isUnresponsive);
    const route = await this.toOther([...refused, ...unresponsive]);
    const untried = unresponsive.find((address) => !refused.includes(address));
    return route ?? (untried === undefined ? undefined : this.#getConnected(untried));
  }

  /** Returns the leader if it is reachable, otherwise a node that forwards requests to it. */
  async toLeader(signal?: AbortSignal): Promise<Route> {
    const leader = this.#leader;
    if (leader === undefined) return this.toAny(signal);
    const connected = this.#getConnected(leader);
    if (connected)
      return connected.channel.isSilent ? ((await this.toDetour(leader)) ?? connected) : connected;
    if (this.#isUnreachable(leader)) return this.#findOtherRoute(leader, signal);
    // If dialling the leader has failed before, use another node: a redial waits for a backoff and may fail.
    const hasFailed = this.#unreachableSinceMs.has(leader) || this.#pool.lastError(leader) !== undefined;
    const detour = hasFailed && this.#getDetour(leader);
    if (detour) {
      this.#unreachableSinceMs.set(leader, this.#clock.monotonicMs());
      this.#connectInBackground(leader);
      return detour;
    }
    try {
      return await this.#limitAttempt(this.to(leader, signal));
    } catch {
      signal?.throwIfAborted();
      this.doubtLeader(leader);
      this.#unreachableSinceMs.set(leader, this.#clock.monotonicMs());
      return this.#findOtherRoute(leader, signal);
    }
  }

  /** Returns another node, which forwards requests to the leader, if one is reachable. Never rejects. */
  async toDetour(insteadOf: string): Promise<Route | undefined> {
    const silent = this.#known.filter((address) => this.#getConnected(address)?.channel.isSilent);
    const route = this.#getDetour(insteadOf) ?? (await this.toOther([insteadOf, ...silent]));
    return route && { ...route, insteadOf };
  }

  #getDetour(insteadOf: string): Route | undefined {
    const others = this.#inService(this.#known).filter(
      (other) => other !== insteadOf && !this.#isSilent(other),
    );
    const route = others.map((address) => this.#getConnected(address)).find(Boolean);
    return route && { ...route, insteadOf };
  }

  #limitAttempt(attempt: Promise<Route>): Promise<Route> {
    return withTimeout(
      this.#clock,
      FALLBACK_MS,
      attempt,
      () => new DecoraftError('Unavailable', 'still connecting'),
    );
  }

  async #findOtherRoute(leader: string, signal: AbortSignal | undefined): Promise<Route> {
    return { ...(await this.toAny(signal)), insteadOf: leader };
  }

  /**
   * Returns a random one of the configured nodes, so that clients with equal addresses spread over all of them.
   *
   * @param previous A node to avoid.
   * @param triesLost Whether to dial a node whose last connection has failed. It may have restarted.
   */
  async toRandom(
    { closed, random }: { readonly closed: AbortSignal; readonly random: Random },
    previous: string | undefined,
    triesLost: boolean,
  ): Promise<Route> {
    const usable = this.#inService(this.#configured).filter(
      (address) => address !== previous && !this.#isSilent(address),
    );
    const candidates = usable.filter(
      (address) => triesLost || this.#getConnected(address) || !this.#pool.lastError(address),
    );
    if (this.#configured.length === 1 || candidates.length === 0) return this.toAny(closed);
    const draw = (addresses: readonly string[]) => addresses[Math.floor(random() * addresses.length)];
    const chosen = draw(candidates)!;
    try {
      return this.#getConnected(chosen) ?? (await this.#limitAttempt(this.to(chosen, closed)));
    } catch {
      const connected = draw(usable.filter((address) => this.#getConnected(address)));
      return connected === undefined ? this.toAny(closed) : this.to(connected, closed);
    }
  }

  /**
   * Moves away from `member` if it was reached through a load balancer that is the only configured address.
   * Closes the connection, because only a new one can reach another node.
   */
  leave({ address, channel }: Route, member: string): void {
    if (this.#configured.length === 1 && toBareAddress(address) !== member) channel.closeWhenIdle();
  }

  /** Returns the next connected node in rotation, or the first to which a connection succeeds. */
  async toAny(signal?: AbortSignal): Promise<Route> {
    const configured = this.#rotateConfigured();
    for (const address of configured) {
      const open = this.#getConnected(address);
      if (open) return this.#avoidSilent(open);
      if (!this.#standbys.includes(address)) this.#connectInBackground(address);
    }
    const others = this.#inService([...this.#learned]);
    for (const address of others) {
      const open = this.#getConnected(address);
      if (open) return this.#avoidSilent(open);
    }
    try {
      return await this.#findAnyRoute(configured, others, signal);
    } catch (cause) {
      signal?.throwIfAborted();
      const error = DecoraftError.from(selectError(cause));
      if (error.code === 'Unauthenticated') throw error;
      const tried = [...configured, ...others].join(', ');
      const message = `no node is reachable (tried ${tried}): ${getErrorMessageWithoutCode(error)}`;
      throw new DecoraftError('Unavailable', message, { cause: error, data: { appended: false } });
    }
  }

  /**
   * Returns the first node to which a connection succeeds. Tries `others` as well if the configured ones take
   * long or fail. While an attempt hangs on a dead host, repeats those that have failed: their nodes may have
   * restarted.
   */
  async #findAnyRoute(
    configured: readonly string[],
    others: readonly string[],
    signal: AbortSignal | undefined,
  ): Promise<Route> {
    const dial = (addresses: readonly string[]): Promise<Route> =>
      Promise.any(addresses.map((address) => this.to(address, signal)));
    const { promise, reject, resolve } = Promise.withResolvers<Route>();
    const redial = (): void => {
      timer = this.#clock.after(FALLBACK_MS, redial);
      dial([...configured, ...others]).then(resolve, () => undefined);
    };
    let timer = this.#clock.after(FALLBACK_MS, redial);
    const first = dial(configured);
    first.catch(() => Promise.any([first, dial(signal?.aborted ? [] : others)])).then(resolve, reject);
    return promise.finally(() => timer.cancel());
  }

  /**
   * Returns a route to any node that has not refused a call yet, if one is reachable: during a rolling
   * update, only some can serve the call. Never rejects.
   */
  toOther(refused: readonly string[]): Promise<Route | undefined> {
    const others = this.#known.filter((address) => !refused.includes(address));
    return this.#limitAttempt(Promise.any(others.map((address) => this.to(address)))).catch(() => undefined);
  }

  /** Connects to a server that is known to run now, without the backoff of earlier failures. */
  dialNow(address: string): void {
    this.#connectInBackground(address);
    this.#pool.skipBackoff(address);
  }

  async to(address: string, signal?: AbortSignal): Promise<Route> {
    const channel = this.#pool.peek(address) ?? (await this.#pool.channel(address, signal ? { signal } : {}));
    this.#unreachableSinceMs.delete(address);
    return { address, channel };
  }

  #getConnected(address: string): Route | undefined {
    const channel = this.#pool.peek(address);
    return channel && { address, channel };
  }

  #isUnreachable(address: string): boolean {
    if (this.#isBehindProxy && !this.#configured.includes(address)) return true;
    const sinceMs = this.#unreachableSinceMs.get(address);
    if (sinceMs === undefined) return false;
    const limitMs = this.#configured.includes(address) ? UNREACHABLE_CONFIGURED_MS : UNREACHABLE_MS;
    return this.#clock.monotonicMs() - sinceMs < limitMs;
  }

  #rotateConfigured(): readonly string[] {
    const start = this.#turn++ % this.#configured.length;
    const configured = this.#inService([
      ...this.#configured.slice(start),
      ...this.#configured.slice(0, start),
    ]);
    return [
      ...configured.filter((address) => !this.#isSilent(address)),
      ...configured.filter((address) => this.#isSilent(address)),
    ];
  }

  /** Omits nodes that are out of service, unless all known nodes are: the call must then fetch an error. */
  #inService(addresses: readonly string[]): readonly string[] {
    if (
      this.#outOfServiceUntilMs.size === 0 ||
      this.#known.every((address) => this.#isOutOfService(address))
    ) {
      return addresses;
    }
    return addresses.filter((address) => !this.#isOutOfService(address));
  }

  #isOutOfService(address: string): boolean {
    const untilMs = this.#outOfServiceUntilMs.get(address);
    if (untilMs === undefined) return false;
    if (this.#clock.monotonicMs() < untilMs) return true;
    this.#outOfServiceUntilMs.delete(address);
    return false;
  }

  #isSilent(address: string): boolean {
    if (this.#pool.peek(address)?.isSilent) return true;
    const sinceMs = this.#silentSinceMs.get(address);
    if (sinceMs === undefined) return false;
    if (this.#clock.monotonicMs() - sinceMs < SILENT_MS) return true;
    this.#silentSinceMs.delete(address);
    return false;
  }

  #connectInBackground(address: string): void {
    this.to(address).catch(() => undefined);
  }
}

/** Returns `host:port` for a URL without a path. */
function toBareAddress(url: string): string {
  return url.replace(URL_SCHEME, '').replace(/\/?(#.*)?$/, '');
}

/** Returns the most useful error of several connection attempts: refused credentials, or else the first. */
export function selectError(reason: unknown): unknown {
  if (!(reason instanceof AggregateError)) return reason;
  const errors = reason.errors.map(selectError);
  return errors.find((error) => hasCode(error, 'Unauthenticated')) ?? errors[0];
}

/** Operators replace members one at a time, so this finds each new member while an old one still responds. */
const REFRESH_MS = 5_000;
/** Poll rarely if a node pushes member changes (pulses), but still poll: it only covers its own groups. */
const REFRESH_WITH_PULSES_MS = 300_000;

export interface MemberRefresherOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly nodes: NodeRouter;
  /** Fetches the members from this node, or from any connected one. */
  readonly refresh: (address?: string) => Promise<unknown>;
  /** Whether any node has responded for the group. */
  readonly hasSeenGroup: () => boolean;
}

/**
 * Learns of new members before all known ones are gone: a long-running client outlives every address it was
 * configured with. etcd clients call this auto-sync.
 */
export class MemberRefresher {
  readonly #options: MemberRefresherOptions;
  #timer: Timer | undefined;
  #isStopped = false;
  /** The monotonic time of the last refresh, unless the members may have changed since. */
  #refreshedMs = -Infinity;
  /** The connections to servers that do not host the group, such as plain servers. */
  readonly #withoutGroup = new WeakSet<Channel>();

  constructor(options: MemberRefresherOptions) {
    this.#options = options;
  }

  start(): void {
    if (this.#isStopped) return;
    const { clock, random } = this.#options;
    // Random, so that clients that started together spread their requests.
    this.#timer = clock.after(alignDelay(clock, REFRESH_MS * (0.5 + random())), () => {
      this.#maybeRefresh()
        .catch(() => this.invalidate())
        .finally(() => this.start());
    });
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  /** Must be called when the members may have changed. */
  invalidate(): void {
    this.#refreshedMs = -Infinity;
  }

  /** Queries all connected servers. Skips those known to lack the group, to avoid polling them forever. */
  async #findGroup(): Promise<void> {
    const { nodes, refresh } = this.#options;
    const attempts = nodes.connectedAddresses.map(async (address) => {
      const { channel } = nodes.findConnected(address)!;
      if (this.#withoutGroup.has(channel)) return;
      await refresh(address).catch((thrown: unknown) => {
        if (!hasCode(thrown, 'Unimplemented')) throw thrown;
        this.#withoutGroup.add(channel);
      });
    });
    await Promise.all(attempts);
  }

  async #maybeRefresh(): Promise<void> {
    const { clock, hasSeenGroup, nodes, refresh } = this.#options;
    if (!nodes.isConnected) return;
    const nowMs = clock.monotonicMs();
    if (nodes.hasPulses && nowMs - this.#refreshedMs < REFRESH_WITH_PULSES_MS)
      return nodes.reconnectStandbys();
    this.#refreshedMs = nowMs;
    await (hasSeenGroup() ? refresh() : this.#findGroup());
  }
}
