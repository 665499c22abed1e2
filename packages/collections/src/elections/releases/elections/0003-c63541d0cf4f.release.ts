// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: b767b169e321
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
//|         "id": "c63541d0cf4f",
//|         "release": 3,
//|         "fingerprint": {
//|           "command campaign": "63c2f5bbb8e2",
//|           "command proclaim": "f71810bbfc14",
//|           "command register": "6b61d644a126",
//|           "command resign": "a49215013f3f",
//|           "command unregister": "512db41c105d",
//|           "field queues": "07aa0ebac1e7",
//|           "hooks": "48ae921e8d07",
//|           "bundle": "3bbb1e3c9a42"
//|         },
//|         "queries": "b19f51b2dcd0",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

// Inputs: 42ac02239910
// prettier-ignore
import $$shared0 from '../_modules/wait-line-ts-69ebe1ae5b64.release.js';
// prettier-ignore
import { callGuard as $$guard } from 'decoraft/generated/server';
// prettier-ignore
import { defineOperations as $$define, runScript as $$run, type Release as $$Release } from 'decoraft/generated/server';
// prettier-ignore
import { cmd, event, qry, StateMachine, sub } from 'decoraft';
// prettier-ignore
import { DecoraftError } from 'decoraft';
// prettier-ignore
let $$class;
// prettier-ignore
const $$release: $$Release = { id: 'c63541d0cf4f', load: () => ($$class ??= $$load()) };
// prettier-ignore
export default $$release;

// prettier-ignore
function $$load() {
const $$script = {
  release: 3,
  variables: { $$guard, cmd, event, qry, StateMachine, sub, DecoraftError },
  realm: { version: 1 },
  shared: [[19, $$shared0, 0, 128]],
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

// elections.machine.ts

// elections.machine.ts
var Elections = class extends StateMachine {
  static {
    __name(this, "Elections");
  }
  /** Every command checks its conditions before its first change. */
  static $withoutRollback = true;
  static $commandsThatClaim = ["register", "campaign", "proclaim"];
  static commandsThatAddData = [];
  queues = $$nest(() => (createPermitQueues()));
  onElected = $$nest(() => (event()));
  onLeaderChanged = $$nest(() => (event()));
  register() { $$enter(); try {
    return addWaiter(this.queues.waiters, this.context.session);
  } finally { $$guard.depth--; } }
  campaign(name, campaign) { $$enter(); try {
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
  } finally { $$guard.depth--; } }
  resign(waiter, requestId) { $$enter(); try {
    if (!findWaiter(this.queues.waiters, waiter, this.context.session)) return false;
    const name = removeClaim(this.queues, waiter, requestId);
    if (name === void 0) return false;
    this.grantNext(name);
    return true;
  } finally { $$guard.depth--; } }
  proclaim(waiter, requestId, value) { $$enter(); try {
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
  } finally { $$guard.depth--; } }
  unregister(waiter) { $$enter(); try {
    if (findWaiter(this.queues.waiters, waiter, this.context.session)) this.releaseAll([waiter]);
  } finally { $$guard.depth--; } }
  leaderOf(name) { $$enter(); try {
    const holder = this.queues.byName.get(name)?.holders.values().next().value;
    return holder && this.toLeader(holder);
  } finally { $$guard.depth--; } }
  candidatesOf(name) { $$enter(); try {
    return this.queues.byName.get(name)?.waiting.size ?? 0;
  } finally { $$guard.depth--; } }
  sessionEnded(session, limit) { $$enter(); try {
    const { waiters } = this.queues;
    this.releaseAll(getWaitersOfSession(waiters, session), limit);
    return getSessionEndedResult(waiters, session);
  } finally { $$guard.depth--; } }
  releaseAll(waiters, limit) { $$enter(); try {
    for (const name of removeClaims(this.queues, waiters, limit)) { if ($$guard.signal[0] !== 0) $$guard.stop(); this.grantNext(name); }
  } finally { $$guard.depth--; } }
  grantNext(name) { $$enter(); try {
    const queue = this.queues.byName.get(name);
    if (!queue) return;
    if (queue.holders.size === 0) {
      for (const { requestId, token, waiter } of grantPermits(this.queues, queue, this.context)) { if ($$guard.signal[0] !== 0) $$guard.stop();
        this.onElected(waiter).notify({ requestId, term: token });
      }
      this.notifyLeader(name, queue);
    }
    if (isUnusedQueue(queue)) this.queues.byName.delete(name);
  } finally { $$guard.depth--; } }
  notifyLeader(name, { holders }) { $$enter(); try {
    const holder = holders.values().next().value;
    this.onLeaderChanged(name).notify(
      holder ? { kind: "led", leader: this.toLeader(holder) } : { kind: "vacant" }
    );
  } finally { $$guard.depth--; } }
  toLeader({ sinceMs, token, value = "", waiter }) { $$enter(); try {
    return {
      term: token,
      value,
      session: this.queues.waiters.byId.get(waiter)?.session ?? 0,
      sinceMs
    };
  } finally { $$guard.depth--; } }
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
return Elections;`,
  sources: ['packages/collections/src/elections/elections.machine.ts'],
  lines: `
- - - - - - - - - - - - - - - - - - - - 70 70 70 70 70 72 73 74 76 79 82 85 86 87 94 95 96 97 98 99 100
101 102 103 104 105 106 109 110 111 112 113 114 115 118 119 120 121 122 123 124 125 126 127 128 129 132
133 134 137 138 139 140 143 144 145 147 148 149 150 151 153 154 155 157 158 159 161 162 163 164 165 166
167 168 170 171 172 173 174 175 177 178 179 180 181 182 183 184 185 79 79 79+70@3+79@12 82 82 82+70@3+82@12
85 85 85+70@3+85@12 94 94 94+70@3+94@12 109 109 109+70@3+109@12 118 118 118+70@3+118@12 132 132 132+70@3+132@12
137 137 137+70@3+137@12 143 143 143+70@3+143@12 -`,
};

return $$define($$run($$script), `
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
    id: 'c63541d0cf4f',
    release: 3,
    fingerprint: {
      'command campaign': '63c2f5bbb8e2',
      'command proclaim': 'f71810bbfc14',
      'command register': '6b61d644a126',
      'command resign': 'a49215013f3f',
      'command unregister': '512db41c105d',
      'field queues': '07aa0ebac1e7',
      hooks: '48ae921e8d07',
      bundle: '3bbb1e3c9a42',
    },
  },
});
}
