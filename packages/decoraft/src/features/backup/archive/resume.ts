import { areEqualBytes, getErrorMessage, hasCode, type Logger } from '../../../toolkit/base/index.js';
import { type Entry, type LogStore, toIndex } from '../../../toolkit/raft/index.js';
import type { NodeLog } from '../../../toolkit/storage/index.js';
import { type History, isUnreadable } from './history.js';
import { followChain, type SegmentObject, type SnapshotObject } from './layout.js';

/** A group on this node, as far as its backup needs it. */
export interface BackupSource {
  readonly group: string;
  readonly nodeId: string;
  readonly log: NodeLog;
  /** The state after the last applied entry. */
  read(): {
    readonly clusterId: string;
    readonly appliedIndex: number;
    readonly appliedTimeMs: number;
    /** A snapshot must follow this entry, because later builds may be unable to replay the earlier ones. */
    readonly retiredIndex: number;
    /** The registered disks of the members. A new cluster registers them just after its first election. */
    readonly disks: readonly number[];
  };
  /** See `ObjectOrigin.mainDisks`. */
  getMainDisks(): readonly number[];
  /** The current log time, which also advances without entries. */
  now(): number;
  /** Resolves when this node has applied everything that was committed before the call. */
  linearize(): Promise<void>;
  takeSnapshot(): Promise<unknown>;
  /** Like {@link takeSnapshot}, but compares the replicas first, so that no entry follows the snapshot. */
  takeQuietSnapshot(): Promise<unknown>;
  /** Rejects if the state in the snapshot at `index` differs from that of other members. */
  approveSnapshot(index: number): Promise<void>;
}

/** The end of a history. */
export interface HistoryEnd {
  readonly history: History;
  /** The newest snapshot; `undefined` if the first one has not arrived. */
  readonly snapshot: SnapshotObject | undefined;
  /** The segments that follow `snapshot` without a gap. */
  readonly segments: readonly SegmentObject[];
}

/** The time of a snapshot may be slightly late. */
const MARGIN_MS = 300_000;

/** Lists at least the segments that follow a snapshot. */
export function listSegmentsSince(
  history: History,
  snapshot: SnapshotObject | undefined,
): Promise<readonly SegmentObject[]> {
  return history.listSegments({ fromMs: Math.max(0, (snapshot?.timeMs ?? 0) - MARGIN_MS) });
}

/**
 * Finds the history that earlier leaders of this group have written.
 *
 * The cluster's ID does not suffice: it stays the same if all disks are reset to older copies. Such a cluster
 * must neither overwrite nor expire the backup that could save it.
 */
export async function findOwnHistory(
  histories: readonly History[],
  source: BackupSource,
  logger: Logger,
): Promise<HistoryEnd | undefined> {
  let found: HistoryEnd | undefined;
  let foundIndex = 0;
  for (const history of histories) {
    if (history.clusterId !== source.read().clusterId) continue;
    const snapshot = (await history.listSnapshots()).at(-1);
    const segments = await listSegmentsSince(history, snapshot);
    const newestFirst = [...segments.slice(-2).toReversed(), ...(snapshot ? [snapshot] : [])].toSorted(
      (left, right) => getLastIndex(right) - getLastIndex(left),
    );
    const index = Math.max(0, ...newestFirst.map(getLastIndex));
    if (index <= foundIndex || !(await isOwn(history, newestFirst, source, logger))) continue;
    found = { history, snapshot, segments: snapshot ? followChain(segments, snapshot.index) : [] };
    foundIndex = index;
  }
  return found;
}

const getLastIndex = (object: SnapshotObject | SegmentObject): number =>
  'index' in object ? object.index : object.lastIndex;

/** Whether the first undamaged object comes from a disk of this group, and agrees with its log. */
async function isOwn(
  history: History,
  [object, ...older]: readonly (SnapshotObject | SegmentObject)[],
  source: BackupSource,
  logger: Logger,
): Promise<boolean> {
  if (!object) return false;
  let read;
  try {
    read = await ('index' in object ? history.readSnapshot(object) : history.readSegment(object));
  } catch (thrown) {
    if (!isUnreadable(thrown)) throw thrown;
    // A second history would make a restore ambiguous.
    if (
      hasCode(thrown, 'Corrupted') &&
      older.length > 0 &&
      getLastIndex(object) <= source.read().appliedIndex
    )
      return isOwn(history, older, source, logger);
    logger.log('warn', `not continuing the backup ${history.url}`, { reason: getErrorMessage(thrown) });
    return false;
  }
  const { disks } = source.read();
  if (!read.disks.some((disk) => disks.includes(disk))) return false;
  const { index, term } = 'entries' in read ? read.entries.at(-1)! : read;
  // Either a newer leader has written it, or all disks were reset to older copies.
  if (index > source.read().appliedIndex) await source.linearize();
  if (index > source.read().appliedIndex || (source.log.term(index) ?? term) !== term) return false;
  // After such a reset, a term may repeat. The time in an entry does not.
  const timed = 'entries' in read ? read.entries.findLast(({ data }) => data.length > 0) : undefined;
  const own = timed && readEntry(source.log, timed.index);
  return !own || areEqualBytes(own.data, timed.data);
}

/** Returns `undefined` if the entry was compacted. */
export function readEntry(log: LogStore, index: number): Entry | undefined {
  return index < log.firstIndex() ? undefined : log.entries(toIndex(index), toIndex(index + 1), 0)[0];
}
