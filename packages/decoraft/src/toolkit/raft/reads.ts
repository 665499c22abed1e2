import { type Index, NO_NODE, type NodeId } from './entry.js';
import { hasLease } from './lease.js';
import type { ReadIndexRequest, ReadIndexResponse } from './message.js';
import { createEnvelope, type PendingRead, type RaftState } from './state.js';

/** Maximum number of unconfirmed reads on a leader, its own and its followers'. */
const MAX_PENDING_READS = 4096;

type ReadRequest = Omit<PendingRead, 'from'>;

/**
 * Requests the index at which a read is linearizable (thesis §6.4). A follower forwards it to its leader.
 *
 * @returns False if no leader is known, or if too many reads are pending.
 */
export function readIndex(state: RaftState, request: ReadRequest): boolean {
  if (state.role === 'leader') return acceptRead(state, { ...request, from: state.id });
  if (state.leader === NO_NODE) return false;
  state.messages.push({ kind: 'read-index-request', ...createEnvelope(state, state.leader), ...request });
  return true;
}

export function handleReadIndexRequest(state: RaftState, { context, from, proof }: ReadIndexRequest): void {
  if (state.role !== 'leader') return;
  if (!acceptRead(state, { context, from, proof })) {
    state.logger.log('warn', `rejected a follower's read: ${MAX_PENDING_READS} reads are pending`, { from });
  }
}

export function handleReadIndexResponse(state: RaftState, { context, index }: ReadIndexResponse): void {
  state.readStates.push({ context, index });
}

/**
 * Returns the read index without a round of heartbeats, if the leader and the requester `from` are a quorum.
 * Both were still in this term after the read had begun, so no later leader had been elected by then.
 *
 * This only holds for the read in that request: the request may be delayed, and other reads may be newer.
 */
export function findConfirmedIndex(state: RaftState, from: NodeId): Index | undefined {
  if (!hasCommittedInTerm(state)) return undefined;
  return state.tracker.isQuorum((id) => id === state.id || id === from) ? state.log.committed : undefined;
}

/**
 * Until a leader has committed an entry of its own term, it does not know how far its predecessors committed, and
 * reads stay queued (§8; etcd #7331).
 */
function hasCommittedInTerm({ log, role, termStartIndex }: RaftState): boolean {
  return role === 'leader' && log.committed >= termStartIndex;
}

/** Answers a read at once if {@link findConfirmedIndex} allows, or queues it. False if too many are pending. */
function acceptRead(state: RaftState, read: PendingRead): boolean {
  const index = findConfirmedIndex(state, read.from);
  if (index !== undefined) {
    release(state, index, [read]);
    return true;
  }
  const pending = state.readRounds.reduce((sum, { reads }) => sum + reads.length, state.waitingReads.length);
  if (pending >= MAX_PENDING_READS) return false;
  state.waitingReads.push(read);
  return true;
}

/** Whether any queued read can make progress now. */
export function canServeReads(state: RaftState): boolean {
  const { waitingReads } = state;
  if (waitingReads.length === 0 || !hasCommittedInTerm(state)) return false;
  return canBeginRound(state) || (hasLease(state) && waitingReads.some(acceptsLease));
}

/**
 * Only one round of heartbeats is in flight at a time; reads that arrive meanwhile share the next one. A
 * scheduled heartbeat also starts a round, so that a round whose messages were all lost does not block reads.
 */
function canBeginRound({ heartbeatIsDue, readRounds }: RaftState): boolean {
  return readRounds.length === 0 || heartbeatIsDue;
}

function acceptsLease({ proof }: PendingRead): boolean {
  return proof === 'lease';
}

/**
 * Releases reads that the lease confirms, and begins a round for all others.
 *
 * @returns Whether a round has begun, whose heartbeats the caller must send.
 */
export function serveReads(state: RaftState): boolean {
  if (!canServeReads(state)) return false;
  if (hasLease(state)) {
    const leased = state.waitingReads.filter(acceptsLease);
    state.waitingReads = state.waitingReads.filter((read) => !acceptsLease(read));
    release(state, state.log.committed, leased);
  }
  if (state.waitingReads.length === 0 || !canBeginRound(state)) return false;
  beginRound(state);
  return true;
}

function beginRound(state: RaftState): void {
  const { log, waitingReads: reads } = state;
  state.waitingReads = [];
  state.readRoundsBegun++;
  const sequence = ++state.readSequence;
  state.readRounds.push({ sequence, index: log.committed, reads });
  const own = state.tracker.progress.get(state.id);
  if (own) own.readSequence = sequence;
  // A single-voter group needs no responses.
  releaseConfirmedReads(state);
}

/** Releases the reads of each round that a majority has answered: at its start, no newer leader existed. */
export function releaseConfirmedReads(state: RaftState): void {
  const { readRounds, tracker } = state;
  if (readRounds.length === 0) return;
  const proven = tracker.provenReadSequence;
  const open = readRounds.findIndex(({ sequence }) => sequence > proven);
  const released = readRounds.splice(0, open === -1 ? readRounds.length : open);
  for (const { index, reads } of released) release(state, index, reads);
}

function release(state: RaftState, index: Index, reads: readonly PendingRead[]): void {
  for (const { context, from } of reads) {
    if (from === state.id) state.readStates.push({ context, index });
    else state.messages.push({ kind: 'read-index-response', ...createEnvelope(state, from), context, index });
  }
}
