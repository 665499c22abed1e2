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
 * example to weigh them. If one of those fails, the instance is rebuilt from its encoded state instead.
 *
 * Suppose that `pay` calls `ref(Account, 'accounts', to).deposit(cents)` instead of sending a message. Bob's entity then
 * *joins* the transaction, and gets a column of its own in that table: see `attempt.ts`. No entity commits before all
 * have passed their checks. `nested-calls.ts` makes the call itself.
 *
 * The same steps serve runs that never commit: a full node rehearses a command to see whether it adds data, and
 * development repeats it on a copy to see whether it is deterministic.
 */
import { rethrowFault } from '../../base/index.js';
import { findRealm, runInRealm } from '../realm/realm.js';
import { createFixedSources } from '../realm/sources.js';
import { reportBug } from '../fields/bugs.js';
import type { WriteObserver } from '../fields/object-graph.js';
import type { UndoLog } from '../fields/undo-log.js';
import { isHook } from '../replica/common/delivery.js';
import type { CommandPosition } from '../replica/common/position.js';
import type { NewEvent } from '../replica/events/event-sink.js';
import type { WriteSet } from '../replica/live/reads.js';
import type { MachineViews } from '../replica/execution/machine-views.js';
import { Obstacles } from '../replica/execution/obstacles.js';
import type { TableOpener } from '../replica/execution/open-tables.js';
import type {
  CommandGroup,
  Invocation,
  RunningCommand,
  Trace,
} from '../replica/execution/running-command.js';
import type { RegisteredMachine } from '../replica/machines/registration.js';
import type { Participant } from '../replica/registry/instances.js';
import type { CommandMeter, Features, VerifiedTransaction } from '../replica/registry/seams.js';
import { Attempt, type AttemptOptions } from './attempt.js';
import { NestedCalls, type NestingGroup } from './nested-calls.js';
import {
  type ChangeObservers,
  CheckpointedFields,
  LoggedFields,
  type ProtectedFields,
  UNPROTECTED,
} from './protect-fields.js';

export interface TransactionGroup extends CommandGroup {
  readonly calls: NestingGroup['calls'];
  readonly features: Features;
  readonly nesting: NestingGroup;
  readonly tables: TableOpener;
  readonly views: MachineViews;
  readonly listeners: NestedChangeListener;
}

export interface NestedChangeListener {
  /** Called before another entity gets its first command of an attempt, which may roll back. Must change nothing. */
  readonly beforeNestedChange?: (entity: RegisteredMachine) => void;
}

/** Looks at a run whose changes are about to be undone. */
export interface Rehearsal<Result> {
  /** Called before another entity gets its first command. */
  readonly onJoined: (entity: RegisteredMachine) => void;
  inspect(command: RunningCommand, log: UndoLog | undefined): Result;
}

export class Transaction implements VerifiedTransaction {
  readonly position: CommandPosition;
  readonly obstacles: Obstacles;
  readonly #group: TransactionGroup;
  #participant: Participant | undefined;
  #invocation: Invocation | undefined;
  /** Charges a single machine. An entity keeps its charges in its record, so its participant has them. */
  #meter: CommandMeter | undefined;
  #nested: NestedCalls | undefined;
  /** The latest attempt, with its pending output. */
  #attempt: Attempt | undefined;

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

  get isRepeatable(): boolean {
    const { changes, hasFailedLate } = this.#attempt!;
    return changes.length === 1 && !hasFailedLate;
  }

  /** Must precede all other steps. A call that was interrupted begins again, perhaps with another instance. */
  begin(participant: Participant, invocation: Invocation): this {
    this.#participant = participant;
    this.#invocation = invocation;
    this.#nested = this.#createNestedCalls(participant.machine, this.obstacles);
    this.obstacles.canRollBack = participant.machine.isTransactional;
    return this;
  }

  /**
   * Runs the method and all checks. If this throws, {@link rollBack} must follow, and otherwise {@link commit}.
   *
   * @param writes Receives the changes of a single machine, for live queries.
   */
  prepare(writes?: WriteSet): void {
    const { features, views } = this.#group;
    const { machine, position } = this;
    const { name, observer } = this.invocation.method;
    this.#checkAccess();
    const copies = views.prepareChange(machine.id);
    machine.pending.reset(machine.instance);
    this.#meter = features.openMeter?.(this);
    const observers = { meter: this.#meter, views: copies, writes };
    const run = (trace?: Trace): void => this.#changeState(observers, trace);
    observer?.started();
    try {
      // Storing an object runs its getters, so the realm must last longer than the method.
      runInRealm(findRealm(machine.instance), createFixedSources(position.time), () =>
        features.commandVerifier ? features.commandVerifier.run(this, run) : run(),
      );
    } catch (thrown) {
      observer?.ended(true);
      reportBug(machine, name, thrown);
      throw thrown;
    }
    observer?.ended(false);
  }

  /** Stores all changes. The caller publishes the events of the result. */
  commit(): RunningCommand {
    const { changes, first } = this.#attempt!;
    const digest = this.#group.calls.digest.running;
    this.#meter?.commit(first.command);
    for (const { command, fields, participant } of changes) {
      participant.beforeCommit?.();
      this.#storeOutput(command);
      command.addOutputTo(digest);
      participant.commit?.(command, fields.log);
    }
    this.#nested!.close();
    return first.command;
  }

  rollBack(): void {
    // A machine without rollback keeps its changed fields, which may refer to the new rows and timers.
    if (this.#attempt && !this.machine.isTransactional) this.#storeOutput(this.#attempt.first.command);
    this.#attempt = undefined;
    this.#participant!.rollBack?.();
    this.#nested!.close();
  }

  /**
   * Runs the method on the real state, lets the rehearsal look at the changes, and undoes them.
   *
   * @returns `undefined` if the undo log cannot record the method.
   * @throws What the access rule or the method throws.
   */
  rehearse<Result>(observer: WriteObserver, rehearsal: Rehearsal<Result>): Result | undefined {
    const { machine } = this;
    // A snapshot that is being written may still read this state, so it must observe these writes too.
    const fields = new LoggedFields(machine, {
      rehearsal: observer,
      views: this.#group.views.prepareChange(machine.id),
    });
    try {
      const result = this.#rehearse(fields, rehearsal);
      return fields.log.isAborted ? undefined : result;
    } catch (thrown) {
      if (fields.log.isAborted) return undefined;
      throw thrown;
    }
  }

  /** Like {@link rehearse}, without an undo log. The transaction must have begun with a copy of the instance. */
  rehearseOnCopy<Result>(rehearsal: Rehearsal<Result>): Result {
    return this.#rehearse(UNPROTECTED, rehearsal);
  }

  #rehearse<Result>(fields: ProtectedFields, rehearsal: Rehearsal<Result>): Result {
    const nested = this.#nested!;
    try {
      this.#checkAccess();
      const attempt = this.#createAttempt({ fields, hasLogs: false, onJoined: rehearsal.onJoined });
      return attempt.rehearse(() => {
        attempt.run(nested, this.#checkOutput);
        return rehearsal.inspect(attempt.first.command, fields.log);
      });
    } finally {
      nested.close();
    }
  }

  repeatOnCopy(copy: RegisteredMachine, trace: Trace): void {
    const obstacles = new Obstacles(this.position);
    obstacles.canRollBack = copy.isTransactional;
    const attempt = this.#createAttempt({ fields: UNPROTECTED, hasLogs: false, obstacles, trace }, copy);
    // These calls are never closed: that could evict the instance whose first run is still pending.
    attempt.rehearse(() => attempt.run(this.#createNestedCalls(copy, obstacles), this.#checkOutput));
  }

  #checkAccess(): void {
    const { guard } = this.#group.features;
    const { cause, message, principal } = this.position;
    if (!guard || !principal) return;
    const { machine } = this;
    const { name } = this.invocation.method;
    const request = { machine, key: machine.key, method: { kind: 'cmd', name } } as const;
    if (cause === 'client') guard.checkAdmitted(request, this.#nested!);
    if (message?.isGuarded) guard.check(request, this.#nested!);
  }

  /** Runs the method, and runs it again if an undo log cannot record it. If this throws, the fields are as before. */
  #changeState(observers: ChangeObservers, trace: Trace | undefined): void {
    const { machine } = this;
    if (!machine.isTransactional) return this.#tryOnce(UNPROTECTED, trace);
    if (!this.#meter?.needsCheckpoint) {
      try {
        return this.#tryOnce(new LoggedFields(machine, observers), trace);
      } catch (thrown) {
        const attempt = this.#attempt!;
        if (!attempt.isAborted) throw thrown;
        rethrowFault();
        const refusal = attempt.findRefusal();
        if (refusal) throw refusal;
      }
    }
    this.#tryOnce(new CheckpointedFields(machine, observers), trace);
  }

  #tryOnce(fields: ProtectedFields, trace: Trace | undefined): void {
    const { calls, listeners } = this.#group;
    const onJoined = listeners.beforeNestedChange;
    const attempt = this.#createAttempt({ fields, hasLogs: fields.log !== undefined, trace, onJoined });
    this.#attempt = attempt;
    attempt.protect(() => {
      const { reads, running } = calls.digest;
      reads.beginCall(this.position, this.machine.id, running.value);
      attempt.traceReads(reads);
      attempt.run(this.#nested!, this.#checkOutput);
      reads.endCall();
      attempt.settle(running);
    });
  }

  #createNestedCalls(machine: RegisteredMachine, obstacles: Obstacles): NestedCalls {
    const { principal } = this.position;
    return new NestedCalls(this.#group.nesting, { machine, isLogged: true, principal, obstacles });
  }

  #createAttempt(
    options: Omit<AttemptOptions, 'group' | 'obstacles' | 'position'> & { readonly obstacles?: Obstacles },
    machine = this.machine,
  ): Attempt {
    const { fields, hasLogs, obstacles = this.obstacles, onJoined, trace } = options;
    const all = { group: this.#group, position: this.position, obstacles, fields, hasLogs, onJoined, trace };
    return new Attempt(all, this.#participant!, this.invocation, machine);
  }

  /** Follows the method, so that the method cannot catch these errors. */
  readonly #checkOutput = (command: RunningCommand): void => {
    const { invocation, machine, nested, notifications, obstacles } = command;
    // A user above its quota must be able to destroy an entity, even if that notifies another.
    if (!command.isDestroyed) obstacles.shortage ??= obstacles.debt;
    const error = obstacles.findError();
    if (error) throw error;
    if (notifications.length === 0 || !machine.isTransactional) return;
    const sources = new Map([command, ...nested].map((each) => [each.machine.id, each.machine]));
    for (const source of sources.values())
      obstacles.demand(() => this.assertRoomForEvents(source, invocation.method.name, notifications));
  };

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
