// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 730a73114086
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
//|         "id": "016b98e4bf59",
//|         "release": 3,
//|         "fingerprint": {
//|           "command acquire": "1794798847ca",
//|           "command register": "9abcf0342130",
//|           "command release": "eb13c1911d52",
//|           "command unregister": "c0f955e08e5c",
//|           "field lastToken": "731e8a229f21",
//|           "field lines": "8dd1c3c9f35b",
//|           "field requests": "8dd1c3c9f35b",
//|           "field waiters": "401f1a4ea17b",
//|           "hooks": "3efd9deab95d",
//|           "bundle": "470c90b2846d"
//|         },
//|         "queries": "d92a12766a3c",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

// Inputs: e9f7e8be3488
// prettier-ignore
import $$shared0 from '../_modules/wait-line-ts-5e8f196ec95a.release.js';
// prettier-ignore
import $$shared1 from '../_modules/locks-dashboard-ts-a610cc27e1ad.release.js';
// prettier-ignore
import { callGuard as $$guard } from 'decoraft/generated/server';
// prettier-ignore
import { defineOperations as $$define, runScript as $$run, type Release as $$Release } from 'decoraft/generated/server';
// prettier-ignore
import { cmd, DecoraftError as DecoraftError3, event, qry, StateMachine, sub } from 'decoraft';
// prettier-ignore
import { canonicalKey, DecoraftError } from 'decoraft';
// prettier-ignore
import { DecoraftError as DecoraftError2 } from 'decoraft';
// prettier-ignore
import {
  createDashboard
} from 'decoraft';
// prettier-ignore
let $$class;
// prettier-ignore
const $$release: $$Release = { id: '016b98e4bf59', load: () => ($$class ??= $$load()) };
// prettier-ignore
export default $$release;

// prettier-ignore
function $$load() {
const $$script = {
  release: 3,
  variables: { $$guard, cmd, DecoraftError3, event, qry, StateMachine, sub, canonicalKey, DecoraftError, DecoraftError2, createDashboard },
  realm: { version: 1 },
  shared: [[97, $$shared0, 0, 59], [97, $$shared1, 0, 87]],
  code: `\
const $$NO_STACK = "Maximum call stack size exceeded";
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

// locks.machine.ts
var MAX_NAMES = 100;
var Locks = class extends StateMachine {
  static {
    __name(this, "Locks");
  }
  /** Every command checks its conditions before its first change. */
  static $withoutRollback = true;
  static $commandsThatClaim = ["register", "acquire"];
  static commandsThatAddData = [];
  static dashboard = locksDashboard;
  waiters = $$nest(() => (createWaiters()));
  /** Granted and waiting requests, by claim key. */
  requests = /* @__PURE__ */ $$nest(() => (new Map()));
  /** Claim keys by name, in order of arrival. Contains no empty lines. */
  lines = /* @__PURE__ */ $$nest(() => (new Map()));
  lastToken = 0;
  onGranted = $$nest(() => (event()));
  register() { $$enter(); try {
    return addWaiter(this.waiters, this.context.session);
  } finally { $$guard.depth--; } }
  acquire(names, waiter, requestId, shouldWait) { $$enter(); try {
    const [firstName] = names;
    if (firstName === void 0 || names.length > MAX_NAMES) {
      throw new DecoraftError3("InvalidArgument", \`a lock needs 1 to \${MAX_NAMES} names, got \${names.length}\`);
    }
    const known = findWaiter(this.waiters, waiter, this.context.session);
    if (!known) return { kind: "unknown-waiter" };
    const isFree = names.every((name) => { $$enter(); try { return !this.lines.has(name); } finally { $$guard.depth--; } });
    if (!isFree && !shouldWait) return { kind: "busy" };
    const claimant = { waiter: known, waiters: this.waiters };
    for (const name of names) { if ($$guard.signal[0] !== 0) $$guard.stop(); checkClaim(claimant, requestId, name, (this.lines.get(name)?.size ?? 1) - 1); }
    const key = getClaimKey(waiter, requestId);
    const request = { waiter, requestId, session: known.session, names, holder: void 0 };
    known.requests.set(requestId, firstName);
    this.requests.set(key, request);
    for (const name of names) { if ($$guard.signal[0] !== 0) $$guard.stop(); this.lines.set(name, (this.lines.get(name) ?? /* @__PURE__ */ new Set()).add(key)); }
    return isFree ? { kind: "granted", token: this.grant(request) } : { kind: "waiting" };
  } finally { $$guard.depth--; } }
  release(waiter, requestId) { $$enter(); try {
    if (!findWaiter(this.waiters, waiter, this.context.session)) return false;
    const names = this.removeRequest(waiter, requestId);
    this.grantNext(names);
    return names.length > 0;
  } finally { $$guard.depth--; } }
  unregister(waiter) { $$enter(); try {
    if (findWaiter(this.waiters, waiter, this.context.session)) this.grantNext(this.removeWaiters([waiter]));
  } finally { $$guard.depth--; } }
  holderOf(names) { $$enter(); try {
    return names.map((name) => { $$enter(); try { return this.findFirst(name)?.holder; } finally { $$guard.depth--; } }).find((holder) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return holder !== void 0; });
  } finally { $$guard.depth--; } }
  waitingFor(names) { $$enter(); try {
    const keys = new Set([...new Set(names)].flatMap((name) => { $$enter(); try { return Array.from(this.lines.get(name) ?? []); } finally { $$guard.depth--; } }));
    return [...keys].filter((key) => { $$enter(); try { return !this.requests.get(key)?.holder; } finally { $$guard.depth--; } }).length;
  } finally { $$guard.depth--; } }
  countRequests() { $$enter(); try {
    let granted = 0;
    for (const { holder } of this.requests.values()) { if ($$guard.signal[0] !== 0) $$guard.stop(); if (holder) granted += 1; }
    return { granted, waiting: this.requests.size - granted };
  } finally { $$guard.depth--; } }
  listLocks(hasWaiting, options = {}) { $$enter(); try {
    const awaited = /* @__PURE__ */ new Set();
    for (const request of this.requests.values()) { if ($$guard.signal[0] !== 0) $$guard.stop();
      if (!request.holder) for (const name of request.names) { if ($$guard.signal[0] !== 0) $$guard.stop(); awaited.add(name); }
    }
    return listByName(
      {
        names: this.lines.keys(),
        includes: /* @__PURE__ */ ((name) => { $$enter(); try { return awaited.has(name) === hasWaiting; } finally { $$guard.depth--; } }),
        summarize: /* @__PURE__ */ ((name) => { $$enter(); try { return this.getLock(name); } finally { $$guard.depth--; } }),
        getTexts: /* @__PURE__ */ (({ name }) => { $$enter(); try { return name; } finally { $$guard.depth--; } })
      },
      options
    );
  } finally { $$guard.depth--; } }
  getLock(name) { $$enter(); try {
    const holder = this.findFirst(name)?.holder;
    return { name, holder, waiting: (this.lines.get(name)?.size ?? 0) - (holder ? 1 : 0) };
  } finally { $$guard.depth--; } }
  listWaiting(name, skip, limit) { $$enter(); try {
    const waiting = [...this.lines.get(name) ?? []].flatMap((key) => { $$enter(); try { return this.requests.get(key) ?? []; } finally { $$guard.depth--; } }).filter(({ holder }) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return !holder; }).slice(skip, skip + getPageLimit({ limit })).map(({ names, session }) => { $$enter(); try { return ({ session, names: names.slice(0, 10) }); } finally { $$guard.depth--; } });
    return takePage(waiting, ({ names }) => { $$enter(); try { return names; } finally { $$guard.depth--; } });
  } finally { $$guard.depth--; } }
  sessionEnded(session, limit) { $$enter(); try {
    this.grantNext(this.removeWaiters(getWaitersOfSession(this.waiters, session), limit));
    return getSessionEndedResult(this.waiters, session);
  } finally { $$guard.depth--; } }
  findFirst(name) { $$enter(); try {
    const [key] = this.lines.get(name) ?? [];
    return key === void 0 ? void 0 : this.requests.get(key);
  } finally { $$guard.depth--; } }
  /** Returns the fencing token. */
  grant(request) { $$enter(); try {
    this.lastToken = Math.max(this.lastToken + 1, this.context.index);
    request.holder = { token: this.lastToken, session: request.session, sinceMs: this.context.time };
    return this.lastToken;
  } finally { $$guard.depth--; } }
  grantNext(names) { $$enter(); try {
    for (const name of names) { if ($$guard.signal[0] !== 0) $$guard.stop();
      const next = this.findFirst(name);
      if (!next || next.holder || next.names.some((other) => { $$enter(); try { return this.findFirst(other) !== next; } finally { $$guard.depth--; } })) continue;
      this.onGranted(next.waiter).notify({ requestId: next.requestId, token: this.grant(next) });
    }
  } finally { $$guard.depth--; } }
  /** Returns the names of the request; none if it is unknown. */
  removeRequest(waiter, requestId) { $$enter(); try {
    const key = getClaimKey(waiter, requestId);
    const names = this.requests.get(key)?.names ?? [];
    this.requests.delete(key);
    this.waiters.byId.get(waiter)?.requests.delete(requestId);
    for (const name of names) { if ($$guard.signal[0] !== 0) $$guard.stop();
      const line = this.lines.get(name);
      line?.delete(key);
      if (line?.size === 0) this.lines.delete(name);
    }
    return names;
  } finally { $$guard.depth--; } }
  /**
   * Returns the names of the removed requests. Stops at \`limit\` names; waiters with requests left stay
   * registered.
   */
  removeWaiters(waiters, limit = Infinity) { $$enter(); try {
    const names = [];
    for (const waiter of waiters) { if ($$guard.signal[0] !== 0) $$guard.stop();
      for (const requestId of this.waiters.byId.get(waiter)?.requests.keys() ?? []) { if ($$guard.signal[0] !== 0) $$guard.stop();
        if (names.length >= limit) return names;
        names.push(...$$spread([...this.removeRequest(waiter, requestId)]));
      }
      removeWaiter(this.waiters, waiter);
    }
    return names;
  } finally { $$guard.depth--; } }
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
  qry({ roles: ["decoraft:admin"] })
], Locks.prototype, "countRequests", 1);
__decorateClass([
  qry({ roles: ["decoraft:admin"] })
], Locks.prototype, "listLocks", 1);
__decorateClass([
  qry({ roles: ["decoraft:admin"] })
], Locks.prototype, "getLock", 1);
__decorateClass([
  qry({ roles: ["decoraft:admin"] })
], Locks.prototype, "listWaiting", 1);
return Locks;`,
  sources: ['packages/collections/src/support/count-bytes.ts', 'packages/collections/src/support/checks.ts', 'packages/collections/src/support/listing.ts', 'packages/collections/src/locks/locks.machine.ts'],
  lines: `
- - - - - - - - - - - - - - - - - - - - - - - - - - - - 7 9 10 11 12 15 16 17 18 19 20 21 22 23 24 25
26 27 28 29 15 - - 1:50 51 54+55@18+56@28+57@37+58@55 59 60 61 62 63 64 65 66 67 54 70 71 72 73 74 75
76 70 - - 2:36 37 38 39 40 41 43 44 45 46 47 48 49 50 51 52 53 36 56 57 58 56 - - 3:17 82 82 82 82 82
84 85 86 88 90 90 92 92 94 95 98 101 102 103 114+115@10+116@17+117@25+118@36+119@48 120 121 122 123 124
125 126 127 128 129 131 132 133 134 135 136 137 140 141 142 143 144 145 148 149 150 153 154 155 158 159
160 161 164+167@18 168 169 170 171 179+180@12+181@24+182@38 183 184 185 186 187 188 189 190 191 192 193
194 195 196 199 200 201 202 209+210@14+211@20+212@26+213@33 214+215@51+216@158+217@247+218@291 219 220
222 223 224 225 227 228 229 230 230 233 235 236 237 238 240 241 242 243 244 245 246 246 249 250 251 252
253 254 255 256 257 258 259 260 260 260 260 260 266 267 268 269 270 271 272 273 274 275 276 277 98 98
98+82@3+98@8 101 101 101+82@3+101@8 114 114 114+82@3+114@8 140 140 140+82@3+140@8 148 148 148+82@3+148@8
153 153 153+82@3+153@8 158 158 158+82@3+158@8 164 164 164+82@3+164@8 179 179 179+82@3+179@8 199 199 199+82@3+199@8
209 209 209+82@3+209@8 -`,
};

return $$define($$run($$script), `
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
    id: '016b98e4bf59',
    release: 3,
    fingerprint: {
      'command acquire': '1794798847ca',
      'command register': '9abcf0342130',
      'command release': 'eb13c1911d52',
      'command unregister': 'c0f955e08e5c',
      'field lastToken': '731e8a229f21',
      'field lines': '8dd1c3c9f35b',
      'field requests': '8dd1c3c9f35b',
      'field waiters': '401f1a4ea17b',
      hooks: '3efd9deab95d',
      bundle: '470c90b2846d',
    },
  },
});
}
