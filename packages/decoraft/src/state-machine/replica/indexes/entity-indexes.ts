/**
 * # Indexes over entities
 *
 * The record of an entity contains its entry for each index, under an ID that changes with the code of the index.
 * The rows of an index only mirror those entries. An index is ready when as many records have an entry for it as
 * there are entities. So a build has no state of its own, and a split, a restore or another release in its midst
 * needs no special case. The sweep that migrates entities also adds and removes their entries.
 *
 * - `read-entry.ts` runs an index method. `index-rows.ts` sorts the entries, and reads pages.
 * - `machine-indexes.ts` connects both to the entities. `access.ts` decides which users may list a range.
 * - `protocol/indexes.ts` merges the pages of the parts of a split, in the client.
 */
import { DecoraftError, type Principal } from '../../../base/index.js';
import { type IndexRange, isIndex, type MachineId } from '../../../protocol/index.js';
import type { BoundOperation } from '../registry/operation.js';
import type { RegisteredMachine } from '../machines/registration.js';
import type { ReplicaContext } from '../registry/replica-context.js';
import { assertMayList } from './access.js';
import { type IndexStatus, MachineIndexes } from './machine-indexes.js';
import { findRealm, runInRealm } from '../../realm/realm.js';
import { createFixedSources } from '../../realm/sources.js';

const MAX_NAMED_KEYS = 20;

/** @throws DecoraftError `InvalidArgument` if a single machine has an `@index`, which only entities can have. */
export function assertNoIndexes({ table }: RegisteredMachine): void {
  const index = table.operations.find(isIndex);
  if (!index) return;
  const message = `${table.machine}.${index.name} is an index over entities; register the class with entities(${table.machine})`;
  throw new DecoraftError('InvalidArgument', message);
}

/** The indexes of all classes of entities. */
export class EntityIndexes {
  readonly machines = new Map<MachineId, MachineIndexes>();
  readonly #core: ReplicaContext;

  constructor(core: ReplicaContext) {
    this.#core = core;
  }

  /** Creates the indexes of a class of entities. Its store must report each change of an entity to them. */
  add(machine: MachineId): MachineIndexes {
    const indexes = new MachineIndexes(this.#core, machine);
    this.machines.set(machine, indexes);
    return indexes;
  }

  /**
   * Throws if the query of an index is refused now. Otherwise returns the function that reads its page. That
   * function does not depend on the caller, so all callers with equal arguments share a live result.
   */
  open(
    { machine, name, where }: BoundOperation,
    args: readonly unknown[],
    caller?: Principal,
  ): () => unknown {
    const range = args[0] as IndexRange;
    const rule = { machine, method: `the access rule of ${where}`, principal: caller };
    // A narrower rule applies before the group has upgraded. A wider one may rely on other keys.
    for (const each of caller ? new Set([machine, this.#core.machines.find(machine.id)!.newest]) : [])
      this.#core.calls.runLocal(rule, () =>
        runInRealm(findRealm(each.instance), createFixedSources(this.#core.time), () =>
          assertMayList(each, name, range, caller!),
        ),
      );
    return this.machines.get(machine.id)!.open(name, range, where);
  }

  getStatus(maxFailed: number): readonly IndexStatus[] {
    try {
      return [...this.machines.values()].flatMap((indexes) => indexes.getStatus(maxFailed));
    } catch {
      // Monitoring must continue after the disk has failed.
      return [];
    }
  }

  /** Returns a line for operators about each index that is being built, or lacks entities. */
  describeProblems(): readonly string[] {
    return this.getStatus(MAX_NAMED_KEYS + 1).flatMap(({ failed, index, machine, pending }) => {
      if (pending > 0) return `the index ${machine}.${index} is being built: ${pending} entities are left`;
      if (failed.length === 0) return [];
      const list = failed
        .map((key) => JSON.stringify(key))
        .fill('and more', MAX_NAMED_KEYS)
        .join(', ');
      return `the index ${machine}.${index} lacks ${list}; the log has their errors, and the next release tries again`;
    });
  }
}
