type Listener = (event: never) => void;

/** Typed events with one argument. Not the `EventEmitter` of nodes, which would cost every page 1 kB. */
export class Emitter<Events extends Record<keyof Events, Listener>> {
  #entries: readonly { name: keyof Events; listener: Listener; isOnce?: true }[] = [];

  /** Calls `listener` with every later event of this name. */
  on<Name extends keyof Events>(name: Name, listener: Events[Name]): this {
    this.#entries = [...this.#entries, { name, listener }];
    return this;
  }

  /** Calls `listener` with the next event of this name. */
  once<Name extends keyof Events>(name: Name, listener: Events[Name]): this {
    this.#entries = [...this.#entries, { name, listener, isOnce: true }];
    return this;
  }

  /** Removes a listener that was added with {@link on} or {@link once}. */
  off<Name extends keyof Events>(name: Name, listener: Events[Name]): this {
    this.#entries = this.#entries.filter((entry) => entry.name !== name || entry.listener !== listener);
    return this;
  }

  protected emit<Name extends keyof Events>(name: Name, event: Parameters<Events[Name]>[0]): void {
    const due = this.#entries.filter((entry) => entry.name === name);
    this.#entries = this.#entries.filter((entry) => entry.name !== name || !entry.isOnce);
    for (const { listener } of due) listener(event);
  }
}
