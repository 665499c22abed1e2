/**
 * Windows cannot rename a file over one that is open, but it can rename the open file. So a file that may have
 * readers is replaced in two steps there, and recovery undoes the first step if the second is missing.
 */
import { basename, dirname, join } from 'node:path';
import type { Disk } from './disk.js';
import { ifExists, systemCode } from './errors.js';

const REPLACED = /\.\d+\.replaced$/;

/** Renames a flushed file durably. Readers of the old file keep its content. New readers must wait. */
export async function replaceFile(disk: Disk, from: string, to: string): Promise<void> {
  try {
    await disk.rename(from, to);
  } catch (thrown) {
    if (systemCode(thrown) !== 'EPERM') throw thrown;
    await replaceOpenFile(disk, from, to);
  }
  await disk.fsyncDirectory(dirname(to));
}

async function replaceOpenFile(disk: Disk, from: string, to: string): Promise<void> {
  // A removed file may keep its name until its last reader closes it.
  const names = await disk.list(dirname(to));
  let number = 1;
  while (names.includes(`${basename(to)}.${number}.replaced`)) number++;
  const replaced = `${to}.${number}.replaced`;
  await ifExists(disk.rename(to, replaced));
  await disk.rename(from, to);
  await disk.fsyncDirectory(dirname(to));
  await ifExists(disk.remove(replaced));
}

/** Completes or undoes each {@link replaceFile} that has failed, or that a crash has interrupted. */
export async function recoverReplacedFiles(disk: Disk, directory: string): Promise<void> {
  const names = await disk.list(directory);
  for (const name of names.filter((each) => REPLACED.test(each))) {
    const original = name.replace(REPLACED, '');
    if (names.includes(original)) await disk.remove(join(directory, name));
    else await disk.rename(join(directory, name), join(directory, original));
    await disk.fsyncDirectory(directory);
  }
}
