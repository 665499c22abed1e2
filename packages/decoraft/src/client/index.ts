/**
 * # Client
 *
 * The runtime of generated clients. It runs in browsers as well as in Node: nothing here imports a Node
 * built-in.
 *
 * - `connect.ts`, `cluster.ts`, `options.ts`: the public API. Start with `cluster.ts`.
 * - `machine-client.ts`, `service-calls.ts`: base classes of generated clients; service calls are never
 *   retried.
 * - `nodes.ts`, `connection-status.ts`, `call-tracker.ts`: finds the leader, reconnects, drains and closes.
 * - `group-connections.ts`: connections to further groups.
 * - `command-executor.ts`, `command-pipeline.ts`, `session.ts`, `retry.ts`: ordered commands that are safe to
 *   retry. `pending-command.ts` is one of them, and `in-flight-window.ts` limits their number.
 * - `session-keep-alive.ts`, `session-doubt.ts`: heartbeats, and how long they prove that a session is alive.
 * - `query-executor.ts`, `group-call.ts`, `contracts.ts`, `interceptors.ts`: queries, and what all calls
 *   share.
 * - `events.ts`, `subscription.ts`, `status-tracker.ts`, `follow-state.ts`: many subscriptions over one event
 *   stream.
 * - `named-subscription.ts`, `consumer.ts`: subscriptions that outlive sessions, and their worker.
 * - `live-query.ts`, `live-stream.ts`: the cached result of a live query, and one stream for all of them.
 */
export type { PendingWait, Workers } from '../base/index.js';
export type { NamedSubscriptionRecord, WhenFull } from '../protocol/index.js';
export {
  type ClientCredentials,
  type Dialer,
  type RpcLimits,
  webSocketDialer,
  type WebSocketDialerOptions,
} from '../rpc/index.js';
export { Cluster, type ClusterEvents, type ClusterInfo, ClusterNode, type MemberInfo } from './cluster.js';
export { connect, type ConnectOptions } from './connect.js';
export type { ConnectionStatus, StatusChange } from './connection/connection-status.js';
export type { EntityClients } from './entity-clients.js';
export { ResumingWatcher, type WatchedEvents, type WatchedState } from './events/follow-state.js';
export type { MachineCall } from './connection/group-call.js';
export type { InFlightLimits } from './commands/in-flight-window.js';
export type { ClientHandler, ClientRequest, Interceptor } from './connection/interceptors.js';
export type { LiveQueries, LiveQuery, LiveSnapshot } from './reads/live-query.js';
export {
  type ErrorGuard,
  errorGuard,
  getLiveQuery,
  MachineClient,
  type RejectedError,
} from './machine-client.js';
export type { ConsumeEventsOptions, EventBatchContext } from './consumer.js';
export {
  deleteNamedSubscription,
  type EventNames,
  listNamedSubscriptions,
  type NamedEvent,
  NamedSubscription,
  type NamedSubscriptionOptions,
} from './named-subscription.js';
export type { CallOptions, Metadata } from './connection/options.js';
export {
  type RemoteService,
  type ServiceCall,
  type ServiceCaller,
  ServiceClient,
  type ServiceName,
  type ServiceTarget,
} from './service-calls.js';
export type { OnSessionExpired, SessionExpired } from './commands/session.js';
export type {
  Subscription,
  SubscriptionState,
  SubscriptionStatus,
  Unsubscribe,
} from './events/subscription.js';
