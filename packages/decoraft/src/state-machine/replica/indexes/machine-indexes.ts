import {
  type DecoraftError,
  getErrorMessageWithoutCode,
  hash128,
  NO_BYTES,
  rethrowFault,
} from '../../../base/index.js';
import {
  createBuildingError,
  INDEX_PART,
  type IndexRange,
  type MachineId,
  type OperationTable,
  type PartPage,
} from '../../../protocol/index.js';
import type { RegisteredMachine } from '../machines/registration.js';
import type { ReplicaContext } from '../registry/replica-context.js';
import type { Entries } from './stored-entries.js';
import { FAILED, findEntry, ID_LENGTH, IndexRows } from './index-rows.js';
import { readEntry } from './read-entry.js';

interface Index {
  readonly name: string;
  /** A hash of its name and code. All have the same length. */
  readonly id: string;
}

export interface IndexStatus {
  readonly machine: string;
  readonly index: string;
  /** The entities that its build has not reached. */
  readonly pending: number;
  /** The first entities whose entries its build could not compute. */
  readonly failed: readonly string[];
}

/** The indexes of one class of entities. */
export class MachineIndexes {
  readonly #core: ReplicaContext;
  readonly #machine: MachineId;
  readonly #rows: IndexRows;
  /** Valid for one revision of the activations. */
  #cached = { revision: -1, id: '', indexes: [] as readonly Index[] };

  constructor(core: ReplicaContext, machine: MachineId) {
    const { features, live, rows } = core;
    this.#core = core;
    this.#machine = machine;
    this.#rows = new IndexRows(live.watchRows(machine, rows.forMachine(machine)), features.ownership);
  }

  /** Equal for equal sets of indexes; empty without any. */
  get id(): string {
    return this.#active.id;
  }

  /** Whether an index cannot respond before a sweep has visited further entities. */
  get isBuilding(): boolean {
    return this.#active.indexes.some(({ id }) => this.#countPending(id) > 0);
  }

  /** Whether any entity has entries that are not {@link isCurrent}. */
  get needsSweep(): boolean {
    const isSound = (stored: string): boolean =>
      this.#active.indexes.some(({ id }) => id === stored) && this.#rows.listFailed(stored, 1).length === 0;
    return this.isBuilding || !this.#rows.listIds().every(isSound);
  }

  /** The class may have more: only those that the group has activated may run. */
  get #active(): { readonly id: string; readonly indexes: readonly Index[] } {
    const { machines } = this.#core;
    const { revision } = machines.activations;
    if (revision === this.#cached.revision) return this.#cached;
    const indexes = listIndexes(
      machines.activations.of(this.#machine) ?? machines.find(this.#machine)!.active.table,
    );
    this.#cached = { revision, id: indexes.map(({ id }) => id).join(''), indexes };
    return this.#cached;
  }

  isCurrent(entries: Entries): boolean {
    return (
      entries.map(({ index }) => index).join('') === this.id && entries.every(({ key }) => key !== FAILED)
    );
  }

  /**
   * Returns the entries of an entity before a command. If the build of a new index has not reached the entity yet,
   * this computes them, so that {@link read} can tell whether the old state or the command is to blame for an error.
   */
  complete(stored: Entries, getEntity: () => RegisteredMachine): Entries {
    const isComplete = this.#active.indexes.every(({ id }) => findEntry(stored, id));
    return isComplete ? stored : this.rebuild(stored, getEntity());
  }

  /**
   * Runs the index methods after a command. They cannot change `entity`.
   *
   * @param stored The result of {@link complete}; `undefined` if the command creates the entity.
   * @throws DecoraftError `CommandRejected` if a method fails for a new entity, or for one that its index covers.
   */
  read(entity: RegisteredMachine, stored: Entries | undefined): Entries {
    return this.#active.indexes.map(({ id, name }) => {
      try {
        return { index: id, ...readEntry(entity, name, this.#core) };
      } catch (thrown) {
        rethrowFault();
        // The state of an existing entity may be older than the index, and never have had a valid entry. The
        // command is not to blame then, and refusing it would refuse all commands of that entity.
        const hadValidEntry = stored?.some((entry) => entry.index === id && entry.key !== FAILED);
        if (stored === undefined || hadValidEntry) throw thrown;
        return { index: id, key: FAILED, value: NO_BYTES };
      }
    });
  }

  /** Like {@link read}, for a sweep: errors become part of the result. `entity` is missing if it cannot wake. */
  rebuild(before: Entries, entity: RegisteredMachine | undefined): Entries {
    const { effects, visibleIndex: index } = this.#core;
    return this.#active.indexes.map(({ id, name }) => {
      const failed = { index: id, key: FAILED, value: NO_BYTES };
      if (!entity) return findEntry(before, id) ?? failed;
      try {
        return { index: id, ...readEntry(entity, name, this.#core) };
      } catch (thrown) {
        rethrowFault();
        const { code } = thrown as DecoraftError;
        const message = `${getErrorMessageWithoutCode(thrown)}, so it lacks the entity ${JSON.stringify(entity.key)}`;
        effects.addEffects([
          { kind: 'entity-failed', index, machine: entity.name, key: entity.key!, code, message },
        ]);
        return failed;
      }
    });
  }

  /** Must be called when the entries in a record change. */
  update(key: string, before: Entries, after: Entries): void {
    this.#rows.update(key, before, after);
  }

  /** Returns the function that reads a page. @throws DecoraftError `Unavailable` until the index is built. */
  open(name: string, range: IndexRange, where: string): () => PartPage {
    const id = this.#active.indexes.find((each) => each.name === name)?.id;
    if (!id)
      throw createBuildingError(`the index ${where} is built when the group has upgraded to its release`);
    const pending = this.#countPending(id);
    if (pending === 0) return () => this.#rows.readPage(id, range, where);
    const percent = Math.floor(100 * (1 - pending / this.#entityCount));
    throw createBuildingError(`the index ${where} is being built (${percent} %)`);
  }

  getStatus(maxFailed: number): readonly IndexStatus[] {
    const { name: machine } = this.#core.machines.find(this.#machine)!;
    return this.#active.indexes.map(({ id, name }) => ({
      machine,
      index: name,
      pending: this.#countPending(id),
      failed: this.#rows.listFailed(id, maxFailed),
    }));
  }

  get #entityCount(): number {
    return this.#core.machines.getInstances(this.#machine).keys!.count;
  }

  #countPending(id: string): number {
    return this.#entityCount - this.#rows.count(id);
  }
}

function listIndexes({ code }: Pick<OperationTable, 'code'>): readonly Index[] {
  return Object.entries(code?.fingerprint ?? {})
    .filter(([part]) => part.startsWith(INDEX_PART))
    .map(([part, hash]) => ({
      name: part.slice(INDEX_PART.length),
      id: hash128(new TextEncoder().encode(`${part} ${hash}`)).slice(0, ID_LENGTH),
    }));
}
