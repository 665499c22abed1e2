/** Synchronous work that may be interrupted wherever it yields. The pauses must not change its result. */
export type Steps<T = void> = Generator<void, T, void>;

/** Runs {@link Steps} in any number of turns, and keeps their result. */
export class Pausable<T> {
  readonly #steps: Steps<T>;
  #last: IteratorResult<void, T> | undefined;

  constructor(steps: Steps<T>) {
    this.#steps = steps;
  }

  /** Does at least one of the remaining steps. Returns `undefined` after a pause. */
  resume(shouldPause: () => boolean): T | undefined {
    while (!this.#last?.done) {
      this.#last = this.#steps.next();
      if (!this.#last.done && shouldPause()) return undefined;
    }
    return this.#last.value;
  }
}
