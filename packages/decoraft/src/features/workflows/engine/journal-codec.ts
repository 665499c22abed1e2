/**
 * Converts between the values and errors of a workflow's code, and the encoded form in which the journal keeps them.
 * Every replica must store the same bytes, so errors become `StableError`s, which have no stack and no cause.
 */
import {
  bytesToKey,
  callGuard,
  DecoraftError,
  getErrorMessageWithoutCode,
} from '../../../toolkit/base/index.js';
import { type EndStatus, type RunError, type RunStatus } from '../../../toolkit/protocol/index.js';
import { toRejection } from '../../../toolkit/state-machine/instances/operation.js';
import { findTrimmedErrors } from '../../../toolkit/state-machine/machines/trim-output.js';
import { checkReplySize, encodeStableError } from '../../../toolkit/state-machine/supervision/replies.js';
import { getSemantics, type Semantics } from '../../../toolkit/state-machine/semantics/versions.js';
import type { Encoded, Journal, ParentStep, StepOutcome } from './journal.js';
import type { InstanceChange } from '../../../toolkit/state-machine/transaction/command.js';

interface JournalRecord {
  readonly journal: Journal | undefined;
}

/** Encodes the values of a run. An instance belongs to one command, and must not outlive it. */
export class JournalCodec {
  readonly #change: InstanceChange;
  readonly #record: JournalRecord;

  constructor(change: InstanceChange, record: JournalRecord) {
    this.#change = change;
    this.#record = record;
  }

  /** A run keeps the limits of its journal. Under a lower limit, it could never pass on a value that it has accepted. */
  get #semantics(): Semantics {
    const { journal } = this.#record;
    return journal ? getSemantics(journal.semanticsVersion) : this.#change.command.semantics;
  }

  /**
   * @param description Names the value in the message of the error, such as `the arguments`.
   * @throws DecoraftError `InvalidArgument` if the value is too large, or is not data.
   */
  encode(value: unknown, description: string): Encoded {
    return bytesToKey(checkReplySize(this.#change.group.codec.encode(value), description, this.#semantics));
  }

  /** Returns the outcome of a step that returns `value`. Throws like {@link encode}. */
  toValueOutcome(value: unknown): StepOutcome {
    return { kind: 'value', data: this.encode(value, 'the value') };
  }

  /** @param error Its message must be the same on every replica. */
  toErrorOutcome(error: RunError): StepOutcome {
    return { kind: 'error', data: this.encode(error, 'the error') };
  }

  /** Returns the outcome of a step that ends although its effect is unknown. */
  toIndeterminateOutcome(reason: string): StepOutcome {
    return this.toErrorOutcome({ code: 'Indeterminate', message: `${reason}; it may have had its effect` });
  }

  /** Returns the outcome of the step that has waited for this run. */
  toChildOutcome(status: EndStatus, { hasCancelled }: ParentStep): StepOutcome {
    if (status.state === 'completed') return this.toValueOutcome(status.result);
    if (status.state === 'failed' || hasCancelled) return this.toErrorOutcome(status.error);
    // The parent would take the error `Cancelled` for its own cancellation.
    const message = `the child run was ${status.state}`;
    return this.toErrorOutcome({
      code: 'CommandRejected',
      message,
      data: { code: 'child-stopped', message },
    });
  }

  /**
   * Converts the error that has ended a workflow. Only `CommandRejected` and `Cancelled` keep their codes, and all
   * other errors become `CommandRejected`. Otherwise a client could mistake the `DeadlineExceeded` of a step for a
   * timeout of its own call, and repeat that call.
   */
  toRunError(thrown: unknown): RunError {
    const { group, machine } = this.#change;
    const where = `${machine.name}.run`;
    const code = thrown instanceof DecoraftError ? thrown.code : undefined;
    if (code === 'Cancelled') return { code, message: getErrorMessageWithoutCode(thrown) };
    const rejection = code === 'CommandRejected' ? thrown : toRejection(thrown, where);
    return group.codec.decode(encodeStableError(group, this.#semantics, rejection, where)) as RunError;
  }
}

/**
 * Trims the data of an error that `run` declares. The journal keeps the error whole, as it keeps the result. So this
 * also covers the runs that have failed under an earlier release.
 */
export function trimRunError<Status extends RunStatus>(instance: object, status: Status): Status {
  // The table of a workflow has `run` as the command `start`.
  const declared = findTrimmedErrors(instance, 'start');
  if (!declared || !('error' in status) || status.error.code !== 'CommandRejected') return status;
  return { ...status, error: { ...status.error, data: declared.trim(status.error.data) } };
}

/** Returns an error that the caller of a command receives as `CommandRejected`, with `code` in its `data`. */
export function createRejection(code: string, message: string): Error {
  return callGuard.markForeign(Object.assign(new Error(message), { code }));
}
