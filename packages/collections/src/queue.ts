import { type CallOptions, type Cluster, DecoraftError, onAbort } from 'decoraft/client';
import { type Data, StaleReceipt } from './data.js';
import { QueuesClient } from './generated/queues.client.js';
import type {
  Delivered,
  Enqueued,
  QueueCounts,
  QueueDeliveryNotice,
  QueueSettings,
  ReceiveResponse,
} from './queue-state.js';
import {
  getWaiterSessions,
  isRetryableOrUnknown,
  requestAndWait,
  unwrapRejection,
  type WaiterSessions,
  type WaitOptions,
} from './waiting.js';

export interface ReceiveOptions extends WaitOptions {
  /** Maximum number of items, 1 to 1,000; 1 by default. */
  readonly max?: number;
  /** How long the items stay invisible to other receivers, in milliseconds; 30,000 by default. */
  readonly visibilityMs?: number;
  /** How long to wait if the queue is empty, in milliseconds; 0 by default. */
  readonly waitMs?: number;
}

/** An item that this client may process until its visibility timeout ends. */
export interface Delivery<Item> {
  /** ID of the item. Grows with every enqueued item. */
  readonly id: number;
  readonly item: Item;
  /**
   * Identifies this delivery. Greater than all earlier receipts, so it serves as a fencing token while processing the
   * item.
   */
  readonly receipt: number;
  /** How often the item was delivered, including this time. */
  readonly attempts: number;
  /** Log time in milliseconds since 1970. */
  readonly enqueuedAtMs: number;
  /** The queue that the item comes from, if this is a dead-letter queue. */
  readonly from?: string;
  /**
   * Deletes the item after it was processed.
   *
   * @throws StaleReceipt if another receiver may have the item.
   */
  acknowledge(): Promise<void>;
  /**
   * Hides the item from other receivers for this many milliseconds from now on. @throws StaleReceipt as {@link
   * acknowledge} does.
   */
  extend(visibilityMs: number): Promise<void>;
  /**
   * Returns the item to the queue, at once or after `delayMs`, because it could not be processed.
   *
   * @throws StaleReceipt as {@link acknowledge} does.
   */
  reject(options?: { readonly delayMs?: number }): Promise<void>;
}

/** A delivery passed to a handler. */
export interface HandledDelivery<Item> extends Delivery<Item> {
  /** Aborts when another receiver may have the item, so that its result would come too late. */
  readonly signal: AbortSignal;
}

/** Options of `Queue.consume`. */
export interface ConsumeOptions {
  /** How many items are handled at the same time: an integer from 1 to 1,000; 1 by default. */
  readonly concurrency?: number;
  /** Stops receiving when aborted. Running handlers finish. */
  readonly signal?: AbortSignal;
  /**
   * How long an item stays invisible to other receivers, in milliseconds; 30,000 by default. Extended three times
   * within that period while the handler runs. A shorter timeout redelivers items sooner after a crash; a longer one
   * tolerates longer pauses. Above 0, at most 2,147,483,647.
   */
  readonly visibilityMs?: number;
  /** Delay before an item is redelivered after its handler threw, in milliseconds; 0 by default. */
  readonly retryDelayMs?: number;
  /** Called with errors thrown by the handler, and with items lost to other receivers. Must not throw. */
  readonly onFailed?: (error: unknown, delivery: Delivery<unknown>) => void;
}

export interface EnqueueOptions {
  /** Delay before the item becomes visible, in milliseconds; 0 by default. */
  readonly delayMs?: number;
  /**
   * An item with the same ID as an earlier one within `deduplicationMs`, 5 minutes by default, is not enqueued again.
   * Makes retries safe.
   */
  readonly deduplicationId?: string;
}

/**
 * A distributed queue with at-least-once delivery. Nodes need `machines: { queues: new Queues() }`.
 *
 * Each item is delivered to one receiver at a time. It is delivered again if it is not acknowledged in time, is
 * rejected, or its receiver's session ends. A receiver that is too late gets {@link StaleReceipt}. Side effects
 * elsewhere can be fenced with the receipt, which grows with every delivery.
 *
 * @typeParam Item The type of the items. It is not checked at run time; see `Data`.
 *
 * @example
 * ```ts
 * const mail = new Queue<Letter>(cluster, 'queues', 'mail');
 * await mail.enqueue({ to: 'Ada' }, { deduplicationId: 'letter-4711' });
 * await mail.consume(({ item, receipt, signal }) => send(item, { receipt, signal }), { concurrency: 4 });
 * ```
 */
export class Queue<Item = Data> {
  readonly name: string;
  readonly #queues: QueuesClient;
  readonly #sessions: WaiterSessions<QueueDeliveryNotice>;

  /**
   * @param cluster From `connect`.
   * @param machine The name under which `Queues` is registered on the nodes.
   * @param name Name of the queue, any string. Queues need not be created.
   * @param options Defaults for every call made through this object.
   */
  constructor(cluster: Cluster, machine: string, name: string, options?: CallOptions) {
    this.name = name;
    this.#queues = new QueuesClient(cluster, machine, options);
    this.#sessions = getWaiterSessions(cluster, `queues ${machine}`, () => {
      const queues = new QueuesClient(cluster, machine);
      return {
        register: () => queues.register(),
        unregister: (waiter) => queues.unregister(waiter),
        listen: (waiter, listener) => queues.onDelivered(waiter, listener),
      };
    });
  }

  /**
   * Appends an item.
   *
   * @returns The item's ID, or that of the earlier item if this one is a duplicate.
   * @throws DecoraftError `Overloaded` if the queue is full; `Indeterminate` if the item may have been enqueued. A
   *   `deduplicationId` makes it safe to retry.
   */
  enqueue(item: Item, { delayMs = 0, deduplicationId }: EnqueueOptions = {}): Promise<Enqueued> {
    const options = {
      body: item as Data,
      delayMs,
      ...(deduplicationId !== undefined && { deduplicationId }),
    };
    return this.#queues.enqueue(this.name, options).catch(rethrow);
  }

  /**
   * Receives items in the order in which they were enqueued or became visible again.
   *
   * @returns At least one item if any is available within `waitMs`, otherwise none.
   * @throws DecoraftError `SessionExpired` if the client's session ended while waiting; `Overloaded` if 10,000
   *   receivers wait already; `InvalidArgument`; and the signal's reason. Items that were delivered at that moment
   *   are returned to the queue.
   */
  async receive(options: ReceiveOptions = {}): Promise<readonly Delivery<Item>[]> {
    const { max = 1, signal, visibilityMs = 30_000, waitMs = 0 } = options;
    const queues = this.#queues;
    const shouldWait = waitMs !== 0;
    const resource = `queue ${this.name}`;
    try {
      const { response } = await requestAndWait<QueueDeliveryNotice, ReceiveResponse>(
        this.#sessions,
        {
          resource,
          send: ({ id: waiter }, requestId, call) =>
            queues.with(call).receive(this.name, { waiter, requestId, max, visibilityMs, shouldWait }),
          withdraw: ({ id }, requestId) => queues.withdraw(this.name, id, requestId),
        },
        { waitMs, ...(signal && { signal }) },
      );
      return response.kind === 'delivered' ? response.items.map((item) => this.#toDelivery(item)) : [];
    } catch (thrown) {
      if (shouldWait && !signal?.aborted && isTimeout(thrown)) return [];
      throw thrown;
    }
  }

  /**
   * Deletes the item of this receipt after it was processed. For receipts stored elsewhere; otherwise use {@link
   * Delivery}.
   *
   * @throws StaleReceipt if another receiver may have the item, or it was acknowledged already.
   */
  acknowledge(receipt: number): Promise<void> {
    return this.#queues.acknowledge(this.name, receipt).catch(toStaleReceipt(receipt));
  }

  /**
   * Hides the item of this receipt from other receivers for this many milliseconds from now on. @throws StaleReceipt
   */
  extend(receipt: number, visibilityMs: number): Promise<void> {
    return this.#queues.extend(this.name, receipt, visibilityMs).catch(toStaleReceipt(receipt));
  }

  /** Returns the item of this receipt to the queue, at once or after `delayMs`. @throws StaleReceipt */
  reject(receipt: number, { delayMs = 0 }: { readonly delayMs?: number } = {}): Promise<void> {
    return this.#queues.reject(this.name, receipt, delayMs).catch(toStaleReceipt(receipt));
  }

  /**
   * Receives items and passes them to `handler` until the signal aborts. Acknowledges an item when the handler
   * returns, and rejects it when the handler throws. The visibility timeout is extended while the handler runs,
   * however long it takes.
   *
   * @returns After the signal aborted and all running handlers have finished.
   * @throws DecoraftError `SessionExpired` if the client's session ended and is not renewed automatically (see
   *   `onSessionExpired` of `connect`), and other permanent errors.
   */
  consume(
    handler: (delivery: HandledDelivery<Item>) => unknown,
    options: ConsumeOptions = {},
  ): Promise<void> {
    return consume(this, handler, options);
  }

  /** Changes settings of the queue for all clients. Omitted settings stay as they are. */
  configure(settings: Partial<QueueSettings>): Promise<void> {
    return this.#queues.configure(this.name, settings).catch(rethrow);
  }

  /** Returns the number of items and receivers. */
  count(): Promise<QueueCounts> {
    return this.#queues.count(this.name);
  }

  #toDelivery({ body, ...delivered }: Delivered): Delivery<Item> {
    const { receipt } = delivered;
    return {
      ...delivered,
      item: body as Item,
      acknowledge: () => this.acknowledge(receipt),
      extend: (visibilityMs) => this.extend(receipt, visibilityMs),
      reject: (options) => this.reject(receipt, options),
    };
  }
}

function isTimeout(thrown: unknown): boolean {
  return thrown instanceof DecoraftError && thrown.code === 'DeadlineExceeded';
}

function rethrow(thrown: unknown): never {
  throw unwrapRejection(thrown);
}

function toStaleReceipt(receipt: number): (thrown: unknown) => never {
  return (thrown) => {
    const error = unwrapRejection(thrown);
    // `NotFound` can also mean that the machine is unknown. Only errors thrown by the machine are unwrapped.
    const isStale = error !== thrown && error instanceof DecoraftError && error.code === 'NotFound';
    throw isStale ? new StaleReceipt(receipt, thrown) : error;
  };
}

interface ItemSource<Item> {
  receive(options: ReceiveOptions): Promise<readonly Delivery<Item>[]>;
}

type Handler<Item> = (delivery: HandledDelivery<Item>) => unknown;

/** How long a worker waits for items in one call, in milliseconds. */
const WAIT_MS = 20_000;
const MAX_CONCURRENCY = 1_000;

/** Longer JavaScript timers fire immediately. */
const MAX_TIMER_MS = 0x7fff_ffff;

const RETRY_DELAY_MS = 200;

/** Implements `Queue.consume`. */
export async function consume<Item>(
  source: ItemSource<Item>,
  handler: Handler<Item>,
  options: ConsumeOptions,
): Promise<void> {
  checkConsumeOptions(handler, options);
  const { concurrency = 1 } = options;
  // A failing worker stops the others; they would otherwise run on unnoticed.
  const end = new AbortController();
  const abort = (): void => end.abort();
  if (options.signal?.aborted) return;
  const removeAbortListener = onAbort(options.signal, abort);
  try {
    const workers = Array.from({ length: concurrency }, () =>
      runWorker(source, handler, options, end.signal).finally(abort),
    );
    const ends = await Promise.allSettled(workers);
    const failed = ends.find((result) => result.status === 'rejected');
    if (failed) throw failed.reason;
  } finally {
    removeAbortListener();
  }
}

/** Runs before the first item is received. Otherwise an invalid option would fail, and reject, every item. */
function checkConsumeOptions(handler: unknown, options: ConsumeOptions): void {
  if (typeof handler !== 'function') {
    throw new DecoraftError('InvalidArgument', `handler must be a function, got ${typeof handler}`);
  }
  const { concurrency = 1, retryDelayMs = 0, visibilityMs = 1 } = options;
  if (!Number.isSafeInteger(concurrency) || concurrency < 1 || concurrency > MAX_CONCURRENCY) {
    const message = `concurrency must be an integer from 1 to ${MAX_CONCURRENCY}, got ${concurrency}`;
    throw new DecoraftError('InvalidArgument', message);
  }
  if (!(visibilityMs > 0 && visibilityMs <= MAX_TIMER_MS)) {
    const message = `visibilityMs must be above 0 and at most ${MAX_TIMER_MS}, got ${visibilityMs}`;
    throw new DecoraftError('InvalidArgument', message);
  }
  if (!(retryDelayMs >= 0)) {
    const message = `retryDelayMs must be a number of at least 0, got ${retryDelayMs}`;
    throw new DecoraftError('InvalidArgument', message);
  }
}

async function runWorker<Item>(
  source: ItemSource<Item>,
  handler: Handler<Item>,
  options: ConsumeOptions,
  end: AbortSignal,
): Promise<void> {
  const { visibilityMs = 30_000 } = options;
  let isExpired = false;
  while (!end.aborted) {
    try {
      const deliveries = await source.receive({ visibilityMs, waitMs: WAIT_MS, signal: end });
      isExpired = false;
      for (const delivery of deliveries) await handle(delivery, handler, visibilityMs, options);
    } catch (thrown) {
      if (end.aborted) return;
      const isEnded = thrown instanceof DecoraftError && thrown.code === 'SessionExpired';
      // The next call opens a new session, or fails with the same error again.
      if (!isRetryableOrUnknown(thrown) && (!isEnded || isExpired)) throw thrown;
      isExpired = isEnded;
      await sleep();
    }
  }
}

/** Never throws: a failing item must not stop the loop. */
async function handle<Item>(
  delivery: Delivery<Item>,
  handler: Handler<Item>,
  visibilityMs: number,
  { onFailed, retryDelayMs = 0 }: ConsumeOptions,
): Promise<void> {
  const extender = new DeliveryExtender(delivery, visibilityMs);
  try {
    await handler({ ...delivery, signal: extender.signal });
  } catch (error) {
    extender.end();
    onFailed?.(error, delivery);
    await confirm(() => delivery.reject({ delayMs: retryDelayMs })).catch(() => undefined);
    return;
  }
  extender.end();
  await confirm(() => delivery.acknowledge()).catch((error: unknown) => onFailed?.(error, delivery));
}

/**
 * Retries until the cluster has confirmed the call. If the first attempt took effect without a response, the receipt
 * is stale in the second.
 */
async function confirm(call: () => Promise<void>): Promise<void> {
  for (let isFirst = true; ; isFirst = false) {
    try {
      return await call();
    } catch (thrown) {
      if (!isFirst && thrown instanceof StaleReceipt) return;
      if (!isRetryableOrUnknown(thrown)) throw thrown;
    }
    await sleep();
  }
}

function sleep(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, RETRY_DELAY_MS));
}

/** Extends the visibility timeout of an item while its handler runs, and aborts its signal when the item is lost. */
class DeliveryExtender {
  readonly #lost = new AbortController();
  readonly #delivery: Delivery<unknown>;
  readonly #visibilityMs: number;
  readonly #timer: ReturnType<typeof setInterval>;
  /** Start of the last successful extension, in local monotonic time. */
  #heldAtMs = performance.now();
  #isExtending = false;

  constructor(delivery: Delivery<unknown>, visibilityMs: number) {
    this.#delivery = delivery;
    this.#visibilityMs = visibilityMs;
    this.#timer = setInterval(() => void this.#extend(), visibilityMs / 3);
  }

  get signal(): AbortSignal {
    return this.#lost.signal;
  }

  end(): void {
    clearInterval(this.#timer);
  }

  async #extend(): Promise<void> {
    const nowMs = performance.now();
    // After a long pause or disconnection, the timeout has certainly ended. No request is needed to find out.
    if (nowMs - this.#heldAtMs > this.#visibilityMs) this.#lose(new StaleReceipt(this.#delivery.receipt));
    if (this.#isExtending) return;
    this.#isExtending = true;
    try {
      await this.#delivery.extend(this.#visibilityMs);
      this.#heldAtMs = nowMs;
    } catch (thrown) {
      if (thrown instanceof StaleReceipt) this.#lose(thrown);
    } finally {
      this.#isExtending = false;
    }
  }

  #lose(reason: StaleReceipt): void {
    this.#lost.abort(reason);
    this.end();
  }
}
