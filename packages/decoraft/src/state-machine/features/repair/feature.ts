/**
 * # Repairs
 *
 * After a bad release, an operator computes the right state of each damaged entity on its own computer, and
 * the group stores that state. The computation is never replicated: a `repair` entry carries its result as
 * data.
 *
 * 1. `candidate.ts` follows a replay, and passes the commands of each key to other code.
 * 2. `shadow.ts` holds the copies of the keys on which that code runs.
 * 3. `image.ts` reads the state of a key from either side. `difference.ts` turns two images into a repair.
 * 4. This file applies a repair, if the entity has not changed since.
 *
 * "Has not changed" compares the index of the entity's last change, and not its state. A balance that was
 * repaired from 99 to 100 may be 99 again after a withdrawal, and a repeated repair must not undo that.
 *
 * The index does not prove that the operator's replay has computed the state that the cluster has. So the leader
 * also compares a hash of the entity, before it logs the repair: see {@link Repairs.compare}.
 *
 * A repair runs no command, so it sends no message and notifies no event.
 *
 * Not implemented: repairs of single machines, whose whole state would have to fit into one entry, and of the
 * runs of workflows, which would repeat their steps.
 */
import { DecoraftError, type OrderedKey } from '../../../base/index.js';
import {
  checkFields,
  isWorkflow,
  type RepairProposal,
  type RepairStatus,
  type TimerId,
} from '../../../protocol/index.js';
import type { RegisteredMachine } from '../../replica/machines/registration.js';
import type { EntryHandlers, Feature } from '../../replica/registry/seams.js';
import type { OpenTables } from '../../replica/execution/open-tables.js';
import { decodeState } from '../../state/decoder.js';
import type { EntityStore } from '../entities/entity-store.js';
import { decodeRecord, encodeRecord, type EntityHeader, type EntityRecord } from '../entities/record.js';
import { type EntityReplica, hashEntity, listStoredFields } from './image.js';

export class Repairs implements Feature {
  readonly entries: EntryHandlers = { repair: (repair) => this.#replica.codec.encode(this.#apply(repair)) };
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

  /**
   * @throws DecoraftError If the active code refuses the state, or the key has moved. Nothing has changed
   * then.
   */
  #apply(repair: RepairProposal): RepairStatus {
    const { live, options, sessions } = this.#replica;
    const store = this.#getStore(repair);
    const entity = store.load(repair.key);
    const { header } = entity;
    if (header.changedAt !== repair.changedAt) return 'changed';
    const target = repair.record.length > 0 ? decodeRecord(repair.record) : undefined;
    // The entity would never release what it holds for a session that has ended in the meantime.
    if (target?.header.sessions.some((id) => !header.sessions.includes(id) && !sessions.get(id)))
      return 'changed';
    options.beforeChange?.(repair.machine, repair.key);
    store.prepareChange(entity);
    if (target) this.#replace(store, repair, header, target);
    else this.#destroy(store, repair);
    live.find(repair.machine)?.runCommand({ ...store.machine, key: repair.key }, () => undefined);
    this.onRepaired?.(repair);
    return 'repaired';
  }

  #getStore({ machine }: RepairProposal): EntityStore {
    const { entities, features, machines } = this.#replica;
    features.ownership.assertReady();
    const store = machines.activations.of(machine) && entities.stores.get(machine);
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

  #replace(store: EntityStore, repair: RepairProposal, before: EntityHeader, target: EntityRecord): void {
    const { calls, features, visibleIndex } = this.#replica;
    const { key } = repair;
    const { state } = target;
    this.#assertFits(repair, target);
    const header = mergeHeaders(before, target.header, visibleIndex);
    const call = { machine: store.machine, method: `the repair of ${store.machine.name}`, key };
    // Hooks and indexes are code of the user. They run on a copy, so that an error or a fault leaves no
    // trace.
    const { copy, entries, tables } = calls.runLogged(call, () => {
      const awake = store.copy(key, encodeRecord({ header, state }));
      return {
        copy: awake,
        entries: store.indexer.read(awake, before.entries),
        tables: this.#writeRows(awake, repair),
      };
    });
    store.replace(key, encodeRecord({ header: { ...header, entries }, state }));
    tables?.commit();
    const { guard } = features;
    if (guard?.hasSubscribersToCheck(copy)) calls.addStep(() => guard.changed(copy));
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
    if (!table.fields || !table.state) return;
    const fields = Object.entries(decodeState(state) as object);
    const declared = listStoredFields(table);
    for (const name of [...fields.map(([field]) => field), ...rows.map((row) => row.table)])
      if (!declared.includes(name)) refuse(`has no field ${name}`);
    checkFields(table.state, fields, where);
  }

  /** Returns the changed tables, which are not committed yet. */
  #writeRows(entity: RegisteredMachine, { clearsTables, rows }: RepairProposal): OpenTables | undefined {
    const tables = this.#replica.tables.open(entity, { demand: (check) => check() });
    if (!tables) return undefined;
    if (clearsTables) for (const name of entity.tables) tables.get(name).clear();
    for (const { key, table, value } of rows) {
      const rowKey = decodeState(key) as OrderedKey;
      if (value.length > 0) tables.get(table).set(rowKey, decodeState(value));
      else tables.get(table).delete(rowKey);
    }
    return tables;
  }
}

function mergeHeaders(before: EntityHeader, target: EntityHeader, index: number): EntityHeader {
  const meter = before.meter ?? target.meter;
  return {
    ...target,
    changedAt: index,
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
