/** Follows the requests of the program's own HTTP servers, so that a signal can wait for their responses. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import { Server as NetServer, type Socket } from 'node:net';
import { hasDispensableBody } from '../toolkit/rpc/server/dispensable-bodies.js';
import { isRpcHttpServer, LAST_BODY_MS } from '../toolkit/rpc/server/index.js';

/** Node.js publishes here for each server of `node:http` and `node:https`, whichever framework created it. */
const REQUEST_CHANNEL = 'http.server.request.start';

interface RequestStart {
  readonly response: ServerResponse;
  readonly server: Server;
  readonly socket: Socket;
}

export class ProgramRequests {
  readonly #servers = new Set<Server>();
  readonly #knownSockets = new WeakSet<Socket>();
  /** The last unfinished response of each connection. Responses end in the order of their requests. */
  readonly #responses = new Map<Socket, ServerResponse>();
  #onIdle: (() => void) | undefined;
  #closesServers = false;
  #isDraining = false;

  /** The number of connections that wait for a response. */
  get count(): number {
    return this.#responses.size;
  }

  start(): void {
    subscribe(REQUEST_CHANNEL, this.#add);
  }

  stop(): void {
    unsubscribe(REQUEST_CHANNEL, this.#add);
  }

  /**
   * Resolves when no request is running, including those that begin meanwhile.
   *
   * @param closesServers Whether the servers also stop accepting connections, so that callers try another process.
   */
  async drain(closesServers: boolean): Promise<void> {
    this.#closesServers = closesServers;
    this.#isDraining = true;
    for (const { req } of this.#responses.values()) limitBody(req);
    if (closesServers) {
      for (const response of this.#responses.values()) response.shouldKeepAlive = false;
      for (const server of this.#servers) stopListening(server);
    }
    if (this.count > 0) await new Promise<void>((resolve) => (this.#onIdle = resolve));
    this.#isDraining = false;
    if (closesServers) for (const server of this.#servers) server.closeIdleConnections();
  }

  readonly #add = (message: unknown): void => {
    const { response, server, socket } = message as RequestStart;
    if (isRpcHttpServer(server)) return;
    if (!this.#servers.has(server)) server.once('close', () => this.#servers.delete(server));
    this.#servers.add(server);
    // A pipelined response never closes if its connection ends first.
    if (!this.#knownSockets.has(socket)) socket.once('close', () => this.#delete(socket));
    this.#knownSockets.add(socket);
    this.#responses.set(socket, response);
    response.once('close', () => {
      if (this.#responses.get(socket) === response) this.#delete(socket);
    });
    if (this.#isDraining) limitBody(response.req);
    if (!this.#closesServers) return;
    response.shouldKeepAlive = false;
    stopListening(server);
  };

  #delete(socket: Socket): void {
    this.#responses.delete(socket);
    if (this.count === 0) this.#onIdle?.();
  }
}

/** Any stranger can begin a request of the login, so its body must not delay a shutdown. */
function limitBody(request: IncomingMessage): void {
  if (request.complete) return;
  const disconnect = (): void => {
    if (hasDispensableBody(request) && !request.complete) request.socket.destroy();
  };
  setTimeout(disconnect, LAST_BODY_MS).unref();
}

/** The `close` of an HTTP server would also destroy a connection whose response has ended, but is not sent yet. */
function stopListening(server: Server): void {
  if (server.listening) NetServer.prototype.close.call(server);
}
