/**
 * # Brief sessions
 *
 * A session has two jobs. It filters repeated commands, and it is a *lease*: its heartbeats keep locks and
 * subscriptions alive. The root opens each lease, and copies it to all its parts, so a lease is work for every node.
 *
 * Most pages only need the filter. A *brief* session is nothing else. It lives in the group that runs its commands, has
 * no heartbeats, and ends without a call of any machine.
 *
 * 1. A client requests a brief session with its first commands. The reply names the session. It is a lease if the root
 *    has no brief sessions yet, or if those commands need one. A part without brief sessions refuses.
 * 2. A command that needs a lease *seals* the brief session. From then on, that session still returns its kept replies,
 *    but answers all other requests with {@link createLeaseError}. So none of these has run, and none ever will.
 * 3. The client waits for the replies to all that it has sent there. It then repeats the refused commands in a lease, in
 *    their order, and keeps using leases.
 */
import { createRefusal, type DecoraftError } from '../base/index.js';
import type { SessionId } from './ids.js';

/** This bit of an ID marks a brief session, in entries and in snapshots. Indexes stay below it for 140 years. */
const BRIEF_BIT = 2 ** 52;

export const isBriefSession = (session: SessionId): boolean => session >= BRIEF_BIT;

/** Returns the ID of the session that the entry at `index` opens. */
export const toSessionId = (index: number, isBrief = false): SessionId =>
  (isBrief ? index + BRIEF_BIT : index) as SessionId;

export function createLeaseError(): DecoraftError {
  const message = 'a brief session cannot hold anything; repeat the request in a lease';
  return createRefusal('SessionExpired', message, { needsLease: true });
}
