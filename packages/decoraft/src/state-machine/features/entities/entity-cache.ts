import type { Entity } from './entity.js';

/** A limit for the caches of all machines and groups of a node together. */
export class EntityMemory {
  readonly caches = new Set<EntityCache>();
  bytes = 0;
  readonly #maxBytes: number;

  constructor(maxBytes = Infinity) {
    this.#maxBytes = maxBytes;
  }

  /** Evicts from the largest caches until all fit. */
  trim(spared: Entity | undefined): void {
    while (this.bytes > this.#maxBytes) {
      const largest = [...this.caches].reduce((one, other) => (other.bytes > one.bytes ? other : one));
      if (!largest.evictOne(spared)) return;
    }
  }
}

/**
 * The entities in the heap. Selects those to evict with the clock algorithm, which costs a hit only a flag.
 */
export class EntityCache {
  bytes = 0;
  readonly #maxBytes: number;
  readonly #memory: EntityMemory;
  readonly #trySave: (entity: Entity) => boolean;
  readonly #entities = new Map<string, Entity>();
  /** Continues through later changes. A new iterator would have to skip all deleted entries again. */
  #hand = this.#entities.values();

  /** @param trySave Called before an eviction. Returns false if the entity must stay. */
  constructor(maxBytes: number, memory: EntityMemory, trySave: (entity: Entity) => boolean) {
    this.#maxBytes = maxBytes;
    this.#memory = memory;
    this.#trySave = trySave;
  }

  get size(): number {
    return this.#entities.size;
  }

  get(key: string): Entity | undefined {
    return this.#entities.get(key);
  }

  add(entity: Entity): void {
    this.#entities.set(entity.key, entity);
    this.#memory.caches.add(this);
    this.recount(entity);
  }

  delete(entity: Entity): void {
    this.#remove(entity);
    // An iterator that never advances retains all earlier hash tables of its Map, with their entities.
    this.#advance();
  }

  clear(): void {
    for (const entity of this.#entities.values()) this.delete(entity);
  }

  /** Must be called after an entity in the cache may have grown. */
  recount(entity: Entity): void {
    this.#count(entity, entity.footprint.estimate(entity));
  }

  /** Evicts entities until the others fit. */
  trim(spared: Entity | undefined): void {
    while (this.bytes > this.#maxBytes) if (!this.evictOne(spared)) break;
    this.#memory.trim(spared);
  }

  /** Returns false if no entity can leave. */
  evictOne(spared: Entity | undefined): boolean {
    // Each entity may be skipped once because it was used.
    for (let left = 2 * this.size; left > 0; left--) {
      const entity = this.#advance()!;
      if (entity === spared) continue;
      if (!entity.isUsed) return this.#trySave(entity) && this.#remove(entity);
      entity.isUsed = false;
    }
    return false;
  }

  /** Returns the next entities of the clock, so that repeated calls reach all of them. */
  takeTurns(limit: number): readonly Entity[] {
    return Array.from({ length: Math.min(limit, this.size) }, () => this.#advance()!);
  }

  #remove(entity: Entity): boolean {
    const wasCached = this.#entities.delete(entity.key);
    this.#count(entity, 0);
    if (this.size === 0) this.#memory.caches.delete(this);
    return wasCached;
  }

  #count(entity: Entity, bytes: number): void {
    this.bytes += bytes - entity.bytes;
    this.#memory.bytes += bytes - entity.bytes;
    entity.bytes = bytes;
  }

  #advance(): Entity | undefined {
    const next = this.#hand.next();
    if (next.done !== true) return next.value;
    this.#hand = this.#entities.values();
    return this.#hand.next().value;
  }
}
