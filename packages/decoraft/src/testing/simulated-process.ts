import type { Clock, Random, Timer } from '../toolkit/base/index.js';
import type { EventOwner, MachineClock, Scheduled, Scheduler } from './scheduler.js';

export interface ProcessOptions {
  readonly name: string;
  readonly scheduler: Scheduler;
  readonly clock: MachineClock;
  /** Called with exceptions that no code caught. They would end a real process. */
  readonly onUncaught: (error: unknown) => void;
}

/** Tolerance for rounding errors when a timer fires early. */
const ROUNDING_MS = 1e-6;
/**
 * The resolution of timers in Node.js. With less, time would not advance for a caller that waits for a
 * fraction of a millisecond.
 */
const MIN_TIMER_MS = 1;

/**
 * The event loop of one process, from start to end. A paused process keeps its events, a dead one discards
 * them. All code of a node runs within events of its process.
 */
export class SimulatedProcess implements EventOwner {
  readonly name: string;
  readonly clock: Clock;
  readonly #options: ProcessOptions;
  #held: Scheduled[] | undefined;
  #isAlive = true;

  constructor(options: ProcessOptions) {
    this.name = options.name;
    this.#options = options;
    const { clock } = options;
    this.clock = {
      now: () => clock.nowMs,
      monotonicMs: () => clock.monotonicMs,
      after: (delayMs, callback) => this.#after(delayMs, callback),
    };
  }

  get isAlive(): boolean {
    return this.#isAlive;
  }

  get isPaused(): boolean {
    return this.#held !== undefined;
  }

  /** Schedules an event for this process, such as an incoming message or a completed write. */
  schedule(delayMs: number, kind: string, callback: () => void, detail?: Uint8Array | string): Scheduled {
    return this.#options.scheduler.schedule(this, delayMs, kind, callback, detail);
  }

  /** Stops the event loop while time continues, like a garbage collection or a suspended machine. */
  pause(): void {
    this.#held ??= [];
  }

  /** Runs the delayed events, in their original order. */
  resume(): void {
    const held = this.#held ?? [];
    this.#held = undefined;
    for (const { callback, detail, isCancelled, kind } of held) {
      if (!isCancelled) this.schedule(0, kind, callback, detail);
    }
  }

  /** Ends the process immediately, without any cleanup. */
  kill(): void {
    this.#isAlive = false;
    this.#held = undefined;
  }

  keepIfPaused(event: Scheduled): boolean {
    this.#held?.push(event);
    return this.#held !== undefined;
  }

  handleError(error: unknown): void {
    this.#options.onUncaught(error);
  }

  #after(delayMs: number, callback: () => void): Timer {
    const { clock, scheduler } = this.#options;
    const dueMs = clock.monotonicMs + Math.max(MIN_TIMER_MS, delayMs);
    let isEnded = false;
    const fire = (): void => {
      if (isEnded) return;
      // The clock may have slowed down meanwhile. A timer never fires early by its own clock.
      if (clock.monotonicMs < dueMs - ROUNDING_MS) return void (event = arm());
      isEnded = true;
      callback();
    };
    const arm = (): Scheduled => this.schedule(clock.worldMsUntil(dueMs), 'timer', fire);
    let event = arm();
    return {
      cancel: () => {
        if (isEnded) return;
        isEnded = true;
        scheduler.cancel(event);
      },
    };
  }
}

/** Simulated replacements for global functions. */
export interface SimulatedGlobals {
  /** The process whose code is running; `undefined` for code outside the simulation. */
  current(): { readonly clock: Clock; readonly random: Random } | undefined;
  soon(callback: () => void): void;
}

const real = {
  Date: globalThis.Date,
  random: Math.random.bind(Math),
  performanceNow: performance.now.bind(performance),
  setImmediate: globalThis.setImmediate,
  clearImmediate: globalThis.clearImmediate,
  setTimeout: globalThis.setTimeout,
  clearTimeout: globalThis.clearTimeout,
  setInterval: globalThis.setInterval,
  clearInterval: globalThis.clearInterval,
};

/**
 * Replaces global time and randomness with simulated ones, until the returned function is called. So a
 * workload may wait with `setTimeout`. A machine that wrongly reads the clock diverges in every run, because
 * each node's clock has its own offset.
 *
 * Code outside the simulation keeps the real functions. `node:` modules and `crypto` are not replaced.
 */
export function replaceGlobals(world: SimulatedGlobals): () => void {
  const replaced = { ...timers(world), Date: simulatedDate(world) };
  Object.assign(globalThis, replaced);
  Math.random = () => (world.current()?.random ?? real.random)();
  performance.now = () => world.current()?.clock.monotonicMs() ?? real.performanceNow();
  return () => {
    const { performanceNow, random, ...rest } = real;
    Object.assign(globalThis, rest);
    Math.random = random;
    performance.now = performanceNow;
  };
}

function simulatedDate(world: SimulatedGlobals): DateConstructor {
  const nowMs = (): number => world.current()?.clock.now() ?? real.Date.now();
  return new Proxy(real.Date, {
    construct: (target, args: unknown[], newTarget) =>
      Reflect.construct(target, args.length === 0 ? [nowMs()] : args, newTarget) as Date,
    apply: () => new real.Date(nowMs()).toString(),
    get: (target, key, receiver) => (key === 'now' ? nowMs : (Reflect.get(target, key, receiver) as unknown)),
  });
}

type Callback = (...args: unknown[]) => void;

/** Timer handles are objects, as in Node.js. The class distinguishes them from real ones. */
class Handle {
  constructor(readonly timer: Timer) {}
  ref(): this {
    return this;
  }
  unref(): this {
    return this;
  }
  hasRef(): boolean {
    return true;
  }
}

function clear(handle: unknown): void {
  if (handle instanceof Handle) handle.timer.cancel();
  else real.clearTimeout(handle as NodeJS.Timeout);
}

function timers(world: SimulatedGlobals) {
  return {
    setTimeout(callback: Callback, delayMs = 0, ...args: unknown[]) {
      const clock = world.current()?.clock;
      if (!clock) return real.setTimeout(callback, delayMs, ...args);
      return new Handle(clock.after(delayMs, () => callback(...args)));
    },
    setInterval(callback: Callback, delayMs = 0, ...args: unknown[]) {
      const clock = world.current()?.clock;
      if (!clock) return real.setInterval(callback, delayMs, ...args);
      const next = (): Timer => {
        return clock.after(Math.max(1, delayMs), () => {
          timer = next();
          callback(...args);
        });
      };
      let timer = next();
      return new Handle({ cancel: () => timer.cancel() });
    },
    setImmediate(callback: Callback, ...args: unknown[]) {
      if (!world.current()) return real.setImmediate(callback, ...args);
      let isCancelled = false;
      world.soon(() => {
        if (!isCancelled) callback(...args);
      });
      return new Handle({ cancel: () => void (isCancelled = true) });
    },
    clearTimeout: clear,
    clearInterval: clear,
    clearImmediate(handle: unknown) {
      if (handle instanceof Handle) handle.timer.cancel();
      else real.clearImmediate(handle as NodeJS.Immediate);
    },
  };
}
