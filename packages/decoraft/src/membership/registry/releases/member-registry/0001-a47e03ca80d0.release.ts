// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 54bc052814b1
// @ts-nocheck
/* eslint-disable */
//| {
//|   "format": 2,
//|   "note": "Written by `decoraft generate`. Commit it: `decoraft check` compares it with the released version.",
//|   "classes": [
//|     {
//|       "machine": "MemberRegistry",
//|       "source": "packages/decoraft/src/membership/registry/member-registry.machine.ts",
//|       "version": 1,
//|       "operations": [
//|         { "id": 67763811, "kind": "sub", "signature": "onAnyMemberJoined(): MemberChange" },
//|         { "id": 2075270288, "kind": "sub", "signature": "onAnyMemberLeft(): MemberChange" },
//|         { "id": 3774287475, "kind": "sub", "signature": "onAnyMemberOnline(): MemberChange" },
//|         { "id": 2958283113, "kind": "sub", "signature": "onAnyMemberOffline(): MemberChange" },
//|         { "id": 765644650, "kind": "sub", "signature": "onGroupMemberJoined(group: string): GroupMemberChange" },
//|         { "id": 3729356040, "kind": "sub", "signature": "onGroupMemberLeft(group: string): GroupMemberChange" },
//|         { "id": 2082341420, "kind": "sub", "signature": "onGroupMemberOnline(group: string): GroupMemberChange" },
//|         { "id": 3493299367, "kind": "sub", "signature": "onGroupMemberOffline(group: string): GroupMemberChange" },
//|         { "id": 3705274429, "kind": "sub", "signature": "onGroupLeaderChanged(group: string): GroupLeaderChange" },
//|         { "id": 4264984193, "kind": "sub", "signature": "onAnyGroupCreated(): GroupChange" },
//|         { "id": 1457949204, "kind": "sub", "signature": "onAnyGroupDeleted(): GroupChange" },
//|         { "id": 2274778074, "kind": "sub", "signature": "onChanges(): MembershipChanges" },
//|         { "id": 1522588019, "kind": "cmd", "signature": "join(request: JoinRequest): JoinResponse" },
//|         { "id": 2806633227, "kind": "cmd", "signature": "leave(id: string, incarnation?: number): MembershipResponse" },
//|         { "id": 320278139, "kind": "cmd", "signature": "createGroup(group: string): MembershipResponse" },
//|         { "id": 2396984368, "kind": "cmd", "signature": "deleteGroup(group: string): MembershipResponse" },
//|         { "id": 2891803612, "kind": "cmd", "signature": "joinGroup(member: MemberIncarnation, group: string): MembershipResponse" },
//|         { "id": 390940634, "kind": "cmd", "signature": "leaveGroup(member: MemberIncarnation, group: string): MembershipResponse" },
//|         { "id": 2993596760, "kind": "cmd", "signature": "markOffline(term: number, silent: SilentMember[]): MembershipResponse" },
//|         { "id": 2156118396, "kind": "cmd", "signature": "markOnline(term: number, returning: MemberIncarnation[]): MembershipResponse" },
//|         { "id": 3409107681, "kind": "qry", "signature": "view(): MembershipView" },
//|         { "id": 3482379721, "kind": "qry", "signature": "members(): { version: number; members: MemberRecord[] }" },
//|         { "id": 4051396906, "kind": "qry", "signature": "member(id: string): { version: number; member: MemberRecord | undefined }" },
//|         { "id": 2201804250, "kind": "qry", "signature": "groups(): { version: number; groups: GroupRecord[] }" },
//|         { "id": 3099389257, "kind": "qry", "signature": "groupMembers(group: string): { version: number; members: MemberRecord[] }" },
//|         { "id": 1413254259, "kind": "qry", "signature": "groupLeader(group: string): { version: number; leader: MemberRecord | undefined }" }
//|       ],
//|       "state": {
//|         "state": "MembershipState",
//|         "lastIncarnation": "number"
//|       },
//|       "types": {
//|         "GroupChange": "{ kind: 'group-created' | 'group-deleted'; version: number; group: string }",
//|         "GroupLeaderChange": "{ kind: 'group-leader-changed'; version: number; group: string; leader?: string; previous?: string }",
//|         "GroupMemberChange": "{ kind: 'group-member-joined' | 'group-member-left' | 'group-member-online' | 'group-member-offline'; version: number; group: string; member: MemberRecord }",
//|         "GroupRecord": "{ name: string; members: string[]; leader?: string; createdVersion: number }",
//|         "JoinRequest": "{ id?: string; address: string; metadata: Record<string, string>; groups: string[]; timeoutMs: number }",
//|         "JoinResponse": "{ version: number; member: MemberRecord }",
//|         "MemberChange": "{ kind: 'member-joined' | 'member-left' | 'member-online' | 'member-offline'; version: number; member: MemberRecord }",
//|         "MemberIncarnation": "{ id: string; incarnation: number }",
//|         "MemberRecord": "{ id: string; address: string; metadata: Record<string, string>; isOnline: boolean; groups: string[]; incarnation: number; timeoutMs: number; joinedVersion: number; onlineVersion: number; sinceMs: number }",
//|         "MembershipChange": "MemberChange | GroupMemberChange | GroupLeaderChange | GroupChange",
//|         "MembershipChanges": "{ version: number; changes: MembershipChange[] }",
//|         "MembershipResponse": "{ version: number; changed: boolean }",
//|         "MembershipState": "{ version: number; members: Map<string, MemberRecord>; groups: Map<string, GroupRecord> }",
//|         "MembershipView": "{ version: number; members: MemberRecord[]; groups: GroupRecord[] }",
//|         "SilentMember": "{ id: string; incarnation: number; onlineVersion: number; lastSeenMs: number }"
//|       },
//|       "code": {
//|         "id": "a47e03ca80d0",
//|         "release": 1,
//|         "fingerprint": {
//|           "command createGroup": "92da141b76e1",
//|           "command deleteGroup": "5f8869b0f525",
//|           "command join": "11fa4d4a0b28",
//|           "command joinGroup": "f40477a488d4",
//|           "command leave": "742333cf6624",
//|           "command leaveGroup": "9f23adb6ee0f",
//|           "command markOffline": "73e88d494153",
//|           "command markOnline": "8a8481a5944d",
//|           "field lastIncarnation": "731e8a229f21",
//|           "field state": "e8c91039ec2d",
//|           "hooks": "4a11b4451426"
//|         },
//|         "queries": "a732e62a78a4",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

import { defineOperations as $$define, type Release as $$Release } from '../../../../state-machine/index.js';
import { compareText as compareText2, DecoraftError as DecoraftError2, unreachable as unreachable2 } from '../../../../base/index.js';
import { cmd, event, qry, StateMachine, sub } from '../../../../state-machine/index.js';
import { compareText, DecoraftError, unreachable } from '../../../../base/index.js';

let $$class;
const $$release: $$Release = { id: 'a47e03ca80d0', load: () => ($$class ??= $$load()) };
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

// member-registry.machine.ts

// membership-state.ts
function createState() {
  return { version: 0, members: /* @__PURE__ */ new Map(), groups: /* @__PURE__ */ new Map() };
}
__name(createState, "createState");
function getMembershipView({ groups, members, version }) {
  return {
    version,
    members: [...members.values()].toSorted((left, right) => compareText(left.id, right.id)),
    groups: [...groups.values()].toSorted((left, right) => compareText(left.name, right.name))
  };
}
__name(getMembershipView, "getMembershipView");
function applyChange(state, change) {
  state.version = change.version;
  switch (change.kind) {
    case "member-joined":
    case "member-online":
    case "member-offline":
    case "member-left":
      return applyToMember(state, change);
    case "group-member-joined":
    case "group-member-left":
    case "group-member-online":
    case "group-member-offline":
      return applyToGroupMember(state, change);
    case "group-leader-changed": {
      const { leader: _previous, ...group } = getGroup(state, change.group);
      const { leader } = change;
      state.groups.set(group.name, leader === void 0 ? group : { ...group, leader });
      return;
    }
    case "group-created": {
      const { group, version } = change;
      state.groups.set(group, { name: group, members: [], createdVersion: version });
      return;
    }
    case "group-deleted":
      state.groups.delete(change.group);
      return;
    default:
      unreachable(change);
  }
}
__name(applyChange, "applyChange");
function applyToMember({ members }, { kind, member }) {
  if (kind === "member-left") members.delete(member.id);
  else members.set(member.id, member);
}
__name(applyToMember, "applyToMember");
function applyToGroupMember(state, change) {
  const { kind, member } = change;
  const group = getGroup(state, change.group);
  state.members.set(member.id, member);
  if (kind === "group-member-joined") {
    state.groups.set(group.name, { ...group, members: [...group.members, member.id] });
  } else if (kind === "group-member-left") {
    state.groups.set(group.name, { ...group, members: group.members.filter((id) => id !== member.id) });
  }
}
__name(applyToGroupMember, "applyToGroupMember");
function getGroup(state, name) {
  const group = state.groups.get(name);
  if (group) return group;
  throw new Error(`group ${name} does not exist at version ${state.version}`);
}
__name(getGroup, "getGroup");
var MembershipTransaction = class {
  /** @param nowMs Log time of the command. */
  constructor(state, nowMs) {
    this.state = state;
    this.nowMs = nowMs;
  }
  state;
  nowMs;
  static {
    __name(this, "MembershipTransaction");
  }
  changes = [];
  get nextVersion() {
    return this.state.version + 1;
  }
  record(change) {
    const versioned = { ...change, version: this.nextVersion };
    applyChange(this.state, versioned);
    this.changes.push(versioned);
  }
};
function join(transaction, { address, groups, metadata, timeoutMs }, { id, incarnation }) {
  const existing = transaction.state.members.get(id);
  const { nextVersion } = transaction;
  if (!existing) {
    const member = {
      id,
      address,
      metadata,
      isOnline: true,
      groups: [],
      incarnation,
      timeoutMs,
      joinedVersion: nextVersion,
      onlineVersion: nextVersion,
      sinceMs: transaction.nowMs
    };
    transaction.record({ kind: "member-joined", member });
  } else {
    if (existing.isOnline) takeOffline(transaction, existing);
    for (const group of existing.groups) if (!groups.includes(group)) leaveGroup(transaction, id, group);
    const offline = getMember(transaction, id);
    bringOnline(transaction, { ...offline, address, metadata, incarnation, timeoutMs });
  }
  for (const group of groups) joinGroup(transaction, id, group);
  return getMember(transaction, id);
}
__name(join, "join");
function leave(transaction, id) {
  for (const group of getMember(transaction, id).groups) leaveGroup(transaction, id, group);
  transaction.record({ kind: "member-left", member: getMember(transaction, id) });
}
__name(leave, "leave");
function createGroup(transaction, group) {
  if (!transaction.state.groups.has(group)) transaction.record({ kind: "group-created", group });
}
__name(createGroup, "createGroup");
function deleteGroup(transaction, name) {
  const group = transaction.state.groups.get(name);
  if (!group) return;
  setLeader(transaction, name, void 0);
  for (const id of group.members) removeFromGroup(transaction, id, name);
  transaction.record({ kind: "group-deleted", group: name });
}
__name(deleteGroup, "deleteGroup");
function joinGroup(transaction, id, group) {
  const member = getMember(transaction, id);
  if (member.groups.includes(group)) return;
  createGroup(transaction, group);
  const joined = { ...member, groups: [...member.groups, group] };
  transaction.record({ kind: "group-member-joined", group, member: joined });
  electLeader(transaction, group);
}
__name(joinGroup, "joinGroup");
function leaveGroup(transaction, id, group) {
  if (!getMember(transaction, id).groups.includes(group)) return;
  removeFromGroup(transaction, id, group);
  electLeader(transaction, group);
}
__name(leaveGroup, "leaveGroup");
function takeOffline(transaction, member) {
  const offline = { ...member, isOnline: false, sinceMs: transaction.nowMs };
  transaction.record({ kind: "member-offline", member: offline });
  for (const group of offline.groups) {
    transaction.record({ kind: "group-member-offline", group, member: offline });
    electLeader(transaction, group);
  }
}
__name(takeOffline, "takeOffline");
function bringOnline(transaction, member) {
  const { nextVersion, nowMs } = transaction;
  const online = { ...member, isOnline: true, onlineVersion: nextVersion, sinceMs: nowMs };
  transaction.record({ kind: "member-online", member: online });
  for (const group of online.groups) {
    transaction.record({ kind: "group-member-online", group, member: online });
    electLeader(transaction, group);
  }
}
__name(bringOnline, "bringOnline");
function removeFromGroup(transaction, id, group) {
  const member = getMember(transaction, id);
  const groups = member.groups.filter((other) => other !== group);
  transaction.record({ kind: "group-member-left", group, member: { ...member, groups } });
}
__name(removeFromGroup, "removeFromGroup");
function electLeader(transaction, name) {
  const { groups, members } = transaction.state;
  const { leader, members: ids } = groups.get(name);
  const online = ids.filter((id) => members.get(id)?.isOnline);
  if (leader !== void 0 && online.includes(leader)) return;
  setLeader(transaction, name, online.toSorted(compareText)[0]);
}
__name(electLeader, "electLeader");
function setLeader(transaction, group, leader) {
  const previous = transaction.state.groups.get(group)?.leader;
  if (leader === previous) return;
  transaction.record({
    kind: "group-leader-changed",
    group,
    ...leader !== void 0 && { leader },
    ...previous !== void 0 && { previous }
  });
}
__name(setLeader, "setLeader");
function getMember({ state }, id) {
  return state.members.get(id);
}
__name(getMember, "getMember");
var MAX_MEMBERS = 1e4;
var MAX_GROUPS = 1e4;
var MAX_GROUPS_PER_MEMBER = 256;
var MAX_NAME_LENGTH = 256;
var MAX_METADATA_LENGTH = 4096;
var MIN_TIMEOUT_MS = 500;
var MAX_TIMEOUT_MS = 24 * 60 * 60 * 1e3;
function checkJoin({ address, groups, id, metadata, timeoutMs }) {
  if (id !== void 0) checkName("id", id);
  checkName("address", address);
  if (groups.length > MAX_GROUPS_PER_MEMBER) {
    throw new DecoraftError(
      "InvalidArgument",
      `groups must have at most ${MAX_GROUPS_PER_MEMBER} names, got ${groups.length}`
    );
  }
  for (const group of groups) checkName("group name", group);
  const size = Object.entries(metadata).reduce((sum, [key, value]) => sum + key.length + value.length, 0);
  if (size > MAX_METADATA_LENGTH) {
    throw new DecoraftError(
      "InvalidArgument",
      `metadata must have at most ${MAX_METADATA_LENGTH} characters, got ${size}`
    );
  }
  if (timeoutMs >= MIN_TIMEOUT_MS && timeoutMs <= MAX_TIMEOUT_MS) return;
  const message = `timeoutMs must be from ${MIN_TIMEOUT_MS} to ${MAX_TIMEOUT_MS}, got ${timeoutMs}`;
  throw new DecoraftError("InvalidArgument", message);
}
__name(checkJoin, "checkJoin");
function checkName(field, value) {
  if (value.length > 0 && value.length <= MAX_NAME_LENGTH) return;
  const message = `${field} must have 1 to ${MAX_NAME_LENGTH} characters, got ${value.length}`;
  throw new DecoraftError("InvalidArgument", message);
}
__name(checkName, "checkName");
function checkRoomForMember({ members }) {
  if (members.size < MAX_MEMBERS) return;
  throw new DecoraftError(
    "Overloaded",
    `the membership has ${MAX_MEMBERS} members, which is the maximum; remove members first`
  );
}
__name(checkRoomForMember, "checkRoomForMember");
function checkRoomForGroups({ groups }, names) {
  const added = new Set(names.filter((name) => !groups.has(name))).size;
  if (groups.size + added <= MAX_GROUPS) return;
  throw new DecoraftError(
    "Overloaded",
    `the membership can have at most ${MAX_GROUPS} groups; delete unused groups first`
  );
}
__name(checkRoomForGroups, "checkRoomForGroups");

// member-registry.machine.ts
var MemberRegistry = class extends StateMachine {
  static {
    __name(this, "MemberRegistry");
  }
  static roles = ["admin"];
  /** Every command checks its conditions before its first change. */
  static transactional = false;
  static commandsThatAddData = ["createGroup"];
  state = createState();
  /** Joins of one batch share a log index, but not an incarnation. */
  lastIncarnation = 0;
  onAnyMemberJoined = event();
  onAnyMemberLeft = event();
  onAnyMemberOnline = event();
  onAnyMemberOffline = event();
  onGroupMemberJoined = event();
  onGroupMemberLeft = event();
  onGroupMemberOnline = event();
  onGroupMemberOffline = event();
  onGroupLeaderChanged = event();
  onAnyGroupCreated = event();
  onAnyGroupDeleted = event();
  onChanges = event();
  join(request) {
    checkJoin(request);
    const incarnation = Math.max(this.lastIncarnation + 1, this.context.index);
    const { groups, id = `member-${incarnation}` } = request;
    if (!this.state.members.has(id)) checkRoomForMember(this.state);
    checkRoomForGroups(this.state, groups);
    const member = this.transact((transaction) => join(transaction, request, { id, incarnation }));
    this.lastIncarnation = incarnation;
    return { version: this.state.version, member };
  }
  leave(id, incarnation) {
    const member = this.state.members.get(id);
    const isCurrent = member && (incarnation === void 0 || member.incarnation === incarnation);
    return this.respond((transaction) => {
      if (isCurrent) leave(transaction, id);
    });
  }
  createGroup(group) {
    checkName("group name", group);
    checkRoomForGroups(this.state, [group]);
    return this.respond((transaction) => createGroup(transaction, group));
  }
  deleteGroup(group) {
    return this.respond((transaction) => deleteGroup(transaction, group));
  }
  joinGroup(member, group) {
    const { groups } = this.getCurrentRecord(member);
    checkName("group name", group);
    checkRoomForGroups(this.state, [group]);
    if (groups.length >= MAX_GROUPS_PER_MEMBER && !groups.includes(group)) {
      throw new DecoraftError2(
        "Overloaded",
        `member ${member.id} is in ${groups.length} groups, which is the maximum; leave another group first`
      );
    }
    return this.respond((transaction) => joinGroup(transaction, member.id, group));
  }
  leaveGroup(member, group) {
    this.getCurrentRecord(member);
    return this.respond((transaction) => leaveGroup(transaction, member.id, group));
  }
  markOffline(term, silent) {
    const { term: currentTerm, time } = this.context;
    return this.respond((transaction) => {
      if (term !== currentTerm) return;
      for (const { id, incarnation, lastSeenMs, onlineVersion } of silent) {
        const member = this.state.members.get(id);
        if (!member?.isOnline) continue;
        if (member.incarnation !== incarnation || member.onlineVersion !== onlineVersion) continue;
        if (time - lastSeenMs >= member.timeoutMs) takeOffline(transaction, member);
      }
    });
  }
  markOnline(term, returning) {
    const { term: currentTerm } = this.context;
    return this.respond((transaction) => {
      if (term !== currentTerm) return;
      for (const { id, incarnation } of returning) {
        const member = this.state.members.get(id);
        if (member && !member.isOnline && member.incarnation === incarnation) {
          bringOnline(transaction, member);
        }
      }
    });
  }
  view() {
    return getMembershipView(this.state);
  }
  members() {
    const { members, version } = getMembershipView(this.state);
    return { version, members };
  }
  member(id) {
    const { members, version } = this.state;
    return { version, member: members.get(id) };
  }
  groups() {
    const { groups, version } = getMembershipView(this.state);
    return { version, groups };
  }
  groupMembers(group) {
    const { groups, members, version } = this.state;
    const ids = (groups.get(group)?.members ?? []).toSorted(compareText2);
    return { version, members: ids.flatMap((id) => members.get(id) ?? []) };
  }
  groupLeader(group) {
    const { groups, members, version } = this.state;
    return { version, leader: members.get(groups.get(group)?.leader ?? "") };
  }
  /** Version of this replica. Like the two methods below, for the leader's own process. */
  get version() {
    return this.state.version;
  }
  record(id) {
    return this.state.members.get(id);
  }
  online() {
    return [...this.state.members.values()].filter(({ isOnline }) => isOnline);
  }
  getCurrentRecord({ id, incarnation }) {
    const member = this.state.members.get(id);
    if (member?.incarnation === incarnation) return member;
    throw new DecoraftError2(
      "NotFound",
      `member ${id} with incarnation ${incarnation} was replaced or removed; join again`
    );
  }
  respond(decide) {
    const before = this.state.version;
    this.transact(decide);
    const { version } = this.state;
    return { version, changed: version !== before };
  }
  transact(decide) {
    const transaction = new MembershipTransaction(this.state, this.context.time);
    const result = decide(transaction);
    const { changes } = transaction;
    for (const change of changes) this.notify(change);
    if (changes.length > 0) this.onChanges().notify({ version: this.state.version, changes });
    return result;
  }
  notify(change) {
    switch (change.kind) {
      case "member-joined":
        return this.onAnyMemberJoined().notify(change);
      case "member-left":
        return this.onAnyMemberLeft().notify(change);
      case "member-online":
        return this.onAnyMemberOnline().notify(change);
      case "member-offline":
        return this.onAnyMemberOffline().notify(change);
      case "group-member-joined":
        return this.onGroupMemberJoined(change.group).notify(change);
      case "group-member-left":
        return this.onGroupMemberLeft(change.group).notify(change);
      case "group-member-online":
        return this.onGroupMemberOnline(change.group).notify(change);
      case "group-member-offline":
        return this.onGroupMemberOffline(change.group).notify(change);
      case "group-leader-changed":
        return this.onGroupLeaderChanged(change.group).notify(change);
      case "group-created":
        return this.onAnyGroupCreated().notify(change);
      case "group-deleted":
        return this.onAnyGroupDeleted().notify(change);
      default:
        return unreachable2(change);
    }
  }
};
__decorateClass([
  sub
], MemberRegistry.prototype, "onAnyMemberJoined", 2);
__decorateClass([
  sub
], MemberRegistry.prototype, "onAnyMemberLeft", 2);
__decorateClass([
  sub
], MemberRegistry.prototype, "onAnyMemberOnline", 2);
__decorateClass([
  sub
], MemberRegistry.prototype, "onAnyMemberOffline", 2);
__decorateClass([
  sub
], MemberRegistry.prototype, "onGroupMemberJoined", 2);
__decorateClass([
  sub
], MemberRegistry.prototype, "onGroupMemberLeft", 2);
__decorateClass([
  sub
], MemberRegistry.prototype, "onGroupMemberOnline", 2);
__decorateClass([
  sub
], MemberRegistry.prototype, "onGroupMemberOffline", 2);
__decorateClass([
  sub
], MemberRegistry.prototype, "onGroupLeaderChanged", 2);
__decorateClass([
  sub
], MemberRegistry.prototype, "onAnyGroupCreated", 2);
__decorateClass([
  sub
], MemberRegistry.prototype, "onAnyGroupDeleted", 2);
__decorateClass([
  sub
], MemberRegistry.prototype, "onChanges", 2);
__decorateClass([
  cmd
], MemberRegistry.prototype, "join", 1);
__decorateClass([
  cmd
], MemberRegistry.prototype, "leave", 1);
__decorateClass([
  cmd
], MemberRegistry.prototype, "createGroup", 1);
__decorateClass([
  cmd
], MemberRegistry.prototype, "deleteGroup", 1);
__decorateClass([
  cmd
], MemberRegistry.prototype, "joinGroup", 1);
__decorateClass([
  cmd
], MemberRegistry.prototype, "leaveGroup", 1);
__decorateClass([
  cmd
], MemberRegistry.prototype, "markOffline", 1);
__decorateClass([
  cmd
], MemberRegistry.prototype, "markOnline", 1);
__decorateClass([
  qry
], MemberRegistry.prototype, "view", 1);
__decorateClass([
  qry
], MemberRegistry.prototype, "members", 1);
__decorateClass([
  qry
], MemberRegistry.prototype, "member", 1);
__decorateClass([
  qry
], MemberRegistry.prototype, "groups", 1);
__decorateClass([
  qry
], MemberRegistry.prototype, "groupMembers", 1);
__decorateClass([
  qry
], MemberRegistry.prototype, "groupLeader", 1);

return $$define(MemberRegistry, `
machine MemberRegistry
sub onAnyMemberJoined(): MemberChange
sub onAnyMemberLeft(): MemberChange
sub onAnyMemberOnline(): MemberChange
sub onAnyMemberOffline(): MemberChange
sub onGroupMemberJoined(group: string): GroupMemberChange
sub onGroupMemberLeft(group: string): GroupMemberChange
sub onGroupMemberOnline(group: string): GroupMemberChange
sub onGroupMemberOffline(group: string): GroupMemberChange
sub onGroupLeaderChanged(group: string): GroupLeaderChange
sub onAnyGroupCreated(): GroupChange
sub onAnyGroupDeleted(): GroupChange
sub onChanges(): MembershipChanges
cmd join(request: JoinRequest): JoinResponse
cmd leave(id: string, incarnation?: number): MembershipResponse
cmd createGroup(group: string): MembershipResponse
cmd deleteGroup(group: string): MembershipResponse
cmd joinGroup(member: MemberIncarnation, group: string): MembershipResponse
cmd leaveGroup(member: MemberIncarnation, group: string): MembershipResponse
cmd markOffline(term: number, silent: SilentMember[]): MembershipResponse
cmd markOnline(term: number, returning: MemberIncarnation[]): MembershipResponse
qry view(): MembershipView
qry members(): { version: number; members: MemberRecord[] }
qry member(id: string): { version: number; member: MemberRecord | undefined }
qry groups(): { version: number; groups: GroupRecord[] }
qry groupMembers(group: string): { version: number; members: MemberRecord[] }
qry groupLeader(group: string): { version: number; leader: MemberRecord | undefined }
type GroupChange = { kind: "group-created" | "group-deleted"; version: number; group: string }
type GroupLeaderChange = { kind: "group-leader-changed"; version: number; group: string; leader?: string;
  previous?: string }
type GroupMemberChange = { kind: "group-member-joined" | "group-member-left" | "group-member-online" |
  "group-member-offline"; version: number; group: string; member: MemberRecord }
type GroupRecord = { name: string; members: string[]; leader?: string; createdVersion: number }
type JoinRequest = { id?: string; address: string; metadata: Record<string, string>; groups: string[];
  timeoutMs: number }
type JoinResponse = { version: number; member: MemberRecord }
type MemberChange = { kind: "member-joined" | "member-left" | "member-online" | "member-offline";
  version: number; member: MemberRecord }
type MemberIncarnation = { id: string; incarnation: number }
type MemberRecord = { id: string; address: string; metadata: Record<string, string>; isOnline: boolean;
  groups: string[]; incarnation: number; timeoutMs: number; joinedVersion: number; onlineVersion: number;
  sinceMs: number }
type MembershipChange = MemberChange | GroupMemberChange | GroupLeaderChange | GroupChange
type MembershipChanges = { version: number; changes: MembershipChange[] }
type MembershipResponse = { version: number; changed: boolean }
type MembershipView = { version: number; members: MemberRecord[]; groups: GroupRecord[] }
type SilentMember = { id: string; incarnation: number; onlineVersion: number; lastSeenMs: number }
`, {
  state: {
    fields: {
      state: 'MembershipState',
      lastIncarnation: 'number',
    },
    types: {
      GroupRecord: '{ name: string; members: string[]; leader?: string; createdVersion: number }',
      MemberRecord: '{ id: string; address: string; metadata: Record<string, string>; isOnline: boolean; groups: string[]; incarnation: number; timeoutMs: number; joinedVersion: number; onlineVersion: number; sinceMs: number }',
      MembershipState: '{ version: number; members: Map<string, MemberRecord>; groups: Map<string, GroupRecord> }',
    },
  },
  code: {
    id: 'a47e03ca80d0',
    release: 1,
    fingerprint: {
      'command createGroup': '92da141b76e1',
      'command deleteGroup': '5f8869b0f525',
      'command join': '11fa4d4a0b28',
      'command joinGroup': 'f40477a488d4',
      'command leave': '742333cf6624',
      'command leaveGroup': '9f23adb6ee0f',
      'command markOffline': '73e88d494153',
      'command markOnline': '8a8481a5944d',
      'field lastIncarnation': '731e8a229f21',
      'field state': 'e8c91039ec2d',
      hooks: '4a11b4451426',
    },
  },
});
}
