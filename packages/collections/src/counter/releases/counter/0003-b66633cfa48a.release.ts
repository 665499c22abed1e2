// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: f50981a67515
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
//|       "machine": "Counter",
//|       "source": "packages/collections/src/counter/counter.machine.ts",
//|       "version": 1,
//|       "operations": [
//|         { "id": 2303576303, "kind": "sub", "signature": "onChanged(): number" },
//|         { "id": 2460719322, "kind": "qry", "signature": "get(): number" },
//|         { "id": 943680296, "kind": "cmd", "signature": "increment(by?: number): number" },
//|         { "id": 557056761, "kind": "cmd", "signature": "decrement(by?: number): number" },
//|         { "id": 2991759209, "kind": "cmd", "signature": "reset(to?: number): number" },
//|         { "id": 3791888986, "kind": "cmd", "signature": "compareAndSet(expected: number, to: number): boolean" }
//|       ],
//|       "state": {
//|         "count": "number"
//|       },
//|       "code": {
//|         "id": "b66633cfa48a",
//|         "release": 3,
//|         "fingerprint": {
//|           "command compareAndSet": "6bbdba5c2a85",
//|           "command decrement": "3cd45a762506",
//|           "command increment": "540a3c954c7a",
//|           "command reset": "981d0ecae67b",
//|           "field count": "731e8a229f21",
//|           "hooks": "070aec2b903f",
//|           "bundle": "3fd949188e4a"
//|         },
//|         "queries": "d28657ce2303",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

// Inputs: 974c5050bbf5
// prettier-ignore
import { callGuard as $$guard } from 'decoraft/generated/server';
// prettier-ignore
import { defineOperations as $$define, runScript as $$run, type Release as $$Release } from 'decoraft/generated/server';
// prettier-ignore
import { cmd, DecoraftError, event, qry, StateMachine, sub } from 'decoraft';
// prettier-ignore
let $$class;
// prettier-ignore
const $$release: $$Release = { id: 'b66633cfa48a', load: () => ($$class ??= $$load()) };
// prettier-ignore
export default $$release;

// prettier-ignore
function $$load() {
const $$script = {
  release: 3,
  variables: { $$guard, cmd, DecoraftError, event, qry, StateMachine, sub },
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

// counter.machine.ts
var Counter = class extends StateMachine {
  static {
    __name(this, "Counter");
  }
  /** Every command checks its conditions before its first change. */
  static $withoutRollback = true;
  static commandsThatAddData = [];
  count = 0;
  onChanged = $$nest(() => (event()));
  get() { $$enter(); try {
    return this.count;
  } finally { $$guard.depth--; } }
  increment(by = 1) { $$enter(); try {
    return this.add(by);
  } finally { $$guard.depth--; } }
  decrement(by = 1) { $$enter(); try {
    return this.add(-by);
  } finally { $$guard.depth--; } }
  reset(to = 0) { $$enter(); try {
    const previous = this.count;
    this.change(requireInteger(to));
    return previous;
  } finally { $$guard.depth--; } }
  compareAndSet(expected, to) { $$enter(); try {
    requireInteger(to);
    if (this.count !== expected) return false;
    this.change(to);
    return true;
  } finally { $$guard.depth--; } }
  add(by) { $$enter(); try {
    const sum = this.count + requireInteger(by);
    if (!Number.isSafeInteger(sum)) {
      throw new DecoraftError("Overloaded", \`\${this.count} + \${by} is not a safe integer\`);
    }
    this.change(sum);
    return sum;
  } finally { $$guard.depth--; } }
  change(next) { $$enter(); try {
    const count = next + 0;
    if (count === this.count) return;
    this.count = count;
    this.onChanged().notify(count);
  } finally { $$guard.depth--; } }
};
__decorateClass([
  sub
], Counter.prototype, "onChanged", 2);
__decorateClass([
  qry
], Counter.prototype, "get", 1);
__decorateClass([
  cmd
], Counter.prototype, "increment", 1);
__decorateClass([
  cmd
], Counter.prototype, "decrement", 1);
__decorateClass([
  cmd
], Counter.prototype, "reset", 1);
__decorateClass([
  cmd
], Counter.prototype, "compareAndSet", 1);
function requireInteger(value) { $$enter(); try {
  if (Number.isSafeInteger(value)) return value;
  throw new DecoraftError("InvalidArgument", \`must be a safe integer, got \${value}\`);
} finally { $$guard.depth--; } }
;
return Counter;`,
  sources: ['packages/collections/src/counter/counter.machine.ts'],
  lines: `
- - - - - - - - - - - - - - - - - - 7 7 7 7 7 9 10 12 15 18 19 20 30 31 32 41 42 43 53 54 55 56 57 66
67 68 69 70 71 73 74 75 76 77 78 79 80 82 84 85 86 87 88 89 15 15 15+7@3+15@10 18 18 18+7@3+18@10 30
30 30+7@3+30@10 41 41 41+7@3+41@10 53 53 53+7@3+53@10 66 66 66+7@3+66@10 91 92 93 94 91 -`,
};

return $$define($$run($$script), `
machine Counter
sub onChanged(): number
qry get(): number
cmd increment(by?: number): number
cmd decrement(by?: number): number
cmd reset(to?: number): number
cmd compareAndSet(expected: number, to: number): boolean
`, {
  state: {
    fields: {
      count: 'number',
    },
  },
  code: {
    id: 'b66633cfa48a',
    release: 3,
    fingerprint: {
      'command compareAndSet': '6bbdba5c2a85',
      'command decrement': '3cd45a762506',
      'command increment': '540a3c954c7a',
      'command reset': '981d0ecae67b',
      'field count': '731e8a229f21',
      hooks: '070aec2b903f',
      bundle: '3fd949188e4a',
    },
  },
});
}
