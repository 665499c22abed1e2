import { cmd, DecoraftError, event, qry, StateMachine, sub, type TimerId } from 'decoraft';
import { checkDuration, checkInteger } from './checks.js';
import { countBytes, MAX_PAGE_BYTES } from './count-bytes.js';
import {
  createQueueState,
  type Delivered,
  type Enqueued,
  type EnqueueRequest,
  findDuplicate,
  type InFlightItem,
  isUnused,
  peek,
  push,
  type QueueCounts,
  type QueueDeliveryNotice,
  type QueueItem,
  type QueueSettings,
  type QueueState,
  type ReceiveResponse,
  type Receiver,
  type ReceiveRequest,
  rememberDeduplicationId,
  shift,
} from './queue-state.js';
import {
  addWaiter,
  createWaiters,
  findWaiter,
  getClaimKey,
  getSessionEndedResult,
  getWaitersOfSession,
  removeWaiter,
} from './wait-line.js';

/** Maximum number of receivers that wait for the items of one queue. */
const MAX_RECEIVERS = 10_000;
/** Maximum number of items in one delivery. */
const MAX_BATCH = 1_000;

/**
 * Any number of named queues with at-least-once delivery. Names need not be created; a queue without items, receivers
 * and settings takes no memory. Each item is delivered to one receiver at a time. If the receiver does not
 * acknowledge it before the visibility timeout or the end of its session, the item is delivered again. Every delivery
 * has a receipt, and only the latest one is valid, so late receivers are rejected. Items are delivered in the order
 * in which they were enqueued or became visible again.
 *
 * On the nodes: `machines: { queues: new Queues() }`. In a client: `new Queue<Task>(cluster, 'queues', 'mail')`.
 */
export class Queues extends StateMachine {
  /** Every command checks its conditions before its first change. */
  static override readonly transactional: boolean = false;

  private readonly waiters = createWaiters();
  private readonly queues = new Map<string, QueueState>();
  /** Queue names by receipt, for each waiter. */
  private readonly receipts = new Map<number, Map<number, string>>();
  private lastItem = 0;
  private lastReceipt = 0;

  /** Notifies a waiter that one of its waiting requests got items. */
  @sub onDelivered = event<(waiter: number) => QueueDeliveryNotice>();

  /** Registers the client's session as a waiter, until the session ends. @returns The waiter's ID. */
  @cmd register(): number {
    return addWaiter(this.waiters, this.context.session);
  }

  /**
   * Changes settings of a queue. Omitted settings stay as they are.
   *
   * @throws DecoraftError `InvalidArgument` for numbers that are not integers of at least 0.
   */
  @cmd configure(name: string, settings: Partial<QueueSettings>): void {
    const { deduplicationMs = 0, maxAttempts = 0, maxItems = 0 } = settings;
    checkInteger('maxItems', maxItems);
    checkInteger('maxAttempts', maxAttempts);
    checkInteger('deduplicationMs', deduplicationMs);
    const queue = this.findOrCreateQueue(name);
    const named = Object.entries(settings).filter(([, value]) => value !== undefined);
    queue.settings = { ...queue.settings, ...Object.fromEntries(named) };
    this.save(name, queue);
  }

  /**
   * Appends an item.
   *
   * @throws DecoraftError `Overloaded` if the queue is full; `InvalidArgument`
   */
  @cmd enqueue(name: string, request: EnqueueRequest): Enqueued {
    const { body, deduplicationId, delayMs } = request;
    const { time } = this.context;
    const queue = this.findOrCreateQueue(name);
    if (deduplicationId !== undefined) {
      const before = findDuplicate(queue, deduplicationId, time);
      if (before !== undefined) return { id: before, isDuplicate: true };
    }
    const { maxItems } = queue.settings;
    if (queue.items.size >= maxItems) {
      throw new DecoraftError(
        'Overloaded',
        `queue ${name} is full (${maxItems} items); retry later or raise maxItems`,
      );
    }
    const id = this.lastItem + 1;
    if (delayMs !== 0) this.schedule(delayMs, 'endDelay', name, id);
    this.lastItem = id;
    queue.items.set(id, { id, body, enqueuedAtMs: time, attempts: 0 });
    this.save(name, queue);
    if (deduplicationId !== undefined) rememberDeduplicationId(queue, deduplicationId, id, time);
    if (delayMs === 0) this.makeReady(name, queue, id);
    else queue.delayed.add(id);
    return { id, isDuplicate: false };
  }

  /**
   * Receives items, or waits for them.
   *
   * @throws DecoraftError `InvalidArgument` for an invalid number of items or visibility timeout; `Overloaded` if
   *   10,000 receivers wait already, or the group has too many timers.
   */
  @cmd receive(name: string, request: ReceiveRequest): ReceiveResponse {
    const { shouldWait, max, requestId, visibilityMs, waiter } = request;
    if (!Number.isSafeInteger(max) || max < 1 || max > MAX_BATCH) {
      throw new DecoraftError('InvalidArgument', `max must be an integer from 1 to ${MAX_BATCH}, got ${max}`);
    }
    checkDuration('visibilityMs', visibilityMs);
    const known = findWaiter(this.waiters, waiter, this.context.session);
    if (!known) return { kind: 'unknown-waiter' };
    const queue = this.findOrCreateQueue(name);
    const receiver = { waiter, requestId, max, visibilityMs };
    const items = this.deliver(name, queue, receiver, true);
    if (items.length > 0) return { kind: 'delivered', items };
    if (!shouldWait) return { kind: 'empty' };
    if (queue.receivers.size >= MAX_RECEIVERS) {
      throw new DecoraftError(
        'Overloaded',
        `queue ${name} has ${MAX_RECEIVERS} waiting receivers already; retry later`,
      );
    }
    queue.receivers.set(getClaimKey(waiter, requestId), receiver);
    this.save(name, queue);
    known.requests.set(requestId, name);
    return { kind: 'waiting' };
  }

  /**
   * Cancels a `receive` request. Items that it received already return to the queue, and the delivery does not count
   * as an attempt.
   */
  @cmd withdraw(name: string, waiter: number, requestId: number): void {
    const known = findWaiter(this.waiters, waiter, this.context.session);
    const queue = this.queues.get(name);
    if (!known || !queue) return;
    known.requests.delete(requestId);
    queue.receivers.delete(getClaimKey(waiter, requestId));
    for (const receipt of this.receipts.get(waiter)?.keys() ?? []) {
      if (queue.inFlight.get(receipt)?.requestId !== requestId) continue;
      const { item } = this.endDelivery(queue, receipt);
      item.attempts -= 1;
      this.makeReady(name, queue, item.id);
    }
    this.save(name, queue);
  }

  /**
   * Deletes an item after it was processed.
   *
   * @throws DecoraftError `NotFound` if the receipt is no longer valid.
   */
  @cmd acknowledge(name: string, receipt: number): void {
    const queue = this.findOrCreateQueue(name);
    const { item } = this.endDelivery(queue, receipt);
    queue.items.delete(item.id);
    this.save(name, queue);
  }

  /**
   * Hides an item from other receivers for `visibilityMs` from now on. Replaces the earlier visibility timeout.
   *
   * @throws DecoraftError `NotFound` if the receipt is no longer valid; `InvalidArgument`
   */
  @cmd extend(name: string, receipt: number, visibilityMs: number): void {
    checkDuration('visibilityMs', visibilityMs);
    const delivery = this.getDelivery(this.findOrCreateQueue(name), receipt);
    const timer = this.schedule(visibilityMs, 'expire', name, receipt);
    this.cancel(delivery.timer);
    delivery.timer = timer;
  }

  /**
   * Returns an item to the queue after `delayMs`, because it could not be processed.
   *
   * @throws DecoraftError `NotFound` if the receipt is no longer valid; `InvalidArgument`
   */
  @cmd reject(name: string, receipt: number, delayMs: number): void {
    checkDuration('delayMs', delayMs);
    const queue = this.findOrCreateQueue(name);
    const { item: id } = this.getDelivery(queue, receipt);
    // Throws if the group has too many timers, so it must run before any change.
    if (delayMs !== 0) this.schedule(delayMs, 'endDelay', name, id);
    const { item } = this.endDelivery(queue, receipt);
    if (delayMs === 0 || this.isDead(queue, item)) return this.redeliver(name, queue, item);
    queue.delayed.add(id);
  }

  /** Called by a timer when the delay of an item ends. */
  @cmd endDelay(name: string, id: number): void {
    this.assertCalledByTimer();
    const queue = this.queues.get(name);
    if (queue?.delayed.delete(id)) this.makeReady(name, queue, id);
  }

  /** Called by a timer when an item was not acknowledged in time. */
  @cmd expire(name: string, receipt: number): void {
    this.assertCalledByTimer();
    const queue = this.queues.get(name);
    if (queue?.inFlight.has(receipt)) this.redeliver(name, queue, this.endDelivery(queue, receipt).item);
  }

  /** Returns all items of this waiter, cancels its requests and removes it. */
  @cmd unregister(waiter: number): void {
    if (findWaiter(this.waiters, waiter, this.context.session)) this.releaseAll(waiter);
  }

  /** Returns the number of items and receivers. */
  @qry count(name: string): QueueCounts {
    const queue = this.queues.get(name);
    if (!queue) return { ready: 0, delayed: 0, delivered: 0, receivers: 0 };
    const { delayed, inFlight, ready, receivers } = queue;
    return {
      ready: ready.values.size,
      delayed: delayed.size,
      delivered: inFlight.size,
      receivers: receivers.size,
    };
  }

  /** Returns the settings of a queue. */
  @qry getSettings(name: string): QueueSettings {
    return this.findOrCreateQueue(name).settings;
  }

  override sessionEnded(session: number, limit: number): 'more' | undefined {
    let left = limit;
    for (const waiter of getWaitersOfSession(this.waiters, session)) {
      left -= this.releaseAll(waiter, left);
      if (left <= 0) break;
    }
    return getSessionEndedResult(this.waiters, session);
  }

  /** Returns the queue, or a new one. `save` adds a new queue to the state. */
  private findOrCreateQueue(name: string): QueueState {
    return this.queues.get(name) ?? createQueueState(name);
  }

  /** Call after every change. Deletes a queue that is as good as new. */
  private save(name: string, queue: QueueState): void {
    if (isUnused(name, queue)) this.queues.delete(name);
    else this.queues.set(name, queue);
  }

  /**
   * Cancels a waiter's requests, then returns its items. In the other order, it would receive its own items again.
   *
   * @param limit Maximum number of requests and items. The waiter stays registered while any are left.
   * @returns Their number, plus 1 for the waiter.
   */
  private releaseAll(waiter: number, limit = Infinity): number {
    let count = 1;
    const requests = this.waiters.byId.get(waiter)?.requests ?? new Map<number, string>();
    for (const [requestId, name] of requests) {
      if (count > limit) return count;
      count += 1;
      requests.delete(requestId);
      const queue = this.findOrCreateQueue(name);
      queue.receivers.delete(getClaimKey(waiter, requestId));
      this.save(name, queue);
    }
    const receipts = this.receipts.get(waiter) ?? new Map<number, string>();
    for (const [receipt, name] of receipts) {
      if (count > limit) return count;
      count += 1;
      const queue = this.queues.get(name);
      if (queue?.settings.onSessionEnd !== 'redeliver') receipts.delete(receipt);
      else this.redeliver(name, queue, this.endDelivery(queue, receipt).item);
    }
    this.receipts.delete(waiter);
    removeWaiter(this.waiters, waiter);
    return count;
  }

  /**
   * Delivers ready items, as many as were requested and fit in one reply.
   *
   * @param mustThrow Whether to throw if the group has too many timers for the first item. Waiting receivers have no
   *   pending call that could fail.
   */
  private deliver(
    name: string,
    queue: QueueState,
    receiver: Receiver,
    mustThrow: boolean,
  ): readonly Delivered[] {
    const { max, requestId, visibilityMs, waiter } = receiver;
    const delivered: Delivered[] = [];
    let bytes = 0;
    while (delivered.length < max && queue.ready.values.size > 0) {
      bytes += countBytes(queue.items.get(peek(queue.ready) ?? 0)?.body);
      if (delivered.length > 0 && bytes > MAX_PAGE_BYTES) break;
      const receipt = Math.max(this.lastReceipt + 1, this.context.index);
      let timer: TimerId;
      try {
        timer = this.schedule(visibilityMs, 'expire', name, receipt);
      } catch (thrown) {
        if (mustThrow && delivered.length === 0) throw thrown;
        break;
      }
      this.lastReceipt = receipt;
      const item = queue.items.get(shift(queue.ready) ?? 0);
      if (!item) throw new DecoraftError('Internal', `queue ${name}: a ready item is missing`);
      item.attempts += 1;
      queue.inFlight.set(receipt, { item: item.id, waiter, requestId, timer });
      const receipts = this.receipts.get(waiter) ?? new Map<number, string>();
      this.receipts.set(waiter, receipts.set(receipt, name));
      delivered.push({ ...item, receipt });
    }
    return delivered;
  }

  private getDelivery(queue: QueueState, receipt: number): InFlightItem {
    const delivery = queue.inFlight.get(receipt);
    if (delivery) return delivery;
    throw new DecoraftError('NotFound', `receipt ${receipt} is no longer valid`, { data: { receipt } });
  }

  private endDelivery(queue: QueueState, receipt: number): { readonly item: QueueItem } {
    const { item: id, timer, waiter } = this.getDelivery(queue, receipt);
    const item = queue.items.get(id);
    if (!item) throw new DecoraftError('Internal', `the item of receipt ${receipt} is missing`);
    this.cancel(timer);
    queue.inFlight.delete(receipt);
    const receipts = this.receipts.get(waiter);
    receipts?.delete(receipt);
    if (receipts?.size === 0) this.receipts.delete(waiter);
    return { item };
  }

  private isDead({ settings }: QueueState, { attempts }: QueueItem): boolean {
    return settings.maxAttempts > 0 && attempts >= settings.maxAttempts;
  }

  /** Makes an item available again after a failed delivery, or moves it to the dead-letter queue. */
  private redeliver(name: string, queue: QueueState, item: QueueItem): void {
    const { deadLetters } = queue.settings;
    if (!this.isDead(queue, item) || deadLetters === name) return this.makeReady(name, queue, item.id);
    queue.items.delete(item.id);
    this.save(name, queue);
    const dead = this.findOrCreateQueue(deadLetters);
    // Ignores `maxItems` of the dead-letter queue, so that no item is lost.
    dead.items.set(item.id, { ...item, attempts: 0, from: name });
    this.save(deadLetters, dead);
    this.makeReady(deadLetters, dead, item.id);
  }

  /** Makes an item ready, and delivers it to the first waiting receiver, if any. */
  private makeReady(name: string, queue: QueueState, id: number): void {
    push(queue.ready, id);
    for (const [key, receiver] of queue.receivers) {
      const items = this.deliver(name, queue, receiver, false);
      if (items.length === 0) return;
      queue.receivers.delete(key);
      this.waiters.byId.get(receiver.waiter)?.requests.delete(receiver.requestId);
      this.onDelivered(receiver.waiter).notify({ kind: 'delivered', requestId: receiver.requestId, items });
    }
  }

  private assertCalledByTimer(): void {
    if (this.context.session !== undefined) {
      throw new DecoraftError('PermissionDenied', 'only timers may call this command');
    }
  }
}
