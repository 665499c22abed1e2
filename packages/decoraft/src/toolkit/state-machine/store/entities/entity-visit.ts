import type { RegisteredMachine } from '../../machines/registration.js';
import type { Visit } from '../../instances/instances.js';
import type { Entity } from './entity.js';
import type { EntityStore } from './entity-store.js';

/**
 * An entity that a nested call has reached. It only enters the cache when the outermost call has ended, so a time limit
 * may end that call at any statement.
 */
export class EntityVisit implements Visit {
  readonly store: EntityStore;
  readonly entity: Entity;
  #hasCommitted = false;

  constructor(store: EntityStore, key: string) {
    this.store = store;
    this.entity = store.peek(key);
  }

  get exists(): boolean {
    return this.entity.exists;
  }

  /** A replica that skips a faulty call never reaches the entity, so a failure is not noted in the record. */
  wake(): RegisteredMachine {
    return this.store.wakeLocally(this.entity);
  }

  /** Must precede the first command of each run. */
  beforeChange(): void {
    const { entity } = this;
    // An open snapshot only receives the old record at the commit.
    if (entity.exists && entity.isInView) entity.keepState();
  }

  beforeCommit(): void {
    this.#hasCommitted = true;
    this.store.adopt(this.entity);
    this.store.prepareChange(this.entity);
  }

  /** Must be called once, after the outermost call has committed or rolled back. May evict other entities. */
  leave(): void {
    const { entity } = this;
    if (!this.#hasCommitted) this.store.adopt(entity);
    this.store.noteVisited(entity);
  }
}
