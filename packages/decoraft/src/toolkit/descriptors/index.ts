/**
 * # File descriptors
 *
 * Sockets, storage and the application share one limit of open files. Reaching it damages nothing, so it must
 * not end a node. This layer measures the descriptors of the process (`usage.ts`), and holds a few spare ones
 * for storage (`reserve.ts`). These places act on that:
 *
 * - `rpc/security/seats.ts` keeps connections from taking the last descriptors.
 * - `storage/node-disk.ts` opens files with spares, and `storage/retrying-disk.ts` waits if that fails.
 * - `storage/rows/rocks-database.ts` replaces a database whose own threads could not open a file.
 * - `sandbox/process-sandbox.ts` omits the timeouts of `node:vm`, which need descriptors.
 *
 * Not supported: reading the limit on other systems than Linux. Only `limits.maxConnections` applies there.
 */
export {
  fillReserve,
  getShortageCount,
  openReserve,
  releaseSpare,
  withReserve,
  withUpperReserve,
} from './reserve.js';
export {
  canOpen,
  countOpenDescriptors,
  estimateFreeDescriptors,
  getDescriptorLimit,
  isShortage,
} from './usage.js';
