import { DEFAULT_GROUP } from '../../toolkit/protocol/index.js';

/** A member at one version of the membership. */
export interface MemberRecord {
  readonly id: string;
  /** Address for other processes, in a format of the application's choice. Decoraft never connects to it. */
  readonly address: string;
  /** Application data about the member. */
  readonly metadata: Readonly<Record<string, string>>;
  readonly isOnline: boolean;
  /** Names of its groups, in the order in which it joined them. */
  readonly groups: readonly string[];
  /** Identifies the process that has the ID. Each process that joins gets a greater number, of up to 53 bits. */
  readonly incarnation: number;
  /** The member is taken offline after this many milliseconds without a heartbeat. */
  readonly timeoutMs: number;
  /** Version at which this ID became a member. */
  readonly joinedVersion: number;
  /** Version at which the member last came online. */
  readonly onlineVersion: number;
  /** Log time at which the member last came online or went offline. */
  readonly sinceMs: number;
}

/** A group at one version of the membership. */
export interface GroupRecord {
  readonly name: string;
  /** IDs of its members, online or not, in the order in which they joined. */
  readonly members: readonly string[];
  /** ID of the leader; missing if no member is online, or while the former leader may still act. */
  readonly leader?: string;
  /** Version at which the group was created. */
  readonly createdVersion: number;
}

/** A member joined, left, came online or went offline. */
export interface MemberChange {
  readonly kind: 'member-joined' | 'member-left' | 'member-online' | 'member-offline';
  readonly version: number;
  /** The member after the change; its last state if it left. */
  readonly member: MemberRecord;
}

/** A member joined or left a group, or came online or went offline in one of its groups. */
export interface GroupMemberChange {
  readonly kind: 'group-member-joined' | 'group-member-left' | 'group-member-online' | 'group-member-offline';
  readonly version: number;
  readonly group: string;
  /** The member after the change. */
  readonly member: MemberRecord;
}

/** A group has another leader, or none. */
export interface GroupLeaderChange {
  readonly kind: 'group-leader-changed';
  readonly version: number;
  readonly group: string;
  /** ID of the new leader; missing if there is none. */
  readonly leader?: string;
  /** ID of the previous leader; missing if there was none. */
  readonly previous?: string;
}

/** A group was created or deleted. */
export interface GroupChange {
  readonly kind: 'group-created' | 'group-deleted';
  readonly version: number;
  readonly group: string;
}

/** One of eleven kinds of change. Each change increases the membership's version by one. */
export type MembershipChange = MemberChange | GroupMemberChange | GroupLeaderChange | GroupChange;

/** All changes of one command, ordered by version. */
export interface MembershipChanges {
  /** Version of the last change. */
  readonly version: number;
  readonly changes: readonly MembershipChange[];
}

/** Result of a command. */
export interface MembershipResponse {
  /** Version of the membership after the command. */
  readonly version: number;
  /** False if the command had no effect. */
  readonly changed: boolean;
}

export interface JoinRequest {
  /** Defaults to a new, unique ID. */
  readonly id?: string;
  /** The incarnation from an earlier response, if this process has waited or returns. Default: a new one. */
  readonly incarnation?: number;
  readonly address: string;
  readonly metadata: Readonly<Record<string, string>>;
  readonly groups: readonly string[];
  readonly timeoutMs: number;
}

export type JoinResponse =
  | { readonly kind: 'joined'; readonly version: number; readonly member: MemberRecord }
  /** An earlier process is still online under the ID. Join with this incarnation once that one is offline. */
  | { readonly kind: 'waiting'; readonly version: number; readonly member: MemberIncarnation }
  /** The incarnation of the request has ended for good. */
  | { readonly kind: 'replaced' | 'removed'; readonly version: number };

/**
 * The relation of a process to the membership.
 *
 * - `current`: the process has its ID, online or not.
 * - `unknown`: the membership has no record of the process, which may join again.
 * - `replaced`, `removed`: the process never gets another lease.
 */
export type Standing = 'current' | 'unknown' | 'replaced' | 'removed';

/** Identifies a member from one join to the next under the same ID. */
export interface MemberIncarnation {
  readonly id: string;
  readonly incarnation: number;
}

/** A member from which the leader received no heartbeat for the member's whole timeout. */
export interface SilentMember extends MemberIncarnation {
  /**
   * The member's `onlineVersion` when the leader noticed the silence. If it differs now, the member has
   * returned since.
   */
  readonly onlineVersion: number;
  /** Time of its last heartbeat, on the clock that stamps the log. */
  readonly lastSeenMs: number;
}

/** The whole membership at one version. */
export interface MembershipView {
  readonly version: number;
  /** Sorted by ID. */
  readonly members: readonly MemberRecord[];
  /** Sorted by name. */
  readonly groups: readonly GroupRecord[];
}

/** Name of the membership's state machine in its Raft group. */
export const MEMBER_REGISTRY_NAME = 'membership';

/** Returns the name of the service that receives heartbeats for the membership of a Raft group. */
export function heartbeatServiceName(group: string): string {
  return group === DEFAULT_GROUP ? 'membership' : `membership:${group}`;
}

/** The leader's response to a heartbeat. Its content was true at some time after the heartbeat was sent. */
export type HeartbeatResponse =
  /** Accepted: the member stays online at least until its timeout has passed since it sent the heartbeat. */
  | {
      readonly kind: 'heard';
      readonly version: number;
      /**
       * Version at which the member last came online. If it is new to the member, the member was offline in
       * between.
       */
      readonly onlineVersion: number;
      /** Version at which the member last lost the lead of a group, if it has yet to confirm that; else 0. */
      readonly deposedVersion: number;
      /** Names of the member's groups. */
      readonly groups: readonly string[];
      /** Identifies the cluster. Versions of different clusters cannot be compared. */
      readonly cluster: number;
      /** Address of the leading node. */
      readonly leader: string;
    }
  /** Refused, for the reason that {@link Standing} explains. */
  | { readonly kind: 'unknown' | 'replaced' | 'removed'; readonly version: number };
