import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { extract } from './released.js';

const CACHE = join(process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'), 'decoraft-builds');

/** Returns a folder in which a commit is installed and built. Only the first call on a computer does that work. */
export async function getBuild(commit: string): Promise<string> {
  const build = join(CACHE, commit);
  if (existsSync(build)) return build;
  mkdirSync(CACHE, { recursive: true });
  const partial = mkdtempSync(`${build}.partial-`);
  const npm = (...args: string[]) => promisify(execFile)('npm', args, { cwd: partial });
  try {
    extract(commit, partial);
    await npm('ci', '--include=dev', '--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund');
    await npm('run', 'build');
    // Another process may have built the same commit meanwhile.
    if (!existsSync(build)) renameSync(partial, build);
  } finally {
    rmSync(partial, { recursive: true, force: true });
  }
  return build;
}
