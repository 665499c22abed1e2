/** The methods `range` and `page`, which a table and its indexes share. */
import {
  checkSelection,
  DecoraftError,
  KEY_FILTERS,
  type KeyRange,
  type OrderedKey,
  type PagePredicate,
  type RowKey,
  type RowRange,
  type SelectionOptions,
} from '../../../base/index.js';
import {
  decodeKey,
  encodeKey,
  type KeyKind,
  type KeySpace,
  type MachineRow,
  mayBeShortened,
  toRowRange,
} from '../../../rows/index.js';
import type { TablePage } from '../../api/table.js';
import { listIndexKeys } from '../../fields/table-fields.js';
import type { Index } from '../indexes/index-rows.js';
import { ENTRY, VALUES } from '../keys.js';
import { ListCursors } from '../cursors.js';
import { type PageRange, PageScan, type PageSource, takePredicate } from '../pages/page-scan.js';
import { readContent, type RowContent } from './row-content.js';
import type { TableRows } from './table-rows.js';

/** A row as the user's code receives it. */
export interface DecodedRow {
  readonly key: OrderedKey;
  readonly value: unknown;
}

export interface IndexedRow extends DecodedRow {
  readonly indexKey: OrderedKey;
}

/** A range finds the contents of this many rows in one short loop, so that the processor fetches them at the same time. */
const BATCH_ROWS = 32;
const INDEX_FILTERS = [...KEY_FILTERS, 'equals'];
const RANGE_OPTIONS: Readonly<Record<KeyKind, SelectionOptions>> = {
  table: { filters: KEY_FILTERS, others: ['after', 'reverse', 'limit'] },
  index: { filters: INDEX_FILTERS, others: ['after', 'reverse', 'limit'] },
};
const PAGE_OTHERS = ['after', 'through', 'reverse', 'limit', 'maxScanned'];
const PAGE_OPTIONS: Readonly<Record<KeyKind, SelectionOptions>> = {
  table: { filters: [...KEY_FILTERS, 'intersect', 'where'], others: PAGE_OTHERS },
  index: { filters: [...INDEX_FILTERS, 'intersect', 'where'], others: PAGE_OTHERS },
};

/**
 * The rows of a table in the order of their keys, or of an index. The *position* of a row is its encoded key, which in
 * an index follows the encoded index key.
 *
 * @typeParam Item {@link IndexedRow} for an index.
 */
export class RowOrder<Item extends DecodedRow> implements KeySpace {
  readonly kind: KeyKind;
  readonly base: RowKey;
  readonly place: string;
  readonly #rows: TableRows;
  readonly #index: Index | undefined;

  constructor(rows: TableRows, index?: Index) {
    this.kind = index ? 'index' : 'table';
    this.base = index ? ENTRY + index.id : VALUES;
    this.place = (index ?? rows).place;
    this.#rows = rows;
    this.#index = index;
  }

  /** Throws instead of ending early, because a short result means that no row follows. */
  range(range: KeyRange<OrderedKey, unknown>): Item[] {
    const { kind, place } = this;
    const { maxRangeBytes } = this.#rows.draft.store.rules;
    checkSelection(place, range, RANGE_OPTIONS[kind]);
    const after = range.after === undefined ? undefined : this.#toPosition(range.after);
    const items: Item[] = [];
    let bytes = 0;
    for (const batch of this.#findBatches(toRowRange(this, range, { after }), range.limit)) {
      const contents = batch.map((row) => this.#getContent(row));
      for (let at = 0; at < batch.length; at++) {
        bytes += contents[at]!.valueBytes;
        if (bytes > maxRangeBytes) {
          const problem = `the rows of a range take more than ${maxRangeBytes} bytes`;
          throw new DecoraftError('InvalidArgument', `${place}: ${problem}; lower its limit`);
        }
        items.push(this.#decode(contents[at]!, batch[at]!) as Item);
      }
    }
    return items;
  }

  #findBatches(range: RowRange, limit: number): Iterable<readonly MachineRow[]> {
    // The entries of an index are small, but one batch of all their rows could exceed the heap.
    const all = this.#index ? undefined : this.#rows.listFirst(range, limit);
    return all ? [all] : takeBatches(this.#rows.scan(range, limit), limit);
  }

  page(range: PageRange & PagePredicate<Item>): TablePage<Item> {
    const { base, kind, place } = this;
    checkSelection(place, range, PAGE_OPTIONS[kind]);
    const { draft, head, tables } = this.#rows;
    const source: PageSource<Item> = {
      base: (head?.prefix ?? '') + base,
      kind,
      place,
      draft,
      // The base of an index changes with its code. The prefix of the head changes when the table is cleared.
      cursors: new ListCursors(draft.store.core.cursorKey, [place + base, tables.machine.key]),
      isEmpty: !head,
      read: (found) => {
        const content = this.#getContent(found);
        const bytes = found.key.length - source.base.length + content.valueBytes;
        return { item: this.#decode(content, found) as Item, bytes };
      },
    };
    const { end, items } = new PageScan(source, range).read(takePredicate(range, place).where);
    return end === null ? { items } : { items, next: end.cursor };
  }

  /** Only an index has counts. */
  count(prefix: OrderedKey = []): number {
    return this.#rows.indexRows.count(this.#index!, prefix);
  }

  #toPosition(after: unknown): RowKey {
    if (!this.#index) return encodeKey(after, this.place);
    const { indexKey, key } = after as IndexedRow;
    return encodeKey(indexKey, this.place, 'index') + encodeKey(key, this.place);
  }

  /** @param found A row, or the entry of an index. */
  #getContent(found: MachineRow): RowContent {
    if (!this.#index) return readContent(found);
    const position = this.#rows.getPosition(found, this.base);
    const [, keyStart] = decodeKey(position, 0);
    const row = this.#rows.find(position.slice(keyStart));
    if (!row) throw new DecoraftError('Internal', `${this.place} has an entry without a row`);
    return readContent(row);
  }

  /** May run a migration. This is a separate step, so that a reader can check its limits first. */
  #decode(content: RowContent, found: MachineRow): DecodedRow | IndexedRow {
    const key = content.readKey();
    if (!this.#index && !this.#rows.isWatched) return { key, value: this.#rows.readValue(content) };
    const position = this.#rows.getPosition(found, this.base);
    if (!this.#index) return { key, value: this.#rows.handOut(position, content) };
    const [storedIndexKey, keyStart] = decodeKey(position, 0);
    const value = this.#rows.handOut(position.slice(keyStart), content);
    if (!mayBeShortened(position)) return { indexKey: storedIndexKey, key, value };
    // An entry has only the start of a long string. The user needs all of it, for example to pass it as `after`.
    const { indexes, realm } = this.#rows.field;
    const indexKeys = listIndexKeys(indexes[this.#index.name]!, { key, value }, realm, this.place);
    const indexKey = indexKeys.find((each) => position.startsWith(encodeKey(each, this.place, 'index')));
    return { indexKey: indexKey ?? storedIndexKey, key, value };
  }
}

/** Yields the first `limit` rows in batches, and reads no further row. */
function* takeBatches(rows: Iterable<MachineRow>, limit: number): Iterable<readonly MachineRow[]> {
  let batch: MachineRow[] = [];
  let left = limit;
  for (const row of rows) {
    batch.push(row);
    if (--left === 0) break;
    if (batch.length < BATCH_ROWS) continue;
    yield batch;
    batch = [];
  }
  yield batch;
}
