/** Synchronous work that may be interrupted wherever it yields. The pauses must not change its result. */
export type PausableWork<T = void> = Generator<void, T, void>;

/** Runs {@link PausableWork} in any number of turns, and keeps its result. */
export class Pausable<T> {
  readonly #work: PausableWork<T>;
  #last: IteratorResult<void, T> | undefined;

  constructor(work: PausableWork<T>) {
    this.#work = work;
  }

  /** Continues the work at least until its next `yield`. Returns `undefined` after a pause. */
  resume(shouldPause: () => boolean): T | undefined {
    while (!this.#last?.done) {
      this.#last = this.#work.next();
      if (!this.#last.done && shouldPause()) return undefined;
    }
    return this.#last.value;
  }
}
