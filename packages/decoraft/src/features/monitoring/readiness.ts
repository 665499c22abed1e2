/** Selects the problems for which `/readyz` of a node fails. */
import { sleep } from '../../toolkit/base/index.js';
import { isUnready, mergeProblems, type Problem, toProblem } from '../../toolkit/protocol/index.js';
import type { ClusterHealth, GroupStatus, RaftService } from '../../toolkit/server/index.js';
import { LagCheck, READY_TIMEOUT_MS } from './lag.js';

/** The pauses between the attempts of `#findProblems`. Together they outlast a transfer of leadership. */
const PAUSES_MS = [50, 100, 200];
/** How long a node that has just started waits for a leader. Longer than a reconnection and an election. */
const GRACE_MS = 15_000;

/**
 * A node is unready if another node would serve clients better, or if a rolling restart must wait for its vote.
 *
 * So a problem that all nodes share does not count. It would take every node out of service, also for the groups that
 * work, and it would block the deployment that cures the problem.
 */
export class Readiness {
  readonly #listGroups: () => Iterable<RaftService>;
  readonly #checkCluster: () => Promise<ClusterHealth>;
  readonly #lag = new LagCheck();
  #hasBeenReady = false;
  /** In monotonic time; `undefined` until the replicas have read their files. */
  #graceEndMs: number | undefined;
  /**
   * The problems of the whole cluster take seconds to collect, so the next probe uses them. A probe without a problem
   * replaces this object, and so discards the result of a check that is still running.
   */
  #cluster: { problems?: readonly Problem[] } = {};

  constructor(listGroups: () => Iterable<RaftService>, checkCluster: () => Promise<ClusterHealth>) {
    this.#listGroups = listGroups;
    this.#checkCluster = checkCluster;
  }

  /** Resolves within 750 ms. */
  async check(): Promise<readonly Problem[]> {
    const found = await this.#findProblems();
    if (found.length === 0) this.#cluster = {};
    const problems = found.length === 0 || this.#isStarting() ? found : this.#omitShared(found);
    this.#hasBeenReady ||= problems.length === 0;
    return problems;
  }

  get #groups(): readonly GroupStatus[] {
    return Array.from(this.#listGroups(), ({ groupStatus }) => groupStatus);
  }

  /**
   * While this is true, shared problems count too: a group may lack a leader only because this node has
   * restarted, so a rolling restart must not stop the next node yet.
   */
  #isStarting(): boolean {
    if (this.#hasBeenReady) return false;
    const groups = this.#groups;
    const nowMs = groups[0]!.ports.clock.monotonicMs();
    this.#graceEndMs = groups.some(isLoading) ? undefined : (this.#graceEndMs ?? nowMs + GRACE_MS);
    return nowMs < (this.#graceEndMs ?? Infinity);
  }

  #omitShared(problems: readonly Problem[]): readonly Problem[] {
    const cluster = this.#cluster;
    const all = cluster.problems;
    void this.#checkCluster().then((health) => (cluster.problems = health.problems));
    return all ? problems.filter((problem) => !this.#isShared(problem, all)) : problems;
  }

  #isShared({ code, group }: Problem, all: readonly Problem[]): boolean {
    const main = this.#groups[0]!;
    if (code === 'disk-stalled')
      return main.members.every(({ id }) => all.some((other) => other.code === code && other.node === id));
    const ofGroup = all.filter((other) => other.group === group);
    // If another node seems down, the real cause may be that this node is cut off.
    const reachesAll = !all.some((other) => other.code === 'node-down');
    // `replica-lags` means that a read has failed here. If the cluster check finds nothing wrong with this
    // replica, the whole group is stuck, and reads fail on all nodes.
    if (code === 'replica-lags')
      return (
        this.#hasBeenReady &&
        reachesAll &&
        !ofGroup.some((other) => other.node === main.nodeId && isUnready(other))
      );
    const hasNoLeader = ofGroup.some((other) => other.code === 'no-leader');
    return hasNoLeader && (group !== main.group || (reachesAll && code !== 'replica-down'));
  }

  /** Retries if the node has placed groups: their routine leader transfers must not make the node unready. */
  async #findProblems(): Promise<readonly Problem[]> {
    const clock = this.#groups.find(({ isPlaced }) => isPlaced)?.ports.clock;
    if (!clock) return this.#checkOnce(READY_TIMEOUT_MS);
    const deadlineMs = clock.monotonicMs() + READY_TIMEOUT_MS;
    const getRemainingMs = (): number => Math.max(0, deadlineMs - clock.monotonicMs());
    let problems = await this.#checkOnce(READY_TIMEOUT_MS);
    for (const pauseMs of PAUSES_MS) {
      if (problems.length === 0 || getRemainingMs() < 2 * pauseMs) break;
      await sleep(clock, pauseMs);
      problems = await this.#checkOnce(getRemainingMs());
    }
    return problems;
  }

  async #checkOnce(timeoutMs: number): Promise<readonly Problem[]> {
    const checks = this.#groups.map(async (group) => {
      const own = group.findProblems().filter(isUnready);
      // `own` may include problems of other groups. These must not skip the lag check, which also detects
      // that this group has no leader.
      const isSettled = own.some((problem) => (problem.group ?? group.group) === group.group);
      const lag = isSettled ? undefined : await this.#lag.findLag(group, timeoutMs);
      if (lag) return [...own, toProblem(lag, { group: group.group, node: group.nodeId })];
      // Collect the problems of `main` again: the lag check has brought its table of placed groups up to
      // date, and that table shows where this node's vote is missing.
      return group.isPlaced ? own : group.findProblems().filter(isUnready);
    });
    return mergeProblems((await Promise.all(checks)).flat());
  }
}

/** Whether a replica is still starting and busy with its own work, rather than waiting for other nodes. */
function isLoading({ phase, ports }: GroupStatus): boolean {
  return (phase === 'new' || phase === 'starting') && ports.waits.list().length === 0;
}
