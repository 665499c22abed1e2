import { AsyncQueue, Listeners, onAbort, type StopListening } from '../../base/index.js';

export interface StatusTrackerOptions<Status> {
  readonly first: Status;
  /** Whether no status follows this one. */
  readonly isFinal: (status: Status) => boolean;
  /** How many unread changes a loop keeps; then it drops the oldest. */
  readonly backlog: number;
}

/** Holds the status of a connection or a subscription, for listeners and loops. */
export class StatusTracker<Status> {
  readonly #options: StatusTrackerOptions<Status>;
  readonly #listeners = new Listeners<[Status]>();
  #current: Status;

  constructor(options: StatusTrackerOptions<Status>) {
    this.#options = options;
    this.#current = options.first;
  }

  get current(): Status {
    return this.#current;
  }

  /** Whether a listener or a loop follows the status. */
  get hasListeners(): boolean {
    return this.#listeners.size > 0;
  }

  /** @returns False if the status is the current one, or the current one is final. */
  become(status: Status): boolean {
    if (status === this.#current || this.#options.isFinal(this.#current)) return false;
    this.#current = status;
    this.#listeners.emit(status);
    return true;
  }

  /** @param report See {@link Listeners.add}. */
  onChanged(listener: (status: Status) => void, report?: (thrown: unknown) => void): StopListening {
    return this.#listeners.add(listener, report);
  }

  /**
   * Yields the current status and later ones, up to the final one. Throws the signal's reason when it aborts.
   */
  async *changes(signal?: AbortSignal): AsyncGenerator<Status, void, undefined> {
    const { backlog, isFinal } = this.#options;
    const unread = new AsyncQueue<Status>({ limit: backlog });
    unread.push(this.#current);
    // Not the listener's argument: an earlier listener may have changed the status again.
    const stops = [this.onChanged(() => unread.push(this.#current)), onAbort(signal, () => unread.end())];
    try {
      let last: Status | undefined;
      for await (const status of unread) {
        if (signal?.aborted) break;
        // Equal if the changes in between were dropped.
        if (status !== last) yield (last = status);
        if (isFinal(status)) return;
      }
      signal?.throwIfAborted();
    } finally {
      for (const stop of stops) stop();
    }
  }
}
