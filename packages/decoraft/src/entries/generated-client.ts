/**
 * Only for generated code: what generated clients import
 *
 * Applications import `decoraft/client` instead. Like that module, this one runs in browsers.
 *
 * @module
 */
export { copyData, type Secret } from '../toolkit/base/index.js';
export {
  combineClients,
  type CombinedClients,
  type EntitiesClient,
  errorGuard,
  type IndexQuery,
  type ListPage,
  type LiveListState,
  type LiveQueries,
  MachineClient,
  ServiceClient,
  type Subscription,
  type Unsubscribe,
  WorkflowClient,
} from '../toolkit/client/index.js';
// For the clients of the built-in collections, which have a `with` of their own.
export { mergeCallOptions } from '../toolkit/client/index.js';
