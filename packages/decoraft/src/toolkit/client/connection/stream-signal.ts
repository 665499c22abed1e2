import { findStreamScope, runInStreamScope } from '../../base/index.js';
import type { CallOptions } from './options.js';

/**
 * Adds the signal of the streaming method that is running, unless the options have their own. Must be called once,
 * in the context of the user's code, and not again when a subscription is restored.
 */
export function withStreamSignal(options: CallOptions): CallOptions {
  const scope = findStreamScope();
  return scope && !options.signal ? { ...options, signal: scope.signal } : options;
}

/** Makes the subscriptions that a callback opens end with a stream if, and only if, the callback itself does. */
export function bindToStream<Value>(
  listener: (value: Value) => unknown,
  { signal }: { readonly signal?: AbortSignal | undefined },
): (value: Value) => unknown {
  const scope = signal ? undefined : findStreamScope();
  return (value) => runInStreamScope(scope, () => listener(value));
}
