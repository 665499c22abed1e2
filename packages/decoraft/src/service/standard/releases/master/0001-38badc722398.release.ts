// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 56ecbd0407e1
// @ts-nocheck
/* eslint-disable */
//| {
//|   "format": 2,
//|   "note": "Written by `decoraft generate`. Commit it: `decoraft check` compares it with the released version.",
//|   "classes": [
//|     {
//|       "machine": "Master",
//|       "source": "packages/decoraft/src/service/standard/master.machine.ts",
//|       "version": 1,
//|       "operations": [
//|         { "id": 1131057789, "kind": "qry", "signature": "machines(): MachineRecord[]" }
//|       ],
//|       "state": {},
//|       "types": {
//|         "MachineRecord": "{ name: string; id: number; className: string; operations: OperationRecord[] }",
//|         "OperationKind": "'cmd' | 'qry' | 'sub'",
//|         "OperationRecord": "{ name: string; id: number; kind: OperationKind }"
//|       },
//|       "code": {
//|         "id": "38badc722398",
//|         "release": 1,
//|         "fingerprint": {
//|           "hooks": "4b8c81a397d3"
//|         },
//|         "queries": "99185fdeb3b8",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

import { defineOperations as $$define, type Release as $$Release } from '../../../../state-machine/index.js';
import { compareText } from '../../../../base/index.js';
import { derived, qry, StateMachine } from '../../../../state-machine/index.js';

let $$class;
const $$release: $$Release = { id: '38badc722398', load: () => ($$class ??= $$load()) };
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

// master.machine.ts
var Master = class extends StateMachine {
  static {
    __name(this, "Master");
  }
  static roles = ["admin"];
  registered;
  /** @param registered Returns the current machines of the group. */
  constructor(registered) {
    super();
    this.registered = registered;
  }
  /** Nothing to compute: the machines are passed to the constructor. */
  restored() {
  }
  machines() {
    return Array.from(this.registered(), toRecord).toSorted(
      (left, right) => compareText(left.name, right.name)
    );
  }
};
__decorateClass([
  derived
], Master.prototype, "registered", 2);
__decorateClass([
  qry
], Master.prototype, "machines", 1);
function toRecord({ id, name, operations, table }) {
  return {
    name,
    id,
    className: table.machine,
    operations: Array.from(operations.values(), toOperation)
  };
}
__name(toRecord, "toRecord");
function toOperation({ id, kind, name }) {
  return { name, id, kind };
}
__name(toOperation, "toOperation");

return $$define(Master, `
machine Master
qry machines(): MachineRecord[]
type MachineRecord = { name: string; id: number; className: string; operations: OperationRecord[] }
type OperationKind = "cmd" | "qry" | "sub"
type OperationRecord = { name: string; id: number; kind: OperationKind }
`, {
  code: {
    id: '38badc722398',
    release: 1,
    fingerprint: {
      hooks: '4b8c81a397d3',
    },
  },
  takesArguments: true,
});
}
