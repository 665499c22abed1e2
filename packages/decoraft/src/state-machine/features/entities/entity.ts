import { assertInvariant, DecoraftError } from '../../../base/index.js';
import type { MachineId, TimerId } from '../../../protocol/index.js';
import { setKey, type StateMachine } from '../../api/machine.js';
import { type CommandCause, getAllowance } from '../../replica/delivery.js';
import type { MachineVersion, RunnableVersion } from '../../replica/machines/machine-versions.js';
import type { Timer, TimerStore } from '../../replica/timers.js';
import {
  adoptState,
  callRestoredHook,
  decodeMachineState,
  encodeMachineState,
  PendingFields,
  restoreMachineState,
} from '../../state/machine-state.js';
import { decodeRecord, encodeRecord, type EntityHeader } from './record.js';
import { type Indexed, NOT_INDEXED } from './rows.js';

/** Each sleep encodes all of them. */
const MAX_TIMERS = 1_000;

/** One entity in the heap: its record, and its instance once a call has needed it. */
export class Entity implements TimerStore {
  readonly key: string;
  readonly header: EntityHeader;
  /** The encoded fields, at `header.version`; `undefined` after a command. */
  state: Uint8Array | undefined;
  /**
   * An instance of the active class. May be migrated while {@link state} is not: a query must not change the
   * record.
   */
  machine: RunnableVersion | undefined;
  /** False until the first successful command. */
  exists: boolean;
  /** Whether the record differs from the stored one. */
  isChanged = false;
  /** Whether it was called since the cache last looked at it. */
  isUsed = true;
  /** The estimated size of the record. */
  bytes: number;
  /** The header as the indexes show it. */
  indexed: Indexed;

  /** @param record `undefined` for an entity that does not exist. */
  constructor(key: string, record: Uint8Array | undefined) {
    const stored = record && decodeRecord(record);
    this.key = key;
    this.header = stored?.header ?? {
      timers: NOT_INDEXED.timers,
      sessions: NOT_INDEXED.sessions,
      version: 0,
      nextTimer: 1 as TimerId,
      deletedFields: [],
    };
    this.state = stored?.state;
    this.exists = stored !== undefined;
    this.bytes = record?.length ?? 0;
    this.indexed = { sessions: this.header.sessions, timers: this.header.timers };
  }

  /** @throws DecoraftError `InvalidArgument` if a field holds a value that is not data. */
  encode(): Uint8Array {
    const { header, key, machine, state } = this;
    if (state) return encodeRecord({ header, state });
    assertInvariant(machine !== undefined, 'an entity without its encoded state must be awake');
    const { derived, instance, name, pending, table } = machine;
    const fields = encodeMachineState({
      derived,
      instance,
      pending,
      name: `${name}['${key}']`,
    });
    header.deletedFields = (table.fields ?? []).filter(
      (field) => !Object.hasOwn(instance, field) && !pending.names.has(field),
    );
    return encodeRecord({ header, state: fields });
  }

  /**
   * Creates an instance of each class from that of the record to `active`. The first has the record's fields.
   *
   * @param versions All classes of the machine, the oldest first.
   * @throws DecoraftError `Internal` if `restore` or `restored` throws.
   */
  instantiate(versions: readonly MachineVersion[], active: MachineVersion): readonly MachineVersion[] {
    const { header, key, state } = this;
    const last = versions.indexOf(active);
    const first = state ? versions.findIndex(({ version }) => version >= header.version) : last;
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
          ...(at < last && { pending: new PendingFields() }),
        });
      if (at > first) instance = instance.previous!();
    }
    for (const version of chain) adoptState(version, version.name);
    if (state) this.#restore(chain[0]!, state);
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
      { id, dueMs, operation, args: args.slice(), ...(principal && { principal }) },
    ];
    return id;
  }

  cancel(_machine: MachineId, id: TimerId): boolean {
    const { timers } = this.header;
    this.header.timers = timers.filter((timer) => timer.id !== id);
    return this.header.timers.length < timers.length;
  }

  #restore(machine: MachineVersion, state: Uint8Array): void {
    const decoded = decodeMachineState(machine, state);
    if (decoded.kind === 'state') {
      const [stored, initial] = [decoded.state, machine.instance] as Record<string, unknown>[];
      for (const field of machine.table.fields ?? []) {
        if (!Object.hasOwn(stored!, field) && !this.header.deletedFields.includes(field))
          stored![field] = initial![field];
      }
    }
    restoreMachineState(machine, decoded);
  }
}
