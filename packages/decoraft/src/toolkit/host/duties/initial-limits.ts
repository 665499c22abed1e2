import type { GroupLimits, SetGroupLimitsProposal } from '../../protocol/index.js';
import type { RaftNode } from '../node/raft-node.js';
import type { Duty } from './duty.js';

/**
 * Proposes this server's startup limits when it leads a group without agreed limits. Once the log has limits,
 * startup options no longer matter.
 */
export class InitialLimitsProposer implements Duty {
  readonly #limits: Partial<GroupLimits> | undefined;
  #isProposing = false;

  constructor(limits: Partial<GroupLimits> | undefined) {
    this.#limits = limits;
  }

  /** An earlier leader's proposal may still be uncommitted, hence `onlyFirst`. */
  maintain(node: RaftNode): void {
    const limits = this.#limits;
    if (!limits || !node.isLeader || this.#isProposing || node.replica.limits.agreed) return;
    this.#isProposing = true;
    const proposal: SetGroupLimitsProposal = { kind: 'configure', onlyFirst: true, limits };
    const release = (): void => void (this.#isProposing = false);
    // The next call retries a failed proposal.
    node.proposer.proposeOwn(proposal).then(release, release);
  }
}
