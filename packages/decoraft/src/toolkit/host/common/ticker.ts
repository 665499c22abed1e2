import type { Clock, Timer } from '../../base/index.js';

export interface TickerOptions {
  readonly clock: Clock;
  readonly tickMs: number;
  /** A longer gap between two ticks counts as a pause of the process. */
  readonly maxGapMs: number;
  /** Called when `count` ticks have passed since the last call; more than 1 if the process was late. */
  readonly tick: (count: number) => void;
  /** Called instead of `tick` after a pause. The missed ticks are dropped. */
  readonly paused: (durationMs: number) => void;
}

const MIN_DELAY_MS = 1;

/**
 * Counts the ticks of the Raft core on the monotonic clock, however late the timers fire.
 *
 * After a pause (a long garbage collection, a stopped process, a frozen machine) it drops the missed ticks
 * and reports the pause instead: running them all at once would start an unnecessary election (checklist
 * C10).
 */
export class Ticker {
  readonly #options: TickerOptions;
  #timer: Timer | undefined;
  /** Monotonic time up to which ticks have been counted. */
  #countedMs: number;

  constructor(options: TickerOptions) {
    this.#options = options;
    this.#countedMs = options.clock.monotonicMs();
  }

  start(): void {
    const { clock, tickMs } = this.#options;
    // A timer may fire slightly early because of rounding. Without a minimum, the next one would be due at
    // the same instant.
    const delayMs = Math.max(MIN_DELAY_MS, this.#countedMs + tickMs - clock.monotonicMs());
    this.#timer = clock.after(delayMs, () => {
      this.catchUp();
      this.start();
    });
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /**
   * Counts the ticks up to now. Call it before relying on the number of ticks: after a pause, messages may be
   * handled before any timer (checklist C37).
   */
  catchUp(): void {
    const { clock, maxGapMs, paused, tick, tickMs } = this.#options;
    const nowMs = clock.monotonicMs();
    const gapMs = nowMs - this.#countedMs;
    if (gapMs > maxGapMs) {
      this.#countedMs = nowMs;
      return paused(gapMs);
    }
    const count = Math.floor(gapMs / tickMs);
    this.#countedMs += count * tickMs;
    if (count > 0) tick(count);
  }
}

/** Receives the ticks of a {@link SharedTicker}. */
export interface TickListener {
  /**
   * See `TickerOptions.tick`.
   *
   * @param at The number of the last tick, equal for all listeners of the ticker; `undefined` for a single
   *   listener, which should count by itself.
   */
  readonly tick: (count: number, at: number | undefined) => void;
  /** See `TickerOptions.paused`. */
  readonly paused: (durationMs: number) => void;
}

export interface SharedTickerOptions {
  readonly clock: Clock;
  readonly tickMs: number;
  /** See `TickerOptions`. */
  readonly maxGapMs: number;
}

/**
 * One {@link Ticker} for all groups of a server. It needs only one timer, and the heartbeats of all groups
 * coincide. Runs only while there are listeners.
 */
export class SharedTicker {
  readonly #options: SharedTickerOptions;
  readonly #listeners = new Set<TickListener>();
  readonly #observers: TickListener[] = [];
  #ticker: Ticker | undefined;
  /** Number of ticks counted so far. */
  #at = 0;

  constructor(options: SharedTickerOptions) {
    this.#options = options;
  }

  /** @returns A function that removes the listener. */
  join(listener: TickListener): () => void {
    // Ticks before this call do not concern the new listener.
    this.catchUp();
    this.#listeners.add(listener);
    this.#ticker ??= this.#start();
    return () => this.#leave(listener);
  }

  /** Adds a permanent listener that does not keep the ticker running. */
  observe(observer: TickListener): void {
    this.#observers.push(observer);
  }

  /** See `Ticker.catchUp`. */
  catchUp(): void {
    this.#ticker?.catchUp();
  }

  #leave(listener: TickListener): void {
    this.#listeners.delete(listener);
    if (this.#listeners.size > 0) return;
    this.#ticker?.stop();
    this.#ticker = undefined;
  }

  #start(): Ticker {
    const ticker = new Ticker({
      ...this.#options,
      tick: (count) => this.#tick(count),
      paused: (durationMs) => {
        for (const observer of this.#observers) observer.paused(durationMs);
        for (const listener of this.#listeners) listener.paused(durationMs);
      },
    });
    ticker.start();
    return ticker;
  }

  #tick(count: number): void {
    this.#at += count;
    const at = this.#listeners.size > 1 ? this.#at : undefined;
    for (const observer of this.#observers) observer.tick(count, at);
    for (const listener of this.#listeners) listener.tick(count, at);
  }
}
