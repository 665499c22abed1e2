// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 9770aa7f5a79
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
//|         "id": "4d1fb77c2d0c",
//|         "release": 3,
//|         "fingerprint": {
//|           "hooks": "caca1aaf1af0",
//|           "bundle": "d32e128f36a3"
//|         },
//|         "queries": "63c04c1a8ba1",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

// Inputs: 0530452653cf
// prettier-ignore
import { callGuard as $$guard } from '../../../../base/index.js';
// prettier-ignore
import { defineOperations as $$define, runScript as $$run, type Release as $$Release } from '../../../../state-machine/index.js';
// prettier-ignore
import { compareText } from '../../../../base/index.js';
// prettier-ignore
import { qry, StateMachine } from '../../../../state-machine/index.js';
// prettier-ignore
let $$class;
// prettier-ignore
const $$release: $$Release = { id: '4d1fb77c2d0c', load: () => ($$class ??= $$load()) };
// prettier-ignore
export default $$release;

// prettier-ignore
function $$load() {
const $$script = {
  release: 3,
  variables: { $$guard, compareText, qry, StateMachine },
  realm: { version: 1 },
  code: `\
const $$enter = () => {
  if (++$$guard.depth > $$guard.maxDepth || $$guard.signal[0] !== 0)
    try { $$guard.stop(); } finally { $$guard.depth--; }
};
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
  /** It has no commands. */
  static $withoutRollback = true;
  static roles = ["decoraft:admin"];
  #registered;
  /** @param registered Returns the current machines of the group. */
  constructor(registered) { $$enter(); try {
    super();
    this.#registered = registered;
  } finally { $$guard.depth--; } }
  machines() { $$enter(); try {
    return Array.from(this.#registered(), toRecord).toSorted(
      (left, right) => { $$enter(); try { return compareText(left.name, right.name); } finally { $$guard.depth--; } }
    );
  } finally { $$guard.depth--; } }
};
__decorateClass([
  qry
], Master.prototype, "machines", 1);
function toRecord({ id, name, operations, table }) { $$enter(); try {
  return {
    name,
    id,
    className: table.machine,
    operations: Array.from(operations.values(), toOperation)
  };
} finally { $$guard.depth--; } }
;
function toOperation({ id, kind, name }) { $$enter(); try {
  return { name, id, kind };
} finally { $$guard.depth--; } }
;
return Master;`,
  sources: ['packages/decoraft/src/service/standard/master.machine.ts'],
  lines: `
- - - - - - - - - - - - - - - - - 18 18 18 18 18 20 21 23 23 26 27 28 29 35 36 36+37@49 38 39 40 35 35
35+18@3+35@9 42 43 44 45 46 47 48 49 42 51 52 53 51 -`,
};

return $$define($$run($$script), `
machine Master
qry machines(): MachineRecord[]
type MachineRecord = { name: string; id: number; className: string; operations: OperationRecord[] }
type OperationKind = "cmd" | "qry" | "sub"
type OperationRecord = { name: string; id: number; kind: OperationKind }
`, {
  code: {
    id: '4d1fb77c2d0c',
    release: 3,
    fingerprint: {
      hooks: 'caca1aaf1af0',
      bundle: 'd32e128f36a3',
    },
  },
  takesArguments: true,
});
}
