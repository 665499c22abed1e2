import cluster from 'node:cluster';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { DecoraftError, getErrorMessage, systemClock, ThrottledLogger } from '../../base/index.js';
import { estimateFreeDescriptors } from '../../descriptors/index.js';
import {
  type BoundListener,
  type ClientCertificate,
  formatAddress,
  type Listener,
  parseAddress,
} from '../connection.js';
import type { RpcLimits } from '../limits.js';
import { MemoryEndpoint, registerLocalServer } from '../memory-transport.js';
import { IN_PROCESS } from '../own-clients.js';
import type { Seat, Seats } from '../security/seats.js';
import { getClientCertificate, getSocketKey, type ServerTls } from '../security/server-tls.js';
import { getRemoteAddress, NodeRequest, serveNode } from './http-exchange.js';
import { HttpRoutes } from './http-routes.js';
import {
  type HandshakeOptions,
  Handshakes,
  isPrivate,
  rejectUpgrade,
  type Upgrade,
} from './websocket-handshakes.js';

/** Per period of the logger. */
const MAX_LOGGED_ORIGINS = 64;

/**
 * Throws `InvalidArgument` for origins that browsers never send, e.g. with a trailing slash: they would never
 * match.
 */
export function checkOrigins(origins: readonly string[]): void {
  for (const origin of origins) {
    const sent = parseOrigin(origin);
    if (sent === origin) continue;
    const hint = sent ?? 'an origin such as https://app.example.org';
    throw new DecoraftError(
      'InvalidArgument',
      `origins: '${origin}' never matches a browser's origin; use ${hint}`,
    );
  }
}

function parseOrigin(text: unknown): string | undefined {
  if (typeof text !== 'string' || !URL.canParse(text)) return undefined;
  const { host, origin, protocol } = new URL(text);
  // URL has no origin for schemes that it does not know, such as those of browser extensions.
  return origin === 'null' ? `${protocol}//${host}` : origin;
}

export interface WebSocketListenerOptions extends HandshakeOptions {
  /** The seats of the gate. Without them, a connection takes its seat after the handshake. */
  readonly seats?: Seats;
  readonly tls?: ServerTls | undefined;
  /** Called for each accepted socket, before its first byte. */
  readonly onConnection?: () => void;
}

export interface WebSocketListener extends Listener {
  /** Takes a socket that another HTTP server has accepted. Responds with 503 unless this listener is listening. */
  handOver(upgrade: Upgrade): void;
}

const BODY_TIMEOUT_MS = 60_000;
/** Load balancers reuse an idle connection for 60 to 600 s. A request that meets its end fails with 502. */
const IDLE_TIMEOUT_MS = 620_000;
/** With Node's default of 511, clients that reconnect together lose packets and wait for a second. */
const BACKLOG = 4_096;

const httpServers = new WeakSet<Server>();

/** Tells the HTTP server of a {@link webSocketListener} from those of the program. */
export const isRpcHttpServer = (server: Server): boolean => httpServers.has(server);

/** Listens for WebSockets on its own HTTP server, which passes all other requests to the routes. */
export function webSocketListener(options: WebSocketListenerOptions): WebSocketListener {
  let listening: Handshakes | undefined;
  return {
    handOver(upgrade): void {
      if (!listening) return rejectUpgrade(upgrade.socket, 503, 'This server is not running.\n');
      // The program may have kept the socket until its `close` event, for which its seat would wait forever.
      if (upgrade.socket.destroyed) return;
      options.onConnection?.();
      listening.handleHandedOver(upgrade, options.seats && takeSeat(options.seats, upgrade.request.socket));
    },
    async listen(address, accept, limits): Promise<BoundListener> {
      const { host, port } = parseAddress(address);
      const server = createHttpServer(limits, options.routes?.api !== undefined);
      httpServers.add(server);
      if (options.tls) addTls(server, options.tls);
      if (options.onConnection) server.on('connection', options.onConnection);
      const findSeat = options.seats && seatSockets(server, options.seats);
      const warnings = new ThrottledLogger(options.logger, systemClock, MAX_LOGGED_ORIGINS);
      const handshakes = new Handshakes(options, warnings, accept, limits);
      const { routes = new HttpRoutes(options.logger) } = options;
      server.on('request', (request, response) =>
        whenNext(request, response, () =>
          routeRequest({ ...options, routes }, request, response, findSeat?.(request.socket)),
        ),
      );
      server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) =>
        handshakes.handleOwn({ request, socket, head }, findSeat?.(request.socket)),
      );
      await listenOn(server, host, port);
      // The server keeps listening after such an error. Without a listener, it would end the process.
      server.on('error', (error) =>
        warnings.logOnce('accept', 'warn', 'could not accept a connection', { reason: error.message }),
      );
      const bound = server.address();
      const actualPort = typeof bound === 'object' && bound ? bound.port : port;
      listening = handshakes;
      return {
        address: formatAddress({ host, port: actualPort }),
        async close(): Promise<void> {
          listening = undefined;
          await Promise.all([closeServer(server, options.tls), handshakes.whenHandedOverClosed()]);
        },
      };
    },
  };
}

/** Inserts TLS before the HTTP parser. The server's limits and timeouts then apply to both protocols. */
function addTls(server: Server, tls: ServerTls): void {
  // Bun parses HTTP natively, before any listener: the port would stay unencrypted.
  if (process.versions['bun']) {
    throw new DecoraftError(
      'Unimplemented',
      'a node with a secret or `tls` does not run on Bun, whose HTTP server cannot share its port with TLS; ' +
        'start the node with Node.js, and use Bun for its clients',
    );
  }
  const parsers = server.listeners('connection');
  server.removeAllListeners('connection').on('connection', (socket: Socket) =>
    tls.accept(socket, (ready) => {
      for (const parse of parsers) parse.call(server, ready);
    }),
  );
}

const certificates = new WeakMap<Socket, ClientCertificate | undefined>();

/** Reads the certificate once for all requests of a connection. */
function getCertificate(socket: Socket): ClientCertificate | undefined {
  if (!certificates.has(socket)) certificates.set(socket, getClientCertificate(socket));
  return certificates.get(socket);
}

/** Seats each socket before its first byte. The result also finds the seat by the TLS socket above it. */
function seatSockets(server: Server, seats: Seats): (socket: Socket) => Seat | undefined {
  const byKey = new Map<string, Seat>();
  server.on('connection', (socket: Socket) => {
    const key = getSocketKey(socket);
    const seat = takeSeat(seats, socket);
    byKey.set(key, seat);
    socket.once('close', () => {
      if (byKey.get(key) === seat) byKey.delete(key);
    });
  });
  return (socket) => byKey.get(getSocketKey(socket));
}

/** Seats a socket until it closes. */
function takeSeat(seats: Seats, socket: Socket): Seat {
  const seat = seats.take(getRemoteAddress({ socket }), () => socket.destroy(), estimateFreeDescriptors);
  socket.once('close', () => seats.leave(seat));
  return seat;
}

function createHttpServer(limits: RpcLimits, readsBodies: boolean): Server {
  return createServer({
    headersTimeout: limits.helloTimeoutMs,
    requestTimeout: limits.helloTimeoutMs + (readsBodies ? BODY_TIMEOUT_MS : 0),
    keepAliveTimeout: IDLE_TIMEOUT_MS,
    connectionsCheckingInterval: 1_000,
    // Java's client and `curl --http2` offer HTTP/2 with ordinary requests. A server may ignore that (RFC 9110, §7.8).
    shouldUpgradeCallback: ({ headers }) => headers.upgrade?.toLowerCase() === 'websocket',
  });
}

const lastResponses = new WeakMap<object, ServerResponse>();

/** Refuses a pipelined request, whose handler would run although its response may never be sent. */
function whenNext({ socket }: IncomingMessage, response: ServerResponse, serve: () => void): void {
  const previous = lastResponses.get(socket);
  lastResponses.set(socket, response);
  if (response.socket) serve();
  // With TLS, the client may answer a complete response before Node.js has seen its write finish.
  else if (previous?.socket && previous.writableEnded) response.once('socket', () => process.nextTick(serve));
  else response.writeHead(503, { connection: 'close' }).end();
}

function routeRequest(
  { requiresTls, routes }: WebSocketListenerOptions & { routes: HttpRoutes },
  request: IncomingMessage,
  response: ServerResponse,
  seat: Seat | undefined,
): void {
  const parsed = new NodeRequest(request, response);
  const { api } = routes;
  if (!api || !parsed.path.startsWith(api.prefix)) {
    serveNode(routes.handle, parsed, response);
  } else if (requiresTls && !isPrivate(request.socket)) {
    response.writeHead(426, { connection: 'close' }).end('This server requires TLS; use https://.\n');
  } else {
    if (parsed.isEncrypted) parsed.certificate = getCertificate(request.socket);
    parsed.seat = seat;
    serveNode(api.handle, parsed, response);
  }
}

const WORKERS_SHARE_PORT =
  'the port is in use (EADDRINUSE), and this process is a worker of pm2 or node:cluster; workers cannot all be ' +
  'one node, so call startNode in a process of its own or in the primary, and only connect in the workers';

async function listenOn(server: Server, host: string, port: number): Promise<void> {
  const listening = Promise.withResolvers<void>();
  server.once('error', listening.reject);
  // Workers of `node:cluster` would otherwise share the port, and each would answer as the same node.
  // Without a host, Node binds `::` for both families, or `0.0.0.0` if the kernel has no IPv6.
  server.listen(
    { host: host === '::' ? undefined : host, port, backlog: BACKLOG, exclusive: true },
    listening.resolve,
  );
  try {
    await listening.promise;
  } catch (cause) {
    const address = formatAddress({ host, port });
    const isInUse = (cause as NodeJS.ErrnoException).code === 'EADDRINUSE';
    const remedy = isInUse ? '; stop the process that has this port, or choose another address' : '';
    const problem = isInUse && cluster.isWorker ? WORKERS_SHARE_PORT : getErrorMessage(cause) + remedy;
    throw new DecoraftError('Unavailable', `cannot listen on ${address}: ${problem}`, {
      cause,
    });
  }
  server.off('error', listening.reject);
}

function closeServer(server: Server, tls: ServerTls | undefined): Promise<void> {
  return new Promise((resolve) => {
    server.close(() => resolve());
    // Connections that are not WebSockets have nothing to finish.
    server.closeAllConnections();
    tls?.close();
  });
}

/**
 * Makes a listener's server reachable without a socket for callers in the same process. Frames and limits are
 * the same, and messages are copied.
 */
export function listenLocally(listener: Listener): Listener {
  return {
    async listen(requestedAddress, accept, limits): Promise<BoundListener> {
      const listening = await listener.listen(requestedAddress, accept, limits);
      const endpoint = new MemoryEndpoint(accept, IN_PROCESS);
      const unregister = registerLocalServer(listening.address, endpoint);
      return {
        address: listening.address,
        async close() {
          unregister();
          await Promise.all([listening.close(), endpoint.whenEmpty()]);
        },
      };
    },
  };
}
