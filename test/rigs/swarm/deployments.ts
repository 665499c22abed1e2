import type { StateMachine } from 'decoraft';
import type { Random } from 'decoraft/internal/base';
import { getDefinition } from 'decoraft/internal/state-machine';
import { choose, type SimulatedNode, type Stage } from 'decoraft/internal/testing';

/** Returns the application and the release of a generated class. */
export const getCode = (type: new () => StateMachine) => getDefinition(type).table.code!;

/** Restarts one of the nodes that lack the cluster's newest build, for this share of the calls. */
export function maybeUpgradeNode(stage: Stage, random: Random, restartShare: number): void {
  const old = listOld(stage);
  if (old.length > 0 && random() < restartShare) upgrade(stage, choose(random, old), random() < 0.7);
}

/** Kills all nodes that lack the cluster's newest build, and starts them with it. */
export function upgradeAllNodes(stage: Stage): void {
  for (const node of listOld(stage)) upgrade(stage, node, false);
}

const listOld = ({ cluster }: Stage) => cluster.nodes.filter(({ build }) => build !== cluster.build);

function upgrade({ cluster, world }: Stage, node: SimulatedNode, isGraceful: boolean): void {
  world.scheduler.note(node.id, 'upgrade');
  node.build = cluster.build;
  if (!node.isUp) return;
  if (isGraceful) cluster.close(node);
  else cluster.hold(node, 'killed');
  cluster.release(node);
}
