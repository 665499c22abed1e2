// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 1b7b76d1e93c
// @ts-nocheck
/* eslint-disable */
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
//|         "id": "19654f58e471",
//|         "release": 1,
//|         "fingerprint": {
//|           "command assign": "d10ea9bbd051",
//|           "command claim": "2b836570fccd",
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
//|           "hooks": "d08928d98354"
//|         },
//|         "queries": "a2a430c1e37b",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

import { defineOperations as $$define, type Release as $$Release } from '../../../state-machine/index.js';
import { DecoraftError as DecoraftError2, stableHash } from '../../../base/index.js';
import {
  assertNotChildGroup,
  checkGroupName,
  DEFAULT_GROUP as DEFAULT_GROUP2,
  groupServiceName
} from '../../../protocol/index.js';
import { cmd, qry, StateMachine } from '../../../state-machine/index.js';
import { DecoraftError } from '../../../base/index.js';
import {
  DEFAULT_GROUP,
  getRootGroup,
  isChildGroup,
  MAX_SPLIT_PARTS,
  SLOT_COUNT
} from '../../../protocol/index.js';

let $$class;
const $$release: $$Release = { id: '19654f58e471', load: () => ($$class ??= $$load()) };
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

// placement-table.machine.ts

// splits.ts
var INDEX_JUMP = 2 ** 40 + 2 ** 26;
function getSlots(groups, name) {
  const { from = 0, to = SLOT_COUNT } = groups.find((group) => group.name === name)?.split ?? {};
  const given = groups.flatMap(({ split }) => split?.parent === name ? split.from : []);
  return { from, to: Math.min(to, ...given) };
}
__name(getSlots, "getSlots");
function listParts(groups, root) {
  return [
    root,
    ...groups.map(({ name }) => name).filter((name) => name !== root && getRootGroup(name) === root)
  ];
}
__name(listParts, "listParts");
function planSplit(groups, parent, index) {
  const root = getRootGroup(parent);
  const parts = listParts(groups, root);
  const { from, to } = getSlots(groups, parent);
  const refuse = /* @__PURE__ */ __name((problem) => new DecoraftError("InvalidArgument", `cannot split ${parent}: ${problem}`), "refuse");
  const running = groups.find(({ name, split }) => split?.isDone === false && getRootGroup(name) === root);
  if (running) throw refuse(`the split that creates ${running.name} has not finished; see decoraft status`);
  if (parts.length >= MAX_SPLIT_PARTS)
    throw refuse(`${root} has reached the limit of ${MAX_SPLIT_PARTS} groups`);
  if (to - from < 2) throw refuse("it holds fewer than two slots; split another group");
  const middle = (from + to) / 2;
  const starts = parent === DEFAULT_GROUP ? [from, middle] : [middle];
  const getName = /* @__PURE__ */ __name((at) => at < 0 ? parent : `${root}--${parts.length + 1 + at}`, "getName");
  const getIndex = /* @__PURE__ */ __name((at) => index + (parts.length + at - parts.indexOf(parent)) * INDEX_JUMP, "getIndex");
  return starts.map((start, at) => ({
    name: getName(at),
    split: { parent: getName(at - 1), from: start, to, index: getIndex(at), isDone: false }
  }));
}
__name(planSplit, "planSplit");

// placement-table.machine.ts
var MAX_GROUPS = 1e4;
var NO_DISK = -1;
var PlacementTable = class extends StateMachine {
  static {
    __name(this, "PlacementTable");
  }
  static roles = ["admin"];
  /** The others split, move and drain, which a full node needs most. */
  static commandsThatAddData = ["create"];
  /** By the hash that identifies a group in messages. */
  groups = /* @__PURE__ */ new Map();
  foundings = /* @__PURE__ */ new Map();
  draining = /* @__PURE__ */ new Set();
  /** Increases with each change of the view. */
  changes = 0;
  create(name) {
    assertNotChildGroup(name);
    return this.add(name);
  }
  split(parent, index) {
    const children = planSplit([...this.groups.values()], parent, index);
    for (const { name, split } of children) {
      this.add(name);
      this.put({ ...this.find(name), split });
    }
    return children.map(({ name }) => name);
  }
  finishSplit(name) {
    const group = this.find(name);
    if (group?.split) this.put({ ...group, split: { ...group.split, isDone: true } });
  }
  drain(node, up, replicas) {
    const remaining = up.filter((id) => id !== node && !this.draining.has(id)).length;
    if (remaining >= replicas) this.draining.add(node);
    this.changes += 1;
    return remaining;
  }
  undrain(node) {
    this.draining.delete(node);
    this.changes += 1;
  }
  assign(assignments, members) {
    for (const { name, nodes, revision } of assignments) {
      const group = this.find(name);
      if (group?.revision !== revision || nodes.length === 0) continue;
      if (group.nodes.length === 0) this.found(name, nodes, members);
      this.put(reassign(group, nodes));
    }
  }
  settle(name, revision) {
    const group = this.find(name);
    if (group?.revision === revision)
      this.put({ ...group, revision: revision + 1, joining: [], leaving: [] });
  }
  claim(name, node, disk) {
    const [group, founding] = [this.find(name), this.foundings.get(name)];
    if (!group || !founding || ![...group.nodes, ...group.leaving].includes(node)) return { kind: "none" };
    const seat = founding.seats.find(({ id }) => id === node);
    const isOwn = seat !== void 0 && (seat.disk === 0 || seat.disk === disk);
    if (!isOwn) return { kind: group.nodes.includes(node) ? "join" : "none" };
    const { clusterId, seats } = founding;
    this.foundings.set(name, {
      clusterId,
      seats: seats.map((each) => each.id === node ? { ...each, disk } : each)
    });
    const founders = seats.map(({ address, id }) => ({ id, address }));
    return { kind: "found", clusterId, founders, ...group.split && { split: group.split } };
  }
  view() {
    return { groups: [...this.groups.values()], draining: [...this.draining] };
  }
  changeCount() {
    return this.changes;
  }
  /** Whether so many seats are taken that the other founders cannot create the group again. */
  isFounded(name) {
    const { seats = [] } = this.foundings.get(name) ?? {};
    return 2 * seats.filter(({ disk }) => disk !== 0).length > seats.length;
  }
  /**
   * Makes the table describe a restored cluster, before its first start: one node runs all groups, and other
   * nodes can only join them. Any further group starts afresh.
   */
  resetTo(node, restored) {
    this.draining.clear();
    this.foundings.clear();
    for (const name of restored.keys()) this.add(name);
    for (const [key, { name, revision, split }] of this.groups) {
      const state = restored.get(name);
      const group = { name, revision: revision + 1, nodes: state ? [node.id] : [], joining: [], leaving: [] };
      if (state) this.foundings.set(name, { clusterId: "", seats: [{ ...node, disk: NO_DISK }] });
      if (!split) this.put(group);
      else if (state) this.put({ ...group, split: { ...split, isDone: !state.isImporting } });
      else this.groups.delete(key);
    }
  }
  add(name) {
    const key = toKey(checkGroupName(name));
    const other = key === toKey(DEFAULT_GROUP2) ? DEFAULT_GROUP2 : this.groups.get(key)?.name;
    if (other === name) return false;
    if (other !== void 0)
      throw new DecoraftError2(
        "InvalidArgument",
        `groups ${name} and ${other} have the same hash; choose another name`
      );
    if (this.groups.size >= MAX_GROUPS)
      throw new DecoraftError2(
        "InvalidArgument",
        `cannot create ${name}: there are ${MAX_GROUPS} groups; use entities`
      );
    this.put({ name, revision: 0, nodes: [], joining: [], leaving: [] });
    return true;
  }
  find(name) {
    const group = this.groups.get(toKey(name));
    return group?.name === name ? group : void 0;
  }
  put(group) {
    this.groups.set(toKey(group.name), group);
    this.changes += 1;
  }
  found(name, nodes, members) {
    const seats = members.filter(({ id }) => nodes.includes(id)).map(({ address, id }) => ({ id, address, disk: 0 }));
    if (seats.length !== nodes.length)
      throw new DecoraftError2("InvalidArgument", `each founder of ${name} needs one address`);
    const clusterId = `${name}-${Math.floor(this.context.random() * 2 ** 32).toString(16)}`;
    this.foundings.set(name, { clusterId, seats });
  }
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
function toKey(name) {
  return stableHash(groupServiceName(name));
}
__name(toKey, "toKey");
function reassign(group, nodes) {
  const isNew = /* @__PURE__ */ __name((node) => group.joining.includes(node) || !group.nodes.includes(node), "isNew");
  return {
    ...group,
    revision: group.revision + 1,
    nodes,
    joining: group.nodes.length === 0 ? [] : nodes.filter(isNew),
    leaving: [...group.leaving, ...group.nodes].filter((node) => !nodes.includes(node))
  };
}
__name(reassign, "reassign");

return $$define(PlacementTable, `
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
    id: '19654f58e471',
    release: 1,
    fingerprint: {
      'command assign': 'd10ea9bbd051',
      'command claim': '2b836570fccd',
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
    },
  },
});
}
