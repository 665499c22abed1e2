import { DecoraftError, type Random } from '../toolkit/base/index.js';
import type { HostSettings } from '../toolkit/host/index.js';
import type { RpcLimits } from '../toolkit/rpc/index.js';
import type { JoinOptions, RaftService } from '../toolkit/server/index.js';
import type { AccessOptions, Machines, NodeProbe } from './options.js';
import { millisecondsBetween, type Randomness } from './scheduler.js';
import { type Death, type LifePhase, type NodeOptions, SimulatedNode } from './simulated-node.js';
import type { World } from './world.js';

export interface ClusterOptions extends Pick<
  NodeOptions,
  'createIsRevoked' | 'description' | 'openSandbox' | 'placement' | 'services'
> {
  readonly world: World;
  readonly randomness: Randomness;
  readonly machines: Machines;
  readonly membership: boolean;
  /** If set, clients need a token: their principal as JSON. */
  readonly access: AccessOptions | undefined;
  readonly settings: Partial<HostSettings>;
  readonly limits: Partial<RpcLimits>;
  readonly nodes: number;
}

/** Delay before the supervisor (systemd, Kubernetes) restarts a process that ended. */
export const RESTART_MS = [300, 1_500] as const;

/** Errors with which a node may stop after an injected disk fault. */
const DISK_ERRORS: ReadonlySet<string> = new Set(['DiskFailed', 'Corrupted']);

/** All machines of the cluster, and the supervisor that restarts processes. */
export class SimulatedCluster {
  /** Initial number of nodes. */
  readonly size: number;
  /** The latest build of a rolling upgrade. New nodes start with it. */
  build: Machines;
  readonly #options: ClusterOptions;
  readonly #nodes = new Map<string, SimulatedNode>();
  /** Addresses that clients were started with. */
  readonly #founding: ReadonlySet<string>;
  readonly #supervision: Random;
  /** Nodes with an injected disk fault: they may stop on their own. */
  readonly #excused = new Set<string>();
  /** Nodes that stay down until they are released. */
  readonly #heldDown = new Set<string>();
  #created = 0;
  #lives = 0;
  #endedByDisk = 0;
  #lastStartMs = 0;

  constructor(options: ClusterOptions) {
    this.#options = options;
    this.build = options.machines;
    this.size = options.nodes;
    this.#supervision = options.randomness.fork('supervision');
    const members = Array.from({ length: options.nodes }, () => this.#nextName());
    const peers = Object.fromEntries(members.map(({ address, id }) => [id, address]));
    this.#founding = new Set(Object.values(peers));
    for (const { address, id } of members) this.#create({ id, address, peers });
  }

  get nodes(): readonly SimulatedNode[] {
    return [...this.#nodes.values()];
  }

  get addresses(): readonly string[] {
    return this.nodes.map(({ address }) => address);
  }

  /** Number of process starts. */
  get lives(): number {
    return this.nodes.reduce((sum, node) => sum + node.lives, this.#lives);
  }

  /** How often a node stopped because of a disk fault. */
  get endedByDisk(): number {
    return this.#endedByDisk;
  }

  /** When the supervisor has last restarted a node that stopped on its own, or when it will. */
  get lastStartMs(): number {
    return this.#lastStartMs;
  }

  /** When the repair of the only voter ends. The repair of another node does not stop the group. */
  get repairEndMs(): number {
    const voters = this.nodes.flatMap(({ raft }) => raft?.status?.configuration.voters ?? []);
    const needed = this.nodes.filter(({ id }) => voters.every((voter) => voter === id));
    return Math.max(0, ...needed.map(({ repairEndMs }) => repairEndMs));
  }

  get up(): readonly SimulatedNode[] {
    return this.nodes.filter((node) => node.isUp);
  }

  /** The leader of the latest term, as far as the nodes know. */
  get leader(): SimulatedNode | undefined {
    const leaders = this.up.filter((node) => node.raft?.isLeader);
    return leaders.toSorted((left, right) => (right.raft?.term ?? 0) - (left.raft?.term ?? 0))[0];
  }

  /** All nodes that have started, as seen by checks. */
  get probes(): readonly NodeProbe[] {
    return this.nodes.map(createProbe).filter((probe) => probe !== undefined);
  }

  /** The replicas of a placed group. */
  getPlacedProbes(group: string): readonly NodeProbe[] {
    return this.nodes.flatMap((node) => createPlacedProbe(node.findReplica(group)) ?? []);
  }

  node(id: string): SimulatedNode | undefined {
    return this.#nodes.get(id);
  }

  /**
   * Whether this is the last node at an address that clients were started with. A client that was
   * disconnected for long would find no node without it. In production, an operator would configure other
   * addresses.
   */
  isLastKnown(node: SimulatedNode): boolean {
    const known = this.nodes.filter(({ address }) => this.#founding.has(address));
    return known.length === 1 && known[0] === node;
  }

  /** Whether the operator has stopped this node, or is stopping it. */
  isHeldDown(node: SimulatedNode): boolean {
    return this.#heldDown.has(node.id);
  }

  startAll(): void {
    this.#heldDown.clear();
    for (const node of this.nodes) node.start();
  }

  /** Ends a node's process, and keeps it down until {@link release}. */
  hold(node: SimulatedNode, death: Death): void {
    this.#heldDown.add(node.id);
    node.kill(death);
  }

  /** Closes a node gracefully, and keeps it down until {@link release}. */
  close(node: SimulatedNode): void {
    this.#heldDown.add(node.id);
    node.close(() => {
      if (!this.#heldDown.has(node.id)) node.start();
    });
  }

  release(node: SimulatedNode): void {
    if (this.#heldDown.delete(node.id)) node.start();
  }

  /** Allows the node to stop on its own because of a disk fault. */
  excuse(node: SimulatedNode): void {
    this.#excused.add(node.id);
  }

  /** Starts a new machine whose node joins the cluster. */
  add(options: JoinOptions): SimulatedNode {
    const { address, id } = this.#nextName();
    const node = this.#create({
      id,
      address,
      peers: { [id]: address },
      join: { ...options, seeds: this.addresses },
    });
    node.start();
    return node;
  }

  /** Removes a machine for good. */
  drop(node: SimulatedNode): void {
    if (!this.#nodes.delete(node.id)) return;
    this.#lives += node.lives;
    node.decommission();
  }

  #nextName(): { readonly id: string; readonly address: string } {
    const id = `n${++this.#created}`;
    return { id, address: `${id}:1` };
  }

  #create(options: Pick<NodeOptions, 'id' | 'address' | 'peers' | 'join'>): SimulatedNode {
    const node = new SimulatedNode({
      ...this.#options,
      ...options,
      getBuild: () => this.build,
      onEnded: (ended, error, phase) => this.#ended(ended, error, phase),
    });
    this.#nodes.set(node.id, node);
    return node;
  }

  #ended(node: SimulatedNode, error: unknown, phase: LifePhase): void {
    const { world } = this.#options;
    const code = error instanceof DecoraftError ? error.code : 'none';
    world.scheduler.note(node.id, 'ended', code);
    if (!this.#mayEnd(node, code, phase)) return world.fail(error);
    if (DISK_ERRORS.has(code)) this.#endedByDisk += 1;
    if (code === 'Corrupted') node.disk.noticed();
    const delayMs = millisecondsBetween(this.#supervision, ...RESTART_MS);
    // An injected error of the disk may only show at the next write, after the faults have ended.
    this.#lastStartMs = Math.max(this.#lastStartMs, world.nowMs + delayMs);
    world.after(delayMs, 'restart', () => {
      if (!this.#heldDown.has(node.id)) node.start();
    });
  }

  #mayEnd(node: SimulatedNode, code: string, phase: LifePhase): boolean {
    if (DISK_ERRORS.has(code)) return this.#excused.has(node.id);
    // A node without free disk space cannot create its log. A running node waits for space instead.
    if (code === 'DiskFull') return phase === 'starting' && node.disk.isFull;
    // A joining node found no leader, or was removed before it had joined.
    return !node.hasStarted && (code === 'Unavailable' || (code === 'InvalidArgument' && node.isNewcomer));
  }
}

export function createProbe(node: SimulatedNode): NodeProbe | undefined {
  const { id, isWiped, lives: life, machines, raft } = node;
  return raft && !isWiped ? { id: raft.status?.id ?? id, life, raft, machines } : undefined;
}

/** Each start of a replica is a life of its own. */
const placedLives = new WeakMap<RaftService, number>();
let placedLifeCount = 0;

export function createPlacedProbe(raft: RaftService | undefined): NodeProbe | undefined {
  const id = raft?.status?.id;
  // A replica that is closing still votes and stores entries, until it has finished its backup.
  if (!raft || id === undefined || (raft.isClosed && raft.groupStatus.phase !== 'closing')) return undefined;
  const life = placedLives.get(raft) ?? ++placedLifeCount;
  placedLives.set(raft, life);
  return new PlacedProbe(id, life, raft);
}

class PlacedProbe implements NodeProbe {
  constructor(
    readonly id: string,
    readonly life: number,
    readonly raft: RaftService,
  ) {}

  /** Built on request, because each event of a node creates a probe, and few checks read the machines. */
  get machines(): NodeProbe['machines'] {
    return Object.fromEntries(this.raft.machines);
  }
}
