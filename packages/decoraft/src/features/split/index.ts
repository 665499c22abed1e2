/**
 * # Splits
 *
 * Divides the entities of a group among further groups. Start with `split.ts`.
 *
 * Builds on `export` and `pauses`, whose settings the root shares with its parts.
 */
export { DELIVER_METHOD, split } from './attach.js';
export { Split } from './feature.js';
export { isSessionItem } from './root.js';
export type { NeighbourLink, SplitState } from './split-state.js';
export { createChildSnapshot, readSplitState } from './split-section.js';
export { listMessagesInFlight } from './in-flight.js';
