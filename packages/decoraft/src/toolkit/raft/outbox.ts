import { assertInvariant } from '../base/index.js';
import { trackConfigurationChanges } from './configuration.js';
import { countVote } from './election.js';
import { type Entry, type HardState, toTerm } from './entry.js';
import { sendHeartbeats } from './heartbeat.js';
import { canServeReads, serveReads } from './reads.js';
import type { Ready } from './ready.js';
import { acknowledgeSelf, hasAppends, sendAppends } from './replication.js';
import type { RaftState } from './state.js';

export function hasReady(state: RaftState): boolean {
  return (
    state.messages.length > 0 ||
    state.responses.length > 0 ||
    state.readStates.length > 0 ||
    state.heartbeatIsDue ||
    state.ownVote !== 0 ||
    state.log.hasUnwritten ||
    state.log.hasCommitted ||
    softStateChanged(state) ||
    termOrVoteChanged(state) ||
    (state.role === 'leader' && (canServeReads(state) || hasAppends(state)))
  );
}

/**
 * Takes all pending output. A leader creates its append requests only now, so that the work of one turn
 * shares them.
 */
export function takeReady(state: RaftState): Ready {
  if (state.role === 'leader') sendAppends(state);
  const hasBegunRound = serveReads(state);
  if (hasBegunRound || state.heartbeatIsDue) sendHeartbeats(state);
  const { messages, readStates, responses } = state;
  const softState = softStateChanged(state) ? { role: state.role, leader: state.leader } : undefined;
  const committedEntries = state.log.takeCommitted();
  const hardState = takeHardState(state, committedEntries);
  trackConfigurationChanges(state, committedEntries);
  const { entries, snapshot } = state.log.beginWrite();
  const ready: Ready = {
    entries,
    messages,
    responses,
    committedEntries,
    readStates,
    softState,
    hardState,
    snapshot,
  };
  state.outstanding.push({ ready, ownVote: state.ownVote });
  if (softState) state.reportedSoftState = softState;
  state.messages = [];
  state.responses = [];
  state.readStates = [];
  state.ownVote = toTerm(0);
  return ready;
}

/**
 * Marks the oldest outstanding ready as durable. Its entries now count towards this server's own
 * acknowledgement, unless they were replaced, and its vote counts if the term is still the same.
 */
export function advance(state: RaftState, ready: Ready): void {
  const oldest = state.outstanding.shift();
  assertInvariant(oldest?.ready === ready, 'advance must be called with the oldest outstanding ready');
  state.log.endWrite();
  if (state.role === 'leader') acknowledgeSelf(state);
  if (state.role === 'candidate' && oldest.ownVote === state.term) countVote(state, state.id, true);
}

/**
 * Writes a new commit index together with entries, and when a membership change commits; otherwise it is not
 * worth a write of its own.
 *
 * - With a membership change: a member that restarts with an older commit index uses the previous
 *   configuration, and may need the vote of a server that was removed and never returns.
 * - With entries, in the same write: a leader proposes a membership change only after it applied the previous
 *   one. A log that has the later change then also has the commit index of the earlier one, so a restarted
 *   member lags by at most one configuration. Majorities of configurations two apart need not overlap.
 */
function takeHardState(state: RaftState, committedEntries: readonly Entry[]): HardState | undefined {
  const commit = state.log.committed;
  const isWorthWriting =
    state.log.hasUnwritten || committedEntries.some(({ kind }) => kind === 'configuration');
  if (!termOrVoteChanged(state) && !(commit !== state.reportedHardState.commit && isWorthWriting))
    return undefined;
  state.reportedHardState = { term: state.term, vote: state.vote, commit };
  return state.reportedHardState;
}

function termOrVoteChanged({ term: current, reportedHardState, vote }: RaftState): boolean {
  return current !== reportedHardState.term || vote !== reportedHardState.vote;
}

function softStateChanged({ leader, role, reportedSoftState }: RaftState): boolean {
  return role !== reportedSoftState.role || leader !== reportedSoftState.leader;
}
