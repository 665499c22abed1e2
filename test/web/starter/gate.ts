import { once } from 'node:events';
import { createConnection, createServer, type Server, type Socket } from 'node:net';

/** Forwards TCP connections from one local port to another, and can lose them or their replies. */
export class Gate {
  losesReplies = false;
  readonly #port: number;
  readonly #server: Server;
  readonly #callers = new Set<Socket>();

  constructor({ port, targetPort }: { port: number; targetPort: number }) {
    this.#port = port;
    this.#server = createServer({ noDelay: true }, (caller) => this.#forward(caller, targetPort));
  }

  async open(): Promise<void> {
    await once(this.#server.listen(this.#port, '127.0.0.1'), 'listening');
  }

  /** Closes the open connections. */
  cut(): void {
    this.losesReplies = false;
    for (const caller of this.#callers) caller.destroy();
  }

  async close(): Promise<void> {
    this.cut();
    await once(this.#server.close(), 'close');
  }

  #forward(caller: Socket, targetPort: number): void {
    const target = createConnection({ port: targetPort, host: '127.0.0.1', noDelay: true });
    this.#callers.add(caller);
    caller.pipe(target);
    target.on('data', (data) => void (this.losesReplies || caller.write(data)));
    for (const socket of [caller, target]) socket.on('error', () => undefined);
    target.on('close', () => caller.end());
    caller.on('close', () => {
      this.#callers.delete(caller);
      target.destroy();
    });
  }
}
