import { afterEventLoopTurn, type Clock, DecoraftError, noopLogger } from '../../../toolkit/base/index.js';
import { RpcServer, stderrLogger } from '../../../toolkit/rpc/server/index.js';
import type { LeaderWork, TestGroup } from '../../../toolkit/server/index.js';
import { Workflows } from '../engine/feature.js';
import { ServiceCaller } from './service-caller.js';

/** Performs the service and query steps of a `testMachine` with the code of a leader, on the test's time. */
export class TestSteps implements LeaderWork {
  readonly #caller: ServiceCaller;
  readonly #timers = new Map<() => void, number>();
  readonly #getTimeMs: () => number;
  readonly #reported = new Set<string>();
  #hasWork = false;
  /** A leader would only log it, and retry. */
  #failure: DecoraftError | undefined;

  constructor({ apply, getTimeMs, replica, services }: TestGroup) {
    const workflows = replica.get(Workflows);
    this.#getTimeMs = getTimeMs;
    const clock: Clock = {
      now: getTimeMs,
      monotonicMs: getTimeMs,
      after: (delayMs, callback) => {
        this.#timers.set(callback, getTimeMs() + delayMs);
        return { cancel: () => void this.#timers.delete(callback) };
      },
    };
    // It never listens.
    const server = new RpcServer({ address: '127.0.0.1:0', clock, logger: noopLogger, variables: {} });
    for (const [name, service] of Object.entries(services)) server.register(name, service);
    this.#caller = new ServiceCaller({
      workflows,
      server,
      clock,
      logger: { log: (_level, message) => this.#report(message) },
      query: (query) => Promise.resolve().then(() => workflows.query(query)),
      propose: (...entry) =>
        Promise.resolve()
          .then(() => void apply(...entry))
          .catch((thrown: unknown) => this.#fail(thrown)),
      onWork: () => (this.#hasWork = true),
    });
    replica.listen({ beforeChange: (id, key) => this.#caller.noteChange(id, key) });
  }

  /** The time at which the next attempt times out. */
  get nextDueMs(): number {
    return Math.min(...this.#timers.values());
  }

  /** Resolves when all attempts have ended, or wait for more than promises. */
  async settle(): Promise<void> {
    for (const [callback, dueMs] of this.#timers)
      if (dueMs <= this.#getTimeMs() && this.#timers.delete(callback)) callback();
    do {
      this.#caller.maintain();
      this.#hasWork = false;
      this.#caller.dispatch();
      await new Promise<void>((resolve) => afterEventLoopTurn(resolve));
      if (this.#failure) throw this.#failure;
    } while (this.#hasWork);
  }

  /** Prints each reason for a retry or a pause once. */
  #report(message: string): void {
    if (!this.#reported.has(message)) stderrLogger().log('warn', message);
    this.#reported.add(message);
  }

  #fail(thrown: unknown): void {
    this.#failure ??= DecoraftError.from(thrown);
  }
}
