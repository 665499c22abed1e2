/**
 * # Client
 *
 * The runtime of generated clients. It runs in browsers as well as in Node: nothing here imports a Node
 * built-in.
 *
 * Start with `cluster.ts`, which `connect.ts` creates. `call-starter.ts` passes each call to an `epoch.ts`, which lasts
 * until the user or the cluster changes. There, a `group-client.ts` assembles these folders for one Raft group.
 * In a split group, `message-wait.ts` and `range-wait.ts` wait for the queues between its parts.
 * For the option `actAs`, `user-epochs.ts` keeps one further epoch per user.
 * A folder imports only those above it in this list:
 *
 * - `connection/`: shared by all calls. `nodes.ts` finds the leader and reconnects, `retry.ts` repeats an
 *   attempt, `group-call.ts` sends it, and `last-seen-index.ts` keeps reads from going back in time.
 *   `call-order.ts` keeps a query after the earlier commands of its caller.
 *   `login.ts` opens all channels for one user, with the tokens of `token-source.ts`.
 * - `commands/`: ordered commands that are safe to retry. `command-executor.ts`, then `command-pipeline.ts`
 *   and `session.ts`. `session-doubt.ts` computes how long a heartbeat proves that the session is alive.
 *   `lease-review.ts` lets a process continue that was frozen for longer than its session lasts.
 * - `reads/`: queries, and one stream for all live queries. `live-pages.ts` merges those of an index, and
 *   `live-list.ts` joins pages into a list. `guess.ts` has the optimistic updates of queries and lists.
 * - `events/`: `event-dispatcher.ts` serves many subscriptions from one event stream.
 *
 * When a session ends, the client restores what was declared, and aborts what was exclusive:
 *
 * - `restorer.ts`: the one loop that registers things again. `resuming-watcher.ts` uses it for a subscription,
 *   and `listen.ts` for a callback with its gaps. `ending.ts` reports an end for good.
 * - `fences.ts`: stops the calls of a holder that has lost its lock.
 *
 * The public classes at the top:
 *
 * - `machine-client.ts`, `entity-clients.ts`, `service-client.ts`: the bases of generated clients.
 *   `service-calls.ts` only repeats a call that has not run. `service-events.ts` receives a service's events.
 *   `owners.ts` and `asked-owner.ts` follow a key from server to server.
 * - `named-subscription.ts`, with its worker `consumer.ts`: subscriptions that outlive sessions.
 */
export type { PendingWait, Workers } from '../base/index.js';
export type {
  IndexPage,
  IndexQuery,
  IndexRange,
  NamedSubscriptionRecord,
  OldestEventRecord,
  WhenFull,
} from '../protocol/index.js';
export {
  type ClientCredentials,
  type ConnectionLimits,
  type Dialer,
  webSocketDialer,
  type WebSocketDialerOptions,
} from '../rpc/index.js';
export { Cluster, type ClusterEvents } from './cluster.js';
export type { ClusterInfo, MemberInfo } from './cluster-info.js';
export { ClusterNode } from './cluster-node.js';
export { connect, type ConnectOptions } from './connect.js';
export type { ConnectionStatus, StatusChange } from './connection/connection-status.js';
export { combineClients, type CombinedClients } from './app-client.js';
export type { EntityClients } from './entity-clients.js';
export { Ending } from './ending.js';
export type { Fence } from './fences.js';
export type { Unsubscribe, WatchedEvents } from './events/callbacks.js';
export type { Declaration, Declared } from './restorer.js';
export { ResumingWatcher, type WatchedState } from './resuming-watcher.js';
export type { MachineCall } from './connection/group-call.js';
export { DEFAULT_WINDOW, type InFlightLimits, type PendingLimits } from './commands/in-flight-window.js';
export type { ClientHandler, ClientRequest, Interceptor } from './connection/interceptors.js';
export type { ListPage, LiveList, LiveListState } from './reads/live-list.js';
export type { LiveHandle, LiveQueries, LiveQuery, LiveSnapshot } from './reads/live-query.js';
export {
  createLiveList,
  type ErrorGuard,
  errorGuard,
  findCluster,
  getLiveQuery,
  MachineClient,
  type RejectedError,
  type EntitiesClient,
} from './machine-client.js';
export type { ConsumeEventsOptions, EventBatchContext } from './consumer.js';
export {
  deleteNamedSubscription,
  type EventNames,
  listNamedSubscriptions,
  type NamedEvent,
  NamedSubscription,
  type NamedSubscriptionOptions,
  skipNamedEvent,
} from './named-subscription.js';
export type { Reset } from './connection/reset.js';
export { type CallOptions, mergeCallOptions, type Metadata } from './connection/options.js';
export type {
  ServiceCall,
  ServiceCaller,
  ServiceCalls,
  ServiceName,
  ServiceTarget,
} from './service-calls.js';
export { type RemoteService, ServiceClient } from './service-client.js';
export type { SessionExpired } from './commands/session.js';
export type { Subscription, SubscriptionState, SubscriptionStatus } from './events/subscription.js';
export { WorkflowClient } from './workflow-client.js';
