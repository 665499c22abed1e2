/** The types of subscriptions that use a callback, which machines and services share. */
import type { DecoraftError } from '../../base/index.js';
import type { CallOptions } from '../connection/options.js';
import type { Subscription, SubscriptionState } from './subscription.js';

/** Events that a client follows for longer than one subscription lasts. */
export interface WatchedEvents<Event> {
  /** Names them in warnings: `the subscription to jobs.onAssigned`. */
  readonly what: string;
  /** Closes the watcher when it aborts. By default, that of the streaming method that is running, if any. */
  readonly signal?: AbortSignal | undefined;
  /** See `Declaration.isDirect`. */
  readonly isDirect?: boolean;
  /** Opens a subscription. It must use these options in addition to its own. */
  subscribe(options: Pick<CallOptions, 'signal' | 'timeoutMs'>): Subscription<Event>;
}

/**
 * Ends a subscription that uses a callback. Until then, the client subscribes again whenever the cluster has lost
 * the subscription: after an expired session, an overflow, a logout or a restore. See {@link onGap}.
 *
 * Errors that the callback throws or rejects with are logged with the `logger` of `connect`, or surface as uncaught
 * exceptions if there is none; the subscription continues. Promises returned by the callback are not awaited: use
 * a loop if processing must apply back-pressure.
 */
export interface Unsubscribe extends SubscriptionState {
  /** Stops the callback at once; resolves when the cluster has removed the subscription. */
  (): Promise<void>;
  /**
   * Calls `listener` once for each gap, which is a time whose events may have been missed. By then the client has
   * subscribed again, so a query from the listener misses no later change. The call precedes the first event after
   * the gap. Without a listener, a gap causes a warning.
   *
   * @param listener Receives the cause, usually `SessionExpired` or `SubscriptionOverflow`. Its errors are reported
   *   like those of the callback.
   * @returns A function that removes the listener.
   */
  onGap(listener: (cause: DecoraftError) => unknown): () => void;
  /**
   * Resolves when the subscription has ended for good. The result is `undefined` if you have unsubscribed or closed
   * the connection. Otherwise it is the reason, such as `PermissionDenied`, `NotFound` for a deleted entity, or
   * `Unauthenticated` after another user has logged in. Such an end causes a warning, unless your code has read this
   * property or follows the status. It is `Cancelled`, without a warning, if a streaming method of a service has
   * opened the subscription, and has ended.
   */
  readonly ended: Promise<DecoraftError | undefined>;
  /** Unsubscribes at the end of the block: `await using stop = await machine.onChanged(listener)`. */
  [Symbol.asyncDispose](): Promise<void>;
}
