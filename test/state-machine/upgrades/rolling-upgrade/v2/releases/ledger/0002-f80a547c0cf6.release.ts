// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: b7358ad83e93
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
//|         "queries": "94ba900fda1d",
//|         "defers": [],
//|         "releases": "upgrades/rolling-upgrade/v2/releases/ledger"
//|       }
//|     }
//|   ]
//| }

// Sources: 81cdfaab7811
import { callGuard as $$guard } from 'decoraft/generated/server';
import { defineOperations as $$define, runScript as $$run, type Release as $$Release } from 'decoraft/generated/server';
import { cmd, qry, StateMachine } from 'decoraft';

let $$class;
const $$release: $$Release = { id: 'f80a547c0cf6', load: () => ($$class ??= $$load()) };
export default $$release;

// prettier-ignore
function $$load() {
const $$script = {
  release: 2,
  variables: { $$guard, cmd, qry, StateMachine },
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

// ledger.machine.ts
var Ledger = class extends StateMachine {
  static {
    __name(this, "Ledger");
  }
  totals = /* @__PURE__ */ $$nest(() => (new Map()));
  times = /* @__PURE__ */ $$nest(() => (new Map()));
  migrate({ total }) { $$enter(); try {
    return { totals: /* @__PURE__ */ new Map([["all", total]]) };
  } finally { $$guard.depth--; } }
  add(id, amount, account = "all") { $$enter(); try {
    this.times.set(id, (this.times.get(id) ?? 0) + 1);
    const total = (this.totals.get(account) ?? 0) + amount;
    this.totals.set(account, total);
    return total;
  } finally { $$guard.depth--; } }
  move(from, to, amount) { $$enter(); try {
    this.totals.set(from, (this.totals.get(from) ?? 0) - amount);
    const total = (this.totals.get(to) ?? 0) + amount;
    this.totals.set(to, total);
    return total;
  } finally { $$guard.depth--; } }
  sum(account = "all") { $$enter(); try {
    return this.totals.get(account) ?? 0;
  } finally { $$guard.depth--; } }
  additions() { $$enter(); try {
    return this.times;
  } finally { $$guard.depth--; } }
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
return Ledger;`,
  sources: ['upgrades/rolling-upgrade/v2/ledger.machine.ts'],
  lines: `
- - - - - - - - - - - - - - - - - - 5 5 5 5 6 7 9 10 11 18 19 20 21 22 23 30 31 32 33 34 35 37 38 39
42 43 44 45 18 18 18+5@3+18@9 30 30 30+5@3+30@9 37 37 37+5@3+37@9 42 42 42+5@3+42@9 -`,
};

return $$define($$run($$script), `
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
