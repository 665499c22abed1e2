import type { HostSettings } from '../toolkit/host/index.js';
import type { RaftStatus } from '../toolkit/raft/index.js';
import type { RaftService } from '../toolkit/server/index.js';
import { Violation } from './checkers/history.js';
import type { ClientMonitor } from './client-monitor.js';
import type { SimulatedCluster } from './cluster.js';
import type { Operator } from './operator.js';
import type { PlacedGroupMonitor } from './placed-group.js';
import type { SimulatedClient } from './simulated-client.js';
import { PLACED_GROUP, type SimulatedNode } from './simulated-node.js';
import type { World } from './world.js';

/** Steps that must succeed without faults, each within its own limit. */
type ProgressStep =
  | 'leader'
  | 'successor'
  | 'health'
  | 'command'
  | 'event'
  | 'subscription'
  | 'membership'
  | 'placement'
  | 'catch-up';

type Limits = Readonly<Record<ProgressStep, number>>;

/** In election timeouts. */
const LIMITS: Limits = {
  leader: 12,
  successor: 12,
  health: 80,
  command: 20,
  event: 20,
  subscription: 20,
  membership: 60,
  placement: 80,
  'catch-up': 40,
};
/** Limits after a leadership transfer, which takes a few round trips and no election timeout. */
const HAND_OVER: Limits = { ...LIMITS, leader: 1 };

/**
 * Timeouts of clients do not shrink with the election timeout: each dead host that a client tries costs 3 s.
 */
const MIN_LIMIT_MS: Partial<Limits> = {
  command: 10_000,
  event: 10_000,
  subscription: 10_000,
  'catch-up': 12_000,
};

const EXPECTED: Readonly<Record<ProgressStep, string>> = {
  leader: 'there is no leader',
  successor: 'no healthy node took over',
  health: 'a node with a working disk did not recover',
  command: 'a new command of a client did not commit',
  event: 'the event of a committed command did not reach its subscriber',
  subscription: 'no leader serves a subscription',
  membership: 'a change of the members was neither completed nor refused',
  placement: 'placement did not settle',
  'catch-up': 'a node did not catch up',
};

export interface ProgressOptions {
  readonly world: World;
  readonly cluster: SimulatedCluster;
  readonly operator: Operator;
  readonly placed?: PlacedGroupMonitor | undefined;
  readonly clients: readonly SimulatedClient[];
  readonly settings: Pick<HostSettings, 'electionTicks' | 'tickMs'>;
  /** Runs virtual time until the condition holds. */
  readonly until: (isDone: () => boolean) => Promise<void>;
}

/**
 * Checks the liveness of a group without faults: there is a leader, every client can commit a new command and
 * receives its event, every subscription is served, every membership change completes, and every node catches
 * up.
 */
export class Progress {
  /** See `SimulationReport.clientRecoveryMs`. */
  clientRecoveryMs = 0;
  readonly #options: ProgressOptions;

  constructor(options: ProgressOptions) {
    this.#options = options;
  }

  /** Call after all faults have ended. @throws NoProgress for the first step that exceeds its limit. */
  async check(): Promise<void> {
    const { cluster, operator, placed } = this.#options;
    const sinceMs = this.#options.world.nowMs;
    const monitors = this.#probe();
    await this.#within(sinceMs, LIMITS, 'leader', () => cluster.leader !== undefined);
    await this.#checkClients(sinceMs, LIMITS, monitors);
    await this.#within(sinceMs, LIMITS, 'membership', () => operator.isIdle && operator.pending.length === 0);
    const newest = Math.max(0, ...monitors.map(({ committedIndex }) => committedIndex));
    if (placed) await this.#within(sinceMs, LIMITS, 'placement', () => placed.findUnsettled() === undefined);
    const getReplicas = () =>
      placed?.root === PLACED_GROUP ? cluster.getPlacedProbes(PLACED_GROUP) : cluster.nodes;
    await this.#within(placed ? this.#options.world.nowMs : sinceMs, LIMITS, 'catch-up', () =>
      getReplicas().every(({ raft }) => raft !== undefined && raft.appliedIndex >= newest),
    );
  }

  /** Call when only a majority of the voters is running. Everything except catching up must work. */
  async checkMajority(): Promise<void> {
    const sinceMs = this.#options.world.nowMs;
    const monitors = this.#probe();
    await this.#within(sinceMs, LIMITS, 'leader', () => this.#options.cluster.leader !== undefined);
    await this.#checkClients(sinceMs, LIMITS, monitors);
  }

  /** Call after all faults have ended. No node may stay sick. */
  async checkHealth(): Promise<void> {
    const { cluster, world } = this.#options;
    await this.#within(world.nowMs, LIMITS, 'health', () =>
      cluster.nodes.every(({ raft }) => !raft?.groupStatus.node?.health.isSick),
    );
  }

  /** Call while one voter of a healthy group is sick or silent. The others must take over, and serve the clients. */
  async checkWithout(lost: SimulatedNode): Promise<void> {
    const { cluster, world } = this.#options;
    const monitors = this.#probe(lost);
    await this.#checkClients(world.nowMs, LIMITS, monitors);
    // A bad disk only shows when there is something to write.
    if (monitors.length === 0) return;
    await this.#within(world.nowMs, LIMITS, 'successor', () => (cluster.leader ?? lost) !== lost);
  }

  /**
   * Call after a healthy leader has transferred its leadership. The group must not need an election timeout.
   */
  async checkHandOver(): Promise<void> {
    const sinceMs = this.#options.world.nowMs;
    const monitors = this.#probe();
    await this.#within(sinceMs, HAND_OVER, 'leader', () => this.#options.cluster.leader !== undefined);
    await this.#checkClients(sinceMs, HAND_OVER, monitors);
  }

  /**
   * Like {@link checkHandOver}, but does not check clients. They may be connected to a removed node, and then
   * need longer.
   */
  async checkLeader(): Promise<void> {
    const { cluster, world } = this.#options;
    await this.#within(world.nowMs, HAND_OVER, 'leader', () => cluster.leader !== undefined);
  }

  /** Sends a new command through every client that was given the address of a running node. */
  #probe(lost?: SimulatedNode): readonly ClientMonitor[] {
    const monitors = this.#listReaching(lost);
    for (const monitor of monitors) monitor.probe();
    return monitors;
  }

  #listReaching(lost?: SimulatedNode): readonly ClientMonitor[] {
    const { clients, cluster } = this.#options;
    const running = cluster.nodes.filter((node) => !cluster.isHeldDown(node)).filter((node) => node !== lost);
    const reaching = clients.filter(({ addresses }) =>
      running.some(({ address }) => addresses.includes(address)),
    );
    return reaching.map(({ monitor }) => monitor);
  }

  async #checkClients(sinceMs: number, limits: Limits, probed: readonly ClientMonitor[]): Promise<void> {
    // A removal that was pending at the probe may since have taken the only node of a tied client.
    const listMonitors = () => this.#listReaching().filter((monitor) => probed.includes(monitor));
    await this.#within(sinceMs, limits, 'command', () =>
      listMonitors().every(({ hasCommitted }) => hasCommitted),
    );
    await this.#within(sinceMs, limits, 'event', () =>
      listMonitors().every(({ hasReceived }) => hasReceived),
    );
    await this.#within(sinceMs, limits, 'subscription', () =>
      listMonitors().every(({ hasLiveSubscriptions }) => hasLiveSubscriptions),
    );
    this.clientRecoveryMs = Math.max(this.clientRecoveryMs, Math.round(this.#getElapsedMs(sinceMs)));
  }

  /** Counts from the latest start of a node, repair of the only voter, or effect of a slow link, if that is later. */
  #getElapsedMs(sinceMs: number): number {
    const { cluster, world } = this.#options;
    const { lastSlowArrivalMs } = world.network.links;
    return world.nowMs - Math.max(sinceMs, cluster.lastStartMs, cluster.repairEndMs, lastSlowArrivalMs);
  }

  async #within(sinceMs: number, limits: Limits, step: ProgressStep, isDone: () => boolean): Promise<void> {
    const { clients, cluster, settings, until } = this.#options;
    const limitMs = Math.max(
      limits[step] * settings.electionTicks * settings.tickMs,
      MIN_LIMIT_MS[step] ?? 0,
    );
    await until(() => {
      if (isDone()) return true;
      if (this.#getElapsedMs(sinceMs) < limitMs) return false;
      const unsettled = this.#options.placed?.findUnsettled();
      throw new NoProgress(
        `${EXPECTED[step]} within ${limitMs} ms${unsettled ? `; ${unsettled}` : ''}`,
        cluster.nodes,
        clients,
      );
    });
  }
}

/** A step did not succeed in time although there were no faults. */
export class NoProgress extends Violation {
  override name = 'NoProgress';

  /** @param what The missing progress and its time limit. */
  constructor(what: string, nodes: readonly SimulatedNode[], clients: readonly SimulatedClient[]) {
    const placed = nodes.flatMap((node) =>
      node.placed.map((raft) => `${raft.group}: ${describeNode(node, raft)}`),
    );
    const lines = [
      what,
      ...nodes.map((node) => describeNode(node, node.raft)),
      ...placed,
      ...clients.map((client) => client.describe()),
    ];
    super('NoProgress', lines.join('\n  '));
  }
}

/** Describes in one line the node's role, term, leader, voters log and pending work. */
function describeNode(node: SimulatedNode, raft: RaftService | undefined): string {
  const { id, lives } = node;
  const status = raft?.status;
  if (!raft || !status) return `${id} (life ${lives}) waits for ${describeStart(node)}`;
  const { configuration, leader, role, term } = status;
  const { learners, voters, votersOutgoing } = configuration;
  const members = [
    `voters ${voters.join(' ')}`,
    ...(votersOutgoing.length > 0 ? [`outgoing voters ${votersOutgoing.join(' ')}`] : []),
    ...(learners.length > 0 ? [`learners ${learners.join(' ')}`] : []),
  ];
  const log = `applied ${raft.appliedIndex}, committed ${status.commit}, last ${status.lastIndex}`;
  return (
    `${id} (life ${lives}) is ${role} in term ${term}, leader ${leader || 'unknown'}, ${members.join(', ')}, ` +
    `${log}, waits for ${describeWait(status)}`
  );
}

function describeStart({ hasStarted, isNewcomer, isUp, raft }: SimulatedNode): string {
  if (!isUp) return 'its process to be started';
  if (raft) return 'a majority of the first members to begin the group';
  return isNewcomer && !hasStarted ? 'an answer to its request to join' : 'its log to be read';
}

function describeWait(status: RaftStatus): string {
  const { applied, commit, configuration, lastIndex, leader, leadTransferee, progress, role } = status;
  if (role === 'candidate' || role === 'pre-candidate') return 'votes';
  if (applied < commit) return `entry ${applied + 1} to be applied`;
  if (role === 'follower') return leader ? 'entries' : 'a leader';
  if (leadTransferee) return `${leadTransferee} to take over`;
  if (commit === lastIndex)
    return configuration.votersOutgoing.length > 0 ? 'the joint configuration to end' : 'nothing';
  const late = progress.filter(({ match }) => match < lastIndex);
  const peers = late.map(
    ({ id, isPaused, match, state }) => `${id} (${state}${isPaused ? ', paused' : ''}, has ${match})`,
  );
  return `acknowledgements of ${peers.join(', ')}`;
}
