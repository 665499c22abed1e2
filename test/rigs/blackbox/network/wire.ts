/** Condition of one direction between two parties, on all their connections. */
export type WireMode =
  | { readonly kind: 'pass' }
  /** Delays each chunk separately, but keeps the order. */
  | { readonly kind: 'delay'; readonly maxMs: number }
  /** Transfers nothing, not even the end of a connection, and loses nothing. */
  | { readonly kind: 'stall' }
  /** Breaks every connection after this many bytes, possibly within a frame. */
  | { readonly kind: 'drop'; readonly afterBytes: number };

/** One direction between two parties. All data in this direction passes through it. */
export class Wire {
  readonly #onChange = new Set<() => void>();
  #mode: WireMode = { kind: 'pass' };

  get mode(): WireMode {
    return this.#mode;
  }

  set(mode: WireMode): void {
    this.#mode = mode;
    for (const changed of this.#onChange) changed();
  }

  /** Calls `changed` after every change. Returns a function that removes the listener. */
  watch(changed: () => void): () => void {
    this.#onChange.add(changed);
    return () => void this.#onChange.delete(changed);
  }
}
