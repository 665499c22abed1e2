// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: b5f181821755
// @generated
// @ts-nocheck
/* eslint-disable */
// biome-ignore-all lint: released code
// biome-ignore-all format: released code
// biome-ignore-all assist: released code
// deno-lint-ignore-file
// deno-fmt-ignore-file

// prettier-ignore
export default {
  code: `\
// membership-state.ts
function createState() { $$enter(); try {
  return { version: 0, members: /* @__PURE__ */ new Map(), groups: /* @__PURE__ */ new Map() };
} finally { $$guard.depth--; } }
;
function getMembershipView({ groups, members, version }) { $$enter(); try {
  return {
    version,
    members: [...members.values()].toSorted((left, right) => { $$enter(); try { return compareText(left.id, right.id); } finally { $$guard.depth--; } }),
    groups: [...groups.values()].toSorted((left, right) => { $$enter(); try { return compareText(left.name, right.name); } finally { $$guard.depth--; } })
  };
} finally { $$guard.depth--; } }
;
function applyChange(state, change) { $$enter(); try {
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
} finally { $$guard.depth--; } }
;
function applyToMember({ members }, { kind, member }) { $$enter(); try {
  if (kind === "member-left") members.delete(member.id);
  else members.set(member.id, member);
} finally { $$guard.depth--; } }
;
function applyToGroupMember(state, change) { $$enter(); try {
  const { kind, member } = change;
  const group = getGroup(state, change.group);
  state.members.set(member.id, member);
  if (kind === "group-member-joined") {
    state.groups.set(group.name, { ...group, members: [...group.members, member.id] });
  } else if (kind === "group-member-left") {
    state.groups.set(group.name, { ...group, members: group.members.filter((id) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return id !== member.id; }) });
  }
} finally { $$guard.depth--; } }
;
function getGroup(state, name) { $$enter(); try {
  const group = state.groups.get(name);
  if (group) return group;
  throw new Error(\`group \${name} does not exist at version \${state.version}\`);
} finally { $$guard.depth--; } }
;
var MembershipTransaction = class {
  /** @param nowMs Log time of the command. */
  constructor(state, nowMs) { $$enter(); try {
    this.state = state;
    this.nowMs = nowMs;
  } finally { $$guard.depth--; } }
  state;
  nowMs;
  static {
    __name(this, "MembershipTransaction");
  }
  changes = [];
  get nextVersion() { $$enter(); try {
    return this.state.version + 1;
  } finally { $$guard.depth--; } }
  record(change) { $$enter(); try {
    const versioned = { ...change, version: this.nextVersion };
    applyChange(this.state, versioned);
    this.changes.push(versioned);
  } finally { $$guard.depth--; } }
};
function join(transaction, { address, groups, metadata, timeoutMs }, { id, incarnation }) { $$enter(); try {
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
    for (const group of existing.groups) { if ($$guard.signal[0] !== 0) $$guard.stop(); if (!groups.includes(group)) leaveGroup(transaction, id, group); }
    const offline = getMember(transaction, id);
    bringOnline(transaction, { ...offline, address, metadata, incarnation, timeoutMs });
  }
  for (const group of groups) { if ($$guard.signal[0] !== 0) $$guard.stop(); joinGroup(transaction, id, group); }
  return getMember(transaction, id);
} finally { $$guard.depth--; } }
;
function leave(transaction, id) { $$enter(); try {
  for (const group of getMember(transaction, id).groups) { if ($$guard.signal[0] !== 0) $$guard.stop(); leaveGroup(transaction, id, group); }
  transaction.record({ kind: "member-left", member: getMember(transaction, id) });
} finally { $$guard.depth--; } }
;
function createGroup(transaction, group) { $$enter(); try {
  if (!transaction.state.groups.has(group)) transaction.record({ kind: "group-created", group });
} finally { $$guard.depth--; } }
;
function deleteGroup(transaction, name) { $$enter(); try {
  const group = transaction.state.groups.get(name);
  if (!group) return;
  setLeader(transaction, name, void 0);
  for (const id of group.members) { if ($$guard.signal[0] !== 0) $$guard.stop(); removeFromGroup(transaction, id, name); }
  transaction.record({ kind: "group-deleted", group: name });
} finally { $$guard.depth--; } }
;
function joinGroup(transaction, id, group) { $$enter(); try {
  const member = getMember(transaction, id);
  if (member.groups.includes(group)) return;
  createGroup(transaction, group);
  const joined = { ...member, groups: [...member.groups, group] };
  transaction.record({ kind: "group-member-joined", group, member: joined });
  electLeader(transaction, group);
} finally { $$guard.depth--; } }
;
function leaveGroup(transaction, id, group) { $$enter(); try {
  if (!getMember(transaction, id).groups.includes(group)) return;
  removeFromGroup(transaction, id, group);
  electLeader(transaction, group);
} finally { $$guard.depth--; } }
;
function takeOffline(transaction, member) { $$enter(); try {
  const offline = { ...member, isOnline: false, sinceMs: transaction.nowMs };
  transaction.record({ kind: "member-offline", member: offline });
  for (const group of offline.groups) { if ($$guard.signal[0] !== 0) $$guard.stop();
    transaction.record({ kind: "group-member-offline", group, member: offline });
    electLeader(transaction, group);
  }
} finally { $$guard.depth--; } }
;
function bringOnline(transaction, member) { $$enter(); try {
  const { nextVersion, nowMs } = transaction;
  const online = { ...member, isOnline: true, onlineVersion: nextVersion, sinceMs: nowMs };
  transaction.record({ kind: "member-online", member: online });
  for (const group of online.groups) { if ($$guard.signal[0] !== 0) $$guard.stop();
    transaction.record({ kind: "group-member-online", group, member: online });
    electLeader(transaction, group);
  }
} finally { $$guard.depth--; } }
;
function removeFromGroup(transaction, id, group) { $$enter(); try {
  const member = getMember(transaction, id);
  const groups = member.groups.filter((other) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return other !== group; });
  transaction.record({ kind: "group-member-left", group, member: { ...member, groups } });
} finally { $$guard.depth--; } }
;
function electLeader(transaction, name) { $$enter(); try {
  const { groups, members } = transaction.state;
  const { leader, members: ids } = groups.get(name);
  const online = ids.filter((id) => { $$enter(); try { return members.get(id)?.isOnline; } finally { $$guard.depth--; } });
  if (leader !== void 0 && online.includes(leader)) return;
  setLeader(transaction, name, online.toSorted(compareText)[0]);
} finally { $$guard.depth--; } }
;
function setLeader(transaction, group, leader) { $$enter(); try {
  const previous = transaction.state.groups.get(group)?.leader;
  if (leader === previous) return;
  transaction.record({
    kind: "group-leader-changed",
    group,
    ...leader !== void 0 && { leader },
    ...previous !== void 0 && { previous }
  });
} finally { $$guard.depth--; } }
;
function getMember({ state }, id) { $$enter(); try {
  return state.members.get(id);
} finally { $$guard.depth--; } }
;
var MAX_MEMBERS = 1e4;
var MAX_GROUPS = 1e4;
var MAX_GROUPS_PER_MEMBER = 256;
var MAX_NAME_LENGTH = 256;
var MAX_METADATA_LENGTH = 4096;
var MIN_TIMEOUT_MS = 500;
var MAX_TIMEOUT_MS = 24 * 60 * 60 * 1e3;
function checkJoin({ address, groups, id, metadata, timeoutMs }) { $$enter(); try {
  if (id !== void 0) checkName("id", id);
  checkName("address", address);
  if (groups.length > MAX_GROUPS_PER_MEMBER) {
    throw new DecoraftError(
      "InvalidArgument",
      \`groups must have at most \${MAX_GROUPS_PER_MEMBER} names, got \${groups.length}\`
    );
  }
  for (const group of groups) { if ($$guard.signal[0] !== 0) $$guard.stop(); checkName("group name", group); }
  const size = Object.entries(metadata).reduce((sum, [key, value]) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return sum + key.length + value.length; }, 0);
  if (size > MAX_METADATA_LENGTH) {
    throw new DecoraftError(
      "InvalidArgument",
      \`metadata must have at most \${MAX_METADATA_LENGTH} characters, got \${size}\`
    );
  }
  if (timeoutMs >= MIN_TIMEOUT_MS && timeoutMs <= MAX_TIMEOUT_MS) return;
  const message = \`timeoutMs must be from \${MIN_TIMEOUT_MS} to \${MAX_TIMEOUT_MS}, got \${timeoutMs}\`;
  throw new DecoraftError("InvalidArgument", message);
} finally { $$guard.depth--; } }
;
function checkName(field, value) { $$enter(); try {
  if (value.length > 0 && value.length <= MAX_NAME_LENGTH) return;
  const message = \`\${field} must have 1 to \${MAX_NAME_LENGTH} characters, got \${value.length}\`;
  throw new DecoraftError("InvalidArgument", message);
} finally { $$guard.depth--; } }
;
function checkRoomForMember({ members }) { $$enter(); try {
  if (members.size < MAX_MEMBERS) return;
  throw new DecoraftError(
    "Overloaded",
    \`the membership has \${MAX_MEMBERS} members, which is the maximum; remove members first\`
  );
} finally { $$guard.depth--; } }
;
function checkRoomForGroups({ groups }, names) { $$enter(); try {
  const added = new Set(names.filter((name) => { $$enter(); try { return !groups.has(name); } finally { $$guard.depth--; } })).size;
  if (groups.size + added <= MAX_GROUPS) return;
  throw new DecoraftError(
    "Overloaded",
    \`the membership can have at most \${MAX_GROUPS} groups; delete unused groups first\`
  );
} finally { $$guard.depth--; } }
;
`,
  sources: ['packages/decoraft/src/membership/registry/membership-state.ts'],
  lines: `
- 21 22 23 21 37 38 39 40 41 42 43 37 46 47 48 49 50 51 52 53 54 55 56 57 58 59 60 61 62 63 64 65 66
67 68 69 70 71 72 73 74 75 76 46 78 79 79+80@7 81 78 83 84 85 86 87 88 89 90 91 92 83 94 95 96 97 98
94 104 104 108+109@14+110@21+111@28 109 110 111 109 110 104 104 104 105 113 114 115 117 118 119 120 121
122 128+129@14+130@27+131@69+132@90 133 134 135 136 137 138 139 140 141 142 143 144 145 146 147 148 149
150 151 152 153 154 155 156 157 128 159 160 161 162 159 164 165 166 164 169 170 171 173 174 175 176 169
179 180 181 182 183 184 185 186 179 188 189 190 191 192 188 194 195 196 197 198 199 200 201 194 203 204
205 206 207 208 209 210 211 203 213 214 215 216 217 213 223 224 225 226 227 228 229 223 231 232 233 234
235 236 237 238 239 240 231 242 243 244 242 246 247 248 250 252 253 254 257 258 259 260 261 262 263 264
265 266 267 268 269 270 271 272 273 274 275 276 277 257 280 281 282 283 284 280 287 288 289 290 291 292
293 287 296 297 298 299 300 301 302 303 296 -`,
};
