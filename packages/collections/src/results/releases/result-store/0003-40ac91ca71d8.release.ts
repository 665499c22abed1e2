// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 648705c0de85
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
//|         "id": "40ac91ca71d8",
//|         "release": 3,
//|         "fingerprint": {
//|           "command abandon": "7dc38b134216",
//|           "command claim": "b01a0e379bda",
//|           "command clear": "1dddefc0daca",
//|           "command complete": "8537dbfb8030",
//|           "command delete": "24f55b663c74",
//|           "command expire": "3e27a3d5bd54",
//|           "command extend": "81f7746c058c",
//|           "command set": "3026e9b95383",
//|           "field bytes": "731e8a229f21",
//|           "field entries": "8dd1c3c9f35b",
//|           "field expiryTimer": "4f23d948787b",
//|           "field lastToken": "731e8a229f21",
//|           "field mayEvict": "3b34e40bf88e",
//|           "field nowMs": "731e8a229f21",
//|           "hooks": "334713ca06a1",
//|           "bundle": "5bc43d35f132"
//|         },
//|         "queries": "9749cbf5c2c3",
//|         "defers": [
//|           "ResultStore.expire"
//|         ]
//|       }
//|     }
//|   ]
//| }

// Inputs: 970e21998256
// prettier-ignore
import $$shared0 from '../_modules/sorted-keys-ts-62cb0348ffc6.release.js';
// prettier-ignore
import { callGuard as $$guard } from 'decoraft/generated/server';
// prettier-ignore
import { defineOperations as $$define, runScript as $$run, type Release as $$Release } from 'decoraft/generated/server';
// prettier-ignore
import { cmd, createDashboard, DecoraftError as DecoraftError2, qry, StateMachine } from 'decoraft';
// prettier-ignore
import { canonicalKey, DecoraftError } from 'decoraft';
// prettier-ignore
let $$class;
// prettier-ignore
const $$release: $$Release = { id: '40ac91ca71d8', load: () => ($$class ??= $$load()) };
// prettier-ignore
export default $$release;

// prettier-ignore
function $$load() {
const $$script = {
  release: 3,
  variables: { $$guard, cmd, createDashboard, DecoraftError2, qry, StateMachine, canonicalKey, DecoraftError },
  realm: { version: 1 },
  shared: [[67, $$shared0, 0, 74]],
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

// result-store.machine.ts

// ../support/checks.ts

// ../support/count-bytes.ts
var HEAD_BYTES = 5;
var NUMBER_BYTES = 9;
var DATE_BYTES = 15;
var MAX_BYTES_PER_CHARACTER = 3;
function countBytes(data) { $$enter(); try {
  if (typeof data === "string") return HEAD_BYTES + MAX_BYTES_PER_CHARACTER * data.length;
  if (typeof data === "bigint") return HEAD_BYTES + data.toString(16).length;
  if (typeof data !== "object" || data === null) return NUMBER_BYTES;
  if (data instanceof Uint8Array) return HEAD_BYTES + data.length;
  if (data instanceof Date) return DATE_BYTES;
  let bytes = HEAD_BYTES;
  if (Array.isArray(data) || data instanceof Set) {
    for (const element of data) { if ($$guard.signal[0] !== 0) $$guard.stop(); bytes += countBytes(element); }
  } else {
    const entries = data instanceof Map ? data : Object.entries(data);
    for (const [key, value] of entries) { if ($$guard.signal[0] !== 0) $$guard.stop(); bytes += countBytes(key) + countBytes(value); }
  }
  return bytes;
} finally { $$guard.depth--; } }
;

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

// ../support/copy-with.ts
function copyWith(object, more) { $$enter(); try {
  return Object.assign({}, object, more);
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

// store-scopes.ts
var SEPARATOR = "\\0";
var NO_USAGE = { entries: 0, bytes: 0 };
var ScopeUsages = class {
  static {
    __name(this, "ScopeUsages");
  }
  #usages = /* @__PURE__ */ $$nest(() => (new Map()));
  /** Returns \`undefined\` if the fingerprint has no scope. */
  get(fingerprint) { $$enter(); try {
    const scope = findScope(fingerprint);
    return scope === void 0 ? void 0 : this.#usages.get(scope) ?? NO_USAGE;
  } finally { $$guard.depth--; } }
  /** Counts an entry that was added (1) or deleted (-1). */
  count(entry, sign) { $$enter(); try {
    const scope = findScope(entry.fingerprint);
    if (scope === void 0) return;
    const { bytes, entries } = this.#usages.get(scope) ?? NO_USAGE;
    if (entries + sign === 0) this.#usages.delete(scope);
    else this.#usages.set(scope, { entries: entries + sign, bytes: bytes + sign * entry.bytes });
  } finally { $$guard.depth--; } }
  clear() { $$enter(); try {
    this.#usages.clear();
  } finally { $$guard.depth--; } }
};
function findScope(fingerprint) { $$enter(); try {
  return fingerprint.startsWith(SEPARATOR) ? fingerprint.split(SEPARATOR, 2)[1] : void 0;
} finally { $$guard.depth--; } }
;

// result-store.machine.ts
var MAX_EXPIRED_PER_COMMAND = 1e3;
var ResultStore = class extends StateMachine {
  static {
    __name(this, "ResultStore");
  }
  /** Callers can read and replace every result, so the token of a user is not enough. */
  static roles = ["decoraft:backend"];
  /** Every command checks its conditions before its first change. */
  static $withoutRollback = true;
  static commandsThatAddData = ["set", "claim"];
  static dashboard = $$nest(() => (createDashboard({
    title: "Results",
    housekeeping: { expire: true, extend: true }
  })));
  entries = /* @__PURE__ */ $$nest(() => (new Map()));
  bytes = 0;
  mayEvict = true;
  lastToken = 0;
  /** Log time of the latest \`expire\`. Queries have no clock. */
  nowMs = 0;
  expiryTimer;
  #expiries = $$nest(() => (new ExpiryIndex()));
  #scopes = $$nest(() => (new ScopeUsages()));
  $shallowCollections() { $$enter(); try {
    return [this.entries];
  } finally { $$guard.depth--; } }
  $rebuildIndexes() { $$enter(); try {
    this.#expiries.reset(Array.from(this.entries, ([key, { expiresAtMs }]) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return [key, expiresAtMs]; }));
    this.#scopes.clear();
    for (const entry of this.entries.values()) { if ($$guard.signal[0] !== 0) $$guard.stop(); this.#scopes.count(entry, 1); }
  } finally { $$guard.depth--; } }
  get(key) { $$enter(); try {
    return this.find(key, this.nowMs)?.value;
  } finally { $$guard.depth--; } }
  getUsage() { $$enter(); try {
    return { entries: this.entries.size, bytes: this.bytes };
  } finally { $$guard.depth--; } }
  set(key, value, policy) { $$enter(); try {
    this.put(key, { fingerprint: "", token: 0, value }, policy);
  } finally { $$guard.depth--; } }
  claim(key, fingerprint, leaseMs, policy) { $$enter(); try {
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
  } finally { $$guard.depth--; } }
  extend(key, token, leaseMs, policy) { $$enter(); try {
    checkInteger("leaseMs", leaseMs, 1);
    const entry = this.entries.get(key);
    if (entry?.token !== token) return false;
    const untilMs = this.context.time + leaseMs;
    if (entry.lease) this.put(key, { ...entry, lease: { ...entry.lease, untilMs } }, policy);
    return true;
  } finally { $$guard.depth--; } }
  complete(key, token, value, policy) { $$enter(); try {
    const entry = this.entries.get(key);
    if (entry?.token !== token) return false;
    if (entry.lease) this.put(key, { fingerprint: entry.fingerprint, token, value }, policy);
    return true;
  } finally { $$guard.depth--; } }
  abandon(key, token) { $$enter(); try {
    const entry = this.entries.get(key);
    if (entry?.token !== token || !entry.lease) return;
    const { attempt } = entry.lease;
    if (attempt === 1) this.delete(key);
    else this.entries.set(key, { ...entry, token: 0, lease: { untilMs: 0, attempt } });
  } finally { $$guard.depth--; } }
  delete(key) { $$enter(); try {
    const entry = this.entries.get(key);
    if (!entry) return false;
    this.bytes -= entry.bytes;
    this.#scopes.count(entry, -1);
    this.#expiries.delete(key, entry.expiresAtMs);
    return this.entries.delete(key);
  } finally { $$guard.depth--; } }
  clear() { $$enter(); try {
    this.checkUse(true);
    this.entries.clear();
    this.#expiries.reset([]);
    this.#scopes.clear();
    this.bytes = 0;
  } finally { $$guard.depth--; } }
  expire() { $$enter(); try {
    this.nowMs = this.context.time;
    this.expiryTimer = void 0;
    for (const key of getFirst(this.#expiries.through(this.nowMs), MAX_EXPIRED_PER_COMMAND)) { if ($$guard.signal[0] !== 0) $$guard.stop(); this.delete(key); }
    if (this.entries.size > 0) this.ensureTimer(Math.max(this.nowMs + 1, this.#expiries.after(0)));
  } finally { $$guard.depth--; } }
  find(key, nowMs) { $$enter(); try {
    const entry = this.entries.get(key);
    return entry && entry.expiresAtMs > nowMs ? entry : void 0;
  } finally { $$guard.depth--; } }
  checkUse(mayEvict) { $$enter(); try {
    if (this.entries.size === 0 || mayEvict === this.mayEvict) return;
    const message = "a Cache and IdempotencyKeys cannot share a ResultStore; register one for each";
    throw new DecoraftError2("InvalidArgument", message);
  } finally { $$guard.depth--; } }
  /** No scope may hold more than is still free, like the quotas of users. */
  checkScope(fingerprint, { maxBytes, maxEntries }) { $$enter(); try {
    const own = this.#scopes.get(fingerprint);
    if (!own || own.entries === 0) return;
    if (own.entries < maxEntries - this.entries.size && own.bytes < maxBytes - this.bytes) return;
    const message = \`the scope has \${own.entries} keys of \${own.bytes} bytes; raise maxEntries or maxBytes\`;
    throw new DecoraftError2("Overloaded", message, { data: "scope" });
  } finally { $$guard.depth--; } }
  put(key, entry, { maxBytes, maxEntries, mayEvict, ttlMs }) { $$enter(); try {
    checkKey(key);
    checkInteger("ttlMs", ttlMs, 1);
    checkInteger("maxEntries", maxEntries, 1);
    checkInteger("maxBytes", maxBytes, 1);
    this.checkUse(mayEvict);
    const bytes = countBytes(key) + countBytes(entry.fingerprint) + countBytes(entry.value);
    if (mayEvict && bytes > maxBytes) {
      throw new DecoraftError2(
        "InvalidArgument",
        \`\${key} counts \${bytes} bytes; raise maxBytes from \${maxBytes}\`
      );
    }
    const isFull = /* @__PURE__ */ (() => this.entries.size >= maxEntries || this.bytes + bytes > maxBytes);
    if (!mayEvict && !this.entries.has(key) && isFull()) {
      const message = \`the store is full (\${this.entries.size} keys, \${this.bytes} bytes); raise maxEntries or maxBytes\`;
      throw new DecoraftError2("Overloaded", message);
    }
    const fromMs = entry.lease?.untilMs ?? this.context.time;
    const expiresAtMs = Math.min(Math.ceil(fromMs + ttlMs), Number.MAX_SAFE_INTEGER);
    this.ensureTimer(expiresAtMs);
    this.delete(key);
    this.mayEvict = mayEvict;
    while (this.mayEvict && isFull()) { if ($$guard.signal[0] !== 0) $$guard.stop();
      for (const first of getFirst(this.#expiries.through(Infinity), 1)) { if ($$guard.signal[0] !== 0) $$guard.stop(); this.delete(first); }
    }
    this.entries.set(key, copyWith(entry, { expiresAtMs, bytes }));
    this.#expiries.add(key, expiresAtMs);
    this.bytes += bytes;
    this.#scopes.count({ fingerprint: entry.fingerprint, bytes }, 1);
  } finally { $$guard.depth--; } }
  /** Makes sure that \`expire\` runs at \`dueMs\` or earlier. */
  ensureTimer(dueMs) { $$enter(); try {
    if (this.expiryTimer && this.expiryTimer.dueMs <= dueMs) return;
    if (this.expiryTimer) this.cancel(this.expiryTimer.timer);
    this.expiryTimer = void 0;
    const timer = this.scheduleReserved(dueMs - this.context.time, "expire");
    this.expiryTimer = { dueMs, timer };
  } finally { $$guard.depth--; } }
};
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
return ResultStore;`,
  sources: ['packages/collections/src/support/count-bytes.ts', 'packages/collections/src/support/checks.ts', 'packages/collections/src/support/copy-with.ts', 'packages/collections/src/support/entry-ends.ts', 'packages/collections/src/support/removal.ts', 'packages/collections/src/results/store-scopes.ts', 'packages/collections/src/results/result-store.machine.ts'],
  lines: `
- - - - - - - - - - - - - - - - - - - - - - - - 9 10 11 12 15 16 17 18 19 20 21 22 23 24 25 26 27 28
29 15 - - 1:6 7 8 9 6 18 21 22 23 24 25 26 27 21 - - 2:5 6 7 5 - - 3:4 10 10 10 10 11 13 14 15 17 18
19 21 22 23 23 26 27 28 29 30 31 31 34 35 36 37 38 40 41 - - 4:7 8 9 10 11 12 13 14 7 - - 5:6 13 20 20
20 20 21 21 24 25 26 27 27 30 31 32 33 34 34+35@9 36 38 39 40 41 43 44 45 43 - - 6:10 47 47 47 47 47
49 49 52 53 55 56 57 58 60 61 62 63 63 65 66 67 68 70 71 72 74 75 76 77 78 81 82 83 86 87 88 91 92 93
96 97 98 99 100 101 102 103 104 105 106 107 108 109 112 113 114 115 116 117 118 119 125 126 127 128 129
130 133 134 135 137 138 138+139@9 140 143 144 145 146 147 148 149 150 153 154 155 156 157 158 159 162
163 164 165 166 167 169 170 171 172 174 175 176 177 178 178 181 182 183 184 185 186 187 189 190 191 192
193 194 195 196 197 198 199 200 201 202 204 205 206 207 208 209 210 211 212 213 214 215 216 217 218 219
220 220 223 224 225 226 227 228 229 230 81 81 81+47@3+81@14 86 86 86+47@3+86@14 91 91 91+47@3+91@14 96
96 96+47@3+96@14 112 112 112+47@3+112@14 125 125 125+47@3+125@14 133 133 133+47@3+133@14 143 143 143+47@3+143@14
153 153 153+47@3+153@14 162 162 162+47@3+162@14 -`,
};

return $$define($$run($$script), `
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
    id: '40ac91ca71d8',
    release: 3,
    fingerprint: {
      'command abandon': '7dc38b134216',
      'command claim': 'b01a0e379bda',
      'command clear': '1dddefc0daca',
      'command complete': '8537dbfb8030',
      'command delete': '24f55b663c74',
      'command expire': '3e27a3d5bd54',
      'command extend': '81f7746c058c',
      'command set': '3026e9b95383',
      'field bytes': '731e8a229f21',
      'field entries': '8dd1c3c9f35b',
      'field expiryTimer': '4f23d948787b',
      'field lastToken': '731e8a229f21',
      'field mayEvict': '3b34e40bf88e',
      'field nowMs': '731e8a229f21',
      hooks: '334713ca06a1',
      bundle: '5bc43d35f132',
    },
  },
});
}
