/** The released versions of Decoraft: their recordings, and their files in git. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFileSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import { globSync } from 'tinyglobby';

export const ROOT = join(import.meta.dirname, '../..');
export const LIST_PATH = join(import.meta.dirname, 'released.json');

export interface Released {
  readonly version: string;
  readonly commit: string;
  /** The hash of its recording. */
  readonly checksum: string;
}

/** The oldest first. `record.ts` appends to this list. */
export const RELEASED = JSON.parse(readFileSync(LIST_PATH, 'utf8')) as readonly Released[];

export const getRecording = (version: string): string => join(import.meta.dirname, 'recordings', version);

/** Covers the names and the contents of all files. */
export function hashFolder(folder: string): string {
  const hash = createHash('sha256');
  for (const path of globSync('**', { cwd: folder, dot: true }).toSorted()) {
    const content = readFileSync(join(folder, path));
    hash.update(`${path}\0${content.length}\0`).update(content);
  }
  return hash.digest('hex');
}

/** `npm run mutations` runs the tests in a copy without git, whose libraries are links into the real clone. */
const CLONE = join(realpathSync(join(ROOT, 'node_modules/vitest')), '../..');

export function git(...args: string[]): Buffer {
  return execFileSync('git', args, { cwd: CLONE, maxBuffer: Infinity, stdio: 'pipe' });
}

/** Writes files of a commit into a folder; all of them if there are no `paths`. */
export function extract(commit: string, folder: string, ...paths: string[]): void {
  try {
    git('cat-file', '-e', commit);
  } catch (cause) {
    const remedy = 'in a shallow clone, run `git fetch --unshallow`';
    throw new Error(`git cannot read the released commit ${commit}; ${remedy}`, { cause });
  }
  execFileSync('tar', ['-x', '-C', folder], { input: git('archive', commit, ...paths) });
}
