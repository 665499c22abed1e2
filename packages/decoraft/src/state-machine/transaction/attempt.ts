/**
 * One run of a command, with a *change* for each instance that it has entered: first its own, then the entities whose
 * commands it has called. `transaction.ts` has the overview.
 */
import { type DecoraftError, rethrowFault } from '../../base/index.js';
import { findRealm, runInRealm } from '../realm/realm.js';
import { createFixedSources } from '../realm/sources.js';
import { setRunning } from '../api/machine.js';
import type { Digest } from '../fields/digest.js';
import { createRefusal } from '../fields/intake.js';
import { hashKey, type ReadTrace } from '../fields/read-trace.js';
import { interceptClones } from '../fields/structured-clone.js';
import { ABORTED } from '../fields/undo-log.js';
import { detachError } from '../replica/common/entry-result.js';
import type { CommandPosition } from '../replica/common/position.js';
import type { Obstacles } from '../replica/execution/obstacles.js';
import type { TableOpener } from '../replica/execution/open-tables.js';
import {
  type CommandGroup,
  CommandTotals,
  type Invocation,
  type MethodRunner,
  RunningCommand,
  type Trace,
} from '../replica/execution/running-command.js';
import type { RegisteredMachine } from '../replica/machines/registration.js';
import type { Participant, Visit } from '../replica/registry/instances.js';
import {
  type ChangeObservers,
  CheckpointedFields,
  LoggedFields,
  type ProtectedFields,
} from './protect-fields.js';

/** One instance within an attempt. */
export interface Change {
  readonly participant: Participant;
  /** Collects the pending rows, timers and messages of all commands that the attempt runs on this instance. */
  readonly command: RunningCommand;
  readonly fields: ProtectedFields;
  /** Whether its fields are final. Only its participant can still undo them then. */
  isSettled: boolean;
}

export interface AttemptOptions {
  readonly group: CommandGroup & { readonly tables: TableOpener };
  readonly position: CommandPosition;
  readonly obstacles: Obstacles;
  readonly trace?: Trace | undefined;
  /** The means to undo the fields of the first instance. */
  readonly fields: ProtectedFields;
  /** Whether the other entities get undo logs, instead of checkpoints. */
  readonly hasLogs: boolean;
  /** Called before the first command of each other entity. */
  readonly onJoined?: ((entity: RegisteredMachine) => void) | undefined;
}

const NO_OBSERVERS: ChangeObservers = {};

export class Attempt {
  readonly first: Change;
  readonly changes: Change[];
  /** Whether a check has failed that only follows the method and the copying of its values. */
  hasFailedLate = false;
  readonly #options: AttemptOptions;
  #reads: ReadTrace | undefined;

  /** @param machine The instance of the participant, or a copy of it. Both read the same rows. */
  constructor(
    options: AttemptOptions,
    participant: Participant,
    invocation: Invocation,
    machine = participant.machine,
  ) {
    const { fields, group, obstacles, position, trace } = options;
    const totals = new CommandTotals();
    const tables = group.tables.open(participant.machine, obstacles, totals);
    const parts = {
      group,
      position,
      obstacles,
      invocation,
      machine,
      tables,
      totals,
      trace,
      outermost: undefined,
    };
    this.first = { participant, command: new RunningCommand(parts), fields, isSettled: false };
    this.changes = [this.first];
    this.#options = options;
  }

  /** Whether an undo log could not record the attempt, so that the command must run again without logs. */
  get isAborted(): boolean {
    return this.changes.some(({ fields }) => fields.log?.isAborted);
  }

  /** Returns the error for a value that has aborted an undo log, if a run without logs would only refuse it too. */
  findRefusal(): DecoraftError | undefined {
    for (const { command, fields } of this.changes) {
      const fault = fields.log?.fault;
      if (fault !== undefined)
        return createRefusal(`${command.machine.name}.${command.invocation.method.name}`, fault);
    }
    return undefined;
  }

  /** Runs `work`, which calls {@link run}. If it throws, the fields of all instances are as before. */
  protect<Result>(work: () => Result): Result {
    const { fields } = this.first;
    try {
      fields.open();
      return this.first.command.machine.isTransactional ? interceptClones(fields.log, work) : work();
    } catch (thrown) {
      fields.log?.noteError(thrown);
      this.#undoFields();
      throw thrown;
    }
  }

  /** Like {@link protect}, but always undoes the changes. */
  rehearse<Result>(work: () => Result): Result {
    const result = this.protect(work);
    this.#undoFields();
    return result;
  }

  /** Traces the reads of all instances. Must directly precede {@link run}. */
  traceReads(reads: ReadTrace): void {
    this.#reads = reads;
    this.#traceFields(this.first);
  }

  #traceFields({ fields, participant }: Change): void {
    // Such fields may differ because of their code, and the digest does not show that yet.
    if (!this.#reads || participant.hasNewFields) return;
    fields.log?.traceReads(this.#reads, participant.machine.id ^ hashKey(participant.machine.key ?? ''));
  }

  /** Runs the method, and then `check`, whose errors the method must not be able to catch. */
  run(
    entities: MethodRunner & { beginAttempt(attempt: Attempt): void },
    check: (command: RunningCommand) => void,
  ): void {
    const { command, participant } = this.first;
    entities.beginAttempt(this);
    try {
      // A machine without rollback could not undo a nested command.
      command.run(command.machine.isTransactional ? entities : undefined);
      // The method may have caught the error.
      if (this.isAborted) throw ABORTED;
      check(command);
      participant.inspect?.(command);
    } catch (thrown) {
      const isFinal = thrown === ABORTED || !command.machine.isTransactional;
      throw isFinal ? thrown : detachError(command.group.codec, thrown);
    }
  }

  /**
   * Adds another entity, before its first command. This runs within the user's code, which a time limit may end at any
   * statement. So the change is listed before anything happens that a failure would have to undo.
   */
  join(visit: Visit, invocation: Invocation): Change {
    const { group, hasLogs, obstacles, onJoined } = this.#options;
    const outermost = this.first.command;
    const { totals } = outermost;
    const position = { ...outermost.position, isNested: true };
    const participant = visit.join(invocation, { obstacles, position });
    const { machine } = participant;
    machine.pending.reset(machine.instance);
    onJoined?.(machine);
    const tables = group.tables.open(machine, obstacles, totals);
    const parts = {
      group,
      position,
      obstacles,
      invocation,
      machine,
      tables,
      totals,
      trace: undefined,
      outermost,
    };
    const Fields = hasLogs ? LoggedFields : CheckpointedFields;
    const change = {
      participant,
      command: new RunningCommand(parts),
      fields: new Fields(machine, NO_OBSERVERS),
      isSettled: false,
    };
    this.changes.push(change);
    outermost.nested.push(change.command);
    change.fields.open();
    this.#traceFields(change);
    return change;
  }

  /**
   * Does all that can still fail after the method, and makes the fields of all instances final.
   *
   * An undo log cannot revert its commit. So the instances that may fail after that commit come first: they can be
   * rebuilt from their encoded states.
   */
  settle(digest: Digest): void {
    const { changes } = this;
    for (const change of changes) this.#inRealm(change, () => change.fields.prepare(change.command));
    this.hasFailedLate = true;
    for (const change of changes) if (change.participant.isRebuildable) this.#settle(change, digest);
    for (const { participant } of changes) participant.checkConstraints?.(changes);
    for (const change of changes) if (!change.isSettled) this.#settle(change, digest);
    this.hasFailedLate = false;
  }

  #settle(change: Change, digest: Digest): void {
    const { command, fields, participant } = change;
    rethrowFault();
    fields.commit();
    change.isSettled = true;
    fields.addChangesTo(digest);
    this.#inRealm(change, () => participant.prepare?.(command));
  }

  /** Storing an object runs its getters. The transaction has already entered the realm of the first instance. */
  #inRealm(change: Change, work: () => void): void {
    if (change === this.first) return work();
    const { machine, position } = change.command;
    runInRealm(findRealm(machine.instance), createFixedSources(position.time), work);
  }

  /** The transaction rolls back the first participant, because that takes part in all attempts. */
  #undoFields(): void {
    for (const change of this.changes) {
      if (!change.isSettled) change.fields.rollBack();
      if (change === this.first) continue;
      // A time limit may have ended the method without its `finally` blocks.
      setRunning(change.command.machine.instance, undefined);
      change.participant.rollBack?.();
    }
  }
}
