import type { TimerId } from 'decoraft';
import type { Data } from './data.js';

/**
 * A first-in, first-out queue as plain data. Unlike a Map that is emptied from its front, it finds its first element
 * in constant time.
 */
export interface Fifo<Value> {
  /** Position of the first element. */
  first: number;
  /** Position of the next element to be added. */
  next: number;
  readonly values: Map<number, Value>;
}

function createFifo<Value>(): Fifo<Value> {
  return { first: 0, next: 0, values: new Map() };
}

export function push<Value>(fifo: Fifo<Value>, value: Value): void {
  fifo.values.set(fifo.next++, value);
}

/** Returns the first element without removing it; `undefined` if empty. */
export function peek<Value>({ first, values }: Fifo<Value>): Value | undefined {
  return values.get(first);
}

/** Removes and returns the first element; `undefined` if empty. */
export function shift<Value>(fifo: Fifo<Value>): Value | undefined {
  const value = fifo.values.get(fifo.first);
  if (fifo.values.delete(fifo.first)) fifo.first += 1;
  return value;
}

/** Settings of a queue; see `Queues.configure`. */
export interface QueueSettings {
  /**
   * Maximum number of items, including delivered ones; 100,000 by default. A full queue rejects new items with
   * `Overloaded`.
   */
  readonly maxItems: number;
  /**
   * After this many deliveries without acknowledgement, an item moves to `deadLetters`. 0, the default, means never.
   */
  readonly maxAttempts: number;
  /** Name of the dead-letter queue: by default, this queue's name followed by `.dead`. */
  readonly deadLetters: string;
  /** How long a `deduplicationId` is remembered, in milliseconds of log time; 300,000 by default. */
  readonly deduplicationMs: number;
  /**
   * Handling of delivered items when the receiver's session ends. `redeliver`, the default, makes them available
   * at once. `wait` leaves them to the receiver until their visibility timeout ends, for receivers that renew their
   * session.
   */
  readonly onSessionEnd: 'redeliver' | 'wait';
}

/** An item, from `enqueue` until it is acknowledged. */
export interface QueueItem {
  readonly id: number;
  readonly body: Data;
  /** Log time in milliseconds since 1970. */
  readonly enqueuedAtMs: number;
  /** Number of deliveries so far. */
  attempts: number;
  /** The queue that a dead letter comes from. */
  readonly from?: string;
}

/** An item that was delivered and not acknowledged yet. */
export interface InFlightItem {
  readonly item: number;
  readonly waiter: number;
  /** ID of the request that received the item. */
  readonly requestId: number;
  timer: TimerId;
}

/** A waiting `receive` request. */
export interface Receiver {
  readonly waiter: number;
  readonly requestId: number;
  readonly max: number;
  readonly visibilityMs: number;
}

/** When to forget a `deduplicationId`. */
interface DeduplicationExpiry {
  readonly id: string;
  readonly untilMs: number;
}

/** State of one queue. Plain data. */
export interface QueueState {
  settings: QueueSettings;
  readonly items: Map<number, QueueItem>;
  /** IDs of the items that can be delivered. */
  readonly ready: Fifo<number>;
  /** IDs of the items that become ready later. */
  readonly delayed: Set<number>;
  /** By receipt. */
  readonly inFlight: Map<number, InFlightItem>;
  /** In order of arrival. Empty while any item is ready. */
  readonly receivers: Map<string, Receiver>;
  /** Item IDs by `deduplicationId`. */
  readonly known: Map<string, number>;
  readonly deduplicationExpiries: Fifo<DeduplicationExpiry>;
}

export function createQueueState(name: string): QueueState {
  return {
    settings: {
      maxItems: 100_000,
      maxAttempts: 0,
      deadLetters: `${name}.dead`,
      deduplicationMs: 300_000,
      onSessionEnd: 'redeliver',
    },
    items: new Map(),
    ready: createFifo(),
    delayed: new Set(),
    inFlight: new Map(),
    receivers: new Map(),
    known: new Map(),
    deduplicationExpiries: createFifo(),
  };
}

/** Whether the queue equals a new one, so that it can be deleted without losing anything. */
export function isUnused(name: string, { items, known, receivers, settings }: QueueState): boolean {
  if (items.size > 0 || receivers.size > 0 || known.size > 0) return false;
  const byDefault = createQueueState(name).settings;
  return (
    settings.maxItems === byDefault.maxItems &&
    settings.maxAttempts === byDefault.maxAttempts &&
    settings.deadLetters === byDefault.deadLetters &&
    settings.deduplicationMs === byDefault.deduplicationMs &&
    settings.onSessionEnd === byDefault.onSessionEnd
  );
}

/** Returns the earlier item with this `deduplicationId`; `undefined` if there is none or it was forgotten. */
export function findDuplicate(queue: QueueState, id: string, nowMs: number): number | undefined {
  for (
    let oldest = peek(queue.deduplicationExpiries);
    oldest && oldest.untilMs <= nowMs;
    oldest = peek(queue.deduplicationExpiries)
  ) {
    shift(queue.deduplicationExpiries);
    queue.known.delete(oldest.id);
  }
  return queue.known.get(id);
}

export function rememberDeduplicationId(queue: QueueState, id: string, item: number, nowMs: number): void {
  queue.known.set(id, item);
  push(queue.deduplicationExpiries, { id, untilMs: nowMs + queue.settings.deduplicationMs });
}

/** An item to enqueue. */
export interface EnqueueRequest {
  readonly body: Data;
  /** Delay before the item becomes visible, in milliseconds; 0 for none. */
  readonly delayMs: number;
  /** An item with a remembered ID is not enqueued again. */
  readonly deduplicationId?: string;
}

/** Result of `enqueue`. */
export interface Enqueued {
  /** ID of the item, or of the earlier one if this is a duplicate. Grows with every item. */
  readonly id: number;
  readonly isDuplicate: boolean;
}

/** An item delivered to one receiver. */
export interface Delivered {
  readonly id: number;
  readonly body: Data;
  /** Fencing token, greater than all earlier receipts. Invalid after the visibility timeout. */
  readonly receipt: number;
  /** Number of deliveries, including this one. */
  readonly attempts: number;
  /** Log time in milliseconds since 1970. */
  readonly enqueuedAtMs: number;
  /** The queue that a dead letter comes from. */
  readonly from?: string;
}

/** A waiting receiver got items. */
export interface QueueDeliveryNotice {
  /** ID of the request that waited. */
  readonly requestId: number;
  readonly kind: 'delivered';
  readonly items: readonly Delivered[];
}

/** Response to `receive`. `unknown-waiter`: the waiter's session has ended; register again. */
export type ReceiveResponse =
  | { readonly kind: 'delivered'; readonly items: readonly Delivered[] }
  | { readonly kind: 'waiting' }
  | { readonly kind: 'empty' }
  | { readonly kind: 'unknown-waiter' };

/** A request for items. */
export interface ReceiveRequest {
  readonly waiter: number;
  /** Unique among the requests of this waiter. */
  readonly requestId: number;
  /** Maximum number of items, 1 to 1,000. Large items arrive in smaller batches. */
  readonly max: number;
  /** How long the items stay invisible to other receivers, in milliseconds. */
  readonly visibilityMs: number;
  /** Whether to wait if the queue is empty. */
  readonly shouldWait: boolean;
}

/** Number of items and receivers of a queue. */
export interface QueueCounts {
  /** Items that can be received now. */
  readonly ready: number;
  /** Items that become ready later. */
  readonly delayed: number;
  /** Items that were delivered, but neither acknowledged nor returned. */
  readonly delivered: number;
  /** Receivers that wait for items. */
  readonly receivers: number;
}
