// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 578e765dd0c5
// @ts-nocheck
/* eslint-disable */
//| {
//|   "format": 2,
//|   "note": "Written by `decoraft generate`. Commit it: `decoraft check` compares it with the released version.",
//|   "classes": [
//|     {
//|       "machine": "Ledger",
//|       "source": "upgrades/rolling-upgrade/v2/ledger.machine.ts",
//|       "version": 2,
//|       "operations": [
//|         { "id": 3508789608, "kind": "cmd", "signature": "add(id: string, amount: number, account?: string): number" },
//|         { "id": 14975224, "kind": "cmd", "signature": "move(from: string, to: string, amount: number): number" },
//|         { "id": 2872744623, "kind": "qry", "signature": "sum(account?: string): number" },
//|         { "id": 360671961, "kind": "qry", "signature": "additions(): Map<string, number>" }
//|       ],
//|       "state": {
//|         "totals": "Map<string, number>",
//|         "times": "Map<string, number>"
//|       },
//|       "code": {
//|         "id": "f80a547c0cf6",
//|         "release": 2,
//|         "fingerprint": {
//|           "command add": "5200bfe30f62",
//|           "command move": "d56d9b74ec9d",
//|           "field times": "8dd1c3c9f35b",
//|           "field totals": "8dd1c3c9f35b",
//|           "hooks": "d08928d98354",
//|           "migration": "768dc2dfa936"
//|         },
//|         "migrations": [
//|           {
//|             "from": "8eb5f8fff950",
//|             "dropped": [
//|               "total"
//|             ],
//|             "by": "self",
//|             "method": "8b010ffadd93",
//|             "types": "b8a2d0745b61"
//|           }
//|         ],
//|         "queries": "ec6ea2ea8771",
//|         "defers": [],
//|         "releases": "upgrades/rolling-upgrade/v2/releases/ledger"
//|       }
//|     }
//|   ]
//| }

import { defineOperations as $$define, type Release as $$Release } from 'decoraft/generated/server';
import { cmd, qry, StateMachine } from 'decoraft';

let $$class;
const $$release: $$Release = { id: 'f80a547c0cf6', load: () => ($$class ??= $$load()) };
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
  totals = /* @__PURE__ */ new Map();
  times = /* @__PURE__ */ new Map();
  migrate({ total }) {
    return { totals: /* @__PURE__ */ new Map([["all", total]]) };
  }
  add(id, amount, account = "all") {
    this.times.set(id, (this.times.get(id) ?? 0) + 1);
    const total = (this.totals.get(account) ?? 0) + amount;
    this.totals.set(account, total);
    return total;
  }
  move(from, to, amount) {
    this.totals.set(from, (this.totals.get(from) ?? 0) - amount);
    const total = (this.totals.get(to) ?? 0) + amount;
    this.totals.set(to, total);
    return total;
  }
  sum(account = "all") {
    return this.totals.get(account) ?? 0;
  }
  additions() {
    return this.times;
  }
};
__decorateClass([
  cmd
], Ledger.prototype, "add", 1);
__decorateClass([
  cmd
], Ledger.prototype, "move", 1);
__decorateClass([
  qry
], Ledger.prototype, "sum", 1);
__decorateClass([
  qry
], Ledger.prototype, "additions", 1);

return $$define(Ledger, `
machine Ledger version 2
cmd add(id: string, amount: number, account?: string): number
cmd move(from: string, to: string, amount: number): number
qry sum(account?: string): number
qry additions(): Map<string, number>
`, {
  state: {
    fields: {
      totals: 'Map<string, number>',
      times: 'Map<string, number>',
    },
  },
  code: {
    id: 'f80a547c0cf6',
    release: 2,
    fingerprint: {
      'command add': '5200bfe30f62',
      'command move': 'd56d9b74ec9d',
      'field times': '8dd1c3c9f35b',
      'field totals': '8dd1c3c9f35b',
      hooks: 'd08928d98354',
      migration: '768dc2dfa936',
    },
    migrations: [
      {
        from: '8eb5f8fff950',
        dropped: [
          'total',
        ],
        by: 'self',
      },
    ],
  },
});
}
