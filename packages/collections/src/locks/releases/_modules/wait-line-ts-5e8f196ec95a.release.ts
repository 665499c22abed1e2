// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: bedb0ca1ec49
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
var MAX_WAITING = 1e4;
var RESERVED_REQUESTS = 100;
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
    throw new DecoraftError2("InvalidArgument", message);
  }
  if (waiting >= MAX_WAITING && !hasReserve(claimant)) {
    throw new DecoraftError2("Overloaded", \`\${MAX_WAITING} requests wait for \${name} already; retry later\`);
  }
} finally { $$guard.depth--; } }
;
`,
  sources: ['packages/collections/src/support/wait-line.ts'],
  lines: `
- 22 23 24 22 27 28 29 30 31 32 33 27 38 39 40 41 38 43 44 45 43 48 49 50 48 52 53 54 55 56 57 58 59
52 62 63 64 62 67 69 145 146 147 148 149 150 145 157 158 159 160 161 162 163 164 165 157 -`,
};
