import { readdir, stat, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { parseSegmentName } from './log/segment.js';
import { parseSnapshotName } from './snapshots/snapshot-file.js';
import type { DiskUsage, VolumeSpace } from './storage.js';

/**
 * Measures a log on the real file system. Makes one call at a time, because the log's writes need the same
 * threads.
 */
export async function measureUsage(directory: string): Promise<DiskUsage> {
  const { bavail, blocks, bsize } = await statfs(directory);
  let logBytes = 0;
  let snapshotBytes = 0;
  for (const name of (await readdir(directory)).toSorted()) {
    // Compaction may have removed the file since.
    const { size } = await stat(join(directory, name)).catch(() => ({ size: 0 }));
    if (parseSegmentName(name) !== undefined) logBytes += size;
    else if (parseSnapshotName(name)) snapshotBytes = size;
  }
  return { freeBytes: bavail * bsize, totalBytes: blocks * bsize, logBytes, snapshotBytes };
}

/** Some network and FUSE file systems report no blocks at all. They must not count as full. */
export async function measureSpace(directory: string): Promise<VolumeSpace | undefined> {
  const { bavail, blocks, bsize } = await statfs(directory);
  return blocks > 0 ? { freeBytes: bavail * bsize, totalBytes: blocks * bsize } : undefined;
}
