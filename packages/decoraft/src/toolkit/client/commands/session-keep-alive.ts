import { DecoraftError, isOutOfService, type Timer, withTimeout } from '../../base/index.js';
import {
  CONFIRM_SESSION,
  decodeSessionTimeout,
  encodeSessionPositions,
  GROUP_METHOD,
  type SessionId,
  type SubscriptionPosition,
} from '../../protocol/index.js';
import { methodId } from '../../rpc/index.js';
import { alignDelay } from '../connection/align.js';
import { describeTimeLimit, type GroupCallContext } from '../connection/group-call.js';
import { isTokenRefused } from '../connection/login.js';
import type { Route } from '../connection/nodes.js';
import { addUser, type CallOptions, DEFAULT_TIMEOUT_MS } from '../connection/options.js';
import { isSilence, isTransient } from '../connection/retry.js';
import type { LeaseReview } from './lease-review.js';
import { SessionDoubt } from './session-doubt.js';

const KEEP_ALIVE = methodId(GROUP_METHOD.keepAlive);
const RELAY_KEEP_ALIVE = methodId(GROUP_METHOD.relayKeepAlive);
const CONFIRM = { [CONFIRM_SESSION]: '1' };
/** Interval of heartbeats, which also acknowledge consumed events. */
const HEARTBEAT_INTERVAL_MS = 1_000;
/** An idle page sends a heartbeat at the first pulse after this time, which is every second pulse. */
const IDLE_INTERVAL_MS = 7_000;
/** How much longer, as a factor, an idle page waits for that pulse before its own timer sends the heartbeat. */
const PULSE_WAIT_FACTOR = 4 / 3;
const HEARTBEAT_TIMEOUT_MS = 3_000;
/** Neither the interval nor the wait before a detour takes more than this share of the session's timeout. */
const MAX_TIMEOUT_SHARE = 0.25;
/**
 * Every so many heartbeats, all positions are sent again: an earlier leader may have failed before it logged
 * them.
 */
const FULL_HEARTBEAT_INTERVAL = 8;

export interface SessionKeepAliveOptions extends GroupCallContext {
  /** The timeout that the client requests. A quota may shorten it. */
  readonly sessionTimeoutMs: number;
  /** Set if these heartbeats keep the session alive. */
  readonly review: LeaseReview | undefined;
  /** The open session, if any. */
  readonly session: () => SessionId | undefined;
  /** Positions of consumed events: those changed since the last call, or all. */
  readonly positions: (which: 'changed' | 'all') => readonly SubscriptionPosition[];
  /** Whether no call is pending, no consumed event awaits its acknowledgement, and all subscriptions are live. */
  readonly isIdle: () => boolean;
  /** The node at `address` responded as the leader. */
  readonly onLeader: (address: string) => void;
  /** Called with a follower that has forwarded a heartbeat to the leader. */
  readonly onRelayed: (address: string) => void;
  /** The node at `address` did not respond in time. */
  readonly onTimeout: (address: string) => void;
  /** The cluster has expired the session. */
  readonly onExpired: (session: SessionId, error: DecoraftError) => void;
}

/**
 * Sends a client's heartbeats to the leader: every second, and at once after many events were consumed. They
 * also acknowledge consumed events, so the cluster's backlog measures how slow the consumer is, not how
 * rarely it reports. Heartbeats are not logged.
 *
 * The idle client of a user, usually a page, only sends enough of them to keep its session: see `rpc/pulses.ts`.
 */
export class SessionKeepAlive {
  readonly #options: SessionKeepAliveOptions;
  #timer: Timer | undefined;
  /** The heartbeat in flight. */
  #sending: Promise<void> | undefined;
  /** Another heartbeat must follow the one in flight. */
  #isPending = false;
  #count = 0;
  /** The node that received the last heartbeat of this session; `undefined` if that heartbeat failed. */
  #lastReceiver: Route | undefined;
  /** The monotonic time at which the last heartbeat was sent. */
  #sentMs = -Infinity;
  /** The session's timeout, as last reported by a leader. */
  #timeoutMs: number;
  /** Only set on demand: a confirmation costs a round of Raft heartbeats. */
  #doubt: SessionDoubt | undefined;
  #isClosed = false;

  constructor(options: SessionKeepAliveOptions) {
    this.#options = options;
    this.#timeoutMs = options.sessionTimeoutMs;
  }

  /** Starts sending heartbeats while a session is open. */
  start(): void {
    if (this.#isClosed) return;
    const { clock } = this.#options.ports;
    this.#timer = clock.after(alignDelay(clock, this.#limit(HEARTBEAT_INTERVAL_MS)), () => {
      this.#timer = undefined;
      if (this.#isIdlePage && this.#elapsedMs < PULSE_WAIT_FACTOR * this.#limit(IDLE_INTERVAL_MS))
        return this.start();
      this.send()
        .catch(() => undefined)
        .finally(() => this.start());
    });
  }

  /** Sends a heartbeat if one is due. In a background tab, the timer may be a minute late. */
  handlePulse(): void {
    const intervalMs = this.#isIdlePage ? IDLE_INTERVAL_MS : HEARTBEAT_INTERVAL_MS;
    if (!this.#sending && this.#elapsedMs >= this.#limit(intervalMs)) this.send().catch(() => undefined);
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.sessionEnded(new DecoraftError('Cancelled', 'the client was closed'));
  }

  sessionEnded(reason: DecoraftError): void {
    const doubt = this.#doubt;
    this.#doubt = undefined;
    this.#lastReceiver = undefined;
    doubt?.end(reason);
  }

  /** See `Cluster.confirmSession`. */
  async confirm(options: CallOptions): Promise<AbortSignal> {
    const { ports, session: getSession } = this.#options;
    const session = getSession();
    if (session === undefined) {
      const message = 'this client has no session; run a command first';
      throw new DecoraftError('SessionExpired', message);
    }
    const doubt = (this.#doubt ??= new SessionDoubt(session, ports.clock));
    const { signal } = doubt;
    if (signal) return signal;
    const confirmed = doubt.whenConfirmed();
    void this.send();
    return this.limitWait(confirmed, options);
  }

  /** Applies the deadline and the signal of a call to a step of {@link confirm}. */
  limitWait<Result>(step: Promise<Result>, options: CallOptions): Promise<Result> {
    const createError = (): DecoraftError =>
      new DecoraftError('Unavailable', `no leader has confirmed the session ${describeTimeLimit(options)}`);
    const { timeoutMs = DEFAULT_TIMEOUT_MS } = options;
    return withTimeout(this.#options.ports.clock, timeoutMs, step, createError, options.signal);
  }

  /** Aborts the signal of {@link confirm} if its time has run out, without waiting for the timer. */
  checkTime(): void {
    this.#doubt?.checkTime();
  }

  /** Sends a heartbeat now; resolves when it was sent or has failed. Heartbeats are sent one at a time. */
  async send(): Promise<void> {
    this.#isPending = true;
    this.#sending ??= this.#sendAll();
    await this.#sending;
  }

  get #elapsedMs(): number {
    return this.#options.ports.clock.monotonicMs() - this.#sentMs;
  }

  /** Whether pulses watch the path of the heartbeats, and neither a call nor a lock depends on that path. */
  get #isIdlePage(): boolean {
    const channel = this.#lastReceiver?.channel;
    if (!channel?.hasPulses || !channel.isOpen || channel.isSilent) return false;
    return !this.#doubt && this.#options.isIdle();
  }

  async #sendAll(): Promise<void> {
    try {
      while (this.#isPending && !this.#isClosed) {
        this.#isPending = false;
        // If another node leads, send it there.
        if (await this.#sendOnce()) await this.#sendOnce();
      }
    } finally {
      this.#sending = undefined;
    }
  }

  /**
   * Sends one heartbeat, and a copy through another node if the response is late: the path may be silent, or
   * busy with a large message. Returns whether to try another route at once.
   */
  async #sendOnce(): Promise<boolean> {
    const { nodes, ports, positions, review, session: getSession } = this.#options;
    const session = getSession();
    if (session === undefined) return false;
    const route = await nodes.toLeader().catch((thrown: unknown) => {
      if (review) review.lastError = DecoraftError.from(thrown);
      // Refused credentials end the waiting commands with their own error.
      if (!isTransient(thrown) && !isTokenRefused(thrown)) review?.finish();
    });
    if (!route) return false;
    const isFull =
      this.#lastReceiver?.address !== route.address ||
      this.#elapsedMs >= IDLE_INTERVAL_MS ||
      this.#count++ % FULL_HEARTBEAT_INTERVAL === 0;
    const request = encodeSessionPositions({ session, positions: positions(isFull ? 'all' : 'changed') });
    this.#lastReceiver = undefined;
    this.#sentMs = ports.clock.monotonicMs();
    const direct = this.#call(route, session, request);
    try {
      return await withTimeout(
        ports.clock,
        this.#limit(HEARTBEAT_TIMEOUT_MS),
        direct,
        () => new Error('late'),
      );
    } catch {
      const detour = this.#isClosed ? undefined : await nodes.toDetour(route.address);
      return detour ? Promise.race([direct, this.#call(detour, session, request)]) : direct;
    }
  }

  /** Never rejects: the next heartbeat follows soon. Returns whether to try another route at once. */
  async #call(
    { address, channel, insteadOf }: Route,
    session: SessionId,
    request: Uint8Array,
  ): Promise<boolean> {
    const { nodes, onExpired, onLeader, onRelayed, onTimeout, ports, review, service } = this.#options;
    // After a reset, the route may belong to another user.
    if (this.#isClosed) return false;
    const doubt = this.#doubt?.session === session ? this.#doubt : undefined;
    const isReviewing = review?.isRunning === true;
    const method = insteadOf === undefined ? KEEP_ALIVE : RELAY_KEEP_ALIVE;
    const metadata = addUser(this.#options.user, this.#options.seen.sessionMetadata);
    const options = {
      timeoutMs: HEARTBEAT_TIMEOUT_MS,
      maxTimeoutMs: Infinity,
      metadata: doubt || isReviewing ? { ...metadata, ...CONFIRM } : metadata,
      isRepeatable: true,
    };
    const sentMs = ports.clock.monotonicMs();
    try {
      this.#setTimeout(decodeSessionTimeout(await channel.call(service, method, request, options)));
      if (doubt === this.#doubt) doubt?.confirm(sentMs, this.#timeoutMs);
      if (review && this.#options.session() === session) {
        review.renewed(sentMs, this.#timeoutMs);
        // The process may have been frozen again since it has sent this heartbeat.
        if (isReviewing && ports.clock.monotonicMs() < review.staleAtMs) review.finish();
      }
      this.#lastReceiver = { address, channel };
      if (insteadOf === undefined) onLeader(address);
      else onRelayed(address);
      return false;
    } catch (thrown) {
      const error = DecoraftError.from(thrown);
      if (review) review.lastError = error;
      // The next heartbeat goes to another node, if one is known.
      if (isOutOfService(error)) {
        const hasOtherNode = nodes.noteOutOfService(address, error);
        if (!hasOtherNode) review?.finish();
        return hasOtherNode;
      }
      if (isSilence(error)) return true;
      const hint = error.leaderAddress;
      nodes.noteLeader(hint);
      if (error.code === 'SessionExpired') onExpired(session, error);
      // No later heartbeat would succeed either. The waiting commands receive their own errors.
      else if (isReviewing && !isTransient(error)) review.finish();
      if (error.code === 'DeadlineExceeded') {
        nodes.doubtLeader(address);
        onTimeout(address);
      }
      return hint !== undefined && hint !== address;
    }
  }

  #setTimeout(timeoutMs: number): void {
    const isSooner = MAX_TIMEOUT_SHARE * timeoutMs < this.#limit(HEARTBEAT_INTERVAL_MS);
    this.#timeoutMs = timeoutMs;
    if (!isSooner || !this.#timer) return;
    this.#timer.cancel();
    this.start();
  }

  #limit(durationMs: number): number {
    return Math.min(durationMs, MAX_TIMEOUT_SHARE * this.#timeoutMs);
  }
}
