/**
 * The members of this process, for its observers. A member and an observer receive their news separately, and may
 * use different connections. So a member can have a new lease while an observer still names it as the leader from
 * before its outage. The observer looks the member up here, and names no leader until it has caught up.
 */
import type { Clock } from '../../toolkit/base/index.js';
import type { Cluster } from '../../toolkit/client/index.js';
import type { MemberIncarnation } from './records.js';

export interface LocalMember {
  readonly incarnation: number;
  /** The cluster in which the member has last joined. */
  readonly clusterId: number;
  /** The member may have lost the lead of a group at this version. An older view of it is outdated. */
  readonly fenceVersion: number;
  readonly hasLease: boolean;
}

/** By ID. A clock stands for a process: real connections share one, and each simulated process has its own. */
const processes = new WeakMap<Clock, Map<string, Set<() => LocalMember>>>();

/** Registers a member, and returns a function that removes it. */
export function addLocalMember(cluster: Cluster, id: string, describe: () => LocalMember): () => void {
  const { clock } = cluster.ports;
  const members = processes.get(clock) ?? new Map<string, Set<() => LocalMember>>();
  const namesakes = members.get(id) ?? new Set();
  processes.set(clock, members.set(id, namesakes.add(describe)));
  return () => {
    namesakes.delete(describe);
    if (namesakes.size === 0) members.delete(id);
  };
}

/** Counts the members of a process that have not ended, but whose leases have. */
export function countExpiredMembers(clock: Clock): number {
  const members = [...(processes.get(clock)?.values() ?? [])].flatMap((namesakes) => [...namesakes]);
  return members.filter((describe) => !describe().hasLease).length;
}

/** Checks whether a member of this process has newer facts about `leader` than a view of the membership. */
export function isOutdatedLeader(
  cluster: Cluster,
  leader: MemberIncarnation,
  view: { readonly clusterId: number; readonly version: number },
): boolean {
  const namesakes = processes.get(cluster.ports.clock)?.get(leader.id) ?? [];
  return [...namesakes].some((describe) => {
    const { clusterId, fenceVersion, incarnation } = describe();
    if (clusterId === view.clusterId) return view.version < fenceVersion;
    // Either the member or the view is from before a restore. Any other namesake belongs to another membership.
    return incarnation === leader.incarnation;
  });
}
