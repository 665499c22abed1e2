// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 8adc1b7b6386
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
//|       "machine": "PlacementTable",
//|       "source": "packages/decoraft/src/placement/placement-table.machine.ts",
//|       "version": 1,
//|       "operations": [
//|         { "id": 2432172313, "kind": "cmd", "signature": "create(name: string): boolean" },
//|         { "id": 2335532616, "kind": "cmd", "signature": "split(parent: string, index: number): string[]" },
//|         { "id": 3978783327, "kind": "cmd", "signature": "finishSplit(name: string): void" },
//|         { "id": 2169546952, "kind": "cmd", "signature": "drain(node: string, up: string[], replicas: number): number" },
//|         { "id": 244322655, "kind": "cmd", "signature": "undrain(node: string): void" },
//|         { "id": 1272632222, "kind": "cmd", "signature": "assign(assignments: Assignment[], members: MemberAddress[]): void" },
//|         { "id": 3761433777, "kind": "cmd", "signature": "settle(name: string, revision: number): void" },
//|         { "id": 71551142, "kind": "cmd", "signature": "claim(name: string, node: string, disk: number): Admission" },
//|         { "id": 3409107681, "kind": "qry", "signature": "view(): PlacementView" },
//|         { "id": 1837967830, "kind": "qry", "signature": "changeCount(): number" }
//|       ],
//|       "state": {
//|         "groups": "Map<number, GroupPlacement>",
//|         "foundings": "Map<string, Founding>",
//|         "draining": "Set<string>",
//|         "changes": "number"
//|       },
//|       "types": {
//|         "Admission": "{ kind: 'found'; clusterId: string; founders: MemberAddress[]; split?: SplitRecord } | { kind: 'join' } | { kind: 'none' }",
//|         "Assignment": "{ name: string; revision: number; nodes: string[] }",
//|         "Founding": "{ clusterId: string; seats: { id: string; address: string; disk: number }[] }",
//|         "GroupPlacement": "{ name: string; revision: number; nodes: string[]; joining: string[]; leaving: string[]; split?: SplitRecord }",
//|         "MemberAddress": "{ id: string; address: string }",
//|         "PlacementView": "{ groups: GroupPlacement[]; draining: string[] }",
//|         "SplitRecord": "{ parent: string; from: number; to: number; index: number; isDone: boolean }"
//|       },
//|       "code": {
//|         "id": "8b6ec8000944",
//|         "release": 3,
//|         "fingerprint": {
//|           "command assign": "d10ea9bbd051",
//|           "command claim": "887f8eeb5cb3",
//|           "command create": "94053e415456",
//|           "command drain": "458d85871d10",
//|           "command finishSplit": "b144f0a3dc7d",
//|           "command settle": "647330f0dc0a",
//|           "command split": "4da9bc743b1d",
//|           "command undrain": "00ab438ece59",
//|           "field changes": "731e8a229f21",
//|           "field draining": "1820c4e8f66d",
//|           "field foundings": "8dd1c3c9f35b",
//|           "field groups": "8dd1c3c9f35b",
//|           "hooks": "d08928d98354",
//|           "bundle": "9b35a340e28e"
//|         },
//|         "queries": "b4ff32371a4f",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

// Inputs: 01958a9046f7
// prettier-ignore
import { callGuard as $$guard } from '../../../base/index.js';
// prettier-ignore
import { defineOperations as $$define, runScript as $$run, type Release as $$Release } from '../../../state-machine/index.js';
// prettier-ignore
import { DecoraftError as DecoraftError2, stableHash } from '../../../base/index.js';
// prettier-ignore
import {
  assertNotChildGroup,
  checkGroupName,
  DEFAULT_GROUP as DEFAULT_GROUP2,
  groupServiceName
} from '../../../protocol/index.js';
// prettier-ignore
import { cmd, qry, StateMachine } from '../../../state-machine/index.js';
// prettier-ignore
import { DecoraftError } from '../../../base/index.js';
// prettier-ignore
import {
  DEFAULT_GROUP,
  getRootGroup,
  isChildGroup,
  MAX_SPLIT_PARTS,
  SLOT_COUNT
} from '../../../protocol/index.js';
// prettier-ignore
let $$class;
// prettier-ignore
const $$release: $$Release = { id: '8b6ec8000944', load: () => ($$class ??= $$load()) };
// prettier-ignore
export default $$release;

// prettier-ignore
function $$load() {
const $$script = {
  release: 3,
  variables: { $$guard, DecoraftError2, stableHash, assertNotChildGroup, checkGroupName, DEFAULT_GROUP2, groupServiceName, cmd, qry, StateMachine, DecoraftError, DEFAULT_GROUP, getRootGroup, isChildGroup, MAX_SPLIT_PARTS, SLOT_COUNT },
  realm: { version: 1 },
  code: `\
const $$NO_STACK = "Maximum call stack size exceeded";
const $$enter = () => {
  if (++$$guard.depth > $$guard.maxDepth || $$guard.signal[0] !== 0)
    try { $$guard.stop(); } finally { $$guard.depth--; }
};
const $$nest = (run) => { $$enter(); try { return run(); } finally { $$guard.depth--; } };
const $$spread = (list) => {
  if (Array.isArray(list) && $$guard.depth + list.length / 100 > $$guard.maxDepth)
    throw ($$guard.fault ??= new RangeError($$NO_STACK));
  return list;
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

// placement-table.machine.ts

// splits.ts
var INDEX_JUMP = 2 ** 40 + 2 ** 26;
function getSlots(groups, name) { $$enter(); try {
  const { from = 0, to = SLOT_COUNT } = groups.find((group) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return group.name === name; })?.split ?? {};
  const given = groups.flatMap(({ split }) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return split?.parent === name ? split.from : []; });
  return { from, to: Math.min(to, ...$$spread([...given])) };
} finally { $$guard.depth--; } }
;
function listParts(groups, root) { $$enter(); try {
  return [
    root,
    ...groups.map(({ name }) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return name; }).filter((name) => { $$enter(); try { return name !== root && getRootGroup(name) === root; } finally { $$guard.depth--; } })
  ];
} finally { $$guard.depth--; } }
;
function planSplit(groups, parent, index) { $$enter(); try {
  const root = getRootGroup(parent);
  const parts = listParts(groups, root);
  const { from, to } = getSlots(groups, parent);
  const refuse = /* @__PURE__ */ ((problem) => { $$enter(); try { return new DecoraftError("InvalidArgument", \`cannot split \${parent}: \${problem}\`); } finally { $$guard.depth--; } });
  const running = groups.find(({ name, split }) => { $$enter(); try { return split?.isDone === false && getRootGroup(name) === root; } finally { $$guard.depth--; } });
  if (running) throw refuse(\`the split that creates \${running.name} has not finished; see decoraft status\`);
  if (parts.length >= MAX_SPLIT_PARTS)
    throw refuse(\`\${root} has reached the limit of \${MAX_SPLIT_PARTS} groups\`);
  if (to - from < 2) throw refuse("it holds fewer than two slots; split another group");
  const middle = (from + to) / 2;
  const starts = parent === DEFAULT_GROUP ? [from, middle] : [middle];
  const getName = /* @__PURE__ */ ((at) => { $$enter(); try { return at < 0 ? parent : \`\${root}--\${parts.length + 1 + at}\`; } finally { $$guard.depth--; } });
  const getIndex = /* @__PURE__ */ ((at) => { $$enter(); try { return index + (parts.length + at - parts.indexOf(parent)) * INDEX_JUMP; } finally { $$guard.depth--; } });
  return starts.map((start, at) => { $$enter(); try { return ({
    name: getName(at),
    split: { parent: getName(at - 1), from: start, to, index: getIndex(at), isDone: false }
  }); } finally { $$guard.depth--; } });
} finally { $$guard.depth--; } }
;

// placement-table.machine.ts
var MAX_GROUPS = 1e4;
var NO_DISK = -1;
var PlacementTable = class extends StateMachine {
  static {
    __name(this, "PlacementTable");
  }
  static roles = ["decoraft:admin"];
  /** The others split, move and drain, which a full node needs most. */
  static commandsThatAddData = ["create"];
  /** By the hash that identifies a group in messages. */
  groups = /* @__PURE__ */ $$nest(() => (new Map()));
  foundings = /* @__PURE__ */ $$nest(() => (new Map()));
  draining = /* @__PURE__ */ $$nest(() => (new Set()));
  /** Increases with each change of the view. */
  changes = 0;
  create(name) { $$enter(); try {
    assertNotChildGroup(name);
    return this.add(name);
  } finally { $$guard.depth--; } }
  split(parent, index) { $$enter(); try {
    const children = planSplit([...this.groups.values()], parent, index);
    for (const { name, split } of children) { if ($$guard.signal[0] !== 0) $$guard.stop();
      this.add(name);
      this.put({ ...this.find(name), split });
    }
    return children.map(({ name }) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return name; });
  } finally { $$guard.depth--; } }
  finishSplit(name) { $$enter(); try {
    const group = this.find(name);
    if (group?.split) this.put({ ...group, split: { ...group.split, isDone: true } });
  } finally { $$guard.depth--; } }
  drain(node, up, replicas) { $$enter(); try {
    const remaining = up.filter((id) => { $$enter(); try { return id !== node && !this.draining.has(id); } finally { $$guard.depth--; } }).length;
    if (remaining >= replicas) this.draining.add(node);
    this.changes += 1;
    return remaining;
  } finally { $$guard.depth--; } }
  undrain(node) { $$enter(); try {
    this.draining.delete(node);
    this.changes += 1;
  } finally { $$guard.depth--; } }
  assign(assignments, members) { $$enter(); try {
    for (const { name, nodes, revision } of assignments) { if ($$guard.signal[0] !== 0) $$guard.stop();
      const group = this.find(name);
      if (group?.revision !== revision || nodes.length === 0) continue;
      if (group.nodes.length === 0) this.found(name, nodes, members);
      this.put(reassign(group, nodes));
    }
  } finally { $$guard.depth--; } }
  settle(name, revision) { $$enter(); try {
    const group = this.find(name);
    if (group?.revision === revision)
      this.put({ ...group, revision: revision + 1, joining: [], leaving: [] });
  } finally { $$guard.depth--; } }
  claim(name, node, disk) { $$enter(); try {
    const group = this.find(name);
    const founding = this.foundings.get(name);
    if (!group || !founding || ![...group.nodes, ...group.leaving].includes(node)) return { kind: "none" };
    const seat = founding.seats.find(({ id }) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return id === node; });
    const isOwn = seat !== void 0 && (seat.disk === 0 || seat.disk === disk);
    if (!isOwn) return { kind: group.nodes.includes(node) ? "join" : "none" };
    const { clusterId, seats } = founding;
    this.foundings.set(name, {
      clusterId,
      seats: seats.map((each) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return each.id === node ? { ...each, disk } : each; })
    });
    const founders = seats.map(({ address, id }) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return ({ id, address }); });
    return { kind: "found", clusterId, founders, ...group.split && { split: group.split } };
  } finally { $$guard.depth--; } }
  view() { $$enter(); try {
    return { groups: [...this.groups.values()], draining: [...this.draining] };
  } finally { $$guard.depth--; } }
  changeCount() { $$enter(); try {
    return this.changes;
  } finally { $$guard.depth--; } }
  /** Whether so many seats are taken that the other founders cannot create the group again. */
  isFounded(name) { $$enter(); try {
    const { seats = [] } = this.foundings.get(name) ?? {};
    return 2 * seats.filter(({ disk }) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return disk !== 0; }).length > seats.length;
  } finally { $$guard.depth--; } }
  /**
   * Makes the table describe a restored cluster, before its first start: one node runs all groups, and other
   * nodes can only join them. Any further group starts afresh.
   */
  resetTo(node, restored) { $$enter(); try {
    this.draining.clear();
    this.foundings.clear();
    for (const name of restored.keys()) { if ($$guard.signal[0] !== 0) $$guard.stop(); this.add(name); }
    for (const [key, { name, revision, split }] of this.groups) { if ($$guard.signal[0] !== 0) $$guard.stop();
      const state = restored.get(name);
      const group = { name, revision: revision + 1, nodes: state ? [node.id] : [], joining: [], leaving: [] };
      if (state) this.foundings.set(name, { clusterId: "", seats: [{ ...node, disk: NO_DISK }] });
      if (!split) this.put(group);
      else if (state) this.put({ ...group, split: { ...split, isDone: state.isReady } });
      else this.groups.delete(key);
    }
  } finally { $$guard.depth--; } }
  add(name) { $$enter(); try {
    const key = toKey(checkGroupName(name));
    const other = key === toKey(DEFAULT_GROUP2) ? DEFAULT_GROUP2 : this.groups.get(key)?.name;
    if (other === name) return false;
    if (other !== void 0)
      throw new DecoraftError2(
        "InvalidArgument",
        \`groups \${name} and \${other} have the same hash; choose another name\`
      );
    if (this.groups.size >= MAX_GROUPS)
      throw new DecoraftError2(
        "InvalidArgument",
        \`cannot create \${name}: there are \${MAX_GROUPS} groups; use entities\`
      );
    this.put({ name, revision: 0, nodes: [], joining: [], leaving: [] });
    return true;
  } finally { $$guard.depth--; } }
  find(name) { $$enter(); try {
    const group = this.groups.get(toKey(name));
    return group?.name === name ? group : void 0;
  } finally { $$guard.depth--; } }
  put(group) { $$enter(); try {
    this.groups.set(toKey(group.name), group);
    this.changes += 1;
  } finally { $$guard.depth--; } }
  found(name, nodes, members) { $$enter(); try {
    const seats = members.filter(({ id }) => { $$enter(); try { return nodes.includes(id); } finally { $$guard.depth--; } }).map(({ address, id }) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return ({ id, address, disk: 0 }); });
    if (seats.length !== nodes.length)
      throw new DecoraftError2("InvalidArgument", \`each founder of \${name} needs one address\`);
    const clusterId = \`\${name}-\${Math.floor(this.context.random() * 2 ** 32).toString(16)}\`;
    this.foundings.set(name, { clusterId, seats });
  } finally { $$guard.depth--; } }
};
__decorateClass([
  cmd
], PlacementTable.prototype, "create", 1);
__decorateClass([
  cmd
], PlacementTable.prototype, "split", 1);
__decorateClass([
  cmd
], PlacementTable.prototype, "finishSplit", 1);
__decorateClass([
  cmd
], PlacementTable.prototype, "drain", 1);
__decorateClass([
  cmd
], PlacementTable.prototype, "undrain", 1);
__decorateClass([
  cmd
], PlacementTable.prototype, "assign", 1);
__decorateClass([
  cmd
], PlacementTable.prototype, "settle", 1);
__decorateClass([
  cmd
], PlacementTable.prototype, "claim", 1);
__decorateClass([
  qry
], PlacementTable.prototype, "view", 1);
__decorateClass([
  qry
], PlacementTable.prototype, "changeCount", 1);
function toKey(name) { $$enter(); try {
  return stableHash(groupServiceName(name));
} finally { $$guard.depth--; } }
;
function reassign(group, nodes) { $$enter(); try {
  const isNew = /* @__PURE__ */ ((node) => { $$enter(); try { return group.joining.includes(node) || !group.nodes.includes(node); } finally { $$guard.depth--; } });
  return {
    ...group,
    revision: group.revision + 1,
    nodes,
    joining: group.nodes.length === 0 ? [] : nodes.filter(isNew),
    leaving: [...group.leaving, ...group.nodes].filter((node) => { $$enter(); try { return !nodes.includes(node); } finally { $$guard.depth--; } })
  };
} finally { $$guard.depth--; } }
;
return PlacementTable;`,
  sources: ['packages/decoraft/src/placement/splits.ts', 'packages/decoraft/src/placement/placement-table.machine.ts'],
  lines: `
- - - - - - - - - - - - - - - - - - - - - - - - - - 16 21 22 23 24 25 21 41 42 43 44 45 46 41 62+63@19+64@27+65@35+66@42
67 68 69 70+71@73+70@181 72 73 74 75 76 77 78 79 80 81 82 83 84 85 62 - - 1:14 16 26 26 26 26 27 27 29
29 32 33 34 34 36 39 40 41 42 50 51 52 53 54 55 56 57 60 61 62 63 69 70 71 72 73 74 76 77 78 79 86 87
88 89 90 91 92 93 96 97 98 99 100 106 107 108 109 110 111 112 113 114 115 116 117 118 119 120 122 123
124 127 128 129 129 132 133 134 135 135 135 135 135 141 142 143 144 145 146 147 148 149 149+150@15 150+151@11
152 153 155 156 157 158 159 160 161 162 163 164 165 166 167 168 169 170 171 173 174 175 176 178 179 180
181 183 184+185@25+186@124 187 188 190 191 192 193 39 39 39+26@3+39@17 50 50 50+26@3+50@17 60 60 60+26@3+60@17
69 69 69+26@3+69@17 76 76 76+26@3+76@17 86 86 86+26@3+86@17 96 96 96+26@3+96@17 106 106 106+26@3+106@17
122 122 122+26@3+122@17 127 127 127+26@3+127@17 195 196 197 195 200 201 202 203 204 205 206 207 208 209
200 -`,
};

return $$define($$run($$script), `
machine PlacementTable
cmd create(name: string): boolean
cmd split(parent: string, index: number): string[]
cmd finishSplit(name: string): void
cmd drain(node: string, up: string[], replicas: number): number
cmd undrain(node: string): void
cmd assign(assignments: Assignment[], members: MemberAddress[]): void
cmd settle(name: string, revision: number): void
cmd claim(name: string, node: string, disk: number): Admission
qry view(): PlacementView
qry changeCount(): number
type Admission = { kind: "found"; clusterId: string; founders: MemberAddress[]; split?: SplitRecord } |
  { kind: "join" } | { kind: "none" }
type Assignment = { name: string; revision: number; nodes: string[] }
type GroupPlacement = { name: string; revision: number; nodes: string[]; joining: string[]; leaving: string[];
  split?: SplitRecord }
type MemberAddress = { id: string; address: string }
type PlacementView = { groups: GroupPlacement[]; draining: string[] }
type SplitRecord = { parent: string; from: number; to: number; index: number; isDone: boolean }
`, {
  state: {
    fields: {
      groups: 'Map<number, GroupPlacement>',
      foundings: 'Map<string, Founding>',
      draining: 'Set<string>',
      changes: 'number',
    },
    types: {
      Founding: '{ clusterId: string; seats: { id: string; address: string; disk: number }[] }',
      GroupPlacement: '{ name: string; revision: number; nodes: string[]; joining: string[]; leaving: string[]; split?: SplitRecord }',
      SplitRecord: '{ parent: string; from: number; to: number; index: number; isDone: boolean }',
    },
  },
  code: {
    id: '8b6ec8000944',
    release: 3,
    fingerprint: {
      'command assign': 'd10ea9bbd051',
      'command claim': '887f8eeb5cb3',
      'command create': '94053e415456',
      'command drain': '458d85871d10',
      'command finishSplit': 'b144f0a3dc7d',
      'command settle': '647330f0dc0a',
      'command split': '4da9bc743b1d',
      'command undrain': '00ab438ece59',
      'field changes': '731e8a229f21',
      'field draining': '1820c4e8f66d',
      'field foundings': '8dd1c3c9f35b',
      'field groups': '8dd1c3c9f35b',
      hooks: 'd08928d98354',
      bundle: '9b35a340e28e',
    },
  },
});
}
