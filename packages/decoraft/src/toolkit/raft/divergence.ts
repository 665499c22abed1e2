import { DecoraftError } from '../base/index.js';
import { toIndex } from './entry.js';
import type { LogPosition } from './log.js';
import type { AppendAccepted, AppendRequest, Heartbeat, InstallSnapshotRequest } from './message.js';
import type { RaftState } from './state.js';

/**
 * # Lost entries
 *
 * Raft requires that a server keeps every entry that it acknowledged. Restoring an older copy of a data
 * directory breaks that. The checks below detect the result and stop one server with `Corrupted`:
 *
 * - A follower lost entries, and the leader that counted its acknowledgement still leads: the follower stops.
 * - A follower lost entries, and a later leader has them: no server stops, the follower receives them again.
 * - Servers without some committed entries elected one of themselves, whichever of them lost entries: each
 *   server that still has those entries stops. The majority continues without them.
 * - A leader lost entries of its own term and was elected in that term again: the leader stops.
 *
 * A delayed, duplicated or reordered message never stops a healthy server. Messages of earlier terms are
 * dropped, and within a term the leader's log only grows and a follower keeps what it acknowledged. So
 * whatever a message of the current term says about either log stays true.
 *
 * Not detected here: entries that differ although index and term are equal, after a server lost its vote and
 * voted twice in a term. The drivers find those by comparing the states.
 */

/**
 * Compares what a leader sent with the entries that are committed here: its log must have all of them
 * (§5.4.3).
 *
 * @throws DecoraftError `Corrupted` if it cannot have them.
 */
export function assertLeaderHasCommitted(
  { id, log }: RaftState,
  { from }: AppendRequest | InstallSnapshotRequest,
  position: LogPosition,
): void {
  if (!log.contradictsCommitted(position)) return;
  const { committed } = log;
  throw new DecoraftError(
    'Corrupted',
    `entries up to ${committed} are committed on this node, and leader ${from} does not have all of them: its entry ` +
      `${position.index} is of term ${position.term}. An older copy of a data directory was probably restored on ` +
      `another node. ${replace(id)}. The old directory may be the only one with the missing entries`,
    { data: { leader: from, committed, index: position.index, term: position.term } },
  );
}

/**
 * Whether this server has the entries that it acknowledged to the leader of this term. Drops the first
 * heartbeat that contradicts this; the second one in a row is proof of lost entries.
 *
 * @throws DecoraftError `Corrupted`
 */
export function hasAcknowledged(state: RaftState, { commit, commitTerm, from }: Heartbeat): boolean {
  const { id, log, logger } = state;
  const own = log.term(commit);
  // 0: the leader has compacted the entry and cannot tell its term.
  const isHere = commit <= log.committed || (own !== undefined && (commitTerm === 0 || own === commitTerm));
  if (isHere) {
    state.missingIndex = toIndex(0);
    return true;
  }
  const { lastIndex } = log;
  if (state.missingIndex === 0) {
    state.missingIndex = commit;
    const fields = { from, commit, commitTerm, lastIndex };
    logger.log('error', 'dropped a heartbeat that commits an entry missing from the log', fields);
    return false;
  }
  throw new DecoraftError(
    'Corrupted',
    `this node acknowledged entry ${commit} to leader ${from} but no longer has it; its log ends at ` +
      `${lastIndex}. An older copy of its data directory was probably restored. ${replace(id)}`,
    { data: { leader: from, commit, lastIndex } },
  );
}

/**
 * Checks on a leader that it still has what a follower acknowledged in its term.
 *
 * @throws DecoraftError `Corrupted`
 */
export function assertNotBeyondLog({ id, log, term }: RaftState, { from, matchIndex }: AppendAccepted): void {
  const { lastIndex } = log;
  if (matchIndex <= lastIndex) return;
  throw new DecoraftError(
    'Corrupted',
    `node ${from} acknowledged entry ${matchIndex} of this leader in term ${term}, whose log ends at ${lastIndex}. ` +
      `An older copy of its data directory was probably restored. ${replace(id)}`,
    { data: { follower: from, matchIndex, lastIndex } },
  );
}

function replace(id: string): string {
  return `Keep the directory for examination, and start node ${id} with an empty one`;
}
