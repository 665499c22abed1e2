/**
 * # Files
 *
 * Copies large files to nodes, outside the log. It does not track which node has which file: a machine can.
 *
 * - `send-file.ts`: the sender, which resumes where the receiver's copy ends.
 * - `files.service.ts`: the receiver. `file-store.ts` of `storage/` keeps its files.
 *
 * Builds on no other feature.
 */
import './generated/operations.js';

export { Files, type FilesOptions } from './files.service.js';
export { FilesClient } from './generated/files.client.js';
export { type FileProgress, sendFile, type SendFileOptions } from './send-file.js';
