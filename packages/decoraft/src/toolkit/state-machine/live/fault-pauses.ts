import type { Memo } from './memos.js';

const FIRST_PAUSE_TICKS = 2;
const MAX_PAUSE_TICKS = 16;

/**
 * If a shared query exceeds a limit, all its viewers receive that one error. Otherwise each of them would block the node
 * for a whole time limit. The memo of the error has no inputs, and ends after a pause that doubles with each further fault.
 */
export class FaultPauses {
  /** In ticks. */
  readonly #pauses = new WeakMap<Memo, number>();
  readonly #endTicks = new Map<Memo, number>();
  #tickCount = 0;

  /** @param previous The memo that the error replaces. */
  add(error: Memo, previous: Memo | undefined): void {
    const lastPause = previous && this.#pauses.get(previous);
    const pause = lastPause ? Math.min(2 * lastPause, MAX_PAUSE_TICKS) : FIRST_PAUSE_TICKS;
    this.#pauses.set(error, pause);
    this.#endTicks.set(error, this.#tickCount + pause);
  }

  tick(): void {
    this.#tickCount += 1;
    for (const [error, endTick] of this.#endTicks) {
      if (endTick > this.#tickCount) continue;
      this.#endTicks.delete(error);
      error.invalidate();
    }
  }
}
