/**
 * Converts between the values and errors of a workflow's code, and the encoded form in which the journal keeps them.
 * Every replica must store the same bytes, so errors become `StableError`s, which have no stack and no cause.
 */
import {
  bytesToKey,
  DecoraftError,
  getErrorMessageWithoutCode,
  hasCode,
  keyToBytes,
} from '../../../base/index.js';
import { fromRunError, type RunStatus, type StableError } from '../../../protocol/index.js';
import { toRejection } from '../../replica/calls/operation.js';
import { checkReplySize, encodeStableError } from '../../replica/calls/replies.js';
import type { RunningCommand } from '../../replica/calls/running-command.js';
import type { Encoded, StepOutcome } from './journal.js';
import type { Completion } from './replay.js';
import { reportBug } from '../../state/bugs.js';

/** Encodes and decodes the values of a run. An instance belongs to one command, and must not outlive it. */
export class JournalCodec {
  readonly #command: RunningCommand;

  constructor(command: RunningCommand) {
    this.#command = command;
  }

  /**
   * @param description Names the value in the message of the error, such as `the arguments`.
   * @throws DecoraftError `InvalidArgument` if the value is too large, or is not data.
   */
  encode(value: unknown, description: string): Encoded {
    const bytes = this.#command.group.codec.encode(value);
    return bytesToKey(checkReplySize(bytes, description));
  }

  decode(encoded: Encoded): unknown {
    return this.#command.group.codec.decode(keyToBytes(encoded));
  }

  /** Returns the outcome of a step that returns `value`. Throws like {@link encode}. */
  encodeResult(value: unknown): StepOutcome {
    return { value: this.encode(value, 'the value') };
  }

  /** Encodes an error whose message is the same on every replica. Throws like {@link encode}. */
  encodeError(error: StableError): Encoded {
    return this.encode(error, 'the error');
  }

  /**
   * Encodes any thrown value. A message that may differ between replicas only goes to the leader's log.
   *
   * @param where Names the step or the method that threw.
   */
  encodeThrown(thrown: unknown, where: string): Encoded {
    return bytesToKey(encodeStableError(this.#command.group, thrown, where));
  }

  /** Returns a new copy of the result or the error that a step passes to the workflow. */
  decodeOutcome(outcome: StepOutcome): Completion {
    if (outcome.error === undefined) return { kind: 'returned', value: this.decode(outcome.value) };
    return { kind: 'threw', error: fromRunError(this.#decodeError(outcome.error)) };
  }

  /** Returns the status of a run whose workflow has just ended. A result that cannot be stored makes the run fail. */
  toEndStatus(completion: Completion, startedMs: number): RunStatus {
    const { machine, position } = this.#command.run;
    const where = `${machine.name}.run`;
    const endedMs = position.time;
    let encodedError: Encoded;
    try {
      if (completion.kind === 'returned') {
        // Encoding checks the type and the size of the result. Decoding makes a copy that the workflow cannot reach.
        const result = this.decode(this.encode(completion.value, `the result of ${where}`));
        return { state: 'completed', startedMs, endedMs, result };
      }
      reportBug(machine, 'run', completion.error);
      encodedError = this.#encodeUncaught(completion.error, where);
    } catch (refusal) {
      encodedError = this.encodeThrown(refusal, where);
    }
    const error = this.#decodeError(encodedError);
    return { state: error.code === 'Cancelled' ? 'cancelled' : 'failed', startedMs, endedMs, error };
  }

  /**
   * Encodes the error that has ended a workflow. Only `CommandRejected` and `Cancelled` keep their codes, and all other
   * errors become `CommandRejected`. Otherwise a client could mistake the `DeadlineExceeded` of a step for a timeout of
   * its own call, and repeat that call.
   */
  #encodeUncaught(thrown: unknown, where: string): Encoded {
    const keepsCode = thrown instanceof DecoraftError && hasCode(thrown, 'CommandRejected', 'Cancelled');
    if (!keepsCode) return this.encodeThrown(toRejection(thrown, where), where);
    return this.encodeError({
      code: thrown.code,
      message: getErrorMessageWithoutCode(thrown),
      data: thrown.data,
    });
  }

  #decodeError(encoded: Encoded): StableError {
    return this.decode(encoded) as StableError;
  }
}
