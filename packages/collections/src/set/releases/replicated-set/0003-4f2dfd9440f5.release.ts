// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: c9a43c745ff7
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
//|         "id": "4f2dfd9440f5",
//|         "release": 3,
//|         "fingerprint": {
//|           "command add": "165e17f63723",
//|           "command clear": "42430f2e0faf",
//|           "command delete": "98e3d35aec7e",
//|           "command finishClear": "c531f4b3d7a4",
//|           "field byKey": "8dd1c3c9f35b",
//|           "field cleared": "8dd1c3c9f35b",
//|           "hooks": "3a7e4075b64a",
//|           "bundle": "e5f485188c1b"
//|         },
//|         "queries": "33e73c4133c6",
//|         "defers": [
//|           "ReplicatedSet.finishClear"
//|         ]
//|       }
//|     }
//|   ]
//| }

// Inputs: bca06f80af8e
// prettier-ignore
import $$shared0 from '../_modules/sorted-keys-ts-62cb0348ffc6.release.js';
// prettier-ignore
import { callGuard as $$guard } from 'decoraft/generated/server';
// prettier-ignore
import { defineOperations as $$define, runScript as $$run, type Release as $$Release } from 'decoraft/generated/server';
// prettier-ignore
import { canonicalKey as canonicalKey2, cmd, createDashboard, DecoraftError as DecoraftError2, event, qry, StateMachine, sub } from 'decoraft';
// prettier-ignore
import { dependOnKey, invalidateKey } from 'decoraft/generated/server';
// prettier-ignore
import { canonicalKey, DecoraftError } from 'decoraft';
// prettier-ignore
let $$class;
// prettier-ignore
const $$release: $$Release = { id: '4f2dfd9440f5', load: () => ($$class ??= $$load()) };
// prettier-ignore
export default $$release;

// prettier-ignore
function $$load() {
const $$script = {
  release: 3,
  variables: { $$guard, canonicalKey2, cmd, createDashboard, DecoraftError2, event, qry, StateMachine, sub, dependOnKey, invalidateKey, canonicalKey, DecoraftError },
  realm: { version: 1 },
  shared: [[94, $$shared0, 0, 74]],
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

// replicated-set.machine.ts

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

// ../support/checks.ts
var DEFAULT_LIMIT = 100;
var MAX_PAGE_LIMIT = 1e3;
function takePage(elements, getData, limit = Infinity) { $$enter(); try {
  const page = [];
  let bytes = 0;
  for (const element of elements) { if ($$guard.signal[0] !== 0) $$guard.stop();
    bytes += countBytes(getData(element));
    if (page.length > 0 && bytes > MAX_PAGE_BYTES) break;
    if (page.push(element) === limit) break;
  }
  return page;
} finally { $$guard.depth--; } }
;
function getPageLimit({ limit = DEFAULT_LIMIT }) { $$enter(); try {
  if (Number.isInteger(limit) && limit >= 1 && limit <= MAX_PAGE_LIMIT) return limit;
  throw new DecoraftError(
    "InvalidArgument",
    \`limit must be an integer from 1 to \${MAX_PAGE_LIMIT}, got \${limit}\`
  );
} finally { $$guard.depth--; } }
;
function getPageKeys(sorted, options) { $$enter(); try {
  const { after, prefix = "" } = options;
  const count = getPageLimit(options) + 1;
  const begin = after !== void 0 && after > prefix ? after : prefix;
  const keys = [];
  for (const key of sorted.from(begin)) { if ($$guard.signal[0] !== 0) $$guard.stop();
    if (keys.length === count || !key.startsWith(prefix)) break;
    if (after === void 0 || key > after) keys.push(key);
  }
  return keys;
} finally { $$guard.depth--; } }
;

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

// replicated-set.machine.ts
var MAX_VALUES = 1e6;
var ReplicatedSet = class extends StateMachine {
  static {
    __name(this, "ReplicatedSet");
  }
  /** Every command checks its conditions before its first change. */
  static $withoutRollback = true;
  static commandsThatAddData = ["add"];
  static dashboard = $$nest(() => (createDashboard({
    title: "Sets",
    housekeeping: { finishClear: true }
  })));
  /** Values by their canonical key. */
  byKey = /* @__PURE__ */ $$nest(() => (new Map()));
  /** Values removed by \`clear\` whose notifications are still pending. */
  cleared = /* @__PURE__ */ $$nest(() => (new Map()));
  #sorted = $$nest(() => (new SortedKeys()));
  onAdded = $$nest(() => (event()));
  onRemoved = $$nest(() => (event()));
  $shallowCollections() { $$enter(); try {
    return [this.byKey, this.cleared];
  } finally { $$guard.depth--; } }
  $rebuildIndexes() { $$enter(); try {
    this.#sorted.reset(this.byKey.keys());
  } finally { $$guard.depth--; } }
  has(value) { $$enter(); try {
    const key = canonicalKey2(value);
    dependOnKey(key);
    return this.byKey.has(key);
  } finally { $$guard.depth--; } }
  size() { $$enter(); try {
    return this.byKey.size;
  } finally { $$guard.depth--; } }
  valuesPage(options = {}) { $$enter(); try {
    const { after, ...others } = options;
    const found = getPageKeys(
      this.#sorted,
      after === void 0 ? others : { ...others, after: canonicalKey2(after) }
    );
    const keys = takePage(found.slice(0, getPageLimit(options)), (key) => { $$enter(); try { return this.byKey.get(key) ?? null; } finally { $$guard.depth--; } });
    const values = keys.flatMap((key) => { $$enter(); try {
      const value = this.byKey.get(key);
      return value === void 0 ? [] : [value];
    } finally { $$guard.depth--; } });
    return { values, hasMore: found.length > keys.length };
  } finally { $$guard.depth--; } }
  add(value) { $$enter(); try {
    const key = canonicalKey2(value);
    if (this.byKey.has(key)) return false;
    if (this.byKey.size >= MAX_VALUES) {
      throw new DecoraftError2("Overloaded", \`the set is full (\${MAX_VALUES} values)\`);
    }
    this.notifyCleared(key);
    this.byKey.set(key, value);
    invalidateKey(key);
    this.#sorted.add(key);
    this.onAdded().notify(value);
    return true;
  } finally { $$guard.depth--; } }
  delete(value) { $$enter(); try {
    return this.remove(canonicalKey2(value));
  } finally { $$guard.depth--; } }
  clear() { $$enter(); try {
    const { size } = this.byKey;
    const isPending = this.cleared.size > 0;
    if (!isPending && size > MAX_REMOVED_PER_COMMAND) this.scheduleBatch();
    if (isPending) for (const [key, value] of this.byKey) { if ($$guard.signal[0] !== 0) $$guard.stop(); this.cleared.set(key, value); }
    else this.cleared = this.byKey;
    this.byKey = /* @__PURE__ */ new Map();
    invalidateKey();
    this.#sorted.reset([]);
    if (!isPending) this.notifyBatch();
    return size;
  } finally { $$guard.depth--; } }
  finishClear() { $$enter(); try {
    this.notifyBatch();
    if (this.cleared.size > 0) this.scheduleBatch();
  } finally { $$guard.depth--; } }
  scheduleBatch() { $$enter(); try {
    this.scheduleReserved(REMOVAL_INTERVAL_MS, "finishClear");
  } finally { $$guard.depth--; } }
  notifyBatch() { $$enter(); try {
    for (const key of getFirst(this.cleared.keys(), MAX_REMOVED_PER_COMMAND)) { if ($$guard.signal[0] !== 0) $$guard.stop(); this.notifyCleared(key); }
  } finally { $$guard.depth--; } }
  /** Notifies of a cleared value. Must run before an equal value is added again. */
  notifyCleared(key) { $$enter(); try {
    const value = this.cleared.get(key);
    if (value === void 0) return;
    this.cleared.delete(key);
    this.onRemoved().notify(value);
  } finally { $$guard.depth--; } }
  remove(key) { $$enter(); try {
    const value = this.byKey.get(key);
    if (value === void 0) return false;
    this.byKey.delete(key);
    invalidateKey(key);
    this.#sorted.delete(key);
    this.onRemoved().notify(value);
    return true;
  } finally { $$guard.depth--; } }
};
__decorateClass([
  sub
], ReplicatedSet.prototype, "onAdded", 2);
__decorateClass([
  sub
], ReplicatedSet.prototype, "onRemoved", 2);
__decorateClass([
  qry
], ReplicatedSet.prototype, "has", 1);
__decorateClass([
  qry
], ReplicatedSet.prototype, "size", 1);
__decorateClass([
  qry
], ReplicatedSet.prototype, "valuesPage", 1);
__decorateClass([
  cmd
], ReplicatedSet.prototype, "add", 1);
__decorateClass([
  cmd
], ReplicatedSet.prototype, "delete", 1);
__decorateClass([
  cmd
], ReplicatedSet.prototype, "clear", 1);
__decorateClass([
  cmd({ internal: true })
], ReplicatedSet.prototype, "finishClear", 1);
return ReplicatedSet;`,
  sources: ['packages/collections/src/support/count-bytes.ts', 'packages/collections/src/support/checks.ts', 'packages/collections/src/support/removal.ts', 'packages/collections/src/set/replicated-set.machine.ts'],
  lines: `
- - - - - - - - - - - - - - - - - - - - - - - - 7 9 10 11 12 15 16 17 18 19 20 21 22 23 24 25 26 27 28
29 15 - - 1:50 51 54+55@18+56@28+57@37+58@55 59 60 61 62 63 64 65 66 67 54 70 71 72 73 74 75 76 70 79+80@21+81@29+82@38
83 84 85 86 87 89 90 91 92 93 79 - - 2:2 4 7 8 9 10 11 12 13 14 7 - - 3:27 36 36 36 36 36 38 39 41 42
43 44 44 47 47 49 51 54 56 58 59 60 62 63 64 67 68 69 70 71 74 75 76 82 83 84 85 86 87 88 89 90 91 92
93 94 97 98 99 100 101 102 103 104 105 106 107 108 109 112 113 114 121 122 125 126 127 127+128@9 129
130 131 132 133 134 137 138 139 140 142 143 144 146 147 148 148 151 152 153 154 155 156 158 159 160 161
162 163 164 165 166 167 54 54 54+36@3+54@16 56 56 56+36@3+56@16 67 67 67+36@3+67@16 74 74 74+36@3+74@16
82 82 82+36@3+82@16 97 97 97+36@3+97@16 112 112 112+36@3+112@16 121 121 121+36@3+121@16 137 137 137+36@3+137@16
-`,
};

return $$define($$run($$script), `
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
    id: '4f2dfd9440f5',
    release: 3,
    fingerprint: {
      'command add': '165e17f63723',
      'command clear': '42430f2e0faf',
      'command delete': '98e3d35aec7e',
      'command finishClear': 'c531f4b3d7a4',
      'field byKey': '8dd1c3c9f35b',
      'field cleared': '8dd1c3c9f35b',
      hooks: '3a7e4075b64a',
      bundle: 'e5f485188c1b',
    },
  },
});
}
