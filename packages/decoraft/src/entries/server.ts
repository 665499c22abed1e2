/**
 * # Decoraft for nodes: start one with `startNode`, or assemble it from its parts
 */
export { DecoraftError, type ErrorCode, NEXT_STEP, type NextStep } from '../base/index.js';
export * from '../files/index.js';
export * from '../server/index.js';
export { entities, type Entities, type EntityOptions } from '../state-machine/index.js';
