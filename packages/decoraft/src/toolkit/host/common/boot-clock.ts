import type { Clock } from '../../base/index.js';

/** A shorter sleep is left to the correction of drift. */
const MIN_SLEEP_MS = 1_000;

/**
 * A monotonic clock that also counts the time for which the host has slept, like `CLOCK_BOOTTIME` of Linux.
 *
 * A sleep moves both the wall clock and the uptime ahead of the monotonic clock. No setting of the time changes the
 * uptime, but reading it opens a file. So a jump of the wall clock only prompts that read.
 */
export class BootClock implements Pick<Clock, 'monotonicMs' | 'now'> {
  readonly #clock: Clock;
  readonly #readUptimeMs: (() => number) | undefined;
  /** The distances of both from the monotonic clock, at the last jump. */
  #wallOffsetMs: number;
  #uptimeOffsetMs = 0;
  #sleptMs = 0;

  constructor(clock: Clock, readUptimeMs: (() => number) | undefined) {
    this.#clock = clock;
    this.#readUptimeMs = readUptimeMs;
    const monotonicMs = clock.monotonicMs();
    this.#wallOffsetMs = clock.now() - monotonicMs;
    if (readUptimeMs) this.#uptimeOffsetMs = readUptimeMs() - monotonicMs;
  }

  now(): number {
    return this.#clock.now();
  }

  monotonicMs(): number {
    const monotonicMs = this.#clock.monotonicMs();
    if (!this.#readUptimeMs) return monotonicMs;
    const jumpMs = this.#clock.now() - monotonicMs - this.#wallOffsetMs;
    if (Math.abs(jumpMs) > MIN_SLEEP_MS) {
      // The monotonic clock is read last, so that a pause of the process between the reads never looks like a sleep.
      const sleptMs = this.#readUptimeMs() - this.#clock.monotonicMs() - this.#uptimeOffsetMs;
      this.#wallOffsetMs += jumpMs;
      if (sleptMs > MIN_SLEEP_MS) {
        this.#uptimeOffsetMs += sleptMs;
        this.#sleptMs += Math.max(0, Math.min(sleptMs, jumpMs));
      }
    }
    return monotonicMs + this.#sleptMs;
  }
}
