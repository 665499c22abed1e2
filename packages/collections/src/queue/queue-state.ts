import type { Data } from '../support/data.js';
import type { Activity } from './activity.js';
import { createFifo, type Fifo, peek, push, shift } from './fifo.js';

/** Settings of a queue; see `Queues.configure`. */
export interface QueueSettings {
  /**
   * Maximum number of items, including delivered ones; 100,000 by default. A full queue rejects new items
   * with `Overloaded`, and so does a queue whose dead-letter queue is full.
   */
  readonly maxItems: number;
  /**
   * After this many deliveries without acknowledgement, an item moves to `deadLetters`; 0 means never. 10 by
   * default, and 0 for queues whose name ends with `.dead`.
   */
  readonly maxAttempts: number;
  /** Name of the dead-letter queue: by default, this queue's name followed by `.dead`. */
  readonly deadLetters: string;
  /**
   * How long a `deduplicationId` is remembered, in milliseconds of log time. With 0, the default, until its item
   * completes or fails for good. Removing the item always frees the ID.
   */
  readonly deduplicationMs: number;
  /**
   * Handling of delivered items when the receiver's session ends. `redeliver`, the default, makes them
   * available at once. `wait` leaves them to the receiver until their visibility timeout ends, for receivers
   * that renew their session.
   */
  readonly onSessionEnd: 'redeliver' | 'wait';
  /** Whether deliveries are paused. Items can still be enqueued and acknowledged. */
  readonly isPaused: boolean;
  /** Maximum number of items that all receivers hold together; 0, the default, means no limit. */
  readonly maxInFlight: number;
  /**
   * Maximum number of deliveries in `rateWindowMs`, to all receivers together; 0, the default, means no
   * limit.
   */
  readonly rateLimit: number;
  /** Length of the fixed window that starts with its first delivery, in milliseconds; 1,000 by default. */
  readonly rateWindowMs: number;
  /** Number of the latest results that are kept, of items with `keepResult`; 1,000 by default. */
  readonly maxResults: number;
}

/** Options that stay with an item. */
export interface ItemOptions {
  /** An integer from 0, the default, to 1,000. Ready items with a lower number are delivered first. */
  readonly priority?: number;
  /** Overrides the queue's `maxAttempts`. */
  readonly maxAttempts?: number;
  /** Stores the value that the handler returns, for `Queue.result`. */
  readonly keepResult?: boolean;
}

/** Options of `Queues.put`. */
export interface PutOptions extends ItemOptions {
  /** Delay before the item becomes visible, in milliseconds; 0 by default. A negative one counts as 0. */
  readonly delayMs?: number;
}

/** The state of an item. */
export interface ItemStatus {
  readonly id: number;
  readonly state: PendingState | 'completed' | 'failed' | 'removed';
  /** The latest progress that a receiver has reported. */
  readonly progress?: Data | undefined;
  /** Only for completed items. */
  readonly result?: Data | undefined;
  /** Only for failed items. */
  readonly reason?: string;
}

/** The last state of an item. */
export interface ItemEnd extends ItemStatus {
  /** Set if the item has completed, and the queue has not stored its result. */
  readonly lacksResult?: boolean;
}

/** Effects that take place together with an acknowledgement, and therefore exactly once. */
export interface Completion {
  /** Stored if the item has `keepResult`. At most 64 KiB, counting 3 bytes per character. */
  readonly result?: Data | undefined;
  /** Items to enqueue in queues of the same machine. */
  readonly forward?: readonly { readonly queue: string; readonly item: Data }[];
}

/** Identifies a {@link Task}. Counts from 1. */
export type TaskId = number;

/** A transition that takes place later. */
export type Task =
  | { readonly kind: 'endDelay'; readonly queue: string; readonly id: number }
  | { readonly kind: 'expire'; readonly queue: string; readonly receipt: number }
  | { readonly kind: 'enqueueRepeated'; readonly queue: string; readonly key: string }
  | { readonly kind: 'endRateWindow'; readonly queue: string };

/** An item that is enqueued at a fixed interval. */
export interface Repetition {
  body: Data;
  readonly everyMs: number;
  readonly startMs: number;
  timer: TaskId;
  /** ID of the latest item; 0 before the first. */
  lastItem: number;
}

/**
 * An item, from `enqueue` until it is acknowledged. Replaced when it changes, so that snapshots need no copy.
 */
export interface QueueItem {
  readonly id: number;
  readonly body: Data;
  /** Log time in milliseconds since 1970. */
  readonly enqueuedAtMs: number;
  /** Number of deliveries so far. */
  readonly attempts: number;
  /** The queue that a dead letter comes from. */
  readonly from?: string;
  readonly options?: ItemOptions | undefined;
  readonly progress?: Data;
  /** A timed ID outlasts the completion or failure of the item. */
  readonly deduplication?: { readonly id: string; readonly isTimed: boolean };
  /** The reason why the latest attempt failed, while the item has attempts left. */
  readonly error?: string;
  /** The log time at which the item last became ready, unless that is `enqueuedAtMs`. */
  readonly readyAtMs?: number;
  /** Only for dead letters. */
  readonly failure?: Failure;
}

/** The last failed delivery of an item that has used all its attempts. */
export interface Failure {
  /** The handler's error, truncated to 1,000 characters, or the reason why the delivery ended. */
  readonly reason: string;
  readonly attempts: number;
  /** Log time in milliseconds since 1970. */
  readonly failedAtMs: number;
}

/** An item that has used all its attempts. */
export interface Failed extends Failure {
  readonly id: number;
  readonly body: Data;
  /** Position in the dead-letter queue. Pass it as `after` to read the next page. */
  readonly position: number;
}

/** An item that was delivered and not acknowledged yet. */
export interface InFlightItem {
  readonly item: number;
  readonly waiter: number;
  /** ID of the request that received the item. */
  readonly requestId: number;
  readonly timer: TaskId;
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
  readonly item: number;
  readonly untilMs: number;
}

/** State of one queue. Plain data. */
export interface QueueState {
  settings: QueueSettings;
  readonly items: Map<number, QueueItem>;
  /** IDs of the items of priority 0 that can be delivered. */
  readonly ready: Fifo<number>;
  /** Like `ready`, for the other priorities. Contains no empty lists. */
  readonly prioritized: Map<number, Fifo<number>>;
  /** By item ID, the oldest first. */
  readonly results: Map<number, Data | undefined>;
  readonly repetitions: Map<string, Repetition>;
  /** Deliveries in the current window of the rate limit; `undefined` between windows. */
  rateWindow: { count: number; readonly timer: TaskId } | undefined;
  /** Tasks of the items that become ready later, by item ID. */
  readonly delayed: Map<number, TaskId>;
  /** By receipt. */
  readonly inFlight: Map<number, InFlightItem>;
  /** In order of arrival. Empty while any item can be delivered. */
  readonly receivers: Map<string, Receiver>;
  /** Item IDs by `deduplicationId`. */
  readonly known: Map<string, number>;
  readonly deduplicationExpiries: Fifo<DeduplicationExpiry>;
}

export function createQueueState(name: string): QueueState {
  return {
    settings: {
      maxItems: 100_000,
      maxAttempts: name.endsWith('.dead') ? 0 : 10,
      deadLetters: `${name}.dead`,
      deduplicationMs: 0,
      onSessionEnd: 'redeliver',
      isPaused: false,
      maxInFlight: 0,
      rateLimit: 0,
      rateWindowMs: 1_000,
      maxResults: 1_000,
    },
    items: new Map(),
    ready: createFifo(),
    prioritized: new Map(),
    results: new Map(),
    repetitions: new Map(),
    rateWindow: undefined,
    delayed: new Map(),
    inFlight: new Map(),
    receivers: new Map(),
    known: new Map(),
    deduplicationExpiries: createFifo(),
  };
}

/** Whether the queue equals a new one, so that it can be deleted without losing anything. */
export function isUnused(name: string, queue: QueueState): boolean {
  const { items, known, receivers, repetitions, results, settings } = queue;
  if (items.size + receivers.size + known.size + repetitions.size + results.size > 0) return false;
  const byDefault = Object.entries(createQueueState(name).settings);
  return byDefault.every(([key, value]) => settings[key as keyof QueueSettings] === value);
}

/** Returns the earlier item with this `deduplicationId`; `undefined` if there is none or it was forgotten. */
export function findDuplicate(queue: QueueState, id: string, nowMs: number): number | undefined {
  for (
    let oldest = peek(queue.deduplicationExpiries);
    oldest && oldest.untilMs <= nowMs;
    oldest = peek(queue.deduplicationExpiries)
  ) {
    shift(queue.deduplicationExpiries);
    if (queue.known.get(oldest.id) === oldest.item) queue.known.delete(oldest.id);
  }
  return queue.known.get(id);
}

export function rememberDeduplicationId(queue: QueueState, id: string, item: number, nowMs: number): void {
  queue.known.set(id, item);
  const { deduplicationMs } = queue.settings;
  if (deduplicationMs > 0) push(queue.deduplicationExpiries, { id, item, untilMs: nowMs + deduplicationMs });
}

/** Frees the `deduplicationId` of an item that has ended, unless a later item has taken it. */
export function releaseDeduplicationId(
  queue: QueueState,
  { deduplication, id }: QueueItem,
  state: ItemStatus['state'],
): void {
  if (!deduplication || queue.known.get(deduplication.id) !== id) return;
  if (state === 'removed' || !deduplication.isTimed) queue.known.delete(deduplication.id);
}

/** An item to enqueue. */
export interface EnqueueRequest {
  readonly body: Data;
  /** Delay before the item becomes visible, in milliseconds; 0 for none. */
  readonly delayMs: number;
  /** An item with a remembered ID is not enqueued again. */
  readonly deduplicationId?: string;
  readonly options?: ItemOptions;
}

/** Result of `enqueue`. */
export interface Enqueued {
  /** ID of the item, or of the earlier one if this is a duplicate. Grows with every item, also across restores. */
  readonly id: number;
  readonly isDuplicate: boolean;
}

/** An item delivered to one receiver. */
export interface Delivered {
  readonly id: number;
  readonly body: Data;
  /** Fencing token, greater than all earlier receipts. Invalid after the visibility timeout. */
  readonly receipt: number;
  readonly keepResult?: boolean;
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

/** The states of an item that has neither completed nor failed. */
export type PendingState = 'ready' | 'delayed' | 'delivered';

/** An item that has neither completed nor failed. */
export interface Pending {
  readonly id: number;
  readonly body: Data;
  readonly state: PendingState;
  /** Number of deliveries so far. */
  readonly attempts: number;
  /** Log time in milliseconds since 1970. */
  readonly enqueuedAtMs: number;
  /** The log time at which a delayed item becomes ready. */
  readonly dueMs?: number;
  /** The reason why the latest attempt failed. */
  readonly error?: string;
}

/** The counts and the activity of a queue. Times are log time, in milliseconds since 1970. */
export interface QueueSummary extends QueueCounts {
  readonly name: string;
  /** Whether the queue has items, receivers, settings or recent activity. */
  readonly isKnown: boolean;
  /** Items that have used all their attempts, and are still stored. */
  readonly failed: number;
  /** Items that other queues have moved to this one after their last attempt. */
  readonly deadLetters: number;
  readonly isPaused: boolean;
  readonly maxItems: number;
  /** Since when the oldest ready item is ready; `undefined` if there is none. */
  readonly oldestReadyMs: number | undefined;
  /** `undefined` unless the queue is among the 1,000 that were last active. */
  readonly activity: Activity | undefined;
}

/** Result of one `drain` command. */
export interface Drained {
  readonly count: number;
  /** Pass it to the next command; `undefined` if no item is left. */
  readonly throughId: number | undefined;
}
