import { carryFields } from '../../../protocol/index.js';
import { getTable, initialRows } from '../../fields/table-fields.js';
import type { OpenTables } from '../../instances/open-tables.js';
import type { RegisteredMachine } from '../../machines/registration.js';
import { listConversions, type MigrationStep } from '../../machines/row-migration.js';
import type { Directory, TableHead } from '../directory.js';
import { toTablePrefix } from '../keys.js';
import type { MachineStore } from '../machine-store.js';
import { type DirectoryChange, type Draft, RowChanges } from '../row-changes.js';
import { buildNextRows, buildWrittenRows, type RewriteOptions, rewriteRows } from './rewrite.js';
import { COPYING_READER } from './row-content.js';
import { OpenTable } from './table-methods.js';
import { TableRows } from './table-rows.js';
import { getStagedTables, getTableIndexes } from './table-indexes.js';

/**
 * The tables of one instance during one call. A call that uses no table reads nothing.
 *
 * The stored directory may be older than the machine's code. The first use adapts it to that code, so calls need not
 * wait until the sweep has reached their instance.
 */
export class InstanceTables implements OpenTables {
  readonly store: MachineStore;
  readonly machine: RegisteredMachine;
  readonly changes: RowChanges;
  readonly isWritable: boolean;
  reader = COPYING_READER;
  /** The tables that the call has used, in the order of `machine.tables`. */
  readonly #tables: OpenTable[] = [];
  #change: DirectoryChange | undefined;
  #bytesBefore = 0;

  /** @param changes Must not have other tables of this instance. Without them, the user's code cannot write. */
  constructor(store: MachineStore, machine: RegisteredMachine, changes?: RowChanges) {
    this.store = store;
    this.machine = machine;
    this.isWritable = changes !== undefined;
    this.changes = changes ?? new RowChanges();
    if (changes && initialRows.has(machine.instance)) this.open();
  }

  get draft(): Draft {
    return this.changes.getDraft(this.store);
  }

  get directory(): Directory {
    return this.open().after;
  }

  get bytes(): number {
    return this.directory.heads.reduce((sum, head) => sum + head.bytes, 0);
  }

  get addedBytes(): number {
    return this.#change ? this.bytes - this.#bytesBefore : 0;
  }

  get(name: string): OpenTable {
    const at = this.machine.tables.indexOf(name);
    this.#tables[at] ??= new OpenTable(new TableRows(this, name));
    return this.#tables[at];
  }

  find(instance: object, field: object): OpenTable | undefined {
    const name = this.machine.tables.find((each) => getTable(instance, each) === field);
    return name === undefined ? undefined : this.get(name);
  }

  /**
   * Adds the directory to the changes, once.
   *
   * A `migrate()` may have turned a Map into a table. That can happen in a query, which must not store anything. So
   * those rows stay in `initialRows`, and are added here until a command or the sweep has stored them.
   */
  open(): DirectoryChange {
    if (this.#change) return this.#change;
    const { machine, store } = this;
    const before = store.directories.get(machine.key);
    this.#change = { machine, before, after: before, needsBuild: false };
    this.draft.directories.push(this.#change);
    if (before.heads.length > 0) this.#adaptToCode(before);
    for (const [name, rows] of initialRows.get(machine.instance) ?? []) {
      // A live query finds these rows in the draft, where its reads are not tracked. Storing them writes the directory.
      store.dependOn(before.owner);
      const table = new TableRows(this, name);
      for (const row of rows) table.put(row.key, table.toStoredRow(row));
    }
    this.#bytesBefore = this.bytes;
    return this.#change;
  }

  get needsRewrite(): boolean {
    return this.directory.heads.some(({ rewriteAfter }) => rewriteAfter !== undefined);
  }

  /** Continues the rewrites of all tables, and stores the result. Returns the part of the budget that is used. */
  rewrite(budget: number, options: RewriteOptions): number {
    let used = 0;
    // A class without tables must still drop those of earlier releases.
    this.open();
    for (const name of this.machine.tables)
      used += rewriteRows(new TableRows(this, name), budget - used, options);
    this.changes.commit();
    return used;
  }

  /** Like {@link rewrite}, for the build of staged indexes. */
  addStagedEntries(budget: number, rows: 'all' | 'written'): number {
    let used = 0;
    for (const name of getStagedTables(this.store).keys()) {
      const table = new TableRows(this, name);
      // A pass also finds written rows, if an earlier build of the same release was cancelled.
      used += buildWrittenRows(table, budget - used);
      if (rows === 'all') used += buildNextRows(table, budget - used);
    }
    this.changes.commit();
    return used;
  }

  /** Returns `undefined` while the table is empty. */
  findHead(table: string): TableHead | undefined {
    return this.directory.heads.find(({ name }) => name === table);
  }

  /** Creates the head of a table that receives its first row. */
  addHead(name: string): TableHead {
    const { heads, nextGeneration: generation, owner } = this.directory;
    const { version } = this.machine;
    const head: TableHead = {
      name,
      generation,
      prefix: toTablePrefix(owner, generation),
      size: 0,
      bytes: 0,
      lastKey: '',
      version,
      declaredIndexes: this.#identifyIndexes(name),
      isBlocked: false,
      rewriteAfter: undefined,
      failedBehaviour: 0,
    };
    this.open().after = {
      ...this.directory,
      version,
      nextGeneration: generation + 1,
      heads: [...heads, head],
    };
    return head;
  }

  /** Replaces the head with the same name. */
  setHead(head: TableHead): void {
    const heads = this.directory.heads.map((other) => (other.name === head.name ? head : other));
    this.open().after = { ...this.directory, heads };
  }

  /** Empties a table in constant time. Its rows become garbage, which the background work deletes. */
  removeHead(table: string): void {
    const { directory, draft } = this;
    const head = this.findHead(table);
    if (!head) return;
    const heads = directory.heads.filter((other) => other !== head);
    this.open().after = { ...directory, hasGarbage: directory.hasGarbage || head.size > 0, heads };
    draft.emptiedTables ??= new Set();
    draft.emptiedTables.add(head.prefix);
  }

  /** Drops and renames tables as the releases since `stored` have declared, and starts their rewrites. Reads no row. */
  #adaptToCode(stored: Directory): void {
    const { version } = this.machine;
    const migrations = this.store.getMigrationsSince(stored.version);
    for (const migration of migrations) this.#dropAndRename(migration);
    if (stored.version !== version) this.open().after = { ...this.directory, version };
    for (const head of this.directory.heads) this.#adaptHead(head, migrations);
  }

  /** See `TableHead.declaredIndexes`. */
  #identifyIndexes(table: string): string {
    const { id } = getTableIndexes(this.machine, table);
    const staged = getStagedTables(this.store).get(table);
    return staged ? `${id} ${staged.machine.table.behaviour}` : id;
  }

  #dropAndRename(migration: MigrationStep): void {
    for (const table of migration.dropped ?? []) this.removeHead(table);
    const byName = Object.fromEntries(this.directory.heads.map((head) => [head.name, head]));
    const heads = Object.entries(carryFields(byName, migration)).map(([name, head]) => ({ ...head, name }));
    this.open().after = { ...this.directory, heads };
  }

  /** @param newMigrations The migrations since the directory was stored. */
  #adaptHead(head: TableHead, newMigrations: readonly MigrationStep[]): void {
    const { machine, store } = this;
    const { failedBehaviour, name, version } = head;
    const declaredIndexes = this.#identifyIndexes(name);
    const haveValuesChanged = newMigrations.length > 0 && listConversions(newMigrations, name).length > 0;
    const mayRepairFailure = failedBehaviour !== 0 && failedBehaviour !== store.behaviour;
    if (declaredIndexes !== head.declaredIndexes || haveValuesChanged || mayRepairFailure)
      this.setHead({ ...head, declaredIndexes, isBlocked: false, rewriteAfter: '', failedBehaviour: 0 });
    // If no migration converts these rows, they already fit the active version, and need no earlier release.
    if (version !== machine.version && listConversions(store.getMigrationsSince(version), name).length === 0)
      this.setHead({ ...this.findHead(name)!, version: machine.version });
  }
}
