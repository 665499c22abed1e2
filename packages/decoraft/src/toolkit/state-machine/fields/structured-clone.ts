/**
 * The `structuredClone` of code that has proxies of the state. The native function rejects proxies without calling a
 * trap, and the code might catch that error.
 */
import { CallContext, getContext } from '../realm/context.js';
import { getNativeClone, type Realm } from '../realm/realm.js';
import type { Sources } from '../realm/sources.js';
import { copyGraph, isReference } from './object-graph.js';
import { findHandler } from './proxies/handler.js';

/** Returns the context for code that receives views or the proxies of an undo log. */
export function createFieldsContext(realm: Realm | undefined, sources: Sources, where: string): CallContext {
  const context = new CallContext(realm, sources, where);
  context.clone = cloneWithoutProxies;
  return context;
}

/** The same function for all calls: a new closure in the global object cost a third of a short command. */
function cloneWithoutProxies<Value>(value: Value, options?: Parameters<typeof structuredClone>[1]): Value {
  try {
    return getNativeClone()(removeProxies(value) as Value, options);
  } catch (thrown) {
    getContext().log?.abort();
    throw thrown;
  }
}

function removeProxies(value: unknown): unknown {
  if (getContext().hasNoProxies) return value;
  const handler = isReference(value) && !isWithinUndoLog(getContext()) ? findHandler(value) : undefined;
  if (!handler) return copyGraph(value);
  handler.call.noteDeepRead([handler.source]);
  return handler.source;
}

/** The objects of views are proxies too then. */
function isWithinUndoLog({ log, outer }: CallContext): boolean {
  return log !== undefined || (outer !== undefined && isWithinUndoLog(outer));
}
