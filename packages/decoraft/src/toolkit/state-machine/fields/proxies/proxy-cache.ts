import { type CacheBudget, CacheItem } from '../../../rows/index.js';
import type { NamedMachine } from '../machine-state.js';
import { Proxies } from './proxies.js';

/** A proxy, its handler, and its places in a Map and in the handler of an array. */
const PROXY_BYTES = 184;
/** Creating fewer proxies again costs little, compared with the rest of a call. */
const MIN_KEPT = 32;
/** The proxies of one instance may take this part of the budget. */
const MAX_FRACTION = 1 / 4;

export type ProxiedInstance = Pick<NamedMachine, 'footprint' | 'instance'>;

class KeptProxies extends CacheItem {
  readonly #instance: object;
  readonly proxies: Proxies;
  readonly #cache: ProxyCache;

  constructor(cache: ProxyCache, instance: object, proxies: Proxies) {
    super();
    this.#cache = cache;
    this.#instance = instance;
    this.proxies = proxies;
  }

  evict(): boolean {
    this.#cache.drop(this.#instance);
    return true;
  }
}

/**
 * Keeps the proxies of instances between their calls, within the budget of the node's caches.
 *
 * A proxy keeps its object alive, also after a command has deleted that. So all that commands have stored counts as
 * their memory too, and the node calls {@link clear} twice a minute.
 *
 * A time limit may end a nested call at any statement. So such a call leaves the budget alone, until
 * {@link settle}.
 */
export class ProxyCache {
  readonly #budget: CacheBudget;
  /** By their instances. */
  readonly #kept = new Map<object, KeptProxies>();
  /** `undefined` stands for proxies that must be dropped. */
  readonly #returned = new Map<object, Proxies | undefined>();

  constructor(budget: CacheBudget) {
    this.#budget = budget;
  }

  /** Returns the kept proxies of an instance, or new ones. */
  lend({ instance }: ProxiedInstance): Proxies {
    const proxies = this.#returned.has(instance)
      ? this.#returned.get(instance)
      : this.#kept.get(instance)?.proxies;
    return proxies && !proxies.isLent ? proxies : new Proxies();
  }

  takeBack({ footprint, instance }: ProxiedInstance, proxies: Proxies): void {
    if (proxies.size >= MIN_KEPT && footprint?.isCached !== false) this.#returned.set(instance, proxies);
  }

  /** Counts the returned proxies. Must follow the outermost call. */
  settle(): void {
    if (this.#returned.size === 0) return;
    for (const [instance, proxies] of this.#returned) {
      const bytes = proxies ? weigh(proxies) : Infinity;
      if (bytes > MAX_FRACTION * this.#budget.maxBytes) this.drop(instance);
      else this.#budget.resize(this.#keep(instance, proxies!), bytes);
    }
    this.#returned.clear();
  }

  /** Must precede changes that pass no proxy, because those may freeze an object. */
  invalidate(instance: object): void {
    this.#returned.set(instance, undefined);
  }

  drop(instance: object): void {
    this.#returned.delete(instance);
    const kept = this.#kept.get(instance);
    if (kept) this.#budget.delete(kept);
    this.#kept.delete(instance);
  }

  clear(): void {
    for (const instance of this.#kept.keys()) this.drop(instance);
  }

  #keep(instance: object, proxies: Proxies): KeptProxies {
    const known = this.#kept.get(instance);
    if (known?.proxies === proxies) {
      known.uses += 1;
      return known;
    }
    if (known) this.#budget.delete(known);
    const kept = new KeptProxies(this, instance, proxies);
    this.#kept.set(instance, kept);
    this.#budget.add(kept);
    return kept;
  }
}

/** Infinite once commands have stored as much as the proxies take: by then, many of their objects may be gone. */
function weigh({ size, storedBytes }: Proxies): number {
  return storedBytes > size * PROXY_BYTES ? Infinity : size * PROXY_BYTES + storedBytes;
}
