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
import './generated/operations.js';

export { Barriers } from './barriers.machine.js';
export { Channels } from './channels.machine.js';
export { Counter } from './counter.machine.js';
export { CronJobs } from './cron-jobs.machine.js';
export type { Data } from './data.js';
export { Elections } from './elections.machine.js';
export { Locks } from './locks.machine.js';
export type { KeyPage, MapChange, MapEntry, MapPage, RemovalReason, SetOptions } from './map-index.js';
export type { PageOptions } from './checks.js';
export { Queues } from './queues.machine.js';
export { ReplicatedMap } from './replicated-map.machine.js';
export { ReplicatedSet, type ValuePage, type ValuePageOptions } from './replicated-set.machine.js';
export { RateLimits } from './rate-limits.machine.js';
export { ResultStore } from './result-store.machine.js';
export { Semaphores } from './semaphores.machine.js';
export { Value, type VersionedValue } from './value.machine.js';
