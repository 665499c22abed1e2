// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 070e61aafdb3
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
//|         "id": "d8433093f088",
//|         "release": 3,
//|         "fingerprint": {
//|           "command removeWeight": "bb2cc842f05f",
//|           "command setWeight": "592860cf1d05",
//|           "command setWeights": "f0e01fa622b2",
//|           "field version": "731e8a229f21",
//|           "field weights": "8dd1c3c9f35b",
//|           "hooks": "d08928d98354",
//|           "bundle": "123af1230927"
//|         },
//|         "queries": "c7cd1ab95208",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

// Inputs: a10698564d74
// prettier-ignore
import { callGuard as $$guard } from '../../../../base/index.js';
// prettier-ignore
import { defineOperations as $$define, runScript as $$run, type Release as $$Release } from '../../../../state-machine/index.js';
// prettier-ignore
import { compareText as compareText2, DecoraftError as DecoraftError2 } from '../../../../base/index.js';
// prettier-ignore
import { cmd, event, qry, StateMachine, sub } from '../../../../state-machine/index.js';
// prettier-ignore
import { compareText, DecoraftError, hash128, stableHash } from '../../../../base/index.js';
// prettier-ignore
let $$class;
// prettier-ignore
const $$release: $$Release = { id: 'd8433093f088', load: () => ($$class ??= $$load()) };
// prettier-ignore
export default $$release;

// prettier-ignore
function $$load() {
const $$script = {
  release: 3,
  variables: { $$guard, compareText2, DecoraftError2, cmd, event, qry, StateMachine, sub, compareText, DecoraftError, hash128, stableHash },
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

// shard-weights.machine.ts

// ../ring.ts
var UTF8 = new TextEncoder();
var LOG2_OF_E = 1.4426950408889634;
var COEFFICIENTS = [23, 21, 19, 17, 15, 13, 11, 9, 7, 5, 3, 1].map((odd) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return 2 * LOG2_OF_E / odd; });
var SLOT_BITS = 18;
var SLOT_COUNT = 2 ** SLOT_BITS;
function checkWeight(weight, id) { $$enter(); try {
  if (weight === 0 || typeof weight === "number" && weight >= MIN_WEIGHT && weight <= MAX_WEIGHT)
    return weight;
  throw invalid(
    \`the weight of \${id} must be 0 or a number from \${MIN_WEIGHT} to \${MAX_WEIGHT}, got \${String(weight)}\`
  );
} finally { $$guard.depth--; } }
;
var MIN_WEIGHT = 1e-3;
var MAX_WEIGHT = 1e6;
var invalid = /* @__PURE__ */ ((message) => { $$enter(); try { return new DecoraftError("InvalidArgument", \`ring: \${message}\`); } finally { $$guard.depth--; } });
var ALL_SLOTS = { firstSlot: 0, lastSlot: SLOT_COUNT - 1 };

// shard-weights.machine.ts
var WEIGHTS_LIMIT = 1e4;
var ID_LIMIT = 256;
var ShardWeights = class extends StateMachine {
  static {
    __name(this, "ShardWeights");
  }
  weights = /* @__PURE__ */ $$nest(() => (new Map()));
  version = 0;
  onWeightsChanged = $$nest(() => (event()));
  setWeight(id, weight) { $$enter(); try {
    return this.setWeights([{ id, weight }]);
  } finally { $$guard.depth--; } }
  setWeights(weights) { $$enter(); try {
    for (const { id, weight } of weights) { if ($$guard.signal[0] !== 0) $$guard.stop();
      checkId(id);
      checkWeight(weight, id);
    }
    const added = new Set(weights.map(({ id }) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return id; }).filter((id) => { $$enter(); try { return !this.weights.has(id); } finally { $$guard.depth--; } }));
    if (this.weights.size + added.size > WEIGHTS_LIMIT) {
      throw new DecoraftError2(
        "Overloaded",
        \`there are already \${this.weights.size} weights; the limit is \${WEIGHTS_LIMIT}\`
      );
    }
    let hasChanged = false;
    for (const { id, weight } of weights) { if ($$guard.signal[0] !== 0) $$guard.stop();
      hasChanged ||= this.weights.get(id) !== weight;
      this.weights.set(id, weight);
    }
    return hasChanged ? this.changed() : this.version;
  } finally { $$guard.depth--; } }
  removeWeight(id) { $$enter(); try {
    return this.weights.delete(id) ? this.changed() : this.version;
  } finally { $$guard.depth--; } }
  view() { $$enter(); try {
    return this.current();
  } finally { $$guard.depth--; } }
  changed() { $$enter(); try {
    this.version += 1;
    this.onWeightsChanged().notify(this.current());
    return this.version;
  } finally { $$guard.depth--; } }
  current() { $$enter(); try {
    const weights = [...this.weights].map(([id, weight]) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return ({ id, weight }); });
    return {
      version: this.version,
      weights: weights.toSorted((left, right) => { $$enter(); try { return compareText2(left.id, right.id); } finally { $$guard.depth--; } })
    };
  } finally { $$guard.depth--; } }
};
__decorateClass([
  sub
], ShardWeights.prototype, "onWeightsChanged", 2);
__decorateClass([
  cmd({ roles: ["decoraft:admin"] })
], ShardWeights.prototype, "setWeight", 1);
__decorateClass([
  cmd({ roles: ["decoraft:admin"] })
], ShardWeights.prototype, "setWeights", 1);
__decorateClass([
  cmd({ roles: ["decoraft:admin"] })
], ShardWeights.prototype, "removeWeight", 1);
__decorateClass([
  qry
], ShardWeights.prototype, "view", 1);
function checkId(id) { $$enter(); try {
  if (id !== "" && id.length <= ID_LIMIT) return;
  throw new DecoraftError2("InvalidArgument", \`an ID must have 1 to \${ID_LIMIT} characters, got \${id.length}\`);
} finally { $$guard.depth--; } }
;
return ShardWeights;`,
  sources: ['packages/decoraft/src/sharding/ring.ts', 'packages/decoraft/src/sharding/weights/shard-weights.machine.ts'],
  lines: `
- - - - - - - - - - - - - - - - - - - - 13 61 63 71 76 207 208 209 210 211 212 213 207 215 216 218 235
- - 1:6 7 13 13 13 13 14 15 18 24 25 26 29 30 31 32 33 34 35 36 37 38 39 40 41 42 43 44 45 46 47 50 51
52 54 55 56 58 59 60 61 62 64 65 66 67 68 69 70 71 18 18 18+13@3+18@15 24 24 24+13@3+24@15 29 29 29+13@3+29@15
50 50 50+13@3+50@15 54 54 54+13@3+54@15 73 74 75 76 73 -`,
};

return $$define($$run($$script), `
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
    id: 'd8433093f088',
    release: 3,
    fingerprint: {
      'command removeWeight': 'bb2cc842f05f',
      'command setWeight': '592860cf1d05',
      'command setWeights': 'f0e01fa622b2',
      'field version': '731e8a229f21',
      'field weights': '8dd1c3c9f35b',
      hooks: 'd08928d98354',
      bundle: '123af1230927',
    },
  },
});
}
