/** The entries that the record of an entity, or the row of a table, stores for its indexes. */
import { type ByteReader, bytesToKey, type ByteWriter, type RowKey } from '../../base/index.js';

/** The place of an entity or row in one index. It is stored with that holder, and so moves with it in a split. */
export interface StoredEntry {
  /** The ID of the index. A holder with several keys has several entries with the same ID. */
  readonly index: string;
  /** Empty if the index leaves the entity out. */
  readonly key: RowKey;
  /** One character for each byte: a typed array would take 200 bytes more. Empty for a row of a table. */
  readonly value: string;
}

export type Entries = readonly StoredEntry[];

export const NO_ENTRIES: Entries = [];

/** Returns the bytes that entries take in their holder, and in their own rows, which also name the holder. */
export function weighEntries(holderBytes: number, entries: Entries): number {
  let bytes = 0;
  for (const { index, key, value } of entries)
    if (key !== '') bytes += holderBytes + 2 * (index.length + key.length + value.length);
  return bytes;
}

export function writeEntries(writer: ByteWriter, entries: Entries): void {
  writer.u32(entries.length);
  for (const { index, key, value } of entries)
    for (const part of [index, key, value]) writer.u16(part.length).latin1(part);
}

export function readEntries(reader: ByteReader): Entries {
  const entries: StoredEntry[] = [];
  for (let left = reader.u32(); left > 0; left--)
    entries.push({ index: readPart(reader), key: readPart(reader), value: readPart(reader) });
  return entries.length > 0 ? entries : NO_ENTRIES;
}

const readPart = (reader: ByteReader): string => bytesToKey(reader.raw(reader.u16()));
