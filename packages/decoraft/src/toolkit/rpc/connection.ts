import { ByteWriter, type Clock, DecoraftError, scheduleWrite, type Timer } from '../base/index.js';
import type { BufferPool } from './buffer-pool.js';
import type { DialCredentials } from './credentials.js';
import { encodeItemHeader, type FrameCounter, type FrameSink } from './frames.js';
import type { RpcLimits } from './limits.js';
import { PartSender } from './parts.js';
import type { Seat } from './security/seats.js';

/** The header of a WebSocket's upgrade request that carries `DialOptions.firstMessage`, in Base64. */
export const FIRST_MESSAGE_HEADER = 'decoraft-first-message';

/**
 * A connection that carries whole messages in order, in both directions. Implemented over WebSockets and in
 * memory; both pass the same contract tests.
 */
export interface Connection {
  /** Bytes passed to {@link send} that have not been sent yet. */
  readonly bufferedBytes: number;
  /**
   * Whether `DialOptions.firstMessage` has travelled with the handshake, so that the caller must not send it.
   *
   * @internal
   */
  readonly hasSentFirstMessage?: boolean;
  /** Set if {@link send} reports when it has written a message, so that its buffer can be reused. */
  readonly buffers?: Pick<BufferPool, 'take' | 'prepareReturn'> | undefined;
  /**
   * The socket below the connection. While it is corked, it gathers messages for one write.
   *
   * @internal
   */
  readonly socket?: { cork(): void; uncork(): void } | undefined;
  /**
   * Takes ownership of the message: do not modify it afterwards. Never throws. Ignored after a close.
   *
   * @param onWritten Called at most once, when the transport no longer refers to the message.
   */
  send(message: Uint8Array, onWritten?: () => void): void;
  /**
   * Like {@link send}, for a message of two pieces with at most the size of a part, while {@link socket} is corked. The
   * body is not copied, and may be sent on many connections.
   *
   * @internal
   */
  sendJoined?(head: Uint8Array, body: Uint8Array): void;
  /**
   * Closes the connection after everything sent before. Repeated calls are ignored. `closed` follows within
   * the close timeout of the limits.
   *
   * @param code A WebSocket close code from 1000 to 4999.
   * @param reason For the log of the other side; truncated to 120 bytes.
   */
  close(code: number, reason: string): void;
}

/** A client certificate from a trusted authority. */
export interface VerifiedCertificate {
  readonly commonName: string;
  /** The URIs among its subject alternative names. */
  readonly uris: readonly string[];
}

export type ClientCertificate = VerifiedCertificate | { readonly problem: string };

/** The accepting side of a connection. It can also abort, and pause reading, which eventually stops the sender. */
export interface AcceptedConnection extends Connection {
  /** Address of the other side, for logs and handlers. */
  readonly remoteAddress: string;
  /** The header `X-Forwarded-For` of the handshake, which any client can set. */
  readonly forwardedFor?: string | undefined;
  /** Set if the client has presented a certificate. */
  readonly certificate?: ClientCertificate | undefined;
  /**
   * Set if the connection was already counted towards `maxConnections` before the handshake.
   *
   * @internal
   */
  readonly seat?: Seat | undefined;
  /**
   * Called when the client is authenticated. Until then, a transport may limit the bytes that it reads.
   *
   * @param maxMessageBytes Replaces that limit: the transport need not buffer larger messages.
   */
  readonly authenticated?: ((maxMessageBytes: number) => void) | undefined;
  /** Stops `message` events until {@link resume}, except for messages already read. */
  pause(): void;
  resume(): void;
  /** Closes the connection at once, even during a closing handshake. Drops unsent bytes. `closed` follows. */
  abort(): void;
}

/** Callbacks of a connection. They must not throw, and the connection's methods never call them synchronously. */
export interface ConnectionEvents {
  /** A whole binary message. The receiver owns it. */
  message(message: Uint8Array): void;
  /**
   * Reports the memory that the transport holds for an incomplete message, whenever that has changed.
   *
   * @internal
   */
  receiving?(bytes: number): void;
  /**
   * Bytes were sent. For dialed connections, only guaranteed when the unsent bytes fall below the limits'
   * `highWaterBytes`.
   */
  drained(): void;
  /** The connection has ended. Called once, as the last event. */
  closed(code: number, reason: string): void;
}

export interface DialOptions {
  /** If set, the transport must encrypt the connection and verify the server. The channel sends the token. */
  readonly credentials?: DialCredentials | undefined;
  readonly limits: RpcLimits;
  /**
   * Lets the transport overwrite a received message once this many further bytes have arrived.
   *
   * @internal
   */
  readonly ringBytes?: number | undefined;
  /**
   * The message that the caller will send first. A transport may send it with its own handshake, once it has
   * verified the server. The response may then arrive before `dial` has resolved.
   *
   * @internal
   */
  readonly firstMessage?: Uint8Array | undefined;
  /** Cancels the attempt. Ignored once `dial` has resolved. */
  readonly signal: AbortSignal;
}

/** The connecting side of a transport. */
export interface Dialer {
  /**
   * Connects to `address`. Rejects with `Unavailable` if no server answers. Its `data.isRefused` should be
   * true if the host has responded that nothing listens on the port: followers then replace a leader at once.
   */
  dial(address: string, events: ConnectionEvents, options: DialOptions): Promise<Connection>;
}

/** The accepting side of a transport. */
export interface Listener {
  /** Listens on `address`. Calls `accept` for each connection, which returns the callbacks for its events. */
  listen(
    address: string,
    accept: (connection: AcceptedConnection) => ConnectionEvents,
    limits: RpcLimits,
  ): Promise<BoundListener>;
}

/** An address with an active listener. */
export interface BoundListener {
  /** The actual address: port 0 is replaced by the assigned port. */
  readonly address: string;
  /** Stops accepting at once. Resolves when all accepted connections have closed. */
  close(): Promise<void>;
}

export interface HostAndPort {
  /** A host name, an IPv4 address, or an IPv6 address without brackets. */
  readonly host: string;
  readonly port: number;
}

const ADDRESS_PATTERN = /^(?:\[([0-9a-fA-F:.]+(?:%[\w.~-]+)?)\]|([^\s:/?#[\]@]+)):(\d{1,5})$/;
const LOOPBACK_PATTERN = /^(?:localhost|127(?:\.\d{1,3}){3}|::1|0:0:0:0:0:0:0:1)$/i;

/** Parses `host:port` or `[::1]:port`. Throws `InvalidArgument` for anything else. */
export function parseAddress(address: string): HostAndPort {
  const [, ipv6, host, port] = ADDRESS_PATTERN.exec(address) ?? [];
  const name = ipv6 ?? host;
  if (name === undefined || Number(port) > 65_535) {
    throw new DecoraftError('InvalidArgument', `address must be host:port or [::1]:port, got '${address}'`);
  }
  return { host: name, port: Number(port) };
}

export function formatAddress({ host, port }: HostAndPort): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

/** Whether the host can only be reached from this machine. */
export function isLoopback(host: string): boolean {
  return LOOPBACK_PATTERN.test(host);
}

/**
 * A batch of this size is sent before the event loop's turn ends, so that the other side can start working.
 * The size doubles with each such message. Measured with 512 calls in flight: 1.7 times the calls per second
 * of one message per turn.
 */
const FIRST_MESSAGE_BYTES = 3_072;
const MAX_BATCHED_MESSAGE_BYTES = 8_192;

/**
 * Gathers the frames of one turn of the event loop into one message, hence one socket write. Measured: four
 * times the calls per second of one write per frame.
 */
export class FrameBatcher implements FrameSink {
  readonly sent: FrameCounter = { count: 0 };
  readonly #connection: Connection;
  readonly #onFlushed: () => void;
  readonly #flush = () => this.flush();
  #parts: PartSender | undefined;
  #batch: ByteWriter | undefined;
  #isScheduled = false;
  #isClosed = false;
  #messageBytes = FIRST_MESSAGE_BYTES;
  #flushCount = 0;
  #maxMessageBytes = MAX_BATCHED_MESSAGE_BYTES;

  /** @param onFlushed Called after each message passed to the connection. */
  constructor(connection: Connection, onFlushed: () => void = () => undefined) {
    this.#connection = connection;
    this.#onFlushed = onFlushed;
  }

  /** Unsent bytes: the current batch plus those buffered by the connection. */
  get bufferedBytes(): number {
    return (this.#batch?.length ?? 0) + (this.#parts?.queuedBytes ?? 0) + this.#connection.bufferedBytes;
  }

  /** The memory for the unsent bytes, which includes all of a message that is partly sent. */
  get heldBytes(): number {
    const { bufferedBytes } = this;
    return bufferedBytes > 0 ? bufferedBytes + (this.#parts?.passedBytes ?? 0) : 0;
  }

  /** Number of messages sent. A frame written at count n has been sent once the count is above n. */
  get flushCount(): number {
    return this.#flushCount;
  }

  /**
   * Call after the other side's hello. Later batches fit its limit, and large messages are sent in parts.
   *
   * @param windowBytes See {@link PartSender}. If given, {@link drained} must be called.
   */
  open(maxMessageBytes: number, windowBytes = Infinity): void {
    this.#maxMessageBytes = Math.min(MAX_BATCHED_MESSAGE_BYTES, maxMessageBytes);
    this.#messageBytes = Math.min(this.#messageBytes, this.#maxMessageBytes);
    this.#parts = new PartSender(this.#connection, windowBytes);
  }

  /** Call when bytes have been sent. */
  drained(): void {
    this.#parts?.sendQueued();
  }

  /** Like {@link flush}, for a connection that will close: also sends the message parts that are still queued. */
  flushAll(): void {
    this.flush();
    this.#parts?.sendQueued(Infinity);
  }

  reserve(bytes: number): ByteWriter {
    const isFull = this.#batch && this.#batch.length + bytes > this.#messageBytes;
    if (isFull) {
      this.send();
      this.#messageBytes = Math.min(this.#messageBytes * 2, this.#maxMessageBytes);
    }
    if (!this.#isScheduled) {
      this.#isScheduled = true;
      scheduleWrite(this.#flush);
    }
    // A turn with many frames will probably fill the next message too.
    const expected = Math.max(bytes, isFull ? this.#messageBytes : 0);
    return (this.#batch ??= this.#takePooled(expected) ?? new ByteWriter(expected));
  }

  #takePooled(bytes: number): ByteWriter | undefined {
    return this.#connection.buffers?.take(bytes, this.#connection.bufferedBytes > 0);
  }

  /** Sends the current batch without waiting for the end of the turn. */
  flush(): void {
    this.#isScheduled = false;
    this.#messageBytes = Math.min(FIRST_MESSAGE_BYTES, this.#maxMessageBytes);
    this.send();
  }

  /** Sends a full batch. Unlike {@link flush}, keeps the batch size and the flush at the end of the turn. */
  send(): void {
    const batch = this.#batch;
    if (!batch || this.#isClosed) return;
    this.#batch = undefined;
    this.#flushCount += 1;
    (this.#parts ?? this.#connection).send(batch.finish(), this.#connection.buffers?.prepareReturn(batch));
    this.#onFlushed();
  }

  /** Sends an item at once, without a copy of its payload, which must never change. */
  sendShared(requestId: number, payload: Uint8Array): void {
    if (!this.#parts) return;
    this.send();
    this.#flushCount += 1;
    this.#parts?.sendShared(encodeItemHeader(this.sent, requestId, payload.length), payload);
    this.#onFlushed();
  }

  /** Drops everything written from now on. */
  close(): void {
    this.#isClosed = true;
    this.#batch = undefined;
    this.#parts = undefined;
  }
}

/** Pauses streams while a connection has too many unsent bytes. */
export class WriteBackpressure {
  readonly #isFull: () => boolean;
  /** Set while streams are paused. */
  #paused: PromiseWithResolvers<void> | undefined;

  constructor(isFull: () => boolean) {
    this.#isFull = isFull;
  }

  /** Resolves when more may be written or the connection has ended; `undefined` if more may be written now. */
  whenWritable(): Promise<void> | undefined {
    if (!this.#isFull()) return undefined;
    return (this.#paused ??= Promise.withResolvers()).promise;
  }

  /** Call when bytes were sent or the connection has ended. */
  drained(): void {
    if (!this.#paused || this.#isFull()) return;
    this.#paused.resolve();
    this.#paused = undefined;
  }
}

/**
 * Pulses, the server's periodic messages to users, are sent in groups at this many moments of each interval.
 * With fewer moments, each group would block a node with many connections for too long.
 */
const PULSE_SLOTS = 8;

export interface KeepAliveOptions {
  readonly clock: Clock;
  readonly intervalMs: number;
  readonly timeoutMs: number;
  /** Requests a sign of life from the other side. */
  readonly ping: () => void;
  /** Called once in every interval, at the same moment as for many other connections: see `pulses.ts`. */
  readonly pulse?: (() => void) | undefined;
  /** Called once after `silentMs` without messages. No callback follows. */
  readonly onDead: (silentMs: number) => void;
}

/**
 * Detects half-open connections, whose other machine disappeared without closing them. Silence is measured in
 * whole intervals, so detection may take one interval longer than the timeout.
 */
export class KeepAlive {
  readonly #options: KeepAliveOptions;
  #isActive = true;
  #lastActivityMs: number;
  /** The monotonic time of the latest pulse that has been scheduled. */
  #pulseMs: number;
  #timer: Timer;

  constructor(options: KeepAliveOptions) {
    this.#options = options;
    this.#lastActivityMs = options.clock.monotonicMs();
    this.#pulseMs = this.#lastActivityMs - (this.#lastActivityMs % (options.intervalMs / PULSE_SLOTS));
    this.#timer = this.#next();
  }

  /** Call for every message from the other side. */
  recordActivity(): void {
    this.#isActive = true;
  }

  stop(): void {
    this.#timer.cancel();
  }

  #next(): Timer {
    const { clock, intervalMs, pulse } = this.#options;
    if (!pulse) return clock.after(intervalMs, () => this.#check());
    // A late pulse keeps its slot. Otherwise one pause of the process would gather all connections in one slot.
    const nowMs = clock.monotonicMs();
    this.#pulseMs += intervalMs * Math.max(1, Math.ceil((nowMs - this.#pulseMs) / intervalMs));
    return clock.after(this.#pulseMs - nowMs, () => this.#check());
  }

  #check(): void {
    const nowMs = this.#options.clock.monotonicMs();
    if (this.#isActive) this.#lastActivityMs = nowMs;
    const silentMs = nowMs - this.#lastActivityMs;
    if (silentMs >= this.#options.timeoutMs) return this.#options.onDead(silentMs);
    if (!this.#isActive) this.#options.ping();
    this.#options.pulse?.();
    this.#isActive = false;
    this.#timer = this.#next();
  }
}
