/**
 * Temporary directories with the data of users. No erasure would find such a copy, so it must not outlive its command.
 * A second process removes it after a `kill -9`, and the next command after a power failure.
 */
import { spawn } from 'node:child_process';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'pathe';

/** Its standard input ends with this process. */
const REMOVER = `process.stdin.resume().on('close', () =>
  require('node:fs').rmSync(process.argv[1], { recursive: true, force: true, maxRetries: 5 }));`;

export interface Scratch {
  /** Only the current user can read it. */
  readonly path: string;
  remove(): Promise<void>;
}

export async function createScratch(parent: string): Promise<Scratch> {
  const prefix = `decoraft-partial-${hostname()}@`;
  for (const name of await readdir(parent)) {
    const isAbandoned = name.startsWith(prefix) && hasEnded(Number.parseInt(name.slice(prefix.length), 10));
    // It may belong to another user.
    if (isAbandoned) await remove(join(parent, name)).catch(() => undefined);
  }
  const path = await mkdtemp(join(parent, `${prefix}${process.pid}-`));
  // Detached, so that a signal to the whole process group spares it.
  const remover = spawn(process.execPath, ['--eval', REMOVER, path], {
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
    env: { ...process.env, NODE_OPTIONS: '' },
    windowsHide: true,
  });
  remover.on('error', () => undefined).unref();
  return { path, remove: () => remove(path).finally(() => remover.kill()) };
}

const remove = (path: string): Promise<void> => rm(path, { recursive: true, force: true });

function hasEnded(pid: number): boolean {
  try {
    return !process.kill(pid, 0);
  } catch (thrown) {
    return (thrown as NodeJS.ErrnoException).code === 'ESRCH';
  }
}
