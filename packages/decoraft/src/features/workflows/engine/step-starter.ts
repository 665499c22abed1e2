/** Begins the steps that a workflow requests: records each in the journal, and sends its message, if any. */
import { bytesToKey, DecoraftError, getErrorMessageWithoutCode } from '../../../toolkit/base/index.js';
import { checkEntityKey, type StableError } from '../../../toolkit/protocol/index.js';
import { hashString } from '../../../toolkit/rows/index.js';
import { isTransient } from '../../../toolkit/state-machine/quotas/obstacles.js';
import type { JournalCodec } from './journal-codec.js';
import {
  createLimitError,
  getLimitUsage,
  getRules,
  type Journal,
  type Pause,
  putStep,
  QUERY_SERVICE,
  type Step,
  USAGE,
} from './journal.js';
import type { Playback } from './playback.js';
import type { AwaitedStep } from './replay.js';
import type { RunMessages } from './run-messages.js';
import type { MachineRequest, ServiceRequest, StepRequest } from './steps.js';
import { isInterrupted } from './waits.js';
import type { InstanceChange } from '../../../toolkit/state-machine/transaction/command.js';

export const CANCELLED: StableError = { code: 'Cancelled', message: 'the run was cancelled' };

/** The parts of a run that one command works with. */
export interface RunParts {
  readonly change: InstanceChange;
  readonly journal: Journal;
  readonly codec: JournalCodec;
  readonly messages: RunMessages;
}

export class StepStarter {
  readonly #parts: RunParts;
  readonly #playback: Playback;
  readonly #nowMs: number;

  constructor(parts: RunParts, playback: Playback) {
    this.#parts = parts;
    this.#playback = playback;
    this.#nowMs = parts.change.command.time;
  }

  /**
   * Begins a step that is new, or was refused earlier.
   *
   * @returns The pause of the run, if the step can never succeed with this code and these machines.
   * @throws DecoraftError If the group has no room for the step. That fails the whole command.
   */
  begin(number: number, awaited: AwaitedStep): Pause | undefined {
    const { codec, journal } = this.#parts;
    const { numbers } = this.#playback;
    const { branch, path, request } = awaited;
    const { kind, name } = request;
    const step: Step = { kind, name, path, startedMs: this.#nowMs, after: journal.order.length };
    if (request.undo) step.hasUndo = true;
    if (branch.undoes) step.undoes = numbers.get(branch.undoes.path);
    if ('args' in request && request.args.length <= getRules(journal).smallValueBytes)
      step.args = bytesToKey(request.args);

    const error = this.#findError(awaited);
    if (error) Object.assign(step, { outcome: codec.toErrorOutcome(error), endedMs: this.#nowMs });
    const pause = error ? undefined : this.#tryPerform(number, step, request);
    putStep(journal, number, step);
    numbers.set(path, number);
    return pause;
  }

  /** Returns the error of a step that throws without any effect. */
  #findError(awaited: AwaitedStep): StableError | undefined {
    const { journal } = this.#parts;
    const { branch, request } = awaited;
    if (isInterrupted(awaited) || branch.cancellation === 'abandoned') return CANCELLED;
    if (!journal.isAtLimit && !branch.undoes && getLimitUsage(journal, 1) > USAGE.throws) {
      journal.isAtLimit = true;
      return createLimitError(journal);
    }
    try {
      if ('key' in request && request.key !== undefined) checkEntityKey(request.target, request.key);
      return undefined;
    } catch (thrown) {
      // A key usually comes from the starter, whose bad input must not leave a paused run for an operator.
      return { code: 'InvalidArgument', message: getErrorMessageWithoutCode(thrown) };
    }
  }

  #tryPerform(number: number, step: Step, request: StepRequest): Pause | undefined {
    const { change, journal } = this.#parts;
    const { command } = change;
    try {
      this.#perform(number, step, request);
      return undefined;
    } catch (thrown) {
      if (!(thrown instanceof DecoraftError) || command.shortage?.isTooLarge) throw thrown;
      const isMissing = isTransient(command, thrown);
      // Nothing has happened before the first steps of `start`, so its caller receives the error.
      if (isMissing && command.cause === 'client') throw thrown;
      // Otherwise the command would wait for the missing receiver in its mailbox, and block the run's replies.
      command.transientError = undefined;
      step.block = 'refused';
      step.failures = (journal.steps[number]?.failures ?? 0) + 1;
      step.lastFailure = getErrorMessageWithoutCode(thrown);
      // The group activates a new machine or command at its first use, so the receiver may appear by itself.
      const { maxRetryMs, minRetryMs } = getRules(journal);
      const delayMs = Math.min(minRetryMs * 2 ** (step.failures - 1), maxRetryMs);
      const retryMs = isMissing ? this.#nowMs + delayMs : undefined;
      return { reason: `${step.name} cannot run: ${step.lastFailure}`, step: number, retryMs };
    }
  }

  #perform(number: number, step: Step, request: StepRequest): void {
    const { journal, messages } = this.#parts;
    if ('durationMs' in request) {
      step.dueMs = this.#nowMs + Math.max(0, request.durationMs);
      return;
    }
    if (request.kind === 'service') {
      step.idempotencyKey = this.#takeKey(request);
      step.call = { service: request.target, ...this.#describeCall(request), ...request.options };
      return;
    }
    const { firstName, key, kind, target } = request;
    if (key !== undefined) step.key = key;
    if (kind === 'command') {
      messages.sendStep(number, request, key);
    } else if (kind === 'query') {
      // The code of a query may differ between replicas. So only the leader runs it, and logs the result.
      const query = { machine: target, key, firstName, isGuarded: messages.isGuarded(request) };
      const { serviceDefaults } = getRules(journal);
      step.call = { service: QUERY_SERVICE, query, ...this.#describeCall(request), ...serviceDefaults };
    } else {
      // The backoff of a child that has not fitted a quota keeps growing.
      const failures = journal.steps[number]?.failures;
      if (failures) step.failures = failures;
      // After a restore, the same child gets the same ID and seed, and so repeats its calls with their keys.
      step.idempotencyKey = this.#takeKey(request);
      step.key = key ?? step.idempotencyKey;
      messages.sendStep(number, request, step.key, hashString(`${journal.seed} ${step.idempotencyKey}`));
    }
  }

  #describeCall({ args, method }: MachineRequest | ServiceRequest) {
    return { method, args: bytesToKey(args), readyMs: this.#nowMs };
  }

  #takeKey(request: MachineRequest | ServiceRequest): string {
    const key = 'key' in request ? request.key : undefined;
    const identity = [this.#parts.journal.seed, request.name, key, bytesToKey(request.args)];
    return this.#playback.takeKey(hashString(identity.join('\n')));
  }
}
