import type { Clock, Random } from './ports.js';

/** A promise exposed with its `resolve` and `reject` functions (Node 20 has no `Promise.withResolvers`). */
export interface Deferred<Value> {
  readonly promise: Promise<Value>;
  readonly resolve: (value: Value) => void;
  readonly reject: (reason: unknown) => void;
}

export function createDeferred<Value>(): Deferred<Value> {
  let resolve!: (value: Value) => void;
  let reject!: (reason: unknown) => void;
  const promise = new Promise<Value>((onResolve, onReject) => {
    resolve = onResolve;
    reject = onReject;
  });
  return { promise, resolve, reject };
}

/** Settles as `work` does, or rejects with `createError()` after `timeoutMs`. Without a timeout, waits forever. */
export async function withTimeout<Result>(
  clock: Clock,
  timeoutMs: number | undefined,
  work: Promise<Result>,
  createError: () => Error,
): Promise<Result> {
  if (timeoutMs === undefined || !Number.isFinite(timeoutMs)) return work;
  return new Promise<Result>((resolve, reject) => {
    const timer = clock.after(timeoutMs, () => reject(createError()));
    work.then(resolve, reject).finally(() => timer.cancel());
  });
}

export interface BackoffOptions {
  /** Upper bound of the first delay, in milliseconds; it doubles with each attempt. */
  readonly baseMs: number;
  /** Upper bound of all delays, in milliseconds. */
  readonly maxMs: number;
}

/**
 * Exponential backoff with full jitter: a random delay below the upper bound, so that clients that lost their server
 * at the same time do not all reconnect at the same time.
 *
 * @param attempt Number of earlier retries; 0 for the first.
 * @returns The delay in milliseconds, at least 0 and below the upper bound.
 */
export function backoff(attempt: number, options: BackoffOptions, random: Random): number {
  return random() * Math.min(options.maxMs, options.baseMs * 2 ** attempt);
}

/**
 * Calls `callback` at the end of this turn of the event loop, so that everything written during the turn is sent
 * together. Node has a phase for this. Browsers batch socket writes themselves, so the end of the current task's
 * microtasks is good enough there.
 */
export const afterEventLoopTurn: (callback: () => void) => void =
  typeof setImmediate === 'function' ? (callback) => void setImmediate(callback) : queueMicrotask;
