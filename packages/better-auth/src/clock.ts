import { setTimeout as sleep } from 'node:timers/promises';

/** The source of time, which the simulator replaces. */
export interface Clock {
  /** Milliseconds from an arbitrary start. Never goes back. */
  monotonicMs(): number;
  /** Must not keep the process running. */
  sleep(durationMs: number): Promise<void>;
}

export const systemClock: Clock = {
  monotonicMs: () => performance.now(),
  sleep: (durationMs) => sleep(durationMs, undefined, { ref: false }),
};
