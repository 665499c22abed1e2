import { NO_BYTES, type OrderedKey, type RowKey, type RowRange } from '../../../base/index.js';
import { decodeKey, encodeKey, listPrefixes, type MachineRow, toPrefixRange } from '../../../rows/index.js';
import type { TableField } from '../../api/table.js';
import { decodeCount, encodeCount } from '../../fields/index-keys.js';
import { COUNTED, type EncodedRow, getConstraints, getTable } from '../../fields/table-fields.js';
import { listConversions } from '../../replica/machines/row-migration.js';
import type { Draft } from './draft.js';
import {
  COUNTS,
  decodeStoredRow,
  encodeStoredRow,
  ENTRIES,
  GENERATION_BYTES,
  type StoredRow,
  type TableHead,
  toTablePrefix,
  VALUES,
} from '../directory.js';
import type { RowContent } from './row-content.js';

/** The bytes that quotas count for each row and each index entry, in addition to its key and value. */
const OVERHEAD_BYTES = 32;

/** A row as the user's code receives it. */
export interface DecodedRow {
  readonly key: OrderedKey;
  readonly value: unknown;
}

/**
 * The rows of one table in a draft, by their encoded keys. Keeps the index entries and the head in line with the
 * rows. Checks no permission and no limit: `OpenTable` does that for the user's calls.
 */
export class TableRows {
  readonly draft: Draft;
  /** The name of the field. */
  readonly name: string;
  /** The value of the field, which has the user's index functions. */
  readonly field: TableField;
  /** Names the table in errors. */
  readonly place: string;
  /** The head that was last used, with its {@link toTablePrefix}. */
  #known: { readonly head: TableHead; readonly prefix: RowKey } | undefined;

  constructor(draft: Draft, name: string) {
    this.draft = draft;
    this.name = name;
    this.field = getTable(draft.machine.instance, name);
    this.place = `${draft.machine.name}.${name}`;
  }

  /** `undefined` while the table is empty. */
  get head(): TableHead | undefined {
    return this.draft.heads.get(this.name);
  }

  find(key: RowKey): MachineRow | undefined {
    const { draft, head } = this;
    return head && draft.rows.find(this.#getPrefix(head) + VALUES + key);
  }

  /** Returns the first rows or index entries in a range, which is relative to the prefix of this table. */
  scan({ from, isReversed, to }: RowRange, limit: number): Iterable<MachineRow> {
    const { draft, head } = this;
    if (!head) return [];
    const prefix = this.#getPrefix(head);
    return draft.rows.scan({ from: prefix + from, to: prefix + to, isReversed }, limit);
  }

  /** Returns the key of a row or entry without the prefix of this table, and without `base`, such as `VALUES`. */
  getPosition({ key }: MachineRow, base: RowKey): RowKey {
    return key.slice(this.draft.owner.length + GENERATION_BYTES + base.length);
  }

  /**
   * Returns the value of a row, migrated if an earlier version of the machine has written it.
   *
   * @throws DecoraftError `Internal` if the user's migration fails.
   */
  readValue(content: RowContent): unknown {
    const { draft } = this;
    let value = content.readValue();
    const version = Math.max(content.version, this.head?.version ?? 0);
    if (version >= draft.machine.version) return value;
    const key = content.readKey();
    for (const convert of listConversions(draft.getMigrationsSince(version), this.name))
      value = convert(value, key);
    return value;
  }

  /** Inserts or replaces a row. */
  put(row: EncodedRow): void {
    const { entries, key, value } = row;
    this.replace(key, this.find(key), {
      entries,
      value,
      version: this.draft.machine.version,
      weight: this.weigh(row),
    });
  }

  /**
   * Changes a row together with its index entries and the head.
   *
   * @param current The result of {@link find} for this key.
   * @param after `undefined` deletes the row.
   */
  replace(key: RowKey, current: MachineRow | undefined, after: StoredRow | undefined): void {
    const { draft } = this;
    const head = this.head ?? draft.addHead(this.name);
    const prefix = this.#getPrefix(head);
    const bytes = current?.value;
    const before = bytes && decodeStoredRow(bytes);
    draft.rows.replace(prefix + VALUES + key, bytes, after && encodeStoredRow(after));

    if (before?.entries.length || after?.entries.length)
      this.#replaceEntries(prefix, key, before?.entries ?? [], after?.entries ?? []);
    head.size += (after ? 1 : 0) - (before ? 1 : 0);
    head.bytes += (after?.weight ?? 0) - (before?.weight ?? 0);
    if (head.size === 0) draft.removeHead(this.name);
  }

  #replaceEntries(prefix: RowKey, key: RowKey, before: readonly RowKey[], after: readonly RowKey[]): void {
    const oldEntries = new Set(before);
    const newEntries = new Set(after);
    const counts = new Map<RowKey, number>();
    const move = (entry: RowKey, change: 1 | -1): void => {
      if (entry[0] === COUNTED)
        for (const row of listCountRows(entry)) counts.set(row, (counts.get(row) ?? 0) + change);
      else if (change > 0) this.draft.rows.replace(prefix + ENTRIES + entry + key, undefined, NO_BYTES);
      else this.draft.rows.replace(prefix + ENTRIES + entry + key, NO_BYTES, undefined);
    };
    for (const entry of before) if (!newEntries.has(entry)) move(entry, -1);
    for (const entry of after) if (!oldEntries.has(entry)) move(entry, 1);
    for (const [row, change] of counts) {
      if (change === 0) continue;
      const count = this.draft.rows.find(prefix + row)?.value;
      this.draft.rows.replace(prefix + row, count, encodeCount(decodeCount(count) + change));
    }
  }

  /** Returns the number of entries of an index whose keys begin with these bytes. The index must count them. */
  count(index: string, start: RowKey): number {
    const { draft, head, place } = this;
    return decodeCount(
      head && draft.rows.find(this.#getPrefix(head) + COUNTS + encodeKey(index, place) + start)?.value,
    );
  }

  /** Returns the entries of a row in unique indexes, with the names of those. */
  listUniqueEntries({
    entries,
  }: Pick<EncodedRow, 'entries'>): readonly { readonly index: string; readonly entry: RowKey }[] {
    const { indexes } = this.field;
    return Object.entries(indexes).flatMap(([index, declaration]) => {
      if (!getConstraints(declaration).unique) return [];
      const name = encodeKey(index, this.place);
      return entries.filter((entry) => entry.startsWith(name)).map((entry) => ({ index, entry }));
    });
  }

  /** Returns the key of a row other than `own` that has the same entry. */
  findOtherHolder(entry: RowKey, own: RowKey): RowKey | undefined {
    const base = ENTRIES + entry;
    const holders = Array.from(this.scan(toPrefixRange(base), 2), (row) => this.getPosition(row, base));
    return holders.find((holder) => holder !== own);
  }

  /** Estimates the bytes that a row and its index entries take in the store. */
  weigh({ entries, key, value }: EncodedRow): number {
    const keyBytes = OVERHEAD_BYTES + this.draft.owner.length + key.length;
    let bytes = keyBytes + value.length;
    // Each index entry is stored twice: as a key of its own, and in the list within the row.
    for (const entry of entries) bytes += keyBytes + 2 * entry.length;
    return bytes;
  }

  #getPrefix(head: TableHead): RowKey {
    if (this.#known?.head !== head) this.#known = { head, prefix: toTablePrefix(this.draft.owner, head) };
    return this.#known.prefix;
  }
}

/** Returns the counts to which an entry contributes, relative to the prefix of its table. */
function listCountRows(counted: RowKey): readonly RowKey[] {
  const nameStart = COUNTED.length + 1;
  const [, keyStart] = decodeKey(counted, nameStart);
  const base = COUNTS + counted.slice(nameStart, keyStart);
  return listPrefixes(counted.slice(keyStart), counted.charCodeAt(COUNTED.length)).map(
    (prefix) => base + prefix,
  );
}
