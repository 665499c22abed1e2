import type { Invocation } from '../../replica/execution/running-command.js';
import type { RegisteredMachine } from '../../replica/machines/registration.js';
import type { NewTransaction, Participant, Visit } from '../../replica/registry/instances.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { Entity } from './entity.js';
import { EntityChange } from './entity-change.js';
import type { EntityStore } from './entity-store.js';

/** An entity that a nested call has reached. It only enters the cache when the outermost call has ended. */
export class EntityVisit implements Visit {
  readonly #core: ReplicaCore;
  readonly #store: EntityStore;
  readonly #entity: Entity;
  #hasCommitted = false;

  constructor(core: ReplicaCore, store: EntityStore, key: string) {
    this.#core = core;
    this.#store = store;
    this.#entity = store.peek(key);
  }

  get exists(): boolean {
    return this.#entity.exists;
  }

  /** A replica that skips a faulty call never reaches the entity, so a failure is not noted in the record. */
  wake(): RegisteredMachine {
    return this.#store.wakeLocally(this.#entity);
  }

  join(invocation: Invocation, transaction: NewTransaction): Participant {
    const store = this.#store;
    const entity = this.#entity;
    // An open snapshot only receives the old record at the commit.
    if (entity.exists && entity.unsaved?.isInView()) entity.keepState();
    const beforeCommit = (): void => {
      this.#hasCommitted = true;
      store.adopt(entity);
      store.prepareChange(entity);
    };
    return new EntityChange({ core: this.#core, store, entity, invocation, transaction, beforeCommit });
  }

  leave(): void {
    const entity = this.#entity;
    if (!this.#hasCommitted) this.#store.adopt(entity);
    this.#store.noteVisited(entity);
  }
}
