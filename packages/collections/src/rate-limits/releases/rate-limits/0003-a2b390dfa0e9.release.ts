// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 38d57abcb3f0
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
//|       "machine": "RateLimits",
//|       "source": "packages/collections/src/rate-limits/rate-limits.machine.ts",
//|       "version": 1,
//|       "operations": [
//|         { "id": 1229456134, "kind": "cmd", "signature": "take(key: string, policy: RatePolicy, cost: number, extra: number): RateGrant" },
//|         { "id": 3699765081, "kind": "cmd", "signature": "countFree(key: string, policy: RatePolicy): number" },
//|         { "id": 453711178, "kind": "cmd", "signature": "block(key: string, durationMs: number): void" },
//|         { "id": 2991759209, "kind": "cmd", "signature": "reset(key: string): void" },
//|         { "id": 1868026602, "kind": "qry", "signature": "size(): number" }
//|       ],
//|       "state": {
//|         "usages": "Map<string, Usage>"
//|       },
//|       "types": {
//|         "RateGrant": "{ granted: number; remaining: number; retryAfterMs: number }",
//|         "RatePolicy": "{ algorithm: 'sliding-window' | 'token-bucket'; limit: number; windowMs: number }",
//|         "Usage": "{ slots: { freeAtMs: number; count: number }[]; debt: number | bigint; updatedAtMs: number; blockedUntilMs: number; expiresAtMs: number }"
//|       },
//|       "code": {
//|         "id": "a2b390dfa0e9",
//|         "release": 3,
//|         "fingerprint": {
//|           "command block": "071d837bdb0e",
//|           "command countFree": "f95805c16932",
//|           "command reset": "8f62bcbfc0ce",
//|           "command take": "f1482044bcff",
//|           "field usages": "8dd1c3c9f35b",
//|           "hooks": "beb369d3b363",
//|           "bundle": "46cb23890cd7"
//|         },
//|         "queries": "0f1b84e9c731",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

// Inputs: de7d52ab52e4
// prettier-ignore
import $$shared0 from '../_modules/sorted-keys-ts-62cb0348ffc6.release.js';
// prettier-ignore
import { callGuard as $$guard } from 'decoraft/generated/server';
// prettier-ignore
import { defineOperations as $$define, runScript as $$run, type Release as $$Release } from 'decoraft/generated/server';
// prettier-ignore
import { cmd, DecoraftError as DecoraftError2, qry, StateMachine } from 'decoraft';
// prettier-ignore
import { canonicalKey, DecoraftError } from 'decoraft';
// prettier-ignore
let $$class;
// prettier-ignore
const $$release: $$Release = { id: 'a2b390dfa0e9', load: () => ($$class ??= $$load()) };
// prettier-ignore
export default $$release;

// prettier-ignore
function $$load() {
const $$script = {
  release: 3,
  variables: { $$guard, cmd, DecoraftError2, qry, StateMachine, canonicalKey, DecoraftError },
  realm: { version: 1 },
  shared: [[37, $$shared0, 0, 74]],
  code: `\
const $$enter = () => {
  if (++$$guard.depth > $$guard.maxDepth || $$guard.signal[0] !== 0)
    try { $$guard.stop(); } finally { $$guard.depth--; }
};
const $$nest = (run) => { $$enter(); try { return run(); } finally { $$guard.depth--; } };
const $$resume = (frame, value) => { if (frame.depth === 0) $$enter(); frame.depth = 1; return value; };
const $$suspend = (frame, value) => { $$guard.depth -= frame.depth; frame.depth = 0; return value; };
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

// rate-limits.machine.ts

// ../support/checks.ts
function checkInteger(name, value, min = 0) { $$enter(); try {
  if (Number.isSafeInteger(value) && value >= min) return;
  throw new DecoraftError("InvalidArgument", \`\${name} must be an integer of at least \${min}, got \${value}\`);
} finally { $$guard.depth--; } }
;
var MAX_KEY_LENGTH = 1024;
function checkKey(key) { $$enter(); try {
  if (key.length <= MAX_KEY_LENGTH) return;
  throw new DecoraftError(
    "InvalidArgument",
    \`key must have at most \${MAX_KEY_LENGTH} characters, got \${key.length}\`
  );
} finally { $$guard.depth--; } }
;

// ../support/entry-ends.ts
var DIGITS = 16;
var ExpiryIndex = class {
  static {
    __name(this, "ExpiryIndex");
  }
  #sorted = $$nest(() => (new SortedKeys()));
  reset(expiries) { $$enter(); try {
    this.#sorted.reset(Array.from(expiries, ([key, expiresAtMs]) => { $$enter(); try { return toText(expiresAtMs, key); } finally { $$guard.depth--; } }));
  } finally { $$guard.depth--; } }
  add(key, expiresAtMs) { $$enter(); try {
    this.#sorted.add(toText(expiresAtMs, key));
  } finally { $$guard.depth--; } }
  delete(key, expiresAtMs) { $$enter(); try {
    this.#sorted.delete(toText(expiresAtMs, key));
  } finally { $$guard.depth--; } }
  /** Keys of the entries that have expired at \`nowMs\`, earliest first. */
  *through(nowMs) { $$enter(); const $$frame = { depth: 1 }; try {
    for (const text of this.#sorted.from("")) { if ($$guard.signal[0] !== 0) $$guard.stop();
      if (toExpiresAtMs(text) > nowMs) return;
      $$resume($$frame, yield $$suspend($$frame, text.slice(DIGITS)));
    }
  } finally { $$guard.depth -= $$frame.depth; } }
  /** The first expiry after \`nowMs\`; \`Infinity\` if there is none. */
  after(nowMs) { $$enter(); try {
    for (const text of this.#sorted.from(toText(nowMs + 1, ""))) { if ($$guard.signal[0] !== 0) $$guard.stop(); return toExpiresAtMs(text); }
    return Infinity;
  } finally { $$guard.depth--; } }
};
var toText = /* @__PURE__ */ ((expiresAtMs, key) => { $$enter(); try { return String(expiresAtMs).padStart(DIGITS, "0") + key; } finally { $$guard.depth--; } });
var toExpiresAtMs = /* @__PURE__ */ ((text) => { $$enter(); try { return Number(text.slice(0, DIGITS)); } finally { $$guard.depth--; } });

// ../support/removal.ts
function getFirst(elements, limit) { $$enter(); try {
  const first = [];
  for (const element of elements) { if ($$guard.signal[0] !== 0) $$guard.stop();
    if (first.length >= limit) break;
    first.push(element);
  }
  return first;
} finally { $$guard.depth--; } }
;

// rate-limits.machine.ts
var SLOTS = 32;
var MAX_PERIOD_MS = 1e12;
var KEYS_PER_LIMITER = 25e4;
var MAX_KEYS = 1e6;
var LIMITER = /^\\["(?:[^"\\\\]|\\\\.)*",\\d+\\]/;
var RateLimits = class extends StateMachine {
  static {
    __name(this, "RateLimits");
  }
  /** Callers choose key and policy, so the token of a user is not enough. */
  static roles = ["decoraft:backend"];
  /** Every command checks its conditions before its first visible change. */
  static $withoutRollback = true;
  static $commandsThatClaim = ["take", "block"];
  static commandsThatAddData = [];
  usages = /* @__PURE__ */ $$nest(() => (new Map()));
  #expiries = $$nest(() => (new ExpiryIndex()));
  #keyCounts = /* @__PURE__ */ $$nest(() => (new Map()));
  $shallowCollections() { $$enter(); try {
    return [this.usages];
  } finally { $$guard.depth--; } }
  $rebuildIndexes() { $$enter(); try {
    this.#expiries.reset(Array.from(this.usages, ([key, { expiresAtMs }]) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return [key, expiresAtMs]; }));
    this.#keyCounts.clear();
    for (const key of this.usages.keys()) { if ($$guard.signal[0] !== 0) $$guard.stop(); this.count(key, 1); }
  } finally { $$guard.depth--; } }
  take(key, policy, cost, extra) { $$enter(); try {
    const { algorithm, limit, windowMs } = policy;
    checkKey(key);
    checkInteger("cost", cost, 1);
    checkInteger("extra", extra);
    checkInteger("limit", limit, cost);
    checkPeriod("windowMs", windowMs);
    const { time } = this.context;
    const usage = this.replace(key) ?? this.add(key);
    if (usage.blockedUntilMs > time) return refuse(0, usage.blockedUntilMs - time);
    if (usage.expiresAtMs <= time + 2 * windowMs) this.keep(key, usage, time + 3 * windowMs);
    if (algorithm !== "token-bucket") return takeFromWindow(usage, policy, time, cost, extra);
    return (this.isLargeBucket(policy) ? takeFromLargeBucket : takeFromBucket)(
      usage,
      policy,
      time,
      cost,
      extra
    );
  } finally { $$guard.depth--; } }
  countFree(key, policy) { $$enter(); try {
    const { time } = this.context;
    const usage = this.usages.get(key);
    if (!usage) return policy.limit;
    if (usage.blockedUntilMs > time) return 0;
    if (this.isLargeBucket(policy)) return countFreeInLargeBucket(getLargeDebt(usage, policy, time), policy);
    const used = policy.algorithm === "token-bucket" ? Math.ceil(getDebt(usage, policy, time) / policy.windowMs) : usage.slots.reduce((sum, { count, freeAtMs }) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return freeAtMs > time ? sum + count : sum; }, 0);
    return Math.max(0, policy.limit - used);
  } finally { $$guard.depth--; } }
  block(key, durationMs) { $$enter(); try {
    checkKey(key);
    checkPeriod("durationMs", durationMs);
    const usage = this.replace(key) ?? this.add(key);
    usage.blockedUntilMs = this.context.time + durationMs;
    if (usage.expiresAtMs < usage.blockedUntilMs) this.keep(key, usage, usage.blockedUntilMs);
  } finally { $$guard.depth--; } }
  reset(key) { $$enter(); try {
    this.#expiries.delete(key, this.usages.get(key)?.expiresAtMs ?? 0);
    if (this.usages.delete(key)) this.count(key, -1);
  } finally { $$guard.depth--; } }
  size() { $$enter(); try {
    return this.usages.size;
  } finally { $$guard.depth--; } }
  isLargeBucket({ algorithm, limit, windowMs }) { $$enter(); try {
    return algorithm === "token-bucket" && limit * windowMs > Number.MAX_SAFE_INTEGER;
  } finally { $$guard.depth--; } }
  count(key, change) { $$enter(); try {
    const limiter = getLimiter(key);
    const count = (this.#keyCounts.get(limiter) ?? 0) + change;
    if (count === 0) this.#keyCounts.delete(limiter);
    else this.#keyCounts.set(limiter, count);
  } finally { $$guard.depth--; } }
  keep(key, usage, untilMs) { $$enter(); try {
    this.#expiries.delete(key, usage.expiresAtMs);
    usage.expiresAtMs = Math.ceil(untilMs);
    this.#expiries.add(key, usage.expiresAtMs);
  } finally { $$guard.depth--; } }
  /** Returns a copy to change, so that a snapshot can still read the original. */
  replace(key) { $$enter(); try {
    const usage = this.usages.get(key);
    if (!usage) return void 0;
    const { blockedUntilMs, debt, expiresAtMs, slots, updatedAtMs } = usage;
    const copy = { slots: slots.slice(), debt, updatedAtMs, blockedUntilMs, expiresAtMs };
    this.usages.set(key, copy);
    return copy;
  } finally { $$guard.depth--; } }
  add(key) { $$enter(); try {
    for (const expired of getFirst(this.#expiries.through(this.context.time), 8)) { if ($$guard.signal[0] !== 0) $$guard.stop(); this.reset(expired); }
    if (this.usages.size >= MAX_KEYS) this.checkRoom(getLimiter(key));
    const usage = { slots: [], debt: 0, updatedAtMs: 0, blockedUntilMs: 0, expiresAtMs: 0 };
    this.usages.set(key, usage);
    this.count(key, 1);
    return usage;
  } finally { $$guard.depth--; } }
  checkRoom(limiter) { $$enter(); try {
    const count = this.#keyCounts.get(limiter) ?? 0;
    const hasExpiredKeys = this.#expiries.after(0) <= this.context.time;
    if (count < KEYS_PER_LIMITER || hasExpiredKeys) return;
    const message = \`rate limiter \${limiter} has \${count} of \${this.usages.size} active keys; use a shorter window\`;
    throw new DecoraftError2("Overloaded", message);
  } finally { $$guard.depth--; } }
};
__decorateClass([
  cmd
], RateLimits.prototype, "take", 1);
__decorateClass([
  cmd
], RateLimits.prototype, "countFree", 1);
__decorateClass([
  cmd
], RateLimits.prototype, "block", 1);
__decorateClass([
  cmd
], RateLimits.prototype, "reset", 1);
__decorateClass([
  qry
], RateLimits.prototype, "size", 1);
function getLimiter(key) { $$enter(); try {
  return LIMITER.exec(key)?.[0] ?? "";
} finally { $$guard.depth--; } }
;
function checkPeriod(name, periodMs) { $$enter(); try {
  checkInteger(name, periodMs, 1);
  if (periodMs <= MAX_PERIOD_MS) return;
  throw new DecoraftError2("InvalidArgument", \`\${name} must be at most \${MAX_PERIOD_MS}, got \${periodMs}\`);
} finally { $$guard.depth--; } }
;
function getDebt({ debt, updatedAtMs }, { limit, windowMs }, nowMs) { $$enter(); try {
  return Math.max(0, Math.min(Number(debt), limit * windowMs) - (nowMs - updatedAtMs) * limit);
} finally { $$guard.depth--; } }
;
function grant(free, cost, extra) { $$enter(); try {
  const granted = cost + Math.min(extra, Math.floor((free - cost) / 2));
  return { granted, remaining: free - granted, retryAfterMs: 0 };
} finally { $$guard.depth--; } }
;
function refuse(free, waitMs) { $$enter(); try {
  return { granted: 0, remaining: Math.max(0, free), retryAfterMs: Math.ceil(waitMs) };
} finally { $$guard.depth--; } }
;
function takeFromBucket(usage, policy, nowMs, cost, extra) { $$enter(); try {
  const { limit, windowMs } = policy;
  const debt = usage.debt = getDebt(usage, policy, nowMs);
  usage.updatedAtMs = nowMs;
  const free = limit - Math.ceil(debt / windowMs);
  if (free < cost) return refuse(free, (debt - (limit - cost) * windowMs) / limit);
  const result = grant(free, cost, extra);
  usage.debt = debt + result.granted * windowMs;
  return result;
} finally { $$guard.depth--; } }
;
function getLargeDebt({ debt, updatedAtMs }, { limit, windowMs }, nowMs) { $$enter(); try {
  const stored = typeof debt === "bigint" ? debt : BigInt(Math.ceil(debt));
  const capacity = BigInt(limit) * BigInt(windowMs);
  const refill = BigInt(Math.floor(nowMs) - Math.floor(updatedAtMs)) * BigInt(limit);
  const left = (stored < capacity ? stored : capacity) - refill;
  return left > 0n ? left : 0n;
} finally { $$guard.depth--; } }
;
function countFreeInLargeBucket(debt, { limit, windowMs }) { $$enter(); try {
  return limit - divideUp(debt, windowMs);
} finally { $$guard.depth--; } }
;
function takeFromLargeBucket(usage, policy, nowMs, cost, extra) { $$enter(); try {
  const { limit, windowMs } = policy;
  const debt = usage.debt = getLargeDebt(usage, policy, nowMs);
  usage.updatedAtMs = nowMs;
  const free = countFreeInLargeBucket(debt, policy);
  if (free < cost) return refuse(free, divideUp(debt - BigInt(limit - cost) * BigInt(windowMs), limit));
  const result = grant(free, cost, extra);
  usage.debt = debt + BigInt(result.granted) * BigInt(windowMs);
  return result;
} finally { $$guard.depth--; } }
;
function divideUp(dividend, divisor) { $$enter(); try {
  return Number((dividend + BigInt(divisor - 1)) / BigInt(divisor));
} finally { $$guard.depth--; } }
;
function takeFromWindow({ slots }, policy, nowMs, cost, extra) { $$enter(); try {
  while ((slots[0]?.freeAtMs ?? Infinity) <= nowMs) { if ($$guard.signal[0] !== 0) $$guard.stop(); slots.shift(); }
  const free = slots.reduce((left, { count }) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return left - count; }, policy.limit);
  if (free < cost) {
    let missing = cost - free;
    const enough = slots.find(({ count }) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return (missing -= count) <= 0; });
    return refuse(free, (enough?.freeAtMs ?? nowMs) - nowMs);
  }
  const result = grant(free, cost, extra);
  const slotMs = Math.ceil(policy.windowMs / SLOTS);
  const freeAtMs = Math.ceil((nowMs + policy.windowMs) / slotMs) * slotMs;
  const last = slots.at(-1);
  if (last && last.freeAtMs >= freeAtMs)
    slots[slots.length - 1] = { freeAtMs: last.freeAtMs, count: last.count + result.granted };
  else slots.push({ freeAtMs, count: result.granted });
  return result;
} finally { $$guard.depth--; } }
;
return RateLimits;`,
  sources: ['packages/collections/src/support/checks.ts', 'packages/collections/src/support/entry-ends.ts', 'packages/collections/src/support/removal.ts', 'packages/collections/src/rate-limits/rate-limits.machine.ts'],
  lines: `
- - - - - - - - - - - - - - - - - - - - - - 6 7 8 9 6 18 21 22 23 24 25 26 27 21 - - 1:4 10 10 10 10
11 13 14 15 17 18 19 21 22 23 23 26 27 28 29 30 31 31 34 35 36 37 38 40 41 - - 2:7 8 9 10 11 12 13 14
7 - - 3:7 8 10 12 14 53 53 53 53 53 55 55 58 59 60 62 63 64 66 67 68 70 71 72 73 74 82 83 84 85 86 87
88 89 90 91 93 94 95 96 97 98 99 100 101 102 105 106 107 108 109 110 111+112@17+113@55+114@115 115 116
119 120 121 122 123 124 125 128 129 130 131 134 135 136 138 139 140 142 143 144 145 145+146@9 147 149
150 151 152 153 153 156 157 158 160 161 162 163 164 166 167 168 169 170 171 172 173 175 176 177 178 179
180 181 182 82 82 82+53@3+82@13 105 105 105+53@3+105@13 119 119 119+53@3+119@13 128 128 128+53@3+128@13
134 134 134+53@3+134@13 184 185 186 184 188 189 190 191 192 188 194 195 196 194 198 199 200 201 198 203
204 205 203 207+208@24+209@31+210@39+211@46+212@52+213@59 214 215 216 217 218 219 220 221 222 207 224
225 226 227 228 229 230 224 232 233 234 232 237+238@29+239@36+240@44+241@51+242@57+243@64 244 245 246
247 248 249 250 251 252 237 254 255 256 254 258+259@24+260@35+261@43+262@50+263@56+264@63 265 266 267
268 269 270 271 272 274 275 276 277 278 278+279@7 280 281 258 -`,
};

return $$define($$run($$script), `
machine RateLimits
cmd take(key: string, policy: RatePolicy, cost: number, extra: number): RateGrant
cmd countFree(key: string, policy: RatePolicy): number
cmd block(key: string, durationMs: number): void
cmd reset(key: string): void
qry size(): number
type RateGrant = { granted: number; remaining: number; retryAfterMs: number }
type RatePolicy = { algorithm: "sliding-window" | "token-bucket"; limit: number; windowMs: number }
`, {
  state: {
    fields: {
      usages: 'Map<string, Usage>',
    },
    types: {
      Usage: '{ slots: { freeAtMs: number; count: number }[]; debt: number | bigint; updatedAtMs: number; blockedUntilMs: number; expiresAtMs: number }',
    },
  },
  code: {
    id: 'a2b390dfa0e9',
    release: 3,
    fingerprint: {
      'command block': '071d837bdb0e',
      'command countFree': 'f95805c16932',
      'command reset': '8f62bcbfc0ce',
      'command take': 'f1482044bcff',
      'field usages': '8dd1c3c9f35b',
      hooks: 'beb369d3b363',
      bundle: '46cb23890cd7',
    },
  },
});
}
