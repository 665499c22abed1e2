import type { SessionId } from '../../../protocol/index.js';
import type { Invocation, RunningCommand } from '../../replica/execution/running-command.js';
import { type Entries, NO_ENTRIES, type PendingEntries } from '../../replica/common/stored-entries.js';
import type { NewTransaction, Participant } from '../../replica/registry/instances.js';
import type { RegisteredMachine } from '../../replica/machines/registration.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { UndoLog } from '../../state/undo-log.js';
import type { Entity, RehearsedSleep } from './entity.js';
import type { EntityStore } from './entity-store.js';
import { MeteredCommand } from './meter.js';

interface ChangeOptions {
  readonly core: ReplicaCore;
  readonly store: EntityStore;
  readonly entity: Entity;
  readonly invocation: Invocation;
  readonly transaction: NewTransaction;
  readonly beforeCommit?: () => void;
}

/** An entity within a transaction, with its pending index entries and charges. Only the commit changes its header. */
export class EntityChange implements Participant {
  readonly machine: RegisteredMachine;
  readonly isRebuildable: boolean;
  readonly beforeCommit: (() => void) | undefined;
  readonly #options: ChangeOptions;
  readonly #store: EntityStore;
  readonly #entity: Entity;
  /** The caller, if its end must call `sessionEnded()`. */
  readonly #session: SessionId | undefined;
  readonly #charge: MeteredCommand | undefined;
  /** `undefined` for a new entity. */
  readonly #entriesBefore: Entries | undefined;
  #entries = NO_ENTRIES;
  /** Whether {@link #entries} must still be computed from a copy, because the entity has hooks. */
  #lacksEntries = false;
  /** The final fields of an entity with hooks, which has proved that it can wake from them. */
  #sleeping: RehearsedSleep | undefined;
  /** Whether a rollback must drop the instance. The entity then wakes from its encoded state. */
  #needsNewInstance: boolean;

  /** Wakes the entity. Throws like `EntityStore.wake`. */
  constructor(options: ChangeOptions) {
    const { core, entity, invocation, store, transaction } = options;
    const machine = store.wake(entity);
    const { obstacles, position } = transaction;
    const { exists, hasHooks, header } = entity;
    const session =
      machine.instance.sessionEnded && position.cause !== 'session-end' ? position.session : undefined;
    this.machine = machine;
    this.beforeCommit = options.beforeCommit;
    this.#options = options;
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
    this.isRebuildable = hasHooks || this.#charge?.isExact === true;
    if (exists && this.#hasIndexes)
      this.#entriesBefore = store.indexer.complete(header.entries, () =>
        hasHooks ? store.copyAwake(entity) : machine,
      );
  }

  get #hasIndexes(): boolean {
    return this.#store.indexer.id !== '';
  }

  inspect({ isDestroyed, machine }: RunningCommand): void {
    const isOwn = machine === this.machine;
    const hasEntries = this.#hasIndexes && !isDestroyed;
    const { hasHooks } = this.#entity;
    const entries =
      hasEntries && !hasHooks ? this.#store.indexer.read(machine, this.#entriesBefore) : NO_ENTRIES;
    if (!isOwn) return;
    this.#entries = entries;
    this.#lacksEntries = hasEntries && hasHooks;
  }

  getEntries(): PendingEntries {
    const store = this.#store;
    const entity = this.#entity;
    if (this.#lacksEntries) this.#entries = store.indexer.read(store.copyAwake(entity), this.#entriesBefore);
    this.#lacksEntries = false;
    return { entity: entity.key, stored: entity.header.entries, after: this.#entries };
  }

  checkConstraints(changes: readonly { readonly participant: Participant }[]): void {
    const { indexer } = this.#store;
    if (!indexer.hasUniqueIndexes) return;
    const own = changes
      .map(({ participant }) => participant)
      .filter((each) => each instanceof EntityChange)
      .filter((each) => each.#store === this.#store);
    // The first entity of a class checks all of them.
    if (own[0] !== this) return;
    const entries = own.map((each) => ({ ...each.getEntries(), before: each.#entriesBefore ?? NO_ENTRIES }));
    indexer.assertUnique(entries, this.#options.transaction.obstacles);
  }

  /** Only throws if the entity {@link isRebuildable}. */
  prepare(command: RunningCommand): void {
    this.#needsNewInstance = this.isRebuildable;
    if (command.isDestroyed) return;
    // An entity with hooks has its final fields only now.
    this.#lacksEntries = this.#hasIndexes && this.#entity.hasHooks;
    const { after } = this.getEntries();
    this.#charge?.verify(after, command);
    if (this.#entity.hasHooks) this.#sleeping = this.#entity.rehearseSleep(this.#store.machine);
  }

  commit({ invocation, isDestroyed, newOwner }: RunningCommand, log: UndoLog | undefined): void {
    const entity = this.#entity;
    const { header } = entity;
    const hasKnownWrites = entity.exists && !isDestroyed && !entity.hasHooks;
    this.#options.core.live
      .find(this.machine.id)
      ?.invalidateEntity(entity.key, hasKnownWrites ? log : undefined);
    if (isDestroyed) return this.#store.destroy(entity);
    const session = this.#session;
    if (this.#sleeping) entity.continueAs(this.#sleeping);
    header.entries = this.#entries;
    header.meter = this.#charge?.meter;
    header.owner = newOwner ?? header.owner;
    if (session !== undefined && !header.sessions.includes(session))
      header.sessions = [...header.sessions, session];
    entity.footprint.addArguments(invocation.args.length);
    this.#store.commit(entity);
  }

  rollBack(): void {
    if (this.#needsNewInstance) this.#entity.machine = undefined;
  }
}
