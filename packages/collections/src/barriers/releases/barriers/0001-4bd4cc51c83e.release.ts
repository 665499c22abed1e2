// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 56cd459428a5
// @ts-nocheck
/* eslint-disable */
//| {
//|   "format": 2,
//|   "note": "Written by `decoraft generate`. Commit it: `decoraft check` compares it with the released version.",
//|   "classes": [
//|     {
//|       "machine": "Barriers",
//|       "source": "packages/collections/src/barriers/barriers.machine.ts",
//|       "version": 1,
//|       "operations": [
//|         { "id": 3598531535, "kind": "sub", "signature": "onNotice(waiter: number): BarrierNotice" },
//|         { "id": 375869677, "kind": "cmd", "signature": "register(): number" },
//|         { "id": 1052229345, "kind": "cmd", "signature": "enter(name: string, arrival: BarrierArrival): BarrierResponse" },
//|         { "id": 2806633227, "kind": "cmd", "signature": "leave(name: string, waiter: number, enteredId: number, requestId: number): BarrierResponse" },
//|         { "id": 2640379773, "kind": "cmd", "signature": "withdraw(waiter: number, requestId: number): boolean" },
//|         { "id": 3355790297, "kind": "cmd", "signature": "unregister(waiter: number): void" },
//|         { "id": 2806383508, "kind": "qry", "signature": "inspect(name: string): BarrierState | undefined" }
//|       ],
//|       "state": {
//|         "waiters": "Waiters",
//|         "barriers": "Map<string, NamedBarrier>",
//|         "lastGeneration": "number"
//|       },
//|       "types": {
//|         "BarrierArrival": "{ waiter: number; requestId: number; parties: number; isStaying: boolean }",
//|         "BarrierNotice": "{ requestId: number; kind: 'opened' | 'left' | 'broken'; generation: number }",
//|         "BarrierResponse": "{ kind: 'opened' | 'left' | 'broken'; generation: number } | { kind: 'waiting' } | { kind: 'unknown-waiter' }",
//|         "BarrierState": "{ generation: number; parties: number; waiting: number; inside: number }",
//|         "NamedBarrier": "{ generation: number; parties: number; waiting: Map<string, Party>; opened: Map<number, OpenGeneration> }",
//|         "OpenGeneration": "{ inside: Map<string, Party>; leaving: Party[] }",
//|         "Party": "{ waiter: number; requestId: number; isStaying: boolean }",
//|         "Waiter": "{ session: number; requests: Map<number, string> }",
//|         "Waiters": "{ lastId: number; byId: Map<number, Waiter>; bySession: Map<number, Set<number>> }"
//|       },
//|       "code": {
//|         "id": "4bd4cc51c83e",
//|         "release": 1,
//|         "fingerprint": {
//|           "command enter": "58f1b6ea1d38",
//|           "command leave": "5504e45d9ca9",
//|           "command register": "9abcf0342130",
//|           "command unregister": "66fe1e4e1ec0",
//|           "command withdraw": "87dc8c3ecae1",
//|           "field barriers": "8dd1c3c9f35b",
//|           "field lastGeneration": "731e8a229f21",
//|           "field waiters": "401f1a4ea17b",
//|           "hooks": "6466c558d6ac"
//|         },
//|         "queries": "6c603c6fe858",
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
const $$release: $$Release = { id: '4bd4cc51c83e', load: () => ($$class ??= $$load()) };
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

// barriers.machine.ts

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

// barriers.machine.ts
var Barriers = class extends StateMachine {
  static {
    __name(this, "Barriers");
  }
  /** Every command checks its conditions before its first change. */
  static transactional = false;
  static commandsThatAddData = [];
  waiters = createWaiters();
  barriers = /* @__PURE__ */ new Map();
  lastGeneration = 0;
  onNotice = event();
  register() {
    return addWaiter(this.waiters, this.context.session);
  }
  enter(name, arrival) {
    const { isStaying, parties, requestId, waiter } = arrival;
    checkInteger("parties", parties, 1);
    const known = findWaiter(this.waiters, waiter, this.context.session);
    if (!known) return { kind: "unknown-waiter" };
    const barrier = this.findOrCreate(name, parties);
    const key = getClaimKey(waiter, requestId);
    if (barrier.parties !== parties) {
      const message = `barrier ${name}: the waiting parties expect ${barrier.parties} parties, got ${parties}`;
      throw new DecoraftError3("InvalidArgument", message);
    }
    barrier.waiting.set(key, { waiter, requestId, isStaying });
    known.requests.set(requestId, name);
    if (barrier.waiting.size < parties) return { kind: "waiting" };
    const { generation } = barrier;
    this.open(name, barrier, key);
    return { kind: "opened", generation };
  }
  leave(name, waiter, enteredId, requestId) {
    const known = findWaiter(this.waiters, waiter, this.context.session);
    if (!known) return { kind: "unknown-waiter" };
    const barrier = this.barriers.get(name);
    const key = getClaimKey(waiter, enteredId);
    for (const [generation, opening] of barrier?.opened ?? []) {
      const party = opening.inside.get(key);
      if (!party) continue;
      opening.inside.delete(key);
      known.requests.delete(enteredId);
      if (opening.inside.size > 0) {
        opening.leaving.push({ waiter, requestId, isStaying: true });
        return { kind: "waiting" };
      }
      this.finish(name, generation, "left");
      return { kind: "left", generation };
    }
    return { kind: "broken", generation: 0 };
  }
  withdraw(waiter, requestId) {
    const known = findWaiter(this.waiters, waiter, this.context.session);
    const name = known?.requests.get(requestId);
    const barrier = name === void 0 ? void 0 : this.barriers.get(name);
    if (!known || name === void 0 || !barrier) return false;
    known.requests.delete(requestId);
    const key = getClaimKey(waiter, requestId);
    barrier.waiting.delete(key);
    for (const [generation, { inside }] of barrier.opened) {
      if (inside.delete(key) && inside.size === 0) this.finish(name, generation, "left");
    }
    this.deleteIfUnused(name, barrier);
    return true;
  }
  unregister(waiter) {
    if (findWaiter(this.waiters, waiter, this.context.session)) this.breakAll(waiter);
  }
  inspect(name) {
    const barrier = this.barriers.get(name);
    if (!barrier) return void 0;
    const { generation, parties, opened, waiting } = barrier;
    const inside = [...opened.values()].reduce((sum, opening) => sum + opening.inside.size, 0);
    return { generation, parties, waiting: waiting.size, inside };
  }
  sessionEnded(session) {
    for (const waiter of getWaitersOfSession(this.waiters, session)) this.breakAll(waiter);
  }
  /** The number of parties may change while no party waits. */
  findOrCreate(name, parties) {
    const known = this.barriers.get(name);
    if (known && known.waiting.size > 0) return known;
    const generation = this.nextGeneration();
    if (known) return Object.assign(known, { generation, parties });
    const barrier = { generation, parties, waiting: /* @__PURE__ */ new Map(), opened: /* @__PURE__ */ new Map() };
    this.barriers.set(name, barrier);
    return barrier;
  }
  nextGeneration() {
    this.lastGeneration = Math.max(this.lastGeneration + 1, this.context.index);
    return this.lastGeneration;
  }
  /** Notifies all waiting parties except the last one, which gets the result as its response. */
  open(name, barrier, last) {
    const { generation } = barrier;
    const opening = { inside: /* @__PURE__ */ new Map(), leaving: [] };
    for (const [key, party] of barrier.waiting) {
      if (party.isStaying) opening.inside.set(key, party);
      else this.waiters.byId.get(party.waiter)?.requests.delete(party.requestId);
      if (key !== last) this.notify(party, "opened", generation);
    }
    barrier.waiting.clear();
    if (opening.inside.size > 0) barrier.opened.set(generation, opening);
    this.deleteIfUnused(name, barrier);
  }
  /** Ends a generation, and notifies the parties that are leaving or still inside. */
  finish(name, generation, kind) {
    const barrier = this.barriers.get(name);
    const opening = barrier?.opened.get(generation);
    if (!barrier || !opening) return;
    barrier.opened.delete(generation);
    for (const party of [...opening.leaving, ...opening.inside.values()]) {
      this.waiters.byId.get(party.waiter)?.requests.delete(party.requestId);
      this.notify(party, kind, generation);
    }
    this.deleteIfUnused(name, barrier);
  }
  breakAll(waiter) {
    const requests = this.waiters.byId.get(waiter)?.requests ?? /* @__PURE__ */ new Map();
    removeWaiter(this.waiters, waiter);
    for (const [requestId, name] of requests) {
      const barrier = this.barriers.get(name);
      if (barrier) this.breakGenerations(name, barrier, getClaimKey(waiter, requestId));
    }
  }
  breakGenerations(name, barrier, key) {
    const { generation } = barrier;
    if (barrier.waiting.delete(key)) {
      for (const party of barrier.waiting.values()) {
        this.waiters.byId.get(party.waiter)?.requests.delete(party.requestId);
        this.notify(party, "broken", generation);
      }
      barrier.waiting.clear();
    }
    for (const [openGeneration, { inside }] of barrier.opened)
      if (inside.delete(key)) this.finish(name, openGeneration, "broken");
    this.deleteIfUnused(name, barrier);
  }
  notify({ requestId, waiter }, kind, generation) {
    this.onNotice(waiter).notify({ requestId, kind, generation });
  }
  deleteIfUnused(name, { opened, waiting }) {
    if (waiting.size === 0 && opened.size === 0) this.barriers.delete(name);
  }
};
__decorateClass([
  sub
], Barriers.prototype, "onNotice", 2);
__decorateClass([
  cmd
], Barriers.prototype, "register", 1);
__decorateClass([
  cmd
], Barriers.prototype, "enter", 1);
__decorateClass([
  cmd
], Barriers.prototype, "leave", 1);
__decorateClass([
  cmd
], Barriers.prototype, "withdraw", 1);
__decorateClass([
  cmd
], Barriers.prototype, "unregister", 1);
__decorateClass([
  qry({ consistency: "linearizable" })
], Barriers.prototype, "inspect", 1);

return $$define(Barriers, `
machine Barriers
sub onNotice(waiter: number): BarrierNotice
cmd register(): number
cmd enter(name: string, arrival: BarrierArrival): BarrierResponse
cmd leave(name: string, waiter: number, enteredId: number, requestId: number): BarrierResponse
cmd withdraw(waiter: number, requestId: number): boolean
cmd unregister(waiter: number): void
qry inspect(name: string): BarrierState | undefined
type BarrierArrival = { waiter: number; requestId: number; parties: number; isStaying: boolean }
type BarrierNotice = { requestId: number; kind: "opened" | "left" | "broken"; generation: number }
type BarrierResponse = { kind: "opened" | "left" | "broken"; generation: number } | { kind: "waiting" } |
  { kind: "unknown-waiter" }
type BarrierState = { generation: number; parties: number; waiting: number; inside: number }
`, {
  state: {
    fields: {
      waiters: 'Waiters',
      barriers: 'Map<string, NamedBarrier>',
      lastGeneration: 'number',
    },
    types: {
      NamedBarrier: '{ generation: number; parties: number; waiting: Map<string, Party>; opened: Map<number, OpenGeneration> }',
      OpenGeneration: '{ inside: Map<string, Party>; leaving: Party[] }',
      Party: '{ waiter: number; requestId: number; isStaying: boolean }',
      Waiter: '{ session: number; requests: Map<number, string> }',
      Waiters: '{ lastId: number; byId: Map<number, Waiter>; bySession: Map<number, Set<number>> }',
    },
  },
  code: {
    id: '4bd4cc51c83e',
    release: 1,
    fingerprint: {
      'command enter': '58f1b6ea1d38',
      'command leave': '5504e45d9ca9',
      'command register': '9abcf0342130',
      'command unregister': '66fe1e4e1ec0',
      'command withdraw': '87dc8c3ecae1',
      'field barriers': '8dd1c3c9f35b',
      'field lastGeneration': '731e8a229f21',
      'field waiters': '401f1a4ea17b',
      hooks: '6466c558d6ac',
    },
  },
});
}
