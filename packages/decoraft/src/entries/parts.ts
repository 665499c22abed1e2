/**
 * The parts of a node, for servers that are assembled by hand
 *
 * `startNode` of `decoraft/server` assembles these parts for you. Import them to choose the nodes of a group
 * yourself, to run services without Raft, or to supply your own storage, clock or network.
 *
 * @module
 */
export { Membership, type MembershipOptions } from '../features/membership/server/index.js';
export type { LogStore } from '../toolkit/raft/index.js';
export type { Service } from '../toolkit/rpc/index.js';
export { RpcServer, type RpcServerOptions } from '../toolkit/rpc/server/index.js';
export {
  addHealth,
  addReflection,
  type Feature,
  type JoinOptions,
  RaftService,
  type RaftServiceOptions,
} from '../toolkit/server/index.js';
export {
  durableReplicaStore,
  durableStorage,
  memoryReplicaStore,
  memoryStorage,
  type NodeLog,
  type ReplicaStore,
  type Storage,
} from '../toolkit/storage/index.js';
