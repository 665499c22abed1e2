import { type CallOptions, type Cluster, DecoraftError, runDisposer } from 'decoraft/client';
import { BrokenBarrier } from '../support/data.js';
import { withoutSignal } from '../support/holding.js';
import {
  getWaiterSessions,
  requestAndWait,
  retryInBackground,
  type WaiterSession,
  type WaiterSessions,
  type WaitOptions,
  type WaitResult,
} from '../support/waiting.js';
import type { BarrierResponse, BarrierNotice, BarrierState } from './barriers.machine.js';
import { BarriersClient } from './generated/barriers.client.js';

/** A party inside a double barrier. */
export interface BarrierEntry {
  /** The same for all parties that entered together, and greater than all earlier generations. */
  readonly generation: number;
  /**
   * Aborts when the parties are no longer complete. The reason is a `BrokenBarrier` if another party's
   * session ended, or the error that ended this client's session.
   */
  readonly signal: AbortSignal;
  /**
   * Leaves, and waits until all other parties have left. After `waitMs` or an abort, this party still counts
   * as having left. Further calls settle like the first.
   *
   * @throws BrokenBarrier if the session of another party ended before it left. DecoraftError
   *   `DeadlineExceeded` after `waitMs`; `SessionExpired` if this client's session has ended.
   */
  leave(options?: WaitOptions): Promise<void>;
  /**
   * Leaves without waiting at the end of the block, unless `leave` was called. Otherwise, an error of this
   * party would keep the others waiting for as long as its session lasts.
   */
  [Symbol.asyncDispose](): Promise<void>;
}

/** Options of a {@link Barrier} and its calls. */
export interface BarrierOptions extends CallOptions {
  /** How many parties open the barrier: an integer of 1 or more, the same for all of them. */
  readonly parties: number;
}

type Entered = { readonly session: WaiterSession<BarrierNotice> } & WaitResult<
  BarrierNotice,
  BarrierResponse
>;

/**
 * A reusable distributed barrier: parties wait until all of them have arrived. Each call is one party, so a
 * client may be several. Nodes need `machines: { barriers: new Barriers() }`.
 *
 * @example
 * ```ts
 * const start = new Barrier(cluster, 'barriers', 'start', { parties: 3 });
 * await start.wait({ waitMs: 60_000 });
 *
 * await using together = await start.enter(); // as a double barrier
 * await compute({ signal: together.signal });
 * await together.leave();
 * ```
 */
export class Barrier {
  readonly name: string;
  readonly #parties: number;
  readonly #barriers: BarriersClient;
  /** Withdraws also after the signal of the options has aborted. */
  readonly #cleanUp: BarriersClient;
  readonly #signal: AbortSignal | undefined;
  readonly #sessions: WaiterSessions<BarrierNotice>;

  /**
   * @param cluster From `connect`.
   * @param machine The name under which `Barriers` is registered on the nodes.
   * @param name Name of the barrier, any string. Barriers need not be created or deleted.
   * @param options The number of parties, and defaults for every call.
   */
  constructor(cluster: Cluster, machine: string, name: string, { parties, ...options }: BarrierOptions) {
    this.name = name;
    this.#parties = parties;
    this.#barriers = new BarriersClient(cluster, machine, options);
    this.#cleanUp = new BarriersClient(cluster, machine, withoutSignal(options));
    this.#signal = options.signal;
    this.#sessions = getWaiterSessions(cluster, machine, BarriersClient, 'onNotice', options);
  }

  /**
   * Waits until all parties have arrived.
   *
   * @returns The generation: the same for all parties that waited together, and greater than all earlier
   *   ones.
   * @throws BrokenBarrier if the session of another party ended while waiting. DecoraftError
   *   `DeadlineExceeded` after `waitMs` (the other parties keep waiting for a replacement); `InvalidArgument`
   *   if the waiting parties expect another number of parties; `SessionExpired` if this client's session
   *   ended.
   */
  async wait(options: WaitOptions = {}): Promise<number> {
    const { response } = await this.#enter(options, false);
    return this.#getGeneration(response);
  }

  /**
   * Enters a double barrier: waits until all parties have arrived. Call {@link BarrierEntry.leave} to leave
   * together.
   *
   * @throws The same errors as {@link wait}.
   */
  async enter(options: WaitOptions = {}): Promise<BarrierEntry> {
    const lost = new AbortController();
    const onLaterNotice = ({ generation, kind }: BarrierNotice): void => {
      if (kind === 'broken') lost.abort(new BrokenBarrier(this.name, generation));
    };
    const { response, requestId, stop, session } = await this.#enter(options, true, onLaterNotice);
    if (response.kind !== 'opened') stop();
    const generation = this.#getGeneration(response);
    const removeEndListener = session.onEnd((reason) => lost.abort(reason));
    const hasEnded = (): boolean => session.reason !== undefined;
    const withdraw = (): void => {
      const send = () => this.#cleanUp.withdraw(session.id, requestId);
      if (!hasEnded()) retryInBackground(this.#sessions.cluster, send, hasEnded);
    };
    const leave = async (waiting: WaitOptions): Promise<void> => {
      try {
        lost.signal.throwIfAborted();
        await this.#leave(session, requestId, generation, waiting);
      } catch (thrown) {
        // The command may not have been sent.
        withdraw();
        throw thrown;
      } finally {
        stop();
        removeEndListener();
      }
    };
    let left: Promise<void> | undefined;
    return {
      generation,
      signal: lost.signal,
      leave: (waiting = {}) => (left ??= leave(waiting)),
      [Symbol.asyncDispose]: () =>
        runDisposer(async () => {
          if (!left) await (left = leave({ waitMs: 0 })).catch(() => undefined);
        }),
    };
  }

  /** Returns the state of the barrier; `undefined` if no party is present. */
  state(): Promise<BarrierState | undefined> {
    return this.#barriers.inspect(this.name);
  }

  #enter(
    options: WaitOptions,
    isStaying: boolean,
    onLaterNotice?: (notice: BarrierNotice) => void,
  ): Promise<Entered> {
    const barriers = this.#barriers;
    const parties = this.#parties;
    return requestAndWait<BarrierNotice, BarrierResponse>(
      this.#sessions,
      {
        resource: `barrier ${this.name}`,
        send: ({ id: waiter }, requestId, call) =>
          barriers.with(call).enter(this.name, { waiter, requestId, parties, isStaying }),
        withdraw: ({ id }, requestId) => this.#cleanUp.withdraw(id, requestId),
        signal: this.#signal,
        ...(onLaterNotice && { onLaterNotice }),
      },
      options,
    );
  }

  async #leave(
    entered: WaiterSession<BarrierNotice>,
    requestId: number,
    generation: number,
    options: WaitOptions,
  ): Promise<void> {
    const barriers = this.#barriers;
    const { response } = await requestAndWait<BarrierNotice, BarrierResponse>(
      this.#sessions,
      {
        resource: `barrier ${this.name}`,
        send: (session, newId, call) => {
          // A new waiter session means that the session that entered has ended.
          if (session !== entered)
            throw (
              entered.reason ??
              new DecoraftError('SessionExpired', `barrier ${this.name}: the client's session has ended`)
            );
          return barriers.with(call).leave(this.name, session.id, requestId, newId);
        },
        // Other parties do not depend on whether this one waits for them.
        withdraw: () => Promise.resolve(),
        signal: this.#signal,
      },
      options,
    );
    if (response.kind === 'broken') throw new BrokenBarrier(this.name, generation);
  }

  #getGeneration(response: BarrierResponse | BarrierNotice): number {
    if (response.kind === 'opened' || response.kind === 'left') return response.generation;
    const generation = 'generation' in response ? response.generation : 0;
    throw new BrokenBarrier(this.name, generation);
  }
}
