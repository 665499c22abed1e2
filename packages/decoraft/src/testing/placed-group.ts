import type { Random } from '../toolkit/base/index.js';
import { getMemberIds } from '../toolkit/host/index.js';
import {
  type GroupPlacement,
  isMoving,
  PLACEMENT_NAME,
  type PlacementTable,
  type PlacementView,
} from '../features/placement/index.js';
import { Split } from '../features/split/index.js';
import { DEFAULT_GROUP, getNodeName, groupServiceName } from '../toolkit/protocol/index.js';
import type { Configuration, Message } from '../toolkit/raft/index.js';
import { serviceId } from '../toolkit/rpc/index.js';
import type { RaftService } from '../toolkit/server/index.js';
import { createEqualStateCheck, createRaftCheck } from './built-in-checks.js';
import { InvariantViolated } from './checkers/history.js';
import { Ownership } from './checkers/ownership.js';
import { createPlacedProbe, type SimulatedCluster } from './cluster.js';
import type { Extension } from './extension.js';
import type { Operator } from './operator.js';
import type { Check, NodeProbe, SimulationOptions } from './options.js';
import { choose, millisecondsBetween, type Randomness } from './scheduler.js';
import { PLACED_GROUP, type SimulatedNode } from './simulated-node.js';
import { readRaftMessages } from './trace.js';
import type { World } from './world.js';

const REPLICAS = 3;
const DRAIN_EVERY_MS = [200, 3_000] as const;
const SPLIT_EVERY_MS = [100, 1_000] as const;
/** The phases of a small split last milliseconds. This part of them attracts a fault, within this time. */
const HIT_SHARE = 0.3;
const HIT_WITHIN_MS = 5;

export interface PlacedGroupOptions extends Pick<Extension, 'allows' | 'expectsDivergence'> {
  readonly world: World;
  readonly cluster: SimulatedCluster;
  readonly operator: Operator;
  readonly randomness: Randomness;
  readonly simulation: SimulationOptions;
  /** See `FaultInjector.hasten`. */
  readonly hastenFault: (delayMs: number) => void;
}

/** The placed group, or a group that a split has created. */
interface Group {
  readonly name: string;
  readonly service: number;
  readonly checks: readonly Check[];
  /** The newest configuration that any replica has applied. */
  newest?: { readonly index: number; readonly configuration: Configuration };
}

/** Keeps moving and splitting the placed group of a simulation, and checks that this is safe and ends. */
export class PlacedGroupMonitor {
  /** The number of times that a node has received the vote of another one. */
  moves = 0;
  /** The group of the user's machines. */
  readonly root: string;
  readonly #options: PlacedGroupOptions;
  readonly #drains: Random;
  readonly #splits: Random;
  readonly #groups = new Map<string, Group>();
  readonly #ownership = new Ownership();
  #period = 0;

  constructor(options: PlacedGroupOptions) {
    const { randomness, simulation } = options;
    this.#options = options;
    this.#drains = randomness.fork('drains');
    this.#splits = randomness.fork('splits');
    this.root = simulation.placed ? PLACED_GROUP : DEFAULT_GROUP;
    if (simulation.placed)
      this.#add(PLACED_GROUP, [createRaftCheck(), ...(simulation.checks ?? []).map((create) => create())]);
  }

  /** The number of finished splits. */
  get splits(): number {
    return readTable(this.#options.cluster.leader).groups.filter(({ split }) => split?.isDone).length;
  }

  get checks(): readonly Check[] {
    return [...this.#groups.values()].flatMap(({ checks }) => checks);
  }

  /** The replicas of each group. */
  get probes(): readonly (readonly NodeProbe[])[] {
    return [...this.#groups.keys()].map((name) => this.#options.cluster.getPlacedProbes(name));
  }

  /** Whether each group has all its voters, so that it survives the loss of any node. */
  get isComplete(): boolean {
    const { cluster } = this.#options;
    const founded = cluster.nodes.flatMap((node) => readTable(node).groups.map(({ name }) => name));
    return [...new Set([...this.#groups.keys(), ...founded])].every((name) => {
      const { voters = [], votersOutgoing = [] } = this.#groups.get(name)?.newest?.configuration ?? {};
      const hasLog = (id: string): boolean =>
        cluster.node(getNodeName(id))?.findReplica(name)?.status?.id === id;
      return voters.length >= REPLICAS && [...voters, ...votersOutgoing].every(hasLog);
    });
  }

  /** Whether no group has anything left to send to its neighbours, or to delete after a split. */
  get isDrained(): boolean {
    return [...this.#options.cluster.probes, ...this.probes.flat()].every(({ raft }) => {
      const { links, purge } = raft.replica.get(Split).state;
      return !purge && links.every(({ outgoing }) => outgoing.length === 0);
    });
  }

  /** Returns the name of a placed group for every second fault. */
  pickGroup(random: Random): string | undefined {
    const names = [...this.#groups.keys()];
    return names[Math.floor(2 * random() * names.length)];
  }

  /** Drains one node after another, and splits the group, until {@link stopChanging}. */
  startChanging(): void {
    this.#period += 1;
    this.#repeat('drain', this.#drains, DRAIN_EVERY_MS, () => this.#drainAnother());
    if (this.#options.simulation.splits)
      this.#repeat('split', this.#splits, SPLIT_EVERY_MS, () => this.#maybeSplit());
  }

  stopChanging(): void {
    this.#period += 1;
  }

  /** Must be called after each event of a node. */
  stepped(node: SimulatedNode): void {
    if (this.root === DEFAULT_GROUP && node.raft?.status) this.#checkOwnership(node, node.raft);
    for (const raft of node.runningPlaced) {
      const probe = createPlacedProbe(raft);
      if (!probe) continue;
      // The first replica of a child that starts is a founder.
      const group =
        this.#groups.get(raft.group) ?? this.#add(raft.group, [createRaftCheck(raft.log?.snapshot())]);
      this.#checkVoters(group, raft);
      for (const check of group.checks) check.stepped?.(probe);
      this.#checkOwnership(node, raft);
    }
  }

  #checkOwnership(node: SimulatedNode, { group, replica }: RaftService): void {
    if (!this.#ownership.stepped(group, replica)) return;
    this.#options.world.scheduler.note(node.id, 'split-phase', group);
    if (this.#splits() < HIT_SHARE)
      this.#options.hastenFault(millisecondsBetween(this.#splits, 0, HIT_WITHIN_MS));
  }

  /** Must be called with each message that a node sends. */
  sent(bytes: Uint8Array): void {
    for (const { checks, service } of this.#groups.values()) {
      const observe = (message: Message): void => {
        for (const check of checks) check.sent?.(message);
      };
      readRaftMessages(bytes, observe, service);
    }
  }

  /** See `Check.healed`. */
  healed(): void {
    const replicas = new Map([[DEFAULT_GROUP, this.#options.cluster.probes[0]!.raft.replica]]);
    for (const { checks, name } of this.#groups.values()) {
      const probes = this.#options.cluster.getPlacedProbes(name);
      for (const check of checks) check.healed?.(probes);
      replicas.set(name, probes[0]!.raft.replica);
    }
    this.#ownership.healed(replicas);
  }

  /** Must be called before a node deletes the log of this member. */
  deleting(group: string, id: string): void {
    const { newest } = this.#groups.get(group) ?? {};
    if (!newest || !getMemberIds(newest.configuration).includes(id)) return;
    const finding = `${id} deletes its log while it is a member of ${group}`;
    const indexes = [newest.index];
    this.#options.world.fail(new InvariantViolated({ fact: 'deletion', finding, nodes: [id], indexes }));
  }

  /** Describes what has not reached its place yet; `undefined` if everything has. */
  findUnsettled(): string | undefined {
    const { nodes: all, leader } = this.#options.cluster;
    const { draining, groups } = readTable(leader);
    if (groups.length < this.#groups.size || groups.some(isBusy) || !this.isComplete)
      return `the groups are at ${JSON.stringify(groups)}`;
    const usable = all.filter(({ id }) => !draining.includes(id));
    const expected = usable.length >= REPLICAS ? usable : all;
    for (const { name, nodes } of groups) {
      if (!nodes.every((id) => expected.some((node) => node.id === id)))
        return `${name} stays on ${nodes.join(' ')}`;
      if (!all.some((node) => node.id === nodes[0] && node.findReplica(name)?.isLeader))
        return `${nodes[0]} does not lead ${name}`;
    }
    const misplaced = all.find(({ id, storedGroups }) => {
      const hosted = groups.filter(({ nodes }) => nodes.includes(id));
      return storedGroups.size !== hosted.length || !hosted.every(({ name }) => storedGroups.has(name));
    });
    if (misplaced) return `the files of ${misplaced.id} do not match the table`;
    const voters = leader?.raft?.members.filter(({ role }) => role !== 'learner') ?? [];
    return voters.length === (usable.length >= 5 ? 5 : 3) ? undefined : `main has ${voters.length} voters`;
  }

  #add(name: string, checks: readonly Check[]): Group {
    const service = serviceId(groupServiceName(name));
    const { expectsDivergence, simulation } = this.#options;
    const group = {
      name,
      service,
      checks: [createEqualStateCheck(simulation, expectsDivergence), ...checks],
    };
    this.#groups.set(name, group);
    return group;
  }

  #checkVoters(group: Group, { status }: RaftService): void {
    if (!status || status.applied <= (group.newest?.index ?? REPLICAS - 1)) return;
    const { configuration } = status;
    const before = group.newest?.configuration.voters ?? [];
    group.newest = { index: status.applied, configuration };
    const gone = before.filter((id) => !configuration.voters.includes(id));
    if (gone.length === 0) return;
    if (configuration.voters.length >= before.length) this.moves += 1;
    // A node that has lost its disk gives up its vote when it joins again.
    const id = gone.find((each) => !this.#options.cluster.node(getNodeName(each))?.hasLostDisk);
    if (id === undefined || configuration.voters.length >= REPLICAS) return;
    const finding = `${id} lost its vote in ${group.name}, and only ${configuration.voters.join(', ')} remain`;
    throw new InvariantViolated({ fact: 'enough-voters', finding, nodes: [id], indexes: [status.applied] });
  }

  #repeat(
    kind: 'drain' | 'split',
    random: Random,
    everyMs: readonly [number, number],
    act: () => void,
  ): void {
    const period = this.#period;
    this.#options.world.after(millisecondsBetween(random, ...everyMs), kind, () => {
      if (period !== this.#period) return;
      if (this.#options.allows(kind)) act();
      this.#repeat(kind, random, everyMs, act);
    });
  }

  /** Splits any of the groups, so that the tree grows wide or deep. Nodes refuse it during another split. */
  #maybeSplit(): void {
    const { cluster, operator, simulation } = this.#options;
    const { leader } = cluster;
    const { groups } = readTable(leader);
    if (!leader || groups.length > simulation.splits!) return;
    if (operator.pending.some((what) => what.startsWith('split'))) return;
    const name = groups.length > 0 ? choose(this.#splits, groups).name : this.root;
    operator.request(choose(this.#splits, cluster.up), `split ${name}`, (_, node) => node.splitGroup(name));
  }

  /** Mostly drains a node of a group, and often before the previous move has ended. */
  #drainAnother(): void {
    const { cluster, operator } = this.#options;
    const random = this.#drains;
    const running = cluster.up.filter((node) => node.raft);
    if (running.length === 0) return;
    const by = choose(random, running);
    const { draining, groups } = readTable(by);
    // The newest group, which a split may still be filling.
    const group = groups.at(-1);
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

const isBusy = (group: GroupPlacement): boolean => isMoving(group) || group.split?.isDone === false;

function readTable(node: SimulatedNode | undefined): PlacementView {
  const table = node?.raft?.machines.get(PLACEMENT_NAME) as PlacementTable | undefined;
  return table?.view() ?? { groups: [], draining: [] };
}
