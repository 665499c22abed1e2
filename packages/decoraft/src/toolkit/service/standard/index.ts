/**
 * # Built-in services and machines
 *
 * Written like those of users. Their clients are exported by `../client.ts`.
 *
 * - `health.service.ts`: whether a node can serve. `reflection.service.ts`: the services and machines of a
 *   node.
 * - `master.machine.ts`: the machines of a group. `configuration.machine.ts`: its members, sessions and
 *   limits. Both have no state of their own.
 */
import './generated/operations.js';

export { Configuration, type KnownGroup, type KnownReplica } from './configuration.machine.js';
export { Health, type HealthOptions } from './health.service.js';
export { type KnownMachine, Master } from './master.machine.js';
export { HEALTH_SERVICE, REFLECTION_SERVICE } from './records.js';
export type * from './records.js';
export { type HostedMachine, Reflection, type ReflectionOptions } from './reflection.service.js';
export { findServiceTable } from './reflection.service.js';
