/**
 * # Collections
 *
 * Ready-made replicated machines, built only on Decoraft's public API and its code generator. Nodes host
 * them: `machines: { users: new ReplicatedMap() }`. Clients in `@decoraft/collections/client` call them:
 * `new ReplicatedMapClient<User>(cluster, 'users')`.
 *
 * - Each collection has a machine, `NAME.machine.ts`, and a generated client. `value.ts`, `replicated-map.ts`
 *   and `replicated-set.ts` add types to the generated client. Start with `value.machine.ts`.
 * - `replicated-map.machine.ts` uses `map-index.ts` (sorted keys, watched prefixes) and `entry-ends.ts`
 *   (expiry).
 * - Locks, semaphores, elections and barriers: `wait-line.ts` queues the waiting clients in the machine, and
 *   `waiting.ts` waits in the client, and `holding.ts` holds. Start with `locks.machine.ts`, then `lock.ts`.
 * - Queues: `queue-state.ts`, `queue-items.ts`, `queues.machine.ts`, then `queue.ts` and `queue-worker.ts`.
 * - Cron: `cron-jobs.machine.ts`, `cron.ts`; `cron-times.ts` computes due times.
 * - Rate limits: `rate-limits.machine.ts`, `rate-limiter.ts`.
 * - `cache.ts` and `idempotency-keys.ts` share `result-store.machine.ts` and `single-flight.ts`.
 * - `queues-dashboard.ts`, `cron-dashboard.ts` and `locks-dashboard.ts` describe those machines for
 *   operators.
 * - `http/` has the adapters for Express and Fastify. They import neither framework.
 * - `adapters/` has the store for Keyv, and the adapter for Socket.IO, which uses `channels.machine.ts`.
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
export { Queues } from './queue/queues.machine.js';
export { ReplicatedMap } from './map/replicated-map.machine.js';
export { ReplicatedSet, type ValuePage, type ValuePageOptions } from './set/replicated-set.machine.js';
export { RateLimits } from './rate-limits/rate-limits.machine.js';
export { ResultStore } from './results/result-store.machine.js';
export { Semaphores } from './semaphores/semaphores.machine.js';
export { Value, type VersionedValue } from './value/value.machine.js';
