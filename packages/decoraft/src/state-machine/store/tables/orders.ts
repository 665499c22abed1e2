/** The two orders in which the rows of a table can be read: by their own keys, and by their keys in an index. */
import { DecoraftError, type OrderedKey, type RowKey, type RowRange } from '../../../base/index.js';
import { decodeKey, encodeKey, type KeySpace, type MachineRow, mayBeShortened } from '../../../rows/index.js';
import type { AnyIndex } from '../../api/table.js';
import { encodeCountedPrefix } from '../../fields/index-keys.js';
import { getConstraints, listIndexKeys } from '../../fields/table-fields.js';
import { ENTRIES, VALUES } from '../directory.js';
import { readContent, type RowContent } from './row-content.js';
import type { DecodedRow, TableRows } from './table-rows.js';

/**
 * The rows of a table in one order. Each order of a table has another `base`.
 *
 * @typeParam Item A row as the user's code receives it.
 * @typeParam After The type of the option `after` of `range`.
 */
export interface RowOrder<Item, After> extends KeySpace {
  readonly rows: TableRows;
  /** Returns the place of a row in this order: its encoded key, which in an index follows the encoded index key. */
  toPosition(after: After): RowKey;
  /** Returns the first `limit` rows of a range; for an index, its entries. */
  scan(range: RowRange, limit: number): Iterable<MachineRow>;
  getContent(found: MachineRow): RowContent;
  /** May run a migration. This is a separate call, so that a reader can check its limits first. */
  decode(content: RowContent, found: MachineRow): Item;
}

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

  scan(range: RowRange, limit: number): Iterable<MachineRow> {
    return this.rows.scan(range, limit);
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
  readonly #name: string;
  readonly #index: AnyIndex;
  readonly #assertBuilt: (place: string) => void;

  /**
   * @param assertBuilt Called before each scan. Throws if the index lacks rows.
   * @throws DecoraftError `InvalidArgument` if the table has no index with this name.
   */
  constructor(rows: TableRows, name: string, assertBuilt: (place: string) => void) {
    const place = `${rows.place}.index('${name}')`;
    const { indexes } = rows.field;
    const index = Object.hasOwn(indexes, name) ? indexes[name] : undefined;
    if (!index)
      throw new DecoraftError(
        'InvalidArgument',
        `${place} does not exist; add it to the indexes of the table`,
      );
    this.base = ENTRIES + encodeKey(name, place);
    this.place = place;
    this.rows = rows;
    this.#name = name;
    this.#index = index;
    this.#assertBuilt = assertBuilt;
  }

  toPosition({ indexKey, key }: IndexPosition): RowKey {
    return encodeKey(indexKey, this.place, 'index') + encodeKey(key, this.place);
  }

  scan(range: RowRange, limit: number): Iterable<MachineRow> {
    this.#assertBuilt(this.place);
    return this.rows.scan(range, limit);
  }

  count(prefix: OrderedKey): number {
    const start = encodeCountedPrefix(prefix, getConstraints(this.#index).countPrefix, this.place);
    this.#assertBuilt(this.place);
    return this.rows.count(this.#name, start);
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
    const indexKeys = listIndexKeys(this.#index, { key, value }, this.rows.field.realm, this.place);
    const indexKey = indexKeys.find((each) => position.startsWith(encodeKey(each, this.place, 'index')));
    return { indexKey: indexKey ?? storedIndexKey, key, value };
  }
}
