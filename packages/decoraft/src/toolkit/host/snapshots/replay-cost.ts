import type { Clock } from '../../base/index.js';
import type { LogStore } from '../../raft/index.js';
import type { GroupState } from '../common/group-state.js';
import { getIntervalFactor, type HostSettings } from '../common/settings.js';
import { AppliedBytes } from './applied-bytes.js';
import type { DivergenceChecker } from './divergence.js';

/** The number of positions within `snapshotBytes` at which {@link AppliedBytes} records the size of the log. */
const MARKS_PER_SNAPSHOT = 64;
/** The apply time that makes a snapshot due, per byte of state: ten times the time to encode that byte. */
const APPLY_MS_PER_BYTE = 400 / 2 ** 20;
/**
 * Apply time alone makes a snapshot due at most this often, because each snapshot flushes and compacts the
 * rows. Raising `snapshotApplyMs` instead would let every group of a node build up that much replay time.
 */
const MIN_INTERVAL_MS = 10_000;

/** Above this size, a state takes long enough to encode or send that the node avoids doing so twice. */
export const LARGE_BYTES = 8 * 2 ** 20;

export interface ReplayCostOptions {
  readonly clock: Clock;
  readonly log: LogStore;
  readonly settings: HostSettings;
  readonly group: Pick<GroupState, 'appliedIndex' | 'encodedRowBytes' | 'snapshotBytes'>;
  readonly checker: Pick<DivergenceChecker, 'countReportsAfter'>;
}

/** Measures the log after the newest snapshot, which a restart would replay: in commands, in bytes and in time. */
export class ReplayCost {
  readonly bytes: AppliedBytes;
  readonly #options: ReplayCostOptions;
  /** The commands since the latest snapshot began, without the first command of each entry. */
  #batchedCommands = 0;
  /** The batched commands that the snapshot in progress covers. They count again if it fails. */
  #coveredCommands = 0;
  #commandsPerEntry = 1;
  /** The time spent applying entries since the latest snapshot began. */
  #applyMs = 0;
  /** The monotonic time at which that snapshot began, or else the group started. */
  #beganMs: number;

  constructor(options: ReplayCostOptions) {
    this.#options = options;
    this.#beganMs = options.clock.monotonicMs();
    this.bytes = new AppliedBytes(Math.ceil(options.settings.snapshotBytes / MARKS_PER_SNAPSHOT));
  }

  /** See `SnapshotScheduler.applied`. */
  add(bytes: number, batchedCommands: number, durationMs: number): void {
    this.#applyMs += durationMs;
    this.#batchedCommands += batchedCommands;
    this.bytes.applied(this.#options.group.appliedIndex, bytes);
  }

  /** Must be called when a snapshot at `index` begins. Later commands count towards the next one. */
  snapshotBegan(index: number): void {
    const entries = index - getSnapshotIndex(this.#options.log);
    if (entries > 0) this.#commandsPerEntry = 1 + this.#batchedCommands / entries;
    this.#coveredCommands = this.#batchedCommands;
    this.#batchedCommands = 0;
    this.#applyMs = 0;
    this.#beganMs = this.#options.clock.monotonicMs();
  }

  snapshotEnded(outcome: 'failed' | 'saved'): void {
    if (outcome === 'failed') this.#batchedCommands += this.#coveredCommands;
    this.#coveredCommands = 0;
  }

  get isSlowToReplay(): boolean {
    return this.#applyMs >= this.#options.settings.snapshotApplyMs;
  }

  /** The average over the entries between the last two snapshots. */
  get commandsPerEntry(): number {
    return this.#commandsPerEntry;
  }

  /** Upper bound of the state's size without its rows: assumes that each byte logged since the snapshot stays. */
  get maxStateBytes(): number {
    const { group, log } = this.#options;
    return group.snapshotBytes + this.bytes.since(getSnapshotIndex(log));
  }

  /**
   * Returns the replay cost of the log since the snapshot at `index`, as a fraction: at 1, a snapshot is due.
   * The interval grows with the state, so that the cost of snapshots per command is constant (thesis §5.1.2).
   */
  getProgress(index: number): number {
    const { checker, clock, group, settings } = this.#options;
    // The leader's snapshot starts a comparison of the replicas, whose reports are entries. They do not count:
    // otherwise each snapshot could make the next one due.
    const commands = group.appliedIndex - index - checker.countReportsAfter(index) + this.#batchedCommands;
    if (commands === 0) return 0;
    const encodedBytes = group.snapshotBytes + group.encodedRowBytes;
    const maxApplyMs = Math.max(settings.snapshotApplyMs, APPLY_MS_PER_BYTE * encodedBytes);
    return Math.max(
      commands / (settings.snapshotEntries * getIntervalFactor(encodedBytes)),
      this.bytes.since(index) / Math.max(settings.snapshotBytes, encodedBytes),
      Math.min(this.#applyMs / maxApplyMs, (clock.monotonicMs() - this.#beganMs) / MIN_INTERVAL_MS),
    );
  }
}

export function getSnapshotIndex(log: LogStore): number {
  return log.snapshot()?.index ?? 0;
}
