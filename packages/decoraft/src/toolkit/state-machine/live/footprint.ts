import { createMark, INPUT_BYTES, Memo } from './memos.js';

/** A larger upper bound would take too much of a user's quota. */
const MAX_ESTIMATED_BYTES = 2 ** 20;

/** The size of some memos, together with all that they depend on. */
interface Footprint {
  /** The memory that stays after all values are evicted. */
  readonly bytes: number;
  readonly entityCount: number;
}

/** Returns upper bounds if those are small enough, because the exact size needs a traversal for each viewer. */
export function estimateFootprint(memos: readonly Memo[], maxEntityCount: number): Footprint {
  let bytes = 0;
  let entityCount = 0;
  for (const memo of memos) {
    bytes += memo.maxBytes;
    entityCount += memo.maxEntityCount;
  }
  const isSmall = bytes <= MAX_ESTIMATED_BYTES && entityCount <= maxEntityCount;
  return isSmall ? { bytes, entityCount } : measureFootprint(memos);
}

function measureFootprint(memos: readonly Memo[]): Footprint {
  const footprint = { bytes: 0, entityCount: 0 };
  const mark = createMark();
  const add = (memo: Memo): void => {
    if (memo.mark === mark) return;
    memo.mark = mark;
    footprint.bytes += memo.ownBytes;
    for (const step of memo.steps) if (step instanceof Memo) add(step);
    for (const input of memo.inputs) {
      if (input.mark === mark) continue;
      input.mark = mark;
      footprint.bytes += INPUT_BYTES;
      if (input.isEntity) footprint.entityCount += 1;
    }
  };
  for (const memo of memos) add(memo);
  return footprint;
}
