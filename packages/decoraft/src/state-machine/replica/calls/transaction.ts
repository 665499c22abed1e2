/**
 * # Transactions
 *
 * A command changes everything, or nothing. Take this method of the entity `accounts/ada`, which has 100 cents, and an
 * index by that amount:
 *
 * ```ts
 * @cmd pay(to: string, cents: number): void {
 *   this.cents -= cents;
 *   this.ledger.set(this.ledger.size, { to, cents });
 *   this.send(Account, 'accounts', to).deposit(cents);
 *   this.onPaid().notify(cents);
 *   if (this.cents < 0) throw new Error('not enough money');
 * }
 * ```
 *
 * `pay('bob', 30)` first goes through {@link Transaction.prepare}, which does all that can fail. It runs the method,
 * computes the index entry, and checks the stored values and the caller's quotas. That leaves these changes pending:
 *
 * | change          | pending as                                   | `commit`                | `rollBack`    |
 * | --------------- | -------------------------------------------- | ----------------------- | ------------- |
 * | field           | `cents = 70` in the instance itself          | marks the record as new | `cents = 100` |
 * | row             | `ledger[0]` in `RunningCommand.tables`       | stores it               | drops it      |
 * | message, timer  | `deposit(30)` in `RunningCommand.requests`   | queues it               | drops it      |
 * | event           | `30` in `RunningCommand.notifications`       | numbers it              | drops it      |
 * | index entry     | the key 70 in the `Participant`              | moves the entry         | drops it      |
 * | charge          | the bytes of the row, in a meter             | adds them to the user's | drops it      |
 *
 * {@link Transaction.commit} runs no code of the user and checks nothing, so it cannot end halfway. A group runs one
 * call at a time, so no other call sees the pending field, and there are no locks.
 *
 * `pay('bob', 130)` throws in its last line. Only the field needs work then, because the user's code assigns it
 * directly. `protect-fields.ts` has recorded the old value, and puts it back. A few checks need the final fields, for
 * example to encode them. If one of those fails, the instance is rebuilt from its encoded state instead.
 *
 * The same steps serve runs that never commit: a full node rehearses a command to see whether it adds data, and
 * development repeats it on a copy to see whether it is deterministic.
 */
import { findRealm, runInRealm } from '../../realm/realm.js';
import { createFixedSources } from '../../realm/sources.js';
import { reportBug } from '../../state/bugs.js';
import type { AccessObserver } from '../../state/object-graph.js';
import { ABORTED, UndoLog } from '../../state/undo-log.js';
import { detachError } from '../common/entry-result.js';
import type { NewEvent } from '../events/event-sink.js';
import type { Participant } from '../registry/instances.js';
import type { OwnSnapshots } from '../registry/own-snapshots.js';
import type { RegisteredMachine } from '../machines/registration.js';
import { isHook } from '../common/delivery.js';
import type { CommandMeter, Features, VerifiedTransaction } from '../registry/seams.js';
import type { MachineViews } from '../execution/machine-views.js';
import type { TableOpener } from '../execution/open-tables.js';
import type { WriteSet } from '../execution/live-queries.js';
import { Obstacles } from '../execution/obstacles.js';
import type { CommandPosition } from '../common/position.js';
import { type ChangeObservers, combineObservers, protectFields } from './protect-fields.js';
import {
  type CommandGroup,
  type Invocation,
  RunningCommand,
  type Trace,
} from '../execution/running-command.js';
import type { UserCalls } from '../execution/user-calls.js';

/** Thrown after a rehearsal, because an undo log only rolls back a function that throws. */
const REHEARSED = new Error('the rehearsal has ended');

export interface TransactionGroup extends CommandGroup {
  readonly calls: UserCalls;
  readonly features: Features;
  readonly ownSnapshots: OwnSnapshots;
  readonly tables: TableOpener;
  readonly views: MachineViews;
}

export class Transaction implements VerifiedTransaction {
  readonly position: CommandPosition;
  readonly obstacles: Obstacles;
  readonly #group: TransactionGroup;
  #participant: Participant | undefined;
  #invocation: Invocation | undefined;
  /** Charges a single machine. An entity keeps its charges in its record, so its participant has them. */
  #meter: CommandMeter | undefined;
  /** The latest attempt, with its pending output. */
  #command: RunningCommand | undefined;

  constructor(group: TransactionGroup, position: CommandPosition) {
    this.#group = group;
    this.position = position;
    this.obstacles = new Obstacles(position);
  }

  /** False if the command has failed before its instance was awake. */
  get hasBegun(): boolean {
    return this.#participant !== undefined;
  }

  get machine(): RegisteredMachine {
    return this.#participant!.machine;
  }

  get invocation(): Invocation {
    return this.#invocation!;
  }

  /** Must precede all other steps. A call that was interrupted begins again, perhaps with another instance. */
  begin(participant: Participant, invocation: Invocation): this {
    this.#participant = participant;
    this.#invocation = invocation;
    this.obstacles.canRollBack = participant.machine.isTransactional;
    return this;
  }

  /**
   * Runs the method and all checks. If this throws, {@link rollBack} must follow, and otherwise {@link commit}.
   *
   * @param writes Receives the changes of the fields, for live queries.
   */
  prepare(writes?: WriteSet): void {
    const { calls, features, ownSnapshots, views } = this.#group;
    const { machine, position } = this;
    const { name, observer } = this.invocation.method;
    this.#checkAccess();
    const copies = views.prepareChange(machine.id);
    machine.pending.reset(machine.instance);
    this.#meter = features.openMeter?.(this);
    const observers = { digest: calls.digest.running, meter: this.#meter, views: copies, writes };
    const run = (trace?: Trace): void => this.#changeFields(observers, trace);
    observer?.started();
    try {
      // Storing an object runs its getters, so the realm must last longer than the method.
      runInRealm(findRealm(machine.instance), createFixedSources(position.time), () =>
        features.commandVerifier ? features.commandVerifier.run(this, run) : run(),
      );
      this.#participant!.prepare?.(this.#command!);
      ownSnapshots.verify(machine);
    } catch (thrown) {
      observer?.ended(true);
      reportBug(machine, name, thrown);
      throw thrown;
    }
    observer?.ended(false);
  }

  /** Stores all changes. The caller publishes the events of the result. */
  commit(): RunningCommand {
    const command = this.#command!;
    const digest = this.#group.calls.digest.running;
    this.#meter?.commit(command);
    this.#storeOutput(command);
    if (digest) command.addOutputTo(digest);
    this.#participant!.commit?.(command);
    return command;
  }

  rollBack(): void {
    // A machine without rollback keeps its changed fields, which may refer to the new rows and timers.
    if (this.#command && !this.machine.isTransactional) this.#storeOutput(this.#command);
    this.#command = undefined;
    this.#participant!.rollBack?.();
  }

  /**
   * Runs the method on the real state, lets `inspect` look at the changes, and undoes them.
   *
   * @returns `undefined` if the undo log cannot record the method.
   * @throws What the access rule or the method throws.
   */
  rehearse<Result>(
    observer: AccessObserver,
    inspect: (command: RunningCommand, log: UndoLog) => Result,
  ): Result | undefined {
    const { machine } = this;
    this.#checkAccess();
    // A snapshot that is being written may still read this state, so it must observe these writes too.
    const views = this.#group.views.prepareChange(machine.id);
    const log = new UndoLog(machine, views ? combineObservers(observer, views) : observer);
    let result: Result | undefined;
    try {
      log.run(() => {
        result = inspect(this.#run(this.#createAttempt(machine, this.obstacles)), log);
        throw REHEARSED;
      });
    } catch (thrown) {
      if (thrown !== REHEARSED && !log.isAborted) throw thrown;
    }
    return log.isAborted ? undefined : result;
  }

  runOnCopy(copy: RegisteredMachine, trace?: Trace): RunningCommand {
    const obstacles = new Obstacles(this.position);
    obstacles.canRollBack = copy.isTransactional;
    return this.#run(this.#createAttempt(copy, obstacles, trace));
  }

  #checkAccess(): void {
    const { guard } = this.#group.features;
    const { cause, message, principal } = this.position;
    if (!guard || !principal) return;
    const { machine } = this;
    const { name } = this.invocation.method;
    if (cause === 'client' && machine.key !== undefined) guard.checkCommand(machine, name, principal);
    if (message?.isGuarded) guard.checkDelegated(machine, { kind: 'cmd', name }, principal);
  }

  /** Runs the method. If this throws, the fields are as before. */
  #changeFields(observers: ChangeObservers, trace: Trace | undefined): void {
    const { machine } = this;
    const attempt = (): RunningCommand => {
      this.#command = this.#createAttempt(machine, this.obstacles, trace);
      try {
        return this.#run(this.#command);
      } catch (thrown) {
        throw thrown === ABORTED || !machine.isTransactional
          ? thrown
          : detachError(this.#group.codec, thrown);
      }
    };
    if (machine.isTransactional) protectFields(machine, this.invocation.method.name, attempt, observers);
    else attempt();
  }

  /** @param machine The instance of the transaction, or a copy of it. Both read the same rows. */
  #createAttempt(machine: RegisteredMachine, obstacles: Obstacles, trace?: Trace): RunningCommand {
    const { invocation, position } = this;
    const group = this.#group;
    const tables = group.tables.open(this.machine, obstacles);
    return new RunningCommand({ group, position, obstacles, invocation, machine, tables, trace });
  }

  /** Runs the method, and then the checks whose errors the method must not be able to catch. */
  #run(command: RunningCommand): RunningCommand {
    const { invocation, machine, notifications, obstacles } = command;
    command.run();
    // A user above its quota must be able to destroy an entity, even if that notifies another.
    if (!command.isDestroyed) obstacles.shortage ??= obstacles.debt;
    const error = obstacles.findError();
    if (error) throw error;
    if (notifications.length > 0 && machine.isTransactional)
      obstacles.demand(() => this.assertRoomForEvents(machine, invocation.method.name, notifications));
    this.#participant!.inspect?.(command);
    return command;
  }

  /**
   * @param events Missing for a machine without rollback, which is checked before its method runs.
   * @throws ShortageError If a receiver of events, such as a named subscription, has no room.
   */
  assertRoomForEvents(machine: RegisteredMachine, method: string, events?: readonly NewEvent[]): void {
    const { cause } = this.position;
    if (isHook(cause)) return;
    for (const sink of this.#group.features.sinks)
      if (sink.isActive) sink.assertRoom(machine, method, events, cause !== 'client');
  }

  #storeOutput({ eventCount, requests, tables }: RunningCommand): void {
    tables?.commit();
    requests?.commit();
    this.position.ordinals.next += eventCount;
  }
}
