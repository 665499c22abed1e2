import { areEqualBytes, DecoraftError, NO_BYTES, type RowKey, type RowRange } from '../../../base/index.js';
import {
  checkIndexRange,
  type IndexRange,
  type MachineId,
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
  listPrefixes,
  type MachineRows,
  type RowDecoder,
  toPrefixRange,
  toRowRange,
} from '../../../rows/index.js';
import type { WatchedRows } from '../../replica/live/live-results.js';
import type { Ownership } from '../../replica/registry/seams.js';
import type { Entries, PendingEntries, StoredEntry } from '../../replica/common/stored-entries.js';
import { decodeCount, encodeCount, encodeCountedPrefix } from '../../fields/index-keys.js';
import { ID_LENGTH, readTraits } from './index-id.js';

// The first byte of each row's key. The ID of the index follows.
const ENTRY = '\x20';
const FAILURE = '\x21';
const COUNT = '\x22';
/** A prefix follows the ID. The value is the number of its entries. */
const PREFIX_COUNT = '\x23';
/** Marks a key of a unique index that several entities have had since before the index. The key follows the ID. */
const DUPLICATE = '\x24';
/** The key of an entry that a sweep could not compute. No encoded key equals it. */
export const FAILED = '\xff';

/** Entities that have moved stay stored until they are purged. A page ends after this many of them. */
const MAX_SKIPPED = 4_000;

/** The memory of a decoded item, without its texts and bytes. */
const ITEM_BYTES = 480;

/** All pages share an item. The user's code only receives the copy that `mergePages` makes. */
const ITEMS: RowDecoder<PartItem> = {
  decode: ({ key, value }) => toItem(key, value.slice()),
  weigh: ([position, , , value]) => ITEM_BYTES + 2 * position.length + value.length,
};

/** The entries of the indexes of one machine, sorted. */
export class IndexRows {
  /** A running live query depends on the rows that it reads here. */
  readonly #rows: WatchedRows;
  readonly #unwatched: Pick<MachineRows, 'find'>;
  readonly #ownership: Ownership;
  readonly #machine: MachineId;

  constructor(
    machine: MachineId,
    rows: WatchedRows,
    unwatched: Pick<MachineRows, 'find'>,
    ownership: Ownership,
  ) {
    this.#machine = machine;
    this.#rows = rows;
    this.#unwatched = unwatched;
    this.#ownership = ownership;
  }

  /**
   * Returns the number of records with an entry for an index, including empty and failed ones. No live query depends
   * on it, because each new entity changes it.
   */
  countRecords(id: string): number {
    return decodeCount(this.#unwatched.find(COUNT + id)?.value);
  }

  /** Returns the indexes whose {@link countRecords} is above 0. */
  listIds(): readonly string[] {
    return this.#listSuffixes(COUNT, Infinity);
  }

  listFailed(id: string, limit: number): readonly string[] {
    return limit > 0 ? this.#listSuffixes(FAILURE + id, limit).map(decodeText) : [];
  }

  /** Returns the first entities that have this key. */
  listHolders({ index, key }: Pick<StoredEntry, 'index' | 'key'>, limit: number): readonly string[] {
    return this.#listSuffixes(ENTRY + index + key, limit).map(decodeText);
  }

  /** Returns the first holders of the first keys that a unique index has several times. */
  listDuplicates(id: string, limit: number): readonly (readonly string[])[] {
    const keys = limit > 0 && readTraits(id).isUnique ? this.#listSuffixes(DUPLICATE + id, limit) : [];
    return keys.map((key) => this.listHolders({ index: id, key }, limit));
  }

  update(entity: string, before: Entries, after: Entries): void {
    for (const id of listIds(before)) if (!findEntry(after, id)) this.#addCount(COUNT + id, -1);
    for (const id of listIds(after)) if (!findEntry(before, id)) this.#addCount(COUNT + id, 1);
    const oldEntries = mapByRow(before, entity);
    const newEntries = mapByRow(after, entity);
    const counts = new Map<RowKey, number>();
    for (const [row, old] of oldEntries) {
      if (newEntries.has(row)) continue;
      this.#rows.replace(row, old.value, undefined);
      this.#noteMove(old, -1, counts);
    }
    for (const [row, now] of newEntries) {
      const old = oldEntries.get(row);
      if (!areEqualBytes(now.value, old?.value)) this.#rows.replace(row, old?.value, now.value);
      if (!old) this.#noteMove(now, 1, counts);
    }
    for (const [row, change] of counts) if (change !== 0) this.#addCount(row, change);
  }

  /** Follows the addition or removal of an entry. Collects the changes of its counts, which often cancel out. */
  #noteMove(entry: StoredEntry, change: 1 | -1, counts: Map<RowKey, number>): void {
    const { index, key } = entry;
    const { countPrefix, isUnique } = readTraits(index);
    if (key === FAILED) return;
    for (const prefix of countPrefix === undefined ? [] : listPrefixes(key, countPrefix)) {
      const row = PREFIX_COUNT + index + prefix;
      counts.set(row, (counts.get(row) ?? 0) + change);
    }
    if (!isUnique) return;
    const mark = DUPLICATE + index + key;
    const isMarked = this.#rows.find(mark) !== undefined;
    if (isMarked === change > 0) return;
    const isDuplicate = this.listHolders(entry, 2).length > 1;
    if (isDuplicate !== isMarked)
      this.#rows.replace(mark, isMarked ? NO_BYTES : undefined, isDuplicate ? NO_BYTES : undefined);
  }

  /**
   * Returns the page of the stored entries. With pending entries, a second page has those, for `mergePages`.
   *
   * @throws DecoraftError `InvalidArgument` for an invalid range.
   */
  readPages(
    id: string,
    range: IndexRange,
    place: string,
    pending: readonly PendingEntries[],
  ): readonly PartPage[] {
    checkIndexRange(range, place);
    const selected = toRowRange(
      { base: ENTRY + id, kind: 'index', place },
      range,
      parseCursors(id, range, place),
    );
    const stored: PartPage = {
      id,
      ...this.#readItems(selected, range.limit, pending),
      isIncomplete: this.listFailed(id, 1).length > 0,
      children: this.#ownership.children,
      ...(range.count && { count: this.count(id, range, place, pending) }),
    };
    if (pending.length === 0) return [stored];
    const items = pending
      .flatMap(({ after, entity }) => [...mapByRow(after, entity)])
      .filter(([row]) => selected.from <= row && row < selected.to)
      .map(([row, { value }]) => toItem(row, value));
    return [stored, { ...stored, items, end: null, count: 0 }];
  }

  /** Returns the number of entries with the prefix of a range. Throws like {@link readPages}. */
  count(id: string, range: IndexRange, place: string, pending: readonly PendingEntries[]): number {
    const { max, min, prefix = [], startsWith } = range;
    if ([max, min, startsWith].some((filter) => filter !== undefined))
      throw new DecoraftError(
        'InvalidArgument',
        `${place}: only a prefix has a count; omit min, max and startsWith`,
      );
    const start = encodeCountedPrefix(prefix, readTraits(id).countPrefix, place);
    const countOwn = (entries: Entries): number =>
      entries.filter((entry) => entry.index === id && isListed(entry) && entry.key.startsWith(start)).length;
    let count = decodeCount(this.#rows.find(PREFIX_COUNT + id + start)?.value);
    for (const { after, stored } of pending) count += countOwn(after) - countOwn(stored);
    return count;
  }

  #readItems(
    selected: RowRange,
    limit: number,
    pending: readonly PendingEntries[],
  ): Pick<PartPage, 'end' | 'items'> {
    const items: PartItem[] = [];
    let rest = selected;
    let skipped = 0;
    let bytes = 0;
    while (this.#ownership.holdsAnyKey) {
      const wanted = limit + 1 - items.length + skipped;
      const { rows, stoppedAt } = this.#rows.scan(rest, wanted);
      for (const row of rows) {
        const item = row.findDecoded?.(ITEMS) ?? toItem(row.key, row.value);
        const [position, entity, , value] = item;
        const isOutdated = pending.some((each) => each.entity === entity);
        if (this.#ownership.holds(this.#machine, entity) && !isOutdated) items.push(item);
        else skipped += 1;
        bytes += position.length + value.length;
        if (items.length > limit || skipped >= MAX_SKIPPED || bytes >= MAX_PAGE_BYTES)
          return { items, end: position };
      }
      if (!stoppedAt) break;
      rest = getRangeAfter(rest, stoppedAt.key);
    }
    return { items, end: null };
  }

  #addCount(row: RowKey, change: number): void {
    const before = this.#unwatched.find(row)?.value;
    this.#rows.replace(row, before, encodeCount(decodeCount(before) + change));
  }

  #listSuffixes(prefix: RowKey, limit: number): readonly RowKey[] {
    const { rows } = this.#rows.scan(toPrefixRange(prefix), limit);
    return rows.map(({ key }) => key.slice(prefix.length));
  }
}

export const findEntry = (entries: Entries, id: string): StoredEntry | undefined =>
  entries.find(({ index }) => index === id);

/** Returns the ID of each index once. The entries of one index are adjacent. */
export const listIds = (entries: Entries): readonly string[] =>
  entries.filter(({ index }, at) => index !== entries[at - 1]?.index).map(({ index }) => index);

/** Whether pages show an entry. */
export const isListed = ({ key }: StoredEntry): boolean => key !== '' && key !== FAILED;

/** Returns the entries that have rows. */
function mapByRow(entries: Entries, entity: string): ReadonlyMap<RowKey, StoredEntry> {
  const byRow = new Map<RowKey, StoredEntry>();
  for (const entry of entries) if (entry.key !== '') byRow.set(toRow(entry, entity), entry);
  return byRow;
}

function toItem(row: RowKey, value: Uint8Array): PartItem {
  const position = row.slice(ENTRY.length + ID_LENGTH);
  const [key, keyEnd] = decodeKey(position, 0);
  return [position, decodeText(position.slice(keyEnd)), key, value];
}

function toRow({ index, key }: StoredEntry, entity: string): RowKey {
  return (key === FAILED ? FAILURE + index : ENTRY + index + key) + encodeText(entity);
}
