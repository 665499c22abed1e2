// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: e18ef4e23db8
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
//|         "id": "99d02652d3ca",
//|         "release": 3,
//|         "fingerprint": {
//|           "command enter": "58f1b6ea1d38",
//|           "command leave": "5504e45d9ca9",
//|           "command register": "9abcf0342130",
//|           "command unregister": "66fe1e4e1ec0",
//|           "command withdraw": "87dc8c3ecae1",
//|           "field barriers": "8dd1c3c9f35b",
//|           "field lastGeneration": "731e8a229f21",
//|           "field waiters": "401f1a4ea17b",
//|           "hooks": "cdb64bb374f0",
//|           "bundle": "3a7fbf73f1a5"
//|         },
//|         "queries": "7b905c3b734a",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

// Inputs: 36c414af1a27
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
let $$class;
// prettier-ignore
const $$release: $$Release = { id: '99d02652d3ca', load: () => ($$class ??= $$load()) };
// prettier-ignore
export default $$release;

// prettier-ignore
function $$load() {
const $$script = {
  release: 3,
  variables: { $$guard, cmd, DecoraftError3, event, qry, StateMachine, sub, canonicalKey, DecoraftError, DecoraftError2 },
  realm: { version: 1 },
  code: `\
const $$enter = () => {
  if (++$$guard.depth > $$guard.maxDepth || $$guard.signal[0] !== 0)
    try { $$guard.stop(); } finally { $$guard.depth--; }
};
const $$nest = (run) => { $$enter(); try { return run(); } finally { $$guard.depth--; } };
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
function checkInteger(name, value, min = 0) { $$enter(); try {
  if (Number.isSafeInteger(value) && value >= min) return;
  throw new DecoraftError("InvalidArgument", \`\${name} must be an integer of at least \${min}, got \${value}\`);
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

// barriers.machine.ts
var Barriers = class extends StateMachine {
  static {
    __name(this, "Barriers");
  }
  /** Every command checks its conditions before its first change. */
  static $withoutRollback = true;
  static $commandsThatClaim = ["register", "enter"];
  static commandsThatAddData = [];
  waiters = $$nest(() => (createWaiters()));
  barriers = /* @__PURE__ */ $$nest(() => (new Map()));
  lastGeneration = 0;
  onNotice = $$nest(() => (event()));
  register() { $$enter(); try {
    return addWaiter(this.waiters, this.context.session);
  } finally { $$guard.depth--; } }
  enter(name, arrival) { $$enter(); try {
    const { isStaying, parties, requestId, waiter } = arrival;
    checkInteger("parties", parties, 1);
    const known = findWaiter(this.waiters, waiter, this.context.session);
    if (!known) return { kind: "unknown-waiter" };
    const barrier = this.findOrCreate(name, parties);
    const key = getClaimKey(waiter, requestId);
    if (barrier.parties !== parties) {
      const message = \`barrier \${name}: the waiting parties expect \${barrier.parties} parties, got \${parties}\`;
      throw new DecoraftError3("InvalidArgument", message);
    }
    barrier.waiting.set(key, { waiter, requestId, isStaying });
    known.requests.set(requestId, name);
    if (barrier.waiting.size < parties) return { kind: "waiting" };
    const { generation } = barrier;
    this.open(name, barrier, key);
    return { kind: "opened", generation };
  } finally { $$guard.depth--; } }
  leave(name, waiter, enteredId, requestId) { $$enter(); try {
    const known = findWaiter(this.waiters, waiter, this.context.session);
    if (!known) return { kind: "unknown-waiter" };
    const barrier = this.barriers.get(name);
    const key = getClaimKey(waiter, enteredId);
    for (const [generation, opening] of barrier?.opened ?? []) { if ($$guard.signal[0] !== 0) $$guard.stop();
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
  } finally { $$guard.depth--; } }
  withdraw(waiter, requestId) { $$enter(); try {
    const known = findWaiter(this.waiters, waiter, this.context.session);
    const name = known?.requests.get(requestId);
    const barrier = name === void 0 ? void 0 : this.barriers.get(name);
    if (!known || name === void 0 || !barrier) return false;
    known.requests.delete(requestId);
    const key = getClaimKey(waiter, requestId);
    barrier.waiting.delete(key);
    for (const [generation, { inside }] of barrier.opened) { if ($$guard.signal[0] !== 0) $$guard.stop();
      if (inside.delete(key) && inside.size === 0) this.finish(name, generation, "left");
    }
    this.deleteIfUnused(name, barrier);
    return true;
  } finally { $$guard.depth--; } }
  unregister(waiter) { $$enter(); try {
    if (findWaiter(this.waiters, waiter, this.context.session)) this.breakAll(waiter);
  } finally { $$guard.depth--; } }
  inspect(name) { $$enter(); try {
    const barrier = this.barriers.get(name);
    if (!barrier) return void 0;
    const { generation, parties, opened, waiting } = barrier;
    const inside = [...opened.values()].reduce((sum, opening) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return sum + opening.inside.size; }, 0);
    return { generation, parties, waiting: waiting.size, inside };
  } finally { $$guard.depth--; } }
  sessionEnded(session) { $$enter(); try {
    for (const waiter of getWaitersOfSession(this.waiters, session)) { if ($$guard.signal[0] !== 0) $$guard.stop(); this.breakAll(waiter); }
  } finally { $$guard.depth--; } }
  /** The number of parties may change while no party waits. */
  findOrCreate(name, parties) { $$enter(); try {
    const known = this.barriers.get(name);
    if (known && known.waiting.size > 0) return known;
    const generation = this.nextGeneration();
    if (known) return Object.assign(known, { generation, parties });
    const barrier = { generation, parties, waiting: /* @__PURE__ */ new Map(), opened: /* @__PURE__ */ new Map() };
    this.barriers.set(name, barrier);
    return barrier;
  } finally { $$guard.depth--; } }
  nextGeneration() { $$enter(); try {
    this.lastGeneration = Math.max(this.lastGeneration + 1, this.context.index);
    return this.lastGeneration;
  } finally { $$guard.depth--; } }
  /** Notifies all waiting parties except the last one, which gets the result as its response. */
  open(name, barrier, last) { $$enter(); try {
    const { generation } = barrier;
    const opening = { inside: /* @__PURE__ */ new Map(), leaving: [] };
    for (const [key, party] of barrier.waiting) { if ($$guard.signal[0] !== 0) $$guard.stop();
      if (party.isStaying) opening.inside.set(key, party);
      else this.waiters.byId.get(party.waiter)?.requests.delete(party.requestId);
      if (key !== last) this.notify(party, "opened", generation);
    }
    barrier.waiting.clear();
    if (opening.inside.size > 0) barrier.opened.set(generation, opening);
    this.deleteIfUnused(name, barrier);
  } finally { $$guard.depth--; } }
  /** Ends a generation, and notifies the parties that are leaving or still inside. */
  finish(name, generation, kind) { $$enter(); try {
    const barrier = this.barriers.get(name);
    const opening = barrier?.opened.get(generation);
    if (!barrier || !opening) return;
    barrier.opened.delete(generation);
    for (const party of [...opening.leaving, ...opening.inside.values()]) { if ($$guard.signal[0] !== 0) $$guard.stop();
      this.waiters.byId.get(party.waiter)?.requests.delete(party.requestId);
      this.notify(party, kind, generation);
    }
    this.deleteIfUnused(name, barrier);
  } finally { $$guard.depth--; } }
  breakAll(waiter) { $$enter(); try {
    const requests = this.waiters.byId.get(waiter)?.requests ?? /* @__PURE__ */ new Map();
    removeWaiter(this.waiters, waiter);
    for (const [requestId, name] of requests) { if ($$guard.signal[0] !== 0) $$guard.stop();
      const barrier = this.barriers.get(name);
      if (barrier) this.breakGenerations(name, barrier, getClaimKey(waiter, requestId));
    }
  } finally { $$guard.depth--; } }
  breakGenerations(name, barrier, key) { $$enter(); try {
    const { generation } = barrier;
    if (barrier.waiting.delete(key)) {
      for (const party of barrier.waiting.values()) { if ($$guard.signal[0] !== 0) $$guard.stop();
        this.waiters.byId.get(party.waiter)?.requests.delete(party.requestId);
        this.notify(party, "broken", generation);
      }
      barrier.waiting.clear();
    }
    for (const [openGeneration, { inside }] of barrier.opened)
      { if ($$guard.signal[0] !== 0) $$guard.stop(); if (inside.delete(key)) this.finish(name, openGeneration, "broken"); }
    this.deleteIfUnused(name, barrier);
  } finally { $$guard.depth--; } }
  notify({ requestId, waiter }, kind, generation) { $$enter(); try {
    this.onNotice(waiter).notify({ requestId, kind, generation });
  } finally { $$guard.depth--; } }
  deleteIfUnused(name, { opened, waiting }) { $$enter(); try {
    if (waiting.size === 0 && opened.size === 0) this.barriers.delete(name);
  } finally { $$guard.depth--; } }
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
return Barriers;`,
  sources: ['packages/collections/src/support/checks.ts', 'packages/collections/src/support/wait-line.ts', 'packages/collections/src/barriers/barriers.machine.ts'],
  lines: `
- - - - - - - - - - - - - - - - - - - - 6 7 8 9 6 - - 1:22 23 24 22 27 28 29 30 31 32 33 27 38 39 40
41 38 43 44 45 43 52 53 54 55 56 57 58 59 52 62 63 64 62 - - 2:81 81 81 81 81 83 84 85 87 88 89 92 95
96 97 105 106 107 108 109 110 111 112 113 114 115 116 117 118 119 120 121 122 130 131 132 133 134 135
136 137 138 139 140 141 142 143 144 145 146 147 148 154 155 156 157 158 159 160 161 162 163 164 165 166
167 170 171 172 175 176 177 178 179 180 181 183 184 185 185 188 189 190 191 192 193 194 195 196 198 199
200 201 201 204 205 206 207 208 208+209@11 210 211 212 213 214 215 215 218 219 220 221 222 223 224 225
226 227 228 230 231 232 233 234 235 236 237 239 240 241 242 243 244 245 246 247 248 249 250 251 253 254
255 257 258 259 260 92 92 92+81@3+92@11 95 95 95+81@3+95@11 105 105 105+81@3+105@11 130 130 130+81@3+130@11
154 154 154+81@3+154@11 170 170 170+81@3+170@11 175 175 175+81@3+175@11 -`,
};

return $$define($$run($$script), `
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
    id: '99d02652d3ca',
    release: 3,
    fingerprint: {
      'command enter': '58f1b6ea1d38',
      'command leave': '5504e45d9ca9',
      'command register': '9abcf0342130',
      'command unregister': '66fe1e4e1ec0',
      'command withdraw': '87dc8c3ecae1',
      'field barriers': '8dd1c3c9f35b',
      'field lastGeneration': '731e8a229f21',
      'field waiters': '401f1a4ea17b',
      hooks: 'cdb64bb374f0',
      bundle: '3a7fbf73f1a5',
    },
  },
});
}
