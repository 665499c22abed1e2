/** The routes in the hello of a node. With them, the first call of a client goes to the part that holds its key. */
import type { ChildGroup } from './splits.js';

/** The routes of one split group. They may be incomplete, but are never wrong: no part ever returns its slots. */
export interface GroupRoutes {
  /** The ID of the RPC service of the root. */
  readonly service: number;
  /** See `BatchResponse.cluster`. */
  readonly cluster: number;
  /** The descendants that have received their slots, each with the service of its parent. */
  readonly parts: readonly (ChildGroup & { readonly parent: number })[];
  /** The hashes of all names of the machines whose entities move, and whether each is partitioned. */
  readonly machines: readonly (readonly [machine: number, isPartitioned: boolean])[];
}
