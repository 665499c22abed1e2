import './weights/generated/operations.js';

/** # Sharding on a node: the machine that stores weights. */
export { ShardWeights } from './weights/shard-weights.machine.js';
export type { WeightRecord, WeightsView } from './weights/weights.js';
