// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 74aba1d07a0d
// @ts-nocheck
/* eslint-disable */
//| {
//|   "format": 2,
//|   "note": "Written by `decoraft generate`. Commit it: `decoraft check` compares it with the released version.",
//|   "classes": [
//|     {
//|       "machine": "ResultStore",
//|       "source": "packages/collections/src/results/result-store.machine.ts",
//|       "version": 1,
//|       "operations": [
//|         { "id": 2460719322, "kind": "qry", "signature": "get(key: string): Data | undefined" },
//|         { "id": 3474188006, "kind": "qry", "signature": "getUsage(): { entries: number; bytes: number }" },
//|         { "id": 2594095023, "kind": "cmd", "signature": "set(key: string, value: Data, policy: StorePolicy): void" },
//|         { "id": 71551142, "kind": "cmd", "signature": "claim(key: string, fingerprint: string, leaseMs: number, policy: StorePolicy): ClaimResponse" },
//|         { "id": 1219213165, "kind": "cmd", "signature": "extend(key: string, token: number, leaseMs: number, policy: StorePolicy): boolean" },
//|         { "id": 2879863897, "kind": "cmd", "signature": "complete(key: string, token: number, value: Data | undefined, policy: StorePolicy): boolean" },
//|         { "id": 620704875, "kind": "cmd", "signature": "abandon(key: string, token: number): void" },
//|         { "id": 3084541159, "kind": "cmd", "signature": "delete(key: string): boolean" },
//|         { "id": 1792577853, "kind": "cmd", "signature": "clear(): void" },
//|         { "id": 1008139384, "kind": "cmd", "signature": "expire(): void", "internal": true }
//|       ],
//|       "state": {
//|         "entries": "Map<string, StoredEntry>",
//|         "bytes": "number",
//|         "mayEvict": "boolean",
//|         "lastToken": "number",
//|         "nowMs": "number",
//|         "expiryTimer": "{ dueMs: number; timer: number } | undefined"
//|       },
//|       "types": {
//|         "ClaimResponse": "{ kind: 'claimed'; token: number; attempt: number } | { kind: 'stored'; value: Data | undefined } | { kind: 'pending' } | { kind: 'mismatch' }",
//|         "Data": "null | boolean | number | bigint | string | Date | Uint8Array | Data[] | Record<string, Data | undefined> | Map<Data, Data> | Set<Data>",
//|         "StorePolicy": "{ ttlMs: number; maxEntries: number; maxBytes: number; mayEvict: boolean }",
//|         "StoredEntry": "{ fingerprint: string; token: number; lease?: { untilMs: number; attempt: number }; value?: Data | undefined; expiresAtMs: number; bytes: number }"
//|       },
//|       "code": {
//|         "id": "d8821bd1995f",
//|         "release": 1,
//|         "fingerprint": {
//|           "command abandon": "bace00911757",
//|           "command claim": "d203a15211a8",
//|           "command clear": "72d6d8af0f05",
//|           "command complete": "46dee7716026",
//|           "command delete": "7a2c5db47bd2",
//|           "command expire": "0ddc7d942f70",
//|           "command extend": "c495132e26f4",
//|           "command set": "26741414114f",
//|           "field bytes": "731e8a229f21",
//|           "field entries": "8dd1c3c9f35b",
//|           "field expiryTimer": "4f23d948787b",
//|           "field lastToken": "731e8a229f21",
//|           "field mayEvict": "3b34e40bf88e",
//|           "field nowMs": "731e8a229f21",
//|           "hooks": "569f3d78111a"
//|         },
//|         "queries": "32aa6315d3c9",
//|         "defers": [
//|           "ResultStore.expire"
//|         ]
//|       }
//|     }
//|   ]
//| }

import { defineOperations as $$define, type Release as $$Release } from 'decoraft';
import { cmd, createDashboard, DecoraftError as DecoraftError2, derived, qry, StateMachine } from 'decoraft';
import { canonicalKey, DecoraftError } from 'decoraft';

let $$class;
const $$release: $$Release = { id: 'd8821bd1995f', load: () => ($$class ??= $$load()) };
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

// result-store.machine.ts

// ../support/checks.ts

// ../support/count-bytes.ts
var HEAD_BYTES = 5;
var NUMBER_BYTES = 9;
var DATE_BYTES = 15;
var MAX_BYTES_PER_CHARACTER = 3;
function countBytes(data) {
  if (typeof data === "string") return HEAD_BYTES + MAX_BYTES_PER_CHARACTER * data.length;
  if (typeof data === "bigint") return HEAD_BYTES + data.toString(16).length;
  if (typeof data !== "object" || data === null) return NUMBER_BYTES;
  if (data instanceof Uint8Array) return HEAD_BYTES + data.length;
  if (data instanceof Date) return DATE_BYTES;
  let bytes = HEAD_BYTES;
  if (Array.isArray(data) || data instanceof Set) {
    for (const element of data) bytes += countBytes(element);
  } else {
    const entries = data instanceof Map ? data : Object.entries(data);
    for (const [key, value] of entries) bytes += countBytes(key) + countBytes(value);
  }
  return bytes;
}
__name(countBytes, "countBytes");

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

// ../support/copy-with.ts
function copyWith(object, more) {
  return Object.assign({}, object, more);
}
__name(copyWith, "copyWith");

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

// store-scopes.ts
var SEPARATOR = "\0";
var NO_USAGE = { entries: 0, bytes: 0 };
var ScopeUsages = class {
  static {
    __name(this, "ScopeUsages");
  }
  #usages = /* @__PURE__ */ new Map();
  /** Returns `undefined` if the fingerprint has no scope. */
  get(fingerprint) {
    const scope = findScope(fingerprint);
    return scope === void 0 ? void 0 : this.#usages.get(scope) ?? NO_USAGE;
  }
  /** Counts an entry that was added (1) or deleted (-1). */
  count(entry, sign) {
    const scope = findScope(entry.fingerprint);
    if (scope === void 0) return;
    const { bytes, entries } = this.#usages.get(scope) ?? NO_USAGE;
    if (entries + sign === 0) this.#usages.delete(scope);
    else this.#usages.set(scope, { entries: entries + sign, bytes: bytes + sign * entry.bytes });
  }
  clear() {
    this.#usages.clear();
  }
};
function findScope(fingerprint) {
  return fingerprint.startsWith(SEPARATOR) ? fingerprint.split(SEPARATOR, 2)[1] : void 0;
}
__name(findScope, "findScope");

// result-store.machine.ts
var MAX_EXPIRED_PER_COMMAND = 1e3;
var ResultStore = class extends StateMachine {
  static {
    __name(this, "ResultStore");
  }
  /** Callers can read and replace every result, so the token of a user is not enough. */
  static roles = ["backend"];
  /** Every command checks its conditions before its first change. */
  static transactional = false;
  static commandsThatAddData = ["set", "claim"];
  static dashboard = createDashboard({
    title: "Results",
    housekeeping: { expire: true, extend: true }
  });
  entries = /* @__PURE__ */ new Map();
  bytes = 0;
  mayEvict = true;
  lastToken = 0;
  /** Log time of the latest `expire`. Queries have no clock. */
  nowMs = 0;
  expiryTimer;
  expiries = new ExpiryIndex();
  scopes = new ScopeUsages();
  shallowCollections() {
    return [this.entries];
  }
  restored() {
    this.expiries.reset(Array.from(this.entries, ([key, { expiresAtMs }]) => [key, expiresAtMs]));
    this.scopes.clear();
    for (const entry of this.entries.values()) this.scopes.count(entry, 1);
  }
  get(key) {
    return this.find(key, this.nowMs)?.value;
  }
  getUsage() {
    return { entries: this.entries.size, bytes: this.bytes };
  }
  set(key, value, policy) {
    this.put(key, { fingerprint: "", token: 0, value }, policy);
  }
  claim(key, fingerprint, leaseMs, policy) {
    checkInteger("leaseMs", leaseMs, 1);
    const { index, time } = this.context;
    const entry = this.find(key, time);
    if (entry && entry.fingerprint !== fingerprint) return { kind: "mismatch" };
    if (entry && !entry.lease) return { kind: "stored", value: entry.value };
    if (entry?.lease && entry.lease.untilMs > time) return { kind: "pending" };
    if (!entry) this.checkScope(fingerprint, policy);
    const token = Math.max(this.lastToken + 1, index);
    const attempt = (entry?.lease?.attempt ?? 0) + 1;
    this.put(key, { fingerprint, token, lease: { untilMs: time + leaseMs, attempt } }, policy);
    this.lastToken = token;
    return { kind: "claimed", token, attempt };
  }
  extend(key, token, leaseMs, policy) {
    checkInteger("leaseMs", leaseMs, 1);
    const entry = this.entries.get(key);
    if (entry?.token !== token) return false;
    const untilMs = this.context.time + leaseMs;
    if (entry.lease) this.put(key, { ...entry, lease: { ...entry.lease, untilMs } }, policy);
    return true;
  }
  complete(key, token, value, policy) {
    const entry = this.entries.get(key);
    if (entry?.token !== token) return false;
    if (entry.lease) this.put(key, { fingerprint: entry.fingerprint, token, value }, policy);
    return true;
  }
  abandon(key, token) {
    const entry = this.entries.get(key);
    if (entry?.token !== token || !entry.lease) return;
    const { attempt } = entry.lease;
    if (attempt === 1) this.delete(key);
    else this.entries.set(key, { ...entry, token: 0, lease: { untilMs: 0, attempt } });
  }
  delete(key) {
    const entry = this.entries.get(key);
    if (!entry) return false;
    this.bytes -= entry.bytes;
    this.scopes.count(entry, -1);
    this.expiries.delete(key, entry.expiresAtMs);
    return this.entries.delete(key);
  }
  clear() {
    this.checkUse(true);
    this.entries.clear();
    this.expiries.reset([]);
    this.scopes.clear();
    this.bytes = 0;
  }
  expire() {
    this.nowMs = this.context.time;
    this.expiryTimer = void 0;
    for (const key of getFirst(this.expiries.through(this.nowMs), MAX_EXPIRED_PER_COMMAND)) this.delete(key);
    if (this.entries.size > 0) this.ensureTimer(Math.max(this.nowMs + 1, this.expiries.after(0)));
  }
  find(key, nowMs) {
    const entry = this.entries.get(key);
    return entry && entry.expiresAtMs > nowMs ? entry : void 0;
  }
  checkUse(mayEvict) {
    if (this.entries.size === 0 || mayEvict === this.mayEvict) return;
    const message = "a Cache and IdempotencyKeys cannot share a ResultStore; register one for each";
    throw new DecoraftError2("InvalidArgument", message);
  }
  /** No scope may hold more than is still free, like the quotas of users. */
  checkScope(fingerprint, { maxBytes, maxEntries }) {
    const own = this.scopes.get(fingerprint);
    if (!own || own.entries === 0) return;
    if (own.entries < maxEntries - this.entries.size && own.bytes < maxBytes - this.bytes) return;
    const message = `the scope has ${own.entries} keys of ${own.bytes} bytes; raise maxEntries or maxBytes`;
    throw new DecoraftError2("Overloaded", message, { data: "scope" });
  }
  put(key, entry, { maxBytes, maxEntries, mayEvict, ttlMs }) {
    checkKey(key);
    checkInteger("ttlMs", ttlMs, 1);
    checkInteger("maxEntries", maxEntries, 1);
    checkInteger("maxBytes", maxBytes, 1);
    this.checkUse(mayEvict);
    const bytes = countBytes(key) + countBytes(entry.fingerprint) + countBytes(entry.value);
    if (mayEvict && bytes > maxBytes) {
      throw new DecoraftError2(
        "InvalidArgument",
        `${key} counts ${bytes} bytes; raise maxBytes from ${maxBytes}`
      );
    }
    const isFull = /* @__PURE__ */ __name(() => this.entries.size >= maxEntries || this.bytes + bytes > maxBytes, "isFull");
    if (!mayEvict && !this.entries.has(key) && isFull()) {
      const message = `the store is full (${this.entries.size} keys, ${this.bytes} bytes); raise maxEntries or maxBytes`;
      throw new DecoraftError2("Overloaded", message);
    }
    const fromMs = entry.lease?.untilMs ?? this.context.time;
    const expiresAtMs = Math.min(Math.ceil(fromMs + ttlMs), Number.MAX_SAFE_INTEGER);
    this.ensureTimer(expiresAtMs);
    this.delete(key);
    this.mayEvict = mayEvict;
    while (this.mayEvict && isFull()) {
      for (const first of getFirst(this.expiries.through(Infinity), 1)) this.delete(first);
    }
    this.entries.set(key, copyWith(entry, { expiresAtMs, bytes }));
    this.expiries.add(key, expiresAtMs);
    this.bytes += bytes;
    this.scopes.count({ fingerprint: entry.fingerprint, bytes }, 1);
  }
  /** Makes sure that `expire` runs at `dueMs` or earlier. */
  ensureTimer(dueMs) {
    if (this.expiryTimer && this.expiryTimer.dueMs <= dueMs) return;
    if (this.expiryTimer) this.cancel(this.expiryTimer.timer);
    this.expiryTimer = void 0;
    const timer = this.scheduleReserved(dueMs - this.context.time, "expire");
    this.expiryTimer = { dueMs, timer };
  }
};
__decorateClass([
  derived
], ResultStore.prototype, "expiries", 2);
__decorateClass([
  derived
], ResultStore.prototype, "scopes", 2);
__decorateClass([
  qry
], ResultStore.prototype, "get", 1);
__decorateClass([
  qry
], ResultStore.prototype, "getUsage", 1);
__decorateClass([
  cmd
], ResultStore.prototype, "set", 1);
__decorateClass([
  cmd
], ResultStore.prototype, "claim", 1);
__decorateClass([
  cmd
], ResultStore.prototype, "extend", 1);
__decorateClass([
  cmd
], ResultStore.prototype, "complete", 1);
__decorateClass([
  cmd
], ResultStore.prototype, "abandon", 1);
__decorateClass([
  cmd
], ResultStore.prototype, "delete", 1);
__decorateClass([
  cmd
], ResultStore.prototype, "clear", 1);
__decorateClass([
  cmd({ internal: true })
], ResultStore.prototype, "expire", 1);

return $$define(ResultStore, `
machine ResultStore
qry get(key: string): Data | undefined
qry getUsage(): { entries: number; bytes: number }
cmd set(key: string, value: Data, policy: StorePolicy): void
cmd claim(key: string, fingerprint: string, leaseMs: number, policy: StorePolicy): ClaimResponse
cmd extend(key: string, token: number, leaseMs: number, policy: StorePolicy): boolean
cmd complete(key: string, token: number, value: Data | undefined, policy: StorePolicy): boolean
cmd abandon(key: string, token: number): void
cmd delete(key: string): boolean
cmd clear(): void
internal cmd expire(): void
type ClaimResponse = { kind: "claimed"; token: number; attempt: number } | { kind: "stored"; value: Data |
  undefined } | { kind: "pending" } | { kind: "mismatch" }
type Data = null | boolean | number | bigint | string | Date | Uint8Array | Data[] | Record<string, Data |
  undefined> | Map<Data, Data> | Set<Data>
type StorePolicy = { ttlMs: number; maxEntries: number; maxBytes: number; mayEvict: boolean }
`, {
  state: {
    fields: {
      entries: 'Map<string, StoredEntry>',
      bytes: 'number',
      mayEvict: 'boolean',
      lastToken: 'number',
      nowMs: 'number',
      expiryTimer: '{ dueMs: number; timer: number } | undefined',
    },
    types: {
      Data: 'null | boolean | number | bigint | string | Date | Uint8Array | Data[] | Record<string, Data | undefined> | Map<Data, Data> | Set<Data>',
      StoredEntry: '{ fingerprint: string; token: number; lease?: { untilMs: number; attempt: number }; value?: Data | undefined; expiresAtMs: number; bytes: number }',
    },
  },
  code: {
    id: 'd8821bd1995f',
    release: 1,
    fingerprint: {
      'command abandon': 'bace00911757',
      'command claim': 'd203a15211a8',
      'command clear': '72d6d8af0f05',
      'command complete': '46dee7716026',
      'command delete': '7a2c5db47bd2',
      'command expire': '0ddc7d942f70',
      'command extend': 'c495132e26f4',
      'command set': '26741414114f',
      'field bytes': '731e8a229f21',
      'field entries': '8dd1c3c9f35b',
      'field expiryTimer': '4f23d948787b',
      'field lastToken': '731e8a229f21',
      'field mayEvict': '3b34e40bf88e',
      'field nowMs': '731e8a229f21',
      hooks: '569f3d78111a',
    },
  },
});
}
