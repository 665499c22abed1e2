/** The methods `range` and `page`, which a table and its indexes share. */
import {
  checkSelection,
  DecoraftError,
  KEY_FILTERS,
  type KeyRange,
  type OrderedKey,
  type PageRequest,
  type RowKey,
  type RowRange,
  type SelectionOptions,
} from '../../../base/index.js';
import { formatCursor, MAX_PAGE_BYTES, parseCursors } from '../../../protocol/index.js';
import { type KeyKind, type KeySpace, toRowRange } from '../../../rows/index.js';
import type { TablePage } from '../../api/table.js';
import type { StoredRow } from './layout.js';

const MAX_RANGE_BYTES = 16 * 2 ** 20;

const INDEX_FILTERS = [...KEY_FILTERS, 'equals'];
const RANGE_OPTIONS: Readonly<Record<KeyKind, SelectionOptions>> = {
  table: { filters: KEY_FILTERS, others: ['after', 'reverse', 'limit'] },
  index: { filters: INDEX_FILTERS, others: ['after', 'reverse', 'limit'] },
};
const PAGE_OPTIONS: Readonly<Record<KeyKind, SelectionOptions>> = {
  table: { filters: KEY_FILTERS, others: ['after', 'through', 'reverse', 'limit'] },
  index: { filters: INDEX_FILTERS, others: ['after', 'through', 'reverse', 'limit'] },
};

/** A row that a scan has found. Its value is not decoded yet. */
export interface FoundRow {
  /** The place of the row in the order: its encoded key, which in an index follows its key there. */
  readonly position: RowKey;
  readonly row: StoredRow;
}

/**
 * The rows of a table in one order: by their own keys, or by their keys in an index.
 *
 * @typeParam Item A row as the user receives it.
 * @typeParam After The type of the option `after` of `range`.
 */
export interface RowOrder<Item, After> extends KeySpace {
  toPosition(after: After): RowKey;
  /** Yields at most `limit` rows. Throws if the order is an index that is not built. */
  scan(range: RowRange, limit: number): Iterable<FoundRow>;
  toItem(found: FoundRow): Item;
}

/** Implements `Table.range`. It throws instead of ending early, because a short result means that no row follows. */
export function readRange<Item, After>(
  order: RowOrder<Item, After>,
  range: KeyRange<OrderedKey, After>,
): Item[] {
  const { kind, place } = order;
  checkSelection(place, range, RANGE_OPTIONS[kind]);
  const after = range.after === undefined ? undefined : order.toPosition(range.after);
  const selected = toRowRange(order, range, { after });
  const items: Item[] = [];
  let bytes = 0;
  for (const found of order.scan(selected, range.limit)) {
    bytes += found.row.value.length;
    if (bytes > MAX_RANGE_BYTES) {
      const problem = `the rows of a range take more than ${MAX_RANGE_BYTES} bytes`;
      throw new DecoraftError('InvalidArgument', `${place}: ${problem}; lower its limit`);
    }
    items.push(order.toItem(found));
  }
  return items;
}

/** Implements `Table.page`. */
export function readPage<Item, After>(
  order: RowOrder<Item, After>,
  range: KeyRange<OrderedKey, string> & PageRequest,
): TablePage<Item> {
  const { base, kind, place } = order;
  checkSelection(place, range, PAGE_OPTIONS[kind]);
  const selected = toRowRange(order, range, parseCursors(base, range, place));
  const items: Item[] = [];
  let bytes = 0;
  let lastPosition = '';
  // One row beyond the limit shows that the range continues.
  for (const found of order.scan(selected, range.limit + 1)) {
    const isFull = items.length === range.limit || bytes >= MAX_PAGE_BYTES;
    if (isFull) return { items, next: formatCursor(base, lastPosition) };
    items.push(order.toItem(found));
    bytes += found.position.length + found.row.value.length;
    lastPosition = found.position;
  }
  return { items };
}
