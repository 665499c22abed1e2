import type { CacheBudget } from '../../../rows/index.js';
import type { ProxyCache } from '../../fields/proxies/proxy-cache.js';
import type { Entity } from './entity.js';

/** The entities of one class that are in the heap. The budget of the node decides which of them leave. */
export class EntityCache {
  readonly #budget: CacheBudget;
  readonly #proxies: ProxyCache;
  readonly #entities = new Map<string, Entity>();

  constructor(budget: CacheBudget, proxies: ProxyCache) {
    this.#proxies = proxies;
    this.#budget = budget;
  }

  get size(): number {
    return this.#entities.size;
  }

  get(key: string): Entity | undefined {
    return this.#entities.get(key);
  }

  /** In the order in which they were added. */
  values(): Iterable<Entity> {
    return this.#entities.values();
  }

  add(entity: Entity): void {
    this.#entities.set(entity.key, entity);
    entity.footprint.isCached = true;
    this.#budget.add(entity);
    this.#budget.pinned = entity;
    this.recount(entity);
  }

  delete(entity: Entity): void {
    entity.writeBack();
    this.#entities.delete(entity.key);
    entity.footprint.isCached = false;
    if (entity.machine) this.#proxies.drop(entity.machine.instance);
    this.#budget.resize(entity, 0);
    this.#budget.delete(entity);
  }

  clear(): void {
    for (const entity of this.#entities.values()) this.delete(entity);
  }

  /** Must be called after an entity in the cache may have grown. */
  recount(entity: Entity): void {
    this.#budget.resize(entity, entity.footprint.estimate(entity));
  }

  /** Evicts until the budget holds. @param used The entity of the next call. */
  trim(used: Entity | undefined): void {
    this.#budget.pinned = used;
    this.#budget.trim();
  }
}
