import { DecoraftError, type RowKey } from '../../../base/index.js';
import {
  checkIndexRange,
  createNotReadyError,
  findIndexPartition,
  type IndexRange,
  type OperationTable,
  type PartItem,
  type PartPage,
} from '../../../protocol/index.js';
import { decodeKey, decodeText, type MachineRow, type RowDecoder } from '../../../rows/index.js';
import { ENTRY } from '../keys.js';
import { ListCursors } from '../../replica/common/cursors.js';
import { PageScan, type PageSource, type Predicate } from '../pages/page-scan.js';
import type { Draft } from '../row-changes.js';
import { ID_LENGTH, type Index, IndexRows } from './index-rows.js';

/** The memory of a decoded item, without its texts and bytes. */
const ITEM_BYTES = 480;

/** All pages share an item. The user's code only receives the copy that `toListedItem` makes. */
const ITEMS: RowDecoder<PartItem> = {
  decode: ({ key, value }) => toItem(key, value.slice()),
  weigh: ([position, , , value]) => ITEM_BYTES + 2 * position.length + value.length,
};

/** Reads an index over entities. All methods throw `InvalidArgument` for an invalid range. */
export class OpenIndex {
  readonly #draft: Draft;
  readonly #index: Index;
  readonly #table: Pick<OperationTable, 'code'>;
  readonly #cursors: ListCursors;

  constructor(draft: Draft, index: Index, table: Pick<OperationTable, 'code'>) {
    this.#draft = draft;
    this.#index = index;
    this.#table = table;
    this.#cursors = new ListCursors(draft.store.core.cursorKey, [draft.store.id, index.id]);
  }

  readPage(range: IndexRange): PartPage {
    return this.select(range)();
  }

  /** Like {@link readPage}, for a client, which merges the page with those of the other parts of a split. */
  readPart(range: IndexRange): PartPage {
    const page = this.readPage(range);
    const { ownership } = this.#draft.store.core.features;
    if (!ownership.hasNeighbours || this.#isOfOnePartition(range)) return page;
    return { ...page, cursors: page.items.map(([position]) => this.#cursors.seal(position)) };
  }

  /** Checks a range, and returns the function that reads its page. That function throws what `where` throws. */
  select(range: IndexRange): (where?: Predicate<PartItem>) => PartPage {
    const { ownership } = this.#draft.store.core.features;
    const { id, place } = this.#index;
    const isOfOnePartition = this.#isOfOnePartition(range);
    if (range.count && !isOfOnePartition && ownership.isPurging)
      throw createNotReadyError(`the counts of ${place} still include the entities that a split has moved`);
    checkIndexRange(range, place);
    const source: PageSource<PartItem> = {
      base: ENTRY + id,
      kind: 'index',
      place,
      draft: this.#draft,
      cursors: this.#cursors,
      isEmpty: !ownership.holdsAnyKey,
      read: (row) => this.#readItem(row),
    };
    const scan = new PageScan(source, range);
    const count = range.count ? this.count(range) : undefined;
    return (where) => ({
      id,
      ...scan.read(where),
      children: isOfOnePartition ? [] : ownership.children,
      ...(count !== undefined && { count }),
    });
  }

  count({ intersect, max, min, prefix = [], startsWith }: IndexRange): number {
    if ([intersect, max, min, startsWith].every((filter) => filter === undefined))
      return new IndexRows(this.#draft).count(this.#index, prefix);
    const message = `${this.#index.place}: only a prefix has a count; omit min, max, startsWith and intersect`;
    throw new DecoraftError('InvalidArgument', message);
  }

  #isOfOnePartition({ prefix }: IndexRange): boolean {
    return findIndexPartition(this.#table, this.#index.name, prefix) !== undefined;
  }

  /** Entities that a split has moved stay stored until they are purged. */
  #readItem(row: MachineRow) {
    const { core, id } = this.#draft.store;
    const item = row.findDecoded?.(ITEMS) ?? toItem(row.key, row.value);
    const [position, entity, , value] = item;
    const isHeld = core.features.ownership.holds(id, entity);
    return { item: isHeld ? item : undefined, bytes: position.length + value.length };
  }
}

function toItem(row: RowKey, value: Uint8Array): PartItem {
  const position = row.slice(ENTRY.length + ID_LENGTH);
  const [key, keyEnd] = decodeKey(position, 0);
  return [position, decodeText(position.slice(keyEnd)), key, value];
}
