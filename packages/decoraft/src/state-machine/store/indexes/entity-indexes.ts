/**
 * # Indexes over entities
 *
 * The record of an entity has at least one entry for each index that has reached it. An index is ready when it covers
 * as many records as there are entities. So a build has no state of its own, and a split, a restore or another release
 * in its midst needs no special case. The sweep that migrates entities also adds and removes their entries.
 *
 * - `index-rows.ts` is the engine, which the indexes of tables share.
 * - `read-entry.ts` runs the index methods. `machine-indexes.ts` passes their entries to the engine.
 * - `open-index.ts` reads pages. `protocol/indexes.ts` merges the pages of the parts of a split, in the client.
 */
import { DecoraftError } from '../../../base/index.js';
import { hasPartitions, isIndex, type MachineId } from '../../../protocol/index.js';
import type { RegisteredMachine } from '../../replica/machines/registration.js';
import type { ReplicaContext } from '../../replica/registry/replica-context.js';
import type { MachineStore } from '../machine-store.js';
import { type IndexStatus, MachineIndexes } from './machine-indexes.js';

const MAX_NAMED_KEYS = 20;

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
  readonly #core: ReplicaContext;

  constructor(core: ReplicaContext) {
    this.#core = core;
  }

  get isBuilding(): boolean {
    return [...this.machines.values()].some(({ isBuilding }) => isBuilding);
  }

  /** Creates the indexes of a class of entities. Its `EntityStore` must report each change of an entity to them. */
  add(store: MachineStore): MachineIndexes {
    const indexes = new MachineIndexes(store);
    this.machines.set(store.id, indexes);
    return indexes;
  }

  getStatus(maxFailed: number): readonly IndexStatus[] {
    try {
      return [...this.machines.values()].flatMap((indexes) => indexes.getStatus(maxFailed));
    } catch {
      // Monitoring must continue after the disk has failed.
      return [];
    }
  }

  /** Returns the unique indexes that are built and still have duplicates, as `machine.index`. */
  listWithDuplicates(): readonly string[] {
    return this.getStatus(1)
      .filter(({ duplicates, pending }) => pending === 0 && duplicates.length > 0)
      .map(({ index, machine }) => `${machine}.${index}`);
  }

  /** A split makes partitions final, so the indexes must first have shown that the stored entities fit them. */
  findSplitObstacle(): string | undefined {
    const { activations } = this.#core.machines;
    const names = activations.listed
      .filter(({ machine }) => hasPartitions(activations.of(machine)))
      .map(({ name }) => name);
    if (names.length === 0) return undefined;
    const found = this.getStatus(1).find(
      ({ failed, machine, pending }) => names.includes(machine) && pending + failed.length > 0,
    );
    if (!found) return undefined;
    const subject = `the index ${found.machine}.${found.index}`;
    if (found.pending > 0) return `${subject} is being built; retry later`;
    return `${subject} lacks ${formatKeys(found.failed)}; find the error in the log, and correct the index or roll back`;
  }

  /** Returns a line for operators about each index that is being built, lacks entities, or is not unique. */
  describeProblems(): readonly string[] {
    return this.getStatus(MAX_NAMED_KEYS + 1).flatMap(({ duplicates, failed, index, machine, pending }) => {
      const subject = `the index ${machine}.${index}`;
      if (pending > 0) return `${subject} is being built: ${pending} entities are left`;
      const lines: string[] = [];
      if (failed.length > 0)
        lines.push(
          `${subject} lacks ${formatKeys(failed)}; the log has their errors, and the next release tries again`,
        );
      const groups = duplicates.map((holders) => `(${formatKeys(holders)})`).fill('and more', MAX_NAMED_KEYS);
      if (groups.length > 0)
        lines.push(
          `${subject} is unique, but older entities share keys: ${groups.join(', ')}; change or destroy all but one of each`,
        );
      return lines;
    });
  }
}

function formatKeys(keys: readonly string[]): string {
  return keys
    .map((key) => JSON.stringify(key))
    .fill('and more', MAX_NAMED_KEYS)
    .join(', ');
}
