/**
 * # Host
 *
 * Drives the Raft core with real time, disks and connections, and applies what it commits to state machines.
 * Start with `node/ready-loop.ts`: input → step → ready → { persist ∥ send } → advance → apply → reply. Each
 * folder imports only those before it:
 *
 * - `common/` has the inputs (`ports.ts`, `settings.ts`), the state that all parts read (`node-view.ts`,
 *   `group-state.ts`, `members.ts`), time (`ticker.ts`, `log-clock.ts`) and the rules of `access.ts`.
 * - `peers/` reaches other nodes: `peers.ts` sends messages, and `call-peer.ts` other requests.
 *   `election-pacer.ts` lets groups without a leader take turns.
 * - `snapshots/` saves, sends, repairs and compares the state: `snapshots.ts`, `snapshot-transfer.ts`,
 *   `snapshot-copier.ts`, `divergence.ts`.
 * - `members/` founds and changes a group: `bootstrap.ts`, `membership-changer.ts`, `member-locator.ts`.
 *   `disaster-recovery.ts` restores backups and survives the loss of a majority.
 * - `containment/` fails a call that runs out of time, memory or stack, on all replicas alike: `containment.ts`.
 * - `verification/` compares each repeated run of a call with its first, and heals a replica that differs:
 *   `verification.ts`.
 * - `health/` keeps leadership and readers away from a node whose disk hangs: `node-health.ts`.
 * - `node/` is one Raft server of one group. `raft-node.ts` connects its parts. Ticks and messages enter
 *   through `node-driver.ts`, entries through `proposer.ts`, and reads through `linearizable-reads.ts`.
 *   `apply-loop.ts` applies entries, and `leadership.ts` tracks the leader.
 * - `duties/` is the work that no request causes, such as `session-keeper.ts` and `machine-versions.ts`. New
 *   work of that kind implements the hooks of `duty.ts`.
 * - `services/` handles requests. `group-service.ts` lists the RPC methods and the duties of every group:
 *   - commands: `admission-controller.ts`, `command-service.ts`, `command-checks.ts`, `leader-forwarder.ts`;
 *   - queries and events: `query-service.ts`, `live-queries.ts`, `live-stream.ts`, `event-service.ts`;
 *   - other nodes: `raft-message-service.ts`, `peer-service.ts`;
 *   - on a node without a replica: `group-relay.ts`; on a node that lags: `read-detour.ts`.
 */
export { addAccess } from './common/access.js';
export {
  BOOTSTRAP_TERM,
  type BootstrapDecision,
  bootstrapLog,
  type BootstrappingNode,
  type BootstrapQuery,
  decideBootstrap,
  decodeBootstrapResponse,
  createClusterId,
  hashFounders,
  readFoundingId,
  encodeBootstrapQuery,
  type InitialVote,
  type PeerBootstrapResponse,
} from './members/bootstrap.js';
export { callPeer, fetchGroupInfo, type PeerCall, type PeerPorts } from './peers/call-peer.js';
export {
  chooseRestoredIndex,
  createRestoredClusterId,
  createRestoredSnapshot,
  type ForcedClusterPlan,
  forceNewCluster,
  planForcedCluster,
  readStoredCluster,
  type RestoredGroupIdentity,
  type StoredCluster,
} from './members/disaster-recovery.js';
export { type ConfiguredPeers, Discovery, type NodeIdentity, type Survey } from './peers/discovery.js';
export { Duties, type Duty } from './duties/duty.js';
export { ElectionPacer } from './peers/election-pacer.js';
export { createNotLeaderError } from './common/errors.js';
export { getLeaderNode, getStartedNode, type GroupHost } from './node/group-host.js';
export { GroupMeters } from './common/group-meters.js';
export { acceptState } from './services/accept-state.js';
export { GroupRelay } from './services/group-relay.js';
export { GroupService } from './services/group-service.js';
export { encodeNodeSnapshotHeader, GroupState, readNodeSnapshot } from './common/group-state.js';
export { advanceLogTime, type ClockJump, MAX_DRIFT_MS } from './common/log-clock.js';
export type { PendingUpgrade } from './duties/machine-versions.js';
export { getClusterFingerprint, getMemberIds, listMembers, MemberDirectory } from './common/members.js';
export type { RaftNodeOptions, SharedServerParts } from './node/node-options.js';
export type { NodeState } from './common/node-view.js';
export {
  LocalEventObservers,
  type Observed,
  type ObservedEvent,
  type SkippedEvents,
} from './node/observers.js';
export { PeerConnections } from './peers/peer-connections.js';
export { createUnreachableError, isLost } from './peers/peer-errors.js';
export { PeerWatch } from './peers/peer-watch.js';
export { logRejection } from './peers/peers.js';
export type { Channels, HeapGauge, HostPorts } from './common/ports.js';
export { LeaderForwarder } from './services/leader-forwarder.js';
export type { ReadCounts } from './services/query-service.js';
export {
  type AddressedMessage,
  decodeGroupMessages,
  decodeMessage,
  encodeMessage,
  PEER_SERVICE_METHOD,
  PEER_SERVICE_NAME,
} from './peers/raft-messages.js';
export { RaftNode } from './node/raft-node.js';
export {
  checkNodeSettings,
  DEFAULT_SETTINGS,
  type HostSettings,
  type NodeSettings,
  resolveSettings,
} from './common/settings.js';
export { createRemovedError } from './duties/removal.js';
export { prepareCatchUp } from './snapshots/catch-up.js';
export { prepareRepair, REPAIR_MESSAGES } from './snapshots/snapshot-repair.js';
export { SharedTicker } from './common/ticker.js';
export { collectFaults, findAwaitedCall } from './services/fault-service.js';
export { DiskSpace, Volume } from './duties/disk-space.js';
export type { SpaceUsage } from './duties/space-quota.js';
export { assertCanReplay } from './members/replay-check.js';
export { endDecided } from './containment/containment.js';
export { DigestCheck } from './verification/digest-check.js';
export { Settlement } from './containment/settlement.js';
