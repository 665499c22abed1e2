// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 9744d8986f3d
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
//|         "id": "aedd7e2cc4bb",
//|         "release": 3,
//|         "fingerprint": {
//|           "command acquire": "f475bf8acb2e",
//|           "command register": "6b61d644a126",
//|           "command release": "7aee0d86fc9f",
//|           "command remove": "59423e9960fa",
//|           "command setPermits": "4a686c2f24ff",
//|           "command unregister": "988d38b3aaf2",
//|           "field queues": "07aa0ebac1e7",
//|           "hooks": "b5f178ec1407",
//|           "bundle": "1bc048d427a0"
//|         },
//|         "queries": "5d65e6acb573",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

// Inputs: 218ebfac02ac
// prettier-ignore
import $$shared0 from '../_modules/wait-line-ts-792b5dcadaa6.release.js';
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
const $$release: $$Release = { id: 'aedd7e2cc4bb', load: () => ($$class ??= $$load()) };
// prettier-ignore
export default $$release;

// prettier-ignore
function $$load() {
const $$script = {
  release: 3,
  variables: { $$guard, cmd, DecoraftError3, event, qry, StateMachine, sub, canonicalKey, DecoraftError, DecoraftError2 },
  realm: { version: 1 },
  shared: [[26, $$shared0, 0, 128]],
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

// semaphores.machine.ts

// ../support/checks.ts
function checkInteger(name, value, min = 0) { $$enter(); try {
  if (Number.isSafeInteger(value) && value >= min) return;
  throw new DecoraftError("InvalidArgument", \`\${name} must be an integer of at least \${min}, got \${value}\`);
} finally { $$guard.depth--; } }
;

// semaphores.machine.ts
var Semaphores = class extends StateMachine {
  static {
    __name(this, "Semaphores");
  }
  /** Every command checks its conditions before its first change. */
  static $withoutRollback = true;
  static $commandsThatClaim = ["register", "acquire", "setPermits"];
  static commandsThatAddData = [];
  queues = $$nest(() => (createPermitQueues()));
  onGranted = $$nest(() => (event()));
  register() { $$enter(); try {
    return addWaiter(this.queues.waiters, this.context.session);
  } finally { $$guard.depth--; } }
  acquire(name, request) { $$enter(); try {
    const { context, queues } = this;
    const { initialPermits, shouldWait, permits, requestId, waiter } = request;
    checkInteger("permits", permits, 1);
    checkInteger("initialPermits", initialPermits, 1);
    const known = findWaiter(queues.waiters, waiter, context.session);
    if (!known) return { kind: "unknown-waiter" };
    const queue = getPermitQueue(queues, name, initialPermits);
    if (permits > queue.permits) {
      const message = \`semaphore \${name} has \${queue.permits} permits, cannot grant \${permits}\`;
      throw new DecoraftError3("InvalidArgument", message);
    }
    if (!shouldWait && !isFree(queue, permits)) return { kind: "busy" };
    const claim = { waiter, requestId, permits };
    addClaim(queues, name, queue, known, claim);
    grantPermits(queues, queue, context);
    const holder = findHolder(queue, claim);
    return holder ? { kind: "granted", token: holder.token } : { kind: "waiting" };
  } finally { $$guard.depth--; } }
  release(waiter, requestId) { $$enter(); try {
    if (!findWaiter(this.queues.waiters, waiter, this.context.session)) return false;
    const name = removeClaim(this.queues, waiter, requestId);
    if (name === void 0) return false;
    this.grantNext(name);
    return true;
  } finally { $$guard.depth--; } }
  unregister(waiter) { $$enter(); try {
    if (findWaiter(this.queues.waiters, waiter, this.context.session)) this.releaseAll([waiter]);
  } finally { $$guard.depth--; } }
  setPermits(name, permits) { $$enter(); try {
    checkInteger("permits", permits);
    const queue = getPermitQueue(this.queues, name, permits);
    queue.permits = permits;
    this.queues.byName.set(name, queue);
    this.grantNext(name);
  } finally { $$guard.depth--; } }
  remove(name) { $$enter(); try {
    const queue = this.queues.byName.get(name);
    if (queue && !isUnusedQueue(queue)) return false;
    this.queues.byName.delete(name);
    return true;
  } finally { $$guard.depth--; } }
  inspect(name) { $$enter(); try {
    const queue = this.queues.byName.get(name);
    return queue && { permits: queue.permits, used: queue.used, waiting: queue.waiting.size };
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
    for (const { requestId, token, waiter } of grantPermits(this.queues, queue, this.context)) { if ($$guard.signal[0] !== 0) $$guard.stop();
      this.onGranted(waiter).notify({ requestId, token });
    }
  } finally { $$guard.depth--; } }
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
return Semaphores;`,
  sources: ['packages/collections/src/support/checks.ts', 'packages/collections/src/semaphores/semaphores.machine.ts'],
  lines: `
- - - - - - - - - - - - - - - - - - - - 6 7 8 9 6 - - 1:64 64 64 64 64 66 67 68 70 73 76 77 78 86 87
88 89 90 91 92 93 94 95 96 97 98 99 100 101 102 103 104 107 108 109 110 111 112 113 116 117 118 128 129
130 131 132 133 134 139 140 141 142 143 144 147 148 149 150 152 153 154 155 156 158 159 160 162 163 164
165 166 167 168 169 73 73 73+64@3+73@13 76 76 76+64@3+76@13 86 86 86+64@3+86@13 107 107 107+64@3+107@13
116 116 116+64@3+116@13 128 128 128+64@3+128@13 139 139 139+64@3+139@13 147 147 147+64@3+147@13 -`,
};

return $$define($$run($$script), `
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
    id: 'aedd7e2cc4bb',
    release: 3,
    fingerprint: {
      'command acquire': 'f475bf8acb2e',
      'command register': '6b61d644a126',
      'command release': '7aee0d86fc9f',
      'command remove': '59423e9960fa',
      'command setPermits': '4a686c2f24ff',
      'command unregister': '988d38b3aaf2',
      'field queues': '07aa0ebac1e7',
      hooks: 'b5f178ec1407',
      bundle: '1bc048d427a0',
    },
  },
});
}
