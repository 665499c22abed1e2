import { getErrorMessage, type Logger, ThrottledLogger } from '../../../toolkit/base/index.js';
import type { HostPorts, RaftNode } from '../../../toolkit/host/index.js';
import type { GroupMember } from '../../../toolkit/protocol/index.js';
import { chooseOutgoing, chooseVoters, plan, type PlannedNode } from '../planner.js';
import { type GroupPlacement, isMoving, PLACEMENT_NAME } from '../records.js';
import type { ClusterView, TableCopy } from './cluster-view.js';
import type { Declarations } from './declarations.js';
import { findReadyMembers, guessNextChange, makeNextChange } from './change-members.js';

/** The interval and the timeout of the calls that find the nodes that are up. */
const POLL_MS = 1_000;

export interface CoordinatorOptions {
  readonly view: ClusterView;
  readonly declarations: Declarations;
  readonly replicas: number;
  readonly replaceAfterMs: number;
}

interface Contact {
  readonly zone: string;
  /** Set while the node does not respond. */
  readonly downSinceMs: number | undefined;
  readonly isDead: boolean;
}

/** A revision of a moving group, when this node first saw it. */
interface Move {
  readonly revision: number;
  readonly sinceMs: number;
  /** The number of leaving nodes that were dead. */
  readonly deadCount: number;
}

/** Runs the planner on the leader of `main`, and changes the voters of `main`. */
export class Coordinator {
  readonly #options: CoordinatorOptions;
  readonly #ports: HostPorts;
  readonly #logger: Logger;
  /** Empty in each new term, so a node is only dead after one leader has missed it for the whole time. */
  #contacts = new Map<string, Contact>();
  #moves = new Map<string, Move>();
  #term = 0;
  #nextPollMs = 0;
  /** The last input for which the planner had nothing to do. */
  #planned: { readonly table: TableCopy; readonly key: string } | undefined;
  #isBusy = false;

  constructor(options: CoordinatorOptions) {
    this.#options = options;
    this.#ports = options.view.main.groupStatus.ports;
    this.#logger = new ThrottledLogger(this.#ports.logger, this.#ports.clock, 2);
  }

  /** Must be called regularly. */
  maintain(): void {
    const node = this.#options.view.main.groupStatus.servingNode;
    if (!node?.isLeader || this.#isBusy) return;
    this.#isBusy = true;
    void this.#coordinate(node)
      .catch((thrown: unknown) => {
        const isExpected = !node.isLeader || this.#options.view.closed.aborted;
        if (!isExpected)
          this.#logger.log('warn', 'could not place the groups; retrying', {
            reason: getErrorMessage(thrown),
          });
      })
      .finally(() => (this.#isBusy = false));
  }

  async #coordinate(node: RaftNode): Promise<void> {
    const { declarations, view } = this.#options;
    if (node.state.term !== this.#term) {
      const { term } = node.state;
      await view.catchUp();
      this.#term = term;
      this.#contacts = new Map();
      this.#nextPollMs = 0;
    }
    // Until then, members may run a build without placement, and would count as down.
    const isActive = PLACEMENT_NAME in view.main.versions;
    const { members } = view.main;
    const isDue = this.#ports.clock.monotonicMs() >= this.#nextPollMs;
    if (isActive && (isDue || members.some(({ id }) => !this.#contacts.has(id)))) await this.#poll(members);
    const missing = declarations.names.filter((name) => !view.table.groups.has(name));
    if (missing.length > 0) {
      const table = await view.connectToTable();
      await Promise.all(missing.map((name) => table.create(name)));
    }
    if (!isActive) return;
    const nodes = members.map(({ id }) => this.#describe(id));
    await this.#assign(nodes, members);
    await this.#changeVoters(node, nodes);
    // A later node with the same ID starts afresh.
    for (const id of view.table.draining) {
      if (!view.main.members.some((member) => member.id === id))
        await (await view.connectToTable()).undrain(id);
    }
  }

  async #poll(members: readonly GroupMember[]): Promise<void> {
    const { replaceAfterMs, view } = this.#options;
    const { clock, logger } = this.#ports;
    const contacts = members.map(async ({ address, id }): Promise<readonly [string, Contact]> => {
      const label = await (await view.connectToNode(address, POLL_MS)).label().catch(() => undefined);
      if (label?.id === id) return [id, { ...label, downSinceMs: undefined, isDead: false }];
      const known = this.#contacts.get(id);
      const { downSinceMs = clock.monotonicMs(), isDead: wasDead, zone = '' } = known ?? {};
      const isDead = clock.monotonicMs() - downSinceMs >= replaceAfterMs;
      if (isDead && !wasDead)
        logger.log('warn', `node ${id} has been down for ${replaceAfterMs} ms; replacing its replicas`);
      return [id, { zone, downSinceMs, isDead }];
    });
    this.#contacts = new Map(await Promise.all(contacts));
    this.#nextPollMs = clock.monotonicMs() + POLL_MS;
  }

  #describe(id: string): PlannedNode {
    const { downSinceMs, isDead, zone } = this.#contacts.get(id)!;
    const isDraining = this.#options.view.table.draining.includes(id);
    return { id, zone, isDraining, state: isDead ? 'dead' : downSinceMs === undefined ? 'up' : 'down' };
  }

  async #assign(nodes: readonly PlannedNode[], members: readonly GroupMember[]): Promise<void> {
    const { declarations, replicas, view } = this.#options;
    const { table } = view;
    const groups = [...table.groups.values()];
    const { stalled, weakened } = this.#reviewMoves(groups, nodes);
    const input = { table, key: JSON.stringify([nodes, stalled.size, [...weakened]]) };
    if (table === this.#planned?.table && input.key === this.#planned.key) return;
    // No node could run the others, so their moves would never end.
    const declared = groups.filter(({ name }) => declarations.covers(name));
    const assignments = plan({ nodes, groups: declared, replicas, stalled, weakened });
    if (assignments.length === 0) return void (this.#planned = input);
    await (
      await view.connectToTable()
    ).assign(
      assignments,
      members.map(({ address, id }) => ({ id, address })),
    );
  }

  /**
   * A move has stalled after `replaceAfterMs`. A node that was dead from its start does not weaken the group
   * again: with a new receiver each time, a slow move would never end.
   */
  #reviewMoves(
    groups: readonly GroupPlacement[],
    nodes: readonly PlannedNode[],
  ): { stalled: ReadonlySet<string>; weakened: ReadonlySet<string> } {
    const nowMs = this.#ports.clock.monotonicMs();
    const living = new Set(nodes.filter(({ state }) => state !== 'dead').map(({ id }) => id));
    const moves = new Map<string, Move>();
    const stalled = new Set<string>();
    const weakened = new Set<string>();
    for (const { leaving, name, revision } of groups.filter(isMoving)) {
      const deadCount = leaving.filter((id) => !living.has(id)).length;
      const known = this.#moves.get(name);
      const move = known?.revision === revision ? known : { revision, sinceMs: nowMs, deadCount };
      moves.set(name, move);
      if (nowMs - move.sinceMs >= this.#options.replaceAfterMs) stalled.add(name);
      if (deadCount > move.deadCount) weakened.add(name);
    }
    this.#moves = moves;
    return { stalled, weakened };
  }

  async #changeVoters(node: RaftNode, nodes: readonly PlannedNode[]): Promise<void> {
    const { main } = this.#options.view;
    const others = main.members.flatMap(({ id, role }) => (role === 'voter' && id !== main.id ? id : []));
    const target = chooseVoters(nodes, [main.id, ...others]);
    const voters = nodes.filter(({ id }) => id === main.id || others.includes(id));
    const surplus = others.filter((id) => !target.includes(id));
    const goal = { target, firstOutgoing: chooseOutgoing(voters, surplus), keepsLearners: true };
    const { kind } = guessNextChange(node, this.#ports, goal);
    if (kind !== 'done' && kind !== 'wait')
      await makeNextChange(node, goal, await findReadyMembers(node, this.#ports));
  }
}
