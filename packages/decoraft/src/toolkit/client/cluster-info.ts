import type { PendingWait } from '../base/index.js';
import type { GroupInfo, GroupMember, MemberRole } from '../protocol/index.js';

/** A member of the cluster, as seen by the node that responded. */
export interface MemberInfo {
  readonly id: string;
  readonly address: string;
  /**
   * A `learner` replicates the log without a vote; `joining` and `leaving` voters are part of a configuration
   * change in progress (§6).
   */
  readonly role: 'leader' | 'follower' | Exclude<MemberRole, 'voter'>;
}

/** The cluster, as seen by the node that responded. */
export interface ClusterInfo {
  /** The ID of the node that responded. */
  readonly node: string;
  /** The ID of the leader; `undefined` if none is known. */
  readonly leader: string | undefined;
  /** The node's current term. */
  readonly term: number;
  /** The highest log index that the node knows to be committed. */
  readonly commitIndex: number;
  /** The highest log index that the node has applied to its machines. */
  readonly appliedIndex: number;
  /** The highest index in the node's log; above `commitIndex` while entries await a majority. */
  readonly lastIndex: number;
  readonly members: readonly MemberInfo[];
  /**
   * The number of sessions in the group, the number of principals that hold them, and the group's limit `sessions`.
   * Brief sessions do not count. `undefined` for a visitor.
   */
  readonly sessions:
    | { readonly open: number; readonly principals: number; readonly limit: number }
    | undefined;
  /** The numbers of the releases that the group runs, by machine name; empty if none. */
  readonly releases: Readonly<Record<string, number>>;
  /** The same numbers by the name of each project or package; empty for a visitor. */
  readonly applications: Readonly<Record<string, number>>;
  /** The versions of the machines' states, which only migrations raise. */
  readonly versions: Readonly<Record<string, number>>;
  /**
   * Waits of the node, the oldest first: for a leader, a majority, a learner that is catching up or, on the
   * leader, members that cannot run a newer release. Usually empty.
   */
  readonly waiting: readonly PendingWait[];
}

/** A visitor receives no `applications`, `sessions` or `waiting`. */
export function toClusterInfo({ id, machines, members, waiting = [], ...info }: GroupInfo): ClusterInfo {
  const applications = (info as Partial<GroupInfo>).applications ?? [];
  const { appliedIndex, commitIndex, lastIndex, leader, sessions, term } = info;
  const roles = members.map((member) => ({ ...member, role: getRole(member, leader) }));
  const versions = Object.fromEntries(machines.map(({ name, version }) => [name, version]));
  return {
    node: id,
    leader,
    term,
    commitIndex,
    appliedIndex,
    lastIndex,
    members: roles,
    sessions,
    releases: Object.fromEntries(machines.map(({ name, release }) => [name, release])),
    applications: Object.fromEntries(applications.map(({ application, release }) => [application, release])),
    versions,
    waiting,
  };
}

function getRole({ id, role }: GroupMember, leader: string | undefined): MemberInfo['role'] {
  if (id === leader) return 'leader';
  return role === 'voter' ? 'follower' : role;
}
