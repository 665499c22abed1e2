import {
  DecoraftError,
  type KeyRange,
  type OrderedKey,
  type PagePredicate,
  type RowKey,
} from '../../../base/index.js';
import { encodeKey } from '../../../rows/index.js';
import type { AnyTable, TableIndex, TablePage } from '../../api/table.js';
import { encodeRow } from '../../fields/table-fields.js';
import type { PageRange } from '../pages/page-scan.js';
import { type DecodedRow, type IndexedRow, RowOrder } from './ranges.js';
import { readContent } from './row-content.js';
import type { TableRows } from './table-rows.js';

/** One table as the user's code sees it during one call. The interface `Table` documents the methods. */
export class OpenTable implements AnyTable {
  readonly #rows: TableRows;
  /** The latest key, unless it can change. */
  #last: { readonly key: OrderedKey; readonly encoded: RowKey } | undefined;

  constructor(rows: TableRows) {
    this.#rows = rows;
    // A live query depends on the rows that it reads, but two changes write none of those. `clear()` only reports the
    // prefix of the table. The first row of an empty table has a prefix that is not known yet, but it also changes
    // the directory.
    rows.draft.store.dependOn(rows.head?.prefix ?? rows.tables.directory.owner);
  }

  get size(): number {
    this.#rows.draft.store.dependOn(this.#rows.tables.directory.owner);
    return this.#rows.head?.size ?? 0;
  }

  /** The size of all rows, as quotas count it. */
  get bytes(): number {
    return this.#rows.head?.bytes ?? 0;
  }

  get(key: OrderedKey): unknown {
    const encodedKey = this.#encodeKey(key);
    const row = this.#rows.find(encodedKey);
    return row && this.#rows.handOut(encodedKey, readContent(row));
  }

  has(key: OrderedKey): boolean {
    return this.#rows.find(this.#encodeKey(key)) !== undefined;
  }

  set(key: OrderedKey, value: unknown): void {
    const rows = this.#rows;
    const row = encodeRow(rows.field, this.#encodeKey(key), value, rows.place, rows.rules);
    const stored = rows.toStoredRow(row);
    this.#admitWrite(stored.weight);
    rows.put(row.key, stored, rows.indexes.unique);
    const watch = row.objects ? rows.watch : rows.tables.changes.watch;
    watch?.note('set', rows, row.key, row.objects);
  }

  delete(key: OrderedKey): boolean {
    const encodedKey = this.#encodeKey(key);
    this.#admitWrite(0);
    const before = this.#rows.find(encodedKey);
    if (before) this.#rows.replace(encodedKey, before, undefined);
    this.#rows.tables.changes.watch?.note('delete', this.#rows, encodedKey);
    return before !== undefined;
  }

  clear(): void {
    this.#admitWrite(0);
    this.#rows.tables.removeHead(this.#rows.name);
    this.#rows.tables.changes.watch?.note('clear', this.#rows, '');
  }

  range(range: KeyRange): DecodedRow[] {
    return new RowOrder(this.#rows).range(range);
  }

  page(range: PageRange & PagePredicate<DecodedRow>): TablePage<DecodedRow> {
    return new RowOrder(this.#rows).page(range);
  }

  index(name: string): TableIndex<OrderedKey, unknown> {
    const { indexes, place } = this.#rows;
    const index = indexes.all.find((each) => each.name === name);
    if (!index) {
      const message = `${place}.index('${name}') does not exist; add it to the indexes of the table`;
      throw new DecoraftError('InvalidArgument', message);
    }
    return new RowOrder<IndexedRow>(this.#rows, index);
  }

  /** A write usually follows the read of its row. */
  #encodeKey(key: OrderedKey): RowKey {
    if (this.#last && this.#last.key === key) return this.#last.encoded;
    const encoded = encodeKey(key, this.#rows.place);
    if (typeof key !== 'object') this.#last = { key, encoded };
    return encoded;
  }

  #admitWrite(bytes: number): void {
    const { place, tables } = this.#rows;
    const { changes, isWritable } = tables;
    const { maxWrites, maxWrittenBytes } = tables.store.rules;
    if (!isWritable)
      throw new DecoraftError('InvalidArgument', `only a command may change the table ${place}; use a @cmd`);
    if (changes.writeCount === maxWrites || changes.writtenBytes + bytes > maxWrittenBytes) {
      const problem = `a command may write ${maxWrites} rows and ${maxWrittenBytes} bytes`;
      const remedy = 'divide the work, for example with this.schedule(0, …)';
      throw new DecoraftError('InvalidArgument', `${place}: ${problem}; ${remedy}`);
    }
    changes.writeCount += 1;
    changes.writtenBytes += bytes;
  }
}
