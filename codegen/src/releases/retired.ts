/**
 * The list of the releases that were pruned or discarded. It tells them from releases that `git revert` has
 * deleted by accident, and keeps their numbers from being given again.
 */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname } from 'pathe';

export const RETIRED_FILE_NAME = 'retired.txt';

const HEAD = '# Written by `decoraft release`: the releases that were deleted on purpose. Commit it.\n';

export interface ReleaseName {
  readonly number: number;
  /** See `Code.id`. */
  readonly id: string;
}

/** @param directory The folder of releases. */
export function readRetired(directory: string): readonly ReleaseName[] {
  const lines = readList(directory).matchAll(/^(\d+)-([\da-f]+) /gm);
  return Array.from(lines, ([, number, id]) => ({ number: Number(number), id: id! }));
}

/** Lists a release as retired, and deletes its file if that exists. */
export function retire(path: string, reason: 'discarded' | 'pruned'): void {
  const directory = dirname(path);
  const [name] = basename(path).split('.');
  mkdirSync(directory, { recursive: true });
  writeFileSync(`${directory}/${RETIRED_FILE_NAME}`, `${readList(directory).trimEnd()}\n${name} ${reason}\n`);
  rmSync(path, { force: true });
}

function readList(directory: string): string {
  const path = `${directory}/${RETIRED_FILE_NAME}`;
  return existsSync(path) ? readFileSync(path, 'utf8') : HEAD;
}
