import type { Clock } from '../base/index.js';

const PERIOD_MS = 25;
/** If the end of a period is this late, the handlers that have ended in it have blocked the event loop. */
const STALL_MS = 100;
/** A stall with fewer handlers has another cause than their number. */
const MIN_STALLING_HANDLERS = 4;
const FIRST_LIMIT = 12;
/** The time for which a start, or a stall, may still have consequences. */
const WATCHED_MS = 2_000;
const GROWTH = 2;
const GROWTH_AFTER_STALL = 1.05;

interface AwaitWindowPort {
  readonly clock: Clock;
  /** Returns the total time of all scheduled work and applied entries, which does not count as a stall. */
  readonly getScheduledMs: () => number;
  /** Called when the window is no longer full. */
  readonly onRoom: () => void;
}

/**
 * Limits how many handlers of a service begin to wait for I/O in one period. Their work after that wait can be
 * neither measured nor postponed, but it makes timers late. So the limit grows while timers are on time, and falls
 * after a stall, like the congestion window of TCP. Handlers of earlier periods do not count: they may wait for hours.
 */
export class AwaitWindow {
  readonly #port: AwaitWindowPort;
  #limit = FIRST_LIMIT;
  #period = 0;
  #lastStartPeriod = 0;
  #lastStallMs = -Infinity;
  #slowGrowthEndsMs = -Infinity;
  #isWatching = false;
  #pendingCount = 0;
  /** The pending handlers that have started in this period. */
  #newCount = 0;
  /** The handlers that have ended in this period. */
  #endedCount = 0;
  /** The longest time of this period in which no handler has ended. */
  #longestGapMs = 0;
  #gapStartMs = 0;
  #wasFull = false;

  constructor(port: AwaitWindowPort) {
    this.#port = port;
  }

  get isFull(): boolean {
    return this.#newCount >= this.#limit;
  }

  add(result: Promise<unknown>): void {
    const period = this.#period;
    this.#lastStartPeriod = period;
    this.#pendingCount += 1;
    this.#newCount += 1;
    this.#wasFull ||= this.isFull;
    const end = (): void => {
      this.#pendingCount -= 1;
      this.#endedCount += 1;
      this.#endGap();
      if (period === this.#period) this.#setNewCount(this.#newCount - 1);
    };
    result.then(end, end);
    if (!this.#isWatching) this.#beginPeriod();
  }

  #setNewCount(count: number): void {
    this.#newCount = count;
    if (this.#wasFull) this.#port.onRoom();
  }

  #readMs(): number {
    return this.#port.clock.monotonicMs() - this.#port.getScheduledMs();
  }

  #endGap(): void {
    const nowMs = this.#readMs();
    this.#longestGapMs = Math.max(this.#longestGapMs, nowMs - this.#gapStartMs);
    this.#gapStartMs = nowMs;
  }

  #beginPeriod(): void {
    this.#gapStartMs = this.#readMs();
    this.#longestGapMs = 0;
    const dueMs = this.#gapStartMs + PERIOD_MS;
    this.#isWatching = true;
    this.#endedCount = 0;
    this.#port.clock.after(PERIOD_MS, () => this.#endPeriod(this.#readMs() - dueMs));
  }

  #endPeriod(lateMs: number): void {
    const nowMs = this.#port.clock.monotonicMs();
    if (lateMs >= STALL_MS && this.#endedCount >= MIN_STALLING_HANDLERS) {
      this.#limit = Math.max(1, Math.min(this.#limit, (this.#endedCount * PERIOD_MS) / lateMs));
      this.#endGap();
      // A single stall in one piece may be a garbage collection, whose backlog must start soon.
      const isPause = this.#longestGapMs > lateMs / 2 && nowMs - lateMs - this.#lastStallMs > WATCHED_MS;
      if (!isPause) this.#slowGrowthEndsMs = nowMs + WATCHED_MS;
      this.#lastStallMs = nowMs;
    } else if (lateMs < PERIOD_MS && this.#wasFull) {
      this.#limit *= nowMs < this.#slowGrowthEndsMs ? GROWTH_AFTER_STALL : GROWTH;
    }
    this.#period += 1;
    this.#setNewCount(0);
    this.#wasFull = false;
    this.#isWatching = false;
    if (this.#pendingCount > 0 && (this.#period - this.#lastStartPeriod) * PERIOD_MS < WATCHED_MS)
      this.#beginPeriod();
  }
}
