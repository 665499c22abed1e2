import type { Clock } from '../../base/index.js';

/** With longer steps, the requests of thousands of clients would delay other calls. */
const STEP_MS = 100;

/**
 * Shortens the delay of a periodic request, so that it leaves at a whole step of the wall clock. The requests of many
 * idle clients then reach a node together, and waking for one costs that node more than serving it.
 */
export function alignDelay(clock: Clock, delayMs: number): number {
  return delayMs > STEP_MS ? delayMs - ((clock.now() + delayMs) % STEP_MS) : delayMs;
}
