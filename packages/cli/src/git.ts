import { spawnSync } from 'node:child_process';

/** Returns the output of git; `undefined` if it fails, or is not installed. */
export function git(cwd: string, args: readonly string[], env?: NodeJS.ProcessEnv): string | undefined {
  const { status, stdout } = spawnSync('git', args, {
    cwd,
    encoding: 'utf8',
    maxBuffer: 1 << 28,
    env: { ...process.env, ...env },
  });
  return status === 0 ? stdout : undefined;
}

/** Returns the hash for a branch, tag or commit. */
export function findCommit(cwd: string, reference: string): string | undefined {
  return git(cwd, ['rev-parse', '--verify', '--quiet', '--end-of-options', `${reference}^{commit}`])?.trim();
}
