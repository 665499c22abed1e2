import { assertInvariant, DecoraftError } from '../../../base/index.js';
import type { MachineId, TimerId } from '../../../protocol/index.js';
import { setKey, type StateMachine } from '../../api/machine.js';
import { type CommandCause, getAllowance } from '../../replica/delivery.js';
import {
  type MachineVersion,
  migrateState,
  type RunnableVersion,
} from '../../replica/machines/machine-versions.js';
import type { Timer, TimerStore } from '../../replica/timers.js';
import {
  adoptState,
  callRestoredHook,
  decodeMachineState,
  encodeMachineState,
  PendingFields,
  restoreMachineState,
} from '../../state/machine-state.js';
import { Footprint, TIMER_BYTES } from './footprint.js';
import { decodeRecord, encodeRecord, type EntityHeader } from './record.js';
import { type Indexed, NOT_INDEXED } from './rows.js';

/** Each sleep encodes all of them. */
const MAX_TIMERS = 1_000;

/** The fields of an entity as its record contains them. */
interface StoredFields extends Pick<EntityHeader, 'deletedFields' | 'version'> {
  readonly state: Uint8Array;
}

/** One entity in the heap: its record, and its instance once a call has needed it. */
export class Entity implements TimerStore {
  readonly key: string;
  readonly header: EntityHeader;
  /** The encoded fields, at `header.version`; `undefined` after a command, unless it {@link hasHooks}. */
  state: Uint8Array | undefined;
  /**
   * An instance of the active class. May be migrated while {@link state} is not: a query must not change the
   * record.
   */
  machine: RunnableVersion | undefined;
  /** The reason why this process could not wake it. Texts of errors are not replicated. */
  failure: string | undefined;
  /** False until the first successful command. */
  exists: boolean;
  /** Whether the record differs from the stored one. */
  isChanged = false;
  /** Whether it was called since the cache last looked at it. */
  isUsed = true;
  readonly footprint = new Footprint();
  /** The memory that the cache has counted for it. */
  bytes = 0;
  /** The header as the indexes show it. */
  indexed: Indexed;

  /** @param record `undefined` for an entity that does not exist. */
  constructor(key: string, record: Uint8Array | undefined) {
    // A copy, because a view would keep a larger buffer.
    const stored = record && decodeRecord(new Uint8Array(record));
    this.key = key;
    this.header = stored?.header ?? {
      timers: NOT_INDEXED.timers,
      sessions: NOT_INDEXED.sessions,
      version: 0,
      failedVersion: 0,
      nextTimer: 1 as TimerId,
      endedSessions: [],
      deletedFields: [],
    };
    this.state = stored?.state;
    this.exists = stored !== undefined;
    this.indexed = { ...this.header };
  }

  /** Whether code of its class runs when this awake entity sleeps or wakes, and could refuse its fields. */
  get hasHooks(): boolean {
    const { instance } = this.machine!;
    return instance.restored !== undefined || instance.snapshot !== undefined;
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

  /**
   * Returns a new instance of `active` with the fields of the record, migrated if necessary.
   *
   * @param versions All classes of the machine, the oldest first.
   * @throws What a constructor or hook throws.
   */
  instantiate(versions: readonly MachineVersion[], active: MachineVersion): MachineVersion {
    const { header, state } = this;
    const chain = this.#createChain(versions, active, state && { ...header, state });
    migrateState(chain);
    return chain.at(-1)!;
  }

  /**
   * Encodes the fields of the awake entity, and wakes a copy from them.
   *
   * @throws What a hook throws. The entity is then asleep, with its earlier fields.
   */
  rehearseSleep(
    versions: readonly MachineVersion[],
    active: MachineVersion,
  ): StoredFields & { readonly copy: MachineVersion } {
    try {
      const fields = this.#encodeFields(this.machine!);
      return { ...fields, copy: this.#createChain(versions, active, fields)[0]! };
    } catch (thrown) {
      this.machine = undefined;
      throw thrown;
    }
  }

  #encodeFields({ derived, instance, name, pending, table, version }: MachineVersion): StoredFields {
    const state = encodeMachineState({ derived, instance, pending, name: `${name}['${this.key}']` });
    const deletedFields = (table.fields ?? []).filter(
      (field) => !Object.hasOwn(instance, field) && !pending.names.has(field),
    );
    return { state, deletedFields, version };
  }

  /** Creates an instance of each class from that of the fields to `active`. The first has the fields. */
  #createChain(
    versions: readonly MachineVersion[],
    active: MachineVersion,
    fields: StoredFields | undefined,
  ): readonly MachineVersion[] {
    const { key } = this;
    const last = versions.indexOf(active);
    const first = fields ? versions.findIndex(({ version }) => version >= fields.version) : last;
    const chain: MachineVersion[] = [];
    const Newest = versions.at(-1)!.instance.constructor as new () => StateMachine;
    let instance = new Newest();
    for (let at = versions.length - 1; at >= first; at--) {
      setKey(instance, key);
      // The pending fields of an older class depend on whether this replica has ever run it.
      if (at <= last)
        chain.unshift({
          ...versions[at]!,
          instance,
          key,
          onGrowth: this.footprint.grow,
          ...(at < last && { pending: new PendingFields() }),
        });
      if (at > first) instance = instance.previous!();
    }
    for (const version of chain) adoptState(version, version.name);
    if (fields) this.#restore(chain[0]!, fields);
    // Also for a new entity, which must not differ from one that has slept.
    callRestoredHook(chain[0]!);
    return chain;
  }

  assertBelowLimit(uncommitted: number, cause: CommandCause): void {
    if (this.header.timers.length + uncommitted < getAllowance(cause, MAX_TIMERS)) return;
    const message = `entity ${this.key} has reached its limit of ${MAX_TIMERS} pending timers; keep due times in a field, and one timer for the earliest`;
    throw new DecoraftError('Overloaded', message);
  }

  getNextId(): TimerId {
    return this.header.nextTimer;
  }

  isPending(_machine: MachineId, id: TimerId): boolean {
    return this.header.timers.some((timer) => timer.id === id);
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

  cancel(_machine: MachineId, id: TimerId): boolean {
    const { timers } = this.header;
    this.header.timers = timers.filter((timer) => timer.id !== id);
    return this.header.timers.length < timers.length;
  }

  #restore(machine: MachineVersion, { deletedFields, state }: StoredFields): void {
    const decoded = decodeMachineState(machine, state);
    if (decoded.kind === 'state') {
      const [stored, initial] = [decoded.state, machine.instance] as Record<string, unknown>[];
      for (const field of machine.table.fields ?? []) {
        if (!Object.hasOwn(stored!, field) && !deletedFields.includes(field))
          stored![field] = initial![field];
      }
    }
    restoreMachineState(machine, decoded);
  }
}
