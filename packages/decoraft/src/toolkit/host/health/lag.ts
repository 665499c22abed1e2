/**
 * Measures how far one counter trails another in time, such as finished writes and begun writes. It notes the
 * leading counter, and counts the time until the other reaches that value. It only samples, so commands pay nothing.
 */
export class Lag {
  /** The time for which the current measurement has run; 0 if nothing is pending. */
  currentMs = 0;
  /** The result of the last measurement. It stays while there is no work. */
  lastMs = 0;
  #target = 0;
  #reached = 0;

  sample(reached: number, target: number, elapsedMs: number): void {
    if (reached < Math.min(this.#target, target)) {
      this.currentMs += elapsedMs;
      return;
    }
    if (reached !== this.#reached) this.lastMs = this.currentMs;
    this.currentMs = 0;
    this.#reached = reached;
    this.#target = target;
  }
}

/** The greatest sample of the last one or two periods. */
export class RecentPeak {
  readonly #periodMs: number;
  #ageMs = 0;
  #current = 0;
  #previous = 0;

  constructor(periodMs: number) {
    this.#periodMs = periodMs;
  }

  get value(): number {
    return Math.max(this.#current, this.#previous);
  }

  sample(value: number, elapsedMs: number): void {
    this.#ageMs += elapsedMs;
    if (this.#ageMs >= this.#periodMs) {
      this.#ageMs = 0;
      this.#previous = this.#current;
      this.#current = 0;
    }
    this.#current = Math.max(this.#current, value);
  }
}
