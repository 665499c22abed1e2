import { DAY_MS } from './cron-pattern.js';

/**
 * Converts between instants and wall times, with the time zone data of this process. Assumes that the clock
 * changes at most once within two days.
 */
export class TimeZone {
  /** Creating a format takes far longer than using it. */
  static readonly #known = new Map<string, TimeZone>();
  readonly #format: Intl.DateTimeFormat | undefined;

  /** @throws RangeError for an unknown name. */
  static get(name: string): TimeZone {
    const zone = TimeZone.#known.get(name) ?? new TimeZone(name);
    TimeZone.#known.set(name, zone);
    return zone;
  }

  private constructor(timeZone: string) {
    if (timeZone === 'UTC' || timeZone === '') return;
    this.#format = new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' });
  }

  /** Returns how far the wall clock is ahead of UTC. */
  getOffsetMs(timeMs: number): number {
    const match = /GMT([+-])(\d+):(\d+)(?::(\d+))?/.exec(this.#format?.format(timeMs) ?? '');
    if (!match) return 0;
    const [, sign, hours, minutes, seconds = 0] = match;
    return Number(`${sign}1000`) * (Number(hours) * 3_600 + Number(minutes) * 60 + Number(seconds));
  }

  toWallMs(timeMs: number): number {
    return timeMs + this.getOffsetMs(timeMs);
  }

  /** Returns the first instant after `fromMs`, up to `toMs`, that has another offset. */
  findChange(fromMs: number, toMs: number): number | undefined {
    const offsetMs = this.getOffsetMs(fromMs);
    if (this.getOffsetMs(toMs) === offsetMs) return undefined;
    let beforeMs = fromMs;
    let changedMs = toMs;
    while (changedMs - beforeMs > 1) {
      const middleMs = Math.floor((beforeMs + changedMs) / 2);
      if (this.getOffsetMs(middleMs) === offsetMs) beforeMs = middleMs;
      else changedMs = middleMs;
    }
    return changedMs;
  }

  /** Returns the first instant at which the wall clock shows `wallMs`, or jumps over it. */
  findFirstReaching(wallMs: number): number {
    const timeMs = wallMs - this.getOffsetMs(wallMs - DAY_MS);
    const changeMs = this.findChange(wallMs - DAY_MS, timeMs);
    return changeMs === undefined ? timeMs : Math.max(changeMs, wallMs - this.getOffsetMs(changeMs));
  }
}
