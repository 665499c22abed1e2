import type { Duplex } from 'node:stream';
import { WebSocket } from 'ws';

/** Fits the pool of `Buffer.allocUnsafe`. For a larger message, the copy costs more than it saves. */
const MAX_BYTES = 4_000;
/** The first byte of a whole binary message, and two marks in the second byte (RFC 6455, §5.2). */
const FINAL_BINARY = 0x82;
const MASKED = 0x80;
const LENGTH_FOLLOWS = 126;
const MASK_BYTES = 4;

/** Bun replaces `ws` with its own WebSockets, which do not write to the socket of the handshake. */
export const SHARES_SOCKET = !('bun' in process.versions);

/**
 * Writes short messages to the socket of a WebSocket, each with its header as one buffer. `ws` writes two buffers, which
 * costs as much as the system call. The order holds, because `ws` only queues compressed messages and Blobs.
 */
export class ShortFrames {
  readonly #webSocket: WebSocket;
  readonly #socket: Duplex;
  readonly #isMasked: boolean;

  /** @param side A client must mask its frames. Its mask is zero: see `websocket.node.ts`. */
  constructor(webSocket: WebSocket, socket: Duplex, side: 'client' | 'server') {
    this.#webSocket = webSocket;
    this.#socket = socket;
    this.#isMasked = side === 'client';
  }

  /** Returns false if `ws` must send the message. */
  trySend(message: Uint8Array, onWritten: (() => void) | undefined): boolean {
    if (message.length > MAX_BYTES || this.#webSocket.readyState !== WebSocket.OPEN) return false;
    this.#socket.write(this.#createFrame(message, message.length), onWritten);
    return true;
  }

  /** Writes one message of less than 64 KiB from two pieces. Only the head is copied. The socket must be corked. */
  sendJoined(head: Uint8Array, body: Uint8Array, onWritten: () => void): void {
    if (this.#webSocket.readyState !== WebSocket.OPEN) return;
    this.#socket.write(this.#createFrame(head, head.length + body.length));
    this.#socket.write(body, onWritten);
  }

  /** Returns the header for a message of this length, followed by the start of the message. */
  #createFrame(start: Uint8Array, length: number): Buffer {
    const maskAt = length < LENGTH_FOLLOWS ? 2 : 4;
    const messageAt = this.#isMasked ? maskAt + MASK_BYTES : maskAt;
    const frame = Buffer.allocUnsafe(messageAt + start.length);
    frame[0] = FINAL_BINARY;
    frame[1] = Math.min(length, LENGTH_FOLLOWS) | (this.#isMasked ? MASKED : 0);
    if (length >= LENGTH_FOLLOWS) frame.writeUInt16BE(length, 2);
    if (this.#isMasked) frame.writeInt32LE(0, maskAt);
    frame.set(start, messageAt);
    return frame;
  }
}
