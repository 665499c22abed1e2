/**
 * # Rows
 *
 * The state of a group that does not stay in the heap: sorted bytes, each row under the ID of its machine.
 * Snapshot and log remain the truth. A snapshot links the files of the engine instead of encoding rows, and a
 * restart discards all later writes, because it replays the log.
 *
 * Does no I/O: `storage/rows/` implements the port `RowDatabase`. Read in this order:
 *
 * - `group-rows.ts`, `machine-rows.ts`: the rows as a machine uses them. `keys.ts`: their keys.
 * - `ordered-keys.ts`: the keys and ranges of users. `intervals.ts`: the ranges that live queries have read.
 * - `row-store.ts`, `layer.ts`: the write buffer, with one layer for each open view.
 * - `row-cache.ts`: hot rows in the heap. `row-source.ts`: objects that stand for a row, such as entities. Both change
 *   in place, and only reach the buffer at their eviction or for a view. `cache-budget.ts`: the memory of both.
 * - `totals.ts`: the running hash, which lets replicas compare rows without reading them.
 * - `row-view.ts`: the rows of one moment, as a checkpoint or as a stream.
 * - `frames.ts`, `row-import.ts`: that stream, which needs no engine. Backups contain it.
 * - `memory-database.ts`: the engine without a disk.
 */
export { CacheBudget, CacheItem } from './cache-budget.js';
export { type CompactBytes, compactBytes, expandBytes } from './compact-bytes.js';
export { countFrameBytes, FrameReader, readTotals, readVerified, writeFrames } from './frames.js';
export { GroupRows } from './group-rows.js';
export { Intervals } from './intervals.js';
export {
  ALL_ROWS,
  decodeText,
  encodeText,
  encodeUint32,
  getRangeAfter,
  getRangeThrough,
  toPrefixRange,
} from './keys.js';
export type { MachineRows } from './machine-rows.js';
export { createSortedMap, MemoryDatabase, scanMap, type SortedMap } from './memory-database.js';
export {
  decodeKey,
  encodeKey,
  encodeKeys,
  encodePrefix,
  type KeyKind,
  hashString,
  hasNullPart,
  hashUtf8,
  type KeySpace,
  listPrefixes,
  mayBeShortened,
  toRowRange,
} from './ordered-keys.js';
export type { MachineRow, RowDecoder } from './row-cache.js';
export type { RowImport } from './row-import.js';
export { RowSource } from './row-source.js';
export type { RowView } from './row-view.js';
export { RowTotals } from './totals.js';
export { overlayChanges } from './layer.js';
