/** The seam between entities and their indexes, which `features/indexes/` implements. */
import type { ByteReader, ByteWriter, RowKey } from '../../../base/index.js';
import { readMany } from '../../../protocol/index.js';
import type { RegisteredMachine } from '../machines/registration.js';

/** The place of an entity in one index. Part of its record, so it moves with it in a split. */
export interface StoredEntry {
  /** The ID of the index. */
  readonly index: string;
  /** Empty if the index leaves the entity out. */
  readonly key: RowKey;
  readonly value: Uint8Array;
}

export type Entries = readonly StoredEntry[];

export const NO_ENTRIES: Entries = [];

/** The active indexes of one machine. */
export interface Indexer {
  /** Equal for equal indexes; empty without any. */
  readonly id: string;
  /** Whether an index cannot respond before a sweep has visited further entities. */
  readonly isBuilding: boolean;
  /** Whether any entity has entries that are not {@link isCurrent}. */
  readonly needsSweep: boolean;
  isCurrent(entries: Entries): boolean;
  /** Runs the index methods, which cannot change `entity`. @throws DecoraftError `CommandRejected` */
  read(entity: RegisteredMachine): Entries;
  /** Like {@link read}, for a sweep: errors become part of the result. Without `entity`, it cannot wake. */
  rebuild(before: Entries, entity: RegisteredMachine | undefined): Entries;
  /** Must be called when the entries in a record change. */
  update(key: string, before: Entries, after: Entries): void;
}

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
