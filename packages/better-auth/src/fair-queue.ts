/** Work waits for this long at most. Work that runs for longer continues, but no longer holds up other work. */
const TIME_LIMIT_MS = 10_000;
const MAX_WAITING_PER_CALLER = 20;

/** Runs the work of several callers in turns (round robin). Each caller has at most one running piece of work. */
export class FairQueue {
  readonly #concurrency: number;
  /** The functions that start the waiting work, by caller. The caller whose turn is next comes first. */
  readonly #waiting = new Map<string, Set<() => void>>();
  readonly #running = new Set<string>();

  constructor(concurrency: number) {
    this.#concurrency = concurrency;
  }

  /** Returns false if the work was refused, and has not run. Rejects if the work rejects. */
  async run(caller: string, work: () => Promise<unknown>): Promise<boolean> {
    if (!(await this.#waitForTurn(caller))) return false;
    let hasTurn = true;
    const endTurn = (): void => {
      if (hasTurn) this.#endTurn(caller);
      hasTurn = false;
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
      this.#startTurns();
    });
  }

  #endTurn(caller: string): void {
    this.#running.delete(caller);
    const own = this.#waiting.get(caller);
    // Moves the caller to the end.
    if (own && this.#waiting.delete(caller)) this.#waiting.set(caller, own);
    this.#startTurns();
  }

  #startTurns(): void {
    for (const [caller, [start]] of this.#waiting) {
      if (this.#running.size >= this.#concurrency) return;
      if (this.#running.has(caller)) continue;
      this.#running.add(caller);
      start!();
    }
  }
}
