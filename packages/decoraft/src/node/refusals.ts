/** Prints a refused start as a message for the operator, because a stack trace would look like a bug. */
import { DecoraftError } from '../toolkit/base/index.js';

const refusals = new WeakSet<object>();

/** Rethrows the error of a start. If it is a refusal that the program does not catch, only its message is printed. */
export function rethrowRefusal(thrown: unknown): never {
  if (isRefusal(thrown)) {
    refusals.add(thrown);
    process.off('uncaughtExceptionMonitor', exitOnRefusal).on('uncaughtExceptionMonitor', exitOnRefusal);
  }
  throw thrown;
}

/** An error that the user's code has caused keeps its stack, which shows the line. */
function isRefusal(thrown: unknown): thrown is DecoraftError {
  if (!(thrown instanceof DecoraftError) || thrown.code === 'Internal') return false;
  const { cause } = thrown;
  return cause === undefined || 'syscall' in Object(cause) || isRefusal(cause);
}

function exitOnRefusal(error: Error): void {
  const isHandled =
    process.listenerCount('uncaughtException') > 0 || process.hasUncaughtExceptionCaptureCallback();
  if (isHandled || !refusals.has(error)) return;
  process.stderr.write(`decoraft: cannot start: ${error.message}\n`);
  process.exit(1);
}
