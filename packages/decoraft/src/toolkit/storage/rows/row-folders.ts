import { join } from 'node:path';
import { DecoraftError, getErrorMessage, type Logger } from '../../base/index.js';
import type { Disk } from '../disk.js';
import { ifExists } from '../errors.js';

export const ROWS_DIRECTORY = 'rows';

const FOLDER = /^(?:live|snapshot)-(\d+)[^/]*/;

export const getFolderPath = (directory: string, folder: string): string =>
  join(directory, ROWS_DIRECTORY, folder);

export interface RowFoldersOptions {
  readonly disk: Disk;
  /** The directory of the log. */
  readonly directory: string;
  readonly logger: Logger;
}

/**
 * The folders with the files of rows. A folder is deleted when its last holder has released it. Holders are
 * the paths of snapshot files, open snapshots, checkpoints and databases.
 */
export class RowFolders {
  readonly #options: RowFoldersOptions;
  readonly #byHolder = new Map<unknown, string>();
  #lastNumber = 0;
  #removing: Promise<void> = Promise.resolve();
  #isClosed = false;
  /** The paths of the folders that could not be removed. */
  readonly #left = new Set<string>();

  constructor(options: RowFoldersOptions) {
    this.#options = options;
  }

  getPath(folder: string): string {
    return getFolderPath(this.#options.directory, folder);
  }

  /** Returns the name for a new folder. */
  add(holder: unknown, kind: 'live' | 'snapshot'): string {
    const folder = `${kind}-${++this.#lastNumber}`;
    this.hold(holder, folder);
    return folder;
  }

  /** Also releases the holder's previous folder. */
  hold(holder: unknown, folder: string | undefined): void {
    const previous = this.#byHolder.get(holder);
    if (folder) this.#byHolder.set(holder, this.#count(folder));
    else this.#byHolder.delete(holder);
    if (previous) this.#removeIfUnused(previous);
  }

  release(holder: unknown): void {
    this.hold(holder, undefined);
  }

  /**
   * Deletes what an earlier process has left. Its snapshots must hold their folders by now.
   *
   * @param keepsAll Only reserves the names.
   */
  async removeUnused(keepsAll = false): Promise<void> {
    // A simulated disk lists the paths of files.
    const names = (await ifExists(this.#options.disk.list(this.getPath('')))) ?? [];
    for (const folder of new Set(names.flatMap((name) => FOLDER.exec(name)?.[0] ?? []))) {
      this.#count(folder);
      if (!keepsAll) this.#removeIfUnused(folder);
    }
  }

  /**
   * Resolves when all released folders are gone. @throws DecoraftError `Unavailable` if one cannot be
   * removed.
   */
  async finishRemovals(): Promise<void> {
    await this.#removing;
    for (const path of this.#left) await this.#remove(path);
    if (this.#left.size > 0)
      throw new DecoraftError('Unavailable', `could not remove ${[...this.#left].join(', ')}`);
  }

  /** Deletes nothing afterwards, because another process may have the directory then. */
  close(): Promise<void> {
    this.#isClosed = true;
    return this.#removing;
  }

  #count(folder: string): string {
    this.#lastNumber = Math.max(this.#lastNumber, Number(FOLDER.exec(folder)![1]));
    return folder;
  }

  #removeIfUnused(folder: string): void {
    if (this.#isClosed || [...this.#byHolder.values()].includes(folder)) return;
    this.#removing = this.#removing.then(() => this.#remove(this.getPath(folder)));
  }

  /** One file at a time: the writes of the log need the same threads. */
  async #remove(path: string): Promise<void> {
    const { disk, logger } = this.#options;
    try {
      for (const name of (await ifExists(disk.list(path))) ?? []) await disk.remove(join(path, name));
      await disk.removeDirectory?.(path);
      this.#left.delete(path);
    } catch (thrown) {
      this.#left.add(path);
      logger.log('warn', `could not remove ${path}; the next start tries again`, {
        reason: getErrorMessage(thrown),
      });
    }
  }
}
