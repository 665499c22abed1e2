import {
  backoff,
  DecoraftError,
  getErrorMessage,
  isOutOfService,
  type Logger,
  MAX_INT32,
  sleep,
  type Wait,
} from '../../base/index.js';
import {
  BEFORE_ALL_EVENTS,
  type ClientProposal,
  compareEventPositions,
  decodeEventRecords,
  encodeSessionPositions,
  EventJoiner,
  type EventPartRecord,
  type EventRecord,
  GROUP_METHOD,
  type RequestId,
  type SessionId,
  type SubscriptionId,
  type SubscriptionPosition,
} from '../../protocol/index.js';
import { decodeValue, methodId } from '../../rpc/index.js';
import type { CommandExecutor } from '../commands/command-executor.js';
import type { LeaseReview } from '../commands/lease-review.js';
import { SessionKeepAlive } from '../commands/session-keep-alive.js';
import {
  addOperationNames,
  type CallTarget,
  createCallArguments,
  encodeCall,
  getReplyValue,
  type GroupCallContext,
  type KeyRouter,
  leaveNode,
  type MachineCall,
} from '../connection/group-call.js';
import { isTokenRefused } from '../connection/login.js';
import type { Route } from '../connection/nodes.js';
import { addUser, type CallOptions, DEFAULT_TIMEOUT_MS } from '../connection/options.js';
import { type ClientSubscription, reportListenerError, type SubscriptionFeed } from './subscription.js';

const EVENTS = methodId(GROUP_METHOD.events);
const RELAY_EVENTS = methodId(GROUP_METHOD.relayEvents);
const BACKOFF = { baseMs: 20, maxMs: 500 } as const;

/** A complete event, or the end of a subscription. */
export type WholeRecord = Exclude<EventRecord, EventPartRecord>;

export interface EventReaderOptions extends GroupCallContext {
  readonly logger: Logger;
  readonly hasSubscriptions: () => boolean;
  /** The last received position of each subscription; the stream continues after it. */
  readonly positions: () => readonly SubscriptionPosition[];
  readonly onRecord: (record: WholeRecord) => void;
  /** Called when a leader starts or stops serving the stream. */
  readonly onLive: (isLive: boolean) => void;
  /** The cluster has expired the session. */
  readonly onExpired: (session: SessionId, error: DecoraftError) => void;
}

/** Reads the event stream of a session from the leader, and reopens it whenever it breaks. */
export class EventReader {
  readonly #options: EventReaderOptions;
  #stream: AbortController | undefined;
  /** The session whose events are being read. */
  #session: SessionId | undefined;
  /** The node from which the stream was requested, whether or not an item has arrived. */
  #requestedFrom: Route | undefined;
  #isLive = false;
  #lastFailure = '';

  constructor(options: EventReaderOptions) {
    this.#options = options;
  }

  /** Whether a leader serves the stream now. */
  get isLive(): boolean {
    return this.#isLive;
  }

  /** Whether the stream comes over a connection that has gone silent. */
  get isSilent(): boolean {
    return this.#requestedFrom?.channel.isSilent ?? false;
  }

  /** Why the last stream ended; empty before that. */
  get lastFailure(): string {
    return this.#lastFailure;
  }

  /** Reopens the stream after the last received position. */
  resume(): void {
    this.#stream?.abort();
  }

  /** Restarts the stream or its connection attempt, unless it comes from `address`, the likely leader. */
  follow(address: string): void {
    if (this.#session !== undefined && this.#requestedFrom?.address !== address) this.resume();
  }

  /** Reopens the stream if it comes from `address`, which did not respond, so the stream may hang. */
  suspect(address: string): void {
    if (this.#requestedFrom?.address === address) this.resume();
  }

  /**
   * Reads the events of this session until it has no subscriptions.
   *
   * @throws DecoraftError `NotMember`, `Corrupted` or `DiskFailed` if all known nodes were removed or have
   *   stopped; `Unauthenticated` or `PermissionDenied` if the client has lost its access.
   */
  async read(session: SessionId): Promise<void> {
    if (this.#session === session) return;
    this.#session = session;
    const hasEnded = (): boolean => !this.#options.hasSubscriptions() || this.#session !== session;
    for (let failures = 0; !hasEnded();) {
      const stream = new AbortController();
      this.#stream = stream;
      try {
        await this.#readOnce(session, stream.signal, () => (failures = 0));
      } catch (thrown) {
        const error = DecoraftError.from(thrown);
        if (error.code === 'SessionExpired') return this.#options.onExpired(session, error);
        const hasLostAccess = error.nextStep === 'sign in' && !isTokenRefused(error);
        if (isOutOfService(error) || hasLostAccess) throw error;
        if (!stream.signal.aborted) await this.#pause(failures++, thrown);
      }
    }
    if (this.#session === session) this.#session = undefined;
  }

  /** Stops reading: the session or its last subscription has ended. */
  stop(): void {
    this.#session = undefined;
    this.resume();
  }

  async #readOnce(session: SessionId, signal: AbortSignal, onItem: () => void): Promise<void> {
    const { nodes, positions, seen, service, onRecord, user } = this.#options;
    const options = { signal, metadata: addUser(user, seen.sessionMetadata), isRepeatable: true };
    const route = await nodes.toLeader(signal);
    const { address, channel, insteadOf } = route;
    const method = insteadOf === undefined ? EVENTS : RELAY_EVENTS;
    const request = encodeSessionPositions({ session, positions: positions() });
    this.#requestedFrom = route;
    const joiner = new EventJoiner();
    try {
      for await (const item of channel.stream(service, method, request, options)) {
        onItem();
        this.#setLive(true);
        for (const record of decodeEventRecords(item)) {
          const whole = record.kind === 'part' ? joiner.add(record) : record;
          if (whole) onRecord(whole);
        }
      }
      throw new DecoraftError('Unavailable', 'the node ended the event stream');
    } catch (thrown) {
      if (isOutOfService(thrown)) throw leaveNode(nodes, address, thrown);
      if (!signal.aborted) nodes.doubtLeader(address);
      nodes.noteLeader(DecoraftError.from(thrown).leaderAddress);
      throw thrown;
    } finally {
      this.#requestedFrom = undefined;
      this.#setLive(false);
    }
  }

  #setLive(isLive: boolean): void {
    if (this.#isLive === isLive) return;
    this.#isLive = isLive;
    this.#options.onLive(isLive);
  }

  async #pause(failures: number, thrown: unknown): Promise<void> {
    const { logger, ports } = this.#options;
    this.#lastFailure = getErrorMessage(thrown);
    logger.log('debug', 'event stream interrupted; resuming', { reason: getErrorMessage(thrown) });
    const hinted = failures === 0 && DecoraftError.from(thrown).leaderAddress !== undefined;
    const delayMs = hinted ? 0 : backoff(failures, BACKOFF, ports.random);
    await sleep(ports.clock, delayMs);
  }
}

/** How many events are kept for subscriptions whose registration has not returned yet. */
const MAX_EARLY_RECORDS = 65_536;

export interface EventDispatcherOptions extends GroupCallContext {
  readonly commands: CommandExecutor;
  readonly review: LeaseReview;
  readonly sessionTimeoutMs: number;
  readonly logger: Logger;
  readonly router: KeyRouter<EventDispatcher>;
  /** Whether the heartbeats of this group keep the session alive. Otherwise they only acknowledge events. */
  readonly isRoot: boolean;
  /** Whether the application waits for a call, or for something like a lock. */
  readonly isWaiting: () => boolean;
  /** Fetches the group's current children, so that `router` finds the targets that a split has moved. */
  readonly findChildren: (targets: readonly CallTarget[], options: CallOptions) => Promise<unknown>;
}

/**
 * Manages the subscriptions of a session: registers them through the log, dispatches events from one stream,
 * and acknowledges consumed events with the heartbeats.
 */
export class EventDispatcher implements SubscriptionFeed {
  readonly #options: EventDispatcherOptions;
  readonly #reader: EventReader;
  readonly #heartbeats: SessionKeepAlive;
  readonly #subscriptions = new Map<SubscriptionId, ClientSubscription>();
  /** Subscriptions with consumed events that are not acknowledged yet. */
  readonly #consumers = new Set<ClientSubscription>();
  /** Registrations in flight. An event with an unknown subscription ID may belong to one of them. */
  #registering = 0;
  #early: WholeRecord[] = [];
  /** Subscriptions to entities that the group does not have. A split may have moved them. */
  readonly #missing = new Map<SubscriptionId, DecoraftError>();
  #closed = false;

  constructor(options: EventDispatcherOptions) {
    const { commands } = options;
    const onExpired: CommandExecutor['expireSession'] = (session, error) =>
      commands.expireSession(session, error);
    this.#options = options;
    this.#reader = new EventReader({
      ...options,
      hasSubscriptions: () => !this.#closed && this.#subscriptions.size > 0,
      positions: () => [...this.#subscriptions.values()].flatMap((one) => getPosition(one, 'received')),
      onRecord: (record) => this.#dispatch(record),
      onLive: (isLive) => this.#setLive(isLive),
      onExpired,
    });
    this.#heartbeats = new SessionKeepAlive({
      ...options,
      review: options.isRoot ? options.review : undefined,
      session: () => (options.isRoot || this.#subscriptions.size > 0 ? commands.session : undefined),
      positions: (which) => this.#getConsumedPositions(which),
      isIdle: () => !options.isWaiting() && this.#consumers.size === 0 && this.waits().length === 0,
      onLeader: (address) => this.#reader.follow(address),
      onRelayed: (address) => {
        // Any follower may serve the stream, but a node that has not responded yet may be dead.
        if (!this.#reader.isLive || this.#reader.isSilent) this.#reader.follow(address);
      },
      onTimeout: (address) => this.#reader.suspect(address),
      onExpired,
    });
    // The stream and the heartbeat may both hang on a dead node, so also follow the leader that answers a
    // command. The users of `actAs` share one `NodeRouter` and so cannot set this; they wait for a heartbeat.
    if (options.user === undefined)
      options.nodes.onLeaderConfirmed = (address) => this.#reader.follow(address);
    commands.onExpired(({ error }) => {
      this.#heartbeats.sessionEnded(error);
      // At a reset, a subscription ends with the same error as a registration that is still pending.
      this.#endAll(options.ended.reason ?? error);
    });
  }

  /** Reports the subscriptions while no leader delivers their events. */
  waits(): readonly Wait[] {
    const { size } = this.#subscriptions;
    if (size === 0 || this.#reader.isLive) return [];
    const { lastFailure } = this.#reader;
    const details = `${size} resuming${lastFailure === '' ? '' : `; ${lastFailure}`}`;
    return [{ what: 'a leader to deliver events to subscriptions', details }];
  }

  async unsubscribe(id: SubscriptionId, target: CallTarget, timeoutMs = DEFAULT_TIMEOUT_MS): Promise<void> {
    const { commands, findChildren, router } = this.#options;
    this.#forget(id);
    if (this.#subscriptions.size === 0) this.#reader.stop();
    if (this.#closed) return;
    const call: MachineCall = { machine: 'subscription', operation: 0, name: String(id), args: [] };
    const { outcome } = await commands.submit(call, { timeoutMs }, (origin) => ({
      kind: 'unsubscribe',
      origin,
      subscription: id,
    }));
    // A non-empty value is `MAY_HAVE_MOVED`: a split may have moved the subscription, so end it in the child.
    if (target.key === undefined || outcome.kind !== 'value' || outcome.value.length === 0) return;
    if (router.find(target) === this) await findChildren([target], { timeoutMs });
    const owner = router.find(target);
    if (owner !== this) await owner.unsubscribe(id, target, timeoutMs);
  }

  /** Reopens the stream after the last received position, to fetch events that did not fit into a queue. */
  resume(): void {
    this.#reader.resume();
  }

  /** Acknowledges consumed events of a subscription: with the next heartbeat, or at once if `isUrgent`. */
  consumed(subscription: ClientSubscription, isUrgent: boolean): void {
    this.#consumers.add(subscription);
    if (isUrgent) void this.acknowledge();
  }

  /** Acknowledges all consumed events now. */
  acknowledge(): Promise<void> {
    return this.#heartbeats.send();
  }

  /** Must be called for each pulse, a node's periodic message. An idle client then sends its heartbeat. */
  handlePulse(): void {
    this.#heartbeats.handlePulse();
  }

  /** See `Cluster.confirmSession`. */
  async confirmSession(options: CallOptions): Promise<AbortSignal> {
    if (this.#options.commands.awaitsLease)
      await this.#heartbeats.limitWait(this.#options.commands.openLease(), options);
    return this.#heartbeats.confirm(options);
  }

  /** See `SessionKeepAlive.checkTime`. */
  checkSessionTime(): void {
    this.#heartbeats.checkTime();
  }

  report(thrown: unknown): void {
    reportListenerError(this.#options.logger, thrown);
  }

  /** Starts sending heartbeats. Called once, when the cluster is connected. */
  start(): void {
    this.#heartbeats.start();
  }

  close(): void {
    this.#closed = true;
    this.#heartbeats.close();
    this.#reader.stop();
    for (const subscription of this.#subscriptions.values()) subscription.endWithConnection();
    this.#subscriptions.clear();
    this.#consumers.clear();
  }

  /** Registers a subscription through the log. Resolves once the group has committed it. */
  async register(subscription: ClientSubscription, call: MachineCall, options: CallOptions): Promise<void> {
    const { commands } = this.#options;
    const args = createCallArguments(this.#options, call);
    let session: SessionId | undefined;
    const createProposal = (origin: RequestId): ClientProposal => {
      session = origin.session;
      return { kind: 'subscribe', origin, ...encodeCall(call, args) };
    };
    subscription.target = call;
    this.#registering++;
    try {
      const reply = await commands.submit(call, options, createProposal, args);
      getReplyValue(reply);
      const id = reply.index as SubscriptionId;
      const owner = this.#options.router.find(call);
      if (owner !== this) return await owner.#adopt(subscription, id, session);
      this.#add(subscription, id, session);
      for (const record of this.#early) if (record.subscription === id) this.#dispatch(record);
    } catch (thrown) {
      throw addOperationNames(thrown, call);
    } finally {
      this.#registering--;
      if (this.#registering === 0) this.#early = [];
    }
  }

  /** @throws DecoraftError `SessionExpired` unless `session` is still open. */
  #add(subscription: ClientSubscription, id: SubscriptionId, session: SessionId | undefined): void {
    if (session === undefined || this.#options.commands.session !== session) throw createExpiredError(id);
    this.#subscriptions.set(id, subscription);
    subscription.markRegistered(id, this);
    if (this.#reader.isLive) subscription.setLive(true);
    this.#reader.read(session).catch((thrown: unknown) => this.#endAll(thrown));
  }

  /** Takes over a subscription that this group has received from its parent, with its unread events. */
  async #adopt(
    subscription: ClientSubscription,
    id: SubscriptionId,
    session: SessionId | undefined,
  ): Promise<void> {
    await this.#options.commands.openLease();
    if (this.#closed) return subscription.endWithConnection();
    // The application has closed the subscription meanwhile, and its `unsubscribe` reaches this group too.
    if (subscription.hasEnded && subscription.id !== undefined) return;
    // Reopen the stream: an open one has skipped the events of this subscription.
    this.resume();
    this.#add(subscription, id, session);
  }

  /** Moves the missing subscriptions to the children that have them, and ends the others. Never rejects. */
  async #findMissing(): Promise<void> {
    const { commands, findChildren, router } = this.#options;
    // Wait until the other records of the same stream item are dispatched, so one lookup covers them all.
    await Promise.resolve();
    while (this.#missing.size > 0) {
      const missing = [...this.#missing];
      const session = commands.session;
      const targets = missing.flatMap(([id]) => this.#subscriptions.get(id)?.target ?? []);
      const failure = await findChildren(targets, { timeoutMs: MAX_INT32 }).then(
        () => undefined,
        (thrown: unknown) => DecoraftError.from(thrown),
      );
      for (const [id, error] of missing) {
        const subscription = this.#subscriptions.get(id);
        this.#missing.delete(id);
        if (!subscription) continue;
        const owner = router.find(subscription.target);
        this.#forget(id);
        if (owner === this) subscription.end(failure ?? error);
        else
          owner
            .#adopt(subscription, id, session)
            .catch((thrown: unknown) => subscription.end(DecoraftError.from(thrown)));
      }
      if (this.#subscriptions.size === 0) this.#reader.stop();
    }
  }

  #dispatch(record: WholeRecord): void {
    const subscription = this.#subscriptions.get(record.subscription);
    if (!subscription) return this.#keepForRegistration(record);
    if (record.kind === 'event') {
      const { position, value } = record;
      this.#options.seen.noteIndex(position.index);
      subscription.push({ position, bytes: value.length, value: () => decodeValue(value) });
    } else if (record.code === 'NotFound' && subscription.target.key !== undefined) {
      if (this.#missing.size === 0) void this.#findMissing();
      this.#missing.set(record.subscription, new DecoraftError(record.code, record.message));
      subscription.setLive(false);
    } else {
      this.#forget(record.subscription);
      subscription.end(new DecoraftError(record.code, record.message));
      // The group keeps events for a refused subscription until it is removed.
      if (record.code === 'PermissionDenied')
        this.unsubscribe(record.subscription, subscription.target).catch(() => undefined);
    }
  }

  /**
   * Keeps an event for a registration in flight. Above the limit, reopens the stream: the cluster still has
   * the events that were dropped.
   */
  #keepForRegistration(record: WholeRecord): void {
    if (this.#registering === 0) return;
    if (this.#early.length < MAX_EARLY_RECORDS) this.#early.push(record);
    else this.resume();
  }

  #forget(id: SubscriptionId): void {
    const subscription = this.#subscriptions.get(id);
    this.#subscriptions.delete(id);
    if (subscription) this.#consumers.delete(subscription);
  }

  #getConsumedPositions(which: 'changed' | 'all'): readonly SubscriptionPosition[] {
    const consumers = which === 'all' ? this.#subscriptions.values() : this.#consumers;
    const positions = [...consumers].flatMap((one) => getPosition(one, 'consumed'));
    for (const consumer of this.#consumers) consumer.markAcknowledged();
    this.#consumers.clear();
    return positions;
  }

  /** When the stream resumes, acknowledges at once: a new leader only has the logged positions. */
  #setLive(isLive: boolean): void {
    for (const subscription of this.#subscriptions.values()) subscription.setLive(isLive);
    if (isLive) void this.acknowledge();
  }

  #endAll(reason: unknown): void {
    for (const subscription of this.#subscriptions.values()) subscription.end(DecoraftError.from(reason));
    this.#subscriptions.clear();
    this.#consumers.clear();
    this.#reader.stop();
  }
}

function getPosition(
  subscription: ClientSubscription,
  which: 'received' | 'consumed',
): SubscriptionPosition[] {
  const { id } = subscription;
  const position = subscription[which];
  const isKnown = which === 'received' || compareEventPositions(position, BEFORE_ALL_EVENTS) > 0;
  return id !== undefined && isKnown ? [{ subscription: id, position }] : [];
}

function createExpiredError(id: SubscriptionId): DecoraftError {
  return new DecoraftError(
    'SessionExpired',
    `the session of subscription ${id} has expired; subscribe again`,
  );
}
