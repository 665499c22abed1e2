/**
 * `@decoraft/better-auth/server`: for the nodes and the web server.
 *
 * - `store/` has the machines: an entity for each record, a machine that searches and changes them, and the logouts.
 *   It also copies each member into the partition of her organisation: start at `auth-change.machine.ts`.
 * - `adapter/` translates the calls of Better Auth for these machines.
 * - `queues.ts` shares the time of the web server among the callers of the login, and `hashing-pace.ts` limits
 *   the part that passwords take.
 * - `tokens.ts` connects the sessions of Better Auth with the tokens of the cluster, and `logouts.ts` revokes those.
 *   `machines.ts` makes each node follow the logouts.
 * - `express.ts`, an entry point of its own, builds a web server from the queues and the tokens.
 *
 * @module
 */
export { decoraftAdapter } from './adapter/adapter.js';
export { Logouts } from './logouts.js';
export { authMachines } from './machines.js';
export { queueByAddress, queueByUser } from './queues.js';
export { createLoginToken, type LoginTokenOptions } from './tokens.js';
