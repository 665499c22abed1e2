import { type CacheBudget, CacheItem } from '../../../rows/index.js';
import { Proxies } from './proxies.js';

/** A proxy, its handler, and its place in a Map. */
const PROXY_BYTES = 176;
/** Creating fewer proxies again costs little, compared with the rest of a call. */
const MIN_KEPT = 32;
/** The proxies of one instance may take this part of the budget. */
const MAX_FRACTION = 1 / 4;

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
  readonly #returned = new Map<object, Proxies>();

  constructor(budget: CacheBudget) {
    this.#budget = budget;
  }

  /** Returns the kept proxies of an instance, or new ones. */
  lend(instance: object): Proxies {
    const proxies = this.#returned.get(instance) ?? this.#kept.get(instance)?.proxies;
    return proxies && !proxies.isLent ? proxies : new Proxies();
  }

  takeBack(instance: object, proxies: Proxies): void {
    if (proxies.size >= MIN_KEPT) this.#returned.set(instance, proxies);
  }

  /** Counts the returned proxies. Must follow the outermost call. */
  settle(): void {
    if (this.#returned.size === 0) return;
    for (const [instance, proxies] of this.#returned) {
      const { size, storedBytes } = proxies;
      const bytes = size * PROXY_BYTES + storedBytes;
      // By now, many of the objects may be gone.
      const isWorn = storedBytes > size * PROXY_BYTES;
      if (size < MIN_KEPT || isWorn || bytes > MAX_FRACTION * this.#budget.maxBytes) this.drop(instance);
      else this.#budget.resize(this.#keep(instance, proxies), bytes);
    }
    this.#returned.clear();
  }

  /** Must precede changes that pass no proxy, because those may freeze an object. */
  invalidate(instance: object): void {
    if (this.#kept.has(instance) || this.#returned.has(instance)) this.#returned.set(instance, new Proxies());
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
