/**
 * # Raft
 *
 * The algorithm as a pure, deterministic object: messages, ticks, proposals and reads go in, a `Ready` with
 * work for the driver comes out. It uses no clock, disk, network or promises. Section numbers refer to the
 * Raft paper. Read in this order:
 *
 * - `ready.ts`, `message.ts`, `entry.ts`, `log-store.ts`: the contracts with the driver and the log store.
 * - `raft.ts`: the entry point, with the differences from etcd's raft. `state.ts`: the state of a server.
 * - `terms.ts` (§5.1), `election.ts`, `roles.ts`, `heartbeat.ts` (§5.2), `proposals.ts`, `replication.ts`,
 *   `follower.ts` (§5.3).
 * - `configuration.ts` and `configuration-change.ts` (§6), `snapshots.ts` (§7), `reads.ts` and `lease.ts`
 *   (§8).
 * - `log.ts`, `tracker.ts`, `progress.ts`, `quorum.ts`, `inflights.ts`: data structures.
 * - Optional: `failover.ts`, `leadership-transfer.ts`.
 *
 * Left to the driver: snapshot data and its transfer, log compaction, and when to change members or transfer
 * leadership. Not supported: witnesses, and quorums other than majorities.
 */
export {
  changeConfiguration,
  type ConfigurationChange,
  createConfiguration,
  decodeConfigurationChange,
  encodeConfigurationChange,
  isJoint,
  type SingleChange,
} from './configuration-change.js';
export {
  type Configuration,
  type Entry,
  type EntryKind,
  type HardState,
  type Index,
  NO_NODE,
  type NodeId,
  nodeId,
  type Term,
  toIndex,
  toTerm,
} from './entry.js';
export type {
  AppendBatch,
  IncomingSnapshot,
  LogReader,
  LogStore,
  SnapshotDescription,
  SnapshotMetadata,
  StoredSnapshot,
} from './log-store.js';
export { getContentBytes } from './log-store.js';
export type * from './message.js';
export type { ProgressState } from './progress.js';
export type { RaftOptions } from './options.js';
export { Raft } from './raft.js';
export type { Ready, ReadState, Role, SoftState } from './ready.js';
export type { ReadProof } from './state.js';
export type {
  ConfigurationChangeRefusal,
  ConfigurationChangeResult,
  PeerStatus,
  ProposeRefusal,
  ProposeResult,
  RaftStatus,
  TransferResult,
} from './status.js';
