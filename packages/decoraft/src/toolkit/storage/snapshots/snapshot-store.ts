import { join } from 'node:path';
import {
  DecoraftError,
  getErrorMessage,
  type Logger,
  type RowCheckpoint,
  type RowFile,
  Semaphore,
} from '../../base/index.js';
import type {
  AppendBatch,
  IncomingSnapshot,
  Index,
  SnapshotDescription,
  SnapshotMetadata,
  StoredSnapshot,
} from '../../raft/index.js';
import { type Disk, isDiskFull } from '../disk.js';
import { corrupted, isCorrupted } from '../errors.js';
import type { LogView } from '../log/log-view.js';
import { replaceFile } from '../replace-file.js';
import type { RowDirectory } from '../rows/row-directory.js';
import {
  INCOMING_FILE,
  IncomingSnapshotFile,
  isSameSnapshot,
  removeSnapshotFile,
} from './incoming-snapshot.js';
import {
  checkSnapshotFile,
  findHeader,
  openSnapshotFile,
  parseSnapshotName,
  type SnapshotFile,
  snapshotPath,
  type SnapshotPosition,
  writeSnapshotFile,
} from './snapshot-file.js';
import { toStoredSnapshot } from './stored-snapshot.js';

export interface SnapshotFilesOptions {
  readonly disk: Disk;
  readonly directory: string;
  readonly logger: Logger;
  /** Number of snapshots to keep, at least 1. Older ones are used if the disk damages the newest. */
  readonly keptSnapshots: number;
  readonly rows: RowDirectory;
}

/**
 * The snapshots of a log, one per file. Operations run one at a time, in call order. Snapshots from a leader
 * have their own queue, so that they never wait until this node has written a snapshot of its own.
 */
export class SnapshotFiles {
  readonly #options: SnapshotFilesOptions;
  /** Snapshots whose index and term the log has, newest first. */
  #known: readonly SnapshotPosition[];
  /**
   * The snapshot whose data recovery has just verified, until it is first read. That read compares the
   * checksum again before the state machines use the data.
   */
  #justChecked: SnapshotPosition | undefined;
  /** See {@link RecoveredSnapshots.damage}. */
  #damage: DecoraftError | undefined;
  /** The paths of damaged snapshots. They stay until another one is in effect. */
  readonly #abandoned = new Set<string>();
  #last: Promise<unknown> = Promise.resolve();
  #lastIncoming: Promise<unknown> = Promise.resolve();
  readonly #commits = new Semaphore(1);
  #incoming: IncomingSnapshotFile | undefined;
  /** Complete, durable snapshots from leaders that are not installed yet, by index and term. */
  readonly #received = new Map<string, SnapshotPosition>();
  readonly #open = new Set<SnapshotFile>();
  readonly #readers = new Set<StoredSnapshot>();
  /** Set from {@link outdate} until the next snapshot is saved. */
  #isOutdated = false;
  /** The readers of outdated snapshots. */
  #oldReaders = new Set<StoredSnapshot>();
  /** The size of the files of the snapshot that was last saved or opened. */
  rowBytes = 0;

  constructor({ damage, known }: RecoveredSnapshots, options: SnapshotFilesOptions) {
    this.#damage = damage;
    this.#known = known;
    this.#justChecked = known[0];
    this.#options = options;
  }

  /** Deletes the rows that no snapshot lists. Must precede all other calls. */
  async recoverRows(): Promise<void> {
    const { directory, disk, rows } = this.#options;
    for (const name of await disk.list(directory)) {
      const path = join(directory, name);
      if (name === INCOMING_FILE || parseSnapshotName(name))
        rows.folders.hold(path, (await findHeader(disk, path))?.folder);
    }
    // The damaged file may list any folder.
    await rows.recover(this.#damage !== undefined);
  }

  /** Saves a snapshot durably, unless there is a newer one. */
  save(
    metadata: SnapshotMetadata,
    chunks: AsyncIterable<Uint8Array>,
    checkpoint?: RowCheckpoint,
  ): Promise<void> {
    return this.#inTurn(async () => {
      const isRenewal = this.#isOutdated;
      if (metadata.index <= (this.#known[0]?.index ?? 0) && !(isRenewal && this.#hasNewest(metadata))) return;
      const { directory, disk, rows } = this.#options;
      const { files = [], folder = '' } = checkpoint ?? {};
      // The owner of the checkpoint releases it after the last chunk.
      rows.folders.hold(this, folder);
      const temporary = await writeSnapshotFile(
        disk,
        directory,
        { ...metadata, files, folder },
        chunks,
      ).catch((error: unknown) => {
        rows.folders.release(this);
        throw error;
      });
      await this.#commit(temporary, { ...metadata, folder });
      rows.folders.release(this);
      this.rowBytes = sumBytes(files);
      if (isRenewal) {
        this.#isOutdated = false;
        this.#oldReaders = new Set(this.#readers);
      }
      await this.#activate(metadata);
    });
  }

  /** See `LogHistory.outdateSnapshot`. */
  outdate(): void {
    this.#isOutdated = true;
  }

  get hasOldReaders(): boolean {
    return this.#oldReaders.size > 0;
  }

  /** Closes the readers of outdated snapshots, and removes all snapshots but the newest, with their rows. */
  removeOutdated(): Promise<void> {
    const { directory, disk, rows } = this.#options;
    return this.#inTurn(async () => {
      if (this.#isOutdated) throw new DecoraftError('Cancelled', 'no snapshot has replaced the outdated one');
      for (const reader of this.#oldReaders) await reader.close();
      this.#known = this.#known.slice(0, 1);
      // An earlier process may have received a later snapshot without installing it.
      await this.#inIncomingTurn(async () => {
        for (const position of await listSnapshots(disk, directory)) {
          if (!this.#hasNewest(position) && !this.#received.has(toKey(position)))
            await removeSnapshotFile(rows, snapshotPath(directory, position));
        }
      });
      await rows.folders.finishRemovals();
    });
  }

  /**
   * See `LogStore.receiveSnapshot`. A received snapshot takes effect only once the log installs it, through
   * {@link activate}.
   */
  receive(description: SnapshotDescription): Promise<IncomingSnapshot> {
    return this.#inIncomingTurn(async () => {
      if (!this.#incoming || !isSameSnapshot(this.#incoming.header, description)) {
        await this.#discardIncoming();
        const { directory, rows } = this.#options;
        this.#incoming = await IncomingSnapshotFile.open(rows, directory, description);
      }
      return this.#guard(this.#incoming);
    });
  }

  /** The reason why the batch's snapshot cannot be installed; `undefined` if it can, or if there is none. */
  getInstallProblem({ snapshot }: AppendBatch): string | undefined {
    if (!snapshot || this.#received.has(toKey(snapshot)) || this.#hasNewest(snapshot)) return undefined;
    return `the snapshot of index ${snapshot.index} and term ${snapshot.term} was not received`;
  }

  /** Makes a received snapshot the newest, once the log durably begins after it. */
  activate(position: SnapshotPosition): Promise<void> {
    const before = this.#incoming;
    return this.#inTurn(() => this.#activate(position, before));
  }

  /**
   * Opens the newest intact snapshot from which the log can continue. Returns `undefined` if there is none
   * and the log has all entries. Otherwise rejects with `Corrupted`.
   *
   * @param beginning The last compacted index. Older snapshots are ignored.
   */
  read(beginning: Index): Promise<StoredSnapshot | undefined> {
    return this.#inTurn(async () => {
      if (this.#damage) throw this.#damage;
      for (const position of this.#known) {
        try {
          return await this.#openFile(position);
        } catch (error) {
          const rest = this.#known.filter(({ index }) => index < position.index && index >= beginning);
          if (!isCorrupted(error) || (rest.length === 0 && beginning > 0)) throw error;
          reportDamaged(this.#options.logger, error);
          this.#known = rest;
        }
      }
      return undefined;
    });
  }

  /** See `NodeLog.abandonSnapshots`. */
  abandon<Result>(
    salvage: (chunks: AsyncIterable<Uint8Array>) => Promise<Result>,
  ): Promise<Result | undefined> {
    const { directory, disk } = this.#options;
    return this.#inTurn(async () => {
      const positions = await listSnapshots(disk, directory);
      this.#known = [];
      for (const position of positions) this.#abandoned.add(snapshotPath(directory, position));
      for (const position of positions) {
        try {
          const file = await openSnapshotFile(disk, directory, position);
          try {
            return await salvage(file.chunks());
          } finally {
            await file.close();
          }
        } catch (error) {
          if (!isCorrupted(error)) throw error;
        }
      }
      return undefined;
    });
  }

  /** Waits for pending operations, then closes all files. */
  async close(): Promise<void> {
    await this.#last;
    await this.#lastIncoming;
    for (const file of this.#open) await file.close();
    await this.#incoming?.close();
    this.#incoming = undefined;
  }

  /** A snapshot that this node took at the same index and term is as good as the leader's. */
  #hasNewest({ index, term }: SnapshotPosition): boolean {
    const newest = this.#known[0];
    return newest?.index === index && newest.term === term;
  }

  #inTurn<Result>(work: () => Promise<Result>): Promise<Result> {
    const done = this.#last.then(work);
    this.#last = done.catch(() => undefined);
    return done;
  }

  #inIncomingTurn<Result>(work: () => Promise<Result>): Promise<Result> {
    const done = this.#lastIncoming.then(work);
    this.#lastIncoming = done.catch(() => undefined);
    return done;
  }

  async #openFile(position: SnapshotPosition): Promise<StoredSnapshot> {
    const { directory, disk, rows } = this.#options;
    const isChecked = position === this.#justChecked;
    this.#justChecked = undefined;
    const file = await this.#commits.run(() => openSnapshotFile(disk, directory, position, isChecked));
    this.#open.add(file);
    const stored = toStoredSnapshot(file, rows, () => {
      this.#open.delete(file);
      this.#readers.delete(stored);
      this.#oldReaders.delete(stored);
    });
    this.#readers.add(stored);
    try {
      await rows.verify(file.header);
    } catch (error) {
      await stored.close();
      throw error;
    }
    this.rowBytes = sumBytes(stored.files);
    return stored;
  }

  /** Renames a flushed file. One at a time: an own and a received snapshot may have the same name. */
  #commit(temporary: string, snapshot: SnapshotPosition & { readonly folder: string }): Promise<void> {
    const { directory, disk, rows } = this.#options;
    const path = snapshotPath(directory, snapshot);
    return this.#commits.run(async () => {
      await replaceFile(disk, temporary, path);
      this.#abandoned.delete(path);
      rows.folders.hold(path, snapshot.folder);
      rows.folders.release(temporary);
    });
  }

  /** Rejects calls after the log was closed or another snapshot replaced this one. */
  #guard(incoming: IncomingSnapshotFile): IncomingSnapshot {
    const inTurn = <Result>(work: () => Promise<Result>): Promise<Result> =>
      this.#inIncomingTurn(async () => {
        if (this.#incoming === incoming) return work();
        throw new DecoraftError(
          'Unavailable',
          'this snapshot transfer was cancelled: the log was closed or another snapshot replaced it',
        );
      });
    return {
      get receivedBytes() {
        return incoming.receivedBytes;
      },
      write: (data) => inTurn(() => this.#write(incoming, data)),
      finish: () => inTurn(() => this.#finish(incoming)),
    };
  }

  async #write(incoming: IncomingSnapshotFile, data: Uint8Array): Promise<void> {
    try {
      await incoming.write(data);
    } catch (error) {
      // Free the disk space for the log.
      if (isDiskFull(error)) await this.#discardIncoming();
      throw error;
    }
  }

  async #finish(incoming: IncomingSnapshotFile): Promise<boolean> {
    if (!(await incoming.finish())) return false;
    const { index, term } = incoming.header;
    this.#incoming = undefined;
    await incoming.close();
    await this.#commit(incoming.path, incoming.header);
    this.#received.set(toKey({ index, term }), { index, term });
    return true;
  }

  async #discardIncoming(): Promise<void> {
    const incoming = this.#incoming;
    if (!incoming) return;
    this.#incoming = undefined;
    await incoming.close();
    // If this fails, the next snapshot overwrites the file.
    await removeSnapshotFile(this.#options.rows, incoming.path).catch(() => undefined);
  }

  async #activate({ index, term }: SnapshotPosition, before = this.#incoming): Promise<void> {
    const { directory, keptSnapshots, logger } = this.#options;
    const older = this.#known.filter((other) => other.index < index);
    this.#known = [{ index, term }, ...older].slice(0, keptSnapshots);
    for (const [key, position] of this.#received) if (position.index <= index) this.#received.delete(key);
    this.#damage = undefined;
    try {
      await this.#removeAbandoned();
      await this.#options.rows.forgetDamage();
      await this.#removeOlder();
      await this.#inIncomingTurn(() => this.#removeIncoming(index, before));
    } catch (error) {
      logger.log('warn', `could not remove an old snapshot: ${getErrorMessage(error)}`, { directory });
    }
  }

  async #removeAbandoned(): Promise<void> {
    const { rows } = this.#options;
    if (this.#abandoned.size === 0) return;
    for (const path of this.#abandoned) {
      this.#abandoned.delete(path);
      await removeSnapshotFile(rows, path);
    }
    await rows.folders.removeUnused();
  }

  /** Removes all snapshots that are older than the ones to keep. */
  async #removeOlder(): Promise<void> {
    const { directory, disk, keptSnapshots } = this.#options;
    const oldest = this.#known[keptSnapshots - 1];
    if (!oldest) return;
    for (const name of await disk.list(directory)) {
      const position = parseSnapshotName(name);
      if (position && position.index < oldest.index)
        await removeSnapshotFile(this.#options.rows, join(directory, name));
    }
  }

  /**
   * Discards a partial snapshot that is outdated at `index`. Keeps a transfer of the same snapshot that
   * started later.
   */
  async #removeIncoming(index: Index, before: IncomingSnapshotFile | undefined): Promise<void> {
    const { directory, disk } = this.#options;
    if (this.#incoming) {
      const incomingIndex = this.#incoming.header.index;
      const isLate = incomingIndex < index || (incomingIndex === index && this.#incoming === before);
      if (isLate) await this.#discardIncoming();
    } else if ((await disk.list(directory)).includes(INCOMING_FILE)) {
      await removeSnapshotFile(this.#options.rows, join(directory, INCOMING_FILE));
    }
  }
}

const sumBytes = (files: readonly RowFile[]): number => files.reduce((sum, { bytes }) => sum + bytes, 0);

const toKey = ({ index, term }: SnapshotPosition): string => `${index}/${term}`;

function reportDamaged(logger: Logger, damage: DecoraftError): void {
  // Log only the damage: the advice in its message does not apply here.
  logger.log('error', 'skipped a damaged snapshot that the log does not need; check the disk', {
    damage: damage.data,
  });
}

export interface RecoveredSnapshots {
  readonly newest: SnapshotMetadata | undefined;
  /** Snapshots from which the log can continue, newest first. */
  readonly known: readonly SnapshotPosition[];
  /** Set if there is none, although the log needs one. */
  readonly damage?: DecoraftError;
}

/** Newest first. */
async function listSnapshots(disk: Disk, directory: string): Promise<readonly SnapshotPosition[]> {
  const positions = (await disk.list(directory)).flatMap((name) => parseSnapshotName(name) ?? []);
  return positions.toSorted((left, right) => right.index - left.index);
}

/**
 * Finds the newest intact snapshot whose index and term the log has. Ignores others: snapshots from a leader
 * whose installation did not reach the log, and snapshots from before the beginning of the log. Changes
 * nothing.
 *
 * Skips a damaged snapshot if the log can continue from an older one or has all entries.
 */
export async function recoverSnapshots(
  options: Omit<SnapshotFilesOptions, 'keptSnapshots' | 'rows'>,
  log: LogView,
): Promise<RecoveredSnapshots> {
  const { directory, disk, logger } = options;
  const usable = (await listSnapshots(disk, directory)).filter(({ index, term }) => log.term(index) === term);
  const damages: DecoraftError[] = [];
  for (const [at, position] of usable.entries()) {
    try {
      const newest = await checkSnapshotFile(disk, directory, position);
      for (const damage of damages) reportDamaged(logger, damage);
      return { newest, known: usable.slice(at) };
    } catch (error) {
      if (!isCorrupted(error)) throw error;
      damages.push(error);
    }
  }
  const beginning = log.beginning();
  if (beginning.index > 0) {
    const problem = `the snapshot is missing, but the log was compacted up to index ${beginning.index}`;
    const damage = damages[0] ?? corrupted(snapshotPath(directory, beginning), 0, problem);
    return { newest: undefined, known: [], damage };
  }
  for (const damage of damages) reportDamaged(logger, damage);
  return { newest: undefined, known: [] };
}
