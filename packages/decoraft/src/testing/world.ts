import { DecoraftError, type Logger, type Random } from '../toolkit/base/index.js';
import { dialGuard } from '../toolkit/rpc/index.js';
import { type SimulatedHost, simulation } from '../toolkit/rpc/server/index.js';
import { SimulatedNetwork } from './network.js';
import { type EventOwner, type MachineClock, type Randomness, Scheduler } from './scheduler.js';
import { replaceGlobals, SimulatedProcess } from './simulated-process.js';

export interface NewProcess {
  readonly name: string;
  readonly clock: MachineClock;
  /** Source of `Math.random` for its code. */
  readonly random: Random;
  readonly onUncaught: (error: unknown) => void;
  /** Set if the user's code in this process may start a server. */
  readonly host?: SimulatedHost;
}

/** A computer that faults can hit: that of a node, or of a plain server. */
export interface FaultTarget {
  readonly id: string;
  readonly clock: MachineClock;
  /** `undefined` while it is down. */
  readonly process: SimulatedProcess | undefined;
}

export interface SimulatedServer extends FaultTarget {
  start(): void;
  kill(death: 'killed' | 'power-cut'): void;
}

/** Time, network and processes of a simulation. Independent of Raft. */
export class World {
  readonly scheduler = new Scheduler();
  readonly network: SimulatedNetwork;
  /** The spawned processes that have listened, also while they are down. */
  readonly servers = new Set<SimulatedServer>();
  readonly #processes = new WeakMap<
    EventOwner,
    {
      readonly clock: SimulatedProcess['clock'];
      readonly random: Random;
      readonly host: SimulatedHost | undefined;
    }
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
    this.#processes.set(process, { clock: process.clock, random: options.random, host: options.host });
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

  /** Replaces global time, randomness and ports with this world's. Returns a function that restores them. */
  enter(): () => void {
    const current = () => {
      const owner = this.scheduler.current;
      return owner && this.#processes.get(owner);
    };
    const restoreGlobals = replaceGlobals({ current, soon: (callback) => this.scheduler.soon(callback) });
    const { findHost } = simulation;
    simulation.findHost = () => {
      const process = current();
      if (!process || process.host) return process?.host;
      const message = 'a simulated server needs a process of its own; start it with `spawn` of the workload';
      throw new DecoraftError('InvalidArgument', message);
    };
    const { assertMayDial } = dialGuard;
    dialGuard.assertMayDial = (address) => {
      if (!current()) return;
      const message =
        `connect: a simulated process cannot open a real socket to ${address}; use the connection that the workload ` +
        'or `spawn` passes to it, and its `node(address)` to reach a server';
      throw new DecoraftError('InvalidArgument', message);
    };
    return () => {
      dialGuard.assertMayDial = assertMayDial;
      simulation.findHost = findHost;
      restoreGlobals();
    };
  }
}
