/**
 * # Decoraft for nodes: start one with `startNode`, or assemble it from its parts
 */
export { DecoraftError, type ErrorCode, NEXT_STEP, type NextStep } from '#base';
export * from '#files';
export * from '#server';
export { entities, type Entities, type EntityOptions } from '#state-machine';
