/**
 * Imports a collection, or another machine without rollback. Its fields refer to each other, and no undo log could take
 * back a part of them. So they are replaced at once, as from a snapshot.
 */
import { DecoraftError, NO_BYTES } from '../../../base/index.js';
import type { ImportedPart, ImportedWhole, ImportStatus, SessionId } from '../../../protocol/index.js';
import { decodeState } from '../../fields/decoder.js';
import {
  type Fields,
  getFields,
  resetMachineState,
  restoreMachineState,
} from '../../fields/machine-state.js';
import type { CommandPosition } from '../../entry/position.js';
import { parseEventPrefix } from '../../events/event-keys.js';
import type { RegisteredMachine } from '../../machines/registration.js';
import { callHook } from '../../instances/operation.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { Timer } from '../../timers/timers.js';
import { areEqualValues, checkImportedData, getNextTimerId, toTimer } from './imported-data.js';
import type { ImportTargetMachine } from './intervention.js';

export class ImportedCollection {
  readonly #core: ReplicaCore;
  readonly #machine: RegisteredMachine;
  readonly #initial: Readonly<Fields>;
  readonly #fields: Readonly<Fields>;
  readonly #timers: readonly Omit<Timer, 'machine'>[];

  /** @throws DecoraftError `InvalidArgument` unless the data fits the machine. */
  constructor(core: ReplicaCore, { machine, table }: ImportTargetMachine, whole: ImportedWhole) {
    const part = whole as ImportedPart;
    if (machine.isTransactional || part.kind !== 'part')
      throw new DecoraftError('InvalidArgument', `${machine.name} is not a collection; import its rows`);
    checkImportedData(table, undefined, part);
    this.#core = core;
    this.#machine = machine;
    this.#initial = decodeState(machine.initial) as Fields;
    this.#fields = { ...(decodeState(machine.initial) as Fields), ...part.fields };
    this.#timers = part.timers.map((timer) => toTimer(core.codec, table, undefined, timer));
  }

  /**
   * Returns the effect that {@link store} would have, or the reason to skip it.
   *
   * @throws DecoraftError `InvalidArgument` if a client would lose a lock or an event without notice.
   */
  compare(overwrites: boolean): ImportStatus {
    const current = getFields(this.#machine);
    const areEqual = (one: Readonly<Fields>, other: Readonly<Fields>): boolean =>
      Object.keys(this.#initial).every((field) => areEqualValues(this.#core.codec, one[field], other[field]));
    if (areEqual(current, this.#initial)) return 'created';
    if (areEqual(current, this.#fields)) return 'unchanged';
    if (!overwrites) return areEqual(this.#fields, this.#initial) ? 'unchanged' : 'kept';
    const user = this.#findUser(current);
    if (user === undefined) return 'replaced';
    const problem = `${this.#machine.name} cannot be overwritten while session ${user} uses it`;
    throw new DecoraftError(
      'InvalidArgument',
      `${problem}; stop that client or worker, also if it runs within a node, and wait until its session has ended`,
    );
  }

  store(dumpedMs: number, position: CommandPosition): void {
    const { commands, live, messages, options, timers, views } = this.#core;
    const machine = this.#machine;
    const address = { machine: machine.id, key: undefined };
    views.settle(machine.id);
    live.invalidateAll();
    for (const id of timers.listIds(machine.id)) timers.cancel(machine.id, id);
    messages.cancelTimers(address);
    options.onIntervention?.(address, 'overwritten it by an import');
    try {
      restoreMachineState(machine, this.#fields);
    } catch (thrown) {
      // The fields of an edited dump have the right types, but contradict each other.
      resetMachineState(machine, machine.initial);
      throw thrown;
    }
    timers.adopt(machine.id, this.#timers, getNextTimerId(this.#timers, Math.max(position.time, dumpedMs)));

    // The sessions of the old cluster would never end, and so would hold their locks for good.
    const sessions = machine.instance.sessionEnded ? listSessions(this.#fields) : [];
    const run = (self: RegisteredMachine): Uint8Array => {
      for (const session of sessions)
        while (callHook(self, 'sessionEnded', [session, Number.MAX_SAFE_INTEGER]) === 'more');
      return NO_BYTES;
    };
    const method = {
      machine,
      name: '$import',
      where: `an import into ${machine.name}`,
      observer: undefined,
      run,
    };
    commands.execute(method, position);
  }

  /** Returns a session that holds something in the machine, or receives its events. */
  #findUser(fields: Readonly<Fields>): SessionId | undefined {
    const { sessions, subscriptions } = this.#core;
    const subscribers = [...subscriptions.all()]
      .filter(({ topic }) => parseEventPrefix(topic.key).machine === this.#machine.id)
      .map(({ session }) => session);
    return [...subscribers, ...listSessions(fields)].find((id) => sessions.get(id));
  }
}

/**
 * Returns the sessions in a state, in ascending order: see `without-rollback.ts`. The values of users may add further
 * numbers, for which a machine holds nothing.
 */
function listSessions(fields: Readonly<Fields>): readonly SessionId[] {
  const sessions = new Set<SessionId>();
  // The loop also visits the objects that it adds, each once.
  const objects = new Set<object>([fields]);
  for (const object of objects) {
    if (ArrayBuffer.isView(object)) continue;
    const { owner, session } = object as Readonly<Fields>;
    for (const id of [owner, session]) if (Number.isSafeInteger(id)) sessions.add(id as SessionId);
    const values: Iterable<unknown> = object instanceof Map ? object.values() : Object.values(object);
    for (const value of values) if (typeof value === 'object' && value !== null) objects.add(value);
  }
  return [...sessions].toSorted((one, other) => one - other);
}
