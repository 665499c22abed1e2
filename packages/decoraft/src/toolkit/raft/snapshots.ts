import type { NodeId } from './entry.js';
import type { SnapshotMetadata } from './log-store.js';
import type { Progress } from './progress.js';
import { createEnvelope, type RaftState } from './state.js';
import { getMembers } from './tracker.js';

/**
 * Sends the newest snapshot to a peer that needs compacted entries (§7). Nothing else is sent until a
 * response shows that the peer has caught up with the log, or the driver reports the outcome.
 */
export function sendSnapshot(state: RaftState, to: NodeId, progress: Progress): void {
  const { snapshot } = state.log;
  const obstacle = findSnapshotObstacle(snapshot, to, progress);
  if (!snapshot || obstacle !== undefined) {
    // Retried after the next heartbeat response.
    progress.pause();
    if (obstacle !== undefined) state.logger.log('debug', `cannot send a snapshot: ${obstacle}`, { to });
    return;
  }
  const { index, term } = snapshot;
  progress.becomeSnapshot(index);
  state.messages.push({ kind: 'install-snapshot-request', ...createEnvelope(state, to), snapshot });
  state.logger.log('info', 'sending a snapshot', { to, index, term, match: progress.match });
}

function findSnapshotObstacle(
  snapshot: SnapshotMetadata | undefined,
  to: NodeId,
  { recentlyActive }: Progress,
): string | undefined {
  if (!recentlyActive) return 'the peer has not responded recently';
  if (!snapshot) return 'none exists although the log was compacted';
  // The peer would ignore it every time. The driver takes a new snapshot after each membership change.
  if (!getMembers(snapshot.configuration).has(to))
    return "the newest snapshot's configuration does not include the peer yet";
  return undefined;
}

/** Handles the outcome of a snapshot transfer. Either way, sends nothing until the peer responds. */
export function reportSnapshot(state: RaftState, peer: NodeId, outcome: 'finished' | 'failed'): void {
  const progress = state.tracker.progress.get(peer);
  if (progress?.state !== 'snapshot') return;
  if (outcome === 'failed') progress.abandonSnapshot();
  progress.becomeProbe();
  progress.pause();
}

/** Pipelined requests to the peer are lost, so its log must be probed again. */
export function reportUnreachable(state: RaftState, peer: NodeId): void {
  const progress = state.tracker.progress.get(peer);
  if (progress?.state === 'replicate') progress.becomeProbe();
}
