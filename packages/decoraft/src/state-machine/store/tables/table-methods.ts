import {
  DecoraftError,
  type KeyRange,
  type OrderedKey,
  type PageRequest,
  type RowKey,
} from '../../../base/index.js';
import { encodeKey } from '../../../rows/index.js';
import type { AnyTable, TableIndex, TablePage } from '../../api/table.js';
import { type EncodedRow, encodeRow } from '../../fields/table-fields.js';
import { UniqueViolation } from '../../fields/index-keys.js';
import { decodeStoredRow, toTablePrefix } from '../directory.js';
import type { Writer } from '../../replica/execution/open-tables.js';
import { IndexOrder, KeyOrder } from './orders.js';
import { readPage, readRange } from './ranges.js';
import { rewriteRows } from './rewrite.js';
import { readContent } from './row-content.js';
import type { DecodedRow, TableRows } from './table-rows.js';
import type { Semantics } from '../../semantics/versions.js';

/** One call of `set`, `delete` or `clear`. A `delete` has only the key of its row, and a `clear` has no key. */
export interface Write {
  readonly table: string;
  readonly row: Partial<EncodedRow>;
}

/** The running command, as its tables see it. */
export interface Command {
  readonly writer: Writer;
  /** Records a write before it is made. @throws DecoraftError `InvalidArgument` above the limits of a command. */
  admitWrite(write: Write, bytes: number): void;
}

/** One table as the user's code sees it during one call. The interface `Table` documents the methods. */
export class OpenTable implements AnyTable {
  readonly #rows: TableRows;
  /** `undefined` in a query or an access rule, which may only read. */
  readonly #command: Command | undefined;

  constructor(rows: TableRows, command: Command | undefined) {
    this.#rows = rows;
    this.#command = command;
    // A live query depends on the rows that it reads, but two changes write none of those. `clear()` only writes the
    // prefix of the table. The first row of an empty table has a prefix that is not known yet, but it also changes
    // the directory.
    const { draft, head } = rows;
    this.#dependOn(head ? toTablePrefix(draft.owner, head) : draft.owner);
  }

  get #rules(): Semantics['tables'] {
    return this.#rows.draft.store.rules;
  }

  get size(): number {
    this.#dependOn(this.#rows.draft.owner);
    return this.#rows.head?.size ?? 0;
  }

  /** The size of all rows, as quotas count it. */
  get bytes(): number {
    return this.#rows.head?.bytes ?? 0;
  }

  get(key: OrderedKey): unknown {
    const row = this.#rows.find(this.#encodeKey(key));
    return row && this.#rows.readValue(readContent(row));
  }

  has(key: OrderedKey): boolean {
    return this.#rows.find(this.#encodeKey(key)) !== undefined;
  }

  set(key: OrderedKey, value: unknown): void {
    const rows = this.#rows;
    const row = encodeRow(rows.field, this.#encodeKey(key), value, rows.place);
    this.#admitWrite(row, rows.weigh(row));
    if (row.entries.length > 0) this.#assertUnique(row);
    rows.put(row);
  }

  delete(key: OrderedKey): boolean {
    const encodedKey = this.#encodeKey(key);
    this.#admitWrite({ key: encodedKey }, 0);
    const before = this.#rows.find(encodedKey);
    if (before) this.#rows.replace(encodedKey, before, undefined);
    return before !== undefined;
  }

  clear(): void {
    this.#admitWrite({}, 0);
    this.#rows.draft.removeHead(this.#rows.name);
  }

  range(range: KeyRange): DecodedRow[] {
    return readRange(new KeyOrder(this.#rows), range, this.#rules.maxRangeBytes);
  }

  page(range: KeyRange<OrderedKey, string> & PageRequest): TablePage<DecodedRow> {
    return readPage(new KeyOrder(this.#rows), range);
  }

  index(name: string): TableIndex<OrderedKey, unknown> {
    const order = new IndexOrder(this.#rows, name, (place) => this.#demandBuilt(name, place));
    return {
      range: (range) => readRange(order, range, this.#rules.maxRangeBytes),
      page: (range) => readPage(order, range),
      count: (prefix = []) => order.count(prefix),
    };
  }

  /** Checks the keys that a row adds to unique indexes. A row may keep a duplicate from before the index. */
  #assertUnique(row: EncodedRow): void {
    const rows = this.#rows;
    for (const { entry, index } of rows.listUniqueEntries(row)) {
      const place = `${rows.place}.index('${index}')`;
      this.#demandBuilt(index, place);
      if (rows.findOtherHolder(entry, row.key) === undefined) continue;
      const stored = rows.find(row.key);
      if (!stored || !decodeStoredRow(stored.value).entries.includes(entry))
        throw new UniqueViolation(place, index);
    }
  }

  /** Through `demand`, a timer or message waits for the index instead of failing. */
  #demandBuilt(name: string, place: string): void {
    if (this.#command) this.#command.writer.demand(() => this.#assertBuilt(name, place));
    else this.#assertBuilt(name, place);
  }

  #encodeKey(key: OrderedKey): RowKey {
    return encodeKey(key, this.#rows.place);
  }

  #admitWrite(row: Partial<EncodedRow>, bytes: number): void {
    const { name, place } = this.#rows;
    if (!this.#command)
      throw new DecoraftError('InvalidArgument', `only a command may change the table ${place}; use a @cmd`);
    this.#command.admitWrite({ table: name, row }, bytes);
  }

  /**
   * Throws unless an index contains all rows. If the table is small, this builds the index in the draft, so that the
   * call need not wait for the sweep.
   */
  #assertBuilt(name: string, place: string): void {
    const { draft, head } = this.#rows;
    const index = draft.identifyIndex(this.#rows.name, name);
    if (!head || head.builtIndexes.includes(index)) return;
    const budget = this.#rules.rewrittenRowsPerRound;
    // Reading `size` also makes a live query depend on the directory, so it runs again when the index is built.
    if (this.size < budget) rewriteRows(this.#rows, budget);
    if (head.builtIndexes.includes(index)) return;
    if (head.failedBehaviour === 0)
      throw new DecoraftError('Unavailable', `${place} is being built; retry later`);
    const remedy = 'find its error in the log of the leader, and deploy a release that accepts it';
    throw new DecoraftError('Internal', `${place} cannot be built, because a row has failed; ${remedy}`);
  }

  /** If a live query is running, makes it run again when the row with this key is written. */
  #dependOn(key: RowKey): void {
    if (!this.#command) this.#rows.draft.store.watched.dependOn(key);
  }
}
