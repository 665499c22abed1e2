import { type Clock, DecoraftError, getErrorMessage, hasCode, type Logger } from '../../base/index.js';
import type { GroupState, GroupStateView, YieldToEventLoop } from '../common/group-state.js';
import type { NodeView } from '../common/node-view.js';
import { createSkippedError, type DivergenceChecker } from './divergence.js';
import { LogCompactor, type LogCompactorOptions } from './log-compactor.js';
import { MemberCoverage } from './member-coverage.js';
import { getSnapshotIndex, LARGE_BYTES, ReplayCost } from './replay-cost.js';
import { SnapshotBackoff } from './snapshot-backoff.js';
import { SnapshotTurn } from './snapshot-turn.js';

/** Errors that leave log and state unchanged. */
const RECOVERABLE: ReadonlySet<string> = new Set([
  'InvalidArgument',
  'Internal',
  'DiskFull',
  'Overloaded',
  'Cancelled',
]);
/** A follower takes a large snapshot this much later, so that the leader's comparison usually comes first. */
const FOLLOWER_DELAY = 1.25;

export interface SnapshotSchedulerOptions extends LogCompactorOptions {
  readonly node: Pick<NodeView, 'isLeader'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly yieldToEventLoop: YieldToEventLoop;
  readonly group: Pick<
    GroupState,
    'appliedIndex' | 'encodedRowBytes' | 'openViews' | 'readInTurn' | 'snapshotBytes' | 'view'
  >;
  readonly rows: Pick<GroupState['replica']['rows'], 'bytes' | 'isOnDisk'>;
  readonly checker: Pick<DivergenceChecker, 'countAhead' | 'countReportsAfter' | 'viewToCompare'>;
  /** See `ApplyLoop.whenBetweenEntries`. */
  readonly whenBetweenEntries: () => Promise<void> | undefined;
  /** See `Verification.confirm`. */
  readonly confirm: (index: number) => Promise<void>;
  /** Called after a disk error. */
  readonly onFatal: (error: unknown) => void;
}

/**
 * Takes snapshots of the applied state, one at a time, while further entries are applied (§7). Its parts make the
 * other decisions:
 *
 * - `ReplayCost` and `MemberCoverage`: whether a snapshot is due.
 * - `SnapshotTurn` and `SnapshotBackoff`: whether it must wait, for other members or after a failure.
 * - `LogCompactor`: which entries the log drops afterwards.
 */
export class SnapshotScheduler {
  readonly #options: SnapshotSchedulerOptions;
  readonly #cost: ReplayCost;
  readonly #coverage = new MemberCoverage();
  readonly #turn: SnapshotTurn;
  readonly #backoff: SnapshotBackoff;
  readonly #compactor: LogCompactor;
  /** Resolves with the index of the snapshot in progress. */
  #taking: Promise<number> | undefined;
  /** The view of the latest comparison that began during a snapshot. It becomes the next one. */
  #next: GroupStateView | undefined;
  /** Number of cancellations. A change aborts the snapshot in progress. */
  #cancelled = 0;
  /** See {@link requireCoverage}. */
  #requiredIndex = 0;
  /** The index of the newest snapshot at the last failure. */
  #failedAfterIndex: number | undefined;
  #renewedView: GroupStateView | undefined;

  constructor(options: SnapshotSchedulerOptions) {
    const cost = new ReplayCost(options);
    this.#options = options;
    this.#cost = cost;
    this.#turn = new SnapshotTurn({ ...options, getProgress: (index) => cost.getProgress(index) });
    this.#backoff = new SnapshotBackoff({ ...options, cost });
    this.#compactor = new LogCompactor(options, cost);
  }

  /** Sets the current members. A snapshot is due if the newest one lacks any of them. */
  setMembers(members: readonly string[]): void {
    this.#coverage.setMembers(members);
  }

  /** Requires a snapshot at or after this entry, so that no restart replays the entries before it. */
  requireCoverage(index: number): void {
    this.#requiredIndex = Math.max(this.#requiredIndex, index);
    // The entry may have corrected the code whose snapshot has failed.
    this.#backoff.end();
  }

  /** Whether the state could not be encoded at the last attempt, and the log has no newer snapshot since. */
  get isFailing(): boolean {
    return this.#failedAfterIndex === getSnapshotIndex(this.#options.log);
  }

  get hasRequiredCoverage(): boolean {
    return getSnapshotIndex(this.#options.log) >= this.#requiredIndex;
  }

  /**
   * Must be called after entries with a total size of `bytes` have been applied. Takes a snapshot if one is
   * due.
   *
   * @param batchedCommands Commands that followed another one in their entry. Each takes as long to replay as
   *   an entry.
   */
  applied(bytes: number, batchedCommands = 0, durationMs = 0): void {
    this.#cost.add(bytes, batchedCommands, durationMs);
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
    const { group, log } = this.#options;
    if (this.#taking) await this.take();
    else if (this.#backoff.mayMeasure && group.appliedIndex > getSnapshotIndex(log))
      await this.take(group.view()).catch((error: unknown) => this.#failed(error));
  }

  /**
   * Saves the current state, even if the newest snapshot has the same index. Starts no comparison, so it logs
   * nothing. Must be called between two entries, while {@link whenIdle} is `undefined`. Rejects like {@link
   * take}.
   */
  async renew(): Promise<void> {
    const view = this.#options.group.view();
    this.#renewedView = view;
    const taking = this.take(view).finally(() => (this.#renewedView = undefined));
    this.#follow(taking);
    await taking;
  }

  /** Resolves when the snapshot in progress has ended; `undefined` if there is none. Never rejects. */
  whenIdle(): Promise<unknown> | undefined {
    return this.#taking?.catch(() => undefined);
  }

  /** Saves the view of a comparison as a snapshot, if that spares encoding a large state twice. */
  adopt(view: GroupStateView): boolean {
    const { index } = view.metadata;
    const newest = getSnapshotIndex(this.#options.log);
    if (!this.#isLarge || this.#backoff.isActive || index <= newest) return false;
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
    if (!this.#backoff.tick() || !this.#coverage.lacksMember(this.#options.log.snapshot())) return;
    this.#backoff.end();
    this.#maybeTake();
  }

  /** Must be called at each tick while the apply loop is idle: a snapshot may become due after the last entry. */
  maybeTakeDelayed(): void {
    if (this.#cost.isSlowToReplay) this.#maybeTake();
  }

  #start(view?: GroupStateView, turn?: Promise<void>): Promise<number> {
    this.#taking ??= this.#take(view, turn)
      .catch((error: unknown) => {
        // A full disk has a report of its own, which ends when the disk has room.
        if (!hasCode(error, 'Cancelled') && !hasCode(error, 'DiskFull'))
          this.#failedAfterIndex = getSnapshotIndex(this.#options.log);
        throw error;
      })
      .finally(() => this.#startNext());
    return this.#taking;
  }

  #startNext(): void {
    const { group, yieldToEventLoop } = this.#options;
    const next = this.#next;
    this.#taking = undefined;
    this.#next = undefined;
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

  /** See `ReplayCost.maxStateBytes`. */
  get maxBytes(): number {
    return this.#cost.maxStateBytes;
  }

  /** See `LogCompactor.hold`. */
  holdLog(): () => void {
    return this.#compactor.hold();
  }

  get isLogHeld(): boolean {
    return this.#compactor.isHeld;
  }

  get #isDue(): boolean {
    const { group, log, node, rows, settings } = this.#options;
    const newest = log.snapshot();
    const index = newest?.index ?? 0;
    if (this.#backoff.isActive || group.appliedIndex <= index) return false;
    if (index < this.#requiredIndex && this.#requiredIndex <= group.appliedIndex) return true;
    // After a restore from a backup, the snapshot holds the rows as bytes, which each restart would import again.
    if (group.encodedRowBytes > 0 && rows.isOnDisk) return true;
    if (this.#coverage.lacksMember(newest)) return true;
    const progress = this.#cost.getProgress(index);
    if (progress < 1) return false;
    const waitsForComparison = !node.isLeader && settings.stateCheckEntries > 0 && this.#isLarge;
    return !waitsForComparison || progress >= FOLLOWER_DELAY;
  }

  get #isLarge(): boolean {
    return this.#cost.maxStateBytes >= LARGE_BYTES;
  }

  /**
   * Handles a failed snapshot. State that cannot be encoded, or a full disk, does not stop the node: the log
   * stays valid, and grows until a snapshot succeeds.
   */
  #failed(error: unknown): void {
    const { logger, onFatal } = this.#options;
    if (!(error instanceof DecoraftError && RECOVERABLE.has(error.code))) return onFatal(error);
    if (error.code === 'Cancelled') return;
    this.#backoff.begin();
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
    this.#cost.snapshotBegan(metadata.index);
    try {
      if (turn) await turn;
      if (metadata.index > getSnapshotIndex(log) || view === this.#renewedView) {
        const rows = await view.rows.checkpoint(yieldToEventLoop);
        await this.#confirm(view);
        await group.readInTurn(() => log.saveSnapshot(metadata, this.#chunks(view, cancelled), rows));
      }
      this.#cost.snapshotEnded('saved');
      this.#failedAfterIndex = undefined;
    } catch (thrown) {
      this.#cost.snapshotEnded('failed');
      throw thrown;
    } finally {
      view.close();
    }
    const cancelledBefore = this.#cancelled;
    await this.#compactor.compact(() => cancelledBefore !== this.#cancelled);
    return metadata.index;
  }

  async #confirm(view: GroupStateView): Promise<void> {
    const { confirm, group, yieldToEventLoop } = this.#options;
    try {
      // A restore closes the view, and no comparison follows then.
      await Promise.race([confirm(view.metadata.index), view.closed]);
    } catch (thrown) {
      // The checker still needs the hashes: they may show that the node has diverged from a damaged leader.
      await group.readInTurn(() => view.hashes(yieldToEventLoop)).catch(() => undefined);
      throw thrown;
    }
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
}

function createCancelledError(): DecoraftError {
  const message = 'the snapshot was cancelled because the node is closing or its state is being replaced';
  return new DecoraftError('Cancelled', message);
}
