import { hasCode, sleep, systemClock } from '../../base/index.js';

/** Delay before resubscribing after the events ended. */
const REOPEN_MS = 1_000;

export interface WatchedEvents<Event> extends AsyncIterable<Event> {
  /** Resolves once the subscription is registered: every later event is delivered. */
  readonly ready: Promise<unknown>;
  close(): Promise<void>;
}

/** A remote state that is kept up to date by events. */
export interface WatchedState<Event> {
  subscribe(): WatchedEvents<Event>;
  /** Loads the complete state. Called after `subscribe` is ready, so later changes arrive as events. */
  load(): Promise<void>;
  apply(event: Event): void;
  /** The source of the events is closed; no more events follow. */
  onCancelled(): void;
}

/**
 * Keeps a local copy of a remote state. Whenever the subscription ends, subscribes and loads the state again,
 * until closed.
 */
export class ResumingWatcher<Event> {
  readonly #state: WatchedState<Event>;
  readonly #closing = new AbortController();
  #events: WatchedEvents<Event> | undefined;

  private constructor(state: WatchedState<Event>) {
    this.#state = state;
  }

  /** Resolves when the state is loaded; rejects if loading or subscribing fails. */
  static async open<Event>(state: WatchedState<Event>): Promise<ResumingWatcher<Event>> {
    const watcher = new ResumingWatcher(state);
    void watcher.#follow(await watcher.#subscribe());
    return watcher;
  }

  get isClosed(): boolean {
    return this.#closing.signal.aborted;
  }

  async close(): Promise<void> {
    if (this.isClosed) return;
    this.#closing.abort();
    await this.#events?.close().catch(() => undefined);
  }

  /** Subscribes before loading, so that no change is missed in between. */
  async #subscribe(): Promise<WatchedEvents<Event>> {
    const events = this.#state.subscribe();
    try {
      await events.ready;
      await this.#state.load();
      this.#events = events;
      // Closed while subscribing.
      if (this.isClosed) await events.close();
      return events;
    } catch (thrown) {
      await events.close().catch(() => undefined);
      throw thrown;
    }
  }

  async #follow(first: WatchedEvents<Event>): Promise<void> {
    let events: WatchedEvents<Event> | undefined = first;
    while (!this.isClosed) {
      try {
        events ??= await this.#subscribe();
        for await (const event of events) this.#state.apply(event);
      } catch (thrown) {
        if (hasCode(thrown, 'Cancelled')) return this.#state.onCancelled();
      }
      events = undefined;
      if (!this.isClosed) await sleep(systemClock, REOPEN_MS, this.#closing.signal);
    }
  }
}
