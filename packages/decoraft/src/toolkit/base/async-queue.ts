import { waitForItem } from './stream-scope.js';

export interface AsyncQueueOptions {
  /** Maximum number of unread items. */
  readonly limit: number;
  /** Creates the error that ends a full queue. Without it, a full queue drops its oldest item. */
  readonly createOverflowError?: () => Error;
  /** Called when the queue ends, for any reason. May be called repeatedly. */
  readonly onEnd?: () => void;
  /** Called in the loop before it ends without an error. The loop throws what this throws. */
  readonly checkEnd?: () => void;
}

/** Buffers items for one `for await` loop. Yields all buffered items before it ends or throws. */
export class AsyncQueue<Item> implements AsyncIterableIterator<Item, undefined> {
  readonly #options: AsyncQueueOptions;
  #unread: Item[] = [];
  #end: { error: Error | undefined } | undefined;
  #changed: PromiseWithResolvers<void> | undefined;

  constructor(options: AsyncQueueOptions) {
    this.#options = options;
  }

  /** Does nothing after the end. */
  push(item: Item): void {
    if (this.#end) return;
    const { createOverflowError, limit } = this.#options;
    if (this.#unread.length >= limit) {
      if (createOverflowError) return this.end(createOverflowError());
      this.#unread.shift();
    }
    this.#unread.push(item);
    this.#wake();
  }

  /** @param error Thrown by the loop, once. */
  end(error?: Error): void {
    this.#end ??= { error };
    this.#options.onEnd?.();
    this.#wake();
  }

  async next(): Promise<IteratorResult<Item, undefined>> {
    while (this.#unread.length === 0 && !this.#end)
      await waitForItem((this.#changed ??= Promise.withResolvers()).promise);
    if (this.#unread.length > 0) return { done: false, value: this.#unread.shift() as Item };
    const error = this.#end?.error;
    this.#end = { error: undefined };
    if (error) throw error;
    this.#options.checkEnd?.();
    return { done: true, value: undefined };
  }

  async return(): Promise<IteratorResult<Item, undefined>> {
    this.#unread = [];
    this.end();
    return { done: true, value: undefined };
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  #wake(): void {
    this.#changed?.resolve();
    this.#changed = undefined;
  }
}
