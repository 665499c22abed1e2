import type { RowKey, RowRange } from '../../base/index.js';

const MAX_GAPS = 1_024;

/**
 * Ranges that are known to have no rows. RocksDB steps over each deleted row until it has compacted them, so
 * taking the first row of a queue would cost as much as all that was taken before.
 */
export class Gaps {
  /** Sorted and apart. Each has the direction of the scan that found it. */
  readonly #gaps: RowRange[] = [];

  add({ from, isReversed, to }: RowRange): void {
    if (from >= to) return;
    const gaps = this.#gaps;
    if (gaps.length >= MAX_GAPS) gaps.length = 0;
    let first = this.#findEndingAfter(from);
    if (gaps[first - 1]?.to === from) first--;
    let end = first;
    while (end < gaps.length && gaps[end]!.from <= to) end++;
    const bounds = [from, to, ...gaps.slice(first, end).flatMap((gap) => [gap.from, gap.to])].toSorted();
    gaps.splice(first, end - first, { from: bounds[0]!, to: bounds.at(-1)!, isReversed });
  }

  /** Must be called when a row is set. Keeps the part of its gap that scans reach first. */
  fill(key: RowKey): void {
    const at = this.#findEndingAfter(key);
    const gap = this.#gaps[at];
    if (!gap || key < gap.from) return;
    const rest = gap.isReversed ? { ...gap, from: `${key}\0` } : { ...gap, to: key };
    this.#gaps.splice(at, 1, ...(rest.from < rest.to ? [rest] : []));
  }

  /** Returns the parts of a range outside of the gaps, in its direction. */
  divide(range: RowRange): readonly RowRange[] {
    const parts: RowRange[] = [];
    for (let { from } = range, at = this.#findEndingAfter(from); from < range.to; at++) {
      const gap = this.#gaps[at];
      const to = gap && gap.from < range.to ? gap.from : range.to;
      if (from < to) parts.push({ ...range, from, to });
      from = gap?.to ?? range.to;
    }
    return range.isReversed ? parts.toReversed() : parts;
  }

  #findEndingAfter(key: RowKey): number {
    let low = 0;
    let high = this.#gaps.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.#gaps[middle]!.to <= key) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
