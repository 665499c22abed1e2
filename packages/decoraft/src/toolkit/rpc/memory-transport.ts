import { DecoraftError } from '../base/index.js';
import {
  type AcceptedConnection,
  type BoundListener,
  type Connection,
  type ConnectionEvents,
  type Dialer,
  formatAddress,
  type Listener,
  parseAddress,
} from './connection.js';

const ABNORMAL_CLOSURE = 1_006;

export type Accept = (connection: AcceptedConnection) => ConnectionEvents;

/** Accepts in-memory connections to one address. */
export class MemoryEndpoint {
  readonly #accept: Accept;
  readonly #name: string;
  readonly #accepted = new Set<MemoryConnection>();
  #onEmpty: (() => void) | undefined;
  #clientCount = 0;

  /** @param name Prefix of the `remoteAddress` of accepted connections. */
  constructor(accept: Accept, name = 'memory') {
    this.#accept = accept;
    this.#name = name;
  }

  connect(clientEvents: ConnectionEvents): Connection {
    const client = new MemoryConnection(this.#name, clientEvents);
    const server = new MemoryConnection(`${this.#name}:${++this.#clientCount}`);
    client.peer = server;
    server.peer = client;
    this.#accepted.add(server);
    const events = this.#accept(server);
    server.events = {
      message: (message) => events.message(message),
      drained: () => events.drained(),
      closed: (code, reason) => {
        this.#accepted.delete(server);
        events.closed(code, reason);
        if (this.#accepted.size === 0) this.#onEmpty?.();
      },
    };
    return client;
  }

  /** Resolves when all accepted connections have closed. */
  whenEmpty(): Promise<void> {
    if (this.#accepted.size === 0) return Promise.resolve();
    return new Promise((resolve) => void (this.#onEmpty = resolve));
  }

  sever(): void {
    for (const connection of this.#accepted) connection.close(ABNORMAL_CLOSURE, '');
  }
}

/** One end of a connection. Holds the messages sent by the other end until they are read. */
class MemoryConnection implements AcceptedConnection {
  readonly remoteAddress: string;
  /** Both are set before anything is sent. */
  peer: MemoryConnection | undefined;
  events: ConnectionEvents | undefined;
  readonly #inbox: Uint8Array[] = [];
  #inboxBytes = 0;
  #end: { readonly code: number; readonly reason: string } | undefined;
  #isPaused = false;
  #isScheduled = false;

  constructor(remoteAddress: string, events?: ConnectionEvents) {
    this.remoteAddress = remoteAddress;
    this.events = events;
  }

  get unreadBytes(): number {
    return this.#inboxBytes;
  }

  get bufferedBytes(): number {
    return this.peer?.unreadBytes ?? 0;
  }

  send(message: Uint8Array): void {
    if (!this.#end) this.peer?.put(message);
  }

  close(code: number, reason: string): void {
    if (this.#end) return;
    this.drop();
    this.peer?.finish(code, reason);
    this.finish(code, reason);
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#schedule();
  }

  abort(): void {
    this.peer?.drop();
    this.close(ABNORMAL_CLOSURE, '');
  }

  /** Drops all unread messages. */
  drop(): void {
    this.#inbox.length = 0;
    this.#inboxBytes = 0;
  }

  put(message: Uint8Array): void {
    this.#inbox.push(message);
    this.#inboxBytes += message.length;
    this.#schedule();
  }

  finish(code: number, reason: string): void {
    this.#end ??= { code, reason };
    // Delivers the end even if reading is paused: a real socket would run into its close timeout.
    this.#isPaused = false;
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled || this.#isPaused) return;
    this.#isScheduled = true;
    queueMicrotask(() => this.#deliver());
  }

  #deliver(): void {
    this.#isScheduled = false;
    for (let message = this.#next(); message; message = this.#next()) {
      this.events?.message(message);
      this.peer?.events?.drained();
    }
    if (!this.#end || this.#inbox.length > 0) return;
    const { events } = this;
    this.events = undefined;
    events?.closed(this.#end.code, this.#end.reason);
  }

  #next(): Uint8Array | undefined {
    if (this.#isPaused) return undefined;
    const message = this.#inbox.shift();
    if (message) this.#inboxBytes -= message.length;
    return message;
  }
}

/** A transport for tests, within this process. Accepts any address. */
export interface MemoryNetwork extends Dialer, Listener {
  /** Breaks every connection to `address`, like a cut cable: both sides see it close with 1006. */
  sever(address: string): void;
}

/** Creates an isolated network: its addresses are not reachable from other networks. */
export function memoryNetwork(): MemoryNetwork {
  const endpoints = new Map<string, MemoryEndpoint>();
  let lastPort = 49_152;
  return {
    async dial(address, events, { signal }) {
      // Asynchronous, like a real network.
      await Promise.resolve();
      const host = endpoints.get(address);
      if (!host || signal.aborted) {
        throw new DecoraftError('Unavailable', `no server listens on ${address}`, {
          data: { isRefused: !host },
        });
      }
      return host.connect(events);
    },

    async listen(requestedAddress, accept): Promise<BoundListener> {
      const { host, port } = parseAddress(requestedAddress);
      const address = formatAddress({ host, port: port === 0 ? ++lastPort : port });
      if (endpoints.has(address)) throw new DecoraftError('Unavailable', `${address} is already in use`);
      const endpoint = new MemoryEndpoint(accept);
      endpoints.set(address, endpoint);
      return {
        address,
        close() {
          endpoints.delete(address);
          return endpoint.whenEmpty();
        },
      };
    },

    sever: (address) => endpoints.get(address)?.sever(),
  };
}

/** A server in this process that callers in the same process can reach without a socket. */
export interface LocalServer {
  connect(events: ConnectionEvents): Connection;
}

/** Servers by their address. Always empty in a browser. */
const servers = new Map<string, LocalServer>();

/** Makes a server reachable by its address. Returns a function that undoes it. */
export function registerLocalServer(address: string, server: LocalServer): () => void {
  servers.set(address, server);
  return () => {
    if (servers.get(address) === server) servers.delete(address);
  };
}

/** Returns the server in this process that listens on exactly this address. */
export function findLocalServer(address: string): LocalServer | undefined {
  return servers.get(address);
}
