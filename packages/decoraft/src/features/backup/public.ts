/**
 * Backups of a group that is assembled by hand
 *
 * @module
 */
export { backup } from './attach.js';
