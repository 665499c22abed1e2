import { onAbort } from './events.js';
import { MAX_INT32 } from './values.js';

/** A running timer. `cancel` may be called repeatedly, and after the timer fired. */
export interface Timer {
  cancel(): void;
}

/** Source of time. Production uses {@link systemClock}; tests and the simulator bring their own. */
export interface Clock {
  /** Wall clock in milliseconds since 1970. May jump. */
  now(): number;
  /** Monotonic time in milliseconds, from an arbitrary start. */
  monotonicMs(): number;
  /** The processor time of the process in milliseconds, for quotas. A server adds it to the system's clock. */
  cpuMs?(): number;
  /** Calls `callback` once, after at least `delayMs`, and never synchronously. */
  after(delayMs: number, callback: () => void): Timer;
}

/** The clock of this process. Its timers keep the process running. */
export const systemClock: Clock = {
  now: () => Date.now(),
  monotonicMs: () => performance.now(),
  after(delayMs, callback) {
    // Node.js prints a warning for a negative delay, which a deadline that has just passed can cause.
    const handle = setTimeout(callback, Math.max(0, delayMs));
    return { cancel: () => clearTimeout(handle) };
  },
};

/** Resolves after `durationMs`, or as soon as the signal aborts. */
export function sleep(clock: Clock, durationMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const timer = clock.after(durationMs, () => {
      release();
      resolve();
    });
    const release = onAbort(signal, () => {
      timer.cancel();
      resolve();
    });
  });
}

/** A clock for tests: time only passes in {@link advance}. */
export class VirtualClock implements Clock {
  #nowMs: number;
  /** In the order of creation. */
  readonly #timers = new Set<{ readonly dueMs: number; readonly callback: () => void }>();

  constructor(startMs = 0) {
    this.#nowMs = startMs;
  }

  now(): number {
    return this.#nowMs;
  }

  monotonicMs(): number {
    return this.#nowMs;
  }

  after(delayMs: number, callback: () => void): Timer {
    const timer = { dueMs: this.#nowMs + Math.max(0, delayMs), callback };
    this.#timers.add(timer);
    return { cancel: () => void this.#timers.delete(timer) };
  }

  /** Advances the time by `durationMs` and fires the timers that become due, in order of their due time. */
  advance(durationMs: number): void {
    const untilMs = this.#nowMs + durationMs;
    for (let next = this.#nextDue(untilMs); next; next = this.#nextDue(untilMs)) {
      this.#timers.delete(next);
      this.#nowMs = Math.max(this.#nowMs, next.dueMs);
      next.callback();
    }
    this.#nowMs = untilMs;
  }

  #nextDue(untilMs: number) {
    return [...this.#timers]
      .filter((timer) => timer.dueMs <= untilMs)
      .toSorted((left, right) => left.dueMs - right.dueMs)[0];
  }
}

/** Source of randomness: returns a number in [0, 1), like `Math.random`. */
export type Random = () => number;

export const systemRandom: Random = () => Math.random();

const ENTROPY = /* @__PURE__ */ new Uint32Array(1_024);
let entropyLeft = 0;

/** Each number has 32 bits from the system's cryptographic generator. */
export const secureRandom: Random = () => {
  if (entropyLeft === 0) entropyLeft = crypto.getRandomValues(ENTROPY).length;
  return ENTROPY[--entropyLeft]! / 2 ** 32;
};

/** Returns the same sequence for the same seed on every platform (mulberry32). Not cryptographic. */
export function seededRandom(seed: number): Random {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 15), state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 0x1_0000_0000;
  };
}

export type LogLevel = 'debug' | 'info' | 'warn' | 'error';

/**
 * Receives log lines for operators. Must not throw or block. An `Error` is always in the field `err`, where
 * pino and bunyan expect it; all other fields are plain data. Control characters arrive escaped, except for the
 * line breaks between the frames of a stack, and each text is cut at 2,000 characters.
 *
 * @example
 * ```ts
 * const log = pino();
 * const logger: Logger = { log: (level, message, fields) => log[level](fields, message) };
 * ```
 */
export interface Logger {
  log(level: LogLevel, message: string, fields?: Readonly<Record<string, unknown>>): void;
}

export const noopLogger: Logger = { log: () => undefined };

/** Adds `fields`, such as the node's ID or the group's name, to every message. */
export function createChildLogger(logger: Logger, fields: Readonly<Record<string, unknown>>): Logger {
  return { log: (level, message, more) => logger.log(level, message, { ...fields, ...more }) };
}

/** The period for which a {@link ThrottledLogger} counts lines. */
const LOG_PERIOD_MS = 10_000;

/** Drops the lines above a limit, for faults that clients can repeat. The last line of a period says so. */
export class ThrottledLogger implements Logger {
  /** Per {@link LOG_PERIOD_MS}. */
  readonly #maxLines: number;
  readonly #logger: Logger;
  readonly #clock: Clock;
  #sinceMs = -Infinity;
  #lines = 0;
  /** The keys of {@link logOnce} in this period. */
  readonly #keys = new Set<string>();

  constructor(logger: Logger, clock: Clock, maxLines = 100) {
    this.#maxLines = maxLines;
    this.#logger = logger;
    this.#clock = clock;
  }

  /** Whether no line counts towards the limit. */
  get isIdle(): boolean {
    return this.#clock.monotonicMs() - this.#sinceMs >= LOG_PERIOD_MS;
  }

  get #isFull(): boolean {
    return this.#lines >= this.#maxLines && !this.isIdle;
  }

  log(level: LogLevel, message: string, fields?: Readonly<Record<string, unknown>>): void {
    if (this.isIdle) this.#startPeriod();
    if (++this.#lines < this.#maxLines) return this.#logger.log(level, message, fields);
    if (this.#lines > this.#maxLines) return;
    const throttled = `similar lines are dropped for up to ${LOG_PERIOD_MS / 1_000} s`;
    this.#logger.log(level, message, { ...fields, throttled });
  }

  /** Like {@link log}, but drops the line if one with the same key was logged in this period. */
  logOnce(key: string, ...line: Parameters<Logger['log']>): void {
    if (this.#isFull || (!this.isIdle && this.#keys.has(key))) return;
    this.log(...line);
    this.#keys.add(key);
  }

  #startPeriod(): void {
    this.#sinceMs = this.#clock.monotonicMs();
    this.#lines = 0;
    this.#keys.clear();
  }
}

/**
 * One timer for all deadlines of a connection. A connection has thousands of calls, and almost all finish
 * before their deadline.
 */
export class DeadlineTimer {
  readonly #clock: Clock;
  readonly #sweep: (nowMs: number) => number;
  #timer: Timer | undefined;
  #atMs = Infinity;

  /**
   * @param clock Deadlines are in its monotonic time.
   * @param sweep Ends everything due at `nowMs` and returns the earliest remaining deadline, or Infinity.
   */
  constructor(clock: Clock, sweep: (nowMs: number) => number) {
    this.#clock = clock;
    this.#sweep = sweep;
  }

  /** Ensures that the timer fires at `deadlineMs` or earlier. */
  note(deadlineMs: number): void {
    if (deadlineMs >= this.#atMs) return;
    this.#timer?.cancel();
    this.#atMs = deadlineMs;
    const delayMs = Math.min(Math.max(0, deadlineMs - this.#clock.monotonicMs()), MAX_INT32);
    this.#timer = this.#clock.after(delayMs, () => {
      this.#atMs = Infinity;
      this.note(this.#sweep(this.#clock.monotonicMs()));
    });
  }

  stop(): void {
    this.#timer?.cancel();
    this.#atMs = -Infinity;
  }
}
