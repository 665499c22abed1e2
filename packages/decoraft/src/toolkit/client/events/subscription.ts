import {
  type DecoraftError,
  failRunningStream,
  getDetail,
  getErrorMessage,
  hasCode,
  type Logger,
  MAX_INT32,
  noopLogger,
  onAbort,
  runDisposer,
  throwUncaught,
  waitForItem,
} from '../../base/index.js';
import {
  BEFORE_ALL_EVENTS,
  compareEventPositions,
  type EventPosition,
  type SubscriptionId,
} from '../../protocol/index.js';
import type { CallTarget } from '../connection/group-call.js';
import { StatusTracker } from '../connection/status-tracker.js';

/**
 * The status of a subscription.
 *
 * - `live`: a leader delivers events.
 * - `resuming`: no leader delivers events, because the subscription is being registered or the client is
 *   looking for the leader. No event is lost in silence: a loop throws, and a callback reports a gap.
 * - `ended`: final. `reason` is set if the cluster ended the subscription, and undefined if its owner did.
 */
export type SubscriptionStatus =
  | { readonly kind: 'live' }
  | { readonly kind: 'resuming' }
  | { readonly kind: 'ended'; readonly reason: DecoraftError | undefined };

/** The status of a subscription, whether it uses a loop or a callback. */
export interface SubscriptionState {
  readonly status: SubscriptionStatus;
  /**
   * Yields the current status and later changes, and ends after `ended`. A slow loop only receives the latest
   * status.
   *
   * @param options When `signal` aborts, the loop throws its reason.
   */
  statusChanges(options?: { readonly signal?: AbortSignal }): AsyncIterable<SubscriptionStatus>;
  /**
   * Calls `listener` with every later change. Errors that it throws are reported like those of an event
   * callback.
   *
   * @returns A function that removes the listener.
   */
  onStatusChanged(listener: (status: SubscriptionStatus) => void): () => void;
}

export const LIVE: SubscriptionStatus = { kind: 'live' };
export const RESUMING: SubscriptionStatus = { kind: 'resuming' };

export function createSubscriptionStatus(): StatusTracker<SubscriptionStatus> {
  return new StatusTracker({ first: RESUMING, isFinal: ({ kind }) => kind === 'ended', backlog: 1 });
}

/** Logs an error thrown by a listener. Without a logger, it surfaces as an uncaught exception. */
export function reportListenerError(logger: Logger | undefined, thrown: unknown): void {
  if (!logger || logger === noopLogger) return throwUncaught(thrown);
  logger.log('error', 'a listener threw an error', { reason: getErrorMessage(thrown), err: thrown });
}

/**
 * How many events are queued here for a slow consumer; later ones stay on the cluster until there is space.
 * Without acknowledgements, a leader sends at most this many events and at most 4 MiB.
 */
const QUEUE_LIMIT = 4_096;
/** Consumed events are acknowledged with the next heartbeat, or at once above these limits. */
const URGENT_EVENTS = 256;
const URGENT_BYTES = 256 * 1024;

/**
 * The events of one subscription as an async iterable: each event exactly once, in log order, across
 * reconnects and leader changes. Leaving the loop unsubscribes. The loop throws if the cluster ends the
 * subscription.
 *
 * A slow loop is safe: unread events are queued, first in the client and then on the cluster, up to the
 * group's limits `pendingEvents` and `pendingEventBytes`. Beyond those, the subscription ends with
 * `SubscriptionOverflow`.
 *
 * The events of a service are not stored. Such a subscription ends with `Unavailable` when its connection does. It
 * ends with `SubscriptionOverflow`, and drops its unread events, if there are 1,024 of them or one is 2 s late.
 */
export interface Subscription<Value> extends AsyncIterable<Value>, SubscriptionState {
  /** Resolves when the subscription is registered: the events of every later command are delivered. */
  readonly ready: Promise<void>;
  /** Unsubscribes and ends a running loop. */
  close(): Promise<void>;
  /** Unsubscribes at the end of the block: `await using changes = machine.onChanged()`. */
  [Symbol.asyncDispose](): Promise<void>;
}

export interface QueuedEvent {
  readonly position: EventPosition;
  /** Size of the encoded value. */
  readonly bytes: number;
  /** Decodes the value when it is consumed. */
  readonly value: () => unknown;
}

/** The event source of a {@link ClientSubscription}. */
export interface SubscriptionFeed {
  unsubscribe(id: SubscriptionId, target: CallTarget, timeoutMs?: number): Promise<void>;
  /** Acknowledges all consumed events now. Never rejects. */
  acknowledge(): Promise<void>;
  /** The queue has space again for events that were left on the cluster. */
  resume(): void;
  /** An event was consumed; if `isUrgent`, the cluster should learn of it soon. */
  consumed(subscription: ClientSubscription, isUrgent: boolean): void;
  /** Reports an error thrown by a user's listener. */
  report(thrown: unknown): void;
}

/** A subscription in the client: filled by the event dispatcher, consumed by a loop. */
export class ClientSubscription implements Subscription<unknown> {
  readonly #registered = Promise.withResolvers<void>();
  readonly #ended = Promise.withResolvers<DecoraftError | undefined>();
  /** The machine or entity whose events it receives. Set before its registration. */
  target: CallTarget = { machine: '' };
  #feed: SubscriptionFeed;
  #id: SubscriptionId | undefined;
  #queue: QueuedEvent[] = [];
  /** Number of consumed events at the start of `#queue`. */
  #consumedCount = 0;
  /** Consumed and not acknowledged yet. */
  #unacknowledgedEvents = 0;
  #unacknowledgedBytes = 0;
  readonly #status = createSubscriptionStatus();
  #received: EventPosition = BEFORE_ALL_EVENTS;
  #consumed: EventPosition = BEFORE_ALL_EVENTS;
  /** Whether events were left on the cluster because the queue was full. */
  #hasMissedEvents = false;
  #end: { readonly error: DecoraftError | undefined } | undefined;
  /** Set if the consumer's signal ended the subscription. */
  #aborted: { readonly reason: unknown } | undefined;
  #hasLostConnection = false;
  #wake: PromiseWithResolvers<void> | undefined;

  constructor(feed: SubscriptionFeed) {
    this.#feed = feed;
    this.#registered.promise.catch(() => undefined);
  }

  /** Undefined until the subscription is registered. */
  get id(): SubscriptionId | undefined {
    return this.#id;
  }

  get status(): SubscriptionStatus {
    return this.#status.current;
  }

  statusChanges({ signal }: { readonly signal?: AbortSignal } = {}): AsyncIterable<SubscriptionStatus> {
    return this.#status.changes(signal);
  }

  onStatusChanged(listener: (status: SubscriptionStatus) => void): () => void {
    return this.#status.onChanged(listener, (thrown) => this.#feed.report(thrown));
  }

  get ready(): Promise<void> {
    return this.#registered.promise;
  }

  get ended(): Promise<DecoraftError | undefined> {
    return this.#ended.promise;
  }

  get hasEnded(): boolean {
    return this.#end !== undefined;
  }

  get unreadCount(): number {
    return this.#queue.length - this.#consumedCount;
  }

  get oldestUnread(): QueuedEvent | undefined {
    return this.#queue[this.#consumedCount];
  }

  /** The position of the last consumed event. */
  get consumed(): EventPosition {
    return this.#consumed;
  }

  /** The position of the last received event; a resumed stream continues after it. */
  get received(): EventPosition {
    return this.#received;
  }

  /** Also called when a split has moved the subscription to the group of another feed. */
  markRegistered(id: SubscriptionId, feed = this.#feed): void {
    this.#feed = feed;
    this.#id = id;
    this.#registered.resolve();
    if (this.#aborted) void this.#unsubscribe(id);
  }

  /** Called when a leader starts or stops delivering events. */
  setLive(isLive: boolean): void {
    this.#status.become(isLive ? LIVE : RESUMING);
  }

  /** Called when all consumed events were acknowledged. */
  markAcknowledged(): void {
    this.#unacknowledgedEvents = 0;
    this.#unacknowledgedBytes = 0;
  }

  /** Queues an event, unless it is a duplicate or the queue is full; then the cluster keeps it. */
  push(event: QueuedEvent): void {
    const { position } = event;
    if (this.#end || this.#hasMissedEvents || compareEventPositions(position, this.#received) <= 0) return;
    if (this.unreadCount >= QUEUE_LIMIT) {
      this.#hasMissedEvents = true;
      return;
    }
    this.#received = position;
    this.#queue.push(event);
    this.#wakeConsumer();
  }

  /** Ends the subscription: with an error, or because its owner closed it. */
  end(error?: DecoraftError): void {
    // Does nothing if already registered.
    if (error) this.#registered.reject(error);
    if (this.#end) return;
    // Unread events belong to the former user or cluster.
    if (getDetail(error, 'reset') !== undefined) this.dropUnread();
    this.#end = { error };
    this.#status.become({ kind: 'ended', reason: error });
    this.#ended.resolve(error);
    this.#wakeConsumer();
  }

  dropUnread(): void {
    this.#queue.length = this.#consumedCount;
  }

  /** Ends the subscription because its connection was closed. */
  endWithConnection(): void {
    if (this.#end) return;
    this.#hasLostConnection = true;
    this.end();
  }

  /** Ends the subscription at once because its signal aborted; a loop throws `reason`. */
  abort(reason: unknown): void {
    if (this.#end) return;
    this.#aborted = { reason };
    this.#registered.reject(reason);
    this.end();
    if (this.#id !== undefined) void this.#unsubscribe(this.#id);
  }

  /** Never rejects. Outlasts outages, like the session: an abandoned consumer would block all others. */
  async #unsubscribe(id: SubscriptionId): Promise<void> {
    await this.#feed.unsubscribe(id, this.target, MAX_INT32).catch(() => undefined);
  }

  /**
   * Waits for events, and returns at most `maxCount`; none after the owner has closed the subscription.
   *
   * @throws The reason why the cluster has ended it, even if events are queued: another consumer has them.
   */
  async takeBatch(maxCount: number): Promise<readonly QueuedEvent[]> {
    await this.#waitForEvent();
    if (this.#end?.error) throw this.#end.error;
    const batch: QueuedEvent[] = [];
    for (let next; batch.length < maxCount && (next = this.#take());) batch.push(next);
    return batch;
  }

  /** Acknowledges the events up to a position from {@link takeBatch}. Never rejects. */
  acknowledge(position: EventPosition): Promise<void> {
    this.#consumed = position;
    this.#feed.consumed(this, false);
    return this.#feed.acknowledge();
  }

  /** Like {@link close}, for a consumer. Never rejects, and may wait until its session ends. */
  async leave(): Promise<void> {
    const error = this.#end?.error;
    const hasExpired = error?.code === 'SessionExpired' || getDetail(error, 'reset') !== undefined;
    this.end();
    if (this.#id !== undefined && !hasExpired) await this.#unsubscribe(this.#id);
  }

  async close(): Promise<void> {
    if (this.#end) return;
    this.end();
    await this.#registered.promise.catch(() => undefined);
    if (this.#id === undefined) return;
    try {
      await this.#feed.unsubscribe(this.#id, this.target);
    } catch (thrown) {
      // The cluster has removed the subscription with its session.
      if (!hasCode(thrown, 'SessionExpired')) throw thrown;
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return runDisposer(() => this.close());
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<unknown, void, undefined> {
    try {
      await this.ready;
      while (await waitForItem(this.#waitForEvent())) {
        for (let next = this.#take(); next; next = this.#take()) {
          yield next.value();
          // The consumer requested the next event, so it has processed this one.
          this.#consume(next);
        }
      }
      if (this.#aborted) throw this.#aborted.reason;
      if (this.#end?.error) throw this.#end.error;
      if (this.#hasLostConnection) failRunningStream();
    } finally {
      await this.close();
    }
  }

  /**
   * Like a loop, but calls `listener` with all events that have arrived together in one turn. So they are not
   * overtaken by the result of a later call.
   */
  async deliverTo(listener: (value: unknown) => void): Promise<void> {
    try {
      while (await this.#waitForEvent()) {
        for (let next = this.#take(); next; next = this.#take()) {
          listener(next.value());
          this.#consume(next);
        }
      }
      if (this.#aborted) throw this.#aborted.reason;
      if (this.#end?.error) throw this.#end.error;
    } finally {
      await this.close();
    }
  }

  /**
   * Waits for an event; false at the end. Events received before an error are delivered before it, but not
   * after the owner closed the subscription.
   */
  async #waitForEvent(): Promise<boolean> {
    for (;;) {
      if (this.#end && !this.#end.error) return false;
      if (this.#consumedCount < this.#queue.length) return true;
      if (this.#end) return false;
      if (this.#hasMissedEvents) {
        this.#hasMissedEvents = false;
        this.#feed.resume();
      }
      // Two loops may share one subscription: both are woken, and one of them gets the next event.
      this.#wake ??= Promise.withResolvers<void>();
      await this.#wake.promise;
    }
  }

  #wakeConsumer(): void {
    const wake = this.#wake;
    this.#wake = undefined;
    wake?.resolve();
  }

  #take(): QueuedEvent | undefined {
    if (this.#end && !this.#end.error) return undefined;
    const next = this.#queue[this.#consumedCount];
    if (next) this.#consumedCount += 1;
    if (this.#consumedCount === this.#queue.length || this.#consumedCount === QUEUE_LIMIT) {
      this.#queue = this.#queue.slice(this.#consumedCount);
      this.#consumedCount = 0;
    }
    return next;
  }

  #consume({ bytes, position }: QueuedEvent): void {
    this.#consumed = position;
    this.#unacknowledgedEvents += 1;
    this.#unacknowledgedBytes += bytes;
    this.#feed.consumed(
      this,
      this.#unacknowledgedEvents >= URGENT_EVENTS || this.#unacknowledgedBytes >= URGENT_BYTES,
    );
  }
}

/** Ends the subscription when the signal aborts. Removes the listener when the subscription ends first. */
export function endOnAbort(signal: AbortSignal, subscription: ClientSubscription): void {
  const removeListener = onAbort(signal, () => subscription.abort(signal.reason));
  void subscription.ended.then(removeListener);
}
