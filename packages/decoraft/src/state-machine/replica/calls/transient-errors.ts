/**
 * # Transient errors
 *
 * Some checks of a running command may pass later. There are two kinds:
 *
 * - The group has no room for a message or timer. The method does not notice that, and runs to its end, because only
 *   then is the size of the whole command known. `CommandPosition.shortage` keeps it: see `../shortage.ts`.
 * - The method cannot continue: an index is being built, or the receiver of a message is not deployed yet. The method
 *   may catch or wrap such an error, so `CommandPosition.transientError` keeps the first one.
 *
 * The cause of the command decides what follows:
 *
 * - A **client** receives the error of a shortage, and otherwise the outcome of the method.
 * - A **message or timer** is rolled back and waits, even if the method has caught the error. Otherwise the load of
 *   the group would decide what accepted work does.
 * - **`sessionEnded()`** runs again at a later entry if it has failed while an index was being built.
 */
import { DecoraftError } from '../../../base/index.js';
import type { CommandPosition, CommandRun } from './running-command.js';
import { type Shortage, ShortageError } from '../shortage.js';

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

/**
 * Makes the running command fail at its end, if a check has found a shortage.
 *
 * @throws ShortageError If the command is too large already, or if its machine has no rollback.
 */
export function noteShortage({ machine, position }: CommandRun, shortage: Shortage | undefined): void {
  if (!shortage) return;
  if (!machine.isTransactional) throw new ShortageError(shortage);
  // The latest shortage includes all that the command has requested before.
  if (!position.shortage?.isTooLarge) position.shortage = shortage;
  if (position.shortage.isTooLarge) throw new ShortageError(position.shortage);
}

/** Returns the error with which a command fails, whatever its method has returned or thrown. */
export function findObstacle({
  cause,
  shortage,
  transientError,
}: CommandPosition): DecoraftError | undefined {
  if (transientError && (cause === 'message' || cause === 'timer')) return transientError;
  return shortage && new ShortageError(shortage);
}
