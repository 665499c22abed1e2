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
 * **A call** works on a *draft*: a copy of the directory, and an overlay that collects the changed rows. A command
 * that succeeds saves its draft. Any other draft is discarded, which is all that a rollback needs.
 *
 * **Background work** does what would take too long for one command. It runs in *rounds* of limited size. Each round
 * is part of applying a log entry, so all replicas do the same work at the same index. There are two kinds:
 *
 * - `clear()` and `destroy()` only remove heads. The rows that they leave behind are *garbage*, and are deleted later.
 * - After a release, rows may need a migration or entries in a new index. The *sweep* visits each directory, and
 *   *rewrites* such rows. Until then, a row is migrated whenever it is read, and a new index refuses reads.
 *
 * Read the files in this order:
 *
 * 1. `layout.ts`: the keys and values of directories, rows and entries.
 * 2. `overlay.ts` and `draft.ts`: the unsaved changes of one instance.
 * 3. `table-rows.ts`: one table in a draft. It keeps the entries and the head in line with the rows.
 *    `row-content.ts` decodes a row, or copies it from the cache.
 * 4. `table-methods.ts`: the methods that the user calls. `orders.ts` and `ranges.ts` implement `range` and `page`.
 * 5. `call-tables.ts`: connects the fields of an instance with a draft, for one call. `open-tables.ts` is its interface.
 * 6. `table-store.ts`: stores the rows of one machine, and deletes garbage. `summary.ts` counts its tables.
 * 7. `rewrite.ts`: the sweep.
 * 8. This file: what the replica calls. It schedules the rounds, and adds the summaries to snapshots.
 */
import {
  ByteReader,
  ByteWriter,
  DecoraftError,
  getErrorMessageWithoutCode,
  type OrderedKey,
} from '../../../base/index.js';
import { isTableIndexPart, type MachineId, readMany } from '../../../protocol/index.js';
import { type ActivatedOperations, toActivatedOperations } from '../../replica/machines/machine-versions.js';
import type { RegisteredMachine } from '../../replica/machines/registration.js';
import type { VersionedMachine } from '../../replica/machines/versioned-machine.js';
import type { PausableWork } from '../../replica/common/pausable.js';
import type { ReplicaContext } from '../../replica/registry/replica-context.js';
import type { Section, SectionContext, SectionData } from '../../replica/common/sections.js';
import { CallTables, type RowListener } from './instance-tables.js';
import { Draft } from './draft.js';
import type { Writer } from '../../replica/execution/open-tables.js';
import { continueSweep } from './rewrite.js';
import {
  createSummary,
  getConstruction,
  getOldestVersion,
  readSummary,
  type Summary,
  writeSummary,
} from '../summary.js';
import type { TableRows } from './table-rows.js';
import { TableStore } from '../machine-store.js';
import { reportBug } from '../../fields/bugs.js';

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
    convertForRestore: (head) => head,
  };
  /** Set by `decoraft replay`, which shows the rows that each command has changed. */
  beforeRowChange: RowListener | undefined;
  readonly #core: ReplicaContext;
  /**
   * Sorted by machine ID. A replica also creates an empty store for a machine that only its own build has, so
   * replicated state must only depend on {@link listUsed}.
   */
  #stores: readonly TableStore[] = [];
  /** The earliest log time of the next round. 0 after the last round, so that new work starts at once. */
  #nextRoundMs = 0;

  constructor(core: ReplicaContext) {
    this.#core = core;
  }

  /**
   * Called when a machine is registered. If it has tables, this makes the node load the storage engine, so that a
   * missing engine fails the start of the node and not the first command that writes a row.
   */
  prepare(machine: VersionedMachine): void {
    if (machine.newest.tables.length > 0 || machine.hasDroppedTables) this.getStore(machine.id);
  }

  /** Returns the store of a machine, and creates it on first use. */
  getStore(id: MachineId): TableStore {
    const known = this.#stores.find((store) => store.id === id);
    if (known) return known;
    const store = new TableStore(this.#core, id);
    this.#stores = [...this.#stores, store].toSorted((one, other) => one.id - other.id);
    return store;
  }

  /** Returns the stores that have rows or background work. These are the same on every replica. */
  listUsed(): readonly TableStore[] {
    return this.#stores.filter(({ hasWork, summary }) => hasWork || summary.tablesByVersion.size > 0);
  }

  /** Returns `undefined` if the class has no table. Use the result only until anything else changes the state. */
  open(
    machine: RegisteredMachine,
    writer?: Writer,
    totals = { rowCount: 0, rowBytes: 0 },
  ): CallTables | undefined {
    if (machine.tables.length === 0) return undefined;
    return new CallTables(this.getStore(machine.id), machine, writer, this.beforeRowChange, totals);
  }

  /** Whether the background work may have rows left to migrate or index. */
  get isSweeping(): boolean {
    return this.#stores.some(({ summary }) => summary.sweepFrom !== undefined);
  }

  /** Whether the background work has yet to migrate or index some rows of an instance. */
  isRewriting(machine: MachineId, key: string | undefined): boolean {
    const store = this.#stores.find(({ id }) => id === machine);
    if (store?.summary.sweepFrom === undefined) return false;
    const { heads } = new Draft(store, { ...store.machine.active, key });
    return [...heads.values()].some(({ rewriteAfter }) => rewriteAfter !== undefined);
  }

  /** Empties the tables of an instance that a command has destroyed. */
  destroy(machine: RegisteredMachine): void {
    // After a rollback, an instance may have tables that its class lacks.
    const store = this.#stores.find(({ id }) => id === machine.id);
    if (!store) return;
    const draft = new Draft(store, machine);
    if (draft.heads.size === 0) return;
    for (const name of draft.heads.keys()) draft.removeHead(name);
    draft.save();
  }

  /** Ends the background work of a machine whose rows are all being deleted. */
  forget(machine: MachineId): void {
    const store = this.#stores.find(({ id }) => id === machine);
    if (store) store.summary = createSummary();
  }

  /** Called when the group has activated other code of a machine. If stored rows may need a migration or new index entries, starts the background work for that. */
  switched(before: ActivatedOperations, after: ActivatedOperations): void {
    const store = this.#stores.find(({ id }) => id === after.activated.machine);
    if (!store) return;
    const { summary } = store;
    const oldVersion = before.activated.version;
    if (before.arguments && oldVersion < after.activated.version)
      summary.constructions.push({ version: oldVersion, arguments: before.arguments });
    // Any new code may repair a row that has failed, even if the version and the indexes are the same.
    if (describeRowFormat(before) !== describeRowFormat(after) || summary.failedTables > 0)
      store.beginSweep();
    // A single machine has just run `migrate()`. If that has turned a Map into a table, this stores its rows.
    this.open(store.machine.active)?.commit();
  }

  /** The log time at which {@link runDue} has work; `Infinity` if there is none. */
  get nextDueMs(): number {
    for (const store of this.#stores) if (store.hasWork) return this.#nextRoundMs;
    return Infinity;
  }

  /**
   * Runs one round of background work.
   *
   * @param isIdle Whether the current entry only advances the time. In other entries, a round would delay commands.
   */
  *runDue(isIdle: boolean): PausableWork {
    if (!isIdle) return;
    for (const store of this.#stores.filter(({ hasWork }) => hasWork)) {
      store.collectGarbage(this.#core.semantics.tables.deletedRowsPerRound);
      yield* continueSweep(store, this.#core.calls, (table, key, thrown) =>
        this.#reportFailedRow(table, key, thrown),
      );
    }
    const hasMoreWork = this.nextDueMs !== Infinity;
    this.#nextRoundMs = hasMoreWork ? this.#core.time + this.#core.semantics.tables.roundIntervalMs : 0;
  }

  /** Returns a line for operators about each machine with rows that the active code cannot migrate or index. */
  describeFailed(): readonly string[] {
    return this.#stores
      .filter(({ summary }) => summary.failedTables > 0)
      .map(
        ({ machine }) =>
          `tables of ${machine.name} have rows that cannot be migrated or indexed; the log has their errors, and the next release tries again`,
      );
  }

  /** Makes the leader log the error of a row that could not be migrated or indexed after a release. */
  #reportFailedRow(table: TableRows, rowKey: OrderedKey, thrown: unknown): void {
    const { effects, visibleIndex: index } = this.#core;
    const { key = '', name: machine } = table.draft.machine;
    reportBug(table.draft.machine, table.name, thrown);
    const { code } = DecoraftError.from(thrown);
    const message = `${table.name}.get(${JSON.stringify(rowKey)}): ${getErrorMessageWithoutCode(thrown)}`;
    effects.addEffects([{ kind: 'row-failed', index, machine, key, code, message }]);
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
      for (const store of this.#stores) store.summary = createSummary();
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

/**
 * Returns the parts of a release on which stored rows depend, as text: the version of the machine, and the code of its
 * tables' indexes. A release that changes neither needs no sweep.
 */
function describeRowFormat({ activated, code }: ActivatedOperations): string {
  const indexes = Object.entries(code?.fingerprint ?? {}).filter(([part]) => isTableIndexPart(part));
  return JSON.stringify([activated.version, indexes]);
}
