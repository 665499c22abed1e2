/**
 * Replaces the global `structuredClone` while a command runs with an undo log. The native function rejects
 * proxies without calling a trap, and the command might catch that error.
 */
import { copyGraph } from './object-graph.js';

let original = globalThis.structuredClone;
/** The innermost last. */
const running: { abort(): never }[] = [];

/**
 * Must be followed by {@link restoreClones}, in the same turn. A value that cannot be cloned aborts `log`.
 */
export function interceptClones(log: { abort(): never }): void {
  if (running.push(log) > 1) return;
  original = globalThis.structuredClone;
  globalThis.structuredClone = cloneWithoutProxies;
}

export function restoreClones(): void {
  running.pop();
  if (running.length === 0) globalThis.structuredClone = original;
}

/** The same function for all commands: a new closure in the global object cost a third of a short command. */
function cloneWithoutProxies<Value>(value: Value, options?: Parameters<typeof structuredClone>[1]): Value {
  const clone = original;
  try {
    return clone(copyGraph(value) as Value, options);
  } catch (thrown) {
    // A command may have kept this function.
    if (running.length === 0) throw thrown;
    return running.at(-1)!.abort();
  }
}
