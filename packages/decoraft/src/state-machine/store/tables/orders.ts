/** The two orders in which the rows of a table can be read: by their own keys, and by their keys in an index. */
import { DecoraftError, type OrderedKey, type RowKey, type RowRange } from '../../../base/index.js';
import { decodeKey, encodeKey, type MachineRow, mayBeShortened } from '../../../rows/index.js';
import { listIndexKeys } from '../../fields/table-fields.js';
import type { Index } from '../indexes/index-rows.js';
import { ENTRY, VALUES } from '../keys.js';
import type { RowOrder } from './ranges.js';
import { readContent, type RowContent } from './row-content.js';
import type { DecodedRow, TableRows } from './table-rows.js';

export class KeyOrder implements RowOrder<DecodedRow, OrderedKey> {
  readonly kind = 'table';
  readonly base = VALUES;
  readonly place: string;
  readonly rows: TableRows;

  constructor(rows: TableRows) {
    this.place = rows.place;
    this.rows = rows;
  }

  toPosition(key: OrderedKey): RowKey {
    return encodeKey(key, this.place);
  }

  scan(range: RowRange, expectedCount: number): Iterable<MachineRow> {
    return this.rows.scan(range, expectedCount);
  }

  getContent(row: MachineRow): RowContent {
    return readContent(row);
  }

  decode(content: RowContent): DecodedRow {
    return { key: content.readKey(), value: this.rows.readValue(content) };
  }
}

interface IndexedRow extends DecodedRow {
  readonly indexKey: OrderedKey;
}

type IndexPosition = Pick<IndexedRow, 'indexKey' | 'key'>;

export class IndexOrder implements RowOrder<IndexedRow, IndexPosition> {
  readonly kind = 'index';
  readonly base: RowKey;
  readonly place: string;
  readonly rows: TableRows;
  readonly #index: Index;
  readonly #assertBuilt: (index: Index) => void;

  /**
   * @param assertBuilt Called before each scan. Throws if the index lacks rows.
   * @throws DecoraftError `InvalidArgument` if the table has no index with this name.
   */
  constructor(rows: TableRows, name: string, assertBuilt: (index: Index) => void) {
    const index = rows.indexes.all.find((each) => each.name === name);
    if (!index)
      throw new DecoraftError(
        'InvalidArgument',
        `${rows.place}.index('${name}') does not exist; add it to the indexes of the table`,
      );
    this.base = ENTRY + index.id;
    this.place = index.place;
    this.rows = rows;
    this.#index = index;
    this.#assertBuilt = assertBuilt;
  }

  toPosition({ indexKey, key }: IndexPosition): RowKey {
    return encodeKey(indexKey, this.place, 'index') + encodeKey(key, this.place);
  }

  scan(range: RowRange, expectedCount: number): Iterable<MachineRow> {
    this.#assertBuilt(this.#index);
    return this.rows.scan(range, expectedCount);
  }

  count(prefix: OrderedKey): number {
    this.#assertBuilt(this.#index);
    return this.rows.indexRows.count(this.#index, prefix);
  }

  getContent(entry: MachineRow): RowContent {
    const position = this.rows.getPosition(entry, this.base);
    const [, keyStart] = decodeKey(position, 0);
    const row = this.rows.find(position.slice(keyStart));
    if (!row) throw new DecoraftError('Internal', `${this.place} has an entry without a row`);
    return readContent(row);
  }

  decode(content: RowContent, entry: MachineRow): IndexedRow {
    const position = this.rows.getPosition(entry, this.base);
    const [storedIndexKey] = decodeKey(position, 0);
    const key = content.readKey();
    const value = this.rows.readValue(content);
    if (!mayBeShortened(position)) return { indexKey: storedIndexKey, key, value };
    // An entry has only the start of a long string. The user needs all of it, for example to pass it as `after`.
    const { indexes, realm } = this.rows.field;
    const indexKeys = listIndexKeys(indexes[this.#index.name]!, { key, value }, realm, this.place);
    const indexKey = indexKeys.find((each) => position.startsWith(encodeKey(each, this.place, 'index')));
    return { indexKey: indexKey ?? storedIndexKey, key, value };
  }
}
