/** The entries that the record of an entity stores for its indexes. */
import type { ByteReader, ByteWriter, RowKey } from '../../../base/index.js';
import { readMany } from '../../../protocol/index.js';

/** The place of an entity in one index. Part of its record, so it moves with it in a split. */
export interface StoredEntry {
  /** The ID of the index. An entity with several keys has several entries with the same ID. */
  readonly index: string;
  /** Empty if the index leaves the entity out. */
  readonly key: RowKey;
  readonly value: Uint8Array;
}

export type Entries = readonly StoredEntry[];

/** The entries of an entity that a transaction has changed. */
export interface PendingEntries {
  readonly entity: string;
  /** The entries that the rows of the indexes still show. */
  readonly stored: Entries;
  readonly after: Entries;
}

export const NO_ENTRIES: Entries = [];

/** Returns the bytes that entries take in the record and in their rows. */
export function weighEntries(entity: string, entries: Entries): number {
  let bytes = 0;
  for (const { index, key, value } of entries)
    if (key !== '') bytes += entity.length + 2 * (index.length + key.length + value.length);
  return bytes;
}

export function writeEntries(writer: ByteWriter, entries: Entries): void {
  writer.u32(entries.length);
  for (const { index, key, value } of entries) writer.text(index).text(key).bytes(value);
}

export function readEntries(reader: ByteReader): Entries {
  // A copy, because a view would keep the whole record.
  return readMany(reader, () => ({
    index: reader.text(),
    key: reader.text(),
    value: new Uint8Array(reader.bytes()),
  }));
}
