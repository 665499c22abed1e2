import type { RowKey, RowRange } from '../../../base/index.js';
import type { MachineRow } from '../../../rows/index.js';
import type { TableField } from '../../api/table.js';
import { type EncodedRow, getTable } from '../../fields/table-fields.js';
import { NO_ENTRIES, type StoredEntry, weighEntries } from '../../replica/common/stored-entries.js';
import { listConversions } from '../../replica/machines/row-migration.js';
import type { TableHead } from '../directory.js';
import { type Index, IndexRows, type IndexSet } from '../indexes/index-rows.js';
import { VALUES } from '../keys.js';
import type { Draft } from '../row-changes.js';
import type { InstanceTables } from './instance-tables.js';
import { decodeStoredRow, encodeStoredRow, type RowContent, type StoredRow } from './row-content.js';

/** The bytes that quotas count for each row and each index entry, in addition to its key and value. */
const OVERHEAD_BYTES = 32;

/**
 * The rows of one table in a draft, by their encoded keys. Keeps the index entries and the head in line with the
 * rows. Checks no permission and no limit: `OpenTable` does that for the user's calls.
 */
export class TableRows {
  readonly tables: InstanceTables;
  readonly draft: Draft;
  /** The name of the field. */
  readonly name: string;
  /** The value of the field, which has the user's index functions. */
  readonly field: TableField;
  /** Names the table in errors. */
  readonly place: string;
  readonly indexes: IndexSet;

  constructor(tables: InstanceTables, name: string) {
    this.tables = tables;
    this.draft = tables.draft;
    this.name = name;
    this.field = getTable(tables.machine.instance, name);
    this.place = `${tables.machine.name}.${name}`;
    this.indexes = tables.getIndexes(name);
  }

  /** `undefined` while the table is empty. */
  get head(): TableHead | undefined {
    return this.tables.findHead(this.name);
  }

  get indexRows(): IndexRows {
    // No index has rows directly under the owner, so that scope serves an empty table.
    return new IndexRows(this.draft, this.head?.prefix ?? this.tables.directory.owner);
  }

  find(key: RowKey): MachineRow | undefined {
    const { draft, head } = this;
    return head && draft.find(head.prefix + VALUES + key);
  }

  /** Like `Draft.scan`, for a range of rows or index entries that is relative to the prefix of this table. */
  scan({ from, isReversed, to }: RowRange, expectedCount: number): Iterable<MachineRow> {
    const { draft, head } = this;
    return head
      ? draft.scan({ from: head.prefix + from, to: head.prefix + to, isReversed }, expectedCount)
      : [];
  }

  /** Returns the key of a row or entry without the prefix of this table, and without `base`, such as `VALUES`. */
  getPosition({ key }: MachineRow, base: RowKey): RowKey {
    return key.slice(this.head!.prefix.length + base.length);
  }

  /**
   * Returns the value of a row, migrated if an earlier version of the machine has written it.
   *
   * @throws DecoraftError `Internal` if the user's migration fails.
   */
  readValue(content: RowContent): unknown {
    const { machine, store } = this.tables;
    let value = content.readValue();
    if (content.version >= machine.version) return value;
    const version = Math.max(content.version, this.head!.version);
    const key = content.readKey();
    for (const convert of listConversions(store.getMigrationsSince(version), this.name))
      value = convert(value, key);
    return value;
  }

  /** Names the entries of a new row, and estimates the bytes that the row and those take in the store. */
  toStoredRow({ indexKeys, key, value }: EncodedRow): StoredRow {
    const { directory, machine } = this.tables;
    const entries: StoredEntry[] = [];
    for (const { id, name } of this.indexes.all)
      for (const indexKey of indexKeys[name]!) entries.push({ index: id, key: indexKey, value: '' });
    const keyBytes = OVERHEAD_BYTES + directory.owner.length + key.length;
    return {
      version: machine.version,
      value,
      weight: keyBytes + value.length + weighEntries(keyBytes, entries),
      entries,
    };
  }

  /** Inserts or replaces a row. Most tables grow at their end, where no old row needs to be read. */
  put(key: RowKey, row: StoredRow, unique?: readonly Index[]): void {
    const isAppended = key > (this.head?.lastKey ?? '');
    this.replace(key, isAppended ? undefined : this.find(key), row, unique);
  }

  /**
   * Changes a row together with its index entries and the head.
   *
   * @param current The result of {@link find} for this key.
   * @param after `undefined` deletes the row.
   * @param unique See `IndexRows.update`.
   */
  replace(
    key: RowKey,
    current: MachineRow | undefined,
    after: StoredRow | undefined,
    unique?: readonly Index[],
  ): void {
    const { draft, name, tables } = this;
    const head = this.head ?? tables.addHead(name);
    const stored = current?.value;
    const before = stored && decodeStoredRow(stored);
    draft.replace(head.prefix + VALUES + key, stored, after && encodeStoredRow(after));
    if (before?.entries.length || after?.entries.length)
      this.indexRows.update(key, before?.entries ?? NO_ENTRIES, after?.entries ?? NO_ENTRIES, unique);
    const size = head.size + (after ? 1 : 0) - (before ? 1 : 0);
    const bytes = head.bytes + (after?.weight ?? 0) - (before?.weight ?? 0);
    const lastKey = key > head.lastKey ? key : head.lastKey;
    if (bytes !== head.bytes) tables.setHead({ ...head, size, bytes, lastKey });
    if (size === 0) tables.removeHead(name);
  }
}
