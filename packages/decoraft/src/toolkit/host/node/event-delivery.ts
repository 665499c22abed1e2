import {
  type CheckAccess,
  type Clock,
  createRefusal,
  DecoraftError,
  getErrorMessageWithoutCode,
  type Logger,
  type Principal,
} from '../../base/index.js';
import {
  type AcknowledgedPosition,
  compareEventPositions,
  encodeEventRecords,
  type EventPosition,
  LEADER_ENTRY_BYTES,
  MAX_PART_BYTES,
  type OutgoingEventRecord,
  type Proposal,
  type SessionId,
  type SessionPositions,
  type SubscriptionEndedRecord,
  type SubscriptionId,
  type SubscriptionPosition,
} from '../../protocol/index.js';
import { type Account, LONG_SLICE_MS } from '../../rpc/index.js';
import type {
  DeliveryNotice,
  NamedTopics,
  Replica,
  Subscription,
  Subscriptions,
} from '../../state-machine/index.js';
import type { HostPorts } from '../common/ports.js';

/** Maximum subscriptions in one entry, about 32 kB. */
const SUBSCRIPTIONS_PER_ENTRY = 4_096;
/** The most bytes that such an entry takes for one subscription. */
const POSITION_BYTES = 24;

/** Limits of one stream item: large enough to share a write, small enough to share a connection. */
const RECORDS_PER_ITEM = 512;
const BYTES_PER_ITEM = 64 * 1024;
/**
 * Limits of unacknowledged events in flight for one subscription. Later events stay with the replicas, so a
 * slow consumer neither delays others on its connection nor fills memory.
 */
const WINDOW_EVENTS = 4_096;
const WINDOW_BYTES = 4 * 1024 * 1024;

/** Delivery progress of one subscription. Event numbers are those of its topic. */
interface Delivery {
  readonly subscription: Subscription;
  /** Number of the next event to send. */
  sent: number;
  /** Bytes of that event already sent. Large events are sent in parts. */
  sentBytes: number;
  /** Number of the first event that the client has not acknowledged. */
  consumed: number;
  /** Whether the delivery is in the stream's `#ready` queue. */
  isReady: boolean;
  /** Whether the last item included the subscription's newest event, and no event has arrived since. */
  isCaughtUp: boolean;
  /** The stream item that the client was awaiting when the unsent events arrived. It needs no second access check. */
  promptItem: number | undefined;
}

type Ending = Extract<DeliveryNotice, { readonly session: SessionId }>;

type Item = IteratorResult<Uint8Array, undefined>;

/** The authenticated reader of a stream. */
interface Subscriber {
  /** Throws unless it may receive the events of a key. See `CallChecker.checkSubscription`. */
  readonly authorize: (key: string, admitted?: Principal) => void;
  readonly account: Account | undefined;
}

type DeliveryPorts = Pick<HostPorts, 'clock' | 'scheduler' | 'soon'>;

/** Connects a stream to its {@link EventDelivery}. */
interface StreamPort {
  readonly clock: Clock;
  /** Calls `stream.flush` now, or later if the scheduler has other work to run first. */
  requestFlush(stream: SessionEventStream): void;
  /** Called when the client ends the stream. */
  onReturn(stream: SessionEventStream): void;
}

interface Taken {
  readonly position: EventPosition;
  readonly record: OutgoingEventRecord;
  readonly bytes: number;
}

/** Maximum number of clients served without yielding, so that commands run in between. */
const STREAMS_PER_TURN = 256;
/** The kind of work for the scheduler. */
const EVENTS = 'events';

/**
 * Delivers events from the leader, over one stream for each session. While entries are applied, events are
 * only recorded; their subscribers are found and served in separate turns. An event costs work only for its
 * own subscribers.
 */
export class EventDelivery {
  readonly #logger: Logger;
  readonly #replica: Replica;
  readonly #ports: DeliveryPorts;
  readonly #streamPort: StreamPort;
  readonly #acknowledgements = new EventAcknowledgements();
  readonly #streams = new Map<SessionId, SessionEventStream>();
  /** Topics with new events since the last turn. */
  readonly #changedTopics = new Set<string>();
  #endings: Ending[] = [];
  /** Streams that may have something to send, served in rotation. */
  readonly #due = new Set<SessionEventStream>();
  #isTurnScheduled = false;
  #leading = false;

  constructor(replica: Replica, ports: DeliveryPorts, logger: Logger) {
    this.#logger = logger;
    this.#replica = replica;
    this.#ports = ports;
    this.#streamPort = {
      clock: ports.clock,
      requestFlush: (stream) => this.#requestFlush(stream),
      onReturn: (stream) => this.#forget(stream),
    };
  }

  /** Must be called when leadership changes. Losing it ends all streams; clients move to the next leader. */
  setLeading(leading: boolean): void {
    this.#leading = leading;
    if (leading) return;
    const error = createNotLeadingError();
    for (const stream of this.#streams.values()) stream.close(error);
    for (const collection of [this.#streams, this.#changedTopics, this.#due]) collection.clear();
    this.#endings = [];
    this.#acknowledgements.clear();
  }

  /** Records the effects of applied entries on subscriptions. */
  announce(news: readonly DeliveryNotice[]): void {
    if (!this.#leading) return;
    for (const notice of news) {
      if (notice.kind === 'events-lost') this.#logger.log('error', notice.reason);
      else if (this.#streams.size === 0) continue;
      else if (notice.kind === 'events') this.#changedTopics.add(notice.key);
      else this.#endings.push(notice);
    }
    if (this.#streams.size > 0) this.#serveSoon();
  }

  /**
   * Streams all events of the session's subscriptions after the given positions, then new ones. Replaces an
   * earlier stream of the session. An empty item only confirms the stream.
   *
   * @throws DecoraftError `NotLeader`; while it is read, `NotLeader` or `SessionExpired`
   */
  open(request: SessionPositions, checkAccess?: CheckAccess, account?: Account): SessionEventStream {
    if (!this.#leading) throw createNotLeadingError();
    const { checker } = this.#replica;
    const subscriber = checkAccess && {
      authorize: (key: string, admitted?: Principal) => checker.checkSubscription(key, checkAccess, admitted),
      account,
    };
    const stream = new SessionEventStream(request, this.#replica, this.#streamPort, subscriber);
    this.#streams.get(request.session)?.close();
    this.#streams.set(request.session, stream);
    return stream;
  }

  /**
   * Records that the client of `session` has consumed its subscriptions up to these positions.
   *
   * @returns Whether the positions should be logged before the usual time, because a subscription is near its
   *   limit, or is named: the next consumer starts at the logged position.
   */
  acknowledge(session: SessionId, positions: readonly SubscriptionPosition[], account?: Account): boolean {
    if (!this.#leading) return false;
    const stream = this.#streams.get(session);
    let isUrgent = false;
    let canSend = false;
    for (const { position, subscription: id } of positions) {
      const subscription = this.#replica.subscriptions.get(id);
      if (subscription?.session !== session || !subscription.topic.isServed(subscription)) continue;
      const number = subscription.topic.numberAfter(position);
      if (number <= subscription.seen) continue;
      this.#acknowledgements.note(id, position, account);
      isUrgent ||=
        this.#replica.features.named.findLimits(subscription.topic.key) !== undefined ||
        isNearLimit(subscription, number, this.#replica);
      canSend = stream?.acknowledge(id, number) === true || canSend;
    }
    if (stream && canSend) {
      this.#due.add(stream);
      this.#serveSoon();
    }
    return isUrgent;
  }

  /** Returns the positions acknowledged since the last call, as proposals. */
  takeAcknowledged(): readonly Proposal[] {
    return this.#acknowledgements.take();
  }

  #forget(stream: SessionEventStream): void {
    this.#due.delete(stream);
    if (this.#streams.get(stream.session) === stream) this.#streams.delete(stream.session);
  }

  #requestFlush(stream: SessionEventStream): void {
    const { scheduler } = this.#ports;
    if (scheduler.mayRunNow(EVENTS)) return scheduler.runNow(() => stream.flush());
    this.#due.add(stream);
    this.#serveSoon();
  }

  #serveSoon(): void {
    if (this.#isTurnScheduled) return;
    this.#isTurnScheduled = true;
    const { scheduler, soon } = this.#ports;
    const serve = (): void => {
      this.#isTurnScheduled = false;
      this.#findSubscribers();
      this.#serve();
    };
    soon(() => void scheduler.run(EVENTS, this, serve));
  }

  #findSubscribers(): void {
    const { features, subscriptions } = this.#replica;
    // If the consumer of a named subscription has ended, the next consumer may now receive its events.
    if (this.#endings.length > 0) for (const { key } of features.named.all) this.#changedTopics.add(key);
    for (const key of this.#changedTopics) {
      for (const subscription of subscriptions.topic(key)?.subscriptions ?? []) {
        const stream = this.#streams.get(subscription.session);
        if (!stream) continue;
        stream.note(subscription);
        this.#due.add(stream);
      }
    }
    this.#changedTopics.clear();
    const endings = this.#endings;
    this.#endings = [];
    for (const ending of endings) this.#end(ending);
  }

  #end(ending: Ending): void {
    if (ending.kind === 'subscription-over') {
      const { session, subscription } = ending;
      const error = this.#replica.subscriptions.ended(subscription)?.error;
      if (error)
        this.#logger.log('warn', 'a subscription ended', { session, subscription, reason: error.message });
    }
    const stream = this.#streams.get(ending.session);
    if (!stream) return;
    if (ending.kind === 'subscription-over') {
      stream.notifyEnded(ending.subscription);
      this.#due.add(stream);
    } else {
      this.#forget(stream);
      stream.close(new DecoraftError('SessionExpired', `session ${ending.session} has ended`));
    }
  }

  #serve(): void {
    let left = STREAMS_PER_TURN;
    for (const stream of this.#due) {
      if (left-- === 0) return this.#serveSoon();
      this.#due.delete(stream);
      stream.flush();
      if (!this.#ports.scheduler.hasTime) left = 0;
    }
  }
}

/**
 * Event positions that clients have acknowledged and the log does not have yet. They are logged together from
 * time to time. If a leader fails before that, clients acknowledge them again to the next one.
 */
class EventAcknowledgements {
  /** By the account whose `loggedBytes` quota pays for logging them. */
  readonly #positions = new Map<Account | undefined, Map<SubscriptionId, EventPosition>>();

  note(id: SubscriptionId, position: EventPosition, account: Account | undefined): void {
    const own = this.#positions.getOrInsertComputed(account, () => new Map());
    const known = own.get(id);
    if (!known || compareEventPositions(position, known) > 0) own.set(id, position);
  }

  /**
   * Returns and clears the positions, as proposals. If a user has exceeded the `loggedBytes` quota, its
   * positions are held back for a while, and newer ones replace them meanwhile.
   */
  take(): readonly Proposal[] {
    const all: (readonly [SubscriptionId, EventPosition])[] = [];
    for (const [account, own] of this.#positions) {
      if (account && account.getLogPauseMs('acknowledgements') > 0) continue;
      account?.countLogged(LEADER_ENTRY_BYTES + own.size * POSITION_BYTES, 'acknowledgements');
      for (const each of own) all.push(each);
      this.#positions.delete(account);
    }
    all.sort(([left, at], [right, other]) => compareEventPositions(at, other) || left - right);
    const proposals: Proposal[] = [];
    for (let from = 0; from < all.length; from += SUBSCRIPTIONS_PER_ENTRY) {
      const places = groupByPosition(all.slice(from, from + SUBSCRIPTIONS_PER_ENTRY));
      proposals.push({ kind: 'events-seen', places });
    }
    return proposals;
  }

  clear(): void {
    this.#positions.clear();
  }
}

/** @param seen Sorted by position. */
function groupByPosition(
  seen: readonly (readonly [SubscriptionId, EventPosition])[],
): readonly AcknowledgedPosition[] {
  const places: { readonly position: EventPosition; readonly subscriptions: SubscriptionId[] }[] = [];
  for (const [id, position] of seen) {
    const last = places.at(-1);
    if (last && compareEventPositions(last.position, position) === 0) last.subscriptions.push(id);
    else places.push({ position, subscriptions: [id] });
  }
  return places;
}

/**
 * Streams the events of one session to its client. Stores only positions in the replica's events, so a slow
 * subscriber costs the leader no further memory. Creates each item on demand, when the client has granted
 * credit for it.
 *
 * The replica runs the access rule for each subscriber just before it publishes an event. The stream runs the
 * rule again before sending, or a user could leave events unread, and fetch them after losing access. The
 * exception is a *prompt* event, which the client was already awaiting: its short wait on this node is no
 * different from a slow network.
 */
export class SessionEventStream implements AsyncIterator<Uint8Array, undefined> {
  readonly session: SessionId;
  readonly #subscriptions: Subscriptions;
  readonly #named: NamedTopics;
  readonly #rows: Replica['rows'];
  readonly #port: StreamPort;
  readonly #subscriber: Subscriber | undefined;
  readonly #refused = new WeakSet<Subscription>();
  readonly #deliveries = new Map<SubscriptionId, Delivery>();
  /** Deliveries with events to send, served in rotation. */
  #ready: Delivery[] = [];
  #endedRecords: SubscriptionEndedRecord[] = [];
  /** The items so far, with the one being created. The first confirms the stream, even if it is empty. */
  #itemCount = 0;
  #reader: PromiseWithResolvers<Item> | undefined;
  #end: { readonly error: DecoraftError | undefined } | undefined;

  constructor(
    { positions, session }: SessionPositions,
    { features, rows, subscriptions }: Replica,
    port: StreamPort,
    subscriber?: Subscriber,
  ) {
    this.#subscriber = subscriber;
    this.session = session;
    this.#subscriptions = subscriptions;
    this.#named = features.named;
    this.#rows = rows;
    this.#port = port;
    for (const subscription of subscriptions.ofSession(session)) this.#add(subscription);
    for (const { position, subscription: id } of positions) {
      const delivery = this.#deliveries.get(id);
      if (delivery)
        delivery.sent = Math.max(delivery.sent, delivery.subscription.topic.numberAfter(position));
      else if (subscriptions.get(id)?.session !== session) this.notifyEnded(id);
    }
    // The first items check the permission of each subscription, even if it has no events.
    for (const delivery of this.#deliveries.values()) this.#refresh(delivery, subscriber !== undefined);
  }

  /** Must be called when a subscription of the session may have new events. */
  note(subscription: Subscription): void {
    const delivery = this.#deliveries.get(subscription.id) ?? this.#add(subscription);
    if (!delivery) return;
    this.#refresh(delivery);
    if (delivery.isCaughtUp && delivery.isReady && this.#reader) delivery.promptItem = this.#itemCount + 1;
    delivery.isCaughtUp &&= delivery.sent === subscription.topic.end;
  }

  /** Records that the client has consumed the events before `number`. Returns true if more can be sent. */
  acknowledge(id: SubscriptionId, number: number): boolean {
    const delivery = this.#deliveries.get(id);
    if (!delivery || number <= delivery.consumed) return false;
    delivery.consumed = number;
    this.#refresh(delivery);
    return delivery.isReady;
  }

  notifyEnded(id: SubscriptionId, reason = this.#subscriptions.ended(id)?.error): void {
    this.#deliveries.delete(id);
    if (this.#end) return;
    // Bound the memory: a client that reads its stream never has this many unread endings.
    if (this.#endedRecords.length > 2 * (this.#subscriber?.account?.quotas.subscriptions ?? Infinity))
      return this.close(
        createRefusal('Overloaded', 'too many ended subscriptions are unread; open a new stream'),
      );
    this.#endedRecords.push({
      kind: 'ended',
      subscription: id,
      code: reason?.code ?? 'NotFound',
      message: reason ? getErrorMessageWithoutCode(reason) : `subscription ${id} does not exist`,
    });
  }

  /** Resolves a pending {@link next} if there is something to send. */
  flush(): void {
    const reader = this.#reader;
    if (!reader || !this.#hasItem) return;
    this.#reader = undefined;
    reader.resolve({ done: false, value: this.#item() });
  }

  /** Ends the stream, with an error if one is given. */
  close(error?: DecoraftError): void {
    this.#end ??= { error };
    const reader = this.#reader;
    this.#reader = undefined;
    if (error) reader?.reject(error);
    else reader?.resolve({ done: true, value: undefined });
  }

  next(): Promise<Item> {
    if (this.#end?.error) return Promise.reject(this.#end.error);
    if (this.#end) return Promise.resolve({ done: true, value: undefined });
    const reader = Promise.withResolvers<Item>();
    this.#reader = reader;
    if (this.#hasItem) this.#port.requestFlush(this);
    return reader.promise;
  }

  return(): Promise<Item> {
    this.close();
    this.#port.onReturn(this);
    return Promise.resolve({ done: true, value: undefined });
  }

  get #hasItem(): boolean {
    return this.#itemCount === 0 || this.#endedRecords.length > 0 || this.#ready.length > 0;
  }

  /** Checks access again, since the token or the rules may have changed. A refusal ends the subscription. */
  #checkAccess(subscription: Subscription, key: string, admitted?: Principal): boolean {
    if (!this.#subscriber) return true;
    if (this.#refused.has(subscription)) return false;
    try {
      this.#subscriber.authorize(key, admitted);
      return true;
    } catch (thrown) {
      this.#refuse(subscription, DecoraftError.from(thrown));
      return false;
    }
  }

  #refuse(subscription: Subscription, error: DecoraftError): void {
    // The access rule could not read storage, so this is not a denial. The client retries at the next leader.
    if (!this.#rows.isReadable) return this.close(error);
    this.#refused.add(subscription);
    this.notifyEnded(subscription.id, error);
  }

  #isPrompt({ promptItem }: Delivery): boolean {
    return promptItem === this.#itemCount;
  }

  #checkDelivery(delivery: Delivery): boolean {
    const { sent, subscription } = delivery;
    const { admission, key } = subscription;
    const isDecided = admission && admission.from <= sent && this.#isPrompt(delivery);
    return this.#checkAccess(subscription, key, isDecided ? admission.principal : undefined);
  }

  /** A named subscription mixes events with different parameters, so check access for each event. */
  #checkNextEvent({ sent, sentBytes, subscription }: Delivery): boolean {
    const { topic } = subscription;
    const key = this.#subscriber && sentBytes === 0 ? this.#named.findEventKey(topic, sent) : undefined;
    return key === undefined || this.#checkAccess(subscription, key);
  }

  #add(subscription: Subscription): Delivery | undefined {
    if (this.#refused.has(subscription)) return undefined;
    const { id, seen } = subscription;
    const delivery: Delivery = {
      subscription,
      sent: seen,
      sentBytes: 0,
      consumed: seen,
      isReady: false,
      isCaughtUp: false,
      promptItem: undefined,
    };
    this.#deliveries.set(id, delivery);
    return delivery;
  }

  #refresh(delivery: Delivery, needsCheck = false): void {
    if (delivery.isReady || !(canSendMore(delivery) || needsCheck)) return;
    delivery.isReady = true;
    this.#ready.push(delivery);
  }

  #item(): Uint8Array {
    this.#itemCount += 1;
    // Charge the work to the subscriber only if it lags: the events that others publish must not use up the
    // quota of a subscriber that keeps up.
    const isPrompt = this.#ready.every((delivery) => this.#isPrompt(delivery));
    const account = isPrompt ? undefined : this.#subscriber?.account;
    const events = account ? account.measure(() => this.#takeRecords()) : this.#takeRecords();
    if (this.#endedRecords.length === 0) return encodeEventRecords(events);
    return encodeEventRecords([...this.#endedRecords.splice(-RECORDS_PER_ITEM), ...events]);
  }

  /** Takes the next events of all ready deliveries in rotation, and sorts them by log position. */
  #takeRecords(): readonly OutgoingEventRecord[] {
    const taken: Taken[] = [];
    let bytes = 0;
    let served = 0;
    const unfinished: Delivery[] = [];
    // Only the checks of permissions can take long, because they run code of the application.
    const clock = this.#subscriber && this.#port.clock;
    const startMs = clock?.monotonicMs() ?? 0;
    const isLate = (): boolean => clock !== undefined && clock.monotonicMs() - startMs > LONG_SLICE_MS;
    for (const delivery of this.#ready) {
      if (served > 0 && isLate()) break;
      if (taken.length >= RECORDS_PER_ITEM || bytes >= BYTES_PER_ITEM) break;
      served += 1;
      if (this.#deliveries.get(delivery.subscription.id) !== delivery) continue;
      if (!this.#checkDelivery(delivery)) continue;
      while (taken.length < RECORDS_PER_ITEM && bytes < BYTES_PER_ITEM && canSendMore(delivery)) {
        if (!this.#checkNextEvent(delivery)) break;
        const next = takeNext(delivery);
        if (!next) continue;
        taken.push(next);
        bytes += next.bytes;
        if (this.#named.findLimits(delivery.subscription.topic.key) && isLate()) break;
      }
      delivery.isReady = canSendMore(delivery);
      delivery.isCaughtUp = delivery.sent === delivery.subscription.topic.end;
      if (delivery.isReady) unfinished.push(delivery);
    }
    this.#ready = [...this.#ready.slice(served), ...unfinished];
    if (served > 1) taken.sort((left, right) => compareEventPositions(left.position, right.position));
    return taken.map(({ record }) => record);
  }
}

/** Returns the next event, or the next part of a large one; `undefined` if the event is no longer kept. */
function takeNext(delivery: Delivery): Taken | undefined {
  const { id: subscription, topic } = delivery.subscription;
  const event = topic.at(delivery.sent);
  const { body, position } = event ?? {};
  if (!body || !position || body.length <= MAX_PART_BYTES) {
    delivery.sent++;
    return (
      body && position && { position, record: { kind: 'event', subscription, body }, bytes: body.length }
    );
  }
  const offset = delivery.sentBytes;
  const part = body.subarray(offset, offset + MAX_PART_BYTES);
  const isLast = offset + part.length === body.length;
  delivery.sentBytes = isLast ? 0 : offset + part.length;
  if (isLast) delivery.sent++;
  const record = { kind: 'part', subscription, offset, totalBytes: body.length, part } as const;
  return { position, record, bytes: part.length };
}

/** Whether there is an event to send within the window. Skips events acknowledged in the meantime. */
function canSendMore(delivery: Delivery): boolean {
  const { seen, topic } = delivery.subscription;
  if (delivery.consumed < seen) delivery.consumed = seen;
  if (delivery.sent < delivery.consumed) {
    delivery.sent = delivery.consumed;
    delivery.sentBytes = 0;
  }
  const { consumed, sent } = delivery;
  if (sent >= topic.end || !topic.isServed(delivery.subscription)) return false;
  if (sent === consumed) return true;
  return sent - consumed < WINDOW_EVENTS && topic.bytesFrom(consumed) - topic.bytesFrom(sent) < WINDOW_BYTES;
}

/** Whether a subscriber has used an eighth of its limit since its last logged position. */
function isNearLimit(subscription: Subscription, number: number, replica: Replica): boolean {
  const { seen, topic } = subscription;
  const { pendingEventBytes, pendingEvents } =
    replica.features.named.findLimits(topic.key) ?? replica.limits.current;
  return (
    (number - seen) * 8 >= pendingEvents ||
    (topic.bytesFrom(seen) - topic.bytesFrom(number)) * 8 >= pendingEventBytes
  );
}

function createNotLeadingError(): DecoraftError {
  return createRefusal('NotLeader', 'this node is not the leader, which sends the events; retry there');
}
