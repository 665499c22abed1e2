/**
 * Splits, which divide the entities of a group among further groups. Start with `split.ts`. Other layers import
 * them from here, so that the rest of this layer compiles without this folder.
 */
export type { Link, ShardState } from './shard-state.js';
export { createChildSnapshot, readShardState } from './split-section.js';
