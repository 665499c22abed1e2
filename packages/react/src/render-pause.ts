/**
 * React 19 renders the siblings of a suspended component in slices, and starts over whenever a promise
 * resolves. If results came at once, a list would load a few rows per attempt, in quadratic time.
 */

const MAX_PAUSE_MS = 250;
/** Wakes components even if rendering never pauses. */
const MAX_DELAY_MS = 10_000;

const waiting: (() => void)[] = [];
let pauseEndsAtMs = 0;

/**
 * Notes a render that may be followed by others.
 *
 * @param count The number of queries that are held for uncommitted renders. Each extends the pause by 1 ms,
 *   so a single query is not delayed.
 */
export function noteRender(count: number): void {
  pauseEndsAtMs = performance.now() + Math.min(count, MAX_PAUSE_MS);
}

/** Calls `wake` when rendering has paused. */
export function afterRenderPause(wake: () => void): void {
  if (waiting.push(wake) > 1) return;
  const deadlineMs = performance.now() + MAX_DELAY_MS;
  const check = (): void => {
    const leftMs = Math.min(pauseEndsAtMs, deadlineMs) - performance.now();
    if (leftMs > 0) setTimeout(check, leftMs);
    else for (const each of waiting.splice(0)) each();
  };
  check();
}
