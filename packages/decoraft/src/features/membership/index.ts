/**
 * # Membership
 *
 * Tracks which processes are online, their groups, and each group's leader. Works in any process with a
 * client, including browsers. A member that goes offline stays in the list, unless its ID was generated.
 *
 * 1. `records.ts`: members, groups and the eleven kinds of change.
 * 2. `registry/`: the state machine that makes all decisions. `member-role.ts`: the limits of a worker's token.
 * 3. `member.ts`: joins, and holds the lease of `lease.ts`. `observer.ts`: follows all changes.
 * 4. `local-members.ts`: keeps an observer that lags from naming a member of its own process as a leader.
 * 5. `heartbeats/`, `server/`: the sender of heartbeats, and the service and failure detector on the nodes.
 *
 * Builds on no other feature.
 */
export type { StopListening } from '../../toolkit/base/index.js';
/** @internal */
export { countExpiredMembers } from './local-members.js';
export { Member, type MemberEvents, type MemberOptions, type MembershipEnd } from './member.js';
export { type Listener, Observer } from './observer.js';
export {
  type GroupChange,
  type GroupLeaderChange,
  type GroupMemberChange,
  type GroupRecord,
  type JoinRequest,
  type JoinResponse,
  MEMBER_REGISTRY_NAME,
  type MemberChange,
  type MemberIncarnation,
  type MemberRecord,
  type MembershipChange,
  type MembershipChanges,
  type MembershipResponse,
  type MembershipView,
  type SilentMember,
} from './records.js';
export { MemberRegistryClient } from './registry/generated/member-registry.client.js';
