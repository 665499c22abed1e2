/**
 * # Sharding
 *
 * Spreads keys over processes that divide work. Also runs in browsers. Does not move data, and does not
 * route calls to Raft groups: a group of entities splits instead.
 *
 * 1. `ring.ts`: maps keys to owners, as a pure function of members and weights.
 * 2. `live-ring.ts`: a ring that follows the membership and weights. `owned-slots.ts`: its signals of ownership.
 * 3. `weights/`: the machine that stores weights. Nodes import it from `#sharding/server`.
 *
 * Builds on `membership`.
 */
export {
  countSlots,
  getMovedRanges,
  getSlot,
  HashRing,
  type MovedRange,
  type RingMember,
  SLOT_COUNT,
  type SlotRange,
} from './ring.js';
export {
  type KeyMoved,
  type KeyOwnership,
  LiveRing,
  type RangeMoved,
  type RingChange,
  type RingState,
  type RingVersion,
  ShardRing,
  type ShardRingOptions,
  type SlotOwners,
} from './live-ring.js';
export { ShardWeightsClient } from './weights/generated/shard-weights.client.js';
export { type WeightRecord, type WeightsView } from './weights/weights.js';
