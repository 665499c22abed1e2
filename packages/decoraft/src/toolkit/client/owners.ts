/**
 * # Calls of a server that can change
 *
 * A key's *owner* comes from a ring in this process, or from a function that the client asks: see `asked-owner.ts`. A
 * call waits for an owner that responds, and a subscription ends when its server is no longer the owner.
 */
import {
  backoff,
  DecoraftError,
  getErrorMessageWithoutCode,
  hasCode,
  onAbort,
  sleep,
  type StopListening,
  withTimeout,
} from '../base/index.js';
import type { NodeRouter, Route } from './connection/nodes.js';
import type { RetryPorts } from './connection/retry.js';

/** The delays between the attempts of a call, and between the questions for its owner. */
export const OWNER_BACKOFF = { baseMs: 50, maxMs: 500 } as const;

/** Chooses the server of each call. */
export interface ServerLocator {
  /** @throws DecoraftError `Unavailable` if there is no server at the moment. */
  getAddress(): string;
  /** Calls `listener` when the server of `route` may have been replaced. Absent if the address never changes. */
  watch?(listener: () => void, route: Route): StopListening;
  /** Whether {@link ask} must precede the next call. This and the other members are absent if the address is local. */
  readonly isDoubted?: boolean;
  /**
   * Updates the address. Resolves with an error if there is none yet, and another attempt may succeed.
   *
   * @throws DecoraftError A permanent error.
   */
  ask?(): Promise<DecoraftError | undefined>;
  /** Reports that a call is sent on this route. */
  use?(route: Route): void;
  /** Reports that the server at this address may not be the owner. */
  doubt?(address: string): void;
}

export interface OwnerPorts extends RetryPorts {
  readonly nodes: NodeRouter;
}

/** The wait of one call for its owner. */
export interface OwnerSearch {
  /** Names the call and its time limit in the error: `rooms.edit: no owner reachable within 10 s`. */
  readonly problem: string;
  readonly deadlineMs: number;
  readonly signal: AbortSignal | undefined;
  /** The number of attempts that servers have refused. */
  readonly refusalCount: number;
  readonly lastRefusal: unknown;
}

/** Returns the route to the owner if a call needs no wait. A call to a frozen server could not be repeated. */
export function findOwner(locator: ServerLocator, nodes: NodeRouter): Route | undefined {
  const route = locator.isDoubted ? undefined : nodes.findConnected(locator.getAddress());
  if (!route || route.channel.isUnresponsive) return undefined;
  locator.use?.(route);
  return route;
}

/**
 * Waits for an owner that responds.
 *
 * @throws DecoraftError `Unavailable` at the deadline, or if a ring has no member. A permanent error of the locator or
 *   the handshake.
 */
export function reachOwner(locator: ServerLocator, ports: OwnerPorts, search: OwnerSearch): Promise<Route> {
  const { clock, closed, nodes, random } = ports;
  const over = new AbortController();
  const stopListening = onAbort(closed, () => over.abort(closed.reason));
  let cause = search.lastRefusal;
  const dial = async (address: string): Promise<Route | undefined> => {
    const createError = () => new DecoraftError('Unavailable', `${address} does not respond`);
    try {
      // The dial continues after this time, but the key may have moved meanwhile.
      const route = await withTimeout(
        clock,
        OWNER_BACKOFF.maxMs,
        nodes.to(address),
        createError,
        over.signal,
      );
      if (route.channel.isUnresponsive) throw createError();
      return route;
    } catch (thrown) {
      locator.doubt?.(address);
      if (!hasCode(thrown, 'Unavailable')) throw thrown;
      cause = thrown;
      return undefined;
    }
  };
  const repeat = async (): Promise<Route> => {
    for (let failures = search.refusalCount; ; failures++) {
      if (failures > 0) await sleep(clock, backoff(failures - 1, OWNER_BACKOFF, random), over.signal);
      over.signal.throwIfAborted();
      const failure = locator.isDoubted ? await locator.ask?.() : undefined;
      cause = failure ?? cause;
      const route = failure ? undefined : await dial(locator.getAddress());
      if (route && route.address === locator.getAddress()) return route;
    }
  };
  const createTimeoutError = (): DecoraftError => {
    const reason = cause === undefined ? '' : ` (${getErrorMessageWithoutCode(cause).split('; ')[0]})`;
    const message = `${search.problem}${reason}; the method was not called, safe to retry`;
    return new DecoraftError('Unavailable', message, { cause });
  };
  const timeoutMs = search.deadlineMs - clock.monotonicMs();
  return withTimeout(clock, timeoutMs, repeat(), createTimeoutError, search.signal)
    .then((route) => (locator.use?.(route), route))
    .finally(() => (stopListening(), over.abort()));
}

/** Ends the attempts of one subscription when their server is no longer the owner. */
export class OwnerWatch {
  readonly #locator: ServerLocator;
  /** Aborts when the subscriber ends the subscription. */
  readonly #ended: AbortSignal;
  #attempt: { readonly address: string; readonly stop: StopListening } | undefined;
  #hasMoved = false;

  constructor(locator: ServerLocator, ended: AbortSignal) {
    this.#locator = locator;
    this.#ended = ended;
  }

  /** Returns the signal for an attempt on this route. */
  start(route: Route): AbortSignal {
    const attempt = new AbortController();
    const check = (): void => {
      try {
        if (this.#locator.getAddress() === route.address) return;
      } catch {
        // No server counts as a move. The next attempt reports this error.
      }
      this.#hasMoved = true;
      attempt.abort();
    };
    const stops = [this.#locator.watch!(check, route), onAbort(this.#ended, () => attempt.abort())];
    const stop = (): void => stops.forEach((stopListening) => stopListening());
    onAbort(attempt.signal, stop);
    this.#attempt = { address: route.address, stop };
    this.#hasMoved = false;
    return attempt.signal;
  }

  /** Returns the reason why the attempt has ended with `thrown`. */
  finish(thrown: unknown): unknown {
    const attempt = this.#attempt;
    this.#attempt = undefined;
    if (!attempt || this.#ended.aborted) return thrown;
    attempt.stop();
    this.#locator.doubt?.(attempt.address);
    if (!this.#hasMoved) return thrown;
    return new DecoraftError('Unavailable', 'the key has moved to another server; subscribe again');
  }
}
