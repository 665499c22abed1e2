import { DecoraftError } from 'decoraft';
import { checkInteger } from '../support/checks.js';
import { copyWith } from '../support/copy-with.js';
import { countBytes } from '../support/count-bytes.js';
import type { Data } from '../support/data.js';
import { createFifo, peek, push, removeAt } from './fifo.js';
import type { QueueIndex } from './queue-index.js';
import type {
  Failed,
  InFlightItem,
  ItemOptions,
  ItemStatus,
  PendingState,
  QueueCounts,
  QueueItem,
  QueueState,
} from './queue-state.js';

/** Maximum number of items in one delivery or command. */
export const MAX_BATCH = 1_000;
const MAX_PRIORITY = 1_000;
const MAX_RESULT_BYTES = 65_536;
/** Below the limits of messages, so that the delivery around an item fits too. */
const MAX_LEVELS = 60;
const MAX_ELEMENTS = 900_000;

type QueuesByName = Map<string, QueueState>;

export function checkItemOptions({ maxAttempts = 0, priority = 0 }: ItemOptions): void {
  checkInteger('maxAttempts', maxAttempts);
  checkInteger('priority', priority);
  if (priority <= MAX_PRIORITY) return;
  throw new DecoraftError('InvalidArgument', `priority must be at most ${MAX_PRIORITY}, got ${priority}`);
}

export function checkSmall(name: string, value: Data | undefined): void {
  const bytes = countBytes(value);
  if (bytes <= MAX_RESULT_BYTES) return;
  const message = `${name} counts ${bytes} bytes, above the limit of ${MAX_RESULT_BYTES}; store it elsewhere`;
  throw new DecoraftError('InvalidArgument', message);
}

/** Refuses an item that fits in a command, but not in a delivery. Each attempt to deliver it would throw. */
export function checkDeliverable(body: Data): void {
  let elements = 0;
  const visit = (data: Data | undefined, levels: number): void => {
    const isNested =
      typeof data === 'object' && data !== null && !(data instanceof Uint8Array || data instanceof Date);
    if (++elements > MAX_ELEMENTS || (isNested && levels === MAX_LEVELS)) {
      const message = `an item may have ${MAX_LEVELS} levels and ${MAX_ELEMENTS} elements; store larger data elsewhere`;
      throw new DecoraftError('InvalidArgument', message);
    }
    if (isNested) for (const child of getChildren(data)) visit(child, levels + 1);
  };
  visit(body, 0);
}

function getChildren(data: object): Iterable<Data | undefined> {
  if (Array.isArray(data) || data instanceof Set) return data as Iterable<Data>;
  return (data instanceof Map ? [...data].flat() : Object.entries(data).flat()) as Data[];
}

export function getDeadName(queues: QueuesByName, name: string): string {
  return queues.get(name)?.settings.deadLetters ?? `${name}.dead`;
}

/** Returns the reason why a queue accepts no item; `undefined` if it has room. */
export function describeFull(queues: QueuesByName, name: string): string | undefined {
  const queue = queues.get(name);
  if (queue && queue.items.size >= queue.settings.maxItems) {
    return `queue ${name} is full (${queue.settings.maxItems} items); retry later or raise maxItems`;
  }
  const dead = queues.get(getDeadName(queues, name));
  if (!dead || dead.items.size < Math.max(1, dead.settings.maxItems)) return undefined;
  return `queue ${name} has ${dead.items.size} failed items; call retryFailed or removeFailed`;
}

export function checkRoom(queues: QueuesByName, name: string): void {
  const message = describeFull(queues, name);
  if (message) throw new DecoraftError('Overloaded', message);
}

/** The options of a dead letter apply again when it returns to its queue. */
function getOptions({ items }: QueueState, id: number): ItemOptions | undefined {
  const item = items.get(id);
  return item?.failure ? undefined : item?.options;
}

export function updateItem({ items }: QueueState, id: number, changes: Partial<QueueItem>): void {
  const item = items.get(id);
  if (item) items.set(id, copyWith(item, changes));
}

export function addReady(queue: QueueState, { positions }: QueueIndex, id: number): void {
  const priority = getOptions(queue, id)?.priority ?? 0;
  if (priority > 0 && !queue.prioritized.has(priority)) queue.prioritized.set(priority, createFifo());
  const list = queue.prioritized.get(priority) ?? queue.ready;
  positions.set(id, list.next);
  push(list, id);
}

/** @returns Whether the item was ready in this queue. */
export function removeReady(queue: QueueState, { positions }: QueueIndex, id: number): boolean {
  const position = positions.get(id);
  if (position === undefined || !queue.items.has(id)) return false;
  const priority = getOptions(queue, id)?.priority ?? 0;
  const list = queue.prioritized.get(priority) ?? queue.ready;
  positions.delete(id);
  removeAt(list, position);
  if (list.values.size === 0) queue.prioritized.delete(priority);
  return true;
}

/** Returns the next item; `undefined` if none is ready, or a pause or limit holds it back. */
export function peekDeliverable(queue: QueueState): QueueItem | undefined {
  const { inFlight, items, prioritized, rateWindow, ready, settings } = queue;
  if (settings.isPaused || (rateWindow && rateWindow.count >= settings.rateLimit)) return undefined;
  if (settings.maxInFlight > 0 && inFlight.size >= settings.maxInFlight) return undefined;
  const list = ready.values.size > 0 ? ready : prioritized.get(Math.min(...prioritized.keys()));
  return list && items.get(peek(list) ?? 0);
}

export function getDelivery(queue: QueueState, receipt: number): InFlightItem {
  const delivery = queue.inFlight.get(receipt);
  if (delivery) return delivery;
  throw new DecoraftError('NotFound', `receipt ${receipt} is no longer valid`, { data: { receipt } });
}

/** Whether the item has used all its attempts. */
export function isDead(name: string, queue: QueueState, id: number): boolean {
  const { items, settings } = queue;
  const maxAttempts = getOptions(queue, id)?.maxAttempts ?? settings.maxAttempts;
  return settings.deadLetters !== name && maxAttempts > 0 && (items.get(id)?.attempts ?? 0) >= maxAttempts;
}

export function keepResult({ results, settings }: QueueState, id: number, result: Data | undefined): void {
  results.set(id, result);
  for (const oldest of results.keys()) {
    if (results.size <= settings.maxResults) return;
    results.delete(oldest);
  }
}

export function countItems({ delayed, inFlight, prioritized, ready, receivers }: QueueState): QueueCounts {
  return {
    ready: [ready, ...prioritized.values()].reduce((sum, { values }) => sum + values.size, 0),
    delayed: delayed.size,
    delivered: inFlight.size,
    receivers: receivers.size,
  };
}

/** Returns since when the oldest ready item is ready; `undefined` if there is none. */
export function getOldestReadyMs({ items, prioritized, ready }: QueueState): number | undefined {
  const first = [ready, ...prioritized.values()].flatMap((list) => items.get(peek(list) ?? 0) ?? []);
  if (first.length === 0) return undefined;
  return Math.min(...first.map(({ enqueuedAtMs, readyAtMs = enqueuedAtMs }) => readyAtMs));
}

export function getPendingState(queue: QueueState, { delivered }: QueueIndex, id: number): PendingState {
  if (delivered.has(id)) return 'delivered';
  return queue.delayed.has(id) ? 'delayed' : 'ready';
}

export function getStatus(
  queues: QueuesByName,
  index: QueueIndex,
  name: string,
  id: number,
): ItemStatus | undefined {
  const queue = queues.get(name);
  if (queue?.results.has(id)) return { id, state: 'completed', result: queue.results.get(id) };
  if (queue?.items.has(id)) {
    return { id, state: getPendingState(queue, index, id), progress: queue.items.get(id)?.progress };
  }
  const dead = queues.get(getDeadName(queues, name))?.items.get(id);
  return dead?.failure && dead.from === name
    ? { id, state: 'failed', reason: dead.failure.reason }
    : undefined;
}

/** Finds up to 1,000 waiting items, from the front of each list. */
export function findDrainable(
  queue: QueueState,
  includeDelayed: boolean,
  throughId: number,
): readonly number[] {
  const lists = [queue.ready, ...queue.prioritized.values()].map(({ values }) => values.values());
  if (includeDelayed) lists.push(queue.delayed.keys());
  const ids: number[] = [];
  for (const list of lists) {
    for (const id of list) {
      if (id <= throughId) ids.push(id);
      if (ids.length === MAX_BATCH) return ids;
    }
  }
  return ids;
}

/** Yields dead letters of a queue, except those that a receiver of the dead-letter queue is working on. */
export function* findFailed(queues: QueuesByName, name: string, after: number): Iterable<Failed> {
  const dead = queues.get(getDeadName(queues, name));
  if (!dead) return;
  for (const [position, id] of dead.ready.values) {
    const item = position > after ? dead.items.get(id) : undefined;
    if (item?.failure && item.from === name) yield { id, body: item.body, position, ...item.failure };
  }
}
