import { DecoraftError, is, MAX_INT32, parseOptions } from '../base/index.js';

/** The option `limits` of a node or a client. */
export interface ConnectionLimits {
  /**
   * Largest message in bytes, with its frame; at least 1 MiB. A larger one closes the connection. Requests and
   * results must fit: a command, query or subscription must be 64 KiB smaller. Nodes may have different values.
   */
  readonly maxMessageBytes: number;
  /**
   * Open connections of a server. A further connection displaces an idle or unauthenticated connection, or is closed
   * at once. On Linux, at most three quarters of the limit of open files.
   */
  readonly maxConnections: number;
}

/**
 * Limits of each connection and of a server as a whole, so that no peer decides how much memory or time it
 * costs. The limits declared here are constant for applications: `startNode` and `connect` refuse them. Tests
 * pass them to servers and channels, to reach a limit quickly.
 */
export interface RpcLimits extends ConnectionLimits {
  /** Encoded metadata of one call, in bytes. */
  readonly maxMetadataBytes: number;
  /** Concurrent unary calls of one connection. More are refused with `Overloaded`. */
  readonly maxInFlightCalls: number;
  /**
   * Payload bytes of all running requests of one connection. More are refused with `Overloaded`, except that
   * a single request may have any size.
   */
  readonly maxInFlightBytes: number;
  /** Concurrent streams of one connection, of all kinds. More are refused with `Overloaded`. */
  readonly maxStreams: number;
  /** Bytes of one response stream that may be in flight or unread: the credit that its reader grants. */
  readonly streamWindowBytes: number;
  /**
   * Bytes of one request stream that may be in flight or unread: the credit that a server grants. They count
   * towards the in-flight bytes from the start of the request, even if nothing arrives.
   */
  readonly callerWindowBytes: number;
  /** Unsent bytes above which streams of both sides pause, and a server stops reading from the connection. */
  readonly highWaterBytes: number;
  /**
   * Unsent bytes above which calls fail with `Overloaded`, one-way messages are dropped, and a server closes
   * the connection. By default at least twice `maxMessageBytes`.
   */
  readonly maxBufferedBytes: number;
  /**
   * Concurrent requests of a whole server. More are rejected with `Overloaded`. A connection never holds more
   * than the free capacity; see `FairLimiter` in `base/`.
   */
  readonly maxServerCalls: number;
  /** Payload bytes of all running requests of a server. A single request may have any size. */
  readonly maxServerCallBytes: number;
  /**
   * Unsent bytes of all connections without quotas, above which a server closes the one with the most unsent
   * bytes. By default at least four times `maxMessageBytes`.
   */
  readonly maxServerBufferedBytes: number;
  /**
   * All bytes that users and visitors make a server hold, in the heap or in buffers: see `security/room.ts`. By
   * default an eighth of the heap limit, and at least twice `maxMessageBytes`.
   */
  readonly maxUserHeapBytes: number;
  /** Time limit of the WebSocket handshake, and of the hello exchange after it. */
  readonly helloTimeoutMs: number;
  /** A ping is sent after this time without messages. By default at most a third of `keepAliveTimeoutMs`. */
  readonly keepAliveIntervalMs: number;
  /** The connection is considered dead after this time without messages. */
  readonly keepAliveTimeoutMs: number;
  /** Time limit of the closing handshake; then the socket is destroyed. */
  readonly closeTimeoutMs: number;
}

const MEBIBYTE = 1 << 20;

export const defaultLimits: RpcLimits = {
  maxMessageBytes: 16 * MEBIBYTE,
  maxMetadataBytes: 8_192,
  maxInFlightCalls: 4_096,
  maxInFlightBytes: 64 * MEBIBYTE,
  maxStreams: 1_024,
  streamWindowBytes: 262_144,
  callerWindowBytes: 65_536,
  highWaterBytes: MEBIBYTE,
  maxBufferedBytes: 32 * MEBIBYTE,
  maxServerCalls: 65_536,
  maxServerCallBytes: 256 * MEBIBYTE,
  maxServerBufferedBytes: 128 * MEBIBYTE,
  maxUserHeapBytes: 32 * MEBIBYTE,
  maxConnections: 10_000,
  helloTimeoutMs: 5_000,
  keepAliveIntervalMs: 5_000,
  keepAliveTimeoutMs: 15_000,
  closeTimeoutMs: 2_000,
};

/**
 * A message with more than one frame is never larger than this. It bounds the work that one message can
 * cause, however small its frames are.
 */
export const MAX_BATCH_BYTES = 262_144;

/**
 * Returns the limits for the connection of an authenticated node or backend. It carries the requests of many
 * users, and a few of them must not fill it. Each request counts towards the quota of its user.
 */
export function toSharedLimits(limits: RpcLimits): RpcLimits {
  const { maxInFlightCalls, maxServerCalls, maxStreams } = limits;
  return {
    ...limits,
    maxInFlightCalls: Math.max(maxInFlightCalls, maxServerCalls),
    maxStreams: Math.max(maxStreams, maxServerCalls),
  };
}

const LIMIT = is.integer(1, MAX_INT32);
const LIMITS = is.numbers<RpcLimits>(defaultLimits, LIMIT);
const CONNECTION_LIMITS = is.options<ConnectionLimits>({ maxMessageBytes: LIMIT, maxConnections: LIMIT });

/**
 * Checks the option `limits` as an application may set it.
 *
 * @throws DecoraftError `InvalidArgument` for an unknown limit, and unless each is a positive 31-bit integer.
 */
export function checkConnectionLimits(given: Partial<ConnectionLimits> = {}): void {
  parseOptions('limits', CONNECTION_LIMITS, given);
}

/**
 * Applies the defaults.
 *
 * @throws DecoraftError `InvalidArgument` for an unknown limit, unless each is a positive 31-bit integer, and
 *   unless `keepAliveIntervalMs` is below `keepAliveTimeoutMs`.
 */
export function resolveLimits(given: Partial<RpcLimits> = {}): RpcLimits {
  const parsed = parseOptions('limits', LIMITS, given);
  const { keepAliveTimeoutMs, maxBufferedBytes, maxMessageBytes, maxServerBufferedBytes } = parsed;
  // The largest message must fit, even while another one is being sent.
  const fit = (bytes: number, messages: number): number =>
    Math.min(MAX_INT32, Math.max(bytes, messages * maxMessageBytes));
  const { keepAliveIntervalMs = Math.min(parsed.keepAliveIntervalMs, keepAliveTimeoutMs / 3) } = given;
  if (keepAliveIntervalMs >= keepAliveTimeoutMs) {
    const rule = `keepAliveIntervalMs must be below keepAliveTimeoutMs, ${keepAliveTimeoutMs}`;
    throw new DecoraftError('InvalidArgument', `limits: ${rule}, got ${keepAliveIntervalMs}`);
  }
  return {
    ...parsed,
    keepAliveIntervalMs: Math.ceil(keepAliveIntervalMs),
    maxBufferedBytes: given.maxBufferedBytes ?? fit(maxBufferedBytes, 2),
    maxServerBufferedBytes: given.maxServerBufferedBytes ?? fit(maxServerBufferedBytes, 4),
  };
}
