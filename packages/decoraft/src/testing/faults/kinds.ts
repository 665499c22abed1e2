import type { SimulatedCluster } from '../cluster.js';
import type { LinkRule, Storm, Undo } from '../network.js';
import { choose, integerBetween, millisecondsBetween } from '../scheduler.js';
import type { Death } from '../simulated-node.js';
import {
  type Fault,
  listMachines,
  listOthers,
  noUndo,
  pickNode,
  pickServer,
  pickTarget,
  shuffled,
} from './fault.js';

const SLOWNESS = [10, 400] as const;

export const slowDisk: Fault = (context) => {
  const node = pickNode(context);
  if (!node) return undefined;
  node.disk.slowness = millisecondsBetween(context.random, ...SLOWNESS);
  return () => void (node.disk.slowness = 1);
};

/** No operation of a disk ends, while the process continues to send heartbeats. */
export const hungDisk: Fault = (context) => pickNode(context)?.disk.hang();

/** A host vanishes for nodes and clients alike, and closes no connection. */
export const silentHost: Fault = (context) => {
  const target = pickTarget(context);
  return target && context.world.network.links.cut((from, to) => from === target.id || to === target.id);
};

/** Fills the disk. The node stops or waits until there is space again. */
export const diskFull: Fault = (context) => {
  const node = pickNode(context);
  if (!node) return undefined;
  context.cluster.excuse(node);
  node.disk.isFull = true;
  return () => void (node.disk.isFull = false);
};

/** Lets the application use up all file descriptors. The node may wait, but must not end. */
export const noDescriptors: Fault = (context) => {
  const node = pickNode(context);
  if (!node) return undefined;
  node.disk.lacksDescriptors = true;
  return () => void (node.disk.lacksDescriptors = false);
};

/**
 * Makes the next flush fail. The node must stop: its data may be lost, and the operating system does not
 * report it twice.
 */
export const flushError: Fault = (context) => {
  const node = pickNode(context);
  if (!node) return undefined;
  context.cluster.excuse(node);
  node.disk.failNextFlush();
  return noUndo;
};

/**
 * Flips a bit of older data or damages the rows, and restarts the node so that it reads its disk. The node must
 * repair itself or refuse to start, unless it does not need that data. Then an operator repairs the disk.
 */
export const bitFlip: Fault = (context) => {
  const node = pickNode(context);
  if (!node) return undefined;
  context.cluster.excuse(node);
  context.cluster.hold(node, 'killed');
  const damage = node.disk.damageRows(context.random) ?? node.disk.damage(context.random);
  context.cluster.release(node);
  if (!damage) return undefined;
  node.disk.wasDamaged = true;
  return () => {
    const wasRefused = node.raft === undefined;
    if (wasRefused) damage.mend();
    else node.disk.mendWhenNoticed(damage);
  };
};

const EXTRA_LATENCY_MS = [20, 400] as const;
const FLAP_MS = [50, 800] as const;
const STORM_DELAY_MS = 1_500;

/** Splits the nodes, clients and plain servers into two groups that cannot reach each other. */
export const split: Fault = (context) => {
  const nodes = shuffled(
    context.random,
    context.cluster.nodes.map(({ id }) => id),
  );
  if (nodes.length < 2) return undefined;
  const minority = new Set(nodes.slice(0, integerBetween(context.random, 1, nodes.length)));
  for (const other of listOthers(context)) if (context.random() < 0.5) minority.add(other);
  return context.world.network.links.cut((from, to) => minority.has(from) !== minority.has(to));
};

/** Cuts one node off from all others. Clients may still reach it. */
export const isolation: Fault = (context) => {
  const target = pickTarget(context);
  if (!target) return undefined;
  const reachesClients = context.random() < 0.5;
  const clients = new Set(context.clients);
  return context.world.network.links.cut((from, to) => {
    if (from !== target.id && to !== target.id) return false;
    return !(reachesClients && (clients.has(from) || clients.has(to)));
  });
};

/** One node can only send, or only receive. */
export const oneWay: Fault = (context) => {
  const target = pickTarget(context);
  if (!target) return undefined;
  const isMute = context.random() < 0.5;
  return context.world.network.links.cut((from, to) => (isMute ? from : to) === target.id);
};

/** Splits the nodes into two groups. One node reaches both. */
export const bridge: Fault = (context) => {
  const [middle, ...others] = shuffled(
    context.random,
    context.cluster.nodes.map(({ id }) => id),
  );
  if (middle === undefined || others.length < 2) return undefined;
  const left = new Set(others.slice(0, others.length >> 1));
  const right = new Set(others.slice(others.length >> 1));
  const apart: LinkRule = (from, to) =>
    (left.has(from) && right.has(to)) || (right.has(from) && left.has(to));
  return context.world.network.links.cut(apart);
};

/** Cuts and repairs one link repeatedly. */
export const flapping: Fault = (context) => {
  const [one, other] = shuffled(context.random, listMachines(context));
  if (one === undefined || other === undefined) return undefined;
  const { network } = context.world;
  const between: LinkRule = (from, to) => (from === one && to === other) || (from === other && to === one);
  let isEnded = false;
  let heal: Undo | undefined;
  const flap = (): void => {
    if (isEnded) return;
    if (heal) {
      heal();
      heal = undefined;
    } else {
      heal = network.links.cut(between);
    }
    context.world.after(millisecondsBetween(context.random, ...FLAP_MS), 'flap', flap);
  };
  flap();
  return () => {
    isEnded = true;
    heal?.();
  };
};

/** Delays packets from or to one node. */
export const slowLink: Fault = (context) => {
  const target = pickTarget(context);
  if (!target) return undefined;
  const extraMs = millisecondsBetween(context.random, ...EXTRA_LATENCY_MS);
  const [outwards, inwards] = choose(context.random, [
    [true, true],
    [true, false],
    [false, true],
  ] as const);
  const rule: LinkRule = (from, to) => (outwards && from === target.id) || (inwards && to === target.id);
  return context.world.network.links.slow(rule, extraMs);
};

/** Breaks one connection, for both sides or only for one. */
export function brokenConnection(how: 'cut' | 'half-open'): Fault {
  return (context) => {
    const target = pickTarget(context);
    if (!target) return undefined;
    const touches = (machine: string, other: string): boolean => machine === target.id || other === target.id;
    const wasBroken = context.world.network.breakOne(context.random, touches, how);
    return wasBroken ? noUndo : undefined;
  };
}

/**
 * One node refuses new connections, and existing ones continue. Or a firewall also breaks those from the
 * other nodes, which then take this node for stopped.
 */
export const refused: Fault = (context) => {
  const target = pickTarget(context);
  if (!target) return undefined;
  const { network } = context.world;
  const breakFrom = (isFrom: (machine: string) => boolean): boolean =>
    network.breakOne(context.random, (from, to) => isFrom(from) && to === target.id, 'cut');
  if (context.random() < 0.5) breakFrom(() => true);
  else for (const { id } of context.cluster.nodes) breakFrom((from) => from === id);
  return network.links.refuse((_, to) => to === target.id);
};

export const dropStorm: Fault = (context) =>
  storm(context, { drop: millisecondsBetween(context.random, 0.05, 0.6), duplicate: 0, reorder: 0 });

export const duplicateStorm: Fault = (context) =>
  storm(context, { drop: 0, duplicate: millisecondsBetween(context.random, 0.1, 0.8), reorder: 0.1 });

export const reorderStorm: Fault = (context) =>
  storm(context, { drop: 0.02, duplicate: 0.05, reorder: millisecondsBetween(context.random, 0.1, 0.8) });

function storm(context: Parameters<Fault>[0], strength: Omit<Storm, 'delayMs'>): Undo {
  const delayMs = millisecondsBetween(context.random, 5, STORM_DELAY_MS);
  return context.world.network.links.storm({ ...strength, delayMs });
}

/** Maximum number of additional nodes. Changes matter here, not size. */
const MAX_ADDED = 2;
const MIN_MEMBERS_LEFT = 2;
/** With fewer voters, losing one for good would stop the cluster. */
const MIN_MEMBERS_TO_LOSE_ONE = 3;
const LEARNER_SHARE = 0.25;
/** How often a node that lost its disk first restarts under its old ID. The others must reject it. */
const IMPOSTOR_SHARE = 0.5;

/** Number of voters according to the node that knows the fewest; 0 unless all nodes are running. */
function voterCount(cluster: SimulatedCluster): number {
  const counts = cluster.nodes.map(
    ({ raft }) => raft?.members.filter(({ role }) => role === 'voter').length ?? 0,
  );
  return Math.min(...counts);
}

export const join: Fault = ({ cluster, operator, random }) => {
  if (!operator.isIdle || cluster.nodes.length >= cluster.size + MAX_ADDED) return undefined;
  operator.join({ learner: random() < LEARNER_SHARE });
  return noUndo;
};

export const remove: Fault = (context) => {
  const { cluster, operator, random } = context;
  const by = pickNode(context);
  if (!by || !operator.isIdle || voterCount(cluster) <= MIN_MEMBERS_LEFT) return undefined;
  if (context.placed && (!context.placed.isComplete || cluster.nodes.length < cluster.size)) return undefined;
  const node = choose(random, cluster.nodes);
  if (cluster.isLastKnown(node)) return undefined;
  operator.remove(node, by);
  return noUndo;
};

/**
 * Replaces a machine that lost its disk. Sometimes it first restarts with an empty disk. It must then join as
 * a new generation, because it has forgotten its votes.
 */
export const replace: Fault = (context) => {
  const { cluster, operator, random } = context;
  const node = pickNode(context);
  if (!node || !operator.isIdle || voterCount(cluster) < MIN_MEMBERS_TO_LOSE_ONE) return undefined;
  if (cluster.isLastKnown(node) || context.placed?.isComplete === false) return undefined;
  if (random() > IMPOSTOR_SHARE) {
    operator.replace(node);
    return noUndo;
  }
  operator.lose(node);
  node.start();
  return () => operator.replace(node);
};

export const transfer: Fault = (context) => {
  const node = pickNode(context);
  if (!node) return undefined;
  const to = context.random() < 0.5 ? undefined : choose(context.random, context.cluster.nodes).id;
  const placed = node.findReplica(context.placed?.pickGroup(context.random));
  context.operator.request(node, 'transfer', (raft) => (placed ?? raft).transferLeadership(to));
  return noUndo;
};

export const snapshot: Fault = (context) => {
  const node = pickNode(context);
  if (!node) return undefined;
  const placed = node.findReplica(context.placed?.pickGroup(context.random));
  context.operator.request(node, 'snapshot', (raft) => (placed ?? raft).takeSnapshot());
  return noUndo;
};

/** Larger than common jumps of real clocks. */
const JUMP_MS = [-120_000, 120_000] as const;
/** Real clocks drift by parts per ten thousand. More drift reveals bugs sooner. */
const RATES = [0.8, 1.25] as const;

/** Ends a process, and keeps it down for a while. A power cut also loses unflushed data. */
export function processDeath(how: Death): Fault {
  return (context) => {
    const server = pickServer(context);
    server?.kill(how);
    if (server) return () => server.start();
    const node = pickNode(context);
    if (!node) return undefined;
    context.cluster.hold(node, how);
    return () => context.cluster.release(node);
  };
}

/** Stops an event loop while time continues: timers fire late and leases expire unnoticed. */
export const pause: Fault = (context) => {
  const process = pickTarget(context)?.process;
  if (!process || process.isPaused) return undefined;
  process.pause();
  return () => process.resume();
};

export const clockJump: Fault = (context) => {
  const target = pickTarget(context);
  if (!target) return undefined;
  target.clock.jump(millisecondsBetween(context.random, ...JUMP_MS));
  return noUndo;
};

export const clockDrift: Fault = (context) => {
  const target = pickTarget(context);
  if (!target) return undefined;
  target.clock.drift(millisecondsBetween(context.random, ...RATES));
  return () => target.clock.drift(1);
};
