/**
 * # Obstacles
 *
 * Some checks of a running command may pass later. There are two kinds:
 *
 * - The group has no room for a message or timer. The method does not notice that, and runs to its end, because only
 *   then is the size of the whole command known. {@link ObstructedCommand.shortage} keeps it: see `entry/shortage.ts`.
 * - The method cannot continue: the receiver of a message or of a nested call is not deployed yet. The method
 *   may catch or wrap such an error, so {@link ObstructedCommand.transientError} keeps the first one.
 *
 * The cause of the command decides what follows:
 *
 * - A **client** receives the error of a shortage, and otherwise the outcome of the method.
 * - A **message or timer** is rolled back and waits, even if the method has caught the error. Otherwise the load of
 *   the group would decide what accepted work does.
 * - **`sessionEnded()`** runs again at a later entry if a nested call has failed for that reason.
 */
import { DecoraftError } from '../../base/index.js';
import { createLeaseError } from '../../protocol/index.js';
import { type Shortage, ShortageError } from '../entry/shortage.js';
import type { CommandPosition } from '../entry/position.js';

/** The parts of a command that decide about its limits. */
export interface Claimant extends Pick<CommandPosition, 'cause' | 'principal'> {
  readonly cleanup?: ObstructedCommand['cleanup'];
}

/** The members of `Command` that keep its obstacles. They outlast its rollback, because they decide what follows. */
export interface ObstructedCommand extends CommandPosition {
  /** The first transient error that the command has met. */
  transientError: DecoraftError | undefined;
  /** Set if the group has no room for the messages or timers of the command. */
  shortage: Shortage | undefined;
  /** Set if the command relies on its session, which is brief. It is then rolled back, and repeated in a lease. */
  needsLease?: boolean;
  /** Set if the command sends messages for a user above its quotas: see `GroupLedger.findDebt`. */
  debt: Shortage | undefined;
  /**
   * Set by a command that must add a little in order to free more. No quota refuses the one that `begins` a
   * cleanup, so it must be small, and happen once per instance.
   */
  cleanup: 'begins' | 'continues' | undefined;
  /** Set if the command has scheduled a timer that a shared account pays for, and has room for: see `attribute`. */
  nextPayer: string | undefined;
  /** A machine without rollback cannot run its command again, so its method receives each error at once. */
  readonly canRollBack: boolean;
}

/** Runs a check whose error is transient, and keeps that error. */
export function demand<Result>(command: ObstructedCommand, check: () => Result): Result {
  try {
    return check();
  } catch (thrown) {
    if (command.canRollBack) command.transientError ??= DecoraftError.from(thrown);
    throw thrown;
  }
}

/**
 * Makes the command fail at its end, if a check has found a shortage.
 *
 * @throws ShortageError If the command is too large already, or if its machine has no rollback.
 */
export function noteShortage(command: ObstructedCommand, shortage: Shortage | undefined): void {
  if (!shortage) return;
  if (!command.canRollBack) throw new ShortageError(shortage);
  // The latest shortage includes all that the command has requested before.
  if (!command.shortage?.isTooLarge) command.shortage = shortage;
  if (command.shortage.isTooLarge) throw new ShortageError(command.shortage);
}

/** Whether an error is transient, or due to a limit. The command must not store such an error as an outcome. */
export function isTransient({ transientError }: ObstructedCommand, thrown: unknown): boolean {
  return thrown instanceof ShortageError || thrown === transientError;
}

/** Returns the error with which the command fails, whatever its method has returned or thrown. */
export function findObstacle({
  cause,
  needsLease,
  shortage,
  transientError,
}: ObstructedCommand): DecoraftError | undefined {
  if (needsLease) return createLeaseError();
  if (transientError && (cause === 'message' || cause === 'timer')) return transientError;
  return shortage && new ShortageError(shortage);
}
