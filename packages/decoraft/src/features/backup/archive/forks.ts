/**
 * Detects that a cluster and its copy have both appended to one history. The claim in `claim.ts` prevents that, unless
 * both upload at the same moment, or the history is older than its claim.
 */
import { areEqualBytes } from '../../../toolkit/base/index.js';
import { type History, isUnreadable } from './history.js';
import type { SegmentObject } from './layout.js';

/** Two segments that have entries in common. The second does not begin before the first. */
type Overlap = readonly [SegmentObject, SegmentObject];

/** @param segments Sorted by first index. */
export function listOverlaps(segments: readonly SegmentObject[]): readonly Overlap[] {
  const overlaps: Overlap[] = [];
  let furthest: SegmentObject | undefined;
  for (const segment of segments) {
    if (furthest && segment.firstIndex <= furthest.lastIndex) overlaps.push([furthest, segment]);
    if (segment.lastIndex > (furthest?.lastIndex ?? 0)) furthest = segment;
  }
  return overlaps;
}

/** Returns the first index for which the history has two different entries. Rejects if the store fails. */
export async function findFork(history: History, overlaps: readonly Overlap[]): Promise<number | undefined> {
  const last = overlaps.at(-1);
  // Two logs never agree again after a fork, so an intact history costs only one comparison.
  if (!last || (await findDifference(history, last)) === undefined) return undefined;
  for (const overlap of overlaps) {
    const index = await findDifference(history, overlap);
    if (index !== undefined) return index;
  }
  return undefined;
}

async function findDifference(history: History, [first, second]: Overlap): Promise<number | undefined> {
  try {
    const { entries: earlier } = await history.readSegment(first);
    const { entries: later } = await history.readSegment(second);
    return later.find(({ data, index, term }) => {
      const other = earlier[index - first.firstIndex];
      return other && (other.term !== term || !areEqualBytes(other.data, data));
    })?.index;
  } catch (thrown) {
    // Damage is not a fork. A reader that needs the object reports it.
    if (isUnreadable(thrown)) return undefined;
    throw thrown;
  }
}
