/**
 * # Server
 *
 * Assembles a group from the layers below, and lets features attach to it. It names no feature.
 *
 * - `group/`: `raft-service.ts` is the public API of one group. `assemble-group.ts` builds it, `group-lifecycle.ts` starts
 *   and stops it, and `group-status.ts` reports on it. `start-checks.ts` checks its machines first, and
 *   `cluster-bootstrap.ts` decides whether it creates or joins a cluster. `server-links.ts` shares connections, ticks and
 *   heartbeats between groups. `revocations.ts` follows the machines that `revocation-lists.ts` has marked.
 * - `group/feature.ts` is the seam for features. `operator-service.ts` is the base of their services for operators, and of
 *   the toolkit's own `admin.service.ts`.
 * - `admin/`: `cluster-admin.ts` inspects and changes a running group from outside.
 * - `health/`: `check-cluster.ts` collects the problems of all nodes, which each reports with `report.ts`.
 * - `history/` replaces the files of a group before deleted data in them reaches `maxHistoryMs`.
 */
export {
  ClusterAdmin,
  type ClusterAdminOptions,
  type ClusterSurvey,
  type NodeReport,
} from './admin/cluster-admin.js';
export type {
  Feature,
  FeaturePart,
  LogCopy,
  Metrics,
  ServedGroup,
  LeaderWork,
  TestGroup,
} from './group/feature.js';
export { AdminServiceClient } from './group/generated/admin-service.client.js';
export { isClosed } from './group/group-lifecycle.js';
export { GroupStatus } from './group/group-status.js';
export {
  ClusterJoiner,
  createStartupContext,
  isEmptyLog,
  type JoinOptions,
  type JoinTarget,
  type StartupContext,
} from './group/join-cluster.js';
export { LeaderClient } from './group/leader-client.js';
export { OperatorRequest, OperatorService, ServerGroups } from './group/operator-service.js';
export type { NodePorts, PlacedReplica, RaftServiceOptions, SegmentOptions } from './group/options.js';
export type { ChangeOptions } from './group/admin.service.js';
export type { TimeAdvance } from './group/log-time-keeper.js';
export {
  findListedAddress,
  isWildcard,
  parsePeers,
  type Peers,
  type ResolveHost,
  splitAddress,
} from './group/peers.js';
export type { RaftEvents } from './group/raft-events.js';
export { RaftService } from './group/raft-service.js';
export { findCache } from './group/server-cache.js';
export { addHealth, addReflection, reflect } from './group/standard-services.js';
export {
  checkCluster,
  type CheckedGroup,
  type ClusterHealth,
  toCheckedGroups,
} from './health/check-cluster.js';
export { describePendingWrite, MAX_DELAY_MS } from './health/replica-problems.js';
export { createReport, fetchReport } from './health/report.js';
export { Revocations } from './group/revocations.js';
export { StartChecks } from './group/start-checks.js';
export { explainMissingFeature } from './group/missing-feature.js';
export { MIN_SAFE_ZONES } from './health/zone-problems.js';
