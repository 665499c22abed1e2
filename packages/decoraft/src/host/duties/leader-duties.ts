import { ByteWriter, getErrorMessage, type Principal } from '../../base/index.js';
import type { GroupLimits, Proposal, SessionId, SetGroupLimitsProposal } from '../../protocol/index.js';
import { getLeaderNode, type GroupHost } from '../node/group-host.js';
import type { RaftNode } from '../node/raft-node.js';
import { decodeText } from '../services/peer-service.js';
import { SessionMonitor } from './session-monitor.js';
import type { SessionQuotas } from './session-quotas.js';

/** How often the leader checks for expired sessions. */
const SESSION_CHECK_MS = 1_000;

export interface LeaderDutiesOptions {
  readonly host: GroupHost;
  readonly quotas: SessionQuotas;
  /** Must not throw. */
  readonly isRevoked: (principal: Principal) => boolean;
  /** Initial limits of a new group. */
  readonly limits?: Partial<GroupLimits> | undefined;
}

/**
 * The work of a leader that no request causes: it promotes learners, logs acknowledged events, ends sessions
 * without a sign of life, and hands over while its disk is full.
 */
export class LeaderDuties {
  readonly #options: LeaderDutiesOptions;
  readonly #host: GroupHost;
  readonly #monitor = new SessionMonitor();
  readonly #initialLimits: InitialLimitsProposer;
  /** The sessions of each proposal to expire them that is still pending. */
  readonly #expiring = new Set<ReadonlySet<SessionId>>();
  #checkedMs = 0;
  #isDiskFull = false;

  constructor(options: LeaderDutiesOptions) {
    this.#options = options;
    this.#host = options.host;
    this.#initialLimits = new InitialLimitsProposer(options.limits);
  }

  get isDiskFull(): boolean {
    return this.#isDiskFull;
  }

  /** Must be called when the log runs out of disk space, and when it has space again. */
  readonly onDiskFull = (isFull: boolean): void => {
    this.#isDiskFull = isFull;
    this.#resignIfDiskFull();
  };

  /** Must be called after this node has gained or lost leadership. */
  leadershipChanged(): void {
    this.#monitor.forgetAll();
    this.#resignIfDiskFull();
  }

  /** Must be called regularly, on any node. */
  maintain(): void {
    const node = this.#host.servingNode;
    if (!node?.isLeader) return;
    node.membership.maintain();
    this.#initialLimits.maintain(node);
    this.proposeAcknowledged(node);
    this.#resignIfDiskFull();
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

  /** Ends all sessions of the principal in the request. Responds with their number. */
  async endSessions(payload: Uint8Array): Promise<Uint8Array> {
    const node = getLeaderNode(this.#host);
    const principal = decodeText(payload);
    if (node.replica.shard.isChild) throw node.replica.shard.createRootError('open or close sessions');
    await node.linearize();
    const sessions = node.replica.sessions.ofPrincipal(principal).map(({ id }) => id);
    if (sessions.length > 0) await node.proposeOwn({ kind: 'expire-sessions', sessions });
    return new ByteWriter(4).u32(sessions.length).finish();
  }

  get #nowMs(): number {
    return this.#host.ports.clock.monotonicMs();
  }

  /**
   * Hands over leadership while this leader's disk is full: it may still commit with the disks of the others,
   * but applies nothing and so answers no client. If no voter can take over, commands are refused and the
   * next call tries again.
   */
  #resignIfDiskFull(): void {
    const node = this.#host.servingNode;
    if (!this.#isDiskFull || !node?.isLeader) return;
    const { logger } = this.#host.ports;
    node.transferLeadership().catch((thrown: unknown) => {
      logger.log('debug', 'no voter has taken over from this leader, whose disk is full; retrying', {
        reason: getErrorMessage(thrown),
      });
    });
  }

  #checkSessions(node: RaftNode): void {
    const nowMs = this.#nowMs;
    if (nowMs - this.#checkedMs < SESSION_CHECK_MS) return;
    this.#checkedMs = nowMs;
    // The root decides for all its descendants whether a client is alive.
    const monitored = node.replica.shard.isChild ? [] : node.replica.sessions.alive();
    const sessions = [
      ...this.#monitor.expired(monitored, nowMs, this.#options.isRevoked),
      ...this.#options.quotas.findExcess(node.replica, nowMs),
    ];
    if (sessions.length === 0) return;
    const expiring = new Set(sessions);
    this.#expiring.add(expiring);
    const proposing = this.#proposeInBackground(node, { kind: 'expire-sessions', sessions });
    void proposing.then(() => this.#expiring.delete(expiring));
  }

  /** Never rejects. Periodic maintenance repeats a failed proposal. */
  async #proposeInBackground(node: RaftNode, proposal: Proposal): Promise<void> {
    await node.proposeOwn(proposal).catch((thrown: unknown) => {
      const { logger } = this.#host.ports;
      logger.log('debug', 'could not append a maintenance entry; retrying', {
        kind: proposal.kind,
        reason: getErrorMessage(thrown),
      });
    });
  }
}

/**
 * Proposes this server's startup limits when it leads a group without agreed limits. Once the log has limits,
 * startup options no longer matter.
 */
class InitialLimitsProposer {
  readonly #limits: Partial<GroupLimits> | undefined;
  #isProposing = false;

  constructor(limits: Partial<GroupLimits> | undefined) {
    this.#limits = limits;
  }

  /**
   * Must be called regularly on the leader. An earlier leader's proposal may still be uncommitted, hence
   * `onlyFirst`.
   */
  maintain(node: RaftNode): void {
    const limits = this.#limits;
    if (!limits || this.#isProposing || node.replica.limits.agreed) return;
    this.#isProposing = true;
    const proposal: SetGroupLimitsProposal = { kind: 'configure', onlyFirst: true, limits };
    const release = (): void => void (this.#isProposing = false);
    // The next call retries a failed proposal.
    node.proposeOwn(proposal).then(release, release);
  }
}
