import type { ComparisonProposal, StateCheckProposal } from '../../../protocol/index.js';
import type { Section } from '../../sections/sections.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { EntryHandlers, ReplicaFeature } from '../../seams/seams.js';
import type { ReplicaView } from '../../snapshot/replica-view.js';
import { Comparisons } from './comparisons.js';

/**
 * Opens a view at each comparison of states, and keeps the reports for snapshots. A node acts on the reports before
 * its replica applies them: see `ComparisonReader`.
 */
export class StateChecks implements ReplicaFeature {
  comparisons = new Comparisons();
  readonly entries: EntryHandlers<ComparisonProposal> = {
    'state-check': (proposal) => this.#begin(proposal),
    'state-hashes': (proposal) => this.#record(proposal),
    'reject-states': (proposal) => this.#record(proposal),
  };
  readonly section: Section = {
    name: 'comparisons',
    save: () => (this.comparisons.isEmpty ? undefined : { head: this.comparisons.encode() }),
    decode: (data) => {
      const comparisons = new Comparisons(data?.head);
      return () => (this.comparisons = comparisons);
    },
    // A restored group has other members.
    convertForRestore: () => new Comparisons().encode(),
  };
  readonly #core: ReplicaCore;
  /** The state at the last check, until it is taken. */
  #view: ReplicaView | undefined;

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  /**
   * Returns the view of the last check, if that was at `index` and the view was not taken yet. The caller must
   * read or close it.
   */
  takeView(index: number): ReplicaView | undefined {
    const view = this.#view;
    if (view?.index !== index) return undefined;
    this.#view = undefined;
    return view;
  }

  /** Counts the nodes before `node` in the list of a check that have not reported yet. */
  countAhead(index: number, node: string): number {
    return Math.max(0, this.comparisons.find(index)?.awaited.indexOf(node) ?? 0);
  }

  #record(proposal: ComparisonProposal): void {
    this.comparisons.apply(this.#core.visibleIndex, proposal);
  }

  #begin(proposal: StateCheckProposal): void {
    const { effects, visibleIndex: index } = this.#core;
    const { nodes } = proposal;
    this.#record(proposal);
    if (proposal.read) return;
    effects.addEffects([{ kind: 'state-check-due', index, nodes }]);
    this.#view?.close();
    this.#view = undefined;
    try {
      this.#view = this.#core.viewAtEndOfEntry();
    } catch {
      // The entry must have the same result on every replica. This node reports no hashes, and its next
      // snapshot reports the error.
    }
  }
}
