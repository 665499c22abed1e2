import { machineId } from '../../toolkit/protocol/index.js';
import type { Replica } from '../../toolkit/state-machine/index.js';
import type { PlacementTable } from './placement-table.machine.js';
import { PLACEMENT_NAME } from './records.js';

/** Returns the instance that holds the table. While an earlier release is active, it is of that release's class. */
export function findTable({ replica }: { readonly replica: Replica }): PlacementTable | undefined {
  return replica.machines.find(machineId(PLACEMENT_NAME))?.active.instance as PlacementTable | undefined;
}
