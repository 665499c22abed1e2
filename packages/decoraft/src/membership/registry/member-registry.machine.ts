import { compareText, DecoraftError, unreachable } from '../../base/index.js';
import { cmd, event, qry, StateMachine, sub } from '../../state-machine/index.js';
import type {
  GroupChange,
  GroupLeaderChange,
  GroupMemberChange,
  GroupRecord,
  JoinResponse,
  JoinRequest,
  MemberChange,
  MemberIncarnation,
  MemberRecord,
  MembershipResponse,
  MembershipChange,
  MembershipChanges,
  MembershipView,
  SilentMember,
} from '../records.js';
import * as decisions from './membership-state.js';
import {
  checkJoin,
  checkName,
  checkRoomForGroups,
  checkRoomForMember,
  createState,
  getMembershipView,
  MAX_GROUPS_PER_MEMBER,
} from './membership-state.js';

/** Keeps members, their groups and the leader of each group, and makes all decisions about them. */
export class MemberRegistry extends StateMachine {
  static override readonly roles = ['decoraft:admin'];

  /** Every command checks its conditions before its first change. */
  protected static readonly $withoutRollback = true;
  static override readonly commandsThatAddData: readonly string[] = ['createGroup'];

  private readonly state = createState();
  /** Joins of one batch share a log index, but not an incarnation. */
  private lastIncarnation = 0;

  @sub onAnyMemberJoined = event<() => MemberChange>();
  @sub onAnyMemberLeft = event<() => MemberChange>();
  @sub onAnyMemberOnline = event<() => MemberChange>();
  @sub onAnyMemberOffline = event<() => MemberChange>();
  @sub onGroupMemberJoined = event<(group: string) => GroupMemberChange>();
  @sub onGroupMemberLeft = event<(group: string) => GroupMemberChange>();
  @sub onGroupMemberOnline = event<(group: string) => GroupMemberChange>();
  @sub onGroupMemberOffline = event<(group: string) => GroupMemberChange>();
  @sub onGroupLeaderChanged = event<(group: string) => GroupLeaderChange>();
  @sub onAnyGroupCreated = event<() => GroupChange>();
  @sub onAnyGroupDeleted = event<() => GroupChange>();

  /** Sends all changes of each command together. Used by `Observer`. */
  @sub onChanges = event<() => MembershipChanges>();

  /**
   * Adds a member, online and in exactly the given groups; missing groups are created. If the ID already
   * belongs to a member, the new process replaces the old one, whose heartbeats and commands are rejected
   * from now on.
   */
  @cmd join(request: JoinRequest): JoinResponse {
    checkJoin(request);
    const incarnation = Math.max(this.lastIncarnation + 1, this.context.index);
    const { groups, id = `member-${incarnation}` } = request;
    if (!this.state.members.has(id)) checkRoomForMember(this.state);
    checkRoomForGroups(this.state, groups);
    const member = this.transact((transaction) => decisions.join(transaction, request, { id, incarnation }));
    this.lastIncarnation = incarnation;
    return { version: this.state.version, member };
  }

  /**
   * Removes a member from the membership and all groups. Has no effect if `incarnation` is given and
   * outdated.
   */
  @cmd leave(id: string, incarnation?: number): MembershipResponse {
    const member = this.state.members.get(id);
    const isCurrent = member && (incarnation === undefined || member.incarnation === incarnation);
    return this.respond((transaction) => {
      if (isCurrent) decisions.leave(transaction, id);
    });
  }

  @cmd createGroup(group: string): MembershipResponse {
    checkName('group name', group);
    checkRoomForGroups(this.state, [group]);
    return this.respond((transaction) => decisions.createGroup(transaction, group));
  }

  /** Removes all members from a group and deletes it. */
  @cmd deleteGroup(group: string): MembershipResponse {
    return this.respond((transaction) => decisions.deleteGroup(transaction, group));
  }

  /** Adds a member to a group, which is created if it is missing. */
  @cmd joinGroup(member: MemberIncarnation, group: string): MembershipResponse {
    const { groups } = this.getCurrentRecord(member);
    checkName('group name', group);
    checkRoomForGroups(this.state, [group]);
    if (groups.length >= MAX_GROUPS_PER_MEMBER && !groups.includes(group)) {
      throw new DecoraftError(
        'Overloaded',
        `member ${member.id} is in ${groups.length} groups, which is the maximum; leave another group first`,
      );
    }
    return this.respond((transaction) => decisions.joinGroup(transaction, member.id, group));
  }

  @cmd leaveGroup(member: MemberIncarnation, group: string): MembershipResponse {
    this.getCurrentRecord(member);
    return this.respond((transaction) => decisions.leaveGroup(transaction, member.id, group));
  }

  /**
   * Takes members offline that sent no heartbeat for their whole timeout. Only proposed by the leader.
   * Ignored if `term` has ended, because a newer leader may have received heartbeats. Skips members that have
   * returned since, and those whose timeout has not passed in log time.
   */
  @cmd markOffline(term: number, silent: readonly SilentMember[]): MembershipResponse {
    const { term: currentTerm, time } = this.context;
    return this.respond((transaction) => {
      if (term !== currentTerm) return;
      for (const { id, incarnation, lastSeenMs, onlineVersion } of silent) {
        const member = this.state.members.get(id);
        if (!member?.isOnline) continue;
        if (member.incarnation !== incarnation || member.onlineVersion !== onlineVersion) continue;
        if (time - lastSeenMs >= member.timeoutMs) decisions.takeOffline(transaction, member);
      }
    });
  }

  /**
   * Brings offline members back that sent a heartbeat. Only proposed by the leader; ignored if `term` has
   * ended.
   */
  @cmd markOnline(term: number, returning: readonly MemberIncarnation[]): MembershipResponse {
    const { term: currentTerm } = this.context;
    return this.respond((transaction) => {
      if (term !== currentTerm) return;
      for (const { id, incarnation } of returning) {
        const member = this.state.members.get(id);
        if (member && !member.isOnline && member.incarnation === incarnation) {
          decisions.bringOnline(transaction, member);
        }
      }
    });
  }

  /** Returns the whole membership at one version. */
  @qry view(): MembershipView {
    return getMembershipView(this.state);
  }

  @qry members(): { version: number; members: readonly MemberRecord[] } {
    const { members, version } = getMembershipView(this.state);
    return { version, members };
  }

  @qry member(id: string): { version: number; member: MemberRecord | undefined } {
    const { members, version } = this.state;
    return { version, member: members.get(id) };
  }

  @qry groups(): { version: number; groups: readonly GroupRecord[] } {
    const { groups, version } = getMembershipView(this.state);
    return { version, groups };
  }

  /** Returns the members of a group, sorted by ID; none if the group does not exist. */
  @qry groupMembers(group: string): { version: number; members: readonly MemberRecord[] } {
    const { groups, members, version } = this.state;
    const ids = (groups.get(group)?.members ?? []).toSorted(compareText);
    return { version, members: ids.flatMap((id) => members.get(id) ?? []) };
  }

  /** Returns the leader of a group; `undefined` if none of its members is online. */
  @qry groupLeader(group: string): { version: number; leader: MemberRecord | undefined } {
    const { groups, members, version } = this.state;
    return { version, leader: members.get(groups.get(group)?.leader ?? '') };
  }

  /** Version of this replica. Like the two methods below, for the leader's own process. */
  get version(): number {
    return this.state.version;
  }

  record(id: string): MemberRecord | undefined {
    return this.state.members.get(id);
  }

  online(): readonly MemberRecord[] {
    return [...this.state.members.values()].filter(({ isOnline }) => isOnline);
  }

  private getCurrentRecord({ id, incarnation }: MemberIncarnation): MemberRecord {
    const member = this.state.members.get(id);
    if (member?.incarnation === incarnation) return member;
    throw new DecoraftError(
      'NotFound',
      `member ${id} with incarnation ${incarnation} was replaced or removed; join again`,
    );
  }

  private respond(decide: (transaction: decisions.MembershipTransaction) => void): MembershipResponse {
    const before = this.state.version;
    this.transact(decide);
    const { version } = this.state;
    return { version, changed: version !== before };
  }

  private transact<Result>(decide: (transaction: decisions.MembershipTransaction) => Result): Result {
    const transaction = new decisions.MembershipTransaction(this.state, this.context.time);
    const result = decide(transaction);
    const { changes } = transaction;
    for (const change of changes) this.notify(change);
    if (changes.length > 0) this.onChanges().notify({ version: this.state.version, changes });
    return result;
  }

  private notify(change: MembershipChange): void {
    switch (change.kind) {
      case 'member-joined':
        return this.onAnyMemberJoined().notify(change);
      case 'member-left':
        return this.onAnyMemberLeft().notify(change);
      case 'member-online':
        return this.onAnyMemberOnline().notify(change);
      case 'member-offline':
        return this.onAnyMemberOffline().notify(change);
      case 'group-member-joined':
        return this.onGroupMemberJoined(change.group).notify(change);
      case 'group-member-left':
        return this.onGroupMemberLeft(change.group).notify(change);
      case 'group-member-online':
        return this.onGroupMemberOnline(change.group).notify(change);
      case 'group-member-offline':
        return this.onGroupMemberOffline(change.group).notify(change);
      case 'group-leader-changed':
        return this.onGroupLeaderChanged(change.group).notify(change);
      case 'group-created':
        return this.onAnyGroupCreated().notify(change);
      case 'group-deleted':
        return this.onAnyGroupDeleted().notify(change);
      default:
        return unreachable(change);
    }
  }
}
