import { mkdirSync, rmSync } from 'node:fs';
import { copyFile, link, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { RocksDatabase } from '@harperfast/rocksdb-js';
import {
  DecoraftError,
  getErrorMessage,
  NO_BYTES,
  type RewriteOptions,
  type Row,
  type RowChange,
  type RowCheckpoint,
  type RowDatabase,
  type RowFile,
  type RowKey,
  type RowRange,
  Semaphore,
  sleep,
  systemClock,
} from '../../base/index.js';
import { canOpen, fillReserve, isShortage, releaseSpare } from '../../descriptors/index.js';
import { getRangeAfter } from '../../rows/index.js';
import { corrupted, ifExists, isCorrupted, toStorageError } from '../errors.js';
import { createOnThread, ENGINE_DESCRIPTORS, fitBounds, type OpenEngine, toEnginePath } from './engine.js';
import { Gaps } from './gaps.js';
import type { RowDirectory } from './row-directory.js';
import { isTableFile, measureRowFile, verifyRowFiles } from './row-files.js';
import { readBegunTime, RowRewrite, writeBegunTime } from './row-rewrite.js';

const NO_SPACE = /no space|quota exceeded|not enough space/i;
const DAMAGE = /corruption|no such file/i;
const BACKOFF_MS = 20;
const FULL_DISK_RETRY_MS = 500;
/** With slower flushes, creating the database would block the event loop for an election timeout. */
const SLOW_FLUSH_MS = 40;
/** A slower step of a scan has probably passed hundreds of deleted rows. */
const SLOW_STEP_MS = 0.15;
/** The engine only compacts after further writes, so it is forced to when the rows shrink to this part. */
const SHRUNK_FRACTION = 2 / 3;
/** One file is read in this time, so that damage is found before a peer or a command needs the rows. */
const SCRUB_INTERVAL_MS = 30_000;

/** The binding applies the first two to the lower and the upper bound, also in reverse. */
const SCAN_OPTIONS = { exclusiveStart: false, inclusiveEnd: false, asyncIO: false };

// Each checkpoint or compaction blocks one of the four threads that the logs of all groups need for their writes.
const checkpoints = new Semaphore(2);
const compactions = new Semaphore(1);
/** Each rewrite needs disk space, write buffers and a share of the event loop. */
const rewrites = new Semaphore(1);

interface EngineRow {
  readonly key: RowKey;
  readonly value?: Uint8Array;
}

/** Rows in RocksDB. An empty database has no files until its first write. */
export class RocksRows implements RowDatabase {
  readonly #directory: RowDirectory;
  readonly #open: OpenEngine;
  readonly #gaps = new Gaps();
  #path = '';
  #database: RocksDatabase | undefined;
  /** The table files of the last checkpoint, the next one to scrub first. */
  readonly #tables = new Map<string, RowFile>();
  /** Set once the database was to be created on another thread. That is only tried once. */
  #creation: Promise<void> | undefined;
  #isCreating = false;
  #hasBegunTime = false;
  /** The checkpoints and compactions that are running or waiting. */
  #busyCount = 0;
  #scrubbing: NodeJS.Timeout | undefined;
  #probing: NodeJS.Timeout | undefined;
  #checkpointing: Promise<unknown> | undefined;
  /** The largest size of the rows since the last forced compaction. */
  #peakBytes = 0;
  /** Above 0 while the disk is full, or descriptors are missing. */
  #retryAtMs = 0;
  #replacing: Promise<void> | undefined;
  #rewrite: RowRewrite | undefined;
  /** Never rejects. */
  #rewriting: Promise<unknown> | undefined;
  readonly #closing = new AbortController();

  constructor(directory: RowDirectory, open: OpenEngine) {
    this.#directory = directory;
    this.#open = open;
  }

  /** False for a snapshot that is only read. Its reader, such as a backup, can fail and try again. */
  get #isLive(): boolean {
    return !this.#database?.readOnly;
  }

  /** Opens the files of a snapshot: in place if they are only read, or else through links in a new folder. */
  async load(path: string, files: readonly RowFile[], readOnly: boolean): Promise<this> {
    try {
      if (readOnly) this.#path = path;
      else await this.#link(path, files);
      this.#database = this.#open(this.#path, { readOnly });
      if (!readOnly) this.#directory.begunMs = readBegunTime(this.#database);
      this.#hasBegunTime = true;
      return this;
    } catch (thrown) {
      const error = this.#explain(thrown);
      this.close();
      throw error;
    }
  }

  get(key: RowKey): Uint8Array | undefined {
    try {
      return this.#database?.getSync(key) as Uint8Array | undefined;
    } catch (thrown) {
      if (this.#isLive && releaseSpare(thrown)) return this.get(key);
      throw this.#explainRead(thrown);
    }
  }

  *scan(range: RowRange): Iterable<Row> {
    let lastKey: RowKey | undefined;
    try {
      if (!this.#database) return;
      for (const part of this.#gaps.divide(range)) {
        for (const row of this.#scan(this.#database, part)) {
          lastKey = row[0];
          yield row;
          this.#assertOpen();
        }
      }
    } catch (thrown) {
      if (!this.#isLive || !releaseSpare(thrown)) throw this.#explainRead(thrown);
      yield* this.scan(lastKey === undefined ? range : getRangeAfter(range, lastKey));
    }
  }

  write(changes: readonly RowChange[]): boolean {
    if (!this.#database && this.#directory.getFlushMs() > SLOW_FLUSH_MS) this.#creation ??= this.#create();
    if (this.#isCreating || this.#replacing || performance.now() < this.#retryAtMs) return false;
    fillReserve();
    try {
      const database = (this.#database ??= this.#open(this.#createFolder()));
      if (isShortage(database.getLastError())) {
        if (canOpen(ENGINE_DESCRIPTORS))
          this.#replacing = this.#replace(database).finally(() => (this.#replacing = undefined));
        return !this.#setFull(true);
      }
      if (this.#retryAtMs > 0 && !tryResume(database)) return !this.#setFull(true);
      // A write would block the event loop until the compaction has caught up.
      if (database.isWriteStalled()) return false;
      if (this.#rewrite?.isStalled) return false;
      if (!this.#hasBegunTime) writeBegunTime(database, this.#directory.clock.now());
      this.#hasBegunTime = true;
      this.#rewrite?.mirror(changes);
      for (const [key, value] of changes) {
        if (value) this.#gaps.fill(key);
        if (value) database.putSync(key, value);
        else database.removeSync(key);
      }
    } catch (thrown) {
      const error = this.#explain(thrown);
      if (error.code !== 'DiskFull' && error.code !== 'Overloaded') throw error;
      return !this.#setFull(true);
    }
    return !this.#setFull(false);
  }

  backOff(): Promise<void> {
    return sleep(systemClock, BACKOFF_MS);
  }

  checkpoint(bytes: number, onCaptured: () => void): Promise<RowCheckpoint> {
    const database = this.#database!;
    const earlier = this.#checkpointing;
    const creating = this.#directory.createCheckpoint(async (path) => {
      try {
        await earlier;
        await checkpoints.run(() => createCheckpoint(database, path));
        onCaptured();
        const files = await this.#measure(path);
        this.#compactIfShrunk(database, bytes);
        return files;
      } catch (thrown) {
        throw this.#explain(thrown);
      }
    });
    this.#checkpointing = this.#whileBusy(creating);
    return creating;
  }

  async rewrite(options: RewriteOptions): Promise<void> {
    if (!this.#database) return void (this.#directory.begunMs = Infinity);
    await rewrites.run(() => {
      const rewriting = this.#rewriteNow(this.#database!, options);
      this.#rewriting = rewriting.catch(() => undefined);
      return rewriting;
    });
  }

  async #rewriteNow(old: RocksDatabase, { bytes, pause, timeMs }: RewriteOptions): Promise<void> {
    const { disk, folders } = this.#directory;
    const assertCurrent = (): void => {
      this.#assertOpen();
      if (this.#replacing || this.#database !== old)
        throw new DecoraftError('Cancelled', 'the rows were replaced');
    };
    assertCurrent();
    const { freeBytes = Infinity } = (await disk.measureSpace?.(this.#path)) ?? {};
    if (freeBytes < bytes) {
      const message = `${this.#path} has ${freeBytes} bytes free, but a copy of the rows needs ${bytes}`;
      throw new DecoraftError('DiskFull', `${message}; free disk space`);
    }
    const holder = {};
    const folder = folders.add(holder, 'live');
    const path = folders.getPath(folder);
    let unused: RocksDatabase | undefined;
    try {
      assertDescriptors(path);
      mkdirSync(path, { mode: 0o700 });
      if (this.#directory.getFlushMs() > SLOW_FLUSH_MS) {
        // If the thread fails, the next line reports an error of the disk.
        await createOnThread(path, () => (unused = this.#open(path))).catch(() => undefined);
      }
      unused ??= this.#open(path);
      const copy = unused;
      writeBegunTime(copy, timeMs);
      this.#rewrite = new RowRewrite(old, copy);
      await this.#rewrite.run(() => pause().then(assertCurrent));
      while (this.#busyCount > 0) await this.backOff().then(assertCurrent);
      assertCurrent();
      this.#rewrite.assertIntact();
      unused = old;
      this.#switchTo(copy, folder);
      this.#peakBytes = bytes;
      this.#directory.begunMs = timeMs;
    } catch (thrown) {
      throw this.#explain(thrown);
    } finally {
      this.#rewrite = undefined;
      tryDestroy(unused);
      folders.release(holder);
    }
  }

  #switchTo(copy: RocksDatabase, folder: string): void {
    const { folders } = this.#directory;
    this.#database = copy;
    this.#path = folders.getPath(folder);
    // The copy uses the same names for other files.
    this.#tables.clear();
    folders.hold(this, folder);
  }

  /** Keeps a rewrite from replacing the database until `work` has settled. Never rejects. */
  async #whileBusy(work: Promise<unknown>): Promise<void> {
    this.#busyCount += 1;
    await work.catch(() => undefined);
    this.#busyCount -= 1;
  }

  #assertOpen(): void {
    if (this.#closing.signal.aborted)
      throw new DecoraftError('Cancelled', `the rows in ${this.#path} were closed`);
  }

  close(): void {
    if (!this.#closing.signal.aborted) this.#directory.closeAfter(this.#close());
  }

  async #close(): Promise<void> {
    this.#setFull(false);
    this.#closing.abort();
    if (this.#replacing) await this.#replacing;
    if (this.#rewriting) await this.#rewriting;
    // The engine would wait for it synchronously.
    await this.#checkpointing;
    if (this.#creation) await this.#creation;
    clearInterval(this.#scrubbing);
    try {
      // Unlike a close, this also succeeds on a full disk.
      if (this.#database?.readOnly) this.#database.close();
      else this.#database?.destroy();
    } finally {
      this.#directory.folders.release(this);
    }
  }

  /**
   * Continues with a copy of the database. After a flush or compaction has failed to open a file, RocksDB
   * refuses writes for good, and reopening it would lose the rows in its memory. Reads work meanwhile.
   */
  async #replace(stopped: RocksDatabase): Promise<void> {
    const { folders, logger } = this.#directory;
    const folder = folders.add(stopped, 'live');
    const path = folders.getPath(folder);
    logger.log('warn', 'RocksDB could not open a file and has stopped writing; copying its rows', { path });
    let unused: RocksDatabase | undefined;
    try {
      await this.#checkpointing;
      mkdirSync(path, { mode: 0o700 });
      const copy = this.#open(path);
      unused = copy;
      writeBegunTime(copy, readBegunTime(stopped));
      await new RowRewrite(stopped, copy).run(() => sleep(systemClock, 1).then(() => this.#assertOpen()));
      unused = stopped;
      this.#switchTo(copy, folder);
    } catch (thrown) {
      // Unless this reports damage, the next write tries again.
      if (!this.#closing.signal.aborted) this.#explain(thrown);
    }
    tryDestroy(unused);
    folders.release(stopped);
  }

  *#scan(database: RocksDatabase, range: RowRange): Iterable<Row> {
    const { from, isKeysOnly, isReversed: reverse = false, to } = range;
    const [start, end] = reverse ? [to, from] : [from, to];
    const options = { ...fitBounds(range), reverse, values: !isKeysOnly, ...SCAN_OPTIONS };
    let bound = start;
    let sinceMs = performance.now();
    const noteStep = (next: RowKey): void => {
      if (performance.now() - sinceMs < SLOW_STEP_MS || database.readOnly) return;
      this.#gaps.add(reverse ? { ...range, from: next, to: bound } : { ...range, from: bound, to: next });
    };
    for (const { key, value } of database.getRange(options) as Iterable<EngineRow>) {
      if (reverse ? key >= to : key < from) continue;
      if (reverse ? key < from : key >= to) break;
      noteStep(reverse ? `${key}\0` : key);
      yield [key, value ?? NO_BYTES];
      bound = reverse ? key : `${key}\0`;
      sinceMs = performance.now();
    }
    noteStep(end);
  }

  async #create(): Promise<void> {
    this.#isCreating = true;
    try {
      const path = this.#createFolder();
      await createOnThread(path, () => (this.#database = this.#open(path)));
    } catch (thrown) {
      // The next write creates the database itself, and reports an error of the disk.
      const reason = getErrorMessage(thrown);
      this.#directory.logger.log('warn', 'could not create the rows on another thread; retrying', { reason });
    } finally {
      this.#isCreating = false;
    }
  }

  #createFolder(): string {
    const { folders } = this.#directory;
    this.#path ||= folders.getPath(folders.add(this, 'live'));
    // An attempt on a full disk may have left files.
    rmSync(this.#path, { recursive: true, force: true });
    mkdirSync(this.#path, { recursive: true, mode: 0o700 });
    return this.#path;
  }

  async #link(from: string, files: readonly RowFile[]): Promise<void> {
    const to = this.#createFolder();
    for (const { name } of files) {
      const paths = [join(from, name), join(to, name)] as const;
      await (isTableFile(name) ? link(...paths).catch(() => copyFile(...paths)) : copyFile(...paths));
    }
    this.#setTables(files);
  }

  /** Reads only the files that the last checkpoint did not have. */
  async #measure(path: string): Promise<readonly RowFile[]> {
    const files: RowFile[] = [];
    for (const name of (await this.#directory.disk.list(path)).toSorted())
      files.push(this.#tables.get(name) ?? (await measureRowFile(this.#directory.disk, path, name)));
    if (!this.#scrubbing)
      await this.#warnOfCopies(
        path,
        files.find(({ name }) => isTableFile(name))!,
      );
    this.#setTables(files);
    return files;
  }

  async #warnOfCopies(path: string, { name }: RowFile): Promise<void> {
    if ((await ifExists(stat(join(this.#path, name))))?.nlink !== 1) return;
    const message = `${path} has no hard links, so each snapshot copies all rows; use another file system`;
    this.#directory.logger.log('warn', message);
  }

  #setTables(files: readonly RowFile[]): void {
    const names = new Set(files.map(({ name }) => name));
    for (const name of this.#tables.keys()) if (!names.has(name)) this.#tables.delete(name);
    for (const file of files) if (isTableFile(file.name)) this.#tables.set(file.name, file);
    this.#scrubbing ??= setInterval(() => void this.#scrub(), SCRUB_INTERVAL_MS).unref();
  }

  async #scrub(): Promise<void> {
    const [file] = this.#tables.values();
    if (!file) return;
    this.#tables.delete(file.name);
    this.#tables.set(file.name, file);
    const path = this.#path;
    try {
      await verifyRowFiles(this.#directory.disk, path, [file], true);
    } catch (thrown) {
      // A compaction may have replaced the file.
      const exists = await stat(join(path, file.name)).catch(() => undefined);
      if (exists && isCorrupted(thrown)) this.#directory.reportDamage(thrown);
    }
  }

  #compactIfShrunk(database: RocksDatabase, rowBytes: number): void {
    this.#peakBytes = Math.max(this.#peakBytes, rowBytes);
    if (rowBytes > SHRUNK_FRACTION * this.#peakBytes) return;
    this.#peakBytes = rowBytes;
    // The next write reports a failure.
    void this.#whileBusy(compactions.run(() => database.compact({ bottommost: true })));
  }

  /** Returns `isFull`. */
  #setFull(isFull: boolean): boolean {
    if (isFull !== this.#retryAtMs > 0) this.#directory.reportSpace(isFull);
    this.#retryAtMs = isFull ? performance.now() + FULL_DISK_RETRY_MS : 0;
    // Commands are refused meanwhile, so no write would notice that there is space.
    clearTimeout(this.#probing);
    if (isFull) this.#probing = setTimeout(() => this.#probe(), 2 * FULL_DISK_RETRY_MS).unref();
    return isFull;
  }

  #probe(): void {
    try {
      if (!this.write([])) this.#setFull(true);
    } catch {
      // The directory has received the error.
    }
  }

  /** A read cannot wait for a descriptor, because it may be part of a command. The group must stop then. */
  #explainRead(cause: unknown): DecoraftError {
    // A purge has closed the snapshot, and may have deleted its files. That is not damage.
    if (this.#closing.signal.aborted)
      return new DecoraftError('Unavailable', `the rows in ${this.#path} were closed; retry`, { cause });
    const error = this.#explain(cause);
    if (this.#isLive && error.code === 'Overloaded') this.#directory.reportDamage(error);
    return error;
  }

  /** Converts an error of the engine, and reports it unless space or descriptors are only missing. */
  #explain(cause: unknown): DecoraftError {
    const reason = getErrorMessage(cause);
    if (NO_SPACE.test(reason))
      return new DecoraftError('DiskFull', `${this.#path}: no disk space for rows; the log is unchanged`, {
        cause,
      });
    const file = join(this.#path, /\d+\.(?:sst|blob)/.exec(reason)?.[0] ?? '');
    const error = DAMAGE.test(reason)
      ? corrupted(file, Number(/offset (\d+)/.exec(reason)?.[1] ?? 0), reason, cause)
      : toStorageError(cause, `could not use the rows in ${this.#path}`);
    if (error.code !== 'Overloaded' && error.code !== 'Cancelled') this.#directory.reportDamage(error);
    return error;
  }
}

/** Refuses early if descriptors are missing: after a failed flush, all rows would have to be copied. */
async function createCheckpoint(database: RocksDatabase, path: string): Promise<void> {
  assertDescriptors(path);
  await database.createCheckpoint(toEnginePath(path));
}

function assertDescriptors(path: string): void {
  if (!canOpen(ENGINE_DESCRIPTORS)) {
    const message = `${path} needs ${ENGINE_DESCRIPTORS} free descriptors; raise the limit of open files`;
    throw new DecoraftError('Overloaded', message);
  }
}

function tryDestroy(database: RocksDatabase | undefined): void {
  try {
    database?.destroy();
  } catch {
    // Its folder is deleted in any case.
  }
}

/** Fails while the engine recovers by itself, which it tries every five seconds. */
function tryResume(database: RocksDatabase): boolean {
  try {
    database.resume();
    return true;
  } catch {
    return false;
  }
}
