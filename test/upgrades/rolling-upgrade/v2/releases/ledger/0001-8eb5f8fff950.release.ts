// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: b20f5ccd6015
// @ts-nocheck
/* eslint-disable */
//| {
//|   "format": 2,
//|   "note": "Written by `decoraft generate`. Commit it: `decoraft check` compares it with the released version.",
//|   "classes": [
//|     {
//|       "machine": "Ledger",
//|       "source": "upgrades/rolling-upgrade/v1/ledger.machine.ts",
//|       "version": 1,
//|       "operations": [
//|         { "id": 3508789608, "kind": "cmd", "signature": "add(id: string, amount: number): number" },
//|         { "id": 2872744623, "kind": "qry", "signature": "sum(): number" },
//|         { "id": 360671961, "kind": "qry", "signature": "additions(): Map<string, number>" }
//|       ],
//|       "state": {
//|         "total": "number",
//|         "times": "Map<string, number>"
//|       },
//|       "code": {
//|         "id": "8eb5f8fff950",
//|         "release": 1,
//|         "fingerprint": {
//|           "command add": "a0241e2216cb",
//|           "field times": "8dd1c3c9f35b",
//|           "field total": "731e8a229f21",
//|           "hooks": "d08928d98354"
//|         },
//|         "queries": "c12301e2fd49",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

import { defineOperations as $$define, type Release as $$Release } from 'decoraft/generated/server';
import { cmd, qry, StateMachine } from 'decoraft';

let $$class;
const $$release: $$Release = { id: '8eb5f8fff950', load: () => ($$class ??= $$load()) };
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

// ledger.machine.ts
var Ledger = class extends StateMachine {
  static {
    __name(this, "Ledger");
  }
  total = 0;
  times = /* @__PURE__ */ new Map();
  add(id, amount) {
    this.times.set(id, (this.times.get(id) ?? 0) + 1);
    this.total += amount;
    return this.total;
  }
  sum() {
    return this.total;
  }
  additions() {
    return this.times;
  }
};
__decorateClass([
  cmd
], Ledger.prototype, "add", 1);
__decorateClass([
  qry
], Ledger.prototype, "sum", 1);
__decorateClass([
  qry
], Ledger.prototype, "additions", 1);

return $$define(Ledger, `
machine Ledger
cmd add(id: string, amount: number): number
qry sum(): number
qry additions(): Map<string, number>
`, {
  state: {
    fields: {
      total: 'number',
      times: 'Map<string, number>',
    },
  },
  code: {
    id: '8eb5f8fff950',
    release: 1,
    fingerprint: {
      'command add': 'a0241e2216cb',
      'field times': '8dd1c3c9f35b',
      'field total': '731e8a229f21',
      hooks: 'd08928d98354',
    },
  },
});
}
