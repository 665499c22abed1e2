/**
 * # Erasure
 *
 * An erasure removes an entity, a run or a principal from the state. Older copies on disks and in backups
 * then expire by their age. The search may visit millions of entities, so it runs outside of the log, page by
 * page. Each entry only names a few of its results, and runs no code of the user.
 *
 * 1. `search.ts` decides what belongs to a principal, and finds the traces of an entity in other places.
 * 2. `export.ts` reads that data as JSON.
 * 3. `feature.ts` applies an entry. `memory.ts` remembers it by hashes, for repairs and restores.
 *
 * `server/erasure/` leads through all groups and parts. `replay/erase-again.ts` repeats erasures in a restore.
 *
 * Not erased: the fields, rows and timers of single machines and of shared entities. Only their own code can
 * change those without breaking them for other users.
 */
export { exportEntity, type ExportedEntity, exportLetter, exportRows, type RowPage } from './export.js';
export {
  createMatcher,
  type Finding,
  findTraces,
  listOwnerAddresses,
  listPrincipals,
  type Matcher,
  scanEntities,
  type ScanPage,
  type Traces,
} from './search.js';
