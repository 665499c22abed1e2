import { DecoraftError } from '../toolkit/base/index.js';
import type { DecoraftNode } from '../node/index.js';
import type { JoinOptions, RaftService } from '../toolkit/server/index.js';
import type { SimulatedCluster } from './cluster.js';
import type { SimulatedNode } from './simulated-node.js';
import type { SimulatedProcess } from './simulated-process.js';
import type { World } from './world.js';

/** Interval between checks for completed removals. */
const CHECK_INTERVAL_MS = 500;

/**
 * The operator who adds, removes and replaces nodes, transfers leadership and takes snapshots. Uses the
 * public methods of running nodes. Changes interrupted by a fault are completed after the faults.
 */
export class Operator {
  readonly #world: World;
  readonly #cluster: SimulatedCluster;
  /** IDs of nodes that are being removed. */
  readonly #leaving = new Set<string>();
  /** Requests that no node has completed or rejected. */
  readonly #pending = new Set<{ readonly what: string; readonly process: SimulatedProcess }>();
  #isFinishing = false;
  #isChecking = false;

  constructor(world: World, cluster: SimulatedCluster) {
    this.#world = world;
    this.#cluster = cluster;
  }

  /** Whether no node is joining or leaving. */
  get isIdle(): boolean {
    return this.#leaving.size === 0 && this.#cluster.nodes.every(({ hasStarted }) => hasStarted);
  }

  /** Requests that no node has completed or rejected. Requests to a node that died are dropped. */
  get pending(): readonly string[] {
    for (const request of this.#pending) if (!request.process.isAlive) this.#pending.delete(request);
    return Array.from(this.#pending, ({ process, what }) => `${what} (sent to ${process.name})`);
  }

  join(options: JoinOptions): void {
    this.#cluster.add(options);
  }

  /** Requests the removal of a node. Its machine ends once the removal is certain. */
  remove(node: SimulatedNode, by: SimulatedNode): void {
    this.#leave(node.id);
    this.#removeBy(by, node.id);
  }

  /** Destroys a node's disk. The member must be replaced later. */
  lose(node: SimulatedNode): void {
    this.#leave(node.id);
    node.wipe();
  }

  /** Replaces a machine for good with a new one. */
  replace(node: SimulatedNode): void {
    this.#leave(node.id);
    this.#cluster.drop(node);
    this.#cluster.add({ replaces: node.id });
  }

  /** Runs an operation on a node. The node may reject it. */
  request(
    node: SimulatedNode,
    what: string,
    call: (raft: RaftService, assembled: DecoraftNode) => Promise<unknown>,
  ): void {
    const { assembled, process } = node;
    if (!process || !assembled) return;
    const request = { what, process };
    this.#pending.add(request);
    process.schedule(0, what, () => {
      const answer = call(assembled.raft, assembled).finally(() => void this.#pending.delete(request));
      answer.then(
        () => this.#world.scheduler.note(node.id, 'done', what),
        (error: unknown) => {
          if (!(error instanceof DecoraftError)) return this.#world.fail(error);
          this.#world.scheduler.note(node.id, 'refused', `${what}: ${error.code}`);
        },
      );
    });
  }

  /** Retries removals until they succeed. Call it after the faults. */
  finishChanges(): void {
    this.#isFinishing = true;
  }

  /** No longer retries removals interrupted by a fault. */
  allowUnfinished(): void {
    this.#isFinishing = false;
  }

  #leave(id: string): void {
    this.#leaving.add(id);
    if (this.#isChecking) return;
    this.#isChecking = true;
    this.#world.after(CHECK_INTERVAL_MS, 'look', () => this.#checkRemovals());
  }

  #checkRemovals(): void {
    const { leader } = this.#cluster;
    const members = new Set(leader?.raft?.members.map(({ id }) => id));
    for (const id of this.#leaving) {
      if (!leader) break;
      if (!members.has(id)) this.#finishRemoval(id);
      else if (this.#isFinishing) this.#removeBy(leader, id);
    }
    this.#isChecking = this.#leaving.size > 0;
    if (this.#isChecking) this.#world.after(CHECK_INTERVAL_MS, 'look', () => this.#checkRemovals());
  }

  #removeBy(by: SimulatedNode, id: string): void {
    this.request(by, `remove ${id}`, async (raft) => {
      await raft.remove(id);
      this.#finishRemoval(id);
    });
  }

  #finishRemoval(id: string): void {
    this.#leaving.delete(id);
    const node = this.#cluster.node(id);
    if (node) this.#cluster.drop(node);
  }
}
