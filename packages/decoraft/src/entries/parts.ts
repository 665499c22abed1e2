/**
 * The parts of a node, for servers that are assembled by hand
 *
 * `startNode` of `decoraft/server` assembles these parts for you. Import them to choose the nodes of a group
 * yourself, to run services without Raft, or to supply your own storage, clock or network.
 *
 * @module
 */
export {
  addHealth,
  addMonitor,
  addReflection,
  assembleNode,
  durableReplicaStore,
  durableStorage,
  type JoinOptions,
  type LogStore,
  Membership,
  type MembershipOptions,
  memoryReplicaStore,
  memoryStorage,
  type Monitor,
  type MonitorOptions,
  type NodeDescription,
  type NodeLog,
  type NodePorts,
  RaftService,
  type RaftServiceOptions,
  type ReplicaStore,
  RpcServer,
  type RpcServerOptions,
  type Service,
  type Storage,
} from '../server/index.js';
