/**
 * # Dumps
 *
 * Turns a backup into tables that other programs can read. It runs on the operator's computer, with the user's
 * classes, so each entity appears as its queries would see it: migrated, and with the initial values of new fields.
 * Only outdated records and rows run code of those classes.
 *
 * - `cluster-copy.ts` opens one consistent moment of all groups.
 * - `dump.ts` visits its machines, timers and messages, and the `GroupTable`s of its features.
 * - `tables.ts` collects their lines, `layout.ts` spreads a value over columns, and `values.ts` converts it to JSON.
 * - `rehearsal.ts` is the dry run of an import, on such a copy.
 * - `migration.ts` converts the data of an older version, for an import.
 *
 * The command line owns the files, and SQL.
 *
 * Builds on `backup`, `pauses`, `placement`, `replay` and `split`.
 */
export { ClusterCopy, type CopyOptions } from './cluster-copy.js';
export { dump, type DumpOptions, type DumpResult, TIMERS, toLayout } from './dump.js';
export { type Cells, COLUMN, getColumnType, Layout, readCell, type ReadValue } from './layout.js';
export { ImportMigration, type MigrationOptions } from './migration.js';
export { type ImportDestination, ImportRehearsal } from './rehearsal.js';
export { isMissing, type TableDescription, toUniqueName } from './tables.js';
export { DeclaredType, findTag, readJson } from './values.js';
