import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';
import type { Random } from 'decoraft/internal/base';
import { freePeers } from '../../../support/node-process.js';
import { Pipe } from './pipe.js';
import type { Wire } from './wire.js';

export interface LinkOptions {
  /** Address on which the target listens. */
  readonly target: { readonly host: string; readonly port: number };
  /** Wires from the client to the target, and back. */
  readonly there: Wire;
  readonly back: Wire;
  readonly random: Random;
}

/** Proxy through which a single party connects to a single node. */
export class Link {
  readonly address: string;
  readonly #options: LinkOptions;
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();
  #isRefusing = false;

  private constructor(address: string, options: LinkOptions) {
    this.address = address;
    this.#options = options;
    this.#server = createServer({ allowHalfOpen: true }, (socket) => this.#accept(socket));
  }

  static async open(options: LinkOptions): Promise<Link> {
    const { address = '' } = await freePeers(['address']);
    const link = new Link(address, options);
    await link.listen();
    return link;
  }

  /** Opens the port, also again after {@link close}. */
  async listen(): Promise<void> {
    const [host, port] = this.address.split(':');
    await once(this.#server.listen(Number(port), host), 'listening');
  }

  /** Refuses new connections, or accepts them again. */
  set isRefusing(isRefusing: boolean) {
    this.#isRefusing = isRefusing;
  }

  /** Destroys all connections on both sides. */
  reset(): void {
    for (const socket of this.#sockets) socket.resetAndDestroy();
  }

  async close(): Promise<void> {
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    this.reset();
    await closed;
  }

  #accept(near: Socket): void {
    if (this.#isRefusing) return void near.resetAndDestroy();
    const { back, random, target, there } = this.#options;
    const far = connect({ ...target, allowHalfOpen: true });
    for (const socket of [near, far]) {
      socket.setNoDelay(true);
      this.#sockets.add(socket);
      socket.once('close', () => this.#sockets.delete(socket));
    }
    Pipe.lay(near, far, there, random);
    Pipe.lay(far, near, back, random);
  }
}
