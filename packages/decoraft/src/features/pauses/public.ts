/**
 * Pauses: an operator stops the timers, messages and runs of a machine
 *
 * @module
 */
export { pauses } from './attach.js';
export { PAUSE_SERVICE, PauseServiceClient } from './client.js';
