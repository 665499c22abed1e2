import type { Logger, Random } from '../toolkit/base/index.js';
import { SimulatedNetwork } from './network.js';
import { type EventOwner, type MachineClock, type Randomness, Scheduler } from './scheduler.js';
import { replaceGlobals, SimulatedProcess } from './simulated-process.js';

export interface NewProcess {
  readonly name: string;
  readonly clock: MachineClock;
  /** Source of `Math.random` for its code. */
  readonly random: Random;
  readonly onUncaught: (error: unknown) => void;
}

/** Time, network and processes of a simulation. Independent of Raft. */
export class World {
  readonly scheduler = new Scheduler();
  readonly network: SimulatedNetwork;
  readonly #processes = new WeakMap<
    EventOwner,
    { readonly clock: SimulatedProcess['clock']; readonly random: Random }
  >();
  readonly #self: EventOwner;
  #failure: { readonly error: unknown } | undefined;

  constructor(randomness: Randomness) {
    const { scheduler } = this;
    this.network = new SimulatedNetwork({
      scheduler,
      latency: randomness.fork('latency'),
      storm: randomness.fork('storm'),
    });
    this.#self = {
      name: 'world',
      isAlive: true,
      keepIfPaused: () => false,
      handleError: (error) => this.fail(error),
    };
  }

  get nowMs(): number {
    return this.scheduler.nowMs;
  }

  process(options: NewProcess): SimulatedProcess {
    const { scheduler } = this;
    const process = new SimulatedProcess({ ...options, scheduler });
    this.#processes.set(process, { clock: process.clock, random: options.random });
    return process;
  }

  /** Schedules an event of the world itself. */
  after(delayMs: number, kind: string, callback: () => void): void {
    this.scheduler.schedule(this.#self, delayMs, kind, callback);
  }

  /** Ends the run with an error. Only the first error counts. */
  fail(error: unknown): void {
    this.#failure ??= { error };
  }

  /** Runs until `isDone` returns true. Rejects with the error passed to {@link fail}. */
  run(isDone: () => boolean): Promise<void> {
    return this.scheduler.run(() => {
      if (this.#failure) throw this.#failure.error;
      return isDone();
    });
  }

  /** Writes warnings and errors to the trace. */
  logger(name: string): Logger {
    return {
      log: (level, message) => {
        if (level === 'warn' || level === 'error') this.scheduler.note(name, level, message);
      },
    };
  }

  /** Replaces global time and randomness with this world's. Returns a function that restores them. */
  enter(): () => void {
    return replaceGlobals({
      current: () => {
        const owner = this.scheduler.current;
        return owner && this.#processes.get(owner);
      },
      soon: (callback) => this.scheduler.soon(callback),
    });
  }
}
