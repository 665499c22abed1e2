// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: b8f203db9c84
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
//|         "id": "54c959c7eac5",
//|         "release": 3,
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
//|           "hooks": "070aec2b903f",
//|           "bundle": "dbccc8be1537"
//|         },
//|         "queries": "6aa63728b8a7",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

// Inputs: 6dc1b4dc6b04
// prettier-ignore
import $$shared0 from '../_modules/membership-state-ts-577be03dbcd5.release.js';
// prettier-ignore
import { callGuard as $$guard } from '../../../../base/index.js';
// prettier-ignore
import { defineOperations as $$define, runScript as $$run, type Release as $$Release } from '../../../../state-machine/index.js';
// prettier-ignore
import { compareText as compareText2, DecoraftError as DecoraftError2, unreachable as unreachable2 } from '../../../../base/index.js';
// prettier-ignore
import { cmd, event, qry, StateMachine, sub } from '../../../../state-machine/index.js';
// prettier-ignore
import { compareText, DecoraftError, unreachable } from '../../../../base/index.js';
// prettier-ignore
let $$class;
// prettier-ignore
const $$release: $$Release = { id: '54c959c7eac5', load: () => ($$class ??= $$load()) };
// prettier-ignore
export default $$release;

// prettier-ignore
function $$load() {
const $$script = {
  release: 3,
  variables: { $$guard, compareText2, DecoraftError2, unreachable2, cmd, event, qry, StateMachine, sub, compareText, DecoraftError, unreachable },
  realm: { version: 1 },
  shared: [[19, $$shared0, 0, 248]],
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

// member-registry.machine.ts

// member-registry.machine.ts
var MemberRegistry = class extends StateMachine {
  static {
    __name(this, "MemberRegistry");
  }
  static roles = ["decoraft:admin"];
  /** Every command checks its conditions before its first change. */
  static $withoutRollback = true;
  static commandsThatAddData = ["createGroup"];
  state = $$nest(() => (createState()));
  /** Joins of one batch share a log index, but not an incarnation. */
  lastIncarnation = 0;
  onAnyMemberJoined = $$nest(() => (event()));
  onAnyMemberLeft = $$nest(() => (event()));
  onAnyMemberOnline = $$nest(() => (event()));
  onAnyMemberOffline = $$nest(() => (event()));
  onGroupMemberJoined = $$nest(() => (event()));
  onGroupMemberLeft = $$nest(() => (event()));
  onGroupMemberOnline = $$nest(() => (event()));
  onGroupMemberOffline = $$nest(() => (event()));
  onGroupLeaderChanged = $$nest(() => (event()));
  onAnyGroupCreated = $$nest(() => (event()));
  onAnyGroupDeleted = $$nest(() => (event()));
  onChanges = $$nest(() => (event()));
  join(request) { $$enter(); try {
    checkJoin(request);
    const incarnation = Math.max(this.lastIncarnation + 1, this.context.index);
    const { groups, id = \`member-\${incarnation}\` } = request;
    if (!this.state.members.has(id)) checkRoomForMember(this.state);
    checkRoomForGroups(this.state, groups);
    const member = this.transact((transaction) => { $$enter(); try { return join(transaction, request, { id, incarnation }); } finally { $$guard.depth--; } });
    this.lastIncarnation = incarnation;
    return { version: this.state.version, member };
  } finally { $$guard.depth--; } }
  leave(id, incarnation) { $$enter(); try {
    const member = this.state.members.get(id);
    const isCurrent = member && (incarnation === void 0 || member.incarnation === incarnation);
    return this.respond((transaction) => { $$enter(); try {
      if (isCurrent) leave(transaction, id);
    } finally { $$guard.depth--; } });
  } finally { $$guard.depth--; } }
  createGroup(group) { $$enter(); try {
    checkName("group name", group);
    checkRoomForGroups(this.state, [group]);
    return this.respond((transaction) => { $$enter(); try { return createGroup(transaction, group); } finally { $$guard.depth--; } });
  } finally { $$guard.depth--; } }
  deleteGroup(group) { $$enter(); try {
    return this.respond((transaction) => { $$enter(); try { return deleteGroup(transaction, group); } finally { $$guard.depth--; } });
  } finally { $$guard.depth--; } }
  joinGroup(member, group) { $$enter(); try {
    const { groups } = this.getCurrentRecord(member);
    checkName("group name", group);
    checkRoomForGroups(this.state, [group]);
    if (groups.length >= MAX_GROUPS_PER_MEMBER && !groups.includes(group)) {
      throw new DecoraftError2(
        "Overloaded",
        \`member \${member.id} is in \${groups.length} groups, which is the maximum; leave another group first\`
      );
    }
    return this.respond((transaction) => { $$enter(); try { return joinGroup(transaction, member.id, group); } finally { $$guard.depth--; } });
  } finally { $$guard.depth--; } }
  leaveGroup(member, group) { $$enter(); try {
    this.getCurrentRecord(member);
    return this.respond((transaction) => { $$enter(); try { return leaveGroup(transaction, member.id, group); } finally { $$guard.depth--; } });
  } finally { $$guard.depth--; } }
  markOffline(term, silent) { $$enter(); try {
    const { term: currentTerm, time } = this.context;
    return this.respond((transaction) => { $$enter(); try {
      if (term !== currentTerm) return;
      for (const { id, incarnation, lastSeenMs, onlineVersion } of silent) { if ($$guard.signal[0] !== 0) $$guard.stop();
        const member = this.state.members.get(id);
        if (!member?.isOnline) continue;
        if (member.incarnation !== incarnation || member.onlineVersion !== onlineVersion) continue;
        if (time - lastSeenMs >= member.timeoutMs) takeOffline(transaction, member);
      }
    } finally { $$guard.depth--; } });
  } finally { $$guard.depth--; } }
  markOnline(term, returning) { $$enter(); try {
    const { term: currentTerm } = this.context;
    return this.respond((transaction) => { $$enter(); try {
      if (term !== currentTerm) return;
      for (const { id, incarnation } of returning) { if ($$guard.signal[0] !== 0) $$guard.stop();
        const member = this.state.members.get(id);
        if (member && !member.isOnline && member.incarnation === incarnation) {
          bringOnline(transaction, member);
        }
      }
    } finally { $$guard.depth--; } });
  } finally { $$guard.depth--; } }
  view() { $$enter(); try {
    return getMembershipView(this.state);
  } finally { $$guard.depth--; } }
  members() { $$enter(); try {
    const { members, version } = getMembershipView(this.state);
    return { version, members };
  } finally { $$guard.depth--; } }
  member(id) { $$enter(); try {
    const { members, version } = this.state;
    return { version, member: members.get(id) };
  } finally { $$guard.depth--; } }
  groups() { $$enter(); try {
    const { groups, version } = getMembershipView(this.state);
    return { version, groups };
  } finally { $$guard.depth--; } }
  groupMembers(group) { $$enter(); try {
    const { groups, members, version } = this.state;
    const ids = (groups.get(group)?.members ?? []).toSorted(compareText2);
    return { version, members: ids.flatMap((id) => { $$enter(); try { return members.get(id) ?? []; } finally { $$guard.depth--; } }) };
  } finally { $$guard.depth--; } }
  groupLeader(group) { $$enter(); try {
    const { groups, members, version } = this.state;
    return { version, leader: members.get(groups.get(group)?.leader ?? "") };
  } finally { $$guard.depth--; } }
  /** Version of this replica. Like the two methods below, for the leader's own process. */
  get version() { $$enter(); try {
    return this.state.version;
  } finally { $$guard.depth--; } }
  record(id) { $$enter(); try {
    return this.state.members.get(id);
  } finally { $$guard.depth--; } }
  online() { $$enter(); try {
    return [...this.state.members.values()].filter(({ isOnline }) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return isOnline; });
  } finally { $$guard.depth--; } }
  getCurrentRecord({ id, incarnation }) { $$enter(); try {
    const member = this.state.members.get(id);
    if (member?.incarnation === incarnation) return member;
    throw new DecoraftError2(
      "NotFound",
      \`member \${id} with incarnation \${incarnation} was replaced or removed; join again\`
    );
  } finally { $$guard.depth--; } }
  respond(decide) { $$enter(); try {
    const before = this.state.version;
    this.transact(decide);
    const { version } = this.state;
    return { version, changed: version !== before };
  } finally { $$guard.depth--; } }
  transact(decide) { $$enter(); try {
    const transaction = new MembershipTransaction(this.state, this.context.time);
    const result = decide(transaction);
    const { changes } = transaction;
    for (const change of changes) { if ($$guard.signal[0] !== 0) $$guard.stop(); this.notify(change); }
    if (changes.length > 0) this.onChanges().notify({ version: this.state.version, changes });
    return result;
  } finally { $$guard.depth--; } }
  notify(change) { $$enter(); try {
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
  } finally { $$guard.depth--; } }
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
return MemberRegistry;`,
  sources: ['packages/decoraft/src/membership/registry/member-registry.machine.ts'],
  lines: `
- - - - - - - - - - - - - - - - - - - - 31 31 31 31 32 32 35 36 38 38 40 42 43 44 45 46 47 48 49 50 51
52 55 62 63 64 65 66 67 68 69 70 71 77 78 79 80 81 82 83 85 86 87 88 89 92 93 94 97 98 99 100 101 102
103 104 105 106 107 108 110 111 112 113 120 121 122 123 124 125 126 127 128 129 130 131 137 138 139 140
141 142 143 144 145 146 147 148 151 152 153 155 156 157 158 160 161 162 163 165 166 167 168 171 172 173
174 175 178 179 180 181 181 184 185 186 188 189 190 192 193 194 196 197 198 199 200 201 202 203 205 206
207 208 209 210 212 213 214 215 216 217 218 219 221 222 223 224 225 226 227 228 229 230 231 232 233 234
235 236 237 238 239 240 241 242 243 244 245 246 247 248 249 42 42 42+31@3+42@17 43 43 43+31@3+43@17 44
44 44+31@3+44@17 45 45 45+31@3+45@17 46 46 46+31@3+46@17 47 47 47+31@3+47@17 48 48 48+31@3+48@17 49 49
49+31@3+49@17 50 50 50+31@3+50@17 51 51 51+31@3+51@17 52 52 52+31@3+52@17 55 55 55+31@3+55@17 62 62 62+31@3+62@17
77 77 77+31@3+77@17 85 85 85+31@3+85@17 92 92 92+31@3+92@17 97 97 97+31@3+97@17 110 110 110+31@3+110@17
120 120 120+31@3+120@17 137 137 137+31@3+137@17 151 151 151+31@3+151@17 155 155 155+31@3+155@17 160 160
160+31@3+160@17 165 165 165+31@3+165@17 171 171 171+31@3+171@17 178 178 178+31@3+178@17 -`,
};

return $$define($$run($$script), `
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
    id: '54c959c7eac5',
    release: 3,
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
      hooks: '070aec2b903f',
      bundle: 'dbccc8be1537',
    },
  },
});
}
