import { DecoraftError, NO_BYTES, type Principal } from '../../../base/index.js';
import type { Call, EventPosition, MachineId, Outcome, SessionId } from '../../../protocol/index.js';
import type { CacheBudget } from '../../../rows/index.js';
import { bindEvent } from '../../api/event.js';
import { type LogEntry, SUSPENDED, toErrorOutcome } from '../common/entry-result.js';
import type { Subscriptions } from '../events/subscriptions.js';
import type { GroupLedger } from '../messages/group-ledger.js';
import type { MachineRegistry } from '../registry/machine-registry.js';
import type { RegisteredMachine } from '../machines/registration.js';
import type { CommandCause, DeliveryOutcome, Message } from '../common/delivery.js';
import type { PausableWork } from '../common/pausable.js';
import type { Session } from '../sessions/sessions.js';
import { ShortageError } from '../common/shortage.js';
import type { TableStores } from '../../store/tables/table-stores.js';
import type { LiveResults } from '../live/live-results.js';
import type { WriteSet } from '../live/reads.js';
import type { MachineDispatcher } from '../registry/machine-dispatcher.js';
import { type BoundOperation, callHook, describeCommand, getMachineMember } from '../registry/operation.js';
import type { CommandPosition } from '../common/position.js';
import { type CommandMethod, type Invocation, RunningCommand } from '../execution/running-command.js';
import {
  type NestedChangeListener,
  Transaction,
  type TransactionGroup,
} from '../../transaction/transaction.js';
import { CallFailed } from '../execution/user-calls.js';

/**
 * Receives each command of a client, timer or message after its run. Must not throw or touch the state.
 *
 * @param hadObstacle Whether the command has met a shortage or a transient error.
 */
export type CommandListener = (
  call: Call,
  position: CommandPosition,
  outcome: Outcome,
  hadObstacle?: boolean,
) => void;

type EntryPosition = Pick<CommandPosition, 'index' | 'term' | 'time' | 'seed' | 'ordinals'>;

type CommandBody = (bound: BoundOperation, args: Uint8Array, transaction: Transaction) => Uint8Array;

/** For runs whose results are discarded. */
const TRIAL_SEED = new Uint8Array(16);

export interface CommandRunnerOptions extends TransactionGroup {
  readonly machines: MachineRegistry;
  readonly dispatcher: MachineDispatcher;
  readonly subscriptions: Subscriptions;
  readonly quotas: GroupLedger;
  readonly tables: TableStores;
  readonly listeners: CommandListeners;
  readonly cache: CacheBudget;
  readonly live: LiveResults;
}

export interface CommandListeners extends NestedChangeListener {
  readonly onCommand?: CommandListener;
  /** Called before a command runs on a machine, or on its instance with this key. Must not throw. */
  readonly beforeChange?: (machine: MachineId, key: string | undefined) => void;
}

/**
 * Runs the commands of one entry: those of due timers first, then those in the entry or the `sessionEnded()`
 * methods, then messages. Each has its own {@link Transaction}.
 */
export class CommandRunner {
  /** Set by a replay. Receives each command or hook that has succeeded. Must not throw or touch the state. */
  afterChange: ((command: RunningCommand) => void) | undefined;
  readonly #options: CommandRunnerOptions;
  #entry: EntryPosition = {
    seed: TRIAL_SEED,
    index: 0,
    term: 0,
    time: 0,
    ordinals: { next: 0 },
  };

  constructor(options: CommandRunnerOptions) {
    this.#options = options;
  }

  /** The index of the entry being applied. */
  get index(): number {
    return this.#entry.index;
  }

  /** The part of a position that all commands of the entry being applied share. */
  get entry(): EntryPosition {
    return this.#entry;
  }

  /** Starts an entry: sets the position for its commands. */
  begin({ index, term }: LogEntry, time: number, seed: Uint8Array): void {
    this.#entry = { index, term, time, seed, ordinals: { next: 0 } };
  }

  /** Takes the next position of this entry, for an event from another group. */
  nextEventPosition(): EventPosition {
    return { index: this.#entry.index, ordinal: this.#entry.ordinals.next++ };
  }

  /** Runs the command of a client. Its errors are part of the outcome. */
  run(call: Call, session: SessionId | undefined, principal: Principal | undefined): Outcome {
    const system = this.#options.features.calls.get(call.machine);
    return system ? system.run(call, session, principal) : this.runWith(this.#call, call, session, principal);
  }

  /** Like {@link run}, with `body` in place of the machine's method. */
  runWith(body: CommandBody, call: Call, session?: SessionId, principal?: Principal): Outcome {
    const { codec, dispatcher, listeners } = this.#options;
    const transaction = this.createTransaction(this.nextPosition(session, principal));
    const { obstacles, position } = transaction;
    let outcome: Outcome;
    try {
      const bound = dispatcher.resolve('cmd', call);
      outcome = { kind: 'value', value: body(bound, call.args, transaction) };
    } catch (thrown) {
      if (thrown === SUSPENDED) throw thrown;
      outcome = toErrorOutcome(codec, obstacles.findError() ?? thrown);
    }
    listeners.onCommand?.(call, position, outcome, obstacles.hasAny);
    return outcome;
  }

  /** Runs a message, or the command of a due timer. */
  deliver(message: Call & Partial<Message>, hasFullLimit = false): DeliveryOutcome {
    const { codec, dispatcher, listeners } = this.#options;
    const cause = message.timer === undefined ? 'message' : 'timer';
    const position = this.nextPosition(undefined, message.principal, cause, { message, hasFullLimit });
    const transaction = this.createTransaction(position);
    const { obstacles } = transaction;
    let bound: BoundOperation | undefined;
    try {
      bound = dispatcher.resolve('cmd', message);
      const value = this.#call(bound, message.args, transaction);
      listeners.onCommand?.(message, position, { kind: 'value', value });
      return { kind: 'succeeded', result: value };
    } catch (thrown) {
      if (thrown === SUSPENDED) throw thrown;
      const reason = obstacles.findError() ?? thrown;
      const error = toErrorOutcome(codec, reason);
      if (reason instanceof ShortageError)
        return { kind: 'no-room', error, shortage: reason.shortage, nextPayer: obstacles.nextPayer };
      // A valid call only fails before its start if its instance cannot run yet.
      const isTransient = transaction.hasBegun
        ? obstacles.transientError !== undefined
        : !(thrown instanceof CallFailed) && bound?.accepts(message.args) === true;
      if (isTransient) return { kind: 'transient', error, dependsOnOthers: obstacles.dependsOnOthers };
      listeners.onCommand?.(message, position, error);
      return { kind: 'failed', error, thrown };
    }
  }

  readonly #call: CommandBody = (bound, args, transaction) => {
    if (!bound.machine.isTransactional) transaction.assertRoomForEvents(bound.machine, bound.name);
    return this.execute(bound.toInvocation(args), transaction);
  };

  /**
   * Calls `sessionEnded()` of every machine, starting with the first one that has not released everything.
   * Their errors become effects.
   *
   * @param limit How many items each machine should release.
   * @returns Whether all machines have released everything. If not, a later entry continues.
   */
  *endSession(ended: Session, limit: number): PausableWork<boolean> {
    const { calls, machines } = this.#options;
    for (const machine of machines.active()) {
      if (machine.id <= ended.releasedBy) continue;
      const release = (share: number, key?: string) =>
        calls.step(() => this.release(machine, ended, share, key));
      if (yield* machines.getInstances(machine.id).endSession(ended, limit, release)) return false;
      ended.releasedBy = machine.id;
    }
    return true;
  }

  /** Calls `sessionEnded()`. Returns whether the machine, or its instance with this key, holds more. */
  release(
    machine: RegisteredMachine,
    { id: session, principal }: Pick<Session, 'id' | 'principal'>,
    limit: number,
    key?: string,
  ): boolean {
    const { codec, dispatcher, effects, quotas } = this.#options;
    const method: CommandMethod = {
      machine,
      name: 'sessionEnded',
      where: `${machine.name}.sessionEnded`,
      observer: dispatcher.findObserver('cmd', machine, 'sessionEnded'),
      run: (self) =>
        codec.encode(callHook(self, 'sessionEnded', [session, limit]) === 'more' ? 'more' : undefined),
    };
    const transaction = this.createTransaction(this.nextPosition(session, principal, 'session-end'));
    try {
      const result = quotas.runDeferred(principal, 'releases', () =>
        this.execute({ method, key, args: NO_BYTES }, transaction),
      );
      return codec.decode(result) === 'more';
    } catch (thrown) {
      if (thrown === SUSPENDED) throw thrown;
      // An index is being built. Without another try, the session would hold its items forever.
      if (transaction.obstacles.transientError?.code === 'Unavailable') return true;
      const { code, message } = toErrorOutcome(codec, thrown);
      const { index } = transaction.position;
      effects.addEffects([
        { kind: 'session-end-failed', index, machine: machine.name, session, code, message },
      ]);
      return false;
    }
  }

  /** Takes the position of the next command at this entry. */
  nextPosition(
    session?: SessionId,
    principal?: Principal,
    cause: CommandCause = 'client',
    delivery?: Pick<CommandPosition, 'hasFullLimit' | 'message'>,
  ): CommandPosition {
    const { index, ordinals, seed, term, time } = this.#entry;
    const ordinal = this.#options.calls.commandCount++;
    return {
      index,
      ordinal,
      ordinals,
      term,
      time,
      cause,
      seed,
      semantics: this.#options.machines.activations.semantics,
      session,
      principal,
      message: delivery?.message,
      hasFullLimit: delivery?.hasFullLimit,
    };
  }

  /** Returns a position that no command has had, because commands derive new keys from it. */
  peekPosition(session: SessionId, principal: Principal | undefined): CommandPosition {
    const { index, term, time } = this.#entry;
    const { semantics } = this.#options.machines.activations;
    const next = { index: index + 1, semantics, term, time: time + 1, ordinal: 0, ordinals: { next: 0 } };
    return { ...next, cause: 'client', seed: TRIAL_SEED, session, principal };
  }

  createTransaction(position: CommandPosition): Transaction {
    return new Transaction(this.#options, position);
  }

  /** Runs a command or hook as the call of the current step. Returns its result, or throws its error. */
  execute(invocation: Invocation, transaction: Transaction): Uint8Array {
    const { calls, listeners, live, machines } = this.#options;
    const { args, key, method } = invocation;
    const { id } = method.machine;
    listeners.beforeChange?.(id, key);
    this.#options.cache.trim();
    const wake = machines.getInstances(id).prepareChange(invocation, transaction);
    const command = calls.runLogged(describeCommand(method, key, args, transaction.position), () => {
      const { machine } = transaction.begin(wake(), invocation);
      // An entity reports its own changes, by the names of its fields.
      const watched = key === undefined ? live.find(id) : undefined;
      return watched
        ? watched.runCommand(machine, (writes) => complete(transaction, writes))
        : complete(transaction);
    });
    this.afterChange?.(command);
    const { guard } = this.#options.features;
    const guarded = [command, ...command.nested].filter(
      ({ machine }) => machine.key !== undefined && guard?.hasSubscribersToCheck(machine),
    );
    // The command has succeeded, so a fault of an access rule must not fail it. The events follow the last check.
    for (const changed of guarded)
      calls.addStep(() => {
        guard!.changed(changed.machine);
        if (changed === guarded.at(-1)) this.#publish(command);
      });
    if (guarded.length === 0) this.#publish(command);
    return command.result;
  }

  /** Publishes the events of a command that has succeeded, and removes the rest of the instances that it has destroyed. */
  #publish(command: RunningCommand): void {
    const { effects, features, messages, subscriptions, tables } = this.#options;
    const { machine, nested, notifications, obstacles, position } = command;
    for (const { isDestroyed, machine: changed } of [command, ...nested]) {
      if (!isDestroyed) continue;
      messages.cancelTimers({ machine: changed.id, key: changed.key });
      tables.destroy(changed);
    }
    // The letters of this instance may wait for a quota that no longer applies to them.
    if (obstacles.cleanup === 'begins') messages.wake({ machine: machine.id, key: machine.key });
    for (const event of notifications) {
      const at = { index: position.index, ordinal: event.ordinal };
      effects.addNotices(subscriptions.publish(event.key, at, event.value));
      for (const sink of features.sinks)
        if (sink.isActive) effects.addNotices(sink.publish(event, at, position.time));
    }
  }
}

function complete(transaction: Transaction, writes?: WriteSet): RunningCommand {
  try {
    transaction.prepare(writes);
  } catch (thrown) {
    transaction.rollBack();
    throw thrown;
  }
  return transaction.commit();
}

/** Connects the events of a new instance to whichever command is running. Returns the machine. */
export function bindEvents(machine: RegisteredMachine): RegisteredMachine {
  for (const event of machine.operations.values()) {
    if (event.kind !== 'sub') continue;
    bindEvent(getMachineMember(machine, event.name), (parameters, value) => {
      if (RunningCommand.current) return RunningCommand.current.notify(machine, event, parameters, value);
      const message = `${machine.name}.${event.name}: notify() was called outside of a command`;
      throw new DecoraftError('InvalidArgument', message);
    });
  }
  return machine;
}
