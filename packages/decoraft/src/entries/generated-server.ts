/**
 * Only for generated code: what `*.operations.ts` and release files import
 *
 * Applications never import this module. Release files are never generated again, so these names must stay.
 *
 * @module
 */
export { callGuard } from '../base/index.js';
export { defineService } from '../service/index.js';
export { defineOperations, type Release, runScript } from '../state-machine/index.js';
// For the built-in collections and their release files: see `state-machine/replica/machines/without-rollback.ts`.
export { dependOnKey, invalidateKey } from '../state-machine/index.js';
