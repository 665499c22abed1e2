import { DecoraftError } from '../base/index.js';
import { type Index, toIndex, NO_NODE, type ProposedEntry } from './entry.js';
import { countEntryBytes } from './log.js';
import type { RaftState } from './state.js';
import type { ProposeRefusal, ProposeResult } from './status.js';

/** Appends entries in the leader's own term (§5.3), all or none. The next `Ready` has the messages for them. */
export function propose(state: RaftState, data: readonly Uint8Array[]): ProposeResult {
  if (data.length === 0)
    throw new DecoraftError('InvalidArgument', 'propose needs at least one entry, got an empty list');
  const entries = data.map((bytes): ProposedEntry => ({ kind: 'normal', data: bytes }));
  const reason = getProposeRefusal(state, countEntryBytes(entries));
  if (reason) return { ok: false, reason };
  return { ok: true, term: state.term, firstIndex: appendAsLeader(state, entries) };
}

/** The reason to reject proposals of `bytes` bytes in total; `undefined` if they can be appended. */
export function getProposeRefusal(state: RaftState, bytes: number): ProposeRefusal | undefined {
  const { leadTransferee, role, settings, uncommitted } = state;
  if (role !== 'leader') return 'NotLeader';
  // The log must not grow during a transfer, so that the next leader can catch up (thesis §3.10).
  if (leadTransferee !== NO_NODE) return 'TransferInProgress';
  // Accept a proposal above the limit if no others are pending; otherwise it could never be appended.
  const exceedsLimit = uncommitted.bytes + bytes > settings.maxUncommittedBytes;
  return uncommitted.bytes > 0 && bytes > 0 && exceedsLimit ? 'Overloaded' : undefined;
}

/** Appends entries in the current term and returns the index of the first. */
export function appendAsLeader(
  { log, term, uncommitted }: RaftState,
  entries: readonly ProposedEntry[],
): Index {
  const firstIndex = toIndex(log.lastIndex + 1);
  let at: number = firstIndex;
  for (const { data, kind } of entries) log.append({ term, index: toIndex(at++), kind, data });
  uncommitted.add(log.lastIndex, countEntryBytes(entries));
  return firstIndex;
}
