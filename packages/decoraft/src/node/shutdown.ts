/**
 * Ends the work of a node or a plain server within `shutdownTimeoutMs`:
 *
 * 1. {@link Shutdown.begin} ends all that may never end by itself: streams, subscriptions and unfinished bodies.
 * 2. After a signal, `start-node.ts` waits for the jobs and the requests of the program.
 * 3. {@link Shutdown.finish} waits for the running methods and the requests of the API.
 *
 * A node closes its groups only then, because all of that work may call them.
 */
import type { HttpApi } from '../features/http/index.js';
import { type Clock, SHUTDOWN_TIMEOUT_MS, sleep, systemClock, type Timer } from '../toolkit/base/index.js';
import type { RpcServer } from '../toolkit/rpc/server/index.js';
import type { Health } from '../toolkit/service/standard/index.js';

interface ShutdownOptions {
  readonly server: RpcServer;
  readonly http: HttpApi;
  readonly health: Health | undefined;
  readonly timeoutMs: number | undefined;
}

const shutdowns = new WeakMap<RpcServer, Shutdown>();

/** Starts the time limit of the node or plain server that has this server. */
export function beginShutdown(server: RpcServer): void {
  shutdowns.get(server)?.begin();
}

export class Shutdown {
  readonly #options: ShutdownOptions;
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  readonly #timedOut = Promise.withResolvers<'timed out'>();
  #timers: readonly Timer[] | undefined;
  #finished: Promise<void> | undefined;

  constructor(options: ShutdownOptions) {
    this.#options = options;
    this.#clock = options.server.options.clock ?? systemClock;
    this.#timeoutMs = options.timeoutMs ?? SHUTDOWN_TIMEOUT_MS;
    shutdowns.set(options.server, this);
  }

  /** Starts the time limit, and ends the streams. Methods are still served. May be called repeatedly. */
  begin(): void {
    if (this.#timers) return;
    const { health, http, server } = this.#options;
    this.#timers = [
      // While a long job delays the end, other processes must not start methods that have no time left to finish.
      this.#clock.after(this.#timeoutMs / 2, () => server.drain.acceptOnly('local methods')),
      this.#clock.after(this.#timeoutMs, () => this.#timedOut.resolve('timed out')),
    ];
    health?.drain();
    http.endStreams();
    server.endServiceStreams();
  }

  /** Refuses new calls, and waits for the running ones. Cancels and logs them at the limit. Never rejects. */
  finish(): Promise<void> {
    return (this.#finished ??= this.#finish());
  }

  async #finish(): Promise<void> {
    const { http, server } = this.#options;
    this.begin();
    const hadWork = server.drain.count > 0 || http.hasCallers;
    const ended = Promise.all([server.drain.finish(), http.finish()]);
    const outcome = hadWork ? await Promise.race([ended, this.#timedOut.promise]) : undefined;
    for (const timer of this.#timers ?? []) timer.cancel();
    if (outcome === 'timed out') this.#cancelWork();
    await http.close();
    // The last responses, and the outcomes of workflow steps, need a turn of the event loop to leave.
    if (hadWork) await sleep(this.#clock, 0);
  }

  #cancelWork(): void {
    const { http, server } = this.#options;
    const work = `${server.drain.count} method(s) and ${http.requestCount} request(s) of the API`;
    const problem = `closing after ${this.#timeoutMs} ms in the middle of ${work}`;
    server.options.logger.log('warn', `${problem}; raise shutdownTimeoutMs to wait longer`);
    server.cancelMethods();
  }
}
