import { readComparison } from '../../protocol/index.js';
import type { Entry } from '../../raft/index.js';
import { Comparisons, type Finding, type Replica } from '../../state-machine/index.js';
import { hasProposal } from '../containment/settlement.js';

/**
 * Follows the comparisons of states ahead of a replica. A replica that has diverged from a damaged leader applies
 * nothing, and would never reach the entry that rejects that leader.
 */
export class ComparisonReader {
  /** As of the last entry that was read. */
  comparisons = new Comparisons();
  readonly #replica: Pick<Replica, 'appliedIndex' | 'checks'>;
  readonly #onFound: (finding: Finding, index: number) => void;
  #readIndex = 0;
  /** The entries after a snapshot that the replica has not restored yet. */
  readonly #waiting: Entry[] = [];

  constructor(replica: Replica, onFound: (finding: Finding, index: number) => void) {
    this.#replica = replica;
    this.#onFound = onFound;
    this.restored();
  }

  /** Must receive all committed entries in order. */
  read(entry: Entry): void {
    const { data, index } = entry;
    if (index <= this.#readIndex) return;
    if (index > this.#readIndex + 1) return void this.#waiting.push(entry);
    this.#readIndex = index;
    const proposal = hasProposal(entry) ? readComparison(data) : undefined;
    if (!proposal) return;
    for (const finding of this.comparisons.apply(index, proposal)) this.#onFound(finding, index);
  }

  /** Must be called after the replica has restored a snapshot. */
  restored(): void {
    const { appliedIndex, checks } = this.#replica;
    if (appliedIndex <= this.#readIndex) return;
    this.#readIndex = appliedIndex;
    this.comparisons = new Comparisons(checks.comparisons.encode());
    for (const entry of this.#waiting.splice(0)) this.read(entry);
  }
}
