/**
 * Workflows in a group that is assembled by hand
 *
 * @module
 */
export { workflows } from './attach.js';
