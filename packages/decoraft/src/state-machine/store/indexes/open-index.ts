import { DecoraftError, type RowKey, type RowRange } from '../../../base/index.js';
import {
  checkIndexRange,
  createBuildingError,
  findIndexPartition,
  type IndexRange,
  MAX_PAGE_BYTES,
  type OperationTable,
  parseCursors,
  type PartItem,
  type PartPage,
} from '../../../protocol/index.js';
import { decodeKey, decodeText, type RowDecoder, toRowRange } from '../../../rows/index.js';
import { ENTRY } from '../keys.js';
import type { Draft } from '../row-changes.js';
import { ID_LENGTH, type Index, IndexRows } from './index-rows.js';

/** Entities that have moved stay stored until they are purged. A page ends after this many of them. */
const MAX_SKIPPED = 4_000;

/** The memory of a decoded item, without its texts and bytes. */
const ITEM_BYTES = 480;

/** All pages share an item. The user's code only receives the copy that `mergePages` makes. */
const ITEMS: RowDecoder<PartItem> = {
  decode: ({ key, value }) => toItem(key, value.slice()),
  weigh: ([position, , , value]) => ITEM_BYTES + 2 * position.length + value.length,
};

/** Reads an index over entities. Both methods throw `InvalidArgument` for an invalid range. */
export class OpenIndex {
  readonly #draft: Draft;
  readonly #index: Index;
  readonly #table: Pick<OperationTable, 'code'>;

  constructor(draft: Draft, index: Index, table: Pick<OperationTable, 'code'>) {
    this.#draft = draft;
    this.#index = index;
    this.#table = table;
  }

  readPage(range: IndexRange): PartPage {
    const { ownership } = this.#draft.store.core.features;
    const { id, name, place } = this.#index;
    const isOfOnePartition = findIndexPartition(this.#table, name, range.prefix) !== undefined;
    if (range.count && !isOfOnePartition && ownership.isPurging)
      throw createBuildingError(`the counts of ${place} still include the entities that a split has moved`);
    checkIndexRange(range, place);
    const selected = toRowRange(
      { base: ENTRY + id, kind: 'index', place },
      range,
      parseCursors(id, range, place),
    );
    return {
      id,
      ...this.#readItems(selected, range.limit),
      isIncomplete: new IndexRows(this.#draft).listFailed(id, 1).length > 0,
      children: isOfOnePartition ? [] : ownership.children,
      ...(range.count && { count: this.count(range) }),
    };
  }

  count({ max, min, prefix = [], startsWith }: IndexRange): number {
    if ([max, min, startsWith].every((filter) => filter === undefined))
      return new IndexRows(this.#draft).count(this.#index, prefix);
    const message = `${this.#index.place}: only a prefix has a count; omit min, max and startsWith`;
    throw new DecoraftError('InvalidArgument', message);
  }

  #readItems(selected: RowRange, limit: number): Pick<PartPage, 'end' | 'items'> {
    const { store } = this.#draft;
    const { ownership } = store.core.features;
    const items: PartItem[] = [];
    let skipped = 0;
    let bytes = 0;
    for (const row of ownership.holdsAnyKey ? this.#draft.scan(selected, limit + 1) : []) {
      const item = row.findDecoded?.(ITEMS) ?? toItem(row.key, row.value);
      const [position, entity, , value] = item;
      if (ownership.holds(store.id, entity)) items.push(item);
      else skipped += 1;
      bytes += position.length + value.length;
      if (items.length > limit || skipped >= MAX_SKIPPED || bytes >= MAX_PAGE_BYTES)
        return { items, end: position };
    }
    return { items, end: null };
  }
}

function toItem(row: RowKey, value: Uint8Array): PartItem {
  const position = row.slice(ENTRY.length + ID_LENGTH);
  const [key, keyEnd] = decodeKey(position, 0);
  return [position, decodeText(position.slice(keyEnd)), key, value];
}
