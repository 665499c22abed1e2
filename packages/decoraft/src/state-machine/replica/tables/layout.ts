/**
 * The rows of tables. The rows of one instance share a prefix, the owner. It starts with the slot of the instance's
 * key, so a split moves one range.
 *
 * | key                                               | value                  |
 * | ------------------------------------------------- | ---------------------- |
 * | owner                                             | a {@link Directory}    |
 * | owner, generation, `VALUES`, key                  | a {@link StoredRow}    |
 * | owner, generation, `ENTRIES`, index, its key, key | empty                  |
 * | `GARBAGE`, owner                                  | empty                  |
 *
 * A change needs a new `SEMANTICS_VERSION`.
 */
import {
  ByteReader,
  bytesToKey,
  ByteWriter,
  DecoraftError,
  keyToBytes,
  type RowKey,
  type RowRange,
} from '../../../base/index.js';
import { getSlot, readMany, SLOT_COUNT, type SlotRange } from '../../../protocol/index.js';
import { decodeText, encodeText, encodeUint32 } from '../../../rows/index.js';
import type { EncodedRow } from '../../state/table-fields.js';

const FORMAT = 1;
export const [OWNERS, GARBAGE] = ['\x10', '\x11'];
export const [VALUES, ENTRIES] = ['\x01', '\x02'];
const KEY_START = 5;

/** The tables of one instance that have rows. */
export interface Directory {
  /** The version of the machine that has these names. */
  version: number;
  nextGeneration: number;
  /** Whether rows of generations without a head are still stored. */
  hasGarbage: boolean;
  heads: Map<string, Head>;
}

export interface Head {
  /** Stands for the table in the keys of its rows. So neither a rename nor `clear()` touches a row. */
  readonly generation: number;
  size: number;
  /** The sum of {@link StoredRow.weight}. */
  bytes: number;
  /** No row needs the migrations before this version. */
  version: number;
  /** The indexes in which new rows get entries, each as its name and the hash of its code. */
  declared: readonly string[];
  /** The part of them that covers all rows. */
  built: readonly string[];
  /** Set while the rows are written again, to migrate or index them: the last key, or empty at the start. */
  rewritten: RowKey | undefined;
  /** `hashBehaviour` of the code that has failed to write a row again; 0 if none. Only other code tries again. */
  failedBehaviour: number;
}

/** It lists its entries, so removing them runs no code of the user. */
export interface StoredRow extends Omit<EncodedRow, 'key'> {
  readonly version: number;
  /** Its size when a command set it. No user pays for a later migration or index. */
  readonly weight: number;
}

/** The key of an entity is not empty, and has no control characters. */
export const toOwner = (key = ''): RowKey => `${OWNERS}${encodeUint32(getSlot(key))}${encodeText(key)}\0`;

export const readOwner = (row: RowKey): RowKey => row.slice(0, row.indexOf('\0', KEY_START) + 1);

export const readEntityKey = (owner: RowKey): string | undefined =>
  decodeText(owner.slice(KEY_START, -1)) || undefined;

export const toTablePrefix = (owner: RowKey, { generation }: Head): RowKey =>
  owner + encodeUint32(generation / 2 ** 32) + encodeUint32(generation);

const toBound = (slot: number): RowKey => (slot < SLOT_COUNT ? OWNERS + encodeUint32(slot) : GARBAGE);

/** Returns the rows of the entities in some slots. */
export function toSlotRows({ from, to }: SlotRange): RowRange {
  return { from: toBound(from), to: toBound(to) };
}

/** Returns `undefined` if the directory needs no row. */
export function encodeDirectory({
  hasGarbage,
  heads,
  nextGeneration,
  version,
}: Directory): Uint8Array | undefined {
  if (heads.size === 0 && !hasGarbage) return undefined;
  const writer = new ByteWriter(128)
    .u8(FORMAT)
    .u32(version)
    .u53(nextGeneration)
    .u8(Number(hasGarbage))
    .u32(heads.size);
  for (const [name, head] of heads) {
    writer
      .text(name)
      .u53(head.generation)
      .u53(head.size)
      .u53(head.bytes)
      .u32(head.version)
      .u32(head.failedBehaviour);
    for (const texts of [head.declared, head.built, head.rewritten === undefined ? [] : [head.rewritten]]) {
      writer.u32(texts.length);
      for (const text of texts) writer.text(text);
    }
  }
  return writer.finish();
}

export function decodeDirectory(bytes: Uint8Array): Directory {
  const reader = new ByteReader(bytes);
  const format = reader.u8();
  if (format !== FORMAT) throw new DecoraftError('Corrupted', `a table has the unknown format ${format}`);
  const readTexts = () => readMany(reader, () => reader.text());
  const readHead = (): Head => ({
    generation: reader.u53(),
    size: reader.u53(),
    bytes: reader.u53(),
    version: reader.u32(),
    failedBehaviour: reader.u32(),
    declared: readTexts(),
    built: readTexts(),
    rewritten: readTexts()[0],
  });
  return {
    version: reader.u32(),
    nextGeneration: reader.u53(),
    hasGarbage: reader.u8() === 1,
    heads: new Map(readMany(reader, () => [reader.text(), readHead()] as const)),
  };
}

export function encodeStoredRow({ entries, value, version, weight }: StoredRow): Uint8Array {
  const writer = new ByteWriter(weight).u32(version).u32(weight).u32(entries.length);
  for (const entry of entries) writer.bytes(keyToBytes(entry));
  return writer.raw(value).finish();
}

export function decodeStoredRow(bytes: Uint8Array): StoredRow {
  const reader = new ByteReader(bytes);
  return {
    version: reader.u32(),
    weight: reader.u32(),
    entries: readMany(reader, () => bytesToKey(reader.bytes())),
    value: reader.rest(),
  };
}
