import { getErrorMessage, Semaphore } from '../../../toolkit/base/index.js';
import type { RaftNode } from '../../../toolkit/host/index.js';
import { getNodeName } from '../../../toolkit/protocol/index.js';
import type { GroupStatus } from '../../../toolkit/server/index.js';
import { type GroupPlacement, isMoving } from '../records.js';
import type { ClusterView } from './cluster-view.js';
import { findReadyMembers, type Goal, guessNextChange, makeNextChange } from './change-members.js';

/** The number of groups that one node changes at the same time. */
const MAX_CHANGES = 16;
/** While more groups need a leader, those that have one keep it: a transfer is another election. */
const MAX_LEADERLESS = 32;

const toGoal = ({ nodes }: GroupPlacement): Goal => ({ target: nodes, preferred: nodes[0] });

/** Takes the groups that this node leads to their nodes in the table. */
export class Mover {
  readonly #view: ClusterView;
  readonly #changes = new Semaphore(MAX_CHANGES);
  readonly #busy = new Set<GroupStatus>();
  /**
   * The applied index and the revision at which each group was in its place. Spares idle groups the check.
   */
  readonly #checked = new WeakMap<RaftNode, readonly [number, number]>();
  #leaderless = 0;

  constructor(view: ClusterView) {
    this.#view = view;
  }

  /** Must be called regularly. */
  maintain(replicas: readonly GroupStatus[]): void {
    this.#leaderless = replicas.filter(({ node }) => !node?.state.leader).length;
    for (const replica of replicas) this.#maybeMove(replica);
  }

  #maybeMove(group: GroupStatus): void {
    const node = group.servingNode;
    if (!node?.isLeader || this.#busy.has(group)) return;
    const hasLeftMain = this.#view.main.groupStatus.outOfService !== undefined;
    if (!hasLeftMain && !this.#hasWork(group, node)) return;
    this.#busy.add(group);
    void this.#changes
      .run(() => (hasLeftMain ? this.#handOver(node) : this.#move(group, node)))
      .catch((thrown: unknown) =>
        group.ports.logger.log('debug', 'could not move the group; retrying', {
          reason: getErrorMessage(thrown),
        }),
      )
      .finally(() => this.#busy.delete(group));
  }

  #hasWork(group: GroupStatus, node: RaftNode): boolean {
    const { main, table } = this.#view;
    const entry = table.groups.get(group.group);
    if (!entry?.nodes.length || !main.isServing) return false;
    const [index, revision] = this.#checked.get(node) ?? [];
    if (index === node.replica.appliedIndex && revision === entry.revision) return false;
    const { kind } = guessNextChange(node, group.ports, toGoal(entry));
    if (kind === 'done' && !isMoving(entry) && entry.nodes[0] === main.id)
      this.#checked.set(node, [node.replica.appliedIndex, entry.revision]);
    if (kind === 'transfer') return isMoving(entry) || this.#leaderless <= MAX_LEADERLESS;
    return kind === 'done' ? isMoving(entry) : kind !== 'wait';
  }

  /** A node outside of `main` no longer receives the table, so its groups need another leader to move. */
  async #handOver(node: RaftNode): Promise<void> {
    // Without the nodes that were removed earlier, which would hand the group back.
    const members = new Set(this.#view.main.members.map(({ id }) => id));
    const { successors } = node.health;
    const successor = successors.list().find(({ id }) => members.has(getNodeName(id)));
    if (successor && successors.getReadiness(successor.id) === 'ready')
      await node.leadership.transfer(successor.id);
  }

  async #move(group: GroupStatus, node: RaftNode): Promise<void> {
    const view = this.#view;
    while (!view.closed.aborted && this.#hasWork(group, node)) {
      // With an outdated table, a change would still be safe, but the next leader would undo it.
      const [ready] = await Promise.all([findReadyMembers(node, group.ports), view.catchUp()]);
      const entry = view.table.groups.get(group.group);
      if (!entry?.nodes.length) return;
      const change = await makeNextChange(node, toGoal(entry), ready);
      if (change.kind === 'done' && isMoving(entry))
        await (await view.connectToTable()).settle(entry.name, entry.revision);
      if (change.kind === 'done' || change.kind === 'wait') return;
      group.ports.logger.log('debug', 'changed the nodes for a move', { ...change });
    }
  }
}
