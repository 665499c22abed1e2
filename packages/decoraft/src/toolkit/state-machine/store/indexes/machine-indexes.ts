import { getErrorMessageWithoutCode, rethrowFault } from '../../../base/index.js';
import {
  createNotReadyError,
  findIndexPartition,
  getSlot,
  hasSlot,
  getIndexDeclaration,
  INDEX_PART,
  type IndexRange,
  isLocalIndex,
  type OperationTable,
  type PartPage,
} from '../../../protocol/index.js';
import type { RegisteredMachine } from '../../machines/registration.js';
import type { ReplicaContext } from '../../registry/replica-context.js';
import { encodeText, toPrefixRange } from '../../../rows/index.js';
import type { Entries } from '../stored-entries.js';
import { COVERAGE, DUPLICATE, ENTRY } from '../keys.js';
import type { MachineStore } from '../machine-store.js';
import { Draft, RowChanges } from '../row-changes.js';
import { createIndexId, selectEntries, FAILED, IndexRows, type IndexSet, toIndexSet } from './index-rows.js';
import { type CheckedIndex, checkInitialRows } from './initial-rows.js';
import { OpenIndex } from './open-index.js';
import { type EntityIndex, runIndexMethods } from './read-entry.js';
import type { StagedMachine } from '../../machines/staged-releases.js';

const stagedByMachine = new WeakMap<StagedMachine, readonly EntityIndex[]>();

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

  get names(): readonly string[] {
    return this.#active.all.map(({ name }) => name);
  }

  /** The indexes that a staged release adds. */
  get staged(): readonly EntityIndex[] {
    const machine = this.#core.machines.staged.of(this.#store.id);
    if (!machine) return [];
    if (!stagedByMachine.has(machine)) {
      const added = listIndexes(machine.table, machine.table.name).filter(({ id }) => !this.#isActive(id));
      stagedByMachine.set(machine, added);
    }
    return stagedByMachine.get(machine)!;
  }

  /** Whether any entity has entries of an index that is not active. */
  get needsSweep(): boolean {
    return !this.#rows.listSuffixes(COVERAGE, Infinity).every((id) => this.#isActive(id));
  }

  /** Caches the unique indexes while they are small. Otherwise the check of each new key opens an iterator of the engine. */
  expectWrites(): void {
    const rows = this.#core.rows.forMachine(this.#store.id);
    for (const { id } of this.#active.unique)
      for (const kind of [ENTRY, DUPLICATE]) rows.expectWrites(toPrefixRange(kind + id));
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

  #isActive(id: string): boolean {
    return this.#active.all.some((index) => index.id === id);
  }

  /** Whether an entity has entries for all active indexes, and for no other. */
  isCurrent(entries: Entries): boolean {
    return this.selectActive(entries) === entries && listIds(entries).length === this.#active.all.length;
  }

  selectActive(entries: Entries): Entries {
    return selectEntries(entries, this.#active);
  }

  /** Each change of an entity drops its staged entries. So those that it has are valid, even from an earlier build. */
  hasStaged(entries: Entries): boolean {
    return this.staged.every(({ id }) => entries.some(({ index, key }) => index === id && key !== FAILED));
  }

  /**
   * Runs the methods of the active indexes. They cannot change `entity`.
   *
   * @throws DecoraftError `CommandRejected` if one fails.
   */
  read(entity: RegisteredMachine): Entries {
    return runIndexMethods(entity, this.#active.all, this.#core, (error) => {
      throw error;
    });
  }

  /** Like {@link read}, for the staged indexes. An error, also of `wake`, is logged and becomes a `FAILED` entry. */
  readStaged(key: string, checked: readonly CheckedIndex[], wake: () => RegisteredMachine): Entries {
    const { effects, visibleIndex: index } = this.#core;
    const { name: machine } = this.#store.machine.active;
    const report = (thrown: unknown): void => {
      const message = `${JSON.stringify(key)} blocks the next release: ${getErrorMessageWithoutCode(thrown)}`;
      effects.addEffects([{ kind: 'entity-failed', index, machine, key, code: 'Internal', message }]);
    };
    try {
      const entity = wake();
      const entries = runIndexMethods(entity, this.staged, this.#core, report);
      return [...entries, ...checkInitialRows(entity.instance, checked)];
    } catch (thrown) {
      rethrowFault();
      report(thrown);
      return [...this.staged, ...checked].map(({ id }) => ({ index: id, key: FAILED, value: '' }));
    }
  }

  /** Adds new entries of an entity to a transaction, and claims their unique keys. */
  update(changes: RowChanges, key: string, before: Entries, after: Entries): void {
    if (before === after || before.length + after.length === 0) return;
    const rows = new IndexRows(changes.getDraft(this.#store));
    for (const id of listIds(before)) if (!covers(after, id)) rows.addCount(COVERAGE + id, -1);
    for (const id of listIds(after)) if (!covers(before, id)) rows.addCount(COVERAGE + id, 1);
    rows.update(encodeText(key), before, after, this.#active.unique);
  }

  /** Like {@link update}, outside of a transaction. Accepts duplicates. */
  store(key: string, before: Entries, after: Entries): void {
    const changes = new RowChanges();
    this.update(changes, key, before, after);
    changes.commit();
  }

  /**
   * @param changes The changes of a running transaction, which the results must include.
   * @throws DecoraftError `Unavailable` if only a release that is not active yet has the index.
   */
  open(name: string, where: string, changes = new RowChanges()): OpenIndex {
    const index = this.#active.all.find((each) => each.name === name);
    if (!index)
      throw createNotReadyError(`the index ${where} exists when the group has switched to its release`);
    return new OpenIndex(changes.getDraft(this.#store), index, this.#table);
  }

  /** Returns the ID of an index of the active release. */
  findId(name: string): string | undefined {
    return this.#active.all.find((each) => each.name === name)?.id;
  }

  /** If a range lies in a partition that has moved, returns an empty page that leads to the child with that partition. */
  findRedirect(name: string, range: IndexRange): PartPage | undefined {
    const { ownership } = this.#core.features;
    const partition = findIndexPartition(this.#table, name, range.prefix);
    if (partition === undefined || ownership.holdsPartition(partition)) return undefined;
    const { id = '' } = this.#active.all.find((each) => each.name === name) ?? {};
    const children = ownership.children.filter((child) => hasSlot(child, getSlot(partition)));
    return { id, items: [], end: null, children, ...(range.count && { count: 0 }) };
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
      const { countPrefix, isUnique = false } = getIndexDeclaration(table, name);
      const isLocal = isLocalIndex(table, name);
      // An index that becomes local is built again, which checks its keys.
      const id = createIndexId(`${part} ${hash}${isLocal ? ' local' : ''}`, { isUnique, countPrefix });
      return { id, name, place: `${machine}.${name}`, isLocal };
    });
}
