import { type MachineId, MASTER_MACHINE, type StateHashesProposal } from '../../../protocol/index.js';
import type { DivergenceFound, NodeHash } from '../../replica/common/entry-result.js';
import type { MachineRegistry } from '../../replica/registry/machine-registry.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { EntryHandlers, Feature } from '../../replica/registry/seams.js';
import type { ReplicaView } from '../../replica/snapshot/replica-view.js';

/** How many checks are kept. Hashes for older checks are ignored. */
const MAX_CHECKS = 16;

interface Check {
  readonly nodes: readonly string[];
  /** Reported hashes, by node and machine. */
  readonly hashes: Map<string, ReadonlyMap<MachineId, string>>;
  /** The last reported minority of each machine, joined, to avoid repeated reports. */
  readonly reported: Map<MachineId, string>;
}

/**
 * Compares the state hashes reported by the nodes. Depends on the log only, so all nodes reach the same
 * result. Not part of snapshots: a replica restored after the start of a check ignores that check.
 *
 * A majority counts all requested nodes, not only those that have reported. A replica that has seen fewer
 * reports than others may therefore report nothing, but never something wrong.
 */
export class StateChecks implements Feature {
  readonly entries: EntryHandlers = {
    'state-check': ({ nodes }) => this.#begin(nodes),
    'state-hashes': (proposal) => this.#addHashes(proposal),
  };
  readonly #core: ReplicaCore;
  /** By the log index at which they started, in order. */
  readonly #checks = new Map<number, Check>();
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
    const { hashes, nodes = [] } = this.#checks.get(index) ?? {};
    return nodes.slice(0, nodes.indexOf(node)).filter((other) => !hashes?.has(other)).length;
  }

  #begin(nodes: readonly string[]): void {
    const { effects, visibleIndex: index } = this.#core;
    this.#checks.set(index, { nodes, hashes: new Map(), reported: new Map() });
    const [oldest = index] = this.#checks.keys();
    if (this.#checks.size > MAX_CHECKS) this.#checks.delete(oldest);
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

  /** Adds the hashes of one node; repeated reports for a check are ignored. */
  #addHashes({ hashes, index, node }: StateHashesProposal): void {
    const { effects, machines } = this.#core;
    const check = this.#checks.get(index);
    if (!check || !check.nodes.includes(node) || check.hashes.has(node)) return;
    check.hashes.set(node, new Map(hashes.map(({ hash, machine }) => [machine, hash])));
    for (const { machine } of hashes) effects.addEffects(compare(index, check, machine, machines));
  }
}

/** Compares one machine among the nodes that host it. */
function compare(
  index: number,
  check: Check,
  machine: MachineId,
  machines: MachineRegistry,
): readonly DivergenceFound[] {
  const nodes: NodeHash[] = [];
  for (const [node, hashes] of check.hashes) {
    const hash = hashes.get(machine);
    if (hash !== undefined) nodes.push({ node, hash });
  }
  if (nodes.every(({ hash }) => hash === nodes[0]?.hash)) return [];
  nodes.sort((left, right) => (left.node < right.node ? -1 : 1));
  const minority = findMinority(nodes, check.nodes.length);
  const summary = minority.join(' ');
  if (check.reported.get(machine) === summary) return [];
  check.reported.set(machine, summary);
  const name = machine === MASTER_MACHINE ? '*' : (machines.findName(machine) ?? `#${machine}`);
  return [{ kind: 'diverged', index, machine: name, nodes, minority }];
}

function findMinority(nodes: readonly NodeHash[], requested: number): readonly string[] {
  const counts = new Map<string, number>();
  for (const { hash } of nodes) counts.set(hash, (counts.get(hash) ?? 0) + 1);
  const [majority] = [...counts].find(([, count]) => count * 2 > requested) ?? [];
  if (majority === undefined) return [];
  return nodes.filter(({ hash }) => hash !== majority).map(({ node }) => node);
}
