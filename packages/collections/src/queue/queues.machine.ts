import { cmd, DecoraftError, qry } from 'decoraft';
import { checkDuration, checkInteger, getPageLimit, takePage } from '../support/checks.js';
import type { Data } from '../support/data.js';
import { listByName, type Listing, type ListOptions } from '../support/listing.js';
import { addWaiter, findWaiter, getClaimKey } from '../support/wait-line.js';
import {
  checkDeliverable,
  checkItemOptions,
  checkRoom,
  checkSmall,
  countItems,
  findDrainable,
  findFailed,
  getDeadName,
  getDelivery,
  getOldestReadyMs,
  getPendingState,
  getStatus,
  isDead,
  keepResult,
  MAX_BATCH,
  removeReady,
  updateItem,
} from './queue-items.js';
import {
  type Completion,
  type Drained,
  type Enqueued,
  type EnqueueRequest,
  type Failed,
  findDuplicate,
  type ItemStatus,
  type Pending,
  type PendingState,
  type PutOptions,
  type QueueCounts,
  type QueueItem,
  type QueueSettings,
  type QueueSummary,
  type ReceiveResponse,
  type ReceiveRequest,
  releaseDeduplicationId,
  rememberDeduplicationId,
} from './queue-state.js';
import { QueueTransitions, toWaitMs } from './queue-transitions.js';
import { queuesDashboard } from './queues-dashboard.js';

/** Maximum number of receivers that wait for the items of one queue. */
const MAX_RECEIVERS = 10_000;
/** The minutes of activity in a listing. */
const LISTED_MINUTES = 10;

/**
 * Any number of named queues with at-least-once delivery. Names need not be created; a queue without items,
 * receivers and settings takes no memory. Each item is delivered to one receiver at a time. If the receiver
 * does not acknowledge it before the visibility timeout or the end of its session, the item is delivered
 * again. Every delivery has a receipt, and only the latest one is valid, so late receivers are rejected.
 * Items are delivered by priority, then in the order in which they were enqueued or became visible again.
 *
 * On the nodes: `machines: { queues: new Queues() }`. In a client:
 * `new Queue<Task>(cluster, 'queues', 'mail')`.
 */
export class Queues extends QueueTransitions {
  /** A consumer can read the deliveries of all queues, so the token of a user is not enough. */
  static override readonly roles: readonly string[] = ['decoraft:backend'];

  /** Every command checks its conditions before its first change. */
  protected static readonly $withoutRollback = true;
  static override readonly commandsThatAddData: readonly string[] = ['enqueue', 'put', 'repeat'];

  static readonly dashboard = queuesDashboard;

  /** Registers the client's session as a waiter, until the session ends. @returns The waiter's ID. */
  @cmd register(): number {
    return addWaiter(this.waiters, this.context.session);
  }

  /**
   * Changes settings of a queue. Omitted settings stay as they are.
   *
   * @throws DecoraftError `InvalidArgument` for numbers that are not integers of at least 0, and for
   *   `deadLetters` if it names the queue itself, or changes while the queue has failed items.
   */
  @cmd configure(name: string, settings: Partial<QueueSettings>): void {
    const queue = this.findOrCreateQueue(name);
    const named = Object.entries(settings).filter(([, value]) => value !== undefined);
    for (const [key, value] of named) if (typeof value === 'number') checkInteger(key, value);
    this.checkDeadLetters(name, settings.deadLetters);
    const { rateWindowMs } = queue.settings;
    queue.settings = { ...queue.settings, ...Object.fromEntries(named) };
    if (
      queue.rateWindow &&
      (queue.settings.rateLimit === 0 || queue.settings.rateWindowMs !== rateWindowMs)
    ) {
      this.cancelTask(queue.rateWindow.timer);
      queue.rateWindow = undefined;
    }
    this.dispatch(name, queue);
    this.save(name, queue);
  }

  /**
   * Appends an item.
   *
   * @throws DecoraftError `Overloaded` if the queue is full; `InvalidArgument`
   */
  @cmd enqueue(name: string, request: EnqueueRequest): Enqueued {
    const { deduplicationId } = request;
    checkItemOptions(request.options ?? {});
    checkDeliverable(request.body);
    const { time } = this.context;
    const queue = this.findOrCreateQueue(name);
    if (deduplicationId !== undefined) {
      const before = findDuplicate(queue, deduplicationId, time);
      if (before !== undefined) return { id: before, isDuplicate: true };
    }
    checkRoom(this.queues, name);
    const id = this.add(name, queue, request);
    if (deduplicationId !== undefined) rememberDeduplicationId(queue, deduplicationId, id, time);
    return { id, isDuplicate: false };
  }

  /**
   * Appends an item for a command of another machine: `this.send(Queues, 'queues').put('mail', letter)`. Such
   * a message is accepted even by a full queue, because its sender has succeeded and cannot retry.
   *
   * @throws DecoraftError Like {@link enqueue}.
   */
  @cmd put(name: string, item: Data, options: PutOptions = {}): void {
    const { delayMs = 0, ...kept } = options;
    checkItemOptions(kept);
    checkDeliverable(item);
    if (this.context.session !== undefined) checkRoom(this.queues, name);
    this.add(name, this.findOrCreateQueue(name), {
      body: item,
      delayMs,
      ...(Object.keys(kept).length > 0 && { options: kept }),
    });
  }

  /** Enqueues an item every `everyMs`, at least 100. Keeps the phase if `key` has this interval already. */
  @cmd repeat(name: string, key: string, body: Data, everyMs: number): void {
    checkInteger('everyMs', everyMs, 100);
    checkDeliverable(body);
    const queue = this.findOrCreateQueue(name);
    const before = queue.repetitions.get(key);
    if (before?.everyMs === everyMs) return void (before.body = body);
    const timer = this.addTask(everyMs, { kind: 'enqueueRepeated', queue: name, key });
    if (before) this.cancelTask(before.timer);
    const lastItem = before?.lastItem ?? 0;
    queue.repetitions.set(key, { body, everyMs, startMs: this.context.time, timer, lastItem });
    this.save(name, queue);
  }

  /** Ends a repetition. @returns Whether it existed. */
  @cmd stopRepeating(name: string, key: string): boolean {
    const queue = this.findOrCreateQueue(name);
    const repetition = queue.repetitions.get(key);
    if (!repetition) return false;
    this.cancelTask(repetition.timer);
    queue.repetitions.delete(key);
    this.save(name, queue);
    return true;
  }

  /** Deletes an item that is ready or delayed. @returns Whether there was such an item. */
  @cmd remove(name: string, id: number): boolean {
    const queue = this.findOrCreateQueue(name);
    const timer = queue.delayed.get(id);
    if (timer !== undefined) this.cancelTask(timer);
    if (!queue.delayed.delete(id) && !removeReady(queue, this.index, id)) return false;
    this.endItem(name, queue, { id, state: 'removed' });
    return true;
  }

  /**
   * Deletes up to 1,000 waiting items. `throughId` spares later items, so that producers cannot prolong a
   * drain.
   */
  @cmd drain(name: string, includeDelayed: boolean, throughId?: number): Drained {
    const lastId = throughId ?? this.lastItem;
    const ids = findDrainable(this.findOrCreateQueue(name), includeDelayed, lastId);
    let count = 0;
    for (const id of ids) if (this.remove(name, id)) count += 1;
    return { count, throughId: ids.length === MAX_BATCH ? lastId : undefined };
  }

  /** Ends the delay of an item now. @returns Whether the item was delayed. */
  @cmd promote(name: string, id: number): boolean {
    const queue = this.findOrCreateQueue(name);
    const timer = queue.delayed.get(id);
    if (timer === undefined) return false;
    this.cancelTask(timer);
    queue.delayed.delete(id);
    this.makeReady(name, queue, id);
    return true;
  }

  /**
   * Returns a page of the items with an ID above `after`, in order of their IDs.
   *
   * @throws DecoraftError `InvalidArgument` unless `limit` is 1 to 1,000, the default.
   */
  @qry({ consistency: 'linearizable' }) list(
    name: string,
    after: number,
    state?: PendingState,
    limit?: number,
  ): readonly Pending[] {
    const count = getPageLimit({ limit: limit ?? MAX_BATCH });
    return takePage(this.findPending(name, after, state), ({ body, error = '' }) => [body, error], count);
  }

  /**
   * Receives items, or waits for them.
   *
   * @throws DecoraftError `InvalidArgument` for an invalid number of items or visibility timeout;
   *   `Overloaded` if 10,000 receivers wait already.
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
   * Cancels a `receive` request. Items that it received already return to the queue, and the delivery does
   * not count as an attempt.
   */
  @cmd withdraw(name: string, waiter: number, requestId: number): void {
    const known = findWaiter(this.waiters, waiter, this.context.session);
    const queue = this.queues.get(name);
    if (!known || !queue) return;
    known.requests.delete(requestId);
    queue.receivers.delete(getClaimKey(waiter, requestId));
    for (const receipt of this.receipts.get(waiter)?.keys() ?? []) {
      if (queue.inFlight.get(receipt)?.requestId !== requestId) continue;
      const item = this.endDelivery(queue, receipt);
      updateItem(queue, item.id, { attempts: item.attempts - 1 });
      this.makeReady(name, queue, item.id);
    }
    this.save(name, queue);
  }

  /**
   * Deletes an item after it was processed.
   *
   * @throws DecoraftError `NotFound` if the receipt is no longer valid; `Overloaded` if another queue in
   *   `forward` is full; `InvalidArgument` for a large result.
   */
  @cmd acknowledge(name: string, receipt: number, completion?: Completion): void {
    const { forward = [], result } = completion ?? {};
    const queue = this.findOrCreateQueue(name);
    getDelivery(queue, receipt);
    checkSmall('result', result);
    for (const { item } of forward) checkDeliverable(item);
    for (const next of forward) if (next.queue !== name) checkRoom(this.queues, next.queue);
    const item = this.endDelivery(queue, receipt);
    if (item.options?.keepResult) keepResult(queue, item.id, result);
    this.countItem(name, 'completed');
    this.endItem(name, queue, { id: item.id, state: 'completed', result });
    for (const { item: body, queue: to } of forward)
      this.add(to, this.findOrCreateQueue(to), { body, delayMs: 0 });
  }

  /**
   * Stores the progress of a delivered item. @throws DecoraftError `NotFound`, `InvalidArgument` like
   * `acknowledge`.
   */
  @cmd setProgress(name: string, receipt: number, progress: Data): void {
    checkSmall('progress', progress);
    const queue = this.findOrCreateQueue(name);
    const { item: id } = getDelivery(queue, receipt);
    updateItem(queue, id, { progress });
    this.onChanged(name).notify({ id, state: 'delivered', progress });
  }

  /**
   * Hides an item from other receivers for `visibilityMs` from now on. Replaces the earlier visibility
   * timeout.
   *
   * @throws DecoraftError `NotFound` if the receipt is no longer valid; `InvalidArgument`
   */
  @cmd extend(name: string, receipt: number, visibilityMs: number): void {
    checkDuration('visibilityMs', visibilityMs);
    const queue = this.findOrCreateQueue(name);
    const delivery = getDelivery(queue, receipt);
    const timer = this.addTask(visibilityMs, { kind: 'expire', queue: name, receipt });
    this.cancelTask(delivery.timer);
    queue.inFlight.set(receipt, { ...delivery, timer });
  }

  /**
   * Returns an item to the queue after `delayMs`, because it could not be processed.
   *
   * @throws DecoraftError `NotFound` if the receipt is no longer valid; `InvalidArgument`
   */
  @cmd reject(name: string, receipt: number, delayMs: number, reason?: string): void {
    const waitMs = toWaitMs(delayMs);
    const queue = this.findOrCreateQueue(name);
    const { item: id } = getDelivery(queue, receipt);
    const isDelayed = waitMs > 0 && !isDead(name, queue, id);
    if (isDelayed) queue.delayed.set(id, this.addTask(waitMs, { kind: 'endDelay', queue: name, id }));
    const item = this.endDelivery(queue, receipt);
    if (!isDelayed) return this.redeliver(name, queue, item, reason ?? 'rejected');
    this.recordError(queue, id, reason ?? 'rejected');
    this.dispatch(name, queue);
  }

  /**
   * Moves a delivered item to the dead-letter queue at once. @throws DecoraftError `NotFound` like `reject`.
   */
  @cmd fail(name: string, receipt: number, reason: string): void {
    const queue = this.findOrCreateQueue(name);
    this.moveToDeadLetters(name, queue, this.endDelivery(queue, receipt), reason);
  }

  /**
   * Returns a page of the items that have used all their attempts, the earliest failure first.
   *
   * @param after The last `position` of the previous page.
   * @throws DecoraftError `InvalidArgument` unless `limit` is 1 to 1,000; it is 100 by default.
   */
  @qry listFailed(name: string, after?: number, limit?: number): readonly Failed[] {
    const count = getPageLimit(limit === undefined ? {} : { limit });
    return takePage(findFailed(this.queues, name, after ?? -1), ({ body, reason }) => [body, reason], count);
  }

  /**
   * Returns failed items to their queue with all attempts, even beyond `maxItems`.
   *
   * @returns The number of items found.
   * @throws DecoraftError `InvalidArgument` for more than 1,000 IDs.
   */
  @cmd retryFailed(name: string, ids: readonly number[]): number {
    const items = this.takeFailed(name, ids);
    const queue = this.findOrCreateQueue(name);
    for (const { body, deduplication, enqueuedAtMs, id, options } of items) {
      this.addItem(name, queue, {
        id,
        body,
        enqueuedAtMs,
        attempts: 0,
        ...(options && { options }),
        ...(deduplication && { deduplication }),
      });
      this.makeReady(name, queue, id);
    }
    this.save(name, queue);
    return items.length;
  }

  /** Deletes failed items. Returns and throws like `retryFailed`. */
  @cmd removeFailed(name: string, ids: readonly number[]): number {
    const items = this.takeFailed(name, ids);
    const queue = this.findOrCreateQueue(name);
    for (const item of items) releaseDeduplicationId(queue, item, 'removed');
    this.save(name, queue);
    return items.length;
  }

  /** Retries up to 1,000 items that have failed by the log time `untilMs`. @returns Their number. */
  @cmd retryFailedUntil(name: string, untilMs: number): number {
    return this.retryFailed(name, this.findFailedUntil(name, untilMs));
  }

  /** Deletes up to 1,000 items that have failed by the log time `untilMs`. @returns Their number. */
  @cmd removeFailedUntil(name: string, untilMs: number): number {
    return this.removeFailed(name, this.findFailedUntil(name, untilMs));
  }

  /** Returns an item that `listFailed` lists; `undefined` if there is none with this ID. */
  @qry getFailed(name: string, id: number): Failed | undefined {
    const item = this.queues.get(getDeadName(this.queues, name))?.items.get(id);
    const position = this.index.positions.get(id);
    if (!item?.failure || item.from !== name || position === undefined) return undefined;
    return { id, body: item.body, position, ...item.failure };
  }

  /** Returns all items of this waiter, cancels its requests and removes it. */
  @cmd unregister(waiter: number): void {
    if (findWaiter(this.waiters, waiter, this.context.session)) this.releaseAll(waiter);
  }

  /** Returns the number of items and receivers. */
  @qry({ consistency: 'linearizable' }) count(name: string): QueueCounts {
    return countItems(this.findOrCreateQueue(name));
  }

  /** Returns the state of an item; `undefined` if it is no longer stored. */
  @qry({ consistency: 'linearizable' }) getStatus(name: string, id: number): ItemStatus | undefined {
    return getStatus(this.queues, this.index, name, id);
  }

  /** Returns the settings of a queue. */
  @qry({ consistency: 'linearizable' }) getSettings(name: string): QueueSettings {
    return this.findOrCreateQueue(name).settings;
  }

  /**
   * Returns a page of the queues that have items, receivers, settings or recent activity, sorted by name.
   * Omits queues that only store dead letters, and all but the latest 10 minutes of activity. Reads the names
   * of all queues.
   *
   * @throws DecoraftError `InvalidArgument` for an invalid limit.
   */
  @qry listQueues(options: ListOptions = {}): Listing<QueueSummary> {
    const { activity, index, queues } = this;
    const others = new Set([...activity.keys(), ...index.failing].filter((name) => !queues.has(name)));
    return listByName<QueueSummary>(
      {
        names: [...queues.keys(), ...others],
        includes: (name) => !this.isOnlyDeadLetters(name),
        summarize: (name) => this.summarize(name, LISTED_MINUTES),
        getTexts: ({ name }) => name,
      },
      options,
    );
  }

  /** Returns the counts and the activity of a queue. */
  @qry getSummary(name: string): QueueSummary {
    return this.summarize(name, Infinity);
  }

  /** Has no spread syntax, which would take most of the time of a listing. */
  private summarize(name: string, minutes: number): QueueSummary {
    const queue = this.findOrCreateQueue(name);
    const { delayed, delivered, ready, receivers } = countItems(queue);
    const { deadLetters, failed } = this.index.getFailedCounts(name);
    const activity = this.activity.get(name);
    return {
      name,
      ready,
      delayed,
      delivered,
      receivers,
      failed,
      deadLetters,
      isKnown: this.queues.has(name) || activity !== undefined || failed > 0,
      isPaused: queue.settings.isPaused,
      maxItems: queue.settings.maxItems,
      oldestReadyMs: getOldestReadyMs(queue),
      activity: activity && { total: activity.total, minutes: activity.minutes.slice(-minutes) },
    };
  }

  private isOnlyDeadLetters(name: string): boolean {
    const { deadLetters, failed } = this.index.getFailedCounts(name);
    if (deadLetters === 0 || failed > 0) return false;
    const { inFlight, items, receivers } = this.findOrCreateQueue(name);
    return deadLetters === items.size && inFlight.size + receivers.size === 0;
  }

  private findFailedUntil(name: string, untilMs: number): readonly number[] {
    const ids: number[] = [];
    for (const { failedAtMs, id } of findFailed(this.queues, name, -1)) {
      if (failedAtMs <= untilMs && ids.push(id) === MAX_BATCH) break;
    }
    return ids;
  }

  private *findPending(name: string, after: number, only: PendingState | undefined): Iterable<Pending> {
    const queue = this.findOrCreateQueue(name);
    for (const id of this.index.getIds(name, after)) {
      const state = getPendingState(queue, this.index, id);
      const item = (only ?? state) === state ? queue.items.get(id) : undefined;
      if (!item) continue;
      const { attempts, body, enqueuedAtMs, error } = item;
      const dueMs = this.tasks.get(queue.delayed.get(id) ?? 0)?.dueMs;
      yield {
        id,
        body,
        state,
        attempts,
        enqueuedAtMs,
        ...(dueMs !== undefined && { dueMs }),
        ...(error !== undefined && { error }),
      };
    }
  }

  private checkDeadLetters(name: string, deadLetters: string | undefined): void {
    if (deadLetters === undefined || deadLetters === getDeadName(this.queues, name)) return;
    if (deadLetters === name)
      throw new DecoraftError(
        'InvalidArgument',
        `queue ${name} cannot be its own deadLetters; set maxAttempts to 0 instead`,
      );
    const { failed } = this.index.getFailedCounts(name);
    if (failed === 0) return;
    throw new DecoraftError(
      'InvalidArgument',
      `queue ${name} has ${failed} failed items; retry or remove them before you change deadLetters`,
    );
  }

  /** Removes dead letters of a queue, and returns them in the order of their failure. */
  private takeFailed(name: string, ids: readonly number[]): readonly QueueItem[] {
    if (ids.length > MAX_BATCH) {
      throw new DecoraftError(
        'InvalidArgument',
        `pass at most ${MAX_BATCH} IDs at a time, got ${ids.length}`,
      );
    }
    const deadName = getDeadName(this.queues, name);
    const dead = this.findOrCreateQueue(deadName);
    const getPosition = ({ id }: QueueItem): number => this.index.positions.get(id) ?? -1;
    const items = [...new Set(ids)]
      .flatMap((id) => dead.items.get(id) ?? [])
      .filter((item) => item.from === name && getPosition(item) >= 0)
      .toSorted((left, right) => getPosition(left) - getPosition(right));
    for (const { id } of items) {
      removeReady(dead, this.index, id);
      this.deleteItem(deadName, dead, id);
    }
    this.save(deadName, dead);
    return items;
  }
}
