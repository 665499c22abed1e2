/**
 * Replaces the clocks, timers and immediates of this process, so that the speed of the computer decides nothing.
 * Decoraft still uses its `systemClock`, because some checks and the sandbox only run with that clock.
 */
import os from 'node:os';

/** Time passes, as it does in production, but too slowly for a heartbeat to fall into a measurement. */
const TURN_MS = 2 ** -10;
const EPOCH_MS = Date.UTC(2026, 0, 1);
const MAX_RUN_MS = 60_000;

interface Timer {
  readonly dueMs: number;
  readonly callback: () => void;
}

const realSetImmediate = globalThis.setImmediate;

/** Runs one callback in each turn of the real event loop: first immediates, then input, and then timers. */
export class EventLoop {
  /** The number of callbacks that have run. */
  turns = 0;
  #nowMs = 0;
  readonly #timers = new Set<Timer>();
  readonly #immediates: (() => void)[] = [];
  readonly #input: (() => void)[] = [];

  /** Replaces the globals for the rest of the process. */
  install(): void {
    performance.now = () => this.#nowMs;
    Date.now = () => EPOCH_MS + Math.floor(this.#nowMs);
    os.uptime = () => this.#nowMs / 1_000;
    process.cpuUsage = () => ({ user: this.turns, system: 0 });
    Object.assign(globalThis, {
      setImmediate: (callback: (...args: unknown[]) => void, ...args: unknown[]) =>
        void this.#immediates.push(args.length === 0 ? callback : () => callback(...args)),
      setTimeout: (callback: () => void, delayMs = 0) => {
        const timer = { dueMs: this.#nowMs + delayMs, callback };
        this.#timers.add(timer);
        return timer;
      },
      clearTimeout: (timer: Timer) => void this.#timers.delete(timer),
    });
  }

  /** Queues the arrival of a message, or the end of a write. */
  addInput(callback: () => void): void {
    this.#input.push(callback);
  }

  /** Runs until `work` has settled, and only timers are left. So the work of the followers is complete too. */
  run<Result>(work: Promise<Result>): Promise<Result> {
    const { promise, reject, resolve } = Promise.withResolvers<Result>();
    const deadlineMs = this.#nowMs + MAX_RUN_MS;
    let isSettled = false;
    const settle = (): void => void (isSettled = true);
    work.then(settle, settle);
    const turn = (): void => {
      const ready = this.#immediates.shift() ?? this.#input.shift();
      if (!ready && isSettled) return resolve(work);
      const callback = ready ?? this.#skipToTimer();
      if (!callback || this.#nowMs > deadlineMs)
        return reject(new Error(`the calls have not ended within ${MAX_RUN_MS} virtual milliseconds`));
      this.turns += 1;
      this.#nowMs += TURN_MS;
      callback();
      realSetImmediate(turn);
    };
    realSetImmediate(turn);
    return promise;
  }

  /** Advances the time to the earliest timer, removes that timer, and returns its callback. */
  #skipToTimer(): (() => void) | undefined {
    let earliest: Timer | undefined;
    for (const timer of this.#timers) if (!earliest || timer.dueMs < earliest.dueMs) earliest = timer;
    if (!earliest) return undefined;
    this.#timers.delete(earliest);
    this.#nowMs = Math.max(this.#nowMs, earliest.dueMs);
    return earliest.callback;
  }
}
