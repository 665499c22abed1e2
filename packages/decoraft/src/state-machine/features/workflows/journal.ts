/** The replicated state of one run. Times are log times. */
import type { LoggedPrincipal } from '../../../base/index.js';
import type { RunStatus } from '../../../protocol/index.js';
import type { CodePin } from '../../replica/calls/running-command.js';
import type { ServiceStepOptions, StepRequest } from './steps.js';

/** An encoded value, with one character per byte. Each replay decodes its own copy. */
export type Encoded = string;

/** Stands for the request to cancel in {@link Journal.order}. */
export const CANCELLATION = -1;

/** A run is stuck when a step has taken this much longer than it should. */
const STUCK_AFTER_MS = 60_000;

/** The part of a fingerprint that covers the `@workflow` method, with all code that it reaches. */
export const RUN_PART = 'command start';

export interface Journal extends CodePin {
  readonly args: Encoded;
  /** The caller of `start`. All steps run in its name. */
  readonly principal: LoggedPrincipal | undefined;
  /** Tells runs with the same ID apart. Known to services. */
  readonly uuid: string;
  /** The secret source of the workflow's random values. */
  readonly seed: Encoded;
  readonly steps: Step[];
  /** The numbers of the steps in the order in which they have ended. */
  readonly order: number[];
  /** The size of the encoded values in {@link steps}. */
  bytes: number;
  /** Whether the workflow has received the error for its limits. */
  isAtLimit: boolean;
  status: RunStatus;
  /** See {@link findStuckMs}, and {@link findReadyCall}. Indexes read these after every command. */
  stuckMs: number;
  readyCall: readonly [service: string, sinceMs: number] | undefined;
}

export interface Step {
  readonly kind: StepRequest['kind'];
  readonly name: string;
  /** The key of the entity that it calls. */
  key?: string;
  readonly startedMs: number;
  /** The end of a sleep, the timeout for a signal, or the next attempt of a service call that has failed. */
  dueMs?: number | undefined;
  /** Set while a service step is pending. */
  call?: ServiceCall | undefined;
  /** The failed attempts of a service step, and the reason of the last. Only for operators. */
  failures?: number;
  lastFailure?: string;
  endedMs?: number;
  /** Once it has ended: its result, or else its `StableError`. */
  value?: Encoded;
  error?: Encoded;
}

export interface ServiceCall extends Required<ServiceStepOptions> {
  readonly service: string;
  readonly method: string;
  readonly args: Encoded;
  readonly idempotencyKey: string;
  /** The time since which its next attempt may begin. */
  readyMs: number;
}

/** The result of a `@signal` method that the workflow has not received yet. */
export interface KeptSignal {
  readonly name: string;
  readonly value: Encoded;
}

/** Whether the leader should call the service of a step now. */
export function isReady(step: Step): step is Step & { readonly call: ServiceCall } {
  return step.call !== undefined && step.dueMs === undefined;
}

/** Returns the place of a run in the queue of service calls. */
export function findReadyCall(pending: readonly Step[]): Journal['readyCall'] {
  const call = pending.find(isReady)?.call;
  return call && [call.service, call.readyMs];
}

/** Returns the time from which a run counts as stuck, unless it proceeds. */
export function findStuckMs(pending: readonly Step[]): number {
  const expected = pending.map(({ call, dueMs, startedMs }) =>
    call ? startedMs + call.timeoutMs : (dueMs ?? startedMs),
  );
  return Math.min(...expected) + STUCK_AFTER_MS;
}
