import { NO_NODE } from './entry.js';
import type { RaftState } from './state.js';

/**
 * # Lease reads (thesis §6.4.1)
 *
 * A server that receives a message from its leader grants no votes for `electionTicks` of its own ticks. So
 * once a majority has answered a round of heartbeats, no other leader can have been elected for about that
 * long since the round was *sent*, and reads need no round of their own. This requires that:
 *
 * - The ticks of all servers follow real time, within the margin below. A driver reports pauses of its
 *   process (`paused`).
 * - The leader requests no election: a leadership transfer voids the lease for the rest of the term.
 * - No server forgets its response. It grants no votes within `electionTicks` of its start or of hearing from
 *   any leader, whatever term it has entered since, ignores `campaign()` during that time, and always ignores
 *   `forgetLeader()`.
 *
 * All servers of a group must therefore have the same `electionTicks` and `readOnlyOption`. Without reliable
 * clocks, use `safe` reads.
 */

/**
 * The duration of a lease in ticks, from when its round was sent. Subtracts one tick for the leader, whose
 * tick may follow right after the round, one for a follower, whose first tick may follow right after the
 * round arrives, and a tenth for clock drift. If negative, there is no lease.
 */
export function getLeaseTicks(electionTicks: number): number {
  return electionTicks - 2 - Math.ceil(electionTicks / 10);
}

/** Numbers a round of heartbeats that is being sent; responses carry the number. */
export function startLeaseRound(state: RaftState): void {
  const { id, leaseRounds, leaderTicks, settings, tracker } = state;
  if (settings.readOnlyOption !== 'lease') return;
  const sequence = ++state.readSequence;
  leaseRounds.push({ sequence, sentAt: leaderTicks });
  const own = tracker.progress.get(id);
  if (own) own.readSequence = sequence;
  const limit = getLeaseTicks(settings.electionTicks);
  while (leaseRounds[0] && leaderTicks - leaseRounds[0].sentAt > limit) leaseRounds.shift();
}

/**
 * Whether this leader holds a lease: no other server can have been elected yet. Evaluated for every read,
 * with the current configuration.
 */
export function hasLease(state: RaftState): boolean {
  const { leadTransferee, leaderTicks, leaseRevoked, leaseRounds, settings, tracker } = state;
  if (settings.readOnlyOption !== 'lease' || leaseRevoked || leadTransferee !== NO_NODE) return false;
  const proven = tracker.provenReadSequence;
  const latest = leaseRounds.findLast(({ sequence }) => sequence <= proven);
  return latest !== undefined && leaderTicks - latest.sentAt <= getLeaseTicks(settings.electionTicks);
}

/** Stops granting votes for an election timeout, because a leader may rely on this server's response. */
export function startVoteSuppression(state: RaftState): void {
  const { electionTicks, readOnlyOption } = state.settings;
  if (readOnlyOption === 'lease') state.voteSuppressionTicks = electionTicks;
}

export function tickVoteSuppression(state: RaftState): void {
  if (state.voteSuppressionTicks > 0) state.voteSuppressionTicks--;
}
