import { areEqualBytes, ByteReader, ByteWriter, type RowKey } from '../../../base/index.js';
import {
  checkIndexRange,
  type IndexRange,
  MAX_PAGE_BYTES,
  parseCursors,
  type PartItem,
  type PartPage,
} from '../../../protocol/index.js';
import {
  decodeKey,
  decodeText,
  encodeText,
  getRangeAfter,
  type RowDecoder,
  toPrefixRange,
  toRowRange,
} from '../../../rows/index.js';
import type { WatchedRows } from '../execution/live-queries.js';
import type { Ownership } from '../registry/seams.js';
import type { Entries, StoredEntry } from './stored-entries.js';

// The first byte of each row's key. The ID of the index follows.
const ENTRY = '\x20';
const FAILURE = '\x21';
const COUNT = '\x22';
/** The key of an entry that a sweep could not compute. No encoded key equals it. */
export const FAILED = '\xff';

/** Entities that have moved stay stored until they are purged. A page ends after this many of them. */
const MAX_SKIPPED = 4_000;

/** The length of the ID of an index. */
export const ID_LENGTH = 10;
/** The memory of a decoded item, without its texts and bytes. */
const ITEM_BYTES = 480;

/** No code of the user receives an item, so all pages can share it. */
const ITEMS: RowDecoder<PartItem> = {
  decode: ({ key, value }) => toItem(key, value.slice()),
  weigh: ([position, , , value]) => ITEM_BYTES + 2 * position.length + value.length,
};

/** The entries of the indexes of one machine, sorted. */
export class IndexRows {
  readonly #rows: WatchedRows;
  readonly #ownership: Ownership;

  constructor(rows: WatchedRows, ownership: Ownership) {
    this.#rows = rows;
    this.#ownership = ownership;
  }

  /** Returns the number of records with an entry for an index, including empty and failed ones. */
  count(id: string): number {
    const value = this.#rows.find(COUNT + id)?.value;
    return value ? new ByteReader(value).u53() : 0;
  }

  /** Returns the indexes whose {@link count} is above 0. */
  listIds(): readonly string[] {
    return this.#listSuffixes(COUNT, Infinity);
  }

  listFailed(id: string, limit: number): readonly string[] {
    return limit > 0 ? this.#listSuffixes(FAILURE + id, limit) : [];
  }

  update(entity: string, before: Entries, after: Entries): void {
    for (const old of before) {
      const now = findEntry(after, old.index);
      if (!now) this.#addCount(old.index, -1);
      if (old.key !== '' && old.key !== now?.key)
        this.#rows.replace(toRow(old, entity), old.value, undefined);
    }
    for (const now of after) {
      const old = findEntry(before, now.index);
      if (!old) this.#addCount(now.index, 1);
      if (now.key === '') continue;
      const oldValue = now.key === old?.key ? old.value : undefined;
      if (!areEqualBytes(now.value, oldValue)) this.#rows.replace(toRow(now, entity), oldValue, now.value);
    }
  }

  /** @throws DecoraftError `InvalidArgument` for an invalid range. */
  readPage(id: string, range: IndexRange, place: string): PartPage {
    checkIndexRange(range, place);
    const { children } = this.#ownership;
    return {
      id,
      ...this.#readItems(id, range, place),
      isIncomplete: this.listFailed(id, 1).length > 0,
      children,
    };
  }

  #readItems(id: string, range: IndexRange, place: string): Pick<PartPage, 'end' | 'items'> {
    const base = ENTRY + id;
    const items: PartItem[] = [];
    let rest = toRowRange({ base, kind: 'index', place }, range, parseCursors(id, range, place));
    let skipped = 0;
    let bytes = 0;
    while (this.#ownership.holdsAnyKey) {
      const wanted = range.limit + 1 - items.length + skipped;
      const { rows, stoppedAt } = this.#rows.scan(rest, wanted);
      for (const row of rows) {
        const item = row.findDecoded?.(ITEMS) ?? toItem(row.key, row.value);
        const [position, entity, , value] = item;
        if (this.#ownership.holds(entity)) items.push(item);
        else skipped += 1;
        bytes += position.length + value.length;
        if (items.length > range.limit || skipped >= MAX_SKIPPED || bytes >= MAX_PAGE_BYTES)
          return { items, end: position };
      }
      if (!stoppedAt) break;
      rest = getRangeAfter(rest, stoppedAt.key);
    }
    return { items, end: null };
  }

  #addCount(id: string, change: number): void {
    const count = this.count(id);
    this.#rows.replace(COUNT + id, encodeCount(count), encodeCount(count + change));
  }

  #listSuffixes(prefix: RowKey, limit: number): readonly string[] {
    const { rows } = this.#rows.scan(toPrefixRange(prefix), limit);
    return rows.map(({ key }) => decodeText(key.slice(prefix.length)));
  }
}

export const findEntry = (entries: Entries, id: string): StoredEntry | undefined =>
  entries.find(({ index }) => index === id);

const encodeCount = (count: number) => (count === 0 ? undefined : new ByteWriter(8).u53(count).finish());

function toItem(row: RowKey, value: Uint8Array): PartItem {
  const position = row.slice(ENTRY.length + ID_LENGTH);
  const [key, keyEnd] = decodeKey(position, 0);
  return [position, decodeText(position.slice(keyEnd)), key, value];
}

function toRow({ index, key }: StoredEntry, entity: string): RowKey {
  return (key === FAILED ? FAILURE + index : ENTRY + index + key) + encodeText(entity);
}
