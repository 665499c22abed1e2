import {
  DecoraftError,
  getErrorMessageWithoutCode,
  rethrowFault,
  withoutQuotas,
} from '../../toolkit/base/index.js';
import {
  type Call,
  type Code,
  type MachineId,
  type Outcome,
  SEMANTICS_MACHINE,
  type SessionId,
  type TimerId,
} from '../../toolkit/protocol/index.js';
import { entities, isEntities } from '../../toolkit/state-machine/api/entities.js';
import type { StateMachine } from '../../toolkit/state-machine/api/machine.js';
import { copyFormerNames } from '../../toolkit/state-machine/api/renamed.js';
import type { CommandPosition } from '../../toolkit/state-machine/entry/position.js';
import { toErrorOutcome } from '../../toolkit/state-machine/entry/entry-result.js';
import { constructAsRecorded, getArguments } from '../../toolkit/state-machine/machines/definition.js';
import { getApplication, toDefinition } from '../../toolkit/state-machine/machines/machine-versions.js';
import type { RegisteredMachine } from '../../toolkit/state-machine/machines/registration.js';
import { listDeletedFields, migrateState } from '../../toolkit/state-machine/machines/migration.js';
import type { Address, NewMessage } from '../../toolkit/state-machine/entry/delivery.js';
import { encodeMachineState, restoreMachineState } from '../../toolkit/state-machine/fields/machine-state.js';
import type { EntityStore } from '../../toolkit/state-machine/store/entities/entity-store.js';
import {
  decodeRecord,
  encodeRecord,
  type EntityTimer,
} from '../../toolkit/state-machine/store/entities/record.js';
import {
  type EntityReplica,
  findHeader,
  type Image,
  isSameTimer,
  listTimers,
  readImage,
  scanOwner,
} from './image.js';
import type { Command } from '../../toolkit/state-machine/transaction/command.js';
import { type Entries, NO_ENTRIES } from '../../toolkit/state-machine/store/stored-entries.js';

/** The effects of a command outside of its key, apart from events. */
export interface Output {
  readonly outcome: Outcome;
  readonly messages: readonly NewMessage[];
  /** The other entities that it has changed. */
  readonly nested: readonly Address[];
}

/** Returns the effects of a command that has succeeded. */
export function listEffects({ instances }: Command): Omit<Output, 'outcome'> {
  return {
    messages: instances.flatMap(({ timers }) => timers.messages),
    nested: instances.slice(1).map(({ machine: { id, key } }) => ({ machine: id, key })),
  };
}

export const NO_EFFECTS: Omit<Output, 'outcome'> = { messages: [], nested: [] };

/** Returns a new instance with the same arguments or options, for another replica. */
export function cloneMachine(original: StateMachine): StateMachine {
  const type = original.constructor as new () => StateMachine;
  const clone = isEntities(original)
    ? entities(type)
    : constructAsRecorded(type, getArguments(original).encoded, original);
  return copyFormerNames(original, clone);
}

/**
 * A replica without a log, in which chosen releases run on copies of keys. It delivers no message, and fires
 * no timer by itself.
 */
export class Shadow {
  readonly replica: EntityReplica;
  /** The errors of the single machines whose state the chosen release cannot take. */
  readonly #failures = new Map<MachineId, string>();

  /**
   * @param replica A new replica with registered machines.
   * @param releases By the name of a machine or an application. A number applies to its whole application. Other applications run the
   *   newest code of the build.
   * @throws DecoraftError `NotFound` if the build lacks a release; `InvalidArgument` for two releases of one application.
   */
  constructor(replica: EntityReplica, releases: ReadonlyMap<string, number | undefined>) {
    this.replica = replica;
    const first = replica.upgrades.createFirstProposal();
    const chosen = this.#chooseReleases(releases);
    const machines = Array.from(replica.machines.runnable(), (newest) => {
      const code = chosen.get(getApplication(newest));
      return toDefinition((code && replica.machines.find(newest.id)!.findRelease(code)) ?? newest);
    });
    Array.from(replica.upgrades.activate({ ...first, machines }, 0, 0));
  }

  getMachine(id: MachineId): RegisteredMachine {
    return this.replica.machines.find(id)!.active;
  }

  /**
   * Takes the semantics and the key of cursors from another replica. Under other limits, or with a cursor that is
   * invalid here, a successful command could fail.
   */
  adoptSettings(actual: EntityReplica): void {
    this.replica.cursorKey.adopt(actual.cursorKey.bytes);
    if (this.replica.semantics === actual.semantics) return;
    this.replica.machines.activations.activate(actual.machines.activations.of(SEMANTICS_MACHINE)!);
  }

  /** Replaces a key by its state in another replica, whose version must not be newer. */
  copy(actual: EntityReplica, address: Address): void {
    const { key, machine } = address;
    this.#copyRows(actual, address);
    if (key === undefined) return this.#copySingle(actual, machine);
    const store = this.replica.entities.stores.get(machine)!;
    const record = actual.entities.stores.get(machine)!.readRecord(key);
    if (!record) return store.replace(key, undefined);
    const { header, state } = decodeRecord(record);
    store.replace(key, encodeRecord({ header: { ...header, timers: listTimers(actual, address) }, state }));
  }

  /** Like {@link copy}, and also updates the index entries of the entity, because no background work runs here. */
  mirror(actual: EntityReplica, address: Address & { readonly key: string }): void {
    const { key, machine } = address;
    const store = this.replica.entities.stores.get(machine)!;
    this.copy(actual, address);
    const record = store.readRecord(key);
    const stored = record && decodeRecord(record);
    if (!stored || store.indexer.isCurrent(stored.header.entries)) return;
    const call = { machine: store.machine, method: `an index of ${store.machine.name}`, key };
    const entries = this.replica.calls.runLocal(call, () => tryReadEntries(store, key));
    store.replace(key, encodeRecord({ ...stored, header: { ...stored.header, entries } }));
    this.replica.effects.reset();
  }

  read(address: Address): Image {
    const reason = this.#failures.get(address.machine);
    return reason === undefined ? readImage(this.replica, address) : { kind: 'failed', reason };
  }

  /** Runs a command with the time, the caller and the random numbers of `position`. */
  run(call: Call, position: CommandPosition): Output {
    const { commands, dispatcher } = this.replica;
    return this.#collect(call.machine, position, (own) => {
      const bound = dispatcher.resolve('cmd', call);
      const key = bound.instances.keys && (bound.read(call.args)[0] as string);
      return commands.execute(bound, own, key, call.args);
    });
  }

  /** Like {@link run}, for a change that is not a command, such as `sessionEnded()`. */
  repeat(command: Command): Output {
    const { edit, machine, name, run, where } = command.operation;
    const repeated = { machine: this.getMachine(machine.id), name, where, edit, run, observer: undefined };
    return this.#collect(machine.id, command, (own) =>
      this.replica.commands.execute(repeated, own, command.key, command.args),
    );
  }

  /** Returns the timers that are due, the earliest first. */
  listDue(address: Address, timeMs: number): readonly EntityTimer[] {
    // A single machine may have very many timers.
    if (address.key === undefined && this.replica.timers.nextDueMs > timeMs) return [];
    const due = listTimers(this.replica, address).filter(({ dueMs }) => dueMs <= timeMs);
    return due.toSorted((one, other) => one.dueMs - other.dueMs);
  }

  /**
   * Removes and returns the timer for the same command and time, by preference one with the same arguments.
   */
  takeTimer(address: Address, wanted: EntityTimer): EntityTimer | undefined {
    const { key, machine } = address;
    const store = this.replica.entities.stores.get(machine);
    const sameId = (store?.load(key) ?? this.replica.timers).find(machine, wanted.id);
    const choices = sameId && isSameTimer(sameId, wanted) ? [sameId] : listTimers(this.replica, address);
    const timer =
      choices.find((each) => isSameTimer(each, wanted)) ??
      choices.find((each) => isSameTimer(each, { ...wanted, args: each.args }));
    if (timer && store) store.takeTimer(store.load(key), timer.id);
    else if (timer) this.replica.timers.cancel(machine, timer.id);
    return timer;
  }

  /** Calls `sessionEnded()` of an entity for the sessions whose end it has missed. */
  endSessions(address: Address, timeMs: number, hasEnded: (session: SessionId) => boolean): void {
    const { commands, machines, messages } = this.replica;
    const { key, machine } = address;
    const header = findHeader(this.replica, address);
    if (!header || key === undefined) return;
    const ended = [...header.endedSessions, ...header.sessions.filter(hasEnded).map((id) => ({ id }))];
    for (const session of ended) {
      if (!machines.getInstances(machine).keys!.exists(key)) break;
      const { seed } = commands.nextPosition();
      commands.begin({ index: header.changedAt, term: 0, data: seed }, timeMs, seed);
      commands.release(this.getMachine(machine), session, Number.MAX_SAFE_INTEGER, key);
      this.forgetSession(address, session.id);
      messages.reset();
    }
    header.endedSessions = [];
  }

  forgetSession({ key, machine }: Address, id: SessionId): void {
    if (key !== undefined) this.replica.entities.stores.get(machine)!.forgetSession(key, { id });
  }

  #collect(
    machine: MachineId,
    position: CommandPosition,
    execute: (own: CommandPosition) => Uint8Array,
  ): Output {
    const { codec, commands, effects } = this.replica;
    let output = NO_EFFECTS;
    commands.afterChange = (change) => void (output = listEffects(change));
    // The cluster has checked the quotas. The usage in this replica is another one.
    const principal = withoutQuotas(position.principal);
    try {
      const failure = this.#failures.get(machine);
      if (failure !== undefined) throw new DecoraftError('Internal', failure);
      const result = execute({ ...position, principal, ordinals: { next: 0 } });
      return { outcome: { kind: 'value', value: result }, ...output };
    } catch (thrown) {
      return { outcome: toErrorOutcome(codec, thrown), ...NO_EFFECTS };
    } finally {
      if (output.messages.length > 0) this.replica.messages.reset();
      effects.reset();
    }
  }

  /** Returns the release of each application for which a machine names one. */
  #chooseReleases(releases: ReadonlyMap<string, number | undefined>) {
    const { machines } = this.replica;
    const chosen = new Map<string, Pick<Code, 'id' | 'release'>>();
    for (const newest of machines.runnable()) {
      const application = getApplication(newest);
      const release = releases.get(newest.name) ?? releases.get(application);
      if (release === undefined) continue;
      const id = machines.find(newest.id)!.findReleaseId(release);
      if (id === undefined)
        throw new DecoraftError(
          'NotFound',
          `this build has no release ${release} of ${newest.name}; see releases/`,
        );
      const other = chosen.get(application)?.release ?? release;
      if (other !== release)
        throw new DecoraftError(
          'InvalidArgument',
          `all machines of ${application} run one release; choose ${other} or ${release}`,
        );
      chosen.set(application, { id, release });
    }
    return chosen;
  }

  #copySingle(actual: EntityReplica, id: MachineId): void {
    const { calls, machines, tables, timers } = this.replica;
    const source = actual.machines.find(id)!.active;
    const target = this.getMachine(id);
    const waiting = listTimers(actual, { machine: id, key: undefined }).map((one) => ({
      ...one,
      machine: id,
    }));
    const nextId: TimerId = actual.timers.getNextId(id);
    timers.restore([
      ...timers.all().filter(({ machine }) => machine !== id),
      { machine: id, nextId, waiting },
    ]);
    const stored = { state: encodeMachineState(source), deletedFields: listDeletedFields(source) };
    const steps = machines.find(id)!.getMigrations(source.table, target);
    this.#failures.delete(id);
    try {
      calls.runLocal({ machine: target, method: `the migration of ${target.name}`, isLarge: true }, () => {
        restoreMachineState(target, migrateState(stored, steps, target));
        tables.storeInitialRows(target);
      });
    } catch (thrown) {
      this.#failures.set(id, getErrorMessageWithoutCode(thrown));
    }
  }

  /** Also migrates the rows and builds their indexes, because no background work runs here. */
  #copyRows(actual: EntityReplica, { key, machine: id }: Address): void {
    const machine = { ...this.getMachine(id), key };
    if (machine.tables.length === 0) return;
    const source = actual.tables.getStore(id);
    const target = this.replica.tables.getStore(id);
    const { arguments: values = [], version = 1 } = source.machine.active.table;
    const constructions = [...source.summary.constructions, { version, arguments: values }];
    target.summary = { ...target.summary, constructions };
    for (const [row] of scanOwner(target, key)) target.write(row, undefined);
    for (const [row, value] of scanOwner(source, key)) target.write(row, new Uint8Array(value));
    const tables = this.replica.tables.open(machine)!;
    if (!tables.needsRewrite) return;
    const call = { machine, method: `the migration of the rows of ${machine.name}`, key, isLarge: true };
    // A row that cannot migrate fails again when it is read, which reports it.
    this.replica.calls.runLocal(call, () => tables.rewrite(Infinity, { onFailure: () => undefined }));
  }
}

/** Returns no entries if the entity cannot wake, or an index throws. That fails again when it is read, which reports it. */
function tryReadEntries(store: EntityStore, key: string): Entries {
  try {
    return store.indexer.read(store.copy(key));
  } catch {
    rethrowFault();
    return NO_ENTRIES;
  }
}
