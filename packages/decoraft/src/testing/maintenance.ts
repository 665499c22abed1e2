import type { Random } from '../toolkit/base/index.js';
import type { SimulatedCluster } from './cluster.js';
import { shuffled } from './faults/fault.js';
import type { FaultKind } from './faults/weights.js';
import type { Undo } from './network.js';
import type { Operator } from './operator.js';
import type { Replica } from '../toolkit/state-machine/index.js';
import type { Deployment } from './options.js';
import type { Progress } from './progress.js';
import { choose } from './scheduler.js';
import type { SimulatedClient } from './simulated-client.js';
import type { SimulatedNode } from './simulated-node.js';
import type { World } from './world.js';

export interface MaintenanceOptions {
  readonly world: World;
  readonly cluster: SimulatedCluster;
  readonly operator: Operator;
  readonly clients: readonly SimulatedClient[];
  readonly progress: Progress;
  /** Kinds of faults enabled in this run. A task only runs if all faults that it needs are enabled. */
  readonly faults: ReadonlySet<FaultKind>;
  readonly random: Random;
  readonly until: (isDone: () => boolean) => Promise<void>;
}

/** A maintenance task and the kinds of faults that it consists of. */
interface Task {
  readonly needs: readonly FaultKind[];
  readonly run: () => Promise<void>;
}

const MIN_VOTERS = 3;
/** Maximum time to wait for clients to complete their rounds. */
const IDLE_MS = 500;
/** Time after a deployment, in which a leader finds out that all members have the new build. */
const DEPLOYED_MS = 5_000;
/** A leader with such flushes would still answer its clients in time, but must hand over. */
const SLOW_FLUSH_MS = 2_000;
/** The time after which no node reports the delays of an earlier fault. */
const RECOVERY_MS = 4_000;
const LEADER_SHARE = 0.75;

function slowDown({ disk }: SimulatedNode): Undo {
  disk.extraFlushMs = SLOW_FLUSH_MS;
  return () => void (disk.extraFlushMs = 0);
}

/**
 * Routine operations on a healthy group in quiet periods. They cannot fail without a bug, so the strictest
 * limits apply.
 */
export class Maintenance {
  readonly #options: MaintenanceOptions;
  readonly #tasks: readonly Task[];

  constructor(options: MaintenanceOptions) {
    this.#options = options;
    this.#tasks = [
      { needs: ['transfer'], run: () => this.#handOver() },
      { needs: ['kill'], run: () => this.#restartInTurn() },
      { needs: ['transfer', 'replace'], run: () => this.#handOverWhileReplacing() },
      { needs: ['remove', 'kill'], run: () => this.#restartMajorityAfterRemoval() },
      { needs: ['hung-disk'], run: () => this.#serveDespite('a hung disk', ({ disk }) => disk.hang()) },
      { needs: ['slow-disk'], run: () => this.#serveDespite('a slow disk', slowDown) },
      {
        needs: ['silent-host'],
        run: () => this.#serveDespite('a silent host', (node) => this.#silence(node)),
      },
    ];
  }

  /** Runs one random task that this run allows. Skips groups that cannot spare a node. */
  async run(): Promise<void> {
    const { cluster, faults, random, until, world } = this.#options;
    // Until such a dial ends, one node cannot send to another, so the group is not healthy yet.
    await until(() => !world.network.hasLostDial);
    const voters = cluster.leader?.raft?.status?.configuration.voters ?? [];
    const tasks = this.#tasks.filter(({ needs }) => needs.every((kind) => faults.has(kind)));
    if (tasks.length > 0 && voters.length >= MIN_VOTERS) await choose(random, tasks).run();
  }

  /** Restarts the nodes one by one in random order, with another build. */
  async deploy({ holdUpgrades = false, machines }: Deployment): Promise<void> {
    const { cluster, operator, progress, random, until, world } = this.#options;
    this.#note('deploy');
    const { leader } = cluster;
    if (leader && leader.raft?.areUpgradesHeld !== holdUpgrades) {
      operator.request(leader, 'hold', (raft) =>
        holdUpgrades ? raft.holdUpgrades() : raft.releaseUpgrades(),
      );
      await this.#waitForOperator();
    }
    for (const node of shuffled(random, cluster.nodes)) {
      cluster.close(node);
      await until(() => !node.isUp);
      node.build = machines;
      cluster.release(node);
      await progress.check();
    }
    const endMs = world.nowMs + DEPLOYED_MS;
    world.after(DEPLOYED_MS, 'limit', () => undefined);
    await until(() => world.nowMs >= endMs);
    // The next deployment would replace this one.
    await until(() => !isBuildingIndexes(cluster.leader?.raft?.replica));
  }

  async #handOver(): Promise<void> {
    const { leader } = this.#options.cluster;
    if (!leader) return;
    this.#note('hand over');
    this.#options.operator.request(leader, 'transfer', (raft) => raft.transferLeadership());
    await this.#waitForOperator();
    await this.#options.progress.checkHandOver();
  }

  /**
   * Restarts the nodes one by one, including the leader, like a rolling upgrade. May also raise the message
   * limits.
   */
  async #restartInTurn(): Promise<void> {
    const { cluster, progress, random } = this.#options;
    this.#note('restart in turn');
    const grows = random() < 0.5;
    // Clients learn the addresses of new members within 7.5 s. Until then, the last node they were started
    // with stays up.
    for (const node of cluster.nodes.filter((one) => !cluster.isLastKnown(one))) {
      cluster.close(node);
      if (node.raft?.isLeader) {
        await this.#options.until(() => !node.raft?.isLeader);
        await progress.checkHandOver();
      }
      await this.#options.until(() => !node.isUp);
      if (grows) node.doubleMessageLimit();
      cluster.release(node);
      await progress.check();
    }
  }

  /**
   * Replaces a voter, and transfers leadership while the configuration entry of the exchange is in flight.
   */
  async #handOverWhileReplacing(): Promise<void> {
    const { clients, cluster, operator, progress, random } = this.#options;
    const { leader } = cluster;
    const others = cluster.nodes.filter((node) => node !== leader && !cluster.isLastKnown(node));
    if (!leader || others.length === 0) return;
    this.#note('hand over while replacing');
    await this.#pauseClients();
    operator.replace(choose(random, others));
    // Clients are paused, so the entry after the one that adds the learner is the one that promotes it.
    const isExchanging = (): boolean => {
      const { applied = 0, configuration, lastIndex = 0 } = leader.raft?.status ?? {};
      return configuration !== undefined && configuration.learners.length > 0 && lastIndex > applied;
    };
    await this.#options.until(() => isExchanging() || operator.isIdle || !leader.raft?.isLeader);
    if (isExchanging()) {
      operator.request(leader, 'transfer', (raft) => raft.transferLeadership());
      await this.#waitForOperator();
      await progress.checkLeader();
    }
    for (const client of clients) client.resume();
    await progress.check();
  }

  /**
   * Removes a node while clients are paused, so that no entry follows. Then restarts only a majority of the
   * others.
   */
  async #restartMajorityAfterRemoval(): Promise<void> {
    const { clients, cluster, operator, progress, random } = this.#options;
    const removable = cluster.nodes.filter((node) => !cluster.isLastKnown(node));
    const { leader } = cluster;
    if (!leader || removable.length === 0) return;
    this.#note('restart a majority after a removal');
    await this.#pauseClients();
    operator.remove(choose(random, removable), leader);
    await this.#waitForOperator();
    const voters = new Set<string>(cluster.leader?.raft?.status?.configuration.voters);
    const members = shuffled(random, cluster.nodes);
    for (const node of members) cluster.hold(node, random() < 0.5 ? 'killed' : 'power-cut');
    const majority = Math.floor(voters.size / 2) + 1;
    const returning = members
      .filter(({ id }) => voters.has(id))
      .toSorted((one, other) => Number(cluster.isLastKnown(other)) - Number(cluster.isLastKnown(one)));
    for (const node of returning.slice(0, majority)) cluster.release(node);
    for (const client of clients) client.resume();
    await progress.checkMajority();
    cluster.startAll();
    await progress.check();
  }

  /** Keeps one fault on one node, usually the leader, until the others have served every client. */
  async #serveDespite(what: string, begin: (node: SimulatedNode) => Undo | undefined): Promise<void> {
    const { clients, cluster, progress, random, until, world } = this.#options;
    await this.#pauseClients();
    const recoveredMs = world.nowMs + RECOVERY_MS;
    await progress.checkHealth();
    await until(() => world.nowMs >= recoveredMs);
    const node = (random() < LEADER_SHARE ? cluster.leader : undefined) ?? choose(random, cluster.nodes);
    this.#note(`serve despite ${what} of ${node.id}`);
    const heal = begin(node);
    for (const client of clients) client.resume();
    await progress.checkWithout(node);
    heal?.();
    await progress.check();
  }

  #silence({ id }: SimulatedNode): Undo {
    return this.#options.world.network.links.cut((from, to) => from === id || to === id);
  }

  /** Waits until the operator's requests are completed or rejected. */
  #waitForOperator(): Promise<void> {
    return this.#options.until(() => this.#options.operator.pending.length === 0);
  }

  async #pauseClients(): Promise<void> {
    const { clients, until, world } = this.#options;
    const endMs = world.nowMs + IDLE_MS;
    world.after(IDLE_MS, 'limit', () => undefined);
    for (const client of clients) client.pause();
    await until(() => world.nowMs >= endMs || clients.every(({ isIdle }) => isIdle));
  }

  #note(what: string): void {
    this.#options.world.scheduler.note('world', 'maintenance', what);
  }
}

function isBuildingIndexes(replica: Replica | undefined): boolean {
  if (!replica?.machines.staged.all.length) return false;
  return replica.upgrades
    .listReleases()
    .some(({ staged }) => staged?.indexes.some(({ pending }) => pending > 0));
}
