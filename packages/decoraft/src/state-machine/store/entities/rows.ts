import {
  ByteReader,
  bytesToKey,
  ByteWriter,
  hash128,
  keyToBytes,
  NO_BYTES,
  type RowKey,
} from '../../../base/index.js';
import { compareKeys, type SessionId } from '../../../protocol/index.js';
import {
  decodeText,
  type DeferredRow,
  encodeText,
  type MachineRows,
  type RowSource,
  toPrefixRange,
} from '../../../rows/index.js';
import type { MachineIndexes } from '../indexes/machine-indexes.js';
import { NO_ENTRIES } from '../../replica/common/stored-entries.js';
import { type EntityHeader, getNextDueMs } from './record.js';
import { compareUsage } from './meter.js';
import type { Usage } from '../../replica/common/shortage.js';

// The first byte of each row's key. The key of the entity, or the ID of the user, comes last.
const RECORD = '\x01';
const DUE_TIME = '\x02';
const SESSION = '\x03';
const FAILED = '\x04';
const USAGE = '\x05';

const NUMBERED_PREFIX_BYTES = 9;
/** The key of a row is limited, so a hash stands for the rest of a longer ID. */
const MAX_USER_BYTES = 256;
const USAGE_BYTES = 24;

const numberBytes = new Uint8Array(8);
const numberView = new DataView(numberBytes.buffer);

/** The parts of a header that have an index. */
export type Indexed = Pick<EntityHeader, 'entries' | 'failedBehaviour' | 'meter' | 'sessions' | 'timers'>;
export const NOT_INDEXED: Indexed = {
  entries: NO_ENTRIES,
  failedBehaviour: 0,
  meter: undefined,
  sessions: [],
  timers: [],
};

export function toIndexed({ entries, failedBehaviour, meter, sessions, timers }: EntityHeader): Indexed {
  return { entries, failedBehaviour, meter, sessions, timers };
}

/** The records of entities and their indexes by due time, session, failure and user, all outside of the heap. */
export class EntityRows {
  readonly #rows: MachineRows;
  readonly #indexer: MachineIndexes;
  /** No timer is due before this time. Too early after a timer was cancelled, until {@link listDue}. */
  nextDueMs = Infinity;
  timerCount = 0;
  /** The `storedBytes` of all users together. */
  userBytes = 0;

  constructor(rows: MachineRows, indexer: MachineIndexes) {
    this.#rows = rows;
    this.#indexer = indexer;
  }

  get(key: string): Uint8Array | undefined {
    return this.#rows.get(toRow(RECORD, key));
  }

  getUsage(user: string): Usage {
    const value = this.#rows.find(toUserRow(user))?.value;
    const reader = value && new ByteReader(value);
    return { entities: reader?.u53() ?? 0, storedBytes: reader?.u53() ?? 0, timers: reader?.u53() ?? 0 };
  }

  listUsers(limit: number): readonly string[] {
    return this.#rows
      .list(toPrefixRange(USAGE), limit)
      .map(([row, value]) =>
        row.length > MAX_USER_BYTES
          ? new ByteReader(value.subarray(USAGE_BYTES)).text()
          : decodeText(row.slice(1)),
      );
  }

  set(key: string, record: Uint8Array): void {
    this.#rows.set(toRow(RECORD, key), record);
  }

  defer(key: string, source: RowSource): DeferredRow {
    return this.#rows.defer(toRow(RECORD, key), source);
  }

  delete(key: string): void {
    this.#rows.delete(toRow(RECORD, key));
  }

  /** Returns the first keys that follow `after` and start with `prefix`. */
  listKeys(after: string, limit: number, prefix = ''): readonly string[] {
    // The first string after another one ends with an additional zero.
    const first = toRow(RECORD, compareKeys(prefix, after) > 0 ? prefix : `${after}\0`);
    return this.#list(toRow(RECORD, prefix), limit, first).map((row) => decodeText(row.slice(1)));
  }

  /** Returns the entities with a due timer, the earliest first. */
  listDue(timeMs: number, limit: number): readonly string[] {
    const rows = this.#list(DUE_TIME, limit);
    this.nextDueMs = rows[0] ? readNumber(rows[0]) : Infinity;
    return rows.filter((row) => readNumber(row) <= timeMs).map(readKey);
  }

  /** Like {@link listDue}, for any time. Changes nothing, so it may run outside of the log. */
  listScheduled(limit: number): readonly string[] {
    return this.#list(DUE_TIME, limit).map(readKey);
  }

  /** Like {@link listScheduled}, one page after another. Entries may be applied between two keys. */
  *scanScheduled(pageSize: number): Generator<string, void> {
    let rows = this.#list(DUE_TIME, pageSize);
    while (rows.length > 0) {
      yield* rows.map(readKey);
      rows = this.#list(DUE_TIME, pageSize, `${rows.at(-1)}\0`);
    }
  }

  listOfSession(session: SessionId, limit: number): readonly string[] {
    const prefix = toPrefix(SESSION, session);
    return this.#list(prefix, limit).map(readKey);
  }

  listFailed(behaviour: number, limit: number): readonly string[] {
    const prefix = toPrefix(FAILED, behaviour);
    return this.#list(prefix, limit).map(readKey);
  }

  updateIndexes(key: string, before: Indexed, after: Indexed): void {
    if (before.entries !== after.entries) this.#indexer.update(key, before.entries, after.entries);
    // An imported entity has the timers of users, but no meter.
    if (before.meter || after.meter || before.timers !== after.timers)
      for (const [user, change] of compareUsage(before, after)) this.#addUsage(user, change);
    if (before.timers !== after.timers) {
      this.timerCount += after.timers.length - before.timers.length;
      const fromMs = getNextDueMs(before);
      const toMs = getNextDueMs(after);
      this.#move(DUE_TIME, key, [fromMs].filter(Number.isFinite), [toMs].filter(Number.isFinite));
      this.nextDueMs = Math.min(this.nextDueMs, toMs);
    }
    if (before.sessions !== after.sessions) this.#move(SESSION, key, before.sessions, after.sessions);
    if (before.failedBehaviour !== after.failedBehaviour)
      this.#move(
        FAILED,
        key,
        [before.failedBehaviour].filter(Boolean),
        [after.failedBehaviour].filter(Boolean),
      );
  }

  #addUsage(user: string, change: Usage): void {
    this.userBytes += change.storedBytes;
    const { entities, storedBytes, timers } = this.getUsage(user);
    const sums = [entities + change.entities, storedBytes + change.storedBytes, timers + change.timers];
    const row = toUserRow(user);
    if (!sums.some(Boolean)) return this.#rows.delete(row);
    const writer = new ByteWriter(USAGE_BYTES);
    for (const sum of sums) writer.u53(sum);
    // The key of this row has only a part of the ID.
    if (row.length > MAX_USER_BYTES) writer.text(user);
    this.#rows.set(row, writer.finish());
  }

  #move(index: RowKey, key: string, from: readonly number[], to: readonly number[]): void {
    const added = new Set(to);
    for (const number of from)
      if (!added.delete(number)) this.#rows.delete(toRow(toPrefix(index, number), key));
    for (const number of added) this.#rows.set(toRow(toPrefix(index, number), key), NO_BYTES);
  }

  #list(prefix: RowKey, limit: number, from = prefix): readonly RowKey[] {
    return this.#rows.list({ ...toPrefixRange(prefix), from, isKeysOnly: true }, limit).map(([row]) => row);
  }
}

const toRow = (prefix: RowKey, key: string): RowKey => prefix + encodeText(key);

function toUserRow(user: string): RowKey {
  const row = toRow(USAGE, user);
  return row.length <= MAX_USER_BYTES ? row : row.slice(0, MAX_USER_BYTES) + hash128(keyToBytes(row));
}

/** Big-endian floating-point numbers of at least 0 sort like their bytes. */
function toPrefix(index: RowKey, number: number): RowKey {
  numberView.setFloat64(0, number);
  return index + bytesToKey(numberBytes);
}

function readNumber(row: RowKey): number {
  numberBytes.set(keyToBytes(row.slice(1, NUMBERED_PREFIX_BYTES)));
  return numberView.getFloat64(0);
}

const readKey = (row: RowKey): string => decodeText(row.slice(NUMBERED_PREFIX_BYTES));
