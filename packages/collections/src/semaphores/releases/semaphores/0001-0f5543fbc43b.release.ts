// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 44610e964558
// @ts-nocheck
/* eslint-disable */
//| {
//|   "format": 2,
//|   "note": "Written by `decoraft generate`. Commit it: `decoraft check` compares it with the released version.",
//|   "classes": [
//|     {
//|       "machine": "Semaphores",
//|       "source": "packages/collections/src/semaphores/semaphores.machine.ts",
//|       "version": 1,
//|       "operations": [
//|         { "id": 2913449294, "kind": "sub", "signature": "onGranted(waiter: number): PermitGrant" },
//|         { "id": 375869677, "kind": "cmd", "signature": "register(): number" },
//|         { "id": 3356769945, "kind": "cmd", "signature": "acquire(name: string, request: PermitRequest): PermitResponse" },
//|         { "id": 2469642049, "kind": "cmd", "signature": "release(waiter: number, requestId: number): boolean" },
//|         { "id": 3355790297, "kind": "cmd", "signature": "unregister(waiter: number): void" },
//|         { "id": 645999941, "kind": "cmd", "signature": "setPermits(name: string, permits: number): void" },
//|         { "id": 2046884063, "kind": "cmd", "signature": "remove(name: string): boolean" },
//|         { "id": 2806383508, "kind": "qry", "signature": "inspect(name: string): SemaphoreState | undefined" }
//|       ],
//|       "state": {
//|         "queues": "PermitQueues"
//|       },
//|       "types": {
//|         "PermitClaim": "{ waiter: number; requestId: number; permits: number; value?: string }",
//|         "PermitGrant": "{ requestId: number; token: number }",
//|         "PermitHolder": "{ waiter: number; requestId: number; permits: number; value?: string; token: number; sinceMs: number }",
//|         "PermitQueue": "{ permits: number; used: number; holders: Map<string, PermitHolder>; waiting: Map<string, PermitClaim> }",
//|         "PermitQueues": "{ lastToken: number; waiters: Waiters; byName: Map<string, PermitQueue> }",
//|         "PermitRequest": "{ waiter: number; requestId: number; permits: number; shouldWait: boolean; initialPermits: number }",
//|         "PermitResponse": "{ kind: 'granted'; token: number } | { kind: 'waiting' } | { kind: 'busy' } | { kind: 'unknown-waiter' }",
//|         "SemaphoreState": "{ permits: number; used: number; waiting: number }",
//|         "Waiter": "{ session: number; requests: Map<number, string> }",
//|         "Waiters": "{ lastId: number; byId: Map<number, Waiter>; bySession: Map<number, Set<number>> }"
//|       },
//|       "code": {
//|         "id": "0f5543fbc43b",
//|         "release": 1,
//|         "fingerprint": {
//|           "command acquire": "032e7ed35047",
//|           "command register": "6b61d644a126",
//|           "command release": "7aee0d86fc9f",
//|           "command remove": "59423e9960fa",
//|           "command setPermits": "4a686c2f24ff",
//|           "command unregister": "988d38b3aaf2",
//|           "field queues": "07aa0ebac1e7",
//|           "hooks": "78dcdece6877"
//|         },
//|         "queries": "8ccddc377381",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

import { defineOperations as $$define, type Release as $$Release } from 'decoraft';
import { cmd, DecoraftError as DecoraftError3, event, qry, StateMachine, sub } from 'decoraft';
import { canonicalKey, DecoraftError } from 'decoraft';
import { DecoraftError as DecoraftError2 } from 'decoraft';

let $$class;
const $$release: $$Release = { id: '0f5543fbc43b', load: () => ($$class ??= $$load()) };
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

// semaphores.machine.ts

// ../support/checks.ts
function checkInteger(name, value, min = 0) {
  if (Number.isSafeInteger(value) && value >= min) return;
  throw new DecoraftError("InvalidArgument", `${name} must be an integer of at least ${min}, got ${value}`);
}
__name(checkInteger, "checkInteger");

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
function createPermitQueues() {
  return { lastToken: 0, waiters: createWaiters(), byName: /* @__PURE__ */ new Map() };
}
__name(createPermitQueues, "createPermitQueues");
function getPermitQueue({ byName }, name, permits) {
  return byName.get(name) ?? { permits, used: 0, holders: /* @__PURE__ */ new Map(), waiting: /* @__PURE__ */ new Map() };
}
__name(getPermitQueue, "getPermitQueue");
function findHolder(queue, { requestId, waiter }) {
  return queue.holders.get(getClaimKey(waiter, requestId));
}
__name(findHolder, "findHolder");
function isFree(queue, permits) {
  return queue.waiting.size === 0 && queue.used + permits <= queue.permits;
}
__name(isFree, "isFree");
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
function addClaim({ byName, waiters }, name, queue, waiter, claim) {
  checkClaim({ waiter, waiters }, claim.requestId, name, queue.waiting.size);
  byName.set(name, queue);
  queue.waiting.set(getClaimKey(claim.waiter, claim.requestId), claim);
  waiter.requests.set(claim.requestId, name);
}
__name(addClaim, "addClaim");
function grantPermits(queues, queue, { index, time }) {
  const granted = [];
  for (const [key, claim] of queue.waiting) {
    if (queue.used + claim.permits > queue.permits) break;
    queues.lastToken = Math.max(queues.lastToken + 1, index);
    const holder = { ...claim, token: queues.lastToken, sinceMs: time };
    queue.waiting.delete(key);
    queue.holders.set(key, holder);
    queue.used += claim.permits;
    granted.push(holder);
  }
  return granted;
}
__name(grantPermits, "grantPermits");
function removeClaim(queues, waiter, requestId) {
  const requests = queues.waiters.byId.get(waiter)?.requests;
  const name = requests?.get(requestId);
  const queue = name === void 0 ? void 0 : queues.byName.get(name);
  if (!requests || name === void 0 || !queue) return void 0;
  requests.delete(requestId);
  const key = getClaimKey(waiter, requestId);
  queue.waiting.delete(key);
  queue.used -= queue.holders.get(key)?.permits ?? 0;
  queue.holders.delete(key);
  return name;
}
__name(removeClaim, "removeClaim");
function removeClaims(queues, waiters, limit = Infinity) {
  const names = /* @__PURE__ */ new Set();
  let count = 0;
  for (const id of waiters) {
    for (const requestId of queues.waiters.byId.get(id)?.requests.keys() ?? []) {
      if (count >= limit) return names;
      count += 1;
      const name = removeClaim(queues, id, requestId);
      if (name !== void 0) names.add(name);
    }
    removeWaiter(queues.waiters, id);
  }
  return names;
}
__name(removeClaims, "removeClaims");
function isUnusedQueue({ holders, waiting }) {
  return holders.size === 0 && waiting.size === 0;
}
__name(isUnusedQueue, "isUnusedQueue");

// semaphores.machine.ts
var Semaphores = class extends StateMachine {
  static {
    __name(this, "Semaphores");
  }
  /** Every command checks its conditions before its first change. */
  static transactional = false;
  static commandsThatAddData = [];
  queues = createPermitQueues();
  onGranted = event();
  register() {
    return addWaiter(this.queues.waiters, this.context.session);
  }
  acquire(name, request) {
    const { context, queues } = this;
    const { initialPermits, shouldWait, permits, requestId, waiter } = request;
    checkInteger("permits", permits, 1);
    checkInteger("initialPermits", initialPermits, 1);
    const known = findWaiter(queues.waiters, waiter, context.session);
    if (!known) return { kind: "unknown-waiter" };
    const queue = getPermitQueue(queues, name, initialPermits);
    if (permits > queue.permits) {
      const message = `semaphore ${name} has ${queue.permits} permits, cannot grant ${permits}`;
      throw new DecoraftError3("InvalidArgument", message);
    }
    if (!shouldWait && !isFree(queue, permits)) return { kind: "busy" };
    const claim = { waiter, requestId, permits };
    addClaim(queues, name, queue, known, claim);
    grantPermits(queues, queue, context);
    const holder = findHolder(queue, claim);
    return holder ? { kind: "granted", token: holder.token } : { kind: "waiting" };
  }
  release(waiter, requestId) {
    if (!findWaiter(this.queues.waiters, waiter, this.context.session)) return false;
    const name = removeClaim(this.queues, waiter, requestId);
    if (name === void 0) return false;
    this.grantNext(name);
    return true;
  }
  unregister(waiter) {
    if (findWaiter(this.queues.waiters, waiter, this.context.session)) this.releaseAll([waiter]);
  }
  setPermits(name, permits) {
    checkInteger("permits", permits);
    const queue = getPermitQueue(this.queues, name, permits);
    queue.permits = permits;
    this.queues.byName.set(name, queue);
    this.grantNext(name);
  }
  remove(name) {
    const queue = this.queues.byName.get(name);
    if (queue && !isUnusedQueue(queue)) return false;
    this.queues.byName.delete(name);
    return true;
  }
  inspect(name) {
    const queue = this.queues.byName.get(name);
    return queue && { permits: queue.permits, used: queue.used, waiting: queue.waiting.size };
  }
  sessionEnded(session, limit) {
    const { waiters } = this.queues;
    this.releaseAll(getWaitersOfSession(waiters, session), limit);
    return getSessionEndedResult(waiters, session);
  }
  releaseAll(waiters, limit) {
    for (const name of removeClaims(this.queues, waiters, limit)) this.grantNext(name);
  }
  grantNext(name) {
    const queue = this.queues.byName.get(name);
    if (!queue) return;
    for (const { requestId, token, waiter } of grantPermits(this.queues, queue, this.context)) {
      this.onGranted(waiter).notify({ requestId, token });
    }
  }
};
__decorateClass([
  sub
], Semaphores.prototype, "onGranted", 2);
__decorateClass([
  cmd
], Semaphores.prototype, "register", 1);
__decorateClass([
  cmd
], Semaphores.prototype, "acquire", 1);
__decorateClass([
  cmd
], Semaphores.prototype, "release", 1);
__decorateClass([
  cmd
], Semaphores.prototype, "unregister", 1);
__decorateClass([
  cmd
], Semaphores.prototype, "setPermits", 1);
__decorateClass([
  cmd
], Semaphores.prototype, "remove", 1);
__decorateClass([
  qry({ consistency: "linearizable" })
], Semaphores.prototype, "inspect", 1);

return $$define(Semaphores, `
machine Semaphores
sub onGranted(waiter: number): PermitGrant
cmd register(): number
cmd acquire(name: string, request: PermitRequest): PermitResponse
cmd release(waiter: number, requestId: number): boolean
cmd unregister(waiter: number): void
cmd setPermits(name: string, permits: number): void
cmd remove(name: string): boolean
qry inspect(name: string): SemaphoreState | undefined
type PermitGrant = { requestId: number; token: number }
type PermitRequest = { waiter: number; requestId: number; permits: number; shouldWait: boolean;
  initialPermits: number }
type PermitResponse = { kind: "granted"; token: number } | { kind: "waiting" } | { kind: "busy" } |
  { kind: "unknown-waiter" }
type SemaphoreState = { permits: number; used: number; waiting: number }
`, {
  state: {
    fields: {
      queues: 'PermitQueues',
    },
    types: {
      PermitClaim: '{ waiter: number; requestId: number; permits: number; value?: string }',
      PermitHolder: '{ waiter: number; requestId: number; permits: number; value?: string; token: number; sinceMs: number }',
      PermitQueue: '{ permits: number; used: number; holders: Map<string, PermitHolder>; waiting: Map<string, PermitClaim> }',
      PermitQueues: '{ lastToken: number; waiters: Waiters; byName: Map<string, PermitQueue> }',
      Waiter: '{ session: number; requests: Map<number, string> }',
      Waiters: '{ lastId: number; byId: Map<number, Waiter>; bySession: Map<number, Set<number>> }',
    },
  },
  code: {
    id: '0f5543fbc43b',
    release: 1,
    fingerprint: {
      'command acquire': '032e7ed35047',
      'command register': '6b61d644a126',
      'command release': '7aee0d86fc9f',
      'command remove': '59423e9960fa',
      'command setPermits': '4a686c2f24ff',
      'command unregister': '988d38b3aaf2',
      'field queues': '07aa0ebac1e7',
      hooks: '78dcdece6877',
    },
  },
});
}
