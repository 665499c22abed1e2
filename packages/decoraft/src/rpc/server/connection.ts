import {
  createDeferred,
  DecoraftError,
  type Deferred,
  getErrorMessage,
  getErrorMessageWithoutCode,
  type Logger,
  MalformedBytes,
  type Timer,
  WaitQueue,
} from '../../base/index.js';
import { type AcceptedConnection, type ConnectionEvents, FrameBatcher, KeepAlive } from '../connection.js';
import {
  CloseCode,
  decodeHello,
  encodeError,
  type Frame,
  FRAME_OVERHEAD_BYTES,
  type FrameCounter,
  type FrameSink,
  type Hello,
  readFrames,
  readHello,
  writeBare,
  writeCredit,
  writeHello,
  writePayload,
} from '../frames.js';
import { getMaxStreams } from '../limits.js';
import { isPart, PartJoiner } from '../parts.js';
import type { AuthenticatedCaller, Identity } from '../security/access.js';
import type { Authenticator } from '../security/authenticator.js';
import type { Account } from '../security/quotas.js';
import type { ConnectionInfo } from '../service.js';
import { Dispatcher, type ServerScope, SHUTTING_DOWN } from './dispatcher.js';

/** Estimates of work that no handler measures: sockets, TLS, and the verification of a token. */
const MESSAGE_WORK_MS = 0.05;
const BYTE_WORK_MS = 10 / (1 << 20);
const HELLO_WORK_MS = 2;

/** See `PartSender`. */
const PART_WINDOW_BYTES = 131_072;

/**
 * Returns the error to send to the caller. A DecoraftError is meant for callers. Others may contain paths,
 * queries or secrets: they are logged, and the caller only learns that the handler failed.
 */
function toPublicError(thrown: unknown, fullName: string, logger: Logger): DecoraftError {
  if (thrown instanceof DecoraftError) return thrown;
  logger.log('error', `the handler of ${fullName} failed: ${getErrorMessage(thrown)}`, { err: thrown });
  return new DecoraftError(
    'Internal',
    `the handler of ${fullName} failed; see the server's log for the reason`,
  );
}

/** Writes the responses of one connection. */
export class ResponseWriter {
  /** For failures of handlers, which a caller can repeat. */
  readonly logger: Logger;
  readonly #sink: FrameSink;
  readonly #maxPayloadBytes: number;
  readonly #account: Account | undefined;
  readonly #scope: ServerScope;

  /** @param maxMessageBytes Largest message that the client accepts. */
  constructor(sink: FrameSink, maxMessageBytes: number, scope: ServerScope, account: Account | undefined) {
    this.logger = account?.logger ?? scope.failureLogger;
    this.#account = account;
    this.#sink = sink;
    this.#maxPayloadBytes = maxMessageBytes - FRAME_OVERHEAD_BYTES;
    this.#scope = scope;
  }

  /** Sends a payload. Throws if it is not a Uint8Array or too large for the client. */
  send(kind: 'reply' | 'item', requestId: number, payload: unknown): void {
    if (!(payload instanceof Uint8Array)) throw new TypeError('a handler must return Uint8Array');
    if (payload.length > this.#maxPayloadBytes) {
      throw new DecoraftError(
        'ResultTooLarge',
        `the ${kind} has ${payload.length} bytes, but the caller accepts ${this.#maxPayloadBytes}; return less, or raise ` +
          'limits.maxMessageBytes',
      );
    }
    this.#account?.spend(payload.length * BYTE_WORK_MS);
    writePayload(this.#sink, kind, requestId, payload);
  }

  /** Sends a handler's result, or an error if it cannot be sent. */
  reply(requestId: number, payload: unknown, fullName: string): void {
    try {
      this.send('reply', requestId, payload);
    } catch (thrown) {
      this.fail(requestId, thrown, fullName);
    }
  }

  /** Grants the caller credit for `bytes` of stream items. */
  grant(requestId: number, bytes: number): void {
    writeCredit(this.#sink, requestId, bytes);
  }

  end(requestId: number): void {
    writeBare(this.#sink, 'end', requestId);
  }

  /** Sends an error thrown by a handler. */
  fail(requestId: number, thrown: unknown, fullName: string): void {
    const failure = toPublicError(thrown, fullName, this.logger);
    this.#scope.countError(failure.code);
    writePayload(this.#sink, 'fail', requestId, encodeError(failure, this.#maxPayloadBytes));
  }

  /** Refuses a request before its handler was called. */
  refuse(requestId: number, error: DecoraftError): void {
    this.#scope.countError(error.code);
    writePayload(this.#sink, 'refuse', requestId, encodeError(error, this.#maxPayloadBytes));
  }
}

/** The server side of a connection: hello, frames, backpressure, keep-alive and closing. */
export class ServerConnection implements ConnectionEvents {
  readonly #scope: ServerScope;
  readonly #connection: AcceptedConnection;
  readonly #info: Omit<ConnectionInfo, 'maxResultBytes'>;
  readonly #batcher: FrameBatcher;
  readonly #received: FrameCounter = { count: 0 };
  readonly #parts = new PartJoiner();
  readonly #onClosed: () => void;
  readonly #helloTimer: Timer;
  /** Both are set after the client's hello. */
  #dispatcher: Dispatcher | undefined;
  #keepAlive: KeepAlive | undefined;
  /**
   * Set while there are too many unsent bytes. Resolves when they have been sent or the connection has ended.
   */
  #congestion: Deferred<void> | undefined;
  #hasEnded = false;
  #identity: Identity | undefined;
  #isAuthenticating = false;
  /** Set after the hello of a user. */
  #account: Account | undefined;
  /** Frames of a user that wait for its quota of work. The connection is paused while there are any. */
  readonly #inbox = new WaitQueue<Frame>();
  #isWaiting = false;
  /** Unsent bytes as last reported to the server. */
  #bufferedBytes = 0;

  constructor(scope: ServerScope, connection: AcceptedConnection, id: number, onClosed: () => void) {
    this.#scope = scope;
    this.#connection = connection;
    this.#info = { id, remoteAddress: connection.remoteAddress };
    this.#onClosed = onClosed;
    this.#batcher = new FrameBatcher(connection, () => this.#checkCongestion());
    const { helloTimeoutMs } = scope.limits;
    this.#helloTimer = scope.clock.after(helloTimeoutMs, () =>
      this.end(CloseCode.policyViolation, `no hello within ${helloTimeoutMs} ms`),
    );
  }

  /** Whether no request is pending. */
  get isIdle(): boolean {
    return this.#dispatcher?.isIdle ?? true;
  }

  /** Whether its principal has quotas. */
  get isOfUser(): boolean {
    return this.#account !== undefined;
  }

  /** Unsent bytes when data was last written or sent. */
  get bufferedBytes(): number {
    return this.#bufferedBytes;
  }

  message(message: Uint8Array): void {
    if (this.#hasEnded) return;
    this.#keepAlive?.recordActivity();
    try {
      if (!this.#dispatcher) return this.#handleHello(readHello(message));
      const whole = isPart(message) ? this.#join(message) : message;
      if (!whole) return;
      if (this.#account) this.#enqueue(whole, this.#account);
      else readFrames(whole, (frame) => this.#handle(frame, this.#dispatcher), this.#received);
    } catch (thrown) {
      this.#reject(thrown);
    }
  }

  drained(): void {
    this.#batcher.drained();
    this.#countBuffered(this.#batcher.bufferedBytes);
    // Without congestion, this only means that the kernel accepted the bytes. It also does so for half-open
    // connections.
    if (!this.#congestion) return;
    this.#keepAlive?.recordActivity();
    if (this.#batcher.bufferedBytes * 2 > this.#scope.limits.highWaterBytes) return;
    if (!this.#isWaiting) this.#connection.resume();
    this.#congestion.resolve();
    this.#congestion = undefined;
  }

  closed(code: number): void {
    if (!this.#hasEnded) this.#finish(`the connection closed with ${code}`);
    this.#countBuffered(0);
    this.#account?.release('connections');
    if (this.#dispatcher) this.#scope.openConnections -= 1;
    this.#onClosed();
  }

  /** Refuses new requests and ends all streams, because a stream may never end by itself. */
  drain(): void {
    if (this.#hasEnded || !this.#dispatcher) return;
    writeBare(this.#batcher, 'goodbye');
    this.#dispatcher.stopStreams(new DecoraftError('Unavailable', SHUTTING_DOWN));
  }

  stopStreams(serviceId: number): void {
    const reason = new DecoraftError('Unavailable', 'the service is no longer registered');
    this.#dispatcher?.stopStreams(reason, serviceId);
  }

  /** Sends all pending responses and closes the connection. */
  end(code: number, reason: string): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#batcher.flushAll();
    this.#finish(reason);
    this.#connection.close(code, reason);
  }

  /** Closes the connection without sending unsent bytes: for clients that do not read. */
  abort(reason: string): void {
    if (!this.#hasEnded) this.#finish(reason);
    this.#countBuffered(0);
    this.#connection.abort();
  }

  /** Closes the connection if its principal has expired or is revoked. */
  review(): void {
    if (this.#hasEnded || !this.#identity) return;
    const reason = this.#scope.authenticator?.review(this.#identity, this.#info.remoteAddress);
    if (reason !== undefined) this.end(CloseCode.policyViolation, reason);
  }

  /** Returns the whole message after its last part. */
  #join(part: Uint8Array): Uint8Array | undefined {
    const whole = this.#parts.add(part, this.#maxMessageBytes);
    if (!whole && this.#parts.isPongDue(this.#scope.clock.monotonicMs())) writeBare(this.#batcher, 'pong');
    return whole;
  }

  get #maxMessageBytes(): number {
    return Math.min(this.#scope.limits.maxMessageBytes, this.#account?.quotas.messageBytes ?? Infinity);
  }

  #enqueue(message: Uint8Array, account: Account): void {
    const { messageBytes } = account.quotas;
    if (message.length > messageBytes)
      throw new MalformedBytes(`a message of ${message.length} bytes exceeds the quota of ${messageBytes}`);
    account.measure(() => readFrames(message, (frame) => Boolean(this.#inbox.add(frame)), this.#received));
    if (!this.#isWaiting) this.#handleInbox(account);
    account.spend(MESSAGE_WORK_MS + message.length * BYTE_WORK_MS);
  }

  /** Handles frames as fast as the user's quota allows and its client reads the responses. */
  #handleInbox(account: Account): void {
    try {
      for (let frame = this.#inbox.first; frame && !this.#hasEnded; frame = this.#inbox.first) {
        const ready = this.#whenWritable();
        if (ready) return void this.#resumeAfter(ready, account);
        this.#inbox.shift();
        this.#keepAlive?.recordActivity();
        account.measure(this.#handle.bind(this, frame, this.#dispatcher));
      }
    } catch (thrown) {
      this.#reject(thrown);
    }
  }

  async #resumeAfter(ready: Promise<void>, account: Account): Promise<void> {
    this.#isWaiting = true;
    this.#connection.pause();
    await ready;
    this.#isWaiting = false;
    this.#handleInbox(account);
    if (!this.#isWaiting && !this.#congestion) this.#connection.resume();
  }

  #whenWritable(): Promise<void> | undefined {
    return this.#congestion?.promise ?? this.#account?.whenReady();
  }

  #handleHello(hello: Hello): void {
    const { authenticator } = this.#scope;
    if (!authenticator) return this.#open(hello, undefined);
    if (this.#isAuthenticating) throw new MalformedBytes('a client must wait for the response to its hello');
    this.#authenticate(authenticator, hello).catch((thrown: unknown) => {
      const error = DecoraftError.from(thrown);
      writePayload(this.#batcher, 'refuse', 0, encodeError(error, hello.maxMessageBytes));
      this.end(CloseCode.policyViolation, getErrorMessageWithoutCode(error));
    });
  }

  /** Handles the first hello, and those that renew the token. */
  async #authenticate(authenticator: Authenticator, hello: Hello): Promise<void> {
    this.#isAuthenticating = true;
    this.#account?.spend(HELLO_WORK_MS);
    const identity = await authenticator.authenticate(this.#connection, hello.token);
    this.#isAuthenticating = false;
    if (this.#hasEnded) return;
    const previous = this.#identity;
    this.#identity = identity;
    if (!previous) {
      const { accounts, limits, openConnections } = this.#scope;
      const caller = authenticator.createCaller(identity, this.#info.remoteAddress, accounts);
      const { account } = caller;
      account?.acquire('connections', 1, { shared: { limit: limits.maxConnections, used: openConnections } });
      account?.spend(HELLO_WORK_MS);
      this.#account = account;
      this.#connection.authenticated?.(account?.quotas.messageBytes ?? Infinity, account);
      this.#open(hello, caller);
    } else if (JSON.stringify(previous.principal) === JSON.stringify(identity.principal)) {
      this.#sendHello();
    } else {
      // Open streams were authorised for the previous principal.
      this.end(CloseCode.normal, 'the new token has another ID or other roles; connect again');
    }
  }

  #sendHello(): void {
    const { clock, limits } = this.#scope;
    const expiresAtMs = this.#identity?.expiresAtMs ?? Infinity;
    const expiresInMs = expiresAtMs === Infinity ? undefined : Math.max(1, expiresAtMs - clock.now());
    const maxStreams = getMaxStreams(limits, this.#identity?.node !== undefined);
    writeHello(
      this.#batcher,
      { ...limits, maxMessageBytes: this.#maxMessageBytes, maxStreams },
      { expiresInMs },
    );
    this.#batcher.flush();
  }

  #open({ maxMessageBytes }: Hello, caller: AuthenticatedCaller | undefined): void {
    const { clock, limits } = this.#scope;
    this.#helloTimer.cancel();
    this.#scope.openConnections += 1;
    this.#batcher.open(maxMessageBytes, PART_WINDOW_BYTES);
    this.#dispatcher = new Dispatcher({
      scope: this.#scope,
      caller,
      responses: new ResponseWriter(this.#batcher, maxMessageBytes, this.#scope, caller?.account),
      connection: { ...this.#info, maxResultBytes: maxMessageBytes - FRAME_OVERHEAD_BYTES },
      whenWritable: () => this.#whenWritable(),
    });
    this.#keepAlive = new KeepAlive({
      clock,
      intervalMs: limits.keepAliveIntervalMs,
      timeoutMs: limits.keepAliveTimeoutMs,
      ping: () => writeBare(this.#batcher, 'ping'),
      onDead: (silentMs) => this.end(CloseCode.policyViolation, `silent for ${silentMs} ms`),
    });
    this.#sendHello();
    if (this.#scope.isDraining) writeBare(this.#batcher, 'goodbye');
  }

  /** Returns whether to continue with the next frame. */
  #handle(frame: Frame, dispatcher: Dispatcher | undefined): boolean {
    switch (frame.kind) {
      case 'call':
      case 'open':
      case 'send':
      case 'gather':
      case 'converse':
        dispatcher?.request(frame);
        break;
      case 'item':
        dispatcher?.item(frame.requestId, frame.payload);
        break;
      case 'end':
        dispatcher?.endItems(frame.requestId);
        break;
      case 'credit':
        dispatcher?.grant(frame.requestId, frame.bytes);
        break;
      case 'cancel':
        dispatcher?.cancel(frame.requestId);
        break;
      case 'ping':
        writeBare(this.#batcher, 'pong');
        break;
      case 'pong':
        break;
      case 'hello':
        if (!this.#identity) throw new MalformedBytes('a client must not send hello after its hello');
        this.#handleHello(decodeHello(frame));
        break;
      case 'part':
        throw new MalformedBytes('a part must be a message of its own');
      case 'reply':
      case 'fail':
      case 'refuse':
      case 'goodbye':
        throw new MalformedBytes(`a client must not send ${frame.kind} after its hello`);
    }
    return !this.#hasEnded;
  }

  #reject(thrown: unknown): void {
    if (thrown instanceof MalformedBytes)
      return this.end(CloseCode.protocolError, getErrorMessageWithoutCode(thrown));
    this.#scope.failureLogger.log('error', `a connection failed: ${getErrorMessage(thrown)}`, {
      err: thrown,
    });
    this.end(CloseCode.internalError, 'internal error');
  }

  /**
   * Pauses reading from a client that does not read its responses, and closes the connection if they pile up.
   */
  #checkCongestion(): void {
    const { limits } = this.#scope;
    const { bufferedBytes } = this.#batcher;
    if (bufferedBytes > limits.maxBufferedBytes) {
      this.abort(`${bufferedBytes} bytes are unsent, above the limit of ${limits.maxBufferedBytes}`);
    } else if (bufferedBytes > limits.highWaterBytes && !this.#congestion) {
      this.#congestion = createDeferred();
      this.#connection.pause();
    }
    if (!this.#hasEnded) this.#countBuffered(bufferedBytes);
  }

  #countBuffered(bytes: number): void {
    const difference = bytes - this.#bufferedBytes;
    this.#bufferedBytes = bytes;
    if (difference !== 0) this.#scope.countBuffered(difference);
  }

  #finish(reason: string): void {
    this.#hasEnded = true;
    this.#helloTimer.cancel();
    this.#keepAlive?.stop();
    this.#batcher.close();
    this.#dispatcher?.stop(new DecoraftError('Cancelled', reason));
    this.#congestion?.resolve();
    this.#congestion = undefined;
    this.#scope.logger.log('debug', 'a connection ended', { ...this.#info, reason });
  }
}
