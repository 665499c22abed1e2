import type { MachineHash, StateHashesProposal } from '../../toolkit/protocol/index.js';

/** Like the nodes, a replay forgets older checks. */
const MAX_CHECKS = 16;

/** The hashes of a replay and of the cluster, after the same entry. */
export interface Comparison {
  readonly index: number;
  readonly own: readonly MachineHash[];
  readonly recorded: readonly MachineHash[];
}

interface Check {
  readonly own: readonly MachineHash[];
  readonly quorum: number;
  /** The nodes that have reported, by their hashes. */
  readonly reports: Map<string, Set<string>>;
}

/** Collects the hashes that nodes have logged. Only a majority counts: a single node may have diverged. */
export class RecordedHashes {
  readonly #checks = new Map<number, Check>();

  get isWaiting(): boolean {
    return this.#checks.size > 0;
  }

  begin(index: number, nodes: readonly string[], own: readonly MachineHash[]): void {
    this.#checks.set(index, { own, quorum: Math.floor(nodes.length / 2) + 1, reports: new Map() });
    const [oldest = index] = this.#checks.keys();
    if (this.#checks.size > MAX_CHECKS) this.#checks.delete(oldest);
  }

  /** Returns a comparison for the report that completes a majority. */
  add({ hashes, index, node }: StateHashesProposal): Comparison | undefined {
    const check = this.#checks.get(index);
    if (!check) return undefined;
    const key = JSON.stringify(hashes);
    const nodes = (check.reports.get(key) ?? new Set<string>()).add(node);
    check.reports.set(key, nodes);
    if (nodes.size < check.quorum) return undefined;
    this.#checks.delete(index);
    return { index, own: check.own, recorded: hashes };
  }
}
