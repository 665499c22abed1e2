/** An index that a leader had applied at some log time. */
interface Announcement {
  readonly index: number;
  readonly timeMs: number;
}

/**
 * Measures how much older the state of a replica is than the newest one that a leader has announced. All times are
 * the leader's. So a replica that was stopped or cut off has its true age at once, and a silent leader ages no replica.
 */
export class StateAge {
  readonly #getAppliedIndex: () => number;
  #newest: Announcement = { index: 0, timeMs: -Infinity };
  /** The announcement that the replica has to reach next. Only a sample, so the age may seem up to twice as high. */
  #target = this.#newest;
  #reachedMs = -Infinity;

  constructor(getAppliedIndex: () => number) {
    this.#getAppliedIndex = getAppliedIndex;
  }

  /** `Infinity` if the replica has reached no announcement since its start. */
  get ms(): number {
    this.#advance();
    return this.#getAppliedIndex() >= this.#newest.index ? 0 : this.#newest.timeMs - this.#reachedMs;
  }

  receive(index: number, timeMs: number): void {
    // A new leader that is itself catching up must not make this replica seem current.
    if (index < this.#newest.index) return;
    this.#advance();
    this.#newest = { index, timeMs };
    this.#advance();
  }

  #advance(): void {
    const appliedIndex = this.#getAppliedIndex();
    if (appliedIndex < this.#target.index) return;
    this.#reachedMs = (appliedIndex >= this.#newest.index ? this.#newest : this.#target).timeMs;
    this.#target = this.#newest;
  }
}
