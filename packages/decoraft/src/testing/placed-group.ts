import type { Random } from '#base';
import { getMemberIds } from '#host';
import { type GroupPlacement, isMoving, PLACEMENT_NAME, type PlacementTable } from '#placement';
import { getNodeName } from '#protocol';
import type { Configuration } from '#raft';
import { InvariantViolated } from './checkers/history.js';
import type { SimulatedCluster } from './cluster.js';
import type { Operator } from './operator.js';
import type { NodeProbe } from './options.js';
import { choose, millisecondsBetween } from './scheduler.js';
import { PLACED_GROUP, type SimulatedNode } from './simulated-node.js';
import type { World } from './world.js';

const REPLICAS = 3;
const DRAIN_EVERY_MS = [200, 3_000] as const;

export interface PlacedGroupOptions {
  readonly world: World;
  readonly cluster: SimulatedCluster;
  readonly operator: Operator;
  readonly random: Random;
}

/** Keeps the placed group of a simulation moving, and checks that its moves are safe and end. */
export class PlacedGroupMonitor {
  /** The number of times that a node has received the vote of another one. */
  moves = 0;
  readonly #options: PlacedGroupOptions;
  /** The newest configuration that any replica has applied. */
  #newest: { readonly index: number; readonly configuration: Configuration } | undefined;
  #period = 0;

  constructor(options: PlacedGroupOptions) {
    this.#options = options;
  }

  /** Drains one node after another until {@link stopDraining}. */
  startDraining(): void {
    const { random, world } = this.#options;
    const period = ++this.#period;
    const next = (): void =>
      world.after(millisecondsBetween(random, ...DRAIN_EVERY_MS), 'drain', () => {
        if (period !== this.#period) return;
        this.#drainAnother();
        next();
      });
    next();
  }

  stopDraining(): void {
    this.#period += 1;
  }

  /** Must be called after each event of a node with a replica. */
  stepped({ raft: { status } }: NodeProbe): void {
    if (!status || status.applied <= (this.#newest?.index ?? REPLICAS - 1)) return;
    const { configuration } = status;
    const before = this.#newest?.configuration.voters ?? [];
    this.#newest = { index: status.applied, configuration };
    const gone = before.filter((id) => !configuration.voters.includes(id));
    if (gone.length === 0) return;
    if (configuration.voters.length >= before.length) this.moves += 1;
    // A node that has lost its disk gives up its vote when it joins again.
    const id = gone.find((each) => !this.#options.cluster.node(getNodeName(each))?.hasLostDisk);
    if (id === undefined || configuration.voters.length >= REPLICAS) return;
    const finding = `${id} lost its vote, and only ${configuration.voters.join(', ')} remain`;
    throw new InvariantViolated({ fact: 'enough-voters', finding, nodes: [id], indexes: [status.applied] });
  }

  /** Must be called before a node deletes the log of this member. */
  deleting(id: string): void {
    if (!this.#newest || !getMemberIds(this.#newest.configuration).includes(id)) return;
    const finding = `${id} deletes its log while it is a member`;
    const indexes = [this.#newest.index];
    this.#options.world.fail(new InvariantViolated({ fact: 'deletion', finding, nodes: [id], indexes }));
  }

  /** Whether the group has all its voters, so that it survives the loss of any node. */
  get isComplete(): boolean {
    const { cluster } = this.#options;
    const { voters = [], votersOutgoing = [] } = this.#newest?.configuration ?? {};
    const hasLog = (id: string): boolean => cluster.node(getNodeName(id))?.placed?.status?.id === id;
    return voters.length >= REPLICAS && [...voters, ...votersOutgoing].every(hasLog);
  }

  /** Describes what has not reached its place yet; `undefined` if everything has. */
  findUnsettled(): string | undefined {
    const { nodes: all, leader } = this.#options.cluster;
    const { draining = [], group } = readTable(leader);
    if (!group || isMoving(group) || !this.isComplete) return `the group is at ${JSON.stringify(group)}`;
    const usable = all.filter(({ id }) => !draining.includes(id));
    const expected = usable.length >= REPLICAS ? usable : all;
    if (!group.nodes.every((id) => expected.some((node) => node.id === id)))
      return `the group stays on ${group.nodes.join(' ')}`;
    const misplaced = all.find((node) => node.hasPlacedFiles !== group.nodes.includes(node.id));
    if (misplaced) return `the files of ${misplaced.id} do not match the table`;
    if (!all.some(({ id, placed }) => id === group.nodes[0] && placed?.isLeader))
      return `${group.nodes[0]} does not lead`;
    const voters = leader?.raft?.members.filter(({ role }) => role !== 'learner') ?? [];
    return voters.length === (usable.length >= 5 ? 5 : 3) ? undefined : `main has ${voters.length} voters`;
  }

  /** Mostly drains a node of the group, and often before the previous move has ended. */
  #drainAnother(): void {
    const { cluster, operator, random } = this.#options;
    const running = cluster.up.filter((node) => node.raft);
    if (running.length === 0) return;
    const by = choose(random, running);
    const { draining = [], group } = readTable(by);
    const id = choose(
      random,
      group?.nodes.length && random() < 0.8 ? group.nodes : running.map((node) => node.id),
    );
    operator.request(by, `drain ${id}`, async (_, node) => {
      await Promise.all(draining.map((other) => node.setDraining(other, false)));
      await node.setDraining(id, true);
    });
  }
}

function readTable(node: SimulatedNode | undefined): {
  readonly group?: GroupPlacement | undefined;
  readonly draining?: readonly string[];
} {
  const view = (node?.raft?.machines.get(PLACEMENT_NAME) as PlacementTable | undefined)?.view();
  return view
    ? { group: view.groups.find(({ name }) => name === PLACED_GROUP), draining: view.draining }
    : {};
}
