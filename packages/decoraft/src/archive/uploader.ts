import {
  backoff,
  type Clock,
  DecoraftError,
  getErrorMessage,
  type Logger,
  type Random,
  Semaphore,
  sleep,
} from '../base/index.js';
import { type StoredSnapshot, toIndex } from '../raft/index.js';
import type { Archive } from './archive.js';
import { advanceLogTime, type History, isUnreadable, type ObjectOrigin } from './history.js';
import { getSnapshotKey, type SegmentObject, type SnapshotObject } from './layout.js';
import { type BackupSource, findOwnHistory, type HistoryEnd, readEntry } from './resume.js';
import { deleteExpired } from './retention.js';

/** Limits the requests and the memory of all groups of a node together. */
export class UploadLimits {
  readonly segments = new Semaphore(16);
  readonly snapshots = new Semaphore(2);
  /** Verifications and deletions, which both download snapshots. */
  readonly maintenance = new Semaphore(2);
}

type Step = 'upload' | 'verification' | 'retention';

export interface UploaderOptions {
  readonly archive: Archive;
  readonly source: BackupSource;
  readonly limits: UploadLimits;
  readonly intervalMs: number;
  readonly snapshotIntervalMs: number;
  readonly retentionMs: number;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Everything that was applied at this monotonic time can now be restored. */
  readonly onComplete: (atMs: number) => void;
  /** A step has failed, and will be repeated. */
  readonly onError: (step: Step, error: DecoraftError) => void;
}

/** Consecutive entries in the archive, to which this node appends. */
interface Chain {
  readonly history: History;
  /** Index and log time of the last entry. */
  index: number;
  timeMs: number;
  /** The newest snapshot. Until there is one, nothing of the chain can be restored. */
  snapshot: SnapshotObject | undefined;
  /** Why `snapshot` must be followed by a new one. */
  flaw?: 'unreadable' | 'oldKey' | undefined;
  /** The cost of the segments after `snapshot`, see {@link getCost}. */
  costBytes: number;
}

const MAX_SEGMENT_BYTES = 4 << 20;
/** A snapshot follows when the entries cost this much, and at least as much as the last snapshot. */
const MIN_COST_BYTES = 64 << 20;
/** Lists the archive again after this time, in case objects were removed, and deletes expired ones. */
const REVIEW_MS = 3_600_000;
/** A snapshot up to this size is verified at each review, and a larger one once per uploader. */
const SMALL_SNAPSHOT_BYTES = 256 << 10;
const REGISTRATION_POLL_MS = 50;
const MAX_RETRY_MS = 5_000;
/** Each attempt reads the whole file. */
const SNAPSHOT_BACKOFF = { baseMs: 2_000, maxMs: 60_000 } as const;

/** A request takes about as long as 16 KiB. */
const getCost = ({ dataBytes }: SegmentObject): number => dataBytes + (16 << 10);
const isRestorable = (chain: Chain | undefined): boolean => !!chain?.snapshot && chain.flaw !== 'unreadable';

/**
 * Copies the applied entries of a group from its log to the archive, with a snapshot from time to time. Has
 * no queue, and commands never wait for it. Snapshots, verifications and deletions run in the background,
 * so that they do not delay entries.
 *
 * Everything it writes is committed, so it is correct on any node and in addition to another uploader.
 */
export class Uploader {
  readonly #options: UploaderOptions;
  readonly #stopping = new AbortController();
  readonly #rounds = new Semaphore(1);
  #chain: Chain | undefined;
  /** Monotonic times. */
  #reviewAtMs = 0;
  #snapshotRetryAtMs = 0;
  #snapshotFailures = 0;
  /** A retry uploads the stored snapshot again, unless it is older than this index. */
  #snapshotIndex: number | undefined;
  #snapshotting: Promise<void> | undefined;
  #isMaintaining = false;
  /** The last snapshot that was downloaded completely. */
  #verified: { readonly key: string; readonly isIntact: boolean } | undefined;

  constructor(options: UploaderOptions) {
    this.#options = options;
    void this.#run();
  }

  /** The entries up to this index are no longer needed for uploads; `undefined` while that is unknown. */
  get index(): number | undefined {
    return this.#chain?.index;
  }

  /** Uploads everything that has been applied, in one attempt. Never rejects. */
  async flush(): Promise<void> {
    await this.#tryRound();
    if (!isRestorable(this.#chain)) await this.#snapshotting;
  }

  /** Cancels all requests. */
  stop(): void {
    this.#stopping.abort();
  }

  async #run(): Promise<void> {
    const { clock, intervalMs, random } = this.#options;
    const { signal } = this.#stopping;
    for (let failures = 0; !signal.aborted;) {
      const dueMs = clock.monotonicMs() + intervalMs;
      failures = (await this.#tryRound()) ? 0 : failures + 1;
      const delayMs =
        failures === 0
          ? Math.max(0, dueMs - clock.monotonicMs())
          : backoff(failures - 1, { baseMs: intervalMs, maxMs: MAX_RETRY_MS }, random);
      await sleep(clock, delayMs, signal);
    }
  }

  #tryRound(): Promise<boolean> {
    return this.#attempt('upload', this.#rounds, () => this.#round());
  }

  /** Reports a failure, and returns whether the work has succeeded. */
  async #attempt(step: Step, limit: Semaphore, work: () => Promise<void>): Promise<boolean> {
    try {
      await this.#inTurn(limit, work);
      return true;
    } catch (thrown) {
      if (!this.#stopping.signal.aborted) this.#options.onError(step, DecoraftError.from(thrown));
      return false;
    }
  }

  #inTurn<Result>(limit: Semaphore, work: () => Promise<Result>): Promise<Result> {
    return limit.run(() => {
      this.#stopping.signal.throwIfAborted();
      return work();
    });
  }

  async #round(): Promise<void> {
    const { clock, limits, onComplete, source } = this.#options;
    const isReviewDue = clock.monotonicMs() >= this.#reviewAtMs && !this.#snapshotting;
    if (!this.#chain || this.#hasGap(this.#chain.index) || isReviewDue) await this.#review();
    const chain = this.#chain!;
    const [startedMs, { appliedIndex }] = [clock.monotonicMs(), source.read()];
    while (chain.index < appliedIndex) await this.#inTurn(limits.segments, () => this.#append(chain));
    if (isRestorable(chain)) onComplete(startedMs);
    if (this.#isSnapshotDue(chain))
      this.#snapshotting ??= this.#uploadSnapshot(chain).finally(() => (this.#snapshotting = undefined));
  }

  #hasGap(index: number): boolean {
    return index + 1 < this.#options.source.log.firstIndex();
  }

  /** Continues the newest chain in the archive if the log reaches back to it, or else begins a new one. */
  async #review(): Promise<void> {
    const { clock, limits, logger, retentionMs, source } = this.#options;
    // Later leaders recognise the history by this disk.
    while (!source.read().disks.includes(source.log.diskId) && !this.#stopping.signal.aborted)
      await sleep(clock, REGISTRATION_POLL_MS, this.#stopping.signal);
    const { history, segments, snapshot } = await this.#inTurn(limits.segments, () => this.#findEnd());
    const { lastIndex: index = snapshot?.index ?? 0, lastTimeMs: timeMs = snapshot?.timeMs ?? 0 } =
      segments.at(-1) ?? {};
    if (snapshot && !this.#hasGap(index)) {
      const costBytes = segments.reduce((sum, segment) => sum + getCost(segment), 0);
      const flaw = await this.#inTurn(limits.segments, () =>
        this.#findFlaw(history, snapshot, segments.at(-1)),
      );
      this.#chain = { history, index, timeMs, snapshot, flaw, costBytes };
    } else {
      this.#chain = await this.#beginChain(history);
      if (snapshot) {
        const gap = `the states after entry ${index} and before entry ${this.#chain.index} cannot be restored`;
        logger.log('error', `the backup has a gap: ${gap}; to survive longer outages, raise maxBacklogBytes`);
      }
    }
    this.#reviewAtMs = clock.monotonicMs() + Math.min(REVIEW_MS, retentionMs);
    if (snapshot && !this.#isMaintaining) void this.#maintain(this.#chain);
  }

  /** Reads the beginnings of the newest snapshot, and of the last segment after it. */
  async #findFlaw(history: History, snapshot: SnapshotObject, last?: SegmentObject): Promise<Chain['flaw']> {
    if (this.#verified?.key === getSnapshotKey(snapshot) && !this.#verified.isIntact) return 'unreadable';
    try {
      const needsOldKey =
        (await history.needsOldKey(snapshot)) || (last && (await history.needsOldKey(last)));
      if (!needsOldKey) return undefined;
    } catch (thrown) {
      return this.#reportUnreadable(thrown);
    }
    this.#options.logger.log('info', 'the backup still needs an old key; uploading a new snapshot');
    return 'oldKey';
  }

  /** Downloads the newest snapshot, to detect damage after its beginning. */
  async #verify({ flaw, history, snapshot }: Chain): Promise<void> {
    if (!snapshot || flaw) return;
    const key = getSnapshotKey(snapshot);
    if (this.#verified?.key === key && snapshot.dataBytes > SMALL_SNAPSHOT_BYTES) return;
    const found = await history
      .verifySnapshot(snapshot)
      .catch((thrown: unknown) => this.#reportUnreadable(thrown));
    this.#verified = { key, isIntact: !found };
    // A review or an upload may have happened in the meantime.
    const chain = this.#chain!;
    if (found && chain.snapshot && getSnapshotKey(chain.snapshot) === key) chain.flaw = found;
  }

  /** Throws again if the store has failed, and not the object. */
  #reportUnreadable(thrown: unknown): 'unreadable' {
    if (!isUnreadable(thrown)) throw thrown;
    const reason = getErrorMessage(thrown);
    this.#options.logger.log('error', 'the backup cannot be restored; uploading a new snapshot', { reason });
    return 'unreadable';
  }

  async #maintain(chain: Chain): Promise<void> {
    const { limits, retentionMs, source } = this.#options;
    this.#isMaintaining = true;
    await this.#attempt('verification', limits.maintenance, () => this.#verify(chain));
    await this.#attempt('retention', limits.maintenance, () =>
      deleteExpired(chain.history, source.now() - retentionMs),
    );
    this.#isMaintaining = false;
  }

  async #findEnd(): Promise<HistoryEnd> {
    const { archive, logger, random, source } = this.#options;
    const { signal } = this.#stopping;
    const histories = await archive.listHistories(source.group, signal);
    if (!this.#chain) await source.linearize();
    const own = await findOwnHistory(histories, source, logger);
    if (own) return own;
    const { clusterId, disks } = source.read();
    const create = (draw: Random): History => archive.createHistory(source.group, clusterId, draw, signal);
    // The first upload of the previous leader may still be in flight. It has chosen the same name.
    let history = create(() => Math.min(...disks) / 2 ** 32);
    if (histories.some(({ id }) => id === history.id)) history = create(random);
    logger.log('info', `starting the backup ${history.url}`);
    return { history, snapshot: undefined, segments: [] };
  }

  /** The entries follow at once, while the snapshot is still being uploaded. */
  async #beginChain(history: History): Promise<Chain> {
    const { source } = this.#options;
    if (!source.log.snapshot())
      await this.#inTurn(this.#options.limits.snapshots, () => source.takeSnapshot());
    const { index } = source.log.snapshot()!;
    this.#snapshotIndex = index;
    return { history, index, timeMs: this.#findTime(index), snapshot: undefined, costBytes: 0 };
  }

  async #append(chain: Chain): Promise<void> {
    const { source } = this.#options;
    if (this.#hasGap(chain.index))
      throw new DecoraftError('Unavailable', `entry ${chain.index + 1} was compacted before it was uploaded`);
    const [from, to] = [toIndex(chain.index + 1), toIndex(source.read().appliedIndex + 1)];
    const entries = source.log.entries(from, to, MAX_SEGMENT_BYTES);
    const segment = await chain.history.writeSegment(entries, chain.timeMs, this.#getOrigin());
    chain.index = segment.lastIndex;
    chain.timeMs = segment.lastTimeMs;
    chain.costBytes += getCost(segment);
  }

  #isSnapshotDue({ costBytes, flaw, snapshot, timeMs }: Chain): boolean {
    const { clock, snapshotIntervalMs } = this.#options;
    if (clock.monotonicMs() < this.#snapshotRetryAtMs) return false;
    if (!snapshot || flaw) return true;
    if (costBytes >= Math.max(MIN_COST_BYTES, snapshot.dataBytes)) return true;
    // Not the current time: a snapshot causes a few entries itself, so an idle group would never rest.
    return timeMs - snapshot.timeMs >= snapshotIntervalMs;
  }

  async #uploadSnapshot(chain: Chain): Promise<void> {
    const { clock, limits, onComplete, random, source } = this.#options;
    const minIndex = (this.#snapshotIndex ??= chain.index);
    const upload = async (): Promise<void> => {
      if ((source.log.snapshot()?.index ?? 0) < minIndex) await source.takeSnapshot();
      const stored = await source.log.readSnapshot();
      if (!stored) throw new DecoraftError('Unavailable', 'the snapshot on this node is damaged');
      try {
        await this.#writeSnapshot(chain, stored);
      } finally {
        await stored.close();
      }
    };
    if (await this.#attempt('upload', limits.snapshots, upload)) {
      [this.#snapshotIndex, this.#snapshotFailures] = [undefined, 0];
      if (isRestorable(chain) && chain.index === source.read().appliedIndex) onComplete(clock.monotonicMs());
    } else {
      this.#snapshotRetryAtMs =
        clock.monotonicMs() + backoff(this.#snapshotFailures++, SNAPSHOT_BACKOFF, random);
    }
  }

  async #writeSnapshot(chain: Chain, stored: StoredSnapshot): Promise<void> {
    // A snapshot that replaces one of the same index must not sort before it.
    const replacedMs = chain.snapshot?.index === stored.index ? chain.snapshot.timeMs : 0;
    const timeMs = Math.max(replacedMs, this.#findTime(stored.index));
    // The next leader continues after the newest snapshot, so the entries before it must arrive first.
    if (chain.index < stored.index) await this.#tryRound();
    if (chain.index < stored.index)
      throw new DecoraftError('Unavailable', `the entries before snapshot ${stored.index} were not uploaded`);
    const { costBytes } = chain;
    chain.snapshot = await chain.history.writeSnapshot(stored, timeMs, this.#getOrigin());
    chain.costBytes -= costBytes;
    chain.flaw = undefined;
    this.#verified = undefined;
  }

  /** Returns the log time at `index`; a later one if the log no longer has an entry with that time. */
  #findTime(index: number): number {
    const { source } = this.#options;
    for (let at = index; at >= source.log.firstIndex(); at--) {
      const timeMs = advanceLogTime(0, readEntry(source.log, at)!);
      if (timeMs > 0) return timeMs;
    }
    return Math.ceil(source.read().appliedTimeMs || source.now());
  }

  #getOrigin(): ObjectOrigin {
    const { source } = this.#options;
    return { nodeId: source.nodeId, disks: source.read().disks, mainDisks: source.getMainDisks() };
  }
}
