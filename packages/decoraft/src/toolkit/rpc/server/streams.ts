import {
  captureContext,
  DecoraftError,
  getErrorMessage,
  isCausedByClosing,
  MalformedBytes,
  type StreamScope,
  unreachable,
} from '../../base/index.js';
import type { RequestFrame } from '../frames.js';
import type { Method } from '../service.js';
import { ITEM_OVERHEAD_BYTES, StreamReceiver, StreamSender, type StreamSenderPort } from '../streams.js';
import type { FollowedWork, WorkScheduler } from '../work-scheduler.js';
import type { ResponseWriter } from './connection.js';
import type { ConnectionLimiter, IncomingCall } from './dispatcher.js';
import type { ServiceLimiter, StreamCounts } from './service-registry.js';

/** The kind of work for the scheduler. */
const STREAM_ITEMS = 'items of streams';
/** A turn costs more than a small item. With more items, the other streams of a connection would wait noticeably. */
const ITEMS_PER_TURN = 64;
const END: IteratorResult<Uint8Array> = { done: true, value: undefined };

/** Connects the items of a caller to their connection. */
export interface IncomingRequestStreamPort {
  /** Grants the caller credit for `bytes` more. */
  grant(bytes: number): void;
  /** Reserves memory for bytes beyond the window. Returns false if there is none. */
  tryAcquire(bytes: number): boolean;
  /** Releases reserved memory. */
  release(bytes: number): void;
}

/**
 * The items that a caller sends as part of its request. The dispatcher has reserved memory for the window. A
 * last item that exceeds the window reserves memory for the excess.
 */
export class IncomingRequestStream {
  readonly #port: IncomingRequestStreamPort;
  readonly #receiver: StreamReceiver;
  /** The first credit, until it is granted. */
  #withheldBytes: number;
  /** Bytes reserved beyond the window. */
  #excessBytes = 0;
  #isOpen = true;

  constructor(windowBytes: number, port: IncomingRequestStreamPort) {
    this.#port = port;
    this.#withheldBytes = windowBytes;
    this.#receiver = new StreamReceiver(windowBytes, {
      grant: (bytes) => {
        if (this.#receiver.creditBytes > 0) this.#releaseExcess();
        port.grant(bytes);
      },
      cancel: () => this.close(),
    });
  }

  /**
   * Grants the first credit when the handler creates its iterator. So the caller of a refused request has read
   * nothing of its stream, and can offer it again.
   */
  [Symbol.asyncIterator](): StreamReceiver {
    if (this.#isOpen && this.#withheldBytes > 0) this.#port.grant(this.#withheldBytes);
    this.#withheldBytes = 0;
    return this.#receiver;
  }

  /** Adds a received item. Drops it if the handler has finished reading. */
  item(payload: Uint8Array): 'accepted' | 'no credit' | 'no memory' {
    const { creditBytes } = this.#receiver;
    if (creditBytes <= 0) return 'no credit';
    const excessBytes = payload.length + ITEM_OVERHEAD_BYTES - creditBytes;
    if (this.#isOpen && excessBytes > 0) {
      if (!this.#port.tryAcquire(excessBytes)) return 'no memory';
      this.#excessBytes = excessBytes;
    }
    this.#receiver.item(compact(payload));
    return 'accepted';
  }

  end(): void {
    this.#receiver.end();
  }

  /** Drops all items after the call was aborted. The handler's next read throws `reason`. */
  abort(reason: DecoraftError): void {
    this.#isOpen = false;
    this.#receiver.abort(reason);
    this.#releaseExcess();
  }

  /** Drops all current and later items, because the handler has finished reading. */
  close(): void {
    this.#isOpen = false;
    this.#receiver.close();
    this.#releaseExcess();
  }

  #releaseExcess(): void {
    if (this.#excessBytes > 0) this.#port.release(this.#excessBytes);
    this.#excessBytes = 0;
  }
}

/**
 * Copies a small part of a large message, so that it does not keep the whole message in memory.
 */
export function compact(payload: Uint8Array): Uint8Array {
  return payload.length * 2 < payload.buffer.byteLength ? payload.slice() : payload;
}

/** Connects a response stream to its connection. */
interface ResponseStreamPort extends StreamSenderPort {
  end(): void;
  fail(thrown: unknown): void;
}

/** Sends the items returned by a handler, as the caller grants credit. */
class ResponseStream {
  readonly #port: ResponseStreamPort;
  readonly #sender: StreamSender;

  constructor(creditBytes: number, port: ResponseStreamPort) {
    this.#port = port;
    this.#sender = new StreamSender(creditBytes, port);
  }

  /** See {@link StreamSender.closing}. */
  get closing(): Promise<void> | undefined {
    return this.#sender.closing;
  }

  /** Runs the handler and sends all items. Resolves like {@link StreamSender.run}. Never rejects. */
  async run(handle: () => AsyncIterable<Uint8Array>): Promise<void> {
    try {
      await this.#sender.run(handle);
      if (!this.#sender.isStopped) this.#port.end();
    } catch (thrown) {
      if (!this.#sender.isStopped) this.#port.fail(thrown);
    }
  }

  /** Adds credit from the caller. */
  grant(bytes: number): void {
    this.#sender.grant(bytes);
  }

  /** Stops sending and closes the handler's iterator. */
  stop(): void {
    this.#sender.stop();
  }
}

/** A running request with a stream of items from the caller, the handler, or both. */
export interface ActiveStream {
  readonly call: IncomingCall;
  readonly serviceId: number;
  readonly fullName: string;
  readonly items: IncomingRequestStream | undefined;
  readonly counts: StreamCounts;
  /** Ends the subscriptions and live queries of the handler. */
  readonly scope: StreamScope | undefined;
  /** Set if the handler returns a stream. */
  stream?: ResponseStream;
}

export type StreamingMethod = Extract<Method, { kind: 'stream' | 'client-stream' | 'bidirectional-stream' }>;

export interface StreamRunOptions {
  readonly frame: RequestFrame;
  readonly open: ActiveStream;
  readonly method: StreamingMethod;
  readonly scheduler: WorkScheduler;
  readonly responses: ResponseWriter;
  /** See {@link StreamSenderPort.whenWritable}. */
  readonly whenWritable: () => Promise<void> | undefined;
  /** Whether the request still awaits a response. */
  readonly isPending: () => boolean;
}

/**
 * Runs the handler of a streaming method and sends its response. Resolves when it has finished. Never
 * rejects.
 */
export async function runStream(options: StreamRunOptions): Promise<void> {
  const { method, open } = options;
  const { payload } = options.frame;
  switch (method.kind) {
    case 'stream':
      return respondWithStream(options, () => method.handle(payload, open.call));
    case 'bidirectional-stream':
      return respondWithStream(options, () => method.handle(payload, readInTurns(options), open.call));
    case 'client-stream':
      return respondOnce(options, () => method.handle(payload, readInTurns(options), open.call));
    default:
      return unreachable(method);
  }
}

async function respondWithStream(
  options: StreamRunOptions,
  handle: () => AsyncIterable<Uint8Array>,
): Promise<void> {
  const { frame, method, open, responses, whenWritable } = options;
  const { creditBytes, requestId } = frame;
  const holder = open.call.pass.account?.holder;
  let lastItemBytes = 0;
  const send = (item: Uint8Array): void => {
    responses.send('item', requestId, item, method.subscription !== undefined);
    open.counts.sentItems += 1;
    // A method that schedules its own items pushes them, so other users may have caused them.
    if (method.scheduling) return;
    responses.charge(item);
    // A generator keeps its last item until it yields the next.
    holder?.add(item.length - lastItemBytes);
    lastItemBytes = item.length;
  };
  open.stream = new ResponseStream(creditBytes, {
    item: (item) =>
      method.subscription && whenWritable() ? sendInTime(options, () => send(item)) : send(item),
    end: () => responses.end(requestId),
    fail: (thrown) => responses.fail(requestId, thrown, open.fullName),
    whenWritable,
    onLateError(thrown) {
      // A cancelled generator often ends with the reason of its signal.
      if (isCausedByClosing(thrown) || thrown === open.call.signal.reason || method.scheduling) return;
      const message = `the stream of ${open.fullName} failed after its call had ended: ${getErrorMessage(thrown)}`;
      responses.logger.log('error', message, { err: thrown });
    },
  });
  await open.stream.run(method.scheduling ? handle : () => produceInTurns(handle(), options));
  holder?.release(lastItemBytes);
}

/**
 * Subscriptions ask for their next item long before it exists. Without this wait, one event for each of them would
 * exceed the buffer of their connection, and close it.
 */
async function sendInTime(
  { isPending, method, open, whenWritable }: StreamRunOptions,
  send: () => void,
): Promise<void> {
  const { createLateError, maxDelayMs } = method.subscription!;
  const late = Promise.withResolvers<never>();
  const timer = open.call.server.clock.after(maxDelayMs, () => late.reject(createLateError()));
  try {
    while (isPending()) {
      const writable = whenWritable();
      if (!writable) return send();
      await Promise.race([writable, late.promise]);
    }
  } finally {
    timer.cancel();
  }
}

const getSource = ({ call }: ActiveStream): string | number => call.pass.account?.id ?? call.connection.id;

/** Requests each item in a turn of the caller. A generator would otherwise compute a whole window at once. */
function produceInTurns(
  items: AsyncIterable<Uint8Array>,
  { isPending, open, scheduler }: StreamRunOptions,
): AsyncIterableIterator<Uint8Array> {
  const iterator = items[Symbol.asyncIterator]();
  const runInContext = captureContext();
  let turn: FollowedWork | undefined;
  let itemCount = 0;
  const produce = (): Promise<IteratorResult<Uint8Array>> => {
    itemCount += 1;
    return Promise.resolve(isPending() ? runInContext(() => iterator.next()) : END);
  };
  const beginTurn = (): Promise<IteratorResult<Uint8Array>> => {
    itemCount = 0;
    const result = produce();
    turn = scheduler.followMicrotasks();
    return result;
  };
  return {
    [Symbol.asyncIterator]() {
      return this;
    },
    next: () =>
      itemCount < ITEMS_PER_TURN && scheduler.mayContinue(turn)
        ? produce()
        : Promise.resolve(scheduler.run(STREAM_ITEMS, getSource(open), beginTurn)),
    return: async () => iterator.return?.() ?? END,
  };
}

/** Passes each item of the caller to the handler in a turn of the caller. */
function readInTurns({ method, open, scheduler }: StreamRunOptions): AsyncIterable<Uint8Array> {
  if (method.scheduling) return getPayloads(open);
  return {
    [Symbol.asyncIterator]() {
      const iterator = getPayloads(open)[Symbol.asyncIterator]();
      return {
        async next() {
          const result = await iterator.next();
          await scheduler.run(STREAM_ITEMS, getSource(open), () => scheduler.followMicrotasks());
          return result;
        },
        return: async () => iterator.return?.() ?? END,
      };
    },
  };
}

async function respondOnce(
  { frame, isPending, open, responses }: StreamRunOptions,
  handle: () => Uint8Array | Promise<Uint8Array>,
): Promise<void> {
  const { requestId } = frame;
  try {
    const reply = await handle();
    if (isPending()) responses.reply(requestId, reply, open.fullName);
  } catch (thrown) {
    if (isPending()) responses.fail(requestId, thrown, open.fullName);
  }
}

function getPayloads({ fullName, items }: ActiveStream): AsyncIterable<Uint8Array> {
  if (items) return items;
  throw new TypeError(`${fullName} was called without a request stream`);
}

interface OpenRequestStream {
  readonly items: IncomingRequestStream;
  readonly serviceLimiter: ServiceLimiter | undefined;
}

/** The request streams of one connection, until their callers finish them. */
export class IncomingRequestStreams {
  readonly #limiter: ConnectionLimiter;
  readonly #responses: ResponseWriter;
  /**
   * Includes those of finished requests: their callers must still send the end, and may have sent items
   * before it.
   */
  readonly #streams = new Map<number, OpenRequestStream>();

  constructor(limiter: ConnectionLimiter, responses: ResponseWriter) {
    this.#limiter = limiter;
    this.#responses = responses;
  }

  has(requestId: number): boolean {
    return this.#streams.has(requestId);
  }

  get size(): number {
    return this.#streams.size;
  }

  /** Opens a request stream. The caller has reserved memory for it. */
  open(
    requestId: number,
    windowBytes: number,
    serviceLimiter: ServiceLimiter | undefined,
  ): IncomingRequestStream {
    const items = new IncomingRequestStream(windowBytes, {
      grant: (bytes) => this.#responses.grant(requestId, bytes),
      tryAcquire: (bytes) => this.#limiter.tryAcquire(bytes),
      release: (bytes) => this.#limiter.release(bytes),
    });
    this.#streams.set(requestId, { items, serviceLimiter });
    return items;
  }

  /**
   * Handles a received item. Returns an error if the request has to fail.
   *
   * @throws MalformedBytes If the request has no stream or granted no credit for the item.
   */
  item(requestId: number, payload: Uint8Array): DecoraftError | undefined {
    const stream = this.#streams.get(requestId);
    if (!stream) throw new MalformedBytes(`request ${requestId} has no request stream`);
    const outcome = stream.items.item(payload);
    switch (outcome) {
      case 'accepted':
        return stream.serviceLimiter?.checkPayload(payload.length);
      case 'no memory':
        return new DecoraftError(
          'Overloaded',
          `the server has no memory for an item of ${payload.length} bytes`,
        );
      case 'no credit':
        throw new MalformedBytes(`an item for request ${requestId} exceeds the granted credit`);
      default:
        return unreachable(outcome);
    }
  }

  /** Ends the stream. Ignored if the request has been refused. */
  end(requestId: number): void {
    this.#streams.get(requestId)?.items.end();
    this.#streams.delete(requestId);
  }

  /** Forgets the stream, because its request was cancelled. */
  cancel(requestId: number): void {
    this.#streams.delete(requestId);
  }

  clear(): void {
    this.#streams.clear();
  }
}
