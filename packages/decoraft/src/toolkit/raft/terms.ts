import { type Index, toIndex, NO_NODE, type NodeId, type Term, toTerm } from './entry.js';
import type { Message, PreVoteResponse, VoteResponse } from './message.js';
import { becomeFollower } from './roles.js';
import { createEnvelope, type RaftState } from './state.js';

/** Tells a candidate what this server knows to be committed. */
export function commitHint({ log }: RaftState): { readonly commit: Index; readonly commitTerm: Term } {
  const commit = log.committed;
  return { commit, commitTerm: log.term(commit) ?? toTerm(0) };
}

/**
 * Commits up to the entry that a rejecting voter knows to be committed, if this log has it.
 *
 * Without this hint, removing a server could leave the group without a leader. The removed server never
 * campaigns, because it knows of its removal. The others may not know yet that the removal is committed: they
 * still need its vote, and it rejects them because its log is longer (TiKV's raft-rs: commit by vote;
 * scripts/a_candidate_learns_of_a_change_from_a_rejection.txt).
 */
export function applyCommitHint(state: RaftState, response: VoteResponse | PreVoteResponse): void {
  const { log, role } = state;
  const { commit, commitTerm, granted } = response;
  if (granted || role === 'leader' || commit <= log.committed) return;
  if (log.matches({ index: commit, term: commitTerm })) log.commitTo(commit);
}

/**
 * Compares the message's term with this server's (§5.1). Enters a later term; responds to an earlier one so
 * that the sender learns the current term.
 *
 * @returns Whether to handle the message.
 */
export function observeTerm(state: RaftState, message: Message): boolean {
  if (message.term > state.term) return handleLaterTerm(state, message);
  if (message.term < state.term) {
    respondToEarlierTerm(state, message);
    return false;
  }
  return true;
}

function handleLaterTerm(state: RaftState, message: Message): boolean {
  switch (message.kind) {
    case 'vote-request':
      if (isInLease(state) && !message.transfer) return false;
      becomeFollower(state, message.term, NO_NODE);
      return true;
    case 'pre-vote-request':
      // It carries a term that no server has entered yet, and must not make the receiver enter it (thesis
      // §9.6).
      return !isInLease(state);
    case 'pre-vote-response':
      // A granted pre-vote carries the proposed term; a rejection carries the voter's own term.
      if (!message.granted) becomeFollower(state, message.term, NO_NODE);
      return true;
    case 'append-request':
    case 'heartbeat':
    case 'install-snapshot-request':
      becomeFollower(state, message.term, message.from);
      return true;
    default:
      becomeFollower(state, message.term, NO_NODE);
      return true;
  }
}

/**
 * Whether a leader contacted this server within the minimum election timeout. It then ignores candidates:
 * they were partitioned or removed from the cluster (thesis §4.2.3, §6.2). With lease reads, also true right
 * after a start, because a leader may have contacted the previous run.
 */
export function isInLease({ electionElapsed, leader, settings, voteSuppressionTicks }: RaftState): boolean {
  if (!settings.checkQuorum) return false;
  return voteSuppressionTicks > 0 || (leader !== NO_NODE && electionElapsed < settings.electionTicks);
}

function respondToEarlierTerm(state: RaftState, message: Message): void {
  const envelope = createEnvelope(state, message.from);
  switch (message.kind) {
    case 'append-request':
      // Without check-quorum and pre-vote, the response to the next heartbeat is enough, as in etcd.
      if (!state.settings.checkQuorum && !state.settings.preVote) return;
      sendCurrentTerm(state, message.from);
      return;
    case 'heartbeat':
    case 'install-snapshot-request':
      // A server that returns with a later term ignores this leader and cannot win a pre-vote. Unless the
      // leader learns the later term here, that server could neither follow nor lead (etcd's "free stuck
      // candidate").
      sendCurrentTerm(state, message.from);
      return;
    case 'pre-vote-request':
      // Otherwise two servers, one with the later term and one with the longer log, could block each other
      // forever (etcd #8501).
      state.responses.push({ kind: 'pre-vote-response', ...envelope, ...commitHint(state), granted: false });
      return;
    case 'vote-request':
      state.responses.push({
        kind: 'vote-response',
        ...envelope,
        ...commitHint(state),
        granted: false,
        priority: 0,
      });
      return;
    default:
      return;
  }
}

function sendCurrentTerm(state: RaftState, to: NodeId): void {
  const envelope = createEnvelope(state, to);
  state.responses.push({ kind: 'append-response', ...envelope, rejected: false, matchIndex: toIndex(0) });
}
