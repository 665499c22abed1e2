import { join } from 'node:path';
import {
  type Clock,
  DecoraftError,
  getErrorMessage,
  type Logger,
  noopLogger,
  type Random,
  systemClock,
  systemRandom,
} from '../base/index.js';
import { openReserve } from '../descriptors/index.js';
import { type Disk, lengthWithoutTrailingZeros, readAll } from './disk.js';
import { assertKnownFormat } from './earlier-formats.js';
import { corrupted, toStorageError } from './errors.js';
import { DurableLog } from './log/durable-log.js';
import { LogView } from './log/log-view.js';
import { createEntryReader } from './log/read-entries.js';
import { recoverLog, repairLog } from './log/recovery.js';
import {
  createSegment,
  DEFAULT_SEGMENT_BYTES,
  getSegmentBytes,
  MIN_SEGMENT_BYTES,
  parseSegmentName,
  segmentPath,
} from './log/segment.js';
import { SegmentWriter } from './log/segment-writer.js';
import { type Metadata, METADATA_FILE, readMetadata, resolveLogOwner, writeMetadata } from './metadata.js';
import { excludeFromGit, isUnfinished, nodeDisk } from './node-disk.js';
import { checkDescriptorLimit, probeFileSystem, requireSupport } from './probe.js';
import { recoverReplacedFiles } from './replace-file.js';
import { createRetryingDisk } from './retrying-disk.js';
import { RowDirectory } from './rows/row-directory.js';
import { recoverSnapshots, SnapshotFiles } from './snapshots/snapshot-store.js';
import type { LogOwner, LogStoreWithStatistics, OpenOptions, Storage } from './storage.js';

/** Options of {@link durableStorage}. */
export interface DurableStorageOptions {
  /** Logs records that recovery discarded (`warn`) and failures (`error`). By default that of the group. */
  readonly logger?: Logger;
  /**
   * Size of a segment file in bytes; at least 4,096, 16 MiB by default. The disk needs space for one more
   * segment than are in use. A larger batch gets a segment of its own size.
   */
  readonly segmentBytes?: number;
  /**
   * Whether the first segment has 64 KiB, and each further one four times the size of the previous one, up to
   * `segmentBytes`. False by default. May change between restarts.
   */
  readonly startsSmall?: boolean;
  /**
   * Whether this process has locked an enclosing directory, which keeps other nodes out. The lock of this one
   * then starts no program, which would block the event loop for tens of milliseconds.
   *
   * @internal
   */
  readonly isNested?: boolean;
  /**
   * Maximum memory for cached entries in bytes; 32 MiB by default. Entries that are not durable yet are kept
   * beyond this limit. Older entries are read from disk on demand, which blocks the event loop.
   */
  readonly cacheBytes?: number;
  /**
   * Number of snapshots to keep; at least 1, 2 by default. Older ones replace a newest snapshot that the disk
   * has damaged.
   */
  readonly keptSnapshots?: number;
  /** The file system; {@link nodeDisk} by default. */
  readonly disk?: Disk;
  /** Times flushes, and the retries while the disk is full; the system clock by default. */
  readonly clock?: Clock;
  /** Random source for the directory's salt; the system's by default. */
  readonly random?: Random;
}

const DEFAULT_CACHE_BYTES = 32 << 20;
const DEFAULT_KEPT_SNAPSHOTS = 2;

/** A durable storage, whose log keeps statistics. */
export interface DurableStorage extends Storage {
  open(options: OpenOptions): Promise<LogStoreWithStatistics>;
}

/**
 * Creates a storage that keeps its log in `directory`. The directory is created if missing and belongs to one
 * node permanently.
 *
 * Throws a DecoraftError `InvalidArgument` if a segment size, cache size or number of snapshots is out of
 * range.
 */
export function durableStorage(directory: string, options: DurableStorageOptions = {}): DurableStorage {
  const segmentBytes = options.segmentBytes ?? DEFAULT_SEGMENT_BYTES;
  if (!Number.isSafeInteger(segmentBytes) || segmentBytes < MIN_SEGMENT_BYTES) {
    throw new DecoraftError(
      'InvalidArgument',
      `segmentBytes must be an integer of at least ${MIN_SEGMENT_BYTES}, got ${segmentBytes}`,
    );
  }
  const location: Omit<StorageLocation, 'logger'> = {
    directory,
    segmentBytes,
    startsSmall: options.startsSmall ?? false,
    isNested: options.isNested ?? false,
    cacheBytes: validateCacheBytes(options.cacheBytes),
    keptSnapshots: validateKeptSnapshots(options.keptSnapshots),
    disk: options.disk ?? nodeDisk,
    clock: options.clock ?? systemClock,
    random: options.random ?? systemRandom,
  };
  return {
    async open(owner) {
      try {
        const logger = options.logger ?? owner.logger ?? noopLogger;
        return await openDirectory({ ...location, logger }, owner);
      } catch (error) {
        throw toStorageError(error, `could not open ${directory}`);
      }
    },
  };
}

function validateCacheBytes(cacheBytes = DEFAULT_CACHE_BYTES): number {
  if (cacheBytes >= 0) return cacheBytes;
  throw new DecoraftError('InvalidArgument', `cacheBytes must be at least 0, got ${cacheBytes}`);
}

function validateKeptSnapshots(keptSnapshots = DEFAULT_KEPT_SNAPSHOTS): number {
  if (Number.isSafeInteger(keptSnapshots) && keptSnapshots >= 1) return keptSnapshots;
  throw new DecoraftError(
    'InvalidArgument',
    `keptSnapshots must be an integer of at least 1, got ${keptSnapshots}`,
  );
}

type StorageLocation = Required<DurableStorageOptions> & { readonly directory: string };

async function openDirectory(given: StorageLocation, options: OpenOptions): Promise<LogStoreWithStatistics> {
  const { clock, directory, isNested, logger } = given;
  const isNative = given.disk === nodeDisk;
  if (isNative) {
    checkDescriptorLimit();
    openReserve();
  }
  const retries = new AbortController();
  const retryOptions = { clock, logger, signal: retries.signal };
  const disk = createRetryingDisk(given.disk, retryOptions);
  const location = { ...given, disk };
  await requireSupport(directory, 'create and flush a directory', disk.createDirectory(directory));
  // Refuses another format before the lock is taken, because that writes a file.
  if (isNative) await assertKnownFormat(directory, disk);
  const lock = await requireSupport(directory, 'lock a file', disk.lock(directory, isNested));
  try {
    if (isNative && !isNested) await probeFileSystem(disk, directory);
    const known = await readMetadata(disk, directory);
    const owner = resolveLogOwner(known?.owner, options, directory);
    const hasSegments = await checkSegments(location, known !== undefined);
    const { lastPurge, salt } = known ?? (await createLog(location, owner, hasSegments));
    const recovered = await recoverLog({ disk, directory, salt });
    const { content, index } = recovered;
    const view = new LogView(content, createEntryReader({ disk, directory, salt, index }));
    await recoverReplacedFiles(disk, directory);
    const found = await recoverSnapshots(location, view);
    if (found.damage && !options.canRepair) throw found.damage;
    // Record a new cluster id only after recovery, which changes nothing if it fails.
    if (known && owner.clusterId !== known.owner.clusterId)
      await writeMetadata(disk, directory, { owner, salt, lastPurge });
    // A node must also start with a full disk.
    if (isNative && !isNested) await excludeFromGit(directory).catch(() => undefined);
    // The log and the rows each report when they run out of space, and when they have it again.
    let fullCount = 0;
    const onDiskFull = (isFull: boolean): void => options.onDiskFull?.((fullCount += isFull ? 1 : -1) > 0);
    const rows = new RowDirectory({ ...location, ...options, logger, isNative, onDiskFull });
    const snapshots = new SnapshotFiles(found, { ...location, rows });
    await snapshots.recoverRows();
    const state = await repairLog(recovered, { ...location, salt });
    view.recoverSnapshot(found.newest);
    // A snapshot may wait unnoticed. Without its next segment, the log soon stops, as on a full disk.
    const logDisk = createRetryingDisk(given.disk, { ...retryOptions, onWaiting: onDiskFull });
    const segments = new SegmentWriter(state, { ...location, disk: logDisk, salt, onDiskFull });
    return new DurableLog({
      ...location,
      metadata: { owner, salt, lastPurge },
      view,
      segments,
      snapshots,
      rows,
      lock,
      retries,
    });
  } catch (error) {
    await lock.release().catch((failure: unknown) => {
      logger.log('error', `could not release the lock: ${getErrorMessage(failure)}`, { directory });
    });
    throw error;
  }
}

/** Initializes a new directory for its owner. */
async function createLog(
  location: StorageLocation,
  owner: LogOwner,
  hasSegments: boolean,
): Promise<Metadata> {
  const { clock, directory, disk, random } = location;
  const segmentBytes = getSegmentBytes(location, 1);
  // The first segment is created before the metadata: if there is metadata, a missing segment means data
  // loss.
  if (!hasSegments) await (await createSegment(disk, directory, 1, segmentBytes)).file.close();
  const metadata = {
    owner,
    salt: createSalt(random),
    lastPurge: { index: 0, timeMs: Math.floor(clock.now()) },
  };
  await writeMetadata(disk, directory, metadata);
  return metadata;
}

/**
 * Whether there are segments. Without metadata there may only be the first one, still empty, from an
 * interrupted first start.
 */
async function checkSegments({ directory, disk }: StorageLocation, hasMetadata: boolean): Promise<boolean> {
  const names = await disk.list(directory);
  const unfinished = hasMetadata ? undefined : names.find(isUnfinished);
  if (unfinished !== undefined) {
    const message = `${directory} holds an unfinished restore; repeat it, or delete ${unfinished} to start empty`;
    throw new DecoraftError('InvalidArgument', message);
  }
  const sequences = names.map(parseSegmentName).filter((sequence) => sequence !== undefined);
  if (hasMetadata) {
    if (sequences.length === 0) throw corrupted(segmentPath(directory, 1), 0, 'all segments are missing');
    return true;
  }
  for (const sequence of sequences) {
    if (sequence !== 1 || !(await isEmptySegment(disk, segmentPath(directory, sequence)))) {
      throw corrupted(join(directory, METADATA_FILE), 0, 'the file is missing although there are segments');
    }
  }
  return sequences.length > 0;
}

async function isEmptySegment(disk: Disk, path: string): Promise<boolean> {
  const file = await disk.open(path, 'existing');
  try {
    return lengthWithoutTrailingZeros(await readAll(file, 0, await file.size())) === 0;
  } finally {
    await file.close();
  }
}

/** Never 0, because the salt is also the disk id. */
function createSalt(random: Random): number {
  return 1 + Math.floor(random() * 0xffff_ffff);
}
