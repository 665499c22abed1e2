// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: d46a601dfaf6
// @generated
// @ts-nocheck
/* eslint-disable */
// biome-ignore-all lint: released code
// biome-ignore-all format: released code
// biome-ignore-all assist: released code
// deno-lint-ignore-file
// deno-fmt-ignore-file

// prettier-ignore
export default {
  code: `\
// ../support/wait-line.ts
function createWaiters() { $$enter(); try {
  return { lastId: 0, byId: /* @__PURE__ */ new Map(), bySession: /* @__PURE__ */ new Map() };
} finally { $$guard.depth--; } }
;
function addWaiter(waiters, session) { $$enter(); try {
  if (session === void 0) throw new DecoraftError("InvalidArgument", "register requires a client session");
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
var MAX_WAITING = 1e4;
var RESERVED_REQUESTS = 100;
function createPermitQueues() { $$enter(); try {
  return { lastToken: 0, waiters: createWaiters(), byName: /* @__PURE__ */ new Map() };
} finally { $$guard.depth--; } }
;
function getPermitQueue({ byName }, name, permits) { $$enter(); try {
  return byName.get(name) ?? { permits, used: 0, holders: /* @__PURE__ */ new Map(), waiting: /* @__PURE__ */ new Map() };
} finally { $$guard.depth--; } }
;
function findHolder(queue, { requestId, waiter }) { $$enter(); try {
  return queue.holders.get(getClaimKey(waiter, requestId));
} finally { $$guard.depth--; } }
;
function isFree(queue, permits) {
  return queue.waiting.size === 0 && queue.used + permits <= queue.permits;
}
;
function hasReserve({ waiter, waiters }) { $$enter(); try {
  let count = 0;
  for (const id of waiters.bySession.get(waiter.session) ?? [])
    { if ($$guard.signal[0] !== 0) $$guard.stop(); count += waiters.byId.get(id)?.requests.size ?? 0; }
  return count < RESERVED_REQUESTS;
} finally { $$guard.depth--; } }
;
function checkClaim(claimant, requestId, name, waiting) { $$enter(); try {
  if (claimant.waiter.requests.has(requestId)) {
    const message = \`requestId \${requestId} was used before; use a new one for each request\`;
    throw new DecoraftError("InvalidArgument", message);
  }
  if (waiting >= MAX_WAITING && !hasReserve(claimant)) {
    throw new DecoraftError("Overloaded", \`\${MAX_WAITING} requests wait for \${name} already; retry later\`);
  }
} finally { $$guard.depth--; } }
;
function addClaim({ byName, waiters }, name, queue, waiter, claim) { $$enter(); try {
  checkClaim({ waiter, waiters }, claim.requestId, name, queue.waiting.size);
  byName.set(name, queue);
  queue.waiting.set(getClaimKey(claim.waiter, claim.requestId), claim);
  waiter.requests.set(claim.requestId, name);
} finally { $$guard.depth--; } }
;
function grantPermits(queues, queue, { index, time }) { $$enter(); try {
  const granted = [];
  for (const [key, claim] of queue.waiting) { if ($$guard.signal[0] !== 0) $$guard.stop();
    if (queue.used + claim.permits > queue.permits) break;
    queues.lastToken = Math.max(queues.lastToken + 1, index);
    const holder = { ...claim, token: queues.lastToken, sinceMs: time };
    queue.waiting.delete(key);
    queue.holders.set(key, holder);
    queue.used += claim.permits;
    granted.push(holder);
  }
  return granted;
} finally { $$guard.depth--; } }
;
function removeClaim(queues, waiter, requestId) { $$enter(); try {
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
} finally { $$guard.depth--; } }
;
function removeClaims(queues, waiters, limit = Infinity) { $$enter(); try {
  const names = /* @__PURE__ */ new Set();
  let count = 0;
  for (const id of waiters) { if ($$guard.signal[0] !== 0) $$guard.stop();
    for (const requestId of queues.waiters.byId.get(id)?.requests.keys() ?? []) { if ($$guard.signal[0] !== 0) $$guard.stop();
      if (count >= limit) return names;
      count += 1;
      const name = removeClaim(queues, id, requestId);
      if (name !== void 0) names.add(name);
    }
    removeWaiter(queues.waiters, id);
  }
  return names;
} finally { $$guard.depth--; } }
;
function isUnusedQueue({ holders, waiting }) { $$enter(); try {
  return holders.size === 0 && waiting.size === 0;
} finally { $$guard.depth--; } }
;
`,
  sources: ['packages/collections/src/support/wait-line.ts'],
  lines: `
- 22 23 24 22 27 28 29 30 31 32 33 27 38 39 40 41 38 43 44 45 43 48 49 50 48 52 53 54 55 56 57 58 59
52 62 63 64 62 67 69 117 118 119 117 122 123 124 122 127+128@20+129@27+130@50 131 132 127 135 136 137
135 145 146 147 148 149 150 145 157 158 159 160 161 162 163 164 165 157 171+172@18+173@39+174@45+175@52+176@60+177@67
178 179 180 181 182 171 190+191@22+192@30+193@37+194@54 195 196 197 199 200 201 202 203 204 205 206 207
190 214 215 216 217 218 219 220 221 222 223 224 225 214 233+234@22+235@30+236@39+237@57 238 239 240 241
242 243 244 245 246 247 248 249 250 233 252 253 254 252 -`,
};
