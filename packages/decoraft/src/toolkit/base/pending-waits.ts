import type { Clock, Logger } from './ports.js';

/** Something that a node or a client waits for. */
export interface PendingWait {
  /** Completes "waiting for …": `a leader`. */
  readonly what: string;
  /** Milliseconds since the wait began. */
  readonly waitedMs: number;
  /** Why it takes so long, as far as known: `1 of 3 voters reachable (…)`. Empty if unknown. */
  readonly details: string;
}

/** One wait as its owner describes it. */
export interface Wait {
  /** Identifies the wait: it must stay equal for as long as the wait lasts. See {@link PendingWait.what}. */
  readonly what: string;
  /** Monotonic time at which it began; by default, when {@link PendingWaits} first saw it. */
  readonly sinceMs?: number;
  readonly details?: string;
}

/** Returns the waits that are pending now. Called several times per second; must be cheap. */
export type WaitSource = () => readonly Wait[];

type TimedWait = Wait & { readonly sinceMs: number };

/** When a wait began, and when it is logged next. */
interface Seen {
  readonly sinceMs: number;
  /** Monotonic time of the next log line. */
  reportMs: number;
  /** Milliseconds between the next two log lines. */
  intervalMs: number;
  isReported: boolean;
}

/** Waits shorter than this are normal, and not logged. */
const REPORT_AFTER_MS = 5_000;
const MAX_INTERVAL_MS = 10_000;

/**
 * All waits of one node or client: lists them, and logs those that last longer than 5 s. Log lines of one
 * wait come after 5 and 10 s, and then every 10 s; one more line says when it has ended.
 *
 * Has no timer: the owner calls {@link report} several times per REPORT_AFTER_MS.
 */
export class PendingWaits {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #sources: WaitSource[] = [];
  readonly #running = new Set<() => Wait>();
  readonly #seen = new Map<string, Seen>();

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  /** Adds a source for good. Costs nothing while it is not read. */
  watch(source: WaitSource): void {
    this.#sources.push(source);
  }

  /**
   * Lists a wait until `work` settles.
   *
   * @param details Called whenever the list is read.
   */
  async during<Result>(what: string, work: Promise<Result>, details?: () => string): Promise<Result> {
    const sinceMs = this.#clock.monotonicMs();
    const wait = (): Wait => ({ what, sinceMs, details: details?.() ?? '' });
    this.#running.add(wait);
    try {
      return await work;
    } finally {
      this.#running.delete(wait);
    }
  }

  /** Lists pending waits, the oldest first. */
  list(): readonly PendingWait[] {
    const nowMs = this.#clock.monotonicMs();
    return this.#pending(nowMs)
      .map(({ details = '', sinceMs, what }) => ({
        what,
        waitedMs: Math.max(0, Math.round(nowMs - sinceMs)),
        details,
      }))
      .toSorted((left, right) => right.waitedMs - left.waitedMs);
  }

  /** Logs waits that are due for a log line, and those that have ended. */
  report(): void {
    const nowMs = this.#clock.monotonicMs();
    const pending = new Map<string, TimedWait>();
    for (const wait of this.#pending(nowMs)) if (!pending.has(wait.what)) pending.set(wait.what, wait);
    for (const [what, { isReported, sinceMs }] of this.#seen) {
      const wait = pending.get(what);
      // A source names its oldest wait: a recent one means that all before it have ended.
      if (wait && (wait.sinceMs <= sinceMs || nowMs - wait.sinceMs >= REPORT_AFTER_MS)) continue;
      this.#seen.delete(what);
      if (isReported) {
        this.#logger.log('info', `no longer waiting for ${what}, after ${formatSeconds(nowMs - sinceMs)}`);
      }
    }
    for (const wait of pending.values()) this.#reportOne(wait, nowMs);
  }

  #reportOne({ details = '', sinceMs, what }: TimedWait, nowMs: number): void {
    const seen = this.#remember(what, sinceMs);
    if (nowMs < seen.reportMs) return;
    seen.isReported = true;
    seen.reportMs = nowMs + seen.intervalMs;
    seen.intervalMs = Math.min(2 * seen.intervalMs, MAX_INTERVAL_MS);
    this.#logger.log('warn', describeWait({ what, waitedMs: nowMs - sinceMs, details }));
  }

  #pending(nowMs: number): readonly TimedWait[] {
    const running = [...this.#running].map((wait) => wait());
    const watched = this.#sources.flatMap((source) => source());
    return [...running, ...watched].map((wait) => ({
      ...wait,
      sinceMs: wait.sinceMs ?? this.#remember(wait.what, nowMs).sinceMs,
    }));
  }

  #remember(what: string, sinceMs: number): Seen {
    let seen = this.#seen.get(what);
    if (!seen) {
      const reportMs = sinceMs + REPORT_AFTER_MS;
      seen = { sinceMs, reportMs, intervalMs: REPORT_AFTER_MS, isReported: false };
      this.#seen.set(what, seen);
    }
    return seen;
  }
}

/** As one line: `waiting for a leader for 5 s: 1 of 3 voters reachable`. */
export function describeWait({ details, waitedMs, what }: PendingWait): string {
  return `waiting for ${what} for ${formatSeconds(waitedMs)}${details === '' ? '' : `: ${details}`}`;
}

/** For messages: `15 s`. */
export function formatSeconds(durationMs: number): string {
  return `${Math.round(durationMs / 1_000)} s`;
}
