import {
  ByteReader,
  ByteWriter,
  compareBytes,
  type CreateScratchTable,
  hash128,
  NO_BYTES,
  type ScratchTable,
} from '../../../base/index.js';
import { compareKeys, type SessionId } from '../../../protocol/index.js';
import { type EntityHeader, getNextDueMs } from './record.js';
import { compareUsage, type Usage } from './usage.js';

/** The first byte of each row's key. The key of the entity, or the ID of the user, comes last. */
const [RECORD, DUE_TIME, SESSION, FAILED, USAGE] = [1, 2, 3, 4, 5];
const RECORDS = Uint8Array.of(RECORD);
const NUMBERED_PREFIX_BYTES = 9;
/** The key of a row is limited, so a hash stands for the rest of a longer ID. */
const MAX_USER_BYTES = 256;

const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** The parts of a header that have an index. */
export type Indexed = Pick<EntityHeader, 'failedBehaviour' | 'meter' | 'sessions' | 'timers'>;
export const NOT_INDEXED: Indexed = { failedBehaviour: 0, meter: undefined, sessions: [], timers: [] };

/** The records of entities and their indexes by due time, session, failure and user, all outside of the heap. */
export class EntityRows {
  readonly #create: CreateScratchTable;
  #table: ScratchTable | undefined;
  /** During a rewrite, the rows that were not set since it began. */
  #old: ScratchTable | undefined;
  /** No timer is due before this time. Too early after a timer was cancelled, until {@link listDue}. */
  nextDueMs = Infinity;
  timerCount = 0;

  /** @param create Called at the first write. */
  constructor(create: CreateScratchTable) {
    this.#create = create;
  }

  get(key: string): Uint8Array | undefined {
    return this.#get(toRow(RECORDS, key));
  }

  getUsage(user: string): Usage {
    const value = this.#get(toUserRow(user));
    const reader = value && new ByteReader(value);
    return { entities: reader?.u53() ?? 0, storedBytes: reader?.u53() ?? 0, timers: reader?.u53() ?? 0 };
  }

  set(key: string, record: Uint8Array): void {
    this.#set(toRow(RECORDS, key), record);
  }

  delete(key: string): void {
    this.#delete(toRow(RECORDS, key));
  }

  /** Returns the first keys that follow `after` and start with `prefix`. */
  listKeys(after: string, limit: number, prefix = ''): readonly string[] {
    // The first string after another one ends with an additional zero.
    const first = toRow(RECORDS, compareKeys(prefix, after) > 0 ? prefix : `${after}\0`);
    return this.#list(first, toRow(RECORDS, prefix), limit).map((row) => decoder.decode(row.subarray(1)));
  }

  /** Returns the entities with a due timer, the earliest first. */
  listDue(timeMs: number, limit: number): readonly string[] {
    const prefix = Uint8Array.of(DUE_TIME);
    const rows = this.#list(prefix, prefix, limit);
    this.nextDueMs = rows[0] ? readNumber(rows[0]) : Infinity;
    return rows.filter((row) => readNumber(row) <= timeMs).map(readKey);
  }

  /** Like {@link listDue}, for any time. Changes nothing, so it may run outside of the log. */
  listScheduled(limit: number): readonly string[] {
    const prefix = Uint8Array.of(DUE_TIME);
    return this.#list(prefix, prefix, limit).map(readKey);
  }

  listOfSession(session: SessionId, limit: number): readonly string[] {
    const prefix = toPrefix(SESSION, session);
    return this.#list(prefix, prefix, limit).map(readKey);
  }

  listFailed(behaviour: number, limit: number): readonly string[] {
    const prefix = toPrefix(FAILED, behaviour);
    return this.#list(prefix, prefix, limit).map(readKey);
  }

  updateIndexes(key: string, before: Indexed, after: Indexed): void {
    if (before.meter ?? after.meter)
      for (const [user, change] of compareUsage(before, after)) this.#addUsage(user, change);
    if (before.timers !== after.timers) {
      this.timerCount += after.timers.length - before.timers.length;
      const [fromMs, toMs] = [getNextDueMs(before), getNextDueMs(after)];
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

  /** Writes to a new table from now on, because the file of a table never shrinks. Changes no row. */
  beginRewrite(): void {
    if (!this.#old) [this.#old, this.#table] = [this.#table, undefined];
  }

  /** Sets the rows of an entity again. */
  rewrite(key: string, record: Uint8Array, indexed: Indexed): void {
    this.set(key, record);
    this.updateIndexes(key, indexed, NOT_INDEXED);
    this.updateIndexes(key, NOT_INDEXED, indexed);
  }

  /** Frees the previous table, if all its rows were set again or deleted. */
  endRewrite(): void {
    if (this.#old?.listKeys(RECORDS, 1).length !== 0) return;
    this.#old.close();
    this.#old = undefined;
  }

  close(): void {
    this.#table?.close();
    this.#old?.close();
  }

  #addUsage(user: string, change: Usage): void {
    const { entities, storedBytes, timers } = this.getUsage(user);
    const sums = [entities + change.entities, storedBytes + change.storedBytes, timers + change.timers];
    if (!sums.some(Boolean)) return this.#delete(toUserRow(user));
    this.#set(toUserRow(user), sums.reduce((writer, sum) => writer.u53(sum), new ByteWriter(24)).finish());
  }

  #get(row: Uint8Array): Uint8Array | undefined {
    return this.#table?.get(row) ?? this.#old?.get(row);
  }

  #set(row: Uint8Array, value: Uint8Array): void {
    (this.#table ??= this.#create()).set(row, value);
    this.#old?.delete(row);
  }

  #delete(row: Uint8Array): void {
    this.#table?.delete(row);
    this.#old?.delete(row);
  }

  #move(index: number, key: string, from: readonly number[], to: readonly number[]): void {
    const added = new Set(to);
    for (const number of from) if (!added.delete(number)) this.#delete(toRow(toPrefix(index, number), key));
    for (const number of added) this.#set(toRow(toPrefix(index, number), key), NO_BYTES);
  }

  #list(first: Uint8Array, prefix: Uint8Array, limit: number): readonly Uint8Array[] {
    let rows = this.#table?.listKeys(first, limit) ?? [];
    if (this.#old)
      rows = [...rows, ...this.#old.listKeys(first, limit)].toSorted(compareBytes).slice(0, limit);
    return rows.filter((row) => prefix.every((byte, at) => row[at] === byte));
  }
}

function toRow(prefix: Uint8Array, key: string): Uint8Array {
  return new ByteWriter(prefix.length + key.length).raw(prefix).rawText(key).finish();
}

function toUserRow(user: string): Uint8Array {
  const row = toRow(Uint8Array.of(USAGE), user);
  return row.length <= MAX_USER_BYTES ? row : toRow(row.subarray(0, MAX_USER_BYTES), hash128(row));
}

/** Big-endian floating-point numbers of at least 0 sort like their bytes. */
function toPrefix(index: number, number: number): Uint8Array {
  const prefix = new Uint8Array(NUMBERED_PREFIX_BYTES).fill(index, 0, 1);
  new DataView(prefix.buffer).setFloat64(1, number);
  return prefix;
}

function readNumber({ buffer, byteOffset }: Uint8Array): number {
  return new DataView(buffer, byteOffset).getFloat64(1);
}

function readKey(row: Uint8Array): string {
  return decoder.decode(row.subarray(NUMBERED_PREFIX_BYTES));
}
