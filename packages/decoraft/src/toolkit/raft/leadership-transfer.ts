import { campaignByTransfer } from './election.js';
import { NO_NODE, type NodeId } from './entry.js';
import type { TimeoutNow, TransferRequest } from './message.js';
import type { Progress } from './progress.js';
import { createEnvelope, NO_PREFERENCE, type RaftState } from './state.js';
import type { TransferResult } from './status.js';

/** Transfers leadership to another voter (thesis §3.10). A follower forwards the request to its leader. */
export function transferLeadership(state: RaftState, transferee: NodeId): TransferResult {
  if (state.role === 'leader') return beginTransfer(state, transferee);
  const { leader } = state;
  if (leader === NO_NODE) return { ok: false, reason: 'NotLeader' };
  if (leader !== transferee) {
    state.messages.push({ kind: 'transfer-request', ...createEnvelope(state, leader), transferee });
  }
  return { ok: true };
}

export function handleTransferRequest(state: RaftState, { from, transferee }: TransferRequest): void {
  if (state.role !== 'leader') return;
  const result = beginTransfer(state, transferee);
  if (!result.ok)
    state.logger.log('warn', `rejected a leadership transfer: ${result.reason}`, { from, transferee });
}

/** Starts a transfer. Cancels a transfer to another server; repeating the current one changes nothing. */
function beginTransfer(state: RaftState, transferee: NodeId): TransferResult {
  const { id, leadTransferee, log, tracker } = state;
  const progress = tracker.progress.get(transferee);
  if (!progress || !tracker.isVoter(transferee)) return { ok: false, reason: 'NotVoter' };
  if (transferee === leadTransferee) return { ok: true };
  abortTransfer(state);
  if (transferee === id) return { ok: true };
  state.leadTransferee = transferee;
  // The target has one election timeout from now: proposals are rejected meanwhile.
  state.electionElapsed = 0;
  state.logger.log('info', 'transferring leadership', { transferee });
  if (progress.match === log.lastIndex) sendTimeoutNow(state, transferee);
  else progress.probeNow();
  return { ok: true };
}

/** Tells the transfer target to start its election once its log is complete. */
export function maybeFinishTransfer(state: RaftState, from: NodeId, { match }: Progress): void {
  if (from === state.leadTransferee && match === state.log.lastIndex) sendTimeoutNow(state, from);
}

/**
 * Voids all leases of this term: the target may be elected at any time, even if the transfer is cancelled
 * before the message arrives (etcd #20418; checklist C37, C38).
 */
function sendTimeoutNow(state: RaftState, to: NodeId): void {
  state.leaseRevoked = true;
  state.messages.push({ kind: 'timeout-now', ...createEnvelope(state, to) });
}

/** Transfers leadership to a voter with a higher priority that rejected this leader in the election. */
export function handOverToPreferred(state: RaftState): void {
  const { id } = state.preferredLeader;
  if (id === NO_NODE || state.leadTransferee !== NO_NODE) return;
  // Try once per election: a voter that cannot take over must not block proposals repeatedly.
  state.preferredLeader = NO_PREFERENCE;
  beginTransfer(state, id);
}

/** Ends a transfer in progress, if any. The leader accepts proposals again. */
export function abortTransfer(state: RaftState): void {
  if (state.leadTransferee === NO_NODE) return;
  state.logger.log('info', 'leadership transfer ended without a new leader', {
    transferee: state.leadTransferee,
  });
  state.leadTransferee = NO_NODE;
}

export function handleTimeoutNow(state: RaftState, { from }: TimeoutNow): void {
  if (state.role !== 'follower') return;
  state.logger.log('info', 'starting an election at the request of the leader', { from });
  state.mustCampaign = true;
  campaignByTransfer(state);
}

/**
 * Lets a follower vote immediately if its driver knows that the leader has failed, instead of protecting that
 * leader for an election timeout. Ignored with lease reads, which depend on that protection.
 */
export function forgetLeader(state: RaftState): void {
  if (state.role !== 'follower' || state.settings.readOnlyOption === 'lease') return;
  state.leader = NO_NODE;
}
