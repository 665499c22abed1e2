import { assertInvariant, getUser, type RowKey, runUserCode } from '../../../base/index.js';
import type { MachineId, TimerId } from '../../../protocol/index.js';
import { type CompactBytes, compactBytes, expandBytes, RowSource } from '../../../rows/index.js';
import { setKey, type StateMachine } from '../../api/machine.js';
import { type CommandCause, getAllowance, weighCall } from '../../entry/delivery.js';
import { listDeletedFields, migrateState, type StoredFields } from '../../machines/migration.js';
import { type RegisteredMachine } from '../../machines/registration.js';
import type { MigrationStep } from '../../machines/row-migration.js';
import type { VersionedMachine } from '../../machines/versioned-machine.js';
import type { Shortage } from '../../entry/shortage.js';
import type { Timer, TimerStore } from '../../timers/timers.js';
import {
  copyFields,
  encodeMachineState,
  getFields,
  restoreMachineState,
} from '../../fields/machine-state.js';
import { type Preview, weighState } from '../../fields/memory.js';
import { hideTables } from '../../fields/table-fields.js';
import { findDeclaredOwner } from '../../timers/attribution.js';
import { listWriters } from './meter.js';
import { Footprint, TIMER_BYTES } from './footprint.js';
import { decodeRecord, encodeRecord, type EntityHeader, type EntityTimer, NONE } from './record.js';
import { type Indexed, toIndexed } from './rows.js';
import type { SemanticsSource } from '../../semantics/versions.js';
import { findRealm, runPure } from '../../realm/realm.js';
import { bindEvents } from '../../events/bind-events.js';

/** The members of `EntityStore` that its entities use. */
interface Store extends SemanticsSource {
  /** Returns false if the entity must stay in the cache. */
  evict(entity: Entity): boolean;
  noteSaved(key: string, recordBytes: number): void;
  toFullKey(key: string): RowKey;
}

/** One entity in the heap: its record, and its instance once a call has needed it. */
export class Entity extends RowSource implements TimerStore {
  readonly key: string;
  readonly header: EntityHeader;
  /** A record that ends with the current {@link state}. Its header may be outdated or missing. */
  record: CompactBytes | undefined;
  /**
   * An instance of the active class. May be migrated while {@link state} is not: a query must not change the
   * record.
   */
  machine: RegisteredMachine | undefined;
  /** The reason why this process could not wake it. Texts of errors are not replicated. */
  failure: string | undefined;
  /** False until the first successful command. */
  exists: boolean;
  /** The number of tables that its store had switched to when it was loaded. A later one needs a new instance. */
  switchCount = 0;
  readonly footprint = new Footprint();
  /** The header as the indexes show it. */
  indexed: Indexed;
  readonly #store: Store;
  #stateBytes = 0;

  /** @param record `undefined` for an entity that does not exist. */
  constructor(store: Store, key: string, record: Uint8Array | undefined) {
    super();
    const stored = record && decodeRecord(record);
    this.record = record && compactBytes(record);
    this.stored = this.record;
    this.#store = store;
    this.key = key;
    this.header = stored?.header ?? {
      version: 0,
      changedAt: 0,
      failedBehaviour: 0,
      hadFault: false,
      nextTimer: 1 as TimerId,
      timers: NONE,
      sessions: NONE,
      endedSessions: NONE,
      deletedFields: NONE,
      meter: undefined,
      owner: undefined,
      awaitedLink: undefined,
      createdAfterRange: 0,
      reachedBy: NONE,
      entries: NONE,
    };
    this.#stateBytes = stored?.state.length ?? 0;
    this.exists = stored !== undefined;
    this.indexed = toIndexed(this.header);
  }

  /** The encoded fields, at `header.version`; `undefined` after a command. */
  get state(): Uint8Array | undefined {
    return this.record === undefined ? undefined : expandBytes(this.record).subarray(-this.#stateBytes);
  }

  set state(state: Uint8Array) {
    this.record = state;
    this.#stateBytes = state.length;
  }

  get declaredOwner(): string | undefined {
    return findDeclaredOwner(this.machine!.instance, this.key, this.header.owner);
  }

  isOnlyUsedBy(user: string): boolean {
    const { meter } = this.header;
    if (!meter) return !this.exists;
    return meter.creator === user && !meter.hasOtherCallers && listWriters(meter).every((id) => id === user);
  }

  /** Runs no code of the class. */
  encode(): Uint8Array {
    const { header, machine, state } = this;
    if (state) return encodeRecord({ header, state });
    assertInvariant(machine !== undefined, 'an entity without its encoded state must be awake');
    const fields = this.#encodeFields(machine);
    header.deletedFields = fields.deletedFields;
    return encodeRecord({ header, state: fields.state });
  }

  get fullKey(): RowKey {
    return this.#store.toFullKey(this.key);
  }

  encodeRow(): Uint8Array {
    const record = this.encode();
    this.#store.noteSaved(this.key, record.length);
    return record;
  }

  evict(): boolean {
    return this.#store.evict(this);
  }

  /** Sets {@link state}, so that encoding no longer reads the instance. The record stays the same. */
  keepState(): void {
    if (this.record !== undefined) return;
    const record = this.encode();
    this.#stateBytes = decodeRecord(record).state.length;
    this.record = compactBytes(record);
  }

  /** Returns the size of the key and the state of the awake entity. */
  measure(preview?: Preview): number {
    return this.key.length + weighState([getFields(this.machine!)], preview);
  }

  /** At least the result of {@link measure}. Differs between replicas, so it may only save measurements. */
  get maxBytes(): number {
    // The undo log does not count an object that moves into the state from another field.
    return this.machine!.pending.names.size === 0 ? this.footprint.maxStateBytes : Infinity;
  }

  /**
   * Returns a new instance of a class with the fields of the record, migrated if necessary.
   *
   * @throws What a constructor or migration throws.
   */
  instantiate(machine: VersionedMachine, target = machine.active): RegisteredMachine {
    const { header, state } = this;
    if (!state) return this.#create(target);
    const fields = { deletedFields: header.deletedFields, state };
    return this.#create(target, fields, machine.getMigrations(header, target));
  }

  #encodeFields(machine: RegisteredMachine): StoredFields {
    const { instance, name, pending } = machine;
    const state = encodeMachineState({ instance, pending, name: `${name}['${this.key}']` });
    return { state, deletedFields: listDeletedFields(machine) };
  }

  #create(
    active: RegisteredMachine,
    fields?: StoredFields,
    steps: readonly MigrationStep[] = [],
  ): RegisteredMachine {
    const { footprint, key } = this;
    const type = active.instance.constructor as new () => StateMachine;
    const instance = runPure(findRealm(type), () => runUserCode(() => new type()));
    // A record must not depend on whether it is encoded before or after a switch.
    const pending = active.pending.copy();
    const machine = { ...active, instance, key, pending, timerStore: this, footprint };
    this.footprint.grow(Infinity);
    setKey(instance, key);
    hideTables(instance, active.tables);
    // The initial values may be constants of the program, so they need copies, unless stored fields replace them all.
    if (fields) restoreMachineState(machine, migrateState(fields, steps, machine));
    else copyFields(instance, machine.name);
    return bindEvents(machine);
  }

  findShortage(uncommitted: number, cause: CommandCause): Shortage | undefined {
    const { maxPerEntity, overdraft } = this.#store.semantics.timers;
    const allowance = getAllowance(cause, overdraft, maxPerEntity);
    if (this.header.timers.length + uncommitted < allowance) return undefined;
    const message = `entity ${this.key} has reached its limit of ${maxPerEntity} pending timers; keep due times in a field, and one timer for the earliest`;
    return { need: { kind: 'timers', uncommitted }, isTooLarge: uncommitted >= allowance, message };
  }

  getRoom(user: string): ReturnType<TimerStore['getRoom']> {
    const room = { limit: this.#store.semantics.timers.maxPerEntity, used: 0, held: 0 };
    for (const timer of this.header.timers) {
      const owner = getUser(timer.principal);
      room.used += owner === undefined ? 1 : weighCall(timer);
      if (owner === user) room.held += weighCall(timer);
    }
    return room;
  }

  getNextId(): TimerId {
    return this.header.nextTimer;
  }

  find(_machine: MachineId, id: TimerId): EntityTimer | undefined {
    return this.header.timers.find((timer) => timer.id === id);
  }

  add({ args, dueMs, operation, principal }: Omit<Timer, 'id'>): TimerId {
    const { header } = this;
    const id = header.nextTimer++ as TimerId;
    header.timers = [
      ...header.timers,
      { id, dueMs, operation, args: new Uint8Array(args), ...(principal && { principal }) },
    ];
    this.footprint.grow(TIMER_BYTES + args.length);
    return id;
  }

  adopt(_machine: MachineId, timers: readonly EntityTimer[], nextId: TimerId): void {
    const { header } = this;
    header.nextTimer = Math.max(header.nextTimer, nextId) as TimerId;
    if (timers.length === 0) return;
    header.timers = [...header.timers, ...timers].toSorted((one, other) => one.id - other.id);
    for (const { args } of timers) this.footprint.grow(TIMER_BYTES + args.length);
  }

  listIds(): readonly TimerId[] {
    return this.header.timers.map(({ id }) => id);
  }

  cancel(_machine: MachineId, id: TimerId): boolean {
    const { timers } = this.header;
    this.header.timers = timers.filter((timer) => timer.id !== id);
    return this.header.timers.length < timers.length;
  }
}
