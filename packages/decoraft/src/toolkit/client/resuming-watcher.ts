import { DecoraftError, MAX_INT32, onAbort, runOutsideStream } from '../base/index.js';
import type { Cluster } from './cluster.js';
import type { CallOptions } from './connection/options.js';
import { withStreamSignal } from './connection/stream-signal.js';
import type { WatchedEvents } from './events/callbacks.js';
import { ClientSubscription, type Subscription } from './events/subscription.js';
import type { Declared } from './restorer.js';

/** A remote state that is kept up to date by events. */
export interface WatchedState<Event> extends WatchedEvents<Event> {
  /**
   * Loads the complete state. Called when a subscription is ready and before its first event, so that later
   * changes arrive as events.
   *
   * @param gap Why the previous subscription has ended; `undefined` for the first one.
   */
  load(gap: DecoraftError | undefined): Promise<void> | void;
  /** If this function throws, the state is loaded again. */
  apply(event: Event): void;
  /** Called when {@link ResumingWatcher.isCurrent} changes after `open` has resolved, except at the end. */
  onCurrentChanged?(isCurrent: boolean): void;
  /** Like `Declaration.onEnd`. Also called if `signal` aborts or the running stream ends, but not after `close`. */
  onEnd(reason: DecoraftError | undefined): void;
}

/** Keeps a local copy of a remote state. When its subscription is lost, it subscribes and loads again. */
export class ResumingWatcher<Event> {
  readonly #state: WatchedState<Event>;
  /** Set once the first subscription is ready. */
  #declared: Declared | undefined;
  #removeAbortListener: (() => void) | undefined;
  /** The subscription whose events are applied. */
  #events: Subscription<Event> | undefined;
  /** Why the last subscription has ended. */
  #gap: DecoraftError | undefined;
  #wasCurrent = false;
  #isClosed = false;

  private constructor(state: WatchedState<Event>) {
    this.#state = state;
  }

  /** Resolves when the state is loaded. Rejects, without a retry, if subscribing or loading fails. */
  static async open<Event>(cluster: Cluster, state: WatchedState<Event>): Promise<ResumingWatcher<Event>> {
    const options = withStreamSignal(state.signal ? { signal: state.signal } : {});
    const watcher = new ResumingWatcher(state);
    const events = await watcher.#subscribe(options);
    watcher.#declared = cluster.declare({
      what: state.what,
      isDirect: state.isDirect,
      restore: (ended) => watcher.#restore(ended),
      onEnd: (reason) => watcher.#end(reason),
    });
    watcher.#wasCurrent = events.status.kind === 'live';
    // This loop must not make a cancelled method look idle while it still works.
    void runOutsideStream(() => watcher.#follow(events));
    // Only the end of a stream has a reason. The application knows when it aborts its own signal.
    const getReason = () => (state.signal ? undefined : (options.signal!.reason as DecoraftError));
    watcher.#removeAbortListener = onAbort(options.signal, () => watcher.#end(getReason()));
    return watcher;
  }

  /** Whether the state is loaded, and a leader delivers its changes. */
  get isCurrent(): boolean {
    return this.#events?.status.kind === 'live';
  }

  /**
   * Stops the events at once, and resolves when the cluster has removed the subscription.
   *
   * @throws DecoraftError The errors of commands.
   */
  async close(): Promise<void> {
    const closing = this.#events?.close();
    this.#isClosed = true;
    this.#events = undefined;
    this.#removeAbortListener?.();
    this.#declared?.withdraw();
    await closing;
  }

  /** Subscribes before loading, so that no change is missed in between. */
  async #subscribe(options: CallOptions): Promise<Subscription<Event>> {
    const events = this.#state.subscribe(options);
    try {
      await events.ready;
      options.signal?.throwIfAborted();
      await this.#state.load(this.#gap);
      return events;
    } catch (thrown) {
      events.close().catch(() => undefined);
      throw thrown;
    }
  }

  async #restore(signal: AbortSignal): Promise<void> {
    // Without a time limit: a registration with an unknown outcome would collect events that no loop reads.
    const events = await this.#subscribe({ signal, timeoutMs: MAX_INT32 });
    if (!this.#isClosed) void this.#follow(events);
  }

  /** Applies the events of one subscription, and reports its loss. Never rejects. */
  async #follow(events: Subscription<Event>): Promise<void> {
    this.#events = events;
    events.onStatusChanged(() => this.#reportCurrent());
    this.#reportCurrent();
    let failure: unknown;
    try {
      if (events instanceof ClientSubscription)
        await events.deliverTo((event) => this.#state.apply(event as Event));
      else for await (const event of events) if (!this.#isClosed) this.#state.apply(event);
    } catch (thrown) {
      failure = thrown;
    }
    this.#events = undefined;
    const { status } = events;
    const reason = status.kind === 'ended' ? status.reason : undefined;
    this.#gap = reason ?? DecoraftError.from(failure ?? 'the subscription has ended');
    this.#declared?.restore(reason);
  }

  #reportCurrent(): void {
    const { isCurrent } = this;
    if (this.#isClosed || isCurrent === this.#wasCurrent) return;
    this.#wasCurrent = isCurrent;
    this.#state.onCurrentChanged?.(isCurrent);
  }

  #end(reason: DecoraftError | undefined): void {
    if (this.#isClosed) return;
    this.close().catch(() => undefined);
    this.#state.onEnd(reason);
  }
}
