/**
 * # The time of all visitors
 *
 * If each address competed with each user, a thousand addresses would leave a user a thousandth of the time. So the
 * `WorkScheduler` puts all work of visitors into one kind, in which their addresses share the time as users do. That
 * kind also rests for as long as it has worked, because each request causes further work that no scheduler sees.
 */
import type { Clock } from '../../base/index.js';

/** The part of a node's time that all visitors together may use. */
const SHARE = 0.5;
/** Visitors may be this far ahead of their share, so that a short burst needs no rest. */
const BURST_MS = 100;
/** Longer work counts as this long: the process may have been suspended. */
const MAX_WORK_MS = 1_500;
/** No timer may outlast a closed server for long. */
const MAX_TIMER_MS = 100;

export class VisitorTime {
  /** All counted time, for metrics. */
  totalMs = 0;
  /** While this is set, no work of a visitor may start. */
  isResting = false;
  readonly #clock: Clock;
  readonly #onRested: () => void;
  /** The time at which the share has paid for all work so far. */
  #paidMs = -Infinity;

  constructor(clock: Clock, onRested: () => void) {
    this.#clock = clock;
    this.#onRested = onRested;
  }

  /** Counts work that has just ended. */
  charge(durationMs: number): void {
    const countedMs = Math.min(durationMs, MAX_WORK_MS);
    const nowMs = this.#clock.monotonicMs();
    this.totalMs += durationMs;
    this.#paidMs = Math.max(this.#paidMs, nowMs - countedMs) + countedMs / SHARE;
    if (this.isResting || this.#paidMs - nowMs <= BURST_MS) return;
    this.isResting = true;
    this.#rest();
  }

  #rest(): void {
    const restMs = Math.ceil(this.#paidMs - BURST_MS - this.#clock.monotonicMs());
    if (restMs > 0) return void this.#clock.after(Math.min(restMs, MAX_TIMER_MS), () => this.#rest());
    this.isResting = false;
    this.#onRested();
  }
}
