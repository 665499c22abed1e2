/**
 * # Placement
 *
 * Spreads groups over the nodes of a cluster. The table says where a group should run; the group's own log
 * says who its members are. So an outdated table costs time, but never data. In reading order:
 *
 * - `records.ts`, `placement-table.machine.ts`: the table in the group `main`.
 * - `planner.ts`: the leader of `main` chooses the nodes of each group, and its own voters.
 * - `zones.ts`: the splits and drains that are refused, because the planner could not keep replicas apart.
 * - `member-change.ts`: the leader of each group changes its members to those nodes.
 * - `splits.ts`: the groups that a split adds to the table. `features/split/` moves their entities.
 * - `placement.service.ts`: the methods for operators and for other nodes.
 *
 * `node/` runs all of this, and starts and deletes replicas.
 *
 * Not implemented: balancing by load or size, and deleting or merging groups.
 *
 * Builds on `membership` and `split`.
 */
import './generated/operations.js';

export { PlacementServiceClient } from './generated/placement-service.client.js';
export { PlacementTableClient } from './generated/placement-table.client.js';
export { Declarations, GROUP_TYPES } from './node/declarations.js';
export { type GroupDescription, NodeGroups } from './node/node-groups.js';
export { NodePlacement, type PlacementOptions } from './node/node-placement.js';
export { openPlacement } from './open.js';
export { PlacementTable, reassign } from './placement-table.machine.js';
export { type PlacementHost, PlacementService } from './placement.service.js';
export { chooseVoters, MAX_JOINING, plan, type PlannedNode } from './planner.js';
export * from './records.js';
export {
  findNextChange,
  type MemberChange,
  type MemberChangeInput,
  type MemberState,
} from './member-change.js';
export { chooseParent, describeShare, getSlots, INDEX_JUMP, listParts } from './splits.js';
export { findTable } from './find-table.js';
