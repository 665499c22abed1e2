import {
  amendError,
  type Clock,
  DecoraftError,
  onAbort,
  type Resolvers,
  runOutsideStream,
  WaitQueue,
  type WaitQueueEntry,
} from '../../base/index.js';
import type { ClientRequest } from './interceptors.js';
import type { HeldCall } from './login.js';
import { type CallOptions, checkCallOptions, DEFAULT_TIMEOUT_MS } from './options.js';

/**
 * Tracks the pending calls of a connection. Aborting a call's signal or closing the connection rejects the
 * call at once, whatever it is waiting for; draining resolves when the last call settles.
 */
export class CallTracker {
  readonly #clock: Clock;
  readonly #pending = new WaitQueue<PendingCall>();
  readonly #idle = Promise.withResolvers<void>();
  #phase: 'open' | 'draining' | 'closed' = 'open';

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The oldest pending call and the number of pending calls, without those whose `what` is empty. */
  get oldest(): (Pick<PendingCall, 'what' | 'sinceMs'> & { readonly count: number }) | undefined {
    const named = this.#pending.toArray().filter(({ what }) => what !== '');
    const [oldest] = named;
    return oldest && { what: oldest.what, sinceMs: oldest.sinceMs, count: named.length };
  }

  /** Rejects new calls. Resolves when no call is pending. */
  drain(): Promise<void> {
    if (this.#phase === 'open') this.#phase = 'draining';
    this.#resolveIfIdle();
    return this.#idle.promise;
  }

  /** Rejects new and pending calls. */
  close(): void {
    if (this.#phase === 'closed') return;
    this.#phase = 'closed';
    this.cancelPending();
  }

  /** Rejects the pending calls because the connection closes. */
  cancelPending(): void {
    const message = 'the connection to the cluster was closed before a response arrived';
    for (const call of this.#pending.toArray())
      call.reject(new DecoraftError('Cancelled', message, { mayHaveHappened: true }));
    this.#resolveIfIdle();
  }

  /**
   * Rejects the pending calls when the user or the cluster changes. Commands are left to their executor,
   * which can tell whether they may have run.
   */
  interrupt(error: DecoraftError): void {
    for (const call of this.#pending.toArray()) {
      if (call.isHeld || call.kind === 'command') continue;
      call.reject(amendError(error, { mayHaveHappened: call.kind === 'service' || call.kind === 'stream' }));
    }
  }

  /**
   * Starts a call and returns its result.
   *
   * @param what See {@link PendingCall.what}.
   * @throws The signal's reason when it aborts; DecoraftError `Cancelled` when the connection drains or
   *   closes, `InvalidArgument` for invalid options.
   */
  run(
    options: CallOptions,
    start: (call: PendingCall) => void,
    what = '',
    kind?: ClientRequest['kind'],
  ): Promise<unknown> {
    return new Promise((resolve, reject) => {
      checkCallOptions(options);
      const { signal } = options;
      if (this.#phase !== 'open') throw this.#createClosedError();
      if (signal?.aborted) throw signal.reason;
      const call: PendingCall = {
        what,
        kind,
        isHeld: false,
        sinceMs: this.#clock.monotonicMs(),
        resolve: (result) => {
          resolve(result);
          this.#remove(entry, removeListener);
        },
        reject: (reason) => {
          reject(reason);
          this.#remove(entry, removeListener);
        },
      };
      const removeListener = signal && onAbort(signal, () => call.reject(takeAbortReason(signal)));
      const entry = this.#pending.add(call);
      try {
        // Leave the context of the caller's stream: a call may start work that outlives it, such as
        // heartbeats.
        runOutsideStream(() => start(call));
      } catch (thrown) {
        call.reject(thrown);
      }
    });
  }

  /** Delays a call until `refreshToken()` ends. It never starts if it times out or is cancelled first. */
  hold(call: PendingCall, options: CallOptions, held: HeldCall[], start: () => void): void {
    const { signal, timeoutMs = DEFAULT_TIMEOUT_MS } = options;
    call.isHeld = true;
    const timer = this.#clock.after(timeoutMs, () => {
      call.isHeld = false;
      const message = `refreshToken() has not finished within ${timeoutMs} ms; the call was not sent`;
      call.reject(new DecoraftError('Unavailable', message));
    });
    held.push((failure) => {
      timer.cancel();
      if (!call.isHeld || signal?.aborted || this.#phase === 'closed') return;
      call.isHeld = false;
      if (failure) return call.reject(failure);
      try {
        start();
      } catch (thrown) {
        call.reject(thrown);
      }
    });
  }

  #remove(entry: WaitQueueEntry<PendingCall>, removeListener: (() => void) | undefined): void {
    if (!entry.isQueued) return;
    removeListener?.();
    this.#pending.remove(entry);
    this.#resolveIfIdle();
  }

  #createClosedError(): DecoraftError {
    const message =
      this.#phase === 'draining'
        ? 'the connection to the cluster is draining and accepts no new calls'
        : 'the connection to the cluster is closed';
    return new DecoraftError('Cancelled', message);
  }

  #resolveIfIdle(): void {
    if (this.#phase !== 'open' && this.#pending.size === 0) this.#idle.resolve();
  }
}

export interface PendingCall extends Resolvers {
  /** `machine.method`; empty for calls that may take any length of time. */
  readonly what: string;
  readonly sinceMs: number;
  readonly kind: ClientRequest['kind'] | undefined;
  /** Whether the call waits for `Cluster.refreshToken`, and so belongs to no epoch yet. */
  isHeld: boolean;
}

/**
 * Returns the reason of a signal as the error of a call that has started. Decoraft's own signals, such as
 * that of a lock, abort with a DecoraftError, which must not claim that this call has had no effect. It is
 * changed in place, because callers compare errors with `signal.reason`.
 */
export function takeAbortReason({ reason }: AbortSignal): unknown {
  return reason instanceof DecoraftError ? Object.assign(reason, { mayHaveHappened: true }) : reason;
}

export function settleWith(resolvers: Resolvers, work: Promise<unknown>): void {
  work.then(
    (result) => resolvers.resolve(result),
    (thrown: unknown) => resolvers.reject(thrown),
  );
}
