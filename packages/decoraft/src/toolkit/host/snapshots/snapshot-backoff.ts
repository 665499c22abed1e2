import type { Clock } from '../../base/index.js';
import type { LogStore } from '../../raft/index.js';
import { getSnapshotIndex, type ReplayCost } from './replay-cost.js';

/** A leader retries after this many ticks if a new member waits for the snapshot. */
const RETRY_TICKS = 100;
/** A full node retries after this time. It cannot wait for its log to grow, because it refuses most commands. */
const RETRY_MEASUREMENT_MS = 5_000;

export interface SnapshotBackoffOptions {
  readonly clock: Clock;
  readonly log: LogStore;
  readonly cost: ReplayCost;
}

interface Failure {
  /** The index of the newest snapshot that had been saved. */
  readonly index: number;
  /** See `ReplayCost.getProgress`. */
  readonly progress: number;
  ticksSince: number;
}

/** Delays the next attempt after a snapshot has failed, which would otherwise follow after every entry. */
export class SnapshotBackoff {
  readonly #options: SnapshotBackoffOptions;
  #failure: Failure | undefined;
  #nextMeasurementMs = 0;

  constructor(options: SnapshotBackoffOptions) {
    this.#options = options;
  }

  /** Must be called when a snapshot has failed. */
  begin(): void {
    const { clock, cost, log } = this.#options;
    const index = getSnapshotIndex(log);
    this.#failure = { index, progress: cost.getProgress(index), ticksSince: 0 };
    this.#nextMeasurementMs = clock.monotonicMs() + RETRY_MEASUREMENT_MS;
  }

  end(): void {
    this.#failure = undefined;
  }

  /** True after a failure, until the log has grown by another interval or has received a newer snapshot. */
  get isActive(): boolean {
    if (!this.#failure) return false;
    const { cost, log } = this.#options;
    const { index, progress } = this.#failure;
    return index === getSnapshotIndex(log) && cost.getProgress(index) < progress + 1;
  }

  /** Whether a node may take a snapshot to learn the size of its state, even while the backoff is active. */
  get mayMeasure(): boolean {
    return this.#options.clock.monotonicMs() >= this.#nextMeasurementMs;
  }

  /** Counts a tick. Returns whether the backoff is active, and has lasted long enough for an urgent retry. */
  tick(): boolean {
    if (!this.#failure || !this.isActive) return false;
    this.#failure.ticksSince += 1;
    return this.#failure.ticksSince >= RETRY_TICKS;
  }
}
