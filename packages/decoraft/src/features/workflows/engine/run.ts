/**
 * Implements the commands of a run, which `Workflow` declares and documents.
 *
 * Only `start` and `advance` run the workflow's code. The other commands record an event, such as a reply or a
 * signal, and send the run a message that calls `advance`. So no bug of the workflow can roll back the record of
 * a charge. Events that arrive together share one such message.
 */
import { ANONYMOUS, getActor, type LoggedPrincipal, withAttribution } from '../../../toolkit/base/index.js';
import {
  canonicalKey,
  type EndStatus,
  hasEnded,
  operationId,
  type RunError,
} from '../../../toolkit/protocol/index.js';
import { hashString } from '../../../toolkit/rows/index.js';
import { trimCommandOutput } from '../../../toolkit/state-machine/machines/trim-output.js';
import { findCallOwner } from '../../../toolkit/state-machine/timers/attribution.js';
import { Execution, type Progress } from './execution.js';
import { createRejection, JournalCodec, trimRunError } from './journal-codec.js';
import {
  hasBlockedStep,
  isPending,
  type Journal,
  type Pause,
  RUN_PART,
  type Step,
  type StepTicket,
  STUCK_AFTER_MS,
} from './journal.js';
import { readParent, RunMessages } from './run-messages.js';
import { RunTimer, type TimerRecord } from './run-timer.js';
import { keepSignal, type SignalRecord } from './signals.js';
import { recordReply, type StepReply } from './step-replies.js';
import type { InstanceChange } from '../../../toolkit/state-machine/transaction/command.js';

/** The whole state of a run's entity, apart from the fields of the user's class. */
export interface RunRecord extends TimerRecord, SignalRecord {
  /** `undefined` until the run starts. The entity may exist before that, to keep early signals. */
  journal: Journal | undefined;
  /** Whether a message that calls `advance` is pending. */
  isAdvancing: boolean;
  /** A copy of the declared owner in the entity's header, which an access rule cannot read. */
  owner?: string;
}

type JournalOrigin = Pick<Journal, 'args' | 'continued' | 'parent' | 'principal' | 'seed'>;

const TERMINATED: RunError = { code: 'Cancelled', message: 'the run was terminated' };

export function createRunRecord(): RunRecord {
  return { journal: undefined, isAdvancing: false, queues: [], signalCount: 0, timer: undefined };
}

/** The operations on the state of a run. Each command creates its own `Run`. */
export class Run {
  readonly change: InstanceChange;
  readonly record: RunRecord;
  readonly codec: JournalCodec;
  readonly #timer: RunTimer;
  /** The time for which the entity stays after the end of the run, or after an early signal. */
  readonly #retentionMs: number;
  /** The log time of the running command. */
  readonly #nowMs: number;

  constructor(change: InstanceChange, record: RunRecord, retentionMs: number) {
    this.change = change;
    this.record = record;
    this.codec = new JournalCodec(change, record);
    this.#timer = new RunTimer(change, record);
    this.#retentionMs = retentionMs;
    this.#nowMs = change.command.time;
  }

  start(args: readonly unknown[]): void {
    const { command, context } = this.change;
    const { parent, seed = context.randomUUID().replaceAll('-', '') } = readParent(this.change) ?? {};
    if (this.record.journal) return this.#repeatStart(this.record.journal, args, parent);
    // Encoding checks the size.
    this.codec.encode(args, 'the arguments');
    const { principal: caller } = command;
    const principal = copyLoggedPrincipal(caller && { ...caller, owner: findCallOwner(command) });
    const journal = this.#createJournal({ args, principal, seed, parent, continued: undefined }, this.#nowMs);
    // An early signal may have set the timer that removes the entity.
    this.#timer.cancel();
    // The first steps and the timer are new work of the caller, so the limits on new work may refuse the start.
    this.#execute(journal, undefined);
  }

  /** Lets the workflow react to the recorded events, unless the run is paused. */
  advance(): void {
    this.record.isAdvancing = false;
    const journal = this.#findOpenJournal();
    if (journal && !journal.pause) this.#execute(journal, this.#getStarter(journal));
  }

  /**
   * Records the reply to a step. Ignores the reply if the step has ended, or belongs to an earlier journal. Such
   * replies are normal: the old and the new leader may both have called a service.
   */
  reply({ step, uuid }: StepTicket, reply: StepReply): void {
    if (step === undefined) this.record.isAdvancing = false;
    const journal = this.#findOpenJournal();
    if (journal?.uuid !== uuid) return;
    const wasBlocked = journal.pause !== undefined && hasBlockedStep(journal);
    const pause = recordReply({ change: this.change, codec: this.codec, journal }, step, reply);
    if (pause) this.pause(journal, pause);
    else if (wasBlocked && this.#mayResume(journal)) this.resume(journal);
    else this.#requestAdvance(journal);
  }

  /** Whether a late outcome has ended the last step for which the run has paused. */
  #mayResume(journal: Journal): boolean {
    const { resumesAfterLateOutcome } = this.change.command.semantics.workflows;
    return resumesAfterLateOutcome && !journal.pause?.isByOperator && !hasBlockedStep(journal);
  }

  /** Handles the timer: continues a run, and removes any other entity whose retention has ended. */
  wake(): void {
    // An operator can retry an older timer that had failed. That call must not remove the entity early.
    if (this.#timer.isInFuture) return;
    const journal = this.#findOpenJournal();
    if (!journal) return this.change.destroy();
    const retryMs = journal.pause?.retryMs ?? Infinity;
    if (retryMs <= this.#nowMs) return this.resume(journal);
    this.#timer.cancel();
    this.#timer.wakeBy(retryMs, this.#getStarter(journal));
    this.#requestAdvance(journal);
  }

  /** Throws unless the run can take a signal now. */
  assertTakesSignals({ beforeStart = false }: { readonly beforeStart?: boolean }): void {
    const status = this.record.journal?.status;
    if (!status && !beforeStart)
      throw createRejection('run-not-started', 'no run has this ID; send the signal after its start');
    if (status && hasEnded(status))
      throw createRejection('run-ended', `the run has ended: it is ${status.state}`);
  }

  /** Keeps the result of a `@signal` method until the workflow receives it. */
  signal(name: string, result: unknown): void {
    const { journal } = this.record;
    keepSignal(this.record, name, this.codec.encode(result, `the signal ${name}`), this.change.command);
    if (journal) this.#requestAdvance(journal);
    else this.#timer.expireAfter(this.#retentionMs);
  }

  /** Records the first request to cancel a run. Returns false if the run has ended. */
  cancel(): boolean {
    const journal = this.#findOpenJournal();
    if (journal && !journal.order.includes('cancel')) {
      this.change.command.cleanup = 'begins';
      journal.order.push('cancel');
      this.#requestAdvance(journal);
    }
    return journal !== undefined;
  }

  /** Ends a run and its children without running their code. Returns false if the run has ended. */
  terminate(): boolean {
    const journal = this.#findOpenJournal();
    if (!journal) return false;
    this.change.command.cleanup = 'begins';
    for (const step of journal.steps) this.stopChild(journal, step, 'terminate');
    this.#end(journal, { state: 'terminated', ...this.#getTimes(journal), error: { ...TERMINATED } });
    return true;
  }

  /** Does nothing unless the step waits for a child. */
  stopChild(journal: Journal, step: Step, how: 'cancel' | 'terminate'): void {
    if (step.kind === 'child' && isPending(step) && !step.block)
      this.#openMessages(journal).stopChild(step, how);
  }

  /** Stops a child for its parent. The ID may belong to another run, if the start of the child was refused. */
  stop(parentUuid: string, how: 'cancel' | 'terminate'): void {
    const journal = this.#findOpenJournal();
    if (journal?.parent?.uuid !== parentUuid) return;
    journal.parent.hasCancelled = true;
    this.change.command.cleanup = 'begins';
    if (how === 'terminate') return void this.terminate();
    // A parent cancels only once. That must also reach a child which has caught another caller's cancellation.
    journal.order.push('cancel');
    this.#requestAdvance(journal);
  }

  /** Stops the code and the service calls of a run. Replies and signals are still recorded. */
  pause(journal: Journal, pause: Pause): void {
    if (journal.pause?.isByOperator) return;
    journal.pause = pause;
    journal.status = { state: 'paused', startedMs: journal.status.startedMs, reason: pause.reason };
    journal.stuckMs = Infinity;
    journal.readyCall = undefined;
    journal.revision = undefined;
    this.#timer.wakeBy(pause.retryMs ?? Infinity, this.#getStarter(journal));
    if (pause.isByOperator) return;
    const { key, name: machine } = this.change.machine;
    this.change.group.effects.addEffects([{ kind: 'run-paused', machine, key, reason: pause.reason }]);
  }

  /** Continues a run from a new playback. Also replaces its timer and its message, which may have failed. */
  resume(journal: Journal): void {
    const step = journal.steps.find(isPending)?.name ?? '';
    journal.pause = undefined;
    journal.status = { state: 'running', startedMs: journal.status.startedMs, step };
    journal.revision = undefined;
    this.#timer.cancel();
    this.#timer.wakeBy(Infinity, this.#getStarter(journal));
    this.record.isAdvancing = false;
    this.#requestAdvance(journal);
  }

  /**
   * Returns the journal of a run that has not ended. A successful command creates its entity if there is none,
   * and without a timer that empty entity would never expire. So this also removes such an entity again.
   */
  #findOpenJournal(): Journal | undefined {
    const { journal } = this.record;
    if (!journal && !this.#timer.isSet) this.change.destroy();
    // A cancelled run must reach its end, although its user may have no room for the last steps.
    const { command } = this.change;
    if (command.principal?.quotas && journal?.order.includes('cancel')) command.cleanup ??= 'continues';
    return journal && !hasEnded(journal.status) ? journal : undefined;
  }

  #requestAdvance(journal: Journal): void {
    if (journal.pause || this.record.isAdvancing) return;
    this.record.isAdvancing = true;
    this.#openMessages(journal).sendAdvance();
    // The message may have to wait for room. The run must show as stuck then.
    if (journal.stuckMs > this.#nowMs + 2 * STUCK_AFTER_MS) journal.stuckMs = this.#nowMs + STUCK_AFTER_MS;
  }

  /** @param onBehalfOf The principal of the messages and the timer. `undefined` makes them new work of the caller. */
  #execute(journal: Journal, onBehalfOf: LoggedPrincipal | undefined): void {
    const { codec, change, record } = this;
    const messages = new RunMessages(change, journal, onBehalfOf);
    const progress = new Execution({ change, journal, codec, messages }, record).advance();
    if (change.newOwner !== undefined) record.owner = change.newOwner;
    if (progress.kind !== 'returned' && progress.kind !== 'threw')
      this.#timer.wakeBy(progress.kind === 'waiting' ? progress.dueMs : Infinity, onBehalfOf);
    this.#recordProgress(journal, progress);
  }

  #recordProgress(journal: Journal, progress: Progress): void {
    if (progress.kind === 'waiting') {
      journal.status = { state: 'running', startedMs: journal.status.startedMs, step: progress.step };
      journal.stuckMs = progress.stuckMs;
      journal.readyCall = progress.readyCall;
    } else if (progress.kind === 'paused') {
      this.pause(journal, progress.pause);
    } else if (progress.kind === 'continue') {
      this.#continueAsNew(journal, progress.args);
    } else if (progress.kind === 'returned') {
      this.#end(journal, { state: 'completed', ...this.#getTimes(journal), result: progress.value });
    } else {
      const error = this.codec.toRunError(progress.error);
      const state = error.code === 'Cancelled' ? 'cancelled' : 'failed';
      this.#end(journal, { state, ...this.#getTimes(journal), error });
    }
  }

  #createJournal(origin: JournalOrigin, startedMs: number): Journal {
    const { command, context, group, machine } = this.change;
    const { code, release, releaseId } = group.pins.pin(machine.id, RUN_PART);
    const { args, continued, parent, principal, seed } = origin;
    this.record.journal = {
      code,
      releaseId,
      release,
      args,
      principal,
      uuid: context.randomUUID(),
      seed,
      createdMs: this.#nowMs,
      semanticsVersion: command.semantics.version,
      continued,
      parent,
      steps: [],
      order: [],
      changed: [],
      revision: undefined,
      bytes: 0,
      isAtLimit: false,
      status: { state: 'running', startedMs, step: '' },
      pause: undefined,
      stuckMs: Infinity,
      readyCall: undefined,
    };
    return this.record.journal;
  }

  #continueAsNew(previous: Journal, args: readonly unknown[]): void {
    const { parent, principal, status } = previous;
    const continued = { count: (previous.continued?.count ?? 0) + 1, startHash: getStartHash(previous) };
    // The seed follows from the previous one, so that a restored run repeats its calls with their idempotency keys.
    const seed = hashString(`${previous.seed} continued`);
    const journal = this.#createJournal({ args, principal, seed, parent, continued }, status.startedMs);
    if (previous.order.includes('cancel')) journal.order.push('cancel');
    this.#requestAdvance(journal);
  }

  /** Accepts a `start` that repeats the first one. A parent then waits for the existing run. */
  #repeatStart(journal: Journal, args: readonly unknown[], parent: Journal['parent']): void {
    const { status } = journal;
    if (parent?.uuid === journal.uuid)
      throw createRejection('run-exists', 'a run cannot be its own child; choose another ID, or omit it');
    const hasSameArguments = getStartHash(journal) === hashString(canonicalKey(args));
    const hasSameCaller = getActor(journal.principal) === getActor(this.change.command.principal);
    const hasOtherParent = parent && journal.parent && !hasEnded(status);
    if (!hasSameArguments || !hasSameCaller || hasOtherParent)
      throw createRejection(
        'run-exists',
        'a run with this ID has other arguments or another caller; choose a new ID',
      );
    if (!parent) return;
    journal.parent = parent;
    if (hasEnded(status)) this.#replyToParent(journal, status);
  }

  /** Ends the run. The journal stays until the retention has ended, for clients and operators to read. */
  #end(journal: Journal, status: EndStatus): void {
    journal.status = status;
    journal.pause = undefined;
    journal.stuckMs = Infinity;
    journal.readyCall = undefined;
    this.record.queues = [];
    this.#timer.expireAfter(this.#retentionMs);
    this.#replyToParent(journal, status);
  }

  #replyToParent(journal: Journal, status: EndStatus): void {
    const { parent } = journal;
    if (!parent) return;
    // The parent receives the same result and error as a client. Only the query `status` has the type of that result.
    const { machine } = this.change;
    const schema = machine.operations.get(operationId('status'))?.result;
    const declared = schema ? (trimCommandOutput(machine, schema, status) as EndStatus) : status;
    const outcome = this.codec.toChildOutcome(trimRunError(machine.instance, declared), parent);
    this.#openMessages(journal).replyToParent(parent, outcome);
  }

  #getTimes({ status }: Journal): Pick<EndStatus, 'endedMs' | 'startedMs'> {
    return { startedMs: status.startedMs, endedMs: this.#nowMs };
  }

  #openMessages(journal: Journal): RunMessages {
    return new RunMessages(this.change, journal, this.#getStarter(journal));
  }

  /** Returns the principal of the messages and the timer of a run that has started. */
  #getStarter(journal: Journal): LoggedPrincipal | undefined {
    // A run that began without authentication has no starter. If the current caller has a principal, the run
    // continues as `ANONYMOUS`. Otherwise its steps would run with the rights of the sender of a signal.
    const caller = this.change.command.principal;
    return copyLoggedPrincipal(journal.principal ?? (caller ? ANONYMOUS : undefined));
  }
}

function getStartHash({ args, continued }: Journal): string {
  return continued?.startHash ?? hashString(canonicalKey(args));
}

/** Returns a deep copy, because the state of an entity must share no object with messages and timers. */
function copyLoggedPrincipal(principal: LoggedPrincipal | undefined): LoggedPrincipal | undefined {
  if (!principal) return undefined;
  const { id, quotas, roles } = principal;
  return withAttribution({ id, roles: [...roles], ...(quotas && { quotas: { ...quotas } }) }, principal);
}
