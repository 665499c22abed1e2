import { DecoraftError } from '../../../toolkit/base/index.js';
import type { History } from './history.js';
import { followChain, getCost, getSnapshotKey, type SegmentObject, type SnapshotObject } from './layout.js';
import { listSegmentsSince } from './resume.js';

/** One audit downloads about this much of entries, and on average as much of the snapshot. */
const AUDIT_BYTES = 512 << 10;

/**
 * Checks again and again that the newest state can be restored. Each audit lists all objects that the state
 * needs, and downloads the next few.
 */
export class Auditor {
  /** The downloads continue after this entry. */
  #index = 0;
  /** The last large snapshot that was due, and the number of audits until it is due again. */
  #large = { key: '', audits: 0 };

  /** @throws DecoraftError `NotFound` if an object up to `lastIndex` is missing; like {@link History}. */
  async audit(history: History, snapshot: SnapshotObject, lastIndex: number): Promise<void> {
    if (snapshot.dataBytes > AUDIT_BYTES) await history.readSnapshot(snapshot);
    else await history.verifySnapshot(snapshot);
    if (lastIndex <= snapshot.index) return;
    const segments = followChain(await listSegmentsSince(history, snapshot), snapshot.index);
    const end = segments.at(-1)?.lastIndex ?? snapshot.index;
    if (end < lastIndex) throw new DecoraftError('NotFound', `${history.url} lacks entry ${end + 1}`);
    const next = this.#selectNext(segments);
    await Promise.all(next.map((segment) => history.readSegment(segment)));
    this.#index = next.at(-1)!.lastIndex;
  }

  /** Whether a snapshot that is too large for an audit is due for a download. Call it once per audit. */
  takeTurn(snapshot: SnapshotObject): boolean {
    const key = getSnapshotKey(snapshot);
    const audits = snapshot.dataBytes / AUDIT_BYTES;
    if (audits <= 1 || (key === this.#large.key && --this.#large.audits > 0)) return false;
    this.#large = { key, audits };
    return true;
  }

  #selectNext(segments: readonly SegmentObject[]): readonly SegmentObject[] {
    const start = segments.findLastIndex(({ lastIndex }) => lastIndex <= this.#index) + 1;
    const next: SegmentObject[] = [];
    for (let bytes = 0; bytes < AUDIT_BYTES && next.length < segments.length; bytes += getCost(next.at(-1)!))
      next.push(segments[(start + next.length) % segments.length]!);
    return next;
  }
}
