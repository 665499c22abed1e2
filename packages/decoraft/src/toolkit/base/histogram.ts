/** Upper bounds of the buckets. Every threshold of a shipped alert is among them. */
const BOUNDS_MS = [0.1, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 10_000, Infinity];

/** Counts durations in fixed buckets, without allocating. */
export class DurationHistogram {
  readonly #counts = new Float64Array(BOUNDS_MS.length);
  #sumMs = 0;
  #maxMs = 0;

  /** @param weight The number of durations that this one stands for, if only samples are measured. */
  record(durationMs: number, weight = 1): void {
    let at = 0;
    while (durationMs > (BOUNDS_MS[at] ?? Infinity)) at++;
    this.#counts[at] = (this.#counts[at] ?? 0) + weight;
    this.#sumMs += durationMs * weight;
    if (durationMs > this.#maxMs) this.#maxMs = durationMs;
  }

  get count(): number {
    return this.#counts.reduce((sum, count) => sum + count, 0);
  }

  get sumMs(): number {
    return this.#sumMs;
  }

  get maxMs(): number {
    return this.#maxMs;
  }

  /** The number of durations up to each bound. The last bound is infinite. */
  get buckets(): readonly { readonly boundMs: number; readonly count: number }[] {
    let count = 0;
    return BOUNDS_MS.map((boundMs, at) => ({ boundMs, count: (count += this.#counts[at] ?? 0) }));
  }
}
