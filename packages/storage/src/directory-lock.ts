import { systemRandom } from '@decoraft/base';
import { link, open, readdir, readFile, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import type { DirectoryLock } from './disk.js';
import { StorageError, systemCode } from './errors.js';
import type { LockState } from './inspection/inspect-directory.js';

/** Identifies a process even after its pid was reused. */
export interface ProcessIdentity {
  readonly pid: number;
  /** Boot id and start time of the process; empty if the operating system does not provide them. */
  readonly started: string;
}

export async function identifyProcess(pid: number): Promise<ProcessIdentity> {
  return { pid, started: await readStartTime(pid) };
}

/** Whether this process is still running. Compares start times, because the pid may have been reused. */
export async function isRunning({ pid, started }: ProcessIdentity): Promise<boolean> {
  try {
    process.kill(pid, 0);
  } catch (error) {
    // EPERM means that the process exists but belongs to another user.
    if (systemCode(error) !== 'EPERM') return false;
  }
  const startedNow = await readStartTime(pid);
  return started === '' || startedNow === '' || started === startedNow;
}

/** Only available on Linux. On other systems, the pid alone identifies a process. */
async function readStartTime(pid: number): Promise<string> {
  try {
    const boot = await readFile('/proc/sys/kernel/random/boot_id', 'utf8');
    const stat = await readFile(`/proc/${pid}/stat`, 'utf8');
    // The second field is the program's name in parentheses, which may contain any character. The start time is field
    // 22.
    const ticks = stat.slice(stat.lastIndexOf(')') + 2).split(' ')[19];
    return ticks === undefined ? '' : `${boot.trim()}/${ticks}`;
  } catch {
    return '';
  }
}

/**
 * Node.js has no file lock that the kernel releases with its process, so a directory is locked by files: `lock.1`,
 * `lock.2`, … The highest number names the holder, or says that the lock was released. A process that finds the holder
 * gone creates the next number, which only one process can do. Numbers never decrease, so a slow competitor cannot take
 * a lock that was acquired meanwhile.
 */
type LockFile = { readonly state: 'held'; readonly holder: ProcessIdentity } | { readonly state: 'released' };

const NAME = /^lock\.(\d+)$/;
const TEMPORARY_NAME = /^lock\..*\.tmp$/;
/** Processes that compete for the lock at the same moment make each other retry. A few attempts are always enough. */
const MAX_ATTEMPTS = 16;

/**
 * Locks the directory for this process until `release`. Takes over the lock of a process that no longer runs.
 *
 * Only works among processes that see each other's pids: machines or containers with separate pids must not share a
 * directory. Rejects with `Unavailable`, naming the holder.
 */
export async function lockDirectory(directory: string): Promise<DirectoryLock> {
  const holder = await identifyProcess(process.pid);
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    const highest = await highestNumber(directory);
    if (highest > 0) await assertNotLocked(join(directory, `lock.${highest}`));
    if (await claim(directory, highest + 1, { state: 'held', holder }))
      return createLock(directory, highest + 1);
  }
  throw new StorageError(
    'Unavailable',
    `other processes are opening ${directory} at the same time; try again`,
  );
}

function createLock(directory: string, number: number): DirectoryLock {
  return {
    async release() {
      await claim(directory, number + 1, { state: 'released' });
    },
  };
}

async function highestNumber(directory: string): Promise<number> {
  const names = await readdir(directory);
  return Math.max(0, ...names.map((name) => Number(NAME.exec(name)?.[1] ?? 0)));
}

async function assertNotLocked(path: string): Promise<void> {
  const file = await readLock(path);
  if (file?.state !== 'held' || !(await isRunning(file.holder))) return;
  const { pid } = file.holder;
  const holder = pid === process.pid ? `this process (${pid})` : `process ${pid}`;
  throw new StorageError(
    'Unavailable',
    `the directory is in use by ${holder}, according to ${path}; stop that process first`,
    { data: { pid } },
  );
}

/** `undefined` if a newer lock file replaced it meanwhile. */
async function readLock(path: string): Promise<LockFile | undefined> {
  try {
    return JSON.parse(await readFile(path, 'utf8')) as LockFile;
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return undefined;
    throw new StorageError(
      'Corrupted',
      `${path} cannot be read; remove it if no process uses the directory`,
      {
        cause: error,
      },
    );
  }
}

/**
 * Returns the current state of the directory's lock. Changes nothing. Rejects with `Corrupted` if the lock file is
 * unreadable.
 */
export async function readLockState(directory: string): Promise<LockState> {
  const highest = await highestNumber(directory);
  if (highest === 0) return { kind: 'never-taken' };
  const file = await readLock(join(directory, `lock.${highest}`));
  if (file?.state !== 'held') return { kind: 'released' };
  const { pid } = file.holder;
  return { kind: (await isRunning(file.holder)) ? 'held' : 'left-behind', pid };
}

/** Creates a lock file atomically and removes the older ones. Returns false if the number is taken. */
async function claim(directory: string, number: number, content: LockFile): Promise<boolean> {
  const temporaryPath = join(directory, `lock.${process.pid}-${systemRandom()}.tmp`);
  await writeDurably(temporaryPath, JSON.stringify(content));
  try {
    await link(temporaryPath, join(directory, `lock.${number}`));
  } catch (error) {
    const code = systemCode(error);
    // ENOENT: another process acquired the lock and removed our temporary file as a leftover.
    if (code === 'EEXIST' || code === 'ENOENT') return false;
    throw error;
  } finally {
    await unlinkIfThere(temporaryPath);
  }
  const names = await readdir(directory);
  const numbers = names.map((name) => Number(NAME.exec(name)?.[1] ?? 0)).filter((other) => other > 0);
  if (numbers.some((other) => other > number)) {
    // Other processes have moved on to higher numbers.
    await unlinkIfThere(join(directory, `lock.${number}`));
    return false;
  }
  for (const other of numbers) if (other < number) await unlinkIfThere(join(directory, `lock.${other}`));
  // Leftovers of processes that were killed between writing and linking. A running competitor retries.
  for (const name of names) if (TEMPORARY_NAME.test(name)) await unlinkIfThere(join(directory, name));
  return true;
}

/** Flushes the file. After a power failure, an empty lock file would not name its holder. */
async function writeDurably(path: string, text: string): Promise<void> {
  const handle = await open(path, 'wx');
  try {
    await handle.writeFile(text);
    await handle.datasync();
  } finally {
    await handle.close();
  }
}

async function unlinkIfThere(path: string): Promise<void> {
  try {
    await unlink(path);
  } catch (error) {
    if (systemCode(error) !== 'ENOENT') throw error;
  }
}
