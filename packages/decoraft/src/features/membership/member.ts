import {
  type Clock,
  CURRENT_MEMBER,
  DecoraftError,
  emitSafely,
  EventEmitter,
  Listeners,
  runDisposer,
  sleep,
  type StopListening,
  type Timer,
} from '../../toolkit/base/index.js';
import type { CallOptions, Cluster, Declared, Reset } from '../../toolkit/client/index.js';
import { HeartbeatSender } from './heartbeats/heartbeat-sender.js';
import { type LeaseInstant, MemberLease } from './lease.js';
import { addLocalMember } from './local-members.js';
import {
  type HeartbeatResponse,
  type JoinRequest,
  type JoinResponse,
  MEMBER_REGISTRY_NAME,
  type MemberIncarnation,
  type MembershipResponse,
} from './records.js';
import { rethrowWithAdvice } from './missing-membership.js';
import { MemberRegistryClient } from './registry/generated/member-registry.client.js';

/** Options of {@link Member.join}. */
export interface MemberOptions {
  /** Address for other processes, in a format of your choice; at most 256 characters. */
  readonly address: string;
  /**
   * Groups to join at once: at most 256, or 16 with the role `decoraft:member`. Missing groups are created.
   * Default: none.
   */
  readonly groups?: readonly string[];
  /** Application data about the member; at most 4,096 characters in total. */
  readonly metadata?: Readonly<Record<string, string>>;
  /**
   * ID that the member keeps across restarts; at most 256 characters. If another process is online under the ID,
   * that process ends with the reason `replaced`, and the join waits until its lease has run out.
   *
   * Default: a new, unique ID. Such a member is removed from the list when it goes offline, because no other
   * process is going to take its place. With the role `decoraft:member`, you must pass the ID in the token.
   */
  readonly id?: string;
  /**
   * The member is taken offline after this many milliseconds without a heartbeat; 500 to 86,400,000, default
   * 5,000. Five heartbeats are sent in that time. The role `decoraft:member` allows at most 600,000.
   */
  readonly timeoutMs?: number;
  /** Cancels joining, but does not undo the replacement of another process. Has no effect afterwards. */
  readonly signal?: AbortSignal;
  readonly clock?: Clock;
}

/** Why a {@link Member} stopped sending heartbeats. */
export type MembershipEnd =
  /** {@link Member.leave} was called. */
  | 'left'
  /** {@link Member.close} was called, or the connection to the cluster was closed. */
  | 'closed'
  /** Another process joined under the same ID. */
  | 'replaced'
  /** Another process removed the member. */
  | 'removed'
  /** Another user has logged in on the connection, or the cluster refuses the member for good. */
  | 'failed';

/** Events of a {@link Member}. Errors thrown by listeners surface as uncaught exceptions. */
export interface MemberEvents {
  /** The member was taken offline, or soon may be. Stop everything that only an online member may do. */
  leaseExpired: () => void;
  /** The member learned that it was taken offline, at `version` or before. */
  offline: (change: { readonly version: number }) => void;
  /** The member is online again since `version`. Follows `offline` immediately. */
  online: (change: { readonly version: number }) => void;
  /**
   * The member has ended, and never joins again by itself. `error` is missing for `left` and `closed`. For the
   * other reasons, the process prints a warning if this event has no listener.
   */
  ended: (end: { readonly reason: MembershipEnd; readonly error?: DecoraftError }) => void;
}

const DEFAULT_TIMEOUT_MS = 5_000;
/** Limits how long a member that closes tries to report that. Otherwise its lease runs out. */
const CLOSE_TIMEOUT_MS = 2_000;
/** How often a join checks whether the earlier process of its ID is offline. */
const WAIT_INTERVAL_MS = 200;

type Joined = Extract<JoinResponse, { kind: 'joined' }>;
type Acknowledgement = Extract<HeartbeatResponse, { kind: 'heard' }>;

/** The outcome of {@link register}, and the time at which its last request was sent. */
interface Registration {
  readonly response: Exclude<JoinResponse, { kind: 'waiting' }>;
  readonly sentAt: LeaseInstant;
}

/**
 * Makes this process a member: sends heartbeats from {@link Member.join} until it leaves or is closed. Any
 * process with a client can join, also several times under different IDs. If the cluster loses the member, for
 * example in a restore, the member joins again with the same ID, incarnation and groups.
 */
export class Member extends EventEmitter<MemberEvents> {
  readonly id: string;
  readonly address: string;
  /** Grows with each process that joins under the same ID, so it can serve as a fencing token. */
  readonly incarnation: number;
  /** Valid while this process may assume that the member is online. */
  readonly lease: MemberLease;
  readonly #cluster: Cluster;
  readonly #registry: MemberRegistryClient;
  readonly #clock: Clock;
  readonly #request: JoinRequest;
  readonly #declaration: Declared;
  /** Undo what the constructor has registered. */
  readonly #stops: readonly (() => void)[];
  readonly #leaseEnds = new Listeners();
  /** `undefined` while the member joins again, and after its end. */
  #heartbeats: HeartbeatSender | undefined;
  /** The cluster to which the versions below belong. */
  #clusterId = 0;
  #version = 0;
  #onlineVersion = 0;
  /** See `LocalMember.fenceVersion`. */
  #fenceVersion = 0;
  #groups: readonly string[] = [];
  /** Whether the member has joined again, and has yet to emit `online`. */
  #isReturning = false;
  #end: MembershipEnd | undefined;
  /** Set until the expiry of the lease is reported. */
  #leaseTimer: Timer | undefined;
  #leaving: Promise<MembershipResponse> | undefined;
  #closing: Promise<void> | undefined;

  private constructor(
    cluster: Cluster,
    clock: Clock,
    request: JoinRequest,
    joined: Joined,
    lease: MemberLease,
  ) {
    super();
    this.id = joined.member.id;
    this.address = request.address;
    this.incarnation = joined.member.incarnation;
    this.lease = lease;
    this.#cluster = cluster;
    this.#clock = clock;
    this.#request = { ...request, metadata: joined.member.metadata, ...this.#identity };
    this.#registry = new MemberRegistryClient(cluster, MEMBER_REGISTRY_NAME);
    this.#declaration = cluster.declare({
      what: `member ${this.id}`,
      restore: (signal) => this.#joinAgain(signal),
      onEnd: (error) => this.#finish(error ? 'failed' : 'closed', error),
    });
    const handleReset = ({ error, reason }: Reset): void => {
      if (reason === 'clusterChanged') this.#handleLoss(error);
    };
    cluster.on('reset', handleReset);
    this.#stops = [
      () => cluster.off('reset', handleReset),
      cluster.workers.addFarewell(() => this.close()),
      addLocalMember(cluster, this.id, () => ({
        incarnation: this.incarnation,
        clusterId: this.#clusterId,
        fenceVersion: this.#fenceVersion,
        hasLease: lease.isValid,
      })),
    ];
    this.#start(joined);
  }

  /**
   * Joins the membership and starts to send heartbeats. If another process is online under the same ID, this
   * waits until that process has closed its member, or its `timeoutMs` has passed.
   *
   * @param cluster Client of the Raft group that keeps the membership; must stay open.
   * @throws DecoraftError `CommandRejected` with `data.code` `InvalidArgument` for invalid options,
   *   `PermissionDenied` for an ID that the token does not allow, or `Overloaded` if the membership is full or
   *   the role `decoraft:member` allows no further group; `NotFound` if the nodes keep no membership;
   *   `AlreadyExists` if a later process joins under the same ID during the wait; and the errors of every command.
   */
  static async join(cluster: Cluster, options: MemberOptions): Promise<Member> {
    const { address, clock = cluster.ports.clock, groups = [], id, metadata = {}, signal } = options;
    const { timeoutMs = DEFAULT_TIMEOUT_MS } = options;
    const request: JoinRequest = { address, groups, metadata, timeoutMs, ...(id !== undefined && { id }) };
    const lease = new MemberLease(clock, timeoutMs);
    const { response, sentAt } = await register(cluster, request, { lease, signal }).catch(rethrowWithAdvice);
    if (response.kind !== 'joined') {
      const message = `member ${id}: a later process has joined under this ID; give each process an ID of its own`;
      throw new DecoraftError('AlreadyExists', message);
    }
    lease.renew(sentAt);
    return new Member(cluster, clock, request, response, lease);
  }

  /** Latest version of the membership that this member has received. Can go back after a restore. */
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

  /** Why the member has ended; `undefined` until then. */
  get end(): MembershipEnd | undefined {
    return this.#end;
  }

  /**
   * Calls `listener` at least once for each end of the lease, whatever its cause, and before the member's events.
   *
   * @internal
   */
  onLeaseEnd(listener: () => void): StopListening {
    return this.#leaseEnds.add(listener);
  }

  /**
   * Joins a group, and creates it if it is missing. Has no effect if the member is already in the group.
   *
   * @throws DecoraftError `CommandRejected` with `data.code` `NotFound` if the member was replaced or
   *   removed, `Unavailable` if it is about to join the membership again, `InvalidArgument` if the name is empty
   *   or longer than 256 characters, `Overloaded` if the member is in 256 groups or the membership has 10,000.
   *   The role `decoraft:member` may be in 16 groups, and may create 16.
   */
  async joinGroup(group: string): Promise<MembershipResponse> {
    const response = await this.#registry.joinGroup(this.#identity, group);
    this.#recordGroups(response.version, [...new Set([...this.#groups, group])]);
    return response;
  }

  /**
   * Leaves a group. Has no effect if the member is not in the group. If the member has led the group, its
   * successor is only elected once no observer of this process names the member as the leader.
   *
   * @throws DecoraftError `CommandRejected` with `data.code` `NotFound` if the member was replaced or
   *   removed, `Unavailable` if it is about to join the membership again.
   */
  async leaveGroup(group: string): Promise<MembershipResponse> {
    const { changed, version } = await this.#registry.leaveGroup(this.#identity, group);
    this.#recordGroups(
      version,
      this.#groups.filter((other) => other !== group),
    );
    if (changed) await this.#confirmHandover(version);
    return { changed, version: this.#version };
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
    if (this.#end === 'replaced' || this.#end === 'removed') return this.close();
    this.#finish('left');
    this.#leaving ??= this.#resign('leave');
    try {
      this.#recordVersion(await this.#leaving);
    } catch (thrown) {
      this.#leaving = undefined;
      throw thrown;
    }
  }

  /**
   * Ends the lease, and takes the member offline at once, so that a restart under the same ID need not wait. A
   * member with a generated ID is removed. Draining or closing the connection also calls this.
   *
   * Never rejects. If no leader responds within 2 s, the member goes offline after its timeout.
   */
  async close(): Promise<void> {
    this.#finish('closed');
    if (this.#end === 'left' || this.#end === 'failed') return;
    this.#closing ??= this.#resign('close', { timeoutMs: CLOSE_TIMEOUT_MS }).then(
      (response) => this.#recordVersion(response),
      () => undefined,
    );
    await this.#closing;
  }

  /** Calls {@link leave} at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return runDisposer(() => this.leave());
  }

  get #identity(): MemberIncarnation {
    return { id: this.id, incarnation: this.incarnation };
  }

  /** Also while the connection has lost a lock, because a resignation only releases. */
  #resign(how: 'close' | 'leave', options: CallOptions = {}): Promise<MembershipResponse> {
    return this.#cluster.bypassFences(() => this.#registry.with(options).resign(this.#identity, how));
  }

  #start({ member, version }: Joined): void {
    this.#clusterId = this.#cluster.clusterId;
    this.#version = version;
    this.#fenceVersion = version;
    this.#onlineVersion = member.onlineVersion;
    this.#groups = member.groups;
    this.#heartbeats = new HeartbeatSender({
      cluster: this.#cluster,
      clock: this.#clock,
      lease: this.lease,
      member: this.#identity,
      timeoutMs: member.timeoutMs,
      onResponse: (response, sentAt) => this.#handleResponse(response, sentAt),
      onDenied: (error) => this.#handleLoss(error),
    });
    this.#watchLease();
    this.#heartbeats.start();
  }

  /** Ends the lease, and makes the connection register this member again. */
  #handleLoss(cause: DecoraftError): void {
    if (!this.#heartbeats) return;
    const isExpiryReported = this.#leaseTimer === undefined;
    this.#stop();
    this.#declaration.restore(cause);
    if (!isExpiryReported) this.#notify(() => this.emit('leaseExpired'));
  }

  /** Grants no lease, because the leader may still count from an earlier heartbeat. The next heartbeat does. */
  async #joinAgain(signal: AbortSignal): Promise<void> {
    const request = { ...this.#request, groups: this.#groups };
    const { response } = await register(this.#cluster, request, { isAgain: true, lease: this.lease, signal });
    if (this.#end !== undefined) return;
    if (response.kind !== 'joined') return this.#handleRevocation(response.kind);
    // An acknowledged heartbeat reports the return, so that listeners of `online` find a valid lease.
    this.#isReturning = true;
    this.#start(response);
  }

  #recordVersion({ version }: { readonly version: number }): void {
    this.#version = Math.max(this.#version, version);
  }

  /** Keeps the groups for {@link #joinAgain}. Responses to heartbeats and to commands can overtake each other. */
  #recordGroups(version: number, groups: readonly string[]): void {
    if (version >= this.#version) this.#groups = groups;
    this.#recordVersion({ version });
  }

  #handleResponse(response: HeartbeatResponse, sentAt: LeaseInstant): void {
    if (response.kind === 'replaced' || response.kind === 'removed')
      return this.#handleRevocation(response.kind);
    const isKnown = response.kind === 'heard' && response.cluster === this.#clusterId;
    if (isKnown) this.#handleAcknowledgement(response, sentAt);
    else this.#handleLoss(new DecoraftError('SessionExpired', `the cluster has lost member ${this.id}`));
  }

  #handleAcknowledgement(response: Acknowledgement, sentAt: LeaseInstant): void {
    const { deposedVersion, groups, onlineVersion, version } = response;
    this.#recordGroups(version, groups);
    this.#fenceVersion = Math.max(this.#fenceVersion, onlineVersion);
    if (deposedVersion > 0) void this.#confirmHandover(deposedVersion, this.#request.timeoutMs);
    // After a pause of the process, the response may precede the timer of the lease.
    if (!this.lease.isValid || onlineVersion > this.#onlineVersion) this.#leaseEnds.emit();
    if (this.#end !== undefined) return;
    this.lease.renew(sentAt);
    this.#watchLease();
    if (onlineVersion <= this.#onlineVersion && !this.#isReturning) return;
    this.#isReturning = false;
    this.#onlineVersion = onlineVersion;
    this.#notify(() => this.emit('offline', { version: onlineVersion - 1 }));
    this.#notify(() => this.emit('online', { version: onlineVersion }));
  }

  /** Stops acting as a leader from before `version`, and reports that. Never rejects: heartbeats repeat it. */
  async #confirmHandover(version: number, timeoutMs = CLOSE_TIMEOUT_MS): Promise<void> {
    this.#fenceVersion = Math.max(this.#fenceVersion, version);
    const registry = this.#registry.with({ timeoutMs });
    const confirming = this.#cluster.bypassFences(() => registry.confirmHandover(this.#identity, version));
    await confirming.then(
      (response) => this.#recordVersion(response),
      () => undefined,
    );
  }

  #handleRevocation(reason: 'replaced' | 'removed'): void {
    const error =
      reason === 'replaced'
        ? new DecoraftError('AlreadyExists', `another process has joined as ${this.id}; stop this process`)
        : new DecoraftError('NotFound', `another process has removed ${this.id}; stop, or join again`);
    this.#finish(reason, error);
  }

  #watchLease(): void {
    if (!this.lease.isValid) return;
    this.#leaseTimer?.cancel();
    this.#leaseTimer = this.#clock.after(this.lease.remainingMs, () => {
      this.#leaseTimer = undefined;
      if (this.lease.isValid) return this.#watchLease();
      this.#leaseEnds.emit();
      this.#notify(() => this.emit('leaseExpired'));
    });
  }

  #notify(emit: () => void): void {
    emitSafely(() => this.run(emit));
  }

  #stop(): void {
    this.#heartbeats?.close();
    this.#heartbeats = undefined;
    this.#leaseTimer?.cancel();
    this.#leaseTimer = undefined;
    this.lease.end();
    this.#leaseEnds.emit();
  }

  #finish(reason: MembershipEnd, error?: DecoraftError): void {
    if (this.#end !== undefined) return;
    this.#end = reason;
    this.#stop();
    this.#declaration.withdraw();
    if (error && this.listenerCount('ended') === 0)
      this.#cluster.warn(`member ${this.id} has ended; handle that with member.on('ended', …)`, error);
    this.#notify(() => this.emit('ended', { reason, ...(error && { error }) }));
    // Last, because a listener may close the connection, which then still takes the member offline.
    for (const stop of this.#stops) stop();
  }
}

interface RegisterOptions {
  readonly lease: MemberLease;
  readonly signal: AbortSignal | undefined;
  /** Whether the member has joined before. Only the first join is fenced, because it may replace a successor. */
  readonly isAgain?: boolean;
}

/** Joins the membership. Waits while an earlier process is online under the same ID. */
async function register(
  cluster: Cluster,
  request: JoinRequest,
  { isAgain = false, lease, signal }: RegisterOptions,
): Promise<Registration> {
  const registry = new MemberRegistryClient(cluster, MEMBER_REGISTRY_NAME, signal ? { signal } : {});
  // The calls after the wait must not run as another user, or in another cluster.
  const pin = cluster.pin();
  const waitUntilFree = async ({ id, incarnation }: MemberIncarnation): Promise<void> => {
    for (;;) {
      const { member: holder } = await pin.run(() => registry.member(id));
      if (!holder?.isOnline || holder.incarnation >= incarnation) return;
      await sleep(cluster.ports.clock, WAIT_INTERVAL_MS, signal);
    }
  };
  for (;;) {
    const sentAt = lease.now();
    const join = () => registry.join(request);
    const response = await pin.run(() => (isAgain ? cluster.bypassFences(join) : join()));
    if (response.kind !== 'waiting') return { response, sentAt };
    request = { ...request, ...response.member };
    await cluster.trackWait(`the end of the lease of member ${request.id}`, waitUntilFree(response.member));
  }
}
