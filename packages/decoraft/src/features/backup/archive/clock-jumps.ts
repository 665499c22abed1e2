/**
 * If all nodes start with a clock that is a month ahead, log time jumps, and the whole backup looks expired. A jump
 * looks the same as a month of downtime, so neither counts towards the age of the objects.
 *
 * Jumps are marked in the store, where later leaders and restarted nodes find them. An idle group has no entries that
 * show the passing of time, so its uploader marks the current time instead.
 */
import type { History } from './history.js';

const MARK_INTERVAL_MS = 3_600_000;
/** Reviews are up to an hour apart. So an uploader may have run for this long after its last mark. */
const UNMARKED_MS = 2 * MARK_INTERVAL_MS;
const MIN_JUMP_MS = 12 * 3_600_000;

/**
 * Must finish before the uploader appends entries, whose times would hide a jump.
 *
 * @param endMs The log time of the last entry in the history.
 * @returns The size of a new jump, if there is one.
 */
export async function markTime(history: History, endMs: number, nowMs: number): Promise<number | undefined> {
  if (nowMs - endMs < MARK_INTERVAL_MS) return undefined;
  const latest = (await history.listMarks()).find(({ toMs }) => !isInFuture(toMs, nowMs));
  const lastMs = Math.max(endMs, latest?.toMs ?? 0);
  const elapsedMs = nowMs - lastMs;
  if (elapsedMs < MARK_INTERVAL_MS) return undefined;
  const isJump = elapsedMs > MIN_JUMP_MS;
  await history.writeMark({ fromMs: isJump ? lastMs + UNMARKED_MS : nowMs, toMs: nowMs });
  return isJump ? elapsedMs : undefined;
}

/** Returns the log time that lies `retentionMs` back, not counting jumps. Deletes the marks that have no more use. */
export async function advanceRetention(
  history: History,
  nowMs: number,
  retentionMs: number,
): Promise<number> {
  let keepFromMs = nowMs - retentionMs;
  // Two leaders may have marked the same jump.
  let countedFromMs = nowMs;
  let isLatest = true;
  for (const mark of await history.listMarks()) {
    const { fromMs, toMs } = mark;
    const delaysExpiry = fromMs < toMs && toMs > keepFromMs;
    if (isInFuture(toMs, nowMs) || !(isLatest || delaysExpiry)) {
      await history.delete(mark);
      continue;
    }
    isLatest = false;
    if (!delaysExpiry || fromMs >= countedFromMs) continue;
    keepFromMs -= Math.min(toMs, countedFromMs) - fromMs;
    countedFromMs = fromMs;
  }
  return keepFromMs;
}

/** Log time returns to a corrected clock if the group has logged nothing with the wrong one. */
const isInFuture = (timeMs: number, nowMs: number): boolean => timeMs > nowMs + MARK_INTERVAL_MS;
