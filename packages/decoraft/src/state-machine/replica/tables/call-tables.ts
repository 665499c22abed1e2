import { DecoraftError, type OrderedKey } from '../../../base/index.js';
import { decodeKey } from '../../../rows/index.js';
import { withTables } from '../../api/table.js';
import type { RegisteredMachine } from '../machines/registration.js';
import type { Demand, OpenTables } from './open-tables.js';
import { decodeState } from '../../state/decoder.js';
import { getTable, initialRows } from '../../state/table-fields.js';
import { Draft } from './draft.js';
import { TableRows, type Write, type Writer } from './table-rows.js';
import type { TableStore } from './table-store.js';

const MAX_WRITES = 10_000;
const MAX_WRITTEN_BYTES = 16 * 2 ** 20;

/** Called before a command changes a row. Must not throw. */
export type RowListener = (machine: RegisteredMachine, table: string, key: OrderedKey) => void;

/** The tables of one instance during one call. Reads nothing before the call uses one. */
export class CallTables implements OpenTables {
  readonly #store: TableStore;
  readonly #machine: RegisteredMachine;
  readonly #listener: RowListener | undefined;
  readonly #tables = new Map<string, TableRows>();
  #draft: Draft | undefined;
  #writer: Writer | undefined;
  #writes: Write[] = [];
  #writtenBytes = 0;

  constructor(store: TableStore, machine: RegisteredMachine, listener?: RowListener) {
    this.#store = store;
    this.#machine = machine;
    this.#listener = listener;
  }

  get bytes(): number {
    return [...this.#open().heads.values()].reduce((sum, { bytes }) => sum + bytes, 0);
  }

  get writes(): unknown {
    const byTable: Record<string, unknown[]> = {};
    for (const { entries, key, table, value } of this.#writes)
      (byTable[table] ??= []).push({
        key: key && decodeKey(key, 0)[0],
        value: value && decodeState(value),
        entries,
      });
    return byTable;
  }

  get(name: string): TableRows {
    if (!this.#tables.has(name)) this.#tables.set(name, new TableRows(this.#open(), name, this.#writer));
    return this.#tables.get(name)!;
  }

  /** Connects the fields of `instance` with these tables, while its code runs. */
  run<Result>(instance: object, work: () => Result): Result {
    return withTables((field) => {
      const name = this.#machine.tables.find((each) => getTable(instance, each) === field);
      return name === undefined ? undefined : this.get(name);
    }, work);
  }

  attempt<Result>(instance: object, demand: Demand, command: () => Result): Result {
    [this.#draft, this.#writes, this.#writtenBytes] = [undefined, [], 0];
    this.#writer = { demand, admit: (write, bytes) => this.#admit(write, bytes) };
    this.#tables.clear();
    return this.run(instance, command);
  }

  reopen(): OpenTables {
    return new CallTables(this.#store, this.#machine);
  }

  commit(): void {
    const { instance } = this.#machine;
    if (this.#writes.length === 0 && !initialRows.has(instance)) return;
    for (const { key, table } of this.#writes)
      if (key) this.#listener?.(this.#machine, table, decodeKey(key, 0)[0]);
    this.#open().save();
    initialRows.delete(instance);
  }

  #open(): Draft {
    if (this.#draft) return this.#draft;
    const draft = new Draft(this.#store, this.#machine);
    for (const [name, rows] of initialRows.get(this.#machine.instance) ?? []) {
      const table = new TableRows(draft, name);
      for (const row of rows) table.put(row);
    }
    return (this.#draft = draft);
  }

  #admit(write: Write, bytes: number): void {
    if (this.#writes.length === MAX_WRITES || this.#writtenBytes + bytes > MAX_WRITTEN_BYTES) {
      const problem = `a command may write ${MAX_WRITES} rows and ${MAX_WRITTEN_BYTES} bytes`;
      const remedy = 'divide the work, for example with this.schedule(0, …)';
      throw new DecoraftError(
        'InvalidArgument',
        `${this.#machine.name}.${write.table}: ${problem}; ${remedy}`,
      );
    }
    this.#writes.push(write);
    this.#writtenBytes += bytes;
  }
}
