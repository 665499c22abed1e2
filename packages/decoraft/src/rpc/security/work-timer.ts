import type { Clock } from '../../base/index.js';

/** Reading the processor time is a system call. So a reading serves for this long, and shorter work needs none. */
const RESOLUTION_MS = 1;

/** The start of some work. */
export interface WorkStart {
  readonly timeMs: number;
  readonly cpuMs: number;
}

/**
 * Measures the processor time of synchronous work. On an overloaded host, or at the CPU limit of a container, the
 * process is suspended for most of the elapsed time, and no user has caused that.
 */
export class WorkTimer {
  readonly #clock: Clock;
  #readAtMs = -Infinity;
  #cpuMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  start(): WorkStart {
    const timeMs = this.#clock.monotonicMs();
    if (timeMs - this.#readAtMs >= RESOLUTION_MS) {
      this.#readAtMs = timeMs;
      this.#cpuMs = this.#clock.cpuMs?.() ?? timeMs;
    }
    return { timeMs, cpuMs: this.#cpuMs };
  }
}

/** Returns the processor time between two starts. The elapsed time limits it, because other threads count too. */
export function getCpuMs(from: WorkStart, to: WorkStart): number {
  const elapsedMs = to.timeMs - from.timeMs;
  return elapsedMs < RESOLUTION_MS ? elapsedMs : Math.min(elapsedMs, to.cpuMs - from.cpuMs);
}
