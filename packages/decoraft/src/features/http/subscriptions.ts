/**
 * Events for a client that cannot acknowledge them. Each stream has a session of its own, which outlives the
 * response, and which the ID of each event names: so the client resumes on any node. The latest events stay
 * unacknowledged, because they may not have arrived. A stream only resumes if the group still has the last
 * event that did arrive, so no gap is silent.
 *
 * In a split group, the root keeps the session. The subscription is in the group that holds its entity, and
 * moves with its unacknowledged events. An ID does not name that group: each stream searches from the root.
 *
 * Uses the group's protocol directly: the ordinary client cannot take over a session.
 */
import {
  amendError,
  bytesToKey,
  ByteWriter,
  type Clock,
  DecoraftError,
  hasCode,
  NO_BYTES,
  onAbort,
  sleep,
  stableHash,
  type Timer,
} from '../../toolkit/base/index.js';
import {
  BEFORE_ALL_EVENTS,
  type Call,
  type ClientProposal,
  compareEventPositions,
  decodeEventRecords,
  decodeResponse,
  encodeClientProposal,
  encodeSessionPositions,
  EventJoiner,
  type EventPosition,
  getOpenedSession,
  getPartition,
  getSlot,
  GROUP_METHOD,
  type GroupInfo,
  type GroupLimits,
  groupServiceName,
  hasSlot,
  type Reply,
  type SessionId,
  type SplitInfo,
  type SubscriptionId,
  writeFreshness,
} from '../../toolkit/protocol/index.js';
import { type Channel, decodeValue, methodId, serviceId } from '../../toolkit/rpc/index.js';
import type { Caller } from './callers.js';
import type { Message } from './streams.js';

/** The time that a client has to resume. */
const SESSION_TIMEOUT_MS = 30_000;
const KEEP_ALIVE_MS = 3_000;
/** The time for which a stream waits for a leader. */
const RETRY_MS = 10_000;
const PAUSE_MS = 100;
/** Above either, the older half of the sent events is acknowledged. */
const KEPT_EVENTS = 1_024;
const KEPT_BYTES = 512 * 1_024;

export interface SubscriptionOptions {
  readonly caller: Caller;
  readonly clock: Clock;
  readonly group: string;
  readonly limits: GroupLimits;
  readonly call: Call;
  /** The key, for an event of an entity. */
  readonly entity: string | undefined;
  readonly lastEventId: string | undefined;
}

/** @throws DecoraftError `SessionExpired` or `SubscriptionOverflow` if events are lost. */
export async function* followEvents(
  options: SubscriptionOptions,
  signal: AbortSignal,
): AsyncGenerator<readonly Message[], void> {
  const channel = await options.caller.openChannel();
  try {
    if (signal.aborted) return;
    onAbort(signal, () => channel.close());
    yield* new EventFollower(options, channel).run();
  } finally {
    channel.close();
  }
}

class EventFollower {
  readonly #options: SubscriptionOptions;
  readonly #channel: Channel;
  /** The services of the group that the client names, and of its part that has the subscription. */
  readonly #root: number;
  #holder: number;
  /** See `Caller.detachedSessions`. */
  readonly #detached: Map<SessionId, number>;
  #cluster = 0;
  #session = 0 as SessionId;
  #subscription = 0 as SubscriptionId;
  /** Ends every ID: tells those of other events and clusters apart. */
  #checksum = 0;
  /** The last event that the client has. */
  #sent = BEFORE_ALL_EVENTS;
  /** The last event from the leader. Before {@link #sent} while a stream resumes. */
  #received = BEFORE_ALL_EVENTS;
  #acknowledged = BEFORE_ALL_EVENTS;
  readonly #kept: { readonly position: EventPosition; readonly bytes: number }[] = [];
  #keptBytes = 0;
  #timer: Timer | undefined;

  constructor(options: SubscriptionOptions, channel: Channel) {
    this.#options = options;
    this.#channel = channel;
    this.#root = this.#holder = serviceId(groupServiceName(options.group));
    const { detachedSessions } = options.caller;
    this.#detached = detachedSessions.get(options.group) ?? new Map<SessionId, number>();
    detachedSessions.set(options.group, this.#detached);
  }

  async *run(): AsyncGenerator<readonly Message[], void> {
    const { clock, lastEventId } = this.#options;
    const info = await this.#call(this.#root, GROUP_METHOD.info, NO_BYTES);
    this.#cluster = (decodeValue(info) as GroupInfo).cluster;
    await (lastEventId === undefined ? this.#begin() : this.#resume(lastEventId));
    this.#keepAlive();
    this.#detached.delete(this.#session);
    /** Whether another request has taken over the session. */
    let isResumed = false;
    try {
      for (let untilMs: number | undefined; ;) {
        try {
          for await (const messages of this.#read()) {
            untilMs = undefined;
            yield messages;
          }
          isResumed = true;
          return;
        } catch (thrown) {
          if (hasCode(thrown, 'NotFound') && (await this.#followSplit())) continue;
          await this.#pause(thrown, (untilMs ??= clock.monotonicMs() + RETRY_MS));
        }
      }
    } finally {
      this.#timer?.cancel();
      if (!isResumed) this.#detached.set(this.#session, clock.monotonicMs());
    }
  }

  /** A client that opens and closes many streams must not use up its quota of sessions. */
  async #closeExcessSessions(): Promise<void> {
    const { caller, clock } = this.#options;
    for (const [session, sinceMs] of this.#detached) {
      // After this time, it has expired, or was resumed on another node.
      const isOld = clock.monotonicMs() - sinceMs > SESSION_TIMEOUT_MS;
      if (!isOld && this.#detached.size < caller.maxDetachedSessions) return;
      this.#detached.delete(session);
      if (!isOld) await this.#propose({ kind: 'close-session', session }).catch(() => undefined);
    }
  }

  async #begin(): Promise<void> {
    await this.#closeExcessSessions();
    const opened = await this.#propose({ kind: 'open-session', timeoutMs: SESSION_TIMEOUT_MS });
    const session = getOpenedSession(opened, decodeValue);
    this.#setSession(session);
    try {
      this.#subscription = await this.#subscribeAtHolder();
    } catch (thrown) {
      await this.#propose({ kind: 'close-session', session }).catch(() => undefined);
      throw thrown;
    }
  }

  async #subscribeAtHolder(): Promise<SubscriptionId> {
    try {
      return await this.#subscribe(this.#holder, 0);
    } catch (thrown) {
      if (hasCode(thrown, 'Moved') && (await this.#followSplit())) return this.#subscribeAtHolder();
      throw thrown;
    }
  }

  /** Continues with the child that has received the entity. Returns false if there is none. */
  async #followSplit(): Promise<boolean> {
    const { call, entity } = this.#options;
    if (entity === undefined) return false;
    const request = writeFreshness(new ByteWriter(), {
      consistency: 'linearizable',
      cluster: 0,
      minIndex: 0,
    });
    const response = await this.#call(this.#holder, GROUP_METHOD.children, request.finish());
    const { children, inRoot, partitioned } = decodeValue(response) as SplitInfo;
    if (inRoot.includes(call.machine)) return false;
    const slot = getSlot(getPartition(entity, partitioned.includes(call.machine)));
    const child = children.find((one) => hasSlot(one, slot));
    if (child) this.#holder = serviceId(groupServiceName(child.group));
    return child !== undefined;
  }

  async #resume(id: string): Promise<void> {
    const [session = 0, subscription = 0, index = 0, ordinal = 0, checksum] =
      /^\d{1,16}(?:-\d{1,16}){4}$/.test(id) ? id.split('-').map(Number) : [];
    this.#setSession(session as SessionId);
    if (checksum !== this.#checksum)
      throw createGapError('Last-Event-ID belongs to another event or cluster');
    this.#subscription = subscription as SubscriptionId;
    this.#sent = { index, ordinal };
    if (index === 0 && !(await this.#isUntouched(0))) throw createGapError();
  }

  #setSession(session: SessionId): void {
    const { args, machine, operation } = this.#options.call;
    this.#session = session;
    this.#checksum = stableHash([this.#cluster, session, machine, operation, bytesToKey(args)].join('/'));
  }

  /** The first request of the session in a group. A repetition has the same reply, until it is acknowledged. */
  async #subscribe(service: number, acknowledged: 0 | 1): Promise<SubscriptionId> {
    const origin = { session: this.#session, sequence: 1, acknowledged };
    const proposal = { kind: 'subscribe', origin, ...this.#options.call } as const;
    return (await this.#propose(proposal, service)).index as SubscriptionId;
  }

  /**
   * Whether the group has all events since the start, for a client that has received none. The root's reply
   * to {@link #subscribe}, even `Moved`, stands in for its last event: it is acknowledged before the first one.
   */
  async #isUntouched(acknowledged: 0 | 1): Promise<boolean> {
    try {
      await this.#subscribe(this.#root, acknowledged);
      return true;
    } catch (thrown) {
      if (hasCode(thrown, 'Moved')) return true;
      if (hasCode(thrown, 'InvalidArgument')) return false;
      throw thrown;
    }
  }

  /** Reads one stream from the leader. Yields nothing until it is certain that no event is missing. */
  async *#read(): AsyncGenerator<readonly Message[], void> {
    const joiner = new EventJoiner();
    const request = this.#encodePosition(this.#received);
    for await (const item of this.#channel.stream(
      this.#holder,
      methodId(GROUP_METHOD.relayEvents),
      request,
    )) {
      const messages: Message[] = [];
      const records = decodeEventRecords(item);
      if (records.length === 0 && this.#isUnverified) throw createGapError();
      for (const record of records) {
        if (record.kind === 'ended') {
          if (messages.length > 0) yield messages;
          throw new DecoraftError(record.code, record.message);
        }
        const event = record.kind === 'part' ? joiner.add(record) : record;
        if (event && this.#receive(event.position, event.value.length))
          messages.push({ id: this.#formatId(), value: decodeValue(event.value) });
      }
      if (this.#isUnverified) continue;
      yield messages.length > 0 ? messages : [{ id: this.#formatId() }];
      await this.#acknowledgeOld();
    }
  }

  /** Whether a resumed stream has yet to show that it starts at or before the client's last event. */
  get #isUnverified(): boolean {
    return this.#received.index === 0 && this.#sent.index > 0;
  }

  /** Returns whether the client lacks the event. */
  #receive(position: EventPosition, bytes: number): boolean {
    const isNew = compareEventPositions(position, this.#sent) > 0;
    if (isNew && this.#isUnverified) throw createGapError();
    if (isNew) this.#sent = position;
    this.#received = position;
    this.#kept.push({ position, bytes });
    this.#keptBytes += bytes;
    return isNew;
  }

  #formatId(): string {
    return [this.#session, this.#subscription, this.#sent.index, this.#sent.ordinal, this.#checksum].join(
      '-',
    );
  }

  async #acknowledgeOld(): Promise<void> {
    const { pendingEventBytes, pendingEvents } = this.#options.limits;
    const maxCount = Math.min(KEPT_EVENTS, pendingEvents / 2);
    const maxBytes = Math.min(KEPT_BYTES, pendingEventBytes / 2);
    if (this.#kept.length <= maxCount && this.#keptBytes <= maxBytes) return;
    if (this.#acknowledged.index === 0) await this.#isUntouched(1);
    while (2 * this.#kept.length > maxCount || 2 * this.#keptBytes > maxBytes) {
      const { bytes, position } = this.#kept.shift()!;
      this.#acknowledged = position;
      this.#keptBytes -= bytes;
    }
    await this.#call(this.#holder, GROUP_METHOD.relayKeepAlive, this.#encodePosition(this.#acknowledged));
  }

  /** The stream reports what makes a heartbeat fail. */
  #keepAlive(): void {
    const request = this.#encodePosition(this.#acknowledged);
    for (const service of new Set([this.#root, this.#holder]))
      this.#channel
        .call(service, methodId(GROUP_METHOD.relayKeepAlive), request, { timeoutMs: KEEP_ALIVE_MS })
        .catch(() => undefined);
    this.#timer = this.#options.clock.after(KEEP_ALIVE_MS, () => this.#channel.isOpen && this.#keepAlive());
  }

  #encodePosition(position: EventPosition): Uint8Array {
    const positions = [{ subscription: this.#subscription, position }];
    return encodeSessionPositions({ session: this.#session, positions });
  }

  /** Returns the index of the entry. */
  async #propose(proposal: ClientProposal, service = this.#root): Promise<Reply> {
    const response = await this.#call(service, GROUP_METHOD.propose, encodeClientProposal(proposal));
    const reply = decodeResponse(response).replies[0]!;
    const { outcome } = reply;
    if (outcome.kind === 'error') throw new DecoraftError(outcome.code, outcome.message);
    return reply;
  }

  /** All calls may be repeated. A session that is opened twice expires. */
  async #call(service: number, method: string, payload: Uint8Array): Promise<Uint8Array> {
    const untilMs = this.#options.clock.monotonicMs() + RETRY_MS;
    for (;;) {
      try {
        return await this.#channel.call(service, methodId(method), payload, {
          timeoutMs: KEEP_ALIVE_MS,
        });
      } catch (thrown) {
        await this.#pause(thrown, untilMs);
      }
    }
  }

  /** Waits before a retry. Throws if none can help, or if the time is up. */
  async #pause(thrown: unknown, untilMs: number): Promise<void> {
    const { clock } = this.#options;
    const error = DecoraftError.from(thrown);
    // A follower cancels the streams that it relays when the leader changes.
    const isTransient =
      hasCode(
        error,
        'Cancelled',
        'DeadlineExceeded',
        'Indeterminate',
        'NoLeader',
        'NotLeader',
        'Unavailable',
      ) ||
      error.retryAfterMs !== undefined ||
      // This node's copy of the placement table may not list the child yet.
      (error.code === 'Unimplemented' && this.#holder !== this.#root);
    if (!isTransient || !this.#channel.isOpen || clock.monotonicMs() > untilMs)
      throw amendError(error, { mayHaveHappened: false });
    await sleep(clock, PAUSE_MS);
  }
}

function createGapError(reason = 'events after Last-Event-ID are no longer kept'): DecoraftError {
  return new DecoraftError(
    'SubscriptionOverflow',
    `${reason}; subscribe without it, and read the state again`,
  );
}
