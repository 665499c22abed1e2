import { FIRST_MESSAGE_HEADER } from './connection.js';
import { connect } from 'node:net';
import { WebSocket } from 'ws';
import { BufferPool } from './buffer-pool.js';
import { addOwnClient } from './own-clients.js';
import { connectWithRing } from './read-ring.js';
import type * as ClientTls from './security/client-tls.js';
import { SHARES_SOCKET, ShortFrames } from './short-frames.js';
import type { PrepareSocket, WebSocketConstructor, WebSocketOptions } from './websocket-dialer.js';

/**
 * The WebSocket of `ws`, because that of Node.js takes neither limits nor our own socket.
 *
 * Masks frames with zeros, which costs nothing on either side. Unpredictable masks keep scripts of a web page
 * from choosing the bytes that a proxy sees (RFC 6455, section 10.3); a Node program can open sockets and
 * choose them anyway.
 */
class UnmaskedWebSocket extends WebSocket {
  shortFrames: ShortFrames | undefined;

  constructor(url: string, protocols: string[], options: WebSocketOptions) {
    super(url, protocols, { ...options, generateMask: (mask) => void mask.writeInt32LE(0) });
    this.once('upgrade', ({ socket }) => addOwnClient(socket));
    if (SHARES_SOCKET)
      this.once('upgrade', ({ socket }) => (this.shortFrames = new ShortFrames(this, socket, 'client')));
  }
}

/** Stays far below the 16 KiB of headers that a Node.js server accepts. */
const MAX_HEADER_MESSAGE_BYTES = 4_096;

export const PlatformWebSocket: WebSocketConstructor | undefined = UnmaskedWebSocket;

/** Shared by all WebSockets of the process, dialled or accepted. */
export const buffers: BufferPool | undefined = new BufferPool();

let clientTls: Promise<typeof ClientTls> | undefined;

export const prepareSocket: PrepareSocket = async (
  { hostname, port },
  credentials,
  { firstMessage, isUrl, ringBytes, signal },
) => {
  const address = { host: hostname.replaceAll(/[[\]]/g, ''), port: Number(port || (credentials ? 443 : 80)) };
  if (!credentials)
    return { createConnection: () => connectWithRing(ringBytes, (ring) => connect({ ...address, ...ring })) };
  const { connectTls, endsAtNode } = await (clientTls ??= import('./security/client-tls.js'));
  const socket = await connectTls({ ...address, ringBytes, signal }, credentials, isUrl);
  // The message may contain a token, and proxies log headers.
  if (!firstMessage || firstMessage.length > MAX_HEADER_MESSAGE_BYTES || !endsAtNode(socket))
    return { createConnection: () => socket };
  const headers = { [FIRST_MESSAGE_HEADER]: Buffer.from(firstMessage).toString('base64') };
  return { createConnection: () => socket, headers };
};
