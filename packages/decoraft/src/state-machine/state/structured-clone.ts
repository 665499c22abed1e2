/**
 * Replaces the global `structuredClone` while a command runs with an undo log. The native function rejects
 * proxies without calling a trap, and the command might catch that error.
 */
import { copyGraph } from './object-graph.js';

interface AbortableLog {
  abort(): never;
}

let original = globalThis.structuredClone;
let innermost: AbortableLog | undefined;

/** Runs `work`. A value that it cannot clone aborts `log`. */
export function interceptClones<Result>(log: AbortableLog, work: () => Result): Result {
  const outer = innermost;
  innermost = log;
  if (!outer) {
    original = globalThis.structuredClone;
    globalThis.structuredClone = cloneWithoutProxies;
  }
  try {
    return work();
  } finally {
    innermost = outer;
    if (!outer) globalThis.structuredClone = original;
  }
}

/** The same function for all commands: a new closure in the global object cost a third of a short command. */
function cloneWithoutProxies<Value>(value: Value, options?: Parameters<typeof structuredClone>[1]): Value {
  const clone = original;
  try {
    return clone(copyGraph(value) as Value, options);
  } catch (thrown) {
    // A command may have kept this function.
    if (!innermost) throw thrown;
    return innermost.abort();
  }
}
