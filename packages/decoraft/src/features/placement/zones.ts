/** Refuses the requests of an operator after which one zone could hold the majority of a group. Pure. */
import { DecoraftError } from '../../toolkit/base/index.js';
import { MIN_SAFE_ZONES } from '../../toolkit/server/index.js';
import type { NodeOverview } from './records.js';

/** @throws DecoraftError `InvalidArgument` unless the planner can keep the replicas of a new part apart. */
export function assertZonesForSplit(nodes: readonly NodeOverview[], name: string, replicas: number): void {
  // Each part then runs on all nodes.
  if (nodes.length <= replicas) return;
  const refuse = (problem: string, remedy: string): DecoraftError =>
    new DecoraftError(
      'InvalidArgument',
      `cannot split ${name}: ${problem}, so one host could receive the majority of a part; ${remedy}`,
    );
  const unknown = nodes.filter(({ isUp, zone }) => isUp && zone === '');
  if (unknown.length > 0) {
    const remedy = 'set DECORAFT_ZONE to the name of their host, which is spec.nodeName in Kubernetes';
    throw refuse(`these nodes have no zone: ${listIds(unknown)}`, remedy);
  }
  // The third zone is probably down. The nodes on one laptop have a single zone, and lose nothing by a split.
  const down = nodes.filter(({ isUp }) => !isUp);
  if (down.length > 0 && countZones(nodes) === MIN_SAFE_ZONES - 1)
    throw refuse(
      `only two zones respond, and these nodes are down: ${listIds(down)}`,
      'start or remove them',
    );
}

/** @throws DecoraftError `InvalidArgument` if `id` is the last usable node in the third zone. */
export function assertZonesForDrain(nodes: readonly NodeOverview[], id: string, replicas: number): void {
  const usable = nodes.filter(({ isDraining, isUp }) => isUp && !isDraining);
  const remaining = usable.filter((node) => node.id !== id);
  // The table refuses too few nodes with a message of its own. A node without a zone may be in the third one.
  if (remaining.length < replicas || remaining.some(({ zone }) => zone === '')) return;
  if (countZones(usable) < MIN_SAFE_ZONES || countZones(remaining) >= MIN_SAFE_ZONES) return;
  throw new DecoraftError(
    'InvalidArgument',
    `without ${id}, two zones would remain, and one would hold the majority of each group; ` +
      'add or start a node in a third zone first. A node that only stops for a while needs no drain',
  );
}

function countZones(nodes: readonly NodeOverview[]): number {
  return new Set(nodes.map(({ zone }) => zone).filter((zone) => zone !== '')).size;
}

function listIds(nodes: readonly NodeOverview[]): string {
  return nodes.map(({ id }) => id).join(', ');
}
