import type { HostSettings } from '../../host/index.js';
import { CacheBudget } from '../../state-machine/index.js';
import { processHeap, processMemory } from './process-heap.js';

/** Garbage makes the heap up to three times as large as its contents, and the log needs memory too. */
const CACHE_FRACTION = 1 / 24;

const cacheByServer = new WeakMap<object, CacheBudget>();

/** Returns `undefined` until the server has a group. */
export const findCache = (server: object): CacheBudget | undefined => cacheByServer.get(server);

/** Returns the cache that all groups of a server share. The settings of the first group decide its size. */
export function openCache(server: object, settings: HostSettings): CacheBudget {
  const cache = findCache(server) ?? createCache(settings);
  cacheByServer.set(server, cache);
  return cache;
}

function createCache({ cacheBytes, maxHeapFraction }: HostSettings): CacheBudget {
  const limitBytes = Math.min(processHeap.limitBytes, processMemory.limitBytes);
  if (limitBytes === Infinity) return new CacheBudget(cacheBytes);
  // A full cache alone must not make the node full.
  return new CacheBudget(
    Math.min(cacheBytes ?? CACHE_FRACTION * limitBytes, (maxHeapFraction / 2) * limitBytes),
  );
}
