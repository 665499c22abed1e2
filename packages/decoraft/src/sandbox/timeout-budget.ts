import type { LimitedRun } from '../base/index.js';

/** A method with more calls per second gets no timeouts at all: protecting a few of them would only cost time. */
const METHOD_RATE = 150;
/** The most timeouts per second in the process. They take about 5% of a core. */
const PROCESS_RATE = 500;
/** A burst may use the allowance of this many seconds at once. */
const BURST_SECONDS = 0.6;
/** Suspect calls come in larger bursts: a new leader inherits all commands that were in flight. */
const SUSPECT_BURST_SECONDS = 3;
/** The most that a call's timeouts cost on an idle computer. On a busy one, starting a thread takes milliseconds. */
const USUAL_COST_MS = 0.5;
/** A timeout counts for at most this cost. Otherwise one stall of the process would leave a method unprotected. */
const MAX_COST_MS = 10;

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
  readonly #process = new Bucket(PROCESS_RATE);
  readonly #methods = new Map<string, Bucket>();
  readonly #suspects = new Bucket(METHOD_RATE, SUSPECT_BURST_SECONDS);

  /** Suspect calls have a budget too. Otherwise retries would slow a node down, and so cause more retries. */
  takeSuspect(nowMs: number): boolean {
    return this.#suspects.take(nowMs);
  }

  take(method: string, nowMs: number): boolean {
    let bucket = this.#methods.get(method);
    if (!bucket) {
      bucket = new Bucket(METHOD_RATE);
      this.#methods.set(method, bucket);
    }
    return bucket.take(nowMs) && this.#process.take(nowMs);
  }

  /** Counts a slow timeout as several, so that timeouts cannot keep a busy method below its rate. */
  charge({ call, isSuspect }: LimitedRun, nowMs: number, costMs: number): void {
    const bucket = isSuspect ? this.#suspects : this.#methods.get(call.method);
    if (costMs > USUAL_COST_MS) bucket?.take(nowMs, Math.min(costMs, MAX_COST_MS) / USUAL_COST_MS - 1);
  }
}
