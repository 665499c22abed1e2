import { getErrorMessageWithoutCode, rethrowFault, type RowKey, type RowRange } from '../../../base/index.js';
import { formatRowKey } from '../../../protocol/index.js';
import { decodeKey, type MachineRow } from '../../../rows/index.js';
import type { TableField } from '../../api/table.js';
import { findReachable, isNeverFrozen, isReference } from '../../fields/object-graph.js';
import { type EncodedRow, encodeRow, getTable } from '../../fields/table-fields.js';
import { getContext } from '../../realm/context.js';
import { getRules } from '../../realm/realm.js';
import { type Entries, NO_ENTRIES, type StoredEntry, weighEntries } from '../stored-entries.js';
import { listConversions } from '../../machines/row-migration.js';
import type { TableHead } from '../directory.js';
import {
  FAILED,
  type Index,
  IndexRows,
  type IndexSet,
  PLACEHOLDER,
  selectEntries,
} from '../indexes/index-rows.js';
import { VALUES } from '../keys.js';
import type { Draft } from '../row-changes.js';
import { RowWatch } from '../row-watch.js';
import type { InstanceTables } from './instance-tables.js';
import { decodeStoredRow, encodeStoredRow, type RowContent, type StoredRow } from './row-content.js';
import { getStagedTables, getTableIndexes, type StagedTable } from './table-indexes.js';
import { decodeState } from '../../fields/decoder.js';

/** The bytes that quotas count for each row and each index entry, in addition to its key and value. */
const OVERHEAD_BYTES = 32;

function addPrefix({ prefix }: TableHead, { from, isReversed, to }: RowRange): RowRange {
  return { from: prefix + from, to: prefix + to, isReversed };
}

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
  readonly rules: number;
  readonly #staged: StagedTable | undefined;
  #last: { readonly prefix: RowKey; readonly key: RowKey; readonly rowKey: RowKey } | undefined;

  constructor(tables: InstanceTables, name: string) {
    this.tables = tables;
    this.draft = tables.draft;
    this.name = name;
    this.field = getTable(tables.machine.instance, name);
    this.place = `${tables.machine.name}.${name}`;
    this.indexes = getTableIndexes(tables.machine, name);
    this.rules = getRules(tables.machine.instance);
    this.#staged = getStagedTables(tables.store).get(name);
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
    return head && draft.find(this.#toRowKey(head, key));
  }

  /** A write reads its row first. With the same string, V8 neither copies nor hashes the key again. */
  #toRowKey({ prefix }: TableHead, key: RowKey): RowKey {
    if (this.#last?.key !== key || this.#last.prefix !== prefix)
      this.#last = { prefix, key, rowKey: [prefix, VALUES, key].join('') };
    return this.#last.rowKey;
  }

  /** Like `Draft.scan`, for a range of rows or index entries that is relative to the prefix of this table. */
  scan(range: RowRange, expectedCount: number): Iterable<MachineRow> {
    const { draft, head } = this;
    return head ? draft.scan(addPrefix(head, range), expectedCount) : [];
  }

  /** Like `Draft.listFirst`, for a range as in {@link scan}. */
  listFirst(range: RowRange, limit: number): readonly MachineRow[] | undefined {
    const { draft, head } = this;
    return head ? draft.listFirst(addPrefix(head, range), limit) : [];
  }

  /** Returns the key of a row or entry without the prefix of this table, and without `base`, such as `VALUES`. */
  getPosition({ key }: MachineRow, base: RowKey): RowKey {
    return key.slice(this.head!.prefix.length + base.length);
  }

  /**
   * Returns the value of a row, migrated if an earlier version of the machine has written it.
   *
   * @param mutables See `RowContent.readValue`. Lacks the objects that a migration creates.
   * @throws DecoraftError `Internal` if the user's migration fails.
   */
  readValue(content: RowContent, mutables?: object[]): unknown {
    const { machine, reader, store } = this.tables;
    let value = content.readValue(reader, mutables);
    if (content.version >= machine.version) return value;
    const version = Math.max(content.version, this.head!.version);
    const key = content.readKey();
    for (const convert of listConversions(store.getMigrationsSince(version), this.name))
      value = convert(value, key);
    return value;
  }

  /** Whether the changes of the values that the user's code receives are watched. A query within a command has none to lose. */
  get isWatched(): boolean {
    return this.rules >= 2 && this.tables.isWritable && !getContext().reader;
  }

  /** Like {@link readValue}, for a value that the user's code receives. */
  handOut(key: RowKey, content: RowContent): unknown {
    const { machine } = this.tables;
    if (!this.isWatched) return this.readValue(content);
    const isCurrent = content.version >= machine.version;
    const mutables: object[] = [];
    const value = this.readValue(content, isCurrent ? mutables : undefined);
    if (!isReference(value)) return value;
    this.watch.note('get', this, key, isCurrent ? mutables : [...findReachable(value)].filter(isNeverFrozen));
    return value;
  }

  /** Created on first use: a row that is a number or a string needs none. */
  get watch(): RowWatch {
    return (this.tables.changes.watch ??= new RowWatch());
  }

  /** Names the entries of a new row, and computes the bytes that quotas count for the row and its entries. */
  toStoredRow({ indexKeys, key, value, valueWeight }: EncodedRow): StoredRow {
    const { directory, machine } = this.tables;
    const entries = toEntries(this.indexes.all, indexKeys);
    const keyBytes = OVERHEAD_BYTES + directory.owner.length + key.length;
    return {
      version: machine.version,
      value,
      weight: keyBytes + valueWeight + weighEntries(keyBytes, entries),
      entries,
    };
  }

  /** Inserts or replaces a row. Most tables grow at their end, where no old row needs to be read. */
  put(key: RowKey, row: StoredRow, unique?: readonly Index[]): void {
    const isAppended = key > (this.head?.lastKey ?? '');
    this.replace(key, isAppended ? undefined : this.find(key), row, unique);
  }

  /**
   * Changes a row together with its index entries and the head. Leaves the entries of staged indexes to the build,
   * because an endless loop in their code must not fail a command of the active release.
   *
   * @param current The result of {@link find} for this key.
   * @param row `undefined` deletes the row.
   * @param unique See `IndexRows.update`.
   */
  replace(
    key: RowKey,
    current: MachineRow | undefined,
    row: StoredRow | undefined,
    unique?: readonly Index[],
  ): void {
    if (!this.#staged) return this.#write(key, current, row, unique);
    this.tables.open().needsBuild = true;
    this.#write(key, current, row && this.#withStagedEntries(row, [PLACEHOLDER]), unique);
  }

  /** Adds stored rows to the staged indexes, and notes whether the table blocks the switch. */
  build(rows: readonly MachineRow[]): void {
    const staged = this.#staged!;
    for (const current of rows) {
      const key = this.getPosition(current, VALUES);
      const row = decodeStoredRow(current.value);
      this.#write(key, current, this.#withStagedEntries(row, this.#readStagedEntries(key, row, staged)));
    }
    const head = this.head!;
    const isBlocked = staged.indexes.some((index) => this.indexRows.isBlocked(index));
    if (isBlocked !== head.isBlocked) this.tables.setHead({ ...head, isBlocked });
  }

  #write(
    key: RowKey,
    current: MachineRow | undefined,
    after: StoredRow | undefined,
    unique?: readonly Index[],
  ): void {
    const { draft, name, tables } = this;
    const head = this.head ?? tables.addHead(name);
    const stored = current?.value;
    const before = stored && decodeStoredRow(stored);
    draft.replace(this.#toRowKey(head, key), stored, after && encodeStoredRow(after));
    if (before?.entries.length || after?.entries.length)
      this.indexRows.update(key, before?.entries ?? NO_ENTRIES, after?.entries ?? NO_ENTRIES, unique);
    const size = head.size + (after ? 1 : 0) - (before ? 1 : 0);
    const bytes = head.bytes + (after?.weight ?? 0) - (before?.weight ?? 0);
    const lastKey = key > head.lastKey ? key : head.lastKey;
    if (bytes !== head.bytes) tables.setHead({ ...head, size, bytes, lastKey });
    if (size === 0) tables.removeHead(name);
  }

  #withStagedEntries(row: StoredRow, staged: Entries): StoredRow {
    return { ...row, entries: [...selectEntries(row.entries, this.indexes), ...staged] };
  }

  /** An error blocks the switch. */
  #readStagedEntries(
    key: RowKey,
    row: StoredRow,
    { indexes, machine: { runnable }, name }: StagedTable,
  ): Entries {
    const { machine, store } = this.tables;
    const migrations = store.getMigrationsSince(Math.max(row.version, this.head!.version), runnable);
    try {
      let value = decodeState(row.value);
      for (const convert of listConversions(migrations, name)) value = convert(value, decodeKey(key, 0)[0]);
      return toEntries(
        indexes,
        encodeRow(getTable(runnable.instance, name), key, value, this.place).indexKeys,
      );
    } catch (thrown) {
      rethrowFault(thrown);
      const message = `${name}.get(${formatEncodedKey(key)}) blocks the next release: ${getErrorMessageWithoutCode(thrown)}`;
      this.draft.stagedFailure ??= { machine, message };
      return indexes.map(({ id }) => ({ index: id, key: FAILED, value: '' }));
    }
  }
}

function toEntries(indexes: readonly Index[], indexKeys: EncodedRow['indexKeys']): Entries {
  const entries: StoredEntry[] = [];
  for (const { id, name } of indexes)
    for (const key of indexKeys[name]!) entries.push({ index: id, key, value: '' });
  return entries;
}

export const formatEncodedKey = (key: RowKey): string => formatRowKey(decodeKey(key, 0)[0]);
