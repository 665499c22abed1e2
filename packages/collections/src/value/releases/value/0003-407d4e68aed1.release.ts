// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 7a974c438002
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
//|       "machine": "Value",
//|       "source": "packages/collections/src/value/value.machine.ts",
//|       "version": 1,
//|       "operations": [
//|         { "id": 2303576303, "kind": "sub", "signature": "onChanged(): VersionedValue" },
//|         { "id": 2460719322, "kind": "qry", "signature": "get(): Data | undefined" },
//|         { "id": 281085580, "kind": "qry", "signature": "getVersioned(): VersionedValue" },
//|         { "id": 2594095023, "kind": "cmd", "signature": "set(value: Data): Data | undefined" },
//|         { "id": 1792577853, "kind": "cmd", "signature": "clear(): Data | undefined" },
//|         { "id": 3791888986, "kind": "cmd", "signature": "compareAndSet(expected: Data | undefined, value: Data): boolean" },
//|         { "id": 4076568029, "kind": "cmd", "signature": "setIfVersion(version: number, value: Data): number | undefined" }
//|       ],
//|       "state": {
//|         "value": "Data | undefined",
//|         "version": "number"
//|       },
//|       "types": {
//|         "Data": "null | boolean | number | bigint | string | Date | Uint8Array | Data[] | Record<string, Data | undefined> | Map<Data, Data> | Set<Data>",
//|         "VersionedValue": "{ value: Data | undefined; version: number }"
//|       },
//|       "code": {
//|         "id": "407d4e68aed1",
//|         "release": 3,
//|         "fingerprint": {
//|           "command clear": "93ffb8d42990",
//|           "command compareAndSet": "b481939cb6b3",
//|           "command set": "634e578ef635",
//|           "command setIfVersion": "c3d4f66c9c7b",
//|           "field value": "d25968d3a0f7",
//|           "field version": "731e8a229f21",
//|           "hooks": "070aec2b903f",
//|           "bundle": "8fad75ffcc05"
//|         },
//|         "queries": "e551b87cbbc8",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

// Inputs: 558326b65424
// prettier-ignore
import { callGuard as $$guard } from 'decoraft/generated/server';
// prettier-ignore
import { defineOperations as $$define, runScript as $$run, type Release as $$Release } from 'decoraft/generated/server';
// prettier-ignore
import { cmd, event, qry, StateMachine, sub } from 'decoraft';
// prettier-ignore
import { canonicalKey, DecoraftError } from 'decoraft';
// prettier-ignore
let $$class;
// prettier-ignore
const $$release: $$Release = { id: '407d4e68aed1', load: () => ($$class ??= $$load()) };
// prettier-ignore
export default $$release;

// prettier-ignore
function $$load() {
const $$script = {
  release: 3,
  variables: { $$guard, cmd, event, qry, StateMachine, sub, canonicalKey, DecoraftError },
  realm: { version: 1 },
  code: `\
const $$enter = () => {
  if (++$$guard.depth > $$guard.maxDepth || $$guard.signal[0] !== 0)
    try { $$guard.stop(); } finally { $$guard.depth--; }
};
const $$nest = (run) => { $$enter(); try { return run(); } finally { $$guard.depth--; } };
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

// value.machine.ts

// ../support/checks.ts
function isSameData(left, right) { $$enter(); try {
  if (left === right) return true;
  if (typeof left !== typeof right) return false;
  return canonicalKey(left) === canonicalKey(right);
} finally { $$guard.depth--; } }
;

// value.machine.ts
var Value = class extends StateMachine {
  static {
    __name(this, "Value");
  }
  /** Every command checks its conditions before its first change. */
  static $withoutRollback = true;
  static commandsThatAddData = ["set", "compareAndSet", "setIfVersion"];
  value = void 0;
  version = 0;
  onChanged = $$nest(() => (event()));
  get() { $$enter(); try {
    return this.value;
  } finally { $$guard.depth--; } }
  getVersioned() { $$enter(); try {
    return { value: this.value, version: this.version };
  } finally { $$guard.depth--; } }
  set(value) { $$enter(); try {
    return this.change(value);
  } finally { $$guard.depth--; } }
  clear() { $$enter(); try {
    return this.value === void 0 ? void 0 : this.change(void 0);
  } finally { $$guard.depth--; } }
  compareAndSet(expected, value) { $$enter(); try {
    if (!isSameData(this.value, expected)) return false;
    this.change(value);
    return true;
  } finally { $$guard.depth--; } }
  setIfVersion(version, value) { $$enter(); try {
    if (this.version !== version) return void 0;
    this.change(value);
    return this.version;
  } finally { $$guard.depth--; } }
  change(value) { $$enter(); try {
    const previous = this.value;
    this.value = value;
    this.version += 1;
    this.onChanged().notify({ value, version: this.version });
    return previous;
  } finally { $$guard.depth--; } }
};
__decorateClass([
  sub
], Value.prototype, "onChanged", 2);
__decorateClass([
  qry
], Value.prototype, "get", 1);
__decorateClass([
  qry
], Value.prototype, "getVersioned", 1);
__decorateClass([
  cmd
], Value.prototype, "set", 1);
__decorateClass([
  cmd
], Value.prototype, "clear", 1);
__decorateClass([
  cmd
], Value.prototype, "compareAndSet", 1);
__decorateClass([
  cmd
], Value.prototype, "setIfVersion", 1);
return Value;`,
  sources: ['packages/collections/src/support/checks.ts', 'packages/collections/src/value/value.machine.ts'],
  lines: `
- - - - - - - - - - - - - - - - - - - - 33 34 36 37 38 33 - - 1:19 19 19 19 19 21 22 24 25 31 34 35 36
39 40 41 44 45 46 53 54 55 63 64 65 66 67 75 76 77 78 79 81 82 83 84 85 86 87 88 31 31 31+19@3+31@8 34
34 34+19@3+34@8 39 39 39+19@3+39@8 44 44 44+19@3+44@8 53 53 53+19@3+53@8 63 63 63+19@3+63@8 75 75 75+19@3+75@8
-`,
};

return $$define($$run($$script), `
machine Value
sub onChanged(): VersionedValue
qry get(): Data | undefined
qry getVersioned(): VersionedValue
cmd set(value: Data): Data | undefined
cmd clear(): Data | undefined
cmd compareAndSet(expected: Data | undefined, value: Data): boolean
cmd setIfVersion(version: number, value: Data): number | undefined
type Data = null | boolean | number | bigint | string | Date | Uint8Array | Data[] | Record<string, Data |
  undefined> | Map<Data, Data> | Set<Data>
type VersionedValue = { value: Data | undefined; version: number }
`, {
  state: {
    fields: {
      value: 'Data | undefined',
      version: 'number',
    },
    types: {
      Data: 'null | boolean | number | bigint | string | Date | Uint8Array | Data[] | Record<string, Data | undefined> | Map<Data, Data> | Set<Data>',
    },
  },
  code: {
    id: '407d4e68aed1',
    release: 3,
    fingerprint: {
      'command clear': '93ffb8d42990',
      'command compareAndSet': 'b481939cb6b3',
      'command set': '634e578ef635',
      'command setIfVersion': 'c3d4f66c9c7b',
      'field value': 'd25968d3a0f7',
      'field version': '731e8a229f21',
      hooks: '070aec2b903f',
      bundle: '8fad75ffcc05',
    },
  },
});
}
