// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: ca0d695a6a69
// @ts-nocheck
/* eslint-disable */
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
//|         "id": "15809d4044eb",
//|         "release": 1,
//|         "fingerprint": {
//|           "command clear": "026802662564",
//|           "command compareAndSet": "40c412a30374",
//|           "command delete": "d1d6040d07ff",
//|           "command deleteIfVersion": "267cccaa78c9",
//|           "command expire": "8cd3136334b8",
//|           "command set": "2c56e4a5e62a",
//|           "command setIfVersion": "8c6967760489",
//|           "command touch": "949fa0d78761",
//|           "command unwatch": "9f17b14e7fbe",
//|           "command watch": "6479ba5d5dd6",
//|           "field cleared": "8dd1c3c9f35b",
//|           "field expiryTimer": "4f23d948787b",
//|           "field lastWatch": "731e8a229f21",
//|           "field nowMs": "731e8a229f21",
//|           "field pausedUntilMs": "731e8a229f21",
//|           "field stored": "8dd1c3c9f35b",
//|           "field version": "731e8a229f21",
//|           "field watches": "8dd1c3c9f35b",
//|           "hooks": "394dcadc8517"
//|         },
//|         "queries": "253b0aad59bd",
//|         "defers": [
//|           "ReplicatedMap.expire"
//|         ]
//|       }
//|     }
//|   ]
//| }

import { defineOperations as $$define, type Release as $$Release } from 'decoraft';
import {
  cmd,
  createDashboard,
  DecoraftError as DecoraftError3,
  dependOnKey,
  derived,
  event,
  invalidateKey,
  qry,
  StateMachine,
  sub
} from 'decoraft';
import { canonicalKey, DecoraftError } from 'decoraft';
import { DecoraftError as DecoraftError2 } from 'decoraft';

let $$class;
const $$release: $$Release = { id: '15809d4044eb', load: () => ($$class ??= $$load()) };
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

// replicated-map.machine.ts

// ../support/checks.ts

// ../support/count-bytes.ts
var MAX_PAGE_BYTES = 524288;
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
var MAX_KEY_LENGTH = 1024;
function checkKey(key) {
  if (key.length <= MAX_KEY_LENGTH) return;
  throw new DecoraftError(
    "InvalidArgument",
    `key must have at most ${MAX_KEY_LENGTH} characters, got ${key.length}`
  );
}
__name(checkKey, "checkKey");
function isSameData(left, right) {
  if (left === right) return true;
  if (typeof left !== typeof right) return false;
  return canonicalKey(left) === canonicalKey(right);
}
__name(isSameData, "isSameData");
var DEFAULT_LIMIT = 100;
var MAX_PAGE_LIMIT = 1e3;
function takePage(elements, getData, limit = Infinity) {
  const page = [];
  let bytes = 0;
  for (const element of elements) {
    bytes += countBytes(getData(element));
    if (page.length > 0 && bytes > MAX_PAGE_BYTES) break;
    if (page.push(element) === limit) break;
  }
  return page;
}
__name(takePage, "takePage");
function getPageLimit({ limit = DEFAULT_LIMIT }) {
  if (Number.isInteger(limit) && limit >= 1 && limit <= MAX_PAGE_LIMIT) return limit;
  throw new DecoraftError(
    "InvalidArgument",
    `limit must be an integer from 1 to ${MAX_PAGE_LIMIT}, got ${limit}`
  );
}
__name(getPageLimit, "getPageLimit");
function getPageKeys(sorted, options) {
  const { after, prefix = "" } = options;
  const count = getPageLimit(options) + 1;
  const begin = after !== void 0 && after > prefix ? after : prefix;
  const keys = [];
  for (const key of sorted.from(begin)) {
    if (keys.length === count || !key.startsWith(prefix)) break;
    if (after === void 0 || key > after) keys.push(key);
  }
  return keys;
}
__name(getPageKeys, "getPageKeys");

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
var MAX_REMOVED_PER_COMMAND = 2e3;
var REMOVAL_INTERVAL_MS = 25;
function getFirst(elements, limit) {
  const first = [];
  for (const element of elements) {
    if (first.length >= limit) break;
    first.push(element);
  }
  return first;
}
__name(getFirst, "getFirst");

// map-index.ts
function describeEntry(key, { expiry, owner, value, version }) {
  const isEphemeral = owner !== void 0;
  return { key, value, version, ...expiry && { expiresAtMs: expiry.expiresAtMs }, isEphemeral };
}
__name(describeEntry, "describeEntry");
var MAX_ENTRIES = 1e6;
function checkTtl(ttlMs) {
  if (ttlMs === void 0 || Number.isFinite(ttlMs) && ttlMs > 0) return;
  throw new DecoraftError2("InvalidArgument", `ttlMs must be a number above 0, got ${ttlMs}`);
}
__name(checkTtl, "checkTtl");
function assertEntryLimit(count) {
  if (count < MAX_ENTRIES) return;
  throw new DecoraftError2("Overloaded", `the map is full (${MAX_ENTRIES} entries)`);
}
__name(assertEntryLimit, "assertEntryLimit");
var MAX_WATCHES = 1e4;
var WatchedPrefixes = class {
  static {
    __name(this, "WatchedPrefixes");
  }
  /** Number of watches by prefix. */
  #counts = /* @__PURE__ */ new Map();
  reset(watches) {
    this.#counts.clear();
    for (const { prefix } of watches) this.added(prefix);
  }
  added(prefix) {
    this.#counts.set(prefix, (this.#counts.get(prefix) ?? 0) + 1);
  }
  removed(prefix) {
    const left = (this.#counts.get(prefix) ?? 0) - 1;
    if (left > 0) this.#counts.set(prefix, left);
    else this.#counts.delete(prefix);
  }
  /**
   * Returns the watched prefixes of `key`, shortest first. Checks all watched prefixes or all prefixes of the
   * key, whichever are fewer.
   */
  of(key) {
    if (this.#counts.size === 0) return [];
    if (this.#counts.size > key.length) {
      const all = Array.from({ length: key.length + 1 }, (_, length) => key.slice(0, length));
      return all.filter((prefix) => this.#counts.has(prefix));
    }
    const found = [...this.#counts.keys()].filter((prefix) => key.startsWith(prefix));
    return found.toSorted((left, right) => left.length - right.length);
  }
};
var RESERVED_WATCHES = 100;
function assertWatchLimit(watches, session) {
  if (watches.size < MAX_WATCHES) return;
  let count = 0;
  for (const watch of watches.values()) if (watch.session === session) count++;
  if (count < RESERVED_WATCHES) return;
  throw new DecoraftError2("Overloaded", `too many prefix subscriptions: the map allows ${MAX_WATCHES}`);
}
__name(assertWatchLimit, "assertWatchLimit");

// replicated-map.machine.ts
var _ReplicatedMap = class _ReplicatedMap extends StateMachine {
  static {
    __name(this, "ReplicatedMap");
  }
  /** Every command checks its conditions before its first change. */
  static transactional = false;
  static commandsThatAddData = ["set", "compareAndSet", "setIfVersion"];
  static dashboard = createDashboard({
    title: "Maps",
    housekeeping: { expire: true }
  });
  stored = /* @__PURE__ */ new Map();
  /** Entries removed by `clear` whose notifications are still pending. */
  cleared = /* @__PURE__ */ new Map();
  /** Log time up to which expired entries are invisible. */
  nowMs = 0;
  /** Log time before which no more entries are removed. */
  pausedUntilMs = 0;
  /** The timer that calls `expire`; `undefined` while no entry has an expiry. */
  expiryTimer;
  /** Version of the latest change. */
  version = 0;
  /** By watch ID. */
  watches = /* @__PURE__ */ new Map();
  lastWatch = 0;
  sorted = new SortedKeys();
  prefixes = new WatchedPrefixes();
  expiries = new ExpiryIndex();
  owned = /* @__PURE__ */ new Map();
  onChanged = event();
  onPrefixChanged = event();
  restored() {
    this.sorted.reset(this.stored.keys());
    this.expiries.reset(
      Array.from(this.stored).flatMap(([key, { expiry }]) => expiry ? [[key, expiry.expiresAtMs]] : [])
    );
    this.prefixes.reset(this.watches.values());
    this.owned.clear();
    for (const [key, { owner }] of this.stored) this.addToOwner(owner, key);
  }
  shallowCollections() {
    return [this.stored, this.cleared, this.watches];
  }
  sessionEnded(session, limit) {
    for (const [id, watch] of this.watches) if (watch.session === session) this.endWatch(id, watch);
    for (const key of getFirst(this.owned.get(session)?.from("") ?? [], limit)) {
      this.finishRemoval(key);
      this.remove(key, "session-ended");
    }
    return this.owned.has(session) ? "more" : void 0;
  }
  get(key) {
    this.dependOn(key);
    return this.find(key)?.value;
  }
  getEntry(key) {
    this.dependOn(key);
    const entry = this.find(key);
    return entry && describeEntry(key, entry);
  }
  has(key) {
    this.dependOn(key);
    return this.find(key) !== void 0;
  }
  size() {
    let count = this.stored.size;
    for (const _ of this.expiries.through(this.nowMs)) count -= 1;
    return count;
  }
  entriesPage(options = {}) {
    const keys = getPageKeys({ from: /* @__PURE__ */ __name((key) => this.keysFrom(key), "from") }, options);
    const shown = takePage(keys.slice(0, getPageLimit(options)), (key) => [
      key,
      this.stored.get(key)?.value ?? null
    ]);
    const entries = shown.flatMap((key) => {
      const entry = this.stored.get(key);
      return entry ? [describeEntry(key, entry)] : [];
    });
    const next = shown.at(-1);
    return keys.length > shown.length && next !== void 0 ? { entries, next } : { entries };
  }
  keysPage(options = {}) {
    const found = getPageKeys({ from: /* @__PURE__ */ __name((key) => this.keysFrom(key), "from") }, options);
    const keys = takePage(found.slice(0, getPageLimit(options)), (key) => key);
    const next = keys.at(-1);
    return found.length > keys.length && next !== void 0 ? { keys, next } : { keys };
  }
  set(key, value, options = {}) {
    const previous = this.find(key)?.value;
    this.put(key, value, options);
    return previous;
  }
  compareAndSet(key, expected, value, options = {}) {
    if (!isSameData(this.find(key)?.value, expected)) return false;
    this.put(key, value, options);
    return true;
  }
  setIfVersion(key, version, value, options = {}) {
    if ((this.find(key)?.version ?? 0) !== version) return void 0;
    return this.put(key, value, options);
  }
  delete(key) {
    this.finishRemoval(key);
    const value = this.stored.get(key)?.value;
    this.remove(key, "deleted");
    return value;
  }
  deleteIfVersion(key, version) {
    if (this.find(key)?.version !== version) return false;
    return this.remove(key, "deleted");
  }
  touch(key, ttlMs) {
    checkTtl(ttlMs);
    const entry = this.find(key);
    const duration = ttlMs ?? entry?.expiry?.ttlMs;
    if (!entry || duration === void 0) return false;
    const expiry = this.createExpiry(duration);
    this.store(key, { ...entry, expiry });
    return true;
  }
  clear() {
    const count = this.size();
    if (this.stored.size >= MAX_REMOVED_PER_COMMAND)
      this.ensureTimer(this.context.time + REMOVAL_INTERVAL_MS);
    if (this.cleared.size === 0) this.cleared = this.stored;
    else for (const [key, entry] of this.stored) this.cleared.set(key, entry);
    this.stored = /* @__PURE__ */ new Map();
    invalidateKey();
    this.sorted.reset([]);
    this.expiries.reset([]);
    this.owned.clear();
    this.removeBatch();
    return count;
  }
  watch(prefix) {
    const { session } = this.context;
    if (session === void 0) throw new DecoraftError3("InvalidArgument", "watch requires a client session");
    checkKey(prefix);
    assertWatchLimit(this.watches, session);
    this.lastWatch += 1;
    this.watches.set(this.lastWatch, { prefix, session });
    this.prefixes.added(prefix);
    return this.lastWatch;
  }
  unwatch(watch) {
    const held = this.watches.get(watch);
    if (!held || held.session !== this.context.session) return false;
    this.endWatch(watch, held);
    return true;
  }
  expire() {
    const { time } = this.context;
    this.expiryTimer = void 0;
    this.nowMs = time;
    this.removeBatch();
    if (getFirst(this.expiries.through(time), 1).length > 0) invalidateKey();
    this.ensureTimer(this.expiries.after(time));
  }
  put(key, value, { ephemeral = false, ttlMs }) {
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
  }
  /** The queries of a subclass may read more. */
  dependOn(key) {
    if (this.constructor === _ReplicatedMap) dependOnKey(key);
  }
  /** Returns the entry unless it has expired. */
  find(key) {
    const entry = this.stored.get(key);
    return entry?.expiry && entry.expiry.expiresAtMs <= this.nowMs ? void 0 : entry;
  }
  *keysFrom(first) {
    for (const key of this.sorted.from(first)) if (this.find(key)) yield key;
  }
  store(key, entry) {
    const before = this.stored.get(key);
    this.stored.set(key, entry);
    invalidateKey(key);
    if (!before) this.sorted.add(key);
    if (before?.expiry) this.expiries.delete(key, before.expiry.expiresAtMs);
    if (entry.expiry) this.expiries.add(key, entry.expiry.expiresAtMs);
    if (before?.owner === entry.owner) return;
    this.removeFromOwner(before?.owner, key);
    this.addToOwner(entry.owner, key);
  }
  /** @throws DecoraftError `Overloaded` if the group has too many timers. */
  createExpiry(ttlMs) {
    const expiresAtMs = Math.min(Math.ceil(this.context.time + ttlMs), Number.MAX_SAFE_INTEGER);
    this.ensureTimer(expiresAtMs);
    return { ttlMs, expiresAtMs };
  }
  /** Makes sure that `expire` runs at `dueMs` or earlier. */
  ensureTimer(dueMs) {
    if (dueMs === Infinity || this.expiryTimer && this.expiryTimer.dueMs <= dueMs) return;
    if (this.expiryTimer) this.cancel(this.expiryTimer.timer);
    this.expiryTimer = void 0;
    const timer = this.scheduleReserved(Math.max(0, dueMs - this.context.time), "expire");
    this.expiryTimer = { dueMs, timer };
  }
  /** Removes a batch of expired and cleared entries, with notifications. */
  removeBatch() {
    const { time } = this.context;
    if (time >= this.pausedUntilMs) {
      let left = MAX_REMOVED_PER_COMMAND;
      for (const keys of [this.cleared.keys(), this.expiries.through(this.nowMs)]) {
        for (const key of getFirst(keys, left)) {
          this.finishRemoval(key);
          left -= 1;
        }
      }
      if (left === 0) this.pausedUntilMs = time + REMOVAL_INTERVAL_MS;
    }
    const [expired] = this.expiries.through(this.nowMs);
    if (this.cleared.size > 0 || expired !== void 0) this.ensureTimer(this.pausedUntilMs);
  }
  /** Notifies of a cleared or expired entry with this key. Must run before a new entry takes its place. */
  finishRemoval(key) {
    if (this.cleared.delete(key)) this.notifyRemoved(key, "deleted");
    if (!this.find(key)) this.remove(key, "expired");
  }
  remove(key, reason) {
    const entry = this.stored.get(key);
    if (!entry) return false;
    if (entry.expiry) this.expiries.delete(key, entry.expiry.expiresAtMs);
    this.stored.delete(key);
    invalidateKey(key);
    this.sorted.delete(key);
    this.removeFromOwner(entry.owner, key);
    this.notifyRemoved(key, reason);
    return true;
  }
  notifyRemoved(key, reason) {
    this.version += 1;
    this.notify({ kind: "removed", key, version: this.version, reason });
  }
  notify(change) {
    this.onChanged(change.key).notify(change);
    for (const prefix of this.prefixes.of(change.key)) this.onPrefixChanged(prefix).notify(change);
  }
  endWatch(id, { prefix }) {
    this.watches.delete(id);
    this.prefixes.removed(prefix);
  }
  addToOwner(owner, key) {
    if (owner === void 0) return;
    const keys = this.owned.get(owner) ?? new SortedKeys();
    keys.add(key);
    this.owned.set(owner, keys);
  }
  removeFromOwner(owner, key) {
    if (owner === void 0) return;
    const keys = this.owned.get(owner);
    keys?.delete(key);
    if (keys?.isEmpty) this.owned.delete(owner);
  }
};
__decorateClass([
  derived
], _ReplicatedMap.prototype, "sorted", 2);
__decorateClass([
  derived
], _ReplicatedMap.prototype, "prefixes", 2);
__decorateClass([
  derived
], _ReplicatedMap.prototype, "expiries", 2);
__decorateClass([
  derived
], _ReplicatedMap.prototype, "owned", 2);
__decorateClass([
  sub
], _ReplicatedMap.prototype, "onChanged", 2);
__decorateClass([
  sub
], _ReplicatedMap.prototype, "onPrefixChanged", 2);
__decorateClass([
  qry
], _ReplicatedMap.prototype, "get", 1);
__decorateClass([
  qry
], _ReplicatedMap.prototype, "getEntry", 1);
__decorateClass([
  qry
], _ReplicatedMap.prototype, "has", 1);
__decorateClass([
  qry
], _ReplicatedMap.prototype, "size", 1);
__decorateClass([
  qry
], _ReplicatedMap.prototype, "entriesPage", 1);
__decorateClass([
  qry
], _ReplicatedMap.prototype, "keysPage", 1);
__decorateClass([
  cmd
], _ReplicatedMap.prototype, "set", 1);
__decorateClass([
  cmd
], _ReplicatedMap.prototype, "compareAndSet", 1);
__decorateClass([
  cmd
], _ReplicatedMap.prototype, "setIfVersion", 1);
__decorateClass([
  cmd
], _ReplicatedMap.prototype, "delete", 1);
__decorateClass([
  cmd
], _ReplicatedMap.prototype, "deleteIfVersion", 1);
__decorateClass([
  cmd
], _ReplicatedMap.prototype, "touch", 1);
__decorateClass([
  cmd
], _ReplicatedMap.prototype, "clear", 1);
__decorateClass([
  cmd
], _ReplicatedMap.prototype, "watch", 1);
__decorateClass([
  cmd
], _ReplicatedMap.prototype, "unwatch", 1);
__decorateClass([
  cmd({ internal: true })
], _ReplicatedMap.prototype, "expire", 1);
var ReplicatedMap = _ReplicatedMap;

return $$define(ReplicatedMap, `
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
    id: '15809d4044eb',
    release: 1,
    fingerprint: {
      'command clear': '026802662564',
      'command compareAndSet': '40c412a30374',
      'command delete': 'd1d6040d07ff',
      'command deleteIfVersion': '267cccaa78c9',
      'command expire': '8cd3136334b8',
      'command set': '2c56e4a5e62a',
      'command setIfVersion': '8c6967760489',
      'command touch': '949fa0d78761',
      'command unwatch': '9f17b14e7fbe',
      'command watch': '6479ba5d5dd6',
      'field cleared': '8dd1c3c9f35b',
      'field expiryTimer': '4f23d948787b',
      'field lastWatch': '731e8a229f21',
      'field nowMs': '731e8a229f21',
      'field pausedUntilMs': '731e8a229f21',
      'field stored': '8dd1c3c9f35b',
      'field version': '731e8a229f21',
      'field watches': '8dd1c3c9f35b',
      hooks: '394dcadc8517',
    },
  },
});
}
