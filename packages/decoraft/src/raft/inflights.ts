/** Limits on the batches in flight. */
export interface InflightLimits {
  /** Maximum number of batches, each with any number of entries. */
  readonly maxMessages: number;
  /** Maximum bytes of entry data. The batch that reaches the limit is still accepted. */
  readonly maxBytes: number;
}

/**
 * Batches of entries in flight, oldest first, each identified by its last index: AppendRequests that a peer
 * has not acknowledged, proposals that are not committed, or committed entries that are not applied.
 */
export class Inflights {
  readonly #limits: InflightLimits;
  readonly #batches: { readonly lastIndex: number; readonly bytes: number }[] = [];
  #bytes = 0;

  constructor(limits: InflightLimits) {
    this.#limits = limits;
  }

  /** Bytes of all batches in flight. */
  get bytes(): number {
    return this.#bytes;
  }

  get count(): number {
    return this.#batches.length;
  }

  get isFull(): boolean {
    return this.#batches.length >= this.#limits.maxMessages || this.#bytes >= this.#limits.maxBytes;
  }

  /** @param lastIndex Must be above that of the previous batch. */
  add(lastIndex: number, bytes: number): void {
    this.#batches.push({ lastIndex, bytes });
    this.#bytes += bytes;
  }

  /** Frees every batch whose last index is at or below `index`. */
  freeUpTo(index: number): void {
    const batches = this.#batches;
    while (batches.length > 0 && batches[0]!.lastIndex <= index) this.#bytes -= batches.shift()!.bytes;
  }

  clear(): void {
    this.#batches.length = 0;
    this.#bytes = 0;
  }
}
