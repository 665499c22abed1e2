import {
  ByteReader,
  DecoraftError,
  getErrorMessage,
  getErrorMessageWithoutCode,
  isUntrusted,
  formatSeconds,
  type Logger,
  MalformedBytes,
  runOutsideStream,
  type Timer,
  WaitQueue,
  withholdBugText,
} from '../../base/index.js';
import { type AcceptedConnection, type ConnectionEvents, FrameBatcher, KeepAlive } from '../connection.js';
import {
  CloseCode,
  decodeHello,
  encodeError,
  type Frame,
  FRAME_OVERHEAD_BYTES,
  type FrameCounter,
  type Hello,
  readFrames,
  readHello,
  readNextFrame,
  type RequestFrame,
  writeBare,
  writeCredit,
  writeHello,
  writePayload,
} from '../frames.js';
import { isPart, PartJoiner } from '../parts.js';
import { PULSE_INTERVAL_MS } from '../pulses.js';
import { IdentifiedConnection } from '../security/gate.js';
import type { Account } from '../security/quotas.js';
import { Holder, type Room } from '../security/room.js';
import type { Seat } from '../security/seats.js';
import { type Caller, type ConnectionInfo, Refusal } from '../service.js';
import { Dispatcher, type ServerScope, SHUTTING_DOWN } from './dispatcher.js';
import { compact } from './streams.js';

/** Large results for a backend's users may fill this share of `maxBufferedBytes`. Small results get the rest. */
const USERS_BUFFER_SHARE = 0.75;
const SMALL_RESULT_BYTES = 8_192;
/** A shared item up to this size is copied, so that it is written together with other frames. */
const MAX_COPIED_BYTES = 4_000;

/** A payload is copied if the rest of its buffer is larger than this: see {@link detach}. */
const MAX_RETAINED_BYTES = 1_024;

/** The `WorkScheduler` queues the frames of users under this kind. */
const USER_FRAMES = 'frames of users';

export const TOO_MANY_UNSENT = 'the server has too many unsent bytes, and this connection has the most';
const TOO_MANY_ARRIVING = 'the server has no memory for the incomplete hello of this connection';

/** The parts of a large message wait while the connection has more unsent bytes: see `PartSender`. */
const PART_WINDOW_BYTES = 131_072;

/**
 * Replaces an error that is not a DecoraftError. It may contain paths, queries or secrets, so it is logged, and the
 * caller only learns that the handler failed.
 */
function toPublicError(thrown: unknown, fullName: string, logger: Logger): DecoraftError {
  logger.log('error', `the handler of ${fullName} failed: ${getErrorMessage(thrown)}`, { err: thrown });
  return new DecoraftError(
    'Internal',
    `the handler of ${fullName} failed; see the server's log for the reason`,
  );
}

/** Copies a request out of a larger message. Only its payload counts as memory, so it must not retain the rest. */
function detach(frame: RequestFrame): RequestFrame {
  const { metadata, payload } = frame;
  if (payload.buffer.byteLength - payload.length <= MAX_RETAINED_BYTES) return frame;
  return { ...frame, metadata: metadata?.slice(), payload: payload.slice() };
}

export class ResponseWriter {
  /** Logs the failures of handlers. Rate-limited, because a caller can repeat a failing call. */
  readonly logger: Logger;
  readonly #sink: FrameBatcher;
  readonly #maxPayloadBytes: number;
  readonly #account: Account | undefined;
  readonly #isUntrusted: boolean;
  readonly #scope: ServerScope;
  /** Above this number of unsent bytes, large results fail. */
  #maxUnsentBytes = Infinity;

  /** @param maxMessageBytes Largest message that the client accepts. */
  constructor(sink: FrameBatcher, maxMessageBytes: number, scope: ServerScope, caller: Caller | undefined) {
    this.logger = caller?.account?.logger ?? scope.failureLogger;
    this.#account = caller?.account;
    this.#isUntrusted = isUntrusted(caller?.principal);
    this.#sink = sink;
    this.#maxPayloadBytes = maxMessageBytes - FRAME_OVERHEAD_BYTES;
    this.#scope = scope;
  }

  /** Returns the writer for one user of this backend. Its large results fail before they fill the shared connection. */
  forUser(user: Caller | undefined): ResponseWriter {
    const maxMessageBytes = this.#maxPayloadBytes + FRAME_OVERHEAD_BYTES;
    const writer = new ResponseWriter(this.#sink, maxMessageBytes, this.#scope, user);
    writer.#maxUnsentBytes = USERS_BUFFER_SHARE * this.#scope.limits.maxBufferedBytes;
    return writer;
  }

  /**
   * Sends a payload. Throws if it is not a Uint8Array or too large for the client.
   *
   * @param isShared Whether it is an item that other connections also send, and that never changes.
   */
  send(kind: 'reply' | 'item', requestId: number, payload: unknown, isShared = false): void {
    if (!(payload instanceof Uint8Array)) throw new TypeError('a handler must return Uint8Array');
    if (payload.length > this.#maxPayloadBytes) {
      throw new DecoraftError(
        'ResultTooLarge',
        `the ${kind} has ${payload.length} bytes, but the caller accepts ${this.#maxPayloadBytes}; return less, or raise ` +
          'limits.maxMessageBytes',
      );
    }
    if (kind === 'reply') this.charge(payload);
    if (
      payload.length > SMALL_RESULT_BYTES &&
      this.#sink.bufferedBytes + payload.length > this.#maxUnsentBytes
    ) {
      const message = `the backend's connection has no room for a result of ${payload.length} bytes; retry later`;
      throw new DecoraftError('Overloaded', message);
    }
    if (isShared && payload.length > MAX_COPIED_BYTES) return this.#sink.sendShared(requestId, payload);
    writePayload(this.#sink, kind, requestId, payload);
    // The current message has no room for another frame. Send it now, so the next connection can reuse its buffers.
    if (payload.length > SMALL_RESULT_BYTES) this.#sink.send();
  }

  /** Counts a payload towards the quota of the user that has requested it. */
  charge(payload: Uint8Array): void {
    this.#account?.spendBytes(payload.length);
  }

  /** Sends a handler's result, or an error if it cannot be sent. */
  reply(requestId: number, payload: unknown, fullName: string): void {
    try {
      this.send('reply', requestId, payload);
    } catch (thrown) {
      this.fail(requestId, thrown, fullName);
    }
  }

  grant(requestId: number, bytes: number): void {
    writeCredit(this.#sink, requestId, bytes);
  }

  end(requestId: number): void {
    writeBare(this.#sink, 'end', requestId);
  }

  fail(requestId: number, thrown: unknown, fullName: string): void {
    if (thrown instanceof Refusal) return this.refuse(requestId, thrown);
    const failure =
      thrown instanceof DecoraftError ? this.#maskBug(thrown) : toPublicError(thrown, fullName, this.logger);
    this.#scope.countError(failure.code);
    writePayload(this.#sink, 'fail', requestId, encodeError(failure, this.#maxPayloadBytes));
  }

  /** Refuses a request before its handler was called. */
  refuse(requestId: number, error: DecoraftError): void {
    this.#scope.countError(error.code);
    writePayload(this.#sink, 'refuse', requestId, encodeError(this.#maskBug(error), this.#maxPayloadBytes));
  }

  /** Hides the text of a bug from untrusted callers: a service may rethrow the error of a call made with its rights. */
  #maskBug(error: DecoraftError): DecoraftError {
    if (!this.#isUntrusted) return error;
    const { code, data } = error;
    const withheld = withholdBugText({ code, message: getErrorMessageWithoutCode(error), data }, this.logger);
    return withheld ? new DecoraftError(code, withheld.message, { data: withheld.data }) : error;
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
  readonly #seat: Seat;
  /** All three are set after the client's hello. */
  #identified: IdentifiedConnection | undefined;
  #dispatcher: Dispatcher | undefined;
  #keepAlive: KeepAlive | undefined;
  /** Set while there are too many unsent bytes. Resolves when they have been sent or the connection has ended. */
  #congestion: PromiseWithResolvers<void> | undefined;
  #hasEnded = false;
  #isAuthenticating = false;
  /** Set after the hello of a user. */
  #account: Account | undefined;
  /** A user's messages that wait for its quota of work, or for the scheduler. Reading is paused meanwhile. */
  readonly #inbox = new WaitQueue<{ readonly reader: ByteReader; readonly bytes: number }>();
  #isWaiting = false;
  #inboxBytes = 0;
  /** The memory that the transport holds for an incomplete message. */
  #arrivingBytes = 0;
  /** Counts the memory of this connection. After a user's hello, this is the holder of that user's account. */
  #holder: Holder;
  /** Unsent bytes, and received bytes that are not handled yet, as counted for {@link #holder}. */
  readonly #countedBytes = { input: 0, output: 0 };
  /** Set when the transport has dropped its buffers. */
  #isReleased = false;
  /** The value of `ServerScope.memberChanges` when this connection sent its last pulse: see `pulses.ts`. */
  #memberChanges: number;

  constructor(scope: ServerScope, connection: AcceptedConnection, id: number, onClosed: () => void) {
    this.#scope = scope;
    this.#connection = connection;
    this.#info = { id, remoteAddress: connection.remoteAddress };
    this.#onClosed = onClosed;
    this.#memberChanges = scope.memberChanges;
    this.#holder = this.#createHolder(scope.gate.accounts.memory, TOO_MANY_ARRIVING);
    this.#batcher = new FrameBatcher(connection, () => this.#checkCongestion());
    const { helloTimeoutMs, maxConnections } = scope.limits;
    this.#helloTimer = scope.clock.after(helloTimeoutMs, () =>
      this.end(CloseCode.policyViolation, `no hello within ${helloTimeoutMs} ms`),
    );
    const displace = (): void =>
      this.end(CloseCode.tryAgainLater, `the server is at its limit of ${maxConnections} connections`);
    this.#seat = connection.seat ?? scope.gate.seats.take(connection.remoteAddress, displace);
  }

  get identified(): IdentifiedConnection | undefined {
    return this.#identified;
  }

  get isIdle(): boolean {
    return this.#dispatcher?.isIdle ?? true;
  }

  message(message: Uint8Array): void {
    // An in-process client calls this in its own async context. Handlers must not inherit its `StreamScope`.
    runOutsideStream(() => this.#receive(message));
  }

  #receive(message: Uint8Array): void {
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

  receiving(bytes: number): void {
    this.#arrivingBytes = bytes;
    this.#countInput();
  }

  drained(): void {
    this.#batcher.drained();
    this.#count('output', this.#account ? this.#batcher.heldBytes : this.#batcher.bufferedBytes);
    // Only a drain after congestion shows that the client is alive. Any other drain only means that the
    // kernel has accepted the bytes, which it also does for a half-open connection.
    if (!this.#congestion) return;
    this.#keepAlive?.recordActivity();
    if (this.#batcher.bufferedBytes * 2 > this.#scope.limits.highWaterBytes) return;
    if (!this.#isWaiting) this.#connection.resume();
    this.#congestion.resolve();
    this.#congestion = undefined;
  }

  closed(code: number): void {
    if (!this.#hasEnded) this.#finish(`the connection closed with ${code}`);
    this.#release();
    this.#scope.gate.seats.leave(this.#seat);
    this.#identified?.leave();
    this.#onClosed();
  }

  /** Refuses new requests and ends all streams, because a stream may never end by itself. */
  drain(): void {
    if (this.#hasEnded || !this.#dispatcher) return;
    writeBare(this.#batcher, 'goodbye');
    this.#dispatcher.stopStreams(new DecoraftError('Unavailable', SHUTTING_DOWN));
  }

  /** See `RpcServer.reportSilence`. */
  reportSilence(payload: Uint8Array): void {
    if (!this.#hasEnded && this.#dispatcher) writePayload(this.#batcher, 'silence', 0, payload);
  }

  stopStreams(reason: DecoraftError, serviceId: number): void {
    this.#dispatcher?.stopStreams(reason, serviceId);
  }

  stopMethods(reason: DecoraftError): void {
    this.#dispatcher?.stopMethods(reason);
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
    this.#release();
    this.#connection.abort();
  }

  /** Closes the connection if its principal has expired or is revoked. */
  review(): void {
    const reason = this.#hasEnded ? undefined : this.#identified?.review();
    if (reason !== undefined) this.end(CloseCode.policyViolation, reason);
    else this.#dispatcher?.stopRevokedStreams();
  }

  /** Returns the whole message after its last part. */
  #join(part: Uint8Array): Uint8Array | undefined {
    const whole = this.#parts.add(part, this.#maxMessageBytes);
    if (this.#account) this.#countInput();
    if (!whole && this.#parts.isPongDue(this.#scope.clock.monotonicMs())) writeBare(this.#batcher, 'pong');
    return whole;
  }

  get #maxMessageBytes(): number {
    return Math.min(this.#scope.limits.maxMessageBytes, this.#account?.maxMessageBytes ?? Infinity);
  }

  #enqueue(message: Uint8Array, account: Account): void {
    const { maxMessageBytes } = account;
    if (message.length > maxMessageBytes)
      throw new MalformedBytes(
        `a message of ${message.length} bytes exceeds the quota of ${maxMessageBytes}`,
      );
    // A small message may be a view of a large chunk from the socket.
    this.#inbox.add({ reader: new ByteReader(compact(message)), bytes: message.length });
    this.#inboxBytes += message.length;
    if (!this.#isWaiting) this.#handleInbox(account);
    this.#countInput();
    account.spendBytes(message.length);
  }

  /** Handles frames as fast as the user's quota and the scheduler allow, and its client reads the responses. */
  #handleInbox(account: Account): void {
    const { scheduler } = this.#scope;
    while (this.#inbox.size > 0 && !this.#hasEnded) {
      const ready = this.#whenWritable();
      if (!ready && scheduler.mayRunNow(USER_FRAMES, account.id)) {
        scheduler.runNow(() => this.#handleNextFrame(account), USER_FRAMES, account.id);
        continue;
      }
      if (!this.#isWaiting) this.#connection.pause();
      this.#isWaiting = true;
      if (ready) return void ready.then(() => this.#handleInbox(account));
      return scheduler.enqueue(USER_FRAMES, account.id, () => {
        if (!this.#hasEnded && !this.#whenWritable()) this.#handleNextFrame(account);
        this.#handleInbox(account);
      });
    }
    if (!this.#isWaiting) return;
    this.#isWaiting = false;
    if (!this.#congestion) this.#connection.resume();
  }

  #handleNextFrame(account: Account): void {
    const { bytes, reader } = this.#inbox.first!;
    this.#keepAlive?.recordActivity();
    try {
      account.measure(() => this.#handle(readNextFrame(reader, this.#received), this.#dispatcher));
      if (reader.remaining > 0 || this.#hasEnded) return;
      this.#inbox.shift();
      this.#inboxBytes -= bytes;
      this.#countInput();
    } catch (thrown) {
      this.#reject(thrown);
    }
  }

  #whenWritable(): Promise<void> | undefined {
    return this.#congestion?.promise ?? this.#account?.whenReady();
  }

  #handleHello(hello: Hello): void {
    if (this.#isAuthenticating) throw new MalformedBytes('a client must wait for the response to its hello');
    this.#isAuthenticating = true;
    (this.#identified ? this.#renew(hello, this.#identified) : this.#identify(hello)).catch(
      (thrown: unknown) => {
        const error = DecoraftError.from(thrown);
        writePayload(this.#batcher, 'refuse', 0, encodeError(error, hello.maxMessageBytes));
        this.end(CloseCode.policyViolation, getErrorMessageWithoutCode(error));
      },
    );
  }

  async #identify(hello: Hello): Promise<void> {
    const { certificate, forwardedFor, remoteAddress } = this.#connection;
    const entering = this.#scope.gate.identify(this.#seat, {
      certificate,
      forwardedFor,
      remoteAddress,
      token: hello.token,
    });
    const identified = entering instanceof IdentifiedConnection ? entering : await entering;
    if (this.#hasEnded) identified.leave();
    else this.#open(hello, identified);
  }

  async #renew({ token }: Hello, identified: IdentifiedConnection): Promise<void> {
    const isSame = await identified.renew(token);
    if (!isSame) this.end(CloseCode.normal, 'the new token has another ID or other roles; connect again');
    else if (!this.#hasEnded) this.#sendHello(identified);
  }

  #sendHello(
    { expiresAtMs, limits }: IdentifiedConnection,
    first?: Pick<Hello, 'principalId' | 'routes'>,
  ): void {
    this.#isAuthenticating = false;
    const { clock } = this.#scope;
    const expiresInMs = expiresAtMs === Infinity ? undefined : Math.max(1, expiresAtMs - clock.now());
    writeHello(
      this.#batcher,
      { ...limits, maxMessageBytes: this.#maxMessageBytes },
      { ...first, expiresInMs, hasPulses: this.#hasPulses, timeMs: clock.now() },
    );
    this.#batcher.flush();
  }

  /** Users receive pulses (periodic frames, see `pulses.ts`), even without quotas. Nodes and backends do not. */
  get #hasPulses(): boolean {
    return this.#identified?.caller?.servesOthers === false;
  }

  #sendPulse(): void {
    const { memberChanges } = this.#scope;
    writeBare(this.#batcher, 'pulse', Number(memberChanges !== this.#memberChanges));
    this.#memberChanges = memberChanges;
  }

  #open({ maxMessageBytes, token }: Hello, identified: IdentifiedConnection): void {
    const { clock, limits } = this.#scope;
    this.#helloTimer.cancel();
    this.#identified = identified;
    this.#account = identified.caller?.account;
    this.receiving(0);
    this.#holder = this.#account?.holder ?? this.#createHolder(this.#scope.unsent, TOO_MANY_UNSENT);
    this.#connection.authenticated?.(this.#account?.maxMessageBytes ?? Infinity);
    this.#batcher.open(maxMessageBytes, PART_WINDOW_BYTES);
    this.#dispatcher = new Dispatcher({
      scope: this.#scope,
      identified,
      responses: new ResponseWriter(this.#batcher, maxMessageBytes, this.#scope, identified.caller),
      connection: { ...this.#info, maxResultBytes: maxMessageBytes - FRAME_OVERHEAD_BYTES },
      whenWritable: () => this.#whenWritable(),
      onError: (thrown) => this.#reject(thrown),
    });
    this.#keepAlive = new KeepAlive({
      clock,
      intervalMs: Math.min(limits.keepAliveIntervalMs, this.#hasPulses ? PULSE_INTERVAL_MS : Infinity),
      timeoutMs: limits.keepAliveTimeoutMs,
      ping: () => writeBare(this.#batcher, 'ping'),
      pulse: this.#hasPulses ? () => this.#sendPulse() : undefined,
      onDead: (silentMs) => this.end(CloseCode.policyViolation, `silent for ${formatSeconds(silentMs)}`),
    });
    this.#sendHello(identified, {
      principalId: token ? identified.caller?.principal.id : undefined,
      routes: this.#scope.getRoutes?.(),
    });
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
        // The frames of a user have already waited in the inbox.
        dispatcher?.request(this.#account ? detach(frame) : frame, this.#account !== undefined);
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
        if (!this.#identified?.caller)
          throw new MalformedBytes('a client must not send hello after its hello');
        this.#handleHello(decodeHello(frame));
        break;
      case 'part':
        throw new MalformedBytes('a part must be a message of its own');
      case 'reply':
      case 'fail':
      case 'refuse':
      case 'goodbye':
      case 'silence':
      case 'pulse':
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

  /** Pauses reading from a client that does not read its responses, and closes the connection if they pile up. */
  #checkCongestion(): void {
    const { limits } = this.#scope;
    const { bufferedBytes } = this.#batcher;
    if (bufferedBytes > limits.maxBufferedBytes) {
      this.abort(`${bufferedBytes} bytes are unsent, above the limit of ${limits.maxBufferedBytes}`);
    } else if (bufferedBytes > limits.highWaterBytes && !this.#congestion) {
      this.#congestion = Promise.withResolvers();
      this.#connection.pause();
    }
    this.#count('output', this.#account ? this.#batcher.heldBytes : bufferedBytes);
  }

  /** Returns a holder that counts only this connection's bytes in `room`, and aborts the connection if evicted. */
  #createHolder(room: Room, reason: string): Holder {
    const holder = new Holder([room]);
    holder.addClosable(() => this.abort(reason));
    return holder;
  }

  #countInput(): void {
    this.#count('input', this.#arrivingBytes + this.#parts.heldBytes + this.#inboxBytes);
  }

  #count(direction: 'input' | 'output', bytes: number): void {
    const difference = bytes - this.#countedBytes[direction];
    if (difference === 0 || this.#isReleased) return;
    this.#countedBytes[direction] = bytes;
    this.#holder.add(difference);
  }

  #release(): void {
    this.#count('input', 0);
    this.#count('output', 0);
    this.#isReleased = true;
    // Free the buffers now: a handler that still runs keeps this connection from being garbage-collected.
    this.#parts.clear();
    while (this.#inbox.size > 0) this.#inbox.shift();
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
