import type { Entity } from './entity.js';

/** The heap of an empty entity: its instance, events and bookkeeping. */
const OVERHEAD_BYTES = 1_024;

/**
 * The entities in the heap. Selects those to evict with the clock algorithm, which costs a hit only a flag.
 */
export class EntityCache {
  readonly #maxBytes: number;
  readonly #entities = new Map<string, Entity>();
  /** Continues through later changes. A new iterator would have to skip all deleted entries again. */
  #hand = this.#entities.values();
  #bytes = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  get size(): number {
    return this.#entities.size;
  }

  get(key: string): Entity | undefined {
    return this.#entities.get(key);
  }

  values(): Iterable<Entity> {
    return this.#entities.values();
  }

  add(entity: Entity): void {
    this.#entities.set(entity.key, entity);
    this.#bytes += entity.bytes + OVERHEAD_BYTES;
  }

  delete(entity: Entity): void {
    this.#remove(entity);
    // An iterator that never advances retains all earlier hash tables of its Map, with their entities.
    this.#advance();
  }

  resize(entity: Entity, bytes: number): void {
    this.#bytes += bytes - entity.bytes;
    entity.bytes = bytes;
  }

  /**
   * Evicts entities until the others fit.
   *
   * @param trySave Returns false if the entity must stay.
   */
  evict(trySave: (entity: Entity) => boolean): void {
    // Each entity may be spared once because it was used.
    for (let left = 2 * this.size; left > 0 && this.#bytes > this.#maxBytes; left--) {
      const entity = this.#advance();
      if (!entity) return;
      if (entity.isUsed) entity.isUsed = false;
      else if (trySave(entity)) this.#remove(entity);
      else return;
    }
  }

  #remove(entity: Entity): void {
    if (this.#entities.delete(entity.key)) this.#bytes -= entity.bytes + OVERHEAD_BYTES;
  }

  #advance(): Entity | undefined {
    const next = this.#hand.next();
    if (next.done !== true) return next.value;
    this.#hand = this.#entities.values();
    return this.#hand.next().value;
  }
}
