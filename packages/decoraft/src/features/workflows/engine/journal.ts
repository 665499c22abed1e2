/**
 * The journal of a run: its arguments, its steps and their outcomes. Together with the workflow's code, the
 * journal determines what the run does next. All times are log times.
 *
 * The journal is replicated state. Its hash covers the names of the properties and their order.
 */
import { assertInvariant, type LoggedPrincipal } from '../../../toolkit/base/index.js';
import type { RunStatus, StableError } from '../../../toolkit/protocol/index.js';
import type { CodePin } from '../../../toolkit/state-machine/machines/definition.js';
import type { ServiceStepOptions, StepRequest } from './steps.js';
import { getSemantics, type Semantics } from '../../../toolkit/state-machine/semantics/versions.js';

/** The stages of a journal that keeps growing, in multiples of its limits: see {@link getLimitUsage}. */
export const USAGE = {
  /** One step throws. The workflow may catch that error, and run further steps. */
  throws: 1,
  /** The code is abandoned, and the undos run. */
  aborts: 2,
  /** The large results of calls that were still pending are not stored. */
  dropsResults: 3,
  /** Even an undo begins no further step. */
  pauses: 4,
} as const;

/** A run counts as stuck when one of its steps has taken this much longer than expected. */
export const STUCK_AFTER_MS = 60_000;

/** The name under which the query steps of all runs wait in the queue of service calls. */
export const QUERY_SERVICE = 'decoraft.queries';

/**
 * The part of a class's fingerprint that covers the `@workflow` method and all code that the method reaches.
 * A run stores the hash of this part, and only replays on code with the same hash.
 */
export const RUN_PART = 'command start';

/**
 * An encoded value, as a string with one character per byte. The journal keeps values encoded, so that a
 * workflow which changes a value cannot affect the next replay.
 */
export type Encoded = string;

/**
 * An input of the workflow: the outcome of the step with this number, a cancellation, or an abort. `skip-undo`
 * precedes the abort of a run that has paused by itself.
 */
export type RunEvent = number | 'cancel' | 'abort' | 'abort-at-limit' | 'skip-undo';

/** The record of one run. The inherited fields name its code. */
export interface Journal extends CodePin {
  /** The arguments of `start`, or of the latest `continueAsNew`. */
  readonly args: readonly unknown[];
  /** The caller of `start`, in whose name all steps run. `undefined` without authentication. */
  readonly principal: LoggedPrincipal | undefined;
  /** Distinguishes this journal from an earlier one with the same run ID, whose replies may still arrive. */
  readonly uuid: string;
  /** The secret from which the random values, the idempotency keys and the seeds of children follow. */
  readonly seed: Encoded;
  readonly createdMs: number;
  /** Every replay must take the same course, so the journal keeps the semantics under which it was created. */
  readonly semanticsVersion: number;
  /** Set after `continueAsNew`: the number of earlier journals, and a hash of the arguments of `start`. */
  readonly continued: { readonly count: number; readonly startHash: string } | undefined;
  /** The step of another run that waits for the end of this one. */
  parent: ParentStep | undefined;
  /** The steps in the order in which they began. The position of a step in this list is its number. */
  readonly steps: Step[];
  /** The inputs of the workflow, in the order in which each replay passes them on. */
  order: RunEvent[];
  /** The numbers of the steps that have changed since the code last ran. */
  readonly changed: number[];
  /** Identifies the command that has last run the code, if a node may keep that replay: see `playback.ts`. */
  revision: string | undefined;
  /** The total size of the stored arguments and outcomes of steps. */
  bytes: number;
  /** Whether a step has thrown because the journal exceeded a limit. */
  isAtLimit: boolean;
  status: RunStatus;
  pause: Pause | undefined;
  /** The time from which the run counts as stuck. Stored, because the index `$running` reads it. */
  stuckMs: number;
  /** The place of the run in the queue of service calls, which is that of its first ready call. */
  readyCall: readonly [service: string, sinceMs: number] | undefined;
}

/** The cause of the state `paused`. */
export interface Pause {
  /** The text for `status`. It must be equal on all replicas, so it quotes no error of the JavaScript engine. */
  readonly reason: string;
  /** The step that cannot continue, if there is one. */
  readonly step?: number | undefined;
  /** The time at which the run continues by itself, because the cause may be gone by then. */
  readonly retryMs?: number | undefined;
  readonly isByOperator?: true;
}

/** Names a step in the call of `$resume` that carries its outcome. */
export interface StepTicket {
  /** See {@link Journal.uuid}. */
  readonly uuid: string;
  /** The number of the step; absent for the failure of `$advance`. */
  readonly step?: number;
  /** For the start of a child: the registered name of the parent's workflow, and the child's seed. */
  readonly child?: { readonly parent: string; readonly seed: string };
}

export interface ParentStep {
  readonly machine: string;
  readonly id: string;
  readonly uuid: string;
  readonly step: number | undefined;
  /** Whether the parent has cancelled this run, and so expects the error `Cancelled`. */
  hasCancelled: boolean;
}

/** A step as the journal records it. An optional field is absent unless it applies, to keep journals small. */
export interface Step {
  readonly kind: StepRequest['kind'];
  /** See `StepRequest.name`. */
  readonly name: string;
  /** See `AwaitedStep.path`. A replay finds the step by this path. */
  readonly path: string;
  readonly startedMs: number;
  /** The length of {@link Journal.order} when the step began. */
  readonly after: number;
  /** The key of the entity, or the ID of the child run. */
  key?: string;
  /** The list of arguments of a call, up to `smallValueBytes`. */
  args?: Encoded;
  /** For a service or a child: equal in all attempts of this step, and different for any other request. */
  idempotencyKey?: string;
  hasUndo?: true;
  /** The number of the step that this one takes back. */
  undoes?: number | undefined;
  /** Set for a service or a query, for as long as another attempt is possible. */
  call?: ServiceCall | undefined;
  /** The end of a sleep, the timeout of a wait for a signal, or the end of a call's backoff. */
  dueMs?: number | undefined;
  /** The number of failed attempts. */
  failures?: number;
  /** The error message of the latest failed attempt. Operators see it, but the workflow never does. */
  lastFailure?: string;
  /** Whether this run has cancelled the child. */
  isStopping?: true;
  /**
   * Set while the step cannot succeed, which pauses the run.
   *
   * - `refused`: the step has had no effect. It begins again when the run resumes, possibly with other code.
   * - `in-doubt`: it may have had its effect, but has no outcome. A service is called again with the same key.
   */
  block?: 'refused' | 'in-doubt' | undefined;
  outcome?: StepOutcome | undefined;
  endedMs?: number | undefined;
  /** Set if an operator has started the run again from here or earlier. Replays ignore the step. */
  isDiscarded?: true;
}

/** The result that a step returns to the workflow, or the `StableError` that it throws. */
export interface StepOutcome {
  /** `unknown` is an error, after attempts that may have had their effect. */
  readonly kind: 'value' | 'error' | 'unknown';
  readonly data: Encoded;
}

/** The data with which the leader makes an attempt of a service step or a query step. */
export interface ServiceCall extends Required<ServiceStepOptions> {
  /** {@link QUERY_SERVICE} for a query. */
  readonly service: string;
  readonly method: string;
  readonly args: Encoded;
  readonly query?: {
    readonly machine: string;
    readonly key: string | undefined;
    readonly firstName: string;
    /** Whether the receiver's `access` must admit the starter of the run. */
    readonly isGuarded: boolean;
  };
  /** The time at which the step began, or its latest backoff ended. The leader makes the oldest calls first. */
  readyMs: number;
}

export function isPending(step: Step): boolean {
  return step.endedMs === undefined && !step.isDiscarded;
}

export function hasBlockedStep({ steps }: Journal): boolean {
  return steps.some((step) => step.block !== undefined && isPending(step));
}

/** Returns the call that the leader should make now for a step, if any. */
export function findReadyCall(step: Step): ServiceCall | undefined {
  return isPending(step) && step.dueMs === undefined && !step.block ? step.call : undefined;
}

/** Returns the registered name of the machine or service that a step calls. */
export function getTarget({ name }: Step): string {
  return name.slice(0, name.lastIndexOf('.'));
}

export function getStep(journal: Journal, number: number): Step {
  const step = journal.steps[number];
  assertInvariant(step !== undefined, 'a journal never loses a step');
  return step;
}

/** Stores a step that has just begun: under the next number, or in place of a refused step. */
export function putStep(journal: Journal, number: number, step: Step): void {
  const refused = journal.steps[number];
  journal.bytes += weighStep(step) - (refused ? weighStep(refused) : 0);
  if (refused) journal.steps[number] = step;
  else journal.steps.push(step);
}

/** Records the outcome of a step. The workflow receives it later, when {@link Journal.order} lists it. */
export function endStep(journal: Journal, step: Step, outcome: StepOutcome, endedMs: number): void {
  const bytesBefore = weighStep(step);
  step.outcome = outcome;
  step.endedMs = endedMs;
  if (step.block) step.block = undefined;
  if (step.call && outcome.kind !== 'unknown') step.call = undefined;
  journal.bytes += weighStep(step) - bytesBefore;
}

function weighStep({ args, call, outcome }: Step): number {
  return (call?.args ?? args ?? '').length + (outcome?.data.length ?? 0);
}

/**
 * Returns the size of a journal as a multiple of its limits.
 *
 * @param addedSteps The number of steps that the caller is about to add.
 */
export function getLimitUsage(journal: Journal, addedSteps = 0): number {
  const { maxBytes, maxSteps } = getRules(journal);
  return Math.max((journal.steps.length + addedSteps) / maxSteps, journal.bytes / maxBytes);
}

/** Returns the time from which a pending step counts as stuck. A child run reports its own problems. */
export function getStuckMs({ call, dueMs = Infinity, kind, startedMs }: Step): number {
  if (call) return startedMs + call.timeoutMs + STUCK_AFTER_MS;
  return (kind === 'command' ? startedMs : dueMs) + STUCK_AFTER_MS;
}

export function getRules({ semanticsVersion }: Journal): Semantics['workflows'] {
  return getSemantics(semanticsVersion).workflows;
}

export function createLimitError(journal: Journal): StableError {
  const { maxBytes, maxSteps } = getRules(journal);
  return {
    code: 'InvalidArgument',
    message: `a run may have ${maxSteps} steps, with ${maxBytes} bytes of values; use continueAsNew or child runs`,
  };
}
