import type { Row, RowKey, RowRange } from '../../../base/index.js';
import { createSortedMap, type MachineRows, scanMap } from '../../../rows/index.js';

/** A scan reads at most this many stored rows at once, because each may take a megabyte of memory. */
const MAX_ROWS_PER_READ = 64;

type StoredRows = Pick<MachineRows, 'get' | 'list'>;

/** Shows the stored rows together with changes that are not stored yet. Never writes to the stored rows. */
export class Overlay {
  /** The new value of each changed row; `undefined` for a deleted one. */
  readonly changes = new Map<RowKey, Uint8Array | undefined>();
  readonly #stored: StoredRows;
  /** The changes that are not deletions, sorted for scans. */
  readonly #written = createSortedMap<Uint8Array>();
  /**
   * For each range that was scanned, as JSON: the same range without the changed rows at its start. A command may
   * read and delete the first row in a loop. Each scan would otherwise skip all earlier deletions again, which takes
   * quadratic time.
   */
  readonly #trimmedRanges = new Map<string, RowRange>();

  constructor(stored: StoredRows) {
    this.#stored = stored;
  }

  get(key: RowKey): Uint8Array | undefined {
    return this.changes.has(key) ? this.changes.get(key) : this.#stored.get(key);
  }

  /** @param value `undefined` deletes the row. */
  set(key: RowKey, value: Uint8Array | undefined): void {
    this.changes.set(key, value);
    if (value) this.#written.set(key, value);
    else this.#written.delete(key);
  }

  /**
   * Yields the first `limit` rows of a range, by merging the written rows with the unchanged ones. Do not call
   * {@link set} until the iteration has ended.
   */
  *scan(range: RowRange, limit: number): Iterable<Row> {
    const writtenRows = scanMap(this.#written, range);
    const unchangedRows = this.#scanUnchanged(range, Math.min(limit, MAX_ROWS_PER_READ));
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

  /** Yields the stored rows of a range that this overlay has neither replaced nor deleted. */
  *#scanUnchanged(range: RowRange, rowsPerRead: number): Generator<Row, void> {
    const rangeId = JSON.stringify(range);
    let remaining = this.#trimmedRanges.get(rangeId) ?? range;
    let hasYielded = false;
    for (;;) {
      const rows = this.#stored.list(remaining, rowsPerRead);
      for (const row of rows) {
        const [key] = row;
        remaining = range.isReversed ? { ...range, to: key } : { ...range, from: `${key}\0` };
        if (!this.changes.has(key)) {
          hasYielded = true;
          yield row;
        } else if (!hasYielded) {
          this.#trimmedRanges.set(rangeId, remaining);
        }
      }
      if (rows.length < rowsPerRead) return;
    }
  }
}

function takeNext(rows: Iterator<Row, void>): Row | undefined {
  const next = rows.next();
  return next.done ? undefined : next.value;
}

/** Returns the row that comes first in the direction of the range. The two rows have different keys. */
function pickEarlier(
  one: Row | undefined,
  other: Row | undefined,
  { isReversed }: RowRange,
): Row | undefined {
  if (!one || !other) return one ?? other;
  const isOneEarlier = isReversed ? one[0] > other[0] : one[0] < other[0];
  return isOneEarlier ? one : other;
}
