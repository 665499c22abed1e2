import type { Random } from '../toolkit/base/index.js';
import { type HostSettings, resolveSettings } from '../toolkit/host/index.js';
import { DEFAULT_GROUP } from '../toolkit/protocol/index.js';
import { createEqualStateCheck, createRaftCheck } from './built-in-checks.js';
import { StateHashes } from './checkers/client-guarantees.js';
import { HistoryRecorder, Violation } from './checkers/history.js';
import { createProbe, SimulatedCluster } from './cluster.js';
import type { Extension } from './extension.js';
import { drawSchedule, drawWeights, FaultInjector, type PlannedFault } from './faults/schedule.js';
import type { FaultKind } from './faults/weights.js';
import { addHostile, createHostileCheck, HostileClient } from './hostile/index.js';
import { Maintenance } from './maintenance.js';
import { Operator } from './operator.js';
import type { Check, NodeProbe, SimulationOptions } from './options.js';
import { PlacedGroupMonitor } from './placed-group.js';
import { NoProgress, Progress } from './progress.js';
import { integerBetween, Randomness } from './scheduler.js';
import type { SimulationReport } from './simulate.js';
import { SimulatedClient } from './simulated-client.js';
import { PLACED_GROUP } from './simulated-node.js';
import { addStress } from './stress.js';
import { readRaftMessages, type TraceEvent } from './trace.js';
import { World } from './world.js';

const DEFAULT_NODES = 3;
const DEFAULT_CLIENTS = 2;
const DEFAULT_DURATION_MS = 20_000;
const DEFAULT_HEALING_MS = 60_000;
const DEFAULT_THINK_MS = 20;
const DEFAULT_FAULT_EVERY_MS = 1_000;
const MAX_REPORTED_EVENTS = 500;
/** Faults pause about this often, to check that the group makes progress. */
const PERIOD_MS = 10_000;

/**
 * Draws settings that cause snapshots and state checks in every run, and log tails so short that some
 * followers need a snapshot.
 */
function drawSettings(random: Random): Partial<HostSettings> {
  return {
    snapshotEntries: integerBetween(random, 20, 400),
    snapshotTailEntries: integerBetween(random, 0, 60),
    promotionLagEntries: integerBetween(random, 1, 40),
    snapshotBytes: integerBetween(random, 2_000, 200_000),
    stateCheckEntries: integerBetween(random, 20, 400),
  };
}

function haveAppliedAll(replicas: readonly NodeProbe[]): boolean {
  const last = Math.max(...replicas.map(({ raft }) => raft.lastIndex));
  return replicas.every(({ raft }) => raft.appliedIndex === last);
}

/** One run: a simulated world with a cluster and clients. */
export class Simulation {
  readonly #options: SimulationOptions;
  readonly #extension: Extension | undefined;
  readonly #seed: number;
  readonly #world: World;
  readonly #cluster: SimulatedCluster;
  readonly #operator: Operator;
  readonly #clients: readonly SimulatedClient[];
  readonly #hostile: HostileClient | undefined;
  readonly #faultInjector: FaultInjector;
  readonly #history: HistoryRecorder;
  readonly #checks: readonly Check[];
  readonly #placed: PlacedGroupMonitor | undefined;
  readonly #progress: Progress;
  readonly #maintenance: Maintenance;
  readonly #faults: readonly PlannedFault[];
  #stateHash: string | undefined;

  constructor(given: SimulationOptions, extension?: Extension) {
    const stressed = given.stress ? addStress(given) : given;
    const options = given.hostile ? addHostile(stressed) : stressed;
    const { checks = [], clients = DEFAULT_CLIENTS, nodes = DEFAULT_NODES, seed = 1 } = options;
    const { lastRound, thinkMs = DEFAULT_THINK_MS, tiedClients = 0, workload } = options;
    this.#options = options;
    this.#extension = extension;
    this.#seed = seed;
    const randomness = new Randomness(seed);
    const world = new World(randomness);
    this.#world = world;
    world.scheduler.trace.observe = options.onEvent;
    this.#history = new HistoryRecorder(() => world.nowMs);
    const { limits = {}, machines, membership = false, principals = [] } = options;
    const settings = { ...drawSettings(randomness.fork('settings')), ...options.settings };
    const root = options.placed ? PLACED_GROUP : DEFAULT_GROUP;
    const hasPlacement = options.placed || (options.splits ?? 0) > 0;
    this.#cluster = new SimulatedCluster({
      world,
      randomness,
      machines,
      services: options.services,
      access: principals.length > 0 ? (options.access ?? {}) : undefined,
      membership,
      placement: hasPlacement
        ? { root, onDeleting: (group, id) => this.#placed?.deleting(group, id) }
        : undefined,
      description: extension?.description,
      openSandbox: extension?.openSandbox,
      createIsRevoked: extension?.createIsRevoked,
      settings,
      limits,
      nodes,
    });
    if (options.stress)
      for (const [at, node] of this.#cluster.nodes.entries()) if (at % 2 === 1) node.doubleMessageLimit();
    this.#operator = new Operator(world, this.#cluster);
    const placed = hasPlacement
      ? new PlacedGroupMonitor({
          world,
          cluster: this.#cluster,
          operator: this.#operator,
          randomness,
          simulation: options,
          expectsDivergence: extension?.expectsDivergence,
          allows: (change) => extension?.allows(change) ?? true,
          hastenFault: (delayMs) => this.#faultInjector.hasten(delayMs),
        })
      : undefined;
    this.#placed = placed;
    this.#clients = Array.from({ length: clients }, (_, at) => {
      const name = `client-${at + 1}`;
      const tiedAddresses = at < tiedClients ? this.#tie(name, at) : undefined;
      const addresses = (): readonly string[] => tiedAddresses ?? this.#cluster.addresses;
      return new SimulatedClient({
        world,
        name,
        randomness,
        principal: principals[at % principals.length],
        history: this.#history,
        workload,
        lastRound,
        thinkMs,
        group: root,
        limits,
        addresses,
      });
    });
    const names = this.#clients.map(({ name }) => name);
    this.#faultInjector = new FaultInjector({
      world,
      cluster: this.#cluster,
      operator: this.#operator,
      placed,
      clients: names,
      randomness,
    });
    this.#progress = new Progress({
      world,
      cluster: this.#cluster,
      operator: this.#operator,
      placed,
      clients: this.#clients,
      settings: resolveSettings(settings),
      until: (isDone) => this.#until(isDone),
    });
    const hashes = new StateHashes();
    this.#hostile = options.hostile ? new HostileClient(world, this.#cluster, randomness) : undefined;
    this.#checks = [
      createEqualStateCheck(options, extension?.expectsDivergence, hashes),
      createRaftCheck(),
      ...(options.hostile ? [createHostileCheck(world, this.#cluster, hashes)] : []),
      ...(options.placed ? [] : checks.map((create) => create())),
    ];
    this.#observeMessages();
    const weights = drawWeights(randomness.fork('swarm'), options.faults);
    this.#faults = this.#drawFaults(randomness, weights);
    this.#maintenance = new Maintenance({
      world,
      cluster: this.#cluster,
      operator: this.#operator,
      clients: this.#clients,
      progress: this.#progress,
      faults: new Set([...weights].flatMap(([kind, weight]) => (weight > 0 ? [kind] : []))),
      random: randomness.fork('maintenance'),
      until: (isDone) => this.#until(isDone),
    });
  }

  /** Restricts a client to one node. Returns the address of that node. */
  #tie(client: string, at: number): readonly string[] {
    const { addresses, nodes } = this.#cluster;
    const tied = at % nodes.length;
    const node = nodes[tied]?.id;
    this.#world.network.links.refuse((from, to) => from === client && to !== node);
    return addresses.slice(tied, tied + 1);
  }

  /** Runs everything. Call it once. Rejects with the first violation. */
  async run(): Promise<SimulationReport> {
    const restoreGlobals = this.#world.enter();
    try {
      this.#cluster.startAll();
      for (const client of this.#clients) client.start();
      this.#hostile?.start();
      await this.#runPeriods();
      await this.#extension?.afterFaults?.({
        world: this.#world,
        cluster: this.#cluster,
        operator: this.#operator,
        clients: this.#clients,
        progress: this.#progress,
        until: (isDone) => this.#until(isDone),
      });
      for (const deployment of this.#options.deployments ?? []) await this.#maintenance.deploy(deployment);
      await this.#recover();
    } finally {
      restoreGlobals();
    }
    const history = this.#history.operations();
    for (const check of [...this.#checks, ...(this.#placed?.checks ?? [])]) check.ended?.(history);
    return this.report();
  }

  report(): SimulationReport {
    const { trace } = this.#world.scheduler;
    const operations = { returned: 0, unknown: 0, failed: 0 };
    for (const { outcome } of this.#history.operations()) operations[outcome.kind] += 1;
    return {
      seed: this.#seed,
      traceHash: trace.hash,
      simulatedMs: Math.round(this.#world.nowMs),
      clientRecoveryMs: this.#progress.clientRecoveryMs,
      events: trace.count,
      operations,
      faults: Object.fromEntries(this.#faultInjector.counts),
      plannedFaults: this.#faults.length,
      messages: { ...this.#world.network.counts },
      lives: this.#cluster.lives,
      endedByDisk: this.#cluster.endedByDisk,
      moves: this.#placed?.moves ?? 0,
      splits: this.#placed?.splits ?? 0,
      appliedIndex: Math.min(...this.#cluster.probes.map(({ raft }) => raft.appliedIndex)),
      stateHash: this.#stateHash,
    };
  }

  /** The latest events of the run. */
  lastEvents(): readonly TraceEvent[] {
    return this.#world.scheduler.trace.last(MAX_REPORTED_EVENTS);
  }

  #observeMessages(): void {
    const observers = this.#checks.filter((check) => 'sent' in check);
    this.#world.network.onSent = (machine, bytes) => {
      const node = this.#cluster.node(machine);
      try {
        if (node) this.#placed?.sent(bytes);
        if (!node || node.isWiped) return;
        readRaftMessages(bytes, (message) => {
          for (const check of observers) check.sent?.(message);
        });
      } catch (error) {
        // `Connection.send` must not throw.
        this.#world.fail(error);
      }
    };
  }

  #drawFaults(randomness: Randomness, weights: ReadonlyMap<FaultKind, number>): readonly PlannedFault[] {
    const { durationMs = DEFAULT_DURATION_MS, faultEveryMs = DEFAULT_FAULT_EVERY_MS } = this.#options;
    return drawSchedule({
      random: randomness.fork('schedule'),
      weights,
      durationMs,
      everyMs: faultEveryMs,
    });
  }

  /** Alternates periods with faults and quiet periods in which the group must make progress. */
  async #runPeriods(): Promise<void> {
    const { durationMs = DEFAULT_DURATION_MS, steps = Infinity } = this.#options;
    const { scheduler } = this.#world;
    const periods = Math.round(durationMs / (this.#extension?.periodMs ?? PERIOD_MS));
    const periodMs = durationMs / Math.max(1, periods);
    for (let fromMs = 0; fromMs < durationMs && scheduler.trace.count < steps; fromMs += periodMs) {
      this.#operator.allowUnfinished();
      this.#placed?.startChanging();
      const stage = { world: this.#world, cluster: this.#cluster, operator: this.#operator };
      const endSteps = this.#extension?.beginFaults(stage);
      await this.#runWithFaults(fromMs, periodMs);
      endSteps?.();
      this.#placed?.stopChanging();
      this.#faultInjector.end();
      this.#cluster.startAll();
      this.#operator.finishChanges();
      scheduler.note('world', 'quiet');
      await this.#progress.check();
      // Its tasks count on the voters of `main` being the nodes that clients need.
      if (!this.#placed) await this.#maintenance.run();
    }
  }

  async #runWithFaults(fromMs: number, periodMs: number): Promise<void> {
    const { steps = Infinity, withoutFaults = [] } = this.#options;
    const { scheduler } = this.#world;
    const isNow = ({ atMs, id }: PlannedFault): boolean =>
      atMs >= fromMs && atMs < fromMs + periodMs && !withoutFaults.includes(id);
    this.#faultInjector.plan(this.#faults.filter(isNow), fromMs);
    const endMs = this.#world.nowMs + periodMs;
    // Guarantees an event at the end of the period, even if nothing else happens.
    this.#world.after(periodMs, 'end-of-faults', () => undefined);
    await this.#until(() => this.#world.nowMs >= endMs || scheduler.trace.count >= steps);
  }

  /** Stops the clients, and waits until all nodes have applied the same log. */
  async #recover(): Promise<void> {
    const { healingMs = DEFAULT_HEALING_MS } = this.#options;
    const limitMs = this.#world.nowMs + healingMs;
    for (const client of this.#clients) client.stop();
    this.#hostile?.stop();
    await this.#waitFor(limitMs, 'every client has stopped', () =>
      this.#clients.every((client) => client.isStopped),
    );
    await this.#waitFor(
      limitMs,
      'the queues between split groups are empty',
      () => this.#placed?.isDrained ?? true,
    );
    await this.#waitFor(limitMs, 'all nodes have applied the same log', () => {
      const { nodes, probes } = this.#cluster;
      return (
        probes.length === nodes.length && [probes, ...(this.#placed?.probes ?? [])].every(haveAppliedAll)
      );
    });
    if (this.#clients.length > 0 && this.#clients.every(({ monitor }) => monitor.calls === 0))
      throw new IdleWorkload();
    const nodes = this.#cluster.probes;
    this.#stateHash = nodes[0]?.raft.stateHash;
    for (const check of this.#checks) check.healed?.(nodes);
    this.#placed?.healed();
  }

  async #waitFor(limitMs: number, what: string, isDone: () => boolean): Promise<void> {
    await this.#until(() => {
      if (isDone()) return true;
      if (this.#world.nowMs < limitMs) return false;
      throw new NoProgress(`timed out before ${what}`, this.#cluster.nodes, this.#clients);
    });
  }

  #until(isDone: () => boolean): Promise<void> {
    const { scheduler } = this.#world;
    return this.#world.run(() => {
      const name = scheduler.lastOwner;
      const node = name === undefined ? undefined : this.#cluster.node(name);
      const probe = node && createProbe(node);
      if (probe) for (const check of this.#checks) check.stepped?.(probe);
      if (node) this.#placed?.stepped(node);
      if (node) this.#extension?.stepped(node);
      if (node?.isWiped) for (const check of this.#checks) check.steppedUnseen?.(node.id);
      return isDone();
    });
  }
}

/** The workload called no machine or service, so the run tested nothing. */
class IdleWorkload extends Violation {
  override name = 'IdleWorkload';

  constructor() {
    super(
      'IdleWorkload',
      'the workload called no machine and no service, so nothing was tested: call a generated client in `workload`, ' +
        'and await the call',
    );
  }
}
