/**
 * # Tables
 *
 * A field that is declared with `table()` holds no data. Its rows are in the sorted key-value store of the group (see
 * `rows/`), outside of the heap, so a command only pays for the rows that it touches. `api/table.ts` is the user's view.
 *
 * **Storage.** Each instance, which is a single machine or one entity, has a *directory*. It has a *head* for each
 * table with rows: the counts of the table, and the *generation* with which the keys of its rows begin. An index is
 * a further set of rows, its *entries*, whose keys sort in the order of the index.
 *
 * **A call** writes to the `RowChanges` of its transaction, and reads the stored rows through them.
 *
 * **Background work** does what would take too long for one command. `clear()` and `destroy()` only remove heads. The
 * rows that they leave behind are *garbage*, which later entries delete in rounds. For a release, the sweep *rewrites*
 * the rows that need a migration or entries in a new index: see `../sweep/`.
 *
 * Read the files in this order:
 *
 * 1. `../keys.ts`, `../directory.ts` and `row-content.ts`: the stored keys and values.
 * 2. `../row-changes.ts`: the pending changes. `../machine-store.ts` stores them, and deletes garbage.
 * 3. `instance-tables.ts`: the directory of one instance during a call.
 * 4. `table-rows.ts`: one table. It keeps the entries and the head in line with the rows. `rewrite.ts` renews them.
 * 5. `table-methods.ts`: the methods that the user calls. `ranges.ts` implements `range` and `page`.
 * 6. This file: what the replica calls. It schedules the rounds, and adds the summaries to snapshots.
 */
import { ByteReader, ByteWriter, DecoraftError } from '../../../base/index.js';
import { type MachineId, readMany } from '../../../protocol/index.js';
import type { Section, SectionContext, SectionData } from '../../sections/sections.js';
import { CallFailed } from '../../supervision/user-calls.js';
import { type ActivatedOperations, toActivatedOperations } from '../../machines/machine-versions.js';
import type { RegisteredMachine } from '../../machines/registration.js';
import type { VersionedMachine } from '../../machines/versioned-machine.js';
import { initialRows } from '../../fields/table-fields.js';
import { listInitialDuplicates } from '../indexes/initial-rows.js';
import { MachineStore, type RowListeners, type StoreContext } from '../machine-store.js';
import type { RowChanges } from '../row-changes.js';
import { getConstruction, getOldestVersion, readSummary, type Summary, writeSummary } from '../summary.js';
import { createReader } from './row-content.js';
import { InstanceTables } from './instance-tables.js';
import { reportFailedRow } from './rewrite.js';
import { listCheckedIndexes } from './table-indexes.js';

/** The part of a snapshot that tables need in addition to their rows. */
interface SavedState {
  readonly nextRoundMs: number;
  readonly summaries: ReadonlyMap<MachineId, Summary>;
}

/** The tables of all machines of a replica. */
export class TableStores {
  readonly section: Section = {
    name: 'tables',
    save: () => this.#save(),
    decode: (data, snapshot) => this.#prepareRestore(data, snapshot),
  };
  /** Set by `decoraft history replay`, which shows the rows that each command has changed. */
  beforeRowChange: RowListeners['beforeRowChange'];
  readonly #core: StoreContext;
  /**
   * Sorted by machine ID. A replica also creates an empty store for a machine that only its own build has, so
   * replicated state must only depend on {@link listUsed}.
   */
  #stores: readonly MachineStore[] = [];
  /** The earliest log time of the next round. 0 after the last round, so that new work starts at once. */
  #nextRoundMs = 0;

  constructor(core: StoreContext) {
    this.#core = core;
  }

  /**
   * Called when a machine is registered. If it has tables, this makes the node load the storage engine, so that a
   * missing engine fails the start of the node and not the first command that writes a row.
   */
  prepare(machine: VersionedMachine): void {
    if (machine.newest.tables.length > 0 || machine.hasDroppedTables) this.getStore(machine.id);
  }

  findStore(id: MachineId): MachineStore | undefined {
    return this.#stores.find((store) => store.id === id);
  }

  /** Returns the store of a machine, and creates it on first use. */
  getStore(id: MachineId): MachineStore {
    const known = this.findStore(id);
    if (known) return known;
    const store = new MachineStore(this.#core, id, this);
    this.#stores = [...this.#stores, store].toSorted((one, other) => one.id - other.id);
    return store;
  }

  /** Returns the stores that have rows of tables. These are the same on every replica. */
  listUsed(): readonly MachineStore[] {
    return this.#stores.filter(
      ({ summary }) => summary.ownersWithGarbage > 0 || summary.tablesByVersion.size > 0,
    );
  }

  /** Returns `undefined` if the class has no table. Use the result only until anything else changes the state. */
  open(machine: RegisteredMachine, changes?: RowChanges): InstanceTables | undefined {
    if (machine.tables.length === 0) return undefined;
    return new InstanceTables(this.getStore(machine.id), machine, changes);
  }

  /** Like {@link open}, for a query or a rule outside of the log. It may share rows with other such calls. */
  openUnlogged(machine: RegisteredMachine): InstanceTables | undefined {
    const tables = this.open(machine);
    if (tables) tables.reader = createReader();
    return tables;
  }

  /** @throws DecoraftError `AlreadyExists` if `migrate()` has given duplicates to a table of a staged single machine. */
  assertInitialRowsUnique({ id, instance }: RegisteredMachine): void {
    if (!initialRows.has(instance)) return;
    const problems = listCheckedIndexes(this.getStore(id)).flatMap((index) =>
      listInitialDuplicates(instance, index).map((rows) => `${index.place}: ${rows} have the same key`),
    );
    if (problems.length > 0)
      throw new DecoraftError(
        'AlreadyExists',
        `${problems.join('; ')}; remove the duplicates in migrate(), and run \`npx decoraft release --repair\``,
      );
  }

  /** If the `migrate()` of an instance has turned a Map into a table, stores its rows. */
  storeInitialRows(machine: RegisteredMachine): void {
    if (!initialRows.has(machine.instance)) return;
    const tables = this.open(machine)!;
    tables.open();
    tables.changes.commit();
  }

  /** Empties the tables of an instance that a command has destroyed. */
  destroy({ id, key }: RegisteredMachine): void {
    // After a rollback, an instance may have tables that its class lacks.
    const store = this.findStore(id);
    if (!store?.summary.tablesByVersion.size) return;
    const before = store.directories.get(key);
    if (before.heads.length > 0)
      store.replaceDirectory(key, before, { ...before, hasGarbage: true, heads: [] });
  }

  /** Like {@link rewrite}, for `InstanceTables.addStagedEntries`. @throws CallFailed */
  addStagedEntries(id: MachineId, key: string | undefined, budget: number, rows: 'all' | 'written'): number {
    const store = this.getStore(id);
    if (store.directories.get(key).heads.length === 0) return 0;
    const machine = { ...store.machine.active, key };
    const call = { machine, method: `a new index of ${machine.name}`, key };
    return this.#core.calls.runLogged(call, () =>
      new InstanceTables(store, machine).addStagedEntries(budget, rows),
    );
  }

  /** Runs `InstanceTables.rewrite` as a call of the log. Wakes no entity. */
  rewrite(id: MachineId, key: string | undefined, budget: number): number {
    const store = this.getStore(id);
    if (store.directories.get(key).heads.length === 0) return 0;
    // Index functions and migrations of rows read no field, so the instance of the active class serves for all entities.
    const machine = { ...store.machine.active, key };
    const rewrite = (failure?: CallFailed): number =>
      new InstanceTables(store, machine).rewrite(budget, { onFailure: reportFailedRow, failure });
    const call = { machine, method: `the migration of the rows of ${machine.name}`, key };
    try {
      return this.#core.calls.runLogged(call, rewrite);
    } catch (thrown) {
      if (thrown instanceof CallFailed) return rewrite(thrown);
      throw thrown;
    }
  }

  /** Called when the group has activated other code of a machine. */
  switched(before: ActivatedOperations, after: ActivatedOperations): void {
    const store = this.findStore(after.activated.machine);
    if (!store) return;
    const oldVersion = before.activated.version;
    if (before.arguments && oldVersion < after.activated.version)
      store.summary.constructions.push({ version: oldVersion, arguments: before.arguments });
    this.storeInitialRows(store.machine.active);
  }

  /** The log time at which {@link collectGarbage} has work; `Infinity` if there is none. */
  get nextDueMs(): number {
    for (const { summary } of this.#stores) if (summary.ownersWithGarbage > 0) return this.#nextRoundMs;
    return Infinity;
  }

  /** Runs one round. */
  collectGarbage(): void {
    const { deletedRowsPerRound, roundIntervalMs } = this.#core.semantics.tables;
    for (const store of this.#stores)
      if (store.summary.ownersWithGarbage > 0) store.collectGarbage(deletedRowsPerRound);
    this.#nextRoundMs = this.nextDueMs === Infinity ? 0 : this.#core.time + roundIntervalMs;
  }

  close(): void {
    for (const store of this.#stores) store.directories.clear();
  }

  /** Returns a line for operators about each machine with rows that the active code cannot migrate. */
  describeFailed(): readonly string[] {
    return this.#stores
      .filter(({ summary }) => summary.failedTables > 0)
      .map(({ machine }) => `tables of ${machine.name} have rows that cannot be migrated`);
  }

  /** Returns `undefined` if there is nothing to save, so that a group without rows has no such section. */
  #save(): SectionData | undefined {
    const stores = this.listUsed();
    if (stores.length === 0 && this.#nextRoundMs === 0) return undefined;
    const writer = new ByteWriter().f64(this.#nextRoundMs).u32(stores.length);
    for (const { id, summary } of stores) writeSummary(writer.u32(id), summary);
    return { head: writer.finish() };
  }

  /**
   * Decodes and checks the section of a snapshot, and returns the function that installs it.
   *
   * @throws DecoraftError `SchemaMismatch` if this build lacks a release that some rows need for their migration.
   */
  #prepareRestore(data: SectionData | undefined, { activated }: SectionContext): () => void {
    const { machines } = this.#core;
    const { nextRoundMs, summaries } = decodeSavedState(data);
    for (const definition of activated) {
      const summary = summaries.get(definition.machine);
      const machine = machines.find(definition.machine);
      if (!summary || !machine) continue;
      const oldestVersion = getOldestVersion(summary);
      if (oldestVersion >= definition.version) continue;
      // Loading the migrations throws if a release is missing. That must happen now, not when a call reads an old row.
      const active = machines.select(toActivatedOperations(definition));
      machine.getMigrations(getConstruction(summary, oldestVersion), active);
    }
    return () => {
      this.#nextRoundMs = nextRoundMs;
      for (const store of this.#stores) store.reset();
      for (const [id, summary] of summaries) this.getStore(id).summary = summary;
    };
  }
}

function decodeSavedState(data: SectionData | undefined): SavedState {
  if (!data) return { nextRoundMs: 0, summaries: new Map() };
  const reader = new ByteReader(data.head);
  const nextRoundMs = reader.f64();
  const summaries = readMany(reader, () => [reader.u32() as MachineId, readSummary(reader)] as const);
  return { nextRoundMs, summaries: new Map(summaries) };
}
