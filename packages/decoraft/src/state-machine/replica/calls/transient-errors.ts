/**
 * # Transient errors
 *
 * Some checks of a running command may pass later: the queue of messages is full, an index is being built, or
 * the receiver of a message is not deployed yet. Such an error reaches the user's method like any other, and the
 * method may catch it or wrap it. So the command's position also keeps the first one, in
 * `CommandPosition.transientError`, and the cause of the command decides what follows:
 *
 * - A **client** receives `Overloaded` itself if the method has let it through, so that it repeats the command.
 * - A **message or timer** is rolled back and waits, even if the method has caught the error. Otherwise the load of
 *   the group would decide what accepted work does.
 * - **`sessionEnded()`** runs again at a later entry if it has failed while an index was being built.
 */
import { DecoraftError } from '../../../base/index.js';
import type { CommandPosition, CommandRun } from './running-command.js';

/**
 * Runs a check whose error is transient, and keeps that error. A machine without rollback cannot run its command
 * again, so its method only receives the error.
 */
export function demand<Result>({ machine, position }: CommandRun, check: () => Result): Result {
  try {
    return check();
  } catch (thrown) {
    if (machine.isTransactional) position.transientError ??= DecoraftError.from(thrown);
    throw thrown;
  }
}

/** Returns the error for the client of a command that has thrown. */
export function chooseClientError({ transientError }: CommandPosition, thrown: unknown): unknown {
  const isPushedBack = transientError?.code === 'Overloaded' && (thrown as Error).cause === transientError;
  return isPushedBack ? transientError : thrown;
}
