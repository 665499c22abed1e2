// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 41f553d5e025
// @ts-nocheck
/* eslint-disable */
//| {
//|   "format": 2,
//|   "note": "Written by `decoraft generate`. Commit it: `decoraft check` compares it with the released version.",
//|   "classes": [
//|     {
//|       "machine": "ReplicatedSet",
//|       "source": "packages/collections/src/set/replicated-set.machine.ts",
//|       "version": 1,
//|       "operations": [
//|         { "id": 3058620096, "kind": "sub", "signature": "onAdded(): Data" },
//|         { "id": 3708915251, "kind": "sub", "signature": "onRemoved(): Data" },
//|         { "id": 4035847447, "kind": "qry", "signature": "has(value: Data): boolean" },
//|         { "id": 1868026602, "kind": "qry", "signature": "size(): number" },
//|         { "id": 1642342260, "kind": "qry", "signature": "valuesPage(options?: ValuePageOptions): ValuePage" },
//|         { "id": 3508789608, "kind": "cmd", "signature": "add(value: Data): boolean" },
//|         { "id": 3084541159, "kind": "cmd", "signature": "delete(value: Data): boolean" },
//|         { "id": 1792577853, "kind": "cmd", "signature": "clear(): number" },
//|         { "id": 2685000534, "kind": "cmd", "signature": "finishClear(): void", "internal": true }
//|       ],
//|       "state": {
//|         "byKey": "Map<string, Data>",
//|         "cleared": "Map<string, Data>"
//|       },
//|       "types": {
//|         "Data": "null | boolean | number | bigint | string | Date | Uint8Array | Data[] | Record<string, Data | undefined> | Map<Data, Data> | Set<Data>",
//|         "ValuePage": "{ values: Data[]; hasMore: boolean }",
//|         "ValuePageOptions": "{ after?: Data; limit?: number }"
//|       },
//|       "code": {
//|         "id": "08cf62fa8eb5",
//|         "release": 1,
//|         "fingerprint": {
//|           "command add": "ab2092ab7c75",
//|           "command clear": "f53d3da8235f",
//|           "command delete": "5efec0878394",
//|           "command finishClear": "c531f4b3d7a4",
//|           "field byKey": "8dd1c3c9f35b",
//|           "field cleared": "8dd1c3c9f35b",
//|           "hooks": "c02a0de58fd0"
//|         },
//|         "queries": "62388d2ef934",
//|         "defers": [
//|           "ReplicatedSet.finishClear"
//|         ]
//|       }
//|     }
//|   ]
//| }

import { defineOperations as $$define, type Release as $$Release } from 'decoraft';
import {
  canonicalKey as canonicalKey2,
  cmd,
  createDashboard,
  DecoraftError as DecoraftError2,
  dependOnKey,
  derived,
  invalidateKey,
  event,
  qry,
  StateMachine,
  sub
} from 'decoraft';
import { canonicalKey, DecoraftError } from 'decoraft';

let $$class;
const $$release: $$Release = { id: '08cf62fa8eb5', load: () => ($$class ??= $$load()) };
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

// replicated-set.machine.ts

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

// replicated-set.machine.ts
var MAX_VALUES = 1e6;
var _ReplicatedSet = class _ReplicatedSet extends StateMachine {
  static {
    __name(this, "ReplicatedSet");
  }
  /** Every command checks its conditions before its first change. */
  static transactional = false;
  static commandsThatAddData = ["add"];
  static dashboard = createDashboard({
    title: "Sets",
    housekeeping: { finishClear: true }
  });
  /** Values by their canonical key. */
  byKey = /* @__PURE__ */ new Map();
  /** Values removed by `clear` whose notifications are still pending. */
  cleared = /* @__PURE__ */ new Map();
  sorted = new SortedKeys();
  onAdded = event();
  onRemoved = event();
  shallowCollections() {
    return [this.byKey, this.cleared];
  }
  restored() {
    this.sorted.reset(this.byKey.keys());
  }
  has(value) {
    const key = canonicalKey2(value);
    if (this.constructor === _ReplicatedSet) dependOnKey(key);
    return this.byKey.has(key);
  }
  size() {
    return this.byKey.size;
  }
  valuesPage(options = {}) {
    const { after, ...others } = options;
    const found = getPageKeys(
      this.sorted,
      after === void 0 ? others : { ...others, after: canonicalKey2(after) }
    );
    const keys = takePage(found.slice(0, getPageLimit(options)), (key) => this.byKey.get(key) ?? null);
    const values = keys.flatMap((key) => {
      const value = this.byKey.get(key);
      return value === void 0 ? [] : [value];
    });
    return { values, hasMore: found.length > keys.length };
  }
  add(value) {
    const key = canonicalKey2(value);
    if (this.byKey.has(key)) return false;
    if (this.byKey.size >= MAX_VALUES) {
      throw new DecoraftError2("Overloaded", `the set is full (${MAX_VALUES} values)`);
    }
    this.notifyCleared(key);
    this.byKey.set(key, value);
    invalidateKey(key);
    this.sorted.add(key);
    this.onAdded().notify(value);
    return true;
  }
  delete(value) {
    return this.remove(canonicalKey2(value));
  }
  clear() {
    const { size } = this.byKey;
    const isPending = this.cleared.size > 0;
    if (!isPending && size > MAX_REMOVED_PER_COMMAND) this.scheduleBatch();
    if (isPending) for (const [key, value] of this.byKey) this.cleared.set(key, value);
    else this.cleared = this.byKey;
    this.byKey = /* @__PURE__ */ new Map();
    invalidateKey();
    this.sorted.reset([]);
    if (!isPending) this.notifyBatch();
    return size;
  }
  finishClear() {
    this.notifyBatch();
    if (this.cleared.size > 0) this.scheduleBatch();
  }
  scheduleBatch() {
    this.scheduleReserved(REMOVAL_INTERVAL_MS, "finishClear");
  }
  notifyBatch() {
    for (const key of getFirst(this.cleared.keys(), MAX_REMOVED_PER_COMMAND)) this.notifyCleared(key);
  }
  /** Notifies of a cleared value. Must run before an equal value is added again. */
  notifyCleared(key) {
    const value = this.cleared.get(key);
    if (value === void 0) return;
    this.cleared.delete(key);
    this.onRemoved().notify(value);
  }
  remove(key) {
    const value = this.byKey.get(key);
    if (value === void 0) return false;
    this.byKey.delete(key);
    invalidateKey(key);
    this.sorted.delete(key);
    this.onRemoved().notify(value);
    return true;
  }
};
__decorateClass([
  derived
], _ReplicatedSet.prototype, "sorted", 2);
__decorateClass([
  sub
], _ReplicatedSet.prototype, "onAdded", 2);
__decorateClass([
  sub
], _ReplicatedSet.prototype, "onRemoved", 2);
__decorateClass([
  qry
], _ReplicatedSet.prototype, "has", 1);
__decorateClass([
  qry
], _ReplicatedSet.prototype, "size", 1);
__decorateClass([
  qry
], _ReplicatedSet.prototype, "valuesPage", 1);
__decorateClass([
  cmd
], _ReplicatedSet.prototype, "add", 1);
__decorateClass([
  cmd
], _ReplicatedSet.prototype, "delete", 1);
__decorateClass([
  cmd
], _ReplicatedSet.prototype, "clear", 1);
__decorateClass([
  cmd({ internal: true })
], _ReplicatedSet.prototype, "finishClear", 1);
var ReplicatedSet = _ReplicatedSet;

return $$define(ReplicatedSet, `
machine ReplicatedSet
sub onAdded(): Data
sub onRemoved(): Data
qry has(value: Data): boolean
qry size(): number
qry valuesPage(options?: ValuePageOptions): ValuePage
cmd add(value: Data): boolean
cmd delete(value: Data): boolean
cmd clear(): number
internal cmd finishClear(): void
type Data = null | boolean | number | bigint | string | Date | Uint8Array | Data[] | Record<string, Data |
  undefined> | Map<Data, Data> | Set<Data>
type ValuePage = { values: Data[]; hasMore: boolean }
type ValuePageOptions = { after?: Data; limit?: number }
`, {
  state: {
    fields: {
      byKey: 'Map<string, Data>',
      cleared: 'Map<string, Data>',
    },
    types: {
      Data: 'null | boolean | number | bigint | string | Date | Uint8Array | Data[] | Record<string, Data | undefined> | Map<Data, Data> | Set<Data>',
    },
  },
  code: {
    id: '08cf62fa8eb5',
    release: 1,
    fingerprint: {
      'command add': 'ab2092ab7c75',
      'command clear': 'f53d3da8235f',
      'command delete': '5efec0878394',
      'command finishClear': 'c531f4b3d7a4',
      'field byKey': '8dd1c3c9f35b',
      'field cleared': '8dd1c3c9f35b',
      hooks: 'c02a0de58fd0',
    },
  },
});
}
