/**
 * # Files
 *
 * Keeps large files on all nodes and in backups, outside the log. It has no replicated state: the nodes exchange
 * their records of the files directly.
 *
 * - `send-file.ts`: the sender, which resumes where the receiver's copy ends.
 * - `files.service.ts`: the receiver. `file-store.ts` of `storage/` keeps its files.
 * - `catalog.ts`: the records of the files that exist and of those that were deleted.
 * - `node-files.ts` serves records and files to other nodes, `peers.ts` requests them, and `protocol.ts` defines both.
 * - `used-services.ts` remembers which services have files, also on a node that lacks them.
 * - `file-keeper.ts` decides when to compare, to copy and to upload, each as a `repeated-task.ts`.
 * - `file-archive.ts`: the files in a backup. `file-uploader.ts` fills a continuous backup, `download-files.ts` a
 *   single one, and `restore-files.ts` reads either.
 *
 * Builds on no other feature.
 */
import './generated/operations.js';

export { downloadFiles } from './download-files.js';
export { FileArchive, findDeletionMs } from './file-archive.js';
export type { FileTarget } from './file-uploader.js';
export { Files, type FilesOptions } from './files.service.js';
export { FilesClient } from './generated/files.client.js';
export { keepFiles, NodeFiles } from './node-files.js';
export { restoreFiles } from './restore-files.js';
export { type FileProgress, sendFile, type SendFileOptions } from './send-file.js';
export { isMarkOfFiles, type MarkedDirectory } from './used-services.js';
