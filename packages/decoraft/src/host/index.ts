/**
 * # Host
 *
 * Drives the Raft core with real time, disks and connections, and applies what it commits to state machines.
 * In reading order:
 *
 * - `ready-loop.ts` is the main loop: input → step → ready → { persist ∥ send } → advance → apply → reply.
 * - `raft-node.ts` is one Raft server of one group, and connects its parts. `node-view.ts` is the state that
 *   they read; `node-options.ts`, `settings.ts` and `ports.ts` are its inputs.
 * - `group-service.ts` lists the RPC methods of a group, which reach the node through `group-host.ts`:
 *   - commands: `admission-controller.ts`, `command-service.ts`, `session-quotas.ts`, `leader-forwarder.ts`,
 *     `pending-proposals.ts`;
 *   - queries: `query-service.ts`, `linearizable-reads.ts`, `live-queries.ts`;
 *   - events: `event-service.ts`, `event-delivery.ts`;
 *   - other nodes: `raft-message-service.ts`, `peer-service.ts`;
 *   - on a node without a replica: `group-relay.ts`.
 * - `apply-loop.ts` applies entries to `group-state.ts`, and `effects.ts` performs their side effects.
 *   `snapshots.ts`, `snapshot-transfer.ts` and `divergence.ts` save, send and compare that state.
 * - `leader-duties.ts`, `leadership-transfer.ts` and `log-time-advancer.ts` are a leader's own work.
 * - `peers.ts` sends messages: `peer-connections.ts`, `raft-messages.ts`, `large-appends.ts`; `quiescence.ts`
 *   silences idle groups, and `election-pacer.ts` those without a leader. `call-peer.ts` sends other
 *   requests.
 * - `bootstrap.ts`, `members.ts`, `membership-changer.ts`, `machine-versions.ts` and `removal.ts` change who
 *   runs what.
 * - `discovery.ts` and `member-locator.ts` follow members that move, vanish and return.
 * - `disaster-recovery.ts` restores backups and survives the loss of a majority.
 * - `ticker.ts` counts ticks; `log-clock.ts` keeps the time of entries; `group-meters.ts` measures.
 *
 * Not implemented: repairing a server whose state has diverged. Restart it with an empty disk.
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
  deriveClusterId,
  encodeBootstrapQuery,
  type InitialVote,
  type PeerBootstrapResponse,
} from './members/bootstrap.js';
export { callPeer } from './peers/call-peer.js';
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
export type { GroupHost } from './node/group-host.js';
export { GroupMeters } from './common/group-meters.js';
export { GroupRelay } from './services/group-relay.js';
export { GroupService } from './services/group-service.js';
export { encodeNodeSnapshotHeader, GroupState, readNodeSnapshot } from './common/group-state.js';
export type { ClockJump } from './common/log-clock.js';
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
export { logRejection } from './peers/peers.js';
export type { Channels, HeapGauge, HostPorts } from './common/ports.js';
export type { ReadCounts } from './services/query-service.js';
export { QuiescenceCoordinator } from './peers/quiescence.js';
export {
  type AddressedMessage,
  decodeGroupMessages,
  decodeMessage,
  decodeQuiescenceHeartbeat,
  decodeQuiescenceResponse,
  encodeMessage,
  PEER_SERVICE_METHOD,
  PEER_SERVICE_NAME,
} from './peers/raft-messages.js';
export { RaftNode } from './node/raft-node.js';
export { DEFAULT_SETTINGS, type HostSettings, resolveSettings } from './common/settings.js';
export { SharedTicker } from './common/ticker.js';
export type { SpaceUsage } from './duties/space-quota.js';
export { assertCanReplay } from './members/replay-check.js';
