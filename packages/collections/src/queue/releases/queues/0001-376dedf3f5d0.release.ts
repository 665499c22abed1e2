// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 7f19aaaafcea
// @ts-nocheck
/* eslint-disable */
//| {
//|   "format": 2,
//|   "note": "Written by `decoraft generate`. Commit it: `decoraft check` compares it with the released version.",
//|   "classes": [
//|     {
//|       "machine": "Queues",
//|       "source": "packages/collections/src/queue/queues.machine.ts",
//|       "version": 1,
//|       "operations": [
//|         { "id": 375869677, "kind": "cmd", "signature": "register(): number" },
//|         { "id": 4096045579, "kind": "cmd", "signature": "configure(name: string, settings: { maxItems?: number; maxAttempts?: number; deadLetters?: string; deduplicationMs?: number; onSessionEnd?: 'redeliver' | 'wait'; isPaused?: boolean; maxInFlight?: number; rateLimit?: number; rateWindowMs?: number; maxResults?: number }): void" },
//|         { "id": 3317084883, "kind": "cmd", "signature": "enqueue(name: string, request: EnqueueRequest): Enqueued" },
//|         { "id": 2071827952, "kind": "cmd", "signature": "put(name: string, item: Data, options?: PutOptions): void" },
//|         { "id": 1114147250, "kind": "cmd", "signature": "repeat(name: string, key: string, body: Data, everyMs: number): void" },
//|         { "id": 2359393394, "kind": "cmd", "signature": "stopRepeating(name: string, key: string): boolean" },
//|         { "id": 2046884063, "kind": "cmd", "signature": "remove(name: string, id: number): boolean" },
//|         { "id": 2169546952, "kind": "cmd", "signature": "drain(name: string, includeDelayed: boolean, throughId?: number): Drained" },
//|         { "id": 931983199, "kind": "cmd", "signature": "promote(name: string, id: number): boolean" },
//|         { "id": 129760073, "kind": "qry", "signature": "list(name: string, after: number, state?: PendingState, limit?: number): Pending[]" },
//|         { "id": 1572096012, "kind": "cmd", "signature": "receive(name: string, request: ReceiveRequest): ReceiveResponse" },
//|         { "id": 2640379773, "kind": "cmd", "signature": "withdraw(name: string, waiter: number, requestId: number): void" },
//|         { "id": 3762061949, "kind": "cmd", "signature": "acknowledge(name: string, receipt: number, completion?: Completion): void" },
//|         { "id": 36552571, "kind": "cmd", "signature": "setProgress(name: string, receipt: number, progress: Data): void" },
//|         { "id": 1219213165, "kind": "cmd", "signature": "extend(name: string, receipt: number, visibilityMs: number): void" },
//|         { "id": 2663115663, "kind": "cmd", "signature": "reject(name: string, receipt: number, delayMs: number, reason?: string): void" },
//|         { "id": 269831388, "kind": "cmd", "signature": "fail(name: string, receipt: number, reason: string): void" },
//|         { "id": 2544572684, "kind": "qry", "signature": "listFailed(name: string, after?: number, limit?: number): Failed[]" },
//|         { "id": 4226089152, "kind": "cmd", "signature": "retryFailed(name: string, ids: number[]): number" },
//|         { "id": 85270839, "kind": "cmd", "signature": "removeFailed(name: string, ids: number[]): number" },
//|         { "id": 3266887666, "kind": "cmd", "signature": "retryFailedUntil(name: string, untilMs: number): number" },
//|         { "id": 2528874984, "kind": "cmd", "signature": "removeFailedUntil(name: string, untilMs: number): number" },
//|         { "id": 1295079461, "kind": "qry", "signature": "getFailed(name: string, id: number): Failed | undefined" },
//|         { "id": 3355790297, "kind": "cmd", "signature": "unregister(waiter: number): void" },
//|         { "id": 2601644012, "kind": "qry", "signature": "count(name: string): QueueCounts" },
//|         { "id": 2974565719, "kind": "qry", "signature": "getStatus(name: string, id: number): ItemStatus | undefined" },
//|         { "id": 1041089152, "kind": "qry", "signature": "getSettings(name: string): QueueSettings" },
//|         { "id": 2281077460, "kind": "qry", "signature": "listQueues(options?: ListOptions): `Listing<QueueSummary>`" },
//|         { "id": 2937690573, "kind": "qry", "signature": "getSummary(name: string): QueueSummary" },
//|         { "id": 3637435710, "kind": "sub", "signature": "onDelivered(waiter: number): QueueDeliveryNotice" },
//|         { "id": 2303576303, "kind": "sub", "signature": "onChanged(name: string): ItemStatus" },
//|         { "id": 2380885460, "kind": "sub", "signature": "onEnded(name: string, id: number): ItemStatus" },
//|         { "id": 3419474501, "kind": "cmd", "signature": "runDueTasks(): void", "internal": true }
//|       ],
//|       "state": {
//|         "waiters": "Waiters",
//|         "queues": "Map<string, QueueState>",
//|         "receipts": "Map<number, Map<number, string>>",
//|         "lastItem": "number",
//|         "lastReceipt": "number",
//|         "tasks": "Map<number, { kind: 'endDelay'; queue: string; id: number; dueMs: number } | { kind: 'endRateWindow'; queue: string; dueMs: number } | { kind: 'enqueueRepeated'; queue: string; key: string; dueMs: number } | { kind: 'expire'; queue: string; receipt: number; dueMs: number }>",
//|         "lastTask": "number",
//|         "taskTimer": "{ dueMs: number; timer: number } | undefined",
//|         "activity": "Map<string, Activity>"
//|       },
//|       "types": {
//|         "Activity": "{ total: Throughput; minutes: { enqueued: number; completed: number; failed: number; startMs: number }[] }",
//|         "Completion": "{ result?: Data | undefined; forward?: { queue: string; item: Data }[] }",
//|         "Data": "null | boolean | number | bigint | string | Date | Uint8Array | Data[] | Record<string, Data | undefined> | Map<Data, Data> | Set<Data>",
//|         "DeduplicationExpiry": "{ id: string; item: number; untilMs: number }",
//|         "Delivered": "{ id: number; body: Data; receipt: number; keepResult?: boolean; attempts: number; enqueuedAtMs: number; from?: string }",
//|         "Drained": "{ count: number; throughId: number | undefined }",
//|         "EnqueueRequest": "{ body: Data; delayMs: number; deduplicationId?: string; options?: ItemOptions }",
//|         "Enqueued": "{ id: number; isDuplicate: boolean }",
//|         "Failed": "{ reason: string; attempts: number; failedAtMs: number; id: number; body: Data; position: number }",
//|         "Failure": "{ reason: string; attempts: number; failedAtMs: number }",
//|         "Fifo<DeduplicationExpiry>": "{ first: number; next: number; values: Map<number, DeduplicationExpiry> }",
//|         "Fifo<number>": "{ first: number; next: number; values: Map<number, number> }",
//|         "InFlightItem": "{ item: number; waiter: number; requestId: number; timer: number }",
//|         "ItemOptions": "{ priority?: number; maxAttempts?: number; keepResult?: boolean }",
//|         "ItemStatus": "{ id: number; state: PendingState | 'completed' | 'failed' | 'removed'; progress?: Data | undefined; result?: Data | undefined; reason?: string }",
//|         "ListOptions": "{ search?: string | undefined; after?: string | undefined; limit?: number }",
//|         "Listing<QueueSummary>": "{ summaries: QueueSummary[]; hasMore: boolean }",
//|         "Pending": "{ id: number; body: Data; state: PendingState; attempts: number; enqueuedAtMs: number; dueMs?: number; error?: string }",
//|         "PendingState": "'ready' | 'delayed' | 'delivered'",
//|         "PutOptions": "{ priority?: number; maxAttempts?: number; keepResult?: boolean; delayMs?: number }",
//|         "QueueCounts": "{ ready: number; delayed: number; delivered: number; receivers: number }",
//|         "QueueDeliveryNotice": "{ requestId: number; kind: 'delivered'; items: Delivered[] }",
//|         "QueueItem": "{ id: number; body: Data; enqueuedAtMs: number; attempts: number; from?: string; options?: ItemOptions | undefined; progress?: Data; deduplication?: { id: string; isTimed: boolean }; error?: string; readyAtMs?: number; failure?: Failure }",
//|         "QueueSettings": "{ maxItems: number; maxAttempts: number; deadLetters: string; deduplicationMs: number; onSessionEnd: 'redeliver' | 'wait'; isPaused: boolean; maxInFlight: number; rateLimit: number; rateWindowMs: number; maxResults: number }",
//|         "QueueState": "{ settings: QueueSettings; items: Map<number, QueueItem>; ready: `Fifo<number>`; prioritized: Map<number, `Fifo<number>`>; results: Map<number, Data | undefined>; repetitions: Map<string, Repetition>; rateWindow: { count: number; timer: number } | undefined; delayed: Map<number, number>; inFlight: Map<number, InFlightItem>; receivers: Map<string, Receiver>; known: Map<string, number>; deduplicationExpiries: `Fifo<DeduplicationExpiry>` }",
//|         "QueueSummary": "{ ready: number; delayed: number; delivered: number; receivers: number; name: string; isKnown: boolean; failed: number; deadLetters: number; isPaused: boolean; maxItems: number; oldestReadyMs: number | undefined; activity: Activity | undefined }",
//|         "ReceiveRequest": "{ waiter: number; requestId: number; max: number; visibilityMs: number; shouldWait: boolean }",
//|         "ReceiveResponse": "{ kind: 'delivered'; items: Delivered[] } | { kind: 'waiting' } | { kind: 'empty' } | { kind: 'unknown-waiter' }",
//|         "Receiver": "{ waiter: number; requestId: number; max: number; visibilityMs: number }",
//|         "Repetition": "{ body: Data; everyMs: number; startMs: number; timer: number; lastItem: number }",
//|         "Throughput": "{ enqueued: number; completed: number; failed: number }",
//|         "Waiter": "{ session: number; requests: Map<number, string> }",
//|         "Waiters": "{ lastId: number; byId: Map<number, Waiter>; bySession: Map<number, Set<number>> }"
//|       },
//|       "code": {
//|         "id": "376dedf3f5d0",
//|         "release": 1,
//|         "fingerprint": {
//|           "command acknowledge": "bde03e8ae225",
//|           "command configure": "5310207baee7",
//|           "command drain": "cd76cf413df2",
//|           "command enqueue": "0fc64d76334d",
//|           "command extend": "0827596ce604",
//|           "command fail": "250460e2036c",
//|           "command promote": "cdcbac4667f4",
//|           "command put": "fde4f40a9ef6",
//|           "command receive": "b0ccb1830eb1",
//|           "command register": "9abcf0342130",
//|           "command reject": "bd19bdb0ca06",
//|           "command remove": "2cdb754879f1",
//|           "command removeFailed": "9c5ccd44b790",
//|           "command removeFailedUntil": "5f6cbdde0447",
//|           "command repeat": "ab36a766d209",
//|           "command retryFailed": "1125f887019a",
//|           "command retryFailedUntil": "c67403884019",
//|           "command runDueTasks": "51dfddafbd43",
//|           "command setProgress": "9ac2e316bf8b",
//|           "command stopRepeating": "4fa13dc020f2",
//|           "command unregister": "1062d4419e23",
//|           "command withdraw": "89f4a78d8475",
//|           "field activity": "8dd1c3c9f35b",
//|           "field lastItem": "731e8a229f21",
//|           "field lastReceipt": "731e8a229f21",
//|           "field lastTask": "731e8a229f21",
//|           "field queues": "8dd1c3c9f35b",
//|           "field receipts": "8dd1c3c9f35b",
//|           "field taskTimer": "4f23d948787b",
//|           "field tasks": "8dd1c3c9f35b",
//|           "field waiters": "401f1a4ea17b",
//|           "hooks": "e9a6125981d5"
//|         },
//|         "queries": "6f4c4ef790d5",
//|         "defers": [
//|           "Queues.runDueTasks"
//|         ]
//|       }
//|     }
//|   ]
//| }

import { defineOperations as $$define, type Release as $$Release } from 'decoraft';
import { cmd as cmd2, DecoraftError as DecoraftError7, qry } from 'decoraft';
import { canonicalKey, DecoraftError } from 'decoraft';
import { DecoraftError as DecoraftError2 } from 'decoraft';
import { DecoraftError as DecoraftError3 } from 'decoraft';
import { cmd, DecoraftError as DecoraftError5, derived, event, StateMachine, sub } from 'decoraft';
import { DecoraftError as DecoraftError4 } from 'decoraft/client';
import {
  createDashboard,
  DecoraftError as DecoraftError6
} from 'decoraft';

let $$class;
const $$release: $$Release = { id: '376dedf3f5d0', load: () => ($$class ??= $$load()) };
export default $$release;

// prettier-ignore
function $$load() {
var __defProp = Object.defineProperty;
var __getOwnPropDesc = Object.getOwnPropertyDescriptor;
var __name = (target, value) => __defProp(target, "name", { value, configurable: true });
var __decorateClass = (decorators, target, key, kind) => {
  var result = kind > 1 ? void 0 : kind ? __getOwnPropDesc(target, key) : target;
  for (var i = decorators.length - 1, decorator; i >= 0; i--)
    if (decorator = decorators[i])
      result = (kind ? decorator(target, key, result) : decorator(result)) || result;
  if (kind && result) __defProp(target, key, result);
  return result;
};

// queues.machine.ts

// ../support/checks.ts

// ../support/count-bytes.ts
var MAX_PAGE_BYTES = 524288;
var HEAD_BYTES = 5;
var NUMBER_BYTES = 9;
var DATE_BYTES = 15;
var MAX_BYTES_PER_CHARACTER = 3;
function countBytes(data) {
  if (typeof data === "string") return HEAD_BYTES + MAX_BYTES_PER_CHARACTER * data.length;
  if (typeof data === "bigint") return HEAD_BYTES + data.toString(16).length;
  if (typeof data !== "object" || data === null) return NUMBER_BYTES;
  if (data instanceof Uint8Array) return HEAD_BYTES + data.length;
  if (data instanceof Date) return DATE_BYTES;
  let bytes = HEAD_BYTES;
  if (Array.isArray(data) || data instanceof Set) {
    for (const element of data) bytes += countBytes(element);
  } else {
    const entries = data instanceof Map ? data : Object.entries(data);
    for (const [key, value] of entries) bytes += countBytes(key) + countBytes(value);
  }
  return bytes;
}
__name(countBytes, "countBytes");

// ../support/checks.ts
function checkInteger(name, value, min = 0) {
  if (Number.isSafeInteger(value) && value >= min) return;
  throw new DecoraftError("InvalidArgument", `${name} must be an integer of at least ${min}, got ${value}`);
}
__name(checkInteger, "checkInteger");
function checkDuration(name, value) {
  if (Number.isFinite(value) && value >= 0) return;
  throw new DecoraftError("InvalidArgument", `${name} must be a number of at least 0, got ${value}`);
}
__name(checkDuration, "checkDuration");
var DEFAULT_LIMIT = 100;
var MAX_PAGE_LIMIT = 1e3;
function takePage(elements, getData, limit = Infinity) {
  const page = [];
  let bytes = 0;
  for (const element of elements) {
    bytes += countBytes(getData(element));
    if (page.length > 0 && bytes > MAX_PAGE_BYTES) break;
    if (page.push(element) === limit) break;
  }
  return page;
}
__name(takePage, "takePage");
function getPageLimit({ limit = DEFAULT_LIMIT }) {
  if (Number.isInteger(limit) && limit >= 1 && limit <= MAX_PAGE_LIMIT) return limit;
  throw new DecoraftError(
    "InvalidArgument",
    `limit must be an integer from 1 to ${MAX_PAGE_LIMIT}, got ${limit}`
  );
}
__name(getPageLimit, "getPageLimit");

// ../support/listing.ts
function listByName(source, options) {
  const { getTexts, includes = /* @__PURE__ */ __name(() => true, "includes"), names, summarize } = source;
  const { after, search = "" } = options;
  const limit = getPageLimit(options);
  const wanted = toLowerCase(search);
  let first = [];
  let end;
  for (const name of names) {
    if (after !== void 0 && name <= after || end !== void 0 && name > end) continue;
    if (wanted !== "" && !toLowerCase(name).includes(wanted) || !includes(name)) continue;
    if (first.push(name) < 4 * limit) continue;
    first = first.toSorted().slice(0, limit + 1);
    end = first.at(-1);
  }
  const summaries = takePage(first.toSorted().slice(0, limit).map(summarize), getTexts);
  return { summaries, hasMore: summaries.length < first.length };
}
__name(listByName, "listByName");
function toLowerCase(text) {
  return text.replaceAll(/[A-Z]+/g, (letters) => letters.toLowerCase());
}
__name(toLowerCase, "toLowerCase");

// ../support/wait-line.ts
function createWaiters() {
  return { lastId: 0, byId: /* @__PURE__ */ new Map(), bySession: /* @__PURE__ */ new Map() };
}
__name(createWaiters, "createWaiters");
function addWaiter(waiters, session) {
  if (session === void 0) throw new DecoraftError2("InvalidArgument", "register requires a client session");
  const id = ++waiters.lastId;
  waiters.byId.set(id, { session, requests: /* @__PURE__ */ new Map() });
  waiters.bySession.set(session, (waiters.bySession.get(session) ?? /* @__PURE__ */ new Set()).add(id));
  return id;
}
__name(addWaiter, "addWaiter");
function findWaiter(waiters, id, session) {
  const waiter = waiters.byId.get(id);
  return waiter?.session === session ? waiter : void 0;
}
__name(findWaiter, "findWaiter");
function getWaitersOfSession({ bySession }, session) {
  return [...bySession.get(session) ?? []];
}
__name(getWaitersOfSession, "getWaitersOfSession");
function getSessionEndedResult({ bySession }, session) {
  return bySession.has(session) ? "more" : void 0;
}
__name(getSessionEndedResult, "getSessionEndedResult");
function removeWaiter({ byId, bySession }, id) {
  const session = byId.get(id)?.session;
  byId.delete(id);
  if (session === void 0) return;
  const others = bySession.get(session);
  others?.delete(id);
  if (others?.size === 0) bySession.delete(session);
}
__name(removeWaiter, "removeWaiter");
function getClaimKey(waiter, requestId) {
  return `${waiter}/${requestId}`;
}
__name(getClaimKey, "getClaimKey");

// queue-items.ts

// ../support/copy-with.ts
function copyWith(object, more) {
  return Object.assign({}, object, more);
}
__name(copyWith, "copyWith");

// fifo.ts
function createFifo() {
  return { first: 0, next: 0, values: /* @__PURE__ */ new Map() };
}
__name(createFifo, "createFifo");
function push(fifo, value) {
  fifo.values.set(fifo.next++, value);
}
__name(push, "push");
function peek({ first, values }) {
  return values.get(first);
}
__name(peek, "peek");
function shift(fifo) {
  const value = fifo.values.get(fifo.first);
  removeAt(fifo, fifo.first);
  return value;
}
__name(shift, "shift");
function removeAt(fifo, position) {
  fifo.values.delete(position);
  while (fifo.first < fifo.next && !fifo.values.has(fifo.first)) fifo.first += 1;
}
__name(removeAt, "removeAt");

// queue-items.ts
var MAX_BATCH = 1e3;
var MAX_PRIORITY = 1e3;
var MAX_RESULT_BYTES = 65536;
var MAX_LEVELS = 60;
var MAX_ELEMENTS = 9e5;
function checkItemOptions({ maxAttempts = 0, priority = 0 }) {
  checkInteger("maxAttempts", maxAttempts);
  checkInteger("priority", priority);
  if (priority <= MAX_PRIORITY) return;
  throw new DecoraftError3("InvalidArgument", `priority must be at most ${MAX_PRIORITY}, got ${priority}`);
}
__name(checkItemOptions, "checkItemOptions");
function checkSmall(name, value) {
  const bytes = countBytes(value);
  if (bytes <= MAX_RESULT_BYTES) return;
  const message = `${name} counts ${bytes} bytes, above the limit of ${MAX_RESULT_BYTES}; store it elsewhere`;
  throw new DecoraftError3("InvalidArgument", message);
}
__name(checkSmall, "checkSmall");
function checkDeliverable(body) {
  let elements = 0;
  const visit = /* @__PURE__ */ __name((data, levels) => {
    const isNested = typeof data === "object" && data !== null && !(data instanceof Uint8Array || data instanceof Date);
    if (++elements > MAX_ELEMENTS || isNested && levels === MAX_LEVELS) {
      const message = `an item may have ${MAX_LEVELS} levels and ${MAX_ELEMENTS} elements; store larger data elsewhere`;
      throw new DecoraftError3("InvalidArgument", message);
    }
    if (isNested) for (const child of getChildren(data)) visit(child, levels + 1);
  }, "visit");
  visit(body, 0);
}
__name(checkDeliverable, "checkDeliverable");
function getChildren(data) {
  if (Array.isArray(data) || data instanceof Set) return data;
  return data instanceof Map ? [...data].flat() : Object.entries(data).flat();
}
__name(getChildren, "getChildren");
function getDeadName(queues, name) {
  return queues.get(name)?.settings.deadLetters ?? `${name}.dead`;
}
__name(getDeadName, "getDeadName");
function describeFull(queues, name) {
  const queue = queues.get(name);
  if (queue && queue.items.size >= queue.settings.maxItems) {
    return `queue ${name} is full (${queue.settings.maxItems} items); retry later or raise maxItems`;
  }
  const dead = queues.get(getDeadName(queues, name));
  if (!dead || dead.items.size < Math.max(1, dead.settings.maxItems)) return void 0;
  return `queue ${name} has ${dead.items.size} failed items; call retryFailed or removeFailed`;
}
__name(describeFull, "describeFull");
function checkRoom(queues, name) {
  const message = describeFull(queues, name);
  if (message) throw new DecoraftError3("Overloaded", message);
}
__name(checkRoom, "checkRoom");
function getOptions({ items }, id) {
  const item = items.get(id);
  return item?.failure ? void 0 : item?.options;
}
__name(getOptions, "getOptions");
function updateItem({ items }, id, changes) {
  const item = items.get(id);
  if (item) items.set(id, copyWith(item, changes));
}
__name(updateItem, "updateItem");
function addReady(queue, { positions }, id) {
  const priority = getOptions(queue, id)?.priority ?? 0;
  if (priority > 0 && !queue.prioritized.has(priority)) queue.prioritized.set(priority, createFifo());
  const list = queue.prioritized.get(priority) ?? queue.ready;
  positions.set(id, list.next);
  push(list, id);
}
__name(addReady, "addReady");
function removeReady(queue, { positions }, id) {
  const position = positions.get(id);
  if (position === void 0 || !queue.items.has(id)) return false;
  const priority = getOptions(queue, id)?.priority ?? 0;
  const list = queue.prioritized.get(priority) ?? queue.ready;
  positions.delete(id);
  removeAt(list, position);
  if (list.values.size === 0) queue.prioritized.delete(priority);
  return true;
}
__name(removeReady, "removeReady");
function peekDeliverable(queue) {
  const { inFlight, items, prioritized, rateWindow, ready, settings } = queue;
  if (settings.isPaused || rateWindow && rateWindow.count >= settings.rateLimit) return void 0;
  if (settings.maxInFlight > 0 && inFlight.size >= settings.maxInFlight) return void 0;
  const list = ready.values.size > 0 ? ready : prioritized.get(Math.min(...prioritized.keys()));
  return list && items.get(peek(list) ?? 0);
}
__name(peekDeliverable, "peekDeliverable");
function getDelivery(queue, receipt) {
  const delivery = queue.inFlight.get(receipt);
  if (delivery) return delivery;
  throw new DecoraftError3("NotFound", `receipt ${receipt} is no longer valid`, { data: { receipt } });
}
__name(getDelivery, "getDelivery");
function isDead(name, queue, id) {
  const { items, settings } = queue;
  const maxAttempts = getOptions(queue, id)?.maxAttempts ?? settings.maxAttempts;
  return settings.deadLetters !== name && maxAttempts > 0 && (items.get(id)?.attempts ?? 0) >= maxAttempts;
}
__name(isDead, "isDead");
function keepResult({ results, settings }, id, result) {
  results.set(id, result);
  for (const oldest of results.keys()) {
    if (results.size <= settings.maxResults) return;
    results.delete(oldest);
  }
}
__name(keepResult, "keepResult");
function countItems({ delayed, inFlight, prioritized, ready, receivers }) {
  return {
    ready: [ready, ...prioritized.values()].reduce((sum, { values }) => sum + values.size, 0),
    delayed: delayed.size,
    delivered: inFlight.size,
    receivers: receivers.size
  };
}
__name(countItems, "countItems");
function getOldestReadyMs({ items, prioritized, ready }) {
  const first = [ready, ...prioritized.values()].flatMap((list) => items.get(peek(list) ?? 0) ?? []);
  if (first.length === 0) return void 0;
  return Math.min(...first.map(({ enqueuedAtMs, readyAtMs = enqueuedAtMs }) => readyAtMs));
}
__name(getOldestReadyMs, "getOldestReadyMs");
function getPendingState(queue, { delivered }, id) {
  if (delivered.has(id)) return "delivered";
  return queue.delayed.has(id) ? "delayed" : "ready";
}
__name(getPendingState, "getPendingState");
function getStatus(queues, index, name, id) {
  const queue = queues.get(name);
  if (queue?.results.has(id)) return { id, state: "completed", result: queue.results.get(id) };
  if (queue?.items.has(id)) {
    return { id, state: getPendingState(queue, index, id), progress: queue.items.get(id)?.progress };
  }
  const dead = queues.get(getDeadName(queues, name))?.items.get(id);
  return dead?.failure && dead.from === name ? { id, state: "failed", reason: dead.failure.reason } : void 0;
}
__name(getStatus, "getStatus");
function findDrainable(queue, includeDelayed, throughId) {
  const lists = [queue.ready, ...queue.prioritized.values()].map(({ values }) => values.values());
  if (includeDelayed) lists.push(queue.delayed.keys());
  const ids = [];
  for (const list of lists) {
    for (const id of list) {
      if (id <= throughId) ids.push(id);
      if (ids.length === MAX_BATCH) return ids;
    }
  }
  return ids;
}
__name(findDrainable, "findDrainable");
function* findFailed(queues, name, after) {
  const dead = queues.get(getDeadName(queues, name));
  if (!dead) return;
  for (const [position, id] of dead.ready.values) {
    const item = position > after ? dead.items.get(id) : void 0;
    if (item?.failure && item.from === name) yield { id, body: item.body, position, ...item.failure };
  }
}
__name(findFailed, "findFailed");

// queue-state.ts
function createQueueState(name) {
  return {
    settings: {
      maxItems: 1e5,
      maxAttempts: name.endsWith(".dead") ? 0 : 10,
      deadLetters: `${name}.dead`,
      deduplicationMs: 0,
      onSessionEnd: "redeliver",
      isPaused: false,
      maxInFlight: 0,
      rateLimit: 0,
      rateWindowMs: 1e3,
      maxResults: 1e3
    },
    items: /* @__PURE__ */ new Map(),
    ready: createFifo(),
    prioritized: /* @__PURE__ */ new Map(),
    results: /* @__PURE__ */ new Map(),
    repetitions: /* @__PURE__ */ new Map(),
    rateWindow: void 0,
    delayed: /* @__PURE__ */ new Map(),
    inFlight: /* @__PURE__ */ new Map(),
    receivers: /* @__PURE__ */ new Map(),
    known: /* @__PURE__ */ new Map(),
    deduplicationExpiries: createFifo()
  };
}
__name(createQueueState, "createQueueState");
function isUnused(name, queue) {
  const { items, known, receivers, repetitions, results, settings } = queue;
  if (items.size + receivers.size + known.size + repetitions.size + results.size > 0) return false;
  const byDefault = Object.entries(createQueueState(name).settings);
  return byDefault.every(([key, value]) => settings[key] === value);
}
__name(isUnused, "isUnused");
function findDuplicate(queue, id, nowMs) {
  for (let oldest = peek(queue.deduplicationExpiries); oldest && oldest.untilMs <= nowMs; oldest = peek(queue.deduplicationExpiries)) {
    shift(queue.deduplicationExpiries);
    if (queue.known.get(oldest.id) === oldest.item) queue.known.delete(oldest.id);
  }
  return queue.known.get(id);
}
__name(findDuplicate, "findDuplicate");
function rememberDeduplicationId(queue, id, item, nowMs) {
  queue.known.set(id, item);
  const { deduplicationMs } = queue.settings;
  if (deduplicationMs > 0) push(queue.deduplicationExpiries, { id, item, untilMs: nowMs + deduplicationMs });
}
__name(rememberDeduplicationId, "rememberDeduplicationId");
function releaseDeduplicationId(queue, { deduplication, id }, state) {
  if (!deduplication || queue.known.get(deduplication.id) !== id) return;
  if (state === "removed" || !deduplication.isTimed) queue.known.delete(deduplication.id);
}
__name(releaseDeduplicationId, "releaseDeduplicationId");

// queue-transitions.ts

// ../support/data.ts
function truncateReason(reason) {
  return reason.slice(0, 1e3).replaceAll(/\p{Surrogate}/gu, "\uFFFD");
}
__name(truncateReason, "truncateReason");

// ../support/sorted-keys.ts
var MAX_KEYS_PER_BLOCK = 512;
function sortKeys(keys) {
  return Array.from(keys).toSorted((left, right) => left < right ? -1 : 1);
}
__name(sortKeys, "sortKeys");
var SortedKeys = class {
  static {
    __name(this, "SortedKeys");
  }
  /** Sorted and non-empty. All keys of a block come before those of the next. */
  #blocks = [];
  get isEmpty() {
    return this.#blocks.length === 0;
  }
  /** Replaces all keys. @param keys Distinct, in any order. */
  reset(keys) {
    const sorted = sortKeys(keys);
    this.#blocks = [];
    const half = MAX_KEYS_PER_BLOCK / 2;
    for (let at = 0; at < sorted.length; at += half) this.#blocks.push(sorted.slice(at, at + half));
  }
  /** @param key Must not be present. */
  add(key) {
    const at = this.#getBlock(key);
    const block = this.#blocks[at];
    if (!block) return void this.#blocks.push([key]);
    block.splice(findPlace(block, key), 0, key);
    if (block.length > MAX_KEYS_PER_BLOCK)
      this.#blocks.splice(at + 1, 0, block.splice(MAX_KEYS_PER_BLOCK / 2));
  }
  /** @param key Must be present. */
  delete(key) {
    const at = this.#getBlock(key);
    const block = this.#blocks[at];
    if (!block) return;
    const place = findPlace(block, key);
    if (block[place] !== key) return;
    block.splice(place, 1);
    if (block.length === 0) this.#blocks.splice(at, 1);
  }
  /** Iterates over the keys from `key` on, in order. The keys must not change during the iteration. */
  *from(key) {
    const first = this.#getBlock(key);
    for (let at = first; at < this.#blocks.length; at++) {
      const block = this.#blocks[at] ?? [];
      const begin = at === first ? findPlace(block, key) : 0;
      for (let place = begin; place < block.length; place++) yield block[place];
    }
  }
  /** Index of the last block that starts at or before `key`; 0 if there is none. */
  #getBlock(key) {
    let [low, high] = [0, this.#blocks.length - 1];
    while (low < high) {
      const middle = low + high + 1 >> 1;
      if (this.#blocks[middle]?.[0] <= key) low = middle;
      else high = middle - 1;
    }
    return low;
  }
};
function findPlace(block, key) {
  let [low, high] = [0, block.length];
  while (low < high) {
    const middle = low + high >> 1;
    if (block[middle] < key) low = middle + 1;
    else high = middle;
  }
  return low;
}
__name(findPlace, "findPlace");

// ../support/entry-ends.ts
var DIGITS = 16;
var ExpiryIndex = class {
  static {
    __name(this, "ExpiryIndex");
  }
  #sorted = new SortedKeys();
  reset(expiries) {
    this.#sorted.reset(Array.from(expiries, ([key, expiresAtMs]) => toText(expiresAtMs, key)));
  }
  add(key, expiresAtMs) {
    this.#sorted.add(toText(expiresAtMs, key));
  }
  delete(key, expiresAtMs) {
    this.#sorted.delete(toText(expiresAtMs, key));
  }
  /** Keys of the entries that have expired at `nowMs`, earliest first. */
  *through(nowMs) {
    for (const text of this.#sorted.from("")) {
      if (toExpiresAtMs(text) > nowMs) return;
      yield text.slice(DIGITS);
    }
  }
  /** The first expiry after `nowMs`; `Infinity` if there is none. */
  after(nowMs) {
    for (const text of this.#sorted.from(toText(nowMs + 1, ""))) return toExpiresAtMs(text);
    return Infinity;
  }
};
var toText = /* @__PURE__ */ __name((expiresAtMs, key) => String(expiresAtMs).padStart(DIGITS, "0") + key, "toText");
var toExpiresAtMs = /* @__PURE__ */ __name((text) => Number(text.slice(0, DIGITS)), "toExpiresAtMs");

// activity.ts
var MAX_QUEUES = 1e3;
var MAX_MINUTES = 60;
var MINUTE_MS = 6e4;
function countActivity(byQueue, name, what, nowMs) {
  const activity = byQueue.get(name) ?? { total: createThroughput(), minutes: [] };
  const startMs = nowMs - nowMs % MINUTE_MS;
  let minute = activity.minutes.at(-1);
  if (minute?.startMs !== startMs) {
    minute = { ...createThroughput(), startMs };
    if (activity.minutes.push(minute) > MAX_MINUTES) activity.minutes.shift();
    byQueue.delete(name);
    byQueue.set(name, activity);
    const [oldest] = byQueue.keys();
    if (byQueue.size > MAX_QUEUES && oldest !== void 0) byQueue.delete(oldest);
  }
  minute[what] += 1;
  activity.total[what] += 1;
}
__name(countActivity, "countActivity");
function createThroughput() {
  return { enqueued: 0, completed: 0, failed: 0 };
}
__name(createThroughput, "createThroughput");

// queue-index.ts
var QueueIndex = class {
  static {
    __name(this, "QueueIndex");
  }
  /** The position of each ready item in its list, by item ID. */
  positions = /* @__PURE__ */ new Map();
  /** The IDs of the delivered items. */
  delivered = /* @__PURE__ */ new Set();
  #ids = /* @__PURE__ */ new Map();
  #failedByOrigin = /* @__PURE__ */ new Map();
  #failedByQueue = /* @__PURE__ */ new Map();
  /** The names of the queues that have dead letters. */
  get failing() {
    return this.#failedByOrigin.keys();
  }
  reset(queues) {
    const parts = [this.positions, this.delivered, this.#ids, this.#failedByOrigin, this.#failedByQueue];
    for (const part of parts) part.clear();
    for (const [name, { inFlight, items, prioritized, ready }] of queues) {
      for (const item of items.values()) this.add(name, item);
      for (const { item } of inFlight.values()) this.delivered.add(item);
      for (const { values } of [ready, ...prioritized.values()]) {
        for (const [position, id] of values) this.positions.set(id, position);
      }
    }
  }
  add(name, item) {
    const ids = this.#ids.get(name) ?? new SortedKeys();
    this.#ids.set(name, ids);
    ids.add(item.id);
    this.#countFailed(name, item, 1);
  }
  delete(name, item) {
    const ids = this.#ids.get(name);
    ids?.delete(item.id);
    if (ids?.isEmpty) this.#ids.delete(name);
    this.#countFailed(name, item, -1);
  }
  /** Iterates over the IDs of a queue's items above `after`, in order. */
  getIds(name, after) {
    return this.#ids.get(name)?.from(after + 1) ?? [];
  }
  /** Returns the numbers of dead letters that come from this queue, and that are in it. */
  getFailedCounts(name) {
    return { failed: this.#failedByOrigin.get(name) ?? 0, deadLetters: this.#failedByQueue.get(name) ?? 0 };
  }
  #countFailed(name, { from }, change) {
    if (from === void 0) return;
    addTo(this.#failedByOrigin, from, change);
    addTo(this.#failedByQueue, name, change);
  }
};
function addTo(counts, name, change) {
  const count = (counts.get(name) ?? 0) + change;
  if (count > 0) counts.set(name, count);
  else counts.delete(name);
}
__name(addTo, "addTo");

// queue-transitions.ts
var DIGITS2 = 16;
var QueueTransitions = class extends StateMachine {
  static {
    __name(this, "QueueTransitions");
  }
  waiters = createWaiters();
  queues = /* @__PURE__ */ new Map();
  /** Queue names by receipt, for each waiter. */
  receipts = /* @__PURE__ */ new Map();
  lastItem = 0;
  lastReceipt = 0;
  tasks = /* @__PURE__ */ new Map();
  lastTask = 0;
  /** The timer that calls `runDueTasks`; `undefined` while there is no task. */
  taskTimer;
  /** By queue name. */
  activity = /* @__PURE__ */ new Map();
  index = new QueueIndex();
  dueTimes = new ExpiryIndex();
  onDelivered = event();
  onChanged = event();
  onEnded = event();
  restored() {
    this.index.reset(this.queues);
    this.dueTimes.reset(Array.from(this.tasks, ([id, { dueMs }]) => [toTaskKey(id), dueMs]));
  }
  *shallowCollections() {
    yield this.tasks;
    for (const { deduplicationExpiries, inFlight, items, known, ready, results } of this.queues.values()) {
      yield* [deduplicationExpiries.values, inFlight, items, known, ready.values, results];
    }
  }
  sessionEnded(session, limit) {
    let left = limit;
    for (const waiter of getWaitersOfSession(this.waiters, session)) {
      left -= this.releaseAll(waiter, left);
      if (left <= 0) break;
    }
    return getSessionEndedResult(this.waiters, session);
  }
  runDueTasks() {
    const { time } = this.context;
    try {
      for (let count = 0; count < MAX_BATCH; count++) {
        const [key] = this.dueTimes.through(time);
        const task = key === void 0 ? void 0 : this.takeTask(Number(key));
        if (!task) break;
        this.runTask(task);
      }
    } finally {
      this.setTaskTimer(this.dueTimes.after(-1));
    }
  }
  /** The task that ends the delay of an item. */
  endDelay(name, id) {
    const queue = this.queues.get(name);
    if (queue?.delayed.delete(id)) this.makeReady(name, queue, id);
  }
  /**
   * The task of a repetition. Skips a turn while its last item is unfinished or the queue is full.
   */
  enqueueRepeated(name, key) {
    const queue = this.findOrCreateQueue(name);
    const repetition = queue.repetitions.get(key);
    if (!repetition) return;
    const { body, everyMs, lastItem, startMs } = repetition;
    const delayMs = everyMs - (this.context.time - startMs) % everyMs;
    repetition.timer = this.addTask(delayMs, { kind: "enqueueRepeated", queue: name, key });
    if (queue.items.has(lastItem) || describeFull(this.queues, name)) return;
    repetition.lastItem = this.add(name, queue, { body, delayMs: 0 });
  }
  /** The task that ends a window of the rate limit. */
  endRateWindow(name) {
    const queue = this.findOrCreateQueue(name);
    queue.rateWindow = void 0;
    this.dispatch(name, queue);
  }
  /** The task that ends a delivery that was not acknowledged in time. */
  expire(name, receipt) {
    const queue = this.queues.get(name);
    if (!queue?.inFlight.has(receipt)) return;
    this.redeliver(name, queue, this.endDelivery(queue, receipt), "the visibility timeout ended");
  }
  /** Returns the queue, or a new one. `save` adds a new queue to the state. */
  findOrCreateQueue(name) {
    return this.queues.get(name) ?? createQueueState(name);
  }
  /** Call after every change. Deletes a queue that is as good as new. */
  save(name, queue) {
    if (isUnused(name, queue)) this.queues.delete(name);
    else this.queues.set(name, queue);
  }
  add(name, queue, { body, deduplicationId, delayMs, options }) {
    const id = this.lastItem + 1;
    if (delayMs !== 0) queue.delayed.set(id, this.addTask(delayMs, { kind: "endDelay", queue: name, id }));
    this.lastItem = id;
    this.countItem(name, "enqueued");
    this.addItem(name, queue, {
      id,
      body,
      enqueuedAtMs: this.context.time,
      attempts: 0,
      ...options && { options },
      ...deduplicationId !== void 0 && {
        deduplication: { id: deduplicationId, isTimed: queue.settings.deduplicationMs > 0 }
      }
    });
    this.save(name, queue);
    if (delayMs === 0) this.makeReady(name, queue, id);
    return id;
  }
  addItem(name, queue, item) {
    queue.items.set(item.id, item);
    this.index.add(name, item);
  }
  deleteItem(name, queue, id) {
    const item = queue.items.get(id);
    queue.items.delete(id);
    if (item) this.index.delete(name, item);
  }
  countItem(name, what) {
    countActivity(this.activity, name, what, this.context.time);
  }
  endItem(name, queue, status) {
    releaseDeduplicationId(queue, queue.items.get(status.id), status.state);
    this.deleteItem(name, queue, status.id);
    this.onChanged(name).notify(status);
    this.onEnded(name, status.id).notify(status);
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
  releaseAll(waiter, limit = Infinity) {
    let count = 1;
    const requests = this.waiters.byId.get(waiter)?.requests ?? /* @__PURE__ */ new Map();
    for (const [requestId, name] of requests) {
      if (count > limit) return count;
      count += 1;
      requests.delete(requestId);
      const queue = this.findOrCreateQueue(name);
      queue.receivers.delete(getClaimKey(waiter, requestId));
      this.save(name, queue);
    }
    const receipts = this.receipts.get(waiter) ?? /* @__PURE__ */ new Map();
    for (const [receipt, name] of receipts) {
      if (count > limit) return count;
      count += 1;
      const queue = this.queues.get(name);
      if (queue?.settings.onSessionEnd !== "redeliver") receipts.delete(receipt);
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
  deliver(name, queue, receiver, mustThrow) {
    const { max, requestId, visibilityMs, waiter } = receiver;
    const delivered = [];
    let bytes = 0;
    const { rateLimit, rateWindowMs } = queue.settings;
    for (let item = peekDeliverable(queue); item && delivered.length < max; item = peekDeliverable(queue)) {
      bytes += countBytes(item.body);
      if (delivered.length > 0 && bytes > MAX_PAGE_BYTES) break;
      const receipt = Math.max(this.lastReceipt + 1, this.context.index);
      let timer;
      try {
        if (rateLimit > 0)
          queue.rateWindow ??= {
            count: 0,
            timer: this.addTask(rateWindowMs, { kind: "endRateWindow", queue: name })
          };
        timer = this.addTask(visibilityMs, { kind: "expire", queue: name, receipt });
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
      const receipts = this.receipts.get(waiter) ?? /* @__PURE__ */ new Map();
      this.receipts.set(waiter, receipts.set(receipt, name));
      delivered.push(toDelivered(item, attempts, receipt));
    }
    return delivered;
  }
  endDelivery(queue, receipt) {
    const { item: id, timer, waiter } = getDelivery(queue, receipt);
    const item = queue.items.get(id);
    if (!item) throw new DecoraftError5("Internal", `the item of receipt ${receipt} is missing`);
    this.cancelTask(timer);
    queue.inFlight.delete(receipt);
    this.index.delivered.delete(id);
    const receipts = this.receipts.get(waiter);
    receipts?.delete(receipt);
    if (receipts?.size === 0) this.receipts.delete(waiter);
    return item;
  }
  /** Makes an item available again after a failed delivery, or moves it to the dead-letter queue. */
  redeliver(name, queue, item, reason) {
    if (isDead(name, queue, item.id)) return this.moveToDeadLetters(name, queue, item, reason);
    this.recordError(queue, item.id, reason);
    this.makeReady(name, queue, item.id);
  }
  recordError(queue, id, reason) {
    updateItem(queue, id, { error: truncateReason(reason) });
  }
  moveToDeadLetters(name, queue, item, reason) {
    const { deadLetters } = queue.settings;
    const { error: _replaced, ...kept } = item;
    this.countItem(name, "failed");
    this.endItem(name, queue, { id: item.id, state: "failed", reason: truncateReason(reason) });
    const dead = this.findOrCreateQueue(deadLetters);
    const failure = {
      reason: truncateReason(reason),
      attempts: item.attempts,
      failedAtMs: this.context.time
    };
    this.addItem(deadLetters, dead, copyWith(kept, { attempts: 0, from: name, failure }));
    this.save(deadLetters, dead);
    this.makeReady(deadLetters, dead, item.id);
  }
  makeReady(name, queue, id) {
    const { time } = this.context;
    if (time !== queue.items.get(id)?.enqueuedAtMs) updateItem(queue, id, { readyAtMs: time });
    addReady(queue, this.index, id);
    this.dispatch(name, queue);
  }
  /** Delivers ready items to waiting receivers, as far as the settings allow. */
  dispatch(name, queue) {
    for (const [key, receiver] of queue.receivers) {
      const items = this.deliver(name, queue, receiver, false);
      if (items.length === 0) return;
      queue.receivers.delete(key);
      this.waiters.byId.get(receiver.waiter)?.requests.delete(receiver.requestId);
      this.onDelivered(receiver.waiter).notify({ kind: "delivered", requestId: receiver.requestId, items });
    }
  }
  /** Call it before any change: it throws for an invalid delay, and if the reserve of timers is used up. */
  addTask(delayMs, task) {
    const { time } = this.context;
    checkDuration("delayMs", delayMs);
    const dueMs = Math.min(Math.ceil(time + delayMs), Number.MAX_SAFE_INTEGER);
    if (dueMs < (this.taskTimer?.dueMs ?? Infinity)) this.setTaskTimer(dueMs);
    const id = ++this.lastTask;
    this.tasks.set(id, copyWith(task, { dueMs }));
    this.dueTimes.add(toTaskKey(id), dueMs);
    return id;
  }
  cancelTask(id) {
    if (this.takeTask(id) && this.tasks.size === 0) this.setTaskTimer(Infinity);
  }
  takeTask(id) {
    const task = this.tasks.get(id);
    this.tasks.delete(id);
    if (task) this.dueTimes.delete(toTaskKey(id), task.dueMs);
    return task;
  }
  /** @param dueMs `Infinity` for no timer. */
  setTaskTimer(dueMs) {
    if (this.taskTimer) this.cancel(this.taskTimer.timer);
    this.taskTimer = void 0;
    if (dueMs === Infinity) return;
    const timer = this.scheduleReserved(Math.max(0, dueMs - this.context.time), "runDueTasks");
    this.taskTimer = { dueMs, timer };
  }
  runTask(task) {
    if (task.kind === "endDelay") this.endDelay(task.queue, task.id);
    else if (task.kind === "expire") this.expire(task.queue, task.receipt);
    else if (task.kind === "enqueueRepeated") this.enqueueRepeated(task.queue, task.key);
    else this.endRateWindow(task.queue);
  }
};
__decorateClass([
  derived
], QueueTransitions.prototype, "index", 2);
__decorateClass([
  derived
], QueueTransitions.prototype, "dueTimes", 2);
__decorateClass([
  sub
], QueueTransitions.prototype, "onDelivered", 2);
__decorateClass([
  sub
], QueueTransitions.prototype, "onChanged", 2);
__decorateClass([
  sub
], QueueTransitions.prototype, "onEnded", 2);
__decorateClass([
  cmd({ internal: true })
], QueueTransitions.prototype, "runDueTasks", 1);
function toTaskKey(id) {
  return String(id).padStart(DIGITS2, "0");
}
__name(toTaskKey, "toTaskKey");
function toDelivered({ body, enqueuedAtMs, from, id, options }, attempts, receipt) {
  return {
    id,
    body,
    enqueuedAtMs,
    attempts,
    ...from !== void 0 && { from },
    receipt,
    ...options?.keepResult && { keepResult: true }
  };
}
__name(toDelivered, "toDelivered");

// queues-dashboard.ts

// ../support/dashboard-support.ts
var UNITS = [
  [864e5, "days"],
  [36e5, "h"],
  [6e4, "min"]
];
function describeAge(ageMs) {
  const [unitMs, unit] = UNITS.find(([ms]) => ageMs >= 2 * ms) ?? [1e3, "s"];
  return `${Math.round(ageMs / unitMs)} ${unit}`;
}
__name(describeAge, "describeAge");
function describeCount(count, noun) {
  return `${count.toLocaleString("en")} ${noun}${count === 1 ? "" : "s"}`;
}
__name(describeCount, "describeCount");
async function* listAll(list) {
  for (let after, hasMore = true; hasMore; ) {
    const page = await list({ after, limit: 500 });
    yield* page.summaries;
    after = page.summaries.at(-1)?.name;
    ({ hasMore } = page);
  }
}
__name(listAll, "listAll");

// queues-dashboard.ts
var STATES = ["ready", "delivered", "delayed", "failed"];
var MINUTE_MS2 = 6e4;
var CHART_MINUTES = 60;
var TREND_MINUTES = 10;
var [UNATTENDED_MS, GROWING_MS, STALLED_MS] = [3e4, MINUTE_MS2, 15 * MINUTE_MS2];
var STATE = {
  title: "State",
  type: "state",
  tones: {
    active: "good",
    delivered: "good",
    paused: "warn",
    "no worker": "bad",
    full: "bad",
    failed: "bad"
  }
};
var queuesDashboard = createDashboard({
  title: "Queues",
  description: "Queues with items, workers or recent activity.",
  label: "queue",
  metrics: {
    ready: { name: "decoraft_queue_ready_items", help: "Items that wait for a worker.", title: "Ready" },
    delivered: {
      name: "decoraft_queue_delivered_items",
      help: "Items that workers hold.",
      title: "Delivered"
    },
    delayed: {
      name: "decoraft_queue_delayed_items",
      help: "Items that become ready later.",
      title: "Delayed"
    },
    failed: {
      name: "decoraft_queue_failed_items",
      help: "Stored items without attempts left.",
      title: "Failed",
      tone: "bad"
    },
    waitSeconds: { name: "decoraft_queue_oldest_ready_seconds", help: "Wait of the oldest ready item." },
    paused: { name: "decoraft_queue_paused", help: "Whether deliveries are paused." },
    enqueuedTotal: { name: "decoraft_queue_enqueued_total", help: "Enqueued items." },
    completedTotal: { name: "decoraft_queue_completed_total", help: "Acknowledged items." },
    failedTotal: { name: "decoraft_queue_failed_total", help: "Items that have used all their attempts." }
  },
  housekeeping: {
    register: true,
    unregister: true,
    withdraw: true,
    extend: true,
    runDueTasks: true,
    receive: /* @__PURE__ */ __name(({ kind }) => kind !== "delivered", "receive")
  },
  async *survey(queues, nowMs) {
    for await (const queue of listAll(queues.listQueues)) {
      const { activity, delayed, delivered, failed, isPaused, name, oldestReadyMs = nowMs, ready } = queue;
      const values = {
        ready,
        delivered,
        delayed,
        failed,
        waitSeconds: Math.max(0, nowMs - oldestReadyMs) / 1e3,
        paused: Number(isPaused),
        enqueuedTotal: activity?.total.enqueued,
        completedTotal: activity?.total.completed,
        failedTotal: activity?.total.failed
      };
      yield { name, values, problems: findProblems(queue, nowMs) };
    }
  },
  async page(queues, request) {
    const [name, part, rest] = request.path;
    if (name === void 0) return listQueues(queues, request);
    if (rest !== void 0) return void 0;
    if (part !== void 0 && /^\d+$/.test(part)) return showItem(queues, name, Number(part));
    const state = STATES.find((each) => each === part);
    if (part === void 0 || state) return showQueue(queues, name, state, request);
    throw new DecoraftError6(
      "NotFound",
      `'${part}' is neither the ID of an item nor one of ${STATES.join(", ")}`
    );
  }
});
function sumRecent({ activity }, nowMs, minutes) {
  const sum = { enqueued: 0, finished: 0 };
  for (const { completed, enqueued, failed, startMs } of activity?.minutes ?? []) {
    if (startMs <= nowMs - (minutes + 1) * MINUTE_MS2) continue;
    sum.enqueued += enqueued;
    sum.finished += completed + failed;
  }
  return sum;
}
__name(sumRecent, "sumRecent");
function getCondition(queue, nowMs) {
  const { delayed, delivered, isPaused, maxItems, oldestReadyMs = nowMs, ready, receivers } = queue;
  if (ready + delivered + delayed >= maxItems) return "full";
  if (isPaused) return "paused";
  const isWorking = delivered + sumRecent(queue, nowMs, 1).finished > 0;
  if (!isWorking && receivers === 0 && nowMs - oldestReadyMs >= UNATTENDED_MS) return "no worker";
  if (isWorking) return "active";
  return ready > 0 ? "waiting" : "idle";
}
__name(getCondition, "getCondition");
function findProblems(queue, nowMs) {
  const { failed, name } = queue;
  const backlog = findBacklog(queue, nowMs);
  const problems = backlog ? [{ ...backlog, path: [name, "ready"] }] : [];
  if (failed === 0) return problems;
  return [
    { tone: "bad", message: describeCount(failed, "failed item"), path: [name, "failed"] },
    ...problems
  ];
}
__name(findProblems, "findProblems");
function findBacklog(queue, nowMs) {
  const { maxItems, oldestReadyMs = nowMs, ready } = queue;
  const condition = getCondition(queue, nowMs);
  if (condition === "full")
    return { tone: "bad", message: `Full at ${describeCount(maxItems, "item")}: new items are refused` };
  const waitMs = nowMs - oldestReadyMs;
  if (waitMs < UNATTENDED_MS) return void 0;
  const waiting = `${describeCount(ready, "item")} ready, the oldest for ${describeAge(waitMs)}`;
  if (condition === "paused") return { tone: "warn", message: `Paused: ${waiting}` };
  if (condition === "no worker") return { tone: "bad", message: `No worker: ${waiting}` };
  const { enqueued, finished } = sumRecent(queue, nowMs, TREND_MINUTES - 1);
  if (enqueued > finished && waitMs >= GROWING_MS)
    return { tone: "warn", message: `Growing backlog: ${waiting}` };
  return waitMs >= STALLED_MS ? { tone: "warn", message: `Backlog: ${waiting}` } : void 0;
}
__name(findBacklog, "findBacklog");
function getPauseAction({ isPaused, name }) {
  const command = ["configure", name, { isPaused: !isPaused }];
  return isPaused ? { name: "resume", title: "Resume", command } : { name: "pause", title: "Pause", command };
}
__name(getPauseAction, "getPauseAction");
async function listQueues(queues, request) {
  const { after, limit, nowMs, search } = request;
  const { hasMore, summaries } = await queues.listQueues({ after, limit, search });
  const toRow = /* @__PURE__ */ __name((queue) => ({
    key: queue.name,
    path: queue.failed > 0 ? [queue.name, "failed"] : [queue.name],
    values: {
      ...queue,
      state: getCondition(queue, nowMs),
      waitMs: getWaitMs(queue, nowMs),
      completed: queue.activity?.total.completed ?? 0
    },
    actions: [getPauseAction(queue)]
  }), "toRow");
  return {
    table: {
      columns: {
        name: { title: "Queue" },
        state: STATE,
        ready: { title: "Ready", type: "count" },
        delivered: { title: "Delivered", type: "count" },
        delayed: { title: "Delayed", type: "count" },
        failed: { title: "Failed", type: "count", tone: "bad" },
        completed: { title: "Completed", type: "count" },
        waitMs: { title: "Longest wait", type: "duration" }
      },
      rows: summaries.map(toRow),
      hasMore,
      isSearchable: true,
      empty: "No queue has items or workers."
    }
  };
}
__name(listQueues, "listQueues");
function getWaitMs({ oldestReadyMs }, nowMs) {
  return oldestReadyMs === void 0 ? void 0 : Math.max(0, nowMs - oldestReadyMs);
}
__name(getWaitMs, "getWaitMs");
async function showQueue(queues, name, selected, request) {
  const { nowMs } = request;
  const queue = await queues.getSummary(name);
  if (!queue.isKnown) throw new DecoraftError6("NotFound", `queue ${name} has no items, workers or settings`);
  const state = selected ?? (queue.failed > 0 ? "failed" : "ready");
  const failed = describeCount(queue.failed, "failed item");
  const actions = [getPauseAction(queue)];
  if (queue.failed > 0 && state === "failed")
    actions.push({
      name: "retry",
      title: "Retry all",
      command: ["retryFailedUntil", name, nowMs],
      repeats: true
    });
  if (queue.failed > 0 && selected === "failed") {
    const warning = `This deletes ${failed} of queue ${name}.`;
    actions.push({
      name: "remove",
      title: "Remove all",
      command: ["removeFailedUntil", name, nowMs],
      repeats: true,
      warning
    });
  }
  return {
    actions,
    facts: [
      { ...STATE, value: getCondition(queue, nowMs) },
      { title: "Completed", type: "count", value: queue.activity?.total.completed ?? 0 },
      { title: "Idle workers", type: "count", value: queue.receivers },
      { title: "Longest wait", type: "duration", value: getWaitMs(queue, nowMs) }
    ],
    chart: toChart(queue, nowMs),
    tabs: STATES.map((each) => ({
      title: `${each[0]?.toUpperCase()}${each.slice(1)}`,
      path: [name, each],
      count: queue[each],
      tone: each === "failed" ? "bad" : void 0,
      isCurrent: each === state
    })),
    table: await listItems(queues, name, state, request)
  };
}
__name(showQueue, "showQueue");
function toChart({ activity }, nowMs) {
  const startMs = (Math.floor(nowMs / MINUTE_MS2) - CHART_MINUTES + 1) * MINUTE_MS2;
  const byStart = new Map(activity?.minutes.map((minute) => [minute.startMs, minute]));
  const toValues = /* @__PURE__ */ __name((outcome) => Array.from({ length: CHART_MINUTES }, (_, at) => byStart.get(startMs + at * MINUTE_MS2)?.[outcome] ?? 0), "toValues");
  return {
    title: "Items per minute",
    startMs,
    stepMs: MINUTE_MS2,
    series: [
      { title: "completed", tone: "good", values: toValues("completed") },
      { title: "failed", tone: "bad", values: toValues("failed") }
    ]
  };
}
__name(toChart, "toChart");
var ITEM_FIELDS = {
  id: { title: "Item" },
  body: { title: "Data", type: "data" },
  error: { title: "Error", type: "error" },
  attempts: { title: "Attempts", type: "count" }
};
var TIME_FIELDS = {
  ready: { enqueuedAtMs: { title: "Enqueued", type: "time" } },
  delivered: { enqueuedAtMs: { title: "Enqueued", type: "time" } },
  delayed: { dueMs: { title: "Due", type: "time" } },
  failed: { failedAtMs: { title: "Failed", type: "time" } }
};
var fromPending = /* @__PURE__ */ __name((item) => ({ ...item, position: item.id }), "fromPending");
var fromFailed = /* @__PURE__ */ __name((item) => ({ ...item, state: "failed", error: item.reason }), "fromFailed");
async function listItems(queues, name, state, { after, limit }) {
  const read = /* @__PURE__ */ __name(async (position, count) => state === "failed" ? (await queues.listFailed(name, position, count)).map(fromFailed) : (await queues.list(name, position, state, count)).map(fromPending), "read");
  const start = Number(after ?? -1);
  if (!Number.isSafeInteger(start))
    throw new DecoraftError6("InvalidArgument", `after must be an integer, got '${after}'`);
  const items = await read(start, limit);
  const last = items.at(-1);
  return {
    columns: { ...ITEM_FIELDS, ...TIME_FIELDS[state] },
    rows: items.map((item) => ({
      key: String(item.position),
      path: [name, String(item.id)],
      values: { ...item },
      actions: getItemActions(name, item)
    })),
    // A page of large items is shorter than the limit.
    hasMore: last !== void 0 && (await read(last.position, 1)).length > 0,
    empty: `No ${state} items.`
  };
}
__name(listItems, "listItems");
function getItemActions(name, { id, state }) {
  const remove = { name: "remove", title: "Remove", warning: `This deletes item ${id} of queue ${name}.` };
  if (state === "delivered") return [];
  if (state === "failed") {
    return [
      { name: "retry", title: "Retry", command: ["retryFailed", name, [id]] },
      { ...remove, command: ["removeFailed", name, [id]] }
    ];
  }
  const promote = { name: "promote", title: "Run now", command: ["promote", name, id] };
  return [...state === "delayed" ? [promote] : [], { ...remove, command: ["remove", name, id] }];
}
__name(getItemActions, "getItemActions");
async function showItem(queues, name, id) {
  const [pending] = await queues.list(name, id - 1, void 0, 1);
  const failed = await queues.getFailed(name, id);
  const status = await queues.getStatus(name, id);
  if (status?.state === "completed") {
    const result = { title: "Result", type: "data", value: status.result };
    return { facts: [{ ...STATE, tone: "good", value: "completed" }, result] };
  }
  const item = pending?.id === id ? fromPending(pending) : failed && fromFailed(failed);
  if (!item) {
    const message = `queue ${name} has no item ${id}; it has completed, was removed, or never existed`;
    throw new DecoraftError6("NotFound", message);
  }
  return {
    actions: getItemActions(name, item),
    facts: [
      { ...STATE, value: item.state },
      { ...ITEM_FIELDS.attempts, value: item.attempts },
      { title: "Enqueued", type: "time", value: item.enqueuedAtMs },
      { title: "Due", type: "time", value: item.dueMs },
      { title: "Failed", type: "time", value: item.failedAtMs },
      { ...ITEM_FIELDS.error, value: item.error },
      { title: "Progress", type: "data", value: status?.progress },
      { ...ITEM_FIELDS.body, value: item.body }
    ]
  };
}
__name(showItem, "showItem");

// queues.machine.ts
var MAX_RECEIVERS = 1e4;
var LISTED_MINUTES = 10;
var Queues = class extends QueueTransitions {
  static {
    __name(this, "Queues");
  }
  /** A consumer can read the deliveries of all queues, so the token of a user is not enough. */
  static roles = ["backend"];
  /** Every command checks its conditions before its first change. */
  static transactional = false;
  static commandsThatAddData = ["enqueue", "put", "repeat"];
  static dashboard = queuesDashboard;
  register() {
    return addWaiter(this.waiters, this.context.session);
  }
  configure(name, settings) {
    const queue = this.findOrCreateQueue(name);
    const named = Object.entries(settings).filter(([, value]) => value !== void 0);
    for (const [key, value] of named) if (typeof value === "number") checkInteger(key, value);
    this.checkDeadLetters(name, settings.deadLetters);
    const { rateWindowMs } = queue.settings;
    queue.settings = { ...queue.settings, ...Object.fromEntries(named) };
    if (queue.rateWindow && (queue.settings.rateLimit === 0 || queue.settings.rateWindowMs !== rateWindowMs)) {
      this.cancelTask(queue.rateWindow.timer);
      queue.rateWindow = void 0;
    }
    this.dispatch(name, queue);
    this.save(name, queue);
  }
  enqueue(name, request) {
    const { deduplicationId } = request;
    checkItemOptions(request.options ?? {});
    checkDeliverable(request.body);
    const { time } = this.context;
    const queue = this.findOrCreateQueue(name);
    if (deduplicationId !== void 0) {
      const before = findDuplicate(queue, deduplicationId, time);
      if (before !== void 0) return { id: before, isDuplicate: true };
    }
    checkRoom(this.queues, name);
    const id = this.add(name, queue, request);
    if (deduplicationId !== void 0) rememberDeduplicationId(queue, deduplicationId, id, time);
    return { id, isDuplicate: false };
  }
  put(name, item, options = {}) {
    const { delayMs = 0, ...kept } = options;
    checkItemOptions(kept);
    checkDeliverable(item);
    if (this.context.session !== void 0) checkRoom(this.queues, name);
    this.add(name, this.findOrCreateQueue(name), {
      body: item,
      delayMs,
      ...Object.keys(kept).length > 0 && { options: kept }
    });
  }
  repeat(name, key, body, everyMs) {
    checkInteger("everyMs", everyMs, 100);
    checkDeliverable(body);
    const queue = this.findOrCreateQueue(name);
    const before = queue.repetitions.get(key);
    if (before?.everyMs === everyMs) return void (before.body = body);
    const timer = this.addTask(everyMs, { kind: "enqueueRepeated", queue: name, key });
    if (before) this.cancelTask(before.timer);
    const lastItem = before?.lastItem ?? 0;
    queue.repetitions.set(key, { body, everyMs, startMs: this.context.time, timer, lastItem });
    this.save(name, queue);
  }
  stopRepeating(name, key) {
    const queue = this.findOrCreateQueue(name);
    const repetition = queue.repetitions.get(key);
    if (!repetition) return false;
    this.cancelTask(repetition.timer);
    queue.repetitions.delete(key);
    this.save(name, queue);
    return true;
  }
  remove(name, id) {
    const queue = this.findOrCreateQueue(name);
    const timer = queue.delayed.get(id);
    if (timer !== void 0) this.cancelTask(timer);
    if (!queue.delayed.delete(id) && !removeReady(queue, this.index, id)) return false;
    this.endItem(name, queue, { id, state: "removed" });
    return true;
  }
  drain(name, includeDelayed, throughId) {
    const lastId = throughId ?? this.lastItem;
    const ids = findDrainable(this.findOrCreateQueue(name), includeDelayed, lastId);
    let count = 0;
    for (const id of ids) if (this.remove(name, id)) count += 1;
    return { count, throughId: ids.length === MAX_BATCH ? lastId : void 0 };
  }
  promote(name, id) {
    const queue = this.findOrCreateQueue(name);
    const timer = queue.delayed.get(id);
    if (timer === void 0) return false;
    this.cancelTask(timer);
    queue.delayed.delete(id);
    this.makeReady(name, queue, id);
    return true;
  }
  list(name, after, state, limit) {
    const count = getPageLimit({ limit: limit ?? MAX_BATCH });
    return takePage(this.findPending(name, after, state), ({ body, error = "" }) => [body, error], count);
  }
  receive(name, request) {
    const { shouldWait, max, requestId, visibilityMs, waiter } = request;
    if (!Number.isSafeInteger(max) || max < 1 || max > MAX_BATCH) {
      throw new DecoraftError7("InvalidArgument", `max must be an integer from 1 to ${MAX_BATCH}, got ${max}`);
    }
    checkDuration("visibilityMs", visibilityMs);
    const known = findWaiter(this.waiters, waiter, this.context.session);
    if (!known) return { kind: "unknown-waiter" };
    const queue = this.findOrCreateQueue(name);
    const receiver = { waiter, requestId, max, visibilityMs };
    const items = this.deliver(name, queue, receiver, true);
    if (items.length > 0) return { kind: "delivered", items };
    if (!shouldWait) return { kind: "empty" };
    if (queue.receivers.size >= MAX_RECEIVERS) {
      throw new DecoraftError7(
        "Overloaded",
        `queue ${name} has ${MAX_RECEIVERS} waiting receivers already; retry later`
      );
    }
    queue.receivers.set(getClaimKey(waiter, requestId), receiver);
    this.save(name, queue);
    known.requests.set(requestId, name);
    return { kind: "waiting" };
  }
  withdraw(name, waiter, requestId) {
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
  acknowledge(name, receipt, completion) {
    const { forward = [], result } = completion ?? {};
    const queue = this.findOrCreateQueue(name);
    getDelivery(queue, receipt);
    checkSmall("result", result);
    for (const { item: item2 } of forward) checkDeliverable(item2);
    for (const next of forward) if (next.queue !== name) checkRoom(this.queues, next.queue);
    const item = this.endDelivery(queue, receipt);
    if (item.options?.keepResult) keepResult(queue, item.id, result);
    this.countItem(name, "completed");
    this.endItem(name, queue, { id: item.id, state: "completed", result });
    for (const { item: body, queue: to } of forward)
      this.add(to, this.findOrCreateQueue(to), { body, delayMs: 0 });
  }
  setProgress(name, receipt, progress) {
    checkSmall("progress", progress);
    const queue = this.findOrCreateQueue(name);
    const { item: id } = getDelivery(queue, receipt);
    updateItem(queue, id, { progress });
    this.onChanged(name).notify({ id, state: "delivered", progress });
  }
  extend(name, receipt, visibilityMs) {
    checkDuration("visibilityMs", visibilityMs);
    const queue = this.findOrCreateQueue(name);
    const delivery = getDelivery(queue, receipt);
    const timer = this.addTask(visibilityMs, { kind: "expire", queue: name, receipt });
    this.cancelTask(delivery.timer);
    queue.inFlight.set(receipt, { ...delivery, timer });
  }
  reject(name, receipt, delayMs, reason) {
    checkDuration("delayMs", delayMs);
    const queue = this.findOrCreateQueue(name);
    const { item: id } = getDelivery(queue, receipt);
    const isDelayed = delayMs !== 0 && !isDead(name, queue, id);
    if (isDelayed) queue.delayed.set(id, this.addTask(delayMs, { kind: "endDelay", queue: name, id }));
    const item = this.endDelivery(queue, receipt);
    if (!isDelayed) return this.redeliver(name, queue, item, reason ?? "rejected");
    this.recordError(queue, id, reason ?? "rejected");
    this.dispatch(name, queue);
  }
  fail(name, receipt, reason) {
    const queue = this.findOrCreateQueue(name);
    this.moveToDeadLetters(name, queue, this.endDelivery(queue, receipt), reason);
  }
  listFailed(name, after, limit) {
    const count = getPageLimit(limit === void 0 ? {} : { limit });
    return takePage(findFailed(this.queues, name, after ?? -1), ({ body, reason }) => [body, reason], count);
  }
  retryFailed(name, ids) {
    const items = this.takeFailed(name, ids);
    const queue = this.findOrCreateQueue(name);
    for (const { body, deduplication, enqueuedAtMs, id, options } of items) {
      this.addItem(name, queue, {
        id,
        body,
        enqueuedAtMs,
        attempts: 0,
        ...options && { options },
        ...deduplication && { deduplication }
      });
      this.makeReady(name, queue, id);
    }
    this.save(name, queue);
    return items.length;
  }
  removeFailed(name, ids) {
    const items = this.takeFailed(name, ids);
    const queue = this.findOrCreateQueue(name);
    for (const item of items) releaseDeduplicationId(queue, item, "removed");
    this.save(name, queue);
    return items.length;
  }
  retryFailedUntil(name, untilMs) {
    return this.retryFailed(name, this.findFailedUntil(name, untilMs));
  }
  removeFailedUntil(name, untilMs) {
    return this.removeFailed(name, this.findFailedUntil(name, untilMs));
  }
  getFailed(name, id) {
    const item = this.queues.get(getDeadName(this.queues, name))?.items.get(id);
    const position = this.index.positions.get(id);
    if (!item?.failure || item.from !== name || position === void 0) return void 0;
    return { id, body: item.body, position, ...item.failure };
  }
  unregister(waiter) {
    if (findWaiter(this.waiters, waiter, this.context.session)) this.releaseAll(waiter);
  }
  count(name) {
    return countItems(this.findOrCreateQueue(name));
  }
  getStatus(name, id) {
    return getStatus(this.queues, this.index, name, id);
  }
  getSettings(name) {
    return this.findOrCreateQueue(name).settings;
  }
  listQueues(options = {}) {
    const { activity, index, queues } = this;
    const others = new Set([...activity.keys(), ...index.failing].filter((name) => !queues.has(name)));
    return listByName(
      {
        names: [...queues.keys(), ...others],
        includes: /* @__PURE__ */ __name((name) => !this.isOnlyDeadLetters(name), "includes"),
        summarize: /* @__PURE__ */ __name((name) => this.summarize(name, LISTED_MINUTES), "summarize"),
        getTexts: /* @__PURE__ */ __name(({ name }) => name, "getTexts")
      },
      options
    );
  }
  getSummary(name) {
    return this.summarize(name, Infinity);
  }
  /** Has no spread syntax, which would take most of the time of a listing. */
  summarize(name, minutes) {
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
      isKnown: this.queues.has(name) || activity !== void 0 || failed > 0,
      isPaused: queue.settings.isPaused,
      maxItems: queue.settings.maxItems,
      oldestReadyMs: getOldestReadyMs(queue),
      activity: activity && { total: activity.total, minutes: activity.minutes.slice(-minutes) }
    };
  }
  isOnlyDeadLetters(name) {
    const { deadLetters, failed } = this.index.getFailedCounts(name);
    if (deadLetters === 0 || failed > 0) return false;
    const { inFlight, items, receivers } = this.findOrCreateQueue(name);
    return deadLetters === items.size && inFlight.size + receivers.size === 0;
  }
  findFailedUntil(name, untilMs) {
    const ids = [];
    for (const { failedAtMs, id } of findFailed(this.queues, name, -1)) {
      if (failedAtMs <= untilMs && ids.push(id) === MAX_BATCH) break;
    }
    return ids;
  }
  *findPending(name, after, only) {
    const queue = this.findOrCreateQueue(name);
    for (const id of this.index.getIds(name, after)) {
      const state = getPendingState(queue, this.index, id);
      const item = (only ?? state) === state ? queue.items.get(id) : void 0;
      if (!item) continue;
      const { attempts, body, enqueuedAtMs, error } = item;
      const dueMs = this.tasks.get(queue.delayed.get(id) ?? 0)?.dueMs;
      yield {
        id,
        body,
        state,
        attempts,
        enqueuedAtMs,
        ...dueMs !== void 0 && { dueMs },
        ...error !== void 0 && { error }
      };
    }
  }
  checkDeadLetters(name, deadLetters) {
    if (deadLetters === void 0 || deadLetters === getDeadName(this.queues, name)) return;
    if (deadLetters === name)
      throw new DecoraftError7(
        "InvalidArgument",
        `queue ${name} cannot be its own deadLetters; set maxAttempts to 0 instead`
      );
    const { failed } = this.index.getFailedCounts(name);
    if (failed === 0) return;
    throw new DecoraftError7(
      "InvalidArgument",
      `queue ${name} has ${failed} failed items; retry or remove them before you change deadLetters`
    );
  }
  /** Removes dead letters of a queue, and returns them in the order of their failure. */
  takeFailed(name, ids) {
    if (ids.length > MAX_BATCH) {
      throw new DecoraftError7(
        "InvalidArgument",
        `pass at most ${MAX_BATCH} IDs at a time, got ${ids.length}`
      );
    }
    const deadName = getDeadName(this.queues, name);
    const dead = this.findOrCreateQueue(deadName);
    const getPosition = /* @__PURE__ */ __name(({ id }) => this.index.positions.get(id) ?? -1, "getPosition");
    const items = [...new Set(ids)].flatMap((id) => dead.items.get(id) ?? []).filter((item) => item.from === name && getPosition(item) >= 0).toSorted((left, right) => getPosition(left) - getPosition(right));
    for (const { id } of items) {
      removeReady(dead, this.index, id);
      this.deleteItem(deadName, dead, id);
    }
    this.save(deadName, dead);
    return items;
  }
};
__decorateClass([
  cmd2
], Queues.prototype, "register", 1);
__decorateClass([
  cmd2
], Queues.prototype, "configure", 1);
__decorateClass([
  cmd2
], Queues.prototype, "enqueue", 1);
__decorateClass([
  cmd2
], Queues.prototype, "put", 1);
__decorateClass([
  cmd2
], Queues.prototype, "repeat", 1);
__decorateClass([
  cmd2
], Queues.prototype, "stopRepeating", 1);
__decorateClass([
  cmd2
], Queues.prototype, "remove", 1);
__decorateClass([
  cmd2
], Queues.prototype, "drain", 1);
__decorateClass([
  cmd2
], Queues.prototype, "promote", 1);
__decorateClass([
  qry({ consistency: "linearizable" })
], Queues.prototype, "list", 1);
__decorateClass([
  cmd2
], Queues.prototype, "receive", 1);
__decorateClass([
  cmd2
], Queues.prototype, "withdraw", 1);
__decorateClass([
  cmd2
], Queues.prototype, "acknowledge", 1);
__decorateClass([
  cmd2
], Queues.prototype, "setProgress", 1);
__decorateClass([
  cmd2
], Queues.prototype, "extend", 1);
__decorateClass([
  cmd2
], Queues.prototype, "reject", 1);
__decorateClass([
  cmd2
], Queues.prototype, "fail", 1);
__decorateClass([
  qry
], Queues.prototype, "listFailed", 1);
__decorateClass([
  cmd2
], Queues.prototype, "retryFailed", 1);
__decorateClass([
  cmd2
], Queues.prototype, "removeFailed", 1);
__decorateClass([
  cmd2
], Queues.prototype, "retryFailedUntil", 1);
__decorateClass([
  cmd2
], Queues.prototype, "removeFailedUntil", 1);
__decorateClass([
  qry
], Queues.prototype, "getFailed", 1);
__decorateClass([
  cmd2
], Queues.prototype, "unregister", 1);
__decorateClass([
  qry({ consistency: "linearizable" })
], Queues.prototype, "count", 1);
__decorateClass([
  qry({ consistency: "linearizable" })
], Queues.prototype, "getStatus", 1);
__decorateClass([
  qry({ consistency: "linearizable" })
], Queues.prototype, "getSettings", 1);
__decorateClass([
  qry
], Queues.prototype, "listQueues", 1);
__decorateClass([
  qry
], Queues.prototype, "getSummary", 1);

return $$define(Queues, `
machine Queues
cmd register(): number
cmd configure(name: string, settings: { maxItems?: number; maxAttempts?: number; deadLetters?: string;
  deduplicationMs?: number; onSessionEnd?: "redeliver" | "wait"; isPaused?: boolean; maxInFlight?: number;
  rateLimit?: number; rateWindowMs?: number; maxResults?: number }): void
cmd enqueue(name: string, request: EnqueueRequest): Enqueued
cmd put(name: string, item: Data, options?: PutOptions): void
cmd repeat(name: string, key: string, body: Data, everyMs: number): void
cmd stopRepeating(name: string, key: string): boolean
cmd remove(name: string, id: number): boolean
cmd drain(name: string, includeDelayed: boolean, throughId?: number): Drained
cmd promote(name: string, id: number): boolean
qry list(name: string, after: number, state?: PendingState, limit?: number): Pending[]
cmd receive(name: string, request: ReceiveRequest): ReceiveResponse
cmd withdraw(name: string, waiter: number, requestId: number): void
cmd acknowledge(name: string, receipt: number, completion?: Completion): void
cmd setProgress(name: string, receipt: number, progress: Data): void
cmd extend(name: string, receipt: number, visibilityMs: number): void
cmd reject(name: string, receipt: number, delayMs: number, reason?: string): void
cmd fail(name: string, receipt: number, reason: string): void
qry listFailed(name: string, after?: number, limit?: number): Failed[]
cmd retryFailed(name: string, ids: number[]): number
cmd removeFailed(name: string, ids: number[]): number
cmd retryFailedUntil(name: string, untilMs: number): number
cmd removeFailedUntil(name: string, untilMs: number): number
qry getFailed(name: string, id: number): Failed | undefined
cmd unregister(waiter: number): void
qry count(name: string): QueueCounts
qry getStatus(name: string, id: number): ItemStatus | undefined
qry getSettings(name: string): QueueSettings
qry listQueues(options?: ListOptions): Listing<QueueSummary>
qry getSummary(name: string): QueueSummary
sub onDelivered(waiter: number): QueueDeliveryNotice
sub onChanged(name: string): ItemStatus
sub onEnded(name: string, id: number): ItemStatus
internal cmd runDueTasks(): void
type Activity = { total: Throughput; minutes: { enqueued: number; completed: number; failed: number;
  startMs: number }[] }
type Completion = { result?: Data | undefined; forward?: { queue: string; item: Data }[] }
type Data = null | boolean | number | bigint | string | Date | Uint8Array | Data[] | Record<string, Data |
  undefined> | Map<Data, Data> | Set<Data>
type Delivered = { id: number; body: Data; receipt: number; keepResult?: boolean; attempts: number;
  enqueuedAtMs: number; from?: string }
type Drained = { count: number; throughId: number | undefined }
type EnqueueRequest = { body: Data; delayMs: number; deduplicationId?: string; options?: ItemOptions }
type Enqueued = { id: number; isDuplicate: boolean }
type Failed = { reason: string; attempts: number; failedAtMs: number; id: number; body: Data;
  position: number }
type ItemOptions = { priority?: number; maxAttempts?: number; keepResult?: boolean }
type ItemStatus = { id: number; state: PendingState | "completed" | "failed" | "removed"; progress?: Data |
  undefined; result?: Data | undefined; reason?: string }
type ListOptions = { search?: string | undefined; after?: string | undefined; limit?: number }
type Listing<QueueSummary> = { summaries: QueueSummary[]; hasMore: boolean }
type Pending = { id: number; body: Data; state: PendingState; attempts: number; enqueuedAtMs: number;
  dueMs?: number; error?: string }
type PendingState = "ready" | "delayed" | "delivered"
type PutOptions = { priority?: number; maxAttempts?: number; keepResult?: boolean; delayMs?: number }
type QueueCounts = { ready: number; delayed: number; delivered: number; receivers: number }
type QueueDeliveryNotice = { requestId: number; kind: "delivered"; items: Delivered[] }
type QueueSettings = { maxItems: number; maxAttempts: number; deadLetters: string; deduplicationMs: number;
  onSessionEnd: "redeliver" | "wait"; isPaused: boolean; maxInFlight: number; rateLimit: number;
  rateWindowMs: number; maxResults: number }
type QueueSummary = { ready: number; delayed: number; delivered: number; receivers: number; name: string;
  isKnown: boolean; failed: number; deadLetters: number; isPaused: boolean; maxItems: number;
  oldestReadyMs: number | undefined; activity: Activity | undefined }
type ReceiveRequest = { waiter: number; requestId: number; max: number; visibilityMs: number;
  shouldWait: boolean }
type ReceiveResponse = { kind: "delivered"; items: Delivered[] } | { kind: "waiting" } | { kind: "empty" } |
  { kind: "unknown-waiter" }
type Throughput = { enqueued: number; completed: number; failed: number }
`, {
  state: {
    fields: {
      waiters: 'Waiters',
      queues: 'Map<string, QueueState>',
      receipts: 'Map<number, Map<number, string>>',
      lastItem: 'number',
      lastReceipt: 'number',
      tasks: "Map<number, { kind: 'endDelay'; queue: string; id: number; dueMs: number } | { kind: 'endRateWindow'; queue: string; dueMs: number } | { kind: 'enqueueRepeated'; queue: string; key: string; dueMs: number } | { kind: 'expire'; queue: string; receipt: number; dueMs: number }>",
      lastTask: 'number',
      taskTimer: '{ dueMs: number; timer: number } | undefined',
      activity: 'Map<string, Activity>',
    },
    types: {
      Activity: '{ total: Throughput; minutes: { enqueued: number; completed: number; failed: number; startMs: number }[] }',
      Data: 'null | boolean | number | bigint | string | Date | Uint8Array | Data[] | Record<string, Data | undefined> | Map<Data, Data> | Set<Data>',
      DeduplicationExpiry: '{ id: string; item: number; untilMs: number }',
      Failure: '{ reason: string; attempts: number; failedAtMs: number }',
      'Fifo<DeduplicationExpiry>': '{ first: number; next: number; values: Map<number, DeduplicationExpiry> }',
      'Fifo<number>': '{ first: number; next: number; values: Map<number, number> }',
      InFlightItem: '{ item: number; waiter: number; requestId: number; timer: number }',
      ItemOptions: '{ priority?: number; maxAttempts?: number; keepResult?: boolean }',
      QueueItem: '{ id: number; body: Data; enqueuedAtMs: number; attempts: number; from?: string; options?: ItemOptions | undefined; progress?: Data; deduplication?: { id: string; isTimed: boolean }; error?: string; readyAtMs?: number; failure?: Failure }',
      QueueSettings: "{ maxItems: number; maxAttempts: number; deadLetters: string; deduplicationMs: number; onSessionEnd: 'redeliver' | 'wait'; isPaused: boolean; maxInFlight: number; rateLimit: number; rateWindowMs: number; maxResults: number }",
      QueueState: '{ settings: QueueSettings; items: Map<number, QueueItem>; ready: `Fifo<number>`; prioritized: Map<number, `Fifo<number>`>; results: Map<number, Data | undefined>; repetitions: Map<string, Repetition>; rateWindow: { count: number; timer: number } | undefined; delayed: Map<number, number>; inFlight: Map<number, InFlightItem>; receivers: Map<string, Receiver>; known: Map<string, number>; deduplicationExpiries: `Fifo<DeduplicationExpiry>` }',
      Receiver: '{ waiter: number; requestId: number; max: number; visibilityMs: number }',
      Repetition: '{ body: Data; everyMs: number; startMs: number; timer: number; lastItem: number }',
      Throughput: '{ enqueued: number; completed: number; failed: number }',
      Waiter: '{ session: number; requests: Map<number, string> }',
      Waiters: '{ lastId: number; byId: Map<number, Waiter>; bySession: Map<number, Set<number>> }',
    },
  },
  code: {
    id: '376dedf3f5d0',
    release: 1,
    fingerprint: {
      'command acknowledge': 'bde03e8ae225',
      'command configure': '5310207baee7',
      'command drain': 'cd76cf413df2',
      'command enqueue': '0fc64d76334d',
      'command extend': '0827596ce604',
      'command fail': '250460e2036c',
      'command promote': 'cdcbac4667f4',
      'command put': 'fde4f40a9ef6',
      'command receive': 'b0ccb1830eb1',
      'command register': '9abcf0342130',
      'command reject': 'bd19bdb0ca06',
      'command remove': '2cdb754879f1',
      'command removeFailed': '9c5ccd44b790',
      'command removeFailedUntil': '5f6cbdde0447',
      'command repeat': 'ab36a766d209',
      'command retryFailed': '1125f887019a',
      'command retryFailedUntil': 'c67403884019',
      'command runDueTasks': '51dfddafbd43',
      'command setProgress': '9ac2e316bf8b',
      'command stopRepeating': '4fa13dc020f2',
      'command unregister': '1062d4419e23',
      'command withdraw': '89f4a78d8475',
      'field activity': '8dd1c3c9f35b',
      'field lastItem': '731e8a229f21',
      'field lastReceipt': '731e8a229f21',
      'field lastTask': '731e8a229f21',
      'field queues': '8dd1c3c9f35b',
      'field receipts': '8dd1c3c9f35b',
      'field taskTimer': '4f23d948787b',
      'field tasks': '8dd1c3c9f35b',
      'field waiters': '401f1a4ea17b',
      hooks: 'e9a6125981d5',
    },
  },
});
}
