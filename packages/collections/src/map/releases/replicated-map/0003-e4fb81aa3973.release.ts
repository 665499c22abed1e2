// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 5b3c3076ebc0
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
//|       "machine": "ReplicatedMap",
//|       "source": "packages/collections/src/map/replicated-map.machine.ts",
//|       "version": 1,
//|       "operations": [
//|         { "id": 2303576303, "kind": "sub", "signature": "onChanged(key: string): MapChange" },
//|         { "id": 1218478675, "kind": "sub", "signature": "onPrefixChanged(prefix: string): MapChange" },
//|         { "id": 2460719322, "kind": "qry", "signature": "get(key: string): Data | undefined" },
//|         { "id": 697362239, "kind": "qry", "signature": "getEntry(key: string): MapEntry | undefined" },
//|         { "id": 4035847447, "kind": "qry", "signature": "has(key: string): boolean" },
//|         { "id": 1868026602, "kind": "qry", "signature": "size(): number" },
//|         { "id": 4249617701, "kind": "qry", "signature": "entriesPage(options?: PageOptions): MapPage" },
//|         { "id": 1623023606, "kind": "qry", "signature": "keysPage(options?: PageOptions): KeyPage" },
//|         { "id": 2594095023, "kind": "cmd", "signature": "set(key: string, value: Data, options?: SetOptions): Data | undefined" },
//|         { "id": 3791888986, "kind": "cmd", "signature": "compareAndSet(key: string, expected: Data | undefined, value: Data, options?: SetOptions): boolean" },
//|         { "id": 4076568029, "kind": "cmd", "signature": "setIfVersion(key: string, version: number, value: Data, options?: SetOptions): number | undefined" },
//|         { "id": 3084541159, "kind": "cmd", "signature": "delete(key: string): Data | undefined" },
//|         { "id": 341537458, "kind": "cmd", "signature": "deleteIfVersion(key: string, version: number): boolean" },
//|         { "id": 2357521850, "kind": "cmd", "signature": "touch(key: string, ttlMs?: number): boolean" },
//|         { "id": 1792577853, "kind": "cmd", "signature": "clear(): number" },
//|         { "id": 79835757, "kind": "cmd", "signature": "watch(prefix: string): number" },
//|         { "id": 3414263688, "kind": "cmd", "signature": "unwatch(watch: number): boolean" },
//|         { "id": 1008139384, "kind": "cmd", "signature": "expire(): void", "internal": true }
//|       ],
//|       "state": {
//|         "stored": "Map<string, StoredEntry>",
//|         "cleared": "Map<string, StoredEntry>",
//|         "nowMs": "number",
//|         "pausedUntilMs": "number",
//|         "expiryTimer": "{ dueMs: number; timer: number } | undefined",
//|         "version": "number",
//|         "watches": "Map<number, PrefixWatch>",
//|         "lastWatch": "number"
//|       },
//|       "types": {
//|         "Data": "null | boolean | number | bigint | string | Date | Uint8Array | Data[] | Record<string, Data | undefined> | Map<Data, Data> | Set<Data>",
//|         "KeyPage": "{ keys: string[]; next?: string }",
//|         "MapChange": "{ kind: 'set'; key: string; value: Data; version: number } | { kind: 'removed'; key: string; version: number; reason: RemovalReason }",
//|         "MapEntry": "{ key: string; value: Data; version: number; expiresAtMs?: number; isEphemeral: boolean }",
//|         "MapPage": "{ entries: MapEntry[]; next?: string }",
//|         "PageOptions": "{ prefix?: string; after?: string; limit?: number }",
//|         "PrefixWatch": "{ prefix: string; session: number }",
//|         "RemovalReason": "'deleted' | 'expired' | 'session-ended'",
//|         "SetOptions": "{ ttlMs?: number; ephemeral?: boolean }",
//|         "StoredEntry": "{ value: Data; version: number; expiry: StoredExpiry | undefined; owner: number | undefined }",
//|         "StoredExpiry": "{ ttlMs: number; expiresAtMs: number }"
//|       },
//|       "code": {
//|         "id": "e4fb81aa3973",
//|         "release": 3,
//|         "fingerprint": {
//|           "command clear": "9db8bf9562b3",
//|           "command compareAndSet": "3c7885ea2d4f",
//|           "command delete": "5300eac0ecf1",
//|           "command deleteIfVersion": "5fce152a2b73",
//|           "command expire": "88bf2a38a816",
//|           "command set": "6a0e29a32c57",
//|           "command setIfVersion": "385df9508109",
//|           "command touch": "8ee7220f90d5",
//|           "command unwatch": "58f64d57c9f2",
//|           "command watch": "68942c1f4b1a",
//|           "field cleared": "8dd1c3c9f35b",
//|           "field expiryTimer": "4f23d948787b",
//|           "field lastWatch": "731e8a229f21",
//|           "field nowMs": "731e8a229f21",
//|           "field pausedUntilMs": "731e8a229f21",
//|           "field stored": "8dd1c3c9f35b",
//|           "field version": "731e8a229f21",
//|           "field watches": "8dd1c3c9f35b",
//|           "hooks": "35317d317f5d",
//|           "bundle": "a8764ee629bb"
//|         },
//|         "queries": "cc70b03fba2a",
//|         "defers": [
//|           "ReplicatedMap.expire"
//|         ]
//|       }
//|     }
//|   ]
//| }

// Inputs: d0ac37ba6204
// prettier-ignore
import $$shared0 from '../_modules/checks-ts-e022173bc92d.release.js';
// prettier-ignore
import $$shared1 from '../_modules/sorted-keys-ts-62cb0348ffc6.release.js';
// prettier-ignore
import $$shared2 from '../_modules/map-index-ts-d0eff348cf9b.release.js';
// prettier-ignore
import { callGuard as $$guard } from 'decoraft/generated/server';
// prettier-ignore
import { defineOperations as $$define, runScript as $$run, type Release as $$Release } from 'decoraft/generated/server';
// prettier-ignore
import {
  cmd,
  createDashboard,
  DecoraftError as DecoraftError3,
  event,
  qry,
  StateMachine,
  sub
} from 'decoraft';
// prettier-ignore
import { dependOnKey, invalidateKey } from 'decoraft/generated/server';
// prettier-ignore
import { canonicalKey, DecoraftError } from 'decoraft';
// prettier-ignore
import { DecoraftError as DecoraftError2 } from 'decoraft';
// prettier-ignore
let $$class;
// prettier-ignore
const $$release: $$Release = { id: 'e4fb81aa3973', load: () => ($$class ??= $$load()) };
// prettier-ignore
export default $$release;

// prettier-ignore
function $$load() {
const $$script = {
  release: 3,
  variables: { $$guard, cmd, createDashboard, DecoraftError3, event, qry, StateMachine, sub, dependOnKey, invalidateKey, canonicalKey, DecoraftError, DecoraftError2 },
  realm: { version: 1 },
  shared: [[45, $$shared0, 1, 52], [45, $$shared1, 0, 74], [90, $$shared2, 0, 60]],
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

// replicated-map.machine.ts

// ../support/checks.ts

// ../support/count-bytes.ts
var MAX_PAGE_BYTES = 524288;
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
var MAX_REMOVED_PER_COMMAND = 2e3;
var REMOVAL_INTERVAL_MS = 25;
function getFirst(elements, limit) { $$enter(); try {
  const first = [];
  for (const element of elements) { if ($$guard.signal[0] !== 0) $$guard.stop();
    if (first.length >= limit) break;
    first.push(element);
  }
  return first;
} finally { $$guard.depth--; } }
;

// replicated-map.machine.ts
var ReplicatedMap = class extends StateMachine {
  static {
    __name(this, "ReplicatedMap");
  }
  /** Every command checks its conditions before its first change. */
  static $withoutRollback = true;
  static $commandsThatClaim = ["watch"];
  static commandsThatAddData = ["set", "compareAndSet", "setIfVersion"];
  static dashboard = $$nest(() => (createDashboard({
    title: "Maps",
    housekeeping: { expire: true }
  })));
  stored = /* @__PURE__ */ $$nest(() => (new Map()));
  /** Entries removed by \`clear\` whose notifications are still pending. */
  cleared = /* @__PURE__ */ $$nest(() => (new Map()));
  /** Log time up to which expired entries are invisible. */
  nowMs = 0;
  /** Log time before which no more entries are removed. */
  pausedUntilMs = 0;
  /** The timer that calls \`expire\`; \`undefined\` while no entry has an expiry. */
  expiryTimer;
  /** Version of the latest change. */
  version = 0;
  /** By watch ID. */
  watches = /* @__PURE__ */ $$nest(() => (new Map()));
  lastWatch = 0;
  #sorted = $$nest(() => (new SortedKeys()));
  #prefixes = $$nest(() => (new WatchedPrefixes()));
  #expiries = $$nest(() => (new ExpiryIndex()));
  /** Keys of the ephemeral entries of each session. */
  #owned = /* @__PURE__ */ $$nest(() => (new Map()));
  onChanged = $$nest(() => (event()));
  onPrefixChanged = $$nest(() => (event()));
  $rebuildIndexes() { $$enter(); try {
    this.#sorted.reset(this.stored.keys());
    this.#expiries.reset(
      Array.from(this.stored).flatMap(([key, { expiry }]) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return expiry ? [[key, expiry.expiresAtMs]] : []; })
    );
    this.#prefixes.reset(this.watches.values());
    this.#owned.clear();
    for (const [key, { owner }] of this.stored) { if ($$guard.signal[0] !== 0) $$guard.stop(); this.addToOwner(owner, key); }
  } finally { $$guard.depth--; } }
  $shallowCollections() { $$enter(); try {
    return [this.stored, this.cleared, this.watches];
  } finally { $$guard.depth--; } }
  sessionEnded(session, limit) { $$enter(); try {
    for (const [id, watch] of this.watches) { if ($$guard.signal[0] !== 0) $$guard.stop(); if (watch.session === session) this.endWatch(id, watch); }
    for (const key of getFirst(this.#owned.get(session)?.from("") ?? [], limit)) { if ($$guard.signal[0] !== 0) $$guard.stop();
      this.finishRemoval(key);
      this.remove(key, "session-ended");
    }
    return this.#owned.has(session) ? "more" : void 0;
  } finally { $$guard.depth--; } }
  get(key) { $$enter(); try {
    dependOnKey(key);
    return this.find(key)?.value;
  } finally { $$guard.depth--; } }
  getEntry(key) { $$enter(); try {
    dependOnKey(key);
    const entry = this.find(key);
    return entry && describeEntry(key, entry);
  } finally { $$guard.depth--; } }
  has(key) { $$enter(); try {
    dependOnKey(key);
    return this.find(key) !== void 0;
  } finally { $$guard.depth--; } }
  size() { $$enter(); try {
    let count = this.stored.size;
    for (const _ of this.#expiries.through(this.nowMs)) { if ($$guard.signal[0] !== 0) $$guard.stop(); count -= 1; }
    return count;
  } finally { $$guard.depth--; } }
  entriesPage(options = {}) { $$enter(); try {
    const keys = getPageKeys({ from: /* @__PURE__ */ ((key) => { $$enter(); try { return this.keysFrom(key); } finally { $$guard.depth--; } }) }, options);
    const shown = takePage(keys.slice(0, getPageLimit(options)), (key) => { $$enter(); try { return [
      key,
      this.stored.get(key)?.value ?? null
    ]; } finally { $$guard.depth--; } });
    const entries = shown.flatMap((key) => { $$enter(); try {
      const entry = this.stored.get(key);
      return entry ? [describeEntry(key, entry)] : [];
    } finally { $$guard.depth--; } });
    const next = shown.at(-1);
    return keys.length > shown.length && next !== void 0 ? { entries, next } : { entries };
  } finally { $$guard.depth--; } }
  keysPage(options = {}) { $$enter(); try {
    const found = getPageKeys({ from: /* @__PURE__ */ ((key) => { $$enter(); try { return this.keysFrom(key); } finally { $$guard.depth--; } }) }, options);
    const keys = takePage(found.slice(0, getPageLimit(options)), (key) => { $$enter(); try { return key; } finally { $$guard.depth--; } });
    const next = keys.at(-1);
    return found.length > keys.length && next !== void 0 ? { keys, next } : { keys };
  } finally { $$guard.depth--; } }
  set(key, value, options = {}) { $$enter(); try {
    const previous = this.find(key)?.value;
    this.put(key, value, options);
    return previous;
  } finally { $$guard.depth--; } }
  compareAndSet(key, expected, value, options = {}) { $$enter(); try {
    if (!isSameData(this.find(key)?.value, expected)) return false;
    this.put(key, value, options);
    return true;
  } finally { $$guard.depth--; } }
  setIfVersion(key, version, value, options = {}) { $$enter(); try {
    if ((this.find(key)?.version ?? 0) !== version) return void 0;
    return this.put(key, value, options);
  } finally { $$guard.depth--; } }
  delete(key) { $$enter(); try {
    this.finishRemoval(key);
    const value = this.stored.get(key)?.value;
    this.remove(key, "deleted");
    return value;
  } finally { $$guard.depth--; } }
  deleteIfVersion(key, version) { $$enter(); try {
    if (this.find(key)?.version !== version) return false;
    return this.remove(key, "deleted");
  } finally { $$guard.depth--; } }
  touch(key, ttlMs) { $$enter(); try {
    checkTtl(ttlMs);
    const entry = this.find(key);
    const duration = ttlMs ?? entry?.expiry?.ttlMs;
    if (!entry || duration === void 0) return false;
    const expiry = this.createExpiry(duration);
    this.store(key, { ...entry, expiry });
    return true;
  } finally { $$guard.depth--; } }
  clear() { $$enter(); try {
    const count = this.size();
    if (this.stored.size >= MAX_REMOVED_PER_COMMAND)
      this.ensureTimer(this.context.time + REMOVAL_INTERVAL_MS);
    if (this.cleared.size === 0) this.cleared = this.stored;
    else for (const [key, entry] of this.stored) { if ($$guard.signal[0] !== 0) $$guard.stop(); this.cleared.set(key, entry); }
    this.stored = /* @__PURE__ */ new Map();
    invalidateKey();
    this.#sorted.reset([]);
    this.#expiries.reset([]);
    this.#owned.clear();
    this.removeBatch();
    return count;
  } finally { $$guard.depth--; } }
  watch(prefix) { $$enter(); try {
    const { session } = this.context;
    if (session === void 0) throw new DecoraftError3("InvalidArgument", "watch requires a client session");
    checkKey(prefix);
    assertWatchLimit(this.watches, session);
    this.lastWatch += 1;
    this.watches.set(this.lastWatch, { prefix, session });
    this.#prefixes.added(prefix);
    return this.lastWatch;
  } finally { $$guard.depth--; } }
  unwatch(watch) { $$enter(); try {
    const held = this.watches.get(watch);
    if (!held || held.session !== this.context.session) return false;
    this.endWatch(watch, held);
    return true;
  } finally { $$guard.depth--; } }
  expire() { $$enter(); try {
    const { time } = this.context;
    this.expiryTimer = void 0;
    this.nowMs = time;
    this.removeBatch();
    if (getFirst(this.#expiries.through(time), 1).length > 0) invalidateKey();
    this.ensureTimer(this.#expiries.after(time));
  } finally { $$guard.depth--; } }
  put(key, value, { ephemeral = false, ttlMs }) { $$enter(); try {
    checkKey(key);
    checkTtl(ttlMs);
    const { session } = this.context;
    if (this.stored.size >= MAX_ENTRIES && !this.find(key)) assertEntryLimit(this.size());
    if (ephemeral && session === void 0) {
      throw new DecoraftError3("InvalidArgument", "an ephemeral entry requires a client session");
    }
    const expiry = ttlMs === void 0 ? void 0 : this.createExpiry(ttlMs);
    const owner = ephemeral ? session : void 0;
    this.finishRemoval(key);
    const version = ++this.version;
    this.store(key, { value, version, expiry, owner });
    this.notify({ kind: "set", key, value, version });
    return version;
  } finally { $$guard.depth--; } }
  /** Returns the entry unless it has expired. */
  find(key) { $$enter(); try {
    const entry = this.stored.get(key);
    return entry?.expiry && entry.expiry.expiresAtMs <= this.nowMs ? void 0 : entry;
  } finally { $$guard.depth--; } }
  *keysFrom(first) { $$enter(); const $$frame = { depth: 1 }; try {
    for (const key of this.#sorted.from(first)) { if ($$guard.signal[0] !== 0) $$guard.stop(); if (this.find(key)) $$resume($$frame, yield $$suspend($$frame, key)); }
  } finally { $$guard.depth -= $$frame.depth; } }
  store(key, entry) { $$enter(); try {
    const before = this.stored.get(key);
    this.stored.set(key, entry);
    invalidateKey(key);
    if (!before) this.#sorted.add(key);
    if (before?.expiry) this.#expiries.delete(key, before.expiry.expiresAtMs);
    if (entry.expiry) this.#expiries.add(key, entry.expiry.expiresAtMs);
    if (before?.owner === entry.owner) return;
    this.removeFromOwner(before?.owner, key);
    this.addToOwner(entry.owner, key);
  } finally { $$guard.depth--; } }
  /** @throws DecoraftError \`Overloaded\` if the group has too many timers. */
  createExpiry(ttlMs) { $$enter(); try {
    const expiresAtMs = Math.min(Math.ceil(this.context.time + ttlMs), Number.MAX_SAFE_INTEGER);
    this.ensureTimer(expiresAtMs);
    return { ttlMs, expiresAtMs };
  } finally { $$guard.depth--; } }
  /** Makes sure that \`expire\` runs at \`dueMs\` or earlier. */
  ensureTimer(dueMs) { $$enter(); try {
    if (dueMs === Infinity || this.expiryTimer && this.expiryTimer.dueMs <= dueMs) return;
    if (this.expiryTimer) this.cancel(this.expiryTimer.timer);
    this.expiryTimer = void 0;
    const timer = this.scheduleReserved(Math.max(0, dueMs - this.context.time), "expire");
    this.expiryTimer = { dueMs, timer };
  } finally { $$guard.depth--; } }
  /** Removes a batch of expired and cleared entries, with notifications. */
  removeBatch() { $$enter(); try {
    const { time } = this.context;
    if (time >= this.pausedUntilMs) {
      let left = MAX_REMOVED_PER_COMMAND;
      for (const keys of [this.cleared.keys(), this.#expiries.through(this.nowMs)]) { if ($$guard.signal[0] !== 0) $$guard.stop();
        for (const key of getFirst(keys, left)) { if ($$guard.signal[0] !== 0) $$guard.stop();
          this.finishRemoval(key);
          left -= 1;
        }
      }
      if (left === 0) this.pausedUntilMs = time + REMOVAL_INTERVAL_MS;
    }
    const [expired] = this.#expiries.through(this.nowMs);
    if (this.cleared.size > 0 || expired !== void 0) this.ensureTimer(this.pausedUntilMs);
  } finally { $$guard.depth--; } }
  /** Notifies of a cleared or expired entry with this key. Must run before a new entry takes its place. */
  finishRemoval(key) { $$enter(); try {
    if (this.cleared.delete(key)) this.notifyRemoved(key, "deleted");
    if (!this.find(key)) this.remove(key, "expired");
  } finally { $$guard.depth--; } }
  remove(key, reason) { $$enter(); try {
    const entry = this.stored.get(key);
    if (!entry) return false;
    if (entry.expiry) this.#expiries.delete(key, entry.expiry.expiresAtMs);
    this.stored.delete(key);
    invalidateKey(key);
    this.#sorted.delete(key);
    this.removeFromOwner(entry.owner, key);
    this.notifyRemoved(key, reason);
    return true;
  } finally { $$guard.depth--; } }
  notifyRemoved(key, reason) { $$enter(); try {
    this.version += 1;
    this.notify({ kind: "removed", key, version: this.version, reason });
  } finally { $$guard.depth--; } }
  notify(change) { $$enter(); try {
    this.onChanged(change.key).notify(change);
    for (const prefix of this.#prefixes.of(change.key)) { if ($$guard.signal[0] !== 0) $$guard.stop(); this.onPrefixChanged(prefix).notify(change); }
  } finally { $$guard.depth--; } }
  endWatch(id, { prefix }) { $$enter(); try {
    this.watches.delete(id);
    this.#prefixes.removed(prefix);
  } finally { $$guard.depth--; } }
  addToOwner(owner, key) { $$enter(); try {
    if (owner === void 0) return;
    const keys = this.#owned.get(owner) ?? new SortedKeys();
    keys.add(key);
    this.#owned.set(owner, keys);
  } finally { $$guard.depth--; } }
  removeFromOwner(owner, key) { $$enter(); try {
    if (owner === void 0) return;
    const keys = this.#owned.get(owner);
    keys?.delete(key);
    if (keys?.isEmpty) this.#owned.delete(owner);
  } finally { $$guard.depth--; } }
};
__decorateClass([
  sub
], ReplicatedMap.prototype, "onChanged", 2);
__decorateClass([
  sub
], ReplicatedMap.prototype, "onPrefixChanged", 2);
__decorateClass([
  qry
], ReplicatedMap.prototype, "get", 1);
__decorateClass([
  qry
], ReplicatedMap.prototype, "getEntry", 1);
__decorateClass([
  qry
], ReplicatedMap.prototype, "has", 1);
__decorateClass([
  qry
], ReplicatedMap.prototype, "size", 1);
__decorateClass([
  qry
], ReplicatedMap.prototype, "entriesPage", 1);
__decorateClass([
  qry
], ReplicatedMap.prototype, "keysPage", 1);
__decorateClass([
  cmd
], ReplicatedMap.prototype, "set", 1);
__decorateClass([
  cmd
], ReplicatedMap.prototype, "compareAndSet", 1);
__decorateClass([
  cmd
], ReplicatedMap.prototype, "setIfVersion", 1);
__decorateClass([
  cmd
], ReplicatedMap.prototype, "delete", 1);
__decorateClass([
  cmd
], ReplicatedMap.prototype, "deleteIfVersion", 1);
__decorateClass([
  cmd
], ReplicatedMap.prototype, "touch", 1);
__decorateClass([
  cmd
], ReplicatedMap.prototype, "clear", 1);
__decorateClass([
  cmd
], ReplicatedMap.prototype, "watch", 1);
__decorateClass([
  cmd
], ReplicatedMap.prototype, "unwatch", 1);
__decorateClass([
  cmd({ internal: true })
], ReplicatedMap.prototype, "expire", 1);
return ReplicatedMap;`,
  sources: ['packages/collections/src/support/count-bytes.ts', 'packages/collections/src/support/entry-ends.ts', 'packages/collections/src/support/removal.ts', 'packages/collections/src/map/replicated-map.machine.ts'],
  lines: `
- - - - - - - - - - - - - - - - - - - - - - - - 7 9 10 11 12 15 16 17 18 19 20 21 22 23 24 25 26 27 28
29 15 - 1:4 10 10 10 10 11 13 14 15 17 18 19 21 22 23 23 26 27 28 29 30 31 31 34 35 36 37 38 40 41 -
- 2:2 4 7 8 9 10 11 12 13 14 7 - - 3:55 55 55 55 55 57 58 59 61 62 63 64 66 66 68 68 70 70 72 72 74 74
76 76 78 79 81 82 83 83 85 88 94 96 97 98 99 100 101 102 103 104 106 107 108 110 111 112 113 114 115
116 117 120 121 122 123 126 127 128 129 130 133 134 135 136 139 140 141 142 143 149 150 151 152 153 154
155 156 157 158 159 160 161 164 165 166 167 168 169 172 173 174 175 176 184+185@16+186@21+187@31+188@38+189@52
190 191 192 193 201 202 203 204 207 208 209 210 211 212 215 216 217 218 227 228 229 230 231 232 233 234
235 238 239 242 243 244 244+245@9 246 247 248 249 250 251 252 253 263 264 265 266 267 268 269 270 271
272 275 276 277 278 279 280 283 284 285 286 287 289 290 291 293 294 295 296 297 298 299 300 302 303 304
305 306 307 308 309 309 312 313 314 315 317 318 319 321 322 323 324 325 326 327 328 329 330 331 331 334
335 336 337 338 338 341 342 344 345 346 347 348 348 351 352 353 354 355 356 357 358 359 360 361 362 363
364 365 365 368 369 370 371 373 374 375 376 377 378 379 380 381 382 383 385 386 387 388 390 391 392 393
395 396 397 398 400 401 402 403 404 405 407 408 409 410 411 412 413 88 88 88+55@3+88@16 94 94 94+55@3+94@16
120 120 120+55@3+120@16 126 126 126+55@3+126@16 133 133 133+55@3+133@16 139 139 139+55@3+139@16 149 149
149+55@3+149@16 164 164 164+55@3+164@16 172 172 172+55@3+172@16 184 184 184+55@3+184@16 201 201 201+55@3+201@16
207 207 207+55@3+207@16 215 215 215+55@3+215@16 227 227 227+55@3+227@16 238 238 238+55@3+238@16 263 263
263+55@3+263@16 275 275 275+55@3+275@16 283 283 283+55@3+283@16 -`,
};

return $$define($$run($$script), `
machine ReplicatedMap
sub onChanged(key: string): MapChange
sub onPrefixChanged(prefix: string): MapChange
qry get(key: string): Data | undefined
qry getEntry(key: string): MapEntry | undefined
qry has(key: string): boolean
qry size(): number
qry entriesPage(options?: PageOptions): MapPage
qry keysPage(options?: PageOptions): KeyPage
cmd set(key: string, value: Data, options?: SetOptions): Data | undefined
cmd compareAndSet(key: string, expected: Data | undefined, value: Data, options?: SetOptions): boolean
cmd setIfVersion(key: string, version: number, value: Data, options?: SetOptions): number | undefined
cmd delete(key: string): Data | undefined
cmd deleteIfVersion(key: string, version: number): boolean
cmd touch(key: string, ttlMs?: number): boolean
cmd clear(): number
cmd watch(prefix: string): number
cmd unwatch(watch: number): boolean
internal cmd expire(): void
type Data = null | boolean | number | bigint | string | Date | Uint8Array | Data[] | Record<string, Data |
  undefined> | Map<Data, Data> | Set<Data>
type KeyPage = { keys: string[]; next?: string }
type MapChange = { kind: "set"; key: string; value: Data; version: number } | { kind: "removed"; key: string;
  version: number; reason: RemovalReason }
type MapEntry = { key: string; value: Data; version: number; expiresAtMs?: number; isEphemeral: boolean }
type MapPage = { entries: MapEntry[]; next?: string }
type PageOptions = { prefix?: string; after?: string; limit?: number }
type RemovalReason = "deleted" | "expired" | "session-ended"
type SetOptions = { ttlMs?: number; ephemeral?: boolean }
`, {
  state: {
    fields: {
      stored: 'Map<string, StoredEntry>',
      cleared: 'Map<string, StoredEntry>',
      nowMs: 'number',
      pausedUntilMs: 'number',
      expiryTimer: '{ dueMs: number; timer: number } | undefined',
      version: 'number',
      watches: 'Map<number, PrefixWatch>',
      lastWatch: 'number',
    },
    types: {
      Data: 'null | boolean | number | bigint | string | Date | Uint8Array | Data[] | Record<string, Data | undefined> | Map<Data, Data> | Set<Data>',
      PrefixWatch: '{ prefix: string; session: number }',
      StoredEntry: '{ value: Data; version: number; expiry: StoredExpiry | undefined; owner: number | undefined }',
      StoredExpiry: '{ ttlMs: number; expiresAtMs: number }',
    },
  },
  code: {
    id: 'e4fb81aa3973',
    release: 3,
    fingerprint: {
      'command clear': '9db8bf9562b3',
      'command compareAndSet': '3c7885ea2d4f',
      'command delete': '5300eac0ecf1',
      'command deleteIfVersion': '5fce152a2b73',
      'command expire': '88bf2a38a816',
      'command set': '6a0e29a32c57',
      'command setIfVersion': '385df9508109',
      'command touch': '8ee7220f90d5',
      'command unwatch': '58f64d57c9f2',
      'command watch': '68942c1f4b1a',
      'field cleared': '8dd1c3c9f35b',
      'field expiryTimer': '4f23d948787b',
      'field lastWatch': '731e8a229f21',
      'field nowMs': '731e8a229f21',
      'field pausedUntilMs': '731e8a229f21',
      'field stored': '8dd1c3c9f35b',
      'field version': '731e8a229f21',
      'field watches': '8dd1c3c9f35b',
      hooks: '35317d317f5d',
      bundle: 'a8764ee629bb',
    },
  },
});
}
