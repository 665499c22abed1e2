import { type CallPosition, compareCallPositions } from '../../base/index.js';
import { getCulprit, readEntryApplied, readVerdict, type VerdictProposal } from '../../protocol/index.js';
import type { Entry } from '../../raft/index.js';
import type { UserCall } from '../../state-machine/index.js';
import { identifyCall } from './fault-log.js';

/** Whether an entry has a proposal. The others belong to Raft, and run no calls. */
export const hasProposal = ({ data, kind }: Entry): boolean => kind === 'normal' && data.length > 0;

/**
 * Reads committed entries ahead of a replica, to learn which calls it may run. A *verdict* is a later entry
 * that fails a call. An entry is *settled* when a leader has applied it, and this reader has seen all
 * verdicts on its calls. Each call of a settled entry has either a verdict, or has finished on some node.
 */
export class Settlement {
  /** The last entry that was read, and its term. */
  readIndex = 0;
  readTerm = 0;
  /** All entries up to this one are settled. */
  settledIndex = 0;
  /** The verdicts whose own entries the replica has not applied yet, in the order of the log. */
  #verdicts: readonly { readonly index: number; readonly verdict: VerdictProposal }[] = [];
  #announcedIndex = 0;

  /** Whether the replica has yet to apply the entry of a verdict. */
  get hasVerdicts(): boolean {
    return this.#verdicts.length > 0;
  }

  /** Reads the next committed entry. Returns its verdict, if it is one. */
  read(entry: Entry): VerdictProposal | undefined {
    const { data, index, term } = entry;
    this.readIndex = index;
    this.readTerm = term;
    if (this.#announcedIndex <= index) this.#settle(this.#announcedIndex);
    if (!hasProposal(entry)) return undefined;
    this.#settle(readEntryApplied(data) ?? 0);
    const verdict = readVerdict(data);
    if (verdict) this.#verdicts = [...this.#verdicts, { index, verdict }];
    return verdict;
  }

  /** Settles entries up to the leader's applied `index` once they are read: no verdict on them follows. */
  announce(index: number): void {
    if (index <= this.readIndex) this.#settle(index);
    else this.#announcedIndex = index;
  }

  /** Must be called when the replica has applied an entry, or restored a snapshot. */
  applied(index: number): void {
    if (this.hasVerdicts) this.#verdicts = this.#verdicts.filter((each) => each.index > index);
  }

  /** Returns the verdict that fails a call, among those that were read. */
  findVerdict(position: CallPosition, call: UserCall): VerdictProposal | undefined {
    if (!this.hasVerdicts) return undefined;
    const culprit = getCulprit(identifyCall(call));
    return this.#verdicts.find(({ index, verdict }) => {
      const order = compareCallPositions(verdict.position, position);
      if (order >= 0) return order === 0;
      return verdict.includesRepeats && position.index < index && getCulprit(verdict.report) === culprit;
    })?.verdict;
  }

  /**
   * Whether a call can get no further verdict. Leaders decide calls in order, so this includes all calls up
   * to the call of the last verdict.
   */
  isDecided(position: CallPosition): boolean {
    if (position.index <= this.settledIndex) return true;
    const last = this.#verdicts.at(-1);
    return last !== undefined && compareCallPositions(position, last.verdict.position) <= 0;
  }

  #settle(index: number): void {
    if (index > this.settledIndex) this.settledIndex = index;
  }
}
