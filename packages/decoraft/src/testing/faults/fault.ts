import type { Random } from '../../toolkit/base/index.js';
import type { SimulatedCluster } from '../cluster.js';
import type { Undo } from '../network.js';
import type { Operator } from '../operator.js';
import type { PlacedGroupMonitor } from '../placed-group.js';
import { choose } from '../scheduler.js';
import type { SimulatedNode } from '../simulated-node.js';
import type { FaultTarget, SimulatedServer, World } from '../world.js';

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

/** The share of faults that hit a plain server, if one is running. */
const SERVER_SHARE = 0.5;

/** Returns a running plain server for some faults. Draws no number without one, so it changes no other run. */
export function pickServer({ random, world }: FaultContext): SimulatedServer | undefined {
  const up = [...world.servers].filter(({ process }) => process);
  return up.length > 0 && random() < SERVER_SHARE ? choose(random, up) : undefined;
}

/** Returns a running node or plain server, for a fault that needs neither a disk nor a group. */
export function pickTarget(context: FaultContext): FaultTarget | undefined {
  return pickServer(context) ?? pickNode(context);
}

/** Returns the names of the machines that are not nodes: clients first, then plain servers. */
export function listOthers({ clients, world }: FaultContext): readonly string[] {
  return [...clients, ...Array.from(world.servers, ({ id }) => id)];
}

/** Returns the names of all machines, the nodes first. */
export function listMachines(context: FaultContext): readonly string[] {
  return [...context.cluster.nodes.map(({ id }) => id), ...listOthers(context)];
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
