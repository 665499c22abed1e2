import { type Clock, DecoraftError, onAbort, rejectOnAbort, type Timer } from '../../base/index.js';
import {
  MIN_BYTES_PER_SECOND,
  type ObjectStore,
  type PutOptions,
  REQUEST_TIMEOUT_MS,
} from './object-store.js';

/** A store may collect some megabytes of an upload before it sends them. */
const MAX_UPLOAD_PAUSE_MS = 300_000;

/** Limits the time without progress of a user's store, even if that ignores its signals. */
export class TimedStore implements ObjectStore {
  readonly url: string;
  readonly #store: ObjectStore;
  readonly #clock: Clock;

  constructor(store: ObjectStore, clock: Clock) {
    this.url = store.url;
    this.#store = store;
    this.#clock = clock;
  }

  put(key: string, data: AsyncIterable<Uint8Array>, options: PutOptions = {}): Promise<void> {
    return this.#call(key, options.signal, (signal, extend) => {
      async function* watch(): AsyncGenerator<Uint8Array> {
        let bytes = 0;
        for await (const chunk of data) {
          signal.throwIfAborted();
          bytes += chunk.length;
          const sendingMs = Math.floor(bytes / MIN_BYTES_PER_SECOND) * 1_000;
          extend(Math.min(REQUEST_TIMEOUT_MS + sendingMs, MAX_UPLOAD_PAUSE_MS));
          yield chunk;
        }
      }
      return this.#store.put(key, watch(), { ...options, signal });
    });
  }

  async *get(key: string, signal?: AbortSignal): AsyncGenerator<Uint8Array> {
    const cancel = new AbortController();
    const chunks = this.#store.get(key, cancel.signal)[Symbol.asyncIterator]();
    try {
      for (;;) {
        const next = await this.#call(key, signal, () => chunks.next(), cancel);
        if (next.done) return;
        yield next.value;
      }
    } finally {
      // Not awaited: a generator that hangs does not return either.
      void Promise.resolve(chunks.return?.()).catch(() => undefined);
    }
  }

  list(folder: string, signal?: AbortSignal): Promise<readonly string[]> {
    return this.#call(folder, signal, (limited) => this.#store.list(folder, limited));
  }

  delete(key: string, signal?: AbortSignal): Promise<void> {
    return this.#call(key, signal, (limited) => this.#store.delete(key, limited));
  }

  /** @param act Calls `extend` after progress, to start the time limit again. */
  async #call<Result>(
    key: string,
    signal: AbortSignal | undefined,
    act: (signal: AbortSignal, extend: (timeoutMs: number) => void) => Promise<Result>,
    cancel = new AbortController(),
  ): Promise<Result> {
    signal?.throwIfAborted();
    let timer: Timer | undefined;
    let hasEnded = false;
    const extend = (timeoutMs: number): void => {
      timer?.cancel();
      if (hasEnded) return;
      timer = this.#clock.after(timeoutMs, () => {
        const message = `${this.url}/${key}: no progress within ${timeoutMs} ms; check the store`;
        cancel.abort(new DecoraftError('Unavailable', message));
      });
    };
    const release = onAbort(signal, () => cancel.abort(signal?.reason));
    extend(REQUEST_TIMEOUT_MS);
    try {
      return await rejectOnAbort(Promise.resolve(act(cancel.signal, extend)), cancel.signal);
    } finally {
      hasEnded = true;
      timer?.cancel();
      release();
    }
  }
}
