/**
 * Encodes a table's row, and reads it from its bytes or from the cache.
 *
 * No result may show what is cached, so `get(1) === get(1)` must be false, as it is for a row on the disk. But a call cannot
 * compare its rows with those of other calls. So a query outside of the log receives the cached value itself, the first
 * time that it reads a row. All other reads return copies.
 */
import { ByteReader, ByteWriter, copyKey, type OrderedKey } from '../../../base/index.js';
import { decodeKey, type MachineRow, type RowDecoder } from '../../../rows/index.js';
import { decodeState } from '../../fields/decoder.js';
import { weighState } from '../../fields/memory.js';
import { copyTree, getTreeKind, type TreeKind } from '../../fields/frozen-trees.js';
import { type Entries, readEntries, writeEntries } from '../stored-entries.js';
import { findKeyStart } from '../keys.js';

/** One row of a table. It lists its index entries, so deleting the row needs none of the user's index functions. */
export interface StoredRow {
  readonly value: Uint8Array;
  readonly entries: Entries;
  /** The version of the machine that has written the value. Later migrations apply when the row is read. */
  readonly version: number;
  /**
   * The bytes that quotas count for the row. They are measured when a command sets it, and a rewrite keeps them: a
   * user should not pay for a migration or an index that a release adds.
   */
  readonly weight: number;
}

export function encodeStoredRow({ entries, value, version, weight }: StoredRow): Uint8Array {
  const writer = new ByteWriter(weight).u32(version).bytes(value).u32(weight);
  writeEntries(writer, entries);
  return writer.finish();
}

export function decodeStoredRow(bytes: Uint8Array): StoredRow {
  const reader = new ByteReader(bytes);
  return { version: reader.u32(), value: reader.bytes(), weight: reader.u32(), entries: readEntries(reader) };
}

/** Numbers the calls that may share values, in the order in which they begin. */
export type Reader = number;

/** Stands for code within a log entry. */
export const COPYING_READER: Reader = 0;

let newestReader = COPYING_READER;

export const createReader = (): Reader => ++newestReader;

export interface RowContent {
  /** See `StoredRow.version`. */
  readonly version: number;
  /** The size of the encoded value. */
  readonly valueBytes: number;
  readKey(): OrderedKey;
  /** @param mutables Receives the objects of the value that cannot be frozen. */
  readValue(reader: Reader, mutables?: object[]): unknown;
}

class EncodedContent implements RowContent {
  readonly version: number;
  readonly #row: MachineRow;
  readonly #value: Uint8Array;

  constructor(row: MachineRow) {
    const reader = new ByteReader(row.value);
    this.version = reader.u32();
    this.#value = reader.bytes();
    this.#row = row;
  }

  get valueBytes(): number {
    return this.#value.length;
  }

  readKey(): OrderedKey {
    const { key } = this.#row;
    return decodeKey(key, findKeyStart(key))[0];
  }

  readValue(_reader?: Reader, mutables?: object[]): unknown {
    return decodeState(this.#value, mutables);
  }
}

class DecodedContent implements RowContent {
  readonly version: number;
  readonly valueBytes: number;
  readonly key: OrderedKey;
  readonly kind: TreeKind;
  readonly value: unknown;
  /** No call that has begun after this one has received {@link value}. */
  #lastReader = COPYING_READER;

  constructor(encoded: EncodedContent) {
    const value = encoded.readValue();
    this.version = encoded.version;
    this.valueBytes = encoded.valueBytes;
    this.key = encoded.readKey();
    this.kind = getTreeKind(value);
    this.value = this.kind === 'other' ? undefined : value;
  }

  readKey(): OrderedKey {
    return copyKey(this.key);
  }

  readValue(reader: Reader, mutables?: object[]): unknown {
    if (reader <= this.#lastReader || this.kind !== 'constant') return copyTree(this.value, mutables);
    this.#lastReader = newestReader;
    return this.value;
  }
}

const DECODER: RowDecoder<DecodedContent> = {
  decode: (row) => new DecodedContent(new EncodedContent(row)),
  weigh: ({ key, value }) => weighState([key, value]),
};

export function readContent(row: MachineRow): RowContent {
  const decoded = row.findDecoded?.(DECODER);
  return decoded && decoded.kind !== 'other' ? decoded : new EncodedContent(row);
}
