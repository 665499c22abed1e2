import { DecoraftError, NO_BYTES, type Principal, rethrowFault } from '../../../base/index.js';
import {
  type Call,
  type EventPosition,
  isSystemMachine,
  type MachineId,
  type Operation,
  type OperationId,
  type Outcome,
  type SessionId,
} from '../../../protocol/index.js';
import { bindEvent } from '../../api/event.js';
import { setRunning, type ValueCodec } from '../../api/machine.js';
import { reportBug } from '../../state/bugs.js';
import { Digest } from '../../state/digest.js';
import { ABORTED } from '../../state/undo-log.js';
import {
  type CommandCause,
  type Delivery,
  type DeliveryOutcome,
  isHook,
  type Message,
  type NewMessage,
} from '../messages/delivery.js';
import { type ApplyEffects, detachError, type LogEntry, SUSPENDED, toErrorOutcome } from '../entry-result.js';
import { subscriptionKey } from '../events/event-keys.js';
import type { NewEvent } from '../events/event-sink.js';
import type { Subscriptions } from '../events/subscriptions.js';
import type { Execute } from '../machines/instances.js';
import type { MachineRegistry } from '../machines/machine-registry.js';
import type { RunnableVersion } from '../machines/machine-versions.js';
import { copyMachine, type RegisteredMachine } from '../machines/registration.js';
import type { PausableWork } from '../pausable.js';
import type { GroupLedger } from '../group-ledger.js';
import type { CommandMeter, Features } from '../seams.js';
import type { Session } from '../sessions.js';
import { ShortageError } from '../shortage.js';
import type { MachineViews } from '../snapshot/replica-view.js';
import type { TableStores } from '../tables/table-stores.js';
import { MachineTimerScheduler, type SchedulingGroup } from '../timer-scheduler.js';
import type { Timers, TimerStore } from '../timers.js';
import type { LiveResults } from './live-queries.js';
import type { MachineDispatcher } from './machine-dispatcher.js';
import {
  type BoundOperation,
  callHook,
  type CommandMethod,
  describeCommand,
  getMachineMember,
} from './operation.js';
import { limitResult } from './replies.js';
import {
  type CommandExecution,
  type CommandGroup,
  type CommandPosition,
  type CommandRun,
  RunningCommand,
} from './running-command.js';
import { type ChangeObservers, runTransaction } from './transaction.js';
import { demand, findObstacle } from './transient-errors.js';
import { CallFailed, type UserCalls } from './user-calls.js';
import { findRealm, runInRealm } from '../../realm/realm.js';
import type { OwnSnapshots } from '../machines/own-snapshots.js';
import { createFixedSources, SeededSources } from '../../realm/sources.js';

/** Receives each command of a client, timer or message after its run. Must not throw or touch the state. */
export type CommandListener = (call: Call, position: CommandPosition, outcome: Outcome) => void;

/** A command or hook that has succeeded. */
export interface Change {
  readonly method: CommandMethod;
  readonly args: Uint8Array;
  readonly position: CommandPosition;
  readonly messages: readonly NewMessage[];
  readonly isDestroyed: boolean;
}

type EntryPosition = Pick<CommandPosition, 'index' | 'term' | 'time' | 'seed' | 'ordinals'>;

type CommandBody = (bound: BoundOperation, args: Uint8Array, position: CommandPosition) => Uint8Array;

/** For runs whose results are discarded. */
const TRIAL_SEED = new Uint8Array(16);

export interface CommandRunnerOptions {
  readonly codec: ValueCodec;
  readonly calls: UserCalls;
  readonly machines: MachineRegistry;
  readonly pins: CommandGroup['pins'];
  readonly ownSnapshots: OwnSnapshots;
  readonly dispatcher: MachineDispatcher;
  readonly subscriptions: Subscriptions;
  readonly timers: Timers;
  readonly messages: Delivery;
  readonly quotas: GroupLedger;
  readonly tables: TableStores;
  readonly effects: ApplyEffects;
  readonly listeners: CommandListeners;
  readonly views: MachineViews;
  readonly live: LiveResults;
  readonly features: Features;
}

export interface CommandListeners {
  readonly onCommand?: CommandListener;
  /** Called before a command runs on a machine, or on its instance with this key. Must not throw. */
  readonly beforeChange?: (machine: MachineId, key: string | undefined) => void;
}

/**
 * Runs the commands of one entry: those of due timers first, then those in the entry or the `sessionEnded()`
 * methods, then messages. Each is a transaction: if it throws, fields, events and timers are as before.
 */
export class CommandRunner {
  /**
   * Set by a replay. Called within the call, so it must not throw, touch the state or run code of the user.
   */
  afterChange: ((change: Change) => void) | undefined;
  readonly #options: CommandRunnerOptions;
  readonly #scheduling: SchedulingGroup;
  readonly #group: CommandGroup;
  #entry: EntryPosition = {
    seed: TRIAL_SEED,
    index: 0,
    term: 0,
    time: 0,
    ordinals: { next: 0 },
  };
  #running: RunningCommand | undefined;

  constructor(options: CommandRunnerOptions) {
    const { codec, effects, machines, messages, pins, quotas, timers } = options;
    this.#options = options;
    this.#group = { codec, effects, pins };
    this.#scheduling = {
      codec,
      timers,
      findActivated: (machine) => machines.findTable(machine),
      assertNotRemoved: (name) => machines.assertNameNotRemoved(name),
      getReceiver: (name) => machines.getReceiver(name),
      messages,
      quotas,
      getRun: () => this.#running!.run,
      getNewOwner: () => this.#running!.newOwner,
    };
  }

  /**
   * Lets an instance notify events, schedule timers and send messages.
   *
   * @param timers Holds the timers of the instance; by default, the group does.
   */
  connect(version: RegisteredMachine, timers?: TimerStore): RunnableVersion {
    this.bindEvents(version);
    // The scheduler must not keep `version`, and with it an instance that a reload has replaced.
    const machine = copyMachine(version, {});
    return Object.assign(machine, { timers: new MachineTimerScheduler(machine, this.#scheduling, timers) });
  }

  /** Connects the events of a machine to this runner. */
  bindEvents(machine: RegisteredMachine): void {
    for (const operation of machine.operations.values()) {
      if (operation.kind === 'sub') this.#bindEvent(machine, operation);
    }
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
    const position = this.nextPosition(session, principal);
    let outcome: Outcome;
    try {
      const bound = dispatcher.resolve('cmd', call);
      outcome = { kind: 'value', value: body(bound, call.args, position) };
    } catch (thrown) {
      if (thrown === SUSPENDED) throw thrown;
      outcome = toErrorOutcome(codec, findObstacle(position) ?? thrown);
    }
    listeners.onCommand?.(call, position, outcome);
    return outcome;
  }

  /** Runs a message, or the command of a due timer. */
  deliver(message: Call & Partial<Message>, hasFullLimit = false): DeliveryOutcome {
    const { codec, dispatcher, listeners } = this.#options;
    const cause = message.timer === undefined ? 'message' : 'timer';
    const position = this.nextPosition(undefined, message.principal, cause);
    position.message = message;
    position.hasFullLimit = hasFullLimit;
    let bound: BoundOperation | undefined;
    let hasStarted = false;
    try {
      bound = dispatcher.resolve('cmd', message);
      const value = this.#call(bound, message.args, position, (method, args) => {
        hasStarted = true;
        return this.execute(message.reply ? limitResult(method, position.semantics) : method, args, position);
      });
      listeners.onCommand?.(message, position, { kind: 'value', value });
      return { kind: 'succeeded', result: value };
    } catch (thrown) {
      if (thrown === SUSPENDED) throw thrown;
      const reason = findObstacle(position) ?? thrown;
      const error = toErrorOutcome(codec, reason);
      if (reason instanceof ShortageError)
        return { kind: 'no-room', error, shortage: reason.shortage, nextPayer: position.nextPayer };
      // A valid call only fails before its start if its instance cannot run yet.
      const isTransient = hasStarted
        ? position.transientError !== undefined
        : !(thrown instanceof CallFailed) && bound?.accepts(message.args) === true;
      if (isTransient) return { kind: 'transient', error };
      listeners.onCommand?.(message, position, error);
      return { kind: 'failed', error, thrown };
    }
  }

  readonly #call = (
    bound: BoundOperation,
    args: Uint8Array,
    position: CommandPosition,
    execute = this.execute,
  ): Uint8Array => {
    const { instances, machine, name } = bound;
    if (!machine.isTransactional) this.#assertRoom(position, machine, name);
    return instances.run(bound, args, position, execute).result;
  };

  /** @throws ShortageError If a receiver of events, such as a named subscription, has no room. */
  #assertRoom(
    { cause }: CommandPosition,
    machine: RegisteredMachine,
    method: string,
    events?: readonly NewEvent[],
  ): void {
    if (isHook(cause)) return;
    for (const sink of this.#options.features.sinks)
      if (sink.isActive) sink.assertRoom(machine, method, events, cause !== 'client');
  }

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
    machine: RunnableVersion,
    { id: session, principal }: Pick<Session, 'id' | 'principal'>,
    limit: number,
    key?: string,
  ): boolean {
    const { codec, dispatcher, effects, machines, quotas } = this.#options;
    const method: CommandMethod = {
      machine,
      name: 'sessionEnded',
      where: `${machine.name}.sessionEnded`,
      observer: dispatcher.observers.cmd?.(machine, 'sessionEnded'),
      run: (self) =>
        codec.encode(callHook(self, 'sessionEnded', [session, limit]) === 'more' ? 'more' : undefined),
    };
    const position = this.nextPosition(session, principal, 'session-end');
    try {
      const { result } = quotas.runDeferred(principal, 'releases', () =>
        machines.getInstances(machine.id).change(key, this.execute, method, NO_BYTES, position),
      );
      return codec.decode(result) === 'more';
    } catch (thrown) {
      if (thrown === SUSPENDED) throw thrown;
      // An index is being built. Without another try, the session would hold its items forever.
      if (position.transientError?.code === 'Unavailable') return true;
      const { code, message } = toErrorOutcome(codec, thrown);
      const { index } = position;
      effects.addEffects([
        { kind: 'session-end-failed', index, machine: machine.name, session, code, message },
      ]);
      return false;
    }
  }

  /** Takes the position of the next command at this entry. */
  nextPosition(session?: SessionId, principal?: Principal, cause: CommandCause = 'client'): CommandPosition {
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
      transientError: undefined,
    };
  }

  /** Returns a position that no command has had, because commands derive new keys from it. */
  peekPosition(session: SessionId, principal: Principal | undefined): CommandPosition {
    const { index, term, time } = this.#entry;
    const { semantics } = this.#options.machines.activations;
    const next = { index: index + 1, semantics, term, time: time + 1, ordinal: 0, ordinals: { next: 0 } };
    return { ...next, cause: 'client', seed: TRIAL_SEED, session, principal, transientError: undefined };
  }

  /** Runs a command, updates the live queries that it affects, and publishes its events. */
  readonly execute: Execute = (method, args, position) => {
    const { calls, features, listeners } = this.#options;
    const { guard } = features;
    const { machine } = method;
    if (machine.key === undefined) listeners.beforeChange?.(machine.id, undefined);
    else if (position.principal && position.cause === 'client')
      features.guard?.checkCommand(machine, method.name, position.principal);
    if (position.principal && position.message?.isGuarded)
      guard?.checkDelegated(machine, { kind: 'cmd', name: method.name }, position.principal);
    const call = describeCommand(method, machine.key, args, position);
    const execution = calls.runLogged(call, () => this.#change(method, args, position));
    if (machine.key !== undefined && guard?.hasSubscribersToCheck(machine)) {
      // The command has succeeded, so a fault of the access rule must not fail it.
      calls.addStep(() => {
        guard.changed(machine);
        this.#publish(machine, execution, position);
      });
    } else this.#publish(machine, execution, position);
    return execution;
  };

  #change(method: CommandMethod, args: Uint8Array, position: CommandPosition): CommandExecution {
    const { machine } = method;
    const views = this.#options.views.prepareChange(machine.id);
    const watched = this.#options.live.find(machine.id);
    const digest = this.#options.calls.digest.running;
    return watched
      ? watched.runCommand(machine, (writes) =>
          this.#transact(method, args, position, { digest, views, writes }),
        )
      : this.#transact(method, args, position, { digest, views });
  }

  /** Publishes the events of a command that has succeeded, and removes the rest of an instance that it has destroyed. */
  #publish(machine: RegisteredMachine, execution: CommandExecution, position: CommandPosition): void {
    const { effects, features, messages, subscriptions, tables } = this.#options;
    if (execution.isDestroyed) {
      messages.cancelTimers({ machine: machine.id, key: machine.key });
      tables.destroy(machine);
    }
    // The letters of this instance may wait for a quota that no longer applies to them.
    if (position.cleanup === 'begins') messages.wake({ machine: machine.id, key: machine.key });
    for (const event of execution.notifications) {
      const at = { index: position.index, ordinal: event.ordinal };
      effects.addNotices(subscriptions.publish(event.key, at, event.value));
      for (const sink of features.sinks)
        if (sink.isActive) effects.addNotices(sink.publish(event, at, position.time));
    }
  }

  /** Keeps the timers, events and rows of a command only if it succeeds. */
  #transact(
    method: CommandMethod,
    args: Uint8Array,
    position: CommandPosition,
    observers: ChangeObservers,
  ): CommandExecution {
    const { machine, name, observer } = method;
    const { isTransactional, timers } = machine;
    const { commandVerifier, openMeter } = this.#options.features;
    const firstOrdinal = position.ordinals.next;
    const tables = this.#options.tables.open(machine);
    const run = { machine, timers, tables, position };
    machine.pending.reset(machine.instance);
    const meter = openMeter?.(name, args.length, run);
    observer?.started();
    try {
      // Only the user's code needs the check, which copies the state.
      const execute = (): CommandExecution =>
        commandVerifier && !isSystemMachine(machine.id)
          ? commandVerifier.run(name, run, (each) =>
              this.#protectFields(method, args, each, observers, meter),
            )
          : this.#protectFields(method, args, run, observers, meter);
      // The commit runs the getters of objects that the command has stored.
      const execution = runInRealm(findRealm(machine.instance), createFixedSources(position.time), execute);
      if (!execution.isDestroyed) method.verify?.(tables);
      this.#options.ownSnapshots.verify(machine);
      meter?.commit();
      tables?.commit();
      if (observers.digest) digestExecution(observers.digest, execution, timers);
      observer?.ended(false);
      this.afterChange?.({
        method,
        args,
        position,
        messages: timers.messages,
        isDestroyed: execution.isDestroyed,
      });
      return execution;
    } catch (thrown) {
      observer?.ended(true);
      reportBug(machine, name, thrown);
      if (isTransactional) {
        timers.discard();
        position.ordinals.next = firstOrdinal;
      } else tables?.commit();
      throw thrown;
    } finally {
      timers.commit();
    }
  }

  /** Rolls the fields back if the command throws, and records its writes. */
  #protectFields(
    method: CommandMethod,
    args: Uint8Array,
    run: CommandRun,
    observers: ChangeObservers,
    meter: CommandMeter | undefined,
  ): CommandExecution {
    const { machine } = method;
    const isCopy = run.machine !== machine;
    if (isCopy || !machine.isTransactional) return this.attempt(method, args, run);
    const { ordinals } = run.position;
    const firstOrdinal = ordinals.next;
    const attempt = (): CommandExecution => {
      machine.timers.discard();
      ordinals.next = firstOrdinal;
      run.onRestarted?.();
      try {
        return this.attempt(method, args, run);
      } catch (thrown) {
        throw thrown === ABORTED ? thrown : detachError(this.#options.codec, thrown);
      }
    };
    return runTransaction(machine, method.name, attempt, observers, meter);
  }

  /** Calls the method with its context. Neither rolls back nor publishes. */
  attempt(method: CommandMethod, args: Uint8Array, run: CommandRun): CommandExecution {
    const { machine, position } = run;
    const sources = new SeededSources(position, () => position.time);
    const execution = runInRealm(findRealm(machine.instance), sources, () =>
      this.#callInContext(method, args, run),
    );
    if (!execution.isDestroyed) method.inspect?.(run.machine);
    return execution;
  }

  #callInContext(method: CommandMethod, args: Uint8Array, run: CommandRun): CommandExecution {
    const running = new RunningCommand(run, this.#group);
    this.#running = running;
    setRunning(run.machine.instance, running);
    try {
      const result = run.tables
        ? run.tables.attempt(
            run.machine.instance,
            (check) => demand(run, check),
            () => method.run(run.machine, args),
          )
        : method.run(run.machine, args);
      const { eventDigest, isDestroyed, newOwner, notifications } = running;
      // The result may have run code of the user, such as a getter.
      rethrowFault();
      // A user above its quota must be able to destroy an entity, even if that notifies another.
      if (run.position.debt && !isDestroyed) run.position.shortage ??= run.position.debt;
      // Both checks follow the method, so that it cannot catch their errors.
      const obstacle = findObstacle(run.position);
      if (obstacle) throw obstacle;
      if (notifications.length > 0 && run.machine.isTransactional)
        demand(run, () => this.#assertRoom(run.position, run.machine, method.name, notifications));
      return { result, notifications, eventDigest, isDestroyed, newOwner };
    } finally {
      this.#running = undefined;
      setRunning(run.machine.instance, undefined);
    }
  }

  #bindEvent(machine: RegisteredMachine, { id, name }: Operation): void {
    const { codec, machines, subscriptions } = this.#options;
    bindEvent(getMachineMember(machine, name), (parameters, value) => {
      if (!this.#running) {
        throw new DecoraftError(
          'InvalidArgument',
          `${machine.name}.${name}: notify() was called outside of a command`,
        );
      }
      const { notifications, run } = this.#running;
      // Whether the command fails or runs again must not depend on who listens.
      const encoded = machine.isTransactional ? codec.encode(value) : undefined;
      const encodedParameters = encoded && parameters.length > 0 ? codec.encode(parameters) : NO_BYTES;
      // Replicas without this event do not count it, so no replica may until the group has activated it.
      // Until then it has no subscribers, but may have local observers.
      const isCounted = machines.activations.of(machine.id)?.operations.has(id) !== false;
      if (isCounted) {
        this.#running.eventDigest ??= new Digest();
        this.#running.eventDigest
          .addWord(id)
          .addBytes(encodedParameters)
          .addBytes(encoded ?? NO_BYTES);
      }
      const { ordinals } = run.position;
      run.onNotified?.(name, parameters, value);
      const ordinal = isCounted ? ordinals.next++ : ordinals.next + notifications.length;
      const notification = subscriptions.encodeIfObserved(machine.id, id as OperationId, () => {
        const key = subscriptionKey(
          machine.id,
          id as OperationId,
          machine.key === undefined ? parameters : [machine.key, ...parameters],
        );
        return { key, ordinal, value: encoded ?? codec.encode(value) };
      });
      if (notification) notifications.push(notification);
    });
  }
}

/** Adds the effects of a command besides its fields and rows, which their own commits have added. */
function digestExecution(digest: Digest, execution: CommandExecution, timers: MachineTimerScheduler): void {
  digest.addBytes(execution.result).addWord(Number(execution.isDestroyed));
  if (execution.eventDigest) digest.addWord(execution.eventDigest.value);
  if (execution.newOwner !== undefined) digest.addText(execution.newOwner);
  timers.addRequestsTo(digest);
}
