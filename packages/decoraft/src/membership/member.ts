import {
  type Clock,
  CURRENT_MEMBER,
  DecoraftError,
  emitSafely,
  EventEmitter,
  hasCode,
  systemClock,
  type Timer,
  unreachable,
} from '../base/index.js';
import type { Cluster } from '../client/index.js';
import { HeartbeatsClient } from './heartbeats/generated/heartbeats.client.js';
import {
  type HeartbeatResponse,
  heartbeatServiceName,
  type JoinRequest,
  MEMBER_REGISTRY_NAME,
  type MemberIncarnation,
  type MembershipResponse,
} from './records.js';
import { MemberRegistryClient } from './registry/generated/member-registry.client.js';

/**
 * Duration of a lease as a fraction of the member's timeout. The rest allows for clocks that run at different
 * speeds.
 */
const LEASE_FRACTION = 0.75;

/** A time on both clocks of this process. */
export interface LeaseInstant {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

const HEARTBEATS_PER_TIMEOUT = 5;
/** After a failed connection to the leader, heartbeats go through other nodes for this long. */
const UNREACHABLE_MS = 10_000;

/** Options of {@link Member.join}. */
export interface MemberOptions {
  /** Address for other processes, in a format of your choice; at most 256 characters. */
  readonly address: string;
  /** Groups to join at once, at most 256. Missing groups are created. Default: none. */
  readonly groups?: readonly string[];
  /** Application data about the member; at most 4,096 characters in total. */
  readonly metadata?: Readonly<Record<string, string>>;
  /**
   * ID that the member keeps across restarts; at most 256 characters. Default: a new, unique ID. If the ID
   * already belongs to a member, this process takes its place at once, and the other one ends with the reason
   * `replaced`.
   */
  readonly id?: string;
  /**
   * The member is taken offline after this many milliseconds without a heartbeat; 500 to 86,400,000, default
   * 5,000. Five heartbeats are sent in that time.
   */
  readonly timeoutMs?: number;
  /** Cancels joining. Has no effect afterwards. */
  readonly signal?: AbortSignal;
  readonly clock?: Clock;
}

/** Why a {@link Member} stopped sending heartbeats. */
export type MembershipEnd =
  /** {@link Member.leave} was called. */
  | 'left'
  /**
   * {@link Member.close} was called, or the connection to the cluster was closed. The member will be taken
   * offline.
   */
  | 'closed'
  /** Another process joined under the same ID. */
  | 'replaced'
  /** Another process removed the member. */
  | 'removed';

/** Events of a {@link Member}. Errors thrown by listeners surface as uncaught exceptions. */
export interface MemberEvents {
  /** The member was taken offline, or soon may be. Stop everything that only an online member may do. */
  leaseExpired: () => void;
  /** The member learned that it was taken offline, at `version` or before. */
  offline: (change: { readonly version: number }) => void;
  /** The member is online again since `version`. Follows `offline` immediately. */
  online: (change: { readonly version: number }) => void;
  /** The member stopped sending heartbeats. To be a member again, call {@link Member.join}. */
  ended: (end: { readonly reason: MembershipEnd }) => void;
}

const DEFAULT_TIMEOUT_MS = 5_000;

interface JoinedMember {
  readonly address: string;
  readonly clock: Clock;
  readonly lease: MemberLease;
  readonly member: MemberIncarnation;
  readonly onlineVersion: number;
  readonly timeoutMs: number;
  readonly version: number;
}

/**
 * Makes this process a member: sends heartbeats from {@link Member.join} until it leaves or is closed. Any
 * process with a client can join, also several times under different IDs.
 */
export class Member extends EventEmitter<MemberEvents> {
  readonly id: string;
  readonly address: string;
  /** Grows with each join under the same ID, so it can serve as a fencing token. */
  readonly incarnation: number;
  /** Valid while this process may assume that the member is online. */
  readonly lease: MemberLease;
  readonly #registry: MemberRegistryClient;
  readonly #heartbeats: HeartbeatSender;
  readonly #clock: Clock;
  #version: number;
  #onlineVersion: number;
  #end: MembershipEnd | undefined;
  #leaseTimer: Timer | undefined;
  #leaving: Promise<MembershipResponse> | undefined;

  private constructor(
    cluster: Cluster,
    { address, clock, lease, member, onlineVersion, timeoutMs, version }: JoinedMember,
  ) {
    super();
    this.id = member.id;
    this.address = address;
    this.incarnation = member.incarnation;
    this.lease = lease;
    this.#clock = clock;
    this.#registry = new MemberRegistryClient(cluster, MEMBER_REGISTRY_NAME);
    this.#version = version;
    this.#onlineVersion = onlineVersion;
    this.#heartbeats = new HeartbeatSender({
      cluster,
      clock,
      lease,
      member,
      timeoutMs,
      onResponse: (response) => this.#handleResponse(response),
      onCancelled: () => this.#finish('closed'),
    });
    this.#watchLease();
    this.#heartbeats.start();
  }

  /**
   * Joins the membership and starts to send heartbeats.
   *
   * @param cluster Client of the Raft group that keeps the membership; must stay open.
   * @throws DecoraftError `CommandRejected` with `data.code` `InvalidArgument` for invalid options or
   *   `Overloaded` if the membership is full; `NotFound` if the nodes keep no membership; and the errors of
   *   every command.
   */
  static async join(cluster: Cluster, options: MemberOptions): Promise<Member> {
    const { address, clock = systemClock, groups = [], id, metadata = {}, signal } = options;
    const { timeoutMs = DEFAULT_TIMEOUT_MS } = options;
    const request: JoinRequest = { address, groups, metadata, timeoutMs, ...(id !== undefined && { id }) };
    const lease = new MemberLease(clock, timeoutMs);
    const sentAt = lease.now();
    const registry = new MemberRegistryClient(cluster, MEMBER_REGISTRY_NAME, signal ? { signal } : {});
    const { member: record, version } = await registry.join(request);
    lease.renew(sentAt);
    const member = { id: record.id, incarnation: record.incarnation };
    const { onlineVersion } = record;
    return new Member(cluster, { address, clock, lease, member, onlineVersion, timeoutMs, version });
  }

  /** Latest version of the membership that this member has received. */
  get version(): number {
    return this.#version;
  }

  /**
   * Version at which this member last came online, as far as it has been notified. Observers may see a newer
   * one.
   */
  get onlineVersion(): number {
    return this.#onlineVersion;
  }

  /** Why the member stopped sending heartbeats; `undefined` while it sends them. */
  get end(): MembershipEnd | undefined {
    return this.#end;
  }

  /**
   * Joins a group, and creates it if it is missing. Has no effect if the member is already in the group.
   *
   * @throws DecoraftError `CommandRejected` with `data.code` `NotFound` if the member was replaced or
   *   removed, `InvalidArgument` if the name is empty or longer than 256 characters, `Overloaded` if the
   *   member is in 256 groups or the membership has 10,000.
   */
  async joinGroup(group: string): Promise<MembershipResponse> {
    return this.#recordVersion(await this.#registry.joinGroup(this.#identity, group));
  }

  /**
   * Leaves a group. Has no effect if the member is not in the group.
   *
   * @throws DecoraftError `CommandRejected` with `data.code` `NotFound` if the member was replaced or
   *   removed.
   */
  async leaveGroup(group: string): Promise<MembershipResponse> {
    return this.#recordVersion(await this.#registry.leaveGroup(this.#identity, group));
  }

  /**
   * Runs a callback with `CURRENT_MEMBER` set to this member's ID. Listeners of this member run the same way.
   */
  run<Result>(callback: () => Result): Result {
    return CURRENT_MEMBER.run(this.id, callback);
  }

  /**
   * Leaves the membership and all groups. Heartbeats stop even if this fails; call it again to retry.
   *
   * @throws DecoraftError The errors of every command.
   */
  async leave(): Promise<void> {
    if (this.#end === 'replaced' || this.#end === 'removed') return;
    this.#finish('left');
    this.#leaving ??= this.#registry.leave(this.id, this.incarnation);
    try {
      this.#recordVersion(await this.#leaving);
    } catch (thrown) {
      this.#leaving = undefined;
      throw thrown;
    }
  }

  /**
   * Stops sending heartbeats without leaving. The member is taken offline after its timeout and may join
   * again.
   */
  close(): Promise<void> {
    this.#finish('closed');
    return Promise.resolve();
  }

  /** Calls {@link leave} at the end of an `await using` block. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.leave();
  }

  get #identity(): MemberIncarnation {
    return { id: this.id, incarnation: this.incarnation };
  }

  #recordVersion(response: MembershipResponse): MembershipResponse {
    this.#version = Math.max(this.#version, response.version);
    return response;
  }

  #handleResponse(response: HeartbeatResponse): void {
    if (this.#end !== undefined) return;
    this.#version = Math.max(this.#version, response.version);
    switch (response.kind) {
      case 'heard':
        return this.#handleAcknowledgement(response.onlineVersion);
      case 'replaced':
        return this.#finish('replaced');
      case 'gone':
        return this.#finish('removed');
      default:
        return unreachable(response);
    }
  }

  #handleAcknowledgement(onlineVersion: number): void {
    this.#watchLease();
    if (onlineVersion <= this.#onlineVersion) return;
    this.#onlineVersion = onlineVersion;
    this.#notify(() => this.emit('offline', { version: onlineVersion - 1 }));
    this.#notify(() => this.emit('online', { version: onlineVersion }));
  }

  #watchLease(): void {
    this.#leaseTimer?.cancel();
    if (!this.lease.isValid) return;
    this.#leaseTimer = this.#clock.after(this.lease.remainingMs, () => {
      if (this.lease.isValid) this.#watchLease();
      else this.#notify(() => this.emit('leaseExpired'));
    });
  }

  #notify(emit: () => void): void {
    emitSafely(() => this.run(emit));
  }

  #finish(reason: MembershipEnd): void {
    if (this.#end !== undefined) return;
    this.#end = reason;
    this.#heartbeats.close();
    this.#leaseTimer?.cancel();
    this.lease.end();
    this.#notify(() => this.emit('ended', { reason }));
  }
}

/**
 * How long a member may assume that it is online. A lease starts when an acknowledged heartbeat was sent, on
 * the clocks of this process. The leader waits longer, and counts from when the heartbeat arrived. So the
 * lease expires here before other processes see the member offline, even if this process was paused.
 *
 * This holds as long as the speeds of the two clocks differ by less than a quarter.
 */
export class MemberLease {
  readonly #clock: Clock;
  readonly #durationMs: number;
  #untilMs = -Infinity;
  /** The same on the wall clock, because the monotonic clock stops while a machine is suspended. */
  #untilWallMs = -Infinity;

  constructor(clock: Clock, timeoutMs: number) {
    this.#clock = clock;
    this.#durationMs = timeoutMs * LEASE_FRACTION;
  }

  /** Milliseconds until the lease expires; 0 if it has expired. */
  get remainingMs(): number {
    const leftMs = this.#untilMs - this.#clock.monotonicMs();
    const leftWallMs = this.#untilWallMs - this.#clock.now();
    return Math.max(0, Math.min(leftMs, leftWallMs));
  }

  get isValid(): boolean {
    return this.remainingMs > 0;
  }

  /**
   * Returns the current time, to pass to {@link renew} once the leader has acknowledged a heartbeat sent now.
   */
  now(): LeaseInstant {
    return { monotonicMs: this.#clock.monotonicMs(), wallMs: this.#clock.now() };
  }

  /**
   * Extends the lease after the leader acknowledged a heartbeat sent at the given time. Never shortens it.
   */
  renew({ monotonicMs, wallMs }: LeaseInstant): void {
    if (monotonicMs + this.#durationMs <= this.#untilMs) return;
    this.#untilMs = monotonicMs + this.#durationMs;
    this.#untilWallMs = wallMs + this.#durationMs;
  }

  /** Ends the lease early. */
  end(): void {
    this.#untilMs = -Infinity;
  }
}

export interface HeartbeatSenderOptions {
  readonly cluster: Cluster;
  readonly clock: Clock;
  readonly lease: MemberLease;
  readonly member: MemberIncarnation;
  readonly timeoutMs: number;
  readonly onResponse: (response: HeartbeatResponse) => void;
  /** Called if the connection to the cluster is closed. */
  readonly onCancelled: () => void;
}

/**
 * Sends one heartbeat per interval, whether or not earlier ones were acknowledged. Sends it to the leader if
 * the leader is known and reachable, otherwise to any node, which forwards it.
 */
export class HeartbeatSender {
  readonly #options: HeartbeatSenderOptions;
  readonly #service: string;
  readonly #intervalMs: number;
  #leader: string | undefined;
  readonly #unreachableSinceMs = new Map<string, number>();
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(options: HeartbeatSenderOptions) {
    this.#options = options;
    this.#service = heartbeatServiceName(options.cluster.groupName);
    this.#intervalMs = options.timeoutMs / HEARTBEATS_PER_TIMEOUT;
  }

  start(): void {
    if (this.#isClosed) return;
    this.#timer = this.#options.clock.after(this.#intervalMs, () => this.start());
    void this.#sendHeartbeat();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  async #sendHeartbeat(): Promise<void> {
    const { lease, onCancelled, onResponse } = this.#options;
    const sentAt = lease.now();
    try {
      const response = (await this.#sendToLeader()) ?? (await this.#sendToAnyNode());
      if (this.#isClosed) return;
      if (response.kind === 'heard') lease.renew(sentAt);
      onResponse(response);
    } catch (thrown) {
      // Other errors need no handling: the next heartbeat is the retry, and the lease expires on its own.
      if (this.#isDisconnected(thrown)) onCancelled();
    }
  }

  /** A node that shuts down also responds with `Cancelled`. */
  #isDisconnected(thrown: unknown): boolean {
    const { status } = this.#options.cluster;
    return hasCode(thrown, 'Cancelled') && (status === 'draining' || status === 'closed');
  }

  /** Returns `undefined` if the leader is unknown or unreachable, or no longer leads. */
  async #sendToLeader(): Promise<HeartbeatResponse | undefined> {
    const { clock, cluster, member } = this.#options;
    const address = this.#leader;
    if (address === undefined || this.#isUnreachable(address)) return undefined;
    try {
      return await this.#createClient(cluster.node(address)).beatHere(member);
    } catch (thrown) {
      const { code } = DecoraftError.from(thrown);
      if (this.#isDisconnected(thrown)) throw thrown;
      if (code !== 'NotLeader') this.#unreachableSinceMs.set(address, clock.monotonicMs());
      if (this.#leader === address) this.#leader = undefined;
      return undefined;
    }
  }

  async #sendToAnyNode(): Promise<HeartbeatResponse> {
    const { cluster, member } = this.#options;
    const response = await this.#createClient(cluster).beat(member);
    if (response.kind === 'heard') this.#leader = response.leader === '' ? undefined : response.leader;
    return response;
  }

  /** Heartbeats time out after one interval, when the next one is sent. */
  #createClient(host: ConstructorParameters<typeof HeartbeatsClient>[0]): HeartbeatsClient {
    return new HeartbeatsClient(host, this.#service, { timeoutMs: this.#intervalMs });
  }

  #isUnreachable(address: string): boolean {
    const sinceMs = this.#unreachableSinceMs.get(address);
    if (sinceMs === undefined) return false;
    if (this.#options.clock.monotonicMs() - sinceMs < UNREACHABLE_MS) return true;
    this.#unreachableSinceMs.delete(address);
    return false;
  }
}
