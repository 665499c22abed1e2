/** The facts that a node reads about data directories before it opens one: their owners, and the marks of earlier starts. */
import { realpath } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { systemCode, toStorageError } from './errors.js';
import { readMetadata } from './metadata.js';
import { nodeDisk, readOnlyDisk } from './node-disk.js';

/** Each mark is an empty file in this folder, so a crash cannot leave half of one. */
export const MARKS_DIRECTORY = 'marks';

/** The errors of a path that is not a directory. */
const MISSING: ReadonlySet<string | undefined> = new Set(['ENOENT', 'ENOTDIR']);

/**
 * Returns the ID of the node whose data the directory has; `undefined` if it has none.
 *
 * @throws DecoraftError `Corrupted`, `Unimplemented`, `PermissionDenied`, `DiskFailed`
 */
export async function readDirectoryOwner(directory: string): Promise<string | undefined> {
  const metadata = await readMetadata(readOnlyDisk, directory).catch(ignoreMissing(directory));
  return metadata?.owner.nodeId;
}

/** Returns the names in a directory, sorted; none if it does not exist. */
export async function listNames(directory: string): Promise<readonly string[]> {
  const names = await readOnlyDisk.list(directory).catch(ignoreMissing(directory));
  return names?.toSorted() ?? [];
}

/** Whether two paths lead to one directory, which need not exist. */
export async function isSameDirectory(left: string, right: string): Promise<boolean> {
  return (await followLinks(left)) === (await followLinks(right));
}

function followLinks(path: string): Promise<string> {
  return realpath(path).catch(() => resolve(path));
}

export function readMarks(directory: string): Promise<readonly string[]> {
  return listNames(join(directory, MARKS_DIRECTORY));
}

/**
 * Replaces marks durably, and writes nothing if they are unchanged. The caller must hold the directory's lock.
 *
 * @param isReplaced Selects the marks that `marks` replaces. All others stay.
 */
export async function writeMarks(
  directory: string,
  marks: readonly string[],
  isReplaced: (mark: string) => boolean,
): Promise<void> {
  const known = (await readMarks(directory)).filter(isReplaced);
  const added = marks.filter((mark) => !known.includes(mark));
  const removed = known.filter((mark) => !marks.includes(mark));
  if (added.length + removed.length === 0) return;
  const folder = join(directory, MARKS_DIRECTORY);
  await nodeDisk.createDirectory(folder);
  for (const mark of added) await (await nodeDisk.open(join(folder, mark), 'create')).close();
  for (const mark of removed) await nodeDisk.remove(join(folder, mark));
  await nodeDisk.fsyncDirectory(folder);
}

function ignoreMissing(directory: string): (thrown: unknown) => undefined {
  return (thrown) => {
    if (!MISSING.has(systemCode(thrown))) throw toStorageError(thrown, `could not open ${directory}`);
  };
}
