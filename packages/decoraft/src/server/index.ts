/**
 * # Server
 *
 * Assembles a node from the layers below; it contains no protocol logic of its own. Each folder imports only
 * those after it:
 *
 * - `node/`: `start-node.ts` starts a node in this process; `assemble-node.ts` does the same with any clock,
 *   disk and network, as the simulator needs. `options.ts` defines their options. A check or default
 *   that protects a node does not belong here, but in `RpcServer` or `RaftService`.
 * - `admin/`: `cluster-admin.ts` inspects and changes a running group from outside. `maintenance.ts` inspects
 *   data directories and survives the loss of a majority.
 * - `monitoring/`: probes and metrics, from `monitor.ts`.
 * - `placement/`: runs all groups of a node but `main`, from `node-placement.ts`. `declarations.ts` reads the
 *   option `groups`, and `replicas.ts` starts and deletes the replicas that the cluster assigns.
 * - `group/`: `raft-service.ts` is the public API of one group. `assemble-group.ts` builds it,
 *   `group-lifecycle.ts` starts and stops it, and `group-status.ts` reports on it. `start-checks.ts`
 *   checks its machines first, and `cluster-bootstrap.ts` decides whether it creates or joins a cluster. `node-groups.ts` holds the groups of a node, and
 *   `server-links.ts` shares connections, ticks and heartbeats between them.
 * - `backup/`: `continuous-backup.ts` uploads a group to an archive while this node leads. `backup.ts` serves
 *   snapshots, and `take-backup.ts` stores them.
 * - `history/` replaces the files of a group before deleted data in them reaches `maxHistoryMs`.
 *
 * `startNode` cannot choose the nodes of a group, because two kinds of groups would compete for names. A
 * hand-assembled server can, with one `RaftService` for each group.
 */
export type { Logger, LogLevel, Principal, RequestedCall, StoredQuotas } from '../base/index.js';
export { CONSOLE_SERVICE } from '../console/index.js';
export {
  type ClockJump,
  DEFAULT_SETTINGS,
  type ForcedClusterPlan,
  type HostSettings,
  type NodeSettings,
  type NodeState,
  type Observed,
  type ObservedEvent,
  type ReadCounts,
  type SkippedEvents,
} from '../host/index.js';
export {
  Membership,
  type MembershipOptions,
  type MembershipRaft,
  type MembershipServer,
} from '../membership/server/index.js';
export { DEFAULT_GROUP_LIMITS, type GroupLimitOptions, type GroupLimits } from '../protocol/index.js';
export type { GroupOverview, NodeOverview, PlacementOverview } from '../placement/index.js';
export type { LogStore } from '../raft/index.js';
export {
  type GroupMachines,
  restoreBackup,
  type RestoredGroup,
  type RestoreOptions,
  type RestoreProgress,
  type RestoreResult,
} from '../replay/index.js';
export {
  type CallContext,
  type ConnectionLimits,
  createFunctionService,
  type FunctionHandlers,
  type Method,
  type RpcLimits,
  type Service,
  withContext,
} from '../rpc/index.js';
export {
  type Authenticate,
  createSecret,
  createToken,
  type Credentials,
  DEFAULT_QUOTAS,
  getPin,
  type HttpHandler,
  type HttpRequest,
  type HttpResponse,
  type OpenIdOptions,
  type Quotas,
  type QuotasOption,
  RpcServer,
  type RpcServerOptions,
  type SecurityOptions,
  type ServerHandler,
  type ServerInterceptor,
  type ServerRequest,
  type ServerResponse,
  stderrLogger,
  type TokenInfo,
  type TokenOptions,
} from '../rpc/server/index.js';
export {
  Health,
  HEALTH_SERVICE,
  type HealthStatus,
  type HostedMachine,
  Reflection,
  REFLECTION_SERVICE,
} from '../service/standard/index.js';
export { ShardWeights } from '../sharding/server.js';
export {
  durableReplicaStore,
  durableStorage,
  type InspectionProgress,
  type InspectOptions,
  memoryReplicaStore,
  memoryStorage,
  type NodeLog,
  type ReplicaStore,
  type ObjectStore,
  type Storage,
} from '../storage/index.js';
export {
  addHealth,
  addReflection,
  assembleNode,
  type DecoraftNode,
  type StandardServicesOptions,
} from './node/assemble-node.js';
export {
  type BackupDescription,
  type BackupProgress,
  takeBackup,
  type TakeBackupOptions,
} from './backup/take-backup.js';
export {
  ClusterAdmin,
  type ClusterAdminOptions,
  type ClusterSurvey,
  type NodeReport,
} from './admin/cluster-admin.js';
export { Eraser } from './erasure/eraser.js';
export type { DataLocation, DataReport, DataSubject, ErasureReport, ExportedData } from './erasure/report.js';
export { RepairClient } from './admin/repair-client.js';
export type { BackupOptions } from './backup/continuous-backup.js';
export { isEmptyLog, type JoinOptions, type JoinTarget } from './group/join-cluster.js';
export {
  forceNewCluster,
  inspectNode,
  type NodeInspection,
  planForcedCluster,
  type Survivor,
} from './admin/maintenance.js';
export { addMonitor, type Monitor, type MonitorOptions } from './monitoring/monitor.js';
export type { GroupDescription } from './group/node-groups.js';
export type { NodePorts, RaftServiceOptions } from './group/options.js';
export type { NodeDescription, NodeOptions, ServiceRegistration } from './node/options.js';
export type { PlacementOptions } from './placement/node-placement.js';
export type { Peers, ResolveHost } from './group/peers.js';
export type { RaftEvents } from './group/raft-events.js';
export { RaftService } from './group/raft-service.js';
export { offerDrafts } from './node/drafts.js';
export type { CurrentDrafts } from '../project/index.js';
export { startNode } from './node/start-node.js';
export type { HttpHandlers } from '../http/index.js';
export type { MessageError, MessageList, MessageRecord, MessageSelection } from '../protocol/index.js';
