import { NO_BYTES, type OrderedKey, type RowKey, type RowRange } from '../../../base/index.js';
import type { MachineRow } from '../../../rows/index.js';
import type { TableField } from '../../api/table.js';
import { type EncodedRow, getTable } from '../../state/table-fields.js';
import { listConversions } from '../machines/row-migration.js';
import type { Draft } from './draft.js';
import {
  decodeStoredRow,
  encodeStoredRow,
  ENTRIES,
  GENERATION_BYTES,
  type StoredRow,
  type TableHead,
  toTablePrefix,
  VALUES,
} from './layout.js';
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

    const oldEntries = before?.entries ?? [];
    const newEntries = after?.entries ?? [];
    for (const entry of oldEntries)
      if (!newEntries.includes(entry))
        draft.rows.replace(prefix + ENTRIES + entry + key, NO_BYTES, undefined);
    for (const entry of newEntries)
      if (!oldEntries.includes(entry))
        draft.rows.replace(prefix + ENTRIES + entry + key, undefined, NO_BYTES);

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

  #getPrefix(head: TableHead): RowKey {
    if (this.#known?.head !== head) this.#known = { head, prefix: toTablePrefix(this.draft.owner, head) };
    return this.#known.prefix;
  }
}
