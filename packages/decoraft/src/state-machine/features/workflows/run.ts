/**
 * Implements the commands of a run, which `Workflow` declares and documents. Most have the same two parts: they record
 * an event, such as a reply or a signal, and then call `#advance` to let the workflow react.
 *
 * Every command is a transaction. If it throws at any point, the journal, the signals and the timer stay unchanged.
 */
import { ANONYMOUS, bytesToKey, DecoraftError, type LoggedPrincipal } from '../../../base/index.js';
import { canonicalKey } from '../../../protocol/index.js';
import type { Running } from '../../api/machine.js';
import { RunningCommand } from '../../replica/calls/running-command.js';
import { Execution, type KeptSignal } from './execution.js';
import { JournalCodec } from './journal-codec.js';
import {
  asReadyStep,
  CANCELLATION,
  type Encoded,
  endStep,
  findReadyCall,
  findStuckMs,
  getDueMs,
  isPending,
  type Journal,
  type PendingServiceStep,
  type PendingStep,
  RUN_PART,
  type ServiceCall,
  type StepOutcome,
} from './journal.js';
import type { Completion } from './replay.js';
import { RunTimer, type TimerRecord } from './run-timer.js';

/** The limit on the number of signals with one name that a run keeps for its workflow. */
const MAX_KEPT_SIGNALS = 100;

/** The limit on the total size of the signals with one name that a run keeps for its workflow. */
const MAX_KEPT_SIGNAL_BYTES = 2 ** 20;

/** A backoff doubles at most this often, because `1 << 31` is negative. */
const MAX_DOUBLINGS = 30;

/** The reply of a machine or a service to a step. */
export interface StepReply {
  /**
   * - `value`: the step returns `data`.
   * - `error`: the step throws `data`, which is a `StableError`.
   * - `failure`: an attempt of a service step has failed, and may be repeated. `data` is the reason, as a string.
   */
  readonly kind: 'value' | 'error' | 'failure';
  /** An encoded value. */
  readonly data: Uint8Array;
}

/** The decision of an operator about a pending step. `Workflow.resolveStep` explains each value. */
type Resolution = 'retry' | 'fail' | 'complete' | 'reject';

/** The whole state of a run's entity. */
export interface RunRecord extends TimerRecord {
  /** `undefined` until the run starts. The entity may exist before that, to keep early signals. */
  journal: Journal | undefined;
  /** The signals that the workflow has not received yet, the oldest first. */
  signals: KeptSignal[];
}

/** The operations on the state of a run. Each command creates its own `Run`. */
export class Run {
  readonly #command: RunningCommand;
  readonly #record: RunRecord;
  readonly #codec: JournalCodec;
  readonly #timer: RunTimer;
  /** The time for which the entity stays after the end of the run, or after a signal for a run that has not started. */
  readonly #retentionMs: number;
  /** The log time of the running command. */
  readonly #nowMs: number;

  constructor(command: Running, record: RunRecord, retentionMs: number) {
    // The code of a workflow only has the substitute for a command that `createWorkflowInstance` provides.
    if (!(command instanceof RunningCommand))
      throw new DecoraftError(
        'InvalidArgument',
        'a workflow cannot call its own commands; throw an error to end it',
      );
    this.#command = command;
    this.#record = record;
    this.#codec = new JournalCodec(command);
    this.#timer = new RunTimer(command, record);
    this.#retentionMs = retentionMs;
    this.#nowMs = command.run.position.time;
  }

  start(args: readonly unknown[]): void {
    const encodedArgs = this.#codec.encode(args, 'the arguments');
    if (this.#record.journal) return this.#assertSameStart(this.#record.journal, args);
    const journal = this.#createJournal(encodedArgs);
    this.#record.journal = journal;
    // An early signal may have set the timer that removes the entity.
    this.#timer.cancel();
    // The first steps and the timer are new work of the caller, so the limits on new work may refuse the start.
    this.#advanceOnBehalfOf(undefined, journal);
  }

  /**
   * Records the reply to a step. Ignores the reply if the step has ended, or belongs to an expired run with the same
   * ID. Such replies are normal: the old and the new leader may both have called a service.
   */
  reply(uuid: string, number: number, { data, kind }: StepReply): void {
    const journal = this.#findRunningJournal();
    const step = journal && findPendingStep(journal, number);
    if (!step || uuid !== journal.uuid) return this.#ignoreCommand();
    const encoded = bytesToKey(data);
    if (kind === 'failure')
      this.#recordFailedAttempt(journal, number, step, String(this.#codec.decode(encoded)));
    else endStep(journal, number, kind === 'value' ? { value: encoded } : { error: encoded }, this.#nowMs);
    this.#advance(journal);
  }

  /** Handles the timer: continues a running run, and removes any other entity whose retention has ended. */
  wake(): void {
    const journal = this.#findRunningJournal();
    if (journal) return this.#advanceWithNewTimer(journal);
    // An operator can retry an older timer that had failed. That call must not remove the entity early.
    if (!this.#timer.isInFuture) this.#command.destroy();
  }

  /** Keeps the result of a `@signal` method, and passes it to the workflow if a step waits for it. */
  signal(name: string, result: unknown): void {
    const { journal } = this.#record;
    if (journal && journal.status.state !== 'running')
      throw createRejection('run-ended', `the run has ended: it is ${journal.status.state}`);
    this.#record.signals.push({ name, value: this.#codec.encode(result, `the signal ${name}`) });
    if (journal) this.#advance(journal);
    else this.#timer.expireAfter(this.#retentionMs);
    // The limits are checked last, because a signal that the workflow has just received takes no room.
    assertSignalsFit(this.#record.signals, name);
  }

  /** Records the first request to cancel a running run. Returns whether the run was running. */
  cancel(): boolean {
    const journal = this.#findRunningJournal();
    if (journal && !journal.order.includes(CANCELLATION)) {
      journal.order.push(CANCELLATION);
      this.#advance(journal);
    } else {
      this.#ignoreCommand();
    }
    return journal !== undefined;
  }

  resolveStep(number: number, action: Resolution, outcome: unknown): void {
    const journal = this.#findRunningJournal();
    const step = journal && findPendingStep(journal, number);
    if (!step) throw new DecoraftError('NotFound', `the run has no pending step ${number}`);
    if (action === 'retry') requireServiceStep(step).dueMs = this.#nowMs;
    else endStep(journal, number, this.#createOperatorOutcome(step, action, outcome), this.#nowMs);
    this.#advanceWithNewTimer(journal);
  }

  #findRunningJournal(): Journal | undefined {
    const { journal } = this.#record;
    return journal?.status.state === 'running' ? journal : undefined;
  }

  /**
   * Ends a command that has nothing to do. A successful command creates its entity if there is none, and without a
   * timer that empty entity would never expire. So this removes it again.
   */
  #ignoreCommand(): void {
    if (!this.#timer.isSet) this.#command.destroy();
  }

  #createJournal(args: Encoded): Journal {
    const { context, group, run } = this.#command;
    const { code, release, releaseId } = group.pins.pin(run.machine.id, RUN_PART);
    return {
      code,
      releaseId,
      release,
      args,
      principal: copyLoggedPrincipal(run.position.principal),
      uuid: context.randomUUID(),
      seed: context.randomUUID().replaceAll('-', ''),
      steps: [],
      order: [],
      bytes: 0,
      isAtLimit: false,
      status: { state: 'running', startedMs: this.#nowMs, step: '' },
      stuckMs: Infinity,
      readyCall: undefined,
    };
  }

  /** Throws unless this call of `start` repeats the call that has created the journal. */
  #assertSameStart(journal: Journal, args: readonly unknown[]): void {
    const hasSameArguments = canonicalKey(this.#codec.decode(journal.args)) === canonicalKey(args);
    const hasSameCaller = journal.principal?.id === this.#command.run.position.principal?.id;
    if (!hasSameArguments || !hasSameCaller)
      throw createRejection(
        'run-exists',
        'a run with this ID has other arguments or another caller; choose a new ID',
      );
  }

  /** Starts the backoff of a service step, or ends the step if the failed attempt was its last. */
  #recordFailedAttempt(journal: Journal, number: number, pending: PendingStep, reason: string): void {
    const step = asReadyStep(pending);
    // Two leaders may report a failure for the same attempt. The second report finds the step in its backoff.
    if (!step) return;
    const failures = (step.failures ?? 0) + 1;
    step.failures = failures;
    step.lastFailure = reason;
    if (failures < step.call.maxAttempts) {
      step.dueMs = this.#nowMs + drawBackoffMs(step.call, failures, this.#command.context.random());
    } else {
      const outcome = this.#createIndeterminateOutcome(`${step.name} has failed ${failures} times`);
      endStep(journal, number, outcome, this.#nowMs);
    }
  }

  /** Returns the outcome that an operator has chosen for a step with `resolveStep`. */
  #createOperatorOutcome(
    step: PendingStep,
    action: Exclude<Resolution, 'retry'>,
    resultOrCode: unknown,
  ): StepOutcome {
    const message = `an operator has ended the step ${step.name}`;
    if (action === 'fail') return this.#createIndeterminateOutcome(message);
    requireServiceStep(step);
    if (action === 'complete') return this.#codec.encodeResult(resultOrCode);
    const data = { code: resultOrCode, message };
    return { error: this.#codec.encodeError({ code: 'CommandRejected', message, data }) };
  }

  /** Returns the outcome of a step that ends although its effect is unknown. */
  #createIndeterminateOutcome(reason: string): StepOutcome {
    const message = `${reason}; it may have had its effect`;
    return { error: this.#codec.encodeError({ code: 'Indeterminate', message }) };
  }

  /** Like `#advance`, but never keeps the stored timer, which may have fired or failed already. */
  #advanceWithNewTimer(journal: Journal): void {
    this.#timer.cancel();
    this.#advance(journal);
  }

  /** Continues a run after its start. Its messages and its timer belong to the starter, not to the current caller. */
  #advance(journal: Journal): void {
    // A run that began without authentication has no starter. If the current caller has a principal, the run continues
    // as `ANONYMOUS`. Otherwise its steps would run with the rights of, for example, the sender of a signal.
    const caller = this.#command.run.position.principal;
    const starter = journal.principal ?? (caller ? ANONYMOUS : undefined);
    this.#advanceOnBehalfOf(copyLoggedPrincipal(starter), journal);
  }

  /**
   * Runs the workflow as far as it can go, and then updates the status, the timer and the fields that indexes read.
   *
   * @param onBehalfOf The owner of the new messages and of the timer. `undefined` makes them new work of the caller.
   */
  #advanceOnBehalfOf(onBehalfOf: LoggedPrincipal | undefined, journal: Journal): void {
    const { signals } = this.#record;
    const progress = new Execution({ command: this.#command, journal, signals, onBehalfOf }).advance();
    if (progress.kind === 'ended') return this.#end(journal, progress.completion);
    const { steps } = progress;
    journal.status = { state: 'running', startedMs: journal.status.startedMs, step: steps[0].name };
    journal.stuckMs = findStuckMs(steps);
    journal.readyCall = findReadyCall(steps);
    this.#timer.wakeBy(Math.min(...steps.map(getDueMs)), onBehalfOf);
  }

  /** Ends the run. The journal stays until the retention has ended, for clients and operators to read. */
  #end(journal: Journal, completion: Completion): void {
    journal.status = this.#codec.toEndStatus(completion, journal.status.startedMs);
    journal.stuckMs = Infinity;
    journal.readyCall = undefined;
    this.#record.signals = [];
    this.#timer.expireAfter(this.#retentionMs);
  }
}

function findPendingStep(journal: Journal, number: number): PendingStep | undefined {
  const step = journal.steps[number];
  return step && isPending(step) ? step : undefined;
}

/** Returns the step if it is a service step. For steps of other kinds, an operator may only choose `fail`. */
function requireServiceStep(step: PendingStep): PendingServiceStep {
  if (step.kind === 'service') return step;
  throw new DecoraftError('InvalidArgument', `${step.name} is not a service call; it can only fail`);
}

/**
 * Returns the pause before the next attempt of a service step: between half of the exponential backoff and all of it.
 * The random part spreads out the retries of runs that have failed at the same time.
 *
 * @param random A number from 0 to 1.
 */
function drawBackoffMs({ backoffMs, maxBackoffMs }: ServiceCall, failures: number, random: number): number {
  const doublings = Math.min(failures - 1, MAX_DOUBLINGS);
  const longestMs = Math.min(maxBackoffMs, backoffMs * (1 << doublings));
  return (longestMs * (1 + random)) / 2;
}

/**
 * Throws if a run keeps too many signals with this name. Each name has its own limits, so that a flood of one signal
 * cannot keep out another signal that the run waits for.
 */
function assertSignalsFit(signals: readonly KeptSignal[], name: string): void {
  const kept = signals.filter((signal) => signal.name === name);
  const keptBytes = kept.reduce((sum, { value }) => sum + value.length, 0);
  if (kept.length > MAX_KEPT_SIGNALS || keptBytes > MAX_KEPT_SIGNAL_BYTES)
    throw createRejection(
      'too-many-signals',
      `the run has not received ${kept.length - 1} earlier signals ${name}; retry later`,
    );
}

/** Returns a deep copy of a principal, because the state of an entity must share no object with messages and timers. */
function copyLoggedPrincipal(principal: LoggedPrincipal | undefined): LoggedPrincipal | undefined {
  if (!principal) return undefined;
  const { id, quotas, roles } = principal;
  return quotas ? { id, roles: [...roles], quotas: { ...quotas } } : { id, roles: [...roles] };
}

/** Returns an error that the caller of the command receives as `CommandRejected`, with `code` in its `data`. */
function createRejection(code: string, message: string): Error {
  return Object.assign(new Error(message), { code });
}
