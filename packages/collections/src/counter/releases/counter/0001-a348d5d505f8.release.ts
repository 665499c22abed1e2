// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 4138ed5ee55c
// @ts-nocheck
/* eslint-disable */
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
//|         "id": "a348d5d505f8",
//|         "release": 1,
//|         "fingerprint": {
//|           "command compareAndSet": "6bbdba5c2a85",
//|           "command decrement": "3cd45a762506",
//|           "command increment": "540a3c954c7a",
//|           "command reset": "981d0ecae67b",
//|           "field count": "731e8a229f21",
//|           "hooks": "4a11b4451426"
//|         },
//|         "queries": "472280eb3849",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

import { defineOperations as $$define, type Release as $$Release } from 'decoraft';
import { cmd, DecoraftError, event, qry, StateMachine, sub } from 'decoraft';

let $$class;
const $$release: $$Release = { id: 'a348d5d505f8', load: () => ($$class ??= $$load()) };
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

// counter.machine.ts
var Counter = class extends StateMachine {
  static {
    __name(this, "Counter");
  }
  /** Every command checks its conditions before its first change. */
  static transactional = false;
  static commandsThatAddData = [];
  count = 0;
  onChanged = event();
  get() {
    return this.count;
  }
  increment(by = 1) {
    return this.add(by);
  }
  decrement(by = 1) {
    return this.add(-by);
  }
  reset(to = 0) {
    const previous = this.count;
    this.change(requireInteger(to));
    return previous;
  }
  compareAndSet(expected, to) {
    requireInteger(to);
    if (this.count !== expected) return false;
    this.change(to);
    return true;
  }
  add(by) {
    const sum = this.count + requireInteger(by);
    if (!Number.isSafeInteger(sum)) {
      throw new DecoraftError("Overloaded", `${this.count} + ${by} is not a safe integer`);
    }
    this.change(sum);
    return sum;
  }
  change(next) {
    const count = next + 0;
    if (count === this.count) return;
    this.count = count;
    this.onChanged().notify(count);
  }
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
function requireInteger(value) {
  if (Number.isSafeInteger(value)) return value;
  throw new DecoraftError("InvalidArgument", `must be a safe integer, got ${value}`);
}
__name(requireInteger, "requireInteger");

return $$define(Counter, `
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
    id: 'a348d5d505f8',
    release: 1,
    fingerprint: {
      'command compareAndSet': '6bbdba5c2a85',
      'command decrement': '3cd45a762506',
      'command increment': '540a3c954c7a',
      'command reset': '981d0ecae67b',
      'field count': '731e8a229f21',
      hooks: '4a11b4451426',
    },
  },
});
}
