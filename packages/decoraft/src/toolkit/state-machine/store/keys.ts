/**
 * # The keys of all rows
 *
 * Each machine has sorted rows of its own: see `rows/`. The first byte of a key is its kind.
 *
 * | key                                    | value                                                    |
 * | -------------------------------------- | -------------------------------------------------------- |
 * | `RECORD`, entity                       | its fields and its header: see `entities/record.ts`      |
 * | `DUE_TIME`, time, entity               | empty; the next timer of the entity is due then          |
 * | `SESSION`, session, entity             | empty; the end of the session calls `sessionEnded()`     |
 * | `WAKE_FAILURE`, behaviour, entity      | empty; that code cannot wake the entity                  |
 * | `USAGE`, user                          | the sums that the quotas of the user limit               |
 * | owner = `OWNERS`, slot, entity         | the list of the instance's tables: see `directory.ts`    |
 * | table = owner, generation              | no row; live queries read this key to notice a `clear()` |
 * | table, `VALUES`, key                   | one row of the table: see `tables/row-content.ts`        |
 * | table, `UNBUILT`, key                  | empty; the row lacks its staged entries since a write    |
 * | `GARBAGE`, owner                       | empty; the owner has rows of cleared tables to delete    |
 * | `BLOCKED`, owner                       | empty; a table of the owner blocks the build of an index |
 * | scope, `ENTRY`, index, key, holder     | the value of the entry                                   |
 * | scope, `ENTRY_FAILURE`, index, holder  | empty if a staged index has thrown; or duplicate rows    |
 * | scope, `PREFIX_COUNT`, index, prefix   | the number of entries with the prefix                    |
 * | scope, `DUPLICATE`, index, key         | empty; this key of a unique index has several holders    |
 * | `COVERAGE`, index                      | the number of entities that the index has reached        |
 *
 * For the index of a table, the *scope* is that table, and a *holder* is the key of a row. For an index over entities,
 * the scope is empty, and a holder is the key of an entity.
 *
 * The slot in an *owner* is the hash of the entity's whole key. So a split can move the tables of many entities as one
 * range of rows, unless their class has partitions.
 *
 * This layout is a stored format: every later release must read it. See `semantics/versions.ts`.
 */
import { bytesToKey, hash128, keyToBytes, type RowKey, type RowRange } from '../../base/index.js';
import { getSlot, SLOT_COUNT, type SlotRange } from '../../protocol/index.js';
import { decodeText, encodeText, encodeUint32, toPrefixRange } from '../../rows/index.js';

export const RECORD = '\x01';
export const DUE_TIME = '\x02';
export const SESSION = '\x03';
export const WAKE_FAILURE = '\x04';
export const USAGE = '\x05';
const OWNERS = '\x10';
export const GARBAGE = '\x11';
export const VALUES = '\x12';
export const BLOCKED = '\x13';
export const UNBUILT = '\x14';
export const ENTRY = '\x20';
export const ENTRY_FAILURE = '\x21';
export const COVERAGE = '\x22';
export const PREFIX_COUNT = '\x23';
export const DUPLICATE = '\x24';

const NUMBERED_PREFIX_BYTES = 9;
/** The key of a row is limited, so a hash stands for the rest of a longer ID. */
export const MAX_USER_BYTES = 256;
/** In an owner, the key of the entity follows `OWNERS` and the four bytes of its slot. */
const ENTITY_KEY_START = 5;
const GENERATION_BYTES = 8;

const numberBytes = new Uint8Array(8);
const numberView = new DataView(numberBytes.buffer);

export const toRow = (prefix: RowKey, entity: string): RowKey => prefix + encodeText(entity);

export function toUserRow(user: string): RowKey {
  const row = USAGE + encodeText(user);
  return row.length <= MAX_USER_BYTES ? row : row.slice(0, MAX_USER_BYTES) + hash128(keyToBytes(row));
}

/** Big-endian floating-point numbers of at least 0 sort like their bytes. */
export function toNumberedPrefix(kind: RowKey, number: number): RowKey {
  numberView.setFloat64(0, number);
  return kind + bytesToKey(numberBytes);
}

export function readNumber(row: RowKey): number {
  numberBytes.set(keyToBytes(row.slice(1, NUMBERED_PREFIX_BYTES)));
  return numberView.getFloat64(0);
}

export const readNumberedEntity = (row: RowKey): string => decodeText(row.slice(NUMBERED_PREFIX_BYTES));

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

export const isOwner = (rowKey: RowKey): boolean => rowKey.startsWith(OWNERS) && rowKey === readOwner(rowKey);

/** The inverse of {@link toOwner}. */
export function readEntityKey(owner: RowKey): string | undefined {
  return decodeText(owner.slice(ENTITY_KEY_START, -1)) || undefined;
}

/** Returns the bytes with which the rows and index entries of one table begin. The generation takes 64 bits. */
export function toTablePrefix(owner: RowKey, generation: number): RowKey {
  return owner + encodeUint32(generation / 2 ** 32) + encodeUint32(generation);
}

/** Returns the place of the user's key within the key of a table's row. */
export function findKeyStart(rowKey: RowKey): number {
  return readOwner(rowKey).length + GENERATION_BYTES + VALUES.length;
}

/** Returns the range with the tables of all entities in some slots. */
export function toSlotRows({ from, to }: SlotRange): RowRange {
  return { from: toSlotStart(from), to: toSlotStart(to) };
}

function toSlotStart(slot: number): RowKey {
  return slot < SLOT_COUNT ? OWNERS + encodeUint32(slot) : toPrefixRange(OWNERS).to;
}
