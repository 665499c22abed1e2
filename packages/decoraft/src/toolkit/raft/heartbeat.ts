import { maybeLeaveJoint } from './configuration.js';
import { hasAcknowledged } from './divergence.js';
import { toIndex, NO_NODE, toTerm } from './entry.js';
import { abortTransfer, handOverToPreferred } from './leadership-transfer.js';
import { startLeaseRound, tickVoteSuppression } from './lease.js';
import type { Heartbeat, HeartbeatResponse } from './message.js';
import { becomeFollower } from './roles.js';
import type { RaftState } from './state.js';

/** Handles one tick of a leader: checks the quorum, then schedules heartbeats. */
export function tickHeartbeat(state: RaftState, at?: number): void {
  const { checkQuorum, electionTicks, heartbeatTicks } = state.settings;
  state.leaderTicks++;
  tickVoteSuppression(state);
  state.electionElapsed++;
  if (state.electionElapsed >= electionTicks) {
    state.electionElapsed = 0;
    if (checkQuorum) stepDownWithoutQuorum(state);
    // The transfer target did not win an election within the election timeout (thesis §3.10).
    abortTransfer(state);
  }
  if (state.role !== 'leader') return;
  handOverToPreferred(state);
  maybeLeaveJoint(state);
  state.heartbeatElapsed++;
  if (at === undefined ? state.heartbeatElapsed < heartbeatTicks : at % heartbeatTicks !== 0) return;
  state.heartbeatElapsed = 0;
  state.heartbeatIsDue = true;
}

/**
 * Steps down if no majority responded within an election timeout: another leader may have been elected
 * (thesis §6.2).
 */
function stepDownWithoutQuorum(state: RaftState): void {
  if (state.tracker.takeQuorumActive(state.id)) return;
  state.logger.log('warn', 'stepping down: no response from a majority within an election timeout', {
    term: state.term,
  });
  becomeFollower(state, state.term, NO_NODE);
}

/**
 * Runs when a ready is taken, so that a tick and the reads of the same turn share one round. A round only for reads
 * omits the learners, whose responses confirm nothing.
 */
export function sendHeartbeats(state: RaftState): void {
  const includesLearners = state.heartbeatIsDue;
  state.heartbeatIsDue = false;
  startLeaseRound(state);
  const readSequence = state.leaseRounds.at(-1)?.sequence ?? state.readRounds.at(-1)?.sequence ?? 0;
  for (const [to, { match }] of state.tracker.progress) {
    if (to === state.id || !(includesLearners || state.tracker.isVoter(to))) continue;
    // Entries above `match` may differ from the committed ones.
    const commit = toIndex(Math.min(match, state.log.committed));
    const commitTerm = state.log.term(commit) ?? toTerm(0);
    state.messages.push({
      kind: 'heartbeat',
      from: state.id,
      to,
      term: state.term,
      commit,
      commitTerm,
      readSequence,
    });
  }
}

export function handleHeartbeat(state: RaftState, heartbeat: Heartbeat): void {
  if (!hasAcknowledged(state, heartbeat)) return;
  const { commit, from, readSequence } = heartbeat;
  state.log.commitTo(commit);
  state.messages.push({
    kind: 'heartbeat-response',
    from: state.id,
    to: from,
    term: state.term,
    readSequence,
  });
}

/**
 * Resumes sending to a peer that responds but lacks entries: an earlier request may be lost (etcd #13951).
 */
export function handleHeartbeatResponse(state: RaftState, { from, readSequence }: HeartbeatResponse): void {
  const progress = state.tracker.progress.get(from);
  if (!progress) return;
  progress.recentlyActive = true;
  progress.readSequence = Math.max(progress.readSequence, readSequence);
  progress.resume();
  if (progress.match < state.log.lastIndex || progress.state === 'probe') progress.probeIsDue = true;
}
