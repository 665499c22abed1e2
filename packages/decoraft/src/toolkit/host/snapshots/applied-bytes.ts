interface Mark {
  readonly index: number;
  /** Total bytes of all entries applied up to `index`. */
  readonly bytes: number;
}

/** Tracks approximately how many bytes of entries were applied after a given index. */
export class AppliedBytes {
  readonly #granularity: number;
  /** Sorted by index. */
  #marks: Mark[] = [];
  #bytes = 0;

  /** @param granularity Minimum bytes between two marks. */
  constructor(granularity: number) {
    this.#granularity = granularity;
  }

  /** Records that entries up to `index` with a total size of `bytes` were applied. */
  applied(index: number, bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes - (this.#marks.at(-1)?.bytes ?? 0) < this.#granularity) return;
    this.#marks.push({ index, bytes: this.#bytes });
  }

  /** Returns approximately how many bytes were applied after `index`. */
  since(index: number): number {
    return this.#bytes - (this.#marks.findLast((mark) => mark.index <= index)?.bytes ?? 0);
  }

  /** Returns the lowest marked index with at most `bytes` between it and `index`. */
  reachingBack(index: number, bytes: number): number {
    const end = this.#marks.findLast((mark) => mark.index <= index)?.bytes ?? 0;
    const first = this.#marks.find((mark) => end - mark.bytes <= bytes);
    return end <= bytes || !first ? 0 : first.index;
  }

  /** Drops marks that are only needed for indexes below `index`. */
  forget(index: number): void {
    const last = this.#marks.findLast((mark) => mark.index <= index);
    this.#marks = this.#marks.filter((mark) => mark === last || mark.index > index);
  }
}
