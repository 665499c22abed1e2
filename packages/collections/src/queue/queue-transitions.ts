import { cmd, DecoraftError, event, StateMachine, sub, type TimerId } from 'decoraft';
import { copyWith } from '../support/copy-with.js';
import { countBytes, MAX_PAGE_BYTES } from '../support/count-bytes.js';
import { truncateReason } from '../support/data.js';
import { ExpiryIndex } from '../support/entry-ends.js';
import {
  createWaiters,
  getClaimKey,
  getSessionEndedResult,
  getWaitersOfSession,
  removeWaiter,
} from '../support/wait-line.js';
import { type Activity, countActivity, type Throughput } from './activity.js';
import { QueueIndex } from './queue-index.js';
import {
  addReady,
  describeFull,
  getDelivery,
  isDead,
  MAX_BATCH,
  peekDeliverable,
  removeReady,
  updateItem,
} from './queue-items.js';
import {
  createQueueState,
  type Delivered,
  type EnqueueRequest,
  type ItemEnd,
  type ItemStatus,
  isUnused,
  type QueueDeliveryNotice,
  type QueueItem,
  type QueueState,
  type Receiver,
  releaseDeduplicationId,
  type Task,
  type TaskId,
} from './queue-state.js';

/** Digits of the largest safe integer. */
const DIGITS = 16;

/**
 * The state of `Queues`, and the transitions of an item: delayed → ready → delivered → completed, failed or
 * ready again. Transitions that take place later are tasks in the state, and one timer runs them all: a timer
 * for each would let one queue take all timers of the group.
 */
export abstract class QueueTransitions extends StateMachine {
  protected readonly waiters = createWaiters();
  protected readonly queues = new Map<string, QueueState>();
  /** Queue names by receipt, for each waiter. */
  protected readonly receipts = new Map<number, Map<number, string>>();
  protected lastItem = 0;
  private lastReceipt = 0;
  protected readonly tasks = new Map<TaskId, Task & { readonly dueMs: number }>();
  private lastTask = 0;
  /** The timer that calls `runDueTasks`; `undefined` while there is no task. */
  private taskTimer: { readonly dueMs: number; readonly timer: TimerId } | undefined;
  /** By queue name. */
  protected readonly activity = new Map<string, Activity>();

  readonly #index = new QueueIndex();
  readonly #dueTimes = new ExpiryIndex();

  /** Notifies a waiter that one of its waiting requests got items. */
  @sub onDelivered = event<(waiter: number) => QueueDeliveryNotice>();

  /** Notifies when an item of this queue reports progress, completes, fails or is removed. */
  @sub onChanged = event<(name: string) => ItemStatus>();

  /** Notifies when this item completes, fails or is removed. */
  @sub onEnded = event<(name: string, id: number) => ItemEnd>();

  protected get index(): QueueIndex {
    return this.#index;
  }

  protected $rebuildIndexes(): void {
    this.index.reset(this.queues);
    this.#dueTimes.reset(Array.from(this.tasks, ([id, { dueMs }]) => [toTaskKey(id), dueMs]));
  }

  protected *$shallowCollections(): Iterable<object> {
    yield this.tasks;
    for (const { deduplicationExpiries, inFlight, items, known, ready, results } of this.queues.values()) {
      yield* [deduplicationExpiries.values, inFlight, items, known, ready.values, results];
    }
  }

  override sessionEnded(session: number, limit: number): 'more' | undefined {
    let left = limit;
    for (const waiter of getWaitersOfSession(this.waiters, session)) {
      left -= this.releaseAll(waiter, left);
      if (left <= 0) break;
    }
    return getSessionEndedResult(this.waiters, session);
  }

  /** Called by the timer of the earliest task. Runs up to 1,000 tasks. */
  @cmd({ internal: true }) runDueTasks(): void {
    const { time } = this.context;
    try {
      for (let count = 0; count < MAX_BATCH; count++) {
        const [key] = this.#dueTimes.through(time);
        const task = key === undefined ? undefined : this.takeTask(Number(key));
        if (!task) break;
        this.runTask(task);
      }
    } finally {
      // Until here, `taskTimer` is overdue, so new tasks leave it alone.
      this.setTaskTimer(this.#dueTimes.after(-1));
    }
  }

  /** The task that ends the delay of an item. */
  private endDelay(name: string, id: number): void {
    const queue = this.queues.get(name);
    if (queue?.delayed.delete(id)) this.makeReady(name, queue, id);
  }

  /**
   * The task of a repetition. Skips a turn while its last item is unfinished or the queue is full.
   */
  private enqueueRepeated(name: string, key: string): void {
    const queue = this.findOrCreateQueue(name);
    const repetition = queue.repetitions.get(key);
    if (!repetition) return;
    const { body, everyMs, lastItem, startMs } = repetition;
    const delayMs = everyMs - ((this.context.time - startMs) % everyMs);
    repetition.timer = this.addTask(delayMs, { kind: 'enqueueRepeated', queue: name, key });
    if (queue.items.has(lastItem) || describeFull(this.queues, name)) return;
    repetition.lastItem = this.add(name, queue, { body, delayMs: 0 });
  }

  /** The task that ends a window of the rate limit. */
  private endRateWindow(name: string): void {
    const queue = this.findOrCreateQueue(name);
    queue.rateWindow = undefined;
    this.dispatch(name, queue);
  }

  /** The task that ends a delivery that was not acknowledged in time. */
  private expire(name: string, receipt: number): void {
    const queue = this.queues.get(name);
    if (!queue?.inFlight.has(receipt)) return;
    this.redeliver(name, queue, this.endDelivery(queue, receipt), 'the visibility timeout ended');
  }

  /** Returns the queue, or a new one. `save` adds a new queue to the state. */
  protected findOrCreateQueue(name: string): QueueState {
    return this.queues.get(name) ?? createQueueState(name);
  }

  /** Call after every change. Deletes a queue that is as good as new. */
  protected save(name: string, queue: QueueState): void {
    if (isUnused(name, queue)) this.queues.delete(name);
    else this.queues.set(name, queue);
  }

  protected add(
    name: string,
    queue: QueueState,
    { body, deduplicationId, delayMs, options }: EnqueueRequest,
  ): number {
    // Other systems keep the ID as an idempotency key. A restore takes `lastItem` back, but raises the index.
    const id = Math.max(this.lastItem + 1, this.context.index);
    const waitMs = toWaitMs(delayMs);
    if (waitMs > 0) queue.delayed.set(id, this.addTask(waitMs, { kind: 'endDelay', queue: name, id }));
    this.lastItem = id;
    this.countItem(name, 'enqueued');
    this.addItem(name, queue, {
      id,
      body,
      enqueuedAtMs: this.context.time,
      attempts: 0,
      ...(options && { options }),
      ...(deduplicationId !== undefined && {
        deduplication: { id: deduplicationId, isTimed: queue.settings.deduplicationMs > 0 },
      }),
    });
    this.save(name, queue);
    if (waitMs === 0) this.makeReady(name, queue, id);
    return id;
  }

  protected addItem(name: string, queue: QueueState, item: QueueItem): void {
    queue.items.set(item.id, item);
    this.index.add(name, item);
  }

  protected deleteItem(name: string, queue: QueueState, id: number): void {
    const item = queue.items.get(id);
    queue.items.delete(id);
    if (item) this.index.delete(name, item);
  }

  protected countItem(name: string, what: keyof Throughput): void {
    countActivity(this.activity, name, what, this.context.time);
  }

  protected endItem(name: string, queue: QueueState, status: ItemStatus): void {
    releaseDeduplicationId(queue, queue.items.get(status.id)!, status.state);
    this.deleteItem(name, queue, status.id);
    this.onChanged(name).notify(status);
    const lacksResult = status.state === 'completed' && !queue.results.has(status.id);
    this.onEnded(name, status.id).notify(lacksResult ? copyWith(status, { lacksResult }) : status);
    this.dispatch(name, queue);
    this.save(name, queue);
  }

  /**
   * Cancels a waiter's requests, then returns its items. In the other order, it would receive its own items
   * again.
   *
   * @param limit Maximum number of requests and items. The waiter stays registered while any are left.
   * @returns Their number, plus 1 for the waiter.
   */
  protected releaseAll(waiter: number, limit = Infinity): number {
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
      else this.redeliver(name, queue, this.endDelivery(queue, receipt), "the receiver's session ended");
    }
    this.receipts.delete(waiter);
    removeWaiter(this.waiters, waiter);
    return count;
  }

  /**
   * Delivers ready items, as many as were requested and fit in one reply.
   *
   * @param mustThrow Whether to throw if the reserve of timers is used up before the first item. Waiting
   *   receivers have no pending call that could fail.
   */
  protected deliver(
    name: string,
    queue: QueueState,
    receiver: Receiver,
    mustThrow: boolean,
  ): readonly Delivered[] {
    const { max, requestId, visibilityMs, waiter } = receiver;
    const delivered: Delivered[] = [];
    let bytes = 0;
    const { rateLimit, rateWindowMs } = queue.settings;
    for (let item = peekDeliverable(queue); item && delivered.length < max; item = peekDeliverable(queue)) {
      bytes += countBytes(item.body);
      if (delivered.length > 0 && bytes > MAX_PAGE_BYTES) break;
      const receipt = Math.max(this.lastReceipt + 1, this.context.index);
      let timer: TaskId;
      try {
        if (rateLimit > 0)
          queue.rateWindow ??= {
            count: 0,
            timer: this.addTask(rateWindowMs, { kind: 'endRateWindow', queue: name }),
          };
        timer = this.addTask(visibilityMs, { kind: 'expire', queue: name, receipt });
      } catch (thrown) {
        if (mustThrow && delivered.length === 0) throw thrown;
        break;
      }
      this.lastReceipt = receipt;
      removeReady(queue, this.index, item.id);
      this.index.delivered.add(item.id);
      if (queue.rateWindow) queue.rateWindow.count += 1;
      const attempts = item.attempts + 1;
      updateItem(queue, item.id, { attempts });
      queue.inFlight.set(receipt, { item: item.id, waiter, requestId, timer });
      const receipts = this.receipts.get(waiter) ?? new Map<number, string>();
      this.receipts.set(waiter, receipts.set(receipt, name));
      delivered.push(toDelivered(item, attempts, receipt));
    }
    return delivered;
  }

  protected endDelivery(queue: QueueState, receipt: number): QueueItem {
    const { item: id, timer, waiter } = getDelivery(queue, receipt);
    const item = queue.items.get(id);
    if (!item) throw new DecoraftError('Internal', `the item of receipt ${receipt} is missing`);
    this.cancelTask(timer);
    queue.inFlight.delete(receipt);
    this.index.delivered.delete(id);
    const receipts = this.receipts.get(waiter);
    receipts?.delete(receipt);
    if (receipts?.size === 0) this.receipts.delete(waiter);
    return item;
  }

  /** Makes an item available again after a failed delivery, or moves it to the dead-letter queue. */
  protected redeliver(name: string, queue: QueueState, item: QueueItem, reason: string): void {
    if (isDead(name, queue, item.id)) return this.moveToDeadLetters(name, queue, item, reason);
    this.recordError(queue, item.id, reason);
    this.makeReady(name, queue, item.id);
  }

  protected recordError(queue: QueueState, id: number, reason: string): void {
    updateItem(queue, id, { error: truncateReason(reason) });
  }

  protected moveToDeadLetters(name: string, queue: QueueState, item: QueueItem, reason: string): void {
    const { deadLetters } = queue.settings;
    const { error: _replaced, ...kept } = item;
    this.countItem(name, 'failed');
    this.endItem(name, queue, { id: item.id, state: 'failed', reason: truncateReason(reason) });
    const dead = this.findOrCreateQueue(deadLetters);
    const failure = {
      reason: truncateReason(reason),
      attempts: item.attempts,
      failedAtMs: this.context.time,
    };
    // Ignores `maxItems` of the dead-letter queue, so that no item is lost.
    this.addItem(deadLetters, dead, copyWith(kept, { attempts: 0, from: name, failure }));
    this.save(deadLetters, dead);
    this.makeReady(deadLetters, dead, item.id);
  }

  protected makeReady(name: string, queue: QueueState, id: number): void {
    const { time } = this.context;
    if (time !== queue.items.get(id)?.enqueuedAtMs) updateItem(queue, id, { readyAtMs: time });
    addReady(queue, this.index, id);
    this.dispatch(name, queue);
  }

  /** Delivers ready items to waiting receivers, as far as the settings allow. */
  protected dispatch(name: string, queue: QueueState): void {
    for (const [key, receiver] of queue.receivers) {
      const items = this.deliver(name, queue, receiver, false);
      if (items.length === 0) return;
      queue.receivers.delete(key);
      this.waiters.byId.get(receiver.waiter)?.requests.delete(receiver.requestId);
      this.onDelivered(receiver.waiter).notify({ kind: 'delivered', requestId: receiver.requestId, items });
    }
  }

  /** Call it before any change: it throws if the reserve of timers is used up. */
  protected addTask(delayMs: number, task: Task): TaskId {
    const { time } = this.context;
    const dueMs = Math.min(Math.ceil(time + delayMs), Number.MAX_SAFE_INTEGER);
    if (dueMs < (this.taskTimer?.dueMs ?? Infinity)) this.setTaskTimer(dueMs);
    const id = ++this.lastTask;
    this.tasks.set(id, copyWith(task, { dueMs }));
    this.#dueTimes.add(toTaskKey(id), dueMs);
    return id;
  }

  protected cancelTask(id: TaskId): void {
    if (this.takeTask(id) && this.tasks.size === 0) this.setTaskTimer(Infinity);
  }

  private takeTask(id: TaskId): Task | undefined {
    const task = this.tasks.get(id);
    this.tasks.delete(id);
    if (task) this.#dueTimes.delete(toTaskKey(id), task.dueMs);
    return task;
  }

  /** @param dueMs `Infinity` for no timer. */
  private setTaskTimer(dueMs: number): void {
    if (this.taskTimer) this.cancel(this.taskTimer.timer);
    this.taskTimer = undefined;
    if (dueMs === Infinity) return;
    const timer = this.scheduleReserved(Math.max(0, dueMs - this.context.time), 'runDueTasks');
    this.taskTimer = { dueMs, timer };
  }

  private runTask(task: Task): void {
    if (task.kind === 'endDelay') this.endDelay(task.queue, task.id);
    else if (task.kind === 'expire') this.expire(task.queue, task.receipt);
    else if (task.kind === 'enqueueRepeated') this.enqueueRepeated(task.queue, task.key);
    else this.endRateWindow(task.queue);
  }
}

/** Tasks that are due together run in the order of these keys: the earlier task first. */
function toTaskKey(id: TaskId): string {
  return String(id).padStart(DIGITS, '0');
}

function toDelivered(
  { body, enqueuedAtMs, from, id, options }: QueueItem,
  attempts: number,
  receipt: number,
): Delivered {
  return {
    id,
    body,
    enqueuedAtMs,
    attempts,
    ...(from !== undefined && { from }),
    receipt,
    ...(options?.keepResult && { keepResult: true }),
  };
}

/**
 * Returns how long an item must wait: a time that has passed is due at once.
 *
 * @throws DecoraftError `InvalidArgument` unless `delayMs` is finite.
 */
export function toWaitMs(delayMs: number): number {
  if (Number.isFinite(delayMs)) return Math.max(0, delayMs);
  throw new DecoraftError('InvalidArgument', `delayMs must be a finite number, got ${delayMs}`);
}
