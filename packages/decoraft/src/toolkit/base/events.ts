import { bindToHolders, runOutsideHolders } from './holder-scope.js';
import { leaveRealm } from './realm-exit.js';
import { runOutsideStream } from './stream-scope.js';

/** Typed events by name. */
export { EventEmitter } from 'eventemitter3';

/** Removes a listener at once: it is not called again, even for an event that is being emitted. */
export type StopListening = () => void;

/**
 * The listeners of one event, of which users may add any number. eventemitter3 copies its list to remove one,
 * which takes 47 s for 50,000 of them, and one listener that throws keeps the event from the others.
 */
export class Listeners<Args extends readonly unknown[] = []> {
  readonly #all = new Set<(...args: Args) => void>();

  get size(): number {
    return this.#all.size;
  }

  /**
   * A function that is added twice is called twice.
   *
   * @param report Receives an error of the listener. By default, the error surfaces as an uncaught one.
   */
  add(listener: (...args: Args) => void, report: (thrown: unknown) => void = throwUncaught): StopListening {
    const bound = bindToHolders(listener);
    const guarded = (...args: Args): void => {
      try {
        // The source is shared: it may have been started by a stream that the listener has nothing to do with.
        runOutsideStream(() => bound(...args));
      } catch (thrown) {
        report(thrown);
      }
    };
    this.#all.add(guarded);
    return () => void this.#all.delete(guarded);
  }

  /** Listeners that are added meanwhile only receive later events. */
  emit(...args: Args): void {
    for (const listener of Array.from(this.#all)) if (this.#all.has(listener)) listener(...args);
  }
}

/** Throws outside of the current call stack. */
export function throwUncaught(thrown: unknown): void {
  queueMicrotask(() => {
    throw thrown;
  });
}

/**
 * Emits an event. If a listener throws, the error surfaces as an uncaught one and does not disturb the
 * emitter. The listeners are not part of a stream, or of a holder's work, that has caused the event.
 */
export function emitSafely(emit: () => void): void {
  leaveRealm();
  try {
    runOutsideHolders(() => runOutsideStream(emit));
  } catch (thrown) {
    throwUncaught(thrown);
  }
}

/** One entry for each signal that has listeners. */
const listenersBySignal = new WeakMap<AbortSignal, AbortListeners>();

/**
 * Calls `listener` once when the signal aborts, or now if it is already aborted. All listeners of a signal
 * share one event listener, because Node warns of a leak above ten.
 *
 * @param signal Without a signal, `listener` is never called.
 * @param listener If it throws, the error surfaces as an uncaught one and does not disturb other listeners.
 * @returns A function that removes the listener.
 */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (!signal) return () => {};
  if (signal.aborted) {
    emitSafely(listener);
    return () => {};
  }
  let listeners = listenersBySignal.get(signal);
  if (!listeners) listenersBySignal.set(signal, (listeners = new AbortListeners(signal)));
  return listeners.add(listener);
}

class AbortListeners {
  readonly #signal: AbortSignal;
  /**
   * Wrapped in objects, because the same function may be added twice. Never empty while the signal is in the
   * map.
   */
  readonly #listeners = new Set<{ readonly listener: () => void }>();

  constructor(signal: AbortSignal) {
    this.#signal = signal;
    signal.addEventListener('abort', this.#onAbort);
  }

  add(listener: () => void): () => void {
    const entry = { listener };
    this.#listeners.add(entry);
    return () => {
      if (this.#listeners.delete(entry) && this.#listeners.size === 0) this.#detach();
    };
  }

  readonly #onAbort = (): void => {
    this.#detach();
    for (const entry of this.#listeners) {
      this.#listeners.delete(entry);
      emitSafely(entry.listener);
    }
  };

  #detach(): void {
    listenersBySignal.delete(this.#signal);
    this.#signal.removeEventListener('abort', this.#onAbort);
  }
}
