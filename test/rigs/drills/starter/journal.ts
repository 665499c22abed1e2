const SHOWN_FAILURES = 5;

/** Collects what the users experience, and prints it after each step of the drill. */
export class Journal {
  /** Counts the failures of all steps. */
  failureCount = 0;
  readonly #durationsMs = new Map<string, number[]>();
  readonly #failures: string[] = [];

  async measure(kind: string, action: () => Promise<unknown>): Promise<void> {
    const startMs = performance.now();
    await action();
    this.#durationsMs.set(kind, [...(this.#durationsMs.get(kind) ?? []), performance.now() - startMs]);
  }

  fail(kind: string, error: unknown): void {
    this.failureCount += 1;
    this.#failures.push(`${new Date().toISOString()} ${kind}: ${String(error)}`);
  }

  async step<Result>(title: string, work: () => Promise<Result>): Promise<Result> {
    const startMs = performance.now();
    console.log(title);
    try {
      return await work();
    } finally {
      const summaries = Array.from(
        this.#durationsMs,
        ([kind, all]) => `${all.length} × ${kind} within ${Math.round(Math.max(...all))} ms`,
      );
      const seconds = Math.round((performance.now() - startMs) / 1_000);
      console.log(
        `  ${[`${seconds} s`, `${this.#failures.length} failures`, ...summaries.toSorted()].join(', ')}`,
      );
      for (const failure of this.#failures.splice(0).slice(0, SHOWN_FAILURES)) console.log(`    ${failure}`);
      this.#durationsMs.clear();
    }
  }
}
