import { campaignOnRequest, handlePreVoteRequest, isCatchingUp } from './election.js';
import { NO_NODE, type NodeId } from './entry.js';
import type { PreVoteRequest } from './message.js';
import { becomeFollower } from './roles.js';
import type { RaftState } from './state.js';

/**
 * # Fast fail-over
 *
 * A silent leader may only be slow, so its followers wait for an election timeout. If its process has ended,
 * their drivers have evidence much earlier: the connection closes, and the port refuses a new one. A follower
 * with this evidence forgets its leader, like etcd's `ForgetLeader`. The remaining voters then take turns to
 * start a pre-vote, in the order of their IDs, so that they do not split the vote.
 *
 * The evidence may be wrong: a firewall refuses connections too. Hence:
 *
 * - Only a pre-vote starts. Voters that still follow the leader ignore it, so no minority can unseat it.
 * - With lease reads, the evidence is ignored. The leader may be alive and serve reads until its lease ends.
 */

/** Servers do not tick together, so two turns are at least one tick apart. */
const TURN_TICKS = 2;

/** Handles evidence that the process of `peer` has ended. */
export function reportStopped(state: RaftState, peer: NodeId): void {
  const { preVote, readOnlyOption } = state.settings;
  if (state.role !== 'follower' || state.leader !== peer || !preVote) return;
  if (readOnlyOption === 'lease') return;
  state.leader = NO_NODE;
  const order = [...state.tracker.voters].filter((id) => id !== peer).toSorted();
  state.failover = { term: state.term, order, ticks: 0 };
  // A voter that had the evidence a moment earlier was ignored, and would have to wait for its next turn.
  const early = state.lastPreVoteRequest;
  if (early && early.term > state.term) handlePreVoteRequest(state, early);
  maybeTakeTurn(state);
}

/** Counts the turns. They end with a leader, a new term, or after an election timeout. */
export function tickFailover(state: RaftState): void {
  const { failover, leader, settings, term } = state;
  if (!failover) return;
  failover.ticks++;
  if (leader !== NO_NODE || term !== failover.term || failover.ticks >= settings.electionTicks)
    state.failover = undefined;
  else maybeTakeTurn(state);
}

/**
 * Must see every pre-vote request, even one that is ignored. If the requests of two servers cross, both could
 * win and then split the vote, so the later one in the order withdraws.
 */
export function observePreVoteRequest(state: RaftState, request: PreVoteRequest): void {
  const { failover, id, log, role, term } = state;
  state.lastPreVoteRequest = request;
  if (failover?.term !== term || role !== 'pre-candidate' || request.term <= term) return;
  const isEarlier = failover.order.indexOf(request.from) < failover.order.indexOf(id);
  if (isEarlier && log.isUpToDate({ index: request.lastIndex, term: request.lastTerm }))
    becomeFollower(state, term, NO_NODE);
}

function maybeTakeTurn(state: RaftState): void {
  if (state.defersCampaigns) return;
  const { failover, id } = state;
  const { order, ticks } = failover!;
  const turn = ticks / TURN_TICKS;
  if (!Number.isInteger(turn) || order[turn % order.length] !== id) return;
  if (turn >= order.length || !isCatchingUp(state)) campaignOnRequest(state);
}
