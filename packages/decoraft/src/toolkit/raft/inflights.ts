/** Limits on the batches in flight. */
export interface InflightLimits {
  /** Maximum number of batches, each with any number of entries. */
  readonly maxMessages: number;
  /** Maximum bytes of entry data. The batch that reaches the limit is still accepted. */
  readonly maxBytes: number;
}

/** With fewer freed slots than this, compacting the array costs more than it saves. */
const COMPACT_FROM = 64;

/**
 * Batches of entries in flight, oldest first, each identified by its last index: AppendRequests that a peer
 * has not acknowledged, proposals that are not committed, or committed entries that are not applied.
 */
export class Inflights {
  readonly #limits: InflightLimits;
  /** Last index and bytes of each batch, alternating. Slots before `#head` are free. */
  readonly #batches: number[] = [];
  /** `shift()` would copy a long array for each batch. */
  #head = 0;
  #bytes = 0;

  constructor(limits: InflightLimits) {
    this.#limits = limits;
  }

  /** Bytes of all batches in flight. */
  get bytes(): number {
    return this.#bytes;
  }

  get count(): number {
    return (this.#batches.length - this.#head) / 2;
  }

  get isFull(): boolean {
    return this.count >= this.#limits.maxMessages || this.#bytes >= this.#limits.maxBytes;
  }

  /** @param lastIndex Must be above that of the previous batch. */
  add(lastIndex: number, bytes: number): void {
    this.#batches.push(lastIndex, bytes);
    this.#bytes += bytes;
  }

  /** Frees every batch whose last index is at or below `index`. */
  freeUpTo(index: number): void {
    const batches = this.#batches;
    let head = this.#head;
    while (head < batches.length && (batches[head] ?? 0) <= index) {
      this.#bytes -= batches[head + 1] ?? 0;
      head += 2;
    }
    this.#head = head;
    if (head === batches.length) this.clear();
    else if (head >= COMPACT_FROM && head * 2 >= batches.length) {
      batches.splice(0, head);
      this.#head = 0;
    }
  }

  clear(): void {
    this.#batches.length = 0;
    this.#head = 0;
    this.#bytes = 0;
  }
}
