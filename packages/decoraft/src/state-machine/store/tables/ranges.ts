/** The methods `range` and `page`, which a table and its indexes share. */
import {
  checkSelection,
  DecoraftError,
  hash128,
  KEY_FILTERS,
  type KeyRange,
  type OrderedKey,
  type PageRequest,
  type RowKey,
  type RowRange,
  type SelectionOptions,
} from '../../../base/index.js';
import { formatCursor, MAX_PAGE_BYTES, parseCursors } from '../../../protocol/index.js';
import { type KeyKind, type KeySpace, type MachineRow, toRowRange } from '../../../rows/index.js';
import type { TablePage } from '../../api/table.js';
import type { RowContent } from './row-content.js';

/**
 * The rows of a table in one order. Each order of a table has another `base`.
 *
 * @typeParam Item A row as the user's code receives it.
 * @typeParam After The type of the option `after` of `range`.
 */
export interface RowOrder<Item, After> extends KeySpace {
  readonly rows: { getPosition(found: MachineRow, base: RowKey): RowKey };
  /** Returns the place of a row in this order: its encoded key, which in an index follows the encoded index key. */
  toPosition(after: After): RowKey;
  /** Like `TableRows.scan`. For an index, yields its entries. */
  scan(range: RowRange, expectedCount: number): Iterable<MachineRow>;
  getContent(found: MachineRow): RowContent;
  /** May run a migration. This is a separate call, so that a reader can check its limits first. */
  decode(content: RowContent, found: MachineRow): Item;
}

const INDEX_FILTERS = [...KEY_FILTERS, 'equals'];
const RANGE_OPTIONS: Readonly<Record<KeyKind, SelectionOptions>> = {
  table: { filters: KEY_FILTERS, others: ['after', 'reverse', 'limit'] },
  index: { filters: INDEX_FILTERS, others: ['after', 'reverse', 'limit'] },
};
const PAGE_OPTIONS: Readonly<Record<KeyKind, SelectionOptions>> = {
  table: { filters: KEY_FILTERS, others: ['after', 'through', 'reverse', 'limit'] },
  index: { filters: INDEX_FILTERS, others: ['after', 'through', 'reverse', 'limit'] },
};

/** Implements `Table.range`. It throws instead of ending early, because a short result means that no row follows. */
export function readRange<Item, After>(
  order: RowOrder<Item, After>,
  range: KeyRange<OrderedKey, After>,
  maxBytes: number,
): Item[] {
  const { kind, place } = order;
  checkSelection(place, range, RANGE_OPTIONS[kind]);
  const after = range.after === undefined ? undefined : order.toPosition(range.after);
  const selected = toRowRange(order, range, { after });
  const items: Item[] = [];
  let bytes = 0;
  for (const found of order.scan(selected, range.limit)) {
    const content = order.getContent(found);
    bytes += content.valueBytes;
    if (bytes > maxBytes) {
      const problem = `the rows of a range take more than ${maxBytes} bytes`;
      throw new DecoraftError('InvalidArgument', `${place}: ${problem}; lower its limit`);
    }
    items.push(order.decode(content, found));
    if (items.length === range.limit) break;
  }
  return items;
}

/** Implements `Table.page`. */
export function readPage<Item, After>(
  order: RowOrder<Item, After>,
  range: KeyRange<OrderedKey, string> & PageRequest,
): TablePage<Item> {
  const { kind, place } = order;
  const orderId = identifyOrder(place);
  checkSelection(place, range, PAGE_OPTIONS[kind]);
  const selected = toRowRange(order, range, parseCursors(orderId, range, place));
  const items: Item[] = [];
  let bytes = 0;
  let lastPosition = '';
  // The scan reads one row more than the limit. If that row exists, the page needs a `next`.
  for (const found of order.scan(selected, range.limit + 1)) {
    const isFull = items.length === range.limit || bytes >= MAX_PAGE_BYTES;
    if (isFull) return { items, next: formatCursor(orderId, lastPosition) };
    const content = order.getContent(found);
    items.push(order.decode(content, found));
    lastPosition = order.rows.getPosition(found, order.base);
    bytes += lastPosition.length + content.valueBytes;
  }
  return { items };
}

/** Returns the start of all cursors of one table or index. A cursor of another list is a mistake, and is refused. */
function identifyOrder(place: string): string {
  return hash128(new TextEncoder().encode(place)).slice(0, 8);
}
