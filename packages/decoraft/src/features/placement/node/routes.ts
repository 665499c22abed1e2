import {
  getRootGroup,
  type GroupRoutes,
  groupServiceName,
  hasPartitions,
  machineId,
  staysInRoot,
} from '../../../toolkit/protocol/index.js';
import { encodeValue, serviceId } from '../../../toolkit/rpc/index.js';
import type { RaftNode } from '../../../toolkit/host/index.js';
import type { GroupPlacement } from '../records.js';
import type { ClusterView } from './cluster-view.js';
import type { NodeGroups } from './node-groups.js';

const toService = (group: string): number => serviceId(groupServiceName(group));

/**
 * Returns the source of the routes in this node's hello. They cover the split groups whose root runs here, such as
 * `main`: only a replica of the root has the releases that decide where a key belongs.
 */
export function createRouteSource(view: ClusterView, groups: NodeGroups): () => Uint8Array | undefined {
  return () => {
    const finished = view.table.groups.values().filter(({ split }) => split?.isDone);
    const routes = [...Map.groupBy(finished, ({ name }) => getRootGroup(name))].flatMap(([root, parts]) => {
      const node = (root === view.main.group ? view.main : groups.all.get(root))?.groupStatus.servingNode;
      return node && !node.snapshots.whenRestored() ? [describeRoutes(root, node, parts)] : [];
    });
    return routes.length > 0 ? encodeValue(routes) : undefined;
  };
}

function describeRoutes(
  root: string,
  { cluster, replica }: RaftNode,
  parts: readonly GroupPlacement[],
): GroupRoutes {
  const machines = [...replica.entities.stores.keys()].flatMap((id) => {
    const table = replica.machines.activations.of(id);
    if (!table || staysInRoot(table)) return [];
    return (table.names?.map(machineId) ?? [id]).map((hash) => [hash, hasPartitions(table)] as const);
  });
  return {
    service: toService(root),
    cluster,
    parts: parts.map(({ name: group, split }) => ({
      group,
      from: split!.from,
      to: split!.to,
      parent: toService(split!.parent),
    })),
    machines,
  };
}
