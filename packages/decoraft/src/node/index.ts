/**
 * # Node
 *
 * Joins the toolkit and all features into the node that `startNode` starts. It has no protocol logic of its own.
 *
 * - `features.ts` is the only list of features.
 * - `start-node.ts` starts a node in this process. `assemble-node.ts` does the same with any clock, disk and network, as
 *   the simulator needs. `options.ts` defines their options. A check or default that protects a node does not belong
 *   here, but in `RpcServer` or `RaftService`.
 * - `plain-server.ts` starts a server without a group. `serve-services.ts` has what it shares with a node.
 * - `environment.ts` reads the variables. `data-directory.ts` and `safeguards.ts` refuse a start after a setting was lost.
 * - `refusals.ts` prints a refused start.
 * - `shutdown.ts` ends the work of a server within one limit. `signals.ts` and `program-requests.ts` add the work of its
 *   process.
 * - `find-refusals.ts` runs a node's checks of classes for `decoraft release`.
 * - `maintenance.ts` inspects data directories, and survives the loss of a majority.
 * - `program.ts` takes the machines from the user's program, for the tools that replay them.
 *
 * `startNode` cannot choose the nodes of a group, because two kinds of groups would compete for names. A server that is
 * assembled by hand can, with one `RaftService` for each group.
 */
export { assembleNode, type DecoraftNode } from './assemble-node.js';
export { offerDrafts } from './drafts.js';
export { FEATURE_STATES, LEADER_WORK, listFeatures } from './features.js';
export { findRefusals } from './find-refusals.js';
export {
  forceNewCluster,
  inspectNode,
  type NodeInspection,
  planForcedCluster,
  type Survivor,
} from './maintenance.js';
export type { NodeDescription, NodeOptions, PlainServerOptions, ServiceRegistration } from './options.js';
export type { PlainServer } from './plain-server.js';
export { interceptStartNode, type Program, restoreBackup, toProgram } from './program.js';
export { startNode } from './start-node.js';
