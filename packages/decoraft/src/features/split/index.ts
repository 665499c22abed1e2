/**
 * Splits, which divide the entities of a group among further groups. Start with `split.ts`. Other layers import
 * them from here, so that the rest of this layer compiles without this folder.
 */
export type { Link, SplitState } from './split-state.js';
export { createChildSnapshot, readSplitState } from './split-section.js';
export { listMessagesInFlight } from './in-flight.js';
