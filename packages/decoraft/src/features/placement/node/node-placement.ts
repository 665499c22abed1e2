import {
  createRefusal,
  DecoraftError,
  getErrorMessage,
  sleep,
  type Timer,
  withTimeout,
} from '../../../toolkit/base/index.js';
import { describeProblem, type GroupMember } from '../../../toolkit/protocol/index.js';
import type { RpcServer } from '../../../toolkit/rpc/server/index.js';
import type { NodeGroups } from './node-groups.js';
import {
  type CheckedGroup,
  type GroupStatus,
  type NodePorts,
  type RaftService,
  type ServedGroup,
  ServerGroups,
  toCheckedGroups,
} from '../../../toolkit/server/index.js';
import { PlacementTable } from '../placement-table.machine.js';
import { type PlacementHost, PlacementService } from '../placement.service.js';
import {
  type GroupOverview,
  type LeaderReport,
  type NodeLabel,
  PLACEMENT_NAME,
  type PlacementOverview,
} from '../records.js';
import { assertZonesForDrain, assertZonesForSplit } from '../zones.js';
import { ClusterView } from './cluster-view.js';
import { Coordinator } from './coordinator.js';
import { Courier } from './courier.js';
import type { Declarations } from './declarations.js';
import { Mover } from './mover.js';
import { Replicas } from './replicas.js';
import { createRouteSource } from './routes.js';
import { startSplit } from './start-split.js';

const ROUND_MS = 250;
const SAMPLE_ROUNDS = 20;
const REPORT_TIMEOUT_MS = 3_000;
const CHANGE_TIMEOUT_MS = 25_000;
/** A node whose log has waited this long for one write counts as down. */
const HUNG_MS = 5_000;
/** Longer than a restart or a rolling update of one node. */
const DEFAULT_REPLACE_AFTER_MS = 300_000;

/** How the cluster spreads groups over its nodes. */
export interface PlacementOptions {
  /** The number of nodes of each group, if the cluster has that many; 3 by default. */
  readonly replicas?: 3 | 5;
  /**
   * The failure domain of this node, such as an availability zone. Replicas of a group go to different zones.
   * `startNode` defaults to `DECORAFT_ZONE`, and then to the name of the host. A container cannot see that name, so
   * it has no default, and a cluster with more nodes than replicas refuses to split.
   */
  readonly zone?: string | undefined;
  /** Milliseconds after which the replicas of a node that is down are replaced; 300,000 by default. */
  readonly replaceAfterMs?: number;
}

export interface NodePlacementOptions {
  readonly declarations: Declarations;
  readonly placement: PlacementOptions;
  /** Must not have started. */
  readonly main: RaftService;
  readonly groups: NodeGroups;
  readonly server: RpcServer;
  readonly ports: NodePorts;
}

interface Sample {
  readonly atMs: number;
  readonly commands: number;
}

/** The part of one node in the placement of groups. `features/placement/index.ts` has the overview. */
export class NodePlacement implements PlacementHost {
  readonly #options: NodePlacementOptions;
  readonly #replicaCount: number;
  readonly #declarations: Declarations;
  readonly #view: ClusterView;
  readonly #replicas: Replicas;
  readonly #mover: Mover;
  readonly #coordinator: Coordinator;
  /** The last two samples of each replica, the older one first. */
  readonly #samples = new WeakMap<GroupStatus, readonly Sample[]>();
  readonly #couriers = new WeakMap<GroupStatus, Courier>();
  #timer: Timer | undefined;
  #rounds = 0;

  /** @throws DecoraftError `InvalidArgument` */
  constructor(options: NodePlacementOptions) {
    const { declarations, groups, main, placement, ports, server } = options;
    const { replaceAfterMs = DEFAULT_REPLACE_AFTER_MS, replicas = 3 } = placement;
    const { replicas: store } = ports;
    if (!store)
      throw new DecoraftError('InvalidArgument', 'the options groups and placement need the port replicas');
    const view = new ClusterView({ main, server, ports });
    this.#options = options;
    this.#replicaCount = replicas;
    this.#declarations = declarations;
    this.#view = view;
    this.#replicas = new Replicas({ view, groups, server, store, declarations });
    this.#mover = new Mover(view);
    this.#coordinator = new Coordinator({ view, declarations, replicas, replaceAfterMs });
    ServerGroups.of(server).placed = {
      isDeclared: (group) => declarations.covers(group),
      findHosts: (group) => view.findHosts(group),
      callLeader: (...call) => view.callLeader(...call),
    };
    server.setRoutes(createRouteSource(view, groups));
    main.groupStatus.zone = placement.zone;
    main.groupStatus.addPart({ findProblems: () => this.#replicas.findProblems() });
    main.register(PLACEMENT_NAME, new PlacementTable());
    server.register(PLACEMENT_NAME, new PlacementService(this));
  }

  /** @throws DecoraftError `Unavailable` while the disk hangs, so that the coordinator counts this node as down. */
  get label(): NodeLabel {
    const { main, placement } = this.#options;
    if ([main.groupStatus, ...this.#replicas.running.values()].some(isHung))
      throw createRefusal('Unavailable', `the disk of node ${main.id} hangs; repair it, or replace the node`);
    return { id: main.id, zone: placement.zone ?? '' };
  }

  /** Resolves when the replicas on disk run. Call it when `main` has started, or waits for its peers. */
  async start(): Promise<void> {
    await this.#replicas.resume();
    this.#maintain();
  }

  /** Starts and changes nothing from now on. @param closeGroups Closes all groups of the node. */
  async close(closeGroups: () => Promise<void>): Promise<void> {
    this.#timer?.cancel();
    await this.#view.close();
    await closeGroups();
    await this.#replicas.close();
  }

  /** Whether a replica is on its way to or from this node, and so says nothing about its health. */
  isInTransit({ group }: RaftService): boolean {
    return this.#replicas.isInTransit(group);
  }

  /** Lists all placed groups for a check of the cluster, also those on other nodes. */
  listChecked(): readonly CheckedGroup[] {
    return toCheckedGroups([...this.#view.table.groups.values()], this.#view.main.members);
  }

  /** Lists the declared groups, also those on other nodes, in the same order on every node. */
  listServed(): readonly ServedGroup[] {
    const declarations = this.#declarations;
    return declarations.names.map(
      (name) => this.#options.groups.all.get(name) ?? declarations.getServed(name),
    );
  }

  async startSplit(name: string): Promise<readonly string[]> {
    const view = this.#view;
    // A new cluster first elects a leader, and founds the declared groups.
    const isFounded = (group: string): boolean => Boolean(view.table.groups.get(group)?.nodes.length);
    const isReady = (): boolean => view.main.isServing && this.#declarations.names.every(isFounded);
    for (let leftMs = CHANGE_TIMEOUT_MS; leftMs > 0 && !isReady() && !view.closed.aborted; leftMs -= ROUND_MS)
      await sleep(this.#options.ports.clock, ROUND_MS, view.closed);
    // Without a leader, the command below waits and reports it.
    await view.catchUp().catch(() => undefined);
    // Only `assembleNode` leaves the option out, as in a simulation, whose nodes share no host.
    if (this.#options.placement.zone !== undefined)
      assertZonesForSplit((await this.getOverview()).nodes, name, this.#replicaCount);
    return startSplit(view, name, [view.main, ...this.listServed()]);
  }

  async splitGroup(name: string): Promise<readonly string[]> {
    const view = this.#view;
    const children = await this.startSplit(name);
    while (!children.every((child) => view.table.groups.get(child)?.split?.isDone)) {
      if (view.closed.aborted)
        throw new DecoraftError(
          'Cancelled',
          `the node was closed; the split of ${name} continues without it`,
        );
      await sleep(this.#options.ports.clock, ROUND_MS, view.closed);
    }
    return children;
  }

  async setDraining(node: string, isDraining: boolean): Promise<void> {
    const table = await this.#view.connectToTable(CHANGE_TIMEOUT_MS);
    const ids = this.#view.main.members.map(({ id }) => id);
    if (!ids.includes(node))
      throw new DecoraftError(
        'NotFound',
        `no node has the id ${JSON.stringify(node)}; the nodes are ${ids.join(', ')}`,
      );
    if (!isDraining) return table.undrain(node);
    const { nodes } = await this.getOverview();
    assertZonesForDrain(nodes, node, this.#replicaCount);
    const up = nodes.flatMap(({ id, isUp }) => (isUp ? id : []));
    const remaining = await table.drain(node, up, this.#replicaCount);
    if (remaining < this.#replicaCount) {
      const message = `without ${node}, ${remaining} nodes would remain for ${this.#replicaCount} replicas of each group; add or start a node first`;
      throw new DecoraftError('InvalidArgument', message);
    }
  }

  reportLeaders(): Promise<readonly LeaderReport[]> {
    const led = [...this.#replicas.running.values()].filter(({ servingNode }) => servingNode?.isLeader);
    return Promise.all(led.map((replica) => this.#report(replica)));
  }

  async getOverview(): Promise<PlacementOverview> {
    const { main } = this.#view;
    const responses = await Promise.all(main.members.map((member) => this.#query(member)));
    const leaders = new Map<string, LeaderReport & { readonly leader: string }>();
    for (const { id, reports = [] } of responses) {
      for (const report of reports)
        if (report.term > (leaders.get(report.name)?.term ?? 0))
          leaders.set(report.name, { ...report, leader: id });
    }
    const { table } = this.#view;
    const groups = Array.from(
      table.groups.values(),
      ({ joining, leaving, name, nodes, split }): GroupOverview => {
        const {
          backupAgeMs,
          commandsPerSecond = 0,
          diskBytes = 0,
          leader = '',
          problems = [],
        } = leaders.get(name) ?? {};
        return {
          name,
          nodes,
          joining,
          leaving,
          ...(split && { split }),
          leader,
          diskBytes,
          commandsPerSecond,
          problems,
          ...(backupAgeMs !== undefined && { backupAgeMs }),
        };
      },
    );
    const nodes = responses.map(({ address, id, reports, role, zone }) => ({
      id,
      address,
      zone,
      isUp: reports !== undefined,
      isDraining: table.draining.includes(id),
      votesInMain: role !== 'learner',
      replicas: groups.filter((group) => group.nodes.includes(id) || group.leaving.includes(id)).length,
      leaders: groups.filter(({ leader }) => leader === id).length,
    }));
    return { nodes, groups };
  }

  async #query(
    member: GroupMember,
  ): Promise<GroupMember & { zone: string; reports?: readonly LeaderReport[] }> {
    try {
      const node = await this.#view.connectToNode(member.address, REPORT_TIMEOUT_MS);
      const [{ id, zone }, reports] = await Promise.all([node.label(), node.leaders()]);
      if (id === member.id) return { ...member, zone, reports };
    } catch (thrown) {
      const { logger } = this.#view.main.groupStatus.ports;
      logger.log('debug', `node ${member.id} did not report its groups`, { reason: getErrorMessage(thrown) });
    }
    return { ...member, zone: '' };
  }

  async #report(replica: GroupStatus): Promise<LeaderReport> {
    const { group: name, log, node, ports } = replica;
    const backup = replica.describe().backup;
    const now = this.#takeSample(replica);
    const [before = now] = this.#samples.get(replica) ?? [];
    const commandsPerSecond =
      (1_000 * (now.commands - before.commands)) / Math.max(1, now.atMs - before.atMs);
    const term = node?.state.term ?? 0;
    const measuring = log?.measureUsage?.() ?? Promise.resolve(undefined);
    // A disk that hangs must not hide the other figures.
    const usage = await withTimeout(
      ports.clock,
      REPORT_TIMEOUT_MS / 2,
      measuring,
      () => new Error('timed out'),
    ).catch(() => undefined);
    return {
      name,
      term,
      commandsPerSecond,
      diskBytes: usage ? usage.logBytes + usage.snapshotBytes : 0,
      problems: replica.findProblems().map(describeProblem),
      ...(backup && { backupAgeMs: backup.ageMs }),
    };
  }

  #takeSample({ meters, ports }: GroupStatus): Sample {
    let commands = 0;
    for (const { count, kind } of meters.listMethods()) if (kind === 'cmd') commands += count;
    return { atMs: ports.clock.monotonicMs(), commands };
  }

  #maintain(): void {
    if (this.#view.closed.aborted) return;
    const { clock } = this.#options.ports;
    this.#timer = clock.after(ROUND_MS, () => this.#maintain());
    this.#replicas.maintain();
    this.#coordinator.maintain();
    const replicas = [...this.#replicas.running.values()];
    this.#mover.maintain(replicas);
    for (const group of [this.#view.main.groupStatus, ...replicas]) {
      let courier = this.#couriers.get(group);
      if (!courier) {
        courier = new Courier(group, this.#view);
        this.#couriers.set(group, courier);
        group.addPart(courier);
      }
      courier.followTable();
    }
    if (++this.#rounds % SAMPLE_ROUNDS !== 0) return;
    for (const replica of replicas)
      this.#samples.set(replica, [
        ...(this.#samples.get(replica) ?? []).slice(-1),
        this.#takeSample(replica),
      ]);
  }
}

/** A full disk does not count: moving its replicas could fill the other disks too. */
function isHung({ isDiskFull, node }: GroupStatus): boolean {
  return !isDiskFull && (node?.health.stalledMs ?? 0) >= HUNG_MS;
}
