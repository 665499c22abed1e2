import {
  areEqualBytes,
  ByteReader,
  ByteWriter,
  type Clock,
  type DecoraftError,
  type Resolvers,
  type StopListening,
} from '../base/index.js';
import type { Dialer } from './connection.js';
import type { ClientCredentials } from './credentials.js';
import type { RpcLimits } from './limits.js';

export { NO_METADATA } from '../base/index.js';

export type Metadata = Readonly<Record<string, string>>;

/** Merges the metadata of a channel with that of one call, which takes precedence. */
export function mergeMetadata(
  common: Metadata | (() => Metadata) | undefined,
  metadata: Metadata | undefined,
): Metadata | undefined {
  const defaults = typeof common === 'function' ? common() : common;
  return defaults && metadata ? { ...defaults, ...metadata } : (metadata ?? defaults);
}

/** Encodes metadata; `undefined` if it is empty. */
export function encodeMetadata(metadata: Metadata | undefined): Uint8Array | undefined {
  if (metadata === undefined) return undefined;
  const entries = Object.entries(metadata);
  if (entries.length === 0) return undefined;
  const writer = new ByteWriter().u16(entries.length);
  for (const [key, value] of entries) writer.text(key).text(value);
  return writer.finish();
}

/** Larger metadata, such as that of a trace, rarely repeats, and would stay in memory for each connection. */
const MAX_REPEATED_BYTES = 64;

/** Encodes or decodes the metadata of one connection. Each command of a session has the same, so this keeps the last. */
export class MetadataCodec {
  #metadata: Metadata | undefined;
  #bytes: Uint8Array | undefined;

  /** Like {@link encodeMetadata}. Only keeps a frozen object, because any other may change. */
  encode(metadata: Metadata | undefined): Uint8Array | undefined {
    if (!metadata) return undefined;
    if (metadata === this.#metadata) return this.#bytes;
    const bytes = encodeMetadata(metadata);
    if (bytes && Object.isFrozen(metadata)) this.#keep(metadata, bytes);
    return bytes;
  }

  /** Like {@link decodeMetadata}. The result is frozen, because several calls may share it. */
  decode(bytes: Uint8Array): Metadata {
    if (areEqualBytes(bytes, this.#bytes)) return this.#metadata!;
    const metadata = Object.freeze(decodeMetadata(bytes));
    this.#keep(metadata, bytes);
    return metadata;
  }

  #keep(metadata: Metadata, bytes: Uint8Array): void {
    if (bytes.length > MAX_REPEATED_BYTES) return;
    this.#metadata = metadata;
    // A view would keep its whole buffer in memory.
    this.#bytes = new Uint8Array(bytes);
  }
}

/** Throws MalformedBytes. The result has no prototype, so keys like `constructor` are plain keys. */
export function decodeMetadata(bytes: Uint8Array): Metadata {
  const reader = new ByteReader(bytes);
  const metadata: Record<string, string> = Object.create(null);
  for (let left = reader.u16(); left > 0; left--) {
    const key = reader.text();
    metadata[key] = reader.text();
  }
  reader.end();
  return metadata;
}

export interface CallOptions {
  /** Milliseconds until the call fails with `DeadlineExceeded`, on both sides. No limit by default. */
  readonly timeoutMs?: number | undefined;
  /**
   * Allows for a slow link: the call does not time out on this side before the server has been silent for
   * `timeoutMs`, or this many milliseconds have passed. The server still ends the call `timeoutMs` after its
   * arrival.
   */
  readonly maxTimeoutMs?: number | undefined;
  /**
   * Whether the caller can repeat the request elsewhere. It then fails with `Unavailable` once the server
   * is found to be silent. Other requests keep waiting, because the server may only be paused.
   */
  readonly isRepeatable?: boolean | undefined;
  /** Aborting fails the call with `Cancelled` and aborts the handler's signal. */
  readonly signal?: AbortSignal | undefined;
  /** Sent along with the payload. */
  readonly metadata?: Metadata | undefined;
}

/** A ping in flight. */
export interface Probe {
  /** Marks the channel as silent and fails its repeatable requests, unless a message has arrived since. */
  conclude(): void;
}

/** An open connection to one server that carries many concurrent calls. */
export interface Channel {
  /**
   * Calls a unary method.
   *
   * @returns The handler's result, as a view of the received message.
   * @throws DecoraftError The handler's error;
   *   `Unavailable` (the connection closed; `mayHaveHappened` tells whether the handler may have run),
   *   `DeadlineExceeded`, `Cancelled`, `Overloaded` (too many calls or unsent bytes), `Unimplemented`,
   *   `InvalidArgument` (payload or metadata too large).
   */
  call(service: number, method: number, payload: Uint8Array, options?: CallOptions): Promise<Uint8Array>;
  /**
   * Like {@link call}, or like {@link clientStream} if `payloads` is given, without a promise.
   *
   * @param resolvers Called once, before this method returns if the call is refused at once. Must not throw.
   */
  start(
    service: number,
    method: number,
    payload: Uint8Array,
    options: CallOptions,
    resolvers: Resolvers<Uint8Array>,
    payloads?: AsyncIterable<Uint8Array>,
  ): void;
  /**
   * Calls a stream method once per loop over the result, when the loop starts. Leaving the loop cancels the
   * call. Fails as {@link call} does, after all items received before.
   */
  stream(
    service: number,
    method: number,
    payload: Uint8Array,
    options?: CallOptions,
  ): AsyncIterable<Uint8Array>;
  /**
   * Calls a client-stream method: sends the payload, then the items, no faster than the handler reads them.
   *
   * @param payloads Iterated once. If the call ends early for any reason, `return` is called on the iterator.
   * @returns The handler's result, as in {@link call}.
   * @throws DecoraftError As in {@link call}. Also `Cancelled` if `payloads` throws, with its error as the
   *   cause; `InvalidArgument` for an item that is too large; `Unimplemented` if the server's version does
   *   not support request streams; `Overloaded` if the server has no room for the items.
   */
  clientStream(
    service: number,
    method: number,
    payload: Uint8Array,
    payloads: AsyncIterable<Uint8Array>,
    options?: CallOptions,
  ): Promise<Uint8Array>;
  /**
   * Calls a bidirectional-stream method once per loop over the result, and iterates `payloads` once per call.
   * Sends like {@link clientStream} and receives like {@link stream}.
   */
  bidirectionalStream(
    service: number,
    method: number,
    payload: Uint8Array,
    payloads: AsyncIterable<Uint8Array>,
    options?: CallOptions,
  ): AsyncIterable<Uint8Array>;
  /**
   * Calls a one-way method: delivered at most once, without a reply. Copies the payload before it returns.
   *
   * @returns False if the message was dropped: the channel is closed, has too many unsent bytes, or the
   *   message is too large.
   */
  send(service: number, method: number, payload: Uint8Array): boolean;
  /** Unsent bytes. */
  readonly bufferedBytes: number;
  /** Whether new calls would be sent. False once the channel is closed or the server is shutting down. */
  readonly isOpen: boolean;
  /**
   * An estimate of the server's wall clock, in whole milliseconds since 1970.
   *
   * @internal
   */
  readonly serverTimeMs?: number | undefined;
  /**
   * The ID that the token has proved; `undefined` if the server has no authentication.
   *
   * @internal
   */
  readonly principalId?: string | undefined;
  /**
   * See `RpcServer.setRoutes`.
   *
   * @internal
   */
  readonly routes?: Uint8Array | undefined;
  /**
   * Replaces the token. Resolves when the server has accepted it, or the channel has closed. The server closes
   * the channel if the token is invalid, or has another ID or other roles. Never rejects.
   *
   * @internal
   */
  renewToken(token: string): Promise<void>;
  /**
   * Whether a call with `maxTimeoutMs` has timed out after a second or more without any message from the
   * server, or a probe has had no response, or a pulse is missing, and no message has arrived since.
   */
  readonly isSilent: boolean;
  /**
   * Whether the server sends pulses, because this client is a user: see `pulses.ts`.
   *
   * @internal
   */
  readonly hasPulses?: boolean;
  /**
   * Call this with a request that cannot be repeated. If no message follows within a second, the channel sends a
   * ping, which a healthy server answers however slow its methods are. See {@link isUnresponsive}.
   *
   * @internal
   */
  expectResponse(): void;
  /**
   * Whether the channel {@link isSilent}, or a ping has had no response for a second. Fails no request, and ends with
   * the next message.
   *
   * @internal
   */
  readonly isUnresponsive: boolean;
  /**
   * Calls `listener` twice a second while the channel {@link isUnresponsive}. Until the last listener is removed, the
   * channel sends a ping after each second without a message, so a silence is noticed after two seconds.
   *
   * @internal
   */
  onSilence(listener: () => void): StopListening;
  /**
   * The monotonic time from which the server may have closed the connection, because this side has sent nothing for
   * too long, or its token has expired. A process that was frozen may make a call before it has read that close.
   *
   * @internal
   */
  readonly staleAtMs?: number;
  /** Sends a ping. */
  probe(): Probe;
  /** Resolves with the reason when the connection has ended. Never rejects. */
  readonly closed: Promise<DecoraftError>;
  /** Fails all pending requests with `Unavailable` and closes the connection. */
  close(reason?: string): void;
  /** Refuses new requests with `Unavailable`, and closes the connection once no request is pending. */
  closeWhenIdle(): void;
}

export interface ChannelOptions extends ClientCredentials {
  /**
   * Returns the tokens for renewals, in place of `token`.
   *
   * @internal
   */
  readonly getNextToken?: (() => Promise<string>) | undefined;
  /** Verifies servers whose address does not end with `#<pin>` itself. */
  readonly pin?: string | undefined;
  /** By default `webSocketDialer()`: WebSockets, or a direct connection to a server in the same process. */
  readonly transport?: Dialer | undefined;
  /** Time limit in milliseconds for connecting and the hello exchange together. Default: 5,000. */
  readonly connectTimeoutMs?: number | undefined;
  /** Limits of the connection. */
  readonly limits?: Partial<RpcLimits> | undefined;
  /**
   * Sent with every call and stream. Metadata of the call itself takes precedence. A function is called for
   * each request, e.g. for a token that changes.
   */
  readonly metadata?: Metadata | (() => Metadata) | undefined;
  /** Called when a peer of the server has gone silent, with the addresses of its other peers. */
  readonly onSilenceReport?: ((responsive: readonly string[]) => void) | undefined;
  /**
   * Called for each pulse of the server.
   *
   * @internal
   */
  readonly onPulse?: ((haveMembersChanged: boolean) => void) | undefined;
  readonly clock?: Clock | undefined;
  /** Aborting cancels the connection attempt with `Cancelled`. Ignored once the channel is open. */
  readonly signal?: AbortSignal | undefined;
}
