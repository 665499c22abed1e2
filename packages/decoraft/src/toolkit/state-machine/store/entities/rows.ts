import { ByteReader, ByteWriter, NO_BYTES, type RowKey } from '../../../base/index.js';
import { compareKeys, type SessionId } from '../../../protocol/index.js';
import { decodeText, type MachineRows, type RowSource, toPrefixRange } from '../../../rows/index.js';
import {
  DUE_TIME,
  MAX_USER_BYTES,
  readNumber,
  readNumberedEntity,
  RECORD,
  SESSION,
  toNumberedPrefix,
  toRow,
  toUserRow,
  USAGE,
  WAKE_FAILURE,
} from '../keys.js';
import { type EntityHeader, getNextDueMs, NONE } from './record.js';
import { compareUsage } from './meter.js';
import type { Usage } from '../../entry/shortage.js';

const USAGE_BYTES = 24;
const USAGE_RANGE = toPrefixRange(USAGE);
const PAGE_BYTES = 2 ** 16;

/** The parts of a header that have an index. */
export type Indexed = Pick<EntityHeader, 'failedBehaviour' | 'meter' | 'sessions' | 'timers'>;
export const NOT_INDEXED: Indexed = {
  failedBehaviour: 0,
  meter: undefined,
  sessions: NONE,
  timers: NONE,
};

export function toIndexed({ failedBehaviour, meter, sessions, timers }: EntityHeader): Indexed {
  // Most entities have none of these, and share one object.
  const isIndexed = meter || failedBehaviour !== 0 || sessions.length + timers.length > 0;
  return isIndexed ? { failedBehaviour, meter, sessions, timers } : NOT_INDEXED;
}

/** The records of entities and their indexes by due time, session, failure and user, all outside of the heap. */
export class EntityRows {
  readonly #rows: MachineRows;
  /** No timer is due before this time. Too early after a timer was cancelled, until {@link listDue}. */
  nextDueMs = Infinity;
  timerCount = 0;
  /** The `storedBytes` of all users together. */
  userBytes = 0;

  constructor(rows: MachineRows, findCached: (key: string) => RowSource | undefined) {
    this.#rows = rows;
    rows.addSources((row) => (row[0] === RECORD ? findCached(decodeText(row.slice(1))) : undefined));
  }

  get(key: string): Uint8Array | undefined {
    return this.#rows.get(toRow(RECORD, key));
  }

  getUsage(user: string): Usage {
    return decodeUsage(this.#findUsage(toUserRow(user)));
  }

  /** Each command of a user reads this row in every class, and most classes have none. */
  #findUsage(row: RowKey): Uint8Array | undefined {
    return this.#rows.findSparse(row, USAGE_RANGE.to)?.value;
  }

  listUsers(limit: number): readonly string[] {
    return this.#rows
      .list(USAGE_RANGE, limit)
      .map(([row, value]) =>
        row.length > MAX_USER_BYTES
          ? new ByteReader(value.subarray(USAGE_BYTES)).text()
          : decodeText(row.slice(1)),
      );
  }

  set(key: string, record: Uint8Array): void {
    this.#rows.set(toRow(RECORD, key), record);
  }

  toFullKey(key: string): RowKey {
    return this.#rows.toFullKey(toRow(RECORD, key));
  }

  markDirty(entity: RowSource, addedBytes: number): void {
    this.#rows.markDirty(entity, addedBytes);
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

  /** Returns the next few records after a key. */
  listRecords(after: string): readonly (readonly [key: string, record: Uint8Array])[] {
    const range = { ...toPrefixRange(RECORD), from: toRow(RECORD, `${after}\0`) };
    return this.#rows
      .list(range, Infinity, PAGE_BYTES)
      .map(([row, record]) => [decodeText(row.slice(1)), record]);
  }

  /** Returns the entities with a due timer, the earliest first. */
  listDue(timeMs: number, limit: number): readonly string[] {
    const rows = this.#list(DUE_TIME, limit);
    this.nextDueMs = rows[0] ? readNumber(rows[0]) : Infinity;
    return rows.filter((row) => readNumber(row) <= timeMs).map(readNumberedEntity);
  }

  /** Like {@link listDue}, for any time. Changes nothing, so it may run outside of the log. */
  listScheduled(limit: number): readonly string[] {
    return this.#list(DUE_TIME, limit).map(readNumberedEntity);
  }

  /** Like {@link listScheduled}, one page after another. Entries may be applied between two keys. */
  *scanScheduled(pageSize: number): Generator<string, void> {
    let rows = this.#list(DUE_TIME, pageSize);
    while (rows.length > 0) {
      yield* rows.map(readNumberedEntity);
      rows = this.#list(DUE_TIME, pageSize, `${rows.at(-1)}\0`);
    }
  }

  listOfSession(session: SessionId, limit: number): readonly string[] {
    const prefix = toNumberedPrefix(SESSION, session);
    return this.#list(prefix, limit).map(readNumberedEntity);
  }

  listFailed(behaviour: number, limit: number): readonly string[] {
    const prefix = toNumberedPrefix(WAKE_FAILURE, behaviour);
    return this.#list(prefix, limit).map(readNumberedEntity);
  }

  updateIndexes(key: string, before: Indexed, after: Indexed): void {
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
        WAKE_FAILURE,
        key,
        [before.failedBehaviour].filter(Boolean),
        [after.failedBehaviour].filter(Boolean),
      );
  }

  #addUsage(user: string, change: Usage): void {
    this.userBytes += change.storedBytes;
    const row = toUserRow(user);
    const before = this.#findUsage(row);
    const { entities, storedBytes, timers } = decodeUsage(before);
    const sums = [entities + change.entities, storedBytes + change.storedBytes, timers + change.timers];
    if (!sums.some(Boolean)) return this.#rows.delete(row);
    const writer = new ByteWriter(USAGE_BYTES);
    for (const sum of sums) writer.u53(sum);
    // The key of this row has only a part of the ID.
    if (row.length > MAX_USER_BYTES) writer.text(user);
    this.#rows.replace(row, before, writer.finish());
  }

  #move(index: RowKey, key: string, from: readonly number[], to: readonly number[]): void {
    const added = new Set(to);
    for (const number of from)
      if (!added.delete(number)) this.#rows.delete(toRow(toNumberedPrefix(index, number), key));
    for (const number of added) this.#rows.set(toRow(toNumberedPrefix(index, number), key), NO_BYTES);
  }

  #list(prefix: RowKey, limit: number, from = prefix): readonly RowKey[] {
    return this.#rows.list({ ...toPrefixRange(prefix), from, isKeysOnly: true }, limit).map(([row]) => row);
  }
}

function decodeUsage(value: Uint8Array | undefined): Usage {
  const reader = value && new ByteReader(value);
  return { entities: reader?.u53() ?? 0, storedBytes: reader?.u53() ?? 0, timers: reader?.u53() ?? 0 };
}
