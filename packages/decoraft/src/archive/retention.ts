import type { History } from './history.js';

/**
 * Deletes what no restore to a log time from `keepFromMs` on needs: everything before the newest snapshot
 * that is at least that old. Downloads and verifies that snapshot first, and deletes nothing if that fails.
 * So the last chain is never deleted, however old it is.
 */
export async function deleteExpired(history: History, keepFromMs: number): Promise<void> {
  const snapshots = await history.listSnapshots();
  const base = snapshots.findLast(({ timeMs }) => timeMs <= keepFromMs);
  if (!base) return;
  const segments = await history.listSegments({ untilMs: base.timeMs });
  // Snapshots first: after an interruption, the remaining ones still have their entries.
  const expired = [
    ...snapshots.filter(({ index }) => index < base.index),
    ...segments.filter(({ lastIndex }) => lastIndex <= base.index),
  ];
  if (expired.length === 0) return;
  await history.verifySnapshot(base);
  for (const object of expired) await history.delete(object);
}
