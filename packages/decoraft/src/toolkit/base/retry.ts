import { type Clock, sleep } from './ports.js';

export interface RetryOptions {
  readonly clock: Clock;
  /** Ends the delay and the retries. Attempts must observe it themselves. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Returns the delay before the next attempt in milliseconds, such as `backoff(number, …)`; `undefined` if
   * the error is final. May throw a better error instead.
   */
  readonly getDelayMs: (thrown: unknown, number: number) => number | undefined;
}

/**
 * Repeats `attempt` until it succeeds.
 *
 * @param attempt Receives the number of earlier attempts.
 * @throws The error that `getDelayMs` has declared final; the signal's reason.
 */
export async function retry<Result>(
  attempt: (number: number) => Promise<Result>,
  { clock, getDelayMs, signal }: RetryOptions,
): Promise<Result> {
  for (let number = 0; ; number++) {
    signal?.throwIfAborted();
    try {
      return await attempt(number);
    } catch (thrown) {
      signal?.throwIfAborted();
      const delayMs = getDelayMs(thrown, number);
      if (delayMs === undefined) throw thrown;
      if (delayMs > 0) await sleep(clock, delayMs, signal);
    }
  }
}
