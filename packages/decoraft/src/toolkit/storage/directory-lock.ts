import { spawn } from 'node:child_process';
import { access, constants, type FileHandle, open } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { DecoraftError, sleep, systemClock } from '../base/index.js';
import type { DirectoryLock } from './disk.js';
import { systemCode } from './errors.js';

/** `holder` is text such as `process 7 on db-0`. */
export type LockState = { readonly kind: 'held'; readonly holder: string } | { readonly kind: 'free' };

/**
 * Never removed: two processes could then lock two files of this name. Its text names the last holder, and
 * says if that holder had only one of the two locks.
 */
export const LOCK_FILE = 'lock';

/** {@link readLockState} holds the lock for a moment, which must not fail a start. */
const ATTEMPTS = 5;
const RETRY_MS = 50;

type LockMode = 'exclusive' | 'shared';

/** The locks that a process has taken. `all` also stands for a system or a directory that needs only one. */
type Locks = 'all' | 'library' | 'program';

/** Follows the name of the holder in the lock file. */
const SUFFIXES: Readonly<Record<Locks, string>> = {
  all: '',
  library: ', without the program flock',
  program: ', with only the program flock',
};

/**
 * Locks the directory until `release`, or until the process ends. The operating system keeps the lock, so it
 * also excludes processes in other containers. Rejects with `Unavailable`, naming the holder.
 */
export async function lockDirectory(directory: string, isNested = false): Promise<DirectoryLock> {
  // Files of a read-only directory can still be written, so the log would only fail at its next segment.
  await access(directory, constants.W_OK);
  const file = await open(join(directory, LOCK_FILE), constants.O_RDWR | constants.O_CREAT, 0o600);
  try {
    let locks = await tryLock(file, 'exclusive', isNested);
    for (let attempt = 1; !locks; attempt++) {
      if (attempt === ATTEMPTS) {
        const message = `${directory} is in use by ${await readHolder(file)}; stop that process, or use another directory`;
        throw new DecoraftError('Unavailable', message);
      }
      await sleep(systemClock, RETRY_MS);
      locks = await tryLock(file, 'exclusive', isNested);
    }
    await checkExcludesLastHolder(file, locks, directory);
    const { bytesWritten } = await file.write(
      `process ${process.pid} on ${hostname()}${SUFFIXES[locks]}\n`,
      0,
    );
    await file.truncate(bytesWritten);
  } catch (error) {
    await file.close();
    throw error;
  }
  return { release: () => file.close() };
}

/** Returns the current state of the directory's lock. Writes nothing. */
export async function readLockState(directory: string): Promise<LockState> {
  let file: FileHandle | undefined;
  try {
    file = await open(join(directory, LOCK_FILE), 'r');
    return (await tryLock(file, 'shared'))
      ? { kind: 'free' }
      : { kind: 'held', holder: await readHolder(file) };
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return { kind: 'free' };
    throw error;
  } finally {
    await file?.close();
  }
}

/** @throws DecoraftError `Unavailable` if the last holder shares no lock with this process, and so may still run. */
async function checkExcludesLastHolder(file: FileHandle, locks: Locks, directory: string): Promise<void> {
  if (locks === 'all') return;
  const holder = await readHolder(file);
  if (!holder.endsWith(SUFFIXES[locks === 'library' ? 'program' : 'library'])) return;
  throw new DecoraftError(
    'Unavailable',
    `${directory} may be in use by ${holder}, whose lock this process cannot see; ` +
      `stop that process, and then delete ${join(directory, LOCK_FILE)}`,
  );
}

async function readHolder(file: FileHandle): Promise<string> {
  // Windows refuses to read a locked file.
  const text = await file.readFile('utf8').catch(() => '');
  return text.trim() || 'another process';
}

/**
 * Takes the lock of the library and, on Linux, also that of the program `flock`. These do not exclude each
 * other, and another process may have only one of them: the library does not load in a bundle or on Alpine.
 * Returns `undefined` if another process holds a lock.
 */
async function tryLock({ fd }: FileHandle, mode: LockMode, isNested = false): Promise<Locks | undefined> {
  // Deno lacks a symbol of the library, and exits at the first call.
  const library = process.versions['deno']
    ? undefined
    : await import('fs-native-extensions').catch(() => undefined);
  if (library && !library.tryLock(fd, { shared: mode === 'shared' })) return undefined;
  if (library && (isNested || process.platform !== 'linux')) return 'all';
  try {
    if (!(await tryLockWithProgram(fd, mode))) return undefined;
    return library || isNested ? 'all' : 'program';
  } catch (error) {
    // Without the program, a process of this system that has no library cannot start either.
    if (library) return 'library';
    throw error;
  }
}

/**
 * The lock belongs to the open file, and so outlasts the program. Rejects with `Unimplemented` if the program
 * fails.
 */
export async function tryLockWithProgram(fd: number, mode: LockMode): Promise<boolean> {
  const program = spawn('flock', ['-n', mode === 'shared' ? '-s' : '-x', '3'], {
    stdio: ['ignore', 'ignore', 'pipe', fd],
  });
  let problem = '';
  program.stderr?.on('data', (text: Buffer) => (problem += text.toString()));
  program.on('error', (error) => (problem += error.message));
  const status = await new Promise((resolve) => program.once('close', resolve));
  if (status === 0 || (status === 1 && problem === '')) return status === 0;
  throw new DecoraftError(
    'Unimplemented',
    `cannot lock the data directory: the package fs-native-extensions does not load, and flock failed with ` +
      `${problem}; install one of them, or on Deno, flock`,
  );
}
