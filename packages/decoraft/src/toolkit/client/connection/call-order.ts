import { type Clock, DecoraftError, onAbort, type Resolvers, WaitQueue } from '../../base/index.js';
import { describeTimeLimit, type MachineCall } from './group-call.js';
import { type CallOptions, DEFAULT_TIMEOUT_MS } from './options.js';

type Turn =
  | { readonly kind: 'command'; readonly name: string }
  /** `start` removes this item from its queue, and starts the query. */
  | { readonly kind: 'query'; readonly start: () => void };

/**
 * Keeps the queries of one user from overtaking that user's earlier commands to the same entity or single machine.
 * Commands and queries travel in different requests, often to different nodes, so only the client knows their order.
 */
export class CallOrder {
  readonly #clock: Clock;
  /** Pending commands and waiting queries in call order, by machine and key. A command is always first. */
  readonly #turns = new Map<string, Map<string | undefined, WaitQueue<Turn>>>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Records a command. It must settle through the returned resolvers, which start the queries that wait for it. */
  addCommand({ key, machine, name }: MachineCall, resolvers: Resolvers): Resolvers {
    const byKey = this.#turns.get(machine) ?? new Map<string | undefined, WaitQueue<Turn>>();
    if (byKey.size === 0) this.#turns.set(machine, byKey);
    const turns = byKey.get(key) ?? new WaitQueue<Turn>();
    if (turns.size === 0) byKey.set(key, turns);
    const entry = turns.add({ kind: 'command', name });
    const finish = (): void => {
      if (!entry.isQueued) return;
      turns.remove(entry);
      for (let turn = turns.first; turn?.kind === 'query'; turn = turns.first) turn.start();
      if (turns.size === 0) byKey.delete(key);
      if (byKey.size === 0) this.#turns.delete(machine);
    };
    return {
      resolve: (result) => {
        resolvers.resolve(result);
        finish();
      },
      reject: (reason) => {
        resolvers.reject(reason);
        finish();
      },
    };
  }

  /**
   * Starts a query once its earlier commands have settled, or rejects it with `Unavailable` at its deadline.
   *
   * @param start Receives the options with the remaining time. Must not throw.
   */
  addQuery(
    { key, machine, name }: MachineCall,
    options: CallOptions,
    resolvers: Resolvers,
    start: (options: CallOptions) => void,
  ): void {
    const turns = this.#turns.get(machine)?.get(key);
    if (!turns || options.overtakeCommands || options.consistency === 'local') return start(options);
    const { signal, timeoutMs = DEFAULT_TIMEOUT_MS } = options;
    signal?.throwIfAborted();
    const deadlineMs = this.#clock.monotonicMs() + timeoutMs;
    const leave = (): void => {
      turns.remove(entry);
      timer.cancel();
      removeListener();
    };
    const entry = turns.add({
      kind: 'query',
      start: () => {
        leave();
        // Round down: queries that start together can only share a request if their timeouts are equal.
        start({ ...options, timeoutMs: Math.max(1, Math.floor(deadlineMs - this.#clock.monotonicMs())) });
      },
    });
    const timer = this.#clock.after(timeoutMs, () => {
      leave();
      const command = turns.first as Turn & { readonly kind: 'command' };
      const cause = `this client's earlier command ${machine}.${command.name} has not returned`;
      const remedy = 'retry, or set overtakeCommands if the query need not see that command';
      const message = `${machine}.${name}: no response ${describeTimeLimit(options)}, because ${cause}; ${remedy}`;
      resolvers.reject(new DecoraftError('Unavailable', message));
    });
    const removeListener = onAbort(signal, () => {
      leave();
      resolvers.reject(signal!.reason);
    });
  }
}
