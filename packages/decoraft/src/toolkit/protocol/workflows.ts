/** The parts of a workflow that the generator, nodes and clients agree on: see `features/workflows/engine/`. */
import { DecoraftError, hasCode } from '../base/index.js';
import type { StableError } from './messages.js';

/** The internal command of every workflow that receives the outcomes of its steps. */
export const RESUME = '$resume';

/** The internal command of every workflow that runs its code. */
export const ADVANCE = '$advance';

/** The internal command of every workflow with which a parent stops its child. */
export const STOP = '$stop';

export type RunState = 'running' | 'paused' | 'completed' | 'failed' | 'cancelled' | 'terminated';

/** The arguments of `Workflow.manage`. */
export type RunAction = 'pause' | 'resume' | 'upgrade' | 'restart' | 'abort';

export interface RunActionOptions {
  readonly step?: number | undefined;
  readonly isDryRun?: boolean | undefined;
  readonly ignoresArguments?: boolean | undefined;
}

/** The parts of the `DecoraftError` that has ended a run. */
export interface RunError {
  readonly code: string;
  readonly message: string;
  /** For `CommandRejected`: the `message`, `code` and `data` of the thrown error. */
  readonly data?: unknown;
}

/** The progress of a run. Times are in milliseconds since 1970. */
export type RunStatus<Result = unknown> =
  | {
      readonly state: 'running';
      readonly startedMs: number;
      /** The name of its oldest pending step: `shows.reserve`, `sleep`, or that of a signal. */
      readonly step: string;
    }
  | {
      /** The run has not ended, but waits for an operator, usually because of a bug. */
      readonly state: 'paused';
      readonly startedMs: number;
      readonly reason: string;
    }
  | {
      readonly state: 'completed';
      readonly startedMs: number;
      readonly endedMs: number;
      readonly result: Result;
    }
  | {
      readonly state: 'failed' | 'cancelled' | 'terminated';
      readonly startedMs: number;
      readonly endedMs: number;
      readonly error: RunError;
    };

export type EndStatus = Extract<RunStatus, { readonly endedMs: number }>;

export function hasEnded(status: RunStatus): status is EndStatus {
  return 'endedMs' in status;
}

/** An error of the class `Declared`, as a workflow or a client receives it. */
export type Rejection<Declared> = DecoraftError & {
  readonly code: 'CommandRejected';
  readonly data: Pick<Declared, keyof Declared & ('code' | 'data')> & { readonly message: string };
};

export function isWorkflow({
  operations,
}: {
  readonly operations: readonly { readonly name: string }[];
}): boolean {
  return operations.some(({ name }) => name === RESUME);
}

/** Whether an operation is an index that only the engine reads. Lists of methods leave it out. */
export function isEngineIndex({ name }: { readonly name: string }): boolean {
  return name === '$calls' || name === '$running';
}

/** Converts the `error` of a {@link RunStatus} to the error that `result()` throws, for `plainMessage` and guards. */
export function fromRunError({ code, data, message }: RunError): DecoraftError {
  return new DecoraftError(code as StableError['code'], message, { data });
}

/**
 * Whether a machine, a service or a workflow has thrown an error with this code.
 *
 * @example
 * ```ts
 * if (isRejected<Declined>(error, 'declined')) return error.data.data.reason;
 * ```
 */
export function isRejected<Declared extends { readonly code: string | number }>(
  error: unknown,
  code: Declared['code'],
): error is Rejection<Declared> {
  return hasCode(error, 'CommandRejected') && Object((error as DecoraftError).data).code === code;
}
