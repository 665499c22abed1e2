import { getErrorMessageWithoutCode } from '../../../base/index.js';
import {
  COUNT_PART,
  createBuildingError,
  findIndexPartition,
  getSlot,
  hasSlot,
  INDEX_PART,
  type IndexRange,
  isLocalIndex,
  type OperationTable,
  type PartPage,
  UNIQUE_PART,
} from '../../../protocol/index.js';
import type { RegisteredMachine } from '../../replica/machines/registration.js';
import type { ReplicaContext } from '../../replica/registry/replica-context.js';
import type { Obstacles } from '../../replica/execution/obstacles.js';
import { decodeText, encodeText } from '../../../rows/index.js';
import type { Entries } from '../../replica/common/stored-entries.js';
import { COVERAGE } from '../keys.js';
import type { MachineStore } from '../machine-store.js';
import { Draft, RowChanges } from '../row-changes.js';
import {
  createIndexId,
  decodeCount,
  FAILED,
  type Index,
  IndexRows,
  type IndexSet,
  toIndexSet,
} from './index-rows.js';
import { OpenIndex } from './open-index.js';
import { type EntityIndex, runIndexMethods } from './read-entry.js';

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

/** The indexes of one class of entities. */
export class MachineIndexes {
  readonly #core: ReplicaContext;
  readonly #store: MachineStore;
  /** Reads the stored rows. Never writes. */
  readonly #rows: IndexRows;
  /** Valid for one revision of the activations. */
  #cached = { revision: -1, indexes: toIndexSet<EntityIndex>([]) };

  constructor(store: MachineStore) {
    this.#core = store.core;
    this.#store = store;
    this.#rows = new IndexRows(new Draft(store));
  }

  /** Equal for equal sets of indexes; empty without any. */
  get id(): string {
    return this.#active.id;
  }

  /** Whether an index cannot respond before a sweep has visited further entities. */
  get isBuilding(): boolean {
    return this.#active.all.some(({ id }) => this.#countPending(id) > 0);
  }

  /** Whether any entity has entries that are not {@link isCurrent}. */
  get needsSweep(): boolean {
    const isSound = (stored: string): boolean =>
      this.#active.all.some(({ id }) => id === stored) && this.#rows.listFailed(stored, 1).length === 0;
    return this.isBuilding || !this.#rows.listSuffixes(COVERAGE, Infinity).every(isSound);
  }

  get #table(): Pick<OperationTable, 'code'> {
    return this.#core.machines.activations.of(this.#store.id) ?? this.#store.machine.active.table;
  }

  /** The class may have more: only those that the group has activated may run. */
  get #active(): IndexSet<EntityIndex> {
    const { revision } = this.#core.machines.activations;
    if (revision !== this.#cached.revision)
      this.#cached = {
        revision,
        indexes: toIndexSet(listIndexes(this.#table, this.#store.machine.active.name)),
      };
    return this.#cached.indexes;
  }

  isCurrent(entries: Entries): boolean {
    return listIds(entries).join('') === this.id && entries.every(({ key }) => key !== FAILED);
  }

  /**
   * Returns the entries of an entity before a command. If the build of a new index has not reached the entity yet,
   * this computes them, so that {@link read} can tell whether the old state or the command is to blame for an error.
   */
  complete(stored: Entries, entity: RegisteredMachine): Entries {
    const isComplete = this.#active.all.every(({ id }) => covers(stored, id));
    return isComplete ? stored : this.rebuild(stored, entity);
  }

  /**
   * Runs the index methods after a command. They cannot change `entity`.
   *
   * @param stored The result of {@link complete}; `undefined` if the command creates the entity.
   * @throws DecoraftError `CommandRejected` if a method fails for a new entity, or for one that its index covers.
   */
  read(entity: RegisteredMachine, stored: Entries | undefined): Entries {
    return runIndexMethods(entity, this.#active.all, this.#core, ({ id }, error) => {
      // The state of an existing entity may be older than the index, and never have had a valid entry. The
      // command is not to blame then, and refusing it would refuse all commands of that entity.
      const hadValidEntry = stored?.some((entry) => entry.index === id && entry.key !== FAILED);
      if (stored === undefined || hadValidEntry) throw error;
    });
  }

  /** Like {@link read}, for a sweep: errors become part of the result. `entity` is missing if it cannot wake. */
  rebuild(before: Entries, entity: RegisteredMachine | undefined): Entries {
    const { effects, visibleIndex: index } = this.#core;
    const { all } = this.#active;
    if (!entity)
      return all.flatMap(({ id }) =>
        covers(before, id)
          ? before.filter((entry) => entry.index === id)
          : { index: id, key: FAILED, value: '' },
      );
    const { key = '', name: machine } = entity;
    return runIndexMethods(entity, all, this.#core, (_failed, error) => {
      const message = `${getErrorMessageWithoutCode(error)}, so it lacks the entity ${JSON.stringify(key)}`;
      effects.addEffects([{ kind: 'entity-failed', index, machine, key, code: error.code, message }]);
    });
  }

  /**
   * Adds new entries of an entity to a transaction.
   *
   * @param claimant Set if a command has caused them, so that their unique keys must be free.
   * @throws DecoraftError `Unavailable` for a new key in a unique index whose build has not reached all entities.
   */
  update(
    changes: RowChanges,
    key: string,
    before: Entries,
    after: Entries,
    claimant?: Pick<Obstacles, 'demand' | 'dependsOnOthers'>,
  ): void {
    if (before === after || before.length + after.length === 0) return;
    const draft = changes.getDraft(this.#store);
    const rows = new IndexRows(draft);
    const claimCount = draft.claims.length;
    for (const id of listIds(before)) if (!covers(after, id)) rows.addCount(COVERAGE + id, -1);
    for (const id of listIds(after)) if (!covers(before, id)) rows.addCount(COVERAGE + id, 1);
    rows.update(encodeText(key), before, after, claimant && this.#active.unique);
    for (const { index } of draft.claims.slice(claimCount)) {
      claimant!.dependsOnOthers = true;
      claimant!.demand(() => this.#assertBuilt(index));
    }
  }

  /** Like {@link update}, outside of a transaction. */
  store(key: string, before: Entries, after: Entries): void {
    const changes = new RowChanges();
    this.update(changes, key, before, after);
    changes.commit();
  }

  /**
   * @param changes The changes of a running transaction, which the results must include.
   * @throws DecoraftError `Unavailable` until the index is built.
   */
  open(name: string, where: string, changes = new RowChanges()): OpenIndex {
    const index = this.#active.all.find((each) => each.name === name);
    if (!index)
      throw createBuildingError(`the index ${where} is built when the group has upgraded to its release`);
    this.#assertBuilt(index);
    return new OpenIndex(changes.getDraft(this.#store), index, this.#table);
  }

  /** If a range lies in a partition that has moved, returns an empty page that leads to the child with that partition. */
  findRedirect(name: string, range: IndexRange): PartPage | undefined {
    const { ownership } = this.#core.features;
    const partition = findIndexPartition(this.#table, name, range.prefix);
    if (partition === undefined || ownership.holdsPartition(partition)) return undefined;
    const { id = '' } = this.#active.all.find((each) => each.name === name) ?? {};
    const children = ownership.children.filter((child) => hasSlot(child, getSlot(partition)));
    return { id, items: [], end: null, isIncomplete: false, children, ...(range.count && { count: 0 }) };
  }

  #assertBuilt({ id, place }: Index): void {
    const pending = this.#countPending(id);
    if (pending === 0) return;
    const percent = Math.floor(100 * (1 - pending / this.#entityCount));
    throw createBuildingError(`the index ${place} is being built (${percent} %)`);
  }

  getStatus(maxFailed: number): readonly IndexStatus[] {
    const { name: machine } = this.#store.machine;
    return this.#active.all.map(({ id, name }) => ({
      machine,
      index: name,
      pending: this.#countPending(id),
      failed: this.#rows.listFailed(id, maxFailed).map(decodeText),
      duplicates: this.#rows.listDuplicates(id, maxFailed).map((holders) => holders.map(decodeText)),
    }));
  }

  get #entityCount(): number {
    return this.#core.machines.getInstances(this.#store.id).keys!.count;
  }

  /** No live query depends on this number, because each new entity changes its row. */
  #countPending(id: string): number {
    return this.#entityCount - decodeCount(this.#store.rows.find(COVERAGE + id)?.value);
  }
}

const covers = (entries: Entries, id: string): boolean => entries.some(({ index }) => index === id);

/** Returns the ID of each index once. The entries of one index are adjacent. */
const listIds = (entries: Entries): readonly string[] =>
  entries.filter(({ index }, at) => index !== entries[at + 1]?.index).map(({ index }) => index);

function listIndexes(table: Pick<OperationTable, 'code'>, machine: string): readonly EntityIndex[] {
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
      const id = createIndexId(`${part} ${hash}${isLocal ? ' local' : ''}`, traits);
      return { id, name, place: `${machine}.${name}`, isLocal };
    });
}
