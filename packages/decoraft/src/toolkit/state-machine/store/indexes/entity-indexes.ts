/**
 * # Indexes over entities
 *
 * The record of an entity has at least one entry for each active index, so such an index is always complete. A new
 * index is built before its release becomes active: see `../sweep/builds.ts`.
 *
 * - `index-rows.ts` is the engine, which the indexes of tables share.
 * - `read-entry.ts` runs the index methods. `machine-indexes.ts` passes their entries to the engine.
 * - `open-index.ts` reads pages. `protocol/indexes.ts` merges the pages of the parts of a split, in the client.
 */
import { DecoraftError } from '../../../base/index.js';
import { hasPartitions, isIndex, type MachineId } from '../../../protocol/index.js';
import type { RegisteredMachine } from '../../machines/registration.js';
import type { MachineStore } from '../machine-store.js';
import { MachineIndexes } from './machine-indexes.js';

/** @throws DecoraftError `InvalidArgument` if a single machine has an `@index` or partitions, which only entities can have. */
export function assertNeedsNoKeys({ table }: RegisteredMachine): void {
  const index = table.operations.find(isIndex);
  if (!index && !hasPartitions(table)) return;
  const problem = index
    ? `${index.name} is an index over entities`
    : 'partitioned divides the keys of entities';
  const message = `${table.machine}.${problem}; register the class with entities(${table.machine})`;
  throw new DecoraftError('InvalidArgument', message);
}

/** The indexes of all classes of entities. */
export class EntityIndexes {
  readonly machines = new Map<MachineId, MachineIndexes>();

  /** Creates the indexes of a class of entities. Its `EntityStore` must report each change of an entity to them. */
  add(store: MachineStore): MachineIndexes {
    const indexes = new MachineIndexes(store);
    this.machines.set(store.id, indexes);
    return indexes;
  }
}
