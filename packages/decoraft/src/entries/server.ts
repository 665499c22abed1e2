/**
 * Decoraft for nodes: start one with `startNode`, and operate its cluster
 *
 * @module
 */
export { Files, FilesClient, type FilesOptions, sendFile, type SendFileOptions } from '../files/index.js';
export {
  type Authenticate,
  type BackupDescription,
  type BackupOptions,
  type CallContext,
  ClusterAdmin,
  type ClusterSurvey,
  createFunctionService,
  createSecret,
  createToken,
  type DecoraftNode,
  type GroupDescription,
  type GroupLimitOptions,
  type HttpHandler,
  type Logger,
  type MessageRecord,
  type NodeOptions,
  type NodeSettings,
  type ObjectStore,
  type OpenIdOptions,
  type Peers,
  type PlacementOptions,
  type Quotas,
  restoreBackup,
  type RestoreOptions,
  type RestoreResult,
  type ServerInterceptor,
  type ServerRequest,
  ShardWeights,
  startNode,
  stderrLogger,
  takeBackup,
  type TakeBackupOptions,
  type TokenOptions,
  withContext,
} from '../server/index.js';
export { entities, type Entities, renamed } from '../state-machine/index.js';
