import type { Row, RowKey, RowRange } from '../../../base/index.js';
import { createSortedMap, type MachineRows, scanMap } from '../../../rows/index.js';

/** A row may take a megabyte. */
const PAGE_ROWS = 64;

/** Stored rows, with changes that only this object has. */
export class Overlay {
  /** A deleted row is `undefined`. */
  readonly changes = new Map<RowKey, Uint8Array | undefined>();
  readonly #stored: Pick<MachineRows, 'get' | 'list'>;
  readonly #written = createSortedMap<Uint8Array>();
  /** Ranges without the changed rows at their start, so that deleting the first row in a loop takes linear time. */
  readonly #rests = new Map<string, RowRange>();

  constructor(stored: Pick<MachineRows, 'get' | 'list'>) {
    this.#stored = stored;
  }

  get(key: RowKey): Uint8Array | undefined {
    return this.changes.has(key) ? this.changes.get(key) : this.#stored.get(key);
  }

  set(key: RowKey, value: Uint8Array | undefined): void {
    this.changes.set(key, value);
    if (value) this.#written.set(key, value);
    else this.#written.delete(key);
  }

  /** Yields the first rows of a range. Nothing may change meanwhile. */
  *scan(range: RowRange, limit: number): Iterable<Row> {
    const sources = [scanMap(this.#written, range), this.#scanUnchanged(range, Math.min(limit, PAGE_ROWS))];
    const next = sources.map((source) => source.next().value);
    for (let left = limit; next[0] || next[1];) {
      const at = next[0] && (!next[1] || next[0][0] < next[1][0] === !range.isReversed) ? 0 : 1;
      yield next[at]!;
      if (--left === 0) return;
      next[at] = sources[at]!.next().value;
    }
  }

  *#scanUnchanged(range: RowRange, pageRows: number): Generator<Row, void> {
    const id = JSON.stringify(range);
    for (let rest = this.#rests.get(id) ?? range, isAtStart = true; ;) {
      const page = this.#stored.list(rest, pageRows);
      for (const row of page) {
        const isChanged = this.changes.has(row[0]);
        rest = range.isReversed ? { ...range, to: row[0] } : { ...range, from: `${row[0]}\0` };
        if ((isAtStart &&= isChanged)) this.#rests.set(id, rest);
        if (!isChanged) yield row;
      }
      if (page.length < pageRows) return;
    }
  }
}
