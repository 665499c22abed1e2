import { DecoraftError, noopLogger } from '../../base/index.js';
import type { LogReader } from '../../raft/index.js';
import { isCorrupted, systemCode, toStorageError } from '../errors.js';
import { LogView } from '../log/log-view.js';
import { createEntryReader } from '../log/read-entries.js';
import { recoverLog } from '../log/recovery.js';
import { METADATA_FILE, readMetadata } from '../metadata.js';
import { readOnlyDisk as disk } from '../node-disk.js';
import { getPlacedDirectory } from '../replica-store.js';
import { RowDirectory } from '../rows/row-directory.js';
import { type ExportedSnapshot, exportSnapshot } from '../snapshots/export.js';
import { openSnapshotFile, parseSnapshotName, type SnapshotPosition } from '../snapshots/snapshot-file.js';

/** A log as it was when it was read. If its node runs, files may vanish, and reads throw `Corrupted`. */
export interface ReadOnlyLog {
  readonly log: LogReader;
  /** The snapshots from which the log continues, oldest first. Omits those that fail to open, as a node does. */
  readonly snapshots: readonly ExportedSnapshot[];
}

/**
 * Opens the log in a directory without locking or changing it. Holds no file open.
 *
 * @throws DecoraftError `InvalidArgument` if it has no log, `Corrupted`, `Unimplemented`, `PermissionDenied`.
 */
export async function readLog(directory: string): Promise<ReadOnlyLog> {
  try {
    const metadata = await readMetadata(disk, directory);
    if (!metadata) throw new DecoraftError('InvalidArgument', `${directory} is not a data directory`);
    const source = { disk, directory, salt: metadata.salt };
    const { content, index } = await recoverLog(source);
    const log = new LogView(content, createEntryReader({ ...source, index }));
    const positions = (await disk.list(directory))
      .flatMap((name) => parseSnapshotName(name) ?? [])
      .filter((position) => log.term(position.index) === position.term)
      .toSorted((left, right) => left.index - right.index);
    const rows = new RowDirectory({ disk, directory, logger: noopLogger });
    const snapshots: ExportedSnapshot[] = [];
    for (const position of positions) {
      try {
        snapshots.push(await openSnapshot(rows, directory, position));
      } catch (thrown) {
        const isNeeded = position === positions.at(-1) && snapshots.length === 0 && log.firstIndex() > 1;
        if (isNeeded || !isCorrupted(thrown)) throw thrown;
      }
    }
    return { log, snapshots };
  } catch (thrown) {
    throw toStorageError(thrown, `could not read ${directory}`);
  }
}

async function openSnapshot(
  rows: RowDirectory,
  directory: string,
  position: SnapshotPosition,
): Promise<ExportedSnapshot> {
  const file = await openSnapshotFile(disk, directory, position, true);
  await file.close();
  await rows.verify(file.header);
  return exportSnapshot({
    ...file.header,
    chunks: () => readSnapshot(directory, position),
    openRows: () => rows.open(file.header, 'read'),
  });
}

async function* readSnapshot(directory: string, position: SnapshotPosition): AsyncGenerator<Uint8Array> {
  const file = await openSnapshotFile(disk, directory, position, true);
  try {
    yield* file.chunks();
  } finally {
    await file.close();
  }
}

const MAIN_GROUP = 'main';

/** The main group uses the data directory itself. */
export function getGroupDirectory(directory: string, group: string): string {
  return group === MAIN_GROUP ? directory : `${getPlacedDirectory(directory)}/${group}`;
}

/** Returns the groups that have a log in a data directory, the main group first. */
export async function listStoredGroups(directory: string): Promise<readonly string[]> {
  const groups: string[] = [];
  for (const group of [MAIN_GROUP, ...(await listNames(getPlacedDirectory(directory))).toSorted()])
    if ((await listNames(getGroupDirectory(directory, group))).includes(METADATA_FILE)) groups.push(group);
  return groups;
}

function listNames(path: string): Promise<readonly string[]> {
  return disk.list(path).catch((thrown: unknown) => {
    if (systemCode(thrown) === 'ENOENT' || systemCode(thrown) === 'ENOTDIR') return [];
    throw toStorageError(thrown, `could not read ${path}`);
  });
}
