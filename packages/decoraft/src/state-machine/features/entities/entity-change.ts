import type { SessionId } from '../../../protocol/index.js';
import type { Invocation, RunningCommand } from '../../replica/execution/running-command.js';
import { type Entries, NO_ENTRIES } from '../../replica/indexes/stored-entries.js';
import type { NewTransaction, Participant } from '../../replica/registry/instances.js';
import type { RegisteredMachine } from '../../replica/machines/registration.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { Entity } from './entity.js';
import type { EntityStore } from './entity-store.js';
import { MeteredCommand } from './meter.js';

interface ChangeOptions {
  readonly core: ReplicaCore;
  readonly store: EntityStore;
  readonly entity: Entity;
  readonly invocation: Invocation;
  readonly transaction: NewTransaction;
}

/** An entity within a transaction, with its pending index entries and charges. Only the commit changes its header. */
export class EntityChange implements Participant {
  readonly machine: RegisteredMachine;
  readonly #store: EntityStore;
  readonly #entity: Entity;
  /** The caller, if its end must call `sessionEnded()`. */
  readonly #session: SessionId | undefined;
  readonly #charge: MeteredCommand | undefined;
  /** `undefined` for a new entity. */
  readonly #entriesBefore: Entries | undefined;
  #entries = NO_ENTRIES;
  /** Whether a rollback must drop the instance. The entity then wakes from its encoded state. */
  #needsNewInstance: boolean;

  /** Wakes the entity. Throws like `EntityStore.wake`. */
  constructor({ core, entity, invocation, store, transaction }: ChangeOptions) {
    const machine = store.wake(entity);
    const { obstacles, position } = transaction;
    const { exists, hasHooks, header } = entity;
    const session =
      machine.instance.sessionEnded && position.cause !== 'session-end' ? position.session : undefined;
    this.machine = machine;
    this.#store = store;
    this.#entity = entity;
    this.#session = session;
    // Undoing the fields may run the hooks on derived fields that are filled already.
    this.#needsNewInstance = hasHooks;
    if (header.meter ?? position.principal?.quotas) {
      this.#charge = new MeteredCommand({
        quotas: core.quotas,
        entity,
        tables: core.tables.open(machine),
        version: store.version,
        position,
        obstacles,
        argumentBytes: invocation.args.length,
        addsSession: session !== undefined && !header.sessions.includes(session),
      });
    }
    if (exists && this.#hasIndexes)
      this.#entriesBefore = store.indexer.complete(header.entries, () =>
        hasHooks ? store.copyAwake(entity) : machine,
      );
  }

  get #hasIndexes(): boolean {
    return this.#store.indexer.id !== '';
  }

  inspect({ isDestroyed, machine }: RunningCommand): void {
    if (isDestroyed || !this.#hasIndexes || this.#entity.hasHooks) return;
    const entries = this.#store.indexer.read(machine, this.#entriesBefore);
    if (machine === this.machine) this.#entries = entries;
  }

  /** Only throws if the entity has hooks, or if its charge is exact. In both cases, it has kept its encoded state. */
  prepare({ isDestroyed, tables }: RunningCommand): void {
    if (isDestroyed) return;
    const store = this.#store;
    const entity = this.#entity;
    const { hasHooks } = entity;
    if (this.#charge?.isExact) this.#needsNewInstance = true;
    if (hasHooks && this.#hasIndexes)
      this.#entries = store.indexer.read(store.copyAwake(entity), this.#entriesBefore);
    this.#charge?.verify(this.#entries, tables?.bytes);
    if (hasHooks) store.verify(entity);
  }

  commit({ invocation, isDestroyed, newOwner }: RunningCommand): void {
    if (isDestroyed) return this.#store.destroy(this.#entity);
    const { header } = this.#entity;
    const session = this.#session;
    header.entries = this.#entries;
    header.meter = this.#charge?.meter;
    header.owner = newOwner ?? header.owner;
    if (session !== undefined && !header.sessions.includes(session))
      header.sessions = [...header.sessions, session];
    this.#entity.footprint.addArguments(invocation.args.length);
    this.#store.commit(this.#entity);
  }

  rollBack(): void {
    if (this.#needsNewInstance) this.#entity.machine = undefined;
  }
}
