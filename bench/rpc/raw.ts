/**
 * Baseline for the RPC layer: the fastest reasonable protocol on `ws` and `msgpackr` alone. Sends one message
 * per event-loop turn with all pending items as one packed array. Has no errors, deadlines, limits or
 * validation.
 */
import { Packr } from 'msgpackr';
import { WebSocket, type WebSocketServer } from 'ws';

type Request = readonly [id: number, method: string, args: readonly unknown[]];
type Reply = readonly [id: number, result: unknown];
type Handlers = Readonly<Record<string, (...args: never[]) => unknown>>;

/** Like Decoraft's own sockets: `ws` skips masking if the mask is zero. */
export const SOCKET_OPTIONS = { perMessageDeflate: false, generateMask: (mask: Buffer) => void mask.fill(0) };

const packr = new Packr({ useRecords: false, mapsAsObjects: true });

/** Collects the items of one turn and sends them as one message. */
function createBatcher(socket: WebSocket): (item: Request | Reply) => void {
  let batch: (Request | Reply)[] = [];
  const flush = () => {
    const message = packr.pack(batch);
    batch = [];
    if (socket.readyState === WebSocket.OPEN) socket.send(message);
  };
  return (item) => {
    if (batch.push(item) === 1) setImmediate(flush);
  };
}

export function serveRaw(server: WebSocketServer, handlers: Handlers): void {
  server.on('connection', (socket) => {
    const reply = createBatcher(socket);
    socket.on('message', (message: Buffer) => {
      const requests: readonly Request[] = packr.unpack(message);
      for (const [id, method, args] of requests) {
        const handler = handlers[method];
        if (handler) reply([id, Reflect.apply(handler, undefined, args)]);
      }
    });
  });
}

export class RawClient {
  readonly #socket: WebSocket;
  readonly #pending = new Map<number, (result: unknown) => void>();
  readonly #request: (request: Request) => void;
  #lastId = 0;

  constructor(socket: WebSocket) {
    this.#socket = socket;
    this.#request = createBatcher(socket);
    socket.on('message', (message: Buffer) => {
      const replies: readonly Reply[] = packr.unpack(message);
      for (const [id, result] of replies) {
        this.#pending.get(id)?.(result);
        this.#pending.delete(id);
      }
    });
  }

  static async connect(url: string): Promise<RawClient> {
    const socket = new WebSocket(url, SOCKET_OPTIONS);
    await new Promise((resolve, reject) => {
      socket.once('open', resolve);
      socket.once('error', reject);
    });
    return new RawClient(socket);
  }

  call(method: string, args: readonly unknown[]): Promise<unknown> {
    return new Promise((resolve) => {
      const id = ++this.#lastId;
      this.#pending.set(id, resolve);
      this.#request([id, method, args]);
    });
  }

  close(): void {
    this.#socket.close();
  }
}
