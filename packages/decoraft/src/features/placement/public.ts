/**
 * Placement: an operator splits groups, and drains nodes
 *
 * @module
 */
export { openPlacement } from './open.js';
export type { PlacementOverview } from './records.js';
