/** Checks the requests for WebSockets, and turns their sockets into connections of the server. */
import { type IncomingMessage, STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { type RawData, type WebSocket, WebSocketServer } from 'ws';
import { getErrorMessage, type Logger, type ThrottledLogger } from '../../base/index.js';
import {
  type AcceptedConnection,
  type ClientCertificate,
  type ConnectionEvents,
  FIRST_MESSAGE_HEADER,
  isLoopback,
} from '../connection.js';
import { CloseCode, truncateCloseReason } from '../frames.js';
import type { RpcLimits } from '../limits.js';
import { logRefusal } from '../security/access.js';
import type { Seat } from '../security/seats.js';
import { getClientCertificate } from '../security/server-tls.js';
import { SHARES_SOCKET, ShortFrames } from '../short-frames.js';
import { webSocketOptions } from '../websocket-dialer.js';
import { buffers } from '../websocket.node.js';
import { getRemoteAddress, NodeRequest } from './http-exchange.js';
import { getForwardedFor, type HttpRoutes } from './http-routes.js';
import { MessageLimit } from './message-limit.js';

const MAX_ORIGIN_LENGTH = 200;

export interface HandshakeOptions {
  /** Browser origins that may connect. */
  readonly origins: readonly string[];
  readonly logger: Logger;
  /** Handlers of requests that are not WebSockets; none by default. */
  readonly routes?: HttpRoutes;
  /** Whether WebSockets from other machines need TLS. */
  readonly requiresTls?: boolean;
  /** Logs the faults that any client can repeat. */
  readonly refusals?: ThrottledLogger;
  /** Whether clients must authenticate before they may send large messages. */
  readonly authenticates?: boolean;
  /** Whether other machines may connect although the server does not authenticate them. */
  readonly insecure?: boolean | undefined;
}

/** The arguments of the event `upgrade` of an HTTP server. */
export interface Upgrade {
  readonly request: IncomingMessage;
  readonly socket: Duplex;
  readonly head: Buffer;
}

type Accept = (connection: AcceptedConnection) => ConnectionEvents;

export class Handshakes {
  readonly #options: HandshakeOptions;
  readonly #warnings: ThrottledLogger;
  readonly #accept: Accept;
  readonly #webSockets: WebSocketServer;
  /** One promise for each open socket of another HTTP server, which resolves when that socket closes. */
  readonly #handedOver = new Set<Promise<void>>();

  constructor(options: HandshakeOptions, warnings: ThrottledLogger, accept: Accept, limits: RpcLimits) {
    this.#options = options;
    this.#warnings = warnings;
    this.#accept = accept;
    this.#webSockets = new WebSocketServer({
      noServer: true,
      clientTracking: false,
      ...webSocketOptions(limits),
    });
  }

  /** Handles a request on the server's own port. */
  handleOwn(upgrade: Upgrade, seat: Seat | undefined): void {
    const { request, socket } = upgrade;
    const { requiresTls, routes } = this.#options;
    if (!this.#isFromListedOrigin(request) && !routes?.isFromOwnPage(new NodeRequest(request)))
      return this.#rejectOrigin(upgrade);
    if (requiresTls && !isPrivate(request.socket)) {
      this.#logRefusal(request, 'refused a connection without TLS: the client needs the secret or a token');
      return rejectUpgrade(socket, 426, 'This server requires TLS; connect with wss://.\n');
    }
    this.#open(upgrade, seat, getClientCertificate(request.socket));
  }

  /**
   * Handles a request that another HTTP server has accepted. That server, or its proxy, is responsible for TLS. It may
   * trust other authorities than the cluster does, so the certificate of its client identifies no caller here.
   */
  handleHandedOver(upgrade: Upgrade, seat: Seat | undefined): void {
    const { request, socket } = upgrade;
    const { authenticates, insecure } = this.#options;
    if (!this.#isFromListedOrigin(request)) return this.#rejectOrigin(upgrade);
    // A server without authentication relies on its loopback address, but the other server may listen on any.
    if (!authenticates && !insecure && !isLocal(request.socket)) {
      const message = 'this server does not authenticate, so it refuses other computers; give it a `secret`';
      this.#logRefusal(request, message);
      return rejectUpgrade(socket, 403, `${message}\n`);
    }
    const closed = new Promise<void>((resolve) => socket.once('close', () => resolve()));
    this.#handedOver.add(closed);
    void closed.then(() => this.#handedOver.delete(closed));
    this.#open(upgrade, seat, undefined);
  }

  /** Resolves when all sockets of {@link handleHandedOver} have closed. */
  async whenHandedOverClosed(): Promise<void> {
    await Promise.all(this.#handedOver);
  }

  /** Browsers always send an origin, and other clients never do. */
  #isFromListedOrigin({ headers: { origin } }: IncomingMessage): boolean {
    return origin === undefined || this.#options.origins.includes(origin);
  }

  /** Logs the origin, because browsers do not tell the page why it was rejected. */
  #rejectOrigin({ request, socket }: Upgrade): void {
    const fullOrigin = request.headers.origin!;
    const origin = fullOrigin.slice(0, MAX_ORIGIN_LENGTH);
    const message = `rejected a page from ${origin}; to allow it, add this origin to \`origins\``;
    this.#warnings.logOnce(origin, 'warn', message, { origin, remoteAddress: getRemoteAddress(request) });
    rejectUpgrade(socket, 403, `Origin ${fullOrigin} is not in this server's \`origins\`.\n`);
  }

  #logRefusal(request: IncomingMessage, message: string): void {
    const { refusals } = this.#options;
    if (refusals) logRefusal(refusals, message, getRemoteAddress(request));
  }

  #open(
    { head, request, socket }: Upgrade,
    seat: Seat | undefined,
    certificate: ClientCertificate | undefined,
  ): void {
    socket.on('error', () => undefined);
    this.#webSockets.handleUpgrade(request, socket, head, (webSocket) => {
      const input = this.#options.authenticates && new MessageLimit(socket, webSocket);
      const security = input && {
        certificate,
        forwardedFor: getForwardedFor(request),
        authenticated: (maxMessageBytes: number) => input.setMaxMessageBytes(maxMessageBytes),
      };
      const accept: Accept = (connection) => {
        const events = this.#accept(Object.assign(connection, security, { seat }));
        if (input) input.onHeld = (bytes) => events.receiving?.(bytes);
        return events;
      };
      adopt(webSocket, socket, getRemoteAddress(request), accept, this.#options);
      const firstMessage = request.headers[FIRST_MESSAGE_HEADER];
      if (typeof firstMessage === 'string')
        webSocket.emit('message', Buffer.from(firstMessage, 'base64'), true);
    });
  }
}

/** Whether the network cannot read the connection. */
export function isPrivate(socket: Socket): boolean {
  return 'encrypted' in socket || isLocal(socket);
}

function isLocal({ remoteAddress = '' }: Socket): boolean {
  return isLoopback(remoteAddress.replace(/^::ffff:/, ''));
}

export function rejectUpgrade(socket: Duplex, status: number, message: string): void {
  const lines = [
    `HTTP/1.1 ${status} ${STATUS_CODES[status]}`,
    'Connection: close',
    'Content-Type: text/plain; charset=utf-8',
    `Content-Length: ${Buffer.byteLength(message)}`,
    '',
    message,
  ];
  socket.on('error', () => undefined);
  socket.end(lines.join('\r\n'), () => socket.destroy());
}

/** Passes a WebSocket's events on. Errors close this connection and affect nothing else. */
function adopt(
  webSocket: WebSocket,
  socket: Duplex,
  remoteAddress: string,
  accept: Accept,
  { logger, refusals }: HandshakeOptions,
): void {
  const fail = (thrown: unknown) => {
    logger.log('error', `a connection failed: ${getErrorMessage(thrown)}`, { thrown, remoteAddress });
    webSocket.close(CloseCode.internalError, 'internal error');
  };
  let events: ConnectionEvents;
  // After an error, `ws` closes the connection itself with the appropriate code.
  webSocket.on('error', (error) => refusals && logRefusal(refusals, error.message, remoteAddress));
  try {
    events = accept(new AcceptedWebSocket(webSocket, socket, remoteAddress, () => events.drained()));
  } catch (thrown) {
    return fail(thrown);
  }
  webSocket.on('message', (data: RawData, isBinary: boolean) => {
    try {
      if (isBinary && Buffer.isBuffer(data)) {
        events.message(new Uint8Array(data.buffer, data.byteOffset, data.byteLength));
      } else webSocket.close(CloseCode.unsupportedData, 'text messages are not supported');
    } catch (thrown) {
      fail(thrown);
    }
  });
  webSocket.on('close', (code, reason) => events.closed(code, reason.toString()));
}

class AcceptedWebSocket implements AcceptedConnection {
  readonly buffers = buffers;
  readonly socket: Duplex;
  readonly remoteAddress: string;
  readonly #webSocket: WebSocket;
  readonly #shortFrames: ShortFrames | undefined;
  readonly #onDrained: () => void;

  constructor(webSocket: WebSocket, socket: Duplex, remoteAddress: string, onDrained: () => void) {
    this.#webSocket = webSocket;
    this.#shortFrames = SHARES_SOCKET ? new ShortFrames(webSocket, socket, 'server') : undefined;
    this.socket = socket;
    this.remoteAddress = remoteAddress;
    this.#onDrained = onDrained;
  }

  get bufferedBytes(): number {
    return this.#webSocket.bufferedAmount;
  }

  send(message: Uint8Array, onWritten?: () => void): void {
    if (!onWritten && this.#shortFrames?.trySend(message, this.#onDrained)) return;
    this.#webSocket.send(message, () => {
      onWritten?.();
      this.#onDrained();
    });
  }

  sendJoined(head: Uint8Array, body: Uint8Array): void {
    if (this.#shortFrames) this.#shortFrames.sendJoined(head, body, this.#onDrained);
    else this.send(Buffer.concat([head, body]));
  }

  close(code: number, reason: string): void {
    this.#webSocket.close(code, truncateCloseReason(reason));
  }

  pause(): void {
    this.#webSocket.pause();
  }

  resume(): void {
    this.#webSocket.resume();
  }

  abort(): void {
    this.#webSocket.terminate();
  }
}
