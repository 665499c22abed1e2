/** Reads that use and fill the cache. Their results do not depend on what the cache holds. */
import type { RowKey, RowRange } from '../base/index.js';
import { getRangeThrough } from './keys.js';
import { CachedRow } from './row-cache.js';
import type { RowStore } from './row-store.js';

/** A scan returns about this much at once, because each row may take a megabyte. */
const MAX_SCAN_BYTES = 2 ** 20;

/** Implements `MachineRows.find`. */
export function findRow(store: RowStore, key: RowKey): CachedRow | undefined {
  const { cache } = store;
  const page = cache.find(key);
  if (page) {
    const cached = page.get(key);
    // Each insertion first looks for the old row.
    if (cached || !page.isSpare) page.noteRead();
    return cached;
  }
  const value = store.read(key);
  const row = value && new CachedRow(key, value);
  // A missing key is not cached: most are about to be inserted, and the engine's filters find them missing quickly.
  if (row) cache.offerSingle(row);
  return row;
}

/** Implements `MachineRows.scan`. */
export function scanRows(store: RowStore, range: RowRange, limit: number) {
  const { isReversed } = range;
  const rows: CachedRow[] = [];
  let bytes = 0;
  for (let rest = range; rest.from < rest.to;) {
    const page = store.cache.findFirst(rest);
    const wanted = limit - rows.length;
    page?.noteRead();
    for (const row of page
      ? page.list(rest, wanted)
      : readRows(store, rest, wanted, MAX_SCAN_BYTES - bytes)) {
      rows.push(row);
      bytes += row.weight;
      if (rows.length >= limit || bytes >= MAX_SCAN_BYTES) return { rows, stoppedAt: row };
    }
    if (!page) break;
    rest = { from: isReversed ? rest.from : page.to, to: isReversed ? page.from : rest.to, isReversed };
  }
  return { rows, stoppedAt: undefined };
}

/** Implements `MachineRows.expectWrites`. */
export function expectWrites(store: RowStore, range: RowRange): void {
  const { cache } = store;
  if (!cache.budget.isHalfFree || cache.findFirst(range)) return;
  const rows = store.list(range, Infinity, MAX_SCAN_BYTES).map(([key, value]) => new CachedRow(key, value));
  if (weighAll(rows) < MAX_SCAN_BYTES) cache.addSpare(range, rows);
}

const weighAll = (rows: readonly CachedRow[]): number => rows.reduce((sum, row) => sum + row.weight, 0);

/** Reads like `RowStore.list`, and offers the rows to the cache. */
function readRows(store: RowStore, range: RowRange, limit: number, maxBytes: number): readonly CachedRow[] {
  const rows = store.list(range, limit, maxBytes).map(([key, value]) => new CachedRow(key, value));
  const isWholeRange = rows.length < limit && weighAll(rows) < maxBytes;
  const covered = isWholeRange ? range : getRangeThrough(range, rows.at(-1)!.fullKey);
  store.cache.offer(covered, range.isReversed ? rows.toReversed() : rows);
  return rows;
}
