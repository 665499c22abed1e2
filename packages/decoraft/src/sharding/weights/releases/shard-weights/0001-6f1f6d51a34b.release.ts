// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 6c190f3b88bb
// @ts-nocheck
/* eslint-disable */
//| {
//|   "format": 2,
//|   "note": "Written by `decoraft generate`. Commit it: `decoraft check` compares it with the released version.",
//|   "classes": [
//|     {
//|       "machine": "ShardWeights",
//|       "source": "packages/decoraft/src/sharding/weights/shard-weights.machine.ts",
//|       "version": 1,
//|       "operations": [
//|         { "id": 2792739745, "kind": "sub", "signature": "onWeightsChanged(): WeightsView" },
//|         { "id": 2440978688, "kind": "cmd", "signature": "setWeight(id: string, weight: number): number" },
//|         { "id": 2896818150, "kind": "cmd", "signature": "setWeights(weights: WeightRecord[]): number" },
//|         { "id": 1491530268, "kind": "cmd", "signature": "removeWeight(id: string): number" },
//|         { "id": 3409107681, "kind": "qry", "signature": "view(): WeightsView" }
//|       ],
//|       "state": {
//|         "weights": "Map<string, number>",
//|         "version": "number"
//|       },
//|       "types": {
//|         "WeightRecord": "{ id: string; weight: number }",
//|         "WeightsView": "{ version: number; weights: WeightRecord[] }"
//|       },
//|       "code": {
//|         "id": "6f1f6d51a34b",
//|         "release": 1,
//|         "fingerprint": {
//|           "command removeWeight": "bb2cc842f05f",
//|           "command setWeight": "592860cf1d05",
//|           "command setWeights": "f0e01fa622b2",
//|           "field version": "731e8a229f21",
//|           "field weights": "8dd1c3c9f35b",
//|           "hooks": "d08928d98354"
//|         },
//|         "queries": "e40288b0c9da",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

import { defineOperations as $$define, type Release as $$Release } from '../../../../state-machine/index.js';
import { compareText as compareText2, DecoraftError as DecoraftError2 } from '../../../../base/index.js';
import { cmd, event, qry, StateMachine, sub } from '../../../../state-machine/index.js';
import { compareText, DecoraftError, hash128, stableHash } from '../../../../base/index.js';

let $$class;
const $$release: $$Release = { id: '6f1f6d51a34b', load: () => ($$class ??= $$load()) };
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

// shard-weights.machine.ts

// ../ring.ts
var UTF8 = new TextEncoder();
var LOG2_OF_E = 1.4426950408889634;
var COEFFICIENTS = [23, 21, 19, 17, 15, 13, 11, 9, 7, 5, 3, 1].map((odd) => 2 * LOG2_OF_E / odd);
var SLOT_BITS = 18;
var SLOT_COUNT = 2 ** SLOT_BITS;
function checkWeight(weight, id) {
  if (weight === 0 || typeof weight === "number" && weight >= MIN_WEIGHT && weight <= MAX_WEIGHT)
    return weight;
  throw invalid(
    `the weight of ${id} must be 0 or a number from ${MIN_WEIGHT} to ${MAX_WEIGHT}, got ${String(weight)}`
  );
}
__name(checkWeight, "checkWeight");
var MIN_WEIGHT = 1e-3;
var MAX_WEIGHT = 1e6;
var invalid = /* @__PURE__ */ __name((message) => new DecoraftError("InvalidArgument", `ring: ${message}`), "invalid");
var ALL_SLOTS = { firstSlot: 0, lastSlot: SLOT_COUNT - 1 };

// shard-weights.machine.ts
var WEIGHTS_LIMIT = 1e4;
var ID_LIMIT = 256;
var ShardWeights = class extends StateMachine {
  static {
    __name(this, "ShardWeights");
  }
  weights = /* @__PURE__ */ new Map();
  version = 0;
  onWeightsChanged = event();
  setWeight(id, weight) {
    return this.setWeights([{ id, weight }]);
  }
  setWeights(weights) {
    for (const { id, weight } of weights) {
      checkId(id);
      checkWeight(weight, id);
    }
    const added = new Set(weights.map(({ id }) => id).filter((id) => !this.weights.has(id)));
    if (this.weights.size + added.size > WEIGHTS_LIMIT) {
      throw new DecoraftError2(
        "Overloaded",
        `there are already ${this.weights.size} weights; the limit is ${WEIGHTS_LIMIT}`
      );
    }
    let hasChanged = false;
    for (const { id, weight } of weights) {
      hasChanged ||= this.weights.get(id) !== weight;
      this.weights.set(id, weight);
    }
    return hasChanged ? this.changed() : this.version;
  }
  removeWeight(id) {
    return this.weights.delete(id) ? this.changed() : this.version;
  }
  view() {
    return this.current();
  }
  changed() {
    this.version += 1;
    this.onWeightsChanged().notify(this.current());
    return this.version;
  }
  current() {
    const weights = [...this.weights].map(([id, weight]) => ({ id, weight }));
    return {
      version: this.version,
      weights: weights.toSorted((left, right) => compareText2(left.id, right.id))
    };
  }
};
__decorateClass([
  sub
], ShardWeights.prototype, "onWeightsChanged", 2);
__decorateClass([
  cmd({ roles: ["admin"] })
], ShardWeights.prototype, "setWeight", 1);
__decorateClass([
  cmd({ roles: ["admin"] })
], ShardWeights.prototype, "setWeights", 1);
__decorateClass([
  cmd({ roles: ["admin"] })
], ShardWeights.prototype, "removeWeight", 1);
__decorateClass([
  qry
], ShardWeights.prototype, "view", 1);
function checkId(id) {
  if (id !== "" && id.length <= ID_LIMIT) return;
  throw new DecoraftError2("InvalidArgument", `an ID must have 1 to ${ID_LIMIT} characters, got ${id.length}`);
}
__name(checkId, "checkId");

return $$define(ShardWeights, `
machine ShardWeights
sub onWeightsChanged(): WeightsView
cmd setWeight(id: string, weight: number): number
cmd setWeights(weights: WeightRecord[]): number
cmd removeWeight(id: string): number
qry view(): WeightsView
type WeightRecord = { id: string; weight: number }
type WeightsView = { version: number; weights: WeightRecord[] }
`, {
  state: {
    fields: {
      weights: 'Map<string, number>',
      version: 'number',
    },
  },
  code: {
    id: '6f1f6d51a34b',
    release: 1,
    fingerprint: {
      'command removeWeight': 'bb2cc842f05f',
      'command setWeight': '592860cf1d05',
      'command setWeights': 'f0e01fa622b2',
      'field version': '731e8a229f21',
      'field weights': '8dd1c3c9f35b',
      hooks: 'd08928d98354',
    },
  },
});
}
