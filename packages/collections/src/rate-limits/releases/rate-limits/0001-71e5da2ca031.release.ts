// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 8fd4a2b0b036
// @ts-nocheck
/* eslint-disable */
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
//|         "id": "71e5da2ca031",
//|         "release": 1,
//|         "fingerprint": {
//|           "command block": "bdebfc6eb38c",
//|           "command countFree": "f95805c16932",
//|           "command reset": "33134fd1cf2d",
//|           "command take": "fae3716495d4",
//|           "field usages": "8dd1c3c9f35b",
//|           "hooks": "59a7cae3ec8b"
//|         },
//|         "queries": "39960eb93cb2",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

import { defineOperations as $$define, type Release as $$Release } from 'decoraft';
import { cmd, DecoraftError as DecoraftError2, derived, qry, StateMachine } from 'decoraft';
import { canonicalKey, DecoraftError } from 'decoraft';

let $$class;
const $$release: $$Release = { id: '71e5da2ca031', load: () => ($$class ??= $$load()) };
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

// rate-limits.machine.ts

// ../support/checks.ts
function checkInteger(name, value, min = 0) {
  if (Number.isSafeInteger(value) && value >= min) return;
  throw new DecoraftError("InvalidArgument", `${name} must be an integer of at least ${min}, got ${value}`);
}
__name(checkInteger, "checkInteger");
var MAX_KEY_LENGTH = 1024;
function checkKey(key) {
  if (key.length <= MAX_KEY_LENGTH) return;
  throw new DecoraftError(
    "InvalidArgument",
    `key must have at most ${MAX_KEY_LENGTH} characters, got ${key.length}`
  );
}
__name(checkKey, "checkKey");

// ../support/sorted-keys.ts
var MAX_KEYS_PER_BLOCK = 512;
function sortKeys(keys) {
  return Array.from(keys).toSorted((left, right) => left < right ? -1 : 1);
}
__name(sortKeys, "sortKeys");
var SortedKeys = class {
  static {
    __name(this, "SortedKeys");
  }
  /** Sorted and non-empty. All keys of a block come before those of the next. */
  #blocks = [];
  get isEmpty() {
    return this.#blocks.length === 0;
  }
  /** Replaces all keys. @param keys Distinct, in any order. */
  reset(keys) {
    const sorted = sortKeys(keys);
    this.#blocks = [];
    const half = MAX_KEYS_PER_BLOCK / 2;
    for (let at = 0; at < sorted.length; at += half) this.#blocks.push(sorted.slice(at, at + half));
  }
  /** @param key Must not be present. */
  add(key) {
    const at = this.#getBlock(key);
    const block = this.#blocks[at];
    if (!block) return void this.#blocks.push([key]);
    block.splice(findPlace(block, key), 0, key);
    if (block.length > MAX_KEYS_PER_BLOCK)
      this.#blocks.splice(at + 1, 0, block.splice(MAX_KEYS_PER_BLOCK / 2));
  }
  /** @param key Must be present. */
  delete(key) {
    const at = this.#getBlock(key);
    const block = this.#blocks[at];
    if (!block) return;
    const place = findPlace(block, key);
    if (block[place] !== key) return;
    block.splice(place, 1);
    if (block.length === 0) this.#blocks.splice(at, 1);
  }
  /** Iterates over the keys from `key` on, in order. The keys must not change during the iteration. */
  *from(key) {
    const first = this.#getBlock(key);
    for (let at = first; at < this.#blocks.length; at++) {
      const block = this.#blocks[at] ?? [];
      const begin = at === first ? findPlace(block, key) : 0;
      for (let place = begin; place < block.length; place++) yield block[place];
    }
  }
  /** Index of the last block that starts at or before `key`; 0 if there is none. */
  #getBlock(key) {
    let [low, high] = [0, this.#blocks.length - 1];
    while (low < high) {
      const middle = low + high + 1 >> 1;
      if (this.#blocks[middle]?.[0] <= key) low = middle;
      else high = middle - 1;
    }
    return low;
  }
};
function findPlace(block, key) {
  let [low, high] = [0, block.length];
  while (low < high) {
    const middle = low + high >> 1;
    if (block[middle] < key) low = middle + 1;
    else high = middle;
  }
  return low;
}
__name(findPlace, "findPlace");

// ../support/entry-ends.ts
var DIGITS = 16;
var ExpiryIndex = class {
  static {
    __name(this, "ExpiryIndex");
  }
  #sorted = new SortedKeys();
  reset(expiries) {
    this.#sorted.reset(Array.from(expiries, ([key, expiresAtMs]) => toText(expiresAtMs, key)));
  }
  add(key, expiresAtMs) {
    this.#sorted.add(toText(expiresAtMs, key));
  }
  delete(key, expiresAtMs) {
    this.#sorted.delete(toText(expiresAtMs, key));
  }
  /** Keys of the entries that have expired at `nowMs`, earliest first. */
  *through(nowMs) {
    for (const text of this.#sorted.from("")) {
      if (toExpiresAtMs(text) > nowMs) return;
      yield text.slice(DIGITS);
    }
  }
  /** The first expiry after `nowMs`; `Infinity` if there is none. */
  after(nowMs) {
    for (const text of this.#sorted.from(toText(nowMs + 1, ""))) return toExpiresAtMs(text);
    return Infinity;
  }
};
var toText = /* @__PURE__ */ __name((expiresAtMs, key) => String(expiresAtMs).padStart(DIGITS, "0") + key, "toText");
var toExpiresAtMs = /* @__PURE__ */ __name((text) => Number(text.slice(0, DIGITS)), "toExpiresAtMs");

// ../support/removal.ts
function getFirst(elements, limit) {
  const first = [];
  for (const element of elements) {
    if (first.length >= limit) break;
    first.push(element);
  }
  return first;
}
__name(getFirst, "getFirst");

// rate-limits.machine.ts
var SLOTS = 32;
var MAX_PERIOD_MS = 1e12;
var KEYS_PER_LIMITER = 25e4;
var MAX_KEYS = 1e6;
var LIMITER = /^\["(?:[^"\\]|\\.)*",\d+\]/;
var RateLimits = class extends StateMachine {
  static {
    __name(this, "RateLimits");
  }
  /** Callers choose key and policy, so the token of a user is not enough. */
  static roles = ["backend"];
  /** Every command checks its conditions before its first visible change. */
  static transactional = false;
  static commandsThatAddData = [];
  usages = /* @__PURE__ */ new Map();
  expiries = new ExpiryIndex();
  keyCounts = /* @__PURE__ */ new Map();
  shallowCollections() {
    return [this.usages];
  }
  restored() {
    this.expiries.reset(Array.from(this.usages, ([key, { expiresAtMs }]) => [key, expiresAtMs]));
    this.keyCounts.clear();
    for (const key of this.usages.keys()) this.count(key, 1);
  }
  take(key, policy, cost, extra) {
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
  }
  countFree(key, policy) {
    const { time } = this.context;
    const usage = this.usages.get(key);
    if (!usage) return policy.limit;
    if (usage.blockedUntilMs > time) return 0;
    if (this.isLargeBucket(policy)) return countFreeInLargeBucket(getLargeDebt(usage, policy, time), policy);
    const used = policy.algorithm === "token-bucket" ? Math.ceil(getDebt(usage, policy, time) / policy.windowMs) : usage.slots.reduce((sum, { count, freeAtMs }) => freeAtMs > time ? sum + count : sum, 0);
    return Math.max(0, policy.limit - used);
  }
  block(key, durationMs) {
    checkKey(key);
    checkPeriod("durationMs", durationMs);
    const usage = this.replace(key) ?? this.add(key);
    usage.blockedUntilMs = this.context.time + durationMs;
    if (usage.expiresAtMs < usage.blockedUntilMs) this.keep(key, usage, usage.blockedUntilMs);
  }
  reset(key) {
    this.expiries.delete(key, this.usages.get(key)?.expiresAtMs ?? 0);
    if (this.usages.delete(key)) this.count(key, -1);
  }
  size() {
    return this.usages.size;
  }
  isLargeBucket({ algorithm, limit, windowMs }) {
    return algorithm === "token-bucket" && limit * windowMs > Number.MAX_SAFE_INTEGER;
  }
  count(key, change) {
    const limiter = getLimiter(key);
    const count = (this.keyCounts.get(limiter) ?? 0) + change;
    if (count === 0) this.keyCounts.delete(limiter);
    else this.keyCounts.set(limiter, count);
  }
  keep(key, usage, untilMs) {
    this.expiries.delete(key, usage.expiresAtMs);
    usage.expiresAtMs = Math.ceil(untilMs);
    this.expiries.add(key, usage.expiresAtMs);
  }
  /** Returns a copy to change, so that a snapshot can still read the original. */
  replace(key) {
    const usage = this.usages.get(key);
    if (!usage) return void 0;
    const { blockedUntilMs, debt, expiresAtMs, slots, updatedAtMs } = usage;
    const copy = { slots: slots.slice(), debt, updatedAtMs, blockedUntilMs, expiresAtMs };
    this.usages.set(key, copy);
    return copy;
  }
  add(key) {
    for (const expired of getFirst(this.expiries.through(this.context.time), 8)) this.reset(expired);
    if (this.usages.size >= MAX_KEYS) this.checkRoom(getLimiter(key));
    const usage = { slots: [], debt: 0, updatedAtMs: 0, blockedUntilMs: 0, expiresAtMs: 0 };
    this.usages.set(key, usage);
    this.count(key, 1);
    return usage;
  }
  checkRoom(limiter) {
    const count = this.keyCounts.get(limiter) ?? 0;
    const hasExpiredKeys = this.expiries.after(0) <= this.context.time;
    if (count < KEYS_PER_LIMITER || hasExpiredKeys) return;
    const message = `rate limiter ${limiter} has ${count} of ${this.usages.size} active keys; use a shorter window`;
    throw new DecoraftError2("Overloaded", message);
  }
};
__decorateClass([
  derived
], RateLimits.prototype, "expiries", 2);
__decorateClass([
  derived
], RateLimits.prototype, "keyCounts", 2);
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
function getLimiter(key) {
  return LIMITER.exec(key)?.[0] ?? "";
}
__name(getLimiter, "getLimiter");
function checkPeriod(name, periodMs) {
  checkInteger(name, periodMs, 1);
  if (periodMs <= MAX_PERIOD_MS) return;
  throw new DecoraftError2("InvalidArgument", `${name} must be at most ${MAX_PERIOD_MS}, got ${periodMs}`);
}
__name(checkPeriod, "checkPeriod");
function getDebt({ debt, updatedAtMs }, { limit, windowMs }, nowMs) {
  return Math.max(0, Math.min(Number(debt), limit * windowMs) - (nowMs - updatedAtMs) * limit);
}
__name(getDebt, "getDebt");
function grant(free, cost, extra) {
  const granted = cost + Math.min(extra, Math.floor((free - cost) / 2));
  return { granted, remaining: free - granted, retryAfterMs: 0 };
}
__name(grant, "grant");
function refuse(free, waitMs) {
  return { granted: 0, remaining: Math.max(0, free), retryAfterMs: Math.ceil(waitMs) };
}
__name(refuse, "refuse");
function takeFromBucket(usage, policy, nowMs, cost, extra) {
  const { limit, windowMs } = policy;
  const debt = usage.debt = getDebt(usage, policy, nowMs);
  usage.updatedAtMs = nowMs;
  const free = limit - Math.ceil(debt / windowMs);
  if (free < cost) return refuse(free, (debt - (limit - cost) * windowMs) / limit);
  const result = grant(free, cost, extra);
  usage.debt = debt + result.granted * windowMs;
  return result;
}
__name(takeFromBucket, "takeFromBucket");
function getLargeDebt({ debt, updatedAtMs }, { limit, windowMs }, nowMs) {
  const stored = typeof debt === "bigint" ? debt : BigInt(Math.ceil(debt));
  const capacity = BigInt(limit) * BigInt(windowMs);
  const refill = BigInt(Math.floor(nowMs) - Math.floor(updatedAtMs)) * BigInt(limit);
  const left = (stored < capacity ? stored : capacity) - refill;
  return left > 0n ? left : 0n;
}
__name(getLargeDebt, "getLargeDebt");
function countFreeInLargeBucket(debt, { limit, windowMs }) {
  return limit - divideUp(debt, windowMs);
}
__name(countFreeInLargeBucket, "countFreeInLargeBucket");
function takeFromLargeBucket(usage, policy, nowMs, cost, extra) {
  const { limit, windowMs } = policy;
  const debt = usage.debt = getLargeDebt(usage, policy, nowMs);
  usage.updatedAtMs = nowMs;
  const free = countFreeInLargeBucket(debt, policy);
  if (free < cost) return refuse(free, divideUp(debt - BigInt(limit - cost) * BigInt(windowMs), limit));
  const result = grant(free, cost, extra);
  usage.debt = debt + BigInt(result.granted) * BigInt(windowMs);
  return result;
}
__name(takeFromLargeBucket, "takeFromLargeBucket");
function divideUp(dividend, divisor) {
  return Number((dividend + BigInt(divisor - 1)) / BigInt(divisor));
}
__name(divideUp, "divideUp");
function takeFromWindow({ slots }, policy, nowMs, cost, extra) {
  while ((slots[0]?.freeAtMs ?? Infinity) <= nowMs) slots.shift();
  const free = slots.reduce((left, { count }) => left - count, policy.limit);
  if (free < cost) {
    let missing = cost - free;
    const enough = slots.find(({ count }) => (missing -= count) <= 0);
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
}
__name(takeFromWindow, "takeFromWindow");

return $$define(RateLimits, `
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
    id: '71e5da2ca031',
    release: 1,
    fingerprint: {
      'command block': 'bdebfc6eb38c',
      'command countFree': 'f95805c16932',
      'command reset': '33134fd1cf2d',
      'command take': 'fae3716495d4',
      'field usages': '8dd1c3c9f35b',
      hooks: '59a7cae3ec8b',
    },
  },
});
}
