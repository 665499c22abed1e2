/**
 * Advances a run, within one command. A generator cannot be stored, so every command that affects a run starts the
 * workflow from its first line:
 *
 * 1. The workflow receives the recorded outcomes of its steps, in their original order. That has no effects.
 * 2. Each step that the workflow then waits for begins, unless the journal has the step already.
 * 3. Each of these steps that needs no reply ends: a sleep that is due, or a wait whose signal has arrived. The
 *    workflow receives the outcome, and may request further steps, for which 2 and 3 repeat.
 */
import { assertInvariant, DecoraftError, type LoggedPrincipal, unreachable } from '../../../base/index.js';
import { fromRunError, RESUME, type StableError } from '../../../protocol/index.js';
import type { RunningCommand } from '../../replica/calls/running-command.js';
import { JournalCodec } from './journal-codec.js';
import {
  addPendingStep,
  addRefusedStep,
  CANCELLATION,
  type Encoded,
  type EndedStep,
  endStep,
  getDueMs,
  getEndedStep,
  getLimitUsage,
  isPending,
  type Journal,
  MAX_BYTES,
  MAX_STEPS,
  type PendingCommandStep,
  type PendingServiceStep,
  type PendingStep,
  type Step,
  type StepHeader,
  type StepOutcome,
} from './journal.js';
import { type AwaitedStep, type Completion, Replay } from './replay.js';
import {
  type CommandRequest,
  getStepName,
  isCancellable,
  type ServiceRequest,
  type SignalRequest,
} from './steps.js';
import { createWorkflowInstance } from './workflow-instance.js';

const AT_LIMIT: StableError = {
  code: 'InvalidArgument',
  message: `a run may have ${MAX_STEPS} steps, with ${MAX_BYTES} bytes of values; continue in a new run`,
};
const CANCELLED: StableError = { code: 'Cancelled', message: 'the run was cancelled' };

/** The result of a call of a `@signal` method, which the run keeps until the workflow receives it. */
export interface KeptSignal {
  readonly name: string;
  readonly value: Encoded;
}

export interface ExecutionOptions {
  readonly command: RunningCommand;
  readonly journal: Journal;
  /** The run's signals, the oldest first. The execution removes each signal that the workflow receives. */
  readonly signals: KeptSignal[];
  /**
   * The principal whose accepted work the messages of command steps continue. `undefined` makes these messages new work
   * of the running command's caller.
   */
  readonly onBehalfOf: LoggedPrincipal | undefined;
}

/** The point at which an execution has stopped. */
export type Progress =
  /** The workflow waits for these steps, the oldest first. */
  | { readonly kind: 'waiting'; readonly steps: readonly [PendingStep, ...PendingStep[]] }
  | { readonly kind: 'ended'; readonly completion: Completion };

/** One replay of a journal, and its continuation. Call {@link advance} once. */
export class Execution {
  readonly #command: RunningCommand;
  readonly #journal: Journal;
  readonly #signals: KeptSignal[];
  readonly #onBehalfOf: LoggedPrincipal | undefined;
  readonly #codec: JournalCodec;
  readonly #replay: Replay;
  /** The log time of the running command. */
  readonly #nowMs: number;
  /** The workflow's `context.time`: the end of the last step that it has received, or else the start of the run. */
  #workflowTimeMs: number;

  constructor({ command, journal, onBehalfOf, signals }: ExecutionOptions) {
    this.#command = command;
    this.#journal = journal;
    this.#signals = signals;
    this.#onBehalfOf = onBehalfOf;
    this.#codec = new JournalCodec(command);
    this.#nowMs = command.run.position.time;
    this.#workflowTimeMs = journal.status.startedMs;
    const instance = createWorkflowInstance(command, journal, () => this.#workflowTimeMs);
    const args = this.#codec.decode(journal.args) as unknown[];
    this.#replay = new Replay(instance.run(...args));
  }

  /**
   * Runs the workflow as far as it can go without a reply, and adds its steps and their outcomes to the journal.
   *
   * @throws DecoraftError `Internal` if the workflow does not repeat the steps of its journal. A transient error, such
   *   as that of a full mailbox, if a step cannot begin now.
   */
  advance(): Progress {
    this.#replayJournal();
    const [oldest, ...others] = this.#advanceAwaitedSteps();
    const { completion } = this.#replay;
    if (completion) return { kind: 'ended', completion };
    if (this.#isAboveFinalLimit())
      return { kind: 'ended', completion: { kind: 'threw', error: fromRunError(AT_LIMIT) } };
    assertInvariant(oldest !== undefined, 'a workflow that has not ended waits for a step');
    return { kind: 'waiting', steps: [oldest, ...others] };
  }

  /** Brings the workflow back to the point that the journal records. */
  #replayJournal(): void {
    for (const number of this.#journal.order) {
      if (number === CANCELLATION) this.#replay.cancel();
      else this.#deliver(number, getEndedStep(this.#journal, number));
    }
  }

  /** Begins the new steps, and ends every step that can end now. Returns the steps that remain pending. */
  #advanceAwaitedSteps(): readonly PendingStep[] {
    const pending: PendingStep[] = [];
    // Delivering an outcome may add steps to `awaited`. The iterator of a `Map` visits those steps too.
    for (const [number, awaited] of this.#replay.awaited) {
      if (this.#isAboveFinalLimit()) break;
      const step = this.#advanceStep(number, awaited);
      if (isPending(step)) pending.push(step);
      else this.#deliver(number, step);
    }
    return pending;
  }

  /** Begins a step if it is new, and ends it if it needs no reply. Returns the step as the journal then has it. */
  #advanceStep(number: number, awaited: AwaitedStep): Step {
    const step = this.#journal.steps[number] ?? this.#begin(number, awaited);
    if (!isPending(step)) return step;
    const outcome = this.#poll(number, step, awaited);
    return outcome ? endStep(this.#journal, number, outcome, this.#nowMs) : step;
  }

  /** Passes the outcome of a step to the workflow, which then runs until it waits again. */
  #deliver(number: number, step: EndedStep): void {
    const request = this.#replay.awaited.get(number)?.request;
    if (!request || getStepName(request) !== step.name) throw createMismatchError(number, step);
    this.#workflowTimeMs = step.endedMs;
    this.#replay.complete(number, this.#codec.decodeOutcome(step));
  }

  /** Whether the journal has also used up the room for a compensation. See `getLimitUsage`. */
  #isAboveFinalLimit(): boolean {
    return getLimitUsage(this.#journal) > 2;
  }

  /** Adds a new step to the journal. A step that exceeds a limit, or has an invalid argument, ends with an error. */
  #begin(number: number, awaited: AwaitedStep): Step {
    const journal = this.#journal;
    const { request } = awaited;
    const header = { kind: request.kind, name: getStepName(request), startedMs: this.#nowMs };
    const allowedUsage = journal.isAtLimit ? 2 : 1;
    if (getLimitUsage(journal, 1) > allowedUsage) {
      journal.isAtLimit = true;
      return addRefusedStep(journal, header, this.#codec.encodeError(AT_LIMIT));
    }
    try {
      const step = this.#createPendingStep(number, header, awaited);
      addPendingStep(journal, step);
      return step;
    } catch (thrown) {
      // A transient error must not become the outcome of a step. It fails the whole command, which can be repeated.
      if (!(thrown instanceof DecoraftError) || this.#command.isTransient(thrown)) throw thrown;
      return addRefusedStep(journal, header, this.#codec.encodeThrown(thrown, header.name));
    }
  }

  /**
   * Returns the record of a new step. For a command step, also sends the message.
   *
   * @throws DecoraftError For an invalid key or argument, and for a transient condition.
   */
  #createPendingStep(number: number, header: StepHeader, { path, request }: AwaitedStep): PendingStep {
    switch (request.kind) {
      case 'command':
        return this.#sendCommand(number, header, request);
      case 'service':
        return this.#createServiceStep(header, request, path);
      case 'sleep':
      case 'signal':
        return { ...header, kind: request.kind, dueMs: this.#nowMs + Math.max(0, request.durationMs) };
      default:
        return unreachable(request);
    }
  }

  /** Sends the message of a command step. The outcome of the command comes back as a call of `$resume`. */
  #sendCommand(number: number, header: StepHeader, request: CommandRequest): PendingCommandStep {
    const { args, firstName, key, method, target } = request;
    this.#command.timers.schedule(this.#nowMs, {
      delayMs: 0,
      method,
      args,
      to: { machine: target, key, firstName },
      reply: { method: RESUME, args: [this.#journal.uuid, number] },
      onBehalfOf: this.#onBehalfOf,
    });
    return key === undefined ? { ...header, kind: 'command' } : { ...header, kind: 'command', key };
  }

  /** Returns the record of a service step. The leader makes the call later, because a command may do no I/O. */
  #createServiceStep(header: StepHeader, request: ServiceRequest, path: string): PendingServiceStep {
    const call = {
      service: request.target,
      method: request.method,
      args: this.#codec.encode(request.args, `the arguments of ${header.name}`),
      idempotencyKey: `${this.#journal.uuid}-${path}`,
      readyMs: this.#nowMs,
      ...request.options,
    };
    return { ...header, kind: 'service', call };
  }

  /**
   * Applies a cancellation, the kept signals and the time to a pending step, in this order.
   *
   * @returns The outcome with which the step ends now, or `undefined` if the step remains pending.
   */
  #poll(number: number, step: PendingStep, { branch, request }: AwaitedStep): StepOutcome | undefined {
    if (branch.hasPendingCancellation && isCancellable(request))
      return { error: this.#codec.encodeError(CANCELLED) };
    const isDue = getDueMs(step) <= this.#nowMs;
    switch (request.kind) {
      case 'sleep':
        return isDue ? this.#codec.encodeResult(undefined) : undefined;
      case 'signal':
        return this.#takeSignal(request) ?? (isDue ? this.#createTimeout(request) : undefined);
      case 'command':
      case 'service':
        if (isDue) this.#endBackoff(number, step);
        return undefined;
      default:
        return unreachable(request);
    }
  }

  /** Removes the oldest kept signal with the requested name, if any, and returns its value as an outcome. */
  #takeSignal(request: SignalRequest): StepOutcome | undefined {
    const at = this.#signals.findIndex(({ name }) => name === request.name);
    const [signal] = at < 0 ? [] : this.#signals.splice(at, 1);
    return signal && { value: signal.value };
  }

  #createTimeout({ durationMs, name }: SignalRequest): StepOutcome {
    const message = `the signal ${name} did not arrive within ${durationMs} ms`;
    return { error: this.#codec.encodeError({ code: 'DeadlineExceeded', message }) };
  }

  /** Makes a service step ready for its next attempt. The step goes to the end of the queue of service calls. */
  #endBackoff(number: number, step: PendingStep): void {
    // Among calls, only a service step can be due. So the workflow now requests a call where it had requested a wait.
    if (step.kind !== 'service') throw createMismatchError(number, step);
    step.dueMs = undefined;
    step.call.readyMs = this.#nowMs;
  }
}

/**
 * Returns the error for a workflow that is not deterministic: a replay has requested other steps than the journal has.
 */
function createMismatchError(number: number, step: Step): DecoraftError {
  const problem = `step ${number} was ${step.name}, but the workflow does not repeat it`;
  return new DecoraftError('Internal', `${problem}; use only its arguments, its steps and this.context`);
}
