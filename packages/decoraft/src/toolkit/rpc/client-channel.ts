import {
  type Clock,
  DeadlineTimer,
  DecoraftError,
  formatSeconds,
  getErrorMessageWithoutCode,
  MalformedBytes,
  type Resolvers,
  type StopListening,
  type Timer,
} from '../base/index.js';
import {
  type CallOptions,
  type Channel,
  type ChannelOptions,
  mergeMetadata,
  MetadataCodec,
  type Probe,
} from './channel.js';
import {
  type PendingRequest,
  PendingRequests,
  RequestStream,
  StreamRequest,
  UnaryRequest,
} from './client-requests.js';
import { type Connection, FrameBatcher, KeepAlive, WriteBackpressure } from './connection.js';
import { resolveToken } from './credentials.js';
import {
  CloseCode,
  decodeError,
  decodeHello,
  fillsPart,
  type Frame,
  FRAME_OVERHEAD_BYTES,
  type FrameCounter,
  type Hello,
  readFrames,
  type RequestFrame,
  writeBare,
  writeCredit,
  writeHello,
  writeRequest,
} from './frames.js';
import type { RpcLimits } from './limits.js';
import { isPart, PartJoiner } from './parts.js';
import { PulseWatch } from './pulses.js';
import { MIN_SILENCE_MS, SilenceWatch } from './silence-watch.js';
import { decodeValue } from './values.js';

const MIN_RENEWAL_DELAY_MS = 250;

interface ChannelLoad {
  readonly callCount: number;
  readonly streamCount: number;
  readonly bufferedBytes: number;
}

/** Limits of a channel: the stricter ones of both sides. */
type ChannelLimits = Pick<
  RpcLimits,
  'maxInFlightCalls' | 'maxStreams' | 'maxMessageBytes' | 'maxMetadataBytes' | 'maxBufferedBytes'
>;

interface ClientChannelOptions {
  readonly connection: Connection;
  /** The server's hello. */
  readonly hello: Hello;
  readonly limits: RpcLimits;
  readonly clock: Clock;
  /** See {@link ChannelOptions.metadata}. */
  readonly metadata?: ChannelOptions['metadata'];
  readonly token?: ChannelOptions['token'];
  readonly getNextToken?: ChannelOptions['getNextToken'];
  readonly onSilenceReport?: ChannelOptions['onSilenceReport'];
  readonly onPulse?: ((haveMembersChanged: boolean) => void) | undefined;
}

/** The client side of a connection: assigns request IDs, matches responses, and fails all requests at its end. */
export class ClientChannel implements Channel, ChannelLoad {
  readonly #connection: Connection;
  readonly #limits: ChannelLimits;
  readonly #metadata: ChannelOptions['metadata'];
  readonly #streamWindowBytes: number;
  readonly #clock: Clock;
  readonly #openedMs: number;
  readonly #batcher: FrameBatcher;
  readonly #received: FrameCounter = { count: 0 };
  readonly #deadlines: DeadlineTimer;
  readonly #keepAlive: KeepAlive;
  readonly #pulses: PulseWatch | undefined;
  readonly #requests = new PendingRequests();
  readonly #closed = Promise.withResolvers<DecoraftError>();
  readonly #parts = new PartJoiner();
  readonly #metadataCodec = new MetadataCodec();
  /** Monotonic time of the last message or part. */
  #receivedMs: number;
  /** The latest monotonic time of a request, a ping or a received message. It saves a read of the clock per write. */
  #activeMs: number;
  /** `#activeMs` at the last message to the server. It stops advancing after a gap of `#maxQuietMs`. */
  #sentMs: number;
  /** A running process sends a message within two intervals of the keep-alive, which is usually less than this. */
  readonly #maxQuietMs: number;
  /** Monotonic time at which the accepted token expires. */
  #tokenEndMs = Infinity;
  #messageCount = 0;
  #isSilent = false;
  /** Monotonic time of the first ping since the last message. */
  #pingedMs: number | undefined;
  /** Whether {@link expectResponse} was called since the last message. */
  #expectsResponse = false;
  #responseTimer: Timer | undefined;
  #silence: SilenceWatch | undefined;
  #streamCount = 0;
  readonly #backpressure: WriteBackpressure;
  /** Whether the server accepts no new requests. */
  #isDraining = false;
  #closesWhenIdle = false;
  /** The reason why the connection has ended. */
  #end: DecoraftError | undefined;
  readonly #options: ClientChannelOptions;
  #renewal: Timer | undefined;
  /** A renewed token that the server has not confirmed yet. The server allows one renewal at a time. */
  #offered: { readonly token: string; readonly answered: PromiseWithResolvers<void> } | undefined;

  constructor(options: ClientChannelOptions) {
    const { connection, hello, limits, clock, metadata } = options;
    this.#options = options;
    this.#connection = connection;
    this.#limits = negotiateLimits(limits, hello);
    this.#streamWindowBytes = limits.streamWindowBytes;
    this.#clock = clock;
    this.#openedMs = clock.monotonicMs();
    this.#receivedMs = clock.monotonicMs();
    this.#activeMs = this.#openedMs;
    this.#sentMs = this.#openedMs;
    this.#maxQuietMs = limits.keepAliveTimeoutMs - limits.keepAliveIntervalMs / 2;
    this.#metadata = metadata;
    this.#batcher = new FrameBatcher(connection, () => {
      // A message after such a gap proves nothing: the server may have closed the connection already.
      if (this.#activeMs - this.#sentMs < this.#maxQuietMs) this.#sentMs = this.#activeMs;
      this.#backpressure.drained();
    });
    this.#backpressure = new WriteBackpressure(
      () => !this.#end && this.bufferedBytes > limits.highWaterBytes,
    );
    this.#batcher.open(hello.maxMessageBytes);
    this.#deadlines = new DeadlineTimer(clock, (nowMs) => this.#expire(nowMs));
    this.#keepAlive = new KeepAlive({
      clock,
      intervalMs: limits.keepAliveIntervalMs,
      timeoutMs: limits.keepAliveTimeoutMs,
      ping: () => this.#ping(),
      onDead: (silentMs) =>
        this.#fail(CloseCode.policyViolation, `the server was silent for ${formatSeconds(silentMs)}`),
    });
    if (hello.hasPulses) {
      const onMissed = (): void => this.#handleMissedPulse();
      this.#pulses = new PulseWatch({ clock, getReceivedMs: () => this.#receivedMs, onMissed });
    }
    this.#acceptToken(hello);
  }

  get serverTimeMs(): number | undefined {
    const { timeMs } = this.#options.hello;
    return timeMs && timeMs + Math.floor(this.#clock.monotonicMs() - this.#openedMs);
  }

  get routes(): Uint8Array | undefined {
    return this.#options.hello.routes;
  }

  get principalId(): string | undefined {
    return this.#options.hello.principalId;
  }

  get bufferedBytes(): number {
    return this.#batcher.bufferedBytes;
  }

  get isOpen(): boolean {
    return !this.#end && !this.#isDraining;
  }

  get isSilent(): boolean {
    return this.#isSilent;
  }

  get isUnresponsive(): boolean {
    if (this.#isSilent) return true;
    return this.#pingedMs !== undefined && this.#clock.monotonicMs() - this.#pingedMs >= MIN_SILENCE_MS;
  }

  get staleAtMs(): number {
    // The keep-alive of this side would close a connection that has received nothing.
    const deadMs = this.#receivedMs + this.#options.limits.keepAliveTimeoutMs;
    return Math.min(this.#sentMs + this.#maxQuietMs, deadMs, this.#tokenEndMs);
  }

  get hasPulses(): boolean {
    return this.#pulses !== undefined;
  }

  get closed(): Promise<DecoraftError> {
    return this.#closed.promise;
  }

  get callCount(): number {
    return this.#requests.size - this.#streamCount;
  }

  get streamCount(): number {
    return this.#streamCount;
  }

  call(service: number, method: number, payload: Uint8Array, options: CallOptions = {}): Promise<Uint8Array> {
    return new Promise((resolve, reject) =>
      this.start(service, method, payload, options, { resolve, reject }),
    );
  }

  start(
    service: number,
    method: number,
    payload: Uint8Array,
    options: CallOptions,
    resolvers: Resolvers<Uint8Array>,
    payloads?: AsyncIterable<Uint8Array>,
  ): void {
    const request = this.#createRequest(payloads ? 'gather' : 'call', service, method, payload, options);
    const refusal = this.#findRefusal(request, options);
    if (refusal) resolvers.reject(refusal);
    else this.#send(request, options, new UnaryRequest(this.#deadline(request), resolvers), payloads);
  }

  stream(
    service: number,
    method: number,
    payload: Uint8Array,
    options: CallOptions = {},
  ): AsyncIterable<Uint8Array> {
    return {
      [Symbol.asyncIterator]: () =>
        this.#openStream(this.#createRequest('open', service, method, payload, options), options),
    };
  }

  clientStream(
    service: number,
    method: number,
    payload: Uint8Array,
    payloads: AsyncIterable<Uint8Array>,
    options: CallOptions = {},
  ): Promise<Uint8Array> {
    return new Promise((resolve, reject) =>
      this.start(service, method, payload, options, { resolve, reject }, payloads),
    );
  }

  bidirectionalStream(
    service: number,
    method: number,
    payload: Uint8Array,
    payloads: AsyncIterable<Uint8Array>,
    options: CallOptions = {},
  ): AsyncIterable<Uint8Array> {
    return {
      [Symbol.asyncIterator]: () =>
        this.#openStream(
          this.#createRequest('converse', service, method, payload, options),
          options,
          payloads,
        ),
    };
  }

  send(service: number, method: number, payload: Uint8Array): boolean {
    const request = this.#createRequest('send', service, method, payload, {});
    if (this.#findRefusal(request, {})) return false;
    writeRequest(this.#batcher, request);
    return true;
  }

  async renewToken(token: string): Promise<void> {
    const { hello, limits } = this.#options;
    // A server without authentication refuses a second hello.
    if (hello.principalId === undefined && hello.expiresInMs === undefined) return;
    while (this.#offered && this.#offered.token !== token) await this.#offered.answered.promise;
    if (!this.#offered && !this.#end) {
      this.#renewal?.cancel();
      this.#offered = { token, answered: Promise.withResolvers() };
      writeHello(this.#batcher, limits, { token });
    }
    await this.#offered?.answered.promise;
  }

  expectResponse(): void {
    if (this.#end) return;
    this.#expectsResponse = true;
    this.#responseTimer ??= this.#clock.after(MIN_SILENCE_MS, () => {
      this.#responseTimer = undefined;
      if (this.#expectsResponse) this.#ping();
    });
  }

  onSilence(listener: () => void): StopListening {
    this.#silence ??= new SilenceWatch({
      clock: this.#clock,
      getReceivedMs: () => this.#receivedMs,
      isUnresponsive: () => this.isUnresponsive,
      ping: () => this.#ping(),
    });
    return this.#silence.add(listener);
  }

  probe(): Probe {
    const messageCount = this.#messageCount;
    writeBare(this.#batcher, 'ping');
    return {
      conclude: () => {
        if (this.#end || this.#messageCount !== messageCount) return;
        this.#failAsSilent(this.#requests.listRepeatable());
      },
    };
  }

  close(reason = 'closed by this side'): void {
    if (this.#end) return;
    this.#batcher.flush();
    this.#fail(CloseCode.normal, reason);
  }

  closeWhenIdle(): void {
    this.#isDraining = true;
    this.#closesWhenIdle = true;
    if (this.#requests.size === 0) this.close();
  }

  receive(message: Uint8Array): void {
    if (this.#end) return;
    this.#keepAlive.recordActivity();
    this.#receivedMs = this.#clock.monotonicMs();
    this.#activeMs = this.#receivedMs;
    this.#messageCount += 1;
    this.#isSilent = false;
    this.#pingedMs = undefined;
    this.#expectsResponse = false;
    const handle = (frame: Frame): boolean => {
      this.#handle(frame);
      return !this.#end;
    };
    try {
      const whole = isPart(message)
        ? this.#parts.add(message, this.#options.limits.maxMessageBytes, this.#receivedMs)
        : message;
      if (whole) readFrames(whole, handle, this.#received);
      if (fillsPart(message.length) && this.#parts.isPongDue(this.#receivedMs))
        writeBare(this.#batcher, 'pong');
    } catch (thrown) {
      this.#fail(
        CloseCode.protocolError,
        `the server broke the protocol: ${getErrorMessageWithoutCode(thrown)}`,
      );
    }
  }

  /** Call when bytes have been sent. */
  drained(): void {
    this.#backpressure.drained();
  }

  /** Call when the connection has closed. */
  disconnected(code: number, reason: string): void {
    this.#finish(`the connection closed with ${code}${reason === '' ? '' : `: ${reason}`}`);
  }

  #createRequest(
    kind: RequestFrame['kind'],
    service: number,
    method: number,
    payload: Uint8Array,
    { timeoutMs, metadata }: CallOptions,
  ): RequestFrame {
    return {
      kind,
      requestId: kind === 'send' ? 0 : this.#requests.nextId(),
      service,
      method,
      remainingMs: timeoutMs === Infinity ? undefined : timeoutMs,
      metadata:
        kind === 'send' ? undefined : this.#metadataCodec.encode(mergeMetadata(this.#metadata, metadata)),
      creditBytes: this.#streamWindowBytes,
      payload,
    };
  }

  #findRefusal(request: RequestFrame, { signal }: CallOptions): DecoraftError | undefined {
    if (this.#end)
      return new DecoraftError(
        'Unavailable',
        `the channel is closed: ${getErrorMessageWithoutCode(this.#end)}`,
      );
    if (this.#isDraining)
      return new DecoraftError('Unavailable', 'the server is shutting down; retry on another one');
    if (signal?.aborted) return createCancelledError(signal);
    return getRequestRefusal(request, this, this.#limits);
  }

  #deadline({ remainingMs }: RequestFrame): number {
    this.#activeMs = this.#clock.monotonicMs();
    return this.#activeMs + (remainingMs ?? Infinity);
  }

  #openStream(
    request: RequestFrame,
    options: CallOptions,
    payloads?: AsyncIterable<Uint8Array>,
  ): AsyncIterator<Uint8Array, undefined> {
    const { requestId } = request;
    const stream = new StreamRequest(this.#deadline(request), this.#streamWindowBytes, {
      grant: (bytes) => writeCredit(this.#batcher, requestId, bytes),
      cancel: () => {
        if (this.#take(requestId)) writeBare(this.#batcher, 'cancel', requestId);
      },
    });
    const refusal = this.#findRefusal(request, options);
    if (refusal) {
      stream.fail(refusal);
    } else {
      this.#send(request, options, stream, payloads);
    }
    return stream.receiver;
  }

  #send(
    request: RequestFrame,
    { isRepeatable = false, maxTimeoutMs, signal, timeoutMs = Infinity }: CallOptions,
    pending: PendingRequest,
    payloads?: AsyncIterable<Uint8Array>,
  ): void {
    const { requestId } = request;
    if (request.kind !== 'call') this.#streamCount += 1;
    if (payloads) pending.items = this.#createItems(requestId, payloads);
    if (maxTimeoutMs !== undefined && timeoutMs < Infinity)
      pending.extension = { timeoutMs, limitMs: pending.deadlineMs - timeoutMs + maxTimeoutMs };
    pending.isRepeatable = isRepeatable;
    this.#requests.add(requestId, pending);
    this.#deadlines.note(pending.deadlineMs);
    if (signal) pending.watch(signal, () => this.#abandon(requestId, createCancelledError(signal, true)));
    writeRequest(this.#batcher, request);
    pending.writtenAt = this.#batcher.flushCount;
    void pending.items?.run();
  }

  #createItems(requestId: number, payloads: AsyncIterable<Uint8Array>): RequestStream {
    return new RequestStream({
      payloads,
      requestId,
      sink: this.#batcher,
      maxMessageBytes: this.#limits.maxMessageBytes,
      whenWritable: () => this.#backpressure.whenWritable(),
      onError: (error) => this.#abandon(requestId, error),
    });
  }

  #handle(frame: Frame): void {
    switch (frame.kind) {
      case 'reply':
        this.#expect(frame.kind, this.#requests.get(frame.requestId)?.reply(frame.payload));
        return void this.#settle(frame.requestId);
      case 'item':
        return this.#expect(frame.kind, this.#requests.get(frame.requestId)?.item(frame.payload));
      case 'end':
        this.#expect(frame.kind, this.#requests.get(frame.requestId)?.end());
        return void this.#settle(frame.requestId);
      case 'credit':
        return this.#expect(frame.kind, this.#requests.get(frame.requestId)?.grant(frame.bytes));
      case 'fail':
      case 'refuse':
        return this.#reject(frame.requestId, this.#toCallError(frame.requestId, decodeError(frame)));
      case 'ping':
        return writeBare(this.#batcher, 'pong');
      case 'pong':
        return;
      case 'pulse':
        return this.#options.onPulse?.(frame.requestId !== 0);
      case 'silence':
        return this.#options.onSilenceReport?.(decodeValue(frame.payload) as string[]);
      case 'goodbye':
        this.#isDraining = true;
        return;
      case 'hello':
        if (!this.#offered) throw new MalformedBytes('a server must not send hello');
        this.#endOffer();
        return this.#acceptToken(decodeHello(frame));
      case 'part':
        throw new MalformedBytes('a part must be a message of its own');
      case 'call':
      case 'open':
      case 'send':
      case 'gather':
      case 'converse':
      case 'cancel':
        throw new MalformedBytes(`a server must not send ${frame.kind}`);
    }
  }

  #acceptToken({ expiresInMs }: Pick<Hello, 'expiresInMs'>): void {
    this.#tokenEndMs = this.#clock.monotonicMs() + (expiresInMs ?? Infinity);
    this.#scheduleRenewal(expiresInMs);
  }

  /** Sends a new token at half the remaining life of the current one. Calls and streams continue. */
  #scheduleRenewal(expiresInMs: number | undefined): void {
    const source = this.#options.getNextToken ?? this.#options.token;
    if (expiresInMs === undefined || typeof source !== 'function' || this.#end) return;
    this.#renewal?.cancel();
    this.#renewal = this.#clock.after(Math.max(expiresInMs / 2, MIN_RENEWAL_DELAY_MS), () => {
      resolveToken(source).then(
        (token) => this.renewToken(token),
        () => this.#scheduleRenewal(expiresInMs / 2),
      );
    });
  }

  #endOffer(): void {
    this.#offered?.answered.resolve();
    this.#offered = undefined;
  }

  /** Ignores late responses to unknown requests. A response of the wrong kind closes the connection. */
  #expect(kind: Frame['kind'], isExpected: boolean | undefined): void {
    if (isExpected === false) throw new MalformedBytes(`unexpected ${kind} for this kind of request`);
  }

  #reject(requestId: number, error: DecoraftError): void {
    this.#settle(requestId)?.fail(error);
  }

  /**
   * Removes a request that the server has ended. If the client is still streaming items for it, sends
   * `cancel`, because the server expects the remaining items.
   */
  #settle(requestId: number): PendingRequest | undefined {
    const request = this.#take(requestId);
    if (request?.items?.isOpen) writeBare(this.#batcher, 'cancel', requestId);
    return request;
  }

  #take(requestId: number): PendingRequest | undefined {
    const request = this.#requests.take(requestId);
    if (request?.isStream) this.#streamCount -= 1;
    // Closes later, because the caller of this method may still send a frame for the request.
    if (this.#closesWhenIdle && this.#requests.size === 0) queueMicrotask(() => this.close());
    return request;
  }

  #expire(nowMs: number): number {
    const { requestIds, nextDeadlineMs } = this.#requests.due(nowMs, this.#receivedMs);
    for (const requestId of requestIds) {
      const waitedMs = this.#requests.get(requestId)?.extension?.timeoutMs ?? 0;
      if (Math.min(waitedMs, nowMs - this.#receivedMs) >= MIN_SILENCE_MS) this.#becomeSilent();
      this.#abandon(
        requestId,
        new DecoraftError('DeadlineExceeded', 'no response before the deadline', { mayHaveHappened: true }),
      );
    }
    return nextDeadlineMs;
  }

  /**
   * At the deadline, the server's handler may fail with `Cancelled`, as if the caller had left. A caller with
   * `maxTimeoutMs` is still waiting then, and should see `DeadlineExceeded`.
   */
  #toCallError(requestId: number, error: DecoraftError): DecoraftError {
    if (error.code !== 'Cancelled' || !this.#requests.get(requestId)?.extension) return error;
    const options = { cause: error, mayHaveHappened: true };
    return new DecoraftError('DeadlineExceeded', 'no result before the deadline', options);
  }

  #ping(): void {
    this.#activeMs = this.#clock.monotonicMs();
    this.#pingedMs ??= this.#activeMs;
    writeBare(this.#batcher, 'ping');
  }

  /** Also sends a ping, so that its pong clears the flag as soon as the connection works again. */
  #becomeSilent(): void {
    if (!this.#isSilent) writeBare(this.#batcher, 'ping');
    this.#isSilent = true;
  }

  /**
   * Fails the repeatable streams when the server's periodic message (*pulse*) is missing. Unary calls keep
   * their own deadlines: a call may have just started, and be the reason why the node is busy.
   */
  #handleMissedPulse(): void {
    this.#failAsSilent(this.#requests.listRepeatable().filter((id) => this.#requests.get(id)!.isStream));
  }

  #failAsSilent(requestIds: readonly number[]): void {
    this.#isSilent = true;
    const options = { data: { isSilent: true }, mayHaveHappened: true };
    const error = new DecoraftError('Unavailable', 'a node has stopped responding; retry', options);
    for (const requestId of requestIds) this.#abandon(requestId, error);
  }

  /** Fails a request and sends `cancel`, so that the server can stop working on it. */
  #abandon(requestId: number, error: DecoraftError): void {
    const request = this.#take(requestId);
    if (!request) return;
    writeBare(this.#batcher, 'cancel', requestId);
    request.fail(error);
  }

  #fail(code: number, reason: string): void {
    this.#finish(reason);
    this.#connection.close(code, reason);
  }

  #finish(reason: string): void {
    if (this.#end) return;
    const end = new DecoraftError('Unavailable', reason);
    this.#end = end;
    const { flushCount } = this.#batcher;
    this.#batcher.close();
    this.#deadlines.stop();
    this.#keepAlive.stop();
    this.#pulses?.stop();
    this.#responseTimer?.cancel();
    this.#renewal?.cancel();
    this.#endOffer();
    for (const request of this.#requests.takeAll()) {
      request.fail(
        new DecoraftError('Unavailable', reason, {
          cause: end,
          mayHaveHappened: request.writtenAt < flushCount,
        }),
      );
    }
    this.drained();
    this.#closed.resolve(end);
  }
}

function negotiateLimits(limits: RpcLimits, hello: Hello): ChannelLimits {
  return {
    maxInFlightCalls: Math.min(limits.maxInFlightCalls, hello.maxInFlightCalls),
    maxStreams: Math.min(limits.maxStreams, hello.maxStreams),
    maxMessageBytes: hello.maxMessageBytes,
    maxMetadataBytes: limits.maxMetadataBytes,
    maxBufferedBytes: limits.maxBufferedBytes,
  };
}

/** Returns an error if the request cannot be sent now. In this case it was never sent. */
function getRequestRefusal(
  { kind, payload, metadata, remainingMs }: RequestFrame,
  load: ChannelLoad,
  limits: ChannelLimits,
): DecoraftError | undefined {
  if (remainingMs !== undefined && !(remainingMs > 0)) {
    return new DecoraftError('DeadlineExceeded', `timeoutMs must be above 0, got ${remainingMs}`);
  }
  const metadataBytes = metadata?.length ?? 0;
  if (metadataBytes > limits.maxMetadataBytes) {
    return createTooLargeError('metadata', metadataBytes, limits.maxMetadataBytes, 'send less');
  }
  const messageBytes = payload.length + metadataBytes + FRAME_OVERHEAD_BYTES;
  if (messageBytes > limits.maxMessageBytes) {
    const remedy = "send less, or raise limits.maxMessageBytes and, for a user's token, quotas.argumentBytes";
    return createTooLargeError('message', messageBytes, limits.maxMessageBytes, remedy);
  }
  if (kind === 'call' && load.callCount >= limits.maxInFlightCalls) {
    return new DecoraftError(
      'Overloaded',
      `${load.callCount} calls are already in flight on this channel; retry later`,
    );
  }
  if (kind !== 'call' && kind !== 'send' && load.streamCount >= limits.maxStreams) {
    return new DecoraftError(
      'Overloaded',
      `${load.streamCount} streams are already open on this channel; retry later`,
    );
  }
  if (load.bufferedBytes > limits.maxBufferedBytes) {
    return new DecoraftError(
      'Overloaded',
      `${load.bufferedBytes} bytes are still unsent on this channel; retry later`,
    );
  }
  return undefined;
}

/** @param mayHaveHappened Whether the request was sent. */
export function createCancelledError(signal: AbortSignal, mayHaveHappened = false): DecoraftError {
  return new DecoraftError('Cancelled', 'the caller cancelled', { cause: signal.reason, mayHaveHappened });
}

function createTooLargeError(what: string, bytes: number, maxBytes: number, remedy: string): DecoraftError {
  return new DecoraftError(
    'InvalidArgument',
    `the ${what} of ${bytes} bytes exceeds the limit of ${maxBytes} bytes; ${remedy}`,
  );
}
