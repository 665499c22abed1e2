import { type Cluster, DecoraftError, onAbort } from 'decoraft/client';
import {
  describeError,
  describeFailedCall,
  getResetReason,
  hasCode,
  isFenced,
  isTokenMissing,
  MAX_TIMER_MS,
  warn,
  type Pin,
} from './calls.js';
import { isRetryableOrUnknown, retryUntilAnswered } from './waiting.js';

/** Twelve hours, the longest visibility timeout of Amazon SQS. */
const DEFAULT_TIMEOUT_MS = 43_200_000;
/** How long a worker that is stopping waits for the cluster. */
const STOP_GRACE_MS = 10_000;

/** Limits the duration of a job. */
export interface JobOptions {
  /**
   * After this many milliseconds, the job's `signal` aborts and the attempt fails with `DeadlineExceeded`. The
   * worker continues without waiting for the job. 12 hours by default; above 0, at most 2,147,483,647.
   */
  readonly timeoutMs?: number;
}

/** @throws DecoraftError `InvalidArgument` unless each option is a delay that a timer accepts, above 0. */
export function checkTimeouts(options: Readonly<Record<string, number | undefined>>): void {
  for (const [name, value = 1] of Object.entries(options)) {
    if (typeof value === 'number' && value > 0 && value <= MAX_TIMER_MS) continue;
    const message = `${name} must be above 0 and at most ${MAX_TIMER_MS}, got ${value}`;
    throw new DecoraftError('InvalidArgument', message);
  }
}

/**
 * Settles like `job`, or rejects at the timeout.
 *
 * @param controller Aborts the job's signal at the timeout.
 * @param message The text of the error at the timeout.
 */
export async function runJob<Result>(
  job: () => Result | PromiseLike<Result>,
  controller: AbortController,
  { timeoutMs = DEFAULT_TIMEOUT_MS }: JobOptions,
  message = `the job has not ended after ${timeoutMs} ms; fix it, or raise timeoutMs`,
): Promise<Result> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  try {
    return await new Promise((resolve, reject) => {
      timer = setTimeout(() => {
        const error = new DecoraftError('DeadlineExceeded', message, { mayHaveHappened: true });
        reject(error);
        controller.abort(error);
      }, timeoutMs);
      Promise.resolve(job()).then(resolve, reject);
    });
  } finally {
    clearTimeout(timer);
  }
}

/** The calls of a queue or cron worker to its machine. They outlast outages, but not a shutdown. */
export class WorkerCalls {
  readonly #cluster: Cluster;
  readonly #what: string;
  readonly #stopping: AbortSignal;
  #pin: Pin;
  /** Logged once, until a call succeeds. */
  #problem: string | undefined;

  /** @param what Names the worker in the log: `queue mail`. */
  constructor(cluster: Cluster, what: string, stopping: AbortSignal) {
    this.#cluster = cluster;
    this.#pin = cluster.pin();
    this.#what = what;
    this.#stopping = stopping;
  }

  /**
   * Retries an idempotent call until it succeeds, in a new session if the session has expired.
   *
   * @throws The error of the call if it is not temporary, the client is closed, or its user has changed.
   */
  async retry<Result>(call: () => Promise<Result>, isTemporary = isRetryableOrUnknown): Promise<Result> {
    const shouldRetry = (thrown: unknown): boolean => {
      if (getResetReason(thrown) === 'userChanged') return false;
      if (hasCode(thrown, 'SessionExpired')) {
        // The fence of a lost lock lasts until the application releases that lock.
        if (isFenced(thrown)) this.#report(describeError(thrown));
        return true;
      }
      if (['closed', 'draining'].includes(this.#cluster.status)) return false;
      // A worker is logged out while the server that issues its tokens is down.
      if (!isTemporary(thrown) && !isTokenMissing(thrown)) return false;
      this.#report(describeFailedCall(thrown));
      return true;
    };
    const result = await retryUntilAnswered(this.#cluster, call, {
      shouldRetry,
      pin: { run: this.#runAsUser },
    });
    this.#problem = undefined;
    return result;
  }

  /**
   * Settles like `call`, but waits at most 10 s for it once the worker is stopping. The call then continues in
   * the background, until the client is closed.
   *
   * @returns `undefined` after that time.
   */
  async limit<Result>(call: Promise<Result>): Promise<Result | undefined> {
    let timer: ReturnType<typeof setTimeout> | undefined;
    let removeListener: (() => void) | undefined;
    try {
      return await new Promise((resolve, reject) => {
        const leave = (): void => {
          this.#report(
            'it has stopped, and another process may repeat its last job',
            'cannot reach the cluster',
          );
          resolve(undefined);
        };
        removeListener = onAbort(this.#stopping, () => (timer = setTimeout(leave, STOP_GRACE_MS)));
        call.then(resolve, reject);
      });
    } finally {
      removeListener?.();
      clearTimeout(timer);
    }
  }

  /** A worker follows its connection into a new cluster, but not to another user. */
  readonly #runAsUser: Pin['run'] = (call) => {
    if (getResetReason(this.#pin.signal.reason) === 'clusterChanged') this.#pin = this.#cluster.pin();
    return this.#pin.run(call);
  };

  #report(problem: string, state = 'waits for the cluster and retries by itself'): void {
    if (problem !== this.#problem) warn(this.#cluster, `${this.#what} ${state}: ${problem}`);
    this.#problem = problem;
  }
}
