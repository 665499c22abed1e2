import { assertNotBeyondLog } from './divergence.js';
import { type Entry, type Index, toIndex, type NodeId } from './entry.js';
import { maybeFinishTransfer } from './leadership-transfer.js';
import { countEntryBytes } from './log.js';
import type { AppendResponse } from './message.js';
import type { Progress } from './progress.js';
import { sendSnapshot } from './snapshots.js';
import type { RaftState } from './state.js';

/** Whether an AppendRequest can be sent to any peer now. */
export function hasAppends({ id, log, tracker }: RaftState): boolean {
  const { committed, lastIndex } = log;
  const own = tracker.progress.get(id);
  for (const progress of tracker.progress.values()) {
    if (progress !== own && progress.needsAppend(lastIndex, committed)) return true;
  }
  return false;
}

/**
 * Sends each peer the entries and commit index that it lacks, within its window. Runs once per `Ready`, so
 * that everything appended and committed in one turn of the event loop shares one request per peer.
 */
export function sendAppends(state: RaftState): void {
  // Peers at the same index, the usual case, share one batch: sliced and measured once.
  const batches = new Map<Index, Batch>();
  const { committed, lastIndex } = state.log;
  for (const [peer, progress] of state.tracker.progress) {
    if (peer === state.id) continue;
    while (progress.needsAppend(lastIndex, committed)) sendAppend(state, peer, progress, batches);
  }
}

interface Batch {
  readonly entries: readonly Entry[];
  readonly bytes: number;
}

const NO_BATCH: Batch = { entries: [], bytes: 0 };

function sendAppend(state: RaftState, to: NodeId, progress: Progress, batches: Map<Index, Batch>): void {
  const { id: from, log, term } = state;
  const previousIndex = toIndex(progress.next - 1);
  const previousTerm = log.term(previousIndex);
  if (previousTerm === undefined || isRetired(state, progress.next)) {
    sendSnapshot(state, to, progress);
    return;
  }
  const { bytes, entries } = progress.canSendEntries ? getBatch(state, progress.next, batches) : NO_BATCH;
  const commit = log.committed;
  state.messages.push({
    kind: 'append-request',
    from,
    to,
    term,
    previousIndex,
    previousTerm,
    entries,
    commit,
  });
  progress.recordSent(entries.length, bytes, commit);
}

/** Whether a peer needs the snapshot in place of the entry at `index`: see `RaftOptions.getRetiredIndex`. */
function isRetired({ log, settings }: RaftState, index: Index): boolean {
  const retiredIndex = settings.getRetiredIndex();
  return index <= retiredIndex && retiredIndex <= (log.snapshot?.index ?? 0);
}

function getBatch({ log, settings }: RaftState, from: Index, batches: Map<Index, Batch>): Batch {
  const known = batches.get(from);
  if (known) return known;
  const entries = log.entries(from, log.lastIndex + 1, settings.maxMessageBytes);
  const batch = { entries, bytes: countEntryBytes(entries) };
  batches.set(from, batch);
  return batch;
}

export function handleAppendResponse(state: RaftState, response: AppendResponse): void {
  const { log } = state;
  const progress = state.tracker.progress.get(response.from);
  if (!progress) return;
  progress.recentlyActive = true;
  if (response.rejected) {
    // The peer's hint has skipped its entries with too high a term. Skip the leader's such entries too (§5.3).
    const hint = { index: response.hintIndex, term: response.hintTerm };
    const next = hint.term > 0 ? log.findConflictByTerm(hint).index : hint.index;
    progress.reject(response.rejectedIndex, next);
    return;
  }
  assertNotBeyondLog(state, response);
  if (!progress.acknowledge(response.matchIndex, log.firstIndex)) return;
  if (response.matchIndex > log.committed) maybeCommit(state);
  maybeFinishTransfer(state, response.from, progress);
}

/** Counts the leader's own entries towards the majority once they are durable (thesis §10.2.1). */
export function acknowledgeSelf(state: RaftState): void {
  const { id, log, tracker } = state;
  if (tracker.progress.get(id)?.acknowledge(log.durableIndex, log.firstIndex)) maybeCommit(state);
}

/**
 * Commits entries that a majority has. Only entries of the leader's own term are counted; earlier ones are
 * committed with them (§5.4.2), because an older entry on a majority can still be replaced (figure 8).
 */
export function maybeCommit(state: RaftState): void {
  const { log, termStartIndex, tracker, uncommitted } = state;
  const committed = tracker.committed;
  if (committed < termStartIndex || committed <= log.committed) return;
  log.commitTo(committed);
  uncommitted.freeUpTo(committed);
}
