import type { Clock } from '../../base/index.js';
import type { Duty } from './duty.js';

/** Each entity may have to be encoded. */
const EVICTIONS_PER_ROUND = 2_000;
/** A release that runs or migrations keep using is loaded at most once in this time. */
const UNLOAD_INTERVAL_MS = 30_000;

/** Frees the heap of the releases that the group has left, and of the objects that only kept proxies still hold. */
export function unloadOldReleases(clock: Clock): Duty {
  let nextMs = 0;
  return {
    maintain({ replica: { machines, proxies } }) {
      machines.evictReplaced(EVICTIONS_PER_ROUND);
      if (clock.monotonicMs() < nextMs) return;
      nextMs = clock.monotonicMs() + UNLOAD_INTERVAL_MS;
      machines.unload();
      proxies.clear();
    },
  };
}
