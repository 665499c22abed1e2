/**
 * Replaces the global `structuredClone` while the user's code has proxies of the state. The native function rejects
 * proxies without calling a trap, and the code might catch that error.
 */
import { copyGraph, isReference } from './object-graph.js';
import { findView } from './read-only/views.js';

interface AbortableLog {
  abort(): never;
}

let original = globalThis.structuredClone;
let isIntercepting = false;
/** Whether the outermost code has an undo log, so that the objects of views are proxies too. */
let hasLog = false;
let innermost: AbortableLog | undefined;

/** Runs `work`. A value that it cannot clone aborts `log`, if there is one. */
export function interceptClones<Result>(log: AbortableLog | undefined, work: () => Result): Result {
  const outer = innermost;
  const isOutermost = !isIntercepting;
  innermost = log;
  if (isOutermost) {
    isIntercepting = true;
    hasLog = log !== undefined;
    original = globalThis.structuredClone;
    globalThis.structuredClone = cloneWithoutProxies;
  }
  try {
    return work();
  } finally {
    innermost = outer;
    if (isOutermost) {
      isIntercepting = false;
      globalThis.structuredClone = original;
    }
  }
}

function removeProxies(value: unknown): unknown {
  const view = isReference(value) && !hasLog ? findView(value) : undefined;
  if (!view) return copyGraph(value);
  view.run.observer?.readDeeply([view.source]);
  return view.source;
}

/** The same function for all commands: a new closure in the global object cost a third of a short command. */
function cloneWithoutProxies<Value>(value: Value, options?: Parameters<typeof structuredClone>[1]): Value {
  const clone = original;
  try {
    return clone(removeProxies(value) as Value, options);
  } catch (thrown) {
    if (!innermost) throw thrown;
    return innermost.abort();
  }
}
