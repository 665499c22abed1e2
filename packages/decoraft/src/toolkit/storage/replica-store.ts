import { join } from 'node:path';
import { noopLogger, type Random, systemClock, systemRandom } from '../base/index.js';
import { LOCK_FILE } from './directory-lock.js';
import type { Disk } from './disk.js';
import { durableStorage, type DurableStorageOptions } from './durable-storage.js';
import { systemCode, toStorageError } from './errors.js';
import { memoryStorage } from './memory-storage.js';
import { METADATA_FILE } from './metadata.js';
import { nodeDisk } from './node-disk.js';
import { createRetryingDisk } from './retrying-disk.js';
import { ROWS_DIRECTORY } from './rows/row-folders.js';
import type { Storage } from './storage.js';

/** The storages of groups that come and go. Methods reject like `Storage.open`. */
export interface ReplicaStore {
  /** Lists the groups that have a storage, which may be empty. */
  list(): Promise<readonly string[]>;
  /** Returns the storage of a group. Opening it creates it. */
  get(group: string, options: Pick<DurableStorageOptions, 'segmentBytes' | 'startsSmall'>): Storage;
  /**
   * Deletes the storage of a group, whose log must be closed. Atomic: after a failure or a crash, the storage
   * is either complete, or empty with a new disk ID.
   */
  remove(group: string): Promise<void>;
}

/** The metadata file has this name while the other files are deleted. */
const REMOVED_FILE = 'removed';

/** The part of a data directory that holds all groups but `main`. A node deletes directories in it. */
export function getPlacedDirectory(dataDir: string): string {
  return `${dataDir}/placed`;
}

/** The port `replicas` of `assembleNode`: keeps each placed group in a subdirectory of `directory`. */
export function durableReplicaStore(directory: string, options: DurableStorageOptions = {}): ReplicaStore {
  const { clock = systemClock, isNested = false, logger = noopLogger } = options;
  const disk = createRetryingDisk(options.disk ?? nodeDisk, { clock, logger });
  const guard = <Result>(work: Promise<Result>): Promise<Result> =>
    work.catch((error: unknown) => {
      throw toStorageError(error, `could not change ${directory}`);
    });
  return {
    async list() {
      // A simulated disk lists the paths of files.
      const names = await guard(listIfPresent(disk, directory));
      return [...new Set(names.map((name) => name.split('/')[0]!))].toSorted();
    },
    get(group, sizes) {
      const path = join(directory, group);
      const storage = durableStorage(path, { ...options, ...sizes });
      return {
        ...storage,
        async open(owner) {
          const names = await guard(listIfPresent(disk, path));
          if (names.includes(REMOVED_FILE)) await guard(removeLog(disk, path, isNested));
          return storage.open(owner);
        },
      };
    },
    remove: (group) => guard(removeLog(disk, join(directory, group), isNested)),
  };
}

/** A disk ID must never outlast its log, and a part of a log must never be opened. */
async function removeLog(disk: Disk, path: string, isNested: boolean): Promise<void> {
  const names = await listIfPresent(disk, path);
  if (names.length > 0) {
    const lock = await disk.lock(path, isNested);
    try {
      if (names.includes(METADATA_FILE))
        await disk.rename(join(path, METADATA_FILE), join(path, REMOVED_FILE));
      await disk.fsyncDirectory(path);
      const kept = [METADATA_FILE, REMOVED_FILE, LOCK_FILE, ROWS_DIRECTORY];
      for (const name of names) if (!kept.includes(name)) await disk.remove(join(path, name));
      await disk.fsyncDirectory(path);
      if (names.includes(METADATA_FILE) || names.includes(REMOVED_FILE))
        await disk.remove(join(path, REMOVED_FILE));
      // A marker that returned after a power cut would delete the next log.
      await disk.fsyncDirectory(path);
    } finally {
      await lock.release();
    }
  }
  await disk.removeDirectory?.(path);
}

async function listIfPresent(disk: Disk, path: string): Promise<readonly string[]> {
  try {
    return await disk.list(path);
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return [];
    throw error;
  }
}

/** Keeps all groups in memory, for tests. */
export function memoryReplicaStore(random: Random = systemRandom): ReplicaStore {
  const storages = new Map<string, Storage>();
  return {
    list: async () => [...storages.keys()],
    get(group) {
      const storage = storages.get(group) ?? memoryStorage(random);
      storages.set(group, storage);
      return storage;
    },
    remove: async (group) => void storages.delete(group),
  };
}
