import {
  DecoraftError,
  getErrorMessage,
  getErrorMessageWithoutCode,
  hasCode,
  onAbort,
  type Resolvers,
  SequenceMap,
} from '../base/index.js';
import { FRAME_OVERHEAD_BYTES, type FrameSink, writeBare, writePayload } from './frames.js';
import { StreamReceiver, type StreamReceiverPort, StreamSender } from './streams.js';

export interface RequestStreamOptions {
  readonly payloads: AsyncIterable<Uint8Array>;
  readonly requestId: number;
  readonly sink: FrameSink;
  /** Largest message that the server accepts. */
  readonly maxMessageBytes: number;
  /** See {@link StreamSenderPort.whenWritable}. */
  readonly whenWritable: () => Promise<void> | undefined;
  /** Called if the items cannot be sent to their end; fails the call. */
  readonly onError: (error: DecoraftError) => void;
}

/**
 * Sends a caller's items as part of a request, limited by the credit that the server grants. Sends none
 * before the server has accepted the request.
 */
export class RequestStream {
  readonly #options: RequestStreamOptions;
  readonly #sender: StreamSender;
  #hasEnded = false;

  constructor(options: RequestStreamOptions) {
    this.#options = options;
    this.#sender = new StreamSender(0, {
      item: (item) => this.#send(item),
      whenWritable: options.whenWritable,
    });
  }

  /** Whether the server still expects more items. */
  get isOpen(): boolean {
    return !this.#hasEnded;
  }

  /** Sends all items. Never rejects. */
  async run(): Promise<void> {
    const { onError, payloads, requestId, sink } = this.#options;
    try {
      await this.#sender.run(() => payloads);
      if (this.#sender.isStopped) return;
      this.#hasEnded = true;
      writeBare(sink, 'end', requestId);
    } catch (thrown) {
      if (!this.#sender.isStopped) onError(toStreamError(thrown));
    }
  }

  grant(bytes: number): void {
    this.#sender.grant(bytes);
  }

  /** Stops sending, because the request has ended. Calls `return` on the caller's iterator. */
  stop(): void {
    if (!this.#hasEnded) this.#sender.stop();
  }

  #send(item: unknown): void {
    const { maxMessageBytes, requestId, sink } = this.#options;
    if (!(item instanceof Uint8Array)) {
      throw new DecoraftError('InvalidArgument', 'stream items must be Uint8Array');
    }
    const messageBytes = item.length + FRAME_OVERHEAD_BYTES;
    if (messageBytes > maxMessageBytes) {
      throw new DecoraftError(
        'InvalidArgument',
        `the stream item of ${item.length} bytes needs a message of ${messageBytes} bytes, but the server accepts ` +
          `${maxMessageBytes}; send smaller items`,
      );
    }
    writePayload(sink, 'item', requestId, item);
  }
}

/** Sets `mayHaveHappened`, because the handler may have seen the request and earlier items. */
function toStreamError(thrown: unknown): DecoraftError {
  if (hasCode(thrown, 'InvalidArgument')) {
    return new DecoraftError('InvalidArgument', getErrorMessageWithoutCode(thrown), {
      cause: thrown,
      mayHaveHappened: true,
    });
  }
  return new DecoraftError('Cancelled', getErrorMessage(thrown), { cause: thrown, mayHaveHappened: true });
}

/** A request in flight on a channel. */
export abstract class PendingRequest {
  /** Monotonic time at which the request times out; Infinity without a deadline. */
  deadlineMs: number;
  /** Set if messages from the server postpone the deadline: by `timeoutMs` each, up to `limitMs`. */
  extension: { readonly timeoutMs: number; readonly limitMs: number } | undefined;
  /** The batcher's flush count when the request was written: tells whether it has been sent. */
  writtenAt = 0;
  /** See `CallOptions.isRepeatable`. */
  isRepeatable = false;
  /** The caller's items, for requests that send a stream. */
  items: RequestStream | undefined;
  #removeAbortListener: (() => void) | undefined;

  constructor(deadlineMs: number) {
    this.deadlineMs = deadlineMs;
  }

  /** Whether the request counts as a stream of its channel. */
  get isStream(): boolean {
    return this.items !== undefined;
  }

  /** Postpones the deadline, if the request allows it, for a message that arrived at `receivedMs`. */
  extend(receivedMs: number): void {
    if (!this.extension) return;
    const { limitMs, timeoutMs } = this.extension;
    this.deadlineMs = Math.max(this.deadlineMs, Math.min(receivedMs + timeoutMs, limitMs));
  }

  /** Calls `listener` if the signal aborts before {@link release}. */
  watch(signal: AbortSignal, listener: () => void): void {
    this.#removeAbortListener = onAbort(signal, listener);
  }

  /** Adds credit for the caller's items. Returns false if the request sends none. */
  grant(bytes: number): boolean {
    this.items?.grant(bytes);
    return this.items !== undefined;
  }

  /** Frees resources when the request has ended: stops the caller's items and removes the abort listener. */
  release(): void {
    this.items?.stop();
    this.#removeAbortListener?.();
  }

  /** Handles the only reply. Returns false if the request expects a stream. */
  abstract reply(payload: Uint8Array): boolean;
  /** Handles a stream item. Returns false if the request expects none or granted no credit for it. */
  abstract item(payload: Uint8Array): boolean;
  /** Handles the end of the stream. Returns false if the request expects a single reply. */
  abstract end(): boolean;
  /** Fails the request. No event follows. */
  abstract fail(error: DecoraftError): void;
}

/** A request that expects a stream. Its items are read from `receiver`. */
export class StreamRequest extends PendingRequest {
  readonly receiver: StreamReceiver;

  constructor(deadlineMs: number, windowBytes: number, port: StreamReceiverPort) {
    super(deadlineMs);
    this.receiver = new StreamReceiver(windowBytes, port);
  }

  override get isStream(): boolean {
    return true;
  }

  reply(): boolean {
    return false;
  }

  item(payload: Uint8Array): boolean {
    return this.receiver.item(payload);
  }

  end(): boolean {
    this.receiver.end();
    return true;
  }

  fail(error: DecoraftError): void {
    this.receiver.fail(error);
  }
}

/** A request that expects a single reply. */
export class UnaryRequest extends PendingRequest {
  readonly #resolvers: Resolvers<Uint8Array>;

  constructor(deadlineMs: number, resolvers: Resolvers<Uint8Array>) {
    super(deadlineMs);
    this.#resolvers = resolvers;
  }

  reply(payload: Uint8Array): boolean {
    this.#resolvers.resolve(payload);
    return true;
  }

  item(): boolean {
    return false;
  }

  end(): boolean {
    return false;
  }

  fail(error: DecoraftError): void {
    this.#resolvers.reject(error);
  }
}

const MAX_REQUEST_ID = 0xffff_ffff;

/** The requests in flight on a channel, by request ID. */
export class PendingRequests {
  readonly #requests = new SequenceMap<PendingRequest>();
  #lastId = 0;

  get size(): number {
    return this.#requests.size;
  }

  /**
   * Returns an ID that was not used for the last four billion requests, so that late replies match no
   * request.
   */
  nextId(): number {
    do this.#lastId = this.#lastId === MAX_REQUEST_ID ? 1 : this.#lastId + 1;
    while (this.#requests.has(this.#lastId));
    return this.#lastId;
  }

  add(requestId: number, request: PendingRequest): void {
    this.#requests.set(requestId, request);
  }

  get(requestId: number): PendingRequest | undefined {
    return this.#requests.get(requestId);
  }

  /** Removes and returns a request, so that it ends only once; `undefined` if it has already ended. */
  take(requestId: number): PendingRequest | undefined {
    const request = this.#requests.take(requestId);
    request?.release();
    return request;
  }

  /**
   * Returns the requests whose deadline has passed at `nowMs`, and the earliest deadline of all others.
   *
   * @param receivedMs See {@link PendingRequest.extend}.
   */
  due(
    nowMs: number,
    receivedMs: number,
  ): { readonly requestIds: readonly number[]; readonly nextDeadlineMs: number } {
    const requestIds: number[] = [];
    let nextDeadlineMs = Infinity;
    for (const [requestId, request] of this.#requests) {
      request.extend(receivedMs);
      const { deadlineMs } = request;
      if (deadlineMs <= nowMs) requestIds.push(requestId);
      else nextDeadlineMs = Math.min(nextDeadlineMs, deadlineMs);
    }
    return { requestIds, nextDeadlineMs };
  }

  listRepeatable(): readonly number[] {
    return [...this.#requests].flatMap(([requestId, { isRepeatable }]) => (isRepeatable ? requestId : []));
  }

  /** Removes and returns all requests. */
  takeAll(): readonly PendingRequest[] {
    return [...this.#requests].flatMap(([requestId]) => this.take(requestId) ?? []);
  }
}
