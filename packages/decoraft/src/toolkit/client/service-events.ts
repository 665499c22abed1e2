/** Feeds a subscription from a service's stream. Ends the subscription rather than deliver late events. */
import { amendError, DecoraftError, onAbort, sleep, withTimeout } from '../base/index.js';
import {
  createSlowSubscriberError,
  decodeEventBatch,
  type EventBatch,
  MAX_EVENT_DELAY_MS,
  type SubscriptionId,
} from '../protocol/index.js';
import { decodeValue, getTransferMs } from '../rpc/index.js';
import { isSignal } from './connection/options.js';
import {
  ClientSubscription,
  endOnAbort,
  type QueuedEvent,
  reportListenerError,
  type SubscriptionFeed,
} from './events/subscription.js';
import type { ServiceCallsOptions } from './service-calls.js';

/** A placeholder: each subscription to a service has its own stream, and so needs no ID. */
const NO_ID = 0 as SubscriptionId;
const MAX_UNREAD_EVENTS = 1_024;
/** The clocks of client and server may drift apart by this fraction, without looking like a delay. */
const MAX_DRIFT = 0.001;
/** Caps the measured latency of the first batch, in case this process stalled before reading it. */
const MAX_LATENCY_MS = 1_000;

interface EventFeedOptions extends Pick<ServiceCallsOptions, 'clock' | 'closed' | 'cluster'> {
  /** Names the event in errors: `rooms.onMoved`. */
  readonly what: string;
  readonly signal: AbortSignal | undefined;
}

interface TimedEvent extends QueuedEvent {
  /** The monotonic time after which the event is late. */
  readonly dueMs: number;
}

interface ReceivedBatch extends EventBatch {
  /** The time of the batch's own transfer, during which it has waited for nothing. */
  readonly transferMs: number;
}

/** @throws MalformedBytes */
export function decodeReceivedBatch(payload: Uint8Array): ReceivedBatch {
  const { timeMs, values } = decodeEventBatch(payload);
  return { timeMs, values, transferMs: getTransferMs(payload) };
}

interface Attempt {
  /** Requests the stream, which must end when the signal aborts. Calls `onSend` for each server that it tries. */
  readonly open: (ended: AbortSignal, onSend: () => void) => Promise<AsyncIterable<ReceivedBatch>>;
  /** Aborts when the connection's user or cluster changes: see `Epoch.ended`. */
  readonly reset: AbortSignal;
  /** Limits the wait for the server's confirmation. */
  readonly timeoutMs: number;
}

export class EventFeed implements SubscriptionFeed {
  readonly subscription: ClientSubscription = new ClientSubscription(this);
  readonly #options: EventFeedOptions;
  /** The shortest time that a batch has taken, plus the unknown difference between the two clocks. */
  #offsetMs = Infinity;
  /** The server's time of the latest batch. */
  #batchTimeMs = 0;
  #eventCount = 0;

  constructor(options: EventFeedOptions) {
    this.#options = options;
    if (isSignal(options.signal)) endOnAbort(options.signal, this.subscription);
  }

  /** Resolves when the server has confirmed the subscription. After a rejection, an interceptor may call it again. */
  async start({ open, reset, timeoutMs }: Attempt): Promise<void> {
    const { clock, closed, what } = this.#options;
    const { subscription } = this;
    const ended = new AbortController();
    const removeListeners = [
      onAbort(closed, () => subscription.endWithConnection()),
      onAbort(reset, () => subscription.end(reset.reason as DecoraftError)),
    ];
    const stop = (): void => {
      for (const removeListener of removeListeners) removeListener();
      ended.abort(new DecoraftError('Cancelled', `the subscription to ${what} has ended`));
    };
    void subscription.ended.then(stop);
    const confirm = async (): Promise<AsyncIterable<ReceivedBatch>> => {
      let requestedMs = 0;
      const batches = await open(ended.signal, () => (requestedMs = clock.monotonicMs()));
      const first = await batches[Symbol.asyncIterator]().next();
      if (first.done) throw new DecoraftError('Unavailable', `${what}: the server has ended the stream`);
      this.#measure(first.value, Math.min(clock.monotonicMs(), requestedMs + MAX_LATENCY_MS));
      return batches;
    };
    const createTimeoutError = (): DecoraftError =>
      new DecoraftError(
        'Unavailable',
        `${what}: no server confirmed it within ${timeoutMs} ms; check the server and the event's admit(), and subscribe again`,
      );
    try {
      const batches = await withTimeout(clock, timeoutMs, confirm(), createTimeoutError, ended.signal);
      subscription.markRegistered(NO_ID);
      subscription.setLive(true);
      void this.#follow(batches);
    } catch (thrown) {
      stop();
      if (!subscription.hasEnded) throw thrown;
      // The caller may have closed the subscription. Let a loop that awaits the registration end normally.
      subscription.markRegistered(NO_ID);
    }
  }

  /** These four do nothing: ending the subscription cancels its stream, and the server keeps no events. */
  async unsubscribe(): Promise<void> {}
  async acknowledge(): Promise<void> {}
  resume(): void {}
  consumed(): void {}

  report(thrown: unknown): void {
    reportListenerError(this.#options.cluster.logger, thrown);
  }

  /** Reads without waiting for the consumer, so that a backlog is always visible here. Never rejects. */
  async #follow(batches: AsyncIterable<ReceivedBatch>): Promise<void> {
    const { clock, what } = this.#options;
    const { subscription } = this;
    try {
      for await (const batch of batches) {
        const dueMs = this.#measure(batch) + batch.transferMs;
        // Check the oldest unread event, or a consumer that has stopped could hold 1,024 large events.
        this.#assertInTime((subscription.oldestUnread as TimedEvent | undefined)?.dueMs ?? Infinity);
        // The unread events are still in time, such as a large one for which this batch has waited.
        if (clock.monotonicMs() > dueMs) return subscription.end(createSlowSubscriberError(what));
        for (const value of batch.values) {
          // A burst can fill the queue even for a fast consumer, so let the consumer run before failing.
          if (subscription.unreadCount >= MAX_UNREAD_EVENTS) await sleep(clock, 0);
          if (subscription.unreadCount >= MAX_UNREAD_EVENTS) throw createSlowSubscriberError(what);
          subscription.push(this.#createEvent(value, dueMs));
        }
      }
      throw new DecoraftError('Unavailable', 'the server has ended the stream');
    } catch (thrown) {
      const error = DecoraftError.from(thrown);
      if (error.code === 'SubscriptionOverflow') this.#overflow();
      else subscription.end(amendError(error, { prefix: `the subscription to ${what} has ended: ` }));
    }
  }

  /** Updates the clock offset. Returns the local monotonic time after which the batch's events are late. */
  #measure({ timeMs }: EventBatch, arrivalMs = this.#options.clock.monotonicMs()): number {
    const driftMs = MAX_DRIFT * (timeMs - this.#batchTimeMs);
    this.#offsetMs = Math.min(this.#offsetMs + driftMs, arrivalMs - timeMs);
    this.#batchTimeMs = timeMs;
    return timeMs + this.#offsetMs + MAX_EVENT_DELAY_MS;
  }

  #createEvent(bytes: Uint8Array, dueMs: number): TimedEvent {
    const value = (): unknown => {
      this.#assertInTime(dueMs);
      return decodeValue(bytes);
    };
    return { position: { index: ++this.#eventCount, ordinal: 0 }, bytes: bytes.length, value, dueMs };
  }

  #assertInTime(dueMs: number): void {
    if (this.#options.clock.monotonicMs() > dueMs) throw this.#overflow();
  }

  #overflow(): DecoraftError {
    const error = createSlowSubscriberError(this.#options.what);
    this.subscription.dropUnread();
    this.subscription.end(error);
    return error;
  }
}
