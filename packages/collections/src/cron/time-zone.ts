import { DAY_MS } from './cron-pattern.js';

/**
 * Converts between instants and wall times, with the time zone data of this process. Assumes that the clock
 * changes at most once within two days.
 */
export class TimeZone {
  /** Resolving a name takes far longer than using the zone. */
  static readonly #known = new Map<string, TimeZone>();
  /** `undefined` for UTC, which therefore also works in an engine without `Temporal`. */
  readonly #id: string | undefined;

  /** @throws RangeError for an unknown name. */
  static get(name: string): TimeZone {
    const zone = TimeZone.#known.get(name) ?? new TimeZone(name);
    TimeZone.#known.set(name, zone);
    return zone;
  }

  private constructor(timeZone: string) {
    if (timeZone === 'UTC' || timeZone === '') return;
    // Stored jobs may have names such as `PST`, which only `Intl` resolves.
    this.#id = new Intl.DateTimeFormat('en-US', { timeZone }).resolvedOptions().timeZone;
  }

  /** Returns how far the wall clock is ahead of UTC. */
  getOffsetMs(timeMs: number): number {
    return (this.#toZoned(timeMs)?.offsetNanoseconds ?? 0) / 1e6;
  }

  toWallMs(timeMs: number): number {
    return timeMs + this.getOffsetMs(timeMs);
  }

  /** Returns the first instant after `fromMs`, up to `toMs`, that has another offset. */
  findChange(fromMs: number, toMs: number): number | undefined {
    const changeMs = this.#toZoned(fromMs)?.getTimeZoneTransition('next')?.epochMilliseconds;
    return changeMs !== undefined && changeMs <= toMs ? changeMs : undefined;
  }

  /** Returns the first instant at which the wall clock shows `wallMs`, or jumps over it. */
  findFirstReaching(wallMs: number): number {
    const timeMs = wallMs - this.getOffsetMs(wallMs - DAY_MS);
    const changeMs = this.findChange(wallMs - DAY_MS, timeMs);
    return changeMs === undefined ? timeMs : Math.max(changeMs, wallMs - this.getOffsetMs(changeMs));
  }

  #toZoned(timeMs: number): Temporal.ZonedDateTime | undefined {
    if (this.#id === undefined) return undefined;
    return Temporal.Instant.fromEpochMilliseconds(timeMs).toZonedDateTimeISO(this.#id);
  }
}
