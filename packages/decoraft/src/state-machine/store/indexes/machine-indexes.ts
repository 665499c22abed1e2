import {
  type DecoraftError,
  getErrorMessageWithoutCode,
  NO_BYTES,
  rethrowFault,
  type RowKey,
} from '../../../base/index.js';
import {
  COUNT_PART,
  createBuildingError,
  findIndexPartition,
  getSlot,
  hasSlot,
  INDEX_PART,
  type IndexRange,
  isLocalIndex,
  type MachineId,
  type OperationTable,
  type PartPage,
  UNIQUE_PART,
} from '../../../protocol/index.js';
import type { RegisteredMachine } from '../../replica/machines/registration.js';
import type { ReplicaContext } from '../../replica/registry/replica-context.js';
import type { Obstacles } from '../../replica/execution/obstacles.js';
import { UniqueViolation } from '../../fields/index-keys.js';
import { createIndexId, readTraits } from './index-id.js';
import type { Entries, PendingEntries } from '../../replica/common/stored-entries.js';
import { FAILED, findEntry, IndexRows, isListed, listIds } from './index-rows.js';
import { runIndexMethod } from './read-entry.js';

interface Index {
  readonly name: string;
  /** See `index-id.ts`. */
  readonly id: string;
  /** See `isLocalIndex`. */
  readonly isLocal: boolean;
}

export interface IndexStatus {
  readonly machine: string;
  readonly index: string;
  /** The entities that its build has not reached. */
  readonly pending: number;
  /** The first entities whose entries its build could not compute. */
  readonly failed: readonly string[];
  /** For the first keys that a unique index has several times: the first entities with each. */
  readonly duplicates: readonly (readonly string[])[];
}

/** An index that is built. Both methods throw `InvalidArgument` for an invalid range. */
export interface OpenIndex {
  /** Returns the input of `mergePages`: one page, unless a transaction has pending entries. */
  readPages(range: IndexRange): readonly PartPage[];
  count(range: IndexRange): number;
}

export interface UniqueChange extends PendingEntries {
  /** The result of {@link MachineIndexes.complete}. */
  readonly before: Entries;
}

interface ActiveIndexes {
  readonly id: string;
  readonly indexes: readonly Index[];
  readonly unique: readonly Index[];
}

/** The indexes of one class of entities. */
export class MachineIndexes {
  readonly #core: ReplicaContext;
  readonly #machine: MachineId;
  readonly #rows: IndexRows;
  /** Valid for one revision of the activations. */
  #cached: ActiveIndexes & { readonly revision: number } = { revision: -1, id: '', indexes: [], unique: [] };

  constructor(core: ReplicaContext, machine: MachineId) {
    const { features, live, rows } = core;
    this.#core = core;
    this.#machine = machine;
    const own = rows.forMachine(machine);
    this.#rows = new IndexRows(machine, live.watchRows(machine, own), own, features.ownership);
  }

  /** Equal for equal sets of indexes; empty without any. */
  get id(): string {
    return this.#active.id;
  }

  get hasUniqueIndexes(): boolean {
    return this.#active.unique.length > 0;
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

  get #table(): Pick<OperationTable, 'code'> {
    const { machines } = this.#core;
    return machines.activations.of(this.#machine) ?? machines.find(this.#machine)!.active.table;
  }

  /** The class may have more: only those that the group has activated may run. */
  get #active(): ActiveIndexes {
    const { machines } = this.#core;
    const { revision } = machines.activations;
    if (revision === this.#cached.revision) return this.#cached;
    const indexes = listIndexes(this.#table);
    const unique = indexes.filter(({ id }) => readTraits(id).isUnique);
    this.#cached = { revision, id: indexes.map(({ id }) => id).join(''), indexes, unique };
    return this.#cached;
  }

  isCurrent(entries: Entries): boolean {
    return listIds(entries).join('') === this.id && entries.every(({ key }) => key !== FAILED);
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
    return this.#active.indexes.flatMap((active) => {
      const { id } = active;
      try {
        return this.#run(entity, active);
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
    return this.#active.indexes.flatMap((active) => {
      const { id } = active;
      const failed = { index: id, key: FAILED, value: NO_BYTES };
      if (!entity) return findEntry(before, id) ? before.filter((entry) => entry.index === id) : failed;
      try {
        return this.#run(entity, active);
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

  #run(entity: RegisteredMachine, index: Index): Entries {
    return runIndexMethod(entity, index, this.#core).map(({ key, value }) => ({
      index: index.id,
      key,
      value,
    }));
  }

  /**
   * Checks the keys that a transaction adds to unique indexes. An entity may keep a duplicate from before the index.
   *
   * @param changes All entities of this class that the transaction changes.
   * @throws DecoraftError `AlreadyExists`; `Unavailable` until the build has reached all entities.
   */
  assertUnique(
    changes: readonly UniqueChange[],
    obstacles: Pick<Obstacles, 'demand' | 'dependsOnOthers'>,
  ): void {
    const { name: machine } = this.#core.machines.find(this.#machine)!.active;
    const changed = new Set(changes.map(({ entity }) => entity));
    for (const { id, name } of this.#active.unique) {
      const where = `${machine}.${name}`;
      const { added, kept } = sortKeys(changes, id);
      if (added.length === 0) continue;
      obstacles.dependsOnOthers = true;
      obstacles.demand(() => this.#assertBuilt(id, where));
      const taken = new Set(kept);
      for (const key of added) {
        const holders = this.#rows.listHolders({ index: id, key }, changed.size + 1);
        if (taken.has(key) || holders.some((holder) => !changed.has(holder)))
          throw new UniqueViolation(where, name);
        taken.add(key);
      }
    }
  }

  /** Must be called when the entries in a record change. */
  update(key: string, before: Entries, after: Entries): void {
    this.#rows.update(key, before, after);
  }

  /**
   * @param pending The changes of a running transaction that the results must include.
   * @throws DecoraftError `Unavailable` until the index is built.
   */
  open(name: string, where: string, pending: readonly PendingEntries[] = []): OpenIndex {
    const id = this.#active.indexes.find((each) => each.name === name)?.id;
    if (!id)
      throw createBuildingError(`the index ${where} is built when the group has upgraded to its release`);
    this.#assertBuilt(id, where);
    return {
      readPages: (range) => {
        const isOfOnePartition = findIndexPartition(this.#table, name, range.prefix) !== undefined;
        if (range.count && !isOfOnePartition && this.#core.features.ownership.isPurging)
          throw createBuildingError(
            `the counts of ${where} still include the entities that a split has moved`,
          );
        const pages = this.#rows.readPages(id, range, where, pending);
        return isOfOnePartition ? pages.map((page) => ({ ...page, children: [] })) : pages;
      },
      count: (range) => this.#rows.count(id, range, where, pending),
    };
  }

  /** If a range lies in a partition that has moved, returns an empty page that leads to the child with that partition. */
  findRedirect(name: string, range: IndexRange): PartPage | undefined {
    const { ownership } = this.#core.features;
    const partition = findIndexPartition(this.#table, name, range.prefix);
    if (partition === undefined || ownership.holdsPartition(partition)) return undefined;
    const { id = '' } = this.#active.indexes.find((each) => each.name === name) ?? {};
    const children = ownership.children.filter((child) => hasSlot(child, getSlot(partition)));
    return { id, items: [], end: null, isIncomplete: false, children, ...(range.count && { count: 0 }) };
  }

  #assertBuilt(id: string, where: string): void {
    const pending = this.#countPending(id);
    if (pending === 0) return;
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
      duplicates: this.#rows.listDuplicates(id, maxFailed),
    }));
  }

  get #entityCount(): number {
    return this.#core.machines.getInstances(this.#machine).keys!.count;
  }

  #countPending(id: string): number {
    return this.#entityCount - this.#rows.countRecords(id);
  }
}

/** Divides the keys that entities have in one index after their change by whether they had them before. */
function sortKeys(changes: readonly UniqueChange[], id: string): Record<'added' | 'kept', readonly RowKey[]> {
  const listKeys = (entries: Entries) =>
    entries.filter((each) => each.index === id && isListed(each)).map(({ key }) => key);
  const added: RowKey[] = [];
  const kept: RowKey[] = [];
  for (const { after, before } of changes) {
    const old = new Set(listKeys(before));
    for (const key of listKeys(after)) (old.has(key) ? kept : added).push(key);
  }
  return { added, kept };
}

function listIndexes(table: Pick<OperationTable, 'code'>): readonly Index[] {
  const fingerprint = table.code?.fingerprint ?? {};
  return Object.entries(fingerprint)
    .filter(([part]) => part.startsWith(INDEX_PART))
    .map(([part, hash]) => {
      const name = part.slice(INDEX_PART.length);
      const count = fingerprint[COUNT_PART + name];
      const traits = {
        isUnique: UNIQUE_PART + name in fingerprint,
        countPrefix: count === undefined ? undefined : Number(count),
      };
      const isLocal = isLocalIndex(table, name);
      // An index that becomes local is built again, which checks its keys.
      return { name, isLocal, id: createIndexId(`${part} ${hash}${isLocal ? ' local' : ''}`, traits) };
    });
}
