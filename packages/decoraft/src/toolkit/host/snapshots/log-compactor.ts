import type { Index, LogStore } from '../../raft/index.js';
import type { GroupState } from '../common/group-state.js';
import type { HostSettings } from '../common/settings.js';
import { getSnapshotIndex, LARGE_BYTES, type ReplayCost } from './replay-cost.js';
import type { SnapshotSender } from './snapshot-transfer.js';

/** The entries after a snapshot in transfer are kept up to this multiple of `snapshotBytes`, or of the state. */
const MAX_TRANSFER_TAIL_FACTOR = 2;
/** The tail of the log has this part of the size of the rows, which a follower would have to copy instead. */
const ROW_TAIL_FRACTION = 1 / 16;
/** A follower copies rows about this many times faster than it applies entries of the same size. */
const ROW_COPY_SPEEDUP = 4;
/** Entries of this size are applied in about a second, so a snapshot would save little. */
const CHEAP_TAIL_BYTES = 32 * 2 ** 20;

export interface LogCompactorOptions {
  readonly log: LogStore;
  readonly settings: HostSettings;
  readonly group: Pick<GroupState, 'snapshotBytes'>;
  readonly rows: Pick<GroupState['replica']['rows'], 'bytes'>;
  readonly transfers: Pick<SnapshotSender, 'oldestSent'>;
  /** Returns the last index to remove instead of `through`, to keep entries for a backup. Never rejects. */
  readonly limitCompaction?: ((through: number) => Promise<number>) | undefined;
}

/**
 * Removes the entries that a snapshot covers (§7). Keeps a tail of them, so that a follower that lags slightly does
 * not need the whole state.
 */
export class LogCompactor {
  readonly #options: LogCompactorOptions;
  readonly #cost: ReplayCost;
  /** The number of callers of {@link hold} that still need the log. */
  #holds = 0;

  constructor(options: LogCompactorOptions, cost: ReplayCost) {
    this.#options = options;
    this.#cost = cost;
  }

  /** Keeps all entries that the log has now, and later ones, until the result is called. */
  hold(): () => void {
    this.#holds++;
    return () => void this.#holds--;
  }

  get isHeld(): boolean {
    return this.#holds > 0;
  }

  /** @param isCancelled Whether the node is closing or replacing its state, so that the log must stay as it is. */
  async compact(isCancelled: () => boolean): Promise<void> {
    const { limitCompaction, log } = this.#options;
    this.#cost.bytes.forget(log.firstIndex() - 1);
    let through = this.#findLastToRemove();
    if (limitCompaction && through >= log.firstIndex()) {
      through = await limitCompaction(through);
      if (isCancelled()) return;
    }
    if (through >= log.firstIndex() && this.#holds === 0) await log.compact(through as Index);
  }

  #findLastToRemove(): number {
    const { group, log, rows, settings, transfers } = this.#options;
    const { snapshotBytes, snapshotTailEntries } = settings;
    const newest = getSnapshotIndex(log);
    const beforeTailOf = (bytes: number): number => this.#cost.bytes.reachingBack(newest, bytes);

    // The setting counts commands, so the tail has fewer entries if they are batches.
    const byCommands = newest - Math.floor(snapshotTailEntries / this.#cost.commandsPerEntry);
    const byRows = rows.bytes < LARGE_BYTES ? newest : beforeTailOf(ROW_TAIL_FRACTION * rows.bytes);
    // A follower receives entries for as long as the log has them, even if a snapshot would be much faster.
    const usefulBytes = Math.max(CHEAP_TAIL_BYTES, group.snapshotBytes + rows.bytes / ROW_COPY_SPEEDUP);
    // The tail has at most half of `snapshotBytes`, so that each snapshot shrinks the log.
    const maxTailBytes = Math.min(usefulBytes, snapshotBytes / 2);
    const usual = Math.max(Math.min(byCommands, byRows), beforeTailOf(maxTailBytes));

    // A follower that is receiving an older snapshot needs the entries after it, or it would need another snapshot.
    const maxTransferTailBytes =
      MAX_TRANSFER_TAIL_FACTOR * Math.max(snapshotBytes, group.snapshotBytes + rows.bytes);
    const forTransfers = Math.max(transfers.oldestSent ?? Infinity, beforeTailOf(maxTransferTailBytes));
    return Math.min(usual, forTransfers);
  }
}
