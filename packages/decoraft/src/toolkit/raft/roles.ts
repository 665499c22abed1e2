import { toIndex, NO_NODE, type NodeId, type Term, toTerm } from './entry.js';
import { drawElectionTimeout, NO_PREFERENCE, type RaftState } from './state.js';

const NO_DATA = new Uint8Array(0);

/** Follows `leader`, or waits for a leader if it is `NO_NODE`. */
export function becomeFollower(state: RaftState, inTerm: Term, leader: NodeId): void {
  const wasLeader = state.role === 'leader';
  reset(state, inTerm);
  state.role = 'follower';
  state.leader = leader;
  if (wasLeader) state.logger.log('info', 'stepped down', { term: inTerm, leader });
}

/** Keeps term and vote, so that a server that cannot win does not disrupt the group (thesis §9.6). */
export function becomePreCandidate(state: RaftState): void {
  reset(state, state.term);
  state.role = 'pre-candidate';
}

/** Starts a new term and votes for itself (§5.2). */
export function becomeCandidate(state: RaftState): void {
  state.candidacies++;
  reset(state, toTerm(state.term + 1));
  state.role = 'candidate';
  state.preferredLeader = NO_PREFERENCE;
  state.vote = state.id;
  state.ownVote = state.term;
}

export function becomeLeader(state: RaftState): void {
  const { id, log, settings, tracker } = state;
  reset(state, state.term);
  state.role = 'leader';
  state.leader = id;
  state.candidacies = 0;
  state.termStartIndex = toIndex(log.lastIndex + 1);
  state.pendingConfigurationIndex = state.termStartIndex;
  tracker.resetProgress(id, state.termStartIndex, settings.inflightLimits);
  tracker.progress.get(id)?.acknowledge(log.durableIndex, log.firstIndex);
  // Committing an entry of its own term tells a leader what its predecessors committed (§5.4.2, §8).
  log.append({ term: state.term, index: state.termStartIndex, kind: 'normal', data: NO_DATA });
  state.logger.log('info', 'became leader', { term: state.term, lastIndex: log.lastIndex });
}

/** Resets all role-specific state. Drops pending reads; callers retry within their deadline. */
function reset(state: RaftState, inTerm: Term): void {
  if (state.term !== inTerm) {
    state.term = inTerm;
    // Only a new term resets the vote: two votes in one term could elect two leaders.
    state.vote = NO_NODE;
  }
  state.leader = NO_NODE;
  state.electionElapsed = 0;
  drawElectionTimeout(state);
  state.missingIndex = toIndex(0);
  state.heartbeatElapsed = 0;
  state.heartbeatIsDue = false;
  state.pendingConfigurationIndex = toIndex(0);
  state.leadTransferee = NO_NODE;
  state.mustCampaign = false;
  state.leaseRevoked = false;
  state.leaderTicks = 0;
  state.leaseRounds = [];
  state.uncommitted.clear();
  state.waitingReads = [];
  state.readRounds = [];
  state.tracker.resetVotes();
  state.tracker.progress.clear();
}

/**
 * Handles a pause of the process that its ticks do not reflect. A leader steps down, because another one may
 * have been elected and its lease may have expired. Other servers restart the election timeout, because
 * heartbeats that arrived during the pause are still unprocessed (checklist C10, C37).
 *
 * The only voter keeps leading, because no other server can win an election without its vote.
 */
export function handlePause(state: RaftState): void {
  const isOnlyVoter = state.tracker.voters.size === 1 && state.tracker.isVoter(state.id);
  if (state.role === 'leader' && !isOnlyVoter) becomeFollower(state, state.term, NO_NODE);
  state.electionElapsed = 0;
  drawElectionTimeout(state);
}
