/**
 * Decides where groups should run. Pure. It balances counts, not load, and only acts on a difference of two
 * or more, so every move is an improvement and the moves end. No decision can lose data: `member-change.ts` carries
 * them out, with what the leader of the group knows at that moment.
 */
import { type Assignment, type GroupPlacement, isMoving, type NodeLabel } from './records.js';

/** A member of `main`, as its leader sees it. A node that is not a member counts as dead. */
export interface PlannedNode extends NodeLabel {
  /** `down`: it does not respond, but may be restarting. `dead`: it has been down for too long. */
  readonly state: 'up' | 'down' | 'dead';
  readonly isDraining: boolean;
}

export interface PlannerInput {
  readonly nodes: readonly PlannedNode[];
  readonly groups: readonly GroupPlacement[];
  /** The number of nodes that each group should have. */
  readonly replicas: number;
  /** The groups whose move takes too long. They do not delay the replacement of dead nodes. */
  readonly stalled?: ReadonlySet<string>;
  /** The groups with a leaving node that has died since their move was planned. */
  readonly weakened?: ReadonlySet<string>;
}

/** The number of groups that a node receives at the same time. Each may send it a snapshot. */
export const MAX_JOINING = 4;
/** Keeps the entry in the log of `main` small. */
const MAX_ASSIGNMENTS = 250;

/** Returns the next changes of the table, the urgent ones first; none if all is well or must wait. */
export function plan(input: PlannerInput): readonly Assignment[] {
  const draft = new Draft(input);
  const { groups } = input;
  for (const group of groups) if (group.nodes.length === 0) draft.placeNew(group);
  for (const group of groups) if (group.nodes.length > 0) draft.repair(group);
  // A move to a node without a zone could crowd a group that is safe now.
  const movable = hasUnknownZones(input.nodes.filter(isOpen)) ? [] : groups;
  const gains = movable.map((group) => ({ group, gain: draft.findMove(group)?.gain ?? 0 }));
  for (const { group } of gains.filter(({ gain }) => gain > 0).toSorted((a, b) => b.gain - a.gain))
    draft.balance(group);
  while (draft.balanceLeaders());
  return draft.assignments;
}

/**
 * Returns the nodes that should vote in `main`: five if there are that many, unless only three would survive
 * the loss of any zone. Keeps the current voters as far as the zones allow, earlier ones first.
 */
export function chooseVoters(nodes: readonly PlannedNode[], voters: readonly string[]): readonly string[] {
  const rank = ({ id }: PlannedNode): number => (voters.includes(id) ? voters.indexOf(id) : voters.length);
  // A draining node comes last, but two voters would survive no failure.
  const candidates = nodes.filter(({ id, state }) => voters.includes(id) || state === 'up');
  const size = Math.min(candidates.filter(isUsable).length >= 5 ? 5 : 3, candidates.length);
  const staying = candidates.filter((node) => voters.includes(node.id) && isUsable(node));
  // A new leader lacks the zones of the nodes that are down. Any exchange could then crowd one of those zones.
  const isComplete = staying.length === size && voters.length === size;
  if (isComplete && hasUnknownZones(candidates.filter(isUsable))) return voters;
  const chosen: PlannedNode[] = [];
  while (chosen.length < size) {
    const others = candidates.filter((node) => !chosen.includes(node));
    const getCosts = (node: PlannedNode) => [
      isUsable(node) ? 0 : 1,
      isUsable(node) ? countNeighbours(node, chosen) : 0,
      rank(node),
    ];
    chosen.push(findCheapest(others, getCosts)!);
  }
  const first = chosen.slice(0, 3);
  return (survivesZones(first) && !survivesZones(chosen) ? first : chosen).map(({ id }) => id);
}

/**
 * Returns the candidate that should lose its vote next: one from the zone with the most voters. A new cluster begins
 * with all nodes as voters, and any other order could leave a majority in one zone on the way to five.
 */
export function chooseOutgoing(
  voters: readonly PlannedNode[],
  candidates: readonly string[],
): string | undefined {
  const nodes = voters.filter(({ id }) => candidates.includes(id));
  return findCheapest(nodes, (node) => [-countNeighbours(node, voters)])?.id;
}

/** Whether a majority remains after the loss of any one zone. */
function survivesZones(voters: readonly PlannedNode[]): boolean {
  return voters.every((voter) => 2 * (countNeighbours(voter, voters) + 1) < voters.length);
}

/** Whether only some nodes have a zone, as while containers receive theirs one by one. The others may be in any zone. */
function hasUnknownZones(nodes: readonly PlannedNode[]): boolean {
  return nodes.some(({ zone }) => zone === '') && nodes.some(({ zone }) => zone !== '');
}

/** Whether a node may keep its replicas. */
const isUsable = (node: PlannedNode): boolean => node.state !== 'dead' && !node.isDraining;
/** Whether a node may receive replicas. */
const isOpen = (node: PlannedNode): boolean => node.state === 'up' && !node.isDraining;

/** Counts the other nodes in a node's zone. */
function countNeighbours({ id, zone }: PlannedNode, nodes: readonly PlannedNode[]): number {
  return zone === '' ? 0 : nodes.filter((other) => other.zone === zone && other.id !== id).length;
}

/** Compares the first costs, then the second ones, and so on. The earlier item wins a tie. */
function findCheapest<Item>(
  items: readonly Item[],
  getCosts: (item: Item) => readonly number[],
): Item | undefined {
  let best: { readonly item: Item; readonly costs: readonly number[] } | undefined;
  for (const item of items) {
    const costs = getCosts(item);
    const lowest = best?.costs;
    const at = costs.findIndex((cost, index) => cost !== lowest?.[index]);
    if (!lowest || costs[at]! < lowest[at]!) best = { item, costs };
  }
  return best?.item;
}

/** A node with its counts, including the changes planned so far. */
interface Host extends PlannedNode {
  replicas: number;
  leaders: number;
  joining: number;
  /** The part of `joining` that has stalled. */
  stalled: number;
}

const NO_COUNTS = { replicas: 0, leaders: 0, joining: 0, stalled: 0 };

/** The table with the changes planned so far. */
class Draft {
  readonly #input: PlannerInput;
  readonly #hosts = new Map<string, Host>();
  readonly #placed = new Map<GroupPlacement, readonly Host[]>();
  readonly #changed = new Set<GroupPlacement>();
  /** Groups that move, or will. */
  readonly #moving = new Set<GroupPlacement>();

  constructor(input: PlannerInput) {
    this.#input = input;
    for (const node of input.nodes) this.#hosts.set(node.id, { ...node, ...NO_COUNTS });
    for (const group of input.groups) {
      this.#count(
        group,
        group.nodes.map((id) => this.#getHost(id)),
      );
      for (const id of group.joining) this.#getHost(id).joining += 1;
      if (input.stalled?.has(group.name)) for (const id of group.joining) this.#getHost(id).stalled += 1;
      if (isMoving(group)) this.#moving.add(group);
    }
  }

  get assignments(): readonly Assignment[] {
    return [...this.#changed].slice(0, MAX_ASSIGNMENTS).map((group) => ({
      name: group.name,
      revision: group.revision,
      nodes: this.#getHosts(group).map(({ id }) => id),
    }));
  }

  /**
   * Uses nodes that are down if too few are up: the group starts when a majority of its founders runs. Draining nodes
   * come last, but a group with fewer replicas would not survive the loss of one.
   */
  placeNew(group: GroupPlacement): void {
    const living = [...this.#hosts.values()].filter(({ state }) => state !== 'dead');
    const hosts: Host[] = [];
    const getCosts = (host: Host) => [
      isUsable(host) ? 0 : 1,
      isOpen(host) ? 0 : 1,
      countNeighbours(host, hosts),
      host.replicas,
    ];
    while (hosts.length < Math.min(this.#input.replicas, living.length)) {
      const others = living.filter((host) => !hosts.includes(host));
      hosts.push(findCheapest(others, getCosts)!);
    }
    // A leader does the most work, and its failure causes an election, so the zones take turns.
    const leader = findCheapest(hosts, (host) => [isOpen(host) ? 0 : 1, this.#countLeaders(host.zone)]);
    if (leader) this.#set(group, [leader, ...hosts.filter((host) => host !== leader)]);
  }

  #countLeaders(zone: string): number {
    const hosts = [...this.#hosts.values()].filter((host) => zone !== '' && host.zone === zone);
    return hosts.reduce((sum, { leaders }) => sum + leaders, 0);
  }

  /** Replaces one dead or draining node, or corrects the number of replicas by one. */
  repair(group: GroupPlacement): void {
    const hosts = this.#getHosts(group);
    const dead = hosts.find(({ state }) => state === 'dead');
    if (this.#moving.has(group)) return this.#repairMoving(group, dead);
    // The group cannot change now, and needs no change if its nodes return. After a restore, however, the
    // table names nodes of the old cluster, and the group runs without them.
    const hasMajority = 2 * hosts.filter(({ state }) => state === 'up').length > hosts.length;
    if (!hasMajority && hosts.every(({ id }) => this.#input.nodes.some((node) => node.id === id))) return;
    const unusable = dead ?? hosts.find(({ isDraining }) => isDraining);
    if (hosts.length < this.#input.replicas) this.#replace(group, dead);
    else if (hosts.length > this.#input.replicas) this.#shrink(group, unusable);
    else if (unusable) this.#replace(group, unusable);
  }

  /**
   * A move could wait forever for a dead node. A stalled move may never replace a dead voter, and nor can a
   * leaving node, which still votes: that takes a node from outside the group.
   */
  #repairMoving(group: GroupPlacement, dead: Host | undefined): void {
    const { stalled, weakened } = this.#input;
    const receiver = stalled?.has(group.name) ? group.joining.find((id) => id !== dead?.id) : undefined;
    const outsider =
      receiver === undefined
        ? undefined
        : this.#findReceiver(group, dead ?? this.#getHost(receiver), group.leaving);
    // Without another receiver, a leaving node stays, even if it is draining.
    const origin = group.leaving.map((id) => this.#getHost(id)).find(({ state }) => state === 'up');
    if (dead) this.#replace(group, dead, outsider ?? this.#findReceiver(group, dead) ?? origin);
    else if (receiver !== undefined && outsider && weakened?.has(group.name))
      this.#replace(group, this.#getHost(receiver), outsider);
  }

  /**
   * Returns the best move of a healthy group: to a zone with fewer of its replicas, or to an emptier node.
   */
  findMove(group: GroupPlacement): { readonly from: Host; readonly gain: number } | undefined {
    const hosts = this.#getHosts(group);
    if (this.#changed.has(group) || this.#moving.has(group) || !hosts.every(isOpen)) return undefined;
    const moves = hosts.flatMap((from) => {
      const to = this.#findReceiver(group, from);
      if (!to) return [];
      const staying = hosts.filter((host) => host !== from);
      const spread = countNeighbours(from, staying) - countNeighbours(to, staying);
      // Zones outweigh any difference of counts.
      const gain = spread * 2 * (this.#input.groups.length + 1) + (from.replicas - to.replicas - 1);
      return gain > 0 ? [{ from, gain }] : [];
    });
    return findCheapest(moves, ({ gain }) => [-gain]);
  }

  balance(group: GroupPlacement): void {
    const move = this.findMove(group);
    if (move) this.#replace(group, move.from);
  }

  /**
   * Passes one leadership from a node to one that leads at least two groups fewer, through other nodes if the
   * two share no group. A draining node passes on all that it can.
   *
   * @returns Whether it has found one.
   */
  balanceLeaders(): boolean {
    if (this.#changed.size >= MAX_ASSIGNMENTS) return false;
    const led = new Map<Host, GroupPlacement[]>();
    for (const [group, [leader]] of this.#placed) {
      if (leader?.state !== 'up' || this.#moving.has(group)) continue;
      if (!led.get(leader)?.push(group)) led.set(leader, [group]);
    }
    return [...led.keys()]
      .toSorted((a, b) => b.leaders - a.leaders)
      .some((from) => this.#passLeadership(from, led));
  }

  /** Searches breadth first. */
  #passLeadership(from: Host, led: ReadonlyMap<Host, readonly GroupPlacement[]>): boolean {
    const paths = new Map<Host, readonly (readonly [GroupPlacement, Host])[]>([[from, []]]);
    for (const [host, path] of paths) {
      if (host !== from && (from.isDraining || from.leaders - host.leaders >= 2)) {
        for (const [group, to] of path)
          this.#set(group, [to, ...this.#getHosts(group).filter((other) => other !== to)]);
        return true;
      }
      for (const group of led.get(host) ?? []) {
        for (const to of this.#getHosts(group))
          if (isOpen(to) && !paths.has(to)) paths.set(to, [...path, [group, to]]);
      }
    }
    return false;
  }

  #findReceiver(
    group: GroupPlacement,
    from: Host | undefined,
    except: readonly string[] = [],
  ): Host | undefined {
    const hosts = this.#getHosts(group);
    const staying = hosts.filter((host) => host !== from);
    const others = [...this.#hosts.values()].filter(
      (host) => isOpen(host) && !hosts.includes(host) && !except.includes(host.id),
    );
    return findCheapest(others, (host) => [countNeighbours(host, staying), host.replicas]);
  }

  /**
   * Waits for the best receiver: a worse one would have to pass the group on. @param from None adds a node.
   */
  #replace(group: GroupPlacement, from: Host | undefined, to = this.#findReceiver(group, from)): void {
    const isUrgent = from?.state === 'dead' || this.#input.weakened?.has(group.name) === true;
    if (!to || to.joining - (isUrgent ? to.stalled : 0) >= MAX_JOINING) return;
    to.joining += 1;
    this.#moving.add(group);
    const hosts = this.#getHosts(group);
    this.#set(group, from ? hosts.map((host) => (host === from ? to : host)) : [...hosts, to]);
  }

  #shrink(group: GroupPlacement, unusable: Host | undefined): void {
    const hosts = this.#getHosts(group);
    const getCosts = (host: Host) => [isOpen(host) ? 1 : 0, -countNeighbours(host, hosts), -host.replicas];
    const from = unusable ?? findCheapest(hosts, getCosts);
    this.#moving.add(group);
    this.#set(
      group,
      hosts.filter((host) => host !== from),
    );
  }

  #set(group: GroupPlacement, hosts: readonly Host[]): void {
    this.#changed.add(group);
    this.#count(group, hosts);
  }

  #count(group: GroupPlacement, hosts: readonly Host[]): void {
    for (const [counted, sign] of [
      [this.#getHosts(group), -1],
      [hosts, 1],
    ] as const) {
      for (const host of counted) host.replicas += sign;
      if (counted[0]) counted[0].leaders += sign;
    }
    this.#placed.set(group, hosts);
  }

  #getHosts(group: GroupPlacement): readonly Host[] {
    return this.#placed.get(group) ?? [];
  }

  #getHost(id: string): Host {
    let host = this.#hosts.get(id);
    host ??= { id, zone: '', state: 'dead', isDraining: false, ...NO_COUNTS };
    this.#hosts.set(id, host);
    return host;
  }
}
