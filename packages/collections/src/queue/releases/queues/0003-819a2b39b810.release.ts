// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: c1f4865b7793
// @generated
// @ts-nocheck
/* eslint-disable */
// biome-ignore-all lint: released code
// biome-ignore-all format: released code
// biome-ignore-all assist: released code
// deno-lint-ignore-file
// deno-fmt-ignore-file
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
//|         "id": "819a2b39b810",
//|         "release": 3,
//|         "fingerprint": {
//|           "command acknowledge": "b9db5fc2586e",
//|           "command configure": "8e54f4600509",
//|           "command drain": "0babe9c07b2c",
//|           "command enqueue": "24e7c17ebbe3",
//|           "command extend": "b680748d4bb8",
//|           "command fail": "d2b9ffabf5af",
//|           "command promote": "4f378749a289",
//|           "command put": "f7548d8e34a4",
//|           "command receive": "9bcf9dca3b95",
//|           "command register": "9abcf0342130",
//|           "command reject": "d32a0fcc54ba",
//|           "command remove": "0292c3f2356b",
//|           "command removeFailed": "2fccc92c7da5",
//|           "command removeFailedUntil": "29fb21c87f22",
//|           "command repeat": "bb99db212704",
//|           "command retryFailed": "3a9c9acf27be",
//|           "command retryFailedUntil": "6e33a1f02b98",
//|           "command runDueTasks": "777cd5bd5ad8",
//|           "command setProgress": "9ac2e316bf8b",
//|           "command stopRepeating": "3734a2f19212",
//|           "command unregister": "0a8de1d533d4",
//|           "command withdraw": "27234a40839e",
//|           "field activity": "8dd1c3c9f35b",
//|           "field lastItem": "731e8a229f21",
//|           "field lastReceipt": "731e8a229f21",
//|           "field lastTask": "731e8a229f21",
//|           "field queues": "8dd1c3c9f35b",
//|           "field receipts": "8dd1c3c9f35b",
//|           "field taskTimer": "4f23d948787b",
//|           "field tasks": "8dd1c3c9f35b",
//|           "field waiters": "401f1a4ea17b",
//|           "hooks": "939e2716dce6",
//|           "bundle": "c6d1c4470020"
//|         },
//|         "queries": "7eaae58472cf",
//|         "defers": [
//|           "Queues.runDueTasks"
//|         ]
//|       }
//|     }
//|   ]
//| }

// Inputs: bcbb1d8423bc
// prettier-ignore
import $$shared0 from '../_modules/queue-items-ts-5bad1705f6ca.release.js';
// prettier-ignore
import $$shared1 from '../_modules/queue-state-ts-d72f68c2c84d.release.js';
// prettier-ignore
import $$shared2 from '../_modules/queue-transitions-ts-34e61c4e8c83.release.js';
// prettier-ignore
import $$shared3 from '../_modules/sorted-keys-ts-62cb0348ffc6.release.js';
// prettier-ignore
import $$shared4 from '../_modules/queue-index-ts-6a9a7a01e8f4.release.js';
// prettier-ignore
import $$shared5 from '../_modules/queues-dashboard-ts-f5ab801fdf37.release.js';
// prettier-ignore
import { callGuard as $$guard } from 'decoraft/generated/server';
// prettier-ignore
import { defineOperations as $$define, runScript as $$run, type Release as $$Release } from 'decoraft/generated/server';
// prettier-ignore
import { cmd as cmd2, DecoraftError as DecoraftError7, qry } from 'decoraft';
// prettier-ignore
import { canonicalKey, DecoraftError } from 'decoraft';
// prettier-ignore
import { DecoraftError as DecoraftError2 } from 'decoraft';
// prettier-ignore
import { DecoraftError as DecoraftError3 } from 'decoraft';
// prettier-ignore
import { cmd, DecoraftError as DecoraftError5, event, StateMachine, sub } from 'decoraft';
// prettier-ignore
import { DecoraftError as DecoraftError4 } from 'decoraft/client';
// prettier-ignore
import {
  createDashboard,
  DecoraftError as DecoraftError6
} from 'decoraft';
// prettier-ignore
let $$class;
// prettier-ignore
const $$release: $$Release = { id: '819a2b39b810', load: () => ($$class ??= $$load()) };
// prettier-ignore
export default $$release;

// prettier-ignore
function $$load() {
const $$script = {
  release: 3,
  variables: { $$guard, cmd2, DecoraftError7, qry, canonicalKey, DecoraftError, DecoraftError2, DecoraftError3, cmd, DecoraftError5, event, StateMachine, sub, DecoraftError4, createDashboard, DecoraftError6 },
  realm: { version: 1 },
  shared: [[189, $$shared0, 1, 169], [189, $$shared1, 0, 56], [197, $$shared3, 0, 74], [254, $$shared4, 0, 60],
    [254, $$shared2, 2, 323], [280, $$shared5, 1, 314]],
  code: `\
const $$NO_STACK = "Maximum call stack size exceeded";
const $$NO_MEMORY = "Array buffer allocation failed";
const $$enter = () => {
  if (++$$guard.depth > $$guard.maxDepth || $$guard.signal[0] !== 0)
    try { $$guard.stop(); } finally { $$guard.depth--; }
};
const $$nest = (run) => { $$enter(); try { return run(); } finally { $$guard.depth--; } };
const $$spread = (list) => {
  if (Array.isArray(list) && $$guard.depth + list.length / 100 > $$guard.maxDepth)
    throw ($$guard.fault ??= new RangeError($$NO_STACK));
  return list;
};
const $$resume = (frame, value) => { if (frame.depth === 0) $$enter(); frame.depth = 1; return value; };
const $$suspend = (frame, value) => { $$guard.depth -= frame.depth; frame.depth = 0; return value; };
class $$Delegate {
  constructor(iterable) { this.inner = iterable[Symbol.iterator](); }
  [Symbol.iterator]() { return this; }
  next(value) { $$enter(); try { return this.inner.next(value); } finally { $$guard.depth--; } }
  get throw() { return this.inner.throw && ((error) => $$nest(() => this.inner.throw(error))); }
  get return() { return this.inner.return && ((value) => $$nest(() => this.inner.return(value))); }
}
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
function countBytes(data) { $$enter(); try {
  if (typeof data === "string") return HEAD_BYTES + MAX_BYTES_PER_CHARACTER * data.length;
  if (typeof data === "bigint") return HEAD_BYTES + data.toString(16).length;
  if (typeof data !== "object" || data === null) return NUMBER_BYTES;
  if (data instanceof Uint8Array) return HEAD_BYTES + data.length;
  if (data instanceof Date) return DATE_BYTES;
  let bytes = HEAD_BYTES;
  if (Array.isArray(data) || data instanceof Set) {
    for (const element of data) { if ($$guard.signal[0] !== 0) $$guard.stop(); bytes += countBytes(element); }
  } else {
    const entries = data instanceof Map ? data : Object.entries(data);
    for (const [key, value] of entries) { if ($$guard.signal[0] !== 0) $$guard.stop(); bytes += countBytes(key) + countBytes(value); }
  }
  return bytes;
} finally { $$guard.depth--; } }
;

// ../support/checks.ts
function checkInteger(name, value, min = 0) { $$enter(); try {
  if (Number.isSafeInteger(value) && value >= min) return;
  throw new DecoraftError("InvalidArgument", \`\${name} must be an integer of at least \${min}, got \${value}\`);
} finally { $$guard.depth--; } }
;
function checkDuration(name, value) { $$enter(); try {
  if (Number.isFinite(value) && value >= 0) return;
  throw new DecoraftError("InvalidArgument", \`\${name} must be a number of at least 0, got \${value}\`);
} finally { $$guard.depth--; } }
;
var DEFAULT_LIMIT = 100;
var MAX_PAGE_LIMIT = 1e3;
function takePage(elements, getData, limit = Infinity) { $$enter(); try {
  const page = [];
  let bytes = 0;
  for (const element of elements) { if ($$guard.signal[0] !== 0) $$guard.stop();
    bytes += countBytes(getData(element));
    if (page.length > 0 && bytes > MAX_PAGE_BYTES) break;
    if (page.push(element) === limit) break;
  }
  return page;
} finally { $$guard.depth--; } }
;
function getPageLimit({ limit = DEFAULT_LIMIT }) { $$enter(); try {
  if (Number.isInteger(limit) && limit >= 1 && limit <= MAX_PAGE_LIMIT) return limit;
  throw new DecoraftError(
    "InvalidArgument",
    \`limit must be an integer from 1 to \${MAX_PAGE_LIMIT}, got \${limit}\`
  );
} finally { $$guard.depth--; } }
;

// ../support/listing.ts
function listByName(source, options) { $$enter(); try {
  const { getTexts, includes = /* @__PURE__ */ __name(() => { $$enter(); try { return true; } finally { $$guard.depth--; } }, "includes"), names, summarize } = source;
  const { after, search = "" } = options;
  const limit = getPageLimit(options);
  const wanted = toLowerCase(search);
  let first = [];
  let end;
  for (const name of names) { if ($$guard.signal[0] !== 0) $$guard.stop();
    if (after !== void 0 && name <= after || end !== void 0 && name > end) continue;
    if (wanted !== "" && !toLowerCase(name).includes(wanted) || !includes(name)) continue;
    if (first.push(name) < 4 * limit) continue;
    first = first.toSorted().slice(0, limit + 1);
    end = first.at(-1);
  }
  const summaries = takePage(first.toSorted().slice(0, limit).map(summarize), getTexts);
  return { summaries, hasMore: summaries.length < first.length };
} finally { $$guard.depth--; } }
;
function toLowerCase(text) { $$enter(); try {
  return text.replaceAll(/[A-Z]+/g, (letters) => { $$enter(); try { return letters.toLowerCase(); } finally { $$guard.depth--; } });
} finally { $$guard.depth--; } }
;

// ../support/wait-line.ts
function createWaiters() { $$enter(); try {
  return { lastId: 0, byId: /* @__PURE__ */ new Map(), bySession: /* @__PURE__ */ new Map() };
} finally { $$guard.depth--; } }
;
function addWaiter(waiters, session) { $$enter(); try {
  if (session === void 0) throw new DecoraftError2("InvalidArgument", "register requires a client session");
  const id = ++waiters.lastId;
  waiters.byId.set(id, { session, requests: /* @__PURE__ */ new Map() });
  waiters.bySession.set(session, (waiters.bySession.get(session) ?? /* @__PURE__ */ new Set()).add(id));
  return id;
} finally { $$guard.depth--; } }
;
function findWaiter(waiters, id, session) { $$enter(); try {
  const waiter = waiters.byId.get(id);
  return waiter?.session === session ? waiter : void 0;
} finally { $$guard.depth--; } }
;
function getWaitersOfSession({ bySession }, session) { $$enter(); try {
  return [...bySession.get(session) ?? []];
} finally { $$guard.depth--; } }
;
function getSessionEndedResult({ bySession }, session) { $$enter(); try {
  return bySession.has(session) ? "more" : void 0;
} finally { $$guard.depth--; } }
;
function removeWaiter({ byId, bySession }, id) { $$enter(); try {
  const session = byId.get(id)?.session;
  byId.delete(id);
  if (session === void 0) return;
  const others = bySession.get(session);
  others?.delete(id);
  if (others?.size === 0) bySession.delete(session);
} finally { $$guard.depth--; } }
;
function getClaimKey(waiter, requestId) { $$enter(); try {
  return \`\${waiter}/\${requestId}\`;
} finally { $$guard.depth--; } }
;

// queue-items.ts

// ../support/copy-with.ts
function copyWith(object, more) { $$enter(); try {
  return Object.assign({}, object, more);
} finally { $$guard.depth--; } }
;

// fifo.ts
function createFifo() { $$enter(); try {
  return { first: 0, next: 0, values: /* @__PURE__ */ new Map() };
} finally { $$guard.depth--; } }
;
function push(fifo, value) { $$enter(); try {
  fifo.values.set(fifo.next++, value);
} finally { $$guard.depth--; } }
;
function peek({ first, values }) { $$enter(); try {
  return values.get(first);
} finally { $$guard.depth--; } }
;
function shift(fifo) { $$enter(); try {
  const value = fifo.values.get(fifo.first);
  removeAt(fifo, fifo.first);
  return value;
} finally { $$guard.depth--; } }
;
function removeAt(fifo, position) { $$enter(); try {
  fifo.values.delete(position);
  while (fifo.first < fifo.next && !fifo.values.has(fifo.first)) { if ($$guard.signal[0] !== 0) $$guard.stop(); fifo.first += 1; }
} finally { $$guard.depth--; } }
;
// queue-transitions.ts

// ../support/data.ts
function truncateReason(reason) { $$enter(); try {
  return reason.slice(0, 1e3).replaceAll(/\\p{Surrogate}/gu, "\\uFFFD");
} finally { $$guard.depth--; } }
;

// ../support/entry-ends.ts
var DIGITS = 16;
var ExpiryIndex = class {
  static {
    __name(this, "ExpiryIndex");
  }
  #sorted = $$nest(() => (new SortedKeys()));
  reset(expiries) { $$enter(); try {
    this.#sorted.reset(Array.from(expiries, ([key, expiresAtMs]) => { $$enter(); try { return toText(expiresAtMs, key); } finally { $$guard.depth--; } }));
  } finally { $$guard.depth--; } }
  add(key, expiresAtMs) { $$enter(); try {
    this.#sorted.add(toText(expiresAtMs, key));
  } finally { $$guard.depth--; } }
  delete(key, expiresAtMs) { $$enter(); try {
    this.#sorted.delete(toText(expiresAtMs, key));
  } finally { $$guard.depth--; } }
  /** Keys of the entries that have expired at \`nowMs\`, earliest first. */
  *through(nowMs) { $$enter(); const $$frame = { depth: 1 }; try {
    for (const text of this.#sorted.from("")) { if ($$guard.signal[0] !== 0) $$guard.stop();
      if (toExpiresAtMs(text) > nowMs) return;
      $$resume($$frame, yield $$suspend($$frame, text.slice(DIGITS)));
    }
  } finally { $$guard.depth -= $$frame.depth; } }
  /** The first expiry after \`nowMs\`; \`Infinity\` if there is none. */
  after(nowMs) { $$enter(); try {
    for (const text of this.#sorted.from(toText(nowMs + 1, ""))) { if ($$guard.signal[0] !== 0) $$guard.stop(); return toExpiresAtMs(text); }
    return Infinity;
  } finally { $$guard.depth--; } }
};
var toText = /* @__PURE__ */ ((expiresAtMs, key) => { $$enter(); try { return String(expiresAtMs).padStart(DIGITS, "0") + key; } finally { $$guard.depth--; } });
var toExpiresAtMs = /* @__PURE__ */ ((text) => { $$enter(); try { return Number(text.slice(0, DIGITS)); } finally { $$guard.depth--; } });

// activity.ts
var MAX_QUEUES = 1e3;
var MAX_MINUTES = 60;
var MINUTE_MS = 6e4;
function countActivity(byQueue, name, what, nowMs) { $$enter(); try {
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
} finally { $$guard.depth--; } }
;
function createThroughput() { $$enter(); try {
  return { enqueued: 0, completed: 0, failed: 0 };
} finally { $$guard.depth--; } }
;

// queues-dashboard.ts

// ../support/dashboard-support.ts
var UNITS = [
  [864e5, "days"],
  [36e5, "h"],
  [6e4, "min"]
];
function describeAge(ageMs) { $$enter(); try {
  const [unitMs, unit] = UNITS.find(([ms]) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return ageMs >= 2 * ms; }) ?? [1e3, "s"];
  return \`\${Math.round(ageMs / unitMs)} \${unit}\`;
} finally { $$guard.depth--; } }
;
function describeCount(count, noun) { $$enter(); try {
  return \`\${count.toLocaleString("en")} \${noun}\${count === 1 ? "" : "s"}\`;
} finally { $$guard.depth--; } }
;
async function* listAll(list) { if ($$guard.signal[0] !== 0) $$guard.stop();
  for (let after, hasMore = true; hasMore; ) { if ($$guard.signal[0] !== 0) $$guard.stop();
    const page = await list({ after, limit: 500 });
    yield* page.summaries;
    after = page.summaries.at(-1)?.name;
    ({ hasMore } = page);
  }
}
;
// queues.machine.ts
var MAX_RECEIVERS = 1e4;
var LISTED_MINUTES = 10;
var Queues = class extends QueueTransitions {
  static {
    __name(this, "Queues");
  }
  /** A consumer can read the deliveries of all queues, so the token of a user is not enough. */
  static roles = ["decoraft:backend"];
  /** Every command checks its conditions before its first change. */
  static $withoutRollback = true;
  static commandsThatAddData = ["enqueue", "put", "repeat"];
  static dashboard = queuesDashboard;
  register() { $$enter(); try {
    return addWaiter(this.waiters, this.context.session);
  } finally { $$guard.depth--; } }
  configure(name, settings) { $$enter(); try {
    const queue = this.findOrCreateQueue(name);
    const named = Object.entries(settings).filter(([, value]) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return value !== void 0; });
    for (const [key, value] of named) { if ($$guard.signal[0] !== 0) $$guard.stop(); if (typeof value === "number") checkInteger(key, value); }
    this.checkDeadLetters(name, settings.deadLetters);
    const { rateWindowMs } = queue.settings;
    queue.settings = { ...queue.settings, ...Object.fromEntries(named) };
    if (queue.rateWindow && (queue.settings.rateLimit === 0 || queue.settings.rateWindowMs !== rateWindowMs)) {
      this.cancelTask(queue.rateWindow.timer);
      queue.rateWindow = void 0;
    }
    this.dispatch(name, queue);
    this.save(name, queue);
  } finally { $$guard.depth--; } }
  enqueue(name, request) { $$enter(); try {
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
  } finally { $$guard.depth--; } }
  put(name, item, options = {}) { $$enter(); try {
    const { delayMs = 0, ...kept } = options;
    checkItemOptions(kept);
    checkDeliverable(item);
    if (this.context.session !== void 0) checkRoom(this.queues, name);
    this.add(name, this.findOrCreateQueue(name), {
      body: item,
      delayMs,
      ...Object.keys(kept).length > 0 && { options: kept }
    });
  } finally { $$guard.depth--; } }
  repeat(name, key, body, everyMs) { $$enter(); try {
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
  } finally { $$guard.depth--; } }
  stopRepeating(name, key) { $$enter(); try {
    const queue = this.findOrCreateQueue(name);
    const repetition = queue.repetitions.get(key);
    if (!repetition) return false;
    this.cancelTask(repetition.timer);
    queue.repetitions.delete(key);
    this.save(name, queue);
    return true;
  } finally { $$guard.depth--; } }
  remove(name, id) { $$enter(); try {
    const queue = this.findOrCreateQueue(name);
    const timer = queue.delayed.get(id);
    if (timer !== void 0) this.cancelTask(timer);
    if (!queue.delayed.delete(id) && !removeReady(queue, this.index, id)) return false;
    this.endItem(name, queue, { id, state: "removed" });
    return true;
  } finally { $$guard.depth--; } }
  drain(name, includeDelayed, throughId) { $$enter(); try {
    const lastId = throughId ?? this.lastItem;
    const ids = findDrainable(this.findOrCreateQueue(name), includeDelayed, lastId);
    let count = 0;
    for (const id of ids) { if ($$guard.signal[0] !== 0) $$guard.stop(); if (this.remove(name, id)) count += 1; }
    return { count, throughId: ids.length === MAX_BATCH ? lastId : void 0 };
  } finally { $$guard.depth--; } }
  promote(name, id) { $$enter(); try {
    const queue = this.findOrCreateQueue(name);
    const timer = queue.delayed.get(id);
    if (timer === void 0) return false;
    this.cancelTask(timer);
    queue.delayed.delete(id);
    this.makeReady(name, queue, id);
    return true;
  } finally { $$guard.depth--; } }
  list(name, after, state, limit) { $$enter(); try {
    const count = getPageLimit({ limit: limit ?? MAX_BATCH });
    return takePage(this.findPending(name, after, state), ({ body, error = "" }) => { $$enter(); try { return [body, error]; } finally { $$guard.depth--; } }, count);
  } finally { $$guard.depth--; } }
  receive(name, request) { $$enter(); try {
    const { shouldWait, max, requestId, visibilityMs, waiter } = request;
    if (!Number.isSafeInteger(max) || max < 1 || max > MAX_BATCH) {
      throw new DecoraftError7("InvalidArgument", \`max must be an integer from 1 to \${MAX_BATCH}, got \${max}\`);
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
        \`queue \${name} has \${MAX_RECEIVERS} waiting receivers already; retry later\`
      );
    }
    queue.receivers.set(getClaimKey(waiter, requestId), receiver);
    this.save(name, queue);
    known.requests.set(requestId, name);
    return { kind: "waiting" };
  } finally { $$guard.depth--; } }
  withdraw(name, waiter, requestId) { $$enter(); try {
    const known = findWaiter(this.waiters, waiter, this.context.session);
    const queue = this.queues.get(name);
    if (!known || !queue) return;
    known.requests.delete(requestId);
    queue.receivers.delete(getClaimKey(waiter, requestId));
    for (const receipt of this.receipts.get(waiter)?.keys() ?? []) { if ($$guard.signal[0] !== 0) $$guard.stop();
      if (queue.inFlight.get(receipt)?.requestId !== requestId) continue;
      const item = this.endDelivery(queue, receipt);
      updateItem(queue, item.id, { attempts: item.attempts - 1 });
      this.makeReady(name, queue, item.id);
    }
    this.save(name, queue);
  } finally { $$guard.depth--; } }
  acknowledge(name, receipt, completion) { $$enter(); try {
    const { forward = [], result } = completion ?? {};
    const queue = this.findOrCreateQueue(name);
    getDelivery(queue, receipt);
    checkSmall("result", result);
    for (const { item: item2 } of forward) { if ($$guard.signal[0] !== 0) $$guard.stop(); checkDeliverable(item2); }
    for (const next of forward) { if ($$guard.signal[0] !== 0) $$guard.stop(); if (next.queue !== name) checkRoom(this.queues, next.queue); }
    const item = this.endDelivery(queue, receipt);
    if (item.options?.keepResult) keepResult(queue, item.id, result);
    this.countItem(name, "completed");
    this.endItem(name, queue, { id: item.id, state: "completed", result });
    for (const { item: body, queue: to } of forward)
      { if ($$guard.signal[0] !== 0) $$guard.stop(); this.add(to, this.findOrCreateQueue(to), { body, delayMs: 0 }); }
  } finally { $$guard.depth--; } }
  setProgress(name, receipt, progress) { $$enter(); try {
    checkSmall("progress", progress);
    const queue = this.findOrCreateQueue(name);
    const { item: id } = getDelivery(queue, receipt);
    updateItem(queue, id, { progress });
    this.onChanged(name).notify({ id, state: "delivered", progress });
  } finally { $$guard.depth--; } }
  extend(name, receipt, visibilityMs) { $$enter(); try {
    checkDuration("visibilityMs", visibilityMs);
    const queue = this.findOrCreateQueue(name);
    const delivery = getDelivery(queue, receipt);
    const timer = this.addTask(visibilityMs, { kind: "expire", queue: name, receipt });
    this.cancelTask(delivery.timer);
    queue.inFlight.set(receipt, { ...delivery, timer });
  } finally { $$guard.depth--; } }
  reject(name, receipt, delayMs, reason) { $$enter(); try {
    checkDuration("delayMs", delayMs);
    const queue = this.findOrCreateQueue(name);
    const { item: id } = getDelivery(queue, receipt);
    const isDelayed = delayMs !== 0 && !isDead(name, queue, id);
    if (isDelayed) queue.delayed.set(id, this.addTask(delayMs, { kind: "endDelay", queue: name, id }));
    const item = this.endDelivery(queue, receipt);
    if (!isDelayed) return this.redeliver(name, queue, item, reason ?? "rejected");
    this.recordError(queue, id, reason ?? "rejected");
    this.dispatch(name, queue);
  } finally { $$guard.depth--; } }
  fail(name, receipt, reason) { $$enter(); try {
    const queue = this.findOrCreateQueue(name);
    this.moveToDeadLetters(name, queue, this.endDelivery(queue, receipt), reason);
  } finally { $$guard.depth--; } }
  listFailed(name, after, limit) { $$enter(); try {
    const count = getPageLimit(limit === void 0 ? {} : { limit });
    return takePage(findFailed(this.queues, name, after ?? -1), ({ body, reason }) => { $$enter(); try { return [body, reason]; } finally { $$guard.depth--; } }, count);
  } finally { $$guard.depth--; } }
  retryFailed(name, ids) { $$enter(); try {
    const items = this.takeFailed(name, ids);
    const queue = this.findOrCreateQueue(name);
    for (const { body, deduplication, enqueuedAtMs, id, options } of items) { if ($$guard.signal[0] !== 0) $$guard.stop();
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
  } finally { $$guard.depth--; } }
  removeFailed(name, ids) { $$enter(); try {
    const items = this.takeFailed(name, ids);
    const queue = this.findOrCreateQueue(name);
    for (const item of items) { if ($$guard.signal[0] !== 0) $$guard.stop(); releaseDeduplicationId(queue, item, "removed"); }
    this.save(name, queue);
    return items.length;
  } finally { $$guard.depth--; } }
  retryFailedUntil(name, untilMs) { $$enter(); try {
    return this.retryFailed(name, this.findFailedUntil(name, untilMs));
  } finally { $$guard.depth--; } }
  removeFailedUntil(name, untilMs) { $$enter(); try {
    return this.removeFailed(name, this.findFailedUntil(name, untilMs));
  } finally { $$guard.depth--; } }
  getFailed(name, id) { $$enter(); try {
    const item = this.queues.get(getDeadName(this.queues, name))?.items.get(id);
    const position = this.index.positions.get(id);
    if (!item?.failure || item.from !== name || position === void 0) return void 0;
    return { id, body: item.body, position, ...item.failure };
  } finally { $$guard.depth--; } }
  unregister(waiter) { $$enter(); try {
    if (findWaiter(this.waiters, waiter, this.context.session)) this.releaseAll(waiter);
  } finally { $$guard.depth--; } }
  count(name) { $$enter(); try {
    return countItems(this.findOrCreateQueue(name));
  } finally { $$guard.depth--; } }
  getStatus(name, id) { $$enter(); try {
    return getStatus(this.queues, this.index, name, id);
  } finally { $$guard.depth--; } }
  getSettings(name) { $$enter(); try {
    return this.findOrCreateQueue(name).settings;
  } finally { $$guard.depth--; } }
  listQueues(options = {}) { $$enter(); try {
    const { activity, index, queues } = this;
    const others = new Set([...activity.keys(), ...index.failing].filter((name) => { $$enter(); try { return !queues.has(name); } finally { $$guard.depth--; } }));
    return listByName(
      {
        names: [...queues.keys(), ...others],
        includes: /* @__PURE__ */ ((name) => { $$enter(); try { return !this.isOnlyDeadLetters(name); } finally { $$guard.depth--; } }),
        summarize: /* @__PURE__ */ ((name) => { $$enter(); try { return this.summarize(name, LISTED_MINUTES); } finally { $$guard.depth--; } }),
        getTexts: /* @__PURE__ */ (({ name }) => { $$enter(); try { return name; } finally { $$guard.depth--; } })
      },
      options
    );
  } finally { $$guard.depth--; } }
  getSummary(name) { $$enter(); try {
    return this.summarize(name, Infinity);
  } finally { $$guard.depth--; } }
  /** Has no spread syntax, which would take most of the time of a listing. */
  summarize(name, minutes) { $$enter(); try {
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
  } finally { $$guard.depth--; } }
  isOnlyDeadLetters(name) { $$enter(); try {
    const { deadLetters, failed } = this.index.getFailedCounts(name);
    if (deadLetters === 0 || failed > 0) return false;
    const { inFlight, items, receivers } = this.findOrCreateQueue(name);
    return deadLetters === items.size && inFlight.size + receivers.size === 0;
  } finally { $$guard.depth--; } }
  findFailedUntil(name, untilMs) { $$enter(); try {
    const ids = [];
    for (const { failedAtMs, id } of findFailed(this.queues, name, -1)) { if ($$guard.signal[0] !== 0) $$guard.stop();
      if (failedAtMs <= untilMs && ids.push(id) === MAX_BATCH) break;
    }
    return ids;
  } finally { $$guard.depth--; } }
  *findPending(name, after, only) { $$enter(); const $$frame = { depth: 1 }; try {
    const queue = this.findOrCreateQueue(name);
    for (const id of this.index.getIds(name, after)) { if ($$guard.signal[0] !== 0) $$guard.stop();
      const state = getPendingState(queue, this.index, id);
      const item = (only ?? state) === state ? queue.items.get(id) : void 0;
      if (!item) continue;
      const { attempts, body, enqueuedAtMs, error } = item;
      const dueMs = this.tasks.get(queue.delayed.get(id) ?? 0)?.dueMs;
      $$resume($$frame, yield $$suspend($$frame, {
        id,
        body,
        state,
        attempts,
        enqueuedAtMs,
        ...dueMs !== void 0 && { dueMs },
        ...error !== void 0 && { error }
      }));
    }
  } finally { $$guard.depth -= $$frame.depth; } }
  checkDeadLetters(name, deadLetters) { $$enter(); try {
    if (deadLetters === void 0 || deadLetters === getDeadName(this.queues, name)) return;
    if (deadLetters === name)
      throw new DecoraftError7(
        "InvalidArgument",
        \`queue \${name} cannot be its own deadLetters; set maxAttempts to 0 instead\`
      );
    const { failed } = this.index.getFailedCounts(name);
    if (failed === 0) return;
    throw new DecoraftError7(
      "InvalidArgument",
      \`queue \${name} has \${failed} failed items; retry or remove them before you change deadLetters\`
    );
  } finally { $$guard.depth--; } }
  /** Removes dead letters of a queue, and returns them in the order of their failure. */
  takeFailed(name, ids) { $$enter(); try {
    if (ids.length > MAX_BATCH) {
      throw new DecoraftError7(
        "InvalidArgument",
        \`pass at most \${MAX_BATCH} IDs at a time, got \${ids.length}\`
      );
    }
    const deadName = getDeadName(this.queues, name);
    const dead = this.findOrCreateQueue(deadName);
    const getPosition = /* @__PURE__ */ (({ id }) => { $$enter(); try { return this.index.positions.get(id) ?? -1; } finally { $$guard.depth--; } });
    const items = [...new Set(ids)].flatMap((id) => { $$enter(); try { return dead.items.get(id) ?? []; } finally { $$guard.depth--; } }).filter((item) => { $$enter(); try { return item.from === name && getPosition(item) >= 0; } finally { $$guard.depth--; } }).toSorted((left, right) => { $$enter(); try { return getPosition(left) - getPosition(right); } finally { $$guard.depth--; } });
    for (const { id } of items) { if ($$guard.signal[0] !== 0) $$guard.stop();
      removeReady(dead, this.index, id);
      this.deleteItem(deadName, dead, id);
    }
    this.save(deadName, dead);
    return items;
  } finally { $$guard.depth--; } }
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
return Queues;`,
  sources: ['packages/collections/src/support/count-bytes.ts', 'packages/collections/src/support/checks.ts', 'packages/collections/src/support/listing.ts', 'packages/collections/src/support/wait-line.ts', 'packages/collections/src/support/copy-with.ts', 'packages/collections/src/queue/fifo.ts', 'packages/collections/src/support/data.ts', 'packages/collections/src/support/entry-ends.ts', 'packages/collections/src/queue/activity.ts', 'packages/collections/src/support/dashboard-support.ts', 'packages/collections/src/queue/queues.machine.ts'],
  lines: `
- - - - - - - - - - - - - - - - - - - - - - - - - - - - - - - - - - - - - - 7 9 10 11 12 15 16 17 18
19 20 21 22 23 24 25 26 27 28 29 15 - - 1:6 7 8 9 6 12 13 14 15 12 50 51 54+55@18+56@28+57@37+58@55 59
60 61 62 63 64 65 66 67 54 70 71 72 73 74 75 76 70 - - 2:36 37 38 39 40 41 43 44 45 46 47 48 49 50 51
52 53 36 56 57 58 56 - - 3:22 23 24 22 27 28 29 30 31 32 33 27 38 39 40 41 38 43 44 45 43 48 49 50 48
52 53 54 55 56 57 58 59 52 62 63 64 62 - - - - 4:5 6 7 5 - - 5:13 14 15 13 17 18 19 17 22 23 24 22 27
28 29 30 31 27 34 35 36 37 34 - - - 6:63 64 65 63 - - 7:4 10 10 10 10 11 13 14 15 17 18 19 21 22 23 23
26 27 28 29 30 31 31 34 35 36 37 38 40 41 - - 8:2 3 4 22+23@23+24@32+25@38+26@44+27@51 28 29 30 31 32
33 34 35 36 37 38 39 40 41 22 43 44 45 43 - - - - 9:3 4 5 6 7 10 11 12 13 10 16 17 18 16 21+22@24+23@30
24 25 26 27 28 29 30 21 - 10:49 51 63 63 63 63 63 65 65 68 69 71 74 75 76 84 85 86 87 88 89 90 91+92@8+93@29+94@110
95 96 97 98 99 100 107 108 109 110 111 112 113 114 115 116 117 118 119 120 121 129 130 131 132 133 134
135 136 137 138 139 142 143 144 145 146 147 148 149 150 151 152 153 156 157 158 159 160 161 162 163 164
167 168 169 170 171 172 173 174 180 181 182 183 184 185 186 189 190 191 192 193 194 195 196 197 204+205@7+206@13+207@20+208@27+209@34
210 211 212 220 221 222 223 224 225 226 227 228 229 230 231 232 233 234 235 236 237 238 239 240 241 242
243 249 250 251 252 253 254 255 256 257 258 259 260 261 262 270 271 272 273 274 275 276 277 278 279 280
281 282 283 289 290 291 292 293 294 295 303 304 305 306 307 308 309 310 317 318 319 320 321 322 323 324
325 326 327 332 333 334 335 343 344 345 346 354 355 356 357 358 359 360 361 362 363 364 365 366 367 368
369 370 373 374 375 376 377 378 379 382 383 384 387 388 389 392 393 394 395 396 397 400 401 402 405 406
407 410 411 412 415 416 417 426 427 428 429 430 431 432 433 434 435 436 437 438 441 442 443 443 446 447
448 449 450 451 452 453 454 455 456 457 458 459 460 461 462 463 464 465 467 468 469 470 471 472 474 475
476 477 478 479 480 482 483 484 485 486 487 488 489 490 491 492 493 494 495 496 497 498 499 500 502 503
504 505 506 507 508 509 510 511 512 513 514 515 515 518 519 520 521 522 523 524 525 526 527 528+529@35+530@137+531@260
532 533 534 535 536 537 538 539 74 74 74+63@3+74@9 84 84 84+63@3+84@9 107 107 107+63@3+107@9 129 129
129+63@3+129@9 142 142 142+63@3+142@9 156 156 156+63@3+156@9 167 167 167+63@3+167@9 180 180 180+63@3+180@9
189 189 189+63@3+189@9 204 204 204+63@3+204@9 220 220 220+63@3+220@9 249 249 249+63@3+249@9 270 270 270+63@3+270@9
289 289 289+63@3+289@9 303 303 303+63@3+303@9 317 317 317+63@3+317@9 332 332 332+63@3+332@9 343 343 343+63@3+343@9
354 354 354+63@3+354@9 373 373 373+63@3+373@9 382 382 382+63@3+382@9 387 387 387+63@3+387@9 392 392 392+63@3+392@9
400 400 400+63@3+400@9 405 405 405+63@3+405@9 410 410 410+63@3+410@9 415 415 415+63@3+415@9 426 426 426+63@3+426@9
441 441 441+63@3+441@9 -`,
};

return $$define($$run($$script), `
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
    id: '819a2b39b810',
    release: 3,
    fingerprint: {
      'command acknowledge': 'b9db5fc2586e',
      'command configure': '8e54f4600509',
      'command drain': '0babe9c07b2c',
      'command enqueue': '24e7c17ebbe3',
      'command extend': 'b680748d4bb8',
      'command fail': 'd2b9ffabf5af',
      'command promote': '4f378749a289',
      'command put': 'f7548d8e34a4',
      'command receive': '9bcf9dca3b95',
      'command register': '9abcf0342130',
      'command reject': 'd32a0fcc54ba',
      'command remove': '0292c3f2356b',
      'command removeFailed': '2fccc92c7da5',
      'command removeFailedUntil': '29fb21c87f22',
      'command repeat': 'bb99db212704',
      'command retryFailed': '3a9c9acf27be',
      'command retryFailedUntil': '6e33a1f02b98',
      'command runDueTasks': '777cd5bd5ad8',
      'command setProgress': '9ac2e316bf8b',
      'command stopRepeating': '3734a2f19212',
      'command unregister': '0a8de1d533d4',
      'command withdraw': '27234a40839e',
      'field activity': '8dd1c3c9f35b',
      'field lastItem': '731e8a229f21',
      'field lastReceipt': '731e8a229f21',
      'field lastTask': '731e8a229f21',
      'field queues': '8dd1c3c9f35b',
      'field receipts': '8dd1c3c9f35b',
      'field taskTimer': '4f23d948787b',
      'field tasks': '8dd1c3c9f35b',
      'field waiters': '401f1a4ea17b',
      hooks: '939e2716dce6',
      bundle: 'c6d1c4470020',
    },
  },
});
}
