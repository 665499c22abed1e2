import { areEqualBytes, type RowKey } from '../../../base/index.js';
import { carryFields, toTableIndexPart } from '../../../protocol/index.js';
import type { RegisteredMachine } from '../machines/registration.js';
import { listConversions, type MigrationStep } from '../machines/row-migration.js';
import { getTable } from '../../state/table-fields.js';
import {
  decodeDirectory,
  type Directory,
  encodeDirectory,
  type Head,
  toOwner,
  toTablePrefix,
} from './layout.js';
import { Overlay } from './overlay.js';
import { getStart } from './summary.js';
import type { TableStore } from './table-store.js';

/** The directory and the rows of one instance, adapted to its code, with changes that are not stored yet. */
export class Draft {
  readonly store: TableStore;
  readonly machine: RegisteredMachine;
  readonly owner: RowKey;
  readonly rows: Overlay;
  readonly #stored: Uint8Array | undefined;
  readonly #directory: Directory;

  constructor(store: TableStore, machine: RegisteredMachine) {
    this.store = store;
    this.machine = machine;
    this.owner = toOwner(machine.key);
    this.rows = new Overlay(store.watched);
    this.#stored = store.rows.get(this.owner);
    this.#directory = this.#stored
      ? decodeDirectory(this.#stored)
      : { version: machine.version, nextGeneration: 0, hasGarbage: false, heads: new Map() };
    this.#upgrade();
  }

  get heads(): ReadonlyMap<string, Head> {
    return this.#directory.heads;
  }

  addHead(name: string): Head {
    const declared = this.#listIndexes(name);
    const head = {
      generation: this.#directory.nextGeneration++,
      size: 0,
      bytes: 0,
      version: this.machine.version,
      declared,
      built: declared,
      rewritten: undefined,
      failedBehaviour: 0,
    };
    this.#directory.heads.set(name, head);
    return head;
  }

  /** Turns the rows of a table into garbage. */
  removeHead(name: string): void {
    const head = this.heads.get(name);
    if (!head) return;
    this.#directory.heads.delete(name);
    this.#directory.hasGarbage ||= head.size > 0;
    // No row has this key, but each live query of the table has read it.
    this.rows.set(toTablePrefix(this.owner, head), undefined);
  }

  /** See `Head.declared`. */
  identifyIndex(table: string, index: string): string {
    return `${index} ${this.machine.table.code?.fingerprint[toTableIndexPart(table, index)] ?? ''}`;
  }

  getMigrations(version: number): readonly MigrationStep[] {
    const { machine, summary } = this.store;
    return machine.getMigrations(getStart(summary, version), machine.active);
  }

  save(): void {
    const directory = encodeDirectory(this.#directory);
    for (const [key, value] of this.rows.changes) this.store.write(key, value);
    if (!directory || !areEqualBytes(directory, this.#stored)) this.store.write(this.owner, directory);
  }

  /** Renames and drops tables, and finds those whose rows must be written again. */
  #upgrade(): void {
    const [directory, { tables, version }] = [this.#directory, this.machine];
    const steps = directory.heads.size > 0 ? this.getMigrations(directory.version) : [];
    for (const step of steps) {
      for (const name of step.dropped ?? []) this.removeHead(name);
      directory.heads = new Map(Object.entries(carryFields(Object.fromEntries(directory.heads), step)));
    }
    directory.version = version;
    for (const [name, head] of directory.heads) {
      if (!tables.includes(name)) continue;
      const declared = this.#listIndexes(name);
      const isConverted = listConversions(steps, name).length > 0;
      const mayRetry = head.failedBehaviour !== 0 && head.failedBehaviour !== this.store.behaviour;
      if (isConverted || mayRetry || declared.join() !== head.declared.join()) {
        const built = isConverted ? [] : head.built.filter((index) => declared.includes(index));
        Object.assign(head, { built, declared, rewritten: '', failedBehaviour: 0 });
      }
      if (listConversions(this.getMigrations(head.version), name).length === 0) head.version = version;
    }
  }

  #listIndexes(table: string): readonly string[] {
    const names = Object.keys(getTable(this.machine.instance, table).indexes);
    return names.toSorted().map((index) => this.identifyIndex(table, index));
  }
}
