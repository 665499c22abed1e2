import type { CacheBudget } from '../../../rows/index.js';
import type { Entity } from './entity.js';

/** The entities of one class that are in the heap. The budget of the node decides which of them leave. */
export class EntityCache {
  readonly #budget: CacheBudget;
  /** See `EntityOptions.cacheBytes`. */
  readonly #maxBytes: number;
  readonly #entities = new Map<string, Entity>();
  /** Continues through later changes. A new iterator would have to skip all deleted entries again. */
  #hand = this.#entities.values();
  /** The key that the hand has just passed. */
  #lastKey: string | undefined;
  #bytes = 0;

  constructor(budget: CacheBudget, maxBytes: number) {
    this.#budget = budget;
    this.#maxBytes = maxBytes;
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
    this.#budget.add(entity);
    this.#budget.pinned = entity;
    this.recount(entity);
  }

  delete(entity: Entity): void {
    this.#entities.delete(entity.key);
    this.#count(entity, 0);
    this.#budget.delete(entity);
    // An iterator that never advances retains all earlier hash tables of its Map, with their entities.
    if (entity.key !== this.#lastKey) this.#advance();
    this.#lastKey = undefined;
  }

  clear(): void {
    for (const entity of this.#entities.values()) this.delete(entity);
  }

  /** Must be called after an entity in the cache may have grown. */
  recount(entity: Entity): void {
    this.#count(entity, entity.footprint.estimate(entity));
  }

  /** Evicts until both the limit of the class and the budget hold. @param used The entity of the next call. */
  trim(used: Entity | undefined): void {
    this.#budget.pinned = used;
    while (this.#bytes > this.#maxBytes && this.size > (used ? 1 : 0)) {
      const entity = this.#advance()!;
      this.#lastKey = entity.key;
      if (entity.uses > 0 || entity === used) entity.uses = 0;
      else if (entity.evict()) this.#budget.evictionCount += 1;
      else break;
    }
    this.#budget.trim();
  }

  #count(entity: Entity, bytes: number): void {
    this.#bytes += bytes - entity.bytes;
    this.#budget.resize(entity, bytes);
  }

  #advance(): Entity | undefined {
    const next = this.#hand.next();
    if (next.done !== true) return next.value;
    this.#hand = this.#entities.values();
    return this.#hand.next().value;
  }
}
