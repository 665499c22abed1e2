import { getErrorMessage, type Logger } from '../../base/index.js';
import {
  encodeMembershipUpdate,
  encodeProposal,
  encodeTimestampedProposal,
  type MembershipUpdate,
  type Proposal,
} from '../../protocol/index.js';
import type { Raft, SingleChange } from '../../raft/index.js';
import type { AcceptedWork, Caller } from '../../rpc/index.js';
import type { Applied } from '../../state-machine/index.js';
import { createClosedError, createNotLeaderError, toProposalError } from '../common/errors.js';
import { toLoggedQuotas, UNMEASURED_SPACE } from '../common/user-space.js';
import type { LogClock } from '../common/log-clock.js';
import type { NodeView } from '../common/node-view.js';
import type { HostPorts } from '../common/ports.js';
import type { Verification } from '../verification/verification.js';
import type { Leadership } from './leadership.js';
import type { PendingProposals, TimedApplied } from './pending-proposals.js';

/** The bytes that a log segment or a backup adds to the data of an entry. */
const FRAME_BYTES = 16;

interface ProposerOptions {
  readonly node: Pick<NodeView, 'id' | 'leaderAddress' | 'replica'> & { readonly defersWork: boolean };
  readonly raft: Raft;
  readonly ports: Pick<HostPorts, 'random'>;
  readonly proposals: PendingProposals;
  readonly leadership: Pick<Leadership, 'transfer'>;
  readonly logClock: LogClock;
  readonly verification: Pick<Verification, 'findRefusal' | 'firstRun'>;
  readonly logger: Logger;
  readonly turnSoon: () => void;
  readonly isStopped: () => boolean;
  /** Resolves when one more entry has been applied. */
  readonly nextApplied: () => Promise<void>;
}

/** Appends the entries of a leader, and waits until they have been applied here. */
export class Proposer {
  /** The space from which the default quotas in each user's entries are computed. `SpaceQuota` updates it. */
  userSpace = UNMEASURED_SPACE;
  readonly #options: ProposerOptions;

  constructor(options: ProposerOptions) {
    this.#options = options;
  }

  /**
   * Appends an entry on the leader, by default with the current time of {@link LogClock}; resolves when it
   * has been applied here. Rejects with `NotLeader`, `Overloaded` or `Unavailable`; `mayHaveHappened` says
   * whether the entry may be in a log.
   *
   * @param caller If it is a user, the whole entry counts against its `loggedBytes` quota, whatever the
   *   outcome.
   */
  proposeStamped(
    proposal: Uint8Array,
    caller?: Pick<Caller, 'account' | 'principal'>,
    cause?: AcceptedWork,
    timeMs = this.#options.logClock.now(),
  ): Promise<TimedApplied> {
    const principal = caller?.account
      ? {
          id: caller.principal.id,
          roles: caller.principal.roles,
          quotas: toLoggedQuotas(caller.account.quotas, this.userSpace),
        }
      : caller?.principal;
    const { node, ports, verification } = this.#options;
    const { appliedIndex } = node.replica;
    const data = encodeTimestampedProposal(
      timeMs,
      proposal,
      principal,
      ports.random,
      appliedIndex,
      node.defersWork,
      verification.firstRun,
    );
    caller?.account?.countLogged(FRAME_BYTES + data.length, cause);
    return this.proposeData(data);
  }

  /** {@link proposeStamped} for a proposal made by the leader itself. */
  proposeOwn(proposal: Proposal): Promise<Applied> {
    return this.proposeStamped(encodeProposal(proposal));
  }

  /** Passes the queued proposals to the core now. Returns the last index of the log. */
  flush(): number {
    const { proposals, raft } = this.#options;
    if (proposals.hasQueued) proposals.flush(raft);
    return raft.status().lastIndex;
  }

  /** Appends an encoded entry, without adding the time or the caller. */
  proposeData(data: Uint8Array): Promise<TimedApplied> {
    const { isStopped, proposals, turnSoon, verification } = this.#options;
    const refusal = isStopped() ? createClosedError() : verification.findRefusal();
    if (refusal) return Promise.reject(refusal);
    const applied = proposals.add(data);
    turnSoon();
    return applied;
  }

  /**
   * Changes the configuration on the leader (§6). Resolves when the change is in effect here and a joint
   * configuration, if it needed one, has been left again.
   *
   * Rejects like {@link proposeStamped}, and with `Overloaded` while another change is in progress. If the
   * change removes this node, another voter takes over first and this rejects with `NotLeader`; repeat the
   * change there.
   */
  async proposeChange(changes: readonly SingleChange[], update: MembershipUpdate): Promise<void> {
    const { isStopped, nextApplied, node, proposals, raft, turnSoon } = this.#options;
    if (isStopped()) throw createClosedError();
    if (changes.some(({ id, kind }) => kind === 'remove' && id === node.id))
      await this.#handOverBeforeRemoval();
    // While the Raft core is ahead of the replica, the change may rest on old members: see `ApplyLoop.tick`.
    if (raft.status().applied > node.replica.appliedIndex)
      throw toProposalError('ConfigurationChangePending');
    const change = { transition: 'auto', changes, context: encodeMembershipUpdate(update) } as const;
    const result = raft.proposeConfigurationChange(change);
    if (!result.ok) throw toProposalError(result.reason);
    turnSoon();
    await proposals.wait(result.index, result.term);
    while (raft.status().configuration.votersOutgoing.length > 0) await nextApplied();
  }

  /**
   * Transfers leadership and throws `NotLeader`, so that removing this node costs no election timeout. If no
   * voter takes over, returns, and the removal continues.
   */
  async #handOverBeforeRemoval(): Promise<void> {
    const { leadership, logger, node } = this.#options;
    try {
      await leadership.transfer();
    } catch (thrown) {
      const reason = getErrorMessage(thrown);
      logger.log('warn', 'leadership transfer failed; removing this node while it leads', { reason });
      return;
    }
    throw createNotLeaderError(node);
  }
}
