import type { Principal } from '../../base/index.js';
import { BRIEF_TIMEOUT_FACTOR, isBriefSession, type SessionId } from '../../protocol/index.js';

/** Clients choose their timeout, so a revoked one could otherwise keep its locks and sessions for weeks. */
const REVOKED_TIMEOUT_MS = 30_000;

export interface MonitoredSession {
  readonly id: SessionId;
  readonly timeoutMs: number;
  readonly principal?: Principal;
}

/**
 * Tracks on the leader when each session last sent a request or heartbeat. Heartbeats are not logged; only
 * the end of a session is. A new leader starts without heartbeats and allows every session a full timeout.
 */
export class SessionMonitor {
  readonly #lastSeenMs = new Map<SessionId, number>();

  touch(session: SessionId, nowMs: number): void {
    this.#lastSeenMs.set(session, nowMs);
  }

  /** Returns 0 for a session that {@link expired} has not seen yet. */
  getIdleMs(session: SessionId, nowMs: number): number {
    return nowMs - (this.#lastSeenMs.get(session) ?? nowMs);
  }

  forgetAll(): void {
    this.#lastSeenMs.clear();
  }

  /**
   * Returns the sessions without a heartbeat for their whole timeout. A session seen for the first time
   * starts a new timeout.
   */
  expired(
    sessions: Iterable<MonitoredSession>,
    nowMs: number,
    isRevoked?: (principal: Principal) => boolean,
  ): readonly SessionId[] {
    const expired: SessionId[] = [];
    const alive = new Set<SessionId>();
    for (const { id, principal, timeoutMs } of sessions) {
      alive.add(id);
      const seenMs = this.#lastSeenMs.get(id);
      const maxIdleMs = isBriefSession(id) ? BRIEF_TIMEOUT_FACTOR * timeoutMs : timeoutMs;
      if (seenMs === undefined) this.touch(id, nowMs);
      else if (nowMs - seenMs > maxIdleMs) expired.push(id);
      else if (nowMs - seenMs > REVOKED_TIMEOUT_MS && principal && isRevoked?.(principal)) expired.push(id);
    }
    for (const id of this.#lastSeenMs.keys()) if (!alive.has(id)) this.#lastSeenMs.delete(id);
    return expired;
  }
}
