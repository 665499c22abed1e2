/**
 * The journal of a run: its arguments, its steps and their outcomes. Together with the workflow's code, the journal
 * determines what the run does next. All times are log times.
 *
 * The journal is replicated state. Its hash covers the names of the properties and their order.
 */
import { assertInvariant, type LoggedPrincipal } from '../../../base/index.js';
import type { RunStatus } from '../../../protocol/index.js';
import type { CodePin } from '../../replica/calls/running-command.js';
import type { ServiceStepOptions, StepRequest } from './steps.js';

/** The entry of {@link Journal.order} that records a call of `cancel()`. No step has this number. */
export const CANCELLATION = -1;

/** The limit on the number of steps in a journal. See {@link getLimitUsage} for its effect. */
export const MAX_STEPS = 1_000;

/** The limit on {@link Journal.bytes}. See {@link getLimitUsage} for its effect. */
export const MAX_BYTES = 4 * 2 ** 20;

/** A run counts as stuck when one of its steps has taken this much longer than expected. */
const STUCK_AFTER_MS = 60_000;

/**
 * The part of a class's fingerprint that covers the `@workflow` method and all code that the method reaches. A run
 * stores the hash of this part at its start, and only replays on code with the same hash.
 */
export const RUN_PART = 'command start';

/**
 * An encoded value, as a string with one character per byte. The journal keeps values encoded, so that a workflow which
 * changes a value cannot affect the next replay.
 */
export type Encoded = string;

/** The record of one run. The inherited fields name the code that the run began with. */
export interface Journal extends CodePin {
  /** The list of arguments of `start`. */
  readonly args: Encoded;
  /** The caller of `start`, in whose name all steps run. `undefined` without authentication. */
  readonly principal: LoggedPrincipal | undefined;
  /**
   * Distinguishes this run from an expired run that had the same ID. Not a secret: services receive the UUID as a part
   * of their idempotency keys.
   */
  readonly uuid: string;
  /** The seed of the workflow's random values. Unlike the UUID, the seed is never sent to a service. */
  readonly seed: Encoded;
  /** The steps in the order in which they began. The position of a step in this list is its number. */
  readonly steps: Step[];
  /** The numbers of the steps in the order in which they ended, and any {@link CANCELLATION}. Replays follow it. */
  readonly order: number[];
  /** The total size of the outcomes of ended steps, and of the arguments of pending service steps. */
  bytes: number;
  /** Whether a step has thrown because the journal exceeded a limit. Later steps may begin, to compensate. */
  isAtLimit: boolean;
  status: RunStatus;
  /** The result of {@link findStuckMs}. Stored, because the index `$running` reads it after every command. */
  stuckMs: number;
  /** The result of {@link findReadyCall}. Stored, because the index `$calls` reads it after every command. */
  readyCall: readonly [service: string, sinceMs: number] | undefined;
}

/** A step as the journal records it. `endedMs` tells whether it has ended, and `kind` what it does. */
export type Step = PendingStep | EndedStep;

export type PendingStep = PendingCommandStep | PendingServiceStep | PendingWaitStep;

/** The fields that a step of any kind has from its beginning. */
export interface StepHeader {
  readonly kind: StepRequest['kind'];
  /** The name that operators see: `accounts.withdraw`, `sleep`, or the name of a signal. */
  readonly name: string;
  readonly startedMs: number;
}

interface PendingHeader extends StepHeader {
  readonly endedMs?: undefined;
}

/** A step that has sent a message to a machine, and waits for the reply. */
export interface PendingCommandStep extends PendingHeader {
  readonly kind: 'command';
  /** The key of the receiver, if the receiver is an entity. Only shown to operators. */
  readonly key?: string;
}

/** A step that waits until the leader has called a service, and has logged the outcome. */
export interface PendingServiceStep extends PendingHeader, Attempts {
  readonly kind: 'service';
  readonly call: ServiceCall;
  /** The end of the backoff after a failed attempt. `undefined` while the leader may call the service. */
  dueMs?: number | undefined;
}

/** A step of `sleep` or `receive`. */
export interface PendingWaitStep extends PendingHeader {
  readonly kind: 'sleep' | 'signal';
  /** The end of the sleep, or the timeout of the wait for a signal. `Infinity` if the wait has no timeout. */
  readonly dueMs: number;
}

/** A step with its outcome. The optional fields remain from the pending step, for operators. */
export type EndedStep = StepHeader &
  StepOutcome &
  Readonly<Attempts> & { readonly endedMs: number; readonly key?: string };

/** The result that a step returns to the workflow, or the `StableError` that it throws. */
export type StepOutcome =
  | { readonly value: Encoded; readonly error?: undefined }
  | { readonly error: Encoded; readonly value?: undefined };

/** The failed attempts of a service step. Both fields are absent until the first attempt fails. */
interface Attempts {
  failures?: number;
  /** The error message of the latest failed attempt. Operators see it, but the workflow never does. */
  lastFailure?: string;
}

/** The data with which the leader makes an attempt of a service step. */
export interface ServiceCall extends Required<ServiceStepOptions> {
  readonly service: string;
  readonly method: string;
  readonly args: Encoded;
  /** Equal in all attempts of this step, and different from the key of any other step. */
  readonly idempotencyKey: string;
  /** The time at which the step began, or its latest backoff ended. The leader makes the oldest calls first. */
  readyMs: number;
}

export function isPending(step: Step): step is PendingStep {
  return step.endedMs === undefined;
}

/** Returns the step if it is a service step that the leader should call now: pending, and not in a backoff. */
export function asReadyStep(step: Step): PendingServiceStep | undefined {
  return isPending(step) && step.kind === 'service' && step.dueMs === undefined ? step : undefined;
}

/** Returns the time at which the run's timer must handle a step. `Infinity` if the step needs no timer. */
export function getDueMs(step: PendingStep): number {
  return step.kind === 'command' ? Infinity : (step.dueMs ?? Infinity);
}

/** Returns the step with a number from {@link Journal.order}. */
export function getEndedStep(journal: Journal, number: number): EndedStep {
  const step = journal.steps[number];
  assertInvariant(step?.endedMs !== undefined, 'the order of a journal only lists steps that have ended');
  return step;
}

/** Records a step that has just begun, under the next number. */
export function addPendingStep(journal: Journal, step: PendingStep): void {
  journal.steps.push(step);
  if (step.kind === 'service') journal.bytes += step.call.args.length;
}

/** Records a step that could not begin, under the next number. The step has had no effect, and throws `error`. */
export function addRefusedStep(journal: Journal, header: StepHeader, error: Encoded): EndedStep {
  const step = { ...header, error, endedMs: header.startedMs };
  journal.order.push(journal.steps.length);
  journal.steps.push(step);
  journal.bytes += error.length;
  return step;
}

/** Records the outcome of a pending step. From now on, every replay passes this outcome to the workflow. */
export function endStep(journal: Journal, number: number, outcome: StepOutcome, endedMs: number): EndedStep {
  const step = journal.steps[number];
  assertInvariant(step !== undefined && isPending(step), 'only a pending step can end');
  // A service step drops its call, because the arguments may be large and no further attempt needs them.
  const kept = step.kind === 'service' ? { ...step, call: undefined } : step;
  const freedBytes = step.kind === 'service' ? step.call.args.length : 0;
  const ended = { ...kept, ...outcome, endedMs };
  journal.steps[number] = ended;
  journal.order.push(number);
  journal.bytes += (outcome.value ?? outcome.error).length - freedBytes;
  return ended;
}

/**
 * Returns the size of a journal as a multiple of {@link MAX_STEPS} or of {@link MAX_BYTES}, whichever is greater.
 *
 * The first step that begins above 1 throws. The workflow may catch that error, and compensate with further steps.
 * Above 2, the run fails.
 *
 * @param addedSteps The number of steps that the caller is about to add.
 */
export function getLimitUsage(journal: Journal, addedSteps = 0): number {
  return Math.max((journal.steps.length + addedSteps) / MAX_STEPS, journal.bytes / MAX_BYTES);
}

/** Returns the place of a run in the queue of service calls, which is that of its first call that is not in a backoff. */
export function findReadyCall(pending: readonly PendingStep[]): Journal['readyCall'] {
  for (const step of pending) {
    const call = asReadyStep(step)?.call;
    if (call) return [call.service, call.readyMs];
  }
  return undefined;
}

/** Returns the time from which a run counts as stuck if these steps are still pending. May be `Infinity`. */
export function findStuckMs(pending: readonly PendingStep[]): number {
  return Math.min(...pending.map(getExpectedEndMs)) + STUCK_AFTER_MS;
}

/** Returns the time by which a step ends if nothing fails. */
function getExpectedEndMs(step: PendingStep): number {
  if (step.kind === 'command') return step.startedMs;
  if (step.kind === 'service') return step.startedMs + step.call.timeoutMs;
  return step.dueMs;
}
