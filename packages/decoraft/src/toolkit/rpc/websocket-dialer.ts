import { buffers, PlatformWebSocket, prepareSocket } from '#websocket';
import { DecoraftError, getErrorMessage } from '../base/index.js';
import {
  type Connection,
  type ConnectionEvents,
  type Dialer,
  type DialOptions,
  formatAddress,
  isLoopback,
  parseAddress,
} from './connection.js';
import type { DialCredentials } from './credentials.js';
import { CloseCode, truncateCloseReason } from './frames.js';
import type { RpcLimits } from './limits.js';
import { findLocalServer } from './memory-transport.js';

/** The part of the WebSocket API used here. Browsers have it built in; on Node it comes from `ws`. */
export interface WebSocketLike {
  /** `arraybuffer`, or the default of `ws`, `nodebuffer`, which saves a copy. */
  binaryType: string;
  readonly bufferedAmount: number;
  /** Only `ws` calls `onWritten`. */
  send(data: Uint8Array, onWritten?: () => void): void;
  close(code?: number, reason?: string): void;
  addEventListener(
    type: 'open' | 'message' | 'error' | 'close',
    listener: (event: WebSocketEventLike) => void,
  ): void;
}

/** Fields of all events; each event has only its own. */
export interface WebSocketEventLike {
  readonly type: string;
  readonly data?: unknown;
  readonly code?: number;
  readonly reason?: string;
  readonly message?: string;
  readonly error?: unknown;
}

/** Options of `ws`. Browsers ignore them and have limits of their own. */
export interface WebSocketOptions {
  readonly perMessageDeflate: boolean;
  readonly maxPayload: number;
  readonly maxFragments: number;
  readonly maxBufferedChunks: number;
  readonly closeTimeout: number;
}

/**
 * Returns the options that make a WebSocket use a special socket: with credentials, one with verified TLS. They
 * include `headers` if the upgrade request carries the first message, which saves a round trip.
 */
export type PrepareSocket = (
  url: URL,
  credentials: DialCredentials | undefined,
  options: { readonly isUrl: boolean } & Pick<DialOptions, 'firstMessage' | 'ringBytes' | 'signal'>,
) => Promise<object>;

export type WebSocketConstructor = new (
  url: string,
  protocols: string[],
  options: WebSocketOptions,
) => WebSocketLike;

/**
 * Sets all limits of `ws` explicitly: by default it accepts 100 MB, 16,384 fragments of one byte, and
 * compressed frames that expand to the limit.
 */
export function webSocketOptions(limits: RpcLimits): WebSocketOptions {
  return {
    perMessageDeflate: false,
    maxPayload: limits.maxMessageBytes,
    maxFragments: 64,
    maxBufferedChunks: 1_024,
    closeTimeout: limits.closeTimeoutMs,
  };
}

/** Browsers only allow the close codes 1000 and 3000 to 4999, so the client adds 3,000 to all others. */
const CLIENT_CODE_OFFSET = 3_000;

/**
 * Browsers have no event for sent bytes, so the unsent bytes are polled at this interval while there are too
 * many.
 */
const POLL_INTERVAL_MS = 10;

/** Options of {@link webSocketDialer}. */
export interface WebSocketDialerOptions {
  /** The constructor to use in place of the platform's. */
  readonly WebSocket?: WebSocketConstructor | undefined;
  /**
   * Connects without a socket if a server in this process listens on exactly this address (not a URL).
   * Frames, limits and copies are the same. True by default, unless `WebSocket` is given. The server can
   * disable it as well.
   */
  readonly shortcut?: boolean | undefined;
}

/** A running simulation sets this, so that its processes open no real socket. */
export const dialGuard = {
  assertMayDial: (_address: string): void => undefined,
};

/**
 * Connects over WebSockets, to `host:port` (with TLS if there are credentials) or to any `ws:` or `wss:` URL.
 * An `http:` page reaches loopback without TLS. Unless a certificate is involved, servers in this process are
 * reached without a socket: see {@link WebSocketDialerOptions.shortcut}.
 */
export function webSocketDialer(options: WebSocketDialerOptions = {}): Dialer {
  const { shortcut = options.WebSocket === undefined, WebSocket: Constructor = PlatformWebSocket } = options;
  return {
    async dial(address, events, dialOptions) {
      dialGuard.assertMayDial(address);
      const { credentials, firstMessage, limits, ringBytes, signal } = dialOptions;
      const needsTls = (credentials?.secret ?? credentials?.tls ?? credentials?.pin) !== undefined;
      if (shortcut && !needsTls && findLocalServer(address)) {
        // Asynchronous, like a real network. The server may close meanwhile.
        await Promise.resolve();
        if (signal.aborted) {
          throw new DecoraftError('Unavailable', `connection attempt to ${address} was cancelled`);
        }
        const server = findLocalServer(address);
        if (server) return server.connect(events);
      }
      if (!Constructor)
        throw new DecoraftError(
          'Unavailable',
          'this platform has no WebSocket; pass one to webSocketDialer()',
        );
      const url = toUrl(address, credentials !== undefined);
      const isPlain = url.startsWith('ws:');
      if (isPlain && needsTls)
        throw new DecoraftError('InvalidArgument', `${address} is not encrypted; remove ws://`);
      try {
        const needsSocket = isPlain ? ringBytes : credentials;
        const socket = needsSocket
          ? await prepareSocket(new URL(url), isPlain ? undefined : credentials, {
              isUrl: url === address,
              firstMessage,
              ringBytes,
              signal,
            })
          : {};
        const connection = await open(
          new Constructor(url, [], { ...webSocketOptions(limits), ...socket }),
          url,
          events,
          dialOptions,
        );
        return Object.assign(connection, { hasSentFirstMessage: 'headers' in socket });
      } catch (cause) {
        if (cause instanceof DecoraftError) throw cause;
        if (getErrorMessage(cause).endsWith('response: 426')) {
          throw new DecoraftError(
            'Unauthenticated',
            `${address} requires TLS; connect with \`secret\` or \`token\``,
          );
        }
        throw new DecoraftError('Unavailable', `cannot connect to ${address}: ${getErrorMessage(cause)}`, {
          cause,
          data: { isRefused: isRefused(cause) },
        });
      }
    },
  };
}

/** Whether no process listens on the port. Only Node.js reveals that. */
function isRefused(thrown: unknown): boolean {
  const { cause, code, errors } = Object(thrown) as Partial<AggregateError & { readonly code: string }>;
  // A host name with several addresses has an error for each.
  if (errors) return errors.some(isRefused);
  return code === 'ECONNREFUSED' || (cause !== undefined && isRefused(cause));
}

function toUrl(address: string, hasCredentials: boolean): string {
  if (/^wss?:\/\//.test(address)) return address;
  const { host, port } = parseAddress(address);
  // A node dials the address on which it listens. `[::]` includes IPv4, which also works where IPv6 is off.
  const parsed = { host: host === '::' ? '0.0.0.0' : host, port };
  // Browsers do not trust the cluster's authority, and a node accepts plain text on loopback.
  const isLocalPage = getPageOrigin()?.startsWith('http:') && isLoopback(parsed.host);
  return `${hasCredentials && !isLocalPage ? 'wss' : 'ws'}://${formatAddress(parsed)}`;
}

function getPageOrigin(): string | undefined {
  return (globalThis as { readonly location?: { readonly origin?: string } }).location?.origin;
}

function open(
  socket: WebSocketLike,
  url: string,
  events: ConnectionEvents,
  { limits, signal }: DialOptions,
): Promise<Connection> {
  if (socket.binaryType !== 'nodebuffer') socket.binaryType = 'arraybuffer';
  return new Promise((resolve, reject) => {
    let message = describeRefusedConnection(url);
    let cause: unknown;
    let connection: WebSocketConnection | undefined;
    const cancel = () => socket.close();
    signal.addEventListener('abort', cancel);
    socket.addEventListener('open', () => {
      connection = new WebSocketConnection(socket, limits.highWaterBytes, () => events.drained());
      signal.removeEventListener('abort', cancel);
      resolve(connection);
    });
    // The error event has the details; the close event after it has none.
    socket.addEventListener('error', (event) => {
      message = event.message || message;
      cause = event.error;
    });
    socket.addEventListener('close', ({ code = 1_006, reason = '' }) => {
      signal.removeEventListener('abort', cancel);
      if (!connection) return reject(new Error(message, { cause }));
      connection.stop();
      events.closed(code, reason);
    });
    socket.addEventListener('message', (event) => receive(socket, events, event));
  });
}

/** Browsers hide the reason from the page. Lists the possible ones, in the order in which they occur. */
function describeRefusedConnection(url: string): string {
  const origin = getPageOrigin();
  if (origin === undefined) return 'the connection was refused';
  const tls = url.startsWith('wss:')
    ? `that this browser trusts its TLS certificate (open https://${new URL(url).host}/livez)`
    : 'that it does not require TLS (wss://)';
  return `the connection was refused; check that the server is running, ${tls}, and that ${origin} is in its \`origins\``;
}

function receive(socket: WebSocketLike, events: ConnectionEvents, { data }: WebSocketEventLike): void {
  if (data instanceof ArrayBuffer) events.message(new Uint8Array(data));
  else if (ArrayBuffer.isView(data))
    events.message(new Uint8Array(data.buffer, data.byteOffset, data.byteLength));
  else socket.close(CloseCode.unsupportedData + CLIENT_CODE_OFFSET, 'text messages are not supported');
}

/** The WebSocket of `websocket.node.ts` has a cheaper way to send short messages: see `short-frames.ts`. */
interface SendingSocket extends WebSocketLike {
  readonly shortFrames?: { trySend(data: Uint8Array, onWritten: (() => void) | undefined): boolean };
}

class WebSocketConnection implements Connection {
  readonly buffers = buffers;
  readonly #socket: SendingSocket;
  readonly #highWaterBytes: number;
  readonly #onDrained: () => void;
  #isPolling = false;
  #isStopped = false;

  constructor(socket: WebSocketLike, highWaterBytes: number, onDrained: () => void) {
    this.#socket = socket;
    this.#highWaterBytes = highWaterBytes;
    this.#onDrained = onDrained;
  }

  get bufferedBytes(): number {
    return this.#socket.bufferedAmount;
  }

  send(message: Uint8Array, onWritten?: () => void): void {
    if (!this.#socket.shortFrames?.trySend(message, onWritten)) this.#socket.send(message, onWritten);
    this.#poll();
  }

  close(code: number, reason: string): void {
    const allowed = code === CloseCode.normal ? code : code + CLIENT_CODE_OFFSET;
    this.#socket.close(allowed, truncateCloseReason(reason));
    this.stop();
  }

  /** Stops polling. */
  stop(): void {
    this.#isStopped = true;
  }

  #poll(): void {
    if (this.#isPolling || this.#isStopped || this.bufferedBytes <= this.#highWaterBytes) return;
    this.#isPolling = true;
    setTimeout(() => {
      this.#isPolling = false;
      if (this.#isStopped) return;
      if (this.bufferedBytes <= this.#highWaterBytes) this.#onDrained();
      else this.#poll();
    }, POLL_INTERVAL_MS);
  }
}
