import { type Clock, DecoraftError, getErrorMessage, type Logger } from '../../base/index.js';
import type { Index, LogStore, SnapshotMetadata } from '../../raft/index.js';
import type { GroupState, GroupStateView, YieldToEventLoop } from '../common/group-state.js';
import { getMemberIds } from '../common/members.js';
import type { NodeView } from '../common/node-view.js';
import { getIntervalFactor, type HostSettings } from '../common/settings.js';
import { AppliedBytes } from './applied-bytes.js';
import { createSkippedError, type DivergenceChecker } from './divergence.js';
import type { SnapshotSender } from './snapshot-transfer.js';
import { SnapshotTurn } from './snapshot-turn.js';

/** Errors that leave log and state unchanged. */
const RECOVERABLE: ReadonlySet<string> = new Set(['InvalidArgument', 'Internal', 'DiskFull', 'Cancelled']);
const RETRY_TICKS = 100;
/** A full node cannot wait for its log to grow before it measures again: it refuses most commands. */
const RETRY_MEASUREMENT_MS = 5_000;
/** Number of marks within `snapshotBytes`. */
const MARKS_PER_SNAPSHOT = 64;
/** The entries after a snapshot in transfer are kept up to this multiple of `snapshotBytes`, or of the state. */
const MAX_TRANSFER_TAIL_FACTOR = 2;
/** The tail of the log has this part of the size of the rows, which a follower would have to copy instead. */
const ROW_TAIL_FRACTION = 1 / 16;
/** Ten times the time that a snapshot takes to encode a byte. */
const APPLY_MS_PER_BYTE = 400 / 2 ** 20;
/** Above this size, encoding takes long enough that a snapshot and a comparison should share it. */
const LARGE_BYTES = 8 * 2 ** 20;
/** A follower takes a large snapshot this much later, so that the leader's comparison usually comes first. */
const FOLLOWER_DELAY = 1.25;

export interface SnapshotSchedulerOptions {
  readonly node: Pick<NodeView, 'isLeader'>;
  readonly clock: Clock;
  readonly log: LogStore;
  readonly settings: HostSettings;
  readonly logger: Logger;
  readonly yieldToEventLoop: YieldToEventLoop;
  readonly group: Pick<
    GroupState,
    'appliedIndex' | 'encodedRowBytes' | 'openViews' | 'readInTurn' | 'snapshotBytes' | 'view'
  >;
  readonly rows: Pick<GroupState['replica']['rows'], 'bytes' | 'isOnDisk'>;
  readonly checker: Pick<DivergenceChecker, 'countAhead' | 'countReportsAfter' | 'viewToCompare'>;
  readonly transfers: Pick<SnapshotSender, 'oldestSent'>;
  /** See `ApplyLoop.whenBetweenEntries`. */
  readonly whenBetweenEntries: () => Promise<void> | undefined;
  /** Returns the last index to remove instead of `through`, to keep entries for a backup. Never rejects. */
  readonly limitCompaction?: ((through: number) => Promise<number>) | undefined;
  /** Called after a disk error. */
  readonly onFatal: (error: unknown) => void;
}

/**
 * Takes snapshots of the applied state while further entries are applied, and compacts the log (§7). Keeps a
 * tail of entries, so that a follower that lags slightly does not need the whole state.
 */
export class SnapshotScheduler {
  readonly #options: SnapshotSchedulerOptions;
  #holds = 0;
  readonly #bytes: AppliedBytes;
  readonly #turn: SnapshotTurn;
  #taking: Promise<number> | undefined;
  /** The view of the latest comparison that began during a snapshot. It becomes the next one. */
  #next: GroupStateView | undefined;
  /** Number of cancellations. A change aborts the snapshot in progress. */
  #cancelled = 0;
  #members: readonly string[] = [];
  /** The last snapshot that was found to include them. */
  #withAllMembers: SnapshotMetadata | undefined;
  /** The newest snapshot, and the progress since, when the last attempt failed. */
  #failure: { readonly index: number; readonly progress: number } | undefined;
  #ticksSinceFailure = 0;
  #nextMeasurementMs = 0;
  /** See {@link requireCoverage}. */
  #requiredIndex = 0;
  /** Since the last snapshot, see {@link applied}. */
  #batchedCommands = 0;
  /** The batched commands that the snapshot in progress covers. */
  #coveredCommands = 0;
  /** The average between the last two snapshots. The tail is that much shorter in entries. */
  #commandsPerEntry = 1;
  /** The time spent applying since the last snapshot began. */
  #applyMs = 0;

  constructor(options: SnapshotSchedulerOptions) {
    this.#options = options;
    this.#bytes = new AppliedBytes(Math.ceil(options.settings.snapshotBytes / MARKS_PER_SNAPSHOT));
    this.#turn = new SnapshotTurn({ ...options, getProgress: (index) => this.#getProgress(index) });
  }

  /**
   * Sets the current members. A new member needs a snapshot that includes it, because servers do not install
   * any other.
   */
  setMembers(members: readonly string[]): void {
    this.#members = members;
    this.#withAllMembers = undefined;
  }

  /** Requires a snapshot at or after this entry, so that no restart replays the entries before it. */
  requireCoverage(index: number): void {
    this.#requiredIndex = index;
  }

  /**
   * Must be called after entries with a total size of `bytes` have been applied. Takes a snapshot if one is
   * due.
   *
   * @param batchedCommands Commands that followed another one in their entry. Each takes as long to replay as
   *   an entry.
   */
  applied(bytes: number, batchedCommands = 0, durationMs = 0): void {
    this.#applyMs += durationMs;
    this.#batchedCommands += batchedCommands;
    this.#bytes.applied(this.#options.group.appliedIndex, bytes);
    this.#turn.update();
    this.#maybeTake();
  }

  /**
   * Takes a snapshot now, or joins the one in progress. Resolves with its index when it is durable and the
   * log is compacted; 0 if nothing has been applied yet. Rejects with `DiskFailed` or `DiskFull`, with
   * `InvalidArgument` or `Internal` if the state cannot be encoded, and with `Cancelled`.
   */
  take(view?: GroupStateView): Promise<number> {
    this.#turn.endWait();
    return this.#start(view);
  }

  /** Takes a snapshot to learn its size. Starts no comparison, whose entries would make the next one due. */
  async measure(): Promise<void> {
    const { clock, group, log } = this.#options;
    if (this.#taking) await this.take();
    else if (
      clock.monotonicMs() >= this.#nextMeasurementMs &&
      group.appliedIndex > (log.snapshot()?.index ?? 0)
    )
      await this.take(group.view()).catch((error: unknown) => this.#failed(error));
  }

  /** Saves the view of a comparison as a snapshot, if that spares encoding a large state twice. */
  adopt(view: GroupStateView): boolean {
    const { index } = view.metadata;
    const newest = this.#options.log.snapshot()?.index ?? 0;
    if (!this.#isLarge || this.#isBackingOff || index <= newest) return false;
    // Later changes of rows wait in memory until then. The snapshot reports a failure.
    view.rows.checkpoint(this.#options.yieldToEventLoop).catch(() => undefined);
    if (this.#taking) this.#replaceNext(view);
    else this.#follow(this.#start(view, this.#turn.wait(index, this.maxBytes)));
    return true;
  }

  /** Cancels the snapshot in progress, and all comparisons. Resolves when the snapshot has ended. */
  async cancel(): Promise<void> {
    this.#cancelled += 1;
    for (const view of this.#options.group.openViews) view.close(createCancelledError());
    this.#replaceNext(undefined);
    await this.#taking?.catch(() => undefined);
  }

  /**
   * Must be called on the leader at each tick. Repeats a failed snapshot that a new member is waiting for.
   */
  tick(): void {
    if (!this.#isBackingOff || ++this.#ticksSinceFailure < RETRY_TICKS) return;
    if (!this.#lacksMember) return;
    this.#failure = undefined;
    this.#maybeTake();
  }

  #start(view?: GroupStateView, turn?: Promise<void>): Promise<number> {
    return (this.#taking ??= this.#take(view, turn).finally(() => this.#startNext()));
  }

  #startNext(): void {
    const { group, yieldToEventLoop } = this.#options;
    const next = this.#next;
    this.#taking = this.#next = undefined;
    // The checker reports the hashes, or their error, when the view has been read.
    if (next && !this.adopt(next))
      group.readInTurn(() => next.hashes(yieldToEventLoop)).catch(() => undefined);
  }

  /** A member that cannot keep up skips comparisons, instead of holding ever more views. */
  #replaceNext(view: GroupStateView | undefined): void {
    this.#turn.endWait();
    this.#next?.close(createSkippedError());
    this.#next = view;
  }

  #maybeTake(): void {
    if (!this.#taking && this.#isDue) this.#follow(this.take());
  }

  /** Handles the end of a snapshot without a caller. Another one may have become due in the meantime. */
  #follow(taking: Promise<number>): void {
    const cancelled = this.#cancelled;
    taking.then(
      () => cancelled === this.#cancelled && this.#maybeTake(),
      (error: unknown) => this.#failed(error),
    );
  }

  /** False while a snapshot waits for its turn. */
  get isTaking(): boolean {
    return this.#taking !== undefined && !this.#turn.isWaiting;
  }

  /** Number of commands and other entries that a restart would replay now. */
  get replayLength(): number {
    const { group, log } = this.#options;
    return group.appliedIndex - (log.snapshot()?.index ?? 0) + this.#batchedCommands + this.#coveredCommands;
  }

  /** An estimate without the rows: the state may have grown by the size of the entries since the last snapshot. */
  get maxBytes(): number {
    const { group, log } = this.#options;
    return group.snapshotBytes + this.#bytes.since(log.snapshot()?.index ?? 0);
  }

  get #isLarge(): boolean {
    return this.maxBytes >= LARGE_BYTES;
  }

  /**
   * Returns the size of the log since the snapshot at `index`, where 1 makes the next one due. It must be
   * large relative to the last snapshot, so that the cost per command is constant (thesis §5.1.2).
   */
  #getProgress(index: number): number {
    const { checker, group, settings } = this.#options;
    // The leader's snapshot starts a comparison. If its reports made the next one due, that would never end.
    const commands = group.appliedIndex - index - checker.countReportsAfter(index) + this.#batchedCommands;
    if (commands === 0) return 0;
    const encodedBytes = group.snapshotBytes + group.encodedRowBytes;
    return Math.max(
      commands / (settings.snapshotEntries * getIntervalFactor(encodedBytes)),
      this.#bytes.since(index) / Math.max(settings.snapshotBytes, encodedBytes),
      this.#applyMs / Math.max(settings.snapshotApplyMs, APPLY_MS_PER_BYTE * encodedBytes),
    );
  }

  /** A failed snapshot is retried when the log has grown by another interval. */
  get #isBackingOff(): boolean {
    if (!this.#failure) return false;
    const { index, progress } = this.#failure;
    return index === (this.#options.log.snapshot()?.index ?? 0) && this.#getProgress(index) < progress + 1;
  }

  get #isDue(): boolean {
    const { group, log, node, rows, settings } = this.#options;
    const { appliedIndex } = group;
    const index = log.snapshot()?.index ?? 0;
    if (this.#isBackingOff || appliedIndex <= index) return false;
    if (index < this.#requiredIndex) return true;
    // Each restart would import the rows of a backup again.
    if (group.encodedRowBytes > 0 && rows.isOnDisk) return true;
    const delay = !node.isLeader && settings.stateCheckEntries > 0 && this.#isLarge ? FOLLOWER_DELAY : 1;
    return this.#getProgress(index) >= delay || this.#lacksMember;
  }

  get #lacksMember(): boolean {
    const newest = this.#options.log.snapshot();
    if (!newest || newest === this.#withAllMembers) return false;
    const known = getMemberIds(newest.configuration);
    if (this.#members.every((id) => known.includes(id))) this.#withAllMembers = newest;
    return newest !== this.#withAllMembers;
  }

  /**
   * Handles a failed snapshot. State that cannot be encoded, or a full disk, does not stop the node: the log
   * stays valid, and grows until a snapshot succeeds.
   */
  #failed(error: unknown): void {
    const { clock, log, logger, onFatal } = this.#options;
    if (!(error instanceof DecoraftError && RECOVERABLE.has(error.code))) return onFatal(error);
    if (error.code === 'Cancelled') return;
    const index = log.snapshot()?.index ?? 0;
    this.#failure = { index, progress: this.#getProgress(index) };
    this.#ticksSinceFailure = 0;
    this.#nextMeasurementMs = clock.monotonicMs() + RETRY_MEASUREMENT_MS;
    logger.log('error', 'could not take a snapshot; the log grows until one succeeds', {
      reason: getErrorMessage(error),
    });
  }

  async #take(given: GroupStateView | undefined, turn: Promise<void> | undefined): Promise<number> {
    const { checker, group, log, whenBetweenEntries, yieldToEventLoop } = this.#options;
    const cancelled = this.#cancelled;
    let view = given ?? (await checker.viewToCompare());
    if (!view) await whenBetweenEntries();
    if (cancelled === this.#cancelled) view ??= group.view();
    if (!view) return 0;
    const { metadata } = view;
    const entries = metadata.index - (log.snapshot()?.index ?? 0);
    if (entries > 0) this.#commandsPerEntry = 1 + this.#batchedCommands / entries;
    [this.#coveredCommands, this.#batchedCommands] = [this.#batchedCommands, 0];
    this.#applyMs = 0;
    try {
      if (turn) await turn;
      if (metadata.index > (log.snapshot()?.index ?? 0)) {
        const rows = await view.rows.checkpoint(yieldToEventLoop);
        await group.readInTurn(() => log.saveSnapshot(metadata, this.#chunks(view, cancelled), rows));
      }
    } catch (thrown) {
      this.#batchedCommands += this.#coveredCommands;
      throw thrown;
    } finally {
      this.#coveredCommands = 0;
      view.close();
    }
    await this.#compact();
    return metadata.index;
  }

  async *#chunks(view: GroupStateView, cancelled: number): AsyncGenerator<Uint8Array> {
    let bytes = 0;
    for await (const chunk of view.chunks(this.#options.yieldToEventLoop)) {
      if (cancelled !== this.#cancelled) throw createCancelledError();
      bytes += chunk.length;
      yield chunk;
    }
    const { group, rows } = this.#options;
    group.encodedRowBytes = rows.isOnDisk ? 0 : view.rows.totals.bytes;
    group.snapshotBytes = bytes - group.encodedRowBytes;
  }

  /** Keeps all entries that the log has now, and later ones, until the result is called. */
  holdLog(): () => void {
    this.#holds++;
    return () => void this.#holds--;
  }

  async #compact(): Promise<void> {
    const { limitCompaction, log } = this.#options;
    const newest = log.snapshot()?.index ?? 0;
    this.#bytes.forget(log.firstIndex() - 1);
    let through = this.#compactThrough(newest);
    if (limitCompaction && through >= log.firstIndex()) {
      const cancelled = this.#cancelled;
      through = await limitCompaction(through);
      if (cancelled !== this.#cancelled) return;
    }
    if (through >= log.firstIndex() && this.#holds === 0) await log.compact(through as Index);
  }

  /** Returns the last index to remove. Keeps at most half of `snapshotBytes`, so that the log shrinks. */
  #compactThrough(newest: number): number {
    const { group, rows, settings, transfers } = this.#options;
    const { snapshotBytes, snapshotTailEntries } = settings;
    const reachBack = (bytes: number): number => this.#bytes.reachingBack(newest, bytes);
    const byEntries = newest - Math.floor(snapshotTailEntries / this.#commandsPerEntry);
    const byRows = rows.bytes < LARGE_BYTES ? newest : reachBack(ROW_TAIL_FRACTION * rows.bytes);
    const through = Math.max(Math.min(byEntries, byRows), reachBack(snapshotBytes / 2));
    const earliest = reachBack(
      MAX_TRANSFER_TAIL_FACTOR * Math.max(snapshotBytes, group.snapshotBytes + rows.bytes),
    );
    return Math.min(through, Math.max(transfers.oldestSent ?? Infinity, earliest));
  }
}

function createCancelledError(): DecoraftError {
  const message = 'the snapshot was cancelled because the node is closing or its state is being replaced';
  return new DecoraftError('Cancelled', message);
}
