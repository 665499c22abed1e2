/**
 * Tries at the start what storage needs later, so that an unsuitable file system does not end the node at its
 * first snapshot. No probe can show that a flush really reaches the disk.
 */
import { link, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { DecoraftError, getErrorMessage } from '../base/index.js';
import { getDescriptorLimit, isShortage } from '../descriptors/index.js';
import { readLockState } from './directory-lock.js';
import type { Disk } from './disk.js';
import { systemCode } from './errors.js';

/** Below this limit, the reserves for storage and peers leave too little for connections. */
const MIN_DESCRIPTORS = 512;
const PROBE_FILE = '.probe';
const UNSUPPORTED = ['EINVAL', 'ENOTSUP', 'ENOSYS', 'ENOLCK'];
/** In a directory in which files can be created, these codes also mean that an operation is missing. */
const FORBIDDEN = [...UNSUPPORTED, 'EPERM', 'EACCES', 'EEXIST', 'EBUSY', 'EXDEV', 'EMLINK'];
/** After these errors of a link, RocksDB copies the file. After others, its checkpoint fails. */
const COPIES_INSTEAD = new Set(['ENOTSUP', 'EXDEV']);

/** @throws DecoraftError `InvalidArgument` if the process may open too few files. */
export function checkDescriptorLimit(): void {
  const limit = getDescriptorLimit();
  if (limit >= MIN_DESCRIPTORS) return;
  throw new DecoraftError(
    'InvalidArgument',
    `this process may open ${limit} files, but a node needs at least ${MIN_DESCRIPTORS}; ` +
      'raise the limit with `ulimit -n 65536`, or with LimitNOFILE of systemd',
  );
}

/** Converts the error of an operation that the file system lacks to `Unimplemented`. */
export async function requireSupport<Result>(
  directory: string,
  ability: string,
  operation: Promise<Result>,
  codes: readonly string[] = UNSUPPORTED,
): Promise<Result> {
  try {
    return await operation;
  } catch (cause) {
    if (!codes.includes(systemCode(cause) ?? '')) throw cause;
    throw createUnsupported(directory, ability, cause);
  }
}

/** Costs two flushes. The directory must be locked. @throws DecoraftError `Unimplemented` */
export async function probeFileSystem(disk: Disk, directory: string): Promise<void> {
  const path = join(directory, PROBE_FILE);
  const temporaryPath = `${path}.tmp`;
  await runProbe([path, temporaryPath], async () => {
    if ((await readLockState(directory)).kind === 'free')
      throw createUnsupported(directory, 'lock a file', 'it has granted one lock twice');
    await (await disk.open(path, 'create')).close();
    const file = await disk.open(temporaryPath, 'create');
    try {
      await requireSupport(directory, 'flush a file', file.fdatasync());
      await requireSupport(
        directory,
        'rename a file over another',
        disk.rename(temporaryPath, path),
        FORBIDDEN,
      );
    } finally {
      await file.close();
    }
    await requireSupport(directory, 'flush a directory', disk.fsyncDirectory(directory));
  });
}

/** Checks that RocksDB can link or copy its files. @throws DecoraftError `Unimplemented` */
export async function probeHardLinks(disk: Disk, directory: string): Promise<void> {
  const path = join(directory, PROBE_FILE);
  const linkPath = `${path}.link`;
  await runProbe([path, linkPath], async () => {
    await rm(linkPath, { force: true });
    await (await disk.open(path, 'create')).close();
    const linking = link(path, linkPath).catch((thrown: unknown) => {
      if (!COPIES_INSTEAD.has(systemCode(thrown) ?? '')) throw thrown;
    });
    await requireSupport(
      directory,
      'create the hard links that entities and tables need',
      linking,
      FORBIDDEN,
    );
  });
}

async function runProbe(paths: readonly string[], probe: () => Promise<void>): Promise<void> {
  try {
    await probe();
  } catch (thrown) {
    // A node must also start with a full disk, and then waits for space.
    const code = systemCode(thrown);
    if (code !== 'ENOSPC' && code !== 'EDQUOT' && !isShortage(thrown)) throw thrown;
  } finally {
    for (const path of paths) await rm(path, { force: true });
  }
}

function createUnsupported(directory: string, ability: string, cause: unknown): DecoraftError {
  const message =
    `the file system of ${directory} cannot ${ability}: ${getErrorMessage(cause)}; ` +
    'put the data directory on a local disk or a block volume, such as one with ext4 or XFS';
  return new DecoraftError('Unimplemented', message, { cause });
}
