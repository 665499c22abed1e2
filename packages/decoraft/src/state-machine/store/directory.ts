/**
 * How tables are stored in the sorted rows of a group.
 *
 * All rows of one instance (a single machine, or one entity) begin with the same bytes, which are called its
 * *owner*. The owner starts with the hash of the entity's whole key. Without partitions, that is its slot, so a split can
 * move the tables of many entities as one range of rows.
 *
 * | key                                                        | value               |
 * | ---------------------------------------------------------- | ------------------- |
 * | owner                                                      | a {@link Directory} |
 * | owner, generation, `VALUES`, key                           | a {@link StoredRow} |
 * | owner, generation, `ENTRIES`, index name, index key, key   | empty               |
 * | owner, generation, `COUNTS`, index name, prefix            | a number of entries |
 * | `GARBAGE`, owner                                           | empty               |
 *
 * The third kind of row is called an *entry* of an index. The last marks an owner that has rows to delete, so that
 * the background work finds those without reading every directory.
 *
 * This layout is a stored format: every later release must read it. See `semantics/versions.ts`.
 */
import {
  ByteReader,
  bytesToKey,
  ByteWriter,
  DecoraftError,
  type RowKey,
  type RowRange,
} from '../../base/index.js';
import { getSlot, readMany, SLOT_COUNT, type SlotRange } from '../../protocol/index.js';
import { decodeText, encodeText, encodeUint32 } from '../../rows/index.js';
import type { EncodedRow } from '../fields/table-fields.js';

const DIRECTORY_FORMAT = 1;

/** The first byte of all rows of tables. It begins their owner: the bytes that identify a machine or an entity. */
export const OWNERS = '\x10';
/**
 * The first byte of the rows that list the machines and entities with cleared tables, whose rows are still to be
 * deleted. It is the next byte after `OWNERS`, so it also serves as the end of a scan over all tables.
 */
export const GARBAGE = '\x11';
/** Within a table, the first byte of its rows. */
export const VALUES = '\x01';
/** Within a table, the first byte of its index entries. It directly follows `VALUES`. */
export const ENTRIES = '\x02';
/** Within a table, the first byte of the counts of its indexes. */
export const COUNTS = '\x03';

/** In an owner, the key of the entity follows `OWNERS` and the four bytes of its slot. */
const ENTITY_KEY_START = 5;
export const GENERATION_BYTES = 8;

/** Lists the tables of one instance. An empty table has no head, and so needs no space. */
export interface Directory {
  /** The version of the machine whose field names `heads` uses. A later version may rename or drop tables. */
  version: number;
  /** The {@link TableHead.generation} of the next table that receives its first row. */
  nextGeneration: number;
  /** Whether rows of a removed head are still stored. The owner has a garbage mark then. */
  hasGarbage: boolean;
  /** By the name of the field. */
  heads: Map<string, TableHead>;
}

/** Describes one table that has rows. */
export interface TableHead {
  /**
   * Identifies the table in the keys of its rows, in place of its name. So a rename changes no row. `clear()` changes
   * none either: it removes the head, and later rows get a new generation.
   */
  readonly generation: number;
  /** The number of rows. */
  size: number;
  /** The sum of {@link StoredRow.weight} of all rows. */
  bytes: number;
  /** All rows fit at least this version of the machine, even those whose own `version` is lower. */
  version: number;
  /** The indexes that the class declares, as `Draft.identifyIndex` names them. Each written row is added to these. */
  declaredIndexes: readonly string[];
  /** The declared indexes that also contain all older rows. Only these may be read. */
  builtIndexes: readonly string[];
  /**
   * The progress of a rewrite (see `rewrite.ts`): it continues after this key. Empty before the first row, and
   * `undefined` if no rewrite is pending.
   */
  rewriteAfter: RowKey | undefined;
  /**
   * If the rewrite of a row has failed, the `hashBehaviour` of the code that threw; otherwise 0. The same code would
   * fail again, so the rewrite is only repeated after a release with another hash.
   */
  failedBehaviour: number;
}

/** One row of a table. It lists its index entries, so deleting the row needs none of the user's index functions. */
export interface StoredRow extends Omit<EncodedRow, 'key'> {
  /** The version of the machine that has written the value. Later migrations apply when the row is read. */
  readonly version: number;
  /**
   * The bytes that quotas count for the row. They are measured when a command sets it, and a rewrite keeps them: a
   * user should not pay for a migration or an index that a release adds.
   */
  readonly weight: number;
}

/**
 * Returns the bytes with which all rows of an instance begin. The key of an entity is never empty and has no control
 * characters, so the final zero byte is unambiguous.
 *
 * @param entityKey `undefined` for a single machine.
 */
export function toOwner(entityKey = ''): RowKey {
  return `${OWNERS}${encodeUint32(getSlot(entityKey))}${encodeText(entityKey)}\0`;
}

/** Returns the owner with which the key of a row begins. */
export function readOwner(rowKey: RowKey): RowKey {
  return rowKey.slice(0, rowKey.indexOf('\0', ENTITY_KEY_START) + 1);
}

/** The inverse of {@link toOwner}. */
export function readEntityKey(owner: RowKey): string | undefined {
  return decodeText(owner.slice(ENTITY_KEY_START, -1)) || undefined;
}

/** Returns the bytes with which the rows and index entries of one table begin. The generation takes 64 bits. */
export function toTablePrefix(owner: RowKey, { generation }: TableHead): RowKey {
  return owner + encodeUint32(generation / 2 ** 32) + encodeUint32(generation);
}

/** Returns the place of the user's key within the key of a {@link StoredRow}. */
export function findKeyStart(rowKey: RowKey): number {
  return readOwner(rowKey).length + GENERATION_BYTES + VALUES.length;
}

/** Returns the range with the tables of all entities in some slots. */
export function toSlotRows({ from, to }: SlotRange): RowRange {
  return { from: toSlotStart(from), to: toSlotStart(to) };
}

function toSlotStart(slot: number): RowKey {
  return slot < SLOT_COUNT ? OWNERS + encodeUint32(slot) : GARBAGE;
}

/** Returns `undefined` for a directory without tables or garbage. Its row is deleted then. */
export function encodeDirectory(directory: Directory): Uint8Array | undefined {
  const { hasGarbage, heads, nextGeneration, version } = directory;
  if (heads.size === 0 && !hasGarbage) return undefined;
  const writer = new ByteWriter(128)
    .u8(DIRECTORY_FORMAT)
    .u32(version)
    .u53(nextGeneration)
    .u8(Number(hasGarbage))
    .u32(heads.size);
  for (const [name, head] of heads) writeHead(writer.text(name), head);
  return writer.finish();
}

/** @throws DecoraftError `Corrupted` for an unknown format. */
export function decodeDirectory(bytes: Uint8Array): Directory {
  const reader = new ByteReader(bytes);
  const format = reader.u8();
  if (format !== DIRECTORY_FORMAT)
    throw new DecoraftError('Corrupted', `a table has the unknown format ${format}`);
  return {
    version: reader.u32(),
    nextGeneration: reader.u53(),
    hasGarbage: reader.u8() === 1,
    heads: new Map(readMany(reader, () => [reader.text(), readHead(reader)] as const)),
  };
}

function writeHead(writer: ByteWriter, head: TableHead): void {
  writer.u53(head.generation).u53(head.size).u53(head.bytes).u32(head.version).u32(head.failedBehaviour);
  writeTexts(writer, head.declaredIndexes);
  writeTexts(writer, head.builtIndexes);
  writeTexts(writer, head.rewriteAfter === undefined ? [] : [head.rewriteAfter]);
}

function readHead(reader: ByteReader): TableHead {
  return {
    generation: reader.u53(),
    size: reader.u53(),
    bytes: reader.u53(),
    version: reader.u32(),
    failedBehaviour: reader.u32(),
    declaredIndexes: readTexts(reader),
    builtIndexes: readTexts(reader),
    rewriteAfter: readTexts(reader)[0],
  };
}

function writeTexts(writer: ByteWriter, texts: readonly string[]): void {
  writer.u32(texts.length);
  for (const text of texts) writer.text(text);
}

function readTexts(reader: ByteReader): readonly string[] {
  return readMany(reader, () => reader.text());
}

export function encodeStoredRow({ entries, value, version, weight }: StoredRow): Uint8Array {
  const writer = new ByteWriter(weight).u32(version).u32(weight).u32(entries.length);
  for (const entry of entries) writer.u32(entry.length).latin1(entry);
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
