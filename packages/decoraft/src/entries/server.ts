/**
 * Decoraft for nodes: start one with `startNode`, and operate its cluster
 *
 * @module
 */
export {
  Files,
  FilesClient,
  type FilesOptions,
  sendFile,
  type SendFileOptions,
} from '../features/files/index.js';
export type { Logger } from '../toolkit/base/index.js';
export {
  type BackupDescription,
  type BackupOptions,
  takeBackup,
  type TakeBackupOptions,
} from '../features/backup/index.js';
export type { GroupDescription, PlacementOptions } from '../features/placement/index.js';
export type { RestoreOptions, RestoreResult } from '../features/replay/index.js';
export { ShardWeights } from '../features/sharding/server.js';
export type { NodeSettings } from '../toolkit/host/index.js';
export {
  type DecoraftNode,
  type NodeOptions,
  type PlainServer,
  type PlainServerOptions,
  restoreBackup,
  startNode,
} from '../node/index.js';
export type { GroupLimitOptions, MessageRecord } from '../toolkit/protocol/index.js';
export { type CallContext, createFunctionService, withContext } from '../toolkit/rpc/index.js';
export {
  type Authenticate,
  createSecret,
  createToken,
  type HttpHandler,
  type OpenIdOptions,
  type Quotas,
  type ServerInterceptor,
  type ServerRequest,
  stderrLogger,
  type TokenOptions,
} from '../toolkit/rpc/server/index.js';
export { ClusterAdmin, type ClusterSurvey, type Peers } from '../toolkit/server/index.js';
export type { ObjectStore } from '../toolkit/storage/index.js';
export { entities, type Entities, renamed } from '../toolkit/state-machine/index.js';
export { assembleNode, type NodeDescription } from '../node/index.js';
export type { NodePorts } from '../toolkit/server/index.js';
