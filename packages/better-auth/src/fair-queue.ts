/** Work waits for this long at most. Work that runs for longer continues, but no longer holds up other work. */
const TIME_LIMIT_MS = 10_000;
const MAX_WAITING_PER_CALLER = 20;
/** The count of a caller's requests halves at this interval. */
const HALF_LIFE_MS = 60_000;

/**
 * Runs the work of several callers, and at most one piece of each caller at a time. The caller who has recently made
 * the fewest requests goes first, so an occasional request passes a flood from many callers.
 */
export class FairQueue {
  readonly #concurrency: number;
  /** The functions that start the waiting work, by caller. */
  readonly #waiting = new Map<string, Set<() => void>>();
  readonly #running = new Set<string>();
  /** Includes the refused requests. */
  readonly #requestCounts = new Map<string, number>();
  #halvedAtMs = performance.now();

  constructor(concurrency: number) {
    this.#concurrency = concurrency;
  }

  /** Returns false if the work was refused, and has not run. Rejects if the work rejects. */
  async run(caller: string, work: () => Promise<unknown>): Promise<boolean> {
    this.#countRequest(caller);
    if (!(await this.#waitForTurn(caller))) return false;
    let hasTurn = true;
    const endTurn = (): void => {
      if (!hasTurn) return;
      hasTurn = false;
      this.#running.delete(caller);
      this.#maybeStartTurn();
    };
    const timer = setTimeout(endTurn, TIME_LIMIT_MS);
    try {
      await work();
      return true;
    } finally {
      clearTimeout(timer);
      // Work that needs no I/O would otherwise empty the whole queue within one turn of the event loop.
      setImmediate(endTurn);
    }
  }

  #countRequest(caller: string): void {
    const halvings = Math.floor((performance.now() - this.#halvedAtMs) / HALF_LIFE_MS);
    this.#halvedAtMs += halvings * HALF_LIFE_MS;
    for (const [other, count] of halvings > 0 ? this.#requestCounts : []) {
      const left = count / 2 ** halvings;
      if (left < 1 / 2) this.#requestCounts.delete(other);
      else this.#requestCounts.set(other, left);
    }
    this.#requestCounts.set(caller, this.#getRequestCount(caller) + 1);
  }

  #getRequestCount(caller: string): number {
    return this.#requestCounts.get(caller) ?? 0;
  }

  async #waitForTurn(caller: string): Promise<boolean> {
    const own = this.#waiting.get(caller) ?? new Set();
    if (own.size >= MAX_WAITING_PER_CALLER) return false;
    return new Promise((resolve) => {
      const stopWaiting = (hasTurn: boolean): void => {
        clearTimeout(timer);
        own.delete(start);
        if (own.size === 0) this.#waiting.delete(caller);
        resolve(hasTurn);
      };
      const start = (): void => stopWaiting(true);
      const timer = setTimeout(stopWaiting, TIME_LIMIT_MS, false);
      this.#waiting.set(caller, own.add(start));
      this.#maybeStartTurn();
    });
  }

  #maybeStartTurn(): void {
    if (this.#running.size >= this.#concurrency) return;
    let next: string | undefined;
    for (const caller of this.#waiting.keys()) {
      const isLighter = next === undefined || this.#getRequestCount(caller) < this.#getRequestCount(next);
      if (isLighter && !this.#running.has(caller)) next = caller;
    }
    if (next === undefined) return;
    this.#running.add(next);
    const [start] = this.#waiting.get(next)!;
    start!();
  }
}
