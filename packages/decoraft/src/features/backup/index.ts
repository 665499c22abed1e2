/**
 * # Backup
 *
 * Copies the log and the snapshots of a group to a bucket or a directory. It has no replicated state.
 *
 * - `attach.ts` adds the feature to a group.
 * - `continuous-backup.ts` uploads a group while this node leads. `archive/` defines what it writes.
 * - `backup-peers.ts` lets the other members supply entries, and check the location.
 * - `backup.ts` serves one snapshot, and `take-backup.ts` stores those of all groups.
 *
 * Builds on `files`, which stores its own objects, on `pauses`, and on `placement`, whose table lists the groups.
 * `replay` reads and restores backups.
 */
export { Archive, assertLocation, isUrl, openArchive } from './archive/archive.js';
export { Catalog, readCatalog } from './archive/catalog.js';
export { ErasureRecords } from './archive/erasure-records.js';
export { isUnreadable } from './archive/history.js';
export { backup } from './attach.js';
export { BACKUP_ENTRIES_METHOD, BACKUP_METHOD } from './backup.js';
export { type BackupOptions, GroupBackup } from './continuous-backup.js';
export {
  type BackupDescription,
  type BackupProgress,
  takeBackup,
  type TakeBackupOptions,
  copyCluster,
} from './take-backup.js';
export { countBytes } from './count-bytes.js';
export { toSqlName } from './table-owners.js';
