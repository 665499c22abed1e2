import type { ClusterAdmin } from '../../toolkit/server/index.js';
import { PlacementServiceClient } from './generated/placement-service.client.js';
import { PLACEMENT_NAME } from './records.js';

/**
 * Returns the client that splits groups and drains nodes, with `overview`, `startSplit` and `setDraining`. Its calls
 * fail with `Unimplemented` unless the nodes have the option `groups` or `placement`. It repeats no call, because a
 * repeated split would divide the group again.
 */
export function openPlacement(admin: ClusterAdmin): PlacementServiceClient {
  return new PlacementServiceClient(admin.newestNode, PLACEMENT_NAME);
}
