import { DecoraftError, type OrderedKey } from '../../toolkit/base/index.js';
import { checkFields, isWorkflow, type TimerId } from '../../toolkit/protocol/index.js';
import { hasDerivedEntities, isDerived } from '../../toolkit/state-machine/registry/derived.js';
import type { RegisteredMachine } from '../../toolkit/state-machine/machines/registration.js';
import type { EntryHandlers, ReplicaFeature } from '../../toolkit/state-machine/seams/seams.js';
import { RowChanges } from '../../toolkit/state-machine/store/row-changes.js';
import type { PausableWork } from '../../toolkit/state-machine/entry/pausable.js';
import { type Entries, NO_ENTRIES } from '../../toolkit/state-machine/store/stored-entries.js';
import { decodeState } from '../../toolkit/state-machine/fields/decoder.js';
import type { EntityStore } from '../../toolkit/state-machine/store/entities/entity-store.js';
import {
  decodeRecord,
  encodeRecord,
  type EntityHeader,
  type EntityRecord,
} from '../../toolkit/state-machine/store/entities/record.js';
import { type EntityReplica, hashEntity, listStoredFields } from './image.js';
import type { LinkedRepairProposal, RepairProposal, RepairStatus } from './records.js';

/** A repair whose code has run. Nothing is stored yet. */
interface PreparedRepair {
  readonly repair: RepairProposal;
  readonly store: EntityStore;
  readonly entries: { readonly stored: Entries; readonly after: Entries };
  /** Missing if the repair destroys the entity. */
  readonly target?: {
    readonly record: Uint8Array;
    readonly copy: RegisteredMachine;
    readonly rows: RowChanges;
  };
}

export class Repairs implements ReplicaFeature {
  static readonly feature = 'repair';

  readonly entries: EntryHandlers<LinkedRepairProposal | RepairProposal> = {
    'repair.entity': (repair) =>
      this.#toResult(this.#isCurrent(repair) && this.#storeAll([this.#prepare(repair)])),
    'repair.linked': ({ repairs }) => this.#applyLinked(repairs),
  };
  /** Set by a replay. Called after an entity was repaired, and must not throw. */
  onRepaired: ((repair: RepairProposal) => void) | undefined;
  readonly #replica: EntityReplica;

  constructor(replica: EntityReplica) {
    this.#replica = replica;
  }

  /**
   * Compares an entity with the state that the plan of a repair has shown, outside of the log. After `equal`, the
   * entry of the repair finds the same state, or another `changedAt`.
   *
   * @returns `differs` if the state is another one although the entity has not changed since the plan.
   * @throws DecoraftError `NotFound` for an unknown machine; `InvalidArgument` for an invalid key; `Moved`.
   */
  async compare(
    repair: RepairProposal,
    yieldToEventLoop: () => Promise<void>,
  ): Promise<'changed' | 'differs' | 'equal'> {
    const hashing = hashEntity(this.#replica, repair);
    while (this.#getStore(repair).load(repair.key).header.changedAt === repair.changedAt) {
      const { done, value } = hashing.next();
      if (done) return value === repair.seenHash ? 'equal' : 'differs';
      await yieldToEventLoop();
    }
    return 'changed';
  }

  /** Each repair runs its code in a step of its own. Only the last step changes anything. */
  *#applyLinked(repairs: readonly RepairProposal[]): PausableWork<Uint8Array> {
    const { calls } = this.#replica;
    const prepared: PreparedRepair[] = [];
    for (const repair of repairs) {
      if (!this.#isCurrent(repair)) return this.#toResult(false);
      prepared.push(yield* calls.step(() => this.#prepare(repair)));
      yield;
    }
    return this.#toResult(yield* calls.step(() => this.#storeAll(prepared)));
  }

  #toResult(isRepaired: boolean): Uint8Array {
    return this.#replica.codec.encode((isRepaired ? 'repaired' : 'changed') satisfies RepairStatus);
  }

  /** Whether the entity is as the operator has seen it. @throws DecoraftError If the key has moved. */
  #isCurrent(repair: RepairProposal): boolean {
    const { header } = this.#getStore(repair).load(repair.key);
    if (header.changedAt !== repair.changedAt) return false;
    const sessions = repair.record.length > 0 ? decodeRecord(repair.record).header.sessions : [];
    // The entity would never release what it holds for a session that has ended in the meantime.
    return sessions.every((id) => header.sessions.includes(id) || this.#replica.sessions.get(id));
  }

  /** @throws DecoraftError If the active code refuses the state. */
  #prepare(repair: RepairProposal): PreparedRepair {
    const { calls, features, options, visibleIndex } = this.#replica;
    features.ownership.assertNotFrozen();
    const { key } = repair;
    const store = this.#getStore(repair);
    options.beforeChange?.(repair.machine, key);
    const entity = store.load(key);
    const stored = entity.header.entries;
    store.prepareChange(entity);
    if (repair.record.length === 0) return { repair, store, entries: { stored, after: NO_ENTRIES } };
    const target = decodeRecord(repair.record);
    const { state } = target;
    this.#assertFits(repair, target);
    const header = mergeHeaders(entity.header, target.header, visibleIndex);
    const call = { machine: store.machine, method: `the repair of ${store.machine.name}`, key };
    // Hooks and indexes are code of the user. They run on a copy, so that an error or a fault leaves no
    // trace.
    return calls.runLogged(call, () => {
      const copy = store.copy(key, encodeRecord({ header, state }));
      const after = store.indexer.read(copy);
      const record = encodeRecord({ header: { ...header, entries: after }, state });
      const rows = this.#writeRows(copy, repair);
      return { repair, store, entries: { stored, after }, target: { record, copy, rows } };
    });
  }

  /** @throws DecoraftError `AlreadyExists` if a unique index refuses the states. Nothing has changed then. */
  #storeAll(prepared: readonly PreparedRepair[]): true {
    const { live } = this.#replica;
    // These changes only serve the check: replacing a record also stores its entries.
    const trial = new RowChanges();
    for (const { entries, repair, store } of prepared)
      store.indexer.update(trial, repair.key, entries.stored, entries.after);
    trial.assertUnique();
    for (const { repair, store, target } of prepared) {
      const { key, machine } = repair;
      if (target) store.replace(key, target.record);
      else this.#destroy(store, repair);
      target?.rows.commit();
      live.find(machine)?.invalidateEntity(key);
    }
    for (const { repair } of prepared) {
      this.#replica.options.onReplaced?.(repair);
      this.onRepaired?.(repair);
    }
    this.#checkSubscribers(prepared.flatMap(({ target }) => target?.copy ?? []));
    return true;
  }

  /** Runs the access rule of each entity in a step of its own. */
  #checkSubscribers(entities: readonly RegisteredMachine[]): void {
    const { calls, features } = this.#replica;
    const { guard } = features;
    for (const entity of entities)
      if (guard?.hasSubscribersToCheck(entity)) calls.addStep(() => guard.changed(entity));
  }

  #getStore({ machine }: RepairProposal): EntityStore {
    const { entities, features, machines } = this.#replica;
    features.ownership.assertReady();
    const store = machines.activations.of(machine) && entities.stores.get(machine);
    if (store && (isDerived(store.machine.instance) || hasDerivedEntities(store.machine.instance)))
      throw new DecoraftError(
        'InvalidArgument',
        `a repair of ${store.machine.name} would leave copies that differ from their originals; edit or import the originals`,
      );
    if (store && !isWorkflow(store.machine.table)) return store;
    const message = `the group has no entities with the ID ${machine} that can be repaired; make a new plan`;
    throw new DecoraftError('NotFound', message);
  }

  #destroy(store: EntityStore, { key, machine }: RepairProposal): void {
    const { messages, tables } = this.#replica;
    store.replace(key, undefined);
    messages.cancelTimers({ machine, key });
    tables.destroy({ ...store.machine, key });
  }

  /** The group may have switched to another release since the operator made the plan. */
  #assertFits({ machine, rows }: RepairProposal, { header, state }: EntityRecord): void {
    const table = this.#replica.machines.activations.of(machine)!;
    const where = `release ${table.release} of ${table.name}`;
    const refuse = (problem: string): never => {
      throw new DecoraftError('InvalidArgument', `${where} ${problem}; make a new plan`);
    };
    if (header.version !== table.activated.version)
      refuse(`cannot take a state of version ${header.version}`);
    for (const { dueMs, id, operation } of header.timers) {
      const isValid = table.operations.get(operation)?.kind === 'cmd' && dueMs >= 0 && dueMs < Infinity;
      if (!isValid) refuse(`cannot run timer ${id}`);
    }
    if (!table.state) return;
    const fields = Object.entries(decodeState(state) as object);
    const declared = listStoredFields(table);
    for (const name of [...fields.map(([field]) => field), ...rows.map((row) => row.table)])
      if (!declared.includes(name)) refuse(`has no field ${name}`);
    checkFields(table.state, fields, where);
  }

  /** Returns the changed rows, which are not committed yet. */
  #writeRows(entity: RegisteredMachine, { clearsTables, rows }: RepairProposal): RowChanges {
    const changes = new RowChanges();
    const tables = this.#replica.tables.open(entity, changes);
    if (!tables) return changes;
    if (clearsTables) for (const name of entity.tables) tables.get(name).clear();
    for (const { key, table, value } of rows) {
      const rowKey = decodeState(key) as OrderedKey;
      if (value.length > 0) tables.get(table).set(rowKey, decodeState(value));
      else tables.get(table).delete(rowKey);
    }
    changes.assertUnique();
    return changes;
  }
}

function mergeHeaders(before: EntityHeader, target: EntityHeader, index: number): EntityHeader {
  const meter = before.meter ?? target.meter;
  return {
    ...target,
    changedAt: index,
    createdAfterRange: before.createdAfterRange,
    reachedBy: before.reachedBy,
    failedBehaviour: 0,
    hadFault: false,
    // A field of either state may hold the ID of a timer, so no later timer may get one of those IDs.
    nextTimer: Math.max(before.nextTimer, target.nextTimer) as TimerId,
    sessions: [...new Set([...before.sessions, ...target.sessions])],
    endedSessions: [],
    // As after a migration, the next writer does not pay for the growth.
    meter: meter && { ...meter, version: 0 },
  };
}
