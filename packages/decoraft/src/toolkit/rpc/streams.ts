import { captureContext, type DecoraftError } from '../base/index.js';

/** Connects a {@link StreamReceiver} to its sender. */
export interface StreamReceiverPort {
  /** Allows the sender to send `bytes` more. */
  grant(bytes: number): void;
  /** The reader stopped before the end. */
  cancel(): void;
}

/** Added to the size of each item, so that empty items are not free. */
export const ITEM_OVERHEAD_BYTES = 16;

/**
 * The receiving end of a stream, on either side of a connection. Buffers received items until they are read:
 * at most the granted credit, plus one item that exceeds it. Grants new credit whenever half of the window
 * has been read.
 */
export class StreamReceiver implements AsyncIterableIterator<Uint8Array, undefined> {
  readonly #port: StreamReceiverPort;
  readonly #windowBytes: number;
  readonly #unread: Uint8Array[] = [];
  readonly #readers: PromiseWithResolvers<IteratorResult<Uint8Array, undefined>>[] = [];
  #creditBytes: number;
  #readBytes = 0;
  #isEnded = false;
  #error: DecoraftError | undefined;

  /** @param windowBytes Initial credit of the sender. */
  constructor(windowBytes: number, port: StreamReceiverPort) {
    this.#port = port;
    this.#windowBytes = windowBytes;
    this.#creditBytes = windowBytes;
  }

  /** Remaining credit of the sender; below 0 if its last item exceeded the credit. */
  get creditBytes(): number {
    return this.#creditBytes;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  /** Adds a received item. Drops it if the stream has ended. Returns false if the sender had no credit. */
  item(payload: Uint8Array): boolean {
    if (this.#creditBytes <= 0) return false;
    this.#creditBytes -= payload.length + ITEM_OVERHEAD_BYTES;
    if (this.#isEnded) return true;
    const reader = this.#readers.shift();
    if (reader) reader.resolve(this.#read(payload));
    else this.#unread.push(payload);
    return true;
  }

  end(): void {
    this.#isEnded = true;
    for (const reader of this.#readers.splice(0)) reader.resolve({ done: true, value: undefined });
  }

  /** Ends the stream with an error, after the buffered items. */
  fail(error: DecoraftError): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    const [first, ...others] = this.#readers.splice(0);
    if (first) first.reject(error);
    else this.#error = error;
    for (const reader of others) reader.resolve({ done: true, value: undefined });
  }

  /**
   * Ends the stream with an error and drops all buffered items. Readers get the error even after a regular
   * end.
   */
  abort(error: DecoraftError): void {
    this.#unread.length = 0;
    this.#isEnded = false;
    this.fail(error);
  }

  /** Ends the stream and drops all buffered items and errors. */
  close(): void {
    this.#unread.length = 0;
    this.#error = undefined;
    this.end();
  }

  next(): Promise<IteratorResult<Uint8Array, undefined>> {
    const payload = this.#unread.shift();
    if (payload) return Promise.resolve(this.#read(payload));
    const error = this.#error;
    this.#error = undefined;
    if (error) return Promise.reject(error);
    if (this.#isEnded) return Promise.resolve({ done: true, value: undefined });
    const reader = Promise.withResolvers<IteratorResult<Uint8Array, undefined>>();
    this.#readers.push(reader);
    return reader.promise;
  }

  return(): Promise<IteratorResult<Uint8Array, undefined>> {
    if (!this.#isEnded) this.#port.cancel();
    this.close();
    return Promise.resolve({ done: true, value: undefined });
  }

  #read(payload: Uint8Array): IteratorResult<Uint8Array, undefined> {
    this.#readBytes += payload.length + ITEM_OVERHEAD_BYTES;
    if (!this.#isEnded && this.#readBytes * 2 >= this.#windowBytes) {
      this.#creditBytes += this.#readBytes;
      this.#port.grant(this.#readBytes);
      this.#readBytes = 0;
    }
    return { done: false, value: payload };
  }
}

/** Connects a {@link StreamSender} to its connection. */
export interface StreamSenderPort {
  /** Sends an item, and returns a promise if that has to wait. Throws or rejects if it cannot be sent. */
  item(payload: Uint8Array): Promise<void> | void;
  /**
   * Returns `undefined` if more may be written now; otherwise resolves when it may, or the connection has
   * ended.
   */
  whenWritable(): Promise<void> | undefined;
  /** Receives an error of the items that occurs after the stream has ended, such as that of a `finally`. Must not throw. */
  onLateError?(thrown: unknown): void;
}

/**
 * The sending end of a stream, on either side of a connection. Requests items one at a time, when the reader
 * has granted credit and the connection accepts more.
 */
export class StreamSender {
  readonly #port: StreamSenderPort;
  #creditBytes: number;
  #onCredit: (() => void) | undefined;
  #iterator: AsyncIterator<Uint8Array> | undefined;
  #isStopped = false;
  #closing: Promise<void> | undefined;
  /** Makes {@link run} resolve although an item is pending. */
  #onClosed: (() => void) | undefined;
  /** Context of the caller of {@link run}: the iterator is also closed in it. */
  #runInContext: ReturnType<typeof captureContext> | undefined;

  /** @param creditBytes Initial credit from the reader. */
  constructor(creditBytes: number, port: StreamSenderPort) {
    this.#creditBytes = creditBytes;
    this.#port = port;
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  /** Set once the iterator is closed before its end. Resolves when its `return` has settled. */
  get closing(): Promise<void> | undefined {
    return this.#closing;
  }

  /**
   * Sends all items. Resolves at their end. After {@link stop}, resolves when the pending item has arrived or the
   * iterator's `return` has settled. Rejects with errors of the items or the port.
   */
  async run(open: () => AsyncIterable<Uint8Array>): Promise<void> {
    this.#runInContext = captureContext();
    try {
      const iterator = open()[Symbol.asyncIterator]();
      this.#iterator = iterator;
      await new Promise<void>((resolve, reject) => {
        this.#onClosed = resolve;
        this.#pump(iterator).then(resolve, (thrown: unknown) =>
          this.#isStopped ? resolve(this.#port.onLateError?.(thrown)) : reject(thrown),
        );
      });
    } catch (thrown) {
      this.#close();
      throw thrown;
    }
  }

  /** Adds `bytes` of credit from the reader. */
  grant(bytes: number): void {
    this.#creditBytes += bytes;
    this.#wake();
  }

  /** Stops sending and closes the iterator. */
  stop(): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#wake();
    this.#close();
  }

  /** Calls the iterator's `return` without waiting: a generator only handles it at its next `yield`. */
  #close(): void {
    const iterator = this.#iterator;
    this.#iterator = undefined;
    if (!iterator?.return) return;
    this.#closing = this.#runInContext?.(() => closeIterator(iterator, this.#port)).then(this.#onClosed);
  }

  async #pump(iterator: AsyncIterator<Uint8Array>): Promise<void> {
    for (;;) {
      if (this.#creditBytes <= 0 || this.#port.whenWritable()) await this.#whenReady();
      if (this.#isStopped) return;
      if (!(await this.#sendNext(iterator))) return;
    }
  }

  /** Returns false at the end. Apart from {@link #pump}, which would keep each item while it waits for the next. */
  async #sendNext(iterator: AsyncIterator<Uint8Array>): Promise<boolean> {
    const result = await iterator.next();
    if (result.done || this.#isStopped) return false;
    const sending = this.#port.item(result.value);
    if (sending) await sending;
    this.#creditBytes -= result.value.length + ITEM_OVERHEAD_BYTES;
    return true;
  }

  async #whenReady(): Promise<void> {
    while (!this.#isStopped) {
      const writable = this.#port.whenWritable();
      if (writable) await writable;
      else if (this.#creditBytes > 0) return;
      else await new Promise<void>((resolve) => void (this.#onCredit = resolve));
    }
  }

  #wake(): void {
    this.#onCredit?.();
    this.#onCredit = undefined;
  }
}

async function closeIterator(iterator: AsyncIterator<Uint8Array>, port: StreamSenderPort): Promise<void> {
  try {
    await iterator.return?.();
  } catch (thrown) {
    port.onLateError?.(thrown);
  }
}
