import { DecoraftError, hasCode, retry, withTimeout } from '../../toolkit/base/index.js';
import type { BackupState, Finding } from '../../toolkit/protocol/index.js';
import type { GroupStatus } from '../../toolkit/server/index.js';
import type { FileId, FileStore } from '../../toolkit/storage/index.js';
import { FileCatalog } from './catalog.js';
import { type FileTarget, FileUploader } from './file-uploader.js';
import { FilePeers } from './peers.js';
import { RepeatedTask } from './repeated-task.js';
import { adoptRestoredFiles } from './restore-files.js';

/** The continuous backup of the group `main`. */
interface Backup {
  readonly fileTarget: FileTarget | undefined;
  readonly state: BackupState;
  findProblems(): readonly Finding[];
}

type Description = Pick<Finding, 'message' | 'remedy'>;

export interface FileKeeperOptions {
  /** The group `main`, which every node runs. */
  readonly group: GroupStatus;
  /** As `toFolderName` returns it. */
  readonly service: string;
  readonly store: FileStore;
  /** Returns `undefined` if the node has no continuous backup. */
  readonly findBackup: () => Backup | undefined;
  /** Aborts when the node stops. */
  readonly signal: AbortSignal;
}

const COMPARISON_INTERVAL_MS = 1_000;
/** A file counts as being sent for this long after a part. */
const SENDING_MS = 2_000;
/** Time for the last uploads of a node that closes. */
const FLUSH_TIMEOUT_MS = 2_000;
/** A deletion waits this long for a leader and a majority, which outlasts an election. */
const DELETE_TIMEOUT_MS = 10_000;
const DELETE_RETRY_MS = 50;
const READ_LOG = 'The log of the node has the reason.';

/**
 * Keeps the files of one `Files` service on this node equal to those of the other nodes, and in the continuous
 * backup while the node leads. The comparison, the copies and the uploads do not wait for each other.
 */
export class FileKeeper {
  readonly #options: FileKeeperOptions;
  readonly #peers: FilePeers;
  readonly #comparing: RepeatedTask;
  readonly #copying: RepeatedTask;
  readonly #uploading: RepeatedTask;
  #opening: Promise<FileCatalog> | undefined;
  /** Set after the first comparison. Until then, it is unknown what this node lacks. */
  #catalog: FileCatalog | undefined;
  #uploader: FileUploader | undefined;
  /** The monotonic time at which the uploader has listed the archive. */
  #listedAtMs = 0;
  /** The hashes of the files of which no member had a copy at the last attempt. */
  #lost: ReadonlySet<string> = new Set();
  #hasCaughtUp = false;
  /** By hash, the monotonic time of the last part from `sendFile`. A copy would compete with that sender. */
  readonly #sentAtMs = new Map<string, number>();

  constructor(options: FileKeeperOptions) {
    const { group, service, signal } = options;
    const shared = { ...group.ports, signal };
    this.#options = options;
    this.#peers = new FilePeers(group, service, signal);
    this.#comparing = new RepeatedTask(shared, 'compare the files', COMPARISON_INTERVAL_MS, async () => {
      await (await this.compare()).scan();
    });
    this.#copying = new RepeatedTask(shared, 'copy the missing files', 0, () => this.#copyLacking());
    this.#uploading = new RepeatedTask(shared, 'back up the files', 0, () => this.#upload());
  }

  /**
   * Whether this process has once had all files that still exist. It stays true: otherwise a large upload, or the
   * failure of its only receiver, would take all other nodes out of service at once.
   */
  get hasCaughtUp(): boolean {
    this.#hasCaughtUp ||= this.#catalog !== undefined && this.#lacksOnlyLost(this.#catalog);
    return this.#hasCaughtUp;
  }

  /** Whether the cluster has any file of this service; `undefined` before the first comparison. */
  get hasFiles(): boolean | undefined {
    return this.#catalog?.hasFiles;
  }

  /** Starts the work that is due. */
  maintain(): void {
    const { clock } = this.#options.group.ports;
    for (const [hash, atMs] of this.#sentAtMs)
      if (clock.monotonicMs() > atMs + SENDING_MS) this.#sentAtMs.delete(hash);
    // Without a leader, the comparison would fail, and its backoff would delay the readiness.
    if (this.#options.group.node?.state.leader) this.#comparing.maybeStart();
    if (!this.#catalog) return;
    if (!this.hasCaughtUp || this.#catalog.lacking.size > 0) this.#copying.maybeStart();
    this.#uploading.maybeStart();
  }

  /** Opens the catalog once. The node must have started. */
  open(): Promise<FileCatalog> {
    this.#opening ??= this.#openCatalog().catch((thrown: unknown) => {
      this.#opening = undefined;
      throw thrown;
    });
    return this.#opening;
  }

  /** Merges the records of the other nodes. Throws like {@link FilePeers.compare}. */
  async compare(): Promise<FileCatalog> {
    const catalog = await this.open();
    await this.#peers.compare(catalog);
    this.#catalog = catalog;
    return catalog;
  }

  noteSending(hash: string): void {
    this.#sentAtMs.set(hash, this.#options.group.ports.clock.monotonicMs());
  }

  /** Verifies and records an upload. Yields the bytes verified so far. */
  async *commit(file: FileId): AsyncGenerator<number> {
    // An earlier deletion that this node has missed would later remove the new upload.
    const catalog = await this.compare();
    for await (const doneBytes of catalog.store.commit(file)) {
      this.noteSending(file.hash);
      yield doneBytes;
    }
    if (!(await catalog.add(file)))
      throw new DecoraftError(
        'Unavailable',
        `file ${file.hash} was deleted while it was sent; send it again`,
      );
    this.#uploading.maybeStart();
  }

  /** Deletes a file on all nodes that respond. The others delete it when they return. */
  async delete(hash: string): Promise<void> {
    const { group, signal, store } = this.#options;
    const { clock } = group.ports;
    // Refuses an invalid hash before any wait.
    store.getPath(hash);
    const endMs = clock.monotonicMs() + DELETE_TIMEOUT_MS;
    const getDelayMs = (thrown: unknown): number | undefined =>
      hasCode(thrown, 'Unavailable') && clock.monotonicMs() < endMs ? DELETE_RETRY_MS : undefined;
    const attempt = async (): Promise<void> => {
      const catalog = await this.compare();
      await this.#peers.compare(catalog, [await catalog.delete(hash)]);
    };
    await retry(attempt, { clock, signal, getDelayMs });
    this.#uploading.maybeStart();
  }

  /** Says what this node, another member or the backup lacks. */
  findProblems(): readonly Finding[] {
    const { service: subject } = this.#options;
    const found: Finding[] = [];
    const lack = this.#describeLack();
    if (lack) found.push({ code: this.hasCaughtUp ? 'files-missing' : 'replica-lags', subject, ...lack });
    for (const { id } of this.#catalog?.hasFiles ? this.#peers.listLackingService() : [])
      found.push({
        code: 'files-missing',
        node: id,
        subject,
        message: `this node lacks the service ${subject}, so it neither stores nor backs up its files`,
        remedy: 'Add that `Files` service to the program of the node.',
      });
    const backup = this.#describeBackup();
    if (backup) found.push({ code: 'backup-behind', subject, ...backup });
    return found;
  }

  #describeLack(): Description | undefined {
    const { service } = this.#options;
    const { error } = this.#comparing;
    // The status reports a missing leader or majority by itself.
    if (!this.#catalog || (error && error.code !== 'Unavailable'))
      return {
        message: `this node has not compared the service ${service} with the other nodes yet${this.#comparing.describeFailure()}`,
        remedy: error ? READ_LOG : 'Wait while it does.',
      };
    const { size } = this.#catalog.lacking;
    if (size === 0) return undefined;
    const lack = `this node lacks ${size} file(s) of the service ${service}`;
    if (this.#lacksOnlyLost(this.#catalog))
      return {
        message: `${lack}, which no node has`,
        remedy: 'Its log names them. Send them again, or delete them.',
      };
    return {
      message: `${lack}, and copies them${this.#copying.describeFailure()}`,
      remedy: this.#copying.error ? READ_LOG : 'Wait while the node copies them.',
    };
  }

  /** Uploads what is pending, for at most 2 s. */
  async flush(): Promise<void> {
    const { clock } = this.#options.group.ports;
    const uploading = this.#uploading.whenIdle().then(() => {
      this.#uploading.maybeStart();
      return this.#uploading.whenIdle();
    });
    await withTimeout(clock, FLUSH_TIMEOUT_MS, uploading, () => new Error('timed out')).catch(
      () => undefined,
    );
  }

  /** Resolves when no work is left after the signal has aborted. */
  async close(): Promise<void> {
    await Promise.all([this.#comparing, this.#copying, this.#uploading].map((task) => task.whenIdle()));
  }

  #lacksOnlyLost({ lacking }: FileCatalog): boolean {
    return lacking.size <= this.#lost.size && [...lacking.keys()].every((hash) => this.#lost.has(hash));
  }

  async #openCatalog(): Promise<FileCatalog> {
    const { group, service, signal, store } = this.#options;
    if (!group.servingNode) throw new DecoraftError('Unavailable', 'the node is not running; retry later');
    const dataDir = group.log!.directory;
    if (dataDir !== undefined) await adoptRestoredFiles(dataDir, service, store, signal);
    return FileCatalog.open(store, dataDir === undefined ? undefined : `${dataDir}/file-records/${service}`);
  }

  async #copyLacking(): Promise<void> {
    const catalog = this.#catalog!;
    const lost: string[] = [];
    let failure: Error | undefined;
    for (const file of catalog.lacking.values()) {
      this.#options.signal.throwIfAborted();
      if (this.#sentAtMs.has(file.hash)) continue;
      try {
        if (await this.#copy(file)) await catalog.noteCopy(file.hash);
        else lost.push(file.hash);
      } catch (thrown) {
        failure = DecoraftError.from(thrown);
      }
    }
    this.#lost = new Set(lost);
    if (failure) throw failure;
    if (lost.length === 0) return;
    const message = `no node has ${lost.length} file(s), such as ${lost.slice(0, 20).join(', ')}`;
    throw new DecoraftError('NotFound', `${message}; send them again, or delete them`);
  }

  /** Tries each member, and then the backup. Resolves with false if all have responded that they have no copy. */
  async #copy(file: FileId): Promise<boolean> {
    const { signal, store } = this.#options;
    const sources = this.#peers.addresses.map(
      (address) => (offset: number) => this.#peers.read(address, file, offset),
    );
    const uploader = this.#uploader;
    if (uploader?.has(file.hash)) sources.push((offset) => uploader.read(file.hash, offset));
    let failure: Error | undefined;
    for (const read of sources) {
      try {
        await store.receive(file, read, signal);
        return true;
      } catch (thrown) {
        if (!hasCode(thrown, 'NotFound', 'Unimplemented')) failure = DecoraftError.from(thrown);
      }
    }
    if (failure) throw failure;
    return store.isStored(file);
  }

  async #upload(): Promise<void> {
    const { findBackup, group, service } = this.#options;
    const target = findBackup()?.fileTarget;
    if (!target || !this.#catalog) {
      this.#uploader = undefined;
      return;
    }
    const nowMs = group.ports.clock.monotonicMs();
    if (
      this.#uploader?.target.revision !== target.revision ||
      nowMs > this.#listedAtMs + this.#uploader.lifetimeMs ||
      // A failed request may have had an effect, which only a listing shows.
      this.#uploading.error
    ) {
      this.#uploader = await FileUploader.open(target, service, this.#catalog);
      this.#listedAtMs = group.ports.clock.monotonicMs();
    }
    await this.#uploader.upload(() => group.node!.logClock.now());
  }

  #describeBackup(): Description | undefined {
    const { findBackup, group, service } = this.#options;
    const backup = findBackup();
    if (!group.node?.isLeader || !backup || !this.#catalog?.position) return undefined;
    // A held copy, and a backup that lags as a whole, have their own problem.
    if (!backup.fileTarget && backup.state.problem !== undefined) return undefined;
    if (backup.findProblems().some(({ code }) => code === 'backup-behind')) return undefined;
    const count = this.#uploader?.countPending();
    if (count === 0) return undefined;
    const lack =
      count === undefined ? 'has not been checked for the files' : `lacks ${count} change(s) of the files`;
    return {
      message: `the backup ${lack} of the service ${service} yet${this.#uploading.describeFailure()}`,
      remedy: this.#uploading.error
        ? 'The log of the leader has the reason.'
        : 'Wait while the leader uploads the files that it has.',
    };
  }
}
