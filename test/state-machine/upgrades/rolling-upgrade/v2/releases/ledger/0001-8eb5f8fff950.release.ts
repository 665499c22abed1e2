// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 88646c5b1fea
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
//|         "queries": "4c049a3e7597",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

// Sources: ca777e85a2df
import { callGuard as $$guard } from 'decoraft/generated/server';
import { defineOperations as $$define, runScript as $$run, type Release as $$Release } from 'decoraft/generated/server';
import { cmd, qry, StateMachine } from 'decoraft';

let $$class;
const $$release: $$Release = { id: '8eb5f8fff950', load: () => ($$class ??= $$load()) };
export default $$release;

// prettier-ignore
function $$load() {
const $$script = {
  release: 1,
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
  total = 0;
  times = /* @__PURE__ */ $$nest(() => (new Map()));
  add(id, amount) { $$enter(); try {
    this.times.set(id, (this.times.get(id) ?? 0) + 1);
    this.total += amount;
    return this.total;
  } finally { $$guard.depth--; } }
  sum() { $$enter(); try {
    return this.total;
  } finally { $$guard.depth--; } }
  additions() { $$enter(); try {
    return this.times;
  } finally { $$guard.depth--; } }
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
return Ledger;`,
  sources: ['upgrades/rolling-upgrade/v1/ledger.machine.ts'],
  lines: `
- - - - - - - - - - - - - - - - - - 4 4 4 4 5 6 13 14 15 16 17 19 20 21 24 25 26 27 13 13 13+4@3+13@9
19 19 19+4@3+19@9 24 24 24+4@3+24@9 -`,
};

return $$define($$run($$script), `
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
