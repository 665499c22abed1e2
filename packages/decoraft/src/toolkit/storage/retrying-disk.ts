import { type Clock, DecoraftError, getErrorMessage, type Logger, sleep } from '../base/index.js';
import { isShortage } from '../descriptors/index.js';
import type { Disk } from './disk.js';

const RETRY_MS = 100;

interface RetryOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Makes operations that would wait reject with `Cancelled`. */
  readonly signal?: AbortSignal;
  /** Called when an operation begins to wait, and when it ends. */
  readonly onWaiting?: (isWaiting: boolean) => void;
}

/**
 * Returns a disk whose operations wait while no file can be opened, without a time limit. Writes and flushes
 * are never repeated: after their failure, the content of the file is unknown.
 */
export function createRetryingDisk(disk: Disk, options: RetryOptions): Disk {
  const run = <Result>(work: () => Promise<Result>): Promise<Result> =>
    work().catch((thrown: unknown) => retry(work, thrown, options));
  return {
    createDirectory: (path) => run(() => disk.createDirectory(path)),
    list: (directory) => run(() => disk.list(directory)),
    open: (path, mode) => run(() => disk.open(path, mode)),
    fsyncDirectory: (path) => run(() => disk.fsyncDirectory(path)),
    lock: (directory, isNested) => run(() => disk.lock(directory, isNested)),
    openForReading: (path) => disk.openForReading(path),
    rename: (from, to) => disk.rename(from, to),
    remove: (path) => disk.remove(path),
    ...(disk.removeDirectory && { removeDirectory: (path) => run(() => disk.removeDirectory!(path)) }),
    ...(disk.measureSpace && { measureSpace: (directory) => disk.measureSpace!(directory) }),
    ...(disk.measureUsage && { measureUsage: (directory) => disk.measureUsage!(directory) }),
  };
}

async function retry<Result>(
  work: () => Promise<Result>,
  cause: unknown,
  { clock, logger, onWaiting, signal }: RetryOptions,
): Promise<Result> {
  if (!isShortage(cause)) throw cause;
  logger.log('warn', 'storage waits for a file descriptor; raise the limit of open files, or close some', {
    reason: getErrorMessage(cause),
  });
  onWaiting?.(true);
  try {
    for (;;) {
      if (signal?.aborted)
        throw new DecoraftError('Cancelled', 'the log closed while it waited to open a file', { cause });
      await sleep(clock, RETRY_MS, signal);
      try {
        return await work();
      } catch (thrown) {
        if (!isShortage(thrown)) throw thrown;
      }
    }
  } finally {
    onWaiting?.(false);
  }
}
