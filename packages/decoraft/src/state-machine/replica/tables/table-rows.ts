import { NO_BYTES, type OrderedKey, type Row, type RowKey, type RowRange } from '../../../base/index.js';
import { decodeKey } from '../../../rows/index.js';
import type { TableField } from '../../api/table.js';
import { decodeState } from '../../state/decoder.js';
import { type EncodedRow, getTable } from '../../state/table-fields.js';
import { listConversions } from '../machines/row-migration.js';
import type { Draft } from './draft.js';
import {
  decodeStoredRow,
  encodeStoredRow,
  ENTRIES,
  type StoredRow,
  type TableHead,
  toTablePrefix,
  VALUES,
} from './layout.js';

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

  find(key: RowKey): StoredRow | undefined {
    const { draft, head } = this;
    const bytes = head && draft.rows.get(toTablePrefix(draft.owner, head) + VALUES + key);
    return bytes && decodeStoredRow(bytes);
  }

  /**
   * Yields the first rows or index entries in a range.
   *
   * @param base The bytes that all keys in the range begin with, such as `VALUES`. The yielded keys lack them.
   * @param range Relative to the prefix of this table.
   */
  *scan(base: RowKey, range: RowRange, limit: number): Iterable<Row> {
    const { draft, head } = this;
    if (!head) return;
    const prefix = toTablePrefix(draft.owner, head);
    const absoluteRange = { ...range, from: prefix + range.from, to: prefix + range.to };
    for (const [key, value] of draft.rows.scan(absoluteRange, limit))
      yield [key.slice(prefix.length + base.length), value];
  }

  /**
   * Decodes a row, and migrates its value if an earlier version of the machine has written it.
   *
   * @throws DecoraftError `Internal` if the user's migration fails.
   */
  decode(encodedKey: RowKey, row: StoredRow): DecodedRow {
    const [key] = decodeKey(encodedKey, 0);
    const version = Math.max(row.version, this.head?.version ?? 0);
    const conversions = listConversions(this.draft.getMigrationsSince(version), this.name);
    let value = decodeState(row.value);
    for (const convert of conversions) value = convert(value, key);
    return { key, value };
  }

  /** Inserts or replaces a row. */
  put(row: EncodedRow): void {
    const stored = { ...row, version: this.draft.machine.version, weight: this.weigh(row) };
    this.replace(row.key, this.find(row.key), stored);
  }

  /**
   * Changes a row together with its index entries and the head.
   *
   * @param before The result of {@link find} for this key.
   * @param after `undefined` deletes the row.
   */
  replace(key: RowKey, before: StoredRow | undefined, after: StoredRow | undefined): void {
    const { draft } = this;
    const head = this.head ?? draft.addHead(this.name);
    const prefix = toTablePrefix(draft.owner, head);
    draft.rows.set(prefix + VALUES + key, after && encodeStoredRow(after));

    const oldEntries = before?.entries ?? [];
    const newEntries = after?.entries ?? [];
    for (const entry of oldEntries)
      if (!newEntries.includes(entry)) draft.rows.set(prefix + ENTRIES + entry + key, undefined);
    for (const entry of newEntries)
      if (!oldEntries.includes(entry)) draft.rows.set(prefix + ENTRIES + entry + key, NO_BYTES);

    head.size += (after ? 1 : 0) - (before ? 1 : 0);
    head.bytes += (after?.weight ?? 0) - (before?.weight ?? 0);
    if (head.size === 0) draft.removeHead(this.name);
  }

  /** Estimates the bytes that a row and its index entries take in the store. */
  weigh({ entries, key, value }: EncodedRow): number {
    const keyBytes = OVERHEAD_BYTES + this.draft.owner.length + key.length;
    let bytes = keyBytes + value.length;
    // Each index entry is stored twice: as a key of its own, and in the list within the row.
    for (const entry of entries) bytes += keyBytes + 2 * entry.length;
    return bytes;
  }
}
