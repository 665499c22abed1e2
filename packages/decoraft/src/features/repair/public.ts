/**
 * Repair: `decoraft history repair` replaces the states of entities
 *
 * @module
 */
export { repair } from './attach.js';
