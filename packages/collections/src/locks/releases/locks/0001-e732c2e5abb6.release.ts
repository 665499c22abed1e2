// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: fcfbaa0a2c1f
// @ts-nocheck
/* eslint-disable */
//| {
//|   "format": 2,
//|   "note": "Written by `decoraft generate`. Commit it: `decoraft check` compares it with the released version.",
//|   "classes": [
//|     {
//|       "machine": "Locks",
//|       "source": "packages/collections/src/locks/locks.machine.ts",
//|       "version": 1,
//|       "operations": [
//|         { "id": 2913449294, "kind": "sub", "signature": "onGranted(waiter: number): LockGrant" },
//|         { "id": 375869677, "kind": "cmd", "signature": "register(): number" },
//|         { "id": 3356769945, "kind": "cmd", "signature": "acquire(names: string[], waiter: number, requestId: number, shouldWait: boolean): LockResponse" },
//|         { "id": 2469642049, "kind": "cmd", "signature": "release(waiter: number, requestId: number): boolean" },
//|         { "id": 3355790297, "kind": "cmd", "signature": "unregister(waiter: number): void" },
//|         { "id": 837532416, "kind": "qry", "signature": "holderOf(names: string[]): LockHolder | undefined" },
//|         { "id": 615615717, "kind": "qry", "signature": "waitingFor(names: string[]): number" },
//|         { "id": 3935671036, "kind": "qry", "signature": "countRequests(): { granted: number; waiting: number }" },
//|         { "id": 349956948, "kind": "qry", "signature": "listLocks(hasWaiting: boolean, options?: ListOptions): `Listing<LockSummary>`" },
//|         { "id": 3917028147, "kind": "qry", "signature": "getLock(name: string): LockSummary" },
//|         { "id": 729929599, "kind": "qry", "signature": "listWaiting(name: string, skip: number, limit: number): LockWaiter[]" }
//|       ],
//|       "state": {
//|         "waiters": "Waiters",
//|         "requests": "Map<string, LockRequest>",
//|         "lines": "Map<string, Set<string>>",
//|         "lastToken": "number"
//|       },
//|       "types": {
//|         "ListOptions": "{ search?: string | undefined; after?: string | undefined; limit?: number }",
//|         "Listing<LockSummary>": "{ summaries: LockSummary[]; hasMore: boolean }",
//|         "LockGrant": "{ requestId: number; token: number }",
//|         "LockHolder": "{ token: number; session: number; sinceMs: number }",
//|         "LockRequest": "{ waiter: number; requestId: number; session: number; names: string[]; holder: LockHolder | undefined }",
//|         "LockResponse": "{ kind: 'granted'; token: number } | { kind: 'waiting' } | { kind: 'busy' } | { kind: 'unknown-waiter' }",
//|         "LockSummary": "{ name: string; holder: LockHolder | undefined; waiting: number }",
//|         "LockWaiter": "{ session: number; names: string[] }",
//|         "Waiter": "{ session: number; requests: Map<number, string> }",
//|         "Waiters": "{ lastId: number; byId: Map<number, Waiter>; bySession: Map<number, Set<number>> }"
//|       },
//|       "code": {
//|         "id": "e732c2e5abb6",
//|         "release": 1,
//|         "fingerprint": {
//|           "command acquire": "1794798847ca",
//|           "command register": "9abcf0342130",
//|           "command release": "eb13c1911d52",
//|           "command unregister": "c0f955e08e5c",
//|           "field lastToken": "731e8a229f21",
//|           "field lines": "8dd1c3c9f35b",
//|           "field requests": "8dd1c3c9f35b",
//|           "field waiters": "401f1a4ea17b",
//|           "hooks": "5c6f9a4419a2"
//|         },
//|         "queries": "7cc2ab3a9cd3",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

import { defineOperations as $$define, type Release as $$Release } from 'decoraft';
import { cmd, DecoraftError as DecoraftError3, event, qry, StateMachine, sub } from 'decoraft';
import { canonicalKey, DecoraftError } from 'decoraft';
import { DecoraftError as DecoraftError2 } from 'decoraft';
import {
  createDashboard
} from 'decoraft';

let $$class;
const $$release: $$Release = { id: 'e732c2e5abb6', load: () => ($$class ??= $$load()) };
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

// locks.machine.ts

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
var MAX_WAITING = 1e4;
var RESERVED_REQUESTS = 100;
function hasReserve({ waiter, waiters }) {
  let count = 0;
  for (const id of waiters.bySession.get(waiter.session) ?? [])
    count += waiters.byId.get(id)?.requests.size ?? 0;
  return count < RESERVED_REQUESTS;
}
__name(hasReserve, "hasReserve");
function checkClaim(claimant, requestId, name, waiting) {
  if (claimant.waiter.requests.has(requestId)) {
    const message = `requestId ${requestId} was used before; use a new one for each request`;
    throw new DecoraftError2("InvalidArgument", message);
  }
  if (waiting >= MAX_WAITING && !hasReserve(claimant)) {
    throw new DecoraftError2("Overloaded", `${MAX_WAITING} requests wait for ${name} already; retry later`);
  }
}
__name(checkClaim, "checkClaim");

// locks-dashboard.ts
var [AWAITED, OTHER] = ["w", "x"];
var locksDashboard = createDashboard({
  title: "Locks",
  description: "Locks that are held or awaited, those with waiters first.",
  metrics: {
    granted: { name: "decoraft_lock_holders", help: "Requests that hold their locks.", title: "Held" },
    waiting: { name: "decoraft_lock_waiters", help: "Requests that wait for a lock.", title: "Waiting" }
  },
  housekeeping: { register: true, unregister: true },
  async *survey(locks) {
    yield { name: "", values: await locks.countRequests() };
  },
  async page(locks, request) {
    const [name, rest] = request.path;
    if (name === void 0) return listLocks(locks, request);
    return rest === void 0 ? showLock(locks, name, request) : void 0;
  }
});
async function listLocks(locks, { after, limit, search }) {
  const rows = [];
  let hasMore = false;
  for (const part of after?.startsWith(OTHER) ? [OTHER] : [AWAITED, OTHER]) {
    if (hasMore) break;
    const start = after?.startsWith(part) ? after.slice(1) : void 0;
    const page = await locks.listLocks(part === AWAITED, { after: start, limit, search });
    rows.push(...page.summaries.map((lock) => toRow(lock, part)));
    ({ hasMore } = page);
  }
  return {
    table: {
      columns: {
        name: { title: "Lock" },
        holder: { title: "Holder", type: "session" },
        sinceMs: { title: "Acquired", type: "time" },
        token: { title: "Token", type: "count" },
        waiting: { title: "Waiting", type: "count", tone: "warn" }
      },
      rows,
      hasMore,
      isSearchable: true,
      empty: "No lock is held."
    }
  };
}
__name(listLocks, "listLocks");
function toRow({ holder, name, waiting }, part) {
  const values = { name, holder: holder?.session, sinceMs: holder?.sinceMs, token: holder?.token, waiting };
  return { key: `${part}${name}`, path: [name], values };
}
__name(toRow, "toRow");
async function showLock(locks, name, { after, limit }) {
  const skip = Number(after) || 0;
  const { holder, waiting } = await locks.getLock(name);
  const rows = (await locks.listWaiting(name, skip, limit)).map(({ names, session }, at) => {
    const place = skip + at + 1;
    const others = names.filter((other) => other !== name);
    return { key: String(place), values: { session, place, others: others.join(", ") || void 0 } };
  });
  return {
    facts: [
      {
        title: "State",
        type: "state",
        tones: { held: "good" },
        value: holder ? "held" : waiting > 0 ? "reserved" : "free"
      },
      { title: "Holder", type: "session", value: holder?.session },
      { title: "Acquired", type: "time", value: holder?.sinceMs },
      { title: "Fencing token", type: "count", value: holder?.token },
      { title: "Waiting", type: "count", value: waiting }
    ],
    table: {
      columns: {
        session: { title: "Waiter", type: "session" },
        others: { title: "Also waits for" },
        place: { title: "Place", type: "count" }
      },
      rows,
      hasMore: skip + rows.length < waiting,
      empty: "No client waits for this lock."
    }
  };
}
__name(showLock, "showLock");

// locks.machine.ts
var MAX_NAMES = 100;
var Locks = class extends StateMachine {
  static {
    __name(this, "Locks");
  }
  /** Every command checks its conditions before its first change. */
  static transactional = false;
  static commandsThatAddData = [];
  static dashboard = locksDashboard;
  waiters = createWaiters();
  /** Granted and waiting requests, by claim key. */
  requests = /* @__PURE__ */ new Map();
  /** Claim keys by name, in order of arrival. Contains no empty lines. */
  lines = /* @__PURE__ */ new Map();
  lastToken = 0;
  onGranted = event();
  register() {
    return addWaiter(this.waiters, this.context.session);
  }
  acquire(names, waiter, requestId, shouldWait) {
    const [firstName] = names;
    if (firstName === void 0 || names.length > MAX_NAMES) {
      throw new DecoraftError3("InvalidArgument", `a lock needs 1 to ${MAX_NAMES} names, got ${names.length}`);
    }
    const known = findWaiter(this.waiters, waiter, this.context.session);
    if (!known) return { kind: "unknown-waiter" };
    const isFree = names.every((name) => !this.lines.has(name));
    if (!isFree && !shouldWait) return { kind: "busy" };
    const claimant = { waiter: known, waiters: this.waiters };
    for (const name of names) checkClaim(claimant, requestId, name, (this.lines.get(name)?.size ?? 1) - 1);
    const key = getClaimKey(waiter, requestId);
    const request = { waiter, requestId, session: known.session, names, holder: void 0 };
    known.requests.set(requestId, firstName);
    this.requests.set(key, request);
    for (const name of names) this.lines.set(name, (this.lines.get(name) ?? /* @__PURE__ */ new Set()).add(key));
    return isFree ? { kind: "granted", token: this.grant(request) } : { kind: "waiting" };
  }
  release(waiter, requestId) {
    if (!findWaiter(this.waiters, waiter, this.context.session)) return false;
    const names = this.removeRequest(waiter, requestId);
    this.grantNext(names);
    return names.length > 0;
  }
  unregister(waiter) {
    if (findWaiter(this.waiters, waiter, this.context.session)) this.grantNext(this.removeWaiters([waiter]));
  }
  holderOf(names) {
    return names.map((name) => this.findFirst(name)?.holder).find((holder) => holder !== void 0);
  }
  waitingFor(names) {
    const keys = new Set([...new Set(names)].flatMap((name) => Array.from(this.lines.get(name) ?? [])));
    return [...keys].filter((key) => !this.requests.get(key)?.holder).length;
  }
  countRequests() {
    let granted = 0;
    for (const { holder } of this.requests.values()) if (holder) granted += 1;
    return { granted, waiting: this.requests.size - granted };
  }
  listLocks(hasWaiting, options = {}) {
    const awaited = /* @__PURE__ */ new Set();
    for (const request of this.requests.values()) {
      if (!request.holder) for (const name of request.names) awaited.add(name);
    }
    return listByName(
      {
        names: this.lines.keys(),
        includes: /* @__PURE__ */ __name((name) => awaited.has(name) === hasWaiting, "includes"),
        summarize: /* @__PURE__ */ __name((name) => this.getLock(name), "summarize"),
        getTexts: /* @__PURE__ */ __name(({ name }) => name, "getTexts")
      },
      options
    );
  }
  getLock(name) {
    const holder = this.findFirst(name)?.holder;
    return { name, holder, waiting: (this.lines.get(name)?.size ?? 0) - (holder ? 1 : 0) };
  }
  listWaiting(name, skip, limit) {
    const waiting = [...this.lines.get(name) ?? []].flatMap((key) => this.requests.get(key) ?? []).filter(({ holder }) => !holder).slice(skip, skip + getPageLimit({ limit })).map(({ names, session }) => ({ session, names: names.slice(0, 10) }));
    return takePage(waiting, ({ names }) => names);
  }
  sessionEnded(session, limit) {
    this.grantNext(this.removeWaiters(getWaitersOfSession(this.waiters, session), limit));
    return getSessionEndedResult(this.waiters, session);
  }
  findFirst(name) {
    const [key] = this.lines.get(name) ?? [];
    return key === void 0 ? void 0 : this.requests.get(key);
  }
  /** Returns the fencing token. */
  grant(request) {
    this.lastToken = Math.max(this.lastToken + 1, this.context.index);
    request.holder = { token: this.lastToken, session: request.session, sinceMs: this.context.time };
    return this.lastToken;
  }
  grantNext(names) {
    for (const name of names) {
      const next = this.findFirst(name);
      if (!next || next.holder || next.names.some((other) => this.findFirst(other) !== next)) continue;
      this.onGranted(next.waiter).notify({ requestId: next.requestId, token: this.grant(next) });
    }
  }
  /** Returns the names of the request; none if it is unknown. */
  removeRequest(waiter, requestId) {
    const key = getClaimKey(waiter, requestId);
    const names = this.requests.get(key)?.names ?? [];
    this.requests.delete(key);
    this.waiters.byId.get(waiter)?.requests.delete(requestId);
    for (const name of names) {
      const line = this.lines.get(name);
      line?.delete(key);
      if (line?.size === 0) this.lines.delete(name);
    }
    return names;
  }
  /**
   * Returns the names of the removed requests. Stops at `limit` names; waiters with requests left stay
   * registered.
   */
  removeWaiters(waiters, limit = Infinity) {
    const names = [];
    for (const waiter of waiters) {
      for (const requestId of this.waiters.byId.get(waiter)?.requests.keys() ?? []) {
        if (names.length >= limit) return names;
        names.push(...this.removeRequest(waiter, requestId));
      }
      removeWaiter(this.waiters, waiter);
    }
    return names;
  }
};
__decorateClass([
  sub
], Locks.prototype, "onGranted", 2);
__decorateClass([
  cmd
], Locks.prototype, "register", 1);
__decorateClass([
  cmd
], Locks.prototype, "acquire", 1);
__decorateClass([
  cmd
], Locks.prototype, "release", 1);
__decorateClass([
  cmd
], Locks.prototype, "unregister", 1);
__decorateClass([
  qry({ consistency: "linearizable" })
], Locks.prototype, "holderOf", 1);
__decorateClass([
  qry({ consistency: "linearizable" })
], Locks.prototype, "waitingFor", 1);
__decorateClass([
  qry({ roles: ["admin"] })
], Locks.prototype, "countRequests", 1);
__decorateClass([
  qry({ roles: ["admin"] })
], Locks.prototype, "listLocks", 1);
__decorateClass([
  qry({ roles: ["admin"] })
], Locks.prototype, "getLock", 1);
__decorateClass([
  qry({ roles: ["admin"] })
], Locks.prototype, "listWaiting", 1);

return $$define(Locks, `
machine Locks
sub onGranted(waiter: number): LockGrant
cmd register(): number
cmd acquire(names: string[], waiter: number, requestId: number, shouldWait: boolean): LockResponse
cmd release(waiter: number, requestId: number): boolean
cmd unregister(waiter: number): void
qry holderOf(names: string[]): LockHolder | undefined
qry waitingFor(names: string[]): number
qry countRequests(): { granted: number; waiting: number }
qry listLocks(hasWaiting: boolean, options?: ListOptions): Listing<LockSummary>
qry getLock(name: string): LockSummary
qry listWaiting(name: string, skip: number, limit: number): LockWaiter[]
type ListOptions = { search?: string | undefined; after?: string | undefined; limit?: number }
type Listing<LockSummary> = { summaries: LockSummary[]; hasMore: boolean }
type LockGrant = { requestId: number; token: number }
type LockHolder = { token: number; session: number; sinceMs: number }
type LockResponse = { kind: "granted"; token: number } | { kind: "waiting" } | { kind: "busy" } |
  { kind: "unknown-waiter" }
type LockSummary = { name: string; holder: LockHolder | undefined; waiting: number }
type LockWaiter = { session: number; names: string[] }
`, {
  state: {
    fields: {
      waiters: 'Waiters',
      requests: 'Map<string, LockRequest>',
      lines: 'Map<string, Set<string>>',
      lastToken: 'number',
    },
    types: {
      LockHolder: '{ token: number; session: number; sinceMs: number }',
      LockRequest: '{ waiter: number; requestId: number; session: number; names: string[]; holder: LockHolder | undefined }',
      Waiter: '{ session: number; requests: Map<number, string> }',
      Waiters: '{ lastId: number; byId: Map<number, Waiter>; bySession: Map<number, Set<number>> }',
    },
  },
  code: {
    id: 'e732c2e5abb6',
    release: 1,
    fingerprint: {
      'command acquire': '1794798847ca',
      'command register': '9abcf0342130',
      'command release': 'eb13c1911d52',
      'command unregister': 'c0f955e08e5c',
      'field lastToken': '731e8a229f21',
      'field lines': '8dd1c3c9f35b',
      'field requests': '8dd1c3c9f35b',
      'field waiters': '401f1a4ea17b',
      hooks: '5c6f9a4419a2',
    },
  },
});
}
