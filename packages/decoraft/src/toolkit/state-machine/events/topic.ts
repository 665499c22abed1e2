import type { Principal } from '../../base/index.js';
import {
  compareEventPositions,
  encodeEventBody,
  type EventPosition,
  getEventValue,
  type SessionId,
  type SubscriptionId,
} from '../../protocol/index.js';

export interface TopicSnapshot {
  readonly key: string;
  /** Events that some subscriber has not acknowledged. */
  readonly events: readonly EventSnapshot[];
  readonly subscriptions: readonly SubscriptionSnapshot[];
}

export interface EventSnapshot {
  readonly position: EventPosition;
  /** The encoded value. */
  readonly value: Uint8Array;
}

export interface SubscriptionSnapshot {
  readonly id: SubscriptionId;
  readonly session: SessionId;
  /** How many of the topic's events its client has acknowledged. */
  readonly seen: number;
}

/** An event, shared and encoded once for all subscribers. */
export class PublishedEvent {
  readonly position: EventPosition;
  /** The encoded position and value. */
  readonly body: Uint8Array;
  /** Total size of the topic's values up to and including this one. */
  readonly bytesThrough: number;

  constructor(position: EventPosition, value: Uint8Array, bytesBefore: number) {
    this.position = position;
    this.body = encodeEventBody(position, value);
    this.bytesThrough = bytesBefore + value.length;
  }

  /** The encoded value. */
  get value(): Uint8Array {
    return getEventValue(this.body);
  }
}

/** A subscription to a topic and its progress. */
export class Subscription {
  readonly id: SubscriptionId;
  readonly session: SessionId;
  readonly topic: Topic;
  /**
   * The topic's number of the first event that the client has not acknowledged. Only the topic changes it.
   */
  seen: number;
  /**
   * The access rule has admitted `principal` at the publication of each event from the number `from` on. Not
   * replicated, so only the delivery may depend on it.
   */
  admission: { readonly principal: Principal; readonly from: number } | undefined;

  constructor(id: SubscriptionId, session: SessionId, topic: Topic, seen: number) {
    this.id = id;
    this.session = session;
    this.topic = topic;
    this.seen = seen;
  }

  get key(): string {
    return this.topic.key;
  }

  /** The number of unacknowledged events. */
  get pendingCount(): number {
    return this.topic.end - this.seen;
  }

  /** The size of the unacknowledged values. */
  get pendingBytes(): number {
    return this.topic.bytesFrom(this.seen);
  }

  /** A copy of the unacknowledged events, in order. */
  get pending(): readonly PublishedEvent[] {
    return this.topic.from(this.seen);
  }
}

/**
 * The events of one key, stored once for all subscriptions, each of which is only a number. So an event costs
 * the same however many subscribers it has. Events are numbered in log order; the numbers are local to this
 * replica and not part of the state.
 */
export class Topic {
  /** Machine, event and canonical parameters. */
  readonly key: string;
  /** In order of their IDs. */
  readonly subscriptions = new Set<Subscription>();
  /** The first `#dropped` elements are cleared. */
  readonly #events: (PublishedEvent | undefined)[] = [];
  #dropped = 0;
  /** The number of the first element of `#events`. */
  #base = 0;
  #bytes = 0;
  /** Acknowledgements since the last {@link trim}. */
  #progress = 0;

  constructor(key: string) {
    this.key = key;
  }

  /** The number of the next event. */
  get end(): number {
    return this.#base + this.#events.length;
  }

  /** The number of stored events, acknowledged or not. */
  get count(): number {
    return this.#events.length - this.#dropped;
  }

  /** The size of the stored values. */
  get bytes(): number {
    return this.bytesFrom(this.#base + this.#dropped);
  }

  subscribe(id: SubscriptionId, session: SessionId): Subscription {
    const subscription = new Subscription(id, session, this, this.end);
    this.subscriptions.add(subscription);
    return subscription;
  }

  unsubscribe(subscription: Subscription): void {
    this.subscriptions.delete(subscription);
    this.#noteProgress();
  }

  /** Whether a subscription receives events now. */
  isServed(_subscription: Subscription): boolean {
    return true;
  }

  publish(position: EventPosition, value: Uint8Array): void {
    const event = new PublishedEvent(position, value, this.#bytes);
    this.#events.push(event);
    this.#bytes = event.bytesThrough;
  }

  /** Acknowledges all events of a subscription up to `position`. */
  acknowledge(subscription: Subscription, position: EventPosition): void {
    const seen = this.numberAfter(position);
    if (seen <= subscription.seen) return;
    subscription.seen = seen;
    this.#noteProgress();
  }

  /** The event with a number; `undefined` if it is not stored. */
  at(number: number): PublishedEvent | undefined {
    return this.#events[number - this.#base];
  }

  /** Returns a copy of all events from a number on. */
  from(number: number): readonly PublishedEvent[] {
    return this.#events.slice(Math.max(number - this.#base, this.#dropped)) as PublishedEvent[];
  }

  /** Returns the size of all values from a number on. */
  bytesFrom(number: number): number {
    const before = this.at(number - 1);
    const first = this.at(number);
    if (before) return this.#bytes - before.bytesThrough;
    return first ? this.#bytes - first.bytesThrough + first.value.length : 0;
  }

  /** Returns the number of the first stored event after `position`. */
  numberAfter(position: EventPosition): number {
    let low = this.#dropped;
    let high = this.#events.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const event = this.#events[middle];
      if (event && compareEventPositions(event.position, position) <= 0) low = middle + 1;
      else high = middle;
    }
    return this.#base + low;
  }

  /** Removes the events that all subscribers have acknowledged. */
  trim(): void {
    this.#progress = 0;
    const oldest = this.getFirstNeeded();
    const dropped = oldest - this.#base;
    this.#events.fill(undefined, this.#dropped, dropped);
    this.#dropped = dropped;
    if (dropped * 2 < this.#events.length) return;
    this.#events.splice(0, dropped);
    this.#base = oldest;
    this.#dropped = 0;
  }

  /** Returns the number of the first event that must stay. */
  protected getFirstNeeded(): number {
    let oldest = this.end;
    for (const { seen } of this.subscriptions) if (seen < oldest) oldest = seen;
    return oldest;
  }

  /**
   * Trims once per as many acknowledgements as there are subscribers: trimming visits each subscriber, so the
   * amortised cost of an acknowledgement is constant.
   */
  #noteProgress(): void {
    if (++this.#progress >= this.subscriptions.size) this.trim();
  }
}
