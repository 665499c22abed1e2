/**
 * # The subscribers of one event with equal parameters
 *
 * The events form one linked list of batches, and each subscriber only points to the next batch that it needs. So an
 * event is encoded and kept once, and the garbage collector frees a batch when the last subscriber has passed it.
 *
 * No user pays for that memory, because all subscribers share it. Instead, a subscriber that is too far behind is
 * dropped, so a topic only holds the events of the last few seconds. A pause of this process delays all subscribers, and
 * is not their backlog. So each pause makes the waiting batches younger.
 */
import type { Timer } from '../base/index.js';
import { decodeEventBatch, encodeEventBatch, MAX_EVENT_DELAY_MS } from '../protocol/index.js';
import type { CallContext } from '../rpc/index.js';

/** A batch takes no event that would make it larger than this, unless it is empty. */
const BATCH_BYTES = 65_536;
/** A subscriber that lags by more bytes than this is dropped, however recent the events are. */
const MAX_BEHIND_BYTES = 16 << 20;
/** The interval of the checks for slow subscribers. If one is later than this again, the process has paused. */
const REVIEW_MS = 250;
/** Subscribers are woken in groups, so that the scheduler can interrupt the work for a large topic. */
const WAKE_COUNT = 16;
/** The `WorkScheduler` queues the waking of subscribers under this kind. */
const DELIVERY = 'events of services';

class Batch {
  /** The size of all earlier events of the topic. */
  readonly startBytes: number;
  /** The time of its first event, without the pauses until then. See `Topic.#pausedMs`. */
  runningMs = 0;
  values: Uint8Array[] = [];
  /** Set once the batch takes no more events. */
  sealed: { payload: Uint8Array; pausedMs: number; readonly next: Batch } | undefined;

  constructor(startBytes: number) {
    this.startBytes = startBytes;
  }

  get isEmpty(): boolean {
    return !this.sealed && this.values.length === 0;
  }
}

export interface Subscriber {
  /** Called after {@link Topic.take} has returned nothing, once there is a batch. */
  wake(): void;
  /** Called if the subscriber is too far behind. It must call {@link Topic.remove}. */
  drop(): void;
}

export class Topic {
  readonly #server: CallContext['server'];
  readonly #nextBatches = new Map<Subscriber, Batch>();
  /** The subscribers that wait for `wake`, longest first. So all that have a new batch precede all that have none. */
  readonly #waiting = new Set<Subscriber>();
  #newest = new Batch(0);
  #totalBytes = 0;
  #isWakePlanned = false;
  /** The timer of the next check for slow subscribers. Set while a subscriber may have unread events. */
  #review: Timer | undefined;
  /** The sum of the pauses of this process while a review was planned. */
  #pausedMs = 0;
  /** The last monotonic time at which this topic has seen the process run. */
  #seenMs = 0;

  constructor(server: CallContext['server']) {
    this.#server = server;
  }

  get isEmpty(): boolean {
    return this.#nextBatches.size === 0;
  }

  /** The subscriber receives only later events. */
  add(subscriber: Subscriber): void {
    if (!this.#newest.isEmpty) this.#seal();
    this.#nextBatches.set(subscriber, this.#newest);
  }

  remove(subscriber: Subscriber): void {
    this.#nextBatches.delete(subscriber);
    this.#waiting.delete(subscriber);
    if (this.isEmpty) this.#review?.cancel();
  }

  publish(value: Uint8Array): void {
    const isFull = this.#totalBytes - this.#newest.startBytes + value.length > BATCH_BYTES;
    if (isFull && !this.#newest.isEmpty) this.#seal();
    if (isFull) this.#dropSlow();
    if (this.isEmpty) return;
    if (this.#newest.isEmpty) this.#newest.runningMs = this.#readRunningMs();
    this.#newest.values.push(value);
    this.#totalBytes += value.length;
    this.#planWake();
    this.#planReview();
  }

  /** Returns the next batch of a subscriber. Without one, the subscriber waits for {@link Subscriber.wake}. */
  take(subscriber: Subscriber): Uint8Array | undefined {
    const batch = this.#nextBatches.get(subscriber)!;
    if (batch.isEmpty) return void this.#waiting.add(subscriber);
    this.#readRunningMs();
    const sealed = batch.sealed ?? this.#seal();
    if (sealed.pausedMs !== this.#pausedMs) {
      sealed.payload = this.#encode(batch, decodeEventBatch(sealed.payload).values);
      sealed.pausedMs = this.#pausedMs;
    }
    this.#nextBatches.set(subscriber, sealed.next);
    return sealed.payload;
  }

  /** Returns the monotonic time without the pauses, and notes a pause that has just ended. */
  #readRunningMs(): number {
    const nowMs = this.#server.clock.monotonicMs();
    const unseenMs = nowMs - this.#seenMs;
    if (this.#review && unseenMs > 2 * REVIEW_MS) this.#pausedMs += unseenMs - REVIEW_MS;
    this.#seenMs = nowMs;
    return nowMs - this.#pausedMs;
  }

  #encode({ runningMs }: Batch, values: readonly Uint8Array[]): Uint8Array {
    return encodeEventBatch({ timeMs: runningMs + this.#pausedMs, values });
  }

  #seal(): NonNullable<Batch['sealed']> {
    const batch = this.#newest;
    this.#newest = new Batch(this.#totalBytes);
    batch.sealed = {
      payload: this.#encode(batch, batch.values),
      pausedMs: this.#pausedMs,
      next: this.#newest,
    };
    batch.values = [];
    return batch.sealed;
  }

  /** Wakes subscribers later, through the scheduler. So all events of this turn of the event loop share one batch. */
  #planWake(): void {
    if (this.#isWakePlanned) return;
    this.#isWakePlanned = true;
    this.#server.scheduler.enqueue(DELIVERY, 0, () => {
      this.#isWakePlanned = false;
      this.#wakeSome();
      this.#server.scheduler.followMicrotasks();
    });
  }

  #wakeSome(): void {
    let count = 0;
    for (const subscriber of this.#waiting) {
      if (this.#nextBatches.get(subscriber)!.isEmpty) return;
      if (count === WAKE_COUNT) return this.#planWake();
      count += 1;
      this.#waiting.delete(subscriber);
      subscriber.wake();
    }
  }

  #planReview(): void {
    this.#review ??= this.#server.clock.after(REVIEW_MS, () => {
      this.#dropSlow();
      this.#review = undefined;
      if (this.#nextBatches.values().some(({ isEmpty }) => !isEmpty)) this.#planReview();
    });
  }

  #dropSlow(): void {
    const oldestMs = this.#readRunningMs() - MAX_EVENT_DELAY_MS;
    for (const [subscriber, { isEmpty, runningMs, startBytes }] of this.#nextBatches) {
      const isSlow = runningMs < oldestMs || this.#totalBytes - startBytes > MAX_BEHIND_BYTES;
      if (isSlow && !isEmpty) subscriber.drop();
    }
  }
}
