/**
 * # Storage
 *
 * Implements the `LogStore` port of `raft/`, on disk and in memory. The only layer that accesses the file
 * system. FORMAT.md describes the file formats. Read in this order:
 *
 * - `storage.ts`: the interface. `durable-storage.ts` and `memory-storage.ts` implement it.
 * - `log/durable-log.ts`: group commit. `log/log-view.ts` and `log/log-change.ts`: the log in memory.
 * - `log/segment-writer.ts`, `log/segment.ts`, `log/record.ts`, `metadata.ts`: the files of the log.
 * - `log/log-index.ts` and `log/read-entries.ts`: finding and reading old entries.
 * - `log/recovery.ts` and `log/segment-reader.ts`: opening a log after a crash.
 * - `earlier-formats.ts`: refusing the data of 1.0.0-rc.4 before anything is written.
 * - `directory-marks.ts`: what a node reads about a directory before it opens one.
 * - `snapshots/`: snapshot files. `inspection/`: a read-only report for operators.
 * - `objects/`: the port to buckets and directories of backups, and its two implementations.
 * - `rows/`: RocksDB, and the files that snapshots link. Start with `row-directory.ts`.
 * - `file-store.ts`: the files of `sendFile`.
 * - `disk.ts`: the port to the file system, implemented by `node-disk.ts` and, for tests, `simulated.ts`.
 * - `retrying-disk.ts`: waiting for file descriptors. `probe.ts`: the check of the file system at the start.
 *
 * Not supported: encryption of a data directory. `archive/` encrypts backups.
 */
export type { DirectoryLock, Disk, DiskFile } from './disk.js';
export { MIN_SEGMENT_BYTES } from './log/segment.js';
export { type DurableStorage, durableStorage, type DurableStorageOptions } from './durable-storage.js';
export {
  checkContent,
  createEmptyFiles,
  type FileId,
  FileStore,
  hashFile,
  readFilePart,
} from './file-store.js';
export { inspectDirectory } from './inspection/inspect-directory.js';
export type {
  Check,
  Damage,
  InspectedDirectory,
  InspectedLog,
  InspectedSegment,
  InspectedSnapshot,
  Inspection,
  InspectionProgress,
  InspectOptions,
  SegmentState,
} from './inspection/inspect-directory.js';
export { assertKnownFormat, findEarlierEntries, findEarlierSnapshot } from './earlier-formats.js';
export { getGroupDirectory, listStoredGroups, readLog } from './inspection/read-log.js';
export { isSameDirectory, listNames, readDirectoryOwner, readMarks, writeMarks } from './directory-marks.js';
export type { LockState } from './directory-lock.js';
export { RowDirectory } from './rows/row-directory.js';
export { type ExportedSnapshot, exportSnapshot } from './snapshots/export.js';
export {
  type BuiltInStore,
  isObjectStore,
  type ObjectStore,
  type PutOptions,
} from './objects/object-store.js';
export { type ObjectStoreOptions, openObjectStore } from './objects/open-store.js';
export { TimedStore } from './objects/timed-store.js';
export { memoryStorage } from './memory-storage.js';
export { METADATA_FILE } from './metadata.js';
export {
  assertDirectoryIsUnused,
  excludeFromGit,
  getPathKind,
  isVolumeFile,
  makeDirectory,
  nodeDisk,
} from './node-disk.js';
export {
  durableReplicaStore,
  getPlacedDirectory,
  memoryReplicaStore,
  type ReplicaStore,
} from './replica-store.js';
export {
  type LogStatistics,
  type LogStoreWithStatistics,
  type NodeLog,
  type OpenOptions,
  getStatistics,
  type Storage,
} from './storage.js';
export type { LogHistory } from './log-history.js';
export { beginWithSnapshot } from './snapshots/first-snapshot.js';
export { isRepairable } from './errors.js';
export { SortedRowFile } from './sorted-row-file.js';
