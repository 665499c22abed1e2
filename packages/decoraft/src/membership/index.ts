/**
 * # Membership
 *
 * Tracks which processes are online, their groups, and each group's leader. Works in any process with a
 * client, including browsers. Members that go offline stay members until they leave or are removed.
 *
 * 1. `records.ts`: members, groups and the eleven kinds of change.
 * 2. `registry/`: the state machine that makes all decisions.
 * 3. `member.ts`: joins, sends heartbeats and holds a lease. `observer.ts`: follows all changes.
 * 4. `heartbeats/`, `server/`: the service and failure detector on the nodes.
 */
export type { StopListening } from '../base/index.js';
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
