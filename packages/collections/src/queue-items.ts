import { DecoraftError } from 'decoraft';
import { checkInteger } from './checks.js';
import { countBytes } from './count-bytes.js';
import type { Data } from './data.js';
import {
  createFifo,
  type Failed,
  type InFlightItem,
  isUnused,
  type ItemOptions,
  type ItemStatus,
  peek,
  type Pending,
  type PendingState,
  push,
  type QueueCounts,
  type QueueItem,
  type QueueState,
  removeAt,
} from './queue-state.js';

/** Maximum number of items in one delivery or command. */
export const MAX_BATCH = 1_000;
const MAX_PRIORITY = 1_000;
const MAX_RESULT_BYTES = 65_536;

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

function getDeadName(queues: QueuesByName, name: string): string {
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

export function addReady(queue: QueueState, id: number): void {
  const priority = getOptions(queue, id)?.priority ?? 0;
  if (priority > 0 && !queue.prioritized.has(priority)) queue.prioritized.set(priority, createFifo());
  push(queue.prioritized.get(priority) ?? queue.ready, id);
}

/** Takes constant time for the first item of a priority. @returns Whether the item was ready. */
export function removeReady(queue: QueueState, id: number): boolean {
  const priority = getOptions(queue, id)?.priority ?? 0;
  const list = queue.prioritized.get(priority) ?? queue.ready;
  const position = peek(list) === id ? list.first : findKey(list.values, (other) => other === id);
  if (position === undefined) return false;
  removeAt(list, position);
  if (list.values.size === 0) queue.prioritized.delete(priority);
  return true;
}

function findKey<Value>(map: Map<number, Value>, matches: (value: Value) => boolean): number | undefined {
  for (const [key, value] of map) if (matches(value)) return key;
  return undefined;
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

export function getStatus(queues: QueuesByName, name: string, id: number): ItemStatus | undefined {
  const queue = queues.get(name);
  if (queue?.results.has(id)) return { id, state: 'completed', result: queue.results.get(id) };
  if (queue?.items.has(id)) {
    const waiting = queue.delayed.has(id) ? 'delayed' : 'ready';
    const state = findKey(queue.inFlight, ({ item }) => item === id) === undefined ? waiting : 'delivered';
    return { id, state, progress: queue.items.get(id)?.progress };
  }
  const dead = queues.get(getDeadName(queues, name))?.items.get(id);
  return dead?.failure && dead.from === name
    ? { id, state: 'failed', reason: dead.failure.reason }
    : undefined;
}

/** Finds the first 1,000 items with an ID above `after`, in order of their IDs. */
export function findPending(queue: QueueState, after: number, only?: PendingState): readonly Pending[] {
  const delivered = new Set(Array.from(queue.inFlight.values(), ({ item }) => item));
  const getState = (id: number): PendingState => {
    if (delivered.has(id)) return 'delivered';
    return queue.delayed.has(id) ? 'delayed' : 'ready';
  };
  return [...queue.items.values()]
    .filter(({ id }) => id > after && (only === undefined || getState(id) === only))
    .toSorted((left, right) => left.id - right.id)
    .slice(0, MAX_BATCH)
    .map(({ attempts, body, enqueuedAtMs, id }) => ({
      id,
      body,
      state: getState(id),
      attempts,
      enqueuedAtMs,
    }));
}

/** Finds up to 1,000 waiting items, from the front of each list, where `removeReady` is fast. */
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

/** Finds dead letters of a queue, except those that a receiver of the dead-letter queue is working on. */
export function findFailed(
  queues: QueuesByName,
  name: string,
  limit: number,
  matches: (id: number, position: number) => boolean,
): readonly Failed[] {
  const dead = queues.get(getDeadName(queues, name));
  if (!dead) return [];
  const found: Failed[] = [];
  for (const [position, id] of dead.ready.values) {
    if (found.length === limit) break;
    const item = matches(id, position) ? dead.items.get(id) : undefined;
    if (item?.failure && item.from === name) found.push({ id, body: item.body, position, ...item.failure });
  }
  return found;
}

/** Removes dead letters of a queue, and returns them. */
export function takeFailed(queues: QueuesByName, name: string, ids: readonly number[]): readonly QueueItem[] {
  if (ids.length > MAX_BATCH) {
    throw new DecoraftError('InvalidArgument', `pass at most ${MAX_BATCH} IDs at a time, got ${ids.length}`);
  }
  const deadName = getDeadName(queues, name);
  const dead = queues.get(deadName);
  if (!dead) return [];
  const selected = new Set(ids);
  const failed = findFailed(queues, name, selected.size, (id) => selected.has(id));
  const items = failed.flatMap(({ id }) => dead.items.get(id) ?? []);
  for (const { id, position } of failed) {
    dead.items.delete(id);
    removeAt(dead.ready, position);
  }
  if (isUnused(deadName, dead)) queues.delete(deadName);
  return items;
}
