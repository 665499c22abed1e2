import { type Clock, createRefusal, withTimeout } from '../../base/index.js';
import { createClosedError } from '../common/errors.js';
import type { GroupState } from '../common/group-state.js';
import type { NodeView } from '../common/node-view.js';
import type { DivergenceChecker } from '../snapshots/divergence.js';
import { MIN_BYTES_PER_MS } from '../snapshots/snapshot-turn.js';
import type { Verification } from './verification.js';

/** The election timeouts in which a member reports a small state. */
const REPORT_TIMEOUTS = 2;

interface CopyGuardOptions {
  readonly node: NodeView;
  readonly group: Pick<GroupState, 'snapshotBytes'>;
  readonly clock: Clock;
  readonly electionTimeoutMs: number;
  readonly checker: Pick<DivergenceChecker, 'compare' | 'latest'>;
  readonly verification: Verification;
  /** Whether another member has recently responded, and is neither sick nor diverged. */
  readonly isWell: (id: string) => boolean;
  readonly isStopped: () => boolean;
}

/**
 * Compares the state of this node with the other members before a snapshot leaves it, for a member or for a backup.
 * If no other member can report, the snapshot leaves anyway, because the group may need its recipient for a quorum.
 * The log then names the copy, so that it cannot outvote an intact member.
 */
export class CopyGuard {
  readonly #options: CopyGuardOptions;
  /** The last snapshot of {@link saveCompared}. */
  #savedIndex = 0;
  /** The index of the dispute of {@link keepOwnState}. */
  #keptIndex: number | undefined;

  constructor(options: CopyGuardOptions) {
    this.#options = options;
  }

  /**
   * Resolves when the snapshot at `index` may be copied.
   *
   * @throws DecoraftError `Unavailable` if it is damaged, or if states differ without a majority.
   */
  async approve(index: number, recipient?: string): Promise<void> {
    await this.#awaitReports(index, recipient);
    if (!this.#isCompared(index, recipient)) await this.#compare(index, recipient);
  }

  /** Compares first and then calls `save`, so that no entry follows its snapshot. Throws like {@link approve}. */
  async saveCompared(save: () => Promise<number>): Promise<void> {
    await this.#compare(this.#options.node.replica.appliedIndex, undefined);
    this.#savedIndex = await save();
  }

  /** Allows copies during the current dispute, because an operator has chosen the state of this node. */
  keepOwnState(): void {
    this.#keptIndex = this.#options.verification.dispute?.index;
  }

  #isCompared(index: number, recipient: string | undefined): boolean {
    const { latest } = this.#options.checker;
    if (recipient !== undefined && !this.#isWitnessedOrLogged(recipient)) return false;
    if (index === this.#savedIndex || index === latest?.index) return true;
    // The recipient would reach a later comparison with its copy, and vote for it.
    return latest !== undefined && index < latest.index && !latest.nodes.some((id) => id === recipient);
  }

  /** Whether an independent member has reported for the last comparison, or else the log already names this copy. */
  #isWitnessedOrLogged(recipient: string): boolean {
    const {
      checker: { latest },
      node,
      verification: { comparisons },
    } = this.#options;
    if (!latest) return false;
    const awaited = comparisons.find(latest.index)?.awaited ?? [];
    const reported = latest.nodes.filter((id) => !awaited.includes(id));
    const isWitnessed = reported.includes(node.id) && !comparisons.haveOneOrigin(reported);
    return isWitnessed || comparisons.haveOneOrigin([node.id, recipient]);
  }

  async #compare(index: number, recipient: string | undefined): Promise<void> {
    const { checker, clock, electionTimeoutMs, node, verification } = this.#options;
    // Without a quorum, the entry only commits after the recipient has its copy.
    const started = await withTimeout(
      clock,
      electionTimeoutMs,
      checker.compare(recipient),
      () => new Error(),
    ).catch(() => 0);
    const endMs = clock.monotonicMs() + REPORT_TIMEOUTS * electionTimeoutMs;
    await this.#waitWhile(
      () => node.replica.appliedIndex < started && !verification.hasDiverged && clock.monotonicMs() < endMs,
    );
    await this.#awaitReports(index, recipient);
  }

  async #awaitReports(index: number, recipient: string | undefined): Promise<void> {
    const { checker, clock, electionTimeoutMs, group, verification } = this.#options;
    const { latest } = checker;
    await this.#waitWhile(() => {
      if (!latest || verification.hasDiverged) return false;
      const hashingMs = (latest.nodes.length * group.snapshotBytes) / MIN_BYTES_PER_MS;
      if (clock.monotonicMs() >= latest.atMs + REPORT_TIMEOUTS * electionTimeoutMs + hashingMs) return false;
      const awaited = verification.comparisons.find(latest.index)?.awaited ?? [];
      return awaited.some((id) => id !== recipient && this.#mayReport(id));
    });
    this.assertIntact(index);
  }

  /** Like {@link approve}, with the reports so far. */
  assertIntact(index: number): void {
    const { node, verification } = this.#options;
    const { dispute, rejectedIndex } = verification;
    if (index < rejectedIndex)
      throw createRefusal('Unavailable', `the state of ${node.id} is damaged; retry`, { hasDiverged: true });
    if (dispute && dispute.index !== this.#keptIndex)
      throw createRefusal(
        'Unavailable',
        `no state is copied, because ${dispute.description}; run \`decoraft status\``,
      );
  }

  #mayReport(id: string): boolean {
    const { isWell, node, verification } = this.#options;
    // A follower cannot observe the other followers, so it only waits for them to decide a dispute.
    if (id === node.id || id === node.state.leader || verification.dispute) return true;
    return isWell(id) && node.status().progress.some((peer) => peer.id === id && peer.state !== 'snapshot');
  }

  async #waitWhile(isPending: () => boolean): Promise<void> {
    const { isStopped, verification } = this.#options;
    while (isPending()) {
      if (isStopped()) throw createClosedError();
      await verification.whenProgressed();
    }
  }
}
