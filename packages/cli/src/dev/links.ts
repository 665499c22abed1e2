import { systemClock, withTimeout } from 'decoraft/internal/base';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { basename, join, normalize } from 'pathe';
import { createInterface } from 'node:readline';
import type { CurrentDrafts } from 'decoraft/internal/project';

/** One line of JSON from a node. It responds to each line with drafts, in order. */
export type NodeMessage =
  | { readonly kind: 'started'; readonly entry: string }
  | { readonly kind: 'accepted' }
  | { readonly kind: 'refused'; readonly reason: string };

interface NodeConnection {
  /** The main file of the node's process. */
  readonly entry: string;
  /** Each receives one response, or `undefined` if the node has exited. */
  readonly pending: ((response?: NodeMessage) => void)[];
}

const RESPONSE_TIMEOUT_MS = 30_000;
/** The path of a Unix socket has at most 103 bytes on macOS, of which our own names take 26. */
const MAX_PARENT_BYTES = 77;

function getParentDirectory(): string {
  return process.platform === 'win32' || Buffer.byteLength(tmpdir()) <= MAX_PARENT_BYTES ? tmpdir() : '/tmp';
}

/**
 * The connections of `decoraft dev` to the nodes of its program, which may run in any of its child processes. They
 * use a local socket in a private directory, and no port.
 */
export class DevLinks {
  /** The module that each process must preload. */
  readonly preload = new URL('preload.js', import.meta.url);
  readonly #directory = mkdtempSync(join(getParentDirectory(), 'decoraft-dev-'));
  readonly #server = createServer((socket) => this.#accept(socket));
  readonly #links = new Map<Socket, NodeConnection>();
  /** For a node that starts later than the others. */
  #drafts: CurrentDrafts | undefined;
  #hasLostNode = false;

  constructor() {
    const path =
      process.platform === 'win32'
        ? `\\\\.\\pipe\\${basename(this.#directory)}`
        : join(this.#directory, 'nodes');
    // If a sandbox forbids the socket, no node connects, and each save restarts the program.
    this.#server.on('error', () => undefined).listen(path);
    this.preload.searchParams.set('socket', path);
  }

  /** The main file of each node. Empty if a node is lost, because a group only switches with all its members. */
  get entries(): readonly string[] {
    return this.#hasLostNode
      ? []
      : Array.from(this.#links.values(), ({ entry }) => entry && normalize(entry));
  }

  async offer(drafts: CurrentDrafts): Promise<void> {
    this.#drafts = drafts;
    const sent = Promise.all(Array.from(this.#links.keys(), (socket) => this.#send(socket)));
    const responses = await withTimeout(systemClock, RESPONSE_TIMEOUT_MS, sent, () => {
      this.#hasLostNode = true;
      return new Error(
        `a node did not respond within ${RESPONSE_TIMEOUT_MS} ms; ` +
          'look for an endless loop in a constructor or at the top level of a module, and save again to restart the node',
      );
    });
    for (const response of responses) {
      if (!response)
        throw new Error('a node has exited while it loaded the new code; save again to restart it');
      if (response.kind === 'refused') throw new Error(response.reason);
    }
  }

  close(): void {
    for (const socket of this.#links.keys()) socket.destroy();
    this.#server.close();
    rmSync(this.#directory, { recursive: true, force: true });
  }

  #send(socket: Socket): Promise<NodeMessage | undefined> {
    socket.write(`${JSON.stringify(this.#drafts)}\n`);
    return new Promise((respond) => this.#links.get(socket)!.pending.push(respond));
  }

  #accept(socket: Socket): void {
    const pending: NodeConnection['pending'] = [];
    // The event `close` follows each error.
    socket.on('error', () => undefined);
    const lines = createInterface(socket).on('error', () => undefined);
    lines.on('line', (line) => {
      const message = JSON.parse(line) as NodeMessage;
      if (message.kind !== 'started') return pending.shift()?.(message);
      this.#links.set(socket, { entry: message.entry, pending });
      if (this.#drafts) void this.#send(socket);
    });
    socket.on('close', () => {
      this.#links.delete(socket);
      this.#hasLostNode = true;
      for (const respond of pending) respond();
    });
  }
}
