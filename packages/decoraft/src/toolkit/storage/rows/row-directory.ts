import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { crc32 } from 'node:zlib';
import {
  type Clock,
  type CreateRowDatabase,
  type DecoraftError,
  type Logger,
  noopLogger,
  type RowCheckpoint,
  type RowDatabase,
  type RowFile,
  systemClock,
} from '../../base/index.js';
import { withReserve } from '../../descriptors/index.js';
import { type Disk, DiskSpaceMonitor } from '../disk.js';
import { corrupted, ifExists, toStorageError } from '../errors.js';
import { nodeDisk } from '../node-disk.js';
import { probeHardLinks } from '../probe.js';
import type { OpenOptions } from '../storage.js';
import { loadEngine, probeEnginePath } from './engine.js';
import { RocksRows } from './rocks-database.js';
import { isTableFile, readSmallFile, verifyRowFiles } from './row-files.js';
import { RowFolders, type RowFoldersOptions } from './row-folders.js';
import { SINGLE_FILE, SingleFileDatabase } from './single-file-database.js';

/** Makes the next start read all files. Contains the name and checksum of the file that has failed. */
const DAMAGE_NOTE = 'damaged';

/** The files that a snapshot lists. */
type ListedFiles = Pick<RowCheckpoint, 'files' | 'folder'>;

interface RowDirectoryOptions extends RowFoldersOptions, Pick<OpenOptions, 'onDamage' | 'onDiskFull'> {
  /** Whether `disk` wraps {@link nodeDisk} for a log, so that RocksDB can use the same paths. */
  readonly isNative?: boolean;
  readonly clock?: Clock;
}

/** The rows of one log: creates and opens their databases, and receives the failures of these. */
export class RowDirectory {
  readonly disk: Disk;
  readonly logger: Logger;
  readonly folders: RowFolders;
  /** Returns the duration of the last flush on this disk. The log sets it. */
  getFlushMs = (): number => 0;
  /** See `LogHistory.rowsSinceMs`. The live database sets it. */
  begunMs = Infinity;
  readonly clock: Clock;
  readonly #options: RowDirectoryOptions;
  readonly #space: DiskSpaceMonitor;
  readonly #usesEngine: boolean;
  #closing: Promise<unknown> = Promise.resolve();
  #damageNote: string | undefined;

  constructor(options: RowDirectoryOptions) {
    this.#options = options;
    this.disk = options.disk;
    this.clock = options.clock ?? systemClock;
    this.#usesEngine = options.isNative ?? options.disk === nodeDisk;
    this.logger = options.logger;
    this.folders = new RowFolders(options);
    this.#space = new DiskSpaceMonitor({
      clock: systemClock,
      logger: noopLogger,
      onDiskFull: (isFull) => this.reportSpace(isFull),
    });
  }

  /** See `RowFolders.removeUnused`. */
  async recover(keepsAll: boolean): Promise<void> {
    await this.folders.removeUnused(keepsAll);
    const note = await readSmallFile(this.disk, this.folders.getPath(DAMAGE_NOTE));
    this.#damageNote = note && new TextDecoder().decode(note);
  }

  /** See `NodeLog.loadRowEngine`. */
  async loadEngine(): Promise<CreateRowDatabase> {
    if (!this.#usesEngine) return () => new SingleFileDatabase(this);
    if (this.#options.isNative) await probeHardLinks(this.disk, this.#options.directory);
    const open = await loadEngine();
    // The name is as long as that of any later snapshot.
    await probeEnginePath(this.folders.getPath('probe-of-the-engine'));
    return () => new RocksRows(this, open);
  }

  /** See `StoredSnapshot.openRows`. */
  async open({ files, folder }: ListedFiles, mode: 'copy' | 'read'): Promise<RowDatabase | undefined> {
    const path = this.folders.getPath(folder);
    const first = files[0];
    if (!first) return undefined;
    if (first.name === SINGLE_FILE) return new SingleFileDatabase(this).load(path, first);
    const open = await loadEngine();
    const load = () => new RocksRows(this, open).load(path, files, mode === 'read');
    // Commands are refused during a wait, which a backup must not cause.
    return mode === 'read' ? load() : this.#space.waitFor(load);
  }

  /** Reads the table files only after damage, so that a start is fast. @throws DecoraftError `Corrupted` */
  async verify({ files, folder }: ListedFiles): Promise<void> {
    const path = this.folders.getPath(folder);
    await verifyRowFiles(this.disk, path, files, this.#damageNote !== undefined);
    const noted = files.find((file) => toNote(file) === this.#damageNote);
    if (noted)
      throw corrupted(join(path, noted.name), 0, 'the file was damaged before it entered the snapshot');
  }

  /** @param write Creates the folder, with durable files. */
  async createCheckpoint(write: (path: string) => Promise<readonly RowFile[]>): Promise<RowCheckpoint> {
    const release = (): void => this.folders.release(release);
    const folder = this.folders.add(release, 'snapshot');
    try {
      const files = await write(this.folders.getPath(folder));
      await this.disk.fsyncDirectory(this.folders.getPath(''));
      return { folder, files, release };
    } catch (thrown) {
      release();
      throw toStorageError(thrown, `could not write ${this.folders.getPath(folder)}`);
    }
  }

  reportSpace(isFull: boolean): void {
    this.logger.log(
      'warn',
      isFull
        ? 'the disk is full, or no file descriptor is free; rows wait until that ends'
        : 'rows can be written again',
    );
    this.#options.onDiskFull?.(isFull);
  }

  /** Synchronous, because the process may end next. */
  reportDamage(error: DecoraftError): void {
    const { file = '' } = (error.data ?? {}) as { readonly file?: string };
    this.#damageNote ??= '';
    try {
      if (isTableFile(file) && existsSync(file))
        this.#damageNote = toNote({
          name: basename(file),
          checksum: crc32(withReserve(() => readFileSync(file))),
        });
      const note = this.#damageNote;
      if (this.#usesEngine) withReserve(() => writeFileSync(this.folders.getPath(DAMAGE_NOTE), note));
    } catch {
      // The engine finds the damage again.
    }
    this.#options.onDamage?.(error);
  }

  /** Must be called when a new snapshot has replaced those that may be damaged. */
  async forgetDamage(): Promise<void> {
    if (this.#damageNote === undefined) return;
    this.#damageNote = undefined;
    await ifExists(this.disk.remove(this.folders.getPath(DAMAGE_NOTE)));
  }

  /** Makes {@link close} wait for the last work of a database. If that fails, the next start deletes its files. */
  closeAfter(closing: Promise<unknown>): void {
    this.#closing = Promise.allSettled([this.#closing, closing]).then(() => undefined);
  }

  async close(): Promise<void> {
    this.#space.stop();
    await this.#closing;
    await this.folders.close();
  }
}

const toNote = ({ checksum, name }: Omit<RowFile, 'bytes'>): string => `${name} ${checksum}\n`;
