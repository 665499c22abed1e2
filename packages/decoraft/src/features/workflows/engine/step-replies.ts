/** Records the replies to steps in the journal. Runs no code of the workflow. */
import { bytesToKey } from '../../../toolkit/base/index.js';
import type { Call, StableError } from '../../../toolkit/protocol/index.js';
import { describeDoubt } from './execution.js';
import {
  createLimitError,
  endStep,
  findReadyCall,
  getLimitUsage,
  getRules,
  isPending,
  type Pause,
  type ServiceCall,
  type Step,
  type StepOutcome,
  USAGE,
} from './journal.js';
import type { RunParts } from './step-starter.js';

/** A backoff doubles at most this often, because `1 << 31` is negative. */
const MAX_DOUBLINGS = 30;

/** The reply of a machine, a service or a child run to a step. */
export interface StepReply {
  /**
   * - `value`: the step returns `data`. For all other kinds, `data` is a `StableError`.
   * - `error`: the step throws.
   * - `failure`: an attempt has failed, and another may succeed.
   * - `refused`: the call has had no effect, and cannot succeed without other code.
   * - `unusable`: the call has had its effect, but its outcome cannot be stored.
   */
  readonly kind: 'value' | 'error' | 'failure' | 'refused' | 'unusable';
  /** An encoded value. */
  readonly data: Uint8Array;
}

type Parts = Omit<RunParts, 'messages'>;

/**
 * @param number The step; `undefined` if the reply is the error of the command that runs the workflow's code.
 * @returns The pause of the run, if the reply causes one.
 */
export function recordReply(
  parts: Parts,
  number: number | undefined,
  { data, kind }: StepReply,
): Pause | undefined {
  const { change, journal } = parts;
  const readError = (): StableError => change.group.codec.decode(data) as StableError;
  const readMessage = (): string => readError().message;
  if (number === undefined) return { reason: `the workflow cannot continue: ${readMessage()}` };
  const step = journal.steps[number];
  if (!step || !isPending(step)) return undefined;
  journal.changed.push(number);
  if (kind === 'error' && step.kind === 'child' && isIndeterminate(readError())) {
    // The child has left a call without an outcome, so the undos of its parent must wait too.
    if (step.hasUndo) return block(number, step);
    return recordOutcome(parts, number, step, { kind: 'unknown', data: bytesToKey(data) });
  }
  if (kind === 'value' || kind === 'error')
    return recordOutcome(parts, number, step, { kind, data: bytesToKey(data) });
  // Two leaders may report a failure for the same attempt. The second report finds the step in its backoff.
  if (step.call && !findReadyCall(step)) return undefined;
  const hadAttempts = step.kind === 'service' && step.failures !== undefined;
  step.failures = (step.failures ?? 0) + 1;
  step.lastFailure = readMessage();
  if (kind === 'failure' && step.kind === 'child') return postponeChild(parts, number, step);
  if (kind === 'failure') return recordFailure(parts, number, step);
  step.block = kind === 'unusable' || hadAttempts ? 'in-doubt' : 'refused';
  return { reason: `${step.name} cannot succeed: ${step.lastFailure}`, step: number };
}

function isIndeterminate({ data }: StableError): boolean {
  return Object(data).code === 'Indeterminate';
}

function recordOutcome(parts: Parts, number: number, step: Step, outcome: StepOutcome): Pause | undefined {
  const { codec, change, journal } = parts;
  const fits =
    outcome.data.length <= getRules(journal).smallValueBytes || getLimitUsage(journal) <= USAGE.dropsResults;
  if (!fits && step.hasUndo) return block(number, step);
  endStep(
    journal,
    step,
    fits ? outcome : codec.toErrorOutcome(createLimitError(journal)),
    change.command.time,
  );
  return undefined;
}

/** Starts the backoff of a call, or ends its attempts if the failed one was its last. */
function recordFailure({ codec, change, journal }: Parts, number: number, step: Step): Pause | undefined {
  const { call, failures = 0, hasUndo, name } = step;
  const { time } = change.command;
  if (call && failures < call.maxAttempts) {
    step.dueMs = time + drawBackoffMs(call, failures, change.context.random());
    return undefined;
  }
  // Without an outcome, the run cannot decide whether the undo is needed.
  if (hasUndo) return block(number, step);
  const { data } = codec.toIndeterminateOutcome(`${name} has failed ${failures} times`);
  endStep(journal, step, { kind: 'unknown', data }, time);
  return undefined;
}

/** Pauses a run whose child does not fit its user's quotas. Other runs may end, so it tries again by itself. */
function postponeChild({ change, journal }: Parts, number: number, step: Step): Pause {
  const { failures = 1, lastFailure, name } = step;
  const delayMs = drawBackoffMs(getRules(journal).serviceDefaults, failures, change.context.random());
  step.block = 'refused';
  return {
    reason: `${name} cannot start yet: ${lastFailure}`,
    step: number,
    retryMs: change.command.time + delayMs,
  };
}

function block(number: number, step: Step): Pause {
  step.block = 'in-doubt';
  return describeDoubt(number, step.name);
}

/**
 * Returns the pause before the next attempt of a call: between half of the exponential backoff and all of it.
 * The random part spreads out the retries of runs that have failed at the same time.
 *
 * @param random A number from 0 to 1.
 */
function drawBackoffMs(
  { backoffMs, maxBackoffMs }: Pick<ServiceCall, 'backoffMs' | 'maxBackoffMs'>,
  failures: number,
  random: number,
): number {
  const doublings = Math.min(failures - 1, MAX_DOUBLINGS);
  const longestMs = Math.min(maxBackoffMs, backoffMs * (1 << doublings));
  return (longestMs * (1 + random)) / 2;
}

/** Proposed by the leader: runs the internal command that passes the outcome of a service call to a workflow. */
export interface ServiceReplyProposal {
  readonly kind: 'workflows.reply';
  readonly call: Call;
}
