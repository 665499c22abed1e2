/** The parts of a workflow that the generator, nodes and clients agree on: see `state-machine/features/workflows/`. */
import { DecoraftError, hasCode } from '../base/index.js';
import type { StableError } from './messages.js';

/** The internal command of every workflow that receives the outcomes of its steps. */
export const RESUME = '$resume';

export type RunState = 'running' | 'completed' | 'failed' | 'cancelled';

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
      readonly state: 'completed';
      readonly startedMs: number;
      readonly endedMs: number;
      readonly result: Result;
    }
  | {
      readonly state: 'failed' | 'cancelled';
      readonly startedMs: number;
      readonly endedMs: number;
      readonly error: RunError;
    };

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
