import { DecoraftError } from '#base';
import type { Entry } from '#raft';
import { advanceLogTime, type ArchivedSegment, type ArchivedSnapshot, type History } from './history.js';
import {
  findRanges,
  followChain,
  type RestorableRange,
  type SegmentObject,
  type SnapshotObject,
} from './layout.js';

/** Segments that are downloaded ahead of the reader. Each has at most a few megabytes. */
const PARALLEL_DOWNLOADS = 8;

/** Lists all objects of a history, with one request per thousand. Needs no key. */
export async function readCatalog(history: History): Promise<Catalog> {
  return new Catalog(history, await history.listSnapshots(), await history.listSegments());
}

/**
 * The content of a history when it was listed, and the way to each state in it. Methods reject with
 * `NotFound` for a moment outside of {@link ranges}, and like {@link History}.
 */
export class Catalog {
  readonly history: History;
  /** Sorted by index. */
  readonly snapshots: readonly SnapshotObject[];
  /** Sorted by first index. They may overlap. */
  readonly segments: readonly SegmentObject[];
  /** Oldest first, with a gap between each two. Empty until the first snapshot has been uploaded. */
  readonly ranges: readonly RestorableRange[];

  constructor(history: History, snapshots: readonly SnapshotObject[], segments: readonly SegmentObject[]) {
    this.history = history;
    this.snapshots = snapshots;
    this.segments = segments;
    this.ranges = findRanges(snapshots, segments);
  }

  /**
   * Returns the last index whose log time is at most `timeMs`; for a time after the last range, its last
   * index. Downloads at most one segment.
   */
  async findIndexAt(timeMs: number): Promise<number> {
    const range = this.ranges.findLast(({ firstTimeMs }) => firstTimeMs <= timeMs);
    if (!range || (timeMs > range.lastTimeMs && range !== this.ranges.at(-1)))
      throw this.#createMissingError(`the time ${formatTime(timeMs)}`);
    const chain = followChain(this.segments, range.firstIndex);
    const segment = chain.findLast(({ firstTimeMs }) => firstTimeMs <= timeMs);
    if (!segment || segment.lastTimeMs <= timeMs) return segment?.lastIndex ?? range.firstIndex;
    const { entries } = await this.history.readSegment(segment);
    const later = entries.find((entry) => advanceLogTime(0, entry) > timeMs)!;
    return Math.max(range.firstIndex, later.index - 1);
  }

  /** Opens the newest snapshot at or before `index`. The entries from there to `index` exist. */
  async readSnapshot(index: number): Promise<ArchivedSnapshot> {
    if (!this.ranges.some(({ firstIndex, lastIndex }) => firstIndex <= index && index <= lastIndex))
      throw this.#createMissingError(`index ${index}`);
    return this.history.readSnapshot(this.snapshots.findLast((snapshot) => snapshot.index <= index)!);
  }

  /** Yields the verified entries from `after + 1` to `through` in order, in batches that are not empty. */
  async *readEntries(after: number, through: number): AsyncGenerator<readonly Entry[]> {
    if (through <= after) return;
    const all = followChain(this.segments, after);
    const chain = all.slice(0, all.findIndex(({ lastIndex }) => lastIndex >= through) + 1);
    if (chain.length === 0) throw this.#createMissingError(`entry ${(all.at(-1)?.lastIndex ?? after) + 1}`);
    const downloads: Promise<ArchivedSegment>[] = [];
    for (let done = after, next = 0; done < through;) {
      while (next < chain.length && downloads.length < PARALLEL_DOWNLOADS) {
        const download = this.history.readSegment(chain[next++]!);
        // The reader receives the error when it reaches this segment, unless it stops earlier.
        download.catch(() => undefined);
        downloads.push(download);
      }
      const { entries } = await downloads.shift()!;
      const first = entries[0]!.index;
      const batch = entries.slice(done + 1 - first, through + 1 - first);
      done += batch.length;
      yield batch;
    }
  }

  #createMissingError(what: string): DecoraftError {
    const ranges = this.ranges.map(
      ({ firstIndex, firstTimeMs, lastIndex, lastTimeMs }) =>
        `${firstIndex} (${formatTime(firstTimeMs)}) to ${lastIndex} (${formatTime(lastTimeMs)})`,
    );
    const next = ranges.length > 0 ? `choose from ${ranges.join(', or ')}` : 'it has no complete snapshot';
    return new DecoraftError('NotFound', `the backup ${this.history.url} does not include ${what}; ${next}`);
  }
}

const formatTime = (timeMs: number): string => new Date(timeMs).toISOString();
