/**
 * # Clients of the built-in services and machines
 *
 * For callers, also in browsers. Loads no server code.
 */
export { CONFIGURATION_NAME, type GroupLimits, type GroupMember, MASTER_NAME } from '../protocol/index.js';
export { ConfigurationClient } from './standard/generated/configuration.client.js';
export { HealthClient } from './standard/generated/health.client.js';
export { MasterClient } from './standard/generated/master.client.js';
export { ReflectionClient } from './standard/generated/reflection.client.js';
export { HEALTH_SERVICE, REFLECTION_SERVICE } from './standard/records.js';
export type * from './standard/records.js';
