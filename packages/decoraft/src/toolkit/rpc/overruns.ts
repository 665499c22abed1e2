import type { Clock } from '../base/index.js';

/** A longer piece of work is an overrun. */
const OVERRUN_MS = 10;
/** A call that starts this early in the slice after an overrun has waited for that overrun. */
const WAITED_WITHIN_MS = 10;
/** The overruns of a source count against it for this long, when it waits for those of others. */
const MEMORY_MS = 5_000;
/** A source is lighter than another if its own overrun was shorter by this factor. */
const LIGHTER_FACTOR = 4;
/** A caller competes for the node for this long after the start of its call. */
const COMPETES_MS = 20;

export interface Overrun {
  readonly source: unknown;
  /** Absent for the work of `WorkScheduler.runRequested`. */
  readonly kind: string | number | undefined;
  readonly durationMs: number;
  readonly endMs: number;
}

/**
 * Finds the long pieces of work for which a lighter caller has had to wait. All others have harmed no caller: the node
 * was idle, or equally heavy sources have shared its time.
 *
 * An endless series of short pieces also slows the others down. So those count while another caller competes.
 */
export class Overruns {
  /** Receives each such overrun once. */
  onWaitedFor: ((overrun: Overrun) => void) | undefined;
  readonly #clock: Clock;
  /** The oldest first. */
  readonly #recent: Overrun[] = [];
  #unreported: Overrun | undefined;
  /** The start of the first slice after that overrun. */
  #resumedMs = Infinity;
  #lastCaller: unknown;
  #lastCallMs = -Infinity;
  /** The last call of any caller but {@link #lastCaller}. */
  #otherCallMs = -Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  recordWork(source: unknown, kind: Overrun['kind'], durationMs: number, endMs: number): void {
    const piece = { source, kind, durationMs, endMs };
    if (durationMs <= OVERRUN_MS) return this.#recordShort(piece);
    this.#unreported = piece;
    this.#resumedMs = Infinity;
    this.#recent.push(this.#unreported);
    while (this.#recent[0]!.endMs < endMs - MEMORY_MS) this.#recent.shift();
  }

  #recordShort(piece: Overrun): void {
    const competitorMs = piece.source === this.#lastCaller ? this.#otherCallMs : this.#lastCallMs;
    if (piece.endMs - piece.durationMs - competitorMs <= COMPETES_MS) this.onWaitedFor?.(piece);
  }

  recordSlice(): void {
    if (this.#resumedMs === Infinity) this.#resumedMs = this.#clock.monotonicMs();
  }

  /** Must be called when a call starts. @param caller Its source, if that is known. */
  recordCall(caller?: unknown): void {
    if (caller !== this.#lastCaller) this.#otherCallMs = this.#lastCallMs;
    this.#lastCaller = caller;
    this.#lastCallMs = this.#clock.monotonicMs();
    const overrun = this.#unreported;
    if (!overrun) return;
    const hasWaited = this.#lastCallMs - this.#resumedMs <= WAITED_WITHIN_MS;
    const isAsHeavy = ({ durationMs, source }: Overrun): boolean =>
      source === caller && durationMs * LIGHTER_FACTOR >= overrun.durationMs;
    if (hasWaited && this.#recent.some(isAsHeavy)) return;
    this.#unreported = undefined;
    if (hasWaited) this.onWaitedFor?.(overrun);
  }
}
