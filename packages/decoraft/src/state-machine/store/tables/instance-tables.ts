import { DecoraftError, type OrderedKey } from '../../../base/index.js';
import { decodeKey } from '../../../rows/index.js';
import { decodeState } from '../../fields/decoder.js';
import { getTable, initialRows } from '../../fields/table-fields.js';
import type { RegisteredMachine } from '../../replica/machines/registration.js';
import { Draft } from './draft.js';
import { type Command, OpenTable, type Write } from './table-methods.js';
import type { OpenTables, Writer, WriteTotals } from '../../replica/execution/open-tables.js';
import { TableRows } from './table-rows.js';
import type { TableStore } from '../machine-store.js';

/** Called before the change of a row is stored, so that `decoraft replay` can read the old value. Must not throw. */
export type RowListener = (machine: RegisteredMachine, table: string, key: OrderedKey) => void;

/**
 * The tables of one instance during one call. The draft is created when the call first uses a table, so a call that
 * uses none reads nothing.
 */
export class CallTables implements OpenTables {
  readonly #store: TableStore;
  readonly #machine: RegisteredMachine;
  readonly #listener: RowListener | undefined;
  /** The tables that the call has used, by the names of their fields. */
  readonly #tables = new Map<string, OpenTable>();
  #draft: Draft | undefined;
  /** Without it, the tables refuse writes. */
  readonly #command: Command | undefined;
  readonly #writes: Write[] = [];
  readonly #totals: WriteTotals;
  #bytesBefore = 0;

  constructor(
    store: TableStore,
    machine: RegisteredMachine,
    writer: Writer | undefined,
    listener: RowListener | undefined,
    totals: WriteTotals,
  ) {
    this.#totals = totals;
    this.#store = store;
    this.#machine = machine;
    this.#listener = listener;
    this.#command = writer && { writer, admitWrite: (write, bytes) => this.#admitWrite(write, bytes) };
  }

  get bytes(): number {
    return this.#getDraft().bytes;
  }

  get addedBytes(): number {
    return this.#draft ? this.#draft.bytes - this.#bytesBefore : 0;
  }

  get writes(): unknown {
    const writesByTable: Record<string, unknown[]> = {};
    for (const { row, table } of this.#writes) {
      const { entries, key, value } = row;
      const writes = writesByTable[table] ?? [];
      writes.push({ key: key && decodeKey(key, 0)[0], value: value && decodeState(value), entries });
      writesByTable[table] = writes;
    }
    return writesByTable;
  }

  get(name: string): OpenTable {
    const known = this.#tables.get(name);
    if (known) return known;
    const table = new OpenTable(new TableRows(this.#getDraft(), name), this.#command);
    this.#tables.set(name, table);
    return table;
  }

  find(instance: object, field: object): OpenTable | undefined {
    const name = this.#machine.tables.find((each) => getTable(instance, each) === field);
    return name === undefined ? undefined : this.get(name);
  }

  commit(): void {
    const { instance } = this.#machine;
    if (this.#writes.length === 0 && !initialRows.has(instance)) return;
    for (const { row, table } of this.#writes)
      if (row.key) this.#listener?.(this.#machine, table, decodeKey(row.key, 0)[0]);
    this.#getDraft().save();
    initialRows.delete(instance);
  }

  #getDraft(): Draft {
    this.#draft ??= this.#createDraft();
    return this.#draft;
  }

  /**
   * A `migrate()` may have turned a Map into a table. That can happen in a query, which must not store anything. So
   * those rows stay in `initialRows`, and are added to each new draft until a command or the sweep has stored them.
   */
  #createDraft(): Draft {
    const draft = new Draft(this.#store, this.#machine);
    for (const [name, rows] of initialRows.get(this.#machine.instance) ?? []) {
      // A live query finds these rows in the draft, where its reads are not tracked. Storing them writes the directory.
      this.#store.watched.dependOn(draft.owner);
      const table = new TableRows(draft, name);
      for (const row of rows) table.put(row);
    }
    this.#bytesBefore = draft.bytes;
    return draft;
  }

  #admitWrite(write: Write, bytes: number): void {
    const { maxWrites, maxWrittenBytes } = this.#store.rules;
    const totals = this.#totals;
    if (totals.rowCount === maxWrites || totals.rowBytes + bytes > maxWrittenBytes) {
      const problem = `a command may write ${maxWrites} rows and ${maxWrittenBytes} bytes`;
      const remedy = 'divide the work, for example with this.schedule(0, …)';
      throw new DecoraftError(
        'InvalidArgument',
        `${this.#machine.name}.${write.table}: ${problem}; ${remedy}`,
      );
    }
    this.#writes.push(write);
    totals.rowCount += 1;
    totals.rowBytes += bytes;
  }
}
