/**
 * # Erasure
 *
 * An erasure removes an entity, a run or a principal from the state. Older copies on disks and in backups
 * then expire by their age. The search may visit millions of entities, so it runs outside of the log, page by
 * page. Each entry only names a few of its results.
 *
 * 1. `search.ts` decides what belongs to a principal, and finds the traces of an entity in other places. Data that
 *    a principal has only caused is shared: see `timers/attribution.ts`.
 * 2. `export.ts` reads that data as JSON.
 * 3. `feature.ts` applies an entry, after `cleanup.ts` has called the entities. `memory.ts` remembers the entry by
 *    hashes, for imports, repairs and restores.
 *
 * `eraser.ts` leads through all groups and parts, and calls `erasure.service.ts` for each. `erase-again.ts` repeats
 * erasures in a restore.
 *
 * Not erased: the fields, rows and timers of single machines and of shared entities, and the messages to them. Only
 * their own code can change those without breaking them for other users.
 *
 * Builds on `backup`, `export`, `placement`, `replay` and `split`.
 */
export { erasure } from './attach.js';
export type { CleanupFailures } from './cleanup.js';
export { ERASURE_SERVICE } from './client.js';
export { ErasureRepeater } from './erase-again.js';
export { Eraser } from './eraser.js';
export {
  exportEntity,
  type ExportedEntity,
  exportLetter,
  type ExportOptions,
  exportRows,
  type RowPage,
} from './export.js';
export { type EraseProposal, Erasures } from './feature.js';
export { ErasureServiceClient } from './generated/erasure-service.client.js';
export { getErasureFingerprint } from './memory.js';
export type { DataLocation, DataReport, DataSubject, ErasureReport, ExportedData } from './report.js';
export {
  createMatcher,
  type Finding,
  findTraces,
  listOwnerAddresses,
  type Matcher,
  scanEntities,
  type ScanPage,
  type Traces,
} from './search.js';
