/**
 * # Ready-made machines, for nodes
 *
 * Ready-made replicated machines, built only on Decoraft's public API and its code generator. Nodes host
 * them: `machines: { users: new ReplicatedMap() }`. Clients in `@decoraft/collections/client` call them:
 * `new ReplicatedMapClient<User>(cluster, 'users')`.
 *
 * Each collection has a folder with its machine, `NAME.machine.ts`, its generated code, the client that wraps
 * that code, and its dashboard, if any. Collections import `support/`, but never each other.
 *
 * - `value/`, `counter/`, `set/`, `map/`: data. Start with `value.machine.ts`.
 * - `locks/`, `semaphores/`, `elections/`, `barriers/`: in `support/`, `wait-line.ts` queues the waiting
 *   clients in the machine, `waiting.ts` waits in the client, and `holding.ts` holds. Start with
 *   `locks.machine.ts`, then `lock.ts`.
 * - `queue/`: `queue-state.ts`, `queue-transitions.ts`, `queues.machine.ts`, then `queue.ts` and
 *   `queue-worker.ts`.
 * - `cron/`: schedules; `cron-times.ts` computes due times.
 * - `rate-limits/`: windows and token buckets.
 * - `results/`: `cache.ts` and `idempotency-keys.ts` share one machine and `single-flight.ts`.
 * - `pages/`: the builds of a web page; start with `serve-page.ts`.
 * - `http/` has the adapters for Express and Fastify. They import neither framework.
 * - `adapters/` has the store for Keyv, and the adapter for Socket.IO, which uses `channels/`.
 *
 * Not included: collections across several groups (no command spans groups), and re-entrant locks (a client
 * has no threads that could own one).
 */
import './barriers/generated/operations.js';
import './channels/generated/operations.js';
import './counter/generated/operations.js';
import './cron/generated/operations.js';
import './elections/generated/operations.js';
import './locks/generated/operations.js';
import './map/generated/operations.js';
import './pages/generated/operations.js';
import './queue/generated/operations.js';
import './rate-limits/generated/operations.js';
import './results/generated/operations.js';
import './semaphores/generated/operations.js';
import './set/generated/operations.js';
import './value/generated/operations.js';

export { Barriers } from './barriers/barriers.machine.js';
export { Channels } from './channels/channels.machine.js';
export { Counter } from './counter/counter.machine.js';
export { CronJobs } from './cron/cron-jobs.machine.js';
export type { Data } from './support/data.js';
export { Elections } from './elections/elections.machine.js';
export { Locks } from './locks/locks.machine.js';
export type { KeyPage, MapChange, MapEntry, MapPage, RemovalReason, SetOptions } from './map/map-index.js';
export type { PageOptions } from './support/checks.js';
export { Pages } from './pages/pages.machine.js';
export { Queues } from './queue/queues.machine.js';
export { ReplicatedMap } from './map/replicated-map.machine.js';
export { ReplicatedSet, type ValuePage, type ValuePageOptions } from './set/replicated-set.machine.js';
export { RateLimits } from './rate-limits/rate-limits.machine.js';
export { ResultStore } from './results/result-store.machine.js';
export { Semaphores } from './semaphores/semaphores.machine.js';
export { Value, type VersionedValue } from './value/value.machine.js';
