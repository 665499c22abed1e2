import { monotonicMs } from '../processes/monotonic.js';

/** Log of all faults, counted by kind. */
export class FaultLog {
  /** Timestamps use the same clock as the histories. */
  readonly startedMs = monotonicMs();
  readonly #counts = new Map<string, number>();
  readonly #all: { readonly atMs: number; readonly description: string }[] = [];

  /** @param kind Counts the fault under this name; omit it to log a message only. */
  note(description: string, kind?: string): void {
    this.#all.push({ atMs: Math.round(monotonicMs() - this.startedMs), description });
    if (kind !== undefined) this.#counts.set(kind, (this.#counts.get(kind) ?? 0) + 1);
  }

  /** Counts by kind, in alphabetical order. */
  get counts(): readonly (readonly [string, number])[] {
    return [...this.#counts].toSorted(([left], [right]) => left.localeCompare(right));
  }

  /** Faults within a period, one per line. */
  between(fromMs: number, untilMs: number): readonly string[] {
    return this.#all
      .filter(({ atMs }) => atMs >= fromMs && atMs <= untilMs)
      .map(({ atMs, description }) => `  ${atMs} ms  ${description}`);
  }
}
