import { withTimeout } from './async.js';
import { type Clock, systemClock } from './ports.js';
import { runOutsideStream } from './stream-scope.js';

/** How long a shutdown waits for running jobs: half of the time that Kubernetes allows a pod by default. */
export const SHUTDOWN_TIMEOUT_MS = 15_000;

class Worker {
  readonly what: string;
  readonly controller = new AbortController();

  constructor(what: string) {
    this.what = what;
  }

  /** Node.js creates a signal when it is first read, which costs about as much as sending a command. */
  get stopping(): AbortSignal {
    return this.controller.signal;
  }
}

/**
 * Work that needs its connection until it has ended, such as the loop of `Queue.consume`. `cluster.drain()`
 * stops the workers of a connection before it closes; SIGTERM stops those of the process before its nodes close.
 */
export class Workers {
  readonly #clock: Clock;
  /** This registry, and those that contain it. */
  readonly #owners: readonly Workers[];
  readonly #running = new Set<Worker>();
  /** One function for each call of {@link stop} that is waiting. */
  readonly #onIdle = new Set<() => void>();

  readonly #farewells = new Set<() => Promise<void>>();

  /** @internal */
  constructor(clock: Clock, parent?: Workers) {
    this.#clock = clock;
    this.#owners = [this, ...(parent ? parent.#owners : [])];
  }

  /** Whether no worker is running. */
  get isIdle(): boolean {
    return this.#running.size === 0;
  }

  /**
   * Runs a worker, and returns its result.
   *
   * @param what Names the worker in the log if it does not stop in time: `queue mail`.
   * @param work When `stopping` aborts, it should start nothing new, finish what it has started, and return.
   *   The signal is aborted from the start if a shutdown is in progress.
   */
  async run<Result>(
    what: string,
    work: (worker: { readonly stopping: AbortSignal }) => Promise<Result>,
  ): Promise<Result> {
    const worker = new Worker(what);
    for (const owner of this.#owners) owner.#add(worker);
    try {
      return await runOutsideStream(() => work(worker));
    } finally {
      for (const owner of this.#owners) owner.#delete(worker);
    }
  }

  /**
   * Stops all workers, including those that start meanwhile, and waits until they have ended.
   *
   * @param timeoutMs How long to wait, in milliseconds.
   * @returns The names of the workers that are still running.
   */
  async stop(timeoutMs: number): Promise<readonly string[]> {
    if (this.isIdle) return [];
    const { promise: idle, resolve: onIdle } = Promise.withResolvers<void>();
    this.#onIdle.add(onIdle);
    for (const { controller } of this.#running) controller.abort();
    await withTimeout(this.#clock, timeoutMs, idle, () => new Error('timed out')).catch(() => undefined);
    this.#onIdle.delete(onIdle);
    return Array.from(this.#running, ({ what }) => what);
  }

  /**
   * Registers the last call of an object that should outlast the workers, such as a member.
   *
   * @param farewell Must make its call before any `await`, with a short timeout, and never reject.
   * @returns A function that removes it.
   * @internal
   */
  addFarewell(farewell: () => Promise<void>): () => void {
    for (const owner of this.#owners) owner.#farewells.add(farewell);
    return () => {
      for (const owner of this.#owners) owner.#farewells.delete(farewell);
    };
  }

  /**
   * Starts the calls of {@link addFarewell}, and returns their promises.
   *
   * @internal
   */
  sayFarewells(): readonly Promise<void>[] {
    return [...this.#farewells].map((farewell) => farewell());
  }

  #add(worker: Worker): void {
    this.#running.add(worker);
    if (this.#onIdle.size > 0) worker.controller.abort();
  }

  #delete(worker: Worker): void {
    this.#running.delete(worker);
    if (this.isIdle) for (const onIdle of this.#onIdle) onIdle();
  }
}

/** The workers of all connections of this process. */
export const processWorkers = new Workers(systemClock);

/** Returns the workers of a new connection. A simulated connection does not belong to this process. */
export function createWorkers(clock: Clock, parent?: Workers): Workers {
  return new Workers(clock, parent ?? (clock === systemClock ? processWorkers : undefined));
}

/** Returns the warning for the result of {@link Workers.stop}. @param option The option that sets the limit. */
export function describeUnfinished(names: readonly string[], option: string, timeoutMs: number): string {
  const listed = names.slice(0, 5).join(', ') + (names.length > 5 ? ` and ${names.length - 5} more` : '');
  return `closing after ${timeoutMs} ms without waiting for ${listed}; another process repeats that work; raise ${option} to wait longer`;
}
