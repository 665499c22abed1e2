// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: ec1f40df0776
// @ts-nocheck
/* eslint-disable */
//| {
//|   "format": 2,
//|   "note": "Written by `decoraft generate`. Commit it: `decoraft check` compares it with the released version.",
//|   "classes": [
//|     {
//|       "machine": "Elections",
//|       "source": "packages/collections/src/elections/elections.machine.ts",
//|       "version": 1,
//|       "operations": [
//|         { "id": 1882669236, "kind": "sub", "signature": "onElected(waiter: number): Election" },
//|         { "id": 2217286837, "kind": "sub", "signature": "onLeaderChanged(name: string): LeaderChange" },
//|         { "id": 375869677, "kind": "cmd", "signature": "register(): number" },
//|         { "id": 3252744590, "kind": "cmd", "signature": "campaign(name: string, campaign: Campaign): CampaignResponse" },
//|         { "id": 726892983, "kind": "cmd", "signature": "resign(waiter: number, requestId: number): boolean" },
//|         { "id": 2483541040, "kind": "cmd", "signature": "proclaim(waiter: number, requestId: number, value: string): boolean" },
//|         { "id": 3355790297, "kind": "cmd", "signature": "unregister(waiter: number): void" },
//|         { "id": 4219299966, "kind": "qry", "signature": "leaderOf(name: string): Leader | undefined" },
//|         { "id": 3377188897, "kind": "qry", "signature": "candidatesOf(name: string): number" }
//|       ],
//|       "state": {
//|         "queues": "PermitQueues"
//|       },
//|       "types": {
//|         "Campaign": "{ waiter: number; requestId: number; value: string; shouldWait: boolean }",
//|         "CampaignResponse": "{ kind: 'elected'; term: number } | { kind: 'waiting' } | { kind: 'busy' } | { kind: 'unknown-waiter' }",
//|         "Election": "{ requestId: number; term: number }",
//|         "Leader": "{ term: number; value: string; session: number; sinceMs: number }",
//|         "LeaderChange": "{ kind: 'led'; leader: Leader } | { kind: 'vacant' }",
//|         "PermitClaim": "{ waiter: number; requestId: number; permits: number; value?: string }",
//|         "PermitHolder": "{ waiter: number; requestId: number; permits: number; value?: string; token: number; sinceMs: number }",
//|         "PermitQueue": "{ permits: number; used: number; holders: Map<string, PermitHolder>; waiting: Map<string, PermitClaim> }",
//|         "PermitQueues": "{ lastToken: number; waiters: Waiters; byName: Map<string, PermitQueue> }",
//|         "Waiter": "{ session: number; requests: Map<number, string> }",
//|         "Waiters": "{ lastId: number; byId: Map<number, Waiter>; bySession: Map<number, Set<number>> }"
//|       },
//|       "code": {
//|         "id": "1ee3c019d56d",
//|         "release": 1,
//|         "fingerprint": {
//|           "command campaign": "b651acd02bd4",
//|           "command proclaim": "963ea797fb4e",
//|           "command register": "6b61d644a126",
//|           "command resign": "a49215013f3f",
//|           "command unregister": "512db41c105d",
//|           "field queues": "07aa0ebac1e7",
//|           "hooks": "7ef183c605bb"
//|         },
//|         "queries": "b22ae3d70851",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

import { defineOperations as $$define, type Release as $$Release } from 'decoraft';
import { cmd, event, qry, StateMachine, sub } from 'decoraft';
import { DecoraftError } from 'decoraft';

let $$class;
const $$release: $$Release = { id: '1ee3c019d56d', load: () => ($$class ??= $$load()) };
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

// elections.machine.ts

// ../support/wait-line.ts
function createWaiters() {
  return { lastId: 0, byId: /* @__PURE__ */ new Map(), bySession: /* @__PURE__ */ new Map() };
}
__name(createWaiters, "createWaiters");
function addWaiter(waiters, session) {
  if (session === void 0) throw new DecoraftError("InvalidArgument", "register requires a client session");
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
    throw new DecoraftError("InvalidArgument", message);
  }
  if (waiting >= MAX_WAITING && !hasReserve(claimant)) {
    throw new DecoraftError("Overloaded", `${MAX_WAITING} requests wait for ${name} already; retry later`);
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

// elections.machine.ts
var Elections = class extends StateMachine {
  static {
    __name(this, "Elections");
  }
  /** Every command checks its conditions before its first change. */
  static transactional = false;
  static commandsThatAddData = [];
  queues = createPermitQueues();
  onElected = event();
  onLeaderChanged = event();
  register() {
    return addWaiter(this.queues.waiters, this.context.session);
  }
  campaign(name, campaign) {
    const { context, queues } = this;
    const { shouldWait, requestId, value, waiter } = campaign;
    const known = findWaiter(queues.waiters, waiter, context.session);
    if (!known) return { kind: "unknown-waiter" };
    const queue = getPermitQueue(queues, name, 1);
    const claim = { waiter, requestId, permits: 1, value };
    if (!shouldWait && !isFree(queue, 1)) return { kind: "busy" };
    addClaim(queues, name, queue, known, claim);
    if (grantPermits(queues, queue, context).length > 0) this.notifyLeader(name, queue);
    const holder = findHolder(queue, claim);
    return holder ? { kind: "elected", term: holder.token } : { kind: "waiting" };
  }
  resign(waiter, requestId) {
    if (!findWaiter(this.queues.waiters, waiter, this.context.session)) return false;
    const name = removeClaim(this.queues, waiter, requestId);
    if (name === void 0) return false;
    this.grantNext(name);
    return true;
  }
  proclaim(waiter, requestId, value) {
    const { queues } = this;
    const name = findWaiter(queues.waiters, waiter, this.context.session)?.requests.get(requestId);
    const queue = name === void 0 ? void 0 : queues.byName.get(name);
    const [entry] = queue?.holders ?? [];
    if (name === void 0 || !queue || !entry) return false;
    const [key, holder] = entry;
    if (holder.waiter !== waiter || holder.requestId !== requestId) return false;
    queue.holders.set(key, { ...holder, value });
    this.notifyLeader(name, queue);
    return true;
  }
  unregister(waiter) {
    if (findWaiter(this.queues.waiters, waiter, this.context.session)) this.releaseAll([waiter]);
  }
  leaderOf(name) {
    const holder = this.queues.byName.get(name)?.holders.values().next().value;
    return holder && this.toLeader(holder);
  }
  candidatesOf(name) {
    return this.queues.byName.get(name)?.waiting.size ?? 0;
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
    if (queue.holders.size === 0) {
      for (const { requestId, token, waiter } of grantPermits(this.queues, queue, this.context)) {
        this.onElected(waiter).notify({ requestId, term: token });
      }
      this.notifyLeader(name, queue);
    }
    if (isUnusedQueue(queue)) this.queues.byName.delete(name);
  }
  notifyLeader(name, { holders }) {
    const holder = holders.values().next().value;
    this.onLeaderChanged(name).notify(
      holder ? { kind: "led", leader: this.toLeader(holder) } : { kind: "vacant" }
    );
  }
  toLeader({ sinceMs, token, value = "", waiter }) {
    return {
      term: token,
      value,
      session: this.queues.waiters.byId.get(waiter)?.session ?? 0,
      sinceMs
    };
  }
};
__decorateClass([
  sub
], Elections.prototype, "onElected", 2);
__decorateClass([
  sub
], Elections.prototype, "onLeaderChanged", 2);
__decorateClass([
  cmd
], Elections.prototype, "register", 1);
__decorateClass([
  cmd
], Elections.prototype, "campaign", 1);
__decorateClass([
  cmd
], Elections.prototype, "resign", 1);
__decorateClass([
  cmd
], Elections.prototype, "proclaim", 1);
__decorateClass([
  cmd
], Elections.prototype, "unregister", 1);
__decorateClass([
  qry({ consistency: "linearizable" })
], Elections.prototype, "leaderOf", 1);
__decorateClass([
  qry({ consistency: "linearizable" })
], Elections.prototype, "candidatesOf", 1);

return $$define(Elections, `
machine Elections
sub onElected(waiter: number): Election
sub onLeaderChanged(name: string): LeaderChange
cmd register(): number
cmd campaign(name: string, campaign: Campaign): CampaignResponse
cmd resign(waiter: number, requestId: number): boolean
cmd proclaim(waiter: number, requestId: number, value: string): boolean
cmd unregister(waiter: number): void
qry leaderOf(name: string): Leader | undefined
qry candidatesOf(name: string): number
type Campaign = { waiter: number; requestId: number; value: string; shouldWait: boolean }
type CampaignResponse = { kind: "elected"; term: number } | { kind: "waiting" } | { kind: "busy" } |
  { kind: "unknown-waiter" }
type Election = { requestId: number; term: number }
type Leader = { term: number; value: string; session: number; sinceMs: number }
type LeaderChange = { kind: "led"; leader: Leader } | { kind: "vacant" }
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
    id: '1ee3c019d56d',
    release: 1,
    fingerprint: {
      'command campaign': 'b651acd02bd4',
      'command proclaim': '963ea797fb4e',
      'command register': '6b61d644a126',
      'command resign': 'a49215013f3f',
      'command unregister': '512db41c105d',
      'field queues': '07aa0ebac1e7',
      hooks: '7ef183c605bb',
    },
  },
});
}
