import type { Random } from '../../toolkit/base/index.js';
import type { SimulatedCluster } from '../cluster.js';
import type { Undo } from '../network.js';
import type { Operator } from '../operator.js';
import type { PlacedGroupMonitor } from '../placed-group.js';
import { choose } from '../scheduler.js';
import type { SimulatedNode } from '../simulated-node.js';
import type { World } from '../world.js';

export interface FaultContext {
  readonly world: World;
  readonly cluster: SimulatedCluster;
  readonly operator: Operator;
  readonly placed?: PlacedGroupMonitor | undefined;
  /** Machine names of the clients. */
  readonly clients: readonly string[];
  /** Random numbers for this fault only. */
  readonly random: Random;
}

/**
 * Starts a fault. Returns a function that ends it, or `undefined` if there was no target. The function must
 * be safe to call at any later time.
 */
export type Fault = (field: FaultContext) => Undo | undefined;

/** For faults that end on their own. */
export const noUndo: Undo = () => undefined;

/** How often a fault targets the leader on purpose, where most bugs are. */
const LEADER_SHARE = 0.4;

/** Returns a running node, preferably the leader. */
export function pickNode({ cluster, placed, random }: FaultContext): SimulatedNode | undefined {
  const group = placed?.pickGroup(random);
  const placedLeader = cluster.up.find((node) => node.findReplica(group)?.isLeader);
  const leader = placedLeader ?? cluster.leader;
  const isLeader = random() < LEADER_SHARE;
  const up = cluster.up.filter((node) => node.raft !== undefined);
  if (up.length === 0) return undefined;
  const any = choose(random, up);
  return isLeader && leader ? leader : any;
}

/** Returns the names of all machines: nodes first, then clients. */
export function listMachines({ clients, cluster }: FaultContext): readonly string[] {
  return [...cluster.nodes.map(({ id }) => id), ...clients];
}

/** Returns the elements in random order. */
export function shuffled<Item>(random: Random, items: readonly Item[]): Item[] {
  const rest = [...items];
  for (let at = rest.length - 1; at > 0; at--) {
    const other = Math.floor(random() * (at + 1));
    [rest[at], rest[other]] = [rest[other] as Item, rest[at] as Item];
  }
  return rest;
}
