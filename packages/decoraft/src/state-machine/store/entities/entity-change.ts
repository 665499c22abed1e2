import type { SessionId } from '../../../protocol/index.js';
import type { Invocation, RunningCommand } from '../../replica/execution/running-command.js';
import { type Entries, NO_ENTRIES, type PendingEntries } from '../../replica/common/stored-entries.js';
import type { NewTransaction, Participant } from '../../replica/registry/instances.js';
import type { RegisteredMachine } from '../../replica/machines/registration.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { UndoLog } from '../../fields/undo-log.js';
import type { Entity } from './entity.js';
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
  readonly hasNewFields: boolean;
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
  /** Whether a rollback must drop the instance. The entity then wakes from its encoded state. */
  #needsNewInstance = false;

  /** Wakes the entity. Throws like `EntityStore.wake`. */
  constructor(options: ChangeOptions) {
    const { core, entity, invocation, store, transaction } = options;
    const machine = store.wake(entity);
    const { obstacles, position } = transaction;
    const { exists, header } = entity;
    const session =
      machine.instance.sessionEnded && position.cause !== 'session-end' ? position.session : undefined;
    this.machine = machine;
    this.hasNewFields = !exists || header.version !== store.version;
    this.beforeCommit = options.beforeCommit;
    this.#options = options;
    this.#store = store;
    this.#entity = entity;
    this.#session = session;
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
    this.isRebuildable = this.#charge?.isExact === true;
    if (exists && this.#hasIndexes)
      this.#entriesBefore = store.indexer.complete(header.entries, () => machine);
  }

  get #hasIndexes(): boolean {
    return this.#store.indexer.id !== '';
  }

  inspect({ isDestroyed, machine }: RunningCommand): void {
    const hasEntries = this.#hasIndexes && !isDestroyed;
    const entries = hasEntries ? this.#store.indexer.read(machine, this.#entriesBefore) : NO_ENTRIES;
    if (machine === this.machine) this.#entries = entries;
  }

  getEntries(): PendingEntries {
    const entity = this.#entity;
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
    this.#charge?.verify(this.#entries, command);
  }

  commit({ invocation, isDestroyed, newOwner }: RunningCommand, log: UndoLog | undefined): void {
    const entity = this.#entity;
    const { header } = entity;
    const hasKnownWrites = entity.exists && !isDestroyed;
    this.#options.core.live
      .find(this.machine.id)
      ?.invalidateEntity(entity.key, hasKnownWrites ? log : undefined);
    if (isDestroyed) return this.#store.destroy(entity);
    const session = this.#session;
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
