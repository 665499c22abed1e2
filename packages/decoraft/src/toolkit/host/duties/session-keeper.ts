import { getErrorMessage, type Principal } from '../../base/index.js';
import { isBriefSession, type Proposal, type SessionId } from '../../protocol/index.js';
import type { Replica, Session } from '../../state-machine/index.js';
import { getLeaderNode, type GroupHost } from '../node/group-host.js';
import type { RaftNode } from '../node/raft-node.js';
import type { Duty } from './duty.js';
import { SessionMonitor } from './session-monitor.js';
import { selectSurplus, type SurplusOptions } from './surplus-sessions.js';
import type { SessionQuotas } from './user-limits.js';

/** How often the leader checks for expired sessions. */
const SESSION_CHECK_MS = 1_000;
/** Keeps the entry of one check below the smallest limit of a message. */
const MAX_ENDED_PER_CHECK = 50_000;

export interface SessionKeeperOptions extends Pick<SurplusOptions, 'getAccount'> {
  readonly host: GroupHost;
  readonly quotas: SessionQuotas;
  /** Must not throw. */
  readonly isRevoked: (principal: Principal) => boolean;
}

/**
 * Keeps sessions on the leader: logs the events that they have acknowledged, and ends sessions without a sign
 * of life, above their quota, or whose room others need.
 */
export class SessionKeeper implements Duty {
  readonly #options: SessionKeeperOptions;
  readonly #host: GroupHost;
  readonly #monitor = new SessionMonitor();
  /** The sessions of each proposal to expire them that is still pending. */
  readonly #expiring = new Set<ReadonlySet<SessionId>>();
  #checkedMs = 0;

  constructor(options: SessionKeeperOptions) {
    this.#options = options;
    this.#host = options.host;
  }

  leadershipChanged(): void {
    this.#monitor.forgetAll();
  }

  maintain(node: RaftNode): void {
    if (!node.isLeader) return;
    this.proposeAcknowledged(node);
    this.#checkSessions(node);
  }

  /** Records a sign of life of a session. */
  touch(session: SessionId): void {
    this.#monitor.touch(session, this.#nowMs);
  }

  /** Whether this leader has proposed to end the session, so that a heartbeat comes too late. */
  isExpiring(session: SessionId): boolean {
    return [...this.#expiring].some((sessions) => sessions.has(session));
  }

  /** Proposes the event positions that clients have acknowledged. */
  proposeAcknowledged(node: RaftNode): void {
    for (const proposal of node.events.takeAcknowledged()) void this.#proposeInBackground(node, proposal);
  }

  /** Ends all sessions that a principal has opened in this group. Resolves with their number. */
  async endSessions(principal: string): Promise<number> {
    const node = getLeaderNode(this.#host);
    await node.reads.linearize();
    const sessions = selectOwn(node.replica, node.replica.sessions.ofPrincipal(principal)).map(
      ({ id }) => id,
    );
    if (sessions.length > 0) await node.proposer.proposeOwn({ kind: 'expire-sessions', sessions });
    return sessions.length;
  }

  /** Proposes to end sessions. Resolves when that has succeeded or failed. Never rejects. */
  async expire(node: RaftNode, sessions: readonly SessionId[]): Promise<void> {
    const expiring = new Set(sessions);
    this.#expiring.add(expiring);
    await this.#proposeInBackground(node, { kind: 'expire-sessions', sessions });
    this.#expiring.delete(expiring);
  }

  get #nowMs(): number {
    return this.#host.ports.clock.monotonicMs();
  }

  #checkSessions(node: RaftNode): void {
    const nowMs = this.#nowMs;
    if (nowMs - this.#checkedMs < SESSION_CHECK_MS) return;
    this.#checkedMs = nowMs;
    const { getAccount, isRevoked, quotas } = this.#options;
    const { replica } = node;
    const getIdleMs = (session: SessionId): number => this.#monitor.getIdleMs(session, nowMs);
    const sessions = [
      ...this.#monitor.expired(selectOwn(replica, [...replica.sessions.alive()]), nowMs, isRevoked),
      ...quotas.findExcess(replica, nowMs),
      ...(replica.decidesLeases ? quotas.selectDisplaced(replica) : []),
      ...selectSurplus({ sessions: replica.sessions, getIdleMs, getAccount }),
    ];
    if (sessions.length > 0) void this.expire(node, sessions.slice(0, MAX_ENDED_PER_CHECK));
  }

  /** Never rejects. Periodic maintenance repeats a failed proposal. */
  async #proposeInBackground(node: RaftNode, proposal: Proposal): Promise<void> {
    await node.proposer.proposeOwn(proposal).catch((thrown: unknown) => {
      const { logger } = this.#host.ports;
      logger.log('debug', 'could not append a maintenance entry; retrying', {
        kind: proposal.kind,
        reason: getErrorMessage(thrown),
      });
    });
  }
}

/** Leaves out the leases in a part of a split group: the root decides for all its descendants whether they last. */
function selectOwn(replica: Replica, sessions: readonly Session[]): readonly Session[] {
  return replica.decidesLeases ? sessions : sessions.filter(({ id }) => isBriefSession(id));
}
