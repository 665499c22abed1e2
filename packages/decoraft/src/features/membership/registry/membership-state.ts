import { compareText, DecoraftError, unreachable } from '../../../toolkit/base/index.js';
import type {
  GroupMemberChange,
  GroupRecord,
  JoinRequest,
  MemberChange,
  MemberIncarnation,
  MemberRecord,
  MembershipChange,
  MembershipView,
} from '../records.js';

/** The state of the machine and of every observer. Its records are replaced, never modified. */
export interface MembershipState {
  /** Version of the last change; 0 before the first. */
  version: number;
  readonly members: Map<string, MemberRecord>;
  readonly groups: Map<string, GroupRecord>;
}

export function createState(): MembershipState {
  return { version: 0, members: new Map(), groups: new Map() };
}

/** Replaces the whole state with a view. */
export function loadMembershipView(
  state: MembershipState,
  { groups, members, version }: MembershipView,
): void {
  state.version = version;
  state.members.clear();
  state.groups.clear();
  for (const member of members) state.members.set(member.id, member);
  for (const group of groups) state.groups.set(group.name, group);
}

export function getMembershipView({ groups, members, version }: MembershipState): MembershipView {
  return {
    version,
    members: [...members.values()].toSorted((left, right) => compareText(left.id, right.id)),
    groups: [...groups.values()].toSorted((left, right) => compareText(left.name, right.name)),
  };
}

/** Applies one change. Used by the machine and by observers, so that both reach the same state. */
export function applyChange(state: MembershipState, change: MembershipChange): void {
  state.version = change.version;
  switch (change.kind) {
    case 'member-joined':
    case 'member-online':
    case 'member-offline':
    case 'member-left':
      return applyToMember(state, change);
    case 'group-member-joined':
    case 'group-member-left':
    case 'group-member-online':
    case 'group-member-offline':
      return applyToGroupMember(state, change);
    case 'group-leader-changed': {
      const { leader: _previous, ...group } = getGroup(state, change.group);
      const { leader } = change;
      state.groups.set(group.name, leader === undefined ? group : { ...group, leader });
      return;
    }
    case 'group-created': {
      const { group, version } = change;
      state.groups.set(group, { name: group, members: [], createdVersion: version });
      return;
    }
    case 'group-deleted':
      state.groups.delete(change.group);
      return;
    default:
      unreachable(change);
  }
}

function applyToMember({ members }: MembershipState, { kind, member }: MemberChange): void {
  if (kind === 'member-left') members.delete(member.id);
  else members.set(member.id, member);
}

function applyToGroupMember(state: MembershipState, change: GroupMemberChange): void {
  const { kind, member } = change;
  const group = getGroup(state, change.group);
  state.members.set(member.id, member);
  if (kind === 'group-member-joined') {
    state.groups.set(group.name, { ...group, members: [...group.members, member.id] });
  } else if (kind === 'group-member-left') {
    state.groups.set(group.name, { ...group, members: group.members.filter((id) => id !== member.id) });
  }
}

function getGroup(state: MembershipState, name: string): GroupRecord {
  const group = state.groups.get(name);
  if (group) return group;
  throw new Error(`group ${name} does not exist at version ${state.version}`);
}

/** A change without its version. */
type Unversioned<Change> = Change extends MembershipChange ? Omit<Change, 'version'> : never;

/**
 * A member has lost the lead of a group while it was online, and may still act as its leader. The group has no
 * leader until that member has confirmed the loss, or is offline.
 */
export interface Handover {
  /** ID of the former leader. */
  readonly id: string;
  /** Version at which it lost the lead. */
  readonly version: number;
}

/** @param handovers `undefined` while a release of the registry is active that has none. */
export function getDeposedVersion(handovers: ReadonlyMap<string, Handover> | undefined, id: string): number {
  let version = 0;
  for (const handover of handovers?.values() ?? [])
    if (handover.id === id) version = Math.max(version, handover.version);
  return version;
}

/** Collects the changes of one command. Each recorded change gets the next version and is applied at once. */
export class MembershipTransaction {
  readonly changes: MembershipChange[] = [];

  /**
   * @param handovers By the name of the group, which may have been deleted.
   * @param nowMs Log time of the command.
   */
  constructor(
    readonly state: MembershipState,
    readonly handovers: Map<string, Handover>,
    readonly nowMs: number,
  ) {}

  get nextVersion(): number {
    return this.state.version + 1;
  }

  record(change: Unversioned<MembershipChange>): void {
    const versioned = { ...change, version: this.nextVersion } as MembershipChange;
    applyChange(this.state, versioned);
    this.changes.push(versioned);
  }
}

/**
 * Adds a member, or updates the record of its ID, which leaves the groups that the request does not name. That
 * record must be offline, or belong to the same incarnation.
 */
export function join(
  transaction: MembershipTransaction,
  { address, groups, metadata, timeoutMs }: JoinRequest,
  { id, incarnation }: MemberIncarnation,
): MemberRecord {
  const existing = transaction.state.members.get(id);
  const { nextVersion } = transaction;
  if (!existing) {
    const member: MemberRecord = {
      id,
      address,
      metadata,
      isOnline: true,
      groups: [],
      incarnation,
      timeoutMs,
      joinedVersion: nextVersion,
      onlineVersion: nextVersion,
      sinceMs: transaction.nowMs,
    };
    transaction.record({ kind: 'member-joined', member });
  } else {
    for (const group of existing.groups) if (!groups.includes(group)) leaveGroup(transaction, id, group);
    const updated = { ...getMember(transaction, id), address, metadata, incarnation, timeoutMs };
    if (!existing.isOnline) bringOnline(transaction, updated);
  }
  for (const group of groups) joinGroup(transaction, id, group);
  return getMember(transaction, id);
}

/** Removes a member whose lease has ended. */
export function leave(transaction: MembershipTransaction, id: string): void {
  for (const group of getMember(transaction, id).groups) {
    removeFromGroup(transaction, id, group);
    electLeader(transaction, group);
  }
  transaction.record({ kind: 'member-left', member: getMember(transaction, id) });
  finishHandovers(transaction, id);
}

export function createGroup(transaction: MembershipTransaction, group: string): void {
  if (!transaction.state.groups.has(group)) transaction.record({ kind: 'group-created', group });
}

/** Removes all members from the group, then deletes it. */
export function deleteGroup(transaction: MembershipTransaction, name: string): void {
  const group = transaction.state.groups.get(name);
  if (!group) return;
  depose(transaction, name);
  for (const id of group.members) removeFromGroup(transaction, id, name);
  transaction.record({ kind: 'group-deleted', group: name });
}

/** Creates the group if it is missing. */
export function joinGroup(transaction: MembershipTransaction, id: string, group: string): void {
  const member = getMember(transaction, id);
  if (member.groups.includes(group)) return;
  createGroup(transaction, group);
  const joined = { ...member, groups: [...member.groups, group] };
  transaction.record({ kind: 'group-member-joined', group, member: joined });
  electLeader(transaction, group);
}

export function leaveGroup(transaction: MembershipTransaction, id: string, group: string): void {
  if (!getMember(transaction, id).groups.includes(group)) return;
  if (getGroup(transaction.state, group).leader === id) depose(transaction, group);
  removeFromGroup(transaction, id, group);
}

/** Takes the lead from a member whose lease may still be valid. */
function depose(transaction: MembershipTransaction, group: string): void {
  const { leader } = getGroup(transaction.state, group);
  if (leader === undefined) return;
  transaction.handovers.set(group, { id: leader, version: transaction.nextVersion });
  setLeader(transaction, group, undefined);
}

/** Elects the successors of a member in the groups whose lead it has lost up to a version. */
export function finishHandovers(transaction: MembershipTransaction, id: string, version = Infinity): void {
  for (const [group, handover] of transaction.handovers) {
    if (handover.id !== id || handover.version > version) continue;
    transaction.handovers.delete(group);
    if (transaction.state.groups.has(group)) electLeader(transaction, group);
  }
}

/** Takes a member offline whose lease has ended. */
export function takeOffline(transaction: MembershipTransaction, member: MemberRecord): void {
  const offline = { ...member, isOnline: false, sinceMs: transaction.nowMs };
  transaction.record({ kind: 'member-offline', member: offline });
  for (const group of offline.groups) {
    transaction.record({ kind: 'group-member-offline', group, member: offline });
    electLeader(transaction, group);
  }
  finishHandovers(transaction, member.id);
}

export function bringOnline(transaction: MembershipTransaction, member: MemberRecord): void {
  const { nextVersion, nowMs } = transaction;
  const online = { ...member, isOnline: true, onlineVersion: nextVersion, sinceMs: nowMs };
  transaction.record({ kind: 'member-online', member: online });
  for (const group of online.groups) {
    transaction.record({ kind: 'group-member-online', group, member: online });
    electLeader(transaction, group);
  }
}

function removeFromGroup(transaction: MembershipTransaction, id: string, group: string): void {
  const member = getMember(transaction, id);
  const groups = member.groups.filter((other) => other !== group);
  transaction.record({ kind: 'group-member-left', group, member: { ...member, groups } });
}

/**
 * Keeps the leader while it is online and in the group. Otherwise elects the online member with the smallest
 * ID, unless a {@link Handover} is pending.
 */
function electLeader(transaction: MembershipTransaction, name: string): void {
  if (transaction.handovers.has(name)) return;
  const { groups, members } = transaction.state;
  const { leader, members: ids } = groups.get(name) as GroupRecord;
  const online = ids.filter((id) => members.get(id)?.isOnline);
  if (leader !== undefined && online.includes(leader)) return;
  setLeader(transaction, name, online.toSorted(compareText)[0]);
}

function setLeader(transaction: MembershipTransaction, group: string, leader: string | undefined): void {
  const previous = transaction.state.groups.get(group)?.leader;
  if (leader === previous) return;
  transaction.record({
    kind: 'group-leader-changed',
    group,
    ...(leader !== undefined && { leader }),
    ...(previous !== undefined && { previous }),
  });
}

function getMember({ state }: MembershipTransaction, id: string): MemberRecord {
  return state.members.get(id) as MemberRecord;
}

const MAX_MEMBERS = 10_000;
const MAX_GROUPS = 10_000;
export const MAX_GROUPS_PER_MEMBER = 256;
/** Maximum length of an ID, an address or a group name, in UTF-16 code units. */
const MAX_NAME_LENGTH = 256;
/** Maximum total length of all keys and values, in UTF-16 code units. */
const MAX_METADATA_LENGTH = 4_096;
/** Leaves room for 10^15 later incarnations below `Number.MAX_SAFE_INTEGER`. */
const MAX_INCARNATION = 8e15;
const MIN_TIMEOUT_MS = 500;
const MAX_TIMEOUT_MS = 24 * 60 * 60 * 1_000;

/** @throws DecoraftError `InvalidArgument` */
export function checkJoin({ address, groups, id, incarnation, metadata, timeoutMs }: JoinRequest): void {
  if (id !== undefined) checkName('id', id);
  if (incarnation !== undefined && !(Number.isInteger(incarnation) && incarnation <= MAX_INCARNATION)) {
    throw new DecoraftError(
      'InvalidArgument',
      `incarnation must come from an earlier join, got ${incarnation}`,
    );
  }
  checkName('address', address);
  if (groups.length > MAX_GROUPS_PER_MEMBER) {
    throw new DecoraftError(
      'InvalidArgument',
      `groups must have at most ${MAX_GROUPS_PER_MEMBER} names, got ${groups.length}`,
    );
  }
  for (const group of groups) checkName('group name', group);
  const size = Object.entries(metadata).reduce((sum, [key, value]) => sum + key.length + value.length, 0);
  if (size > MAX_METADATA_LENGTH) {
    throw new DecoraftError(
      'InvalidArgument',
      `metadata must have at most ${MAX_METADATA_LENGTH} characters, got ${size}`,
    );
  }
  if (timeoutMs >= MIN_TIMEOUT_MS && timeoutMs <= MAX_TIMEOUT_MS) return;
  const message = `timeoutMs must be from ${MIN_TIMEOUT_MS} to ${MAX_TIMEOUT_MS}, got ${timeoutMs}`;
  throw new DecoraftError('InvalidArgument', message);
}

/** @throws DecoraftError `InvalidArgument` */
export function checkName(field: string, value: string): void {
  if (value.length > 0 && value.length <= MAX_NAME_LENGTH) return;
  const message = `${field} must have 1 to ${MAX_NAME_LENGTH} characters, got ${value.length}`;
  throw new DecoraftError('InvalidArgument', message);
}

/** @throws DecoraftError `Overloaded` if the membership is full. */
export function checkRoomForMember({ members }: MembershipState): void {
  if (members.size < MAX_MEMBERS) return;
  throw new DecoraftError(
    'Overloaded',
    `the membership has ${MAX_MEMBERS} members, which is the maximum; remove members first`,
  );
}

/** @throws DecoraftError `Overloaded` if creating the missing groups would exceed the maximum. */
export function checkRoomForGroups({ groups }: MembershipState, names: readonly string[]): void {
  const added = new Set(names.filter((name) => !groups.has(name))).size;
  if (groups.size + added <= MAX_GROUPS) return;
  throw new DecoraftError(
    'Overloaded',
    `the membership can have at most ${MAX_GROUPS} groups; delete unused groups first`,
  );
}
