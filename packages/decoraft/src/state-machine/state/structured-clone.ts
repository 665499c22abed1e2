/**
 * Replaces the global `structuredClone` while a command runs with an undo log. The native function rejects
 * proxies without calling a trap, and the command might catch that error.
 */
import { copyGraph } from './object-graph.js';

let original = globalThis.structuredClone;
let running: { abort(): never } | undefined;

/**
 * Must be followed by {@link restoreClones}, in the same turn. A value that cannot be cloned aborts `log`.
 */
export function interceptClones(log: { abort(): never }): void {
  original = globalThis.structuredClone;
  running = log;
  globalThis.structuredClone = cloneWithoutProxies;
}

export function restoreClones(): void {
  globalThis.structuredClone = original;
  running = undefined;
}

/** The same function for all commands: a new closure in the global object cost a third of a short command. */
function cloneWithoutProxies<Value>(value: Value, options?: Parameters<typeof structuredClone>[1]): Value {
  const clone = original;
  try {
    return clone(copyGraph(value) as Value, options);
  } catch (thrown) {
    // A command may have kept this function.
    if (!running) throw thrown;
    return running.abort();
  }
}
