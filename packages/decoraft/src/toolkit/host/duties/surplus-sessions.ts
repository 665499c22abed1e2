/**
 * Bounds the brief sessions of a group. A page leaves its session open, so a limit that refused new ones would refuse
 * a user who only reloads often. The leader ends the least recently used ones instead, and those that keep
 * the largest replies.
 */
import type { Principal } from '../../base/index.js';
import { isBriefSession, type SessionId } from '../../protocol/index.js';
import type { Account } from '../../rpc/index.js';
import type { Session, Sessions } from '../../state-machine/index.js';
import { countKeptReplyBytes } from './session-memory.js';

/** Bounds the memory, and the time in which a snapshot encodes its head. */
const MAX_BRIEF_SESSIONS = 20_000;
/** Bounds the replies in idle sessions. Nothing acknowledges the last reply of a client that has closed. */
const MAX_IDLE_REPLY_BYTES = 16 << 20;
/** A client that lacks a reply repeats its request sooner, and must then find its session. */
const MIN_IDLE_MS = 5_000;
/** The part of the quota `keptBytes` for replies in idle sessions. The rest stays free for new commands. */
const KEPT_BYTES_SHARE = 1 / 2;

export interface SurplusOptions {
  readonly sessions: Sessions;
  /** Returns the time since the last request of a session. */
  readonly getIdleMs: (session: SessionId) => number;
  readonly getAccount: (principal: Principal) => Account | undefined;
}

/** Returns the idle brief sessions above the quotas of their users, and above the limits of the group. */
export function selectSurplus({ getAccount, getIdleMs, sessions }: SurplusOptions): readonly SessionId[] {
  // A group at its limit sorts all sessions every second, so read each idle time only once.
  const sortByUse = (all: readonly Session[]): readonly Session[] =>
    all
      .map((session) => ({ session, idleMs: getIdleMs(session.id) }))
      .toSorted((left, right) => left.idleMs - right.idleMs)
      .map(({ session }) => session);
  const surplus = new Set<Session>();
  for (const user of sessions.principals()) {
    const own = sessions.ofPrincipal(user).filter(({ id }) => isBriefSession(id));
    const quotas = own.length > 1 ? getAccount(own.at(-1)!.principal!)?.quotas : undefined;
    if (!quotas) continue;
    let bytes = 0;
    for (const [rank, session] of sortByUse(own).entries()) {
      bytes += countKeptReplyBytes([session]);
      if (rank >= quotas.sessions || bytes > KEPT_BYTES_SHARE * quotas.keptBytes) surplus.add(session);
    }
  }
  if (sessions.briefCount - surplus.size > MAX_BRIEF_SESSIONS) {
    const others = [...sessions.alive()].filter((one) => isBriefSession(one.id) && !surplus.has(one));
    for (const session of sortByUse(others).slice(MAX_BRIEF_SESSIONS)) surplus.add(session);
  }
  if (sessions.briefCount > 0) {
    const isIdle = (one: Session): boolean => isBriefSession(one.id) && getIdleMs(one.id) >= MIN_IDLE_MS;
    const idle = [...sessions.alive()].filter((one) => isIdle(one) && !surplus.has(one));
    for (const session of selectAboveReplyLimit(idle)) surplus.add(session);
  }
  return Array.from(surplus, ({ id }) => id).filter((id) => getIdleMs(id) >= MIN_IDLE_MS);
}

/** Takes the largest sessions first, so that a few large results cost no page its session. */
function selectAboveReplyLimit(idle: readonly Session[]): readonly Session[] {
  let excessBytes = countKeptReplyBytes(idle) - MAX_IDLE_REPLY_BYTES;
  if (excessBytes <= 0) return [];
  const sizes = idle.map((session) => ({ session, bytes: countKeptReplyBytes([session]) }));
  const selected: Session[] = [];
  for (const { bytes, session } of sizes.toSorted((left, right) => right.bytes - left.bytes)) {
    if (excessBytes <= 0) break;
    selected.push(session);
    excessBytes -= bytes;
  }
  return selected;
}
