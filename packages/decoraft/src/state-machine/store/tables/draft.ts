import type { RowKey } from '../../../base/index.js';
import { carryFields, toTableIndexPart } from '../../../protocol/index.js';
import type { MachineRow, RowDecoder } from '../../../rows/index.js';
import { getTable } from '../../fields/table-fields.js';
import type { RegisteredMachine } from '../../replica/machines/registration.js';
import { listConversions, type MigrationStep } from '../../replica/machines/row-migration.js';
import { decodeDirectory, type Directory, type TableHead, toOwner, toTablePrefix } from '../directory.js';
import { Overlay } from '../row-changes.js';
import { getConstruction } from '../summary.js';
import type { TableStore } from '../machine-store.js';

/** The memory of a decoded directory, and of each head in it. */
const PART_BYTES = 320;

const DIRECTORIES: RowDecoder<Directory> = {
  decode: ({ value }) => decodeDirectory(value),
  weigh: ({ heads }) => PART_BYTES * (1 + heads.size),
};

/**
 * A working copy of the tables of one instance: its directory, and an overlay on its rows. Nothing is stored until
 * {@link save}, so discarding a draft is the rollback.
 *
 * The stored directory may be older than the machine's code. A new draft adapts its copy to that code at once, so
 * calls need not wait until the sweep has reached their instance.
 */
export class Draft {
  readonly store: TableStore;
  readonly machine: RegisteredMachine;
  /** The key of the directory, with which all other rows of the instance begin. */
  readonly owner: RowKey;
  readonly rows: Overlay;
  /** Describes the rows with equal unique keys that a rewrite has found. Saving the draft reports them. */
  readonly duplicates: string[] = [];
  readonly #storedRow: MachineRow | undefined;
  /** Other calls may share it, so it must not change. */
  readonly #storedDirectory: Directory | undefined;
  readonly #directory: Directory;

  constructor(store: TableStore, machine: RegisteredMachine) {
    this.store = store;
    this.machine = machine;
    this.owner = toOwner(machine.key);
    this.rows = new Overlay(store.watched, store.noteRead);
    const row = store.rows.find(this.owner);
    this.#storedRow = row;
    this.#storedDirectory = row && (row.findDecoded?.(DIRECTORIES) ?? DIRECTORIES.decode(row));
    this.#directory = this.#storedDirectory
      ? copyDirectory(this.#storedDirectory)
      : { version: machine.version, nextGeneration: 0, hasGarbage: false, heads: new Map() };
    this.#adaptToCode();
  }

  /** The tables that have rows, by the names of their fields. */
  get heads(): ReadonlyMap<string, TableHead> {
    return this.#directory.heads;
  }

  /** The size of all rows, as quotas count it. */
  get bytes(): number {
    let bytes = 0;
    for (const head of this.heads.values()) bytes += head.bytes;
    return bytes;
  }

  /** Creates the head of a table that receives its first row. Without older rows, all its indexes are built. */
  addHead(table: string): TableHead {
    const indexes = this.#listIndexes(table);
    const head: TableHead = {
      generation: this.#directory.nextGeneration++,
      size: 0,
      bytes: 0,
      version: this.machine.version,
      declaredIndexes: indexes,
      builtIndexes: indexes,
      rewriteAfter: undefined,
      failedBehaviour: 0,
    };
    this.#directory.heads.set(table, head);
    return head;
  }

  /** Empties a table in constant time. Its rows become garbage, which the background work deletes. */
  removeHead(table: string): void {
    const head = this.heads.get(table);
    if (!head) return;
    this.#directory.heads.delete(table);
    if (head.size > 0) this.#directory.hasGarbage = true;
    // The live queries of the table must run again, although none of its rows is written. Each of them has read
    // the bare prefix of the table for this purpose (see `OpenTable`), so deleting that absent row notifies them.
    this.rows.replace(toTablePrefix(this.owner, head), undefined, undefined);
  }

  /** Returns the name of an index with the hash of its function. A changed function thus counts as a new index. */
  identifyIndex(table: string, index: string): string {
    const hash = this.machine.table.code?.fingerprint[toTableIndexPart(table, index)] ?? '';
    return `${index} ${hash}`;
  }

  /** Returns the migrations from a version of the machine to the active one, in order. */
  getMigrationsSince(version: number): readonly MigrationStep[] {
    const { machine, summary } = this.store;
    return machine.getMigrations(getConstruction(summary, version), machine.active);
  }

  save(): void {
    for (const message of this.duplicates.splice(0)) this.store.reportDuplicate(this.machine, message);
    this.store.writeChanges(this.rows.changes);
    this.store.writeDirectory(this.owner, this.#storedRow?.value, this.#storedDirectory, this.#directory);
  }

  /**
   * Brings the stored list of this instance's tables up to date with the active code: drops and renames tables as the
   * releases since then have declared, and notes which need their rows rewritten. Reads no row.
   */
  #adaptToCode(): void {
    const directory = this.#directory;
    const migrations = directory.heads.size > 0 ? this.getMigrationsSince(directory.version) : [];
    for (const migration of migrations) this.#dropAndRename(migration);
    directory.version = this.machine.version;
    for (const [table, head] of directory.heads)
      if (this.machine.tables.includes(table)) this.#adaptHead(table, head, migrations);
  }

  #dropAndRename(migration: MigrationStep): void {
    for (const table of migration.dropped ?? []) this.removeHead(table);
    const renamed = carryFields(Object.fromEntries(this.#directory.heads), migration);
    this.#directory.heads = new Map(Object.entries(renamed));
  }

  /**
   * Starts a rewrite of the table if it needs one.
   *
   * @param newMigrations The migrations since the directory was stored.
   */
  #adaptHead(table: string, head: TableHead, newMigrations: readonly MigrationStep[]): void {
    const indexes = this.#listIndexes(table);
    const haveIndexesChanged = indexes.join() !== head.declaredIndexes.join();
    const haveValuesChanged = listConversions(newMigrations, table).length > 0;
    const mayRepairFailure = head.failedBehaviour !== 0 && head.failedBehaviour !== this.store.behaviour;
    if (haveIndexesChanged || haveValuesChanged || mayRepairFailure) {
      // A migrated value may have another key in any index, so a migration of the values invalidates all indexes.
      head.builtIndexes = haveValuesChanged
        ? []
        : head.builtIndexes.filter((index) => indexes.includes(index));
      head.declaredIndexes = indexes;
      head.rewriteAfter = '';
      head.failedBehaviour = 0;
    }
    // If no migration converts these rows, they already fit the active version, and need no earlier release.
    const pendingConversions = listConversions(this.getMigrationsSince(head.version), table);
    if (pendingConversions.length === 0) head.version = this.machine.version;
  }

  #listIndexes(table: string): readonly string[] {
    const names = Object.keys(getTable(this.machine.instance, table).indexes);
    return names.toSorted().map((index) => this.identifyIndex(table, index));
  }
}

function copyDirectory({ hasGarbage, heads, nextGeneration, version }: Directory): Directory {
  const copies = new Map<string, TableHead>();
  for (const [table, head] of heads) copies.set(table, { ...head });
  return { version, nextGeneration, hasGarbage, heads: copies };
}
