/**
 * # Interrupted calls
 *
 * Two things end the user's code at a statement that does not expect it: a fault, and an undo log that cannot record
 * the next operation. Both may leave the variables of a module half changed: see `evaluations.ts`.
 *
 * A fault always counts as an interruption. Some commands abort their undo log at every call, so an abort only counts
 * if it ends a function of a library. The generator has checked that all other code keeps no state in modules.
 */
import { callGuard } from '../../base/index.js';
import { hasLibraries } from './evaluations.js';
import { isLibraryRunning } from './source-lines.js';

/** Unwinds a call like a fault, so that the call changes nothing. It never leaves {@link runInterruptible}. */
const RESTART = new Error('the call starts again with freshly evaluated code');

/** The run of the current call. The second run uses no undo log. */
let phase: 'no-call' | 'first-run' | 'second-run' = 'no-call';
let isInterrupted = false;

/**
 * Runs a call, and runs it again after {@link restartIfInterrupted}.
 *
 * @param onInterrupted Called after each run that was interrupted.
 */
export function runInterruptible<Value>(body: () => Value, onInterrupted: () => void): Value {
  for (phase = 'first-run'; ; phase = 'second-run') {
    isInterrupted = false;
    try {
      const value = body();
      if (callGuard.fault !== RESTART) return value;
    } catch (thrown) {
      if (callGuard.fault !== RESTART) throw thrown;
    } finally {
      phase = 'no-call';
      if (isInterrupted || callGuard.fault) onInterrupted();
    }
    callGuard.fault = undefined;
  }
}

/** Records an interruption that does not fail the running call. */
export function noteInterruption(): void {
  isInterrupted = true;
}

/** Must be called at the place where an undo log of this instance ends the user's code. */
export function noteAbort(instance: object): void {
  isInterrupted ||= hasLibraries(instance.constructor) && isLibraryRunning();
}

/** Must precede the second attempt after an abort. Throws if the whole call must start again, with fresh code. */
export function restartIfInterrupted(): void {
  if (!isInterrupted || phase !== 'first-run') return;
  callGuard.fault ??= RESTART;
  throw callGuard.fault;
}

/** Whether the running call has started again, so that an undo log would only be aborted once more. */
export const hasRestarted = (): boolean => phase === 'second-run';
