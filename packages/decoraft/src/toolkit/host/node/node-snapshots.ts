import { DecoraftError, hasCode } from '../../base/index.js';
import type { Proposal } from '../../protocol/index.js';
import type { LogStore } from '../../raft/index.js';
import { createClosedError } from '../common/errors.js';
import type { GroupState, YieldToEventLoop } from '../common/group-state.js';
import type { SpaceGauge } from '../common/ports.js';
import type { SnapshotOffer, SnapshotRequest } from '../snapshots/snapshot-messages.js';
import type { SnapshotReceiver, SnapshotSender } from '../snapshots/snapshot-transfer.js';
import type { SnapshotScheduler } from '../snapshots/snapshots.js';
import type { ApplyLoop } from './apply-loop.js';

interface NodeSnapshotsOptions {
  readonly log: LogStore;
  readonly group: GroupState;
  readonly scheduler: SnapshotScheduler;
  readonly transfers: SnapshotSender;
  readonly receiver: SnapshotReceiver;
  readonly applyLoop: ApplyLoop;
  readonly proposeOwn: (proposal: Proposal) => Promise<unknown>;
  readonly yieldToEventLoop: YieldToEventLoop;
  readonly isStopped: () => boolean;
  /** Stops the node after a fatal error. */
  readonly fail: (error: unknown) => void;
}

/** Takes, measures and transfers snapshots on request, in step with the apply loop. */
export class NodeSnapshots {
  /** The size that a snapshot would have. */
  readonly gauge: SpaceGauge = {
    read: () => {
      const { group, scheduler } = this.#options;
      const { rows } = group.replica;
      return {
        measuredBytes: group.snapshotBytes + rows.bytes,
        maxBytes: scheduler.maxBytes + rows.maxBytes,
      };
    },
    measure: async () => {
      await this.#options.applyLoop.whenBetweenEntries();
      await this.#options.applyLoop.whenRestored();
      if (!this.#options.isStopped()) await this.#options.scheduler.measure();
    },
  };

  readonly #options: NodeSnapshotsOptions;

  constructor(options: NodeSnapshotsOptions) {
    this.#options = options;
  }

  /** See `SnapshotScheduler.requireCoverage`. */
  requireCoverage(index: number): void {
    this.#options.scheduler.requireCoverage(index);
  }

  get hasRequiredCoverage(): boolean {
    return this.#options.scheduler.hasRequiredCoverage;
  }

  /** See `SnapshotScheduler.isFailing`. */
  get isFailing(): boolean {
    return this.#options.scheduler.isFailing;
  }

  get isTaking(): boolean {
    return this.#options.scheduler.isTaking;
  }

  /** Prevents compaction until the result is called. */
  holdLog(): () => void {
    return this.#options.scheduler.holdLog();
  }

  get isLogHeld(): boolean {
    return this.#options.scheduler.isLogHeld;
  }

  /** Moves the rows to files without a trace of the rows deleted so far: see `RowDatabase.rewrite`. */
  async rewriteRows(timeMs: number): Promise<void> {
    const { group, isStopped, yieldToEventLoop } = this.#options;
    if (!group.replica.rows.isOnDisk) return;
    for (let busy = this.#whenReadable(); busy && !isStopped(); busy = this.#whenReadable()) await busy;
    if (isStopped()) throw createClosedError();
    const view = group.view();
    await view?.rows.drain(yieldToEventLoop).finally(() => view.close());
    await group.replica.rows.rewrite(timeMs, yieldToEventLoop);
  }

  /**
   * Resolves when a snapshot is saved that began after this call. Unlike {@link take}, it adds no entry to
   * the log.
   *
   * @param onEarlierEnded Called whenever a snapshot has ended that may have begun earlier, and once at
   * first.
   */
  async renew(onEarlierEnded?: () => void): Promise<void> {
    const { group, isStopped, log, scheduler } = this.#options;
    const { appliedIndex } = group;
    // Under load, one snapshot may follow another without a pause. Any of a later state will do.
    while ((log.snapshot()?.index ?? 0) <= appliedIndex) {
      if (isStopped()) throw createClosedError();
      onEarlierEnded?.();
      const busy = scheduler.whenIdle() ?? this.#whenReadable();
      if (!busy) return scheduler.renew();
      await busy;
    }
  }

  #whenReadable(): Promise<void> | undefined {
    const { applyLoop } = this.#options;
    return applyLoop.whenRestored() ?? applyLoop.whenBetweenEntries();
  }

  /** Whether a restart would run a call again. */
  get hasUnsavedCalls(): boolean {
    const { group, log } = this.#options;
    return group.replica.digest.lastCallIndex > (log.snapshot()?.index ?? 0);
  }

  /** Applies no further entries, and saves the state. Only for a node that is about to stop. */
  async takeLast(): Promise<void> {
    this.#options.applyLoop.finish();
    do await this.renew();
    while (this.hasUnsavedCalls);
  }

  /** Takes a snapshot with all entries applied so far. @returns Its index; 0 if there are none. */
  async take(): Promise<number> {
    const { appliedIndex } = this.#options.group.replica;
    for (;;) {
      if (this.#options.isStopped()) throw createClosedError();
      await this.#options.applyLoop.whenRestored();
      // It may join a snapshot of an earlier state.
      const index = await this.#options.scheduler.take();
      if (index >= appliedIndex) return index;
    }
  }

  /**
   * Makes a leader replace a snapshot that it cannot open: it may have the only copy of the state. Stops the node
   * if the new one shares the damaged file.
   */
  async replaceIfDamaged(): Promise<void> {
    const { fail, log, proposeOwn } = this.#options;
    if (!(await findDamage(log))) return;
    // A new snapshot needs a new index.
    await proposeOwn({ kind: 'advance-time' });
    await this.take();
    const damage = await findDamage(log);
    if (damage) fail(damage);
  }

  /**
   * Resolves when the restore of a snapshot has finished; `undefined` if none is in progress. The state must
   * not be read until then.
   */
  whenRestored(): Promise<void> | undefined {
    return this.#options.applyLoop.whenRestored();
  }

  /** Offers a member a snapshot at or after `index`, or of all that this node has applied. */
  async offer(to: string, index: number): Promise<Uint8Array> {
    const { group, isStopped, log, transfers } = this.#options;
    const minIndex = Math.min(index, group.appliedIndex);
    if ((log.snapshot()?.index ?? 0) < minIndex) await this.take();
    if (isStopped()) throw createClosedError();
    return transfers.offer(to, minIndex);
  }

  /** See `OfferedSnapshots.read`. */
  read(request: SnapshotRequest): AsyncIterable<Uint8Array> {
    return this.#options.transfers.read(request);
  }

  /** See `SnapshotReceiver.receive`. */
  async receive(offer: SnapshotOffer, signal: AbortSignal): Promise<void> {
    if (this.#options.isStopped()) throw createClosedError();
    try {
      await this.#options.receiver.receive(offer, signal);
    } catch (thrown) {
      if (hasCode(thrown, 'DiskFailed')) this.#options.fail(thrown);
      throw DecoraftError.from(thrown);
    }
  }
}

async function findDamage(log: LogStore): Promise<unknown> {
  try {
    return await (await log.readSnapshot())?.close();
  } catch (thrown) {
    return hasCode(thrown, 'Corrupted') ? thrown : undefined;
  }
}
