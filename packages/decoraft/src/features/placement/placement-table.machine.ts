import { DecoraftError, stableHash } from '../../toolkit/base/index.js';
import {
  assertNotChildGroup,
  checkGroupName,
  DEFAULT_GROUP,
  groupServiceName,
  type MemberAddress,
} from '../../toolkit/protocol/index.js';
import { cmd, qry, StateMachine } from '../../toolkit/state-machine/index.js';
import type { Admission, Assignment, GroupPlacement, PlacementView } from './records.js';
import { planSplit } from './splits.js';

/** Every node keeps a route to every group. */
const MAX_GROUPS = 10_000;
/** Takes a seat so that no disk can claim it. */
const NO_DISK = -1;

/** The first members of a group. */
export interface Founding {
  readonly clusterId: string;
  /** `disk` is 0 until the node has claimed its seat. */
  readonly seats: readonly { readonly id: string; readonly address: string; readonly disk: number }[];
}

/** Lists the nodes of each placed group. Lives in the group `main`, so every node has a copy. */
export class PlacementTable extends StateMachine {
  static override readonly roles = ['decoraft:admin'];
  /** The others split, move and drain, which a full node needs most. */
  static override readonly commandsThatAddData = ['create'];

  /** By the hash that identifies a group in messages. */
  private readonly groups = new Map<number, GroupPlacement>();
  private readonly foundings = new Map<string, Founding>();
  private readonly draining = new Set<string>();
  /** Increases with each change of the view. */
  private changes = 0;

  /** Adds a group without nodes. @returns False if it exists. */
  @cmd create(name: string): boolean {
    assertNotChildGroup(name);
    return this.add(name);
  }

  /**
   * Adds the children of a split. The leader of `parent` then sends them their entities.
   *
   * @param index The current index of the parent's log.
   * @returns Their names.
   */
  @cmd split(parent: string, index: number): string[] {
    const children = planSplit([...this.groups.values()], parent, index);
    for (const { name, split } of children) {
      this.add(name);
      this.put({ ...this.find(name)!, split });
    }
    return children.map(({ name }) => name);
  }

  /** The leader of a child calls this when its group has received the slots. */
  @cmd finishSplit(name: string): void {
    const group = this.find(name);
    if (group?.split) this.put({ ...group, split: { ...group.split, isDone: true } });
  }

  /**
   * Returns how many of the nodes `up` would remain without `node`, and drains it unless those are fewer than
   * `replicas`. One command, so that two concurrent drains cannot both count on the other's node.
   */
  @cmd drain(node: string, up: readonly string[], replicas: number): number {
    const remaining = up.filter((id) => id !== node && !this.draining.has(id)).length;
    if (remaining >= replicas) this.draining.add(node);
    this.changes += 1;
    return remaining;
  }

  @cmd undrain(node: string): void {
    this.draining.delete(node);
    this.changes += 1;
  }

  /**
   * Sets the nodes of groups. The first nodes of a group are its founders. Ignores outdated assignments.
   *
   * @param members Contains the addresses of the founders.
   */
  @cmd assign(assignments: readonly Assignment[], members: readonly MemberAddress[]): void {
    for (const { name, nodes, revision } of assignments) {
      const group = this.find(name);
      if (group?.revision !== revision || nodes.length === 0) continue;
      if (group.nodes.length === 0) this.found(name, nodes, members);
      this.put(reassign(group, nodes));
    }
  }

  /** Ends a move. The leader of the group calls this when its members are exactly the nodes of `revision`. */
  @cmd settle(name: string, revision: number): void {
    const group = this.find(name);
    if (group?.revision === revision)
      this.put({ ...group, revision: revision + 1, joining: [], leaving: [] });
  }

  /**
   * Decides how a node with an empty disk enters a group. Each founder's seat goes to one disk for good: a
   * second one would have forgotten its votes, and two of them could create the group again.
   */
  @cmd claim(name: string, node: string, disk: number): Admission {
    const group = this.find(name);
    const founding = this.foundings.get(name);
    if (!group || !founding || ![...group.nodes, ...group.leaving].includes(node)) return { kind: 'none' };
    const seat = founding.seats.find(({ id }) => id === node);
    const isOwn = seat !== undefined && (seat.disk === 0 || seat.disk === disk);
    if (!isOwn) return { kind: group.nodes.includes(node) ? 'join' : 'none' };
    const { clusterId, seats } = founding;
    this.foundings.set(name, {
      clusterId,
      seats: seats.map((each) => (each.id === node ? { ...each, disk } : each)),
    });
    const founders = seats.map(({ address, id }) => ({ id, address }));
    return { kind: 'found', clusterId, founders, ...(group.split && { split: group.split }) };
  }

  @qry view(): PlacementView {
    return { groups: [...this.groups.values()], draining: [...this.draining] };
  }

  /** Changes whenever {@link view} does. */
  @qry changeCount(): number {
    return this.changes;
  }

  /** Whether so many seats are taken that the other founders cannot create the group again. */
  isFounded(name: string): boolean {
    const { seats = [] } = this.foundings.get(name) ?? {};
    return 2 * seats.filter(({ disk }) => disk !== 0).length > seats.length;
  }

  /**
   * Makes the table describe a restored cluster, before its first start: one node runs all groups, and other
   * nodes can only join them. Any further group starts afresh.
   */
  resetTo(node: MemberAddress, restored: ReadonlyMap<string, { readonly isReady: boolean }>): void {
    this.draining.clear();
    this.foundings.clear();
    for (const name of restored.keys()) this.add(name);
    for (const [key, { name, revision, split }] of this.groups) {
      const state = restored.get(name);
      const group = { name, revision: revision + 1, nodes: state ? [node.id] : [], joining: [], leaving: [] };
      if (state) this.foundings.set(name, { clusterId: '', seats: [{ ...node, disk: NO_DISK }] });
      if (!split) this.put(group);
      else if (state) this.put({ ...group, split: { ...split, isDone: state.isReady } });
      else this.groups.delete(key);
    }
  }

  private add(name: string): boolean {
    const key = toKey(checkGroupName(name));
    const other = key === toKey(DEFAULT_GROUP) ? DEFAULT_GROUP : this.groups.get(key)?.name;
    if (other === name) return false;
    if (other !== undefined)
      throw new DecoraftError(
        'InvalidArgument',
        `groups ${name} and ${other} have the same hash; choose another name`,
      );
    if (this.groups.size >= MAX_GROUPS)
      throw new DecoraftError(
        'InvalidArgument',
        `cannot create ${name}: there are ${MAX_GROUPS} groups; use entities`,
      );
    this.put({ name, revision: 0, nodes: [], joining: [], leaving: [] });
    return true;
  }

  private find(name: string): GroupPlacement | undefined {
    const group = this.groups.get(toKey(name));
    return group?.name === name ? group : undefined;
  }

  private put(group: GroupPlacement): void {
    this.groups.set(toKey(group.name), group);
    this.changes += 1;
  }

  private found(name: string, nodes: readonly string[], members: readonly MemberAddress[]): void {
    const seats = members
      .filter(({ id }) => nodes.includes(id))
      .map(({ address, id }) => ({ id, address, disk: 0 }));
    if (seats.length !== nodes.length)
      throw new DecoraftError('InvalidArgument', `each founder of ${name} needs one address`);
    // Random, so that the group of an earlier cluster with the same nodes is another one.
    const clusterId = `${name}-${Math.floor(this.context.random() * 2 ** 32).toString(16)}`;
    this.foundings.set(name, { clusterId, seats });
  }
}

function toKey(name: string): number {
  return stableHash(groupServiceName(name));
}

/** Returns the entry of a group after an assignment. */
export function reassign(group: GroupPlacement, nodes: readonly string[]): GroupPlacement {
  const isNew = (node: string): boolean => group.joining.includes(node) || !group.nodes.includes(node);
  return {
    ...group,
    revision: group.revision + 1,
    nodes,
    joining: group.nodes.length === 0 ? [] : nodes.filter(isNew),
    leaving: [...group.leaving, ...group.nodes].filter((node) => !nodes.includes(node)),
  };
}
