// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 05c2ef881ebe
// @ts-nocheck
/* eslint-disable */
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
//|         "id": "3f1d65e5b096",
//|         "release": 1,
//|         "fingerprint": {
//|           "command clear": "93ffb8d42990",
//|           "command compareAndSet": "b481939cb6b3",
//|           "command set": "634e578ef635",
//|           "command setIfVersion": "c3d4f66c9c7b",
//|           "field value": "d25968d3a0f7",
//|           "field version": "731e8a229f21",
//|           "hooks": "4a11b4451426"
//|         },
//|         "queries": "6270069eb7e8",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

import { defineOperations as $$define, type Release as $$Release } from 'decoraft';
import { cmd, event, qry, StateMachine, sub } from 'decoraft';
import { canonicalKey, DecoraftError } from 'decoraft';

let $$class;
const $$release: $$Release = { id: '3f1d65e5b096', load: () => ($$class ??= $$load()) };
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

// value.machine.ts

// ../support/checks.ts
function isSameData(left, right) {
  if (left === right) return true;
  if (typeof left !== typeof right) return false;
  return canonicalKey(left) === canonicalKey(right);
}
__name(isSameData, "isSameData");

// value.machine.ts
var Value = class extends StateMachine {
  static {
    __name(this, "Value");
  }
  /** Every command checks its conditions before its first change. */
  static transactional = false;
  static commandsThatAddData = ["set", "compareAndSet", "setIfVersion"];
  value = void 0;
  version = 0;
  onChanged = event();
  get() {
    return this.value;
  }
  getVersioned() {
    return { value: this.value, version: this.version };
  }
  set(value) {
    return this.change(value);
  }
  clear() {
    return this.value === void 0 ? void 0 : this.change(void 0);
  }
  compareAndSet(expected, value) {
    if (!isSameData(this.value, expected)) return false;
    this.change(value);
    return true;
  }
  setIfVersion(version, value) {
    if (this.version !== version) return void 0;
    this.change(value);
    return this.version;
  }
  change(value) {
    const previous = this.value;
    this.value = value;
    this.version += 1;
    this.onChanged().notify({ value, version: this.version });
    return previous;
  }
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

return $$define(Value, `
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
    id: '3f1d65e5b096',
    release: 1,
    fingerprint: {
      'command clear': '93ffb8d42990',
      'command compareAndSet': 'b481939cb6b3',
      'command set': '634e578ef635',
      'command setIfVersion': 'c3d4f66c9c7b',
      'field value': 'd25968d3a0f7',
      'field version': '731e8a229f21',
      hooks: '4a11b4451426',
    },
  },
});
}
