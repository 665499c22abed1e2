/**
 * Decoraft sharding: hash rings for processes that divide work, in Node.js and browsers
 *
 * @module
 */
export {
  countSlots,
  getMovedRanges,
  getSlot,
  HashRing,
  type KeyMoved,
  type MovedRange,
  type RangeMoved,
  type RingChange,
  type RingMember,
  ShardRing,
  type ShardRingOptions,
  ShardWeightsClient,
  SLOT_COUNT,
  type SlotRange,
} from '../features/sharding/index.js';
