import { NO_NODE, type NodeId, toTerm } from './entry.js';
import { tickVoteSuppression } from './lease.js';
import type { PreVoteRequest, PreVoteResponse, VoteRequest, VoteResponse } from './message.js';
import { becomeCandidate, becomeFollower, becomeLeader, becomePreCandidate } from './roles.js';
import { createEnvelope, otherVoters, type RaftState } from './state.js';
import { applyCommitHint, commitHint, isInLease } from './terms.js';

const MAX_UNAPPLIED_ENTRIES = 64;
/** The election timeouts by which a campaign is deferred. The others can repeat a split vote in that time. */
const DEFERRED_TIMEOUTS = 4;

/**
 * Whether this server has much left to apply. As the leader it could not answer any command until it has finished,
 * so it lets the others campaign first. The count covers a restart, after which the driver may lack a leader's state to compare with.
 */
export function isCatchingUp({ hasBacklog, log }: RaftState): boolean {
  return hasBacklog || log.committed - log.applied > MAX_UNAPPLIED_ENTRIES;
}

/** A server that is catching up must neither refuse its vote to one that is ready, nor claim the lead from it. */
function getPriority({ hasBacklog, settings }: RaftState): number {
  return hasBacklog ? 0 : settings.priority;
}

/**
 * Handles one tick of a server that is not the leader. Starts an election when the election timeout expires
 * (§5.2).
 */
export function tickElection(state: RaftState): void {
  state.electionElapsed++;
  tickVoteSuppression(state);
  // A learner never campaigns, so nothing else ends its trust in a failed leader. Any lease has ended by now.
  if (state.electionElapsed >= state.electionTimeout && !state.tracker.isVoter(state.id))
    state.leader = NO_NODE;
  if (state.defersCampaigns && state.role === 'follower' && state.electionElapsed >= state.electionTimeout) {
    state.leader = NO_NODE;
    if (state.electionElapsed < state.electionTimeout + DEFERRED_TIMEOUTS * state.settings.electionTicks)
      return;
  }
  // Timeouts differ by less than `electionTicks`, so this delay outlasts those of the others.
  const delay = isCatchingUp(state) ? state.settings.electionTicks : 0;
  // A server that may not campaign keeps counting: a reset would make it protect a failed leader forever.
  if (state.electionElapsed < state.electionTimeout + delay || !isPromotable(state)) return;
  state.electionElapsed = 0;
  campaign(state);
}

/** Starts an election on the driver's request. With lease reads, ignored while a leader may hold a lease. */
export function campaignOnRequest(state: RaftState): void {
  if (state.settings.readOnlyOption !== 'lease' || !isInLease(state)) campaign(state);
}

/**
 * Starts an election, or a pre-vote if enabled. Does nothing on a leader or on a server that may not
 * campaign.
 */
function campaign(state: RaftState): void {
  if (state.role === 'leader' || !isPromotable(state)) return;
  if (state.settings.preVote) campaignForPreVotes(state);
  else campaignForVotes(state, false);
}

/**
 * Starts an election on the leader's request. Needs no pre-vote, and voters ignore that leader's lease
 * (thesis §3.10).
 */
export function campaignByTransfer(state: RaftState): void {
  if (isPromotable(state)) campaignForVotes(state, true);
}

/**
 * Whether this server may campaign: it must be a voter and must have applied every configuration change that
 * it knows to be committed. With an outdated configuration, it could win while the other servers elect
 * another leader under the new one (etcd: hup).
 */
function isPromotable({ unappliedChanges, id, log, tracker }: RaftState): boolean {
  if (!tracker.isVoter(id) || log.isRestoring) return false;
  return unappliedChanges.length === 0 && !log.hasCommittedChange;
}

function campaignForPreVotes(state: RaftState): void {
  becomePreCandidate(state);
  const { index: lastIndex, term: lastTerm } = state.log.last;
  for (const to of otherVoters(state)) {
    const envelope = { from: state.id, to, term: toTerm(state.term + 1) };
    state.messages.push({
      kind: 'pre-vote-request',
      ...envelope,
      lastIndex,
      lastTerm,
      priority: getPriority(state),
    });
  }
  // A pre-vote is not a promise, so it counts before anything is durable.
  countPreVote(state, state.id, true);
}

/**
 * Sends vote requests only once term, own vote and log are durable, like votes. After a crash that lost them,
 * the server could otherwise campaign in the same term with a shorter log, and count votes that its longer
 * log had earned.
 */
function campaignForVotes(state: RaftState, transfer: boolean): void {
  becomeCandidate(state);
  const { index: lastIndex, term: lastTerm } = state.log.last;
  for (const to of otherVoters(state)) {
    const envelope = { ...createEnvelope(state, to), priority: getPriority(state) };
    state.responses.push({ kind: 'vote-request', ...envelope, lastIndex, lastTerm, transfer });
  }
}

export function handleVoteRequest(state: RaftState, request: VoteRequest): void {
  const isSuppressed = state.voteSuppressionTicks > 0 && !request.transfer && state.vote === NO_NODE;
  const granted =
    !isSuppressed && isVoteFree(state, request.from) && isEligible(state, request, request.transfer);
  if (granted) {
    state.vote = request.from;
    // Granting a vote restarts the election timeout (§5.2).
    state.electionElapsed = 0;
  }
  const envelope = { ...createEnvelope(state, request.from), ...commitHint(state) };
  const priority = !granted && shouldLeadInstead(state, request) ? state.settings.priority : 0;
  state.responses.push({ kind: 'vote-response', ...envelope, granted, priority });
}

export function handlePreVoteRequest(state: RaftState, request: PreVoteRequest): void {
  const isFree = request.term > state.term || isVoteFree(state, request.from);
  const granted = isFree && isEligible(state, request, false);
  // A grant carries the requested term, which may be later than ours. A rejection carries our own term.
  const envelope = { ...createEnvelope(state, request.from), ...commitHint(state) };
  const inTerm = granted ? request.term : state.term;
  state.responses.push({ kind: 'pre-vote-response', ...envelope, term: inTerm, granted });
}

/**
 * Applies the commit index of a rejection. If it reveals a committed configuration change, the votes so far
 * belong to an outdated configuration and the election ends.
 */
function handleCommitHint(state: RaftState, response: VoteResponse | PreVoteResponse): void {
  applyCommitHint(state, response);
  const isCampaigning = state.role === 'candidate' || state.role === 'pre-candidate';
  if (isCampaigning && !isPromotable(state)) becomeFollower(state, state.term, NO_NODE);
}

export function handleVoteResponse(state: RaftState, response: VoteResponse): void {
  const { from, granted, priority } = response;
  handleCommitHint(state, response);
  if (priority > state.preferredLeader.priority) state.preferredLeader = { id: from, priority };
  if (state.role === 'candidate') countVote(state, from, granted);
}

export function handlePreVoteResponse(state: RaftState, response: PreVoteResponse): void {
  handleCommitHint(state, response);
  if (state.role !== 'pre-candidate') return;
  // Ignore grants of an earlier pre-vote.
  if (response.granted && response.term !== state.term + 1) return;
  countPreVote(state, response.from, response.granted);
}

/** Counts a vote and ends the election once it is decided. */
export function countVote(state: RaftState, from: NodeId, granted: boolean): void {
  const { tracker } = state;
  tracker.recordVote(from, granted);
  const result = tracker.voteResult;
  if (result === 'won') becomeLeader(state);
  if (result === 'lost') becomeFollower(state, state.term, NO_NODE);
}

function countPreVote(state: RaftState, from: NodeId, granted: boolean): void {
  const { tracker } = state;
  tracker.recordVote(from, granted);
  const result = tracker.voteResult;
  if (result === 'won') campaignForVotes(state, false);
  if (result === 'lost') becomeFollower(state, state.term, NO_NODE);
}

/**
 * Grants one vote per term, repeats it for the same candidate, and grants none if a leader is known (§5.2).
 */
function isVoteFree({ leader, vote }: RaftState, candidate: NodeId): boolean {
  return vote === candidate || (vote === NO_NODE && leader === NO_NODE);
}

/**
 * Whether this voter should lead instead: it has a higher priority than the candidate and a log that is at
 * least as up-to-date. Never during a leadership transfer.
 */
function shouldLeadInstead(state: RaftState, candidate: VoteRequest): boolean {
  const { id, log, tracker } = state;
  if (candidate.transfer || getPriority(state) <= candidate.priority || !tracker.isVoter(id)) return false;
  const { index: lastIndex, term: lastTerm } = log.last;
  const { lastIndex: otherIndex, lastTerm: otherTerm } = candidate;
  return lastTerm > otherTerm || (lastTerm === otherTerm && lastIndex >= otherIndex);
}

/**
 * Whether a candidate is acceptable. Rejects candidates whose log is less up-to-date than ours (§5.4.1), and,
 * except in a leadership transfer, candidates with an equal log and a lower priority.
 *
 * Some server can always win: among the reachable majority, take the servers with the newest log, and of
 * these the one with the highest priority. Its log is strictly newer than all older logs, and no server with
 * an equal log has a higher priority.
 */
function isEligible(state: RaftState, candidate: VoteRequest | PreVoteRequest, isTransfer: boolean): boolean {
  const { log } = state;
  const last = { index: candidate.lastIndex, term: candidate.lastTerm };
  if (!log.isUpToDate(last)) return false;
  const isEqual = log.last.index === last.index && log.last.term === last.term;
  return isTransfer || !isEqual || getPriority(state) <= candidate.priority;
}
