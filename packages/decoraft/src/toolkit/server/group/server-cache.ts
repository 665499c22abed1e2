import { DecoraftError } from '../../base/index.js';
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
  const maxBytes = Math.floor((maxHeapFraction / 2) * limitBytes);
  const bytes = cacheBytes ?? Math.min(Math.floor(CACHE_FRACTION * limitBytes), maxBytes);
  if (bytes <= maxBytes) return new CacheBudget(bytes);
  const problem = `settings: cacheBytes must be at most ${maxBytes} in this process, got ${bytes}`;
  throw new DecoraftError('InvalidArgument', `${problem}; lower it, or raise --max-old-space-size`);
}
