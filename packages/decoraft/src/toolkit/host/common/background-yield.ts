import type { Clock } from '../../base/index.js';
import type { YieldToEventLoop } from './group-state.js';

/** In a shorter turn, the event loop had nothing else to do. */
const IDLE_TURN_MS = 2;
/** While other work waits, it runs this many times as long as the last piece of background work. */
const REST_FACTOR = 3;
const MAX_REST_MS = 100;

/**
 * Returns the pause between two pieces of a snapshot or comparison, which lasts several turns while the event
 * loop is busy. With one turn for each, slow pieces would leave the apply loops of all groups too little time.
 */
export function createBackgroundYield(
  clock: Pick<Clock, 'monotonicMs'>,
  yieldOnce: YieldToEventLoop,
): YieldToEventLoop {
  let resumedMs = clock.monotonicMs();
  return async () => {
    let nowMs = clock.monotonicMs();
    const endMs = nowMs + Math.min(MAX_REST_MS, REST_FACTOR * (nowMs - resumedMs));
    let turnMs: number;
    do {
      await yieldOnce();
      turnMs = clock.monotonicMs() - nowMs;
      nowMs += turnMs;
    } while (turnMs >= IDLE_TURN_MS && nowMs < endMs);
    resumedMs = nowMs;
  };
}
