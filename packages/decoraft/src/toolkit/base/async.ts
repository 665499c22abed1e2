import { onAbort } from './events.js';
import { WaitQueue } from './ordering.js';
import type { Clock, Random } from './ports.js';

/** Receives the outcome of a call. Saves a promise where calls are frequent. */
export interface Resolvers<Result = unknown> {
  resolve(result: Result): void;
  reject(reason: unknown): void;
}

/**
 * Settles as `work` does, or rejects with `createError()` after `timeoutMs`, or with the reason of `signal`.
 * Does not cancel `work`, which other callers may share.
 */
export function withTimeout<Result>(
  clock: Clock,
  timeoutMs: number,
  work: Promise<Result>,
  createError: () => Error,
  signal?: AbortSignal,
): Promise<Result> {
  const { promise, reject, resolve } = Promise.withResolvers<Result>();
  const timer = timeoutMs === Infinity ? undefined : clock.after(timeoutMs, () => reject(createError()));
  const removeListener = onAbort(signal, () => reject(signal?.reason));
  work.then(resolve, reject);
  return promise.finally(() => {
    timer?.cancel();
    removeListener();
  });
}

/** Settles as `work` does, or rejects with `createError()` as soon as the signal aborts. */
export function rejectOnAbort<Result>(
  work: Promise<Result>,
  signal: AbortSignal | undefined,
  createError = (): unknown => signal?.reason,
): Promise<Result> {
  return new Promise((resolve, reject) => {
    const release = onAbort(signal, () => reject(createError()));
    work.then(resolve, reject).finally(release);
  });
}

export interface BackoffOptions {
  /** Upper bound of the first delay, in milliseconds; it doubles with each attempt. */
  readonly baseMs: number;
  /** Upper bound of all delays, in milliseconds. */
  readonly maxMs: number;
}

/**
 * Exponential backoff with full jitter: a random delay below the upper bound, so that clients that lost their
 * server at the same time do not all reconnect at the same time.
 *
 * @param attempt Number of earlier retries; 0 for the first.
 * @returns The delay in milliseconds, at least 0 and below the upper bound.
 */
export function backoff(attempt: number, options: BackoffOptions, random: Random): number {
  return random() * Math.min(options.maxMs, options.baseMs * 2 ** attempt);
}

/**
 * Absent in browsers, which batch socket writes themselves. Read once: fake timers must not hold back the
 * writes.
 */
const nextTick = typeof setImmediate === 'function' && globalThis.process?.nextTick?.bind(undefined);

/** Counts the calls of {@link afterEventLoopTurn}. */
let scheduledCount = 0;
/** Set while the last callback of a turn and its promises run: no later callback can add to these writes. */
let finalWrites: (() => void)[] | undefined;

/**
 * Calls `callback` after the input of this turn of the event loop. Called from such a callback, waits one
 * more turn.
 */
export function afterEventLoopTurn(callback: () => void): void {
  if (!nextTick) return queueMicrotask(callback);
  const number = ++scheduledCount;
  finalWrites = undefined;
  setImmediate(() => {
    if (number === scheduledCount) collectFinalWrites();
    callback();
  });
}

/** Calls `task` when no microtask is left, before any I/O. In a browser, only after those queued so far. */
export function afterMicrotasks(task: () => void): void {
  // A tick that a microtask schedules runs after all microtasks.
  void Promise.resolve().then(() => (nextTick || queueMicrotask)(task));
}

/** Like {@link afterEventLoopTurn}, but the output of the turn's last callback still leaves in that turn. */
export function scheduleWrite(write: () => void): void {
  if (finalWrites) finalWrites.push(write);
  else if (nextTick) setImmediate(write);
  else queueMicrotask(write);
}

function collectFinalWrites(): void {
  const writes: (() => void)[] = (finalWrites = []);
  // Replies pass through several promises.
  afterMicrotasks(() => {
    finalWrites = undefined;
    for (const write of writes) write();
  });
}

/**
 * Returns the result of a user's function. Throws for a promise, whose rejection must not end the process.
 */
export function assertSynchronous(result: unknown): unknown {
  if (!(result instanceof Promise)) return result;
  result.catch(() => undefined);
  throw new TypeError('it returned a promise, but must be synchronous');
}

/** Limits how many tasks run at the same time. The others wait in order. */
export class Semaphore {
  /** The number of slots. A change takes effect at the next {@link release}. */
  limit: number;
  readonly #waiting = new WaitQueue<() => void>();
  #takenCount = 0;

  constructor(limit: number) {
    this.limit = limit;
  }

  get isFull(): boolean {
    return this.#takenCount >= this.limit;
  }

  get waitingCount(): number {
    return this.#waiting.size;
  }

  async run<Result>(task: () => Promise<Result>): Promise<Result> {
    if (!this.tryTake()) await new Promise<void>((resolve) => this.#waiting.add(resolve));
    try {
      return await task();
    } finally {
      this.release();
    }
  }

  tryTake(): boolean {
    if (this.isFull) return false;
    this.#takenCount += 1;
    return true;
  }

  /** Resolves with false, and without a slot, after `timeoutMs` or when the signal aborts. */
  async take(clock: Clock, timeoutMs: number, signal: AbortSignal | undefined): Promise<boolean> {
    if (signal?.aborted) return false;
    if (this.tryTake()) return true;
    return new Promise((resolve) => {
      const end = (isTaken: boolean): void => {
        this.#waiting.remove(entry);
        timer.cancel();
        removeListener();
        resolve(isTaken);
      };
      const entry = this.#waiting.add(() => end(true));
      const timer = clock.after(timeoutMs, () => end(false));
      const removeListener = onAbort(signal, () => end(false));
    });
  }

  release(): void {
    this.#takenCount -= 1;
    for (let next = this.#waiting.first; next && this.tryTake(); next = this.#waiting.first) {
      this.#waiting.shift();
      next();
    }
  }
}
