import { areEqualBytes, ByteReader, ByteWriter, type RowKey } from '../../../base/index.js';
import {
  checkIndexRange,
  type IndexRange,
  MAX_PAGE_BYTES,
  parseCursors,
  type PartItem,
  type PartPage,
} from '../../../protocol/index.js';
import { decodeKey, decodeText, encodeText, toPrefixRange, toRowRange } from '../../../rows/index.js';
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
    const value = this.#rows.get(COUNT + id);
    return value ? new ByteReader(value).u53() : 0;
  }

  /** Returns the indexes whose {@link count} is above 0. */
  listIds(): readonly string[] {
    return this.#listSuffixes(COUNT, Infinity);
  }

  listFailed(id: string, limit: number): readonly string[] {
    return this.#listSuffixes(FAILURE + id, limit);
  }

  update(entity: string, before: Entries, after: Entries): void {
    for (const old of before) {
      const now = findEntry(after, old.index);
      if (!now) this.#addCount(old.index, -1);
      if (old.key !== '' && old.key !== now?.key) this.#rows.delete(toRow(old, entity));
    }
    for (const now of after) {
      const old = findEntry(before, now.index);
      if (!old) this.#addCount(now.index, 1);
      if (now.key === '') continue;
      if (now.key !== old?.key) this.#rows.insert(toRow(now, entity), now.value);
      else if (!areEqualBytes(now.value, old.value)) this.#rows.set(toRow(now, entity), now.value);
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
      const rows = this.#rows.list(rest, wanted);
      for (const [row, value] of rows) {
        const position = row.slice(base.length);
        const [key, keyEnd] = decodeKey(position, 0);
        const entity = decodeText(position.slice(keyEnd));
        if (this.#ownership.holds(entity)) items.push([position, entity, key, value]);
        else skipped += 1;
        bytes += position.length + value.length;
        if (items.length > range.limit || skipped >= MAX_SKIPPED || bytes >= MAX_PAGE_BYTES)
          return { items, end: position };
      }
      if (rows.length < wanted) break;
      const [last] = rows.at(-1)!;
      rest = rest.isReversed ? { ...rest, to: last } : { ...rest, from: `${last}\0` };
    }
    return { items, end: null };
  }

  #addCount(id: string, change: number): void {
    const count = this.count(id) + change;
    if (count === 0) this.#rows.delete(COUNT + id);
    else this.#rows.set(COUNT + id, new ByteWriter(8).u53(count).finish());
  }

  #listSuffixes(prefix: RowKey, limit: number): readonly string[] {
    return this.#rows.list(toPrefixRange(prefix), limit).map(([row]) => decodeText(row.slice(prefix.length)));
  }
}

export const findEntry = (entries: Entries, id: string): StoredEntry | undefined =>
  entries.find(({ index }) => index === id);

function toRow({ index, key }: StoredEntry, entity: string): RowKey {
  return (key === FAILED ? FAILURE + index : ENTRY + index + key) + encodeText(entity);
}
