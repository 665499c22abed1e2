import type { MemberAddress } from '../../toolkit/protocol/index.js';

/** The name of the table in the group `main`, and of the service on each node. */
export const PLACEMENT_NAME = 'decoraft.placement';

/** The nodes on which a group should run. Its own log decides on its members. */
export interface GroupPlacement {
  readonly name: string;
  /** Increases with each change, so that a change that was planned before is ignored. */
  readonly revision: number;
  /** The nodes that should vote. The first one should lead. Empty until the planner has placed the group. */
  readonly nodes: readonly string[];
  /** The part of `nodes` that may not vote yet. */
  readonly joining: readonly string[];
  /** Other nodes that may still be members. */
  readonly leaving: readonly string[];
  /** Set for a group that a split has created. */
  readonly split?: SplitRecord;
}

/** The origin of a group that a split has created. The states of the two groups say who holds a key. */
export interface SplitRecord {
  readonly parent: string;
  /** The group receives the parent's slots from `from` up to, not including, `to`. */
  readonly from: number;
  readonly to: number;
  /** The log of the group starts after this index. */
  readonly index: number;
  /** Whether the group has received the slots. */
  readonly isDone: boolean;
}

export function isMoving({ joining, leaving }: Pick<GroupPlacement, 'joining' | 'leaving'>): boolean {
  return joining.length + leaving.length > 0;
}

/** The content of the table. */
export interface PlacementView {
  /** In the order of their creation. */
  readonly groups: readonly GroupPlacement[];
  readonly draining: readonly string[];
}

/** New nodes for a group. */
export interface Assignment {
  readonly name: string;
  /** The revision that was planned with. */
  readonly revision: number;
  readonly nodes: readonly string[];
}

/** How a node with an empty disk enters a group. */
export type Admission =
  /** As one of its first members. */
  | {
      readonly kind: 'found';
      readonly clusterId: string;
      readonly founders: readonly MemberAddress[];
      readonly split?: SplitRecord;
    }
  /** As a learner. */
  | { readonly kind: 'join' }
  /** Not at all. */
  | { readonly kind: 'none' };

/** A node's description of itself. */
export interface NodeLabel {
  readonly id: string;
  /** Empty if unknown: see `PlacementOptions.zone`. */
  readonly zone: string;
}

/** The figures of a group, from its leader. */
export interface LeaderReport {
  readonly name: string;
  readonly term: number;
  /** The size of the log and the newest snapshot; 0 without a disk. */
  readonly diskBytes: number;
  /** The average of the last five to ten seconds. */
  readonly commandsPerSecond: number;
  /** The problems that the leader finds in its replica, one line each. */
  readonly problems: readonly string[];
  /** Absent without a continuous backup. */
  readonly backupAgeMs?: number;
}

export interface NodeOverview extends NodeLabel {
  readonly address: string;
  /** Whether the node has responded. */
  readonly isUp: boolean;
  readonly isDraining: boolean;
  readonly votesInMain: boolean;
  /** The number of placed groups that the node hosts, receives or has yet to leave. */
  readonly replicas: number;
  readonly leaders: number;
}

export interface GroupOverview extends Omit<GroupPlacement, 'revision'> {
  /** Empty if no node that has responded leads the group. The figures are 0 then. */
  readonly leader: string;
  /** See {@link LeaderReport.diskBytes}. */
  readonly diskBytes: number;
  /** See {@link LeaderReport.commandsPerSecond}. */
  readonly commandsPerSecond: number;
  /** See {@link LeaderReport.problems}. */
  readonly problems: readonly string[];
  /** Milliseconds since the continuous backup was complete; absent without one, or without a leader. */
  readonly backupAgeMs?: number;
}

/** Which placed group runs where. */
export interface PlacementOverview {
  readonly nodes: readonly NodeOverview[];
  readonly groups: readonly GroupOverview[];
}

/** For people: `from a to d`; empty if the group does not move. */
export function describeMove({ joining, leaving }: Pick<GroupPlacement, 'joining' | 'leaving'>): string {
  return [leaving.length > 0 && `from ${leaving.join(' ')}`, joining.length > 0 && `to ${joining.join(' ')}`]
    .filter(Boolean)
    .join(' ');
}

/** Returns the groups to show, by name. Prefers those without a leader, then changing ones, then busy ones. */
export function selectGroups(groups: readonly GroupOverview[], limit: number): readonly GroupOverview[] {
  const rank = (group: GroupOverview): number =>
    group.leader ? Number(isMoving(group) || group.split?.isDone === false) : 2;
  return groups
    .toSorted((left, right) => rank(right) - rank(left) || right.commandsPerSecond - left.commandsPerSecond)
    .slice(0, limit)
    .toSorted((left, right) => left.name.localeCompare(right.name, 'en', { numeric: true }));
}
