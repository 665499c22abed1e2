import { DecoraftError, type RowDatabase } from '../../base/index.js';
import type { StoredSnapshot } from '../../raft/index.js';
import { isCorrupted } from '../errors.js';
import type { RowDirectory } from '../rows/row-directory.js';
import { readRowFile } from '../rows/row-files.js';
import type { SnapshotFile } from './snapshot-file.js';

/** Combines an open snapshot file with its rows, which stay on the disk until it is closed. */
export function toStoredSnapshot(
  file: SnapshotFile,
  rows: RowDirectory,
  onClose: () => void,
): StoredSnapshot {
  const { folder, ...description } = file.header;
  rows.folders.hold(file, folder);
  /**
   * These databases use the files in place. A purge may close the snapshot while a backup still reads them.
   */
  const readers: RowDatabase[] = [];
  return {
    ...description,
    chunks: (from) => file.chunks(from),
    async *contents(from) {
      yield* file.chunks(from);
      let skipped = from - description.dataBytes;
      try {
        for (const listed of description.files) {
          if (skipped < listed.bytes)
            yield* readRowFile(rows.disk, rows.folders.getPath(folder), listed, Math.max(0, skipped));
          skipped -= listed.bytes;
        }
      } catch (thrown) {
        // The live database and all later snapshots share the file.
        if (isCorrupted(thrown) && !file.isClosed) rows.reportDamage(thrown);
        throw thrown;
      }
    },
    async openRows(mode) {
      if (file.isClosed)
        throw new DecoraftError(
          'Unavailable',
          `the snapshot at index ${description.index} was closed; retry`,
        );
      const database = await rows.open(file.header, mode);
      if (database && mode === 'read') readers.push(database);
      return database;
    },
    close() {
      for (const database of readers.splice(0)) database.close();
      rows.folders.release(file);
      onClose();
      return file.close();
    },
  };
}
