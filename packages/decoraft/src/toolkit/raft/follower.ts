import { switchToConfiguration } from './configuration.js';
import { assertLeaderHasCommitted } from './divergence.js';
import { type Index, type NodeId, toIndex } from './entry.js';
import type { SnapshotMetadata } from './log-store.js';
import type { AppendRequest, InstallSnapshotRequest } from './message.js';
import { createEnvelope, type RaftState } from './state.js';
import { getMembers } from './tracker.js';

/** Handles AppendEntries (figure 2). The response is sent once the entries are durable. */
export function handleAppendRequest(state: RaftState, request: AppendRequest): void {
  const { log, responses } = state;
  const { entries, previousIndex, previousTerm } = request;
  if (!isConsecutive(request)) {
    state.logger.log('error', 'ignored an append request with a gap between its entries', {
      from: request.from,
      previousIndex,
    });
    return;
  }
  const previous = { index: previousIndex, term: previousTerm };
  assertLeaderHasCommitted(state, request, previous);
  // A delayed request that starts below our commit index. Only check it, and acknowledge the commit index.
  if (previousIndex < log.committed) {
    for (const entry of entries) {
      if (entry.index <= log.committed) assertLeaderHasCommitted(state, request, entry);
    }
    acknowledge(state, request.from, log.committed);
    return;
  }
  if (!log.matches(previous)) {
    const { index: hintIndex, term: hintTerm } = log.findConflictByTerm(previous);
    const rejection = { rejected: true, rejectedIndex: previousIndex, hintIndex, hintTerm } as const;
    responses.push({ kind: 'append-response', ...createEnvelope(state, request.from), ...rejection });
    return;
  }
  log.merge(entries);
  // Entries after `matchIndex` may differ from the leader's, so its commit index does not apply to them.
  const matchIndex = toIndex(previousIndex + entries.length);
  log.commitTo(toIndex(Math.min(request.commit, matchIndex)));
  acknowledge(state, request.from, matchIndex);
}

function acknowledge({ id: from, responses, term }: RaftState, to: NodeId, matchIndex: Index): void {
  responses.push({ kind: 'append-response', from, to, term, rejected: false, matchIndex });
}

function isConsecutive({ entries, previousIndex }: AppendRequest): boolean {
  return entries.every((entry, at) => entry.index === previousIndex + 1 + at);
}

/** Handles InstallSnapshot (§7). The response is sent once the snapshot is durable. */
export function handleInstallSnapshotRequest(state: RaftState, request: InstallSnapshotRequest): void {
  const { from, snapshot } = request;
  assertLeaderHasCommitted(state, request, snapshot);
  install(state, snapshot);
  acknowledge(state, from, state.log.committed);
}

function install(state: RaftState, snapshot: SnapshotMetadata): void {
  const { unappliedChanges, id, log, logger } = state;
  const { configuration, index, term } = snapshot;
  if (index <= log.committed) return;
  if (!getMembers(configuration).has(id)) {
    logger.log('warn', 'ignored a snapshot: its configuration does not include this server', { index, term });
    return;
  }
  if (log.matches(snapshot)) {
    // The log has every entry that the snapshot covers. They are committed and applied individually.
    log.commitTo(index);
    return;
  }
  log.restore(snapshot);
  // Drop the unapplied configuration changes: they precede the snapshot, which already includes them.
  unappliedChanges.length = 0;
  switchToConfiguration(state, configuration);
  logger.log('info', 'replacing the log with a snapshot', { index, term });
}
