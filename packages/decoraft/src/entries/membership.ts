/**
 * Decoraft membership: the members of a cluster, their groups and leaders, in Node.js and browsers
 *
 * @module
 */
export {
  type GroupChange,
  type GroupLeaderChange,
  type GroupMemberChange,
  type GroupRecord,
  Member,
  MEMBER_REGISTRY_NAME,
  type MemberChange,
  type MemberOptions,
  type MemberRecord,
  MemberRegistryClient,
  type MembershipChange,
  type MembershipEnd,
  type MembershipView,
  Observer,
  type StopListening,
} from '../features/membership/index.js';
