import type { LimitedRun } from '../base/index.js';

/** A method with more calls per second gets no timeouts at all: protecting a few of them would only cost time. */
const METHOD_RATE = 150;
/** A burst may use the allowance of this many seconds at once. */
const BURST_SECONDS = 0.6;
/** Suspect calls come in larger bursts: a new leader inherits all commands that were in flight. */
const SUSPECT_BURST_SECONDS = 3;
/** The most that a call's timeouts cost on an idle computer. On a busy one, starting a thread takes milliseconds. */
const USUAL_COST_MS = 0.5;
/** A timeout counts for at most this cost. Otherwise one stall of the process would leave a method unprotected. */
const MAX_COST_MS = 10;
/** The time per second that the timeouts of all methods may take. Suspect calls have as much again. */
const COST_MS_PER_SECOND = 50;
const COST_BURST_SECONDS = 5;
/** Like {@link MAX_COST_MS}, for that time. */
const MAX_SHARED_COST_MS = 100;

/** A token bucket. Its level may be negative, so that it stays empty for as long as its rate is exceeded. */
class Bucket {
  readonly #perMs: number;
  readonly #capacity: number;
  #level = 0;
  #updatedMs = -Infinity;

  constructor(perSecond: number, burstSeconds = BURST_SECONDS) {
    this.#perMs = perSecond / 1_000;
    this.#capacity = perSecond * burstSeconds;
  }

  take(nowMs: number, count = 1): boolean {
    const refilled = Math.min(this.#capacity, this.#level + (nowMs - this.#updatedMs) * this.#perMs);
    this.#level = Math.max(-this.#capacity, refilled - count);
    this.#updatedMs = nowMs;
    return this.#level >= 0;
  }
}

/** Decides which runs of a user's code get a timeout of `node:vm`, each of which starts a thread. */
export class TimeoutBudget {
  readonly #time = new Bucket(COST_MS_PER_SECOND, COST_BURST_SECONDS);
  readonly #timeOfSuspects = new Bucket(COST_MS_PER_SECOND, COST_BURST_SECONDS);
  readonly #methods = new Map<string, Bucket>();
  readonly #suspects = new Bucket(METHOD_RATE, SUSPECT_BURST_SECONDS);

  /** Suspect calls have a budget too. Otherwise retries would slow a node down, and so cause more retries. */
  takeSuspect(nowMs: number): boolean {
    return this.#suspects.take(nowMs);
  }

  take(method: string, nowMs: number, count = 1): boolean {
    let bucket = this.#methods.get(method);
    if (!bucket) {
      bucket = new Bucket(METHOD_RATE);
      this.#methods.set(method, bucket);
    }
    return bucket.take(nowMs, count);
  }

  /** Must be checked for each timeout, because one call may enter the user's code thousands of times. */
  hasTime({ isSuspect }: LimitedRun, nowMs: number): boolean {
    return (isSuspect ? this.#timeOfSuspects : this.#time).take(nowMs, 0);
  }

  /** Counts a slow timeout as several, so that timeouts cannot keep a busy method below its rate. */
  charge({ call, isSuspect }: LimitedRun, nowMs: number, costMs: number): void {
    (isSuspect ? this.#timeOfSuspects : this.#time).take(nowMs, Math.min(costMs, MAX_SHARED_COST_MS));
    const bucket = isSuspect ? this.#suspects : this.#methods.get(call.method);
    if (costMs > USUAL_COST_MS) bucket?.take(nowMs, Math.min(costMs, MAX_COST_MS) / USUAL_COST_MS - 1);
  }
}

/** A timeout measures the wall clock. It comes this much after the limit, so that the watchdog decides first. */
const TIMEOUT_FACTOR = 1.25;
const TIMEOUT_MARGIN_MS = 60;
const MAX_TIMEOUT_MS = 2 ** 31 - 1;
/** A call that is not at its limit after this multiple of the timeout waits for something that never happens. */
export const MAX_STRETCH = 32;
/** The load of a computer varies, so a stretched timeout is this much longer than the last try suggests. */
const STRETCH_MARGIN = 2;

/** @param stretch Above 1 for a further try: see {@link getNextStretch}. */
export function getTimeoutMs(limitMs: number, stretch: number): number {
  return Math.min(MAX_TIMEOUT_MS, Math.ceil((limitMs * TIMEOUT_FACTOR + TIMEOUT_MARGIN_MS) * stretch));
}

/**
 * On a busy computer, a timeout ends a call before its limit, and that processor time is lost. So the next try gets
 * enough time to reach the limit at the speed of this one.
 */
export function getNextStretch(stretch: number, limitMs: number, usedMs: number): number {
  const shortfall = usedMs > 0 ? Math.max(1, limitMs / usedMs) : 1;
  return Math.min(MAX_STRETCH, stretch * shortfall * STRETCH_MARGIN);
}
