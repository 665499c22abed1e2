import type { RowKey, RowRange } from '../../base/index.js';
import {
  createSortedMap,
  getRangeAfter,
  type MachineRow,
  type MachineRows,
  scanMap,
  type SortedMap,
} from '../../rows/index.js';

/** A scan without a limit of its own reads this many stored rows at once. */
const ROWS_PER_READ = 64;

type StoredRows = Pick<MachineRows, 'find' | 'scan'>;
export type RowReader = (row: Pick<MachineRow, 'key'> & Partial<MachineRow>) => void;

/** The stored and the new value of a row. `undefined` stands for no row. */
export interface RowChange {
  readonly before: Uint8Array | undefined;
  after: Uint8Array | undefined;
}

/** Shows the stored rows together with changes that are not stored yet. Never writes to the stored rows. */
export class Overlay {
  readonly changes = new Map<RowKey, RowChange>();
  readonly #stored: StoredRows;
  readonly #onRead: RowReader;
  /** The changes that are not deletions, sorted. Created by the first scan after a change. */
  #written: SortedMap<Uint8Array> | undefined;
  /**
   * For each range that was scanned, as JSON: the same range without the changed rows at its start. A command may
   * read and delete the first row in a loop. Each scan would otherwise skip all earlier deletions again, which takes
   * quadratic time.
   */
  #trimmedRanges: Map<string, RowRange> | undefined;

  /** @param onRead Receives each stored row that is read, and each key that has none. */
  constructor(stored: StoredRows, onRead: RowReader) {
    this.#onRead = onRead;
    this.#stored = stored;
  }

  find(key: RowKey): MachineRow | undefined {
    const change = this.changes.size > 0 ? this.changes.get(key) : undefined;
    if (change) return change.after && { key, value: change.after };
    const row = this.#stored.find(key);
    this.#onRead(row ?? { key });
    return row;
  }

  /** Like `MachineRows.replace`. */
  replace(key: RowKey, before: Uint8Array | undefined, after: Uint8Array | undefined): void {
    const change = this.changes.get(key);
    if (change) change.after = after;
    else this.changes.set(key, { before, after });
    if (after) this.#written?.set(key, after);
    else this.#written?.delete(key);
  }

  /** Returns the first `limit` rows of a range. Do not call {@link replace} until the iteration has ended. */
  scan(range: RowRange, limit: number): Iterable<MachineRow> {
    return this.changes.size === 0 ? this.#scanStored(range, limit) : this.#merge(range, limit);
  }

  *#scanStored(range: RowRange, limit: number, rowsPerRead = limit): Iterable<MachineRow> {
    let rest = range;
    for (let left = limit; left > 0;) {
      const wanted = Math.min(left, rowsPerRead);
      const { rows, stoppedAt } = this.#stored.scan(rest, wanted === Infinity ? ROWS_PER_READ : wanted);
      for (const row of rows) {
        this.#onRead(row);
        yield row;
      }
      if (!stoppedAt) return;
      left -= rows.length;
      rest = getRangeAfter(range, stoppedAt.key);
    }
  }

  *#merge(range: RowRange, limit: number): Iterable<MachineRow> {
    const writtenRows = this.#scanWritten(range);
    const unchangedRows = this.#scanUnchanged(range, limit);
    let written = takeNext(writtenRows);
    let unchanged = takeNext(unchangedRows);
    for (let count = 1; ; count++) {
      const row = pickEarlier(written, unchanged, range);
      if (!row) return;
      yield row;
      // Return before the next read: a live query would depend on the rows of that read too.
      if (count === limit) return;
      if (row === written) written = takeNext(writtenRows);
      else unchanged = takeNext(unchangedRows);
    }
  }

  *#scanWritten(range: RowRange): Generator<MachineRow, void> {
    if (!this.#written) {
      this.#written = createSortedMap();
      for (const [key, { after }] of this.changes) if (after) this.#written.set(key, after);
    }
    for (const [key, value] of scanMap(this.#written, range)) yield { key, value };
  }

  /** Yields the stored rows of a range that this overlay has neither replaced nor deleted. */
  *#scanUnchanged(range: RowRange, rowsPerRead: number): Generator<MachineRow, void> {
    const rangeId = JSON.stringify(range);
    let hasYielded = false;
    this.#trimmedRanges ??= new Map();
    for (const row of this.#scanStored(this.#trimmedRanges.get(rangeId) ?? range, Infinity, rowsPerRead)) {
      if (!this.changes.has(row.key)) {
        hasYielded = true;
        yield row;
      } else if (!hasYielded) {
        this.#trimmedRanges.set(rangeId, getRangeAfter(range, row.key));
      }
    }
  }
}

function takeNext(rows: Iterator<MachineRow, void>): MachineRow | undefined {
  const next = rows.next();
  return next.done ? undefined : next.value;
}

/** Returns the row that comes first in the direction of the range. The two rows have different keys. */
function pickEarlier(
  one: MachineRow | undefined,
  other: MachineRow | undefined,
  { isReversed }: RowRange,
): MachineRow | undefined {
  if (!one || !other) return one ?? other;
  const isOneEarlier = isReversed ? one.key > other.key : one.key < other.key;
  return isOneEarlier ? one : other;
}
